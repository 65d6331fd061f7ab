//! The variables and directories of the images for ZooKeeper: `confluentinc/cp-zookeeper`,
//! `bitnami/zookeeper`, `zookeeper` and `wurstmeister/zookeeper`. Their names do not collide, so one table
//! serves all.
//!
//! A variable that asks for an ensemble or a security feature fails at startup. Any other takes effect or
//! causes a warning.

use std::path::Path;

use crate::Pairs;

/// The key of `zoo.cfg` for a variable, without its prefix `ZOOKEEPER_` or `ZOO_`.
const KEYS: [(&str, &str); 30] = [
    ("4LW_COMMANDS_WHITELIST", WHITELIST),
    ("ADMINSERVER_ENABLED", "admin.enableServer"),
    ("ADMIN_ENABLE_SERVER", "admin.enableServer"),
    ("ADMIN_SERVER_PORT", "admin.serverPort"),
    ("ADMIN_SERVER_PORT_NUMBER", "admin.serverPort"),
    ("AUTH_PROVIDER_SASL", "authProvider.sasl"),
    ("AUTH_PROVIDER_X509", "authProvider.x509"),
    ("AUTOPURGE_INTERVAL", "autopurge.purgeInterval"),
    ("AUTOPURGE_PURGEINTERVAL", "autopurge.purgeInterval"),
    ("AUTOPURGE_PURGE_INTERVAL", "autopurge.purgeInterval"),
    ("AUTOPURGE_RETAIN_COUNT", "autopurge.snapRetainCount"),
    ("AUTOPURGE_SNAPRETAINCOUNT", "autopurge.snapRetainCount"),
    ("AUTOPURGE_SNAP_RETAIN_COUNT", "autopurge.snapRetainCount"),
    ("CLIENT_PORT", "clientPort"),
    ("CLIENT_PORT_ADDRESS", "clientPortAddress"),
    ("ENABLE_ADMIN_SERVER", "admin.enableServer"),
    ("INIT_LIMIT", "initLimit"),
    ("JUTE_MAX_BUFFER", "jute.maxbuffer"),
    ("MAX_CLIENT_CNXNS", "maxClientCnxns"),
    ("MAX_SESSION_TIMEOUT", "maxSessionTimeout"),
    ("MIN_SESSION_TIMEOUT", "minSessionTimeout"),
    ("PORT_NUMBER", "clientPort"),
    ("RECONFIG_ENABLED", "reconfigEnabled"),
    ("SECURE_CLIENT_PORT", "secureClientPort"),
    ("SKIP_ACL", "skipACL"),
    ("SNAPCOUNT", "snapCount"),
    ("SNAP_COUNT", "snapCount"),
    ("STANDALONE_ENABLED", "standaloneEnabled"),
    ("SYNC_LIMIT", "syncLimit"),
    ("TICK_TIME", "tickTime"),
];
const WHITELIST: &str = "4lw.commands.whitelist";
/// Variables that a single server does not need, without their prefix.
const IDS: [&str; 2] = ["MY_ID", "SERVER_ID"];
/// Bitnami's switches for a protection.
const PROTECTIONS: [&str; 2] = ["ZOO_ENABLE_AUTH", "ZOO_TLS_CLIENT_ENABLE"];
/// Variables with options of the JVM, where `-Dzookeeper.KEY=VALUE` sets a key.
pub const JVM_OPTIONS: [&str; 4] = ["KAFKA_OPTS", "EXTRA_ARGS", "JVMFLAGS", "SERVER_JVMFLAGS"];
/// Only Bitnami's image for ZooKeeper has this variable. People copy it to their brokers too.
const ANONYMOUS: &str = "ALLOW_ANONYMOUS_LOGIN";

/// The directories for the snapshots and for the log.
type DataDirs = (&'static str, &'static str);
const CONFLUENT: DataDirs = ("/var/lib/zookeeper/data", "/var/lib/zookeeper/log");
const BITNAMI: DataDirs = ("/bitnami/zookeeper/data", "/bitnami/zookeeper/data");
const OFFICIAL: DataDirs = ("/data", "/datalog");
/// The volumes that the tags of this image declare.
const DECLARED: [&str; 2] = ["/var/lib/kafka/data", "/kafka"];

