//! The dashboard, for `dev` and for any other cluster.
//!
//! ```text
//!   web/ ─▶ api ─┬─▶ views ─▶ Source ─┬─▶ remote: Kafka's requests, with the rights of a login
//!   control API ─┘                    └─▶ the brokers of `dev`, in the crate `dev`
//! ```
//!
//! In `dev`, a visitor without access to the control API gets the remote source of an anonymous client, so
//! ACLs apply.
//!
//! Invariants: a cross-origin page can neither frame the dashboard nor read its data. While nobody uses it,
//! it sends no requests.

pub mod api;
mod files;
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

use client::Config;

pub use files::handle;
pub use http::response;
pub use remote::{CLIENT_DEFAULTS, Remote};
pub use standalone::Standalone;
pub use timeline::events_of;

/// The dashboard of `dev`. All nodes of a process share it.
pub struct Dashboard {
    /// Made for the first visitor.
    remote: OnceLock<Arc<Remote>>,
    /// The host at which the user has made the cluster listen.
    host: String,
}

impl Dashboard {
    /// Creates the dashboard. Browsers may call it `host`, even if that name has dots.
    pub fn new(host: &str) -> Arc<Self> {
        Arc::new(Self { remote: OnceLock::new(), host: host.to_owned() })
    }

    /// Whether a request with this header `Host` may be answered.
    pub fn is_own_host(&self, host: &str) -> bool {
        let name = host.split(':').next().unwrap_or_default();
        !name.is_empty() && name.eq_ignore_ascii_case(&self.host) || http::is_own_host(host)
    }

    /// The cluster as an anonymous client sees it. Its first address is the one that the visitor has used.
    pub fn remote(&self, reached: SocketAddr) -> client::Result<Arc<Remote>> {
        if let Some(remote) = self.remote.get() {
            return Ok(remote.clone());
        }

        let mut config = Config::default();
        config.set_all(CLIENT_DEFAULTS.into_iter().chain([("bootstrap.servers", &*reached.to_string())]));
        let made = Arc::new(Remote::new(config, None)?);
        Ok(self.remote.get_or_init(|| made).clone())
    }
}
