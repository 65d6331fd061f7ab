//! Translates the variables of kafka-ui and Kafdrop, for the image variant `dashboard`.
//!
//! Both are Spring applications, which accept many spellings of a name. So names are compared by their
//! letters and digits.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::Write;
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

use base64::Engine;
use base64::engine::general_purpose::STANDARD;

use crate::other_uis;
use crate::variables::Pairs;

/// Only the variant `dashboard` sets this.
const SWITCH: &str = "MINIKAFKA_UI_VARIABLES";
/// kafka-ui keeps clusters and logins there, if they were set in its pages or mounted.
const YAML_FILE: &str = "etc/kafkaui/dynamic_config.yaml";
const CLUSTER: &str = "KAFKACLUSTERS0";
const KAFDROP_PORT: u16 = 9000;

/// These can have further settings, as `-Dname=value` or `--name=value`. A later one wins.
const COMMAND_LINES: [&str; 6] =
    ["JAVA_TOOL_OPTIONS", "JDK_JAVA_OPTIONS", "JAVA_OPTS", "JVM_OPTS", "_JAVA_OPTIONS", "CMD_ARGS"];
/// Variables, and the client properties that they become.
const CLIENT: [(&str, &[&str]); 9] = [
    ("KAFKACLUSTERS0BOOTSTRAPSERVERS", &["bootstrap.servers"]),
    ("KAFKACLUSTERS0SCHEMAREGISTRY", &["schema.registry.url"]),
    ("KAFKACLUSTERS0SCHEMAREGISTRYSSLKEYSTORELOCATION", &["schema.registry.ssl.keystore.location"]),
    ("KAFKACLUSTERS0SCHEMAREGISTRYSSLKEYSTOREPASSWORD", &["schema.registry.ssl.keystore.password"]),
    (
        "KAFKACLUSTERS0SSLTRUSTSTORELOCATION",
        &["ssl.truststore.location", "schema.registry.ssl.truststore.location"],
    ),
    (
        "KAFKACLUSTERS0SSLTRUSTSTOREPASSWORD",
        &["ssl.truststore.password", "schema.registry.ssl.truststore.password"],
    ),
    ("KAFKABROKERCONNECT", &["bootstrap.servers"]),
    ("SCHEMAREGISTRYCONNECT", &["schema.registry.url"]),
    ("SCHEMAREGISTRYAUTH", &["basic.auth.user.info"]),
];
const HTTPS: [(&str, &str); 6] = [
    ("SERVERSSLKEYSTORE", "ssl.keystore.location"),
    ("SERVERSSLKEYSTOREPASSWORD", "ssl.keystore.password"),
    ("SERVERSSLKEYSTORETYPE", "ssl.keystore.type"),
    ("SERVERSSLKEYPASSWORD", "ssl.key.password"),
    ("SERVERSSLENABLEDPROTOCOLS", "ssl.enabled.protocols"),
    ("SERVERSSLCIPHERS", "ssl.cipher.suites"),
];
/// Kafdrop's switches for each kind of change, with their defaults. Only read-only mode forbids a change
/// here.
const CHANGE_SWITCHES: [(&str, &str, bool); 3] = [
    ("TOPICDELETEENABLED", "TOPIC_DELETEENABLED", true),
    ("TOPICCREATEENABLED", "TOPIC_CREATEENABLED", true),
    ("MESSAGESENDENABLED", "MESSAGE_SENDENABLED", false),
];
/// The starts of names that restrict access, or that lead to a file which may do so.
const RESTRICTIONS: [&str; 8] = [
    "KAFKAISSECURED",
    "RBAC",
    "SERVERSSL",
    "SPRINGCONFIG",
    "SPRINGAPPLICATIONJSON",
    "DYNAMICCONFIGPATH",
    "KAFKACLUSTERS0MASKING",
    "KAFKACLUSTERS0AUDIT",
];
/// The starts of the other names that are meant for one of the two programs.
const OWN: [&str; 13] = [
    "JMX",
    "SSLKEY",
    "KAFKACLUSTERS",
    "KAFKAADMIN",
    "DYNAMICCONFIG",
    "SERVER",
    "SPRING",
    "MANAGEMENT",
    "AUTH",
    "MESSAGE",
    "PROTOBUF",
    "CORS",
    "LOGGING",
];

