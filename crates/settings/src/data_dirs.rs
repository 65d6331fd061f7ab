//! The data directories that a properties file names.
//!
//! `${kafka.home}` in such a path stands for the installation that the file belongs to. So our own files keep
//! their data beside the installation, wherever it is unpacked, and whatever the working directory is.

use std::io;
use std::path::{Path, PathBuf};

use text::latin1;
use text::properties::Pairs;

/// The keys that name directories with data, of a node and of a ZooKeeper server.
const KEYS: [&str; 5] = ["log.dirs", "log.dir", "metadata.log.dir", "dataDir", "dataLogDir"];
const HOME: &str = "${kafka.home}";
/// Where our own files keep each directory that Apache Kafka's files keep in [`KAFKAS_PARENT`].
const OWN_PARENT: &str = "${kafka.home}/data/";
const KAFKAS_PARENT: &str = "/tmp";
/// The log directory of a node whose properties name none.
pub const DEFAULT_LOG_DIR: &str = "${kafka.home}/data/kafka-logs";

/// Replaces each data directory in `pairs`, which are from `file`, with the path to use. Returns a warning for
/// each directory whose data is in another place.
///
/// # Errors
///
/// The installation's path is needed, and cannot be written in a property.
pub fn resolve(pairs: &mut Pairs, file: &Path) -> io::Result<Vec<String>> {
    let mut warnings = Vec::new();
    for key in KEYS {
        let Some(list) = pairs.get_mut(key) else { continue };
        let home = if list.contains(HOME) { home_of(file, key)? } else { String::new() };

        let dirs = list.split(',').map(|dir| {
            let (dir, warning) = locate(dir, &home, Path::new(KAFKAS_PARENT));
            warnings.extend(warning);
            dir
        });
        *list = dirs.collect::<Vec<_>>().join(",");
    }
    Ok(warnings)
}

/// The directory that contains `config/` if the file is in `config/` or `config/kraft/`, and otherwise the
/// file's own directory.
fn home_of(file: &Path, key: &str) -> io::Result<String> {
    let mut home: PathBuf = std::path::absolute(file)?.with_file_name("").canonicalize()?;
    if home == Path::new("/dev") || home.starts_with("/dev/fd") || home.starts_with("/proc") {
        // `/dev/null`, `/dev/stdin` and a shell's `<(…)` belong to no installation.
        home = std::env::current_dir()?;
    }
    if home.ends_with("config/kraft") {
        home.pop();
    }
    if home.ends_with("config") {
        home.pop();
    }

    // A comma would split the path into two directories.
    let usable = home.to_str().filter(|home| !home.contains(','));
    usable.map(str::to_owned).ok_or_else(|| {
        io::Error::other(format!("{} has a comma or is not UTF-8. Set {key} to another path", home.display()))
    })
}

/// The path to use for `dir`. If that directory has no data, but an earlier place for it has, this is the
/// earlier place, with a warning.
fn locate(dir: &str, home: &str, kafkas_parent: &Path) -> (String, Option<String>) {
    let named = dir.replace(HOME, home);
    let (earlier, reason) = match dir.trim().strip_prefix(OWN_PARENT) {
        Some(name) => (kafkas_parent.join(name).display().to_string(), "A reboot can delete it there"),
        // Java reads UTF-8 as ISO 8859-1: for `données` it makes the directory `donnÃ©es`.
        None if !dir.is_ascii() => {
            (latin1(dir.as_bytes()).replace(HOME, home), "It is the same name decoded as ISO 8859-1")
        }
        None => return (named, None),
    };

    if has_data(&named) || !has_data(&earlier) {
        return (named, None);
    }
    let warning = format!(
        "Using {earlier} instead of {named}, because the data is there. {reason}. To silence this warning, stop \
         the server and move the directory"
    );
    (earlier, Some(warning))
}

fn has_data(dir: &str) -> bool {
    ["meta.properties", "version-2"].iter().any(|name| Path::new(dir.trim()).join(name).exists())
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn home_is_above_the_config_directory_or_beside_any_other_file() {
        let temporary = tempfile::tempdir().unwrap();
        let root = temporary.path().canonicalize().unwrap();
        fs::create_dir_all(root.join("config/kraft")).unwrap();

        for file in ["a", "config/a", "config/kraft/a", "config/kraft/../a"] {
            let mut pairs = Pairs::from([("log.dirs".to_owned(), "${kafka.home}/x,y".to_owned())]);
            assert_eq!(resolve(&mut pairs, &root.join(file)).unwrap(), [""; 0]);
            assert_eq!(pairs["log.dirs"], format!("{}/x,y", root.display()), "{file}");
        }
    }

    #[test]
    fn home_of_a_device_or_pipe_is_the_working_directory() {
        for file in ["/dev/null", "/dev/fd/63"] {
            assert_eq!(
                home_of(Path::new(file), "log.dir").unwrap(),
                std::env::current_dir().unwrap().to_str().unwrap()
            );
        }
    }

    #[test]
    fn data_in_kafkas_place_is_used_until_it_is_moved() {
        let [home, tmp] = [(); 2].map(|()| tempfile::tempdir().unwrap());
        let (own, kafkas) = (home.path().join("data/kafka-logs"), tmp.path().join("kafka-logs"));
        let located = || PathBuf::from(locate(DEFAULT_LOG_DIR, home.path().to_str().unwrap(), tmp.path()).0);
        let format = |dir: &Path| {
            fs::create_dir_all(dir).unwrap();
            fs::write(dir.join("meta.properties"), "").unwrap();
        };

        assert_eq!(located(), own);
        format(&kafkas);
        assert_eq!(located(), kafkas);
        format(&own);
        assert_eq!(located(), own);
    }
}
