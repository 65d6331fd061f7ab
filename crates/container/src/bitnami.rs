//! Translates Bitnami's conventions for users (lists in variables) and keystores (fixed file names) into
//! Kafka properties.
//!
//! Invariant: the image's default password, which everybody knows, is only for an environment that is clearly
//! Bitnami's and says nothing else about logins. People mix the variables of several images. It never applies
//! beside a password, a JAAS configuration or a properties file of the user.

pub(super) mod stores;
mod zookeeper;

use std::collections::HashSet;
use std::io;

use security::jaas::JaasFile;
use security::sasl::Mechanism;

use super::client_auth;
use super::family::Family;
use super::java_options::JAAS_OPTION;
use super::variables::{Meaning, Pairs, Rank, meaning};

/// The variables whose value can also be in a file, which the variable `…_FILE` names.
const IN_FILES: [&str; 28] = [
    "KAFKA_CERTIFICATE_PASSWORD",
    "KAFKA_CFG_ADVERTISED_LISTENERS",
    "KAFKA_CFG_CONTROLLER_QUORUM_VOTERS",
    "KAFKA_CFG_INTER_BROKER_LISTENER_NAME",
    "KAFKA_CFG_LISTENERS",
    "KAFKA_CFG_LISTENER_SECURITY_PROTOCOL_MAP",
    "KAFKA_CFG_SASL_ENABLED_MECHANISMS",
    "KAFKA_CFG_SASL_MECHANISM_CONTROLLER_PROTOCOL",
    "KAFKA_CFG_SASL_MECHANISM_INTER_BROKER_PROTOCOL",
    "KAFKA_CFG_ZOOKEEPER_CONNECT",
    "KAFKA_CLIENT_PASSWORDS",
    "KAFKA_CLIENT_USERS",
    "KAFKA_CLUSTER_ID",
    "KAFKA_CONTROLLER_PASSWORD",
    "KAFKA_CONTROLLER_USER",
    "KAFKA_INITIAL_CONTROLLERS",
    "KAFKA_INTER_BROKER_PASSWORD",
    "KAFKA_INTER_BROKER_USER",
    "KAFKA_KRAFT_CLUSTER_ID",
    "KAFKA_OPTS",
    "KAFKA_TLS_CLIENT_AUTH",
    "KAFKA_TLS_TRUSTSTORE_FILE",
    "KAFKA_TLS_TYPE",
    "KAFKA_ZOOKEEPER_PASSWORD",
    "KAFKA_ZOOKEEPER_PROTOCOL",
    "KAFKA_ZOOKEEPER_TLS_KEYSTORE_PASSWORD",
    "KAFKA_ZOOKEEPER_TLS_TRUSTSTORE_PASSWORD",
    "KAFKA_ZOOKEEPER_USER",
];

/// The variables with the passwords of the image's users.
const PASSWORDS: [&str; 3] =
    ["KAFKA_CLIENT_PASSWORDS", "KAFKA_CONTROLLER_PASSWORD", "KAFKA_INTER_BROKER_PASSWORD"];

/// Names of older versions of the image, and those of today.
const OLD_NAMES: [(&str, &str); 5] = [
    ("KAFKA_CLIENT_USER", "KAFKA_CLIENT_USERS"),
    ("KAFKA_CLIENT_PASSWORD", "KAFKA_CLIENT_PASSWORDS"),
    ("KAFKA_BROKER_USER", "KAFKA_CLIENT_USERS"),
    ("KAFKA_BROKER_PASSWORD", "KAFKA_CLIENT_PASSWORDS"),
    ("KAFKA_CLIENT_LISTENER", "KAFKA_CLIENT_LISTENER_NAME"),
];

/// The beginnings of the keys that say how clients log in. A file for Bitnami's image sets them with
/// `KAFKA_CFG_`.
const ABOUT_LOGINS: [&str; 6] =
    ["advertised.listeners", "controller.", "inter.broker.listener", "listener", "sasl.", "security."];

/// The password of the image for users without one.
const DEFAULT_PASSWORD: &str = "bitnami";

