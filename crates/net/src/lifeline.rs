//! Proof that a node's process has ended, so that a failover need not wait for a timeout.
//!
//! ```text
//!   every node ── a lifeline: "I am node 3, and this socket goes from A to B" ──▶ every possible controller
//!   the process ends ── its kernel closes the socket in order (FIN) ────────────▶ the node has ended
//! ```
//!
//! A refused address, a reset and silence all happen to live nodes, so they prove nothing. An orderly close
//! does, because of two invariants:
//!
//! - A running node never closes a lifeline in order. It waits for the peer to close it, and then resets it.
//! - A lifeline counts only if no proxy is between its ends, whose restart would look like the end of the
//!   process. Both sides must see the same pair of addresses. A transparent proxy can keep those, so the TCP
//!   handshake must also have the node's [mark](Handshake::Marked).
//!
//! Without this proof, the timeouts apply. The claim is a tagged field of ApiVersions, which Apache Kafka
//! ignores. An accepted claim gets no response, because a kernel resets a socket that is closed with unread
//! bytes.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use protocol::Encodable;
use protocol::messages::ApiVersionsRequest;
use protocol::request::RequestHeader;
use protocol::versions::ApiKey;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::sync::watch;
use tokio::time::{Instant, sleep, sleep_until};

use crate::client::{Backoff, ClientError, ClientLimits, open_transport};
use crate::transport::Transport;
use crate::transport::tcp::Handshake;

/// Kafka numbers its own tags from 0.
const CLAIM_TAG: i32 = 20_000;
/// The first version of ApiVersions with tagged fields.
const CLAIM_VERSION: i16 = 3;
/// Repeating the claim keeps the connection from being idle, and notices a peer whose host has restarted.
const CLAIM_INTERVAL: Duration = Duration::from_secs(2);
/// The range of the backoff between two connections to one peer. A peer that is back soon serves as the
/// controller, so this is as short as Raft's.
const RECONNECT_MIN: Duration = Duration::from_millis(20);
const RECONNECT_MAX: Duration = Duration::from_millis(200);
/// The pause after a peer has refused the login or the certificate. It logs each attempt.
const REJECTED_PAUSE: Duration = Duration::from_secs(1);

/// The hosts and ports of the nodes that can become the controller.
pub type Peers = BTreeSet<(String, u16)>;

/// One process of a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Incarnation {
    /// `node.id`.
    pub node_id: i32,
    /// What distinguishes this process from the node's other ones.
    pub id: u128,
}

/// The processes that are known to have ended, at most one for each node. Clones share them.
#[derive(Clone, Debug, Default)]
pub struct EndedProcesses(watch::Sender<BTreeMap<i32, u128>>);

impl EndedProcesses {
    /// Whether this process has ended.
    pub fn contains(&self, process: Incarnation) -> bool {
        self.0.borrow().get(&process.node_id) == Some(&process.id)
    }

    /// Whether a process of this node has ended, and no other has connected since.
    pub fn contains_node(&self, node_id: i32) -> bool {
        self.0.borrow().contains_key(&node_id)
    }

    /// A receiver that reports each further end.
    pub fn subscribe(&self) -> watch::Receiver<BTreeMap<i32, u128>> {
        self.0.subscribe()
    }

    /// Returns the lifeline that `request` claims its connection to be, if that connection is direct and
    /// `is_authorized`. `ends` has the addresses of the peer and of the listener.
    pub fn accept(
        &self,
        request: &ApiVersionsRequest,
        ends: [SocketAddr; 2],
        handshake: Handshake,
        is_authorized: impl FnOnce() -> bool,
    ) -> Option<Lifeline> {
        let claim = std::str::from_utf8(request.unknown_tagged_fields.get(&CLAIM_TAG)?).ok()?;
        let mut words = claim.split(' ');
        let process = Incarnation { node_id: words.next()?.parse().ok()?, id: words.next()?.parse().ok()? };
        let is_direct = handshake == Handshake::Marked && claim == encode_claim(process, ends);
        if !is_direct || !is_authorized() {
            return None;
        }

        self.0.send_if_modified(|ended| ended.remove(&process.node_id).is_some());
        Some(Lifeline { process, ended: self.clone() })
    }
}

