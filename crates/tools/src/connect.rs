//! The client of a tool: its address from the options, the rest from a properties file.

mod probe;
mod retries;
mod warnings;

use std::collections::BTreeMap;

use client::{Admin, Client, Config, ConfigError};
use security::jaas;
use security::sasl::Mechanism;

pub(crate) use self::retries::QUIET_PERIOD;
use crate::args::jopt::{Exit, Options, parts, usage_error};
use crate::java::exception::{Exception, Thrown};

/// The keys and values of a properties file.
pub(crate) type Properties = BTreeMap<String, String>;

const SERVERS: &str = "bootstrap.servers";
const CONTROLLERS: &str = "bootstrap.controllers";
const LOGIN: &str = "sasl.jaas.config";

/// Reads a Java properties file, if there is one.
pub(crate) fn properties(path: Option<&str>) -> Thrown<Properties> {
    Ok(path.map(crate::files::properties).transpose()?.unwrap_or_default())
}

/// Makes a client from properties with the names of Kafka. Like Apache Kafka's clients, it leaves out keys
/// that it does not know, because a file can serve several programs. It warns of them.
pub(crate) fn connect(properties: &Properties) -> Thrown<Client> {
    connect_telling(properties, warnings::print)
}

/// Makes the client for a command of another crate, from `--bootstrap-server` and `--command-config`.
///
/// # Errors
///
/// The file cannot be read, or a property is invalid.
pub fn client(
    servers: Option<&str>,
    file: Option<&str>,
    defaults: &[(&str, &str)],
) -> Result<Client, String> {
    client_with(&client_properties(servers, file, defaults)?)
}

/// The properties of such a [`client()`].
///
/// # Errors
///
/// The file cannot be read.
pub fn client_properties(
    servers: Option<&str>,
    file: Option<&str>,
    defaults: &[(&str, &str)],
) -> Result<Properties, String> {
    let mut properties = properties(file).map_err(|error| format!("--command-config: {error}"))?;
    properties.remove(CONTROLLERS);
    properties.extend(servers.map(|servers| (SERVERS.to_owned(), servers.to_owned())));
    for &(key, value) in defaults.iter().chain(&[(SERVERS, "localhost:9092")]) {
        properties.entry(key.to_owned()).or_insert_with(|| value.to_owned());
    }
    Ok(properties)
}

/// Like [`client()`], from properties that are complete.
///
/// # Errors
///
/// A property is invalid.
pub fn client_with(properties: &Properties) -> Result<Client, String> {
    connect(properties).map_err(|error| error.message())
}

/// Makes the client of the Schema Registry that the properties of a reader or a formatter name.
pub(crate) fn to_registry(properties: &Properties) -> Thrown<registry::Schemas> {
    net::tls::java_options::adopt_variable("SCHEMA_REGISTRY_OPTS");

    // Without a keystore of its own, Confluent's client uses that of the JVM.
    let options = std::env::var("SCHEMA_REGISTRY_OPTS").unwrap_or_default();
    let of_jvm = security::java_options::system_properties(&options);
    let default = |key: &str| match key {
        "ssl.keystore.location" => of_jvm.get("javax.net.ssl.keyStore"),
        "ssl.keystore.password" => of_jvm.get("javax.net.ssl.keyStorePassword"),
        _ => None,
    };

    let remote = registry::Remote::new(&|key| {
        properties.get(key).cloned().or_else(|| default(key).map(ToString::to_string))
    })
    .map_err(Exception::illegal_argument)?;
    Ok(registry::Schemas::new(std::sync::Arc::new(remote)))
}

/// Like [`connect`], with a function that is told what is left out.
pub(crate) fn connect_telling(properties: &Properties, on_ignored: fn(&ConfigError)) -> Thrown<Client> {
    let client_id = "adminclient-1".to_owned();
    let mut config = Config::like_java();
    config.client_id = client_id;
    let java_options =
        ["SCHEMA_REGISTRY_OPTS", "KAFKA_OPTS"].map(|name| std::env::var(name).unwrap_or_default()).join(" ");
    let uses_http = properties.contains_key("sasl.oauthbearer.token.endpoint.url");
    let uses_tls =
        properties.get("security.protocol").is_some_and(|name| name.to_uppercase().contains("SSL"));
    if uses_http || uses_tls {
        net::tls::java_options::warnings().into_iter().for_each(crate::output::screen::warn);
    }

    let mut properties = properties.clone();
    if let Some(login) = login_in_file(&properties, &java_options).map_err(Exception::illegal_argument)? {
        properties.insert(LOGIN.to_owned(), login);
    }
    for left_out in config.set_all(properties.iter().map(|(key, value)| (key.as_str(), value.as_str()))) {
        on_ignored(&warnings::without_secrets(left_out, &properties));
    }
    retries::watch();
    Ok(Client::new(config)?)
}

