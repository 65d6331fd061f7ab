//! How the clock of `minikafka dev` affects groups. Advancing the clock makes offsets older, and makes
//! disconnected members time out. The control API can also hold sessions, which keeps members in their groups
//! past their timeouts.
//!
//! A running member would have sent heartbeats during the skipped time, so an advance does not shorten its
//! session. A member counts as running while the connection that carried its last Heartbeat, JoinGroup or
//! SyncGroup is open. Otherwise it is called absent.

use std::collections::HashMap;
use std::net::SocketAddr;
use std::sync::{Arc, Weak};

use storage::Advances;

use super::super::classic::Timer;
use super::super::cluster_view::ClusterView;
use super::expiry::Expiry;
use super::{Cx, Shard, ShardTimer};
use crate::dev::DevClock;
use crate::dev::connections::Connected;
use crate::group::modern::MemberTimer;
use crate::runtime::Coordinator;

/// The control API can suspend session timeouts. When they resume, members get a grace period to send a
/// heartbeat: the shortest configured session timeout, but at least this long.
const MIN_GRACE_MS: i64 = 10;

/// Which members of a shard are running. Empty except under `dev`.
pub(super) struct Presence {
    /// The connection that each member last used, by group id and member id.
    connections: HashMap<(Arc<str>, Arc<str>), Weak<Connected>>,
    /// How much of the total clock advance has already been applied to the sessions. A new coordinator starts
    /// fresh sessions, which earlier advances must not shorten, so this starts at the current total.
    advanced_ms: i64,
}

impl Presence {
    pub(super) fn new(cluster: &ClusterView) -> Self {
        Self {
            connections: HashMap::new(),
            advanced_ms: cluster.dev_clock.get().map_or(0, |dev_clock| dev_clock.advanced_ms()),
        }
    }
}

impl Coordinator<Shard> {
    /// Records the connection that a member uses. `peer` is `None` if the member is leaving its group.
    pub fn record_connection(&self, group_id: &str, member_id: &str, peer: Option<SocketAddr>) {
        if self.shared.cluster.dev_clock.get().is_some() {
            // If the shard is not loaded, the member's next heartbeat records the connection.
            let _ = self.with_id(group_id, |shard, _| shard.record_connection(group_id, member_id, peer));
        }
    }

    /// Registers a new connection, until the returned guard is dropped. Returns `None` except under
    /// `minikafka dev`.
    pub fn connected(&self, peer: SocketAddr) -> Option<Arc<Connected>> {
        let cluster = &self.shared.cluster;
        cluster.dev_clock.get().map(|_| cluster.connections.open(peer))
    }

    /// Makes the groups follow the clock of `dev`. Call it before the first load.
    pub fn set_dev_clock(&self, clock: Arc<dyn DevClock>) {
        self.shared.cluster.dev_clock.get_or_init(|| clock);
    }

    /// Waits until every member has an open connection.
    pub async fn members_reconnected(&self) {
        self.in_each_shard(|shard, _| shard.absent_sessions(false).is_empty().then_some(()), |_, ()| true)
            .await;
    }

    /// Applies a clock advance to the sessions of disconnected members, and waits until the resulting
    /// removals are committed.
    ///
    /// `is_cut_off` means that no client can reach this broker, so that all members count as disconnected. If
    /// a shard still has disconnected members afterwards, it calls `next_timeout` with the time until the
    /// first of them expires.
    pub async fn age_sessions(&self, is_cut_off: bool, next_timeout: impl Fn(i64)) {
        let age = |shard: &mut Shard, cx: &mut Cx<'_>| {
            let before = shard.end_offset;
            if let Some(ms) = shard.age_sessions(is_cut_off, cx) {
                next_timeout(ms);
            }
            Some((shard.end_offset > before).then_some(shard.end_offset))
        };
        self.in_each_shard(age, Shard::has_committed).await;
    }

    /// Deletes expired offsets now, and waits until the deletions are committed. Each shard calls `count`
    /// with the number of groups and the number of offsets that it deleted.
    pub async fn expire_offsets(&self, count: impl Fn(usize, usize)) {
        let expire = |shard: &mut Shard, cx: &mut Cx<'_>| {
            let Expiry { groups, offsets, is_complete } = shard.expire(cx);
            count(groups, offsets);
            if !is_complete {
                return None;
            }

            // Wait for the commit only if something was written.
            Some((groups + offsets > 0).then_some(shard.end_offset))
        };
        self.in_each_shard(expire, Shard::has_committed).await;
    }
}