/// The accepted end of a lifeline. Dropping it proves nothing.
#[derive(Debug)]
pub struct Lifeline {
    process: Incarnation,
    ended: EndedProcesses,
}

impl Lifeline {
    /// Records that the peer has closed the connection in order.
    pub fn peer_closed(&self) {
        self.ended.0.send_modify(|ended| _ = ended.insert(self.process.node_id, self.process.id));
    }
}

/// A wildcard listener sees an IPv4 address as an IPv6 one, and each host has its own IPv6 scope ids.
fn encode_claim(Incarnation { node_id, id }: Incarnation, ends: [SocketAddr; 2]) -> String {
    let [from, to] = ends.map(|end| SocketAddr::new(end.ip().to_canonical(), end.port()));
    format!("{node_id} {id} {from} {to}")
}

/// Keeps a lifeline to each of the peers. Dropping the future tells them that this process has ended.
pub async fn keep_open(
    own: watch::Receiver<Incarnation>,
    mut peers: watch::Receiver<Peers>,
    limits: Arc<ClientLimits>,
) {
    let wanted = peers.clone();
    let mut connected = Peers::new();
    let mut lifelines = FuturesUnordered::new();

    loop {
        for peer in peers.borrow_and_update().iter() {
            if connected.insert(peer.clone()) {
                lifelines.push(reconnect(peer.clone(), &wanted, own.clone(), &limits));
            }
        }

        tokio::select! {
            Some(peer) = lifelines.next() => drop(connected.take(&peer)),
            Ok(()) = peers.changed() => {}
            else => return,
        }
    }
}

/// Opens one lifeline after the other. Returns the peer when it is no longer wanted.
async fn reconnect(
    peer: (String, u16),
    wanted: &watch::Receiver<Peers>,
    mut own: watch::Receiver<Incarnation>,
    limits: &ClientLimits,
) -> (String, u16) {
    let (host, port) = &peer;
    let mut backoff = Backoff::new(RECONNECT_MIN, RECONNECT_MAX);

    while wanted.borrow().contains(&peer) {
        match open_transport(host, *port, limits).await {
            Ok(mut open) => {
                let opened = Instant::now();
                let ended = repeat_claim(&mut open.stream, &mut own, open.renewal).await;
                tracing::debug!("The lifeline to {host}:{port} has ended: {ended:?}");

                // Without a linger time, closing resets the connection. This fails only if it is closed already.
                let _ = socket2::SockRef::from(open.stream.socket()).set_linger(Some(Duration::ZERO));
                if opened.elapsed() > RECONNECT_MAX {
                    backoff.reset();
                }
            }
            Err(ClientError::Connect { .. }) => {}
            Err(_) => sleep(REJECTED_PAUSE).await,
        }
        sleep(backoff.pause_without_jitter()).await;
    }
    peer
}

/// Runs until the connection breaks, or until its SASL session needs a `renewal`.
async fn repeat_claim(
    stream: &mut Transport,
    own: &mut watch::Receiver<Incarnation>,
    renewal: Option<Instant>,
) -> io::Result<()> {
    let ends = [stream.socket().local_addr()?, stream.socket().peer_addr()?];
    let mut response = [0; 256];

    while renewal.is_none_or(|renewal| Instant::now() < renewal) {
        let frame = claim_frame(encode_claim(*own.borrow_and_update(), ends))?;
        stream.write_all(&frame).await?;
        stream.flush().await?;

        // A peer that does not accept the claim responds to it.
        let due = Instant::now() + CLAIM_INTERVAL;
        loop {
            tokio::select! {
                read = stream.read(&mut response) => if read? == 0 {
                    return Err(io::ErrorKind::ConnectionAborted.into());
                },
                Ok(()) = own.changed() => break,
                () = sleep_until(due) => break,
            }
        }
    }
    Ok(())
}