/// The login module for a client that needs one, and has none in its properties. Like Apache Kafka's tools,
/// it looks at the block `KafkaClient` in the JAAS file that the options for a JVM name.
fn login_in_file(properties: &Properties, java_options: &str) -> Result<Option<String>, String> {
    let get = |key: &str| properties.get(key).map_or("", |value| value.trim());
    if !get("security.protocol").to_uppercase().starts_with("SASL_") || properties.contains_key(LOGIN) {
        return Ok(None);
    }
    let file = jaas::named_file(java_options, crate::files::jaas_text).map_err(|error| error.to_string())?;
    let module = Mechanism::from_name(get("sasl.mechanism")).map(Mechanism::login_module);
    let mut entries = file.get("KafkaClient").into_iter().flatten();
    Ok(entries.find(|entry| Some(entry.module.as_str()) == module).map(|entry| entry.to_text()))
}

/// The properties in the file that `--command-config` names.
pub(crate) fn command_config(options: &Options) -> Thrown<Properties> {
    properties(options.value("command-config")?)
}

/// Makes the admin client of a tool that has the options `--bootstrap-server` and `--command-config`.
pub(crate) fn to_brokers(options: &Options) -> Thrown<Admin> {
    let servers = options.text("bootstrap-server")?;
    with_addresses(command_config(options)?, Some(servers), None)
}

/// Makes the client of a tool for groups. Its `--timeout` limits each call.
pub(crate) fn to_groups(options: &Options) -> Thrown<Admin> {
    let mut properties = command_config(options)?;
    if let Some(ms) = options.number::<i64>("timeout")? {
        properties.insert("default.api.timeout.ms".to_owned(), ms.to_string());
    }
    with_addresses(properties, options.value("bootstrap-server")?, None)
}

/// Makes the client of a tool that can talk to controllers too, with `--bootstrap-controller`.
pub(crate) fn to_either(options: &Options) -> Thrown<Admin> {
    let servers = options.value("bootstrap-server")?;
    let controllers = options.value("bootstrap-controller")?;
    with_addresses(command_config(options)?, servers, controllers)
}

/// Makes the client of an administrator from properties, and from the addresses of brokers or controllers.
/// These replace all addresses in the properties.
pub(crate) fn with_addresses(
    mut properties: Properties,
    servers: Option<&str>,
    controllers: Option<&str>,
) -> Thrown<Admin> {
    for (key, addresses) in [(SERVERS, servers), (CONTROLLERS, controllers)] {
        properties.remove(key);
        if let Some(addresses) = addresses {
            properties.insert(key.to_owned(), addresses.to_owned());
        }
    }
    Ok(connect(&properties)?.admin())
}

/// Refuses a list of addresses if one of them has no port.
pub(crate) fn check_servers(list: &str) -> Result<(), Exit> {
    if list.trim().is_empty() {
        return usage_error("Error while validating the bootstrap address\n");
    }
    let has_port = |address: &str| {
        let port = address.trim_end_matches('/').rsplit_once(':').map(|(_, port)| port);
        port.is_some_and(|port| !port.is_empty() && port.bytes().all(|digit| digit.is_ascii_digit()))
    };
    if parts(list).all(has_port) {
        return Ok(());
    }
    usage_error("Please provide valid host:port like host1:9091,host2:9092\n")
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn the_login_can_be_in_a_jaas_file() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let module = Mechanism::Plain.login_module();
        std::fs::write(file.path(), format!(r#"KafkaClient {{ {module} required password="a\\\"b"; }};"#))
            .unwrap();
        let options = format!("-Djava.security.auth.login.config={}", file.path().display());
        let keys = [("security.protocol", "SASL_SSL"), ("sasl.mechanism", "PLAIN")];
        let mut properties = Properties::from(keys.map(|(key, value)| (key.to_owned(), value.to_owned())));
        let login = login_in_file(&properties, &options).unwrap().unwrap();
        assert_eq!(jaas::parse_entry(&login).unwrap().option("password"), Some(r#"a\"b"#));
        properties.insert(LOGIN.to_owned(), login);
        assert_eq!(login_in_file(&properties, &options), Ok(None));
    }

    #[tokio::test]
    async fn timeout_option_of_group_tools_sets_the_api_timeout() {
        let args = ["--bootstrap-server", "a:1", "--timeout", "2000"].map(str::to_owned);
        let options = Options::read(crate::group_admin::consumer_groups::USAGE, &args);
        assert_eq!(
            to_groups(&options.unwrap()).unwrap().client().config().default_api_timeout,
            Duration::from_secs(2)
        );
    }

    #[tokio::test]
    async fn admin_client_accepts_producer_and_consumer_properties() {
        let pairs =
            [(SERVERS, "a:1"), ("partitioner.class", "com.example.Mine"), ("enable.auto.commit", "FALSE")];
        let properties = Properties::from(pairs.map(|(key, value)| (key.to_owned(), value.to_owned())));
        let client = with_addresses(properties, None, Some("b:2")).unwrap();
        assert_eq!(client.client().config().bootstrap_controllers, "b:2");
    }
}
