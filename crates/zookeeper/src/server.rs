//! The server without sockets, files and clocks. Its input is what clients send. Its output is what clients
//! get, and the transactions that must be on the disk before that.
//!
//! Writes are totally ordered. A client receives the watch event for a change before any response that shows
//! the change, and receives responses in the order of its requests.

mod commands;
mod dev;
mod reads;
mod responses;
#[cfg(test)]
mod tests;
mod writes;

use std::collections::{BTreeSet, HashMap};
use std::net::SocketAddr;

use bytes::Bytes;
use net::dev::links::Node;

use crate::acl::{self, Id};
use crate::code::Code;
use crate::database::Database;
use crate::jute::{Reader, Writer};
use crate::request::{Connect, MULTI, PING_XID, Request};
use crate::rules::{Caller, Rules};
use crate::sessions::{self, Deadlines};
use crate::transaction::{Header, Transaction};
use crate::tree::Event;
use crate::watches::{ConnectionId, Watches};

pub(crate) use commands::is_command;
use responses::Response;

/// How long a connection may live without a session, in milliseconds.
const HANDSHAKE_TIMEOUT_MS: i64 = 10_000;

/// The part of the configuration that the server itself uses.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Settings {
    /// What requests may do.
    pub(crate) rules: Rules,
    /// The shortest time-out of a session, in milliseconds.
    pub(crate) min_session_timeout: i32,
    /// The longest time-out of a session, in milliseconds.
    pub(crate) max_session_timeout: i32,
    /// The most connections of one address; 0 for any number.
    pub(crate) max_client_connections: usize,
    /// Whether the sessions in the data go on after a start.
    pub(crate) keeps_stored_sessions: bool,
    /// Time between two checks of containers and of nodes with a time to live, in milliseconds.
    pub(crate) container_interval: i64,
    /// The four-letter words that are answered; `None` for all.
    pub(crate) commands: Option<BTreeSet<String>>,
    /// The `user:hash` of the client that may do everything.
    pub(crate) super_digest: Option<String>,
    /// What the command `conf` prints.
    pub(crate) description: String,
}

/// The time in milliseconds by two clocks.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Now {
    /// The wall clock, since 1970. It can jump.
    pub(crate) wall: i64,
    /// A clock that never jumps.
    pub(crate) monotonic: i64,
}

/// What happens at a connection.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Input {
    /// A client has sent a frame. It comes without its length.
    Frame(Bytes),
    /// A client has sent a four-letter word instead of a frame.
    Command([u8; 4]),
    /// The connection is gone.
    Closed,
}

/// What a connection gets.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Delivery {
    /// The response to a request, with its length.
    Response(Bytes),
    /// The event of a watch, with its length.
    Event(Bytes),
    /// The connection ends after everything before this.
    Close,
}

/// The results of inputs. Everything in `log` must be on the disk before a client gets any of the deliveries.
#[derive(Debug, Default)]
pub(crate) struct Output {
    /// The new transactions.
    pub(crate) log: Vec<(Header, Transaction)>,
    /// What clients get, in this order.
    pub(crate) deliveries: Vec<(ConnectionId, Delivery)>,
}

/// A connection as the server knows it.
#[derive(Debug)]
struct Connection {
    address: SocketAddr,
    ids: Vec<Id>,
    /// 0 before the client has a session.
    session: i64,
    /// The node of this process that has opened it.
    node: Option<Node>,
    since: Now,
    received: u64,
    sent: u64,
}

/// Counters for the four-letter words.
#[derive(Debug, Default)]
struct Totals {
    received: u64,
    sent: u64,
    /// The number of latencies that were noted, and their sum, the least and the greatest, in milliseconds.
    latencies: u64,
    all_latencies: i64,
    least_latency: Option<i64>,
    max_latency: i64,
}

impl Totals {
    fn min_latency(&self) -> i64 {
        self.least_latency.unwrap_or(0)
    }

    fn average_latency(&self) -> f64 {
        let average = self.all_latencies as f64 / self.latencies.max(1) as f64;
        (average * 10_000.0).round() / 10_000.0
    }
}

