//! The four-letter words: what people, health checks and exporters ask a server without a session.

use std::fmt::Write;

use super::{Connection, Now, Server};
use crate::tree::Node;
use crate::watches::ConnectionId;

/// The release whose behaviour this server has, in the form that kazoo and go-zookeeper read.
const VERSION: &str =
    concat!("3.9.6-minikafka-", env!("CARGO_PKG_VERSION"), ", built on 09/03/2026 19:29 GMT");

type Response = fn(&mut Server, Now) -> String;

const COMMANDS: &[(&str, Response)] = &[
    ("ruok", |_, _| "imok".to_owned()),
    ("isro", |_, _| "rw".to_owned()),
    ("srvr", |server, _| format!("Zookeeper version: {VERSION}\n{}", server.summary())),
    ("stat", |server, _| {
        let clients: String = server.sorted().iter().map(|(_, c)| format!(" {}\n", c.counters())).collect();
        format!("Zookeeper version: {VERSION}\nClients:\n{clients}\n{}", server.summary())
    }),
    ("mntr", Server::monitor),
    ("conf", |server, _| server.settings.description.clone()),
    ("cons", |server, now| {
        server.sorted().iter().map(|(_, c)| format!(" {}\n", server.details(c, now))).collect::<String>()
            + "\n"
    }),
    ("envi", |_, _| format!("Environment:\nzookeeper.version={VERSION}\n")),
    ("dump", |server, _| server.dump()),
    ("wchs", |server, _| {
        let connections = server.watches.by_connection().count();
        let paths = server.watches.by_path().len();
        format!("{connections} connections watching {paths} paths\nTotal watches:{}\n", server.watch_count())
    }),
    ("wchc", |server, _| {
        let mut text = String::new();
        for (id, paths) in server.watches.by_connection() {
            let _ = writeln!(
                text,
                "{}\n\t{}",
                server.session_name(id),
                Vec::from_iter(paths.iter().map(String::as_str)).join("\n\t")
            );
        }
        text + "\n"
    }),
    ("wchp", |server, _| {
        let mut text = String::new();
        for (path, connections) in server.watches.by_path() {
            let names: Vec<String> = connections.map(|id| server.session_name(id)).collect();
            let _ = writeln!(text, "{path}\n\t{}", names.join("\n\t"));
        }
        text + "\n"
    }),
    ("crst", |server, _| {
        server.connections.values_mut().for_each(|c| (c.received, c.sent) = (0, 0));
        "Connection stats reset.\n".to_owned()
    }),
    ("srst", |server, _| {
        server.totals = super::Totals::default();
        "Server stats reset.\n".to_owned()
    }),
];

/// Whether the first four bytes of a connection are a command. If not, they are the length of a frame.
pub(crate) fn is_command(word: [u8; 4]) -> bool {
    COMMANDS.iter().any(|(name, _)| name.as_bytes() == word)
}

impl Server {
    /// The response to a four-letter word.
    pub(super) fn command(&mut self, word: [u8; 4], now: Now) -> String {
        let Some((name, response)) = COMMANDS.iter().find(|(name, _)| name.as_bytes() == word) else {
            return String::new();
        };
        match &self.settings.commands {
            Some(allowed) if !allowed.contains(*name) => {
                format!("{name} is not executed because it is not in the whitelist.\n")
            }
            _ => response(self, now),
        }
    }

    /// The connections in the order in which they came.
    fn sorted(&self) -> Vec<(ConnectionId, &Connection)> {
        let mut sorted: Vec<_> = self.connections.iter().map(|(id, connection)| (*id, connection)).collect();
        sorted.sort_unstable_by_key(|(id, _)| *id);
        sorted
    }

    fn session_name(&self, id: ConnectionId) -> String {
        format!("0x{:x}", self.connections.get(&id).map_or(0, |connection| connection.session))
    }

    fn watch_count(&self) -> usize {
        self.watches.by_connection().map(|(_, paths)| paths.len()).sum()
    }

    fn summary(&self) -> String {
        let totals = &self.totals;
        format!(
            "Latency min/avg/max: {}/{}/{}\nReceived: {}\nSent: {}\nConnections: {}\nOutstanding: 0\nZxid: 0x{:x}\n\
             Mode: standalone\nNode count: {}\n",
            totals.min_latency(),
            totals.average_latency(),
            totals.max_latency,
            totals.received,
            totals.sent,
            self.connections.len(),
            self.database.last_zxid,
            self.database.tree.nodes().len(),
        )
    }

    fn monitor(&mut self, now: Now) -> String {
        let tree = &self.database.tree;
        let totals = &self.totals;
        let size = |(path, node): (&str, &Node)| path.len() + node.data.as_ref().map_or(0, |data| data.len());
        let ephemerals: usize = tree.owners().map(|(_, count)| count).sum();
        let values: &[(&str, &dyn std::fmt::Display)] = &[
            ("version", &VERSION),
            ("server_state", &"standalone"),
            ("ephemerals_count", &ephemerals),
            ("num_alive_connections", &self.connections.len()),
            ("avg_latency", &totals.average_latency()),
            ("min_latency", &totals.min_latency()),
            ("max_latency", &totals.max_latency),
            ("outstanding_requests", &0),
            ("znode_count", &tree.nodes().len()),
            ("global_sessions", &self.database.sessions.len()),
            ("packets_received", &totals.received),
            ("packets_sent", &totals.sent),
            ("watch_count", &self.watch_count()),
            ("approximate_data_size", &tree.nodes().map(size).sum::<usize>()),
            ("uptime", &(now.monotonic - self.started)),
        ];
        values.iter().map(|(key, value)| format!("zk_{key}\t{value}\n")).collect()
    }

    fn details(&self, connection: &Connection, now: Now) -> String {
        if connection.session == 0 {
            return connection.counters();
        }
        let counters = connection.counters();
        let timeout = self.database.sessions.get(&connection.session).copied().unwrap_or(0);
        let established = connection.since.wall.min(now.wall);
        format!(
            "{},sid=0x{:x},est={established},to={timeout})",
            counters.trim_end_matches(')'),
            connection.session
        )
    }

    fn dump(&self) -> String {
        let mut text = format!("SessionTracker dump:\nGlobal Sessions({}):\n", self.database.sessions.len());
        for (session, timeout) in &self.database.sessions {
            let _ = writeln!(text, "0x{session:x}\t{timeout}ms");
        }
        let tree = &self.database.tree;
        let _ = writeln!(text, "ephemeral nodes dump:\nSessions with Ephemerals ({}):", tree.owners().len());
        for (session, _) in tree.owners() {
            let _ = writeln!(text, "0x{session:x}:");
            tree.ephemerals(session).for_each(|path| text.extend(["\t", path, "\n"]));
        }
        text
    }
}

impl Connection {
    fn counters(&self) -> String {
        let has_session = u8::from(self.session != 0);
        let Self { address, received, sent, .. } = self;
        format!("/{address}[{has_session}](queued=0,recved={received},sent={sent})")
    }
}
