//! The requests that a simulated controller of either mode has not responded to.

use std::collections::BTreeMap;

use tokio::sync::oneshot::error::TryRecvError;
use tokio::sync::oneshot::{self, Receiver};

use crate::controller::Command;
use crate::event::{DecidedResponse, Request, Response};

#[derive(Default)]
pub(super) struct PendingRequests(BTreeMap<u64, Receiver<DecidedResponse>>);

impl PendingRequests {
    /// Remembers a request, and returns the command for the loop.
    pub(super) fn add(&mut self, id: u64, version: i16, request: Request) -> Command {
        let (reply, response) = oneshot::channel();
        self.0.insert(id, response);
        Command { version, request, reply }
    }

    /// Passes on the responses that are ready. `None` means that the controller was not active.
    pub(super) fn take_responses(&mut self, mut take: impl FnMut(u64, Option<Response>)) {
        self.0.retain(|id, receiver| {
            match receiver.try_recv() {
                Ok(decided) => take(*id, (!decided.is_refused).then_some(decided.response)),
                Err(TryRecvError::Closed) => take(*id, None),
                Err(TryRecvError::Empty) => return true,
            }
            false
        });
    }
}