/// The server.
#[derive(Debug)]
pub(crate) struct Server {
    settings: Settings,
    database: Database,
    deadlines: Deadlines,
    watches: Watches,
    connections: HashMap<ConnectionId, Connection>,
    /// The sessions of the nodes of this process.
    owners: HashMap<i64, Node>,
    next_session: i64,
    next_container_check: i64,
    /// Before this time, no session or connection expires and no container is checked.
    next_tick: i64,
    started: i64,
    totals: Totals,
}

impl Server {
    /// A server with this database. Each stored session gets its full time-out again, or ends with the first
    /// tick.
    pub(crate) fn new(settings: Settings, database: Database, now: Now) -> Self {
        let mut deadlines = Deadlines::default();
        for (session, timeout) in &database.sessions {
            deadlines.set(*session, if settings.keeps_stored_sessions { *timeout } else { 0 }, now.monotonic);
        }
        Self {
            next_session: sessions::first_id(now.wall),
            next_container_check: now.monotonic + settings.container_interval,
            next_tick: now.monotonic,
            started: now.monotonic,
            settings,
            database,
            deadlines,
            watches: Watches::default(),
            connections: HashMap::new(),
            owners: HashMap::new(),
            totals: Totals::default(),
        }
    }

    /// The state, for a snapshot.
    pub(crate) fn database(&self) -> &Database {
        &self.database
    }

    /// Handles the input of a connection. If the server has closed the connection already, it ignores the
    /// input.
    pub(crate) fn handle(&mut self, id: ConnectionId, input: Input, now: Now, out: &mut Output) {
        match input {
            Input::Closed => self.forget(id),
            Input::Command(word) => {
                if self.connections.contains_key(&id) {
                    self.count_received(id);
                    let text = self.command(word, now);
                    self.deliver(id, Delivery::Response(text.into()), out);
                    self.close(id, out);
                }
            }
            Input::Frame(frame) => {
                let session = self.connections.get(&id).map(|connection| connection.session);
                self.count_received(id);
                match session {
                    None => {}
                    Some(0) => self.connect(id, frame, now, out),
                    Some(session) => {
                        self.deadlines.heard_of(session, now.monotonic);
                        self.request(id, session, frame, now, out);
                    }
                }
            }
        }
    }

    /// Notes how many milliseconds a request took, with the sync of the log.
    pub(crate) fn record_latency(&mut self, latency: i64) {
        let totals = &mut self.totals;
        totals.latencies += 1;
        totals.all_latencies += latency;
        totals.least_latency = Some(totals.least_latency.map_or(latency, |least| least.min(latency)));
        totals.max_latency = totals.max_latency.max(latency);
    }

    /// When to call [`Server::tick`] again, by the steady clock.
    pub(crate) fn next_tick(&self) -> i64 {
        self.next_tick
    }

    /// Ends expired sessions, connections without a session, and nodes that the server must delete.
    pub(crate) fn tick(&mut self, now: Now, out: &mut Output) {
        self.renew_sessions_of_slow_nodes(now);

        for session in self.deadlines.expired(now.monotonic) {
            tracing::info!("Expiring session 0x{session:x}, timeout exceeded");
            self.end_session(session, 0, now, out);
            if let Some(id) = self.connection_of(session) {
                self.close(id, out);
            }
        }

        let is_silent =
            |c: &Connection| c.session == 0 && now.monotonic - c.since.monotonic >= HANDSHAKE_TIMEOUT_MS;
        let silent: Vec<ConnectionId> = self
            .connections
            .iter()
            .filter(|(_, connection)| is_silent(connection))
            .map(|(id, _)| *id)
            .collect();
        for id in silent {
            self.close(id, out);
        }

        if now.monotonic >= self.next_container_check {
            self.next_container_check = now.monotonic + self.settings.container_interval;
            for path in self.database.tree.outlived(now.wall) {
                let header = self.next_header(0, 0, now);
                self.commit(header, Transaction::Delete(path), out);
            }
        }

        let of_connections = self
            .connections
            .values()
            .filter(|c| c.session == 0)
            .map(|c| c.since.monotonic + HANDSHAKE_TIMEOUT_MS)
            .min();
        let others = [self.deadlines.next(), of_connections];
        self.next_tick = others.into_iter().flatten().fold(self.next_container_check, i64::min);
    }

