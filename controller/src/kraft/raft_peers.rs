//! The Raft node's connections to its peers: one connection for each peer, with at most one request at a
//! time.
//!
//! ```text
//!   Effect::Send ─▶ slot of the peer ─▶ task: connect, encode, wait ─▶ response queue ─▶ Input::Response
//! ```
//!
//! A new request to a peer ends the wait for the one in flight, because the Raft node has given up on that.
//! The connection stays, even if it is still being set up, which can take longer than an election. It is
//! replaced only if a request has been unanswered for an election timeout: a firewall may have forgotten it,
//! and the next election would wait behind that request.
//!
//! This module never retries a request: the Raft node decides that. It only backs off between connection
//! attempts.

use std::collections::HashMap;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use net::LogPause;
use net::client::{Backoff, ClientError, ClientLimits, Connection, Connector, Traffic};
use net::lifeline::{self, EndedProcesses};
use protocol::ErrorCode;
use protocol::Principal;
use protocol::features::KRAFT_VERSION;
use raft::effect::TWO_QUORUMS;
use raft::message::{Request, Response};
use raft::{Address, Input, Peer, SendError, VoterSet};
use tokio::runtime::Handle;
use tokio::sync::{mpsc, watch};
use tokio::time::Instant;

use crate::api::AUTHENTICATE_NODES;
use crate::api::{begin_quorum_epoch, end_quorum_epoch, fetch, fetch_snapshot, raft_voters, vote};
use crate::liveness::evidence::Evidence;
use crate::store::kraft::quorum::Peers;

/// The range of the reconnect backoff. A longer backoff would only extend the time without a leader.
const RECONNECT_MIN: Duration = Duration::from_millis(20);
const RECONNECT_MAX: Duration = Duration::from_millis(200);
/// How long a peer may keep reporting a conflicting leader before this node warns that the peer may be in
/// another quorum. The delay gives the peer time to learn of a new leader.
const OTHER_QUORUM_WARNING_DELAY: Duration = Duration::from_secs(5);
/// The interval between warnings about another quorum.
const OTHER_QUORUM_WARNING_INTERVAL: Duration = Duration::from_secs(60);
/// Capacity of the response queue. In practice it holds a few inputs for each peer.
const RESPONSE_QUEUE_SIZE: usize = 64;

/// A request for a peer.
#[derive(Clone, Debug)]
struct Outgoing {
    id: u64,
    address: Address,
    request: Request,
}

/// The connections to all peers.
#[derive(Debug)]
pub(crate) struct RaftPeers {
    limits: Arc<ClientLimits>,
    election_timeout: Duration,
    traffic: Arc<Traffic>,
    listener: Arc<str>,
    slots: HashMap<Peer, watch::Sender<Option<Outgoing>>>,
    responses: mpsc::Sender<Input>,
    node_id: i32,
    /// `None` on a node that is only a broker, because no lifeline leads there.
    ended: Option<EndedProcesses>,
    /// The voter set that `other_voters` was derived from.
    voters: VoterSet,
    other_voters: watch::Sender<lifeline::Peers>,
    /// Runs the tasks of the connections.
    runtime: Handle,
}

impl RaftPeers {
    /// Creates the peers without any connections, and returns the receiver for their responses. The requests
    /// run on `runtime`.
    pub(crate) fn new(
        limits: ClientLimits,
        traffic: Arc<Traffic>,
        ended: EndedProcesses,
        config: &raft::Config,
        runtime: Handle,
    ) -> (Self, mpsc::Receiver<Input>) {
        let (responses, receiver) = mpsc::channel(RESPONSE_QUEUE_SIZE);
        let peers = Self {
            limits: Arc::new(limits),
            traffic,
            election_timeout: Duration::from_millis(config.election_timeout_ms.unsigned_abs()),
            listener: config.listener_name.as_str().into(),
            slots: HashMap::new(),
            responses,
            node_id: config.node_id,
            ended: config.can_be_voter.then_some(ended),
            voters: VoterSet::default(),
            other_voters: watch::Sender::default(),
            runtime,
        };
        (peers, receiver)
    }

