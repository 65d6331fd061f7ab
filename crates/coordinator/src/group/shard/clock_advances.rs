//! What the clock of the control API means for groups: offsets age, sessions can be held, and absent members time out.
//!
//! A running member would have sent heartbeats during an advance, so its session is left alone. A member counts as running
//! while the connection of its last heartbeat, join or sync is open. Otherwise it is absent.

use std::collections::HashMap;
use std::net::SocketAddr;
use std::sync::{Arc, Weak};

use storage::Advances;

use super::super::classic::Timer;
use super::super::cluster_view::ClusterView;
use super::{Cx, Shard, ShardTimer};
use crate::dev::DevClock;
use crate::dev::connections::Connected;
use crate::group::modern::MemberTimer;
use crate::runtime::Coordinator;

/// The shortest time between two looks at a member that is late, while sessions are held.
const MIN_GRACE_MS: i64 = 10;

/// Which members of a shard are running. Empty except under `dev`.
pub(super) struct Presence {
    /// By group id and member id.
    connections: HashMap<(Arc<str>, Arc<str>), Weak<Connected>>,
    /// The sum of the advances that the sessions have been aged by. As in Kafka, a new coordinator starts new sessions.
    advanced_ms: i64,
}

impl Presence {
    pub(super) fn new(cluster: &ClusterView) -> Self {
        Self {
            connections: HashMap::new(),
            advanced_ms: cluster.ages.get().map_or(0, |ages| ages.advanced_ms()),
        }
    }
}

impl Coordinator<Shard> {
    /// Records a member's connection, or with `None`, that the member has announced its absence.
    pub fn note_connection(&self, group_id: &str, member_id: &str, peer: Option<SocketAddr>) {
        if self.shared.cluster.ages.get().is_some() {
            // Without a loaded shard, the member's next heartbeat does this.
            let _ = self.with_id(group_id, |shard, _| shard.note_connection(group_id, member_id, peer));
        }
    }

    /// Registers a new connection, if the clock can be advanced.
    pub fn connected(&self, peer: SocketAddr) -> Option<Arc<Connected>> {
        let cluster = &self.shared.cluster;
        cluster.ages.get().map(|_| cluster.connections.open(peer))
    }

    /// Makes the groups follow the clock of `dev`. Call it before the first load.
    pub fn set_dev_clock(&self, clock: Arc<dyn DevClock>) {
        self.shared.cluster.ages.get_or_init(|| clock);
    }

    /// Waits until every member has an open connection.
    pub async fn members_reconnected(&self) {
        self.in_each_shard(|shard, _| shard.absent_sessions(false).is_empty().then_some(()), |_, ()| true)
            .await;
    }

    /// Ends the sessions of absent members that an advance has used up, and waits for the commit. `is_cut_off` means that no
    /// client reaches the broker. Each shard passes the time until its next such session ends to `next_timeout`.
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
            let (groups, offsets, is_all) = shard.expire(cx);
            count(groups, offsets);
            is_all.then_some((groups + offsets > 0).then_some(shard.end_offset))
        };
        self.in_each_shard(expire, Shard::has_committed).await;
    }
}

impl Shard {
    pub(super) fn advances(&self) -> Advances {
        self.cluster.ages.get().map(|ages| ages.advances()).unwrap_or_default()
    }

    pub(super) fn note_connection(&mut self, group_id: &str, member_id: &str, peer: Option<SocketAddr>) {
        if self.cluster.ages.get().is_some() {
            let member = (group_id.into(), member_id.into());
            match peer.filter(|_| self.knows_member(group_id, member_id)) {
                Some(peer) => self.presence.connections.insert(member, self.cluster.connections.get(peer)),
                None => self.presence.connections.remove(&member),
            };
        }
    }

    /// The session timers that an advance affects, with their deadlines. `is_cut_off` means that no client reaches the broker.
    fn absent_sessions(&self, is_cut_off: bool) -> Vec<(ShardTimer, i64)> {
        if self.cluster.ages.get().is_none_or(|ages| ages.holds_sessions()) {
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
        for (timer, deadline_ms) in self.absent_sessions(is_cut_off) {
            if deadline_ms <= cx.now.ticks_ms && self.timers.is_set(&timer) {
                self.timers.cancel(&timer);
                self.fire(timer, cx);
            }
        }
        self.absent_sessions(is_cut_off).iter().map(|(_, deadline_ms)| deadline_ms - cx.now.ticks_ms).min()
    }

    /// The last coordinator may have missed an advance.
    pub(super) fn expire_aged_soon(&mut self, cx: &Cx<'_>) {
        if self.advances().older_by(i64::MIN) > 0 {
            self.timers.set(ShardTimer::Retention, cx.now.ticks_ms);
        }
    }

    /// For how long a timer must wait, because it would remove a member and sessions are held.
    pub(super) fn spared_ms(&self, timer: &ShardTimer) -> Option<i64> {
        let (ages, config) = (self.cluster.ages.get()?, &self.config);
        let removes = match timer {
            // An id that was only handed out may never be used, and would stop each rebalance.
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
        ages.spared_ms(shortest_session_ms.max(MIN_GRACE_MS)).filter(|_| removes)
    }

    fn has_committed(&self, offset: &Option<i64>) -> bool {
        offset.is_none_or(|offset| self.high_watermark >= offset)
    }
}
