//! The keys of `zoo.cfg`.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::str::FromStr;

use crate::data_dir::DataSettings;
use crate::rules::Rules;
use crate::server::Settings;

/// A key has an invalid value.
#[derive(Debug, thiserror::Error)]
#[error("Invalid value {:?} for {key}: {reason}", ::text::secrets::shown_value(.key, .value))]
pub struct ConfigError {
    key: String,
    value: String,
    reason: String,
}

/// The keys that have an effect, each with its default and its meaning.
pub const KEYS: &[(&str, &str, &str)] = &[
    ("dataDir", "", "Directory for snapshots; if unset, data is kept in memory"),
    ("dataLogDir", "", "Directory for the transaction log; default: dataDir"),
    ("clientPort", "2181", "Port for clients; 0 for a free port"),
    ("clientPortAddress", "", "Address to listen on; default: localhost, or all interfaces with a file"),
    ("tickTime", "3000", "Length of a tick in milliseconds, which sets the default session timeout limits"),
    ("minSessionTimeout", "-1", "Minimum session timeout in milliseconds; -1 for two ticks"),
    ("maxSessionTimeout", "-1", "Maximum session timeout in milliseconds; -1 for 20 ticks"),
    ("maxClientCnxns", "60", "Maximum connections from one IP address; 0 for no limit"),
    ("jute.maxbuffer", "1048575", "Maximum request size in bytes"),
    ("snapCount", "100000", "Number of transactions between snapshots"),
    (
        "autopurge.purgeInterval",
        "0",
        "0 keeps all files; any other value purges old files after each snapshot",
    ),
    ("autopurge.snapRetainCount", "3", "The number of snapshots that autopurge keeps, at least 3"),
    ("4lw.commands.whitelist", "*", "Enabled four-letter commands"),
    ("extendedTypesEnabled", "false", "Whether TTL znodes are enabled"),
    ("skipACL", "no", "Whether ACL checks are skipped"),
    ("DigestAuthenticationProvider.superDigest", "", "Digest of the superuser, as user:hash"),
];

/// Keys that a single server accepts and ignores.
const IGNORED: &[&str] = &[
    "admin.enableServer",
    "admin.serverPort",
    "initLimit",
    "reconfigEnabled",
    "standaloneEnabled",
    "syncLimit",
];

/// Keys with which Apache ZooKeeper lets only some clients in. This server cannot do that. A key ends with a
/// dot if a number follows.
const AUTHENTICATION: &[&str] =
    &["authProvider.", "enforce.auth.enabled", "requireClientAuthScheme", "sessionRequireClientSASLAuth"];

/// How a server runs.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Config {
    /// The address to listen at; empty for all.
    pub(crate) host: String,
    /// The port to listen at.
    pub(crate) port: u16,
    /// Where the data is; `None` keeps it in memory.
    pub(crate) data: Option<DataSettings>,
    /// The largest frame of a client.
    pub(crate) max_frame: usize,
    /// What the server itself must know.
    pub(crate) settings: Settings,
    /// Keys that have no effect here.
    pub unused: Vec<String>,
}

fn reject<T>(key: &str, value: &str, reason: &str) -> Result<T, ConfigError> {
    Err(ConfigError { key: key.to_owned(), value: value.to_owned(), reason: reason.to_owned() })
}

/// The properties. Reading a key removes it, so the unknown keys remain at the end.
struct Keys(BTreeMap<String, String>);

impl Keys {
    /// The value of a key, or its default.
    fn text(&mut self, key: &str) -> String {
        let value = self.0.remove(key).map(|value| value.trim().to_owned()).filter(|value| !value.is_empty());
        let default = || KEYS.iter().find(|(name, ..)| *name == key).map_or("", |(_, default, _)| *default);
        value.unwrap_or_else(|| default().to_owned())
    }

    fn number<T: FromStr>(&mut self, key: &str) -> Result<T, ConfigError> {
        let value = self.text(key);
        let reason = "not a number, or out of range".to_owned();
        value.parse().map_err(|_| ConfigError { key: key.to_owned(), value, reason })
    }

    fn path(&mut self, key: &str) -> Option<PathBuf> {
        Some(self.text(key)).filter(|path| !path.is_empty()).map(PathBuf::from)
    }

    fn is_on(&mut self, key: &str) -> bool {
        matches!(self.text(key).to_lowercase().as_str(), "true" | "yes")
    }
}

impl Config {
    /// Whether this property, or system property, makes Apache ZooKeeper authenticate its clients.
    pub fn asks_for_logins(key: &str) -> bool {
        let key = key.trim_start_matches("zookeeper.");
        AUTHENTICATION.iter().any(|name| key == *name || (name.ends_with('.') && key.starts_with(name)))
    }

