//! The service behind each `dev` listener: the broker's own service, wrapped with fault injection and the
//! request log.

use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use broker::{BrokerService, ConnectionState};
use net::{ConnectionInfo, ConnectionSetup, Credentials, Outbox, RequestOutcome, RetainedMemory, Service};
use protocol::records::UserScramCredentialRecord;
use protocol::request::HeaderView;
use protocol::scram::{ScramMechanism, TokenLogin};
use protocol::{ErrorCode, Principal};
use tokio::time::Instant;

use super::Cluster;
use super::rules::Requester;

/// The service of one listener, for one run of its node.
pub(super) struct FaultInjectingService {
    pub(super) cluster: Arc<Cluster>,
    pub(super) node: i32,
    pub(super) broker: Arc<BrokerService>,
}

/// The state of one connection.
pub(super) struct FaultInjectingConnection {
    broker: ConnectionState,
    /// The addresses of the peer and of the listener.
    ends: (SocketAddr, SocketAddr),
    /// Who opened the connection: `Some(Some(id))` for a node, and `Some(None)` for a client. It is `None`
    /// until it is looked up at the first request.
    from: Option<Option<i32>>,
    /// Applies the rules and writes the request log. It is created at the first request.
    requester: Option<Requester>,
    /// The correlation id of the last request that [`Cluster::hold_deletion`] delayed.
    last_deletion: Option<i32>,
    /// In a cluster with racks, tells the observer of the fetches that the connection is still open.
    open: Option<Arc<()>>,
}

impl FaultInjectingConnection {
    fn from(&mut self) -> Option<i32> {
        *self.from.get_or_insert_with(|| net::dev::links::node_at(self.ends.0, self.ends.1))
    }
}

impl FaultInjectingService {
    /// Starts to record what the connection's fetches are served. `frame` is its first request.
    fn observe_fetches(&self, connection: &mut FaultInjectingConnection, frame: &[u8]) {
        let client = HeaderView::parse(frame).ok().and_then(|header| header.client_id(frame));
        let open = connection.open.insert(Arc::new(()));
        let observer = self.cluster.fetch_observer(self.node, &client.unwrap_or_default(), open);
        connection.broker.observe_fetches(Arc::new(observer));
    }

    /// Warns once if the listener advertises `localhost` to a client on another machine. The client's own
    /// error would show only a refused connection, without the cause.
    fn explain_localhost(&self, info: &ConnectionInfo) {
        let peer = info.peer.ip().to_canonical();
        if let Some(host) = self.broker.configured_host(&info.listener)
            && is_unreachable(host, peer, info.local.ip().to_canonical())
            && !self.cluster.has_explained_localhost.swap(true, Ordering::Relaxed)
        {
            tracing::warn!(
                "The client at {peer} is told to connect to {host}. From a container or another machine, that works only \
                 through a forwarded port. If it cannot connect, use --host {}, or set advertised.listeners to an address \
                 that it can reach",
                info.local.ip().to_canonical()
            );
        }
    }
}

fn is_unreachable(host: &str, peer: IpAddr, local: IpAddr) -> bool {
    let is_loopback = host == "localhost" || host.parse().is_ok_and(|address: IpAddr| address.is_loopback());
    is_loopback && !peer.is_loopback() && peer != local
}

impl ConnectionSetup for FaultInjectingService {
    fn open(&self, info: &ConnectionInfo) -> FaultInjectingConnection {
        self.explain_localhost(info);
        let (broker, ends) = (self.broker.open(info), (info.peer, info.local));
        FaultInjectingConnection {
            broker,
            ends,
            from: None,
            requester: None,
            last_deletion: None,
            open: None,
        }
    }

    fn logged_in(&self, connection: &mut FaultInjectingConnection, principal: &Arc<Principal>) {
        self.broker.logged_in(&mut connection.broker, principal);
    }

    fn credentials(&self) -> &dyn Credentials {
        self
    }
}

