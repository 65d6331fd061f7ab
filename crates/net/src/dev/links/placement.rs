//! Finds out which rack the peer of an accepted connection is in, and inserts a [`DelayLine`] as soon as
//! there is a distance. Only a cluster with racks has a [`Placement`] for its connections.

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::Context;
use std::time::Duration;

use protocol::guard;
use protocol::messages::FetchRequest;
use protocol::request::HeaderView;
use protocol::versions::ApiKey;
use tokio::net::TcpStream;

use super::delay_line::DelayLine;
use crate::cancellation::Cancellation;
use crate::dev::network::{Node, Peer};

/// What is known about the peer of one connection.
pub(crate) struct Placement {
    node: Node,
    peer: Peer,
    learning: Learning,
    line: Option<Arc<DelayLine>>,
    /// Whether there is a distance, but no line yet.
    needs_line: bool,
    /// Completes when the racks may have changed.
    changed: Cancellation,
}

/// What the next requests of a client can still reveal.
#[derive(Clone, Copy, PartialEq)]
enum Learning {
    /// The first request has the client id.
    Id,
    /// The first Fetch request has `client.rack`.
    Rack,
    Nothing,
}

impl Placement {
    /// `from` is the node that has opened the connection, or `None` for a client.
    pub(crate) fn new(node: Node, from: Option<i32>, socket: &TcpStream) -> Self {
        let (peer, learning) = match from {
            Some(id) => (Peer::Node(id), Learning::Nothing),
            None => (Peer::Client { id: String::new(), rack: None }, Learning::Id),
        };

        // A client connection keeps its line across a reset of the cluster.
        let (line, changed) = (DelayLine::of(socket), node.network.changed());
        let mut placement = Self { node, peer, learning, line, needs_line: false, changed };
        placement.locate();
        placement
    }

    /// Returns the delay to the peer, or `None` if there is no distance.
    fn delay(&self) -> Option<Duration> {
        let racks = self.node.network.racks();
        let path = racks.path(self.node.id, &self.peer).filter(|_| self.learning != Learning::Id);
        path.map(|(_, distance)| distance.delay)
    }

    fn locate(&mut self) {
        self.needs_line = self.line.is_none() && self.delay().is_some();
    }

    /// Returns whether [`Self::insert_line`] must be called. The task is woken when that may have changed.
    pub(crate) fn poll_needs_line(&mut self, cx: &mut Context<'_>) -> bool {
        while Pin::new(&mut self.changed).poll(cx).is_ready() {
            self.changed = self.node.network.changed();
            self.locate();
        }
        self.needs_line
    }

    /// Learns what a request says about its sender. Returns whether the request must wait for
    /// [`Self::insert_line`].
    pub(crate) fn learn(&mut self, frame: &[u8]) -> bool {
        let is_fetch = frame.starts_with(&ApiKey::FETCH.to_be_bytes());
        if self.learning == Learning::Nothing || self.learning == Learning::Rack && !is_fetch {
            return false;
        }
        // The service rejects a malformed request.
        let Ok(header) = HeaderView::parse(frame) else { return false };

        let id = header.client_id(frame).unwrap_or_default().into_owned();
        self.peer = Peer::Client { id, rack: is_fetch.then(|| client_rack(&header, frame)).flatten() };
        self.learning = if is_fetch { Learning::Nothing } else { Learning::Rack };
        if let Some(line) = &self.line {
            line.peer.lock().clone_from(&self.peer);
        }

        self.locate();
        self.needs_line
    }

    /// Replaces `socket` with one that is behind a delay line. Returns the delay, which the bytes that were
    /// already read have not had.
    pub(crate) fn insert_line(&mut self, socket: &mut TcpStream) -> io::Result<Duration> {
        self.line = Some(DelayLine::insert(socket, self.node.clone(), self.peer.clone())?);
        self.needs_line = false;
        Ok(self.delay().unwrap_or_default())
    }
}

fn client_rack(header: &HeaderView, frame: &[u8]) -> Option<String> {
    let request: FetchRequest = guard::decode(header.api_version, &frame[header.body_start..]).ok()?;
    (!request.rack_id.is_empty()).then(|| request.rack_id.to_string())
}
