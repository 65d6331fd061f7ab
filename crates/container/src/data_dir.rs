//! Chooses a container's data directory, and checks that it is writable.
//!
//! Each image variant has its own directory, where users mount their volume. If the user has mounted a
//! volume at another known place instead, that one is used.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use rustix::fs::{Access, access};
use rustix::io::Errno;
use storage::dirs::{DirError, LogDir, MetaProperties};

use super::family::Family;
use super::variables::Pairs;

/// The directory if the user has mounted none. The image declares a volume there.
pub(super) const DEFAULT: &str = "/var/lib/kafka/data";

/// Where people mount a volume, and the directory for the data in it. The first that is mounted counts.
const DIRS: [(&str, &str); 10] = [
    (DEFAULT, DEFAULT),
    // The volume of the image covers `data`.
    ("/var/lib/kafka", "/var/lib/kafka/kafka-logs"),
    ("/bitnami/kafka/data", "/bitnami/kafka/data"),
    ("/bitnami/kafka", "/bitnami/kafka/data"),
    ("/bitnami", "/bitnami/kafka/data"),
    ("/kafka/data", "/kafka/data"),
    ("/kafka", "/kafka/data"),
    ("/tmp/kraft-combined-logs", "/tmp/kraft-combined-logs"),
    ("/tmp/kafka-logs", "/tmp/kafka-logs"),
    ("/opt/kafka/logs", "/opt/kafka/logs"),
];

/// The directory for the data. `mounts` is the content of `/proc/self/mountinfo`. A directory with data wins,
/// so a change of the tag loses none. `left_behind` are those that no node is using ([`left_behind`]).
///
/// # Errors
///
/// Several earlier containers have left data behind.
pub(super) fn choose(
    mounts: &str,
    variables: &Pairs,
    has_data: impl Fn(&str) -> bool,
    left_behind: impl FnOnce() -> Vec<String>,
) -> Result<String, String> {
    let mount_points: Vec<&str> =
        mounts.lines().filter_map(mounted_by_user).filter(|at| *at != "/").collect();
    let of_tag = Family::of_tag(variables).map(|family| family.data_dir(variables));
    let mounted = DIRS.iter().filter(|(mount, _)| mount_points.contains(mount)).map(|(_, dir)| *dir);
    let others = [Family::Wurstmeister, Family::Debezium].map(|family| family.data_dir(variables));

    let known = of_tag.as_deref().into_iter().chain(mounted.clone()).chain(others.iter().map(String::as_str));
    if let Some(used) = known.chain([DEFAULT]).find(|dir| has_data(dir)) {
        return Ok(used.to_owned());
    }
    match &left_behind()[..] {
        [] => {}
        [only] => return Ok(only.clone()),
        several => {
            return Err(format!(
                "Earlier containers have left data in {}. Set KAFKA_LOG_DIRS to the directory of this broker, or \
                 remove the others",
                several.join(", ")
            ));
        }
    }

    let volumes: Vec<&str> = mounts.lines().filter_map(lasting_volume).collect();
    let is_on_volume = |dir: &&str| {
        volumes.iter().any(|at| Path::new(dir).starts_with(at)) && !is_covered(mounts, Path::new(dir))
    };
    let Some(of_tag) = of_tag.as_deref() else {
        return Ok(mounted
            .clone()
            .find(is_on_volume)
            .or(mounted.clone().next())
            .unwrap_or(DEFAULT)
            .to_owned());
    };

    // `/opt/kafka/logs` is where the original image has its log4j files.
    let mut candidates = [of_tag].into_iter().chain(mounted.filter(|dir| *dir != "/opt/kafka/logs"));
    Ok(candidates.find(is_on_volume).unwrap_or(of_tag).to_owned())
}

/// The directories that earlier containers of the broker `id` have left in `volume`. wurstmeister/kafka names
/// them after the host, and every new container has another host name.
pub(super) fn left_behind(volume: &Path, id: Option<i32>) -> Vec<String> {
    let is_own = |dir: &PathBuf| {
        let stored = fs::read(dir.join("meta.properties")).ok().map(|bytes| MetaProperties::parse(&bytes));
        let is_same =
            stored.is_some_and(|stored| id.is_none() || stored.is_ok_and(|stored| stored.node_id == id));
        is_same && !matches!(LogDir::open(dir), Err(DirError::Locked(_)))
    };

    let entries = fs::read_dir(volume).into_iter().flatten().flatten();
    let named = entries.filter(|entry| entry.file_name().to_string_lossy().starts_with("kafka-logs-"));
    let mut dirs: Vec<String> =
        named.map(|entry| entry.path()).filter(is_own).map(|dir| dir.display().to_string()).collect();
    dirs.sort();
    dirs
}

