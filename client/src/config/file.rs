//! Reads a client's properties from a file.

use std::path::Path;

use text::properties::Pairs;

use super::{Acks, ClientBuilder, Config, ConfigError, librdkafka_keys};

impl ClientBuilder {
    /// Sets all properties of a file, as [`ClientBuilder::set`] does. The file has Java's properties format,
    /// in which a backslash must be doubled. For a file that has other programs' properties too, use
    /// [`Config::set_all`].
    ///
    /// ```no_run
    /// let client = minikafka_client::Client::builder().properties_file("client.properties")?.build()?;
    /// # Ok::<(), minikafka_client::Error>(())
    /// ```
    ///
    /// # Errors
    ///
    /// The file cannot be read, a property is unknown, a value is invalid, or two properties contradict each other.
    pub fn properties_file(self, path: impl AsRef<Path>) -> Result<Self, ConfigError> {
        let path = path.as_ref();
        let unreadable = |reason| ConfigError::File { path: path.to_owned(), reason };
        let file = text::read_bytes(path).map_err(|e| unreadable(e.to_string()))?;
        let (pairs, warnings) = text::properties::parse(&file).map_err(|e| unreadable(e.to_string()))?;

        // Such a value's lines are read as keys, and the error for an unknown key would print a part of it.
        if pairs.iter().any(|(key, _)| key.starts_with("-----END")) {
            return Err(unreadable(
                "each line of a PEM value but the last must end with a backslash".to_owned(),
            ));
        }

        warnings.iter().for_each(|warning| tracing::warn!("{}", warning.in_file(path.display())));
        check_aliases(&pairs)?;
        let builder = pairs.iter().try_fold(self, |builder, (key, value)| match builder.set(key, value) {
            // A password on a line of its own is read as a key. Base64 ends with equal signs.
            Err(ConfigError::UnknownKey(_)) if value.trim_matches(['=', ' ']).is_empty() => Err(unreadable(
                "a line has no known property and no value. It is not shown, because it may be a password"
                    .to_owned(),
            )),
            result => result,
        })?;

        // Otherwise these `acks` would turn idempotence off silently, although the file asks for it.
        let Config { enable_idempotence, acks, .. } = builder.config;
        if pairs.contains_key("enable.idempotence") && enable_idempotence && acks != Acks::All {
            let reason = "requires acks=all".to_owned();
            return Err(ConfigError::Value { key: "enable.idempotence", value: "true".to_owned(), reason });
        }
        Ok(builder)
    }
}

/// Rejects a property that has different values under its two names. The pairs are not in the file's order, so
/// the later line could not win.
fn check_aliases(pairs: &Pairs) -> Result<(), ConfigError> {
    for (key, value) in pairs {
        if let Some((key, java)) = librdkafka_keys::java_name(key)
            && pairs.get(java).is_some_and(|other| other.trim() != value.trim())
        {
            let reason = format!("{java} is the same property, and has another value");
            return Err(ConfigError::value(key, value, reason));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    fn read(text: &str) -> Result<Config, String> {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(file.path(), text).unwrap();
        let builder = ClientBuilder::default().properties_file(file.path());
        builder.map(|builder| builder.config).map_err(|error| error.to_string())
    }

    #[test]
    fn file_can_mix_the_names_and_values_of_both_clients() {
        let config =
            read("\u{feff}linger.ms=0.5\r\ndelivery.timeout.ms=0 \r\nbatch.num.messages=10\r\n").unwrap();

        assert_eq!(config.linger, Duration::from_millis(1));
        assert_eq!(config.delivery_timeout.as_millis(), i32::MAX as u128);
    }

    #[test]
    fn properties_that_contradict_each_other_are_an_error() {
        let error = read("request.required.acks=0\nacks=all").unwrap_err();
        assert_eq!(error, "request.required.acks=0: acks is the same property, and has another value");

        let error = read("enable.idempotence=true\nacks=1").unwrap_err();
        assert_eq!(error, "enable.idempotence=true: requires acks=all");
    }

    #[test]
    fn error_for_a_misplaced_password_does_not_show_it() {
        for text in ["linger.ms=5 ssl.key.password=swordfish", "sasl.password=\nswordfish"] {
            let error = read(text).unwrap_err();
            assert!(!error.contains("swordfish"), "{error}");
        }
    }

    #[test]
    fn error_for_an_unescaped_pem_value_shows_no_part_of_it() {
        let error = read("ssl.key.pem=-----BEGIN PRIVATE KEY-----\n+swordfish\n-----END PRIVATE KEY-----")
            .unwrap_err();

        assert!(error.contains("backslash") && !error.contains("swordfish"), "{error}");
    }
}
