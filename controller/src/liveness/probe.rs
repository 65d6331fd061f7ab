//! Detects dead brokers before their session expires, by connecting to their listeners.
//!
//! ```text
//!   the last heartbeat connection closes ─────────┐
//!   this controller becomes active ───────────────┼─▶ does any of the broker's listeners respond?
//!   no heartbeat or metadata fetch for a while ───┘
//!        none does, and no contact since ─▶ Event::BrokerUnreachable: the session is shortened
//! ```
//!
//! A probe can tell three cases apart. A dead process has closed its listeners. A hung process keeps them open, but
//! does not respond. A live process that has only lost a connection responds.
//!
//! The three triggers in the diagram are only hints, and correctness does not depend on them. If a hint is lost, the
//! broker is fenced when its session expires. If a probe is wrong, the next heartbeat restores the session. A broker
//! that is fenced by mistake rejoins like any other fenced broker.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use metadata::config::listeners::SecurityProtocol;
use metadata::image::{BrokerRegistration, Endpoint};
use net::reach::{Reach, look_at, look_at_tls};
use parking_lot::Mutex;
use tokio::sync::mpsc;
use tokio::task::JoinSet;

/// How long a broker has to respond.
const PROBE_TIMEOUT: Duration = Duration::from_millis(600);
/// The capacity of the queue of brokers that must be probed because their last connection has closed. While the queue
/// is full, a closed connection does not trigger a probe.
const HINTS_MAX: usize = 256;

/// The connections on which brokers send their heartbeats to this controller.
#[derive(Debug)]
pub(crate) struct BrokerConnections {
    open: Mutex<BTreeMap<i32, usize>>,
    ended: mpsc::Sender<i32>,
}

impl BrokerConnections {
    /// Starts without connections. The receiver gets the id of every broker whose last connection ended.
    pub(crate) fn new() -> (Arc<Self>, mpsc::Receiver<i32>) {
        let (ended, hints) = mpsc::channel(HINTS_MAX);
        (Arc::new(Self { open: Mutex::default(), ended }), hints)
    }

    /// Whether the broker has an open heartbeat connection.
    pub(crate) fn has(&self, broker: i32) -> bool {
        self.open.lock().contains_key(&broker)
    }
}

/// A connection on which a broker sends its heartbeats. Drop this when the connection ends.
#[derive(Debug)]
pub struct BrokerConnection {
    broker: i32,
    all: Arc<BrokerConnections>,
}

impl BrokerConnection {
    pub(crate) fn new(all: &Arc<BrokerConnections>, broker: i32) -> Self {
        *all.open.lock().entry(broker).or_insert(0) += 1;
        Self { broker, all: all.clone() }
    }

    /// Id of the broker.
    pub fn broker(&self) -> i32 {
        self.broker
    }
}

impl Drop for BrokerConnection {
    fn drop(&mut self) {
        let mut open = self.all.open.lock();
        let Some(count) = open.get_mut(&self.broker) else { return };
        *count -= 1;
        if *count == 0 {
            open.remove(&self.broker);
            // Ask the controller to probe the broker. If the queue is full, this is skipped, which at worst delays the
            // fencing of a dead broker.
            let _ = self.all.ended.try_send(self.broker);
        }
    }
}

/// The result of probing a broker.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ProbeResult {
    /// The broker responds, or the result is unclear.
    Alive,
    /// No response came in time.
    Silent,
    /// Nothing listens at any of the broker's addresses.
    Gone,
}

/// A finished probe.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Probe {
    pub(crate) broker: i32,
    /// The epoch of the registration whose listeners were probed.
    pub(crate) epoch: i64,
    /// When the probe began.
    pub(crate) since_ms: i64,
    pub(crate) result: ProbeResult,
    /// Whether another probe of the broker was requested while this one was running. If so, the result may be outdated.
    pub(crate) is_stale: bool,
}

/// The probes that are running, at most one for each broker.
#[derive(Debug, Default)]
pub(crate) struct LivenessProbes {
    running: JoinSet<Probe>,
    /// The brokers with a running probe, and whether another probe was requested in the meantime.
    in_progress: BTreeMap<i32, bool>,
    /// For each broker, the start time of the last probe that found it alive.
    found_at: BTreeMap<i32, i64>,
}

impl LivenessProbes {
    /// Starts to probe a broker. If a probe is running, its result is marked as stale. Needs a tokio runtime.
    pub(crate) fn probe(&mut self, registered: &BrokerRegistration, now_ms: i64) {
        let broker = registered.id;
        if let Some(is_stale) = self.in_progress.get_mut(&broker) {
            *is_stale = true;
            return;
        }

        self.in_progress.insert(broker, false);
        let epoch = registered.epoch;
        let listeners = registered.listeners.clone();
        self.running.spawn(async move {
            let result = probe_all(&listeners).await;
            Probe { broker, epoch, since_ms: now_ms, result, is_stale: false }
        });
    }

