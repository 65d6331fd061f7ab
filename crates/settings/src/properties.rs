//! Reads a node's properties from the file, the `KAFKA_*` environment and `--override`. A later source
//! overrides an earlier one.
//!
//! The sources are flat figment providers. Names keep their dots and are never nested, because some keys of
//! Kafka are both a value and a prefix (`broker.id`, `broker.id.generation.enable`). Values stay text until
//! the type of their key is known, so a rack named `1` stays text.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, PoisonError};

use clap::ValueEnum;
use figment::value::{Dict, Map, Value};
use figment::{Error, Figment, Metadata, Profile, Provider};
use security::jaas;
use text::properties::{self, Pairs};
use tracing::subscriber::NoSubscriber;

use crate::data_dirs;

/// Where the properties of a node come from.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, ValueEnum)]
pub enum Sources {
    /// From the file, the `KAFKA_*` variables and the options.
    #[default]
    All,
    /// From the file and the options, as with Kafka's own commands.
    File,
    /// From a file that `container configure` has written. It has already named what has no effect.
    Container,
}

/// Variables of Kafka's images that are not configuration keys.
pub const NOT_PROPERTIES: [&str; 15] = [
    "KAFKA_DEBUG",
    "KAFKA_GC_LOG_OPTS",
    "KAFKA_HEAP_OPTS",
    "KAFKA_HOME",
    "KAFKA_JMX_HOSTNAME",
    "KAFKA_JMX_OPTS",
    "KAFKA_JMX_PORT",
    "KAFKA_JVM_PERFORMANCE_OPTS",
    "KAFKA_LOG4J_LOGGERS",
    "KAFKA_LOG4J_OPTS",
    "KAFKA_LOG4J_ROOT_LOGLEVEL",
    "KAFKA_OPTS",
    "KAFKA_TOOLS_LOG4J_LOGLEVEL",
    "KAFKA_USER",
    "KAFKA_VERSION",
];