/// The place of a volume that the user has mounted for data, if none of these directories is in any of the
/// user's volumes.
pub(super) fn unused_volume<'a>(mounts: &'a str, dirs: &[PathBuf]) -> Option<&'a str> {
    let mount_points =
        || mounts.lines().filter_map(mounted_by_user).filter(|mount_point| *mount_point != "/");
    let is_on_volume = mount_points().any(|mount_point| dirs.iter().any(|dir| dir.starts_with(mount_point)));
    mount_points().find(|mount_point| !is_on_volume && *mount_point == DEFAULT)
}

/// The mounted files that configure log4j.
pub(super) fn mounted_log_settings(mounts: &str) -> Vec<String> {
    mounts
        .lines()
        .filter_map(mounted_by_user)
        .filter(|mount_point| mount_point.contains("log4j"))
        .map(str::to_owned)
        .collect()
}

/// What is mounted in this container.
pub(super) fn mounts() -> String {
    fs::read_to_string("/proc/self/mountinfo").unwrap_or_default()
}

/// Whether a directory seems to be in the user's volume, but is in that of the image.
pub(super) fn is_covered(mounts: &str, dir: &Path) -> bool {
    let is_declared = |line: &str| mounted_by_user(line).is_none();
    let has_parent =
        mounts.lines().filter_map(mounted_by_user).any(|mount_point| mount_point == "/var/lib/kafka");
    dir.starts_with(DEFAULT) && has_parent && mounts.lines().any(is_declared)
}

/// The place of a mount, unless it is the volume that every image declares.
fn mounted_by_user(line: &str) -> Option<&str> {
    let mount_point = line.split(' ').nth(4)?;
    (mount_point != DEFAULT || !is_anonymous(line)).then_some(mount_point)
}

/// The place of a mount in which the user means to keep data.
fn lasting_volume(line: &str) -> Option<&str> {
    let mut fields = line.split(' ').skip(3);
    let source = fields.next()?;
    let mount_point = fields.next()?;
    let options = fields.next()?;

    // A whole tmpfs ends with the container. A directory in one belongs to the host, as its `/tmp` often does.
    let is_own_tmpfs = source == "/" && line.contains(" - tmpfs ");
    let is_for_scratch = ["/", "/tmp"].contains(&mount_point) || is_own_tmpfs;
    (options.starts_with("rw") && !is_for_scratch && !is_anonymous(line)).then_some(mount_point)
}

/// Whether a mount is a volume without a name. Docker gives it 64 random digits.
fn is_anonymous(line: &str) -> bool {
    let is_random = |name: &str| name.len() == 64 && name.bytes().all(|digit| digit.is_ascii_hexdigit());
    line.split(' ').nth(3).is_some_and(|source| source.split('/').any(is_random))
}

/// Whether a node has used the directory.
pub(super) fn has_data(dir: &str) -> bool {
    Path::new(dir).join("meta.properties").exists()
}

