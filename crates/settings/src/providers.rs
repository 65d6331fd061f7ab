//! `config.providers`: resolves placeholders from other files or the environment, such as mounted secrets
//! (KIP-297, KIP-421).
//!
//! ```text
//!   config.providers=file
//!   config.providers.file.class=org.apache.kafka.common.config.provider.FileConfigProvider
//!   ssl.key.password=${file:/run/secrets/kafka.properties:key}
//! ```
//!
//! Kafka keeps an unresolved placeholder as the value. Here startup fails, because it could become a
//! guessable password.

use std::collections::BTreeMap;
use std::path::Path;

use crate::properties::{read_file, text_of};

const KEY: &str = "config.providers";
const PACKAGE: &str = "org.apache.kafka.common.config.provider.";

/// A placeholder that cannot be resolved. The message never contains a value.
#[derive(Debug, thiserror::Error)]
#[error("{key}: {reason}")]
pub struct PlaceholderError {
    key: String,
    reason: String,
}

/// Kafka's built-in providers.
#[derive(Clone, Copy)]
enum Provider {
    /// `${name:PATH:KEY}`: a key in a properties file.
    File,
    /// `${name:PATH:FILE}`: the content of a file in a directory.
    Directory,
    /// `${name:VARIABLE}`.
    Environment,
}

impl Provider {
    fn of_class(class: &str) -> Option<Self> {
        match class.trim().strip_prefix(PACKAGE)? {
            "FileConfigProvider" => Some(Self::File),
            "DirectoryConfigProvider" => Some(Self::Directory),
            "EnvVarConfigProvider" => Some(Self::Environment),
            _ => None,
        }
    }

    /// `reference` is what follows the name of the provider. No error shows a value.
    fn get(self, reference: &str) -> Result<String, String> {
        let (path, key) = reference.split_once(':').unwrap_or(("", reference));
        match self {
            Self::File => read_file(Path::new(path))
                .map_err(|e| e.to_string())?
                .remove(key)
                .ok_or_else(|| "the file has no such property".to_owned()),
            Self::Directory => {
                text_of(&Path::new(path).join(key).to_string_lossy()).map_err(|e| e.to_string())
            }
            Self::Environment => {
                std::env::var(key).map_err(|_| "the environment variable is not set".to_owned())
            }
        }
    }
}

/// Replaces the placeholders in all values, and removes the keys that name the providers.
///
/// # Errors
///
/// A placeholder has no value, or its provider is none of Kafka's.
pub fn resolve(properties: &mut BTreeMap<String, String>) -> Result<(), PlaceholderError> {
    let names = properties.remove(KEY).unwrap_or_default();
    let provider =
        |name| properties.get(&format!("{KEY}.{name}.class")).and_then(|class| Provider::of_class(class));
    let providers: BTreeMap<&str, Option<Provider>> = names
        .split(',')
        .map(str::trim)
        .filter(|name| !name.is_empty())
        .map(|name| (name, provider(name)))
        .collect();
    // The parameters of the providers have no effect. Their keys stay, so that the log says so.
    providers.keys().for_each(|name| drop(properties.remove(&format!("{KEY}.{name}.class"))));
    for (key, value) in properties {
        if is_secret(key) && has_unresolved(value, &providers) {
            let reason = format!(
                "no provider in {KEY} resolves the ${{…}} in this secret. Add the provider, or write the \
                 secret itself. A secret that really contains ${{…}} must come from a provider"
            );
            return Err(PlaceholderError { key: key.clone(), reason });
        }
        if names_another(value, &providers) {
            tracing::warn!(
                target: "minikafka::config::providers",
                "{key} has a placeholder whose provider is not in {KEY}. The placeholder is used literally"
            );
        }
        *value =
            resolved(value, &providers).map_err(|reason| PlaceholderError { key: key.clone(), reason })?;
    }
    Ok(())
}

/// Replaces the placeholders in a secret, where the providers have the names `env`, `file` and `directory`.
///
/// # Errors
///
/// A placeholder has no value, or names another provider. The message does not show the secret.
pub fn resolve_built_in(secret: &str) -> Result<String, String> {
    let providers =
        [("env", Provider::Environment), ("file", Provider::File), ("directory", Provider::Directory)];
    let providers = BTreeMap::from(providers.map(|(name, provider)| (name, Some(provider))));
    if has_unresolved(secret, &providers) {
        return Err(
            "a placeholder must be ${env:NAME}, ${file:PATH:KEY} or ${directory:PATH:FILE}".to_owned()
        );
    }
    resolved(secret, &providers)
}

fn has_unresolved(value: &str, providers: &BTreeMap<&str, Option<Provider>>) -> bool {
    placeholders(value)
        .any(|inside| inside.split_once(':').is_none_or(|(name, _)| !providers.contains_key(name)))
}

