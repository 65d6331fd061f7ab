//! Finds the descendants that have left a command's process group. Only Linux can do this.

pub(super) use self::backend::{adopt_orphans, children};

#[cfg(all(target_os = "linux", not(feature = "portable")))]
mod backend {
    use std::fs;

    use rustix::process::{Pid, getpid, set_child_subreaper};

    /// Makes this process the parent of each descendant whose own parent exits.
    pub(crate) fn adopt_orphans() {
        // If a sandbox forbids this, the process group is still ended.
        let _ = set_child_subreaper(Some(getpid()));
    }

    /// The children of this process, including adopted ones.
    pub(crate) fn children() -> Vec<Pid> {
        let own = std::process::id().to_string();
        let child = |entry: fs::DirEntry| {
            let pid = Pid::from_raw(entry.file_name().to_str()?.parse().ok()?)?;
            let stat = fs::read(entry.path().join("stat")).ok()?;
            // The fields are "pid (name) state parent", and the name can contain anything.
            (String::from_utf8_lossy(&stat).rsplit_once(") ")?.1.split(' ').nth(1)? == own).then_some(pid)
        };
        fs::read_dir("/proc").into_iter().flatten().flatten().filter_map(child).collect()
    }
}

#[cfg(any(not(target_os = "linux"), feature = "portable"))]
mod backend {
    pub(crate) fn adopt_orphans() {}

    pub(crate) fn children() -> Vec<rustix::process::Pid> {
        Vec::new()
    }
}
