//! The id and address of a node.

use std::fmt;

/// A broker or controller.
///
/// ```
/// let node = minikafka_client::Node { id: 1, host: "kafka".to_owned(), port: 9092, rack: None };
/// assert_eq!(node.to_string(), "node 1 (kafka:9092)");
/// ```
#[derive(Debug, Clone, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct Node {
    /// Its id (`node.id`). A bootstrap address has -1, because its id is unknown.
    pub id: i32,
    /// The host that clients connect to.
    pub host: String,
    /// The port that clients connect to.
    pub port: u16,
    /// Its rack (`broker.rack`).
    pub rack: Option<String>,
}

impl Node {
    /// `HOST:PORT` as in `bootstrap.servers`, with brackets around an IPv6 address.
    pub fn address(&self) -> String {
        let Self { host, port, .. } = self;
        if host.contains(':') { format!("[{host}]:{port}") } else { format!("{host}:{port}") }
    }
}

impl fmt::Display for Node {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.id >= 0 {
            write!(f, "node {} ({})", self.id, self.address())
        } else {
            f.write_str(&self.address())
        }
    }
}
