//! Tracks group members across a reset, by watching their requests.
//!
//! A member learns of a reset only from the response to its next heartbeat. Until then it continues from its
//! old position, and would get the first records of the next test twice. A reset therefore waits until the
//! connected members have rejoined.
//!
//! The heartbeats and commits of a removed member are rejected with UNKNOWN_MEMBER_ID before they reach the
//! broker, on any node. The broker cannot be relied on to return that error: it might not be the coordinator
//! any more, or it might return GROUP_ID_NOT_FOUND, which is fatal for a consumer.
//!
//! After UNKNOWN_MEMBER_ID, aiokafka forgets its member id and commits its old positions without one, which
//! an empty group would accept. Such a commit is rejected too. It is recognized by its connection, or by its
//! client id if the consumer has reconnected.

use std::collections::{BTreeSet, HashMap, HashSet};
use std::net::SocketAddr;
use std::pin::pin;
use std::time::Duration;

use parking_lot::Mutex;
use protocol::request::HeaderView;
use protocol::versions::{ApiKey, is_flexible};
use protocol::wire::{Form, Reader};
use tokio::sync::Notify;
use tokio::time::{Instant, timeout_at};

/// How long a reset waits for a member's next heartbeat. Clients send one every 3 s, or every 5 s with
/// KIP-848.
const HEARTBEAT_TIMEOUT: Duration = Duration::from_secs(6);
/// How long a member may take to rejoin after it got UNKNOWN_MEMBER_ID. franz-go backs off longer each time,
/// up to 5 s.
const JOIN_TIMEOUT: Duration = Duration::from_secs(6);
/// The maximum number of tracked members, and the maximum length of their ids in bytes. Members beyond these
/// limits are not tracked, and learn of a reset from the broker's own response.
const MEMBERS_MAX: usize = 10_000;
const ID_BYTES: usize = 1024;

/// A group id and a member id.
type Ids = (String, String);

#[derive(Clone)]
struct Seen {
    peer: SocketAddr,
    client: String,
    at: Instant,
}

/// A consumer that was removed from its group, and still has its old positions.
struct Stale {
    client: String,
    /// Until this time, the consumer is recognized by its client id as well as by its connection. The time is
    /// limited because other clients may have the same client id.
    until: Instant,
}

#[derive(Default)]
struct State {
    current: HashMap<Ids, Seen>,
    /// The members that a reset has removed, and that do not know it yet.
    former: HashMap<Ids, Seen>,
    /// The members that have got UNKNOWN_MEMBER_ID since the last reset. They are remembered because the Java
    /// client sends further heartbeats before it reads the first response.
    rejected: HashSet<Ids>,
    /// The members that the last reset waits for, by group id and member id, each with its deadline to
    /// rejoin.
    awaited: HashMap<String, HashMap<String, Instant>>,
    /// The stale consumers by group and connection. An entry is removed when its consumer rejoins or leaves.
    stale: HashMap<(String, SocketAddr), Stale>,
}

#[derive(Default)]
pub(super) struct Members {
    state: Mutex<State>,
    changed: Notify,
}

/// The kind of request that a member has sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Activity {
    Joins,
    Stays,
    Commits,
    Leaves,
}

impl Members {
    /// Records a member's request. Returns whether it must be rejected because a reset has removed that
    /// member.
    pub(super) fn hear(&self, peer: SocketAddr, frame: &[u8]) -> bool {
        let Some((header, ids, activity)) = read(frame) else { return false };
        let client = header.client_id(frame).unwrap_or_default();
        let client = client[..client.floor_char_boundary(ID_BYTES)].to_owned();
        let is_former = self.state.lock().record(ids, activity, Seen { peer, client, at: Instant::now() });
        self.changed.notify_waiters();
        is_former
    }

