//! Closes a connection when its listener stops. During a cluster reset, the connection is *recalled* instead,
//! which means that it is handed to the restarted node.
//!
//! Invariant: a connection is handed over only between requests. Each request either gets its response or is
//! not handled at all.

use std::future::poll_fn;

use tokio_util::sync::CancellationToken;

use super::{Connection, End};
use crate::cancellation::Cancellation;
use crate::dev::backlog::Recalled;
use crate::dev::links;
use crate::service::Service;
use crate::transport::Transport;

impl<S: Service> Connection<S> {
    pub(super) async fn leave(mut self) -> Result<(), End> {
        let Some(backlog) = self.backlog.take().filter(|backlog| backlog.is_recalling()) else {
            return Ok(());
        };
        let [peer, local] = links::ends(self.stream.socket())?;
        // The other nodes are reset too, and their old requests must not reach the restarted node.
        if self.link.is_from_node() || links::node_at(peer, local).is_some() || self.stream.has_peer_closed()
        {
            return Ok(());
        }
        // The restarted node would take the rest of the discarded records for requests.
        if self.read.is_discarding() {
            return Ok(());
        }

        // Discard the pauses that `hold` has queued, and complete the parked requests.
        self.parked.truncate(self.parked.len() - self.holds);
        self.pending().filter_map(|resources| resources.wait.as_ref()).for_each(|wait| wait.respond_now());
        // No cancellation is needed, because the recall has its own timeout.
        let mut never = Cancellation::of(CancellationToken::new());
        while !self.parked.is_empty() {
            poll_fn(|cx| self.poll_parked(cx)).await?;
            self.flush(&mut never).await?;
        }

        if let Transport::Plain(socket) = self.stream {
            backlog.keep(Recalled { peer, socket: socket.into_std()?, unread: self.read.unread() });
        }
        Ok(())
    }
}
