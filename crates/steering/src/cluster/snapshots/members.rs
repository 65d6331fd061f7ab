//! The members of groups across a reset, as their requests show them.
//!
//! A member learns of a reset only from the response to its next heartbeat. Until then it reads on from its own position, and
//! would get the first records of the next test twice. So a reset waits until the living members have joined again.
//!
//! Its heartbeats and commits get UNKNOWN_MEMBER_ID here, at whichever node they arrive. The broker might not be the coordinator
//! any more, or say GROUP_ID_NOT_FOUND, which ends a consumer.
//!
//! aiokafka then forgets its member id and commits its old positions without one, which an empty group would accept. Such a
//! commit is recognized by its connection, or by its client id if the consumer has reconnected.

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

/// The longest time between two heartbeats of a member that is waited for. Clients take 3 s, or 5 s with KIP-848.
const HEARTBEAT_TIMEOUT: Duration = Duration::from_secs(6);
/// How long a member may take to join after it was told. franz-go waits longer after each loss, up to 5 s.
const JOIN_TIMEOUT: Duration = Duration::from_secs(6);
/// The most members that are remembered, and the most bytes of their ids. Any others hear of a reset from the broker.
const MEMBERS_MAX: usize = 10_000;
const ID_BYTES: usize = 1024;

/// A group, and a member of it.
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
    /// Until then, its client id identifies it too. The time is limited because other clients may have the same id.
    until: Instant,
}

#[derive(Default)]
struct State {
    current: HashMap<Ids, Seen>,
    /// The members that a reset has removed, and that have not heard of it.
    former: HashMap<Ids, Seen>,
    /// Those that the last reset has told. Java sends further heartbeats before it reads the first response.
    rejected: HashSet<Ids>,
    /// For each group, the members for which the last reset waits, and until when.
    awaited: HashMap<String, HashMap<String, Instant>>,
    /// By group and connection, until the consumer joins again or leaves.
    stale: HashMap<(String, SocketAddr), Stale>,
}

#[derive(Default)]
pub(super) struct Members {
    state: Mutex<State>,
    changed: Notify,
}

/// What a request says of its member.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Activity {
    Joins,
    Stays,
    Commits,
    Leaves,
}

impl Members {
    /// Notes a request of a member. Returns whether it must be refused, because a reset has removed that member.
    pub(super) fn hear(&self, peer: SocketAddr, frame: &[u8]) -> bool {
        let Some((header, ids, activity)) = read(frame) else { return false };
        let client = header.client_id(frame).unwrap_or_default();
        let client = client[..client.floor_char_boundary(ID_BYTES)].to_owned();
        let is_former = self.state.lock().record(ids, activity, Seen { peer, client, at: Instant::now() });
        self.changed.notify_waiters();
        is_former
    }

    /// The members of a group are about to be removed without a reset. Their old positions must not be committed either.
    pub(super) fn mark_stale(&self, group: &str) {
        let (mut state, until) = (self.state.lock(), Instant::now() + HEARTBEAT_TIMEOUT);
        let members = state.current.iter().filter(|(ids, _)| ids.0 == group);
        for seen in members.map(|(_, seen)| seen.clone()).collect::<Vec<_>>() {
            state.mark_stale(group, seen, until);
        }
    }

    /// All members are former ones from now on. Those whose connections `is_open` are waited for. No heartbeat was served
    /// during `paused`.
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

    /// Waits until each group has as many members as before, or until the missing ones have had their time. Returns the
    /// groups to which a member has returned.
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
    /// Returns whether the request takes its member for one of the group, although a reset has removed it.
    fn record(&mut self, ids: Ids, activity: Activity, seen: Seen) -> bool {
        if let Some(known) = self.current.get_mut(&ids).filter(|_| activity != Activity::Leaves) {
            // Some clients commit on another connection than that of their heartbeats.
            if activity != Activity::Commits {
                *known = seen;
            }
            return false;
        }
        let was_former = self.former.remove(&ids).is_some();
        let awaited = self.awaited.get_mut(&ids.0).and_then(|members| members.get_mut(&ids.1));
        if let Some(deadline) = awaited.filter(|_| was_former) {
            *deadline = seen.at + JOIN_TIMEOUT;
        }
        if matches!(activity, Activity::Stays | Activity::Commits) && (was_former || self.rejected.contains(&ids)) {
            let until = seen.at + JOIN_TIMEOUT;
            self.mark_stale(&ids.0, seen, until);
            self.rejected.insert(ids);
            return true;
        }
        if activity == Activity::Commits {
            return ids.1.is_empty() && self.is_stale(&ids.0, &seen);
        }
        // A consumer that has forgotten its id may send one more heartbeat. It has not joined.
        if activity == Activity::Stays && ids.1.is_empty() {
            return false;
        }
        self.stale.remove(&(ids.0.clone(), seen.peer));
        let same_client = self
            .stale
            .iter_mut()
            .filter(|((group, _), stale)| *group == ids.0 && stale.client == seen.client);
        same_client.for_each(|(_, stale)| stale.until = seen.at);
        // The connection had this member under another id.
        let is_other = |(group, _): &Ids, other: &mut Seen| *group != ids.0 || other.peer != seen.peer;
        self.former.retain(is_other);
        self.current.retain(is_other);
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

    /// Until when a member may still come back. `None` if no group lacks one.
    fn deadline(&self) -> Option<Instant> {
        let mut back = HashMap::<&str, usize>::new();
        self.current.keys().for_each(|(group, _)| *back.entry(group).or_default() += 1);
        let is_short = |(group, members): &(&String, &HashMap<String, Instant>)| {
            back.get(group.as_str()).is_none_or(|back| *back < members.len())
        };
        self.awaited.iter().filter(is_short).flat_map(|(_, members)| members.values().copied()).max()
    }
}

/// `None` for a request of another API, or one that the broker will refuse as malformed.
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
        // Its connection tells which member it is.
        return Some((header, (group, String::new()), Activity::Leaves));
    }
    if is_classic {
        let _generation = body.array::<4>().ok()?;
        let activity = if header.api_key == ApiKey::OFFSET_COMMIT { Activity::Commits } else { Activity::Stays };
        return Some((header, (group, text(&mut body, form)?), activity));
    }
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