/// The settings of `minikafka dashboard`.
#[derive(Default)]
pub struct Settings {
    /// The properties for Kafka and the Schema Registry.
    pub client: Pairs,
    /// What to call the cluster.
    pub name: Option<String>,
    /// The address to listen on.
    pub host: Option<String>,
    /// The port to listen on.
    pub port: Option<u16>,
    /// The start of all paths, without a slash at the end.
    pub base_path: String,
    /// Whether all changes are refused.
    pub is_read_only: bool,
    /// The user name and the password for visitors.
    pub login: Option<(String, String)>,
    /// Whether the user has chosen to let visitors in without a password.
    pub needs_no_password: bool,
    /// The `ssl.*` properties for HTTPS.
    pub https: Option<Pairs>,
    /// What the user should be told.
    pub warnings: Vec<String>,
}

/// The variables that are not used yet, each with the name as it was written.
struct Variables(BTreeMap<String, (String, String)>);

impl Variables {
    fn new(mut variables: Vec<(String, String)>) -> Self {
        let lines = COMMAND_LINES.iter().filter_map(|line| variables.iter().find(|(name, _)| name == line));
        let words =
            lines.flat_map(|(_, line)| line.split_whitespace()).map(|word| word.trim_matches(['"', '\'']));
        let options =
            words.filter_map(|word| word.strip_prefix("--").or(word.strip_prefix("-D"))?.split_once('='));
        variables.extend(Vec::from_iter(options.map(|(name, value)| (name.to_owned(), value.to_owned()))));

        let plain = |name: &str| name.to_uppercase().replace(|sign: char| !sign.is_ascii_alphanumeric(), "");
        Self(variables.into_iter().map(|(name, value)| (plain(&name), (name, value))).collect())
    }

    fn take(&mut self, name: &str) -> Option<String> {
        self.0.remove(name).map(|(_, value)| value).filter(|value| !value.is_empty())
    }

    fn flag(&mut self, name: &str) -> Result<Option<bool>, String> {
        let Some((written, value)) = self.0.remove(name) else { return Ok(None) };
        match &*value.trim().to_lowercase() {
            "" => Ok(None),
            "true" | "yes" | "on" | "1" => Ok(Some(true)),
            "false" | "no" | "off" | "0" => Ok(Some(false)),
            _ => Err(format!("{written} must be true or false")),
        }
    }

    /// The names of those that start in one of these ways, and ask for something.
    fn left(&self, starts: &[&str]) -> Vec<&str> {
        let left = self.0.iter().filter(|(name, _)| starts.iter().any(|start| name.starts_with(start)));
        left.filter(|(_, (_, value))| !["", "false"].contains(&&*value.to_lowercase()))
            .map(|(_, (written, _))| &**written)
            .collect()
    }

    /// The content of one of Kafdrop's files, which is either in a variable as base64, or mounted.
    fn file(&mut self, name: &str, default_path: &str) -> Result<Option<Vec<u8>>, String> {
        let path = self.take(&format!("KAFKA{name}FILE"));
        if let Some(encoded) = self.take(&format!("KAFKA{name}")) {
            return STANDARD
                .decode(encoded.replace(char::is_whitespace, ""))
                .map(Some)
                .map_err(|_| format!("KAFKA_{name} is not base64"));
        }

        // Kafdrop's chart names the default files even if they do not exist.
        let path = path.as_deref().filter(|path| *path != default_path.trim_start_matches('/'));
        let path = path.or(Some(default_path).filter(|path| Path::new(path).exists()));
        path.map(|path| net::tls::read_small_file(path).map_err(|error| format!("{path}: {error}")))
            .transpose()
    }
}

impl Settings {
    /// The settings in the environment. Outside of the variant `dashboard`, there are none.
    ///
    /// # Errors
    ///
    /// A variable is invalid, or asks for a protection that the dashboard does not have.
    pub fn of_image() -> Result<Self, String> {
        if std::env::var_os(SWITCH).is_none() {
            return Ok(Self::default());
        }
        if let Some(file) = configuration_file(Path::new("/")) {
            return Err(format!(
                "{} is not supported, and may have security settings. Use variables instead",
                file.display()
            ));
        }
        Self::translate(Variables::new(settings::properties::process_environment().collect()))
    }