    /// Marks the members of a group as [`Stale`], so that they cannot commit their old positions. This is for
    /// members that are about to be removed by something other than a reset.
    pub(super) fn mark_stale(&self, group: &str) {
        let (mut state, until) = (self.state.lock(), Instant::now() + HEARTBEAT_TIMEOUT);
        let members = state.current.iter().filter(|(ids, _)| ids.0 == group);
        for seen in members.map(|(_, seen)| seen.clone()).collect::<Vec<_>>() {
            state.mark_stale(group, seen, until);
        }
    }

    /// Marks all members as removed by a reset. The reset will wait for those whose connection passes
    /// `is_open`. `paused` is how long client requests were paused. It extends the members' deadlines,
    /// because no heartbeats were handled in that time.
    pub(super) fn remove_all(&self, is_open: impl Fn(SocketAddr) -> bool, paused: Duration) {
        let state = &mut *self.state.lock();
        if state.former.len() >= MEMBERS_MAX {
            state.former.clear();
        }
        state.former.extend(state.current.drain());
        state.awaited.clear();
        state.rejected.clear();
        state.stale.retain(|(_, peer), _| is_open(*peer));

        let living = state.former.iter().filter(|(_, seen)| is_open(seen.peer));
        for ((group, member), seen) in
            living.map(|(ids, seen)| (ids.clone(), seen.clone())).collect::<Vec<_>>()
        {
            let deadline = seen.at + paused + HEARTBEAT_TIMEOUT;
            state.mark_stale(&group, seen, deadline);
            if deadline > Instant::now() {
                state.awaited.entry(group).or_default().insert(member, deadline);
            }
        }
    }

    /// Waits until each group has as many members as before, or until the deadlines of the missing members
    /// have passed. Returns the groups that at least one member has rejoined.
    pub(super) async fn wait_for_return(&self) -> BTreeSet<String> {
        loop {
            let mut changed = pin!(self.changed.notified());
            changed.as_mut().enable();
            let deadline = self.state.lock().deadline().filter(|deadline| *deadline > Instant::now());
            let Some(deadline) = deadline else { return self.state.lock().returned() };
            let _ = timeout_at(deadline, changed).await;
        }
    }
}

impl State {
    /// Updates the state for a request. Returns whether the request must be rejected, because it is a
    /// heartbeat, SyncGroup or commit from a member that has been removed.
    fn record(&mut self, ids: Ids, activity: Activity, seen: Seen) -> bool {
        if let Some(known) = self.current.get_mut(&ids).filter(|_| activity != Activity::Leaves) {
            // Some clients send commits and heartbeats on different connections. Track the connection of the
            // heartbeats.
            if activity != Activity::Commits {
                *known = seen;
            }
            return false;
        }

        // A removed member learns of the reset from this request, so the time for it to rejoin starts now.
        let was_former = self.former.remove(&ids).is_some();
        let awaited = self.awaited.get_mut(&ids.0).and_then(|members| members.get_mut(&ids.1));
        if let Some(deadline) = awaited.filter(|_| was_former) {
            *deadline = seen.at + JOIN_TIMEOUT;
        }
        if matches!(activity, Activity::Stays | Activity::Commits)
            && (was_former || self.rejected.contains(&ids))
        {
            let until = seen.at + JOIN_TIMEOUT;
            self.mark_stale(&ids.0, seen, until);
            self.rejected.insert(ids);
            return true;
        }

        // A commit without a member id is rejected only if it comes from a stale consumer.
        if activity == Activity::Commits {
            return ids.1.is_empty() && self.is_stale(&ids.0, &seen);
        }

        // A consumer that has forgotten its member id may send one more heartbeat without it. Do not count
        // that as rejoining.
        if activity == Activity::Stays && ids.1.is_empty() {
            return false;
        }

        // The consumer has joined or left, so it is not stale any more. Other stale entries of the group with
        // the same client id now match only by connection, so that they do not match this consumer.
        self.stale.remove(&(ids.0.clone(), seen.peer));
        let same_client = self
            .stale
            .iter_mut()
            .filter(|((group, _), stale)| *group == ids.0 && stale.client == seen.client);
        same_client.for_each(|(_, stale)| stale.until = seen.at);

        // Forget any earlier member id that this connection had in the group.
        let is_other = |(group, _): &Ids, other: &mut Seen| *group != ids.0 || other.peer != seen.peer;
        self.former.retain(is_other);
        self.current.retain(is_other);

        // If the table is full, make room by dropping the members that have stopped sending heartbeats.
        if self.current.len() >= MEMBERS_MAX {
            self.current.retain(|_, other| seen.at < other.at + HEARTBEAT_TIMEOUT);
        }
        if activity == Activity::Leaves {
            self.current.remove(&ids);
        } else if self.current.len() < MEMBERS_MAX && !ids.1.is_empty() {
            self.current.insert(ids, seen);
        }
        false
    }