/// Whether the value of this property is or contains a password.
fn is_secret(key: &str) -> bool {
    ["password", "secret", "secret.key", "master.key", "jaas.config", "user.info"]
        .iter()
        .any(|end| key.ends_with(end))
}

/// The texts between `${` and `}`.
pub fn placeholders(value: &str) -> impl Iterator<Item = &str> {
    value.split("${").skip(1).filter_map(|after| Some(after.split_once('}')?.0))
}

/// Whether the value looks as if it wanted a provider that is not listed.
fn names_another(value: &str, providers: &BTreeMap<&str, Option<Provider>>) -> bool {
    placeholders(value)
        .filter_map(|inside| inside.split_once(':'))
        .any(|(name, _)| !providers.contains_key(name))
}

/// What a provider returns is not searched for placeholders again.
fn resolved(mut rest: &str, providers: &BTreeMap<&str, Option<Provider>>) -> Result<String, String> {
    let mut value = String::new();
    while let Some((before, after)) = rest.split_once("${") {
        value += before;
        let placeholder = after.split_once('}').and_then(|(inside, behind)| {
            let (name, reference) = inside.split_once(':')?;
            Some((name, reference, *providers.get(name)?, behind))
        });
        let Some((name, reference, provider, behind)) = placeholder else {
            value += "${";
            rest = after;
            continue;
        };
        let provider = provider.ok_or_else(|| {
            format!(
                "{KEY}.{name}.class must be FileConfigProvider, DirectoryConfigProvider or \
                 EnvVarConfigProvider, prefixed with {PACKAGE}. minikafka loads no other classes"
            )
        })?;
        value += &provider
            .get(reference)
            .map_err(|why| format!("${{{name}:{reference}}} cannot be resolved: {why}"))?;
        rest = behind;
    }
    Ok(value + rest)
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    fn value(text: &str) -> Result<String, String> {
        let mut properties =
            BTreeMap::from([(KEY, "file, dir,env,vault"), ("a", text)].map(|(k, v)| (k.into(), v.into())));
        for (name, class) in [("file", "File"), ("dir", "Directory"), ("env", "EnvVar"), ("vault", "Vault")] {
            properties.insert(format!("{KEY}.{name}.class"), format!("{PACKAGE}{class}ConfigProvider"));
        }
        resolve(&mut properties).map_err(|e| e.to_string())?;
        assert_eq!(properties.len(), 1);
        Ok(properties["a"].clone())
    }

    #[test]
    fn config_providers_resolve_values_from_files_directories_and_the_environment() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().display();
        fs::write(dir.path().join("pairs"), "\u{feff}user=ann\r\npassword=${env:PATH}\n").unwrap();
        fs::write(dir.path().join("whole"), "\u{feff}one\ntwo").unwrap();
        let both = format!("u=${{file:{path}/pairs:user}} p=${{file:{path}/pairs:password}};");
        assert_eq!(value(&both).unwrap(), "u=ann p=${env:PATH};");
        assert_eq!(value(&format!("${{dir:{path}:whole}}")).unwrap(), "one\ntwo");
        assert_eq!(value("${env:PATH}").unwrap(), std::env::var("PATH").unwrap());
        assert_eq!(value("$1${unit}${other:x}${").unwrap(), "$1${unit}${other:x}${");
        assert!(
            value(&format!("${{file:{path}/pairs:none}}"))
                .unwrap_err()
                .ends_with("the file has no such property")
        );
    }

    #[test]
    fn a_placeholder_never_becomes_a_password() {
        for (key, text) in
            [("ssl.key.password", "${env:PATH}"), ("a.sasl.jaas.config", "M user_a=\"${PW}\";")]
        {
            let refusal = resolve(&mut BTreeMap::from([(key.into(), text.into())])).unwrap_err().to_string();
            assert!(refusal.starts_with(key) && !refusal.contains(text), "{refusal}");
        }
        assert!(resolve(&mut BTreeMap::from([("ssl.key.password".into(), "a$b${c".into())])).is_ok());
    }

    #[test]
    fn unresolvable_placeholder_is_an_error() {
        let listed = BTreeMap::from([("env", Some(Provider::Environment))]);
        assert!(names_another("a ${envv:S}", &listed) && !names_another("${env:S} ${unit} a:b}", &listed));
        assert_eq!(
            value("${env:NO_SUCH}").unwrap_err(),
            "a: ${env:NO_SUCH} cannot be resolved: the environment variable is not set"
        );
        assert!(value("${vault:a:b}").unwrap_err().starts_with("a: config.providers.vault.class must be"));
    }
}
