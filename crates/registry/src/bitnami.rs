//! Turns the variables of Bitnami's image into Confluent's properties. `SCHEMA_REGISTRY_KAFKA_BROKERS`
//! arrives as `kafka.brokers`.

use std::collections::BTreeMap;
use std::path::Path;

use security::jaas::JaasEntry;
use security::sasl::Mechanism;

const CERTIFICATES: &str = "/opt/bitnami/schema-registry/certs";

/// Bitnami's names, including their spelling, and Confluent's.
const RENAMED: [(&str, &str); 10] = [
    ("advertised.hostname", "host.name"),
    ("avro.compatibily.level", "schema.compatibility.level"),
    ("client.authentication", "ssl.client.authentication"),
    ("kafka.brokers", "kafkastore.bootstrap.servers"),
    ("kafka.key.password", "kafkastore.ssl.key.password"),
    ("kafka.keystore.password", "kafkastore.ssl.keystore.password"),
    ("kafka.truststore.password", "kafkastore.ssl.truststore.password"),
    ("kafka.sasl.mechanism", "kafkastore.sasl.mechanism"),
    ("kafka.sasl.users", "kafka.sasl.user"),
    ("kafka.sasl.passwords", "kafka.sasl.password"),
];

/// Adds Confluent's properties where they are not set.
///
/// # Errors
///
/// The file of a variable that ends in `_FILE` cannot be read.
pub fn translate(properties: &mut BTreeMap<String, String>) -> Result<(), String> {
    read_files(properties)?;

    let mut added = BTreeMap::new();
    let brokers = properties
        .get("kafka.brokers")
        .filter(|_| !properties.contains_key("kafkastore.bootstrap.servers"))
        .cloned();
    for (old, new) in RENAMED {
        added.extend(
            properties.remove(old).filter(|value| !value.is_empty()).map(|value| (new.to_owned(), value)),
        );
    }

    if let Some(brokers) = brokers {
        let protocol = brokers.trim().split_once("://").map_or("PLAINTEXT", |(protocol, _)| protocol);
        added.insert("kafkastore.security.protocol".to_owned(), protocol.to_owned());
        added.extend(stores());

        let key = "ssl.endpoint.identification.algorithm";
        added.extend(
            properties.remove(key).map(|value| (format!("kafkastore.{key}"), value.replace("none", ""))),
        );
    }

    // The variables in the plural are lists, of which the first entry counts.
    let mut first = |key: &str| {
        let list = added.remove(key);
        properties.remove(key).or_else(|| Some(list?.split([',', ';', ' ']).next()?.to_owned()))
    };
    if let (Some(user), Some(password)) = (first("kafka.sasl.user"), first("kafka.sasl.password")) {
        let key = "kafkastore.sasl.mechanism";
        let name =
            properties.get(key).unwrap_or(added.entry(key.to_owned()).or_insert_with(|| "PLAIN".to_owned()));
        let mechanism = Mechanism::from_name(name)
            .ok_or_else(|| format!("The SASL mechanism {name} is not supported"))?;

        let options = [("username".to_owned(), user), ("password".to_owned(), password)].into();
        let login = JaasEntry { module: mechanism.login_module().to_owned(), flag: "required", options };
        added.insert("kafkastore.sasl.jaas.config".to_owned(), login.to_text());
    }

    added.append(properties);
    *properties = added;
    Ok(())
}

fn read_files(properties: &mut BTreeMap<String, String>) -> Result<(), String> {
    let others = [
        "kafka.sasl.user",
        "kafka.sasl.password",
        "ssl.key.password",
        "ssl.keystore.password",
        "ssl.truststore.password",
        "listeners",
    ];
    for key in RENAMED.map(|(old, _)| old).into_iter().chain(others) {
        let Some(path) = properties.remove(&format!("{key}.file")) else { continue };
        let read = text::read(&path).map_err(|error| format!("{key}.file: {path}: {error}"))?;
        properties.insert(key.to_owned(), read.trim_end_matches(['\r', '\n']).to_owned());
    }
    Ok(())
}

/// The stores that are mounted under their fixed names.
fn stores() -> impl Iterator<Item = (String, String)> {
    let all =
        [("kafkastore.ssl", "schema-registry"), ("ssl", "ssl")].into_iter().flat_map(|(prefix, stem)| {
            ["keystore", "truststore"].map(|kind| {
                (format!("{prefix}.{kind}.location"), format!("{CERTIFICATES}/{stem}.{kind}.jks"))
            })
        });
    all.filter(|(_, path)| Path::new(path).exists())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn broker_address_and_first_user_become_the_kafka_login() {
        let supplied = [
            ("kafka.brokers", "SASL_SSL://kafka:9093"),
            ("kafka.sasl.users", "ann,bob"),
            ("kafka.sasl.password", "a,\"b"),
        ];
        let mut properties = supplied.map(|(key, value)| (key.to_owned(), value.to_owned())).into();
        translate(&mut properties).unwrap();

        let login =
            security::jaas::parse_entry(&properties.remove("kafkastore.sasl.jaas.config").unwrap()).unwrap();
        assert_eq!([login.option("username"), login.option("password")], [Some("ann"), Some("a,\"b")]);
        assert_eq!(Vec::from_iter(properties.values()), ["SASL_SSL://kafka:9093", "PLAIN", "SASL_SSL"]);
    }
}