/// Makes the directory. If the container cannot write there, the error says what to do.
pub(super) fn make_writable(dir: &Path) -> Result<(), String> {
    let made = storage::durable::create_dir_all(dir);

    let lock = dir.join(".lock");
    let Some(mut existing) = dir.ancestors().find(|path| path.exists()) else { return Ok(()) };
    match access(existing, Access::WRITE_OK | Access::EXEC_OK) {
        // Another image has written the files, as its own user.
        Ok(()) if access(&lock, Access::WRITE_OK) == Err(Errno::ACCESS) => existing = &lock,
        Ok(()) => return made.map_err(|e| format!("{}: {e}", dir.display())),
        Err(Errno::ROFS) => {
            let dir = dir.display();
            return Err(format!("The directory {dir} is read-only. Mount a volume or a tmpfs there."));
        }
        Err(_) => {}
    }

    // The usual cause is a volume that another image has created, so name its owner.
    let owner = fs::metadata(existing).map(|metadata| metadata.uid()).unwrap_or_default();
    let own = rustix::process::geteuid().as_raw();
    let tag = match owner {
        1001 if dir.starts_with("/bitnami") => " The tag minikafka:bitnami runs as that user.",
        0 if dir.starts_with("/kafka") => " The tag minikafka:wurstmeister runs as that user.",
        _ => "",
    };
    Err(format!(
        "The directory {} is not writable: it belongs to user {owner}, and this container runs as user \
         {own}. Change the volume's owner (chown -R {own}), or run the container as its owner (--user \
         {owner}, in a compose file `user: \"{owner}\"`).{tag}",
        dir.display()
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn data_directory_is_placed_in_the_mounted_volume() {
        let declared =
            format!("29 22 8:1 /volumes/{}/_data {DEFAULT} rw - ext4 /dev/sda1 rw", "a7".repeat(32));
        let with_data = |at: &str, used: &str| {
            let mounts = format!("{declared}\n30 22 8:1 /v {at} rw - ext4 /dev/sda1 rw\n");
            let own = Pairs::from([("HOSTNAME".to_owned(), "k".to_owned())]);
            choose(&mounts, &own, |dir| dir == used, Vec::new).unwrap()
        };
        let mounted = |at: &str| with_data(at, "");
        for used in ["/kafka/kafka-logs-k", "/kafka/data/1", DEFAULT] {
            assert_eq!(with_data("/kafka", used), used);
        }
        assert_eq!(mounted("/etc/hosts"), "/var/lib/kafka/data");
        assert_eq!(mounted("/bitnami"), "/bitnami/kafka/data");
        assert_eq!(mounted("/tmp/kraft-combined-logs"), "/tmp/kraft-combined-logs");
    }

    /// The directory of a container with a volume at `at`, and data in `used`.
    fn dir_of(tag: &str, at: &str, used: &str, left: &[&str]) -> Result<String, String> {
        let mounts = format!("30 22 8:1 /v {at} rw - ext4 /dev/sda1 rw\n");
        let variables = [("MINIKAFKA_IMAGE", tag), ("HOSTNAME", "k"), ("KAFKA_NODE_ID", "1")];
        let variables = variables.map(|(name, value)| (name.to_owned(), value.to_owned()));
        choose(
            &mounts,
            &variables.into(),
            |dir| dir == used,
            || left.iter().map(|dir| dir.to_string()).collect(),
        )
    }

    #[test]
    fn image_variant_has_its_own_data_directory_unless_the_volume_is_elsewhere() {
        for (tag, at, used, expected) in [
            ("apache", "/etc/hosts", "", "/tmp/kafka-logs"),
            ("apache", "/opt/kafka/logs", "", "/tmp/kafka-logs"),
            ("apache", DEFAULT, "", DEFAULT),
            ("apache", DEFAULT, "/tmp/kafka-logs", "/tmp/kafka-logs"),
            ("bitnami", "/bitnami", "", "/bitnami/kafka/data"),
            ("bitnami", DEFAULT, "", DEFAULT),
            ("wurstmeister", "/kafka", "", "/kafka/kafka-logs-k"),
        ] {
            assert_eq!(dir_of(tag, at, used, &[]).unwrap(), expected, "{tag} with a volume at {at}");
        }
    }

    #[test]
    fn scratch_space_and_read_only_mounts_are_no_volumes() {
        let volume = format!("30 22 8:1 /v {DEFAULT} rw - ext4 /dev/sda1 rw");
        let anonymous = format!("31 22 8:1 /volumes/{}/_data /kafka rw - ext4 /dev/sda1 rw", "a7".repeat(32));
        for (tag, mounts, expected) in [
            ("apache", format!("31 22 0:9 / /tmp rw - tmpfs tmpfs rw\n{volume}"), DEFAULT),
            ("apache", format!("31 22 0:9 / {DEFAULT} rw - tmpfs tmpfs rw"), "/tmp/kraft-combined-logs"),
            ("apache", format!("31 22 0:9 /kafka {DEFAULT} rw - tmpfs tmpfs rw"), DEFAULT),
            ("wurstmeister", format!("{anonymous}\n{volume}"), DEFAULT),
            (
                "apache",
                "31 22 8:1 /scripts /kafka ro - ext4 /dev/sda1 rw".to_owned(),
                "/tmp/kraft-combined-logs",
            ),
        ] {
            let variables = Pairs::from([("MINIKAFKA_IMAGE".to_owned(), tag.to_owned())]);
            assert_eq!(choose(&mounts, &variables, |_| false, Vec::new).unwrap(), expected, "{mounts}");
        }
    }

    #[test]
    fn new_container_takes_over_the_directory_of_its_predecessor_if_that_is_unambiguous() {
        let dir = |used, left| dir_of("wurstmeister", "/kafka", used, left);
        assert_eq!(dir("", &["/kafka/kafka-logs-a"]).unwrap(), "/kafka/kafka-logs-a");
        assert_eq!(dir("/kafka/kafka-logs-k", &["/kafka/kafka-logs-a"]).unwrap(), "/kafka/kafka-logs-k");
        assert!(
            dir("", &["/kafka/kafka-logs-a", "/kafka/kafka-logs-b"]).unwrap_err().contains("KAFKA_LOG_DIRS")
        );
    }

    #[test]
    fn directory_of_another_broker_is_not_left_behind() {
        let volume = tempfile::tempdir().unwrap();
        for (name, id) in [("kafka-logs-a", 1), ("kafka-logs-b", 2), ("backup", 1)] {
            let dir = volume.path().join(name);
            fs::create_dir(&dir).unwrap();
            fs::write(dir.join("meta.properties"), format!("version=0\nbroker.id={id}\n")).unwrap();
        }
        let own = volume.path().join("kafka-logs-a").display().to_string();

        assert_eq!(left_behind(volume.path(), Some(1)), [own]);
        assert_eq!(left_behind(volume.path(), None).len(), 2);
    }

    #[test]
    fn volume_is_unused_if_no_log_directory_is_in_it() {
        let mounts = format!("30 22 8:1 /v {DEFAULT} rw - ext4 /dev/sda1 rw\n");
        assert_eq!(unused_volume(&mounts, &["/tmp/kafka-logs".into()]), Some(DEFAULT));
        assert_eq!(unused_volume(&mounts, &[DEFAULT.into()]), None);
    }
}
