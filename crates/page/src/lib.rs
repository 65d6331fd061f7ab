//! The dashboard, which is served on the brokers' client ports.
//!
//! ```text
//!   GET /  and  /page/...  the files in `web/`; their scripts call /v1, which is not served here
//!   GET /cluster.json      brokers, topics, groups with their lag, and the newest events
//!   GET /records.json      the newest records of a topic, then those after them as they arrive
//! ```
//!
//! The last two read the cluster over the network as an anonymous Kafka client, so ACLs apply. The dashboard falls back on
//! them for users without access to `/v1`, whose views bypass authorization. Such users get no events, because those come
//! from the node itself. Nothing here changes the cluster.
//!
//! Invariants: a cross-origin page can neither frame the dashboard nor read its data. While nobody uses it, it sends no
//! requests and keeps only the latest events.

mod cluster;
mod http;
mod reader;
mod records;
mod timeline;

use std::net::SocketAddr;
use std::sync::{Arc, OnceLock};

use client::Client;
use metadata::delta::MetadataDelta;
use parking_lot::Mutex;
use tokio::sync::Semaphore;

pub use http::{DATA_PATHS, answer, response};
use timeline::Timeline;
pub use timeline::told;

/// How long the page waits for an answer of the cluster.
const REQUEST_TIMEOUT_MS: &str = "3000";
/// How many requests read the cluster at a time, and the size of their fetches. Together they bound the memory.
const MAX_READERS: usize = 2;
const FETCH_BYTES: &str = "1048576";

/// The page of a cluster. All nodes of a process share it.
pub struct Page {
    /// Made for the first visitor.
    client: OnceLock<Client>,
    turns: Semaphore,
    timeline: Mutex<Timeline>,
    /// The host at which the user has made the cluster listen.
    host: String,
}

impl Page {
    /// A page that nobody has looked at. Browsers may call it `host`, even if that name has dots.
    pub fn new(host: &str) -> Arc<Self> {
        Arc::new(Self {
            client: OnceLock::new(),
            turns: Semaphore::new(MAX_READERS),
            timeline: Mutex::default(),
            host: host.to_owned(),
        })
    }

    /// Whether a request with this header `Host` may be answered.
    pub fn is_own_host(&self, host: &str) -> bool {
        let name = host.split(':').next().unwrap_or_default();
        !name.is_empty() && name.eq_ignore_ascii_case(&self.host) || http::is_own_host(host)
    }

    /// Notes what a change of the metadata means for people. `now_ms` is the time since 1970.
    pub fn note(&self, now_ms: i64, delta: &MetadataDelta) {
        self.timeline.lock().note(now_ms, delta);
    }

    /// Forgets all events, at a reset. Their numbers keep rising.
    pub fn clear_events(&self) {
        self.timeline.lock().clear();
    }

    /// The client that reads the cluster. Its first address is the one that the visitor has used.
    fn client(&self, reached: SocketAddr) -> client::Result<Client> {
        if let Some(client) = self.client.get() {
            return Ok(client.clone());
        }
        let made = Client::builder()
            .set("bootstrap.servers", &reached.to_string())?
            .set("client.id", "minikafka-page")?
            .set("fetch.max.bytes", FETCH_BYTES)?
            .set("request.timeout.ms", REQUEST_TIMEOUT_MS)?
            .set("default.api.timeout.ms", REQUEST_TIMEOUT_MS)?
            .build()?;
        Ok(self.client.get_or_init(|| made).clone())
    }
}
