//! Finds the subjects of a request: the topics, partitions, groups and transactional ids that it names.
//!
//! This runs for every request in the request log, so Produce and Fetch are read in place, without an
//! allocation.

use std::cell::LazyCell;
use std::collections::HashSet;
use std::sync::Arc;

use bytes::Bytes;
use metadata::MetadataImage;
use protocol::messages::*;
use protocol::old_versions::{Translation, is_old, list_offsets_v0};
use protocol::request::HeaderView;
use protocol::response_parts::{GROUP_CONFIG, TOPIC_CONFIG};
use protocol::versions::{ApiKey, is_flexible};
use protocol::wire::{Form, Reader};
use protocol::{Request, guard};
use uuid::Uuid;

use crate::context::Context;
use crate::share::Member;
use crate::wire::TopicKey;

/// A resource that a request names, or a detail (an offset or a member id) of the resource reported before
/// it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Subject<'a> {
    /// A topic for which the request names no partitions.
    Topic(&'a str),
    /// A partition of a topic.
    Partition(&'a str, i32),
    /// The offset that the request specifies for the preceding partition.
    Offset(i64),
    /// A group. The topics that follow belong to it.
    Group(&'a str),
    /// The sender's member id in the preceding group.
    Member(&'a str),
    /// A transactional id. The topics that follow belong to it.
    Transaction(&'a str),
}

/// The kinds of subjects that the requests of an API can have.
#[derive(Clone, Copy, Debug, Default)]
pub struct SubjectKinds {
    /// Whether a request can contain a [`Subject::Group`].
    pub groups: bool,
    /// Whether a request can contain a [`Subject::Topic`] or a [`Subject::Partition`].
    pub topics: bool,
    /// Whether a request can contain a [`Subject::Partition`].
    pub partitions: bool,
    /// Whether a request can contain a [`Subject::Member`].
    pub members: bool,
    /// Whether a request can contain a [`Subject::Transaction`].
    pub transactions: bool,
}

/// The maximum length of a valid topic name. Topics with longer names are skipped. A topic's name is passed
/// to the callback once for each of its partitions, so a very long name would be expensive.
const MAX_TOPIC_NAME_BYTES: usize = 249;
/// Parsing stops if a fetch removes more partitions than this from its session. This bounds the memory for
/// the set of removed partitions.
const MAX_FORGOTTEN_PARTITIONS: usize = 100_000;
/// The key types of FindCoordinator.
const GROUP_KEY: i8 = 0;
const TRANSACTION_KEY: i8 = 1;

/// How a request names a topic.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
enum TopicRef<'a> {
    Name(&'a str),
    Id(Uuid),
}

impl<'a> TopicRef<'a> {
    fn read(fields: &mut Reader<'a>, form: Form) -> Option<Self> {
        let has_ids = form.version >= 13;
        Some(if has_ids {
            Self::Id(fields.uuid().ok()?)
        } else {
            Self::Name(fields.nullable_string(form).ok()??)
        })
    }
}

struct Finder<'a> {
    ctx: &'a Context,
    /// The metadata, which is loaded lazily because only topic ids need it.
    image: LazyCell<Arc<MetadataImage>, &'a dyn Fn() -> Arc<MetadataImage>>,
    found: &'a mut dyn FnMut(Subject<'_>),
}

/// Passes the subjects of a request to `found`. `None` if the request is malformed.
pub(crate) fn find(
    ctx: &Context,
    header: &HeaderView,
    frame: &[u8],
    found: &mut dyn FnMut(Subject<'_>),
) -> Option<()> {
    let (key, version) = (header.api_key, header.api_version);
    let load = || ctx.metadata.image();
    let mut finder = Finder { ctx, image: LazyCell::new(&load), found };
    let form = Form { version, flexible: is_flexible(key, version) };
    let mut fields = Reader::new(frame.get(header.body_start..)?);

    // Produce and Fetch are read in place, and all other requests are decoded in full. An old version is
    // first translated to one that the codec supports, except for ListOffsets version 0, which has its own
    // type.
    match key {
        ApiKey::PRODUCE => finder.produce(&mut fields, form),
        ApiKey::FETCH => finder.fetch(&mut fields, form),
        ApiKey::LIST_OFFSETS if version == 0 => {
            let request: list_offsets_v0::ListOffsetsRequest = guard::decode(0, fields.rest()).ok()?;
            request
                .topics
                .iter()
                .for_each(|t| finder.named(&t.name, t.partitions.iter().map(|p| p.partition_index)));
            Some(())
        }
        _ if is_old(ctx.listeners, key, version) => {
            let id_of = |name: &str| finder.image.topics.by_name(name).map(|topic| topic.id);
            let (_, frame) = Translation::of_request(frame, &id_of).ok()?;
            let header = HeaderView::parse(&frame).ok()?;
            decoded(&mut finder, key, header.api_version, &frame[header.body_start..])
        }
        _ => decoded(&mut finder, key, version, &frame[header.body_start..]),
    }
}

impl Finder<'_> {
    fn group(&mut self, id: &str) {
        (self.found)(Subject::Group(id));
    }

    fn member(&mut self, group: &str, id: &str) {
        self.group(group);
        if !id.is_empty() {
            (self.found)(Subject::Member(id));
        }
    }

    fn transaction(&mut self, id: &str) {
        (self.found)(Subject::Transaction(id));
    }

    fn topic(&mut self, name: &str) {
        if name.len() <= MAX_TOPIC_NAME_BYTES {
            (self.found)(Subject::Topic(name));
        }
    }

    fn topic_with_id(&mut self, id: Uuid) {
        if let Some(topic) = self.image.topics.by_id(id) {
            (self.found)(Subject::Topic(&topic.name));
        }
    }

    fn of(&mut self, topic: TopicRef<'_>, indexes: impl IntoIterator<Item = i32>) {
        self.with_offsets(topic, indexes.into_iter().map(|index| (index, None)));
    }

    fn with_offsets(
        &mut self,
        topic: TopicRef<'_>,
        partitions: impl IntoIterator<Item = (i32, Option<i64>)>,
    ) {
        let name = match topic {
            TopicRef::Name(name) => Some(name).filter(|name| name.len() <= MAX_TOPIC_NAME_BYTES),
            TopicRef::Id(id) => self.image.topics.by_id(id).map(|topic| &*topic.name),
        };
        // Consume the iterator even if the topic is unknown. It may be parsing the request as it goes, and
        // must get past these partitions to reach the next topic.
        for (index, offset) in partitions {
            if let Some(name) = name {
                (self.found)(Subject::Partition(name, index));
                if let Some(offset) = offset {
                    (self.found)(Subject::Offset(offset));
                }
            }
        }
    }

    fn named(&mut self, name: &str, indexes: impl IntoIterator<Item = i32>) {
        self.of(TopicRef::Name(name), indexes);
    }

    fn with_id(&mut self, id: Uuid, indexes: impl IntoIterator<Item = i32>) {
        self.of(TopicRef::Id(id), indexes);
    }

    /// Reads an array of topics with their partitions, without allocating. `rest` reads the fields that
    /// follow a partition's index, and returns its offset if it has one.
    fn in_place(
        &mut self,
        fields: &mut Reader<'_>,
        form: Form,
        rest: impl Fn(&mut Reader<'_>) -> Option<Option<i64>>,
    ) -> Option<()> {
        for _ in 0..fields.count(form).ok()? {
            let (topic, mut left) = (TopicRef::read(fields, form)?, fields.count(form).ok()?);
            let indexes = (0..left).map_while(|_| {
                let index = fields.i32().ok()?;
                let offset = rest(fields)?;
                fields.end_struct(form).ok()?;
                left -= 1;
                Some((index, offset))
            });
            self.with_offsets(topic, indexes);

            // The iterator stops at the first malformed partition. The rest of the request cannot be read in
            // that case.
            (left == 0).then(|| fields.end_struct(form).ok())??;
        }
        Some(())
    }

    fn produce(&mut self, fields: &mut Reader<'_>, form: Form) -> Option<()> {
        if form.version >= 3
            && let Some(id) = fields.nullable_string(form).ok()?
        {
            self.transaction(id);
        }
        // Skip `acks` and the timeout.
        fields.bytes(6).ok()?;
        self.in_place(fields, form, |fields| fields.nullable_bytes(form).ok().map(|_| None))
    }

    fn fetch(&mut self, fields: &mut Reader<'_>, form: Form) -> Option<()> {
        let since = |first: i16, bytes: usize| if form.version >= first { bytes } else { 0 };

        // Skip the replica id (up to version 14), `max_wait_ms`, `min_bytes`, `max_bytes` and the isolation
        // level.
        fields.bytes(12 - since(15, 4) + since(3, 4) + since(4, 1)).ok()?;
        let (session, epoch) =
            if form.version >= 7 { (fields.i32().ok()?, fields.i32().ok()?) } else { (0, -1) };

        self.in_place(fields, form, |fields| {
            // Read only the fetch offset. The skipped field before it is the current leader epoch. The
            // skipped fields after it are the last fetched epoch, the log start offset and
            // `partition_max_bytes`.
            fields.bytes(since(9, 4)).ok()?;
            let offset = fields.i64().ok()?;
            fields.bytes(since(12, 4) + since(5, 8) + 4).ok().map(|_| Some(offset))
        })?;

        // An incremental fetch lists only the partitions that have changed, but it reads all partitions of
        // its session.
        let Some(session) = (epoch > 0).then(|| self.ctx.sessions.find(session)).flatten() else {
            return Some(());
        };

        // Report the session's partitions, except for those that this request removes.
        let mut forgotten = HashSet::new();
        for _ in 0..fields.count(form).ok()? {
            let topic = TopicRef::read(fields, form)?;
            for _ in 0..fields.count(form).ok()? {
                forgotten.insert((topic, fields.i32().ok()?));
                (forgotten.len() <= MAX_FORGOTTEN_PARTITIONS).then_some(())?;
            }
            fields.end_struct(form).ok()?;
        }

        for requested in session.lock().requested() {
            let (topic, index) = &requested.key;
            let topic = match topic {
                TopicKey::Name(name) => TopicRef::Name(name),
                TopicKey::Id(id) => TopicRef::Id(*id),
            };
            if !forgotten.contains(&(topic, *index)) {
                self.with_offsets(topic, [(*index, Some(requested.fetch_offset))]);
            }
        }
        Some(())
    }

    fn share_fetch(&mut self, request: &ShareFetchRequest) {
        let (Some(group), Some(id)) = (request.group_id.as_deref(), request.member_id.as_deref()) else {
            return;
        };
        self.member(group, id);
        for topic in &request.topics {
            self.with_id(topic.topic_id, topic.partitions.iter().map(|p| p.partition_index));
        }

        // A request in an existing share session also reads the session's partitions, except for those that
        // it removes.
        if request.share_session_epoch > 0 {
            let member = Member { group: group.into(), id: id.into() };
            let forgotten: HashSet<_> = (request.forgotten_topics_data.iter())
                .flat_map(|topic| topic.partitions.iter().map(|index| (topic.topic_id, *index)))
                .collect();
            for (topic, index) in self.ctx.shares.sessions.partitions(&member) {
                if !forgotten.contains(&(topic, index)) {
                    self.with_id(topic, [index]);
                }
            }
        }
    }
}

/// Defines `decoded` and `subject_kinds` from a table. Each row lists some request types, the kinds of
/// subjects that they can have, and the code that finds those subjects. A request type without a row has no
/// subjects.
macro_rules! subjects {
    (|$finder:ident, $request:ident, $version:ident| $($($kind:ident)|+ [$($has:ident),+] => $find:block)+) => {
        /// The kinds of subjects that a request with this API key can have.
        pub fn subject_kinds(key: i16) -> SubjectKinds {
            let mut kinds = SubjectKinds::default();
            match key {
                ApiKey::PRODUCE => (kinds.topics, kinds.partitions, kinds.transactions) = (true, true, true),
                ApiKey::FETCH => (kinds.topics, kinds.partitions) = (true, true),
                $($(<$kind as Request>::KEY)|+ => { $(kinds.$has = true;)+ })+
                _ => {}
            }
            kinds
        }

        fn decoded($finder: &mut Finder<'_>, key: i16, $version: i16, body: &[u8]) -> Option<()> {
            match key {
                $($(<$kind as Request>::KEY => {
                    let $request: $kind = guard::decode($version, Bytes::copy_from_slice(body)).ok()?;
                    $find
                })+)+
                _ => {}
            }
            Some(())
        }
    };
}

/// Finds the subjects that OffsetCommit and TxnOffsetCommit have in common.
macro_rules! commit {
    ($finder:ident, $request:ident, $has_ids:expr) => {
        $finder.member(&$request.group_id, &$request.member_id);
        for t in &$request.topics {
            let id = $has_ids.then_some(t.topic_id);
            let offsets = t.partitions.iter().map(|p| (p.partition_index, Some(p.committed_offset)));
            $finder.with_offsets(id.map_or(TopicRef::Name(&t.name), TopicRef::Id), offsets);
        }
    };
}

subjects! {
    |f, r, version|
    ListOffsetsRequest | AlterPartitionReassignmentsRequest [topics, partitions] => {
        r.topics.iter().for_each(|t| f.named(&t.name, t.partitions.iter().map(|p| p.partition_index)));
    }
    DeleteRecordsRequest [topics, partitions] => {
        for t in &r.topics {
            f.with_offsets(TopicRef::Name(&t.name), t.partitions.iter().map(|p| (p.partition_index, Some(p.offset))));
        }
    }
    MetadataRequest [topics] => {
        for t in r.topics.iter().flatten() {
            match t.name.as_ref().filter(|_| t.topic_id.is_nil()) {
                Some(name) => f.topic(name),
                None => f.topic_with_id(t.topic_id),
            }
        }
    }
    CreateTopicsRequest | CreatePartitionsRequest | DescribeTopicPartitionsRequest [topics] => {
        r.topics.iter().for_each(|t| f.topic(&t.name));
    }
    DeleteTopicsRequest [topics] => {
        r.topic_names.iter().chain(r.topics.iter().flat_map(|t| &t.name)).for_each(|name| f.topic(name));
        r.topics.iter().for_each(|t| f.topic_with_id(t.topic_id));
    }
    OffsetForLeaderEpochRequest [topics, partitions] => {
        r.topics.iter().for_each(|t| f.named(&t.topic, t.partitions.iter().map(|p| p.partition)));
    }
    DescribeProducersRequest [topics, partitions] => { r.topics.into_iter().for_each(|t| f.named(&t.name, t.partition_indexes)); }
    ElectLeadersRequest [topics, partitions] => { r.topic_partitions.into_iter().flatten().for_each(|t| f.named(&t.topic, t.partitions)); }
    ListPartitionReassignmentsRequest [topics, partitions] => {
        r.topics.into_iter().flatten().for_each(|t| f.named(&t.name, t.partition_indexes));
    }
    AlterReplicaLogDirsRequest [topics, partitions] => {
        r.dirs.into_iter().flat_map(|dir| dir.topics).for_each(|t| f.named(&t.name, t.partitions));
    }
    DescribeLogDirsRequest [topics, partitions] => { r.topics.into_iter().flatten().for_each(|t| f.named(&t.topic, t.partitions)); }
    DescribeConfigsRequest | AlterConfigsRequest | IncrementalAlterConfigsRequest [groups, topics] => {
        // Report the topics first, because a topic that follows a group would be taken to belong to that
        // group.
        r.resources.iter().filter(|c| c.resource_type == TOPIC_CONFIG).for_each(|c| f.topic(&c.resource_name));
        r.resources.iter().filter(|c| c.resource_type == GROUP_CONFIG).for_each(|c| f.group(&c.resource_name));
    }
    FindCoordinatorRequest [groups, transactions] => {
        for key in r.coordinator_keys.iter().chain((version < 4).then_some(&r.key)) {
            match r.key_type {
                GROUP_KEY => f.group(key),
                TRANSACTION_KEY => f.transaction(key),
                _ => {}
            }
        }
    }
    JoinGroupRequest | HeartbeatRequest | SyncGroupRequest [groups, members] => { f.member(&r.group_id, &r.member_id); }
    ConsumerGroupHeartbeatRequest | ShareGroupHeartbeatRequest | StreamsGroupHeartbeatRequest [groups, members] => {
        // Report the member id only for a positive epoch. Otherwise the sender is joining or leaving.
        f.member(&r.group_id, if r.member_epoch > 0 { &r.member_id } else { "" });
    }
    LeaveGroupRequest | StreamsGroupTopologyDescriptionUpdateRequest [groups] => { f.group(&r.group_id); }
    OffsetCommitRequest [groups, members, topics, partitions] => { commit!(f, r, version >= 10); }
    TxnOffsetCommitRequest [transactions, groups, members, topics, partitions] => {
        f.transaction(&r.transactional_id);
        commit!(f, r, version >= 6);
    }
    InitProducerIdRequest [transactions] => { r.transactional_id.iter().for_each(|id| f.transaction(id)); }
    AddOffsetsToTxnRequest [transactions, groups] => {
        f.transaction(&r.transactional_id);
        f.group(&r.group_id);
    }
    EndTxnRequest [transactions] => { f.transaction(&r.transactional_id); }
    DescribeTransactionsRequest [transactions] => { r.transactional_ids.iter().for_each(|id| f.transaction(id)); }
    OffsetDeleteRequest [groups, topics, partitions] => {
        f.group(&r.group_id);
        r.topics.iter().for_each(|t| f.named(&t.name, t.partitions.iter().map(|p| p.partition_index)));
    }
    OffsetFetchRequest [groups, members, topics, partitions] => {
        if version < 8 {
            f.group(&r.group_id);
            r.topics.into_iter().flatten().for_each(|t| f.named(&t.name, t.partition_indexes));
        }
        for g in r.groups {
            f.member(&g.group_id, g.member_id.as_deref().unwrap_or_default());
            for t in g.topics.into_iter().flatten() {
                let id = (version >= 10).then_some(t.topic_id);
                f.of(id.map_or(TopicRef::Name(&t.name), TopicRef::Id), t.partition_indexes);
            }
        }
    }
    DescribeGroupsRequest [groups] => { r.groups.iter().for_each(|id| f.group(id)); }
    DeleteGroupsRequest [groups] => { r.groups_names.iter().for_each(|id| f.group(id)); }
    ConsumerGroupDescribeRequest | ShareGroupDescribeRequest | StreamsGroupDescribeRequest [groups] => {
        r.group_ids.iter().for_each(|id| f.group(id));
    }
    AddPartitionsToTxnRequest [transactions, topics, partitions] => {
        let single = (version < 4).then_some((r.v3_and_below_transactional_id, r.v3_and_below_topics));
        for (id, topics) in r.transactions.into_iter().map(|t| (t.transactional_id, t.topics)).chain(single) {
            f.transaction(&id);
            topics.into_iter().for_each(|t| f.named(&t.name, t.partitions));
        }
    }
    WriteTxnMarkersRequest [topics, partitions] => {
        r.markers.into_iter().flat_map(|m| m.topics).for_each(|t| f.named(&t.name, t.partition_indexes));
    }
    ShareFetchRequest [groups, members, topics, partitions] => { f.share_fetch(&r); }
    ShareAcknowledgeRequest [groups, members, topics, partitions] => {
        r.group_id.iter().for_each(|id| f.member(id, r.member_id.as_deref().unwrap_or_default()));
        r.topics.iter().for_each(|t| f.with_id(t.topic_id, t.partitions.iter().map(|p| p.partition_index)));
    }
    InitializeShareGroupStateRequest | ReadShareGroupStateRequest | WriteShareGroupStateRequest
    | DeleteShareGroupStateRequest | ReadShareGroupStateSummaryRequest [groups, topics, partitions] => {
        f.group(&r.group_id);
        r.topics.iter().for_each(|t| f.with_id(t.topic_id, t.partitions.iter().map(|p| p.partition)));
    }
    DescribeShareGroupOffsetsRequest [groups, topics, partitions] => {
        for g in r.groups {
            f.group(&g.group_id);
            g.topics.into_iter().flatten().for_each(|t| f.named(&t.topic_name, t.partitions));
        }
    }
    AlterShareGroupOffsetsRequest [groups, topics, partitions] => {
        f.group(&r.group_id);
        r.topics.iter().for_each(|t| f.named(&t.topic_name, t.partitions.iter().map(|p| p.partition_index)));
    }
    DeleteShareGroupOffsetsRequest [groups, topics] => {
        f.group(&r.group_id);
        r.topics.iter().for_each(|t| f.topic(&t.topic_name));
    }
    LeaderAndIsrRequest | StopReplicaRequest | UpdateMetadataRequest [topics, partitions] => {
        r.topic_states.iter().for_each(|t| f.named(&t.topic_name, t.partition_states.iter().map(|p| p.partition_index)));
    }
    AlterPartitionRequest [topics, partitions] => {
        r.topics.iter().for_each(|t| f.with_id(t.topic_id, t.partitions.iter().map(|p| p.partition_index)));
    }
}