    /// A client has connected.
    pub(crate) fn open(&mut self, id: ConnectionId, address: SocketAddr, now: Now, out: &mut Output) {
        let ip = address.ip().to_canonical();
        let most = self.settings.max_client_connections;
        let own =
            || self.connections.values().filter(|other| other.address.ip().to_canonical() == ip).count();
        if most > 0 && own() >= most {
            tracing::warn!("Too many connections from {ip} - max is {most}");
            out.deliveries.push((id, Delivery::Close));
            return;
        }
        let ids = vec![Id::of_address(ip)];
        self.connections.insert(
            id,
            Connection { address, ids, session: 0, node: None, since: now, received: 0, sent: 0 },
        );
        self.next_tick = self.next_tick.min(now.monotonic + HANDSHAKE_TIMEOUT_MS);
    }

    fn forget(&mut self, id: ConnectionId) {
        self.connections.remove(&id);
        self.watches.forget(id);
    }

    fn close(&mut self, id: ConnectionId, out: &mut Output) {
        if self.connections.contains_key(&id) {
            out.deliveries.push((id, Delivery::Close));
            self.forget(id);
        }
    }

    fn connection_of(&self, session: i64) -> Option<ConnectionId> {
        self.connections.iter().find(|(_, connection)| connection.session == session).map(|(id, _)| *id)
    }

    fn count_received(&mut self, id: ConnectionId) {
        self.totals.received += 1;
        if let Some(connection) = self.connections.get_mut(&id) {
            connection.received += 1;
        }
    }

    fn deliver(&mut self, id: ConnectionId, delivery: Delivery, out: &mut Output) {
        self.totals.sent += 1;
        if let Some(connection) = self.connections.get_mut(&id) {
            connection.sent += 1;
            out.deliveries.push((id, delivery));
        }
    }

    /// Begins a session, or goes on with one.
    fn connect(&mut self, id: ConnectionId, frame: Bytes, now: Now, out: &mut Output) {
        let Ok(connect) = Connect::read(frame) else { return self.close(id, out) };
        // Such a client would see the data go back in time.
        if connect.last_zxid > self.database.last_zxid {
            tracing::warn!(
                "Refusing a client that has seen zxid 0x{:x}: the last zxid here is 0x{:x}",
                connect.last_zxid,
                self.database.last_zxid
            );
            return self.close(id, out);
        }

        let timeout =
            connect.timeout.min(self.settings.max_session_timeout).max(self.settings.min_session_timeout);
        let session = if connect.session == 0 {
            let session = self.new_session();
            let header = self.next_header(session, 0, now);
            self.commit(header, Transaction::CreateSession(timeout), out);
            Some(session)
        } else {
            // The client no longer uses its old connection, even if this one is refused.
            if let Some(old) = self.connection_of(connect.session) {
                self.close(old, out);
            }
            let is_right = *connect.password == sessions::password(connect.session);
            let session = is_right.then(|| self.database.sessions.get_mut(&connect.session)).flatten();
            session.map(|stored| *stored = timeout).map(|()| connect.session)
        };

        if let Some(session) = session {
            self.deadlines.set(session, timeout, now.monotonic);
            self.next_tick = self.next_tick.min(now.monotonic + i64::from(timeout));
            if let Some(connection) = self.connections.get_mut(&id) {
                connection.session = session;
                self.owners.extend(connection.node.clone().map(|node| (session, node)));
            }
        }

        let response = responses::connected(session, timeout, connect.has_read_only);
        self.deliver(id, Delivery::Response(response), out);
        if session.is_none() {
            self.close(id, out);
        }
    }

    fn new_session(&mut self) -> i64 {
        while self.database.sessions.contains_key(&self.next_session) {
            self.next_session += 1;
        }
        self.next_session += 1;
        self.next_session - 1
    }

