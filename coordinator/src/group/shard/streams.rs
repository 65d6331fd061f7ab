//! Streams groups: the shard writes what their state machine wants, and then applies it.
//!
//! A classic group without members becomes a streams group when the first member of the newer protocol joins. It keeps its offsets.

use std::sync::Arc;

use protocol::ErrorCode;
use protocol::internal_topics::offsets::{GroupMetadataKey, OffsetsRecord};
use protocol::messages::StreamsGroupHeartbeatRequest;
use protocol::messages::streams_group_describe_v1::DescribedGroup;

use crate::runtime::{Now, Token};

use super::super::ClientContext;
use super::super::classic::State;
use super::super::cluster_view::Surroundings;
use super::super::consumer::Refused;
use super::super::streams::{Beat, Change, IfMissing, Settings, StreamsGroup};
use super::memory::RecordSizes;
use super::modern::STREAMS;
use super::{Cx, Shard, Wait};
use crate::group::modern::ModernGroup;

impl Shard {
    /// StreamsGroupHeartbeat.
    pub(in crate::group) fn streams_heartbeat(
        &mut self,
        (request, client): (&StreamsGroupHeartbeatRequest, ClientContext<'_>),
        if_missing: IfMissing,
        token: Token,
        cx: &mut Cx<'_>,
    ) -> Result<(Beat, Wait), Refused> {
        let around = self.streams_surroundings(&request.group_id, cx.now);
        let (id, change) = match self.streams.get_key_value(request.group_id.as_str()) {
            Some((id, served)) => (id.clone(), served.group.heartbeat(request, client, &around.view())?),
            None => {
                let id: Arc<str> = request.group_id.as_str().into();
                let classic = self.groups.get(&id);
                let is_in_use = classic.is_some_and(|group| group.state() != State::Empty);
                if self.is_newer(&id) || is_in_use || request.member_epoch != 0 {
                    return Err(self.no_group(&id, STREAMS));
                }
                let mut change = StreamsGroup::new(id.clone()).heartbeat(request, client, &around.view())?;
                if classic.is_some() {
                    let key = GroupMetadataKey { group: id.to_string() };
                    change.records.insert(0, OffsetsRecord::Group(key, None));
                }
                (id, change)
            }
        };
        if if_missing == IfMissing::Wait && !change.answer.missing.is_empty() {
            return Ok((change.answer, Wait::No));
        }
        let (sender, told) = ((&*id, request.member_id.as_str(), client), RecordSizes::of(&change.records));
        let told = told.with_task_offsets(request);
        let beat = self.charged(sender, told, cx.now, |shard| shard.carry_out_streams(&id, change, cx))?;
        Ok((beat, self.wait_for_write(self.streams.end_offset(&id), token, cx.now)))
    }

    /// Removes a member that was late. Returns whether it was still there.
    pub(super) fn remove_streams_member(
        &mut self,
        id: &Arc<str>,
        member_id: &str,
        cx: &mut Cx<'_>,
    ) -> Result<bool, ErrorCode> {
        let change = self.streams.get(id).and_then(|served| served.group.expired(member_id));
        let Some(change) = change else { return Ok(false) };
        self.carry_out_streams(id, change, cx).map(|()| true)
    }

    /// Writes the records of a change, applies them, and sets the timers. If the write fails, nothing changes.
    fn carry_out_streams<T>(
        &mut self,
        id: &Arc<str>,
        change: Change<T>,
        cx: &mut Cx<'_>,
    ) -> Result<T, ErrorCode> {
        let Change { records, alarms, noted, answer } = change;
        if let Some(end_offset) = self.write(records, cx)? {
            self.streams.written(id, end_offset);
        }
        self.streams.note(id, noted);
        self.set_alarms(id, alarms, cx.now);
        Ok(answer)
    }

    /// The log has been read. Each member has the time of one session to send a heartbeat.
    pub(super) fn streams_loaded(&mut self, now: Now) {
        let ids: Vec<Arc<str>> = self.streams.keys().cloned().collect();
        for id in ids {
            let settings = self.streams_surroundings(&id, now).settings;
            let alarms = self.streams.get(&id).map(|served| served.group.loaded(&settings));
            self.set_alarms(&id, alarms.unwrap_or_default(), now);
        }
    }

    fn streams_surroundings(&mut self, group_id: &str, now: Now) -> Surroundings<Settings> {
        let seen = self.streams.look(group_id, &self.cluster);
        Surroundings { settings: seen.streams_settings(group_id, self.config.streams), seen, now }
    }

    /// The group for StreamsGroupDescribe. `None` if no streams group has this id.
    pub(in crate::group) fn describe_streams(&self, group_id: &str) -> Option<DescribedGroup> {
        Some(self.streams.get(group_id)?.group.describe())
    }
}