/// The mechanisms of the image, if `sasl.enabled.mechanisms` names none.
const MECHANISMS: [&str; 3] = ["PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512"];

/// Whether the image takes a value for true.
pub(super) fn is_yes(value: &str) -> bool {
    ["1", "true", "yes"].contains(&value.trim().to_lowercase().as_str())
}

/// Replaces variables that stand for files, and old names, by those that they mean. What the user has set
/// directly wins.
///
/// # Errors
///
/// A file cannot be read, or a password is a placeholder that nothing has replaced.
pub(super) fn in_files(
    mut variables: Pairs,
    read: impl Fn(&str) -> io::Result<String>,
) -> Result<Pairs, String> {
    let is_placeholder = |name: &&str| {
        variables.get(*name).is_some_and(|value| settings::providers::placeholders(value).next().is_some())
    };
    if let Some(name) = PASSWORDS.into_iter().find(is_placeholder) {
        return Err(format!("{name} contains a ${{…}} that nothing has replaced. Set the password itself"));
    }

    for name in IN_FILES {
        let variable = format!("{name}_FILE");
        let Some(path) = variables.remove(&variable).filter(|path| !path.is_empty()) else { continue };
        let text = read(&path).map_err(|error| format!("{variable}: {path}: {error}"))?;
        variables.entry(name.to_owned()).or_insert_with(|| text.trim_end_matches(['\r', '\n']).to_owned());
    }
    for (old, name) in OLD_NAMES {
        if let Some(value) = variables.remove(old) {
            variables.entry(name.to_owned()).or_insert(value);
        }
    }
    Ok(variables)
}

/// Like [`in_files`], and adds the variables for the keystores that are mounted.
///
/// # Errors
///
/// A file cannot be read, or a variable may ask for a protection and does not count here.
pub(super) fn mounted(variables: Pairs, read: impl Fn(&str) -> io::Result<String>) -> Result<Pairs, String> {
    let mut variables = in_files(variables, &read)?;
    let dir = ignored_dir(&variables).unwrap_or_default();
    let protects = |file: &str| {
        let text = read(&format!("{dir}/{file}")).unwrap_or_default().to_lowercase();
        let mut lines = text.lines().filter(|line| !line.trim_start().starts_with('#'));
        lines.any(|line| ["authorizer", "loginmodule", "sasl", "ssl"].iter().any(|word| line.contains(word)))
    };
    if !dir.is_empty() && (protects("server.properties") || protects("kafka_jaas.conf")) {
        return Err(format!(
            "KAFKA_MOUNTED_CONF_DIR is not supported, and {dir} contains security settings. Mount the files in \
             /bitnami/kafka/config, or use minikafka:bitnami with a writable root file system"
        ));
    }
    stores::add(&mut variables, &read)?;
    zookeeper::add(&mut variables, &read)?;
    Ok(variables)
}

/// `KAFKA_MOUNTED_CONF_DIR`, if its files are not read. The start script of the tag copies them, and removes
/// the variable.
fn ignored_dir(variables: &Pairs) -> Option<&str> {
    let dir = variables.get("KAFKA_MOUNTED_CONF_DIR")?.trim_end_matches('/');
    (!["", "/bitnami/kafka/config"].contains(&dir)).then_some(dir)
}

/// Returns a warning if `KAFKA_TLS_TYPE` is unknown.
pub(super) fn check_tls_type(variables: &Pairs) -> Option<String> {
    let value = variables.get("KAFKA_TLS_TYPE")?;
    let is_known = ["", "JKS", "PEM", "PKCS12"].contains(&value.trim().to_uppercase().as_str());
    (!is_known).then(|| {
        format!("KAFKA_TLS_TYPE: {value} is neither JKS nor PEM. Using whichever keystore is mounted")
    })
}