/// What a container has besides its variables.
pub(super) struct Volumes<'a> {
    /// The places of its mounts.
    pub(super) mounts: Vec<&'a str>,
    /// Whether a directory has files of ZooKeeper whose names begin with this text.
    pub(super) has_files: &'a dyn Fn(&str, &str) -> bool,
}

/// The properties for a container.
#[derive(Debug)]
pub struct Translation {
    /// The properties of the server.
    pub properties: Pairs,
    /// The variables that have no effect.
    pub without_effect: Vec<String>,
}

/// The variables that somebody has set. Kubernetes and links add others, for each service that is called
/// `zookeeper` or `kafka`.
fn own(variables: &Pairs) -> impl Iterator<Item = (&str, &str)> {
    let is_added = |name: &str, value: &str| {
        value.starts_with("tcp://") || ["_SERVICE_", "_TCP", "_ENV_"].iter().any(|part| name.contains(part))
    };
    let pairs = variables.iter().map(|(name, value)| (name.as_str(), value.trim()));
    pairs.filter(move |(name, value)| !value.is_empty() && !is_added(name, value))
}

fn without_prefix(name: &str) -> Option<&str> {
    name.strip_prefix("ZOOKEEPER_").or(name.strip_prefix("ZOO_"))
}

fn key_of(name: &str) -> Option<&'static str> {
    match name {
        // `ZOOKEEPER_PORT` and `ZOOKEEPER_DATA_DIR` mean nothing to Confluent's image.
        "ZOO_PORT" => Some("clientPort"),
        "ZOO_DATA_DIR" => Some("dataDir"),
        "ZOO_DATA_LOG_DIR" => Some("dataLogDir"),
        _ => KEYS.iter().find(|(known, _)| Some(*known) == without_prefix(name)).map(|(_, key)| *key),
    }
}

/// Whether the container is meant for ZooKeeper. One with the variables or files of both is a broker.
pub(super) fn is_for_zookeeper(variables: &Pairs, mounts: &[&str]) -> bool {
    let names: Vec<&str> = own(variables).map(|(name, _)| name).collect();
    let is_of_zookeeper = |name: &&str| {
        let is_known = |rest| IDS.contains(&rest) || ["SERVERS", "CFG_EXTRA"].contains(&rest);
        key_of(name).is_some() || PROTECTIONS.contains(name) || without_prefix(name).is_some_and(is_known)
    };
    let is_for_jvm =
        |name: &str| ["JMX", "LOG4J", "_OPTS", "_HOME", "_VERSION"].iter().any(|part| name.contains(part));
    let of_kafka = || names.iter().filter(|name| name.starts_with("KAFKA_") && !is_for_jvm(name));
    let ends = ["_LISTENERS", "_PROCESS_ROLES", "_ZOOKEEPER_CONNECT", "_ID", "_HOST_NAME", "_CREATE_TOPICS"];
    let is_broker = of_kafka().any(|name| ends.iter().any(|end| name.ends_with(end)))
        || names.iter().any(|name| ["ZOOKEEPER_CONNECT", "NODE_ROLE", "CLUSTER_ID"].contains(name))
        || mounts.iter().any(|mount| {
            mount.ends_with("/server.properties") || Path::new(mount).starts_with("/bitnami/kafka")
        });
    let has_volume = mounts.iter().any(|mount| {
        ["/datalog", "/conf/zoo.cfg"].contains(mount)
            || ["/opt/zookeeper-", "/bitnami/zookeeper"].iter().any(|start| mount.starts_with(start))
    });
    let has_hint = has_volume || names.contains(&ANONYMOUS);
    !is_broker && (names.iter().any(is_of_zookeeper) || (has_hint && of_kafka().next().is_none()))
}

