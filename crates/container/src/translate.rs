//! Translates a container's environment into node properties, with the same steps for all image variants.
//!
//! Each step adds only what is missing, so what the user has set always wins:
//!
//! ```text
//!   file, if one is mounted ─▶ variables ─▶ addresses from before Kafka 3.0 ─▶ listeners ─▶ roles, if there are none
//!   ─▶ replication factors and users, if the image has them ─▶ where the data is
//! ```

use std::collections::BTreeMap;

use metadata::config::{ConfigError, StaticConfig};
use security::jaas::JaasFile;
use settings::providers;

use super::family::{self, Family};
use super::variables::{Meaning, Pairs, Rank, USER_VARIABLES, meaning};
use super::{bitnami, client_auth};

/// What a container has besides its variables.
#[derive(Debug, Default)]
pub struct ContainerFiles {
    /// The content of the properties file that the user has put into the container.
    pub file: Option<Pairs>,
    /// What the user has changed in the files of the image. It counts if the user has no file.
    pub edits: Pairs,
    /// The JAAS file that `KAFKA_OPTS` names.
    pub jaas: JaasFile,
    /// Whether a variable names a JAAS file that does not exist.
    pub lacks_jaas_file: bool,
    /// The directory for the data if nobody names one.
    pub data_dir: String,
    /// The address where `minikafka health` asks.
    pub health: String,
}

impl ContainerFiles {
    /// Whether the user may have written logins into a file.
    pub(crate) fn may_have_logins(&self) -> bool {
        self.file.is_some()
            || self.lacks_jaas_file
            || self.edits.keys().any(|key| key.starts_with("listener") || key.starts_with("sasl."))
    }
}

/// The properties of a node, and what the user should know.
#[derive(Debug, PartialEq, Eq)]
pub struct Translation {
    /// The properties of the node.
    pub properties: Pairs,
    /// The variables that have no effect.
    pub without_effect: Vec<String>,
    /// The keys with which a tool in Bitnami's image reaches the listener for clients.
    pub client_properties: Pairs,
    /// Names the tag to use, if the guess of the family has decided something.
    pub advice: Option<String>,
    /// Mistakes in the variables that do not stop the node.
    pub warnings: Vec<String>,
}

/// The controller address of a single node. Nobody else connects to it, so any free port will do.
pub const PRIVATE_CONTROLLER: &str = "127.0.0.1:0";

/// Keys whose type allows an empty value, although no node starts with one.
const NEVER_EMPTY: [&str; 3] = ["inter.broker.listener.name", "log.dirs", "metadata.log.dir"];

/// The keys in the properties file of the images that are best for a node without others. Kafka's own
/// defaults for them need three brokers.
const FACTORS: [&str; 5] = [
    "offsets.topic.replication.factor",
    "share.coordinator.state.topic.min.isr",
    "share.coordinator.state.topic.replication.factor",
    "transaction.state.log.min.isr",
    "transaction.state.log.replication.factor",
];

/// How long Confluent's image waits for ZooKeeper before it starts Kafka, in seconds.
const ZOOKEEPER_WAIT: u32 = 40;

/// Kafka's default for `listener.security.protocol.map`.
const PROTOCOLS: &str = "PLAINTEXT:PLAINTEXT,SSL:SSL,SASL_PLAINTEXT:SASL_PLAINTEXT,SASL_SSL:SASL_SSL";