/// Why the properties cannot be read.
#[derive(Debug, thiserror::Error)]
pub enum SourceError {
    /// The file is missing, cannot be read, or is not a properties file.
    #[error("{}: {reason}", path.display())]
    File {
        /// The path as the user gave it.
        path: PathBuf,
        /// The error.
        reason: io::Error,
    },
    /// An override is not of the form `key=value`.
    #[error("Invalid override {0:?}: expected property=value")]
    Override(String),
    /// The sources cannot be merged.
    #[error(transparent)]
    Merge(#[from] Box<Error>),
}

/// Warns once, however often a file is read. Commands without a log, such as `storage format`, use standard error.
fn warn(message: String) {
    static SAID: Mutex<BTreeSet<String>> = Mutex::new(BTreeSet::new());
    if !SAID.lock().unwrap_or_else(PoisonError::into_inner).insert(message.clone()) {
        return;
    }
    if tracing::dispatcher::get_default(|log| log.is::<NoSubscriber>()) {
        eprintln!("WARN {message}");
    } else {
        tracing::warn!(target: "minikafka", "{message}");
    }
}

/// The text of a file, such as one with a secret.
pub fn text_of(path: &str) -> io::Result<String> {
    text::read(path)
}

/// The text of a JAAS file. Warns of what is probably a mistake.
pub fn jaas_text(path: &str) -> io::Result<String> {
    let text = text_of(path)?;
    jaas::warnings(&text).iter().for_each(|warning| warn(warning.in_file(path)));
    Ok(text)
}

/// Reads a properties file, and warns of what is probably a mistake.
///
/// # Errors
///
/// The file cannot be read. The text does not name it.
pub fn read_file(path: &Path) -> io::Result<Pairs> {
    let text = text::read_bytes(path)?;
    let (mut pairs, warnings) = properties::parse(&text).map_err(io::Error::other)?;
    warnings.iter().for_each(|warning| warn(warning.in_file(path.display())));
    data_dirs::resolve(&mut pairs, path)?.into_iter().for_each(warn);
    Ok(pairs)
}

/// Gives a node whose properties name no log directory the default one, beside the installation of `file`.
///
/// # Errors
///
/// The installation's path cannot be written in a property.
pub fn add_default_log_dir(properties: &mut Pairs, file: &Path) -> Result<(), SourceError> {
    if ["log.dirs", "log.dir"].iter().any(|key| properties.contains_key(*key)) {
        return Ok(());
    }

    let mut default = Pairs::from([("log.dirs".to_owned(), data_dirs::DEFAULT_LOG_DIR.to_owned())]);
    let warnings = data_dirs::resolve(&mut default, file);
    warnings
        .map_err(|reason| SourceError::File { path: file.to_owned(), reason })?
        .into_iter()
        .for_each(warn);
    properties.extend(default);
    Ok(())
}

/// The properties of one source, with the name of the source.
struct Layer(&'static str, Pairs);

impl Provider for Layer {
    fn metadata(&self) -> Metadata {
        Metadata::named(self.0)
    }

    fn data(&self) -> Result<Map<Profile, Dict>, Error> {
        let dict = self.1.iter().map(|(name, value)| (name.clone(), Value::from(value.as_str()))).collect();
        Ok(Map::from([(Profile::Default, dict)]))
    }
}

/// Converts `KAFKA_LOG_DIRS` to `log.dirs`: one underscore becomes a dot, two become an underscore, three a dash.
///
/// `None` if the variable does not start with `KAFKA_`.
pub fn property_name(variable: &str) -> Option<String> {
    let rest = variable.strip_prefix("KAFKA_").filter(|rest| !rest.is_empty())?;
    let mut name = String::with_capacity(rest.len());
    let mut underscores = 0;
    for c in rest.to_lowercase().chars().chain(['\0']) {
        if c == '_' {
            underscores += 1;
            continue;
        }
        name.push_str(match underscores {
            0 => "",
            1 => ".",
            2 => "_",
            _ => "-",
        });
        underscores = 0;
        if c != '\0' {
            name.push(c);
        }
    }
    Some(name)
}

/// Splits `key=value`. The value may be empty and may contain further equal signs.
///
/// # Errors
///
/// There is no equal sign, or no key before it.
pub fn parse_override(text: &str) -> Result<(String, String), SourceError> {
    match text.split_once('=') {
        Some((key, value)) if !key.trim().is_empty() => Ok((key.trim().to_owned(), value.to_owned())),
        _ => {
            // What follows the key may be a password.
            let key = text.chars().take_while(|c| c.is_alphanumeric() || "._-".contains(*c));
            Err(SourceError::Override(key.collect()))
        }
    }
}

/// The properties of this process: from the file, the environment and the overrides.
///
/// # Errors
///
/// The file cannot be read, or an override does not have the form `key=value`.
pub fn load(
    file: Option<&Path>,
    environment: impl Iterator<Item = (String, String)>,
    overrides: &[String],
) -> Result<BTreeMap<String, String>, SourceError> {
    let mut figment = Figment::new();
    if let Some(path) = file {
        let pairs = read_file(path).map_err(|reason| SourceError::File { path: path.to_owned(), reason })?;
        figment = figment.merge(Layer("file", pairs));
    }
    let variables = environment
        .filter(|(name, _)| !NOT_PROPERTIES.contains(&name.as_str()))
        .filter_map(|(name, value)| Some((property_name(&name)?, value)));
    let overrides: BTreeMap<String, String> =
        overrides.iter().map(|text| parse_override(text)).collect::<Result<_, _>>()?;
    figment
        .merge(Layer("environment", variables.collect()))
        .merge(Layer("--override", overrides))
        .extract()
        .map_err(|e| SourceError::Merge(Box::new(e)))
}

/// The variables that count for a command with these sources.
pub fn environment_for(sources: Sources) -> impl Iterator<Item = (String, String)> {
    process_environment().filter(move |_| sources == Sources::All)
}

/// The environment of this process, without variables that are not UTF-8.
pub fn process_environment() -> impl Iterator<Item = (String, String)> {
    std::env::vars_os()
        .filter_map(|(name, value)| Some((name.into_string().ok()?, value.into_string().ok()?)))
}

#[cfg(test)]
mod tests {
    use std::io::Write;

    use super::*;

    #[test]
    fn environment_variables_map_to_property_names() {
        for (variable, key) in [
            ("KAFKA_LISTENERS", Some("listeners")),
            ("KAFKA_LISTENER_SECURITY_PROTOCOL_MAP", Some("listener.security.protocol.map")),
            ("KAFKA_LISTENER_NAME_A__B_SSL_KEY___X", Some("listener.name.a_b.ssl.key-x")),
            ("KAFKA_", None),
            ("PATH", None),
        ] {
            assert_eq!(property_name(variable).as_deref(), key, "{variable}");
        }
    }

    #[test]
    fn property_precedence_is_override_then_environment_then_file() {
        let mut file = tempfile::NamedTempFile::new().unwrap();
        write!(
            file,
            "# comment\nbroker.id = 1\nbroker.id.generation.enable=false\nlog.dirs=/a\\\n  b\nrack: 1\n"
        )
        .unwrap();
        let own = |(name, value): (&str, &str)| (name.to_owned(), value.to_owned());
        let environment = [("KAFKA_LOG_DIRS", "/env"), ("KAFKA_NODE_ID", "3"), ("KAFKA_OPTS", "-X")];
        let properties = load(
            Some(file.path()),
            environment.into_iter().map(own),
            &["node.id=4".to_owned(), "a=b=c".to_owned()],
        )
        .unwrap();
        let expected = [
            ("a", "b=c"),
            ("broker.id", "1"),
            ("broker.id.generation.enable", "false"),
            ("log.dirs", "/env"),
            ("node.id", "4"),
            ("rack", "1"),
        ];
        assert_eq!(properties, expected.into_iter().map(own).collect());
        let wrong = load(None, std::iter::empty(), &["novalue".to_owned()]);
        assert!(matches!(wrong, Err(SourceError::Override(_))));
        let missing = load(Some(Path::new("/does/not/exist")), std::iter::empty(), &[]);
        assert!(missing.unwrap_err().to_string().starts_with("/does/not/exist: "));
    }

    #[test]
    fn error_for_an_invalid_override_hides_its_value() {
        let error = parse_override("ssl.key.password:swordfish").unwrap_err().to_string();
        assert!(error.contains("ssl.key.password") && !error.contains("swordfish"), "{error}");
    }
}
