//! Injected network faults between a client and a node. While the link is cut, the connection handles no
//! request and sends no response.

use std::task::Context;

use super::{Connection, End};
use crate::cancellation::Cancellation;
use crate::links::{Gate, Node, Way};
use crate::service::Service;

/// Whether client link faults apply to a connection. This is unknown until its first bytes arrive, because
/// other nodes and browsers use the same port.
#[derive(Default)]
pub(super) enum ClientLink {
    #[default]
    Unknown,
    /// The connection is not subject to client link faults.
    Free,
    Gated(Box<Gate>),
}

impl ClientLink {
    /// Returns whether the link is cut. The task is woken when that may have changed.
    pub(super) fn is_cut(&mut self, cx: &mut Context<'_>) -> bool {
        self.gate().is_some_and(|gate| gate.poll(cx).is_some())
    }

    fn gate(&mut self) -> Option<&mut Gate> {
        match self {
            Self::Gated(gate) => Some(gate),
            Self::Unknown | Self::Free => None,
        }
    }
}

impl<S: Service> Connection<S> {
    /// Waits while the link is cut.
    pub(super) async fn wait_for_link(&mut self, cancelled: &mut Cancellation) -> Result<(), End> {
        if matches!(self.link, ClientLink::Unknown) && !self.read.is_empty() {
            let node =
                Node::current().filter(|_| !self.is_http() && Node::behind(self.stream.socket()).is_none());
            self.link =
                node.map_or(ClientLink::Free, |node| ClientLink::Gated(Box::new(node.gate(Way::Clients))));
        }

        let Some(gate) = self.link.gate() else { return Ok(()) };
        tokio::select! {
            biased;
            passed = gate.pass(self.stream.socket()) => Ok(passed?),
            () = cancelled => Err(End::Rejected("the node is stopping".to_owned())),
        }
    }
}
