//! The Linux backend, which mostly reads `/proc`.

use std::fs;
use std::path::Path;

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

/// Raises the limit of open files as far as the system allows. Returns the limit, if there is one.
pub(crate) fn raise_open_files() -> Option<u64> {
    let maximum = getrlimit(Resource::Nofile).maximum;
    // If the system refuses, the old limit stays.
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
        // Linux tells the number as the size since 6.2. One of the listed files reads the directory.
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

/// The memory that this process may use, in bytes: that of the machine, or the lower limit of a control group.
pub(crate) fn memory_limit() -> u64 {
    let info = rustix::system::sysinfo();
    #[expect(clippy::useless_conversion, reason = "32 bits on some machines")]
    let machine = u64::from(info.totalram).saturating_mul(info.mem_unit.into());
    let groups = fs::read_to_string("/proc/self/cgroup").unwrap_or_default();
    groups.lines().filter_map(|line| group_limit(Path::new("/sys/fs/cgroup"), line)).fold(machine, u64::min)
}

/// The smallest limit for one line of `/proc/self/cgroup`, which has the form `id:controllers:/path`. A group's limit
/// also applies to the groups below it.
fn group_limit(mount: &Path, line: &str) -> Option<u64> {
    let mut parts = line.splitn(3, ':');
    let (_, controllers, path) = (parts.next()?, parts.next()?, parts.next()?);
    let (root, file) = match controllers {
        "" => (mount.to_path_buf(), "memory.max"),
        list if list.split(',').any(|c| c == "memory") => (mount.join("memory"), "memory.limit_in_bytes"),
        _ => return None,
    };
    // Inside a container the path may be that of the host. Then only the root of the tree exists here.
    let groups = Path::new(path).ancestors();
    let limit = |group: &Path| {
        let place = root.join(group.strip_prefix("/").unwrap_or(group)).join(file);
        fs::read_to_string(place).ok()?.trim().parse::<u64>().ok()
    };
    groups.filter_map(limit).min()
}

/// Configures glibc's allocator, except for what its own environment variables set. Returns false with another C library.
#[cfg_attr(not(target_env = "gnu"), expect(unused_variables, reason = "only glibc has arenas"))]
pub(crate) fn tune_heap(arenas: i32) -> bool {
    #[cfg(target_env = "gnu")]
    {
        // Requests and replica fetches are smaller, so their buffers are reused without page faults.
        const LARGE_BYTES: i32 = 16 << 20;
        for (variable, parameter, value) in [
            ("MALLOC_ARENA_MAX", libc::M_ARENA_MAX, arenas),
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

/// Gives the free memory of the allocator back to the system. By itself, glibc does that only at the end of a heap.
pub(crate) fn trim_heap() {
    #[cfg(target_env = "gnu")]
    #[expect(unsafe_code, reason = "the standard library has no call for this")]
    // SAFETY: any thread may make this call at any time, and it touches no memory that is in use.
    unsafe {
        libc::malloc_trim(0);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_smallest_limit_of_a_memory_cgroup_and_its_parents_applies() {
        let mount = tempfile::tempdir().unwrap();
        for (file, limit) in [
            ("memory.max", "max"),
            ("a/memory.max", "100"),
            ("a/b/memory.max", "200"),
            ("memory/memory.limit_in_bytes", "300"),
        ] {
            let path = mount.path().join(file);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, format!("{limit}\n")).unwrap();
        }

        assert_eq!(group_limit(mount.path(), "0::/a/b"), Some(100));
        assert_eq!(group_limit(mount.path(), "0::/"), None);
        assert_eq!(group_limit(mount.path(), "4:memory:/path/on/the/host"), Some(300));
        assert_eq!(group_limit(mount.path(), "3:cpu,cpuacct:/a/b"), None);
    }
}