/// Makes the properties. With a `zoo.cfg` of the user, only the options of the JVM are added, as in the old
/// images.
pub(super) fn translate(
    variables: &Pairs,
    file: Option<Pairs>,
    volumes: &Volumes<'_>,
) -> Result<Translation, String> {
    let mut properties = Pairs::new();
    let mut without_effect = Vec::new();
    for (name, value) in own(variables) {
        let Some(rest) = without_prefix(name) else { continue };
        reject_security_settings(name, value)?;
        match (key_of(name), rest) {
            (None, _) if IDS.contains(&rest) || PROTECTIONS.contains(&name) => {}
            _ if file.is_some() => without_effect.push(name.to_owned()),
            (Some(key), _) => drop(properties.insert(key.to_owned(), value.to_owned())),
            (None, "SERVERS" | "SERVERS_FILE") => properties.extend(only_server(name, value)?),
            (None, "CFG_EXTRA") => properties.extend(pairs(value.split_whitespace())),
            (None, _) => without_effect.push(name.to_owned()),
        }
    }

    if file.is_none() {
        add_defaults(&mut properties, variables, volumes);
    }
    let mut properties = file.unwrap_or(properties);

    for options in JVM_OPTIONS.iter().filter_map(|name| variables.get(*name)) {
        let keys = options.split_whitespace().filter_map(|option| {
            let key = option.trim_matches(['"', '\'']).strip_prefix("-D")?;
            let is_bare =
                ["jute.maxbuffer=", "requireClientAuthScheme="].iter().any(|bare| key.starts_with(bare));
            key.strip_prefix("zookeeper.").or(is_bare.then_some(key))
        });
        properties.extend(pairs(keys));
    }

    // ZooKeeper always answers this word, for `zkServer.sh status`.
    properties.entry(WHITELIST.to_owned()).and_modify(|commands| commands.push_str(",srvr"));
    Ok(Translation { properties, without_effect })
}

fn pairs<'a>(texts: impl Iterator<Item = &'a str>) -> impl Iterator<Item = (String, String)> {
    texts.filter_map(|text| text.split_once('=')).map(|(key, value)| (key.to_owned(), value.to_owned()))
}

fn reject_security_settings(name: &str, value: &str) -> Result<(), String> {
    let protects = PROTECTIONS.contains(&name.trim_end_matches("_FILE"))
        || (name.starts_with("ZOO_CFG_") && name.to_uppercase().contains("AUTH"));
    if protects && !["no", "false", "0"].contains(&value.to_lowercase().as_str()) {
        return Err(format!(
            "{name}: this ZooKeeper server supports neither SASL nor TLS. Remove the variable to allow \
             unauthenticated connections, or keep your old image for this service"
        ));
    }
    Ok(())
}

/// The line for the only server in a list. Each image has another separator, and the official one has the
/// port for clients there.
fn only_server(name: &str, list: &str) -> Result<Pairs, String> {
    let servers = list.split([' ', '\n', '\t', ',', ';']).filter(|server| server.matches(':').count() >= 2);
    if servers.count() > 1 || name.ends_with("_FILE") {
        return Err(format!(
            "{name} names several servers, but this ZooKeeper server cannot be part of an ensemble. Keep your old image for \
             these services, or run one server without {name}"
        ));
    }
    Ok(pairs([list].into_iter().filter(|line| line.starts_with("server."))).collect())
}

fn add_defaults(properties: &mut Pairs, variables: &Pairs, volumes: &Volumes<'_>) {
    let has = |test: &dyn Fn(&str) -> bool| own(variables).any(|(name, _)| test(name));
    let usual = if has(&|name| [ANONYMOUS, "ZOO_SERVER_ID", "ZOO_PORT_NUMBER"].contains(&name)) {
        BITNAMI
    } else if has(&|name| name.starts_with("ZOOKEEPER_")) {
        CONFLUENT
    } else {
        OFFICIAL
    };
    if usual != CONFLUENT {
        properties.entry("tickTime".to_owned()).or_insert_with(|| "2000".to_owned());
    }
    let (data, log) = match properties.get("dataDir") {
        Some(data) => (data.clone(), volumes.log_dir(data, OFFICIAL.1)),
        None => volumes.dirs(usual),
    };
    properties.insert("dataDir".to_owned(), data);
    properties.entry("dataLogDir".to_owned()).or_insert(log);
}

