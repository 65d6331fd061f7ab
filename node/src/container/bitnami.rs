//! Users and certificates in the way of Bitnami's image: users are lists in variables, and key stores have fixed names in one
//! folder. Here they become the properties that Apache Kafka has for them.
//!
//! Invariant: the image's default password, which everybody knows, is only for an environment that is clearly Bitnami's and says
//! nothing else about logins. People mix the variables of several images.

mod stores;

use std::collections::HashSet;
use std::io;

use security::jaas::JaasFile;
use security::sasl::Mechanism;

use super::variables::{Family, Meaning, Pairs, Rank, meaning};

/// The variables whose value can also be in a file, which the variable `…_FILE` names.
const IN_FILES: [&str; 12] = [
    "KAFKA_CERTIFICATE_PASSWORD",
    "KAFKA_CFG_SASL_ENABLED_MECHANISMS",
    "KAFKA_CLIENT_PASSWORDS",
    "KAFKA_CLIENT_USERS",
    "KAFKA_CONTROLLER_PASSWORD",
    "KAFKA_CONTROLLER_USER",
    "KAFKA_INTER_BROKER_PASSWORD",
    "KAFKA_INTER_BROKER_USER",
    "KAFKA_TLS_CLIENT_AUTH",
    "KAFKA_TLS_TRUSTSTORE_FILE",
    "KAFKA_TLS_TYPE",
    "KAFKA_ZOOKEEPER_PROTOCOL",
];

/// The beginnings of the keys that say how clients log in. A file for Bitnami's image sets them with `KAFKA_CFG_`.
const ABOUT_LOGINS: [&str; 6] =
    ["advertised.listeners", "controller.", "inter.broker.listener", "listener", "sasl.", "security."];

/// The option of a JVM that names a JAAS file.
const JAAS_OPTION: &str = "java.security.auth.login.config";

/// The password of the image for users without one.
const DEFAULT_PASSWORD: &str = "bitnami";

/// The mechanisms of the image, if `sasl.enabled.mechanisms` names none.
const MECHANISMS: [&str; 3] = ["PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512"];

/// Replaces variables that stand for files by those that they mean. What the user has set directly wins.
///
/// # Errors
///
/// A file that a variable names cannot be read, or a variable may ask for a protection and does not count here.
pub(super) fn mounted(
    mut variables: Pairs,
    read: impl Fn(&str) -> io::Result<String>,
) -> Result<Pairs, String> {
    for name in IN_FILES {
        let variable = format!("{name}_FILE");
        if let Some(path) = variables.remove(&variable) {
            let text = read(&path).map_err(|error| format!("{variable}: {path}: {error}"))?;
            variables
                .entry(name.to_owned())
                .or_insert_with(|| text.trim_end_matches(['\r', '\n']).to_owned());
        }
    }
    // Older versions of the image have one user, and these names.
    for name in ["KAFKA_CLIENT_USER", "KAFKA_CLIENT_PASSWORD"] {
        if let Some(value) = variables.remove(name) {
            variables.entry(format!("{name}S")).or_insert(value);
        }
    }
    for (name, value) in variables.iter().filter(|(_, value)| !value.is_empty()) {
        let remedy = match name.as_str() {
            "KAFKA_OPTS_FILE" => "set KAFKA_OPTS",
            "KAFKA_MOUNTED_CONF_DIR" if value.trim_end_matches('/') != "/bitnami/kafka/config" => {
                "mount the files in /bitnami/kafka/config"
            }
            "KAFKA_EXTRA_FLAGS"
                if ["ssl.", "sasl.", "authorizer.", "security."].iter().any(|part| value.contains(part)) =>
            {
                "set the keys with KAFKA_CFG_"
            }
            _ => continue,
        };
        return Err(format!(
            "{name} is not supported, and a protection could be missing without it: {remedy}"
        ));
    }
    stores::add(&mut variables, &read)?;
    Ok(variables)
}