/// Rejects variables that ask for client certificates in vain. Bitnami's scripts do not read them either.
pub(super) fn check_client_auth(variables: &Pairs, properties: &Pairs) -> Result<(), String> {
    let is_required =
        |pairs: &Pairs, name: &str| pairs.get(name).is_some_and(|value| value.trim() == "required");
    let mut names = ["KAFKA_TLS_INTER_BROKER_AUTH", "KAFKA_TLS_CONTROLLER_AUTH"].into_iter();
    match names.find(|name| is_required(variables, name) && !is_required(properties, client_auth::KEY)) {
        Some(name) => {
            Err(format!("{name} would not be enforced. Set KAFKA_TLS_<LISTENER>_CLIENT_AUTH instead"))
        }
        None => Ok(()),
    }
}

/// Spells out that the image's default for `ssl.client.auth` is not meant for listeners with SASL.
pub(super) fn exempt_sasl_listeners(properties: &mut Pairs) {
    for name in listeners_with("SASL_SSL", properties) {
        let key = format!("listener.name.{}.{}", name.to_lowercase(), client_auth::KEY);
        properties.entry(key).or_insert_with(|| "none".to_owned());
    }
}

/// Gives the listeners their mechanisms and users. Returns the keys with which a tool reaches the listener
/// for clients.
///
/// # Errors
///
/// The controllers have no login for each other.
pub(super) fn add_logins(
    variables: &Pairs,
    jaas: &JaasFile,
    has_own_file: bool,
    properties: &mut Pairs,
    warnings: &mut Vec<String>,
) -> Result<Pairs, String> {
    add_mechanisms(jaas, properties);
    let users = Users::of(variables, has_own_file);
    if let Some(users) = &users {
        if users.lists_differ {
            let names: Vec<&str> = users.clients.iter().map(|user| user.name.as_str()).collect();
            warnings.push(format!(
                "KAFKA_CLIENT_PASSWORDS needs one password for each user of KAFKA_CLIENT_USERS. Only these users exist: {}",
                if names.is_empty() { "(none)".to_owned() } else { names.join(", ") }
            ));
        }
        warnings.extend(add_users(users, properties)?);
    }
    Ok(keys_of_clients(variables, users.as_ref().and_then(|users| users.clients.first()), properties))
}

/// The keys for `producer.properties` and `consumer.properties`: the stores of the node, and the login of the
/// first user.
fn keys_of_clients(variables: &Pairs, user: Option<&User>, properties: &Pairs) -> Pairs {
    let with_sasl = listeners_with("SASL_", properties);
    let with_tls = listeners_with("SSL", properties);
    let is_store =
        |key: &str| !with_tls.is_empty() && (key.starts_with("ssl.key") || key.starts_with("ssl.truststore"));
    let mut keys = properties.clone();
    keys.retain(|key, _| is_store(key));
    let get = |name: &str| variables.get(name).map(String::as_str).filter(|value| !value.is_empty());
    let listener = get("KAFKA_CLIENT_LISTENER_NAME").unwrap_or("CLIENT").to_owned();
    let enabled = properties.get("sasl.enabled.mechanisms").map_or("", String::as_str);
    let strongest = MECHANISMS.into_iter().rev().find(|mechanism| enabled.contains(mechanism));
    let mechanism = get("KAFKA_CLIENT_SASL_MECHANISM").or(strongest).filter(|_| !with_sasl.is_empty());
    if let (Some(user), Some(mechanism)) = (user, mechanism) {
        keys.insert("sasl.mechanism".to_owned(), mechanism.to_owned());
        keys.insert("sasl.jaas.config".to_owned(), login_module(mechanism, Some(user), &[]));
    }
    let protocol = match (with_sasl.contains(&listener), with_tls.contains(&listener)) {
        (true, true) => "SASL_SSL",
        (true, false) => "SASL_PLAINTEXT",
        (false, true) => "SSL",
        (false, false) => return keys,
    };
    keys.insert("security.protocol".to_owned(), protocol.to_owned());
    keys
}

/// A user with a password.
#[derive(Clone, PartialEq)]
struct User {
    name: String,
    password: String,
}

/// The users of the image: those of clients, that of the brokers, and that of the controllers. Only those
/// with a password exist.
pub(super) struct Users {
    clients: Vec<User>,
    broker: Option<User>,
    controller: Option<User>,
    /// Whether a variable has a JAAS text.
    has_jaas: bool,
    /// Whether the lists of client users and passwords have different lengths.
    lists_differ: bool,
}

