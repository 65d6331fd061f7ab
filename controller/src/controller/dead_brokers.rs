//! Shortens the sessions of the brokers whose processes have ended.

use metadata::image::BrokerRegistration;
use net::dev::Leniency;
use protocol::messages::BrokerRegistrationRequest;

use super::Controller;
use crate::event::{Event, Request};
use crate::liveness::evidence::Evidence;
use crate::liveness::{Liveness, incarnation};
use crate::store::MetadataStore;

/// The extra time that the response to a topic change may wait for slow brokers to receive the new metadata.
pub(super) fn grace_ms(leniency: &Leniency) -> i64 {
    if leniency.waits_for_slow_nodes() { 8_000 } else { 0 }
}

impl<S: MetadataStore> Controller<S> {
    /// Renews the session of every broker with an open connection, as if it had sent a heartbeat. This
    /// happens only while the cluster is configured to tolerate slow nodes instead of fencing them.
    pub(super) fn renew_connected_sessions(&mut self) {
        let Some(until_ms) = self.setup.leniency.silence_excused_until(net::monotonic_ms()) else { return };
        let own_id = self.setup.rules.node_id;
        let connections = &self.setup.brokers;
        if let Some(active) = &mut self.active {
            active.liveness.renew(until_ms, |id| id == own_id || connections.has(id));
        }
    }

    /// Acts on the [lifelines](net::lifeline) that have closed.
    pub(super) fn check_lifelines(&mut self) -> Result<(), String> {
        let Some(active) = &self.active else { return Ok(()) };
        let brokers = active.tip.image().cluster.brokers.values();
        let live = brokers.filter(|broker| !broker.fenced);
        let ended: Vec<(i32, i64)> = live
            .filter(|broker| self.evidence(broker).has_ended())
            .map(|broker| (broker.id, broker.epoch))
            .collect();

        ended
            .into_iter()
            .try_for_each(|(id, epoch)| self.process_ended(id, epoch, "its host has closed its lifeline"))
    }

    fn evidence(&self, broker: &BrokerRegistration) -> Evidence {
        Evidence {
            is_lifeline_closed: self.setup.ended.contains(incarnation(broker)),
            may_be_connected: self.setup.brokers.has(broker.id),
            ..Evidence::default()
        }
    }

    /// Shortens the broker's session, once.
    fn process_ended(&mut self, broker: i32, epoch: i64, reason: &str) -> Result<(), String> {
        if self.active.as_ref().is_some_and(|active| active.liveness.has_ended(broker)) {
            return Ok(());
        }

        tracing::info!(broker, epoch, "The broker's process has ended: {reason}");
        self.decide(&Event::ProcessEnded { broker, epoch })
    }

    /// Speeds up the registration of a broker that has restarted.
    ///
    /// The registration is rejected while the broker's previous process is unfenced and has a session. If the
    /// new process has taken its place, that session is shortened, so that the new one does not have to wait
    /// for the full session timeout.
    pub(super) fn check_previous_process(&mut self, request: &Request) -> Result<(), String> {
        let (Request::BrokerRegistration(request), Some(active)) = (request, &self.active) else {
            return Ok(());
        };

        let Some(previous) = active.tip.image().cluster.broker(request.broker_id.0) else { return Ok(()) };
        let is_replaced = previous.id != self.setup.rules.node_id && is_restart(previous, request);
        let evidence = Evidence { is_replaced, ..self.evidence(previous) };
        if previous.fenced || !evidence.has_ended() {
            return Ok(());
        }
        self.process_ended(previous.id, previous.epoch, "a new process has its log directories or listeners")
    }
}

/// Whether another process registers with a log directory or the listeners of `previous`. Only one process at
/// a time can have those, whereas the same id may be a mistake in another node's configuration.
fn is_restart(previous: &BrokerRegistration, request: &BrokerRegistrationRequest) -> bool {
    let old_addresses = previous.listeners.iter().map(|listener| (&*listener.host, listener.port));
    let new_addresses = request.listeners.iter().map(|listener| (&*listener.host, listener.port));
    let shares_directory = request.log_dirs.iter().any(|id| previous.directories.contains(id));

    previous.incarnation_id != request.incarnation_id && (shares_directory || old_addresses.eq(new_addresses))
}

/// Logs why a broker has been fenced. Call this before its session is updated.
pub(super) fn log_expiry(liveness: &Liveness, broker: i32, session_timeout_ms: i64, now_ms: i64) {
    if liveness.has_ended(broker) {
        tracing::info!("Fencing broker {broker}, because its process has ended");
        return;
    }

    let silent_ms = now_ms.saturating_sub(liveness.last_contact(broker));
    tracing::warn!(
        "Fencing broker {broker}, because its session has timed out: no heartbeat for {silent_ms} ms \
         (broker.session.timeout.ms={session_timeout_ms})"
    );
}

#[cfg(test)]
mod tests {
    use metadata::image::Endpoint;
    use protocol::messages::broker_registration_request::Listener;
    use uuid::Uuid;

    use super::*;

    #[test]
    fn new_process_is_a_restart_only_with_a_directory_or_the_listeners_of_the_previous_one() {
        let previous = BrokerRegistration {
            id: 3,
            epoch: 7,
            incarnation_id: Uuid::from_u128(1),
            listeners: vec![Endpoint {
                name: "PLAINTEXT".to_owned(),
                host: "old".to_owned(),
                port: 9092,
                security_protocol: 0,
            }],
            features: Vec::new(),
            rack: None,
            fenced: false,
            in_controlled_shutdown: false,
            is_migrating_zk_broker: false,
            cordoned_directories: None,
            directories: vec![Uuid::from_u128(1)],
        };
        let is_restart = |incarnation, host: &'static str, directory| {
            let request = BrokerRegistrationRequest::default()
                .with_incarnation_id(Uuid::from_u128(incarnation))
                .with_listeners(vec![Listener::default().with_host(host.into()).with_port(9092)])
                .with_log_dirs(vec![Uuid::from_u128(directory)]);
            is_restart(&previous, &request)
        };

        assert!(is_restart(2, "new", 1) && is_restart(2, "old", 2));
        assert!(!is_restart(2, "new", 2), "another node has the same id");
        assert!(!is_restart(1, "old", 1), "the same process repeats its request");
    }
}