    fn mark_stale(&mut self, group: &str, Seen { peer, client, .. }: Seen, until: Instant) {
        if self.stale.len() >= MEMBERS_MAX {
            self.stale.clear();
        }
        self.stale.insert((group.to_owned(), peer), Stale { client, until });
    }

    fn is_stale(&self, group: &str, seen: &Seen) -> bool {
        let mut of_group = self.stale.iter().filter(|((known, _), _)| known == group);
        of_group.any(|((_, peer), stale)| {
            *peer == seen.peer || stale.client == seen.client && seen.at < stale.until
        })
    }

    fn returned(&self) -> BTreeSet<String> {
        let groups = self.current.keys().map(|(group, _)| group);
        groups.filter(|group| self.awaited.contains_key(*group)).cloned().collect()
    }

    /// Returns the latest deadline among the groups that have fewer members than before the reset, or `None`
    /// if there is no such group.
    fn deadline(&self) -> Option<Instant> {
        let mut back = HashMap::<&str, usize>::new();
        self.current.keys().for_each(|(group, _)| *back.entry(group).or_default() += 1);
        let is_short = |(group, members): &(&String, &HashMap<String, Instant>)| {
            back.get(group.as_str()).is_none_or(|back| *back < members.len())
        };
        self.awaited.iter().filter(is_short).flat_map(|(_, members)| members.values().copied()).max()
    }
}

/// Parses the group id, the member id and the activity from a request. Returns `None` for other APIs, and for
/// a malformed request, which the broker will reject.
fn read(frame: &[u8]) -> Option<(HeaderView, Ids, Activity)> {
    let is_classic = match i16::from_be_bytes(*frame.first_chunk()?) {
        ApiKey::HEARTBEAT | ApiKey::SYNC_GROUP | ApiKey::LEAVE_GROUP | ApiKey::OFFSET_COMMIT => true,
        ApiKey::CONSUMER_GROUP_HEARTBEAT
        | ApiKey::SHARE_GROUP_HEARTBEAT
        | ApiKey::STREAMS_GROUP_HEARTBEAT => false,
        _ => return None,
    };
    let header = HeaderView::parse(frame).ok()?;
    let form =
        Form { version: header.api_version, flexible: is_flexible(header.api_key, header.api_version) };
    let mut body = Reader::new(&frame[header.body_start..]);
    let group = text(&mut body, form)?;

    if header.api_key == ApiKey::LEAVE_GROUP {
        // The member is identified by its connection, so its id is not needed.
        return Some((header, (group, String::new()), Activity::Leaves));
    }
    if is_classic {
        let _generation = body.array::<4>().ok()?;
        let activity =
            if header.api_key == ApiKey::OFFSET_COMMIT { Activity::Commits } else { Activity::Stays };
        return Some((header, (group, text(&mut body, form)?), activity));
    }

    // In the newer protocols, the member epoch is negative to leave, and 0 to join.
    let member = text(&mut body, form)?;
    let activity = match body.i32().ok()? {
        ..0 => Activity::Leaves,
        0 => Activity::Joins,
        1.. => Activity::Stays,
    };
    Some((header, (group, member), activity))
}

fn text(body: &mut Reader<'_>, form: Form) -> Option<String> {
    body.nullable_string(form).ok()?.filter(|id| id.len() <= ID_BYTES).map(str::to_owned)
}
