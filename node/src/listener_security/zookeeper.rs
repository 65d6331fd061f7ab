//! Reads the TLS, SASL and ACL settings of a node's connections to ZooKeeper.

use metadata::config::StaticConfig;
use security::jaas;
use zookeeper::client::{Security, SetAcl, Sources};

/// This property comes from Bitnami's `KAFKA_ZOOKEEPER_PROTOCOL`.
const PROTOCOL: &str = "zookeeper.protocol";

/// Reads the properties, and the JAAS file that `java_options` name.
///
/// # Errors
///
/// A file cannot be used, or the settings require TLS or SASL without configuring it.
pub(crate) fn read(
    properties: &StaticConfig,
    java_options: &str,
    default_acl: SetAcl,
) -> Result<Security, String> {
    let jaas =
        jaas::named_file(java_options, settings::properties::text_of).map_err(|error| error.to_string())?;
    let lookup = |key: &str| properties.original(key).map(str::to_owned);
    let security = Security::read(&Sources { properties: &lookup, java_options, jaas: &jaas }, default_acl)?;

    let protocol = lookup(PROTOCOL).unwrap_or_default().trim().to_uppercase();
    let missing = match protocol.as_str() {
        "SASL" | "SASL_SSL" if !security.has_login() => {
            "needs KAFKA_ZOOKEEPER_USER and KAFKA_ZOOKEEPER_PASSWORD"
        }
        "SSL" | "SASL_SSL" if !security.has_tls() => "needs zookeeper.ssl.client.enable=true",
        "" | "PLAINTEXT" | "SASL" | "SSL" | "SASL_SSL" => return Ok(security),
        _ => "is not one of PLAINTEXT, SASL, SSL and SASL_SSL",
    };
    Err(format!("KAFKA_ZOOKEEPER_PROTOCOL={protocol} {missing}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn startup_fails_if_bitnamis_zookeeper_protocol_would_not_be_used() {
        let error = |protocol: &str| {
            let properties = [("zookeeper.connect", "z:1"), (PROTOCOL, protocol)];
            let properties = properties.map(|(key, value)| (key.to_owned(), value.to_owned()));
            read(&StaticConfig::new(properties.into()).unwrap(), "", SetAcl::Never).err()
        };
        assert_eq!(error("plaintext"), None);
        assert!(error("SASL").unwrap().contains("needs KAFKA_ZOOKEEPER_USER"));
        assert!(error("SSL").unwrap().contains("needs zookeeper.ssl.client.enable"));
        assert!(error("TLS").unwrap().contains("is not one of"));
    }
}