impl Users {
    /// The users that the variables make. `None` for other images, and beside a JAAS file. `has_own_file`
    /// says whether the user has put properties into the container.
    pub(super) fn of(variables: &Pairs, has_own_file: bool) -> Option<Self> {
        let has_jaas_file = variables.get("KAFKA_OPTS").is_some_and(|value| value.contains(JAAS_OPTION));
        if has_jaas_file || Family::of(variables) != Family::Bitnami {
            return None;
        }
        let get = |name: &str| variables.get(name).map(String::as_str);
        // A file that is not read may contain the real credentials.
        let has_file = has_own_file || ignored_dir(variables).is_some();
        let has_jaas =
            variables.keys().any(|name| name.ends_with("_SASL_JAAS_CONFIG") && !name.contains("_ZOOKEEPER_"));
        let has_password = PASSWORDS.iter().any(|name| get(name).is_some_and(|value| !value.is_empty()));
        let has_logins = has_file || has_jaas || has_password;
        let default = (!has_logins && is_clearly_bitnamis(variables)).then_some(DEFAULT_PASSWORD);

        let names = get("KAFKA_CLIENT_USERS").unwrap_or("user");
        let has_names = entries(names).any(|name| !name.is_empty());
        let own = get("KAFKA_CLIENT_PASSWORDS");
        let passwords = own.or(default.filter(|_| has_names));
        let (mut clients, lists_differ) = paired(names, passwords.unwrap_or_default());
        if lists_differ && own.is_none() {
            clients.clear();
        }
        let default = default.filter(|_| !lists_differ);
        let one = |role: &str, name: &str| {
            let name = get(&format!("KAFKA_{role}_USER")).filter(|name| !name.is_empty()).unwrap_or(name);
            let known =
                clients.iter().find(|client| client.name == name).map(|client| client.password.as_str());
            let password = get(&format!("KAFKA_{role}_PASSWORD")).or(known).or(default);
            let password = password.filter(|password| !password.is_empty())?;
            Some(User { name: name.to_owned(), password: password.to_owned() })
        };
        // The listener between brokers accepts the clients anyway.
        let first_client = || clients.first().filter(|_| get("KAFKA_INTER_BROKER_USER").is_none()).cloned();
        let broker = one("INTER_BROKER", "user").or_else(first_client);
        let controller = one("CONTROLLER", "controller_user");
        Some(Self { clients, broker, controller, has_jaas, lists_differ })
    }
}

/// The entries of a list. Spaces separate them too, but only commas and semicolons can leave an empty one.
fn entries(list: &str) -> impl Iterator<Item = &str> + Clone {
    list.split([',', ';']).flat_map(|part| {
        let gap = part.trim_matches(' ').is_empty().then_some("");
        part.split(' ').filter(|word| !word.is_empty()).chain(gap)
    })
}

/// Pairs a list of names with a list of passwords, and says whether their lengths differ. An empty list gives
/// nobody a login: it is often an unset `${…}` in a file that needs none.
fn paired(names: &str, passwords: &str) -> (Vec<User>, bool) {
    let lists = [names, passwords].map(entries);
    let counts = lists.clone().map(|list| list.filter(|word| !word.is_empty()).count());
    // A password may contain a separator, and its first word must not be enough to log in.
    if counts[1] > counts[0] {
        return (Vec::new(), true);
    }
    let differ = counts[0] != counts[1] && counts[1] > 0;
    // If an entry is missing, its gap must keep the later passwords with their users.
    let [names, passwords] = lists.map(|list| list.filter(move |word| differ || !word.is_empty()));
    let pairs = names.zip(passwords).filter(|(name, password)| !name.is_empty() && !password.is_empty());
    (
        pairs.map(|(name, password)| User { name: name.to_owned(), password: password.to_owned() }).collect(),
        differ,
    )
}