/// `KAFKA_OPTS` with the JAAS file that is mounted in one of the image's places for it. `None` if there is none, or one is named.
pub(super) fn options_with_jaas_file(variables: &Pairs, exists: impl Fn(&str) -> bool) -> Option<String> {
    let options = variables.get("KAFKA_OPTS").map_or("", |options| options);
    let folders = ["/opt/bitnami/kafka/config", "/opt/bitnami/kafka/conf", "/bitnami/kafka/config"];
    let file = folders.iter().map(|folder| format!("{folder}/kafka_jaas.conf")).find(|file| exists(file))?;
    (!options.contains(JAAS_OPTION)).then(|| format!("{options} -D{JAAS_OPTION}={file}"))
}

/// A user with a password.
#[derive(Clone)]
struct User {
    name: String,
    password: String,
}

/// The users of the image: those of clients, that of the brokers, and that of the controllers. Only those with a password exist.
pub(super) struct Users {
    clients: Vec<User>,
    broker: Option<User>,
    controller: Option<User>,
    /// Whether a variable has a JAAS text.
    has_jaas: bool,
}

impl Users {
    /// The users that the variables make. `None` for other images, and beside a JAAS file. `has_own_file` says whether the user
    /// has put properties into the container.
    ///
    /// # Errors
    ///
    /// The lists of users and passwords do not fit together.
    pub(super) fn of(variables: &Pairs, has_own_file: bool) -> Result<Option<Self>, String> {
        let has_jaas_file = variables.values().any(|value| value.contains(JAAS_OPTION));
        if has_jaas_file || !Family::of(variables.keys().map(String::as_str)).has_users {
            return Ok(None);
        }
        let get = |name: &str| variables.get(name).map(String::as_str);
        let default = (!has_own_file && is_clearly_bitnamis(variables)).then_some(DEFAULT_PASSWORD);
        // Who has written a JAAS text does not expect one more user.
        let has_jaas = variables.keys().any(|name| name.ends_with("_SASL_JAAS_CONFIG"));
        let list = |text: &str| -> Vec<String> {
            text.split([',', ';', ' ']).filter(|word| !word.is_empty()).map(str::to_owned).collect()
        };
        let names = list(get("KAFKA_CLIENT_USERS").unwrap_or("user"));
        let passwords = get("KAFKA_CLIENT_PASSWORDS").or(default.filter(|_| !has_jaas && !names.is_empty()));
        // An empty variable gives nobody a login. It is often an unset `${…}` in a file that needs none.
        let passwords = passwords.map(list).filter(|passwords| !passwords.is_empty());
        if passwords.as_ref().is_some_and(|passwords| passwords.len() != names.len()) {
            return Err(
                "KAFKA_CLIENT_PASSWORDS needs one password for each user of KAFKA_CLIENT_USERS".to_owned()
            );
        }
        let clients = names.into_iter().zip(passwords.unwrap_or_default());
        let clients: Vec<User> = clients.map(|(name, password)| User { name, password }).collect();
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
        Ok(Some(Self { clients, broker, controller, has_jaas }))
    }
}

