//! A client of ZooKeeper: it keeps its session when the connection ends, and gives it up after a while. The next client asks for
//! the same session first.

use controller::simulation::zookeeper::{KeeperRequest, Reply};

use super::ensemble::SESSION_MS;

/// Pause between two signs of life.
const PING_MS: i64 = SESSION_MS / 4;
/// How long an attempt to connect may take.
const CONNECT_TIMEOUT_MS: i64 = 200;
/// A client without a connection gives up its session after this time.
const GIVE_UP_MS: i64 = SESSION_MS * 14 / 10;

/// A message to ZooKeeper.
#[derive(Debug, Clone)]
pub(in crate::cluster) enum Call {
    /// The first message of a connection: the session, and whether this client is new.
    Hello(i64, bool),
    Ask(KeeperRequest),
    Ping,
}

/// A message of ZooKeeper, or the end of the connection.
#[derive(Debug, Clone)]
pub(in crate::cluster) enum Heard {
    Welcome(i64),
    Expired,
    Reply(Reply),
    Fired(String, bool),
    Pong,
    Closed,
}

/// What the owner of the client must know.
#[derive(Debug, Clone, PartialEq)]
pub(in crate::cluster) enum Notice {
    /// A new client has this session.
    Connected(i64),
    /// The client is at its end.
    Disconnected,
    Answered(Option<Reply>),
    Fired(String, bool),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Link {
    /// There is no connection; the next attempt is at this time.
    Closed(i64),
    /// An attempt; it ends at this time.
    Opening(i64),
    /// The connection works. The next sign of life is due at this time.
    Open(i64),
}

#[derive(Debug)]
pub(in crate::cluster) struct Client {
    session: i64,
    is_new: bool,
    /// The number of the connection. Messages of others are old.
    pub(in crate::cluster) connection: u64,
    link: Link,
    heard_at: i64,
    /// A question without an answer, and whether it was sent.
    question: Option<(KeeperRequest, bool)>,
    /// Messages to send.
    pub(in crate::cluster) out: Vec<Call>,
}

impl Client {
    pub(in crate::cluster) fn new(now: i64) -> Client {
        Client {
            session: 0,
            is_new: true,
            connection: 0,
            link: Link::Closed(now),
            heard_at: now,
            question: None,
            out: Vec::new(),
        }
    }

    /// Asks a question. The last one must have its answer.
    pub(in crate::cluster) fn ask(&mut self, question: KeeperRequest) {
        self.question = Some((question, false));
        self.send_question();
    }

    fn send_question(&mut self) {
        if let (Link::Open(_), Some((question, is_sent))) = (self.link, &mut self.question)
            && !*is_sent
        {
            *is_sent = true;
            self.out.push(Call::Ask(question.clone()));
        }
    }

    pub(in crate::cluster) fn next_deadline(&self) -> i64 {
        match self.link {
            Link::Closed(at) | Link::Opening(at) | Link::Open(at) => at,
        }
    }

    /// Does what is due. `next_id` makes a number for a new connection.
    pub(in crate::cluster) fn tick(&mut self, now: i64, next_id: impl FnOnce() -> u64) -> Option<Notice> {
        if self.next_deadline() > now {
            return None;
        }
        match self.link {
            Link::Open(_) => {
                self.link = Link::Open(now + PING_MS);
                self.out.push(Call::Ping);
            }
            Link::Opening(_) => self.link = Link::Closed(now + PING_MS / 4),
            Link::Closed(_) => {
                if !self.is_new && now >= self.heard_at + GIVE_UP_MS {
                    (self.is_new, self.question) = (true, None);
                    return Some(Notice::Disconnected);
                }
                self.connection = next_id();
                self.link = Link::Opening(now + CONNECT_TIMEOUT_MS);
                self.out.push(Call::Hello(self.session, self.is_new));
            }
        }
        None
    }

    /// Takes a message that came on a connection.
    pub(in crate::cluster) fn hear(&mut self, now: i64, connection: u64, heard: Heard) -> Option<Notice> {
        if connection != self.connection || matches!(self.link, Link::Closed(_)) {
            return None;
        }
        if !matches!(heard, Heard::Closed) {
            self.heard_at = now;
        }
        match heard {
            Heard::Welcome(session) => {
                self.link = Link::Open(now + PING_MS);
                self.session = session;
                if std::mem::take(&mut self.is_new) {
                    return Some(Notice::Connected(session));
                }
                self.send_question();
                None
            }
            Heard::Expired => {
                let was_new = std::mem::replace(&mut self.is_new, true);
                (self.session, self.question, self.link) = (0, None, Link::Closed(now));
                (!was_new).then_some(Notice::Disconnected)
            }
            Heard::Reply(reply) => {
                self.question = None;
                Some(Notice::Answered(Some(reply)))
            }
            Heard::Fired(path, at_children) => Some(Notice::Fired(path, at_children)),
            Heard::Pong => None,
            Heard::Closed => {
                self.link = Link::Closed(now + PING_MS / 4);
                self.question.take_if(|(_, is_sent)| *is_sent).map(|_| Notice::Answered(None))
            }
        }
    }
}