impl Volumes<'_> {
    /// Whether a directory outlives the container.
    fn is_persistent(&self, dir: &str) -> bool {
        self.mounts.iter().any(|mount| *mount != "/" && Path::new(dir).starts_with(mount))
    }

    /// The directories of the image whose volume is mounted. The old images declare volumes, so without one
    /// the data goes into the volume that this image declares: a broker must not keep its data while
    /// ZooKeeper loses its own.
    fn dirs(&self, usual: DataDirs) -> (String, String) {
        let of_wurstmeister = self.mounts.iter().filter(|mount| mount.starts_with("/opt/zookeeper-"));
        let of_wurstmeister =
            of_wurstmeister.filter(|mount| mount.ends_with("/data")).map(|data| (*data, *data));
        let all: Vec<(&str, &str)> =
            [usual, CONFLUENT, BITNAMI, OFFICIAL].into_iter().chain(of_wurstmeister).collect();
        let used = all.iter().find(|(data, log)| (self.has_files)(data, "") || (self.has_files)(log, ""));
        let mounted = || all.iter().find(|(data, log)| self.is_persistent(data) || self.is_persistent(log));
        match (used.or_else(mounted), DECLARED.iter().find(|volume| self.is_persistent(volume))) {
            (Some((data, log)), _) if self.is_persistent(data) => {
                ((*data).to_owned(), self.log_dir(data, log))
            }
            // Snapshots that end with the container would leave a log without its beginning.
            (Some((data, log)), _) if self.is_persistent(log) && !(self.has_files)(data, "") => {
                ((*log).to_owned(), (*log).to_owned())
            }
            (Some((data, log)), _) => ((*data).to_owned(), (*log).to_owned()),
            (None, Some(volume)) => (format!("{volume}/zookeeper"), format!("{volume}/zookeeper")),
            (None, None) => (usual.0.to_owned(), usual.1.to_owned()),
        }
    }

    /// The log stays where it is. A new one lies beside the snapshots, unless its own directory is mounted.
    fn log_dir(&self, data: &str, log: &str) -> String {
        let is_apart =
            (self.has_files)(log, "log.") || (self.is_persistent(log) && !(self.has_files)(data, "log."));
        if is_apart { log } else { data }.to_owned()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn variables(text: &str) -> Pairs {
        pairs(text.split('|')).collect()
    }

    /// `used` are the directories that have a log.
    fn translated(text: &str, mounts: &[&str], used: &[&str]) -> Result<Translation, String> {
        let volumes = Volumes { mounts: mounts.to_vec(), has_files: &|dir, _| used.contains(&dir) };
        translate(&variables(text), None, &volumes)
    }

    #[test]
    fn variables_distinguish_a_zookeeper_container_from_a_broker() {
        let is_zookeeper = |text| is_for_zookeeper(&variables(text), &[]);
        assert!(is_zookeeper("ZOOKEEPER_CLIENT_PORT=2181|KAFKA_JMX_PORT=1|KAFKA_ZOOKEEPER_CONNECT="));
        assert!(is_zookeeper("ALLOW_ANONYMOUS_LOGIN=yes|KAFKA_HOME=/opt/kafka|KAFKA_PORT=tcp://a:1"));
        assert!(is_zookeeper("ZOO_MY_ID=1"));
        assert!(is_for_zookeeper(&Pairs::new(), &["/opt/zookeeper-3.4.13/data"]));
        assert!(!is_zookeeper(""));
        for mount_path in ["/etc/kafka/server.properties", "/bitnami/kafka/config"] {
            assert!(!is_for_zookeeper(&variables("ALLOW_ANONYMOUS_LOGIN=yes|ZOO_MY_ID=1"), &[mount_path]));
        }
        assert!(!is_zookeeper("ZOOKEEPER_CLIENT_PORT=tcp://10.0.0.1:2181|ZOOKEEPER_SERVICE_HOST=a"));
        assert!(!is_zookeeper("ZOOKEEPER_CLIENT_PORT=2181|KAFKA_CFG_ZOOKEEPER_CONNECT=z:2181"));
        assert!(!is_zookeeper("ALLOW_ANONYMOUS_LOGIN=yes|KAFKA_CFG_NUM_PARTITIONS=3"));
    }

    #[test]
    fn each_zookeeper_variable_takes_effect_or_is_reported_as_ignored() {
        let text = "ZOOKEEPER_CLIENT_PORT=1|ZOOKEEPER_SERVER_ID=1|ZOOKEEPER_SERVERS=z:2888:3888|ZOOKEEPER_DATA_DIR=/x|\
                    KAFKA_OPTS=-Xmx1g -Dzookeeper.4lw.commands.whitelist=ruok";
        let Translation { properties, without_effect } = translated(text, &[], &[]).unwrap();
        let expected = "clientPort=1|4lw.commands.whitelist=ruok,srvr|dataDir=/var/lib/zookeeper/data|\
                        dataLogDir=/var/lib/zookeeper/log";
        assert_eq!(
            (properties, without_effect),
            (variables(expected), vec!["ZOOKEEPER_DATA_DIR".to_owned()])
        );
        let official = translated("ZOO_SERVERS=server.1=z:2888:3888;2182|ZOO_CFG_EXTRA=a=1 b=2", &[], &[]);
        let expected = "server.1=z:2888:3888;2182|a=1|b=2|tickTime=2000|dataDir=/data|dataLogDir=/datalog";
        assert_eq!(official.unwrap().properties, variables(expected));
    }

    #[test]
    fn ensemble_and_authentication_settings_fail_at_startup() {
        for text in [
            "ZOOKEEPER_SERVERS=a:2888:3888;b:2888:3888",
            "ZOO_SERVERS=0.0.0.0:2888:3888,b:2888:3888::2",
            "ZOO_SERVERS=server.1=a:2888:3888;2181 server.2=b:2888:3888;2181",
        ] {
            assert!(
                translated(text, &[], &[]).unwrap_err().contains("cannot be part of an ensemble"),
                "{text}"
            );
        }
        assert!(translated("ZOO_ENABLE_AUTH=yes", &[], &[]).unwrap_err().starts_with("ZOO_ENABLE_AUTH: "));
        assert!(translated("ZOO_ENABLE_AUTH=no", &[], &[]).is_ok());
    }

    #[test]
    fn data_directories_are_placed_in_mounted_volumes() {
        let dirs = |mounts: &[&str], used: &[&str]| {
            let mounts = [mounts, &["/", "/var/lib/kafka/data"]].concat();
            let properties = translated("ZOO_TICK_TIME=1", &mounts, used).unwrap().properties;
            format!("{} {}", properties["dataDir"], properties["dataLogDir"])
        };
        assert_eq!(dirs(&[], &[]), "/var/lib/kafka/data/zookeeper /var/lib/kafka/data/zookeeper");
        assert_eq!(dirs(&["/data", "/datalog"], &[]), "/data /datalog");
        assert_eq!(dirs(&["/data"], &[]), "/data /data");
        assert_eq!(dirs(&["/datalog"], &[]), "/datalog /datalog");
        assert_eq!(dirs(&["/data", "/datalog"], &["/data"]), "/data /data");
        assert_eq!(dirs(&["/bitnami"], &[]), "/bitnami/zookeeper/data /bitnami/zookeeper/data");
        assert_eq!(dirs(&["/var/lib/zookeeper"], &[]), "/var/lib/zookeeper/data /var/lib/zookeeper/log");
        assert_eq!(dirs(&["/opt/zookeeper-3/data"], &[]), "/opt/zookeeper-3/data /opt/zookeeper-3/data");
    }
}