    /// Waits for the next probe to finish, or forever if none is running. This is cancellation safe.
    pub(crate) async fn next(&mut self) -> Probe {
        match self.running.join_next().await {
            Some(Ok(probe)) => {
                let is_stale = self.in_progress.remove(&probe.broker).unwrap_or(false);
                if probe.result == ProbeResult::Alive {
                    self.found_at.insert(probe.broker, probe.since_ms);
                }
                Probe { is_stale, ..probe }
            }
            // No probe is running, or a probe has panicked. A panic has already been logged, and the broker keeps its
            // session.
            Some(Err(_)) | None => std::future::pending().await,
        }
    }

    /// When the last probe that found the broker alive began; `i64::MIN` if there was none.
    pub(crate) fn found_at(&self, broker: i32) -> i64 {
        self.found_at.get(&broker).copied().unwrap_or(i64::MIN)
    }

    /// Whether a probe of the broker is running.
    pub(crate) fn is_probing(&self, broker: i32) -> bool {
        self.in_progress.contains_key(&broker)
    }
}

/// Starts a probe of each listener of a broker. A TLS listener is probed with TLS, because the broker would count a
/// plaintext request as a failed authentication.
pub(crate) fn probe_each(listeners: &[Endpoint]) -> JoinSet<Reach> {
    let with_tls = [SecurityProtocol::Ssl, SecurityProtocol::SaslSsl].map(SecurityProtocol::code);
    let probes = listeners.iter().cloned().map(|Endpoint { host, port, security_protocol, .. }| async move {
        match with_tls.contains(&security_protocol) {
            true => look_at_tls(&host, port, PROBE_TIMEOUT).await,
            false => look_at(&host, port, PROBE_TIMEOUT).await,
        }
    });
    probes.collect()
}

/// Probes all listeners of a broker concurrently. The broker is alive if any of them responds.
pub(crate) async fn probe_all(listeners: &[Endpoint]) -> ProbeResult {
    let mut probes = probe_each(listeners);
    let mut result = if probes.is_empty() { ProbeResult::Alive } else { ProbeResult::Gone };
    while let Some(reach) = probes.join_next().await {
        match reach {
            Ok(Reach::Refused) => {}
            Ok(Reach::Silent) => result = ProbeResult::Silent,
            Ok(Reach::Answering | Reach::Unknown) | Err(_) => return ProbeResult::Alive,
        }
    }
    result
}

#[cfg(test)]
mod tests {
    use tokio::io::AsyncWriteExt;

    use super::*;

    #[test]
    fn controller_is_notified_only_when_the_last_connection_of_a_broker_closes() {
        let (connections, mut hints) = BrokerConnections::new();
        let first = BrokerConnection::new(&connections, 3);
        let second = BrokerConnection::new(&connections, 3);
        drop(first);
        assert!(connections.has(3) && hints.try_recv().is_err());
        drop(second);
        assert!(!connections.has(3));
        assert_eq!(hints.try_recv(), Ok(3));
    }

    fn registered(id: i32, ports: &[u16]) -> BrokerRegistration {
        let listeners = ports.iter().map(|port| Endpoint {
            name: format!("L{port}"),
            host: "127.0.0.1".to_owned(),
            port: *port,
            security_protocol: 0,
        });
        BrokerRegistration {
            id,
            epoch: 7,
            incarnation_id: uuid::Uuid::from_u128(1),
            listeners: listeners.collect(),
            features: Vec::new(),
            rack: None,
            fenced: false,
            in_controlled_shutdown: false,
            is_migrating_zk_broker: false,
            cordoned_directories: None,
            directories: Vec::new(),
        }
    }

    /// Accepts one connection and writes a few bytes to it.
    async fn answer_once(listener: &tokio::net::TcpListener) {
        let (mut stream, _) = listener.accept().await.unwrap();
        stream.write_all(b"here").await.unwrap();
    }

    #[tokio::test]
    async fn probe_distinguishes_live_hung_and_dead_brokers() {
        let one = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let two = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let ports = [&one, &two].map(|listener| listener.local_addr().unwrap().port());
        drop(one);
        let mut probes = LivenessProbes::default();
        let broker = registered(3, &ports);
        probes.probe(&broker, 5);
        probes.probe(&broker, 6);
        let (found, ()) = tokio::join!(probes.next(), answer_once(&two));
        let expected = Probe { broker: 3, epoch: 7, since_ms: 5, result: ProbeResult::Alive, is_stale: true };
        assert_eq!(found, expected, "the second look was noted");
        assert_eq!(probes.found_at(3), 5);
        probes.probe(&broker, 7);
        assert_eq!(probes.next().await.result, ProbeResult::Silent, "it hangs");
        drop(two);
        probes.probe(&broker, 8);
        assert_eq!(probes.next().await.result, ProbeResult::Gone);
        assert_eq!(probe_all(&[]).await, ProbeResult::Alive, "nothing is known of it");
    }
}
