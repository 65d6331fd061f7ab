//! The process's limits on memory and file descriptors, and the path of its executable.

use std::io;
use std::path::PathBuf;

use broker::Capacity;
use metadata::config::{BrokerConfig, Layers, StaticConfig};
use protocol::memory::Limit;

use crate::process::platform::{memory_limit, raise_open_files, trim_heap};

/// The minimum memory that a node assumes, even if the system does not report its memory.
const MIN_MEMORY_BYTES: usize = 32 << 20;
/// Connections may use six eighths of the file descriptors, and segments one eighth. The rest is for
/// everything else.
const EIGHTHS_FOR_CONNECTIONS: usize = 6;

/// Under a low limit, an eighth is not enough for a node's own sockets and files.
const MIN_OTHER_FILES: usize = 80;

/// The value of `memory.limit.bytes`.
pub(crate) fn configured_memory(properties: &StaticConfig) -> Option<usize> {
    let bytes = BrokerConfig::of(&Layers::of(properties)).memory_limit_bytes?;
    Some(usize::try_from(bytes).unwrap_or(usize::MAX))
}

/// The memory of this process. `configured` is the value of `memory.limit.bytes`.
pub(crate) fn memory(configured: Option<usize>) -> usize {
    let detected = || usize::try_from(memory_limit()).unwrap_or(usize::MAX).max(MIN_MEMORY_BYTES);
    configured.unwrap_or_else(detected)
}

/// Raises the open file limit as far as the system allows, like a JVM. Allots an eighth of that limit to log
/// segments, sets the budget for large memory, and returns the broker's limits on memory and connections.
pub(crate) fn capacity(configured_memory: Option<usize>) -> Capacity {
    let eighth = raise_open_files().and_then(|files| usize::try_from(files).ok()).unwrap_or(usize::MAX) / 8;
    storage::limit_open_files(eighth);

    let memory_bytes = memory(configured_memory);
    protocol::memory::set_limit(Limit { bytes: memory_bytes, in_use: net::memory_in_use, trim: trim_heap });

    let files = (eighth * EIGHTHS_FOR_CONNECTIONS).saturating_sub(MIN_OTHER_FILES.saturating_sub(eighth));
    Capacity { memory_bytes, files: files.max(2 * eighth) }
}

/// Returns the limits for one broker in a `dev` cluster of `brokers` brokers. Their connections share one
/// pool of file descriptors, which is sized to leave an eighth of the process's limit for the control API and
/// its ports. Memory is divided instead of pooled, because a broker that fault injection has frozen would
/// never release its part of a pool.
pub(crate) fn shared_capacity(configured_memory: Option<usize>, brokers: usize) -> Capacity {
    let Capacity { memory_bytes, files } = capacity(configured_memory);
    Capacity {
        memory_bytes: (memory_bytes / brokers).max(MIN_MEMORY_BYTES),
        files: files - files / EIGHTHS_FOR_CONNECTIONS,
    }
}

/// Returns the canonical path of this executable. On macOS, `current_exe` alone returns the path that the
/// program was started by, which may be relative or a symlink.
pub(crate) fn program() -> io::Result<PathBuf> {
    std::env::current_exe()?.canonicalize()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn detected_memory_and_file_limits_are_plausible() {
        let capacity = capacity(None);
        assert!(capacity.memory_bytes >= 32 << 20);
        assert!(capacity.files >= 100);
        assert!(memory_limit() >= 128 << 20);
    }
}