/// Translates the variables.
///
/// # Errors
///
/// The value of a key is invalid, or a listener cannot be protected as the variables say.
pub fn translate(variables: &Pairs, container_files: &ContainerFiles) -> Result<Translation, ConfigError> {
    let family = Family::of(variables);
    let tag = Family::of_tag(variables);

    let (mut from_variables, mut sources) = properties_from_variables(variables);
    let mut properties = container_files.file.as_ref().unwrap_or(&container_files.edits).clone();
    let mut warnings = client_auth::resolve(variables, &mut from_variables);
    warnings.extend(bitnami::check_tls_type(variables));
    properties.extend(from_variables);
    bitnami::check_client_auth(variables, &properties).map_err(ConfigError::Invalid)?;

    let mut ignored = ignored(variables, family);
    ignored.extend(add_overrides(variables, &mut properties, &mut sources));

    // Compose files have variables such as `KAFKA_ADVERTISED_LISTENERS: ${LISTENERS:-}`. An address without
    // text is none.
    let of_listeners = ["listeners", "advertised.listeners", "controller.listener.names"];
    properties.retain(|key, value| !of_listeners.contains(&key.as_str()) || !value.trim().is_empty());
    let mut old_keys = named_listeners(&mut properties);
    old_keys.extend(modern_addresses(&mut properties));
    sources.retain(|key, _| !old_keys.contains(&key.as_str()));

    // The images that drop their file do not start with these keys alone.
    let keeps_file = family.keeps_file() || (tag.is_none() && !old_keys.is_empty());
    if !properties.contains_key("advertised.listeners")
        && let Some(listeners) = properties.get_mut("listeners")
    {
        // Both mean all addresses, but Kafka refuses to advertise the first.
        *listeners = listeners.replace("://0.0.0.0:", "://:");
    }
    listeners_of_advertised(&mut properties);

    let is_alone = container_files.file.is_none() && is_without_cluster(&properties);
    if is_alone {
        single_node(&mut properties);
    }
    let mut has_guessed = !is_alone && container_files.file.is_none() && !properties.contains_key(FACTORS[0]);
    has_guessed &=
        old_keys.is_empty() && properties.get("process.roles").is_none_or(|roles| roles.contains("broker"));
    if is_alone || (keeps_file && container_files.file.is_none()) {
        let brokers = if is_alone { 1 } else { known_brokers(variables, &properties) };
        lower_factors(&mut properties, brokers);
        has_guessed &= brokers == 1;
    }

    add_packaged(variables, container_files, &mut properties, &mut warnings);

    let mut client_properties = Pairs::new();
    if family == Family::Bitnami {
        let before = properties.len();
        let has_file = container_files.may_have_logins();
        client_properties =
            bitnami::add_logins(variables, &container_files.jaas, has_file, &mut properties, &mut warnings)
                .map_err(ConfigError::Invalid)?;
        has_guessed |= properties.len() > before;
    }

    if is_set(&properties, "process.roles") {
        add(&mut properties, "controller.listener.names", "CONTROLLER");
    }
    if !properties.contains_key("log.dir") {
        add(&mut properties, "log.dirs", &container_files.data_dir);
    }
    set_for_container(&mut properties, &container_files.health);
    if let Some(class) = properties.get_mut("authorizer.class.name") {
        // Its name before Kafka 3.0.
        *class = class.replace("auth.SimpleAclAuthorizer", "authorizer.AclAuthorizer");
    }

    let useless = without_effect(&properties)?;
    ignored.extend(useless.iter().filter_map(|key| sources.remove(key)));
    let is_zookeeper_mode = !is_set(&properties, "process.roles");
    if variables
        .get("KAFKA_ENABLE_KRAFT")
        .is_some_and(|enabled| bitnami::is_yes(enabled) == is_zookeeper_mode)
    {
        ignored.push("KAFKA_ENABLE_KRAFT".to_owned());
    }
    ignored.sort();

    let advice = family::advice(family, is_zookeeper_mode).filter(|_| tag.is_none() && has_guessed);
    Ok(Translation { properties, without_effect: ignored, client_properties, advice, warnings })
}

/// How many brokers the cluster has at least, going by what the user has set.
fn known_brokers(variables: &Pairs, properties: &Pairs) -> i32 {
    let is_count = |key: &str| {
        ["replication.factor", "min.insync.replicas", "min.isr"].iter().any(|end| key.ends_with(end))
    };
    let counts =
        properties.iter().filter(|(key, _)| is_count(key)).filter_map(|(_, value)| value.trim().parse().ok());

    // Voters count only if they are brokers too.
    let is_combined = properties.get("process.roles").is_some_and(|roles| roles.contains(','));
    let voters = properties.get("controller.quorum.voters").filter(|_| is_combined);
    let voters = voters.and_then(|voters| i32::try_from(voters.matches('@').count()).ok());

    counts.chain(voters).chain(super::topics::most_replicas(variables)).fold(1, i32::max)
}

/// Fits the internal topics to a cluster with fewer brokers than Kafka's defaults need.
fn lower_factors(properties: &mut Pairs, brokers: i32) {
    for key in FACTORS.into_iter().filter(|_| brokers < 3) {
        add(properties, key, &if key.ends_with("min.isr") { 1 } else { brokers }.to_string());
    }
}

