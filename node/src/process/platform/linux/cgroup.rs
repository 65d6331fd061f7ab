//! Finds the memory limit of this process's control group, in cgroup v1 and v2.
//!
//! Source: the kernel's documentation of both versions, and proc(5).

use std::fs;
use std::path::{Path, PathBuf};

/// The usual mount points, which are tried if `/proc` lists none.
const V1_MOUNT: &str = "/sys/fs/cgroup/memory";
const V2_MOUNT: &str = "/sys/fs/cgroup";

/// A mounted hierarchy. Inside a container, it usually shows only the container's own group and those below
/// it.
struct Mount {
    /// The group that is mounted.
    root: PathBuf,
    point: PathBuf,
}

/// The smallest limit that applies. The arguments are the texts of `/proc/self/cgroup` and
/// `/proc/self/mountinfo`.
pub(super) fn memory_limit(groups: &str, mounts: &str) -> Option<u64> {
    groups.lines().filter_map(|line| group_limit(line, mounts)).min()
}

/// The limit for a line of the form `id:controllers:/path`. Only the line of cgroup v2 has no controllers.
fn group_limit(line: &str, mounts: &str) -> Option<u64> {
    let (controllers, group) = line.split_once(':')?.1.split_once(':')?;
    let is_v1 = !controllers.is_empty();
    if is_v1 && !has_memory(controllers) {
        return None;
    }

    let mut found: Vec<Mount> = mounts.lines().filter_map(|line| mount(line, is_v1)).collect();
    if found.is_empty() {
        found.push(Mount { root: "/".into(), point: if is_v1 { V1_MOUNT } else { V2_MOUNT }.into() });
    }

    // Use only the mounts that contain this process's group. If none does, the process is in a container that
    // sees only its own group, so read the limit at the root of the first mount.
    let group = Path::new(group);
    let mut own: Vec<_> =
        found.iter().filter_map(|mount| Some((mount, group.strip_prefix(&mount.root).ok()?))).collect();
    if own.is_empty() {
        own.push((&found[0], Path::new("")));
    }

    // A group's limit also applies to its descendants, so read all ancestors. Read every mount, because a
    // later mount can hide an earlier one.
    let directories =
        own.iter().flat_map(|(mount, below)| below.ancestors().map(|group| mount.point.join(group)));
    directories.filter_map(|directory| limit_in(&directory, is_v1)).min()
}

/// Parses a line of `mountinfo`, if it mounts the hierarchy that has the memory controller.
fn mount(line: &str, is_v1: bool) -> Option<Mount> {
    let (mount_fields, file_system) = line.split_once(" - ")?;
    let is_memory_hierarchy = match file_system.split(' ').collect::<Vec<_>>()[..] {
        ["cgroup", _, options] => is_v1 && has_memory(options),
        ["cgroup2", ..] => !is_v1,
        _ => false,
    };

    // The kernel escapes spaces and backslashes in paths. Backslashes occur in the names of systemd's groups.
    let mut paths =
        mount_fields.split(' ').skip(3).map(|path| path.replace("\\040", " ").replace("\\134", "\\").into());
    is_memory_hierarchy.then_some(Mount { root: paths.next()?, point: paths.next()? })
}

fn has_memory(list: &str) -> bool {
    list.split(',').any(|name| name == "memory")
}

/// The smallest limit in the directory of one group.
fn limit_in(dir: &Path, is_v1: bool) -> Option<u64> {
    let read = |file: &str| fs::read_to_string(dir.join(file)).ok();
    let limits = if is_v1 {
        // `memory.stat` also reflects the limits of parent groups that a container cannot see, such as the
        // limit of the enclosing task on Amazon ECS.
        let inherited = read("memory.stat").and_then(|stat| {
            stat.lines().find_map(|line| line.strip_prefix("hierarchical_memory_limit ")).map(str::to_owned)
        });
        [read("memory.limit_in_bytes"), inherited]
    } else {
        // Above `memory.high`, the kernel throttles a process so heavily that the value is effectively a
        // limit.
        [read("memory.max"), read("memory.high")]
    };
    limits.into_iter().filter_map(|limit| limit?.trim().parse().ok()).min()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The limit of a process in `group`, if the group `root` is mounted with these files.
    fn limit(group: &str, root: &str, files: &[(&str, &str)]) -> Option<u64> {
        let temp = tempfile::tempdir().unwrap();
        let point = temp.path().join("odd place");
        for (file, text) in files {
            fs::create_dir_all(point.join(file).parent().unwrap()).unwrap();
            fs::write(point.join(file), format!("{text}\n")).unwrap();
        }

        let point = point.display().to_string().replace(' ', "\\040");
        let mounts = format!(
            "30 25 0:26 / /nowhere rw shared:4 - cgroup cgroup rw,cpu\n\
             31 25 0:27 {root} {point} rw - cgroup cgroup rw,memory\n\
             32 25 0:28 {root} {point} rw shared:5 - cgroup2 cgroup2 rw"
        );
        memory_limit(group, &mounts)
    }

    #[test]
    fn smallest_limit_of_a_group_and_its_parents_applies() {
        let files = [("memory.max", "max"), ("a/memory.max", "100"), ("a/b/memory.max", "200")];
        assert_eq!(limit("0::/a/b", "/", &files), Some(100));
        assert_eq!(limit("0::/", "/", &files), None);
        assert_eq!(limit("3:cpu,cpuacct:/a/b", "/", &files), None);
    }

    #[test]
    fn memory_high_counts_as_a_limit() {
        assert_eq!(limit("0::/", "/", &[("memory.max", "200"), ("memory.high", "150")]), Some(150));
    }

    #[test]
    fn limit_of_a_hidden_parent_is_read_from_the_statistics() {
        let files =
            [("memory.limit_in_bytes", "900"), ("memory.stat", "rss 5\nhierarchical_memory_limit 256")];
        assert_eq!(limit("4:memory:/ecs/task/app", "/ecs/task/app", &files), Some(256));
        assert_eq!(limit("4:memory:/path/on/the/host", "/", &files), Some(256));
    }

    #[test]
    fn group_is_found_below_the_mounted_one() {
        let files = [("memory.limit_in_bytes", "900"), ("job/memory.limit_in_bytes", "300")];
        assert_eq!(limit("4:memory:/docker/abc/job", "/docker/abc", &files), Some(300));
    }
}
