//! Moves a partition's fetches to another broker: to a follower in the consumer's rack, and away from a broker
//! that fails, lags or is silent.
//!
//! Invariant: a partition returns from a follower only through a backoff, so no sequence of responses can make
//! the consumer spin.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::time::{Duration, Instant};

use protocol::ErrorCode;
use protocol::messages::fetch_response::PartitionData;

use super::{Effect, Job, State};
use crate::admin::FoundOffset;
use crate::consumer::positions::{FetchTarget, Follower, RequestedPartition};
use crate::error::Result;
use crate::node::Node;
use crate::partition::TopicPartition;

impl State {
    /// Follows the leader to the preferred read replica that it has named.
    pub(super) fn redirected(&mut self, requested: &RequestedPartition, part: &PartitionData, now: Instant) {
        let follower = part.preferred_read_replica.0;

        // Metadata omits a broker while it is down, so it may not have one that has just returned.
        if self.client.metadata().node(follower).is_none() {
            return self.return_to_leader(requested, format_args!("broker {follower} is unknown"), now);
        }

        let lease = self.client.config().metadata_max_age;
        self.positions.prefer(requested, Follower::new(follower, part.high_watermark, now, lease));
    }

    /// Records that a broker has throttled a fetch.
    pub(in crate::consumer) fn throttled(&mut self, node: &Node, time: Duration) {
        self.checks.throttle_time += time;
        self.positions.throttled_by(node.id);
    }

    /// Why the follower that has sent this response must be left, if it must. `part` is `None` if an incremental
    /// response has omitted the partition.
    ///
    /// Only the leader is believed that an offset is out of range, that the log has diverged, or that it is corrupt.
    pub(super) fn fault_of_follower(
        &mut self,
        requested: &RequestedPartition,
        part: Option<&PartitionData>,
        now: Instant,
    ) -> Option<&'static str> {
        match part {
            Some(part) if part.error_code != 0 => return Some(ErrorCode(part.error_code).name()),
            Some(part) if part.diverging_epoch.end_offset >= 0 => return Some("its log has diverged"),
            _ => {}
        }

        let follower = self.positions.follower_mut(&requested.partition)?;
        follower.responded(part.map(|part| part.high_watermark), now).then_some("it lags behind the leader")
    }

    /// Gives up the partition's follower. The application gets no error, because the leader may have none.
    pub(super) fn return_to_leader(
        &mut self,
        requested: &RequestedPartition,
        why: impl Display,
        now: Instant,
    ) {
        if !self.positions.is_current(requested) {
            return;
        }

        tracing::debug!("{}: returning from the follower to the leader: {why}", requested.partition);
        self.invalidate_topic(&requested.partition);
        self.checks.retries += 1;
        self.positions.failed(requested, now, self.client.config().retry_backoff);
        self.positions.avoid_followers(now);
    }

    /// Handles a broker whose response to the fetch of `targets` is overdue. The request goes on, so a false alarm
    /// costs only a metadata refresh, or some reads from the leader.
    pub(in crate::consumer) fn broker_is_silent(
        &mut self,
        node: &Node,
        targets: &[FetchTarget],
        now: Instant,
    ) {
        self.positions.stop_waiting_for(node.id, targets, now);
        self.client.health().is_slow(node, now);

        // Its partitions may have new leaders.
        self.assignment().for_each(|partition| self.invalidate_topic(partition));
        self.needs_plan = true;
    }

    /// Asks the leaders for the high watermarks that their followers must reach. A follower that is cut off
    /// responds as if the partition had no new records.
    pub(super) fn compare_followers(&mut self, now: Instant) {
        // Each leader gets its own lookup, so that a silent one delays no other.
        let mut by_leader = BTreeMap::<Option<i32>, Vec<TopicPartition>>::new();
        for partition in self.positions.start_comparisons(now) {
            let metadata = self.client.metadata();
            let known = metadata.last_known(&partition.topic, now);
            let leader = known.and_then(|(topic, _)| topic.partition(partition.partition)?.leader);
            by_leader.entry(leader).or_default().push(partition);
        }
        self.effects.extend(by_leader.into_values().map(|all| Effect::Run(Job::CompareFollowers(all))));
    }

    pub(in crate::consumer) fn leader_ends_found(
        &mut self,
        found: impl IntoIterator<Item = (TopicPartition, Result<FoundOffset>)>,
        now: Instant,
    ) {
        for (partition, found) in found {
            if let Some(follower) = self.positions.follower_mut(&partition) {
                follower.compared(found.ok().and_then(|found| found.offset), now);
            }
        }
    }
}