    fn translate(mut variables: Variables) -> Result<Self, String> {
        let is_kafdrop = variables.0.contains_key("KAFKABROKERCONNECT");
        let mut warnings = Vec::new();
        let mut is_read_only = variables.flag("KAFKACLUSTERS0READONLY")? == Some(true);
        for (name, written, default) in CHANGE_SWITCHES {
            if !variables.flag(name)?.unwrap_or(default || !is_kafdrop) {
                is_read_only = true;
                warnings.push(format!("The dashboard is read-only without {written}=true, because it cannot forbid only some kinds of changes"));
            }
        }

        let port = variables
            .take("SERVERPORT")
            .map(|port| port.trim().parse())
            .transpose()
            .map_err(|_| "SERVER_PORT is not a port")?;
        let base_path = variables.take("SERVERSERVLETCONTEXTPATH").unwrap_or_default();
        let mut settings = Self {
            port: port.or(is_kafdrop.then_some(KAFDROP_PORT)),
            host: variables.take("SERVERADDRESS"),
            base_path: base_path
                .split(['/', '"'])
                .filter(|step| !step.is_empty())
                .flat_map(|step| ["/", step])
                .collect(),
            name: variables.take("KAFKACLUSTERS0NAME"),
            client: client(&mut variables)?,
            needs_no_password: variables
                .0
                .get("AUTHTYPE")
                .is_some_and(|(_, kind)| kind.trim().eq_ignore_ascii_case("DISABLED")),
            login: login(&mut variables)?,
            https: https(&mut variables)?,
            is_read_only,
            warnings: Vec::new(),
        };
        if is_kafdrop {
            settings.client.extend(kafdrop_client(&mut variables)?);
        }
        if !settings.client.contains_key("bootstrap.servers")
            && !variables.left(&["DYNAMICCONFIGENABLED"]).is_empty()
        {
            warnings.push(
                "A cluster cannot be added in the page. Set KAFKA_CLUSTERS_0_BOOTSTRAPSERVERS".to_owned(),
            );
        }

        let unused = variables.0.values().map(|(name, value)| (&**name, &**value));
        warnings.extend(other_uis::warning_for_dashboard(
            unused,
            settings.client.contains_key("bootstrap.servers"),
        ));

        if let Some(name) = variables.left(&RESTRICTIONS).first() {
            return Err(format!(
                "{name} is not supported, and may restrict access. Remove it to run the dashboard without that"
            ));
        }
        let ignored = variables.left(&OWN);
        warnings.extend(
            (!ignored.is_empty())
                .then(|| format!("Variables that have no effect here: {}", ignored.join(", "))),
        );
        Ok(Self { warnings, ..settings })
    }
}

/// A file that one of the two programs would read without being told to.
fn configuration_file(root: &Path) -> Option<PathBuf> {
    let children = |dir: PathBuf| dir.read_dir().into_iter().flatten().flatten().map(|entry| entry.path());
    let is_of_spring = |path: &PathBuf| {
        path.file_name().is_some_and(|name| name.as_encoded_bytes().starts_with(b"application"))
            && path.extension().is_some_and(|end| end == "yml" || end == "yaml" || end == "properties")
    };

    let dirs = [root.to_owned(), root.join("config")].into_iter().chain(children(root.join("config")));
    let mut files = dirs.flat_map(children).filter(is_of_spring).chain([root.join(YAML_FILE)]);
    files.find(|path| path.metadata().is_ok_and(|file| file.is_file() && file.len() > 0))
}

fn client(variables: &mut Variables) -> Result<Pairs, String> {
    let mut pairs = Pairs::new();
    for (name, keys) in CLIENT {
        let value = variables.take(name);
        pairs.extend(keys.iter().filter_map(|key| Some(((*key).to_owned(), value.clone()?))));
    }
    if let [Some(user), Some(password)] =
        ["USERNAME", "PASSWORD"].map(|end| variables.take(&format!("{CLUSTER}SCHEMAREGISTRYAUTH{end}")))
    {
        pairs.insert("basic.auth.user.info".to_owned(), format!("{user}:{password}"));
    }
    if variables.flag("KAFKACLUSTERS0SSLVERIFYSSL")?.or(variables.flag("KAFKACLUSTERS0SSLVERIFY")?)
        == Some(false)
    {
        pairs.insert("ssl.endpoint.identification.algorithm".to_owned(), String::new());
    }
    if let Some(url) = pairs.get_mut("schema.registry.url").filter(|url| !url.contains("://")) {
        url.insert_str(0, "http://");
    }

    for (_, (written, value)) in
        variables.0.extract_if(.., |name, _| name.starts_with("KAFKACLUSTERS0PROPERTIES"))
    {
        pairs.extend(
            written
                .to_lowercase()
                .replace('_', ".")
                .split_once("properties.")
                .map(|(_, key)| (key.to_owned(), value)),
        );
    }
    Ok(pairs)
}

