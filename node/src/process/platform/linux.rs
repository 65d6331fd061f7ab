//! The Linux backend, which mostly reads `/proc`.

mod cgroup;

use std::fs;

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

/// Raises the limit of open files as far as the system allows. Returns the limit, if there is one.
pub(crate) fn raise_open_files() -> Option<u64> {
    let maximum = getrlimit(Resource::Nofile).maximum;
    // If the call fails, the old limit stays in effect.
    let _ = setrlimit(Resource::Nofile, Rlimit { current: maximum, maximum });
    open_files_limit()
}

/// The limit of open files, if there is one.
pub(crate) fn open_files_limit() -> Option<u64> {
    getrlimit(Resource::Nofile).current
}

/// The number of open files.
pub(crate) fn open_files() -> Option<usize> {
    match fs::metadata("/proc/self/fd").ok()?.len() {
        // Since Linux 6.2, the directory's size is the count. On older kernels, count the entries, excluding
        // the descriptor that is reading the directory.
        0 => Some(fs::read_dir("/proc/self/fd").ok()?.count().saturating_sub(1)),
        count => usize::try_from(count).ok(),
    }
}

/// The number of threads.
pub(crate) fn threads() -> Option<usize> {
    Some(fs::read_dir("/proc/self/task").ok()?.count())
}

/// The bytes that this process has read from disks and written to them.
pub(crate) fn disk_bytes() -> Option<(u64, u64)> {
    let io = fs::read_to_string("/proc/self/io").ok()?;
    let value = |name: &str| io.lines().find_map(|line| line.strip_prefix(name)?.trim().parse().ok());
    value("read_bytes:").zip(value("write_bytes:"))
}

/// The virtual and the resident memory, in bytes.
pub(crate) fn memory_in_use() -> Option<(u64, u64)> {
    let statm = fs::read_to_string("/proc/self/statm").ok()?;
    let pages = statm.split(' ').map_while(|word| word.parse::<u64>().ok());
    let mut bytes = pages.map(|pages| pages * rustix::param::page_size() as u64);
    bytes.next().zip(bytes.next())
}

/// The memory that this process may use, in bytes: the machine's memory, or the control group's limit if that
/// is lower.
pub(crate) fn memory_limit() -> u64 {
    let info = rustix::system::sysinfo();
    #[expect(clippy::useless_conversion, reason = "32 bits on some machines")]
    let machine = u64::from(info.totalram).saturating_mul(info.mem_unit.into());

    let [groups, mounts] =
        ["/proc/self/cgroup", "/proc/self/mountinfo"].map(|file| fs::read(file).unwrap_or_default());
    let limit = cgroup::memory_limit(&String::from_utf8_lossy(&groups), &String::from_utf8_lossy(&mounts));
    limit.map_or(machine, |limit| limit.min(machine))
}

/// Configures glibc's allocator, except for parameters that are set in its environment variables. Returns
/// false with another C library.
pub(crate) fn tune_heap() -> bool {
    #[cfg(target_env = "gnu")]
    {
        // glibc returns blocks above this size to the system when they are freed. Requests and replica
        // fetches stay below it, so their buffers are reused without page faults.
        const LARGE_BYTES: i32 = 16 << 20;
        for (variable, parameter, value) in [
            ("MALLOC_ARENA_MAX", libc::M_ARENA_MAX, 1),
            ("MALLOC_MMAP_THRESHOLD_", libc::M_MMAP_THRESHOLD, LARGE_BYTES),
            ("MALLOC_TRIM_THRESHOLD_", libc::M_TRIM_THRESHOLD, LARGE_BYTES),
        ] {
            if std::env::var_os(variable).is_none() {
                #[expect(unsafe_code, reason = "the standard library has no call for this")]
                // SAFETY: the call takes two numbers, and affects only later allocations.
                unsafe {
                    libc::mallopt(parameter, value);
                }
            }
        }
    }
    cfg!(target_env = "gnu")
}

/// Returns the allocator's free memory to the system. On its own, glibc releases only the memory at the top
/// of a heap.
pub(crate) fn trim_heap() {
    #[cfg(target_env = "gnu")]
    #[expect(unsafe_code, reason = "the standard library has no call for this")]
    // SAFETY: any thread may make this call at any time, and it touches no memory that is in use.
    unsafe {
        libc::malloc_trim(0);
    }
}
