//! The properties files of a container: those that the image writes, and those that the user mounts or edits.
//!
//! A file of the image begins with [`MARK`]. Beside it, a hidden file has the keys that the image has set.
//! The rest are the user's edits. So an edit survives each start, and a value from an earlier start does not.

use std::io::Write;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::{fs, io};

use storage::durable;
use text::properties;

use super::ContainerError;
use super::variables::Pairs;

/// The first line of a properties file that the image has written. Any other is the user's.
const MARK: &str =
    "# Written at every start from the environment. Set variables, or mount your own file here.\n";
/// The same for a JAAS file.
const JAAS_MARK: &str =
    "// Written at every start from the environment. Set variables, or mount your own file here.\n";

/// Where the known images look for the user's properties file. Variables are added to it.
const FILES: [&str; 6] = [
    "/mnt/shared/config/server.properties",
    "/bitnami/kafka/config/server.properties",
    "/opt/bitnami/kafka/config/server.properties",
    "/opt/kafka/config/server.properties",
    "/etc/kafka/server.properties",
    WRITTEN,
];
/// The file that the start scripts write if the family has no other. Edits in it last for one start.
const WRITTEN: &str = "/etc/kafka/kafka.properties";
/// The directory of the files for clients in Bitnami's image.
const CLIENT_CONFIG_DIR: &str = "/opt/bitnami/kafka/config";

/// Reads a properties file.
pub fn read(file: &Path) -> Result<Pairs, ContainerError> {
    settings::properties::read_file(file).map_err(|e| ContainerError::file(file, &e))
}

/// Whether the image has written this properties file.
pub fn is_of_image(file: &Path) -> bool {
    fs::read(file).is_ok_and(|text| text.starts_with(MARK.as_bytes()))
}

/// Whether the user has put a JAAS file here. One that cannot be read counts, so that the start says why.
pub(super) fn is_jaas_of_user(path: &str) -> bool {
    fs::read(path).map_or_else(
        |e| !matches!(e.kind(), io::ErrorKind::NotFound | io::ErrorKind::IsADirectory),
        |text| !text.starts_with(JAAS_MARK.as_bytes()),
    )
}

/// The properties file that the user has put into the container, if there is one.
pub(super) fn of_user() -> Result<Option<PathBuf>, ContainerError> {
    for path in FILES.map(PathBuf::from) {
        match fs::read(&path) {
            Ok(text) if text.starts_with(MARK.as_bytes()) => {}
            Ok(_) => return Ok(Some(path)),
            Err(e) if e.kind() == io::ErrorKind::NotFound => {}
            Err(e) => {
                let remedy = "Mount a file that exists on the host and is readable by the container's user";
                return Err(ContainerError::file(&path, &format!("{e}. {remedy}")));
            }
        }
    }
    Ok(None)
}

/// The hidden file with the keys that the image has set in `file`.
fn record_of(file: &Path) -> PathBuf {
    file.with_file_name(format!(".{}.written", file.file_name().unwrap_or_default().to_string_lossy()))
}

/// What the user has changed in the properties files of the image, or in copies of them, which are compared
/// with `packaged`.
pub(super) fn edits(packaged: &Pairs) -> Result<Pairs, ContainerError> {
    let mut edits = Pairs::new();
    for path in FILES.into_iter().rev().filter(|path| *path != WRITTEN).map(Path::new) {
        edits.extend(edits_in(path, packaged)?);
    }
    Ok(edits)
}

fn edits_in(file: &Path, packaged: &Pairs) -> Result<Pairs, ContainerError> {
    if !is_of_image(file) {
        return Ok(Pairs::new());
    }
    let written = read(&record_of(file)).unwrap_or_else(|_| packaged.clone());
    Ok(read(file)?.into_iter().filter(|(key, value)| written.get(key) != Some(value)).collect())
}

/// A power loss must not leave the file empty: without its mark, the next start would take it for the user's.
/// An existing file is overwritten in place if possible, because it may be a link or a mount point.
fn write_synced(path: &Path, text: &str) -> io::Result<()> {
    // The image's own files have no secrets, and must be readable for any user that runs it.
    let has_secrets = ["password", "secret", "LoginModule", "PRIVATE"].iter().any(|word| text.contains(word));
    let mode = fs::Permissions::from_mode(if has_secrets { 0o660 } else { 0o664 });

    // Only its owner can change a file's mode.
    let is_new = fs::symlink_metadata(path).is_err();
    let stays_open = has_secrets && !path.is_symlink() && fs::set_permissions(path, mode.clone()).is_err();
    if is_new || stays_open {
        match durable::replace(path, text.as_bytes()) {
            Ok(()) => return fs::set_permissions(path, mode),
            Err(error) if is_new => return Err(error.source),
            Err(_) => {}
        }
    }

    let mut file = fs::File::options().write(true).create(true).truncate(false).open(path)?;
    file.write_all(text.as_bytes())?;
    file.set_len(text.len() as u64)?;
    file.sync_data()
}

/// Writes the properties of the node. `edits` are those among them that came from the user's edits.
pub(super) fn write(file: &Path, all: &Pairs, edits: &Pairs) -> Result<(), ContainerError> {
    let save =
        |path: &Path, text: String| write_synced(path, &text).map_err(|e| ContainerError::file(path, &e));
    if file != Path::new(WRITTEN) {
        let mut own = all.clone();
        own.retain(|key, value| edits.get(key) != Some(value));
        save(&record_of(file), properties::write(&own))?;
    }
    save(file, MARK.to_owned() + &properties::write(all))
}

/// Writes the files with which tools log in inside Bitnami's image. Files of the user stay.
pub(super) fn write_for_clients(keys: &Pairs) {
    let mut files = Vec::new();
    for name in ["producer.properties", "consumer.properties"] {
        let path = Path::new(CLIENT_CONFIG_DIR).join(name);
        if let Some(mut all) = read(&path).ok().filter(|_| is_of_image(&path)) {
            all.extend(keys.clone());
            files.push((path, MARK.to_owned() + &properties::write(&all)));
        }
    }
    let jaas = format!("{CLIENT_CONFIG_DIR}/kafka_jaas.conf");
    if let Some(login) = keys.get("sasl.jaas.config").filter(|_| !is_jaas_of_user(&jaas)) {
        files.push((jaas.into(), format!("{JAAS_MARK}KafkaClient {{\n  {login}\n}};\n")));
    }
    for (path, text) in files {
        if let Err(e) = write_synced(&path, &text) {
            tracing::warn!(target: "minikafka", "Cannot write client credentials for the tools to {}: {e}", path.display());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn restart_keeps_manual_edits_and_replaces_generated_values() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("server.properties");
        let pair = |key: &str, value: &str| (key.to_owned(), value.to_owned());
        write(&file, &Pairs::from([pair("password", "old")]), &Pairs::new()).unwrap();
        fs::write(&file, fs::read_to_string(&file).unwrap() + "num.partitions=3\n").unwrap();
        for _ in 0..2 {
            let edits = edits_in(&file, &Pairs::new()).unwrap();
            assert_eq!(edits, Pairs::from([pair("num.partitions", "3")]));
            write(&file, &Pairs::from([pair("password", "new"), pair("num.partitions", "3")]), &edits)
                .unwrap();
        }
    }
}
