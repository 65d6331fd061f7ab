//! Tracks the requests in flight to other nodes. There is at most one per peer, with a timeout and a retry
//! backoff.

use std::collections::BTreeMap;

use crate::effect::Peer;
use crate::replica::{OffsetAndEpoch, ReplicaKey};

/// What must be remembered about a request in order to handle its response.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(super) enum Sent {
    Vote { pre_vote: bool },
    BeginQuorumEpoch,
    EndQuorumEpoch,
    Fetch { offset: i64 },
    FetchSnapshot { id: OffsetAndEpoch, position: u64 },
    UpdateVoter,
    AddressCheck,
    KRaftVersions { voter: ReplicaKey },
}

impl Sent {
    pub(super) fn is_fetch(&self) -> bool {
        matches!(self, Sent::Fetch { .. } | Sent::FetchSnapshot { .. })
    }
}

/// The request state of all peers. It is reset on each role change, so that late responses are ignored.
#[derive(Debug, Default)]
pub(super) struct Connections {
    peers: BTreeMap<Peer, Connection>,
    next_id: u64,
}

#[derive(Debug, Default)]
struct Connection {
    in_flight: Option<InFlight>,
    backoff_until: i64,
}

#[derive(Debug)]
struct InFlight {
    id: u64,
    sent: Sent,
    deadline: i64,
}

impl Connections {
    /// Whether a request may be sent to `peer` now.
    pub(super) fn is_ready(&self, peer: Peer, now_ms: i64) -> bool {
        self.peers
            .get(&peer)
            .is_none_or(|connection| connection.in_flight.is_none() && connection.backoff_until <= now_ms)
    }

    /// Whether the last request to `peer` failed a short time ago.
    pub(super) fn is_backing_off(&self, peer: Peer, now_ms: i64) -> bool {
        self.peers.get(&peer).is_some_and(|connection| connection.backoff_until > now_ms)
    }

    /// Whether a Fetch or FetchSnapshot is in flight. There is never more than one.
    pub(super) fn is_fetching(&self) -> bool {
        self.peers.values().any(|peer| peer.in_flight.as_ref().is_some_and(|request| request.sent.is_fetch()))
    }

    /// Records a request to a peer that is ready, and returns the request's id.
    pub(super) fn start(&mut self, peer: Peer, sent: Sent, deadline: i64) -> u64 {
        self.next_id += 1;
        let connection = self.peers.entry(peer).or_default();
        connection.in_flight = Some(InFlight { id: self.next_id, sent, deadline });
        self.next_id
    }

    /// Removes and returns the request that a response belongs to, or `None` if that request is not in
    /// flight.
    pub(super) fn finish(&mut self, id: u64) -> Option<(Peer, Sent)> {
        self.peers.iter_mut().find_map(|(peer, connection)| {
            let request = connection.in_flight.take_if(|request| request.id == id)?;
            Some((*peer, request.sent))
        })
    }

    /// Postpones the timeout of a request. Returns its peer and kind, or `None` if it is not in flight.
    pub(super) fn extend(&mut self, id: u64, deadline: i64) -> Option<(Peer, Sent)> {
        self.peers.iter_mut().find_map(|(peer, connection)| {
            let request = connection.in_flight.as_mut().filter(|request| request.id == id)?;
            request.deadline = deadline;
            Some((*peer, request.sent))
        })
    }

    /// Blocks requests to `peer` until the given time.
    pub(super) fn back_off(&mut self, peer: Peer, until: i64) {
        self.peers.entry(peer).or_default().backoff_until = until;
    }

    /// Abandons the requests that have timed out, and backs off from their peers.
    pub(super) fn expire(&mut self, now_ms: i64, backoff_ms: i64) {
        for connection in self.peers.values_mut() {
            if connection.in_flight.take_if(|request| request.deadline <= now_ms).is_some() {
                connection.backoff_until = now_ms + backoff_ms;
            }
        }
    }

    /// Forgets all requests in flight. Later requests get new ids, so that a late response cannot match them.
    pub(super) fn reset(&mut self) {
        self.peers.clear();
    }

    pub(super) fn next_deadline(&self, now_ms: i64) -> i64 {
        let times = self.peers.values().map(|connection| match &connection.in_flight {
            Some(request) => request.deadline,
            None if connection.backoff_until > now_ms => connection.backoff_until,
            None => i64::MAX,
        });
        times.min().unwrap_or(i64::MAX)
    }
}