    fn request(&mut self, id: ConnectionId, session: i64, frame: Bytes, now: Now, out: &mut Output) {
        let mut reader = Reader::new(frame);
        let (Ok(xid), Ok(opcode)) = (reader.int(), reader.int()) else { return self.close(id, out) };

        let response = match Request::read(opcode, &mut reader) {
            Ok(Request::Ping) => Response { xid: PING_XID, ..self.empty_response(xid) },
            Ok(Request::CloseSession) => {
                self.end_session(session, xid, now, out);
                let response = self.empty_response(xid);
                self.deliver(id, Delivery::Response(response.encode()), out);
                return self.close(id, out);
            }
            Ok(Request::Auth(scheme, credentials)) => match self.authenticate(id, &scheme, &credentials) {
                Ok(()) => Response { zxid: 0, ..self.empty_response(xid) },
                Err(code) => {
                    let response = Response { zxid: 0, ..self.error_response(xid, code) };
                    self.deliver(id, Delivery::Response(response.encode()), out);
                    return self.close(id, out);
                }
            },
            // No token, and no error: the client goes on without SASL.
            Ok(Request::Sasl) => {
                let mut record = Writer::new();
                record.buffer(None);
                Response { zxid: 0, ..self.response_with(xid, record) }
            }
            Ok(Request::Unknown) => {
                let response = Response { zxid: -1, ..self.error_response(xid, Code::Unimplemented) };
                self.deliver(id, Delivery::Response(response.encode()), out);
                return self.close(id, out);
            }
            Ok(Request::Forbidden) => return self.close(id, out),
            Ok(Request::Write(write)) => self.write(id, self.next_header(session, xid, now), write, out),
            Ok(Request::Multi(writes)) => self.multi(id, self.next_header(session, xid, now), writes, out),
            Ok(Request::Reconfig) => {
                let header = self.next_header(session, xid, now);
                self.reject_write(header, Code::ReconfigDisabled, out)
            }
            Ok(request) => self.read(id, xid, request, out),
            // A multi that cannot be decoded has a zxid, other requests do not.
            Err(code) if opcode == MULTI => {
                let header = self.next_header(session, xid, now);
                self.reject_write(header, code, out)
            }
            Err(code) => self.error_response(xid, code),
        };

        self.deliver(id, Delivery::Response(response.encode()), out);
    }

    fn authenticate(&mut self, id: ConnectionId, scheme: &str, credentials: &[u8]) -> Result<(), Code> {
        let Some(connection) = self.connections.get_mut(&id) else { return Ok(()) };
        let proved = match scheme {
            // The address is known already.
            "ip" => return Ok(()),
            "digest" => acl::digest(credentials),
            _ => return Err(Code::AuthFailed),
        };
        if self.settings.super_digest.as_ref() == Some(&proved.id) {
            connection.ids.push(Id::new("super", ""));
        }
        if !connection.ids.contains(&proved) {
            connection.ids.push(proved);
        }
        Ok(())
    }

    fn caller(&self, id: ConnectionId) -> Caller<'_> {
        let connection = self.connections.get(&id);
        Caller {
            session: connection.map_or(0, |connection| connection.session),
            ids: connection.map_or(&[], |connection| &connection.ids),
            rules: self.settings.rules,
        }
    }

    /// The header of the next transaction.
    fn next_header(&self, session: i64, xid: i32, now: Now) -> Header {
        Header { session, xid, zxid: self.database.last_zxid + 1, time: now.wall }
    }

    /// Ends a session and deletes its ephemeral nodes.
    fn end_session(&mut self, session: i64, xid: i32, now: Now, out: &mut Output) {
        let paths = self.database.tree.ephemerals(session).map(str::to_owned).collect();
        let header = self.next_header(session, xid, now);
        self.commit(header, Transaction::CloseSession(paths), out);
        self.deadlines.remove(session);
        self.owners.remove(&session);
    }

    /// Applies a transaction, and sends its events.
    fn commit(&mut self, header: Header, transaction: Transaction, out: &mut Output) {
        let events = self.database.apply(&header, &transaction);
        out.log.push((header, transaction));
        self.notify(&events, header.zxid, out);
    }

    fn notify(&mut self, events: &[Event], zxid: i64, out: &mut Output) {
        for event in events {
            for id in self.watches.fire(event) {
                if self.caller(id).check(&event.acl, acl::READ).is_ok() {
                    self.deliver(id, Delivery::Event(responses::event(zxid, event.kind, &event.path)), out);
                }
            }
        }
    }
}
