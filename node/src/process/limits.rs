//! The process's limits on memory and file descriptors, and the path of its executable.

use std::convert::Infallible;
use std::io;
use std::path::PathBuf;
use std::time::Duration;

use broker::{Broker, Capacity};

use crate::process::platform::{memory_limit, raise_open_files, trim_heap};

/// Requests in flight may use one part in this many of the memory.
const REQUEST_SHARE: u64 = 4;
/// The smallest memory for requests in flight. With less, a single large request could not be served.
const MIN_REQUEST_BYTES: u64 = 32 * 1024 * 1024;
/// Of eight file descriptors, connections may use six and segments one. The last one is for everything else.
const EIGHTHS_FOR_CONNECTIONS: usize = 6;
/// The shards of a coordinator free their memory at about the same time. After this pause, one look at the heap serves all.
const HEAP_TRIM_DELAY: Duration = Duration::from_secs(1);

/// Raises the limit of open files as far as the system allows, like a JVM. Gives segments their part of it, and returns
/// the limits for the broker.
pub(crate) fn capacity() -> Capacity {
    let eighth = raise_open_files().and_then(|files| usize::try_from(files).ok()).unwrap_or(usize::MAX) / 8;
    storage::limit_open_files(eighth);
    let request_bytes = (memory_limit() / REQUEST_SHARE).max(MIN_REQUEST_BYTES);
    Capacity {
        request_bytes: usize::try_from(request_bytes).unwrap_or(usize::MAX),
        files: eighth * EIGHTHS_FOR_CONNECTIONS,
        shared_files: None,
    }
}

/// The limits for one of the `brokers` of `dev`. They draw on one pool of files, and leave an eighth of the process's to the
/// control API and its ports. Memory is divided instead, because a frozen broker would keep what it holds of a pool.
pub(crate) fn shared_capacity(brokers: usize) -> Capacity {
    let Capacity { request_bytes, files, .. } = capacity();
    Capacity {
        request_bytes: (request_bytes / brokers).max(MIN_REQUEST_BYTES as usize),
        files,
        shared_files: Some(files - files / EIGHTHS_FOR_CONNECTIONS),
    }
}

/// Gives memory back to the system whenever the broker has freed much.
pub(crate) async fn give_back_memory(broker: Option<&Broker>) -> Infallible {
    let Some(broker) = broker else { return std::future::pending().await };
    loop {
        broker.memory_freed().await;
        tokio::time::sleep(HEAP_TRIM_DELAY).await;
        // This fails only while the runtime stops.
        let _ = tokio::task::spawn_blocking(trim_heap).await;
    }
}

/// The file of this program. macOS tells the path by which it was started, which can be relative or a link.
pub(crate) fn program() -> io::Result<PathBuf> {
    std::env::current_exe()?.canonicalize()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn detected_memory_and_file_limits_are_plausible() {
        let capacity = capacity();
        assert!(capacity.request_bytes >= 32 << 20);
        assert!(capacity.files >= 100);
        assert!(memory_limit() >= 128 << 20);
    }
}