/// The variables that set no key, and that this family does not read.
fn ignored(variables: &Pairs, family: Family) -> Vec<String> {
    let is_ignored = |(name, value): &(&String, &String)| {
        meaning(name, value) == Some(Meaning::Useless)
            || is_unusable_blank(name, value)
            || (family != Family::Bitnami && USER_VARIABLES.contains(&name.as_str()))
    };
    variables.iter().filter(is_ignored).map(|(name, _)| name.clone()).collect()
}

/// Whether a variable is blank although its key needs a value, as with an unset `${…}` in a Compose file.
/// Bitnami's image skips such variables. Security settings stay errors, because their defaults protect
/// nothing.
fn is_unusable_blank(name: &str, value: &str) -> bool {
    let Some(Meaning::Key(key, _)) = meaning(name, value).filter(|_| value.trim().is_empty()) else {
        return false;
    };
    let is_invalid = || StaticConfig::new(Pairs::from([(key.clone(), String::new())])).is_err();
    !family::is_protection(&key) && (NEVER_EMPTY.contains(&key.as_str()) || is_invalid())
}

/// Sets the keys of Bitnami's `KAFKA_EXTRA_FLAGS`. Returns the name of the variable if it has other words
/// than `--override`.
fn add_overrides(variables: &Pairs, properties: &mut Pairs, sources: &mut Pairs) -> Option<String> {
    const NAME: &str = "KAFKA_EXTRA_FLAGS";
    let mut has_others = false;
    for (at, flag) in variables.get(NAME)?.split("--override").map(str::trim).enumerate() {
        match flag.trim_start_matches('=').split_once('=').filter(|_| at > 0) {
            Some((key, value)) => {
                properties.insert(key.to_owned(), value.to_owned());
                sources.insert(key.to_owned(), format!("{key} in {NAME}"));
            }
            None => has_others |= !flag.is_empty(),
        }
    }
    has_others.then(|| NAME.to_owned())
}

/// Adds what the scripts and the properties file of the original set, besides the replication factors.
fn add_packaged(
    variables: &Pairs,
    container_files: &ContainerFiles,
    properties: &mut Pairs,
    warnings: &mut Vec<String>,
) {
    let family = Family::of(variables);
    let tag = Family::of_tag(variables);

    let is_zookeeper_mode = is_set(properties, "zookeeper.connect") && !is_set(properties, "process.roles");
    if family == Family::Confluent && is_zookeeper_mode {
        const KEY: &str = "zookeeper.connection.timeout.ms";
        let named =
            variables.get("KAFKA_CUB_ZK_TIMEOUT").map(|text| text.trim()).filter(|text| !text.is_empty());
        let seconds = named.map_or(Ok(ZOOKEEPER_WAIT), str::parse).unwrap_or_else(|_| {
            warnings.push(format!("KAFKA_CUB_ZK_TIMEOUT is not a number of seconds. Using {ZOOKEEPER_WAIT}"));
            ZOOKEEPER_WAIT
        });
        // The key says how long the start waits. One that is no number stays, and the start names it.
        let wait = (u64::from(seconds) * 1000).min(i32::MAX as u64);
        if properties.get(KEY).is_none_or(|own| own.trim().parse().is_ok_and(|own: u64| own < wait)) {
            properties.insert(KEY.to_owned(), wait.to_string());
        }
    }

    if container_files.file.is_some() {
        return;
    }
    if tag == Some(Family::Wurstmeister) {
        add(properties, "group.initial.rebalance.delay.ms", "0");
    }
    if tag.is_some_and(|tag| tag != Family::Apache) {
        // These images set the key also beside `log.dir`, so their data is here.
        add(properties, "log.dirs", &container_files.data_dir);
    }

    if family == Family::Bitnami && !is_zookeeper_mode && is_set(properties, "controller.quorum.voters") {
        // The image for Kafka 3.4 had these defaults, and its files for clusters rely on them.
        add(properties, "process.roles", "broker,controller");
        if properties["process.roles"].contains(',') {
            add(properties, "listeners", "PLAINTEXT://:9092,CONTROLLER://:9093");
        }
    } else if family == Family::Bitnami
        && let Some(address) = controller_address(properties)
    {
        // The image for Kafka 4 needs no word about the quorum of a single controller.
        add(properties, "controller.quorum.bootstrap.servers", &address);
    }
}

fn add(properties: &mut Pairs, key: &str, value: &str) {
    properties.entry(key.to_owned()).or_insert_with(|| value.to_owned());
}

fn is_set(properties: &Pairs, key: &str) -> bool {
    properties.get(key).is_some_and(|value| !value.trim().is_empty())
}

