//! The portable backend, for macOS and other Unix systems.

use std::fs;

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

/// The open file limits to try, in order. On macOS, a process starts with a soft limit of 256 and no hard
/// limit. The soft limit cannot simply be removed: some macOS versions reject an unlimited value, and older
/// ones reject values far above `OPEN_MAX`, which is 10,240.
const OPEN_FILES: [u64; 2] = [1 << 20, 10_240];

/// Raises the limit of open files as far as the system allows. Returns the limit, if there is one.
pub(crate) fn raise_open_files() -> Option<u64> {
    let Rlimit { current, maximum } = getrlimit(Resource::Nofile);
    for limit in OPEN_FILES.map(|limit| limit.min(maximum.unwrap_or(u64::MAX))) {
        let has_enough = current.is_none_or(|current| current >= limit);
        if has_enough || setrlimit(Resource::Nofile, Rlimit { current: Some(limit), maximum }).is_ok() {
            break;
        }
    }
    open_files_limit()
}

/// Returns the open file limit. Unlike `getrlimit` on macOS, this call never reports more than
/// `kern.maxfilesperproc`.
#[expect(unsafe_code, reason = "neither the standard library nor rustix has this call")]
pub(crate) fn open_files_limit() -> Option<u64> {
    // SAFETY: the call has no arguments, and changes nothing.
    u64::try_from(unsafe { libc::getdtablesize() }).ok()
}

/// Only Linux reports the bytes that a process has read from disks and written to them.
pub(crate) fn disk_bytes() -> Option<(u64, u64)> {
    None
}

/// The number of open files.
pub(crate) fn open_files() -> Option<usize> {
    // Exclude the descriptor that is reading the directory.
    Some(fs::read_dir("/dev/fd").ok()?.count().saturating_sub(1))
}

/// No portable call counts the threads.
pub(crate) fn threads() -> Option<usize> {
    None
}

/// No portable call reports the virtual and resident memory.
pub(crate) fn memory_in_use() -> Option<(u64, u64)> {
    None
}

/// The machine's memory in bytes, or 0 if it is unknown.
#[expect(unsafe_code, reason = "neither the standard library nor rustix has this call")]
pub(crate) fn memory_limit() -> u64 {
    // SAFETY: the call takes a number, and changes nothing.
    let pages = unsafe { libc::sysconf(libc::_SC_PHYS_PAGES) };
    u64::try_from(pages).unwrap_or(0).saturating_mul(rustix::param::page_size() as u64)
}

/// Returns false, because the allocator keeps its own settings.
pub(crate) fn tune_heap() -> bool {
    false
}

/// Does nothing, because the allocator decides when free memory goes back to the system.
pub(crate) fn trim_heap() {}
