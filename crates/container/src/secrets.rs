//! Mounted keystores and passwords. As in apache/kafka and confluentinc/cp-kafka, variables name files in one
//! directory. A variable that ends in `CREDENTIALS` names a password file.

use std::io;

use super::variables::Pairs;

/// The directory of the files.
pub(super) const DIR: &str = "/etc/kafka/secrets";

/// The variables that name a keystore, and the variable for its path.
const STORES: [(&str, &str); 2] = [
    ("KAFKA_SSL_KEYSTORE_FILENAME", "KAFKA_SSL_KEYSTORE_LOCATION"),
    ("KAFKA_SSL_TRUSTSTORE_FILENAME", "KAFKA_SSL_TRUSTSTORE_LOCATION"),
];

/// The variables that name a file with a password, and the variable for the password.
const CREDENTIALS: [(&str, &str); 3] = [
    ("KAFKA_SSL_KEYSTORE_CREDENTIALS", "KAFKA_SSL_KEYSTORE_PASSWORD"),
    ("KAFKA_SSL_KEY_CREDENTIALS", "KAFKA_SSL_KEY_PASSWORD"),
    ("KAFKA_SSL_TRUSTSTORE_CREDENTIALS", "KAFKA_SSL_TRUSTSTORE_PASSWORD"),
];

/// Replaces these variables by those that they stand for. What the user has set directly wins.
///
/// # Errors
///
/// A file with a password cannot be read. The text names the variable and the file.
pub(super) fn mounted(
    mut variables: Pairs,
    read: impl Fn(&str) -> io::Result<String>,
) -> Result<Pairs, String> {
    let mut set = |name: &str, target: &str, value: &dyn Fn(&str) -> Result<String, String>| match variables
        .remove(name)
        .filter(|file| !file.trim().is_empty())
    {
        Some(file) if !variables.contains_key(target) => {
            variables.insert(target.to_owned(), value(&format!("{DIR}/{}", file.trim()))?);
            Ok(())
        }
        _ => Ok::<(), String>(()),
    };
    for (name, target) in STORES {
        set(name, target, &|path| Ok(path.to_owned()))?;
    }
    for (name, target) in CREDENTIALS {
        let password = |path: &str| read(path).map_err(|error| format!("{name}: {path}: {error}"));
        set(name, target, &|path| Ok(password(path)?.trim_end_matches(['\r', '\n']).to_owned()))?;
    }
    Ok(variables)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn pairs(all: &[(&str, &str)]) -> Pairs {
        all.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect()
    }

    #[test]
    fn secret_file_variables_are_translated_to_keystore_locations_and_passwords() {
        let read = |path: &str| match path {
            "/etc/kafka/secrets/creds" => Ok("pw\n".to_owned()),
            _ => Err(io::ErrorKind::NotFound.into()),
        };
        let variables = pairs(&[
            ("KAFKA_SSL_KEYSTORE_FILENAME", "server.jks"),
            ("KAFKA_SSL_KEYSTORE_CREDENTIALS", "creds"),
            ("KAFKA_SSL_KEY_CREDENTIALS", "creds"),
            ("KAFKA_SSL_KEY_PASSWORD", "own"),
        ]);
        let expected = pairs(&[
            ("KAFKA_SSL_KEYSTORE_LOCATION", "/etc/kafka/secrets/server.jks"),
            ("KAFKA_SSL_KEYSTORE_PASSWORD", "pw"),
            ("KAFKA_SSL_KEY_PASSWORD", "own"),
        ]);
        assert_eq!(mounted(variables, read), Ok(expected));
        let missing = mounted(pairs(&[("KAFKA_SSL_TRUSTSTORE_CREDENTIALS", "no")]), read).unwrap_err();
        assert!(missing.starts_with("KAFKA_SSL_TRUSTSTORE_CREDENTIALS: /etc/kafka/secrets/no"), "{missing}");
    }
}
