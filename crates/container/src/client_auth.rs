//! Client certificates in a container. Several variables set `ssl.client.auth`, and so does mounting
//! Bitnami's keystores.
//!
//! Invariant: if the variables are ambiguous, certificates are required.

use metadata::config::Layers;
use metadata::config::listener_keys::ListenerKeys;
use metadata::config::node::NodeConfig;
use net::tls::{TlsListener, TlsSettings};
use security::principal_rules::PrincipalRules;

use super::variables::{Meaning, Pairs, Rank, meaning};

pub(super) const KEY: &str = "ssl.client.auth";

/// Resolves invalid and conflicting values in `properties`, the properties from the variables. Returns a
/// warning for each.
pub(super) fn resolve(variables: &Pairs, properties: &mut Pairs) -> Vec<String> {
    let mut warnings = Vec::new();
    for (name, value) in variables {
        let Some(Meaning::Key(key, rank)) = meaning(name, value) else { continue };
        let Some(effective) = properties.get_mut(&key).filter(|_| key.ends_with(KEY)) else { continue };

        let value = value.trim();
        // Any other word requires certificates, so that a misspelling does not open the listener.
        let meant = match value.to_lowercase().as_str() {
            "none" | "false" | "no" | "off" | "0" => "none",
            "requested" => "requested",
            _ => "required",
        };

        // The original images disagree on which of two variables wins.
        if value == "required" && effective.trim() != value {
            warnings.push(format!(
                "{name}=required overrides another variable that sets {key}={effective}. Remove one of them"
            ));
        } else if rank == Rank::Bare && value != meant && effective.trim() == value {
            warnings
                .push(format!("{name}: {value} is not one of none, requested or required. Using {meant}"));
        } else {
            continue;
        }
        meant.clone_into(effective);
    }

    warnings
}

/// Bitnami's image does not start without a truststore. Kafka alone would accept a certificate from any
/// public CA.
///
/// # Errors
///
/// A listener requests client certificates and has no usable truststore. The startup reports all other TLS
/// errors.
pub fn check_truststores(config: &NodeConfig) -> Result<(), String> {
    for listener in &config.listeners {
        let keys = ListenerKeys::new(Layers::of(&config.properties), &listener.name, listener.protocol);
        let get = |key: &str| keys.get(key).map(|value| value.trim().to_owned());
        let is_set = |key: &str| get(key).is_some_and(|value| !value.is_empty());

        if !keys.has_tls() || !is_set(KEY) || get(KEY).as_deref() == Some("none") {
            continue;
        }

        let open = |with_client_auth: bool| {
            let settings = TlsSettings::read(&|key| get(key).filter(|_| with_client_auth || key != KEY))?;
            TlsListener::new(&settings, PrincipalRules::default())
        };
        let problem = if !is_set("ssl.truststore.location") && !is_set("ssl.truststore.certificates") {
            "has no truststore".to_owned()
        } else if let Err(error) = open(true)
            && open(false).is_ok()
        {
            format!("cannot use its truststore ({error})")
        } else {
            continue;
        };

        return Err(format!(
            "Listener {} requests client certificates (KAFKA_TLS_CLIENT_AUTH) but {problem}. Mount kafka.truststore.pem, \
             or kafka.truststore.jks with KAFKA_CERTIFICATE_PASSWORD. To accept clients without a certificate, set \
             KAFKA_TLS_CLIENT_AUTH=none and remove other {KEY} settings",
            listener.name
        ));
    }

    Ok(())
}
