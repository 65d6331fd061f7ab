//! Streams groups: the shard writes the records that their state machine returns, and then applies them.
//!
//! An empty classic group becomes a streams group when the first streams member joins. It keeps its offsets.

use std::sync::Arc;

use protocol::internal_topics::offsets::{GroupMetadataKey, OffsetsRecord};
use protocol::messages::StreamsGroupHeartbeatRequest;
use protocol::messages::streams_group_describe::DescribedGroup;

use crate::runtime::Token;

use super::super::ClientContext;
use super::super::classic::State;
use super::super::cluster_view::EventContext;
use super::super::streams::{Heartbeat, IfMissing, StreamsGroup};
use super::memory::RecordSizes;
use super::modern::STREAMS;
use super::{Cx, Shard, Wait};
use crate::group::modern::{ModernGroup, Rejected};

impl Shard {
    /// StreamsGroupHeartbeat.
    pub(in crate::group) fn streams_heartbeat(
        &mut self,
        (request, client): (&StreamsGroupHeartbeatRequest, ClientContext<'_>),
        if_missing: IfMissing,
        token: Token,
        cx: &mut Cx<'_>,
    ) -> Result<(Heartbeat, Wait), Rejected> {
        let seen = self.streams.snapshot(&request.group_id, &self.cluster);
        let settings = seen.streams_settings(&request.group_id, self.config.streams);
        let context = EventContext { seen, settings, now: cx.now };

        let (id, change) = match self.streams.get_key_value(request.group_id.as_str()) {
            Some((id, entry)) => (id.clone(), entry.group.heartbeat(request, client, &context.view())?),
            None => {
                let id: Arc<str> = request.group_id.as_str().into();
                let classic = self.groups.get(&id);
                let is_in_use = classic.is_some_and(|group| group.state() != State::Empty);
                if self.is_modern(&id) || is_in_use || request.member_epoch != 0 {
                    return Err(self.no_group(&id, STREAMS));
                }

                let mut change = StreamsGroup::new(id.clone()).heartbeat(request, client, &context.view())?;
                if classic.is_some() {
                    // Delete the empty classic group in the same batch that creates the streams group.
                    let key = GroupMetadataKey { group: id.to_string() };
                    change.records.insert(0, OffsetsRecord::Group(key, None));
                }
                (id, change)
            }
        };

        // Write nothing yet if the caller wants to create the missing internal topics first.
        if if_missing == IfMissing::Wait && !change.response.missing.is_empty() {
            return Ok((change.response, Wait::No));
        }

        let sender = (&*id, request.member_id.as_str(), client);
        let sizes = RecordSizes::of(&change.records).with_task_offsets(request);
        let beat = self.charged(sender, sizes, cx.now, |shard| {
            shard.write_change(|shard| &mut shard.streams, &id, change, cx)
        })?;
        Ok((beat, self.wait_for_write(self.streams.end_offset(&id), token, cx.now)))
    }

    /// The group for StreamsGroupDescribe. `None` if no streams group has this id.
    pub(in crate::group) fn describe_streams(&self, group_id: &str) -> Option<DescribedGroup> {
        Some(self.streams.get(group_id)?.group.describe())
    }
}