fn claim_frame(claim: String) -> io::Result<Vec<u8>> {
    let mut request = bytes::BytesMut::new();
    RequestHeader::put(ApiKey::API_VERSIONS, CLAIM_VERSION, 0, Some("lifeline"), &mut request);
    claim_request(claim).encode(&mut request, CLAIM_VERSION).map_err(io::Error::other)?;
    Ok([&(request.len() as u32).to_be_bytes(), &request[..]].concat())
}

fn claim_request(claim: String) -> ApiVersionsRequest {
    ApiVersionsRequest::default()
        .with_client_software_name("minikafka".into())
        .with_client_software_version(env!("CARGO_PKG_VERSION").into())
        .with_unknown_tagged_field(CLAIM_TAG, claim.into())
}

#[cfg(test)]
mod tests {
    use tokio::net::{TcpListener, TcpStream};

    use super::*;

    const PROCESS: Incarnation = Incarnation { node_id: 3, id: 7 };

    fn ends(from: &str, to: &str) -> [SocketAddr; 2] {
        [from, to].map(|end| end.parse().unwrap())
    }

    fn accept(ended: &EndedProcesses, seen: [SocketAddr; 2], is_authorized: bool) -> Option<Lifeline> {
        let request = claim_request(encode_claim(PROCESS, ends("10.0.0.3:40000", "10.0.0.1:9093")));
        ended.accept(&request, seen, Handshake::Marked, || is_authorized)
    }

    #[test]
    fn lifeline_counts_only_if_it_is_direct_and_authorized() {
        let counts = |from, to, may| accept(&EndedProcesses::default(), ends(from, to), may).is_some();

        assert!(counts("10.0.0.3:40000", "10.0.0.1:9093", true));
        assert!(counts("[::ffff:10.0.0.3]:40000", "[::ffff:10.0.0.1]:9093", true));
        assert!(!counts("10.0.0.3:40000", "10.0.0.1:9093", false));
        assert!(!counts("10.0.0.3:40001", "10.0.0.1:9093", true), "a proxy beside the sender");
        assert!(!counts("10.0.0.3:40000", "10.0.0.1:19093", true), "a proxy beside the listener");
    }

    #[test]
    fn lifeline_does_not_count_behind_a_proxy_that_keeps_both_addresses() {
        let seen = ends("10.0.0.3:40000", "10.0.0.1:9093");
        let request = claim_request(encode_claim(PROCESS, seen));

        assert!(EndedProcesses::default().accept(&request, seen, Handshake::Plain, || true).is_none());
    }

    #[test]
    fn process_has_ended_only_after_an_orderly_close_and_until_the_next_claim() {
        let ended = EndedProcesses::default();
        let connect = || accept(&ended, ends("10.0.0.3:40000", "10.0.0.1:9093"), true).unwrap();

        drop(connect());
        assert!(!ended.contains_node(3));

        connect().peer_closed();
        assert!(ended.contains(PROCESS) && !ended.contains(Incarnation { id: 8, ..PROCESS }));

        connect();
        assert!(!ended.contains_node(3));
    }

    async fn read_claim(listener: &TcpListener) -> TcpStream {
        let (mut stream, _) = listener.accept().await.unwrap();
        let mut frame = vec![0; stream.read_u32().await.unwrap() as usize];
        stream.read_exact(&mut frame).await.unwrap();
        stream
    }

    #[tokio::test]
    async fn running_node_resets_its_lifeline_and_only_its_end_closes_it_in_order() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let peers = Peers::from([("127.0.0.1".to_owned(), listener.local_addr().unwrap().port())]);
        let node =
            tokio::spawn(keep_open(watch::channel(PROCESS).1, watch::channel(peers).1, Arc::default()));

        let mut first = read_claim(&listener).await;
        first.shutdown().await.unwrap();
        assert_eq!(first.read(&mut [0]).await.unwrap_err().kind(), io::ErrorKind::ConnectionReset);

        let mut second = read_claim(&listener).await;
        node.abort();
        assert_eq!(second.read(&mut [0]).await.unwrap(), 0);
    }
}
