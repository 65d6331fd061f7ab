//! How the control API's clock affects groups: offsets age, sessions can be held, and disconnected members
//! time out.
//!
//! A running member would have sent heartbeats during an advance, so its session is left alone. A member counts as running
//! while the connection of its last heartbeat, join or sync is open. Otherwise it is absent.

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

/// The minimum interval between checks of an overdue member while sessions are held.
const MIN_GRACE_MS: i64 = 10;

/// Which members of a shard are running. Empty except under `dev`.
pub(super) struct Presence {
    /// By group id and member id.
    connections: HashMap<(Arc<str>, Arc<str>), Weak<Connected>>,
    /// The total clock advance that has been applied to the sessions. It starts at the current total, because
    /// a new coordinator starts new sessions.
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
    /// Records a member's connection. `None` means that the member has said that it is leaving.
    pub fn note_connection(&self, group_id: &str, member_id: &str, peer: Option<SocketAddr>) {
        if self.shared.cluster.dev_clock.get().is_some() {
            // If the shard is not loaded, the member's next heartbeat records the connection.
            let _ = self.with_id(group_id, |shard, _| shard.note_connection(group_id, member_id, peer));
        }
    }

    /// Registers a new connection, if the clock can be advanced.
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

    /// Expires the sessions of absent members after a clock advance, and waits for the commit. `is_cut_off`
    /// means that no client can reach the broker. Each shard calls `next_timeout` with the time until its
    /// next such session expires.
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

    /// Deletes expired offsets now, and waits for the commit. `count` gets the numbers of deleted groups and offsets.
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

    pub(super) fn note_connection(&mut self, group_id: &str, member_id: &str, peer: Option<SocketAddr>) {
        if self.cluster.dev_clock.get().is_some() {
            let member = (group_id.into(), member_id.into());
            match peer.filter(|_| self.knows_member(group_id, member_id)) {
                Some(peer) => self.presence.connections.insert(member, self.cluster.connections.get(peer)),
                None => self.presence.connections.remove(&member),
            };
        }
    }

    /// The session timers that an advance affects, with their deadlines. `is_cut_off` means that no client reaches the broker.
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

    /// Shortens the sessions of absent members by the advances since the last call, and ends those that are over. Returns the
    /// time until the next one ends.
    fn age_sessions(&mut self, is_cut_off: bool, cx: &mut Cx<'_>) -> Option<i64> {
        let advanced_ms = self.advances().older_by(i64::MIN);
        let by_ms = advanced_ms - std::mem::replace(&mut self.presence.advanced_ms, advanced_ms);
        for (timer, deadline_ms) in self.absent_sessions(is_cut_off) {
            self.timers.set(timer, deadline_ms.saturating_sub(by_ms).max(cx.now.ticks_ms));
        }

        // Expiring one session can cancel the timers of others, so check that each is still set.
        for (timer, deadline_ms) in self.absent_sessions(is_cut_off) {
            if deadline_ms <= cx.now.ticks_ms && self.timers.is_set(&timer) {
                self.timers.cancel(&timer);
                self.fire(timer, cx);
            }
        }

        self.absent_sessions(is_cut_off).iter().map(|(_, deadline_ms)| deadline_ms - cx.now.ticks_ms).min()
    }

    /// Schedules an immediate retention check if the clock was ever advanced. The previous coordinator may
    /// have missed the advance.
    pub(super) fn expire_aged_soon(&mut self, cx: &Cx<'_>) {
        if self.advances().older_by(i64::MIN) > 0 {
            self.timers.set(ShardTimer::Retention, cx.now.ticks_ms);
        }
    }

    /// How long to postpone a timer that would remove a member while sessions are held.
    pub(super) fn spared_ms(&self, timer: &ShardTimer) -> Option<i64> {
        let (dev_clock, config) = (self.cluster.dev_clock.get()?, &self.config);
        let removes = match timer {
            // A pending member is not spared: it may never join, and would then block every rebalance.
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