    /// The addresses of the voters, except for this node's.
    pub(crate) fn other_voters(&self) -> watch::Receiver<lifeline::Peers> {
        self.other_voters.subscribe()
    }
}

impl Peers for RaftPeers {
    fn send(&mut self, id: u64, to: Peer, address: Address, request: Request) {
        // A broker that has only the bootstrap servers of a static quorum knows just the node that it fetches from.
        if self.voters.is_empty() {
            let only = lifeline::Peers::from([(address.host.to_string(), address.port)]);
            self.other_voters.send_if_modified(|peers| std::mem::replace(peers, only.clone()) != only);
        }

        let Self { limits, election_timeout, traffic, listener, responses, ended, runtime, .. } = self;
        let slot = self.slots.entry(to).or_insert_with(|| {
            let (slot, requests) = watch::channel(None);
            let link = Link::new(to, limits.clone(), *election_timeout, traffic.clone(), listener.clone());
            runtime.spawn(serve(Link { ended: ended.clone(), ..link }, requests, responses.clone()));
            slot
        });
        slot.send_replace(Some(Outgoing { id, address, request }));
    }

    fn set_voters(&mut self, voters: &VoterSet) {
        if self.voters == *voters {
            return;
        }
        self.voters = voters.clone();

        let others = voters.iter().filter(|voter| voter.key.id != self.node_id);
        let endpoints = others.flat_map(|voter| &voter.endpoints).filter(|end| *end.name == *self.listener);
        self.other_voters.send_replace(endpoints.map(|end| (end.host.clone(), end.port)).collect());
    }
}

/// Sends the requests for one peer, until the [`RaftPeers`] are dropped. A new request cancels the one in
/// flight.
async fn serve(
    mut link: Link,
    mut requests: watch::Receiver<Option<Outgoing>>,
    responses: mpsc::Sender<Input>,
) {
    while requests.changed().await.is_ok() {
        let Some(outgoing) = requests.borrow_and_update().clone() else { continue };
        let id = outgoing.id;
        let result = tokio::select! {
            result = link.call(outgoing, &responses) => result,
            // A newer request has arrived. Let the next iteration send it.
            changed = requests.changed() => {
                if changed.is_err() {
                    return;
                }
                requests.mark_changed();
                continue;
            }
        };
        if responses.send(Input::Response { id, result }).await.is_err() {
            return;
        }
    }
}

/// The connection to one peer.
struct Link {
    connector: Connector,
    election_timeout: Duration,
    /// Set from the time that a request is sent until the next response or error.
    unanswered: Option<Unanswered>,
    slow_link_warning: LogPause,
    traffic: Arc<Traffic>,
    listener: Arc<str>,
    address: Option<Address>,
    peer: Peer,
    /// See [`RaftPeers::ended`].
    ended: Option<EndedProcesses>,
    backoff: Backoff,
    not_before: Option<Instant>,
    /// The top-level error code in the peer's last Vote or Fetch response.
    last_error: ErrorCode,
    other_quorum: OtherQuorumWarning,
}

/// The oldest request on a connection that has no response yet.
struct Unanswered {
    connection: Connection,
    since: Instant,
    /// Whether a part of a response has arrived.
    is_arriving: bool,
}

/// Decides when to log that a peer is in another quorum.
#[derive(Default)]
struct OtherQuorumWarning {
    /// When to log the next warning. `None` unless the peer's latest response had a leader that conflicts
    /// with this node's quorum.
    due: Option<Instant>,
}

impl OtherQuorumWarning {
    /// Records whether the peer's latest response suggests that the peer belongs to a different quorum.
    /// Returns true if a warning should be logged now.
    fn record(&mut self, is_other_quorum: bool, now: Instant) -> bool {
        if !is_other_quorum {
            self.due = None;
            return false;
        }

        let is_due = now >= *self.due.get_or_insert(now + OTHER_QUORUM_WARNING_DELAY);
        if is_due {
            self.due = Some(now + OTHER_QUORUM_WARNING_INTERVAL);
        }
        is_due
    }
}