fn kafdrop_client(variables: &mut Variables) -> Result<Pairs, String> {
    // Kafdrop ignores the other protocols in this variable.
    let protocol = variables.take("KAFKASECURITYPROTOCOL").filter(|name| name == "SSL");
    let mut pairs = Pairs::from_iter(protocol.map(|name| ("security.protocol".to_owned(), name)));

    for kind in ["truststore", "keystore"] {
        if let Some(bytes) = variables.file(&kind.to_uppercase(), &format!("/kafka.{kind}.jks"))? {
            let path = format!("/tmp/minikafka.{kind}");
            let file = File::options().write(true).create(true).truncate(true).mode(0o600).open(&path);
            file.and_then(|mut file| file.write_all(&bytes)).map_err(|error| format!("{path}: {error}"))?;
            pairs.insert(format!("ssl.{kind}.location"), path);
        }
    }
    let file = variables.file("PROPERTIES", "/kafka.properties")?.unwrap_or_default();
    pairs.extend(text::properties::read(&file).map_err(|error| format!("KAFKA_PROPERTIES: {error}"))?);
    Ok(pairs)
}

fn login(variables: &mut Variables) -> Result<Option<(String, String)>, String> {
    // kafka-ui had a switch before it had several types.
    let default = if variables.flag("AUTHENABLED")? == Some(true) { "LOGIN_FORM" } else { "DISABLED" };
    match variables.take("AUTHTYPE").map(|kind| kind.trim().to_uppercase()).as_deref().unwrap_or(default) {
        "DISABLED" => Ok(None),
        "LOGIN_FORM" => {
            let password = variables
                .take("SPRINGSECURITYUSERPASSWORD")
                .ok_or("AUTH_TYPE=LOGIN_FORM needs SPRING_SECURITY_USER_PASSWORD")?;
            let password = password.strip_prefix("{noop}").unwrap_or(&password);

            if password.is_empty()
                || (password.starts_with('{') || password.contains("${")) && password.contains('}')
            {
                return Err(
                    "SPRING_SECURITY_USER_PASSWORD must be a password in plain text, without placeholders"
                        .to_owned(),
                );
            }

            Ok(Some((
                variables.take("SPRINGSECURITYUSERNAME").unwrap_or_else(|| "user".to_owned()),
                password.to_owned(),
            )))
        }
        other => Err(format!("AUTH_TYPE={other} is not supported. Use LOGIN_FORM or DISABLED")),
    }
}

