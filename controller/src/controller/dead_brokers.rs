//! Chooses the brokers to probe, and acts on the results ([`crate::liveness::probe`]).

use net::Leniency;

use super::Controller;
use crate::event::{Event, Request};
use crate::liveness::probe::{Probe, ProbeResult};
use crate::store::MetadataStore;

/// How much longer a response waits until all brokers know what it says.
pub(super) fn grace_ms(leniency: &Leniency) -> i64 {
    if leniency.waits_for_slow_nodes() { 8_000 } else { 0 }
}

impl<S: MetadataStore> Controller<S> {
    /// While the cluster waits for slow nodes, a connection counts as a heartbeat.
    pub(super) fn renew_connected_sessions(&mut self) {
        let Some(until_ms) = self.setup.leniency.silence_excused_until(self.now_ms()) else { return };
        let (own, connections) = (self.setup.rules.node_id, &self.setup.brokers);
        if let Some(active) = &mut self.active {
            active.liveness.renew(until_ms, |id| id == own || connections.has(id));
        }
    }

    /// Looks at the unfenced brokers that `is_meant` selects and that have no connection to this controller. This
    /// node's own broker is left out: it lives as long as the controller.
    pub(super) fn start_probe(&mut self, is_meant: impl Fn(i32) -> bool) {
        let now_ms = self.now_ms();
        let (own, connections) = (self.setup.rules.node_id, &self.setup.brokers);
        let Some(active) = &mut self.active else { return };
        let brokers = active.tip.image().cluster.brokers.values();
        let missing = |id: i32| id != own && is_meant(id) && !connections.has(id);
        brokers.filter(|b| !b.fenced && missing(b.id)).for_each(|broker| active.probes.probe(broker, now_ms));
    }

    /// Looks at the brokers that have been silent for `quiet_ms`. A live broker fetches the
    /// metadata at least twice a second.
    pub(super) fn probe_silent_brokers(&mut self) {
        let now_ms = self.now_ms();
        let (own, quiet_ms) = (self.setup.rules.node_id, self.setup.periods.quiet_ms);
        let (Some(active), Some(quiet_ms)) = (&mut self.active, quiet_ms) else { return };
        let heard_at = |broker| self.store.kraft().map_or(i64::MIN, |quorum| quorum.heard_at(broker));
        if active.quiet_at.is_none_or(|at| at > now_ms) {
            return;
        }
        let mut next = now_ms + quiet_ms;
        for broker in active.tip.image().cluster.brokers.values().filter(|b| !b.fenced && b.id != own) {
            let contact = active.liveness.last_contact(broker.id).max(heard_at(broker.id));
            let due = contact.max(active.probes.found_at(broker.id)).saturating_add(quiet_ms);
            if due > now_ms {
                next = next.min(due);
            } else if !active.probes.is_probing(broker.id) {
                active.probes.probe(broker, now_ms);
            }
        }
        active.quiet_at = Some(next);
    }

    pub(super) fn on_probe_result(&mut self, probe: Probe) -> Result<(), String> {
        let Probe { broker, epoch, since_ms, seen, is_void } = probe;
        match seen {
            ProbeResult::Alive if is_void => self.start_probe(|id| id == broker),
            ProbeResult::Alive => {}
            ProbeResult::Silent if self.setup.leniency.waits_for_slow_nodes() => {}
            ProbeResult::Gone => return self.suspect(broker, epoch),
            ProbeResult::Silent => {
                let Some(active) = &self.active else { return Ok(()) };
                let heard_at = active.liveness.last_contact(broker).max(self.heard_at(broker));
                if heard_at <= since_ms {
                    tracing::info!(broker, epoch, "The broker looks dead: it does not respond");
                    return self.decide(&Event::BrokerUnreachable { broker, epoch }, None);
                }
            }
        }
        Ok(())
    }

    fn suspect(&mut self, broker: i32, epoch: i64) -> Result<(), String> {
        if self.setup.brokers.has(broker) {
            return Ok(());
        }
        tracing::info!(broker, epoch, "The broker looks dead: its connections have closed");
        self.decide(&Event::BrokerUnreachable { broker, epoch }, None)
    }

    /// Checks a registration whose broker id belongs to another process that should still be alive. If that process has
    /// no connection any more, its session is cut short, so that the new process need not wait for all of it.
    pub(super) fn note_successor(&mut self, request: &Request) -> Result<(), String> {
        let (Request::BrokerRegistration(request), Some(active)) = (request, &self.active) else {
            return Ok(());
        };
        let known = active.tip.image().cluster.broker(request.broker_id.0);
        let of_another =
            known.filter(|known| !known.fenced && known.incarnation_id != request.incarnation_id);
        match of_another.map(|known| (known.id, known.epoch)) {
            Some((broker, epoch)) if broker != self.setup.rules.node_id => self.suspect(broker, epoch),
            _ => Ok(()),
        }
    }
}