impl Link {
    fn new(
        peer: Peer,
        limits: Arc<ClientLimits>,
        election_timeout: Duration,
        traffic: Arc<Traffic>,
        listener: Arc<str>,
    ) -> Self {
        let name = match peer {
            Peer::Node(id) => format!("The voter {id} of the quorum"),
            Peer::Bootstrap(_) => "A controller of the quorum".to_owned(),
        };
        Self {
            connector: Connector::to_peer(&name, limits),
            election_timeout,
            unanswered: None,
            slow_link_warning: LogPause::default(),
            traffic,
            listener,
            address: None,
            peer,
            ended: None,
            backoff: Backoff::new(RECONNECT_MIN, RECONNECT_MAX),
            not_before: None,
            last_error: ErrorCode::NONE,
            other_quorum: OtherQuorumWarning::default(),
        }
    }

    async fn call(
        &mut self,
        outgoing: Outgoing,
        inputs: &mpsc::Sender<Input>,
    ) -> Result<Response, SendError> {
        // A new address starts with a fresh connection and no backoff.
        if self.address.as_ref() != Some(&outgoing.address) {
            self.unanswered = None;
            self.not_before = None;
            self.backoff.reset();
            self.address = Some(outgoing.address.clone());
        }

        self.close_if_stuck(&outgoing.address);
        let result = self.send(&outgoing, inputs).await;
        self.unanswered = None;
        if let Ok(response) = &result {
            self.log_rejection(&outgoing.address, response);
            self.log_other_quorum(&outgoing, response);
        }

        result.map_err(|error| {
            let Address { host, port } = &outgoing.address;
            tracing::debug!("request to {host}:{port}: {error}");
            match error {
                ClientError::UnsupportedVersion { .. } => SendError::UnsupportedVersion,
                ClientError::TimedOut => SendError::TimedOut,
                _ if self.has_ended(error.is_refused()) => SendError::Refused,
                _ => SendError::Disconnected,
            }
        })
    }

    /// A proxy refuses connections for a live peer too. So a controller, which would start an election, needs
    /// proof. A broker only looks for another leader.
    fn has_ended(&self, is_refused: bool) -> bool {
        let Some(ended) = &self.ended else { return is_refused };
        let is_lifeline_closed = matches!(self.peer, Peer::Node(id) if ended.contains_node(id));
        Evidence { is_lifeline_closed, may_be_connected: !is_refused, ..Evidence::default() }.has_ended()
    }

    /// Closes the connection if it has owed a response for an election timeout.
    fn close_if_stuck(&mut self, Address { host, port }: &Address) {
        let is_stuck = |oldest: &mut Unanswered| oldest.since.elapsed() >= self.election_timeout;
        let Some(Unanswered { connection, since, is_arriving }) = self.unanswered.take_if(is_stuck) else {
            return;
        };
        connection.close();

        if is_arriving && self.slow_link_warning.is_over(Instant::now()) {
            tracing::warn!(
                "An election has interrupted a metadata fetch from {host}:{port} after {} ms. If the link is too slow \
                 for such a response, lower controller.quorum.fetch.max.bytes and \
                 controller.quorum.fetch.snapshot.max.bytes on this node",
                since.elapsed().as_millis()
            );
        }
    }

    /// Sends a request and waits for its response. Tells the Raft node whenever a part of it arrives.
    async fn send(
        &mut self,
        outgoing: &Outgoing,
        inputs: &mpsc::Sender<Input>,
    ) -> Result<Response, ClientError> {
        let connection = self.connection(&outgoing.address).await?;
        self.unanswered.take_if(|oldest| !oldest.connection.is_open());
        let new = || Unanswered { connection: connection.clone(), since: Instant::now(), is_arriving: false };
        let unanswered = self.unanswered.get_or_insert_with(new);

        let mut response = pin!(exchange(&connection, &self.listener, &outgoing.request));
        loop {
            tokio::select! {
                biased;
                response = &mut response => return response,
                () = connection.receiving() => {
                    unanswered.is_arriving = true;
                    // If the queue is full, the next part is reported instead.
                    let _ = inputs.try_send(Input::Receiving { id: outgoing.id });
                }
            }
        }
    }