/// Whether this is one of several controllers that authenticate to each other with SASL.
fn has_sasl_quorum(properties: &Pairs) -> bool {
    let list = |key: &str| properties.get(key).map_or("", String::as_str).split(',').map(str::trim);
    let is_of_controllers = |name: &String| list("controller.listener.names").any(|other| other == name);
    list("controller.quorum.voters").count() > 1
        && listeners_with("SASL_", properties).iter().any(is_of_controllers)
}

/// Whether the listeners are set in Bitnami's way and in no other, and no variable seems to be meant for a
/// login without being one. The tag leaves no doubt about the listeners.
fn is_clearly_bitnamis(variables: &Pairs) -> bool {
    let has_tag = Family::of_tag(variables).is_some();
    let speaks_against = |(name, value): (&String, &String)| match meaning(name, value) {
        Some(Meaning::Key(key, Rank::Kafka))
            if !has_tag && ABOUT_LOGINS.iter().any(|start| key.starts_with(start)) =>
        {
            true
        }
        Some(Meaning::Key(key, _)) => {
            let is_of_login = ["user", "pass", "jaas"].iter().any(|word| key.contains(word));
            let is_known = ["ssl.", "zookeeper.", "super.users", "sasl.jaas.config"]
                .iter()
                .any(|part| key.contains(part));
            is_of_login && !is_known
        }
        _ => false,
    };
    (has_tag || variables.contains_key("KAFKA_CFG_LISTENERS")) && !variables.iter().any(speaks_against)
}

/// Whether a JAAS text or a user for SCRAM has the password that everybody knows.
pub(super) fn has_default_password(text: &str) -> bool {
    text.contains(&format!("=\"{DEFAULT_PASSWORD}\""))
        || text.ends_with(&format!("password={DEFAULT_PASSWORD}]"))
}

/// A user for one mechanism of SCRAM.
pub struct ScramUser {
    pub(super) mechanism: String,
    pub(super) name: String,
    pub(super) password: String,
}

impl ScramUser {
    /// The value of `storage format --add-scram`.
    pub(super) fn option(&self) -> String {
        format!("{}=[name={},password={}]", self.mechanism, self.name, self.password)
    }
}

/// The names of the listeners whose protocol has this part.
fn listeners_with(part: &str, properties: &Pairs) -> Vec<String> {
    let list = |key: &str| properties.get(key).map_or("", |value| value).split(',').map(str::trim);
    let fits = |listener: &&str| {
        let mut map = list("listener.security.protocol.map").filter_map(|entry| entry.split_once(':'));
        let protocol = map.find(|(name, _)| name == listener).map_or(*listener, |(_, protocol)| protocol);
        protocol.contains(part)
    };
    list("listeners")
        .filter_map(|entry| Some(entry.split_once("://")?.0))
        .filter(fits)
        .map(str::to_owned)
        .collect()
}

/// Sets the mechanisms of the image, unless the user has named some: Kafka's own default is Kerberos. A
/// listener with a block in the JAAS file gets only those for which it has a login module.
fn add_mechanisms(jaas: &JaasFile, properties: &mut Pairs) {
    const KEY: &str = "sasl.enabled.mechanisms";
    if properties.contains_key(KEY) {
        return;
    }

    let of_listener = |name: String| {
        let block = jaas.get(&format!("{name}.KafkaServer")).or_else(|| jaas.get("KafkaServer"));
        let has_module = |mechanism: &&str| {
            let module = Mechanism::from_name(mechanism).map(Mechanism::login_module);
            block.into_iter().flatten().any(|entry| Some(entry.module.as_str()) == module)
                || properties.contains_key(&format!(
                    "listener.name.{name}.{}.sasl.jaas.config",
                    mechanism.to_lowercase()
                ))
        };

        let found: Vec<&str> = MECHANISMS.into_iter().filter(has_module).collect();
        // If a module is missing then, the start names it.
        let own = if block.is_none() || found.is_empty() { MECHANISMS.to_vec() } else { found };
        (name, own)
    };

    let listeners: Vec<_> =
        listeners_with("SASL_", properties).iter().map(|name| of_listener(name.to_lowercase())).collect();

    let is_used = |mechanism: &&str| listeners.iter().any(|(_, own)| own.contains(mechanism));
    let all: Vec<&str> = MECHANISMS.into_iter().filter(is_used).collect();

    for (name, own) in listeners.iter().filter(|(_, own)| *own != all) {
        properties.entry(format!("listener.name.{name}.{KEY}")).or_insert_with(|| own.join(","));
    }
    if !all.is_empty() {
        properties.insert(KEY.to_owned(), all.join(","));
    }
}

