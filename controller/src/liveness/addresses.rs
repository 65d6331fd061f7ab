//! Remembers the addresses at which each broker has accepted a connection from this node.
//!
//! A refused connection shows that a broker's process has ended only if that address has worked before.
//! Otherwise the cause may be a firewall, or an advertised name such as `localhost` that means another host
//! here. So every controller connects once to the listeners of each new registration. Standby controllers do
//! that too, because a broker may die together with the active controller. The nodes of `dev` share one
//! process, so it needs no such proof.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use metadata::image::{BrokerRegistration, Endpoint};
use net::client::Backoff;
use parking_lot::Mutex;
use tokio::task::JoinSet;
use tokio_util::task::AbortOnDropHandle;

use super::CONNECT_TIMEOUT;

/// The range of the backoff while none of a broker's listeners accepts a connection. A broker may need a
/// moment to open them or to appear in DNS, but a firewall stays.
const RETRY_MIN: Duration = Duration::from_millis(20);
const RETRY_MAX: Duration = Duration::from_secs(600);

/// One process of a broker, as its registration describes it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct BrokerProcess {
    pub(crate) id: i32,
    pub(crate) epoch: i64,
    pub(crate) listeners: Vec<Endpoint>,
    pub(crate) is_fenced: bool,
}

impl BrokerProcess {
    pub(crate) fn of(broker: &BrokerRegistration) -> Self {
        Self {
            id: broker.id,
            epoch: broker.epoch,
            listeners: broker.listeners.clone(),
            is_fenced: broker.fenced,
        }
    }
}

/// The addresses of each broker's latest process. Clones share them.
#[derive(Clone, Debug, Default)]
pub(crate) struct KnownAddresses {
    accepted: Arc<Mutex<BTreeMap<i32, Accepted>>>,
    /// Whether every registered listener counts as known.
    knows_all: bool,
}

/// The listeners of one process that have accepted a connection, each with its IP address.
#[derive(Debug, Default)]
struct Accepted {
    epoch: i64,
    listeners: Vec<(Endpoint, IpAddr)>,
}

impl KnownAddresses {
    pub(crate) fn new(leniency: &net::Leniency) -> Self {
        Self { knows_all: leniency.is_in_one_process(), ..Self::default() }
    }

    /// The listeners of this process that have accepted a connection. Their hosts are IP addresses, because a
    /// dead container's name may not resolve any more.
    pub(crate) fn of(&self, process: &BrokerProcess) -> Vec<Endpoint> {
        if self.knows_all {
            return process.listeners.clone();
        }

        let all = self.accepted.lock();
        let Some(accepted) = all.get(&process.id).filter(|accepted| accepted.epoch == process.epoch) else {
            return Vec::new();
        };

        // In ZooKeeper mode, a broker can change its advertised listeners within one epoch.
        let current = accepted.listeners.iter().filter(|(listener, _)| process.listeners.contains(listener));
        current.map(|(listener, ip)| Endpoint { host: ip.to_string(), ..listener.clone() }).collect()
    }

    /// Connects to each listener of the process, unless one of them is known already. Returns whether one is
    /// known afterwards.
    async fn learn(&self, process: &BrokerProcess) -> bool {
        if !self.of(process).is_empty() {
            return true;
        }

        let attempts = process.listeners.iter().cloned().map(|listener| async move {
            let ip = net::reach::accepting_address(&listener.host, listener.port, CONNECT_TIMEOUT).await?;
            Some((listener, ip))
        });
        let mut attempts: JoinSet<_> = attempts.collect();
        while let Some(attempt) = attempts.join_next().await {
            if let Ok(Some(accepted)) = attempt {
                self.insert(process, accepted);
            }
        }
        !self.of(process).is_empty()
    }

    fn insert(&self, process: &BrokerProcess, listener: (Endpoint, IpAddr)) {
        let mut all = self.accepted.lock();
        let accepted = all.entry(process.id).or_default();
        if std::mem::replace(&mut accepted.epoch, process.epoch) != process.epoch {
            accepted.listeners.clear();
        }
        accepted.listeners.retain(|(known, _)| process.listeners.contains(known));
        accepted.listeners.push(listener);
    }
}

/// Fills [`KnownAddresses`] for the registered brokers.
#[derive(Debug, Default)]
pub(crate) struct AddressLearner {
    tasks: BTreeMap<i32, (BrokerProcess, AbortOnDropHandle<()>)>,
}

impl AddressLearner {
    /// Starts a task for each registration that is new or has changed, and forgets the brokers that are not
    /// in `registered`. Needs a tokio runtime.
    pub(crate) fn follow(&mut self, registered: Vec<BrokerProcess>, known: &KnownAddresses) {
        known.accepted.lock().retain(|id, _| registered.iter().any(|process| process.id == *id));
        self.tasks.retain(|_, (process, _)| registered.contains(process));

        for process in registered {
            self.tasks.entry(process.id).or_insert_with(|| {
                let task = net::tasks::spawn(keep_learning(known.clone(), process.clone()));
                (process, AbortOnDropHandle::new(task))
            });
        }
    }
}

/// A fenced broker gets one attempt, because it is either starting or gone.
async fn keep_learning(known: KnownAddresses, process: BrokerProcess) {
    let mut backoff = Backoff::new(RETRY_MIN, RETRY_MAX);
    while !known.learn(&process).await && !process.is_fenced {
        tokio::time::sleep(backoff.pause_without_jitter()).await;
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use tokio::net::TcpListener;

    use super::*;

    pub(crate) fn process(host: &str, ports: &[u16]) -> BrokerProcess {
        let listener = |port: &u16| Endpoint {
            name: format!("L{port}"),
            host: host.to_owned(),
            port: *port,
            security_protocol: 0,
        };
        BrokerProcess { id: 3, epoch: 7, listeners: ports.iter().map(listener).collect(), is_fenced: false }
    }

    pub(crate) async fn listen() -> (TcpListener, u16) {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let port = listener.local_addr().unwrap().port();
        (listener, port)
    }

    #[tokio::test]
    async fn only_listeners_that_accept_a_connection_become_known() {
        let (_listener, open) = listen().await;
        let (_, closed) = listen().await;
        let (known, broker) = (KnownAddresses::default(), process("localhost", &[closed, open]));

        assert!(known.learn(&broker).await);

        assert_eq!(known.of(&broker), process("127.0.0.1", &[open]).listeners);
    }

    #[tokio::test]
    async fn address_is_not_known_for_a_new_process_or_a_changed_listener() {
        let (_listener, port) = listen().await;
        let (known, broker) = (KnownAddresses::default(), process("127.0.0.1", &[port]));

        assert!(known.learn(&broker).await);

        assert_eq!(known.of(&BrokerProcess { epoch: 8, ..broker }), []);
        assert_eq!(known.of(&process("localhost", &[port])), []);
    }
}