    /// Logs an error if the peer rejects this node's cluster id or principal, but only when the peer's error
    /// changes. Without this, the Raft node would retry forever without saying why.
    fn log_rejection(&mut self, Address { host, port }: &Address, response: &Response) {
        let error = match response {
            Response::Vote(vote) => vote.top_level_error,
            Response::Fetch(fetch) => fetch.top_level_error,
            _ => return,
        };
        if std::mem::replace(&mut self.last_error, error) == error {
            return;
        }

        let remedy = match error {
            ErrorCode::INCONSISTENT_CLUSTER_ID => "format all nodes with the same cluster id".to_owned(),
            ErrorCode::CLUSTER_AUTHORIZATION_FAILED => match self.connector.limits().security.principal() {
                Some(user) if user == Principal::anonymous().to_string() => AUTHENTICATE_NODES.to_owned(),
                Some(user) => format!("add {user}, the user of this node, to super.users there"),
                None => "the log of that controller names this node's user, and says what to do".to_owned(),
            },
            _ => return,
        };
        tracing::error!("The controller at {host}:{port} refuses this node with {}: {remedy}", error.name());
    }

    /// Logs an error if the peer keeps reporting a leader that cannot belong to this node's quorum. There are
    /// two such cases:
    ///
    /// - This node is the leader, and the peer reports another leader for the same epoch.
    /// - The peer rejects a fetch because it does not know this node's epoch, and reports a leader of an
    ///   older epoch.
    ///
    /// The Raft node does not report these cases. It fails only if it would have to follow such a leader.
    fn log_other_quorum(&mut self, outgoing: &Outgoing, response: &Response) {
        let leader = match (&outgoing.request, response) {
            (Request::BeginQuorumEpoch(own), Response::BeginQuorumEpoch(response)) => Some(&response.leader)
                .filter(|its| its.epoch == own.leader_epoch && its.id != Some(own.leader_id)),
            (_, Response::Fetch(response)) => {
                (response.error == ErrorCode::UNKNOWN_LEADER_EPOCH).then_some(&response.leader)
            }
            _ => None,
        };
        let leader = leader.and_then(|leader| Some((leader.id?, leader.epoch)));

        if self.other_quorum.record(leader.is_some(), Instant::now())
            && let Some((id, epoch)) = leader
        {
            let Address { host, port } = &outgoing.address;
            tracing::error!(
                "The controller at {host}:{port} reports node {id} as leader in epoch {epoch}, which \
                 conflicts with this node's quorum. If it is not just partitioned from the other \
                 controllers, the cause is as follows: {TWO_QUORUMS}"
            );
        }
    }

    async fn connection(&mut self, address: &Address) -> Result<Connection, ClientError> {
        if let Some(at) = self.not_before.take() {
            tokio::time::sleep_until(at).await;
        }

        match self.connector.connection(&address.host, address.port).await {
            Ok(connection) => {
                self.backoff.reset();
                Ok(connection.counting(Arc::clone(&self.traffic)))
            }
            Err(error) => {
                self.not_before = Some(Instant::now() + self.backoff.pause(u32::from(address.port) << 16));
                Err(error)
            }
        }
    }
}

