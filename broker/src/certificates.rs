//! New certificates at run time. Kafka never watches the files: any change of a node's own keys makes it read them
//! again, even if a value stays the same. Open connections keep the old certificate.
//!
//! A store that does not fit is never taken. The client that asks for new values gets an error. If only a file has changed, the
//! log has the reason, as with Apache Kafka.

use metadata::config::Layers;
use metadata::config::listener_keys::ListenerKeys;
use metadata::config::listeners::SecurityProtocol;
use net::tls::{TlsListener, TlsSettings};

use crate::config::ListenerConfig;

/// The keys whose values can change while a listener is open.
const STORES: [&str; 10] = [
    "ssl.key.password",
    "ssl.keystore.certificate.chain",
    "ssl.keystore.key",
    "ssl.keystore.location",
    "ssl.keystore.password",
    "ssl.keystore.type",
    "ssl.truststore.certificates",
    "ssl.truststore.location",
    "ssl.truststore.password",
    "ssl.truststore.type",
];

/// The listeners with TLS.
fn with_tls(
    listeners: &[ListenerConfig],
) -> impl Iterator<Item = (&ListenerConfig, &TlsListener, SecurityProtocol)> {
    listeners.iter().filter_map(|listener| {
        let protocol = SecurityProtocol::for_code(listener.security_protocol)?;
        Some((listener, &**listener.protection.tls.as_ref()?, protocol))
    })
}

fn settings(keys: &ListenerKeys<'_>) -> Result<TlsSettings, String> {
    TlsSettings::read(&|key| keys.get(key).map(str::to_owned))
}

/// Whether the listeners can have the certificates that new values name.
///
/// # Errors
/// The reason why one of them cannot.
pub(crate) fn check(
    listeners: &[ListenerConfig],
    now: &Layers<'_>,
    changed: &Layers<'_>,
) -> Result<(), String> {
    for (listener, tls, protocol) in with_tls(listeners) {
        let [old, new] = [now, changed].map(|layers| ListenerKeys::new(*layers, &listener.name, protocol));
        if STORES.iter().any(|key| old.get(key) != new.get(key)) {
            let checked = settings(&new).and_then(|settings| tls.check(&settings));
            checked.map_err(|error| format!("Invalid dynamic configuration: {}: {error}", listener.name))?;
        }
    }
    Ok(())
}

/// Reads all stores again: without a key of its own, a listener returns to those of the properties.
/// A store that does not fit is not taken.
pub(crate) fn replace(listeners: &[ListenerConfig], layers: &Layers<'_>) {
    for (listener, tls, protocol) in with_tls(listeners) {
        let keys = ListenerKeys::new(*layers, &listener.name, protocol);
        match settings(&keys).and_then(|settings| tls.replace(&settings)) {
            Ok(()) => {
                tracing::info!("Listener {}: the stores were read again for new connections", listener.name)
            }
            Err(error) => {
                tracing::error!("Listener {}: the old certificate stays in use: {error}", listener.name);
            }
        }
    }
}
