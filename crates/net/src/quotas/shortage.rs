//! Makes room for a new connection when the process is short of file descriptors or memory.
//!
//! Nobody has configured these limits, so idle clients must not use them up and keep out replicas or tools.
//! The connection that has been idle longest is closed instead. Clients expect that from
//! `connections.max.idle.ms`, and reconnect.
//!
//! Invariant: a connection with an unanswered request is not idle, so a waiting fetch or JoinGroup is never
//! closed.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

use super::{ConnectionQuotas, State};
use crate::LogPause;

/// How often a waiting connection looks for an idle one.
pub(super) const RETRY_BACKOFF: Duration = Duration::from_millis(100);
/// After a shorter pause, a client is probably between two requests, or has only just connected.
const MIN_IDLE_MS: u64 = 2_000;
/// Closing some of this many connections would not free enough memory to matter.
const FEW_CONNECTIONS: usize = 256;
/// The kernel's memory for a socket, which counts against a container's limit but is not part of the process.
const SOCKET_BYTES: usize = 4 << 10;

/// The quotas of all brokers and controllers in this process.
static ALL: Mutex<Vec<Weak<ConnectionQuotas>>> = Mutex::new(Vec::new());

/// What the process lacks for another connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Shortage {
    Files,
    /// The file descriptors that the brokers of one process share.
    SharedFiles,
    Memory,
}

/// What a connection tells the quotas about its use.
pub(super) struct Activity {
    last_active_ms: AtomicU64,
    is_idle: AtomicBool,
}

impl Shortage {
    pub(super) fn remedy(self) -> &'static str {
        match self {
            Self::Files | Self::SharedFiles => "the node's limit for open files",
            Self::Memory => "the node's memory limit",
        }
    }
}

impl Activity {
    /// A connection counts as idle until its first request, so that one which never authenticates can be
    /// replaced too.
    pub(super) fn new(now_ms: u64) -> Self {
        Self { last_active_ms: now_ms.into(), is_idle: true.into() }
    }

    pub(super) fn set(&self, last_active_ms: u64, is_idle: bool) {
        self.last_active_ms.store(last_active_ms, Ordering::Relaxed);
        self.is_idle.store(is_idle, Ordering::Relaxed);
    }

    pub(super) fn last_active_ms(&self) -> u64 {
        self.last_active_ms.load(Ordering::Relaxed)
    }
}

pub(super) fn register(quotas: &Arc<ConnectionQuotas>) {
    let mut all = ALL.lock();
    all.retain(|quotas| quotas.strong_count() > 0);
    all.push(Arc::downgrade(quotas));
}

impl State {
    pub(super) fn shortage(&self) -> Option<Shortage> {
        let open = self.connections.len();
        if open >= self.settings.files {
            Some(Shortage::Files)
        } else if open >= self.shared_files() {
            Some(Shortage::SharedFiles)
        } else if open > FEW_CONNECTIONS && self.settings.memory.free_bytes() < open * SOCKET_BYTES {
            Some(Shortage::Memory)
        } else {
            None
        }
    }
}

impl ConnectionQuotas {
    /// Closes the longest idle connection among those that share what is short. Returns false if none is
    /// idle.
    pub(super) fn close_longest_idle(self: &Arc<Self>, shortage: Shortage) -> bool {
        let mut sharing = vec![self.clone()];
        if shortage == Shortage::SharedFiles {
            sharing = ALL.lock().iter().filter_map(Weak::upgrade).collect();
            sharing.retain(|quotas| quotas.state.lock().settings.shared_connections.is_some());
        }

        let idle = sharing.iter().filter_map(|quotas| Some((quotas.longest_idle()?, quotas)));
        let Some(((_, id), quotas)) = idle.max_by_key(|(idle, _)| *idle) else { return false };
        let task = quotas.state.lock().connections.get_mut(&id).and_then(|entry| entry.task.take());
        task.inspect(tokio::task::AbortHandle::abort);

        static WARNINGS: LogPause = LogPause::new();
        if WARNINGS.is_over(Instant::now()) {
            tracing::warn!(
                "Closing the longest idle of {} connections to make room for new ones. To keep them open, raise {}",
                quotas.connections(),
                shortage.remedy()
            );
        }
        true
    }

    /// The idle time and the id of the longest idle connection that is not being closed yet.
    fn longest_idle(&self) -> Option<(u64, u64)> {
        let (now_ms, state) = (self.now_ms(), self.state.lock());
        let idle = state.connections.iter().filter(|(_, entry)| {
            entry.task.is_some()
                && entry.activity.is_idle.load(Ordering::Relaxed)
                && !state.is_exempt(&entry.listener)
        });
        let longest =
            idle.map(|(id, entry)| (now_ms.saturating_sub(entry.activity.last_active_ms()), *id)).max();
        longest.filter(|(idle_ms, _)| *idle_ms >= MIN_IDLE_MS)
    }
}