/// Sends one request in the highest version that both sides support, and reads the response.
async fn exchange(
    connection: &Connection,
    listener: &str,
    request: &Request,
) -> Result<Response, ClientError> {
    let response = match request {
        Request::Vote(vote) => {
            // Versions below 2 cannot mark a request as a pre-vote.
            let least = if vote.pre_vote { 2 } else { 0 };
            let (_, response) = connection.request(least..=2, |version| vote::request(version, vote)).await?;
            vote::read_response(listener, &response).map(Response::Vote)
        }
        Request::BeginQuorumEpoch(request) => {
            let encode = |version| begin_quorum_epoch::request(version, request);
            let (_, response) = connection.request(0..=1, encode).await?;
            begin_quorum_epoch::read_response(listener, &response).map(Response::BeginQuorumEpoch)
        }
        Request::EndQuorumEpoch(request) => {
            let encode = |version| end_quorum_epoch::request(version, request);
            let (_, response) = connection.request(0..=1, encode).await?;
            end_quorum_epoch::read_response(listener, &response).map(Response::EndQuorumEpoch)
        }
        Request::Fetch(request) => {
            let (_, response) =
                connection.request(13..=18, |version| fetch::request(version, request)).await?;
            fetch::read_response(listener, &response).map(Response::Fetch)
        }
        Request::FetchSnapshot(request) => {
            let encode = |version| fetch_snapshot::request(version, request);
            let (_, response) = connection.request(0..=1, encode).await?;
            fetch_snapshot::read_response(listener, &response).map(Response::FetchSnapshot)
        }
        Request::UpdateVoter(request) => {
            let (_, response) = connection.request(0..=0, |_| raft_voters::update_request(request)).await?;
            Some(Response::UpdateVoter(raft_voters::read_updated(listener, &response)))
        }
        // No request is needed. The peer's supported range is in the ApiVersions response from when the
        // connection was opened.
        Request::KRaftVersions => {
            let (min, max) = connection.versions().feature(KRAFT_VERSION).unwrap_or((0, 0));
            Some(Response::KRaftVersions { min, max })
        }
        Request::AddVoter(_) | Request::RemoveVoter(_) => {
            // The Raft node handles these requests, but never sends them.
            let key = protocol::versions::ApiKey::ADD_RAFT_VOTER;
            return Err(ClientError::UnsupportedVersion { key });
        }
    };

    // A response that cannot be interpreted is treated as a broken connection.
    response.ok_or_else(|| {
        connection.close();
        ClientError::Disconnected
    })
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::net::TcpListener;

    use super::*;

    /// The peer responds to ApiVersions on its first connection, and then stays silent.
    #[tokio::test]
    async fn connection_is_replaced_when_a_request_is_unanswered_for_an_election_timeout() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = Address { host: "127.0.0.1".to_owned(), port: listener.local_addr().unwrap().port() };
        let (limits, traffic) = Default::default();
        let mut link =
            Link::new(Peer::Node(2), limits, Duration::from_secs(60), traffic, "CONTROLLER".into());
        let greet = async {
            let (mut stream, _) = listener.accept().await.unwrap();
            let mut request = vec![0; stream.read_i32().await.unwrap() as usize];
            stream.read_exact(&mut request).await.unwrap();
            // The size, the correlation id, no error, no APIs, no throttle time and no tagged fields.
            stream.write_all(&[0, 0, 0, 12, 0, 0, 0, 0, 0, 0, 1, 0, 0, 0, 0, 0]).await.unwrap();
            stream
        };
        let (connection, _stream) = tokio::join!(link.connection(&address), greet);
        let connection = connection.unwrap();
        link.unanswered =
            Some(Unanswered { connection: connection.clone(), since: Instant::now(), is_arriving: false });

        link.close_if_stuck(&address);
        assert!(connection.is_open());

        link.election_timeout = Duration::ZERO;
        link.close_if_stuck(&address);
        assert!(!connection.is_open());
    }

    /// The seconds at which a warning is logged, if the peer responds every second and only the response at
    /// `fitting` matches this quorum.
    fn lines(fitting: Option<u64>) -> Vec<u64> {
        let (mut other_quorum, start) = (OtherQuorumWarning::default(), Instant::now());
        (0..150)
            .filter(|second| {
                other_quorum.record(Some(*second) != fitting, start + Duration::from_secs(*second))
            })
            .collect()
    }

    /// The warning is logged after five seconds, and then once a minute.
    #[test]
    fn warning_about_a_conflicting_leader_is_delayed_and_rate_limited() {
        assert_eq!(lines(None), [5, 65, 125]);
        assert_eq!(lines(Some(4)), [10, 70, 130], "a peer may need a moment to hear of a new leader");
    }
}
