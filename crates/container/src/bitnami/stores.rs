//! Finds keystores and truststores at the fixed paths of Bitnami's image.

use std::io;
use std::path::Path;

use crate::variables::Pairs;

/// The directories where people mount the keystores.
const DIRS: [&str; 2] = ["/opt/bitnami/kafka/config/certs", "/bitnami/kafka/config/certs"];

/// Reads a file.
pub(super) type Read<'a> = &'a dyn Fn(&str) -> io::Result<String>;

/// The keys without `ssl.`, as variables write them, with their values.
type Found = Vec<(&'static str, String)>;

/// Whether a keystore is mounted in one of the directories.
pub(crate) fn are_mounted() -> bool {
    let has = |file: &str| DIRS.iter().any(|dir| Path::new(dir).join(file).exists());
    has("kafka.keystore.jks") || has("kafka.keystore.key")
}

/// A keystore for Java is not text, and exists all the same.
fn exists(path: &str, read: Read<'_>) -> bool {
    read(path).map_or_else(|error| error.kind() != io::ErrorKind::NotFound, |_| true)
}

/// The path of a file that is in one of the directories.
pub(super) fn find(file: &str, read: Read<'_>) -> Option<String> {
    DIRS.iter().map(|dir| format!("{dir}/{file}")).find(|path| exists(path, read))
}

/// The file that a variable names, or else one with its name in the directories. A missing file keeps its
/// path, so that only a connection with TLS fails for it.
pub(super) fn locate(path: &str, read: Read<'_>) -> String {
    let by_name = || find(path.rsplit('/').next()?, read);
    if exists(path, read) { path.to_owned() } else { by_name().unwrap_or_else(|| path.to_owned()) }
}

/// Adds the variables for the stores that are mounted. What the user has set directly wins.
///
/// # Errors
///
/// A file is there and cannot be read.
pub(super) fn add(variables: &mut Pairs, read: Read<'_>) -> Result<(), String> {
    let get = |name: &str| variables.get(name).map(|value| value.trim()).filter(|value| !value.is_empty());
    let exists = |path: &String| exists(path, read);
    let find = |file: &str| find(file, read);

    // The other type is used if there is no keystore of the named one.
    let has_own =
        variables.keys().any(|name| name.ends_with("_KEYSTORE_LOCATION") || name.ends_with("_KEYSTORE_KEY"));
    let (may_be_jks, may_be_pem) = match get("KAFKA_TLS_TYPE").map(str::to_uppercase).as_deref() {
        Some("JKS" | "PKCS12") => (true, !has_own),
        Some("PEM") => (!has_own && find("kafka.keystore.key").is_none(), true),
        _ => (true, true),
    };

    let text = |path: &str| read(path).map_err(|error| format!("{path}: {error}"));
    let named = get("KAFKA_TLS_TRUSTSTORE_FILE").map(|path| locate(path, read));
    let password = |key| variables.get("KAFKA_CERTIFICATE_PASSWORD").map(|password| (key, password.clone()));

    let mut found = Found::new();
    let mut trusted = named;
    if let Some(store) = find("kafka.keystore.jks").filter(|_| may_be_jks) {
        let beside = store.replace("kafka.keystore", "kafka.truststore");
        trusted = trusted.or_else(|| find("kafka.truststore.jks")).or(Some(beside));
        found.push(("KEYSTORE_LOCATION", store));
        found.extend(["KEY_PASSWORD", "KEYSTORE_PASSWORD"].into_iter().filter_map(password));
    } else if let (true, Some(key), Some(chain)) =
        (may_be_pem, find("kafka.keystore.key"), find("kafka.keystore.pem"))
    {
        trusted = trusted.or_else(|| find("kafka.truststore.pem"));
        found.extend([("KEYSTORE_TYPE", "PEM".to_owned()), ("KEYSTORE_KEY", text(&key)?)]);
        found.push(("KEYSTORE_CERTIFICATE_CHAIN", text(&chain)?));
        found.extend(password("KEY_PASSWORD"));
    }

    if !found.is_empty() && get("KAFKA_TLS_CLIENT_AUTH").is_none() {
        found.push(("CLIENT_AUTH", "required".to_owned()));
    }

    match trusted.map(|path| (text(&path), path)) {
        Some((Ok(pem), path)) if path.ends_with(".pem") || pem.contains("-----BEGIN") => {
            found.extend([("TRUSTSTORE_TYPE", "PEM".to_owned()), ("TRUSTSTORE_CERTIFICATES", pem)]);
        }
        Some((Err(error), path)) if path.ends_with(".pem") && exists(&path) => return Err(error),
        Some((_, path)) => {
            found.extend([("TRUSTSTORE_LOCATION", path)].into_iter().chain(password("TRUSTSTORE_PASSWORD")))
        }
        None => {}
    }

    // The user's own variables win over what was found.
    for (key, value) in found {
        if !variables.contains_key(&format!("KAFKA_CFG_SSL_{key}")) {
            variables.entry(format!("KAFKA_SSL_{key}")).or_insert(value);
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    const KEY: [&str; 2] = ["certs/kafka.keystore.key", "certs/kafka.keystore.pem"];

    /// The variables if these files are there. Each has its own name as its text.
    fn with(files: &[&str], variables: &[(&str, &str)]) -> Result<Pairs, String> {
        let read = |path: &str| match files.iter().find(|file| path.ends_with(**file)) {
            Some(file) if file.ends_with(".jks") => Err(io::ErrorKind::InvalidData.into()),
            Some(file) => Ok((*file).to_owned()),
            None => Err(io::ErrorKind::NotFound.into()),
        };
        let mut variables =
            variables.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect();
        add(&mut variables, &read).map(|()| variables)
    }

    #[test]
    fn tls_variables_select_the_keystore_and_truststore() {
        let all = [KEY[0], KEY[1], "certs/kafka.keystore.jks", "certs/kafka.truststore.pem", "/own/ca.pem"];
        let jks = with(&all, &[]).unwrap();
        assert!(jks["KAFKA_SSL_TRUSTSTORE_LOCATION"].ends_with("kafka.truststore.jks"));
        assert_eq!(jks["KAFKA_SSL_CLIENT_AUTH"], "required");
        let pem =
            with(&all, &[("KAFKA_TLS_TYPE", "PEM"), ("KAFKA_TLS_TRUSTSTORE_FILE", "/own/ca.pem")]).unwrap();
        assert_eq!(
            (&*pem["KAFKA_SSL_KEYSTORE_KEY"], &*pem["KAFKA_SSL_TRUSTSTORE_CERTIFICATES"]),
            (KEY[0], "/own/ca.pem")
        );
        for kind in ["JKS", "other"] {
            assert_eq!(with(&KEY, &[("KAFKA_TLS_TYPE", kind)]).unwrap()["KAFKA_SSL_KEYSTORE_KEY"], KEY[0]);
        }
        let missing = with(&KEY, &[("KAFKA_TLS_TRUSTSTORE_FILE", "/gone.pem")]).unwrap();
        assert_eq!(missing["KAFKA_SSL_TRUSTSTORE_LOCATION"], "/gone.pem");
    }
}