fn https(variables: &mut Variables) -> Result<Option<Pairs>, String> {
    let has_store = !variables.left(&["SERVERSSLKEYSTORE"]).is_empty();
    let is_enabled =
        variables.flag("SERVERSSLENABLED")?.or(variables.flag("SSLENABLED")?).unwrap_or(has_store);

    // Kafdrop also has these names without their first word.
    let mut take = |name: &str| variables.take(name).or(variables.take(name.trim_start_matches("SERVER")));
    let mut pairs =
        Pairs::from_iter(HTTPS.iter().filter_map(|(name, key)| Some(((*key).to_owned(), take(name)?))));
    if let Some(path) = pairs.get_mut("ssl.keystore.location") {
        *path = path.trim_start_matches("file:").to_owned();
    }

    // The choice of a key restricts no access, so it is only reported as having no effect.
    let alias = variables.0.remove("SERVERSSLKEYALIAS");
    variables.0.extend(alias.map(|alias| ("SSLKEYALIAS".to_owned(), alias)));
    Ok(is_enabled.then_some(pairs))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn translated(lines: &str) -> Result<Settings, String> {
        let pairs = lines.split_whitespace().filter_map(|line| line.split_once('='));
        Settings::translate(Variables::new(
            pairs.map(|(name, value)| (name.to_owned(), value.to_owned())).collect(),
        ))
    }

    #[test]
    fn variables_of_kafka_ui_are_used_or_named() {
        let settings = translated(
            "KAFKA_CLUSTERS_0_BOOTSTRAP_SERVERS=kafka:9092 KAFKA_CLUSTERS_0_PROPERTIES_SASL_MECHANISM=PLAIN \
             kafka.clusters.0.readOnly=true AUTH_TYPE=LOGIN_FORM SPRING_SECURITY_USER_PASSWORD=secret \
             KAFKA_CLUSTERS_1_NAME=other PATH=/bin",
        )
        .unwrap();
        assert_eq!(Vec::from_iter(settings.client.keys()), ["bootstrap.servers", "sasl.mechanism"]);
        assert_eq!((settings.is_read_only, settings.login), (true, Some(("user".into(), "secret".into()))));
        assert_eq!(settings.warnings, ["Variables that have no effect here: KAFKA_CLUSTERS_1_NAME"]);
    }

    #[test]
    fn kafdrop_has_its_own_port_and_its_switches_mean_read_only() {
        let settings = translated(
            "KAFKA_BROKERCONNECT=k:1 CMD_ARGS=--topic.deleteEnabled=false SERVER_SERVLET_CONTEXTPATH=/",
        )
        .unwrap();
        assert_eq!((settings.port, settings.is_read_only, &*settings.base_path), (Some(9000), true, ""));
    }

    #[test]
    fn protection_that_cannot_be_enforced_is_refused() {
        for line in [
            "AUTH_TYPE=OAUTH2",
            "AUTH_TYPE=LOGIN_FORM",
            "KAFKA_ISSECURED=true",
            "SPRING_SECURITY_USER_PASSWORD=${PW} JDK_JAVA_OPTIONS=-Dauth.type=LOGIN_FORM",
            "RBAC_ROLES_0_NAME=a",
            "KAFKA_CLUSTERS_0_MASKING_0_TYPE=MASK",
            "SERVER_SSL_CLIENT_AUTH=need",
            "KAFKA_CLUSTERS_0_READONLY=ture",
        ] {
            assert!(translated(line).err().unwrap().starts_with(line.split('=').next().unwrap()), "{line}");
        }
    }

    #[test]
    fn kafdrop_keeps_its_protections() {
        let kafdrop = |more: &str| translated(&format!("KAFKA_BROKERCONNECT=k:1 {more}")).unwrap();
        assert!(kafdrop("").is_read_only && !kafdrop("MESSAGE_SENDENABLED=true").is_read_only);
        assert!(
            kafdrop("CMD_ARGS=--message.sendEnabled=false JVM_OPTS=-Dmessage.sendEnabled=true").is_read_only
        );
        assert_eq!(
            kafdrop("SSL_ENABLED=true SSL_KEY_STORE=file:/k").https.unwrap()["ssl.keystore.location"],
            "/k"
        );
        assert_eq!(
            kafdrop("KAFKA_SECURITYPROTOCOL=SSL KAFKA_KEYSTORE_FILE=kafka.keystore.jks").client["security.protocol"],
            "SSL"
        );
    }

    #[test]
    fn files_of_kafdrop_are_not_read_for_kafka_ui() {
        assert_eq!(
            translated("KAFKA_CLUSTERS_0_BOOTSTRAPSERVERS=k:1 KAFKA_KEYSTORE_FILE=/missing")
                .unwrap()
                .client
                .len(),
            1
        );
    }

    #[test]
    fn mounted_spring_configuration_is_found() {
        for name in
            ["application.properties", "config/application-prod.yml", "config/a/application.yaml", YAML_FILE]
        {
            let root = tempfile::tempdir().unwrap();
            let path = root.path().join(name);
            std::fs::create_dir_all(path.parent().unwrap()).unwrap();
            assert_eq!(configuration_file(root.path()), None);
            std::fs::write(&path, "auth.type: LOGIN_FORM").unwrap();
            assert_eq!(configuration_file(root.path()), Some(path));
        }
    }
}
