//! The entry point for requests: the service that the broker's listeners call for each connection and frame.

pub(crate) mod request_metrics;
pub(crate) mod subjects;
pub(crate) mod throttling;

use std::sync::Arc;
use std::time::Duration;

use net::{ConnectionInfo, ConnectionSetup, Outbox, RequestOutcome, RetainedMemory, Service};
use protocol::Principal;
use protocol::records::UserScramCredentialRecord;
use protocol::scram::{ScramMechanism, TokenLogin};
use security::sasl::server::Credentials;
use tokio::time::Instant;

use crate::api;
use crate::connection_state::address::Reached;
use crate::connection_state::{ConnectionState, Produced};
use crate::context::Context;
use crate::replica::waiters;

/// Handles the requests on the connections of the broker's listeners.
pub struct BrokerService {
    pub(crate) ctx: Arc<Context>,
}

impl BrokerService {
    /// The host that a listener is configured to advertise. `None` if the advertised host depends on the
    /// client.
    pub fn configured_host(&self, listener: &str) -> Option<&str> {
        let listener = self.ctx.config.listeners.iter().find(|known| known.name == listener)?;
        listener.advertised.as_ref().filter(|_| !listener.advertises_reached).map(|(host, _)| host.as_str())
    }

    fn serve(&self, connection: &mut ConnectionState, frame: &mut [u8], out: &mut Outbox) -> RequestOutcome {
        if self.ctx.metrics.is_watched() || request_metrics::is_logged() {
            return request_metrics::call(&self.ctx, connection, frame, out);
        }
        api::dispatch(&self.ctx, connection, frame, out)
    }
}

impl ConnectionSetup for BrokerService {
    fn open(&self, info: &ConnectionInfo) -> ConnectionState {
        let reached = Reached::of(&self.ctx.config, info);
        let mut connection = ConnectionState::new(info, reached, self.ctx.metrics.connected(&info.listener));
        connection.connected = self.ctx.groups.connected(info.peer);
        connection
    }

    fn logged_in(&self, connection: &mut ConnectionState, principal: &Arc<Principal>) {
        connection.principal = principal.clone();
        connection.counted = None;
    }

    fn credentials(&self) -> &dyn Credentials {
        self
    }
}

impl Credentials for BrokerService {
    fn scram(&self, mechanism: ScramMechanism, user: &str) -> Option<Arc<UserScramCredentialRecord>> {
        self.ctx.security_image().scram.get(&(mechanism.code(), user.to_owned())).cloned()
    }

    fn token(&self, mechanism: ScramMechanism, id: &str) -> Option<TokenLogin> {
        self.ctx.tokens.as_ref()?.find(&self.ctx.security_image(), mechanism, id)
    }
}

impl Service for BrokerService {
    type ConnectionState = ConnectionState;

    fn call(&self, connection: &mut ConnectionState, frame: &mut [u8], out: &mut Outbox) -> RequestOutcome {
        if !self.ctx.gate.is_open() && !api::is_served_before_ready(frame) {
            return self.ctx.gate.hold();
        }
        if connection.is_sent_away() {
            return RequestOutcome::Close(
                "this broker is cut off, and the client may find a new leader".into(),
            );
        }
        if self.ctx.client_quotas.is_on() {
            return throttling::call(&self.ctx, connection, frame, out, |connection, frame, out| {
                self.serve(connection, frame, out)
            });
        }
        self.serve(connection, frame, out)
    }

    fn may_overtake(&self, frame: &[u8]) -> bool {
        api::may_overtake(frame)
    }

    fn retained(&self, connection: &mut ConnectionState) -> RetainedMemory {
        std::mem::take(&mut connection.retained)
    }

    fn is_turn_over(&self, connection: &ConnectionState) -> bool {
        connection.produced.decompression.is_spent()
    }

    fn muted_until(&self, connection: &ConnectionState) -> Option<Instant> {
        let quotas = &self.ctx.client_quotas;
        if quotas.is_on() { quotas.muted_until(&connection.muting) } else { None }
    }

    /// Called after a turn, which is a run of buffered requests that the connection handles without yielding.
    ///
    /// Wakes the fetches that are waiting for the records appended during the turn. Because this happens only
    /// at the end of the turn, a fetch wakes once and reads all new batches together.
    fn turn_ended(&self, connection: &mut ConnectionState) {
        let Produced { appended_partitions, decompression, .. } = &mut connection.produced;
        decompression.turn_ended();
        if !appended_partitions.is_empty() {
            let mut waits = Vec::new();
            for partition in appended_partitions.drain(..) {
                partition.waiters.wake_consumers();
                partition.waiters.list_follower_fetches(&mut waits);
            }
            waiters::wake_in_chain(waits);
        }
    }

    fn peer_closed(&self, connection: &ConnectionState) {
        connection.lifeline.iter().for_each(|lifeline| lifeline.peer_closed());
    }

    fn sent(&self, labels: &[i16], took: Duration) {
        self.ctx.metrics.sent(labels, took);
    }
}