/// The keys that variables set, and for each key the name of its variable.
fn properties_from_variables(variables: &Pairs) -> (Pairs, Pairs) {
    let mut ranked: BTreeMap<String, (Rank, &String, String)> = BTreeMap::new();
    let has_tag = Family::of_tag(variables).is_some();
    for (name, value) in variables.iter().filter(|(name, value)| !is_unusable_blank(name, value)) {
        let (key, rank, value) = match meaning(name, value) {
            Some(Meaning::Key(key, rank)) => (key, rank, as_in_file(value, has_tag)),
            Some(Meaning::Role) => {
                let roles = if value == "combined" { "broker,controller" } else { value };
                ("process.roles".to_owned(), Rank::Bare, roles.to_owned())
            }
            Some(Meaning::Image | Meaning::Java | Meaning::Useless | Meaning::Foreign) | None => continue,
        };
        if ranked.get(&key).is_none_or(|(other, ..)| *other <= rank) {
            ranked.insert(key, (rank, name, value));
        }
    }
    let sources = ranked.iter().map(|(key, (_, name, _))| (key.clone(), (*name).clone())).collect();
    (ranked.into_iter().map(|(key, (_, _, value))| (key, value)).collect(), sources)
}

/// The originals paste a value into a properties file. So a backslash continues a line or begins an escape,
/// and people write their JAAS texts and rules for that. The plain tag only continues lines: its users have
/// passwords with backslashes.
fn as_in_file(value: &str, has_tag: bool) -> String {
    let value = value.trim_start_matches([' ', '\t']);
    if !value.contains('\\') {
        return value.to_owned();
    }
    let pasted = || text::properties::read(format!("key={value}").as_bytes()).ok();
    // Lines that are not continued stay part of the value.
    let whole = has_tag.then(pasted).flatten().filter(|pairs| pairs.len() == 1);
    whole.and_then(|mut pairs| pairs.remove("key")).unwrap_or_else(|| {
        let mut lines = value.split("\\\n");
        let first = lines.next().unwrap_or_default().to_owned();
        lines.fold(first, |text, line| text + line.trim_start_matches([' ', '\t']))
    })
}

/// Early versions of wurstmeister's image make two listeners from names, hosts and ports: one for clients,
/// and one between the brokers. Returns the keys that it used.
fn named_listeners(properties: &mut Pairs) -> Vec<&'static str> {
    const KEYS: [&str; 6] = [
        "advertised.protocol.name",
        "advertised.host.name",
        "advertised.port",
        "protocol.name",
        "host.name",
        "port",
    ];
    let has = |key: &str| is_set(properties, key);
    if !has(KEYS[0])
        || !has("listener.security.protocol.map")
        || has("listeners")
        || has("advertised.listeners")
    {
        return Vec::new();
    }

    let [outer, outer_host, outer_port, inner, host, port] =
        KEYS.map(|key| properties.remove(key).filter(|value| !value.trim().is_empty()));
    let [outer, outer_host, host] = [outer, outer_host, host].map(Option::unwrap_or_default);
    let inner = inner.unwrap_or_else(|| outer.clone());
    let port = port.unwrap_or_else(|| "9092".to_owned());
    let outer_port = outer_port.unwrap_or_else(|| port.clone());

    let mut listeners = format!("{inner}://{host}:{port}");
    let mut advertised = format!("{outer}://{outer_host}:{outer_port}");
    if inner != outer {
        advertised = format!("{advertised},{listeners}");
        listeners = format!("{outer}://:{outer_port},{listeners}");
    }

    add(properties, "listeners", &listeners);
    add(properties, "advertised.listeners", &advertised);
    if !properties.contains_key("security.inter.broker.protocol") {
        add(properties, "inter.broker.listener.name", &inner);
    }
    KEYS.to_vec()
}

/// Translates the keys for addresses that Kafka 3.0 removed, unless there are new ones. Returns the keys that
/// it used.
fn modern_addresses(properties: &mut Pairs) -> Vec<&'static str> {
    const KEYS: [&str; 4] = ["advertised.host.name", "advertised.port", "host.name", "port"];
    if is_set(properties, "advertised.listeners") || !KEYS.iter().any(|key| is_set(properties, key)) {
        return Vec::new();
    }
    let [advertised_host, advertised_port, host, port] =
        KEYS.map(|key| properties.remove(key).filter(|value| !value.trim().is_empty()));
    let port = port.unwrap_or_else(|| "9092".to_owned());
    add(properties, "listeners", &format!("PLAINTEXT://{}:{port}", host.unwrap_or_default()));
    if let Some(host) = advertised_host {
        let port = advertised_port.unwrap_or(port);
        properties.insert("advertised.listeners".to_owned(), format!("PLAINTEXT://{host}:{port}"));
    }
    KEYS.to_vec()
}