/// Whether the listeners are set in Bitnami's way and in no other, and no variable seems to be meant for a login without being one.
fn is_clearly_bitnamis(variables: &Pairs) -> bool {
    let speaks_against = |(name, value): (&String, &String)| match meaning(name, value) {
        Some(Meaning::Key(key, Rank::Kafka)) if ABOUT_LOGINS.iter().any(|start| key.starts_with(start)) => {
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
    variables.contains_key("KAFKA_CFG_LISTENERS") && !variables.iter().any(speaks_against)
}

/// Whether a JAAS text or a user for SCRAM has the password that everybody knows.
pub(super) fn has_default_password(text: &str) -> bool {
    text.contains(&format!("=\"{DEFAULT_PASSWORD}\""))
        || text.ends_with(&format!("password={DEFAULT_PASSWORD}]"))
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

/// Bitnami's image does not start without a trust store. Kafka would let in everybody with a certificate of a public authority.
///
/// # Errors
///
/// A listener asks for certificates of clients, and has no trust store.
pub(super) fn check_trust(properties: &Pairs) -> Result<(), String> {
    let with_sasl = listeners_with("SASL_", properties);
    for name in listeners_with("SSL", properties) {
        let own = |key: &str| properties.get(&format!("listener.name.{}.{key}", name.to_lowercase()));
        let get = |key: &str| own(key).or_else(|| properties.get(key));
        let wanted = if with_sasl.contains(&name) { own("ssl.client.auth") } else { get("ssl.client.auth") };
        if wanted.is_some_and(|wanted| wanted.trim() != "none")
            && get("ssl.truststore.location").or(get("ssl.truststore.certificates")).is_none()
        {
            return Err(format!(
                "Listener {name} asks for certificates of clients, and has no trust store. Mount kafka.truststore.pem or \
                 kafka.truststore.jks, or set KAFKA_TLS_CLIENT_AUTH=none"
            ));
        }
    }
    Ok(())
}

/// Sets the mechanisms of the image, unless the user has named some: Kafka's own default is Kerberos. A listener with a block in
/// the JAAS file gets only those for which it has a login module.
pub(super) fn add_mechanisms(jaas: &JaasFile, properties: &mut Pairs) {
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

/// Gives each listener with SASL its users, unless it has some. Comes after [`add_mechanisms`].
///
/// # Errors
///
/// There is such a listener, and nobody could log in, or the controllers could not.
pub(super) fn add_users(users: &Users, properties: &mut Pairs) -> Result<(), String> {
    let names = listeners_with("SASL_", properties);
    let Some(first) = names.first() else { return Ok(()) };
    let is_nobody = users.clients.is_empty() && users.broker.is_none() && users.controller.is_none();
    if is_nobody && !properties.keys().any(|key| key.ends_with(".sasl.jaas.config")) {
        return Err(format!(
            "Listener {first} has SASL and no user. Set KAFKA_CLIENT_USERS and KAFKA_CLIENT_PASSWORDS, or a JAAS text. \
             Bitnami's default login is only for a container that has nothing but Bitnami's variables"
        ));
    }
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
        let (own, accepted) = if is_of_controllers {
            (users.controller.as_ref(), users.controller.as_slice().to_vec())
        } else if name == between {
            (users.broker.as_ref(), [&users.clients[..], users.broker.as_slice()].concat())
        } else {
            (None, users.clients.clone())
        };
        let has_peers = properties.get("controller.quorum.voters").is_some_and(|voters| voters.contains(','));
        if is_of_controllers && has_peers && own.is_none() && !users.has_jaas {
            return Err(format!(
                "Listener {name} has SASL, and the controllers have no login. Set KAFKA_CONTROLLER_PASSWORD"
            ));
        }
        for mechanism in mechanisms.split(',').map(str::trim) {
            let key = format!("{prefix}.{}.sasl.jaas.config", mechanism.to_lowercase());
            properties.entry(key).or_insert_with(|| login_module(mechanism, own, &accepted));
        }
        properties.entry(format!("{prefix}.sasl.enabled.mechanisms")).or_insert(mechanisms);
    }
    Ok(())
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

/// The users for `storage format --add-scram`. `properties` are those of the node. Every listener accepts these users. So brokers
/// and controllers get one only for the mechanism with which they log in, and no default password if a JAAS text gives them
/// another login.
pub(super) fn scram_users(users: &Users, properties: &Pairs) -> Vec<String> {
    let Users { clients, broker, controller, has_jaas } = users;
    let value = |key: &str| properties.get(key).map_or("", |value| value.trim()).to_owned();
    let is_used = |user: &&User| {
        let login = login_module("SCRAM", Some(user), &[]);
        !has_jaas || user.password != DEFAULT_PASSWORD || properties.values().any(|text| *text == login)
    };
    let enabled = value("sasl.enabled.mechanisms");
    let mut all: Vec<(String, &User)> = Vec::new();
    for mechanism in enabled.split(',') {
        all.extend(clients.iter().map(|user| (mechanism.trim().to_owned(), user)));
    }
    for (key, user) in
        [("sasl.mechanism.inter.broker.protocol", broker), ("sasl.mechanism.controller.protocol", controller)]
    {
        all.extend(user.iter().filter(is_used).map(|user| (value(key), user)));
    }
    let mut seen = HashSet::new();
    let scram = all
        .iter()
        .filter(|(mechanism, user)| mechanism.starts_with("SCRAM-") && seen.insert((mechanism, &user.name)));
    scram
        .map(|(mechanism, User { name, password })| format!("{mechanism}=[name={name},password={password}]"))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn pairs(all: &[(&str, &str)]) -> Pairs {
        all.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect()
    }

    /// The users of an environment that has Bitnami's listeners too.
    fn users(more: &[(&str, &str)]) -> Result<Option<Users>, String> {
        Users::of(&pairs(&[&[("KAFKA_CFG_LISTENERS", "…")], more].concat()), false)
    }

    #[test]
    fn listeners_with_sasl_get_the_users() {
        let two =
            users(&[("KAFKA_CLIENT_USERS", "a, b"), ("KAFKA_CLIENT_PASSWORDS", "1,\"2")]).unwrap().unwrap();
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
        add_users(&two, &mut properties).unwrap();
        let module =
            |key: &str| properties[&format!("listener.name.{key}.sasl.jaas.config")].split_once(" required");
        assert_eq!(module("client.plain").unwrap().1, r#" user_a="1" user_b="\"2";"#);
        assert_eq!(module("client.scram-sha-512").unwrap().1, ";");
        let inside = r#" username="user" password="bitnami" user_a="1" user_b="\"2" user_user="bitnami";"#;
        assert_eq!(module("internal.plain").unwrap().1, inside);
        assert!(!properties.keys().any(|key| key.starts_with("listener.name.controller")));
        let scram = scram_users(&two, &properties);
        assert_eq!(scram[0], "SCRAM-SHA-512=[name=a,password=1]");
        assert_eq!(scram.len(), 2, "nobody has a default password");
        properties.insert("sasl.mechanism.inter.broker.protocol".to_owned(), "SCRAM-SHA-512".to_owned());
        assert_eq!(scram_users(&two, &properties)[2], "SCRAM-SHA-512=[name=user,password=bitnami]");
        properties
            .insert("listener.name.internal.scram-sha-512.sasl.jaas.config".to_owned(), "own".to_owned());
        let two = Users { has_jaas: true, ..two };
        assert_eq!(scram_users(&two, &properties).len(), 2, "the brokers have a login of their own");
    }

    #[test]
    fn a_default_never_replaces_what_is_set() {
        let one = users(&[("KAFKA_CLIENT_PASSWORDS", "secret")]).unwrap().unwrap();
        assert_eq!(one.broker.unwrap().password, "secret");
        let own = ("KAFKA_CFG_LISTENER_NAME_CLIENT_PLAIN_SASL_JAAS_CONFIG", "…");
        assert!(users(&[own]).unwrap().unwrap().clients.is_empty());
        assert!(users(&[("KAFKA_OPTS", "-Djava.security.auth.login.config=/jaas")]).unwrap().is_none());
        assert!(users(&[("KAFKA_CLIENT_USERS", "a,b")]).is_err());
        assert!(users(&[("KAFKA_CLIENT_PASSWORDS", "")]).unwrap().unwrap().clients.is_empty());
    }

    #[test]
    fn without_the_default_login_brokers_have_that_of_the_first_client() {
        let mixed = [
            ("KAFKA_INTER_BROKER_LISTENER_NAME", "INTERNAL"),
            ("KAFKA_CLIENT_USERS", "alice"),
            ("KAFKA_CLIENT_PASSWORDS", "secret"),
        ];
        let users = users(&mixed).unwrap().unwrap();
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
    fn a_mounted_jaas_file_counts_unless_another_is_named() {
        let is_old_place = |path: &str| path == "/opt/bitnami/kafka/conf/kafka_jaas.conf";
        let options = options_with_jaas_file(&pairs(&[("KAFKA_OPTS", "-Xmx1g")]), is_old_place).unwrap();
        assert_eq!(
            options,
            "-Xmx1g -Djava.security.auth.login.config=/opt/bitnami/kafka/conf/kafka_jaas.conf"
        );
        assert_eq!(options_with_jaas_file(&pairs(&[("KAFKA_OPTS", &options)]), is_old_place), None);
        assert_eq!(options_with_jaas_file(&Pairs::new(), |_| false), None);
    }

    #[test]
    fn key_stores_have_fixed_names() {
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
