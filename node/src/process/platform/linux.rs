//! The way of Linux, which tells most things in `/proc`.

use std::fs;
use std::path::Path;

use rustix::mm::{Advice, madvise};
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

/// The virtual and the resident memory, in bytes.
pub(crate) fn memory_in_use() -> Option<(u64, u64)> {
    let statm = fs::read_to_string("/proc/self/statm").ok()?;
    let pages = statm.split(' ').map_while(|word| word.parse::<u64>().ok());
    let mut bytes = pages.map(|pages| pages * rustix::param::page_size() as u64);
    bytes.next().zip(bytes.next())
}

/// What is mounted, one line each.
pub(crate) fn mounts() -> String {
    fs::read_to_string("/proc/self/mountinfo").unwrap_or_default()
}

/// The memory that this process may use, in bytes: that of the machine, or the lower limit of a control group.
pub(crate) fn memory_limit() -> u64 {
    let info = rustix::system::sysinfo();
    #[expect(clippy::useless_conversion, reason = "32 bits on some machines")]
    let machine = u64::from(info.totalram).saturating_mul(info.mem_unit.into());
    let groups = fs::read_to_string("/proc/self/cgroup").unwrap_or_default();
    groups.lines().filter_map(group_limit).fold(machine, u64::min)
}

/// The smallest limit for one line of `/proc/self/cgroup`, which has the form `id:controllers:/path`. A group's limit
/// also applies to the groups below it.
fn group_limit(line: &str) -> Option<u64> {
    let mut parts = line.splitn(3, ':');
    let (_, controllers, path) = (parts.next()?, parts.next()?, parts.next()?);
    let (root, file) = match controllers {
        "" => ("/sys/fs/cgroup", "memory.max"),
        list if list.split(',').any(|c| c == "memory") => ("/sys/fs/cgroup/memory", "memory.limit_in_bytes"),
        _ => return None,
    };
    // Inside a container the path may be that of the host. Then only the root of the tree exists here.
    let groups = Path::new(path).ancestors();
    let limit = |group: &Path| {
        let place = Path::new(root).join(group.strip_prefix("/").unwrap_or(group)).join(file);
        fs::read_to_string(place).ok()?.trim().parse::<u64>().ok()
    };
    groups.filter_map(limit).min()
}

/// Gives back the memory with the program's code. The start has used much code that a running node seldom needs. The system
/// loads each part again when it is used.
pub(crate) fn unload_code() {
    let maps = fs::read_to_string("/proc/self/maps").unwrap_or_default();
    let program = fs::read_link("/proc/self/exe").unwrap_or_default();
    for (start, len) in maps.lines().filter_map(|line| code_of(line, &program)) {
        let start = std::ptr::with_exposed_provenance_mut(start);
        // SAFETY: the range holds code, which is mapped from a file and never changes. So every part is the same when it is
        // loaded again.
        #[expect(unsafe_code, reason = "the standard library has no call for this")]
        let unloaded = unsafe { madvise(start, len, Advice::LinuxDontNeed) };
        if let Err(error) = unloaded {
            tracing::debug!("cannot release the memory of the startup code: {error}");
        }
    }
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

/// The start and the length of a range, if this line of `/proc/self/maps` is for code of `program`.
fn code_of(line: &str, program: &Path) -> Option<(usize, usize)> {
    let mut words = line.split_ascii_whitespace();
    let (range, access) = (words.next()?, words.next()?);
    let (start, end) = range.split_once('-')?;
    let [start, end] = [start, end].map(|text| usize::from_str_radix(text, 16).ok());
    let is_code = access == "r-xp" && line.ends_with(program.to_str().filter(|path| !path.is_empty())?);
    is_code.then_some((start?, end?.checked_sub(start?)?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_groups_for_memory_limit_it() {
        assert_eq!(group_limit("3:cpu,cpuacct:/x"), None);
    }

    #[test]
    fn only_the_code_of_the_program_is_unloaded() {
        let find = |line: &str| code_of(line, Path::new("/usr/bin/minikafka"));
        assert_eq!(find("1000-3000 r-xp 00474000 fe:00 53 /usr/bin/minikafka"), Some((0x1000, 0x2000)));
        for other in [
            "1000-3000 r--p 00474000 fe:00 53 /usr/bin/minikafka",
            "1000-3000 r-xp 00474000 fe:00 53 /lib/libc.so.6",
            "1000-3000 r-xp 00000000 00:00 0",
            "",
        ] {
            assert_eq!(find(other), None, "{other}");
        }
        assert_eq!(code_of("1000-3000 r-xp 00000000 00:00 0", Path::new("")), None);
    }
}
