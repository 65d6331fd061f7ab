//! Reads the TLS, SASL and ACL settings of a node's connections to ZooKeeper, and renews their certificates.

use metadata::config::StaticConfig;
use net::tls::{CertificateInUse, TlsClient, TlsSettings};
use security::jaas;
use zookeeper::client::{Security, SetAcl, Sources};

use crate::config::renewal::{Properties, Renewable};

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

/// A node's connections to ZooKeeper, as the certificate watcher sees them.
pub(crate) struct ZooKeeperClient(pub(crate) Security);

impl ZooKeeperClient {
    fn settings(properties: &Properties) -> Result<TlsSettings, String> {
        let java_options = std::env::var("KAFKA_OPTS").unwrap_or_default();
        let lookup = |key: &str| properties.get(key).cloned();
        let sources = Sources { properties: &lookup, java_options: &java_options, jaas: &Default::default() };
        Security::read_tls(&sources)
    }
}

impl Renewable for ZooKeeperClient {
    fn name(&self) -> String {
        "Connections to ZooKeeper".to_owned()
    }

    fn certificates(&self) -> Vec<CertificateInUse> {
        self.0.tls_client().map(TlsClient::certificates).unwrap_or_default()
    }

    fn check(&self, properties: &Properties) -> Result<(), String> {
        Self::settings(properties)?.check_validity(&self.certificates())
    }

    fn renew(&self, properties: &Properties) -> Result<(), String> {
        self.0.renew_tls(Self::settings(properties)?)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn renewed_client_certificate_replaces_the_one_in_the_properties() {
        let with_certificate = |until: i32| -> Properties {
            let key = rcgen::KeyPair::generate().unwrap();
            let mut params = rcgen::CertificateParams::default();
            params.not_after = rcgen::date_time_ymd(until, 1, 1);
            let chain = params.self_signed(&key).unwrap().pem();
            let trusted =
                concat!(env!("CARGO_MANIFEST_DIR"), "/../crates/security/testdata/origins/certificate.pem");
            let pairs = [
                ("client.enable", "true".to_owned()),
                ("truststore.location", trusted.to_owned()),
                ("keystore.type", "PEM".to_owned()),
                ("keystore.key", key.serialize_pem()),
                ("keystore.certificate.chain", chain),
            ];
            pairs.map(|(key, value)| (format!("zookeeper.ssl.{key}"), value)).into()
        };
        let security = read(&StaticConfig::new(with_certificate(2100)).unwrap(), "", SetAcl::Never).unwrap();
        let client = ZooKeeperClient(security.clone());

        assert!(client.check(&with_certificate(2020)).unwrap_err().contains("expired on 2020-01-01"));
        client.renew(&with_certificate(2200)).unwrap();
        let now = net::tls::now_seconds();
        assert!(
            security.tls_client().unwrap().certificates()[0].lifetime.describe(now).contains("2200-01-01")
        );
    }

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