/// Gives each listener with SASL its users, unless it has some. Comes after [`add_mechanisms`]. Returns
/// a warning if there are no users for clients.
fn add_users(users: &Users, properties: &mut Pairs) -> Result<Option<String>, String> {
    let names = listeners_with("SASL_", properties);
    let has_jaas = properties.keys().any(|key| key.ends_with(".sasl.jaas.config"));

    let mut warning = None;
    let mechanisms = properties.get("sasl.enabled.mechanisms").cloned().unwrap_or_default();
    let between = properties.get("inter.broker.listener.name").map_or("INTERNAL", |name| name).to_owned();
    let of_controllers = properties.get("controller.listener.names").cloned().unwrap_or_default();

    for name in names.iter().map(String::as_str) {
        let prefix = format!("listener.name.{}", name.to_lowercase());
        let is_of_controllers = of_controllers.split(',').any(|other| other.trim() == name);
        let mechanisms = match properties.get("sasl.mechanism.controller.protocol") {
            Some(mechanism) if is_of_controllers => mechanism.clone(),
            _ => mechanisms.clone(),
        };

        // Each listener accepts only the users that belong on it.
        let (own, accepted) = if is_of_controllers {
            (users.controller.as_ref(), users.controller.as_slice().to_vec())
        } else if name == between {
            let broker = users.broker.iter().filter(|broker| !users.clients.contains(broker));
            (users.broker.as_ref(), users.clients.iter().chain(broker).cloned().collect())
        } else {
            (None, users.clients.clone())
        };

        if !is_of_controllers && accepted.is_empty() && !has_jaas {
            warning = Some(format!(
                "Listener {name} uses SASL but has no users, and Bitnami's default password does not apply. Set \
                 KAFKA_CLIENT_USERS and KAFKA_CLIENT_PASSWORDS, or provide a JAAS configuration"
            ));
        }

        let has_text = users.has_jaas
            || properties
                .keys()
                .any(|key| key.starts_with(&format!("{prefix}.")) && key.ends_with(".sasl.jaas.config"));
        let lacks_login = is_of_controllers && own.is_none() && !has_text;
        if lacks_login {
            warning.get_or_insert_with(|| {
                format!(
                    "Other nodes cannot log in on listener {name} until you set KAFKA_CONTROLLER_PASSWORD"
                )
            });
        }
        if lacks_login && has_sasl_quorum(properties) {
            return Err(format!(
                "Listener {name} uses SASL, but the controllers have no credentials and cannot form a quorum. \
                 Set KAFKA_CONTROLLER_PASSWORD"
            ));
        }

        for mechanism in mechanisms.split(',').map(str::trim) {
            let key = format!("{prefix}.{}.sasl.jaas.config", mechanism.to_lowercase());
            properties.entry(key).or_insert_with(|| login_module(mechanism, own, &accepted));
        }
        properties.entry(format!("{prefix}.sasl.enabled.mechanisms")).or_insert(mechanisms);
    }

    Ok(warning)
}

/// The text of `sasl.jaas.config`. With SCRAM, the metadata has the users that are accepted.
fn login_module(mechanism: &str, own: Option<&User>, accepted: &[User]) -> String {
    let quoted = |text: &str| format!("\"{}\"", text.replace('\\', "\\\\").replace('"', "\\\""));
    let mut text = match mechanism {
        "PLAIN" => "org.apache.kafka.common.security.plain.PlainLoginModule required".to_owned(),
        _ => "org.apache.kafka.common.security.scram.ScramLoginModule required".to_owned(),
    };
    if let Some(User { name, password }) = own {
        text.push_str(&format!(" username={} password={}", quoted(name), quoted(password)));
    }
    for User { name, password } in accepted.iter().filter(|_| mechanism == "PLAIN") {
        text.push_str(&format!(" user_{name}={}", quoted(password)));
    }
    text + ";"
}