impl Shard {
    pub(super) fn advances(&self) -> Advances {
        self.cluster.dev_clock.get().map(|dev_clock| dev_clock.advances()).unwrap_or_default()
    }

    pub(super) fn record_connection(&mut self, group_id: &str, member_id: &str, peer: Option<SocketAddr>) {
        if self.cluster.dev_clock.get().is_some() {
            let member = (group_id.into(), member_id.into());
            match peer.filter(|_| self.knows_member(group_id, member_id)) {
                Some(peer) => self.presence.connections.insert(member, self.cluster.connections.get(peer)),
                None => self.presence.connections.remove(&member),
            };
        }
    }

    /// The session timers of the members without an open connection, with their deadlines. With `is_cut_off`,
    /// no client can reach the broker, so all members are included. Empty while sessions are held.
    fn absent_sessions(&self, is_cut_off: bool) -> Vec<(ShardTimer, i64)> {
        if self.cluster.dev_clock.get().is_none_or(|dev_clock| dev_clock.holds_sessions()) {
            return Vec::new();
        }

        let is_absent = |timer: &ShardTimer| match timer {
            ShardTimer::Group(id, Timer::Session(member))
            | ShardTimer::Member(id, member, MemberTimer::Session) => {
                let connection = self.presence.connections.get(&(id.clone(), member.clone()));
                self.knows_member(id, member)
                    && (is_cut_off || connection.is_none_or(|open| open.strong_count() == 0))
            }
            _ => false,
        };

        self.timers
            .iter()
            .filter(|(timer, _)| is_absent(timer))
            .map(|(timer, at)| (timer.clone(), at))
            .collect()
    }

    /// Shortens the sessions of disconnected members by the time that the clock was advanced since the last
    /// call, and removes the members whose sessions have run out. Returns the time until the session of the
    /// next disconnected member expires.
    fn age_sessions(&mut self, is_cut_off: bool, cx: &mut Cx<'_>) -> Option<i64> {
        let advanced_ms = self.advances().total_ms();
        let by_ms = advanced_ms - std::mem::replace(&mut self.presence.advanced_ms, advanced_ms);
        for (timer, deadline_ms) in self.absent_sessions(is_cut_off) {
            self.timers.set(timer, deadline_ms.saturating_sub(by_ms).max(cx.now.monotonic_ms));
        }

        // Expiring one session can cancel the timers of others, so check that each is still set.
        for (timer, deadline_ms) in self.absent_sessions(is_cut_off) {
            if deadline_ms <= cx.now.monotonic_ms && self.timers.is_set(&timer) {
                self.timers.cancel(&timer);
                self.fire(timer, cx);
            }
        }

        self.absent_sessions(is_cut_off)
            .iter()
            .map(|(_, deadline_ms)| deadline_ms - cx.now.monotonic_ms)
            .min()
    }

    /// Schedules an immediate check for expired offsets if the clock was ever advanced, because the previous
    /// coordinator may not have applied the advance.
    pub(super) fn expire_aged_soon(&mut self, cx: &Cx<'_>) {
        if self.advances().total_ms() > 0 {
            self.timers.set(ShardTimer::Retention, cx.now.monotonic_ms);
        }
    }

    /// How long to postpone this timer because sessions are held. Only timers that would remove a member are
    /// postponed. `None` if the timer should fire now.
    pub(super) fn spared_ms(&self, timer: &ShardTimer) -> Option<i64> {
        let (dev_clock, config) = (self.cluster.dev_clock.get()?, &self.config);
        let removes = match timer {
            // Do not postpone the timer of a pending member, which has an id but has not joined. It may never
            // join, and would then block every rebalance.
            ShardTimer::Group(id, Timer::Session(member)) => {
                self.groups.get(id)?.members.contains_key(member)
            }
            ShardTimer::Group(id, Timer::Join) => !self.groups.get(id)?.is_in_initial_delay(),
            ShardTimer::Group(_, Timer::Sync) | ShardTimer::Member(..) => true,
            ShardTimer::Deferred(_) | ShardTimer::Retention => false,
        };

        let shortest_session_ms = i64::from(config.min_session_timeout_ms)
            .min(config.consumer.session_timeout_ms.into())
            .min(config.share.session_timeout_ms.into())
            .min(config.streams.session_timeout_ms.into());
        dev_clock.spared_ms(shortest_session_ms.max(MIN_GRACE_MS)).filter(|_| removes)
    }

    fn has_committed(&self, offset: &Option<i64>) -> bool {
        offset.is_none_or(|offset| self.high_watermark >= offset)
    }
}