    /// Reads the properties of a `zoo.cfg`.
    ///
    /// # Errors
    ///
    /// A value is not valid, or the file describes an ensemble.
    pub fn new(properties: BTreeMap<String, String>) -> Result<Self, ConfigError> {
        let mut keys = Keys(properties);
        server_line(&mut keys)?;
        reject_authentication(&mut keys)?;

        let tick_time: u16 = keys.number("tickTime")?;
        let tick_time = i32::from(tick_time);
        let host = keys.text("clientPortAddress");
        let port = keys.number("clientPort")?;
        let max_frame = keys.number("jute.maxbuffer")?;
        let data = data(&mut keys)?;

        let mut settings = Settings {
            rules: Rules {
                extended_types: keys.is_on("extendedTypesEnabled"),
                skip_acl: keys.is_on("skipACL"),
            },
            min_session_timeout: session_timeout(&mut keys, "minSessionTimeout", 2 * tick_time)?,
            max_session_timeout: session_timeout(&mut keys, "maxSessionTimeout", 20 * tick_time)?,
            max_client_connections: keys.number("maxClientCnxns")?,
            keeps_stored_sessions: true,
            container_interval: 60_000,
            commands: allowed_commands(&keys.text("4lw.commands.whitelist")),
            super_digest: Some(keys.text("DigestAuthenticationProvider.superDigest"))
                .filter(|digest| !digest.is_empty()),
            description: String::new(),
        };

        IGNORED.iter().for_each(|key| drop(keys.0.remove(*key)));
        settings.description = describe(port, tick_time, data.as_ref(), &settings);
        Ok(Self { host, port, data, max_frame, settings, unused: keys.0.into_keys().collect() })
    }

    /// Ends the sessions in the data at the start, with their ephemeral znodes. This is for a server whose
    /// clients cannot live longer than itself.
    #[must_use]
    pub fn without_stored_sessions(mut self) -> Self {
        self.settings.keeps_stored_sessions = false;
        self
    }

    /// The host and the port for clients. The host is empty for all addresses.
    pub fn address(&self) -> (&str, u16) {
        (&self.host, self.port)
    }

    /// Whether the data is gone when the server ends.
    pub fn is_in_memory(&self) -> bool {
        self.data.is_none()
    }
}

/// Reads the line of the only server, `server.1=host:2888:3888;address:port`. The part for clients may be
/// missing.
fn server_line(keys: &mut Keys) -> Result<(), ConfigError> {
    let servers: Vec<String> = keys.0.keys().filter(|key| key.starts_with("server.")).cloned().collect();
    if let [_, second, ..] = servers.as_slice() {
        let why = "only standalone mode is supported. For an ensemble, use Apache ZooKeeper";
        return reject(second, &keys.text(second), why);
    }

    let Some(server) = servers.first() else { return Ok(()) };
    let line = keys.text(server);
    let Some((_, for_clients)) = line.split_once(';') else { return Ok(()) };
    let (address, port) = for_clients.trim().rsplit_once(':').unwrap_or(("", for_clients.trim()));
    if port.parse::<u16>().is_err() {
        return reject(server, &line, "expected the client port, or address:port, after the semicolon");
    }

    let address = address.trim_start_matches('[').trim_end_matches(']');
    for (key, value) in [("clientPort", port), ("clientPortAddress", address)] {
        let existing =
            keys.0.get(key).map(|existing| existing.trim()).filter(|existing| !existing.is_empty());
        if existing.is_some_and(|existing| !value.is_empty() && existing != value) {
            return reject(server, &line, &format!("it conflicts with {key}. Remove one of them"));
        }
        if !value.is_empty() {
            keys.0.insert(key.to_owned(), value.to_owned());
        }
    }
    Ok(())
}

/// Refuses a file that protects the data in a way that this server cannot.
fn reject_authentication(keys: &mut Keys) -> Result<(), ConfigError> {
    let found: Vec<String> = keys.0.keys().filter(|key| Config::asks_for_logins(key)).cloned().collect();
    for key in found {
        let value = keys.text(&key);
        if !["", "false", "no"].contains(&value.to_lowercase().as_str()) {
            let why = "this server cannot require authentication. Remove the property to allow unauthenticated \
                 clients, or use Apache ZooKeeper";
            return reject(&key, &value, why);
        }
    }
    if keys.0.contains_key("secureClientPort") && !keys.0.contains_key("clientPort") {
        let why = "this server does not support TLS. Set clientPort if clients may connect without it, or use \
             Apache ZooKeeper";
        return reject("secureClientPort", &keys.text("secureClientPort"), why);
    }
    Ok(())
}

/// Where the data is. Without a `dataDir` it is in memory.
fn data(keys: &mut Keys) -> Result<Option<DataSettings>, ConfigError> {
    let data_dir = keys.path("dataDir");
    let log_dir = keys.path("dataLogDir");
    let snap_count = keys.number("snapCount")?;
    let retained: usize = keys.number("autopurge.snapRetainCount")?;
    let purges: u32 = keys.number("autopurge.purgeInterval")?;
    Ok(data_dir.map(|data_dir| DataSettings {
        log_dir: log_dir.unwrap_or_else(|| data_dir.clone()),
        data_dir,
        snap_count,
        retained: (purges > 0).then_some(retained.max(3)),
    }))
}

