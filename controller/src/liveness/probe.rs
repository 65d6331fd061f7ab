//! Looks for evidence that a broker's process has ended, so that failover need not wait for its session to
//! expire.
//!
//! ```text
//!   the broker's last connection closes ──┬─▶ does every address that once worked refuse connections?
//!   it refuses a control connection ──────┤
//!   this controller becomes active ───────┘        yes ─▶ Event::BrokerUnreachable: the session is shortened
//! ```
//!
//! Silence is no evidence. A hung process, a host that is off and a lossy network all look the same, and only
//! the session timeout judges them. Correctness does not depend on a probe: if its trigger is lost, the
//! broker is fenced when its session expires.

use std::collections::BTreeMap;
use std::time::Duration;

use metadata::config::listeners::SecurityProtocol;
use metadata::image::Endpoint;
use net::reach::{Reach, look_at, look_at_tls};
use tokio::task::JoinSet;

use super::CONNECT_TIMEOUT;

/// A finished probe.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Probe {
    pub(crate) broker: i32,
    /// The epoch of the registration whose listeners were probed.
    pub(crate) epoch: i64,
    /// See [`all_refuse_connections`].
    pub(crate) has_ended: bool,
    /// Whether another probe of the broker was requested while this one was running. If so, the result may be
    /// outdated.
    pub(crate) is_stale: bool,
}

/// The probes that are running, at most one for each broker.
#[derive(Debug, Default)]
pub(crate) struct LivenessProbes {
    running: JoinSet<Probe>,
    /// The brokers with a running probe, and whether another probe was requested in the meantime.
    in_progress: BTreeMap<i32, bool>,
}

impl LivenessProbes {
    /// Starts to probe a broker at its [known addresses](super::addresses). If a probe is running, its result
    /// is marked as stale. Needs a tokio runtime.
    pub(crate) fn probe(&mut self, broker: i32, epoch: i64, known: Vec<Endpoint>) {
        if let Some(is_stale) = self.in_progress.get_mut(&broker) {
            *is_stale = true;
            return;
        }

        self.in_progress.insert(broker, false);
        self.running.spawn(async move {
            Probe { broker, epoch, has_ended: all_refuse_connections(&known).await, is_stale: false }
        });
    }

    /// Waits for the next probe to finish, or forever if none is running. This is cancellation safe.
    pub(crate) async fn next(&mut self) -> Probe {
        match self.running.join_next().await {
            Some(Ok(probe)) => {
                let is_stale = self.in_progress.remove(&probe.broker).unwrap_or(false);
                Probe { is_stale, ..probe }
            }
            // No probe is running, or a probe has panicked. A panic has already been logged, and the broker
            // keeps its session.
            Some(Err(_)) | None => std::future::pending().await,
        }
    }
}

/// Starts a probe of each listener of a broker. A TLS listener is probed with TLS, because the broker would
/// count a plaintext request as a failed authentication.
pub(crate) fn probe_each(listeners: &[Endpoint], timeout: Duration) -> JoinSet<Reach> {
    let with_tls = [SecurityProtocol::Ssl, SecurityProtocol::SaslSsl].map(SecurityProtocol::code);
    let probes = listeners.iter().cloned().map(|Endpoint { host, port, security_protocol, .. }| async move {
        match with_tls.contains(&security_protocol) {
            true => look_at_tls(&host, port, timeout).await,
            false => look_at(&host, port, timeout).await,
        }
    });
    probes.collect()
}

/// Whether a broker has [known addresses](super::addresses), and all of them refuse connections.
pub(crate) async fn all_refuse_connections(known: &[Endpoint]) -> bool {
    let mut probes = probe_each(known, CONNECT_TIMEOUT);
    while let Some(reach) = probes.join_next().await {
        if !matches!(reach, Ok(Reach::Refused)) {
            return false;
        }
    }
    !known.is_empty()
}

#[cfg(test)]
mod tests {
    use tokio::io::AsyncWriteExt;

    use super::super::addresses::tests::{listen, process};
    use super::*;

    #[tokio::test]
    async fn broker_has_ended_only_if_all_its_known_addresses_refuse() {
        let (listener, open) = listen().await;
        let (_, closed) = listen().await;
        let known = process("127.0.0.1", &[closed, open]).listeners;
        let respond = async {
            let (mut stream, _) = listener.accept().await.unwrap();
            stream.write_all(b"here").await.unwrap();
            stream
        };

        assert!(!tokio::join!(all_refuse_connections(&known), respond).0);
        drop(listener);
        assert!(all_refuse_connections(&known).await);
        assert!(!all_refuse_connections(&[]).await, "no address of the broker has ever worked");
    }

    #[tokio::test(start_paused = true)]
    async fn silent_broker_has_not_ended() {
        let (_never_accepts, port) = listen().await;
        assert!(!all_refuse_connections(&process("127.0.0.1", &[port]).listeners).await);
    }

    #[tokio::test]
    async fn result_is_stale_if_another_probe_was_requested_meanwhile() {
        let mut probes = LivenessProbes::default();
        probes.probe(3, 7, Vec::new());
        probes.probe(3, 7, Vec::new());
        assert_eq!(probes.next().await, Probe { broker: 3, epoch: 7, has_ended: false, is_stale: true });
    }
}
