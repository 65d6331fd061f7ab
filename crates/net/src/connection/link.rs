//! Injected network conditions of an accepted connection. While the link to clients is cut, the connection
//! handles no request and sends no response. A peer in another rack gets a delay line.

use std::future::poll_fn;
use std::task::{Context, Poll};

use super::{Connection, End};
use crate::cancellation::Cancellation;
use crate::dev::links::{Gate, Node, Placement, Way};
use crate::service::Service;

/// Which injected conditions can apply to a connection. This is unknown until its first bytes arrive, because
/// clients, other nodes and browsers use the same port.
#[derive(Default)]
pub(super) struct AcceptedLink {
    is_known: bool,
    /// Set for a Kafka client of `dev`.
    gate: Option<Box<Gate>>,
    /// Set for a Kafka client or a node, if the cluster has racks.
    placement: Option<Box<Placement>>,
}

impl AcceptedLink {
    /// Returns whether the connection must call [`Connection::wait_for_link`]. The task is woken when that
    /// may have changed.
    pub(super) fn has_changed(&mut self, cx: &mut Context<'_>) -> bool {
        self.gate.as_mut().is_some_and(|gate| gate.poll(cx).is_some())
            || self.placement.as_mut().is_some_and(|placement| placement.poll_needs_line(cx))
    }

    /// Returns whether the first bytes have shown that the peer is not a Kafka client. Behind a delay line,
    /// this is still known when the other node has already closed its socket.
    pub(super) fn is_from_node(&self) -> bool {
        self.is_known && self.gate.is_none()
    }

    /// Returns whether this request reveals that its sender is at a distance. It must then wait for
    /// [`Connection::wait_for_link`].
    pub(super) fn reveals_distance(&mut self, frame: &[u8]) -> bool {
        self.placement.as_mut().is_some_and(|placement| placement.learn(frame))
    }
}

impl<S: Service> Connection<S> {
    /// Inserts a delay line if one is needed, and waits while the link is cut.
    pub(super) async fn wait_for_link(&mut self, cancelled: &mut Cancellation) -> Result<(), End> {
        if !self.link.is_known && !self.read.is_empty() {
            self.identify_link();
        }

        if let Some(placement) = &mut self.link.placement
            && poll_fn(|cx| Poll::Ready(placement.poll_needs_line(cx))).await
        {
            let delay = placement.insert_line(self.stream.socket_mut()).map_err(|error| {
                End::Rejected(format!("the delay between racks cannot be added: {error}"))
            })?;
            if !self.read.is_empty() {
                // Boxed, because few connections ever need this future.
                Box::pin(tokio::time::sleep(delay)).await;
            }
        }

        let Some(gate) = &mut self.link.gate else { return Ok(()) };
        tokio::select! {
            biased;
            passed = gate.pass(self.stream.socket()) => Ok(passed?),
            () = cancelled => Err(End::Rejected("the node is stopping".to_owned())),
        }
    }

    fn identify_link(&mut self) {
        self.link.is_known = true;
        let Some(node) = Node::current().filter(|_| !self.is_http()) else { return };

        let socket = self.stream.socket();
        let from = Node::behind(socket).map(|from| from.id);
        self.link.gate = from.is_none().then(|| Box::new(node.gate(Way::Clients)));
        self.link.placement = node.network.has_racks().then(|| Box::new(Placement::new(node, from, socket)));
    }
}