/// A limit for the time-outs of sessions. -1 means the default.
fn session_timeout(keys: &mut Keys, key: &str, default: i32) -> Result<i32, ConfigError> {
    keys.number(key).map(|value| if value <= 0 { default } else { value })
}

/// The words of the list, or `None` if the list has a star, which allows all words.
fn allowed_commands(commands: &str) -> Option<BTreeSet<String>> {
    let commands: BTreeSet<String> = commands.split(',').map(|word| word.trim().to_owned()).collect();
    (!commands.contains("*")).then_some(commands)
}

fn describe(port: u16, tick_time: i32, data: Option<&DataSettings>, settings: &Settings) -> String {
    let directory =
        |dir: Option<&PathBuf>| dir.map(|dir| format!("{}/version-2", dir.display())).unwrap_or_default();
    format!(
        "clientPort={port}\nsecureClientPort=-1\ndataDir={}\ndataLogDir={}\ntickTime={tick_time}\n\
         maxClientCnxns={}\nminSessionTimeout={}\nmaxSessionTimeout={}\nclientPortListenBacklog=-1\nserverId=0\n",
        directory(data.map(|data| &data.data_dir)),
        directory(data.map(|data| &data.log_dir)),
        settings.max_client_connections,
        settings.min_session_timeout,
        settings.max_session_timeout,
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    fn config(keys: &[(&str, &str)]) -> Result<Config, String> {
        let properties = keys.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned()));
        Config::new(properties.collect()).map_err(|e| e.to_string())
    }

    /// Also checks that unknown properties are reported, and that the session timeout limits follow
    /// `tickTime`.
    #[test]
    fn documented_defaults_match_the_actual_defaults() {
        let defaults: Vec<(&str, &str)> = KEYS.iter().map(|(key, default, _)| (*key, *default)).collect();
        assert_eq!(config(&defaults), config(&[]));
        let config =
            config(&[("clientport", "1"), ("server.1", "a:1:2"), ("initLimit", "5"), ("tickTime", "100")]);
        let config = config.unwrap();
        assert_eq!(config.unused, ["clientport"]);
        assert_eq!((config.settings.min_session_timeout, config.settings.max_session_timeout), (200, 2000));
        assert!(config.is_in_memory());
    }

    #[test]
    fn configuration_errors_name_the_property_or_the_unsupported_mode() {
        assert!(config(&[("clientPort", "70000")]).unwrap_err().contains("\"70000\" for clientPort"));
        assert!(
            config(&[("server.1", "a"), ("server.2", "b")]).unwrap_err().contains("only standalone mode")
        );
    }

    #[test]
    fn server_line_can_set_the_client_port() {
        let listens = |keys: &[(&str, &str)]| config(keys).map(|config| (config.host, config.port));
        let line = |text| listens(&[("server.1", text)]);
        assert_eq!(line("localhost:2888:3888"), Ok((String::new(), 2181)));
        assert_eq!(line("localhost:2888:3888;33600"), Ok((String::new(), 33600)));
        assert_eq!(line("localhost:2888:3888:participant;127.0.0.1:1"), Ok(("127.0.0.1".to_owned(), 1)));
        assert_eq!(line("localhost:2888:3888;[::1]:1"), Ok(("::1".to_owned(), 1)));
        assert!(
            line("localhost:2888:3888;x").unwrap_err().contains("for server.1: expected the client port")
        );
        let both =
            |port| listens(&[("server.1", "a:2:3;1"), ("clientPort", port), ("clientPortAddress", "b")]);
        assert_eq!(both("1"), Ok(("b".to_owned(), 1)));
        assert!(both("2").unwrap_err().contains("for server.1: it conflicts with clientPort"));
    }

    #[test]
    fn unsupported_security_settings_are_rejected() {
        for (key, value) in [
            ("sessionRequireClientSASLAuth", "true"),
            ("requireClientAuthScheme", "sasl"),
            ("zookeeper.sessionRequireClientSASLAuth", "true"),
            ("authProvider.1", "org.apache.zookeeper.server.auth.SASLAuthenticationProvider"),
            ("enforce.auth.enabled", "true"),
            ("secureClientPort", "2281"),
        ] {
            let error = config(&[(key, value)]).unwrap_err();
            assert!(error.contains(&format!("{value:?} for {key}: this server")), "{error}");
        }
        assert_eq!(config(&[("sessionRequireClientSASLAuth", "false")]).unwrap().unused, [""; 0]);
        let both = config(&[("secureClientPort", "1"), ("clientPort", "2")]).unwrap();
        assert_eq!(both.unused, ["secureClientPort"]);
    }
}