impl Credentials for FaultInjectingService {
    fn scram(&self, mechanism: ScramMechanism, user: &str) -> Option<Arc<UserScramCredentialRecord>> {
        let generated = || self.cluster.scram.find(&self.cluster.setup.access, mechanism, user);
        self.broker.scram(mechanism, user).or_else(generated)
    }

    fn token(&self, mechanism: ScramMechanism, id: &str) -> Option<TokenLogin> {
        self.broker.token(mechanism, id)
    }
}

impl Service for FaultInjectingService {
    type ConnectionState = FaultInjectingConnection;

    fn call(
        &self,
        connection: &mut FaultInjectingConnection,
        frame: &mut [u8],
        out: &mut Outbox,
    ) -> RequestOutcome {
        // If the cluster offers only the API versions of an older release, that applies to clients but not to
        // nodes.
        let release = self.cluster.setup.apis.filter(|_| connection.from().is_none());
        connection.broker.offer_apis_of(release);

        // Client requests may have to wait for a snapshot, a reset, a new coordinator or `minikafka explore`.
        let from = connection.from();
        if from.is_none() {
            let snapshots = &self.cluster.snapshots;
            if let Some(held) = snapshots.hold(frame).or_else(|| self.cluster.hold_for_coordinators(frame)) {
                return held;
            }
            if let Some(held) = self.cluster.hold_deletion(frame, &mut connection.last_deletion) {
                return held;
            }

            // After a reset, consumers must not commit their old positions or continue as members.
            snapshots.positions.truncate(connection.ends.0, frame, &self.cluster.request_log);
            if snapshots.is_from_former_member(connection.ends.0, frame) {
                return self.broker.inject_error(
                    &mut connection.broker,
                    frame,
                    out,
                    ErrorCode::UNKNOWN_MEMBER_ID,
                    None,
                );
            }
        }

        if connection.open.is_none() && self.cluster.links.network.has_racks() {
            self.observe_fetches(connection, frame);
        }

        let first = || Requester::new(self.cluster.clone(), self.broker.clone(), self.node, from);
        connection.requester.get_or_insert_with(first).call(&mut connection.broker, frame, out)
    }

    fn may_overtake(&self, frame: &[u8]) -> bool {
        self.broker.may_overtake(frame)
    }

    fn retained(&self, connection: &mut FaultInjectingConnection) -> RetainedMemory {
        let retained = self.broker.retained(&mut connection.broker);
        match &connection.requester {
            Some(requester) => requester.retained(retained),
            None => retained,
        }
    }

    fn closes_with_reset(&self, connection: &FaultInjectingConnection) -> bool {
        connection.requester.as_ref().is_some_and(Requester::closes_with_reset)
    }

    fn is_turn_over(&self, connection: &FaultInjectingConnection) -> bool {
        self.broker.is_turn_over(&connection.broker)
    }

    fn muted_until(&self, connection: &FaultInjectingConnection) -> Option<Instant> {
        self.broker.muted_until(&connection.broker)
    }

    fn peer_closed(&self, connection: &FaultInjectingConnection) {
        self.broker.peer_closed(&connection.broker);
    }

    fn turn_ended(&self, connection: &mut FaultInjectingConnection) {
        if let Some(requester) = &mut connection.requester {
            requester.turn_ended();
        }
        self.broker.turn_ended(&mut connection.broker);
    }

    fn sent(&self, labels: &[i16], took: Duration) {
        self.broker.sent(labels, took);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn localhost_misleads_only_a_client_on_another_machine() {
        let misleads = |host, peer: [u8; 4]| is_unreachable(host, peer.into(), [10, 0, 0, 1].into());
        assert!(misleads("localhost", [10, 0, 0, 2]) && misleads("127.0.0.1", [10, 0, 0, 2]));
        assert!(!misleads("localhost", [10, 0, 0, 1]) && !misleads("localhost", [127, 0, 0, 1]));
        assert!(!misleads("kafka", [10, 0, 0, 2]));
    }
}
