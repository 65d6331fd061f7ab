//! What a listener of `dev` serves: the broker's own service, with steering around it.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use broker::{BrokerService, ConnectionState};
use net::{ConnectionInfo, Credentials, Kept, Outbox, Reception, RequestOutcome, Service};
use protocol::Principal;
use tokio::time::Instant;

use super::Cluster;

/// The service of one listener, for one run of its node.
pub(super) struct SteeredService {
    pub(super) cluster: Arc<Cluster>,
    pub(super) node: i32,
    pub(super) broker: Arc<BrokerService>,
}

/// The state of one connection.
pub(super) struct SteeredConnection {
    broker: ConnectionState,
    /// The addresses of the peer and of the listener.
    ends: (SocketAddr, SocketAddr),
    /// The node that has opened the connection, or `None` for a client. Known from the first request on.
    from: Option<Option<i32>>,
}

impl SteeredConnection {
    fn from(&mut self) -> Option<i32> {
        *self.from.get_or_insert_with(|| net::links::node_at(self.ends.0, self.ends.1))
    }
}

impl Reception for SteeredService {
    fn open(&self, info: &ConnectionInfo) -> SteeredConnection {
        SteeredConnection { broker: self.broker.open(info), ends: (info.peer, info.local), from: None }
    }

    fn logged_in(&self, connection: &mut SteeredConnection, principal: &Arc<Principal>) {
        self.broker.logged_in(&mut connection.broker, principal);
    }

    fn credentials(&self) -> &dyn Credentials {
        self.broker.credentials()
    }
}

impl Service for SteeredService {
    type ConnectionState = SteeredConnection;

    fn call(&self, connection: &mut SteeredConnection, frame: &mut [u8], out: &mut Outbox) -> RequestOutcome {
        let from = connection.from();
        if from.is_none()
            && let Some(outcome) = self.cluster.snapshots.intercept(connection.ends.0, frame, out)
        {
            return outcome;
        }

        let _ = (&self.cluster, self.node, from);

        self.broker.call(&mut connection.broker, frame, out)
    }

    fn may_overtake(&self, frame: &[u8]) -> bool {
        self.broker.may_overtake(frame)
    }

    fn kept(&self, connection: &mut SteeredConnection) -> Kept {
        self.broker.kept(&mut connection.broker)
    }

    fn is_turn_over(&self, connection: &SteeredConnection) -> bool {
        self.broker.is_turn_over(&connection.broker)
    }

    fn muted_until(&self, connection: &SteeredConnection) -> Option<Instant> {
        self.broker.muted_until(&connection.broker)
    }

    fn turn_ended(&self, connection: &mut SteeredConnection) {
        self.broker.turn_ended(&mut connection.broker);
    }

    fn sent(&self, labels: &[i16], took: Duration) {
        self.broker.sent(labels, took);
    }
}