/// The users that the metadata must have. `properties` are those of the node. Every listener accepts these
/// users. So brokers and controllers get one only for the mechanism with which they log in.
pub(super) fn scram_users(users: &Users, properties: &Pairs) -> Vec<ScramUser> {
    let Users { clients, broker, controller, .. } = users;
    let value = |key: &str| properties.get(key).map_or("", |value| value.trim()).to_owned();
    let enabled = value("sasl.enabled.mechanisms");

    let mut all: Vec<(String, &User)> = Vec::new();
    for mechanism in enabled.split(',') {
        all.extend(clients.iter().map(|user| (mechanism.trim().to_owned(), user)));
    }
    for (key, user) in
        [("sasl.mechanism.inter.broker.protocol", broker), ("sasl.mechanism.controller.protocol", controller)]
    {
        all.extend(user.iter().map(|user| (value(key), user)));
    }

    let mut seen = HashSet::new();
    let scram = all
        .iter()
        .filter(|(mechanism, user)| mechanism.starts_with("SCRAM-") && seen.insert((mechanism, &user.name)));
    scram
        .map(|(mechanism, User { name, password })| ScramUser {
            mechanism: mechanism.clone(),
            name: name.clone(),
            password: password.clone(),
        })
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn pairs(all: &[(&str, &str)]) -> Pairs {
        all.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect()
    }

    /// The users of an environment that has Bitnami's listeners too.
    fn users(more: &[(&str, &str)]) -> Option<Users> {
        Users::of(&pairs(&[&[("KAFKA_CFG_LISTENERS", "…")], more].concat()), false)
    }

    #[test]
    fn users_are_added_to_sasl_listeners_only() {
        let two = users(&[("KAFKA_CLIENT_USERS", "a, b"), ("KAFKA_CLIENT_PASSWORDS", "1,\"2")]).unwrap();
        let mut properties = pairs(&[
            ("listeners", "CLIENT://:9092,CONTROLLER://:9093,INTERNAL://:9094"),
            (
                "listener.security.protocol.map",
                "CLIENT:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT,INTERNAL:SASL_PLAINTEXT",
            ),
            ("controller.listener.names", "CONTROLLER"),
            ("inter.broker.listener.name", "INTERNAL"),
            ("sasl.enabled.mechanisms", "PLAIN,SCRAM-SHA-512"),
        ]);
        assert_eq!(add_users(&two, &mut properties), Ok(None));
        let module =
            |key: &str| properties[&format!("listener.name.{key}.sasl.jaas.config")].split_once(" required");
        assert_eq!(module("client.plain").unwrap().1, r#" user_a="1" user_b="\"2";"#);
        assert_eq!(module("client.scram-sha-512").unwrap().1, ";");
        let inside = r#" username="a" password="1" user_a="1" user_b="\"2";"#;
        assert_eq!(module("internal.plain").unwrap().1, inside);
        assert!(!properties.keys().any(|key| key.starts_with("listener.name.controller")));
        let scram = scram_users(&two, &properties);
        assert_eq!(scram[0].option(), "SCRAM-SHA-512=[name=a,password=1]");
        properties.insert("sasl.mechanism.inter.broker.protocol".to_owned(), "SCRAM-SHA-512".to_owned());
        assert_eq!(scram_users(&two, &properties).len(), 2, "nobody has a default password");
    }

    #[test]
    fn no_default_password_exists_once_the_user_has_set_any() {
        let passwords = |users: Users| {
            let all = users.clients.into_iter().chain(users.broker).chain(users.controller);
            all.map(|user| user.password).collect::<Vec<_>>()
        };
        assert_eq!(passwords(users(&[]).unwrap()), [DEFAULT_PASSWORD; 3]);
        for name in PASSWORDS.into_iter().chain(["KAFKA_CFG_LISTENER_NAME_A_PLAIN_SASL_JAAS_CONFIG"]) {
            assert!(passwords(users(&[(name, "own")]).unwrap()).iter().all(|it| it == "own"), "{name}");
        }
    }

    #[test]
    fn default_password_never_overrides_configured_credentials() {
        let one = users(&[("KAFKA_CLIENT_PASSWORDS", "secret")]).unwrap();
        assert_eq!(one.broker.unwrap().password, "secret");
        let own = ("KAFKA_CFG_LISTENER_NAME_CLIENT_PLAIN_SASL_JAAS_CONFIG", "…");
        assert!(users(&[own]).unwrap().clients.is_empty());
        assert!(users(&[("KAFKA_OPTS", "-Djava.security.auth.login.config=/jaas")]).is_none());
        assert!(users(&[("KAFKA_CLIENT_PASSWORDS", "")]).unwrap().clients.is_empty());
    }

    /// The fallback applies if Bitnami's default password is disabled.
    #[test]
    fn inter_broker_login_falls_back_to_the_first_client_user() {
        let mixed = [
            ("KAFKA_INTER_BROKER_LISTENER_NAME", "INTERNAL"),
            ("KAFKA_CLIENT_USERS", "alice"),
            ("KAFKA_CLIENT_PASSWORDS", "secret"),
        ];
        let users = users(&mixed).unwrap();
        assert_eq!(
            users.broker.as_ref().map(|user| (&*user.name, &*user.password)),
            Some(("alice", "secret"))
        );
        let properties = |voters| {
            pairs(&[
                ("listeners", "CONTROLLER://:9093"),
                ("listener.security.protocol.map", "CONTROLLER:SASL_PLAINTEXT"),
                ("controller.listener.names", "CONTROLLER"),
                ("controller.quorum.voters", voters),
                ("sasl.enabled.mechanisms", "PLAIN"),
            ])
        };
        assert!(add_users(&users, &mut properties("1@a:9093")).is_ok());
        let refusal = add_users(&users, &mut properties("1@a:9093,2@b:9093")).unwrap_err();
        assert!(refusal.contains("KAFKA_CONTROLLER_PASSWORD"), "{refusal}");
    }

    #[test]
    fn user_without_a_password_is_not_created() {
        for (names, passwords, expected) in [
            ("a,b", "1", "a=1"),
            ("a", "1 2", ""),
            ("a,b,c", "1, 2", "a=1 b=2"),
            ("a,b,c", "1,,3", "a=1 c=3"),
        ] {
            let (users, differ) = paired(names, passwords);
            let users: Vec<_> = users.iter().map(|user| format!("{}={}", user.name, user.password)).collect();
            assert_eq!((users.join(" ").as_str(), differ), (expected, true));
        }
    }

    #[test]
    fn keystore_is_found_at_the_fixed_bitnami_path() {
        let read = |path: &str| match path {
            "/bitnami/kafka/config/certs/kafka.keystore.jks" => Err(io::ErrorKind::InvalidData.into()),
            "/run/password" => Ok("secret\n".to_owned()),
            _ => Err(io::ErrorKind::NotFound.into()),
        };
        let variables = pairs(&[
            ("KAFKA_CERTIFICATE_PASSWORD_FILE", "/run/password"),
            ("KAFKA_CFG_SSL_KEY_PASSWORD", "own"),
            ("KAFKA_TLS_CLIENT_AUTH_FILE", "/run/password"),
        ]);
        let mounted = mounted(variables, read).unwrap();
        assert_eq!(mounted["KAFKA_SSL_KEYSTORE_LOCATION"], "/bitnami/kafka/config/certs/kafka.keystore.jks");
        assert_eq!(mounted["KAFKA_SSL_KEYSTORE_PASSWORD"], "secret");
        assert!(
            mounted["KAFKA_TLS_CLIENT_AUTH"] == "secret" && !mounted.contains_key("KAFKA_SSL_CLIENT_AUTH")
        );
        assert!(!mounted.contains_key("KAFKA_SSL_KEY_PASSWORD"));
    }
}
