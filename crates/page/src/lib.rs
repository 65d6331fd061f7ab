//! The dashboard, for `dev` and for any other cluster.
//!
//! ```text
//!   web/ ─▶ api ─┬─▶ views ─▶ Source ─┬─▶ remote: Kafka's requests, with the rights of a login
//!   control API ─┘                    └─▶ the brokers of `dev`, in the crate `steering`
//! ```
//!
//! In `dev`, a visitor without access to the control API gets the remote source of an anonymous client, so
//! ACLs apply.
//!
//! Invariants: a cross-origin page can neither frame the dashboard nor read its data. While nobody uses it,
//! it sends no requests and keeps only the latest events.

mod anonymous;
pub mod api;
mod http;
pub mod log;
pub mod problem;
mod remote;
pub mod source;
mod standalone;
mod timeline;
pub mod views;

use std::net::SocketAddr;
use std::sync::{Arc, OnceLock};

use client::{Client, Config};
use metadata::delta::MetadataDelta;
use parking_lot::Mutex;
use tokio::sync::Semaphore;

pub use anonymous::{DATA_PATHS, handle};
pub use http::response;
pub use remote::{CLIENT_DEFAULTS, Remote};
pub use standalone::Standalone;
use timeline::Timeline;
pub use timeline::events_of;

/// How many requests for the [`DATA_PATHS`] read the cluster at a time.
const MAX_READERS: usize = 2;

/// The page of `dev`. All nodes of a process share it.
pub struct Page {
    /// Made for the first visitor.
    remote: OnceLock<Arc<Remote>>,
    committed_reader: OnceLock<Client>,
    permits: Semaphore,
    timeline: Mutex<Timeline>,
    /// The host at which the user has made the cluster listen.
    host: String,
}

impl Page {
    /// A page that nobody has looked at. Browsers may call it `host`, even if that name has dots.
    pub fn new(host: &str) -> Arc<Self> {
        Arc::new(Self {
            remote: OnceLock::new(),
            committed_reader: OnceLock::new(),
            permits: Semaphore::new(MAX_READERS),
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
    pub fn record(&self, now_ms: i64, delta: &MetadataDelta) {
        self.timeline.lock().record(now_ms, delta);
    }

    /// Forgets all events, at a reset. Their numbers keep rising.
    pub fn clear_events(&self) {
        self.timeline.lock().clear();
    }

    /// The cluster as an anonymous client sees it. Its first address is the one that the visitor has used.
    pub fn remote(&self, reached: SocketAddr) -> client::Result<Arc<Remote>> {
        if let Some(remote) = self.remote.get() {
            return Ok(remote.clone());
        }

        let made = Arc::new(Remote::new(anonymous_config(reached), None)?);
        Ok(self.remote.get_or_init(|| made).clone())
    }

    /// An anonymous client that does not see aborted records.
    fn committed_reader(&self, reached: SocketAddr) -> client::Result<Client> {
        if let Some(client) = self.committed_reader.get() {
            return Ok(client.clone());
        }

        let mut config = anonymous_config(reached);
        config.set_all([("isolation.level", "read_committed")]);
        let made = Client::new(config)?;
        Ok(self.committed_reader.get_or_init(|| made).clone())
    }
}

fn anonymous_config(reached: SocketAddr) -> Config {
    let mut config = Config::default();
    config.set_all(CLIENT_DEFAULTS.into_iter().chain([("bootstrap.servers", &*reached.to_string())]));
    config
}
