//! Keeps one connection to a peer, and opens it when it is needed.
//!
//! The setup runs in its own task, so it continues when the request that wanted it is cancelled. Otherwise,
//! requests whose timeout is shorter than the setup would never get a connection.

use std::sync::Arc;

use tokio::sync::Mutex;
use tokio_util::task::AbortOnDropHandle;

use super::{ClientError, ClientLimits, Connection};

/// The connection to one peer, whose address may change. Dropping this cancels a setup in progress.
#[derive(Debug)]
pub struct Connector {
    limits: Arc<ClientLimits>,
    /// The peer's name for [`Connection::open_to_peer`], if it is another node of the cluster.
    peer: Option<Arc<str>>,
    slot: Mutex<Option<Slot>>,
}

#[derive(Debug)]
struct Slot {
    host: String,
    port: u16,
    stage: Stage,
}

#[derive(Debug)]
enum Stage {
    Opening(AbortOnDropHandle<Result<Connection, ClientError>>),
    Open(Connection),
}

impl Connector {
    /// Creates a connector that uses [`Connection::open`].
    pub fn new(limits: Arc<ClientLimits>) -> Self {
        Self { limits, peer: None, slot: Mutex::default() }
    }

    /// Creates a connector that uses [`Connection::open_to_peer`].
    pub fn to_peer(peer: &str, limits: Arc<ClientLimits>) -> Self {
        Self { peer: Some(peer.into()), ..Self::new(limits) }
    }

    /// Returns the limits of the connections.
    pub fn limits(&self) -> &ClientLimits {
        &self.limits
    }

    /// Returns the open connection to this address, or waits until one is set up. This is cancellation safe.
    ///
    /// # Errors
    ///
    /// The same as for [`Connection::open`].
    pub async fn connection(&self, host: &str, port: u16) -> Result<Connection, ClientError> {
        let mut guard = self.slot.lock().await;
        guard.take_if(|slot| slot.host != host || slot.port != port);

        // A setup may have ended while nobody was waiting. Its error is old, and says nothing about the peer
        // now.
        if let Some(Slot { stage: Stage::Opening(setup), .. }) = &*guard
            && setup.is_finished()
        {
            let _ = finish_setup(&mut guard).await;
        }

        match guard.as_ref().map(|slot| &slot.stage) {
            Some(Stage::Open(connection)) if connection.is_open() => return Ok(connection.clone()),
            Some(Stage::Opening(_)) => {}
            Some(Stage::Open(_)) | None => *guard = Some(self.begin_setup(host, port)),
        }
        finish_setup(&mut guard).await
    }

    /// Returns the connection if it is open, without waiting.
    pub fn current(&self) -> Option<Connection> {
        match &self.slot.try_lock().ok()?.as_ref()?.stage {
            Stage::Open(connection) if connection.is_open() => Some(connection.clone()),
            _ => None,
        }
    }

    /// Makes the next call open a new connection instead of `old`. The requests in flight on `old` continue.
    pub async fn discard(&self, old: &Connection) {
        let is_old = |slot: &mut Slot| match &slot.stage {
            Stage::Open(connection) => connection.queue.same_channel(&old.queue),
            Stage::Opening(_) => false,
        };
        self.slot.lock().await.take_if(is_old);
    }

    fn begin_setup(&self, host: &str, port: u16) -> Slot {
        let (peer, limits, target) = (self.peer.clone(), self.limits.clone(), host.to_owned());
        let setup = tokio::spawn(async move {
            match peer {
                Some(peer) => Connection::open_to_peer(peer, &target, port, limits).await,
                None => Connection::open(&target, port, limits).await,
            }
        });
        Slot { host: host.to_owned(), port, stage: Stage::Opening(AbortOnDropHandle::new(setup)) }
    }
}

/// Waits for the setup in `slot`. Afterwards, the slot has the connection, or is empty.
async fn finish_setup(slot: &mut Option<Slot>) -> Result<Connection, ClientError> {
    let Some(Slot { stage: Stage::Opening(setup), .. }) = slot else { return Err(ClientError::Disconnected) };

    // The task fails only if its runtime is shutting down.
    let opened = setup.await.unwrap_or(Err(ClientError::Disconnected));
    let open = slot.take().zip(opened.as_ref().ok());
    *slot = open.map(|(slot, connection)| Slot { stage: Stage::Open(connection.clone()), ..slot });
    opened
}