/// Without `listeners`, the node listens at the ports that it advertises.
fn listeners_of_advertised(properties: &mut Pairs) {
    if is_set(properties, "listeners") || !is_set(properties, "advertised.listeners") {
        return;
    }
    let everywhere = |entry: &str| {
        let (name, address) = entry.trim().split_once("://")?;
        Some(format!("{name}://:{}", address.rsplit_once(':')?.1))
    };
    let listeners: Vec<String> =
        properties["advertised.listeners"].split(',').filter_map(everywhere).collect();
    properties.insert("listeners".to_owned(), listeners.join(","));
}

/// Whether nothing says to which cluster the node belongs.
fn is_without_cluster(properties: &Pairs) -> bool {
    let keys = [
        "process.roles",
        "zookeeper.connect",
        "controller.quorum.voters",
        "controller.quorum.bootstrap.servers",
    ];
    !keys.iter().any(|key| is_set(properties, key))
}

/// The address at which a controller reaches itself. `None` for other nodes, and without such a listener.
fn controller_address(properties: &Pairs) -> Option<String> {
    properties.get("process.roles").filter(|roles| roles.contains("controller"))?;
    let name = properties.get("controller.listener.names").map_or("CONTROLLER", String::as_str);
    let own = format!("{name}://");
    let address =
        properties.get("listeners")?.split(',').find_map(|entry| entry.trim().strip_prefix(&own))?;
    Some(match address.rsplit_once(':')? {
        ("" | "0.0.0.0" | "[::]", port) => format!("localhost:{port}"),
        _ => address.to_owned(),
    })
}

/// Makes a cluster of this node alone, as the properties file in the image of Apache Kafka does.
fn single_node(properties: &mut Pairs) {
    let id = ["node.id", "broker.id"].iter().find_map(|key| properties.get(*key)).cloned();
    let id = id.unwrap_or_else(|| "1".to_owned());
    add(properties, "node.id", &id);
    add(properties, "listeners", "PLAINTEXT://:9092");
    add(properties, "controller.listener.names", "CONTROLLER");
    properties.insert("process.roles".to_owned(), "broker,controller".to_owned());
    let controller = properties["controller.listener.names"].clone();
    let own = format!("{controller}://");
    let listeners = properties["listeners"].clone();
    let address = match controller_address(properties) {
        Some(address) => address,
        None => {
            properties.insert("listeners".to_owned(), format!("{listeners},{own}{PRIVATE_CONTROLLER}"));
            PRIVATE_CONTROLLER.to_owned()
        }
    };
    properties.insert("controller.quorum.voters".to_owned(), format!("{id}@{address}"));
    let map = properties.entry("listener.security.protocol.map".to_owned()).or_insert(PROTOCOLS.to_owned());
    if !map.split(',').any(|entry| entry.trim().starts_with(&format!("{controller}:"))) {
        map.push_str(&format!(",{controller}:PLAINTEXT"));
    }
}

/// Sets minikafka's own properties as a container needs them: health has a socket, whatever else the user has
/// set.
pub fn set_for_container(properties: &mut Pairs, health: &str) {
    properties.entry("advertise.reached.address".to_owned()).or_insert_with(|| "true".to_owned());
    let listeners = properties.entry("metrics.listener".to_owned()).or_default();
    *listeners = match listeners.trim() {
        "" | "off" => health.to_owned(),
        others if others.contains(health) => others.to_owned(),
        others => format!("{others},{health}"),
    };
}

/// Resolves the placeholders, and validates each value.
pub(crate) fn kafka_config(properties: &Pairs) -> Result<StaticConfig, ConfigError> {
    let mut resolved = properties.clone();
    providers::resolve(&mut resolved).map_err(|e| ConfigError::Invalid(e.to_string()))?;
    StaticConfig::new(resolved)
}

/// The properties that have no effect.
fn without_effect(properties: &Pairs) -> Result<Vec<String>, ConfigError> {
    let config = kafka_config(properties)?;
    Ok(config.unused().chain(config.unknown()).map(str::to_owned).collect())
}
