//! New certificates at run time. Kafka never watches the files: any change of a node's own keys makes it read them
//! again, even if a value stays the same. Open connections keep the old certificate.
//!
//! A store that does not fit is never taken. The client that asks for new values gets an error. If only a file has changed, the
//! log has the reason, as with Apache Kafka.

use std::sync::Arc;

use metadata::config::listener_keys::ListenerKeys;
use metadata::config::listeners::SecurityProtocol;
use metadata::config::{Layers, StaticConfig};
use metadata::delta::MetadataDelta;
use metadata::image::ConfigResource;
use net::tls::{TlsClient, TlsListener, TlsSettings, rehearse};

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

/// All that a node does with the stores of one listener.
#[derive(Clone, Debug)]
pub struct ListenerStores {
    /// The name of the listener.
    pub name: String,
    /// Its protocol, which has TLS.
    pub protocol: SecurityProtocol,
    /// Whether it is a listener of controllers.
    pub is_of_controllers: bool,
    /// `None` if only other nodes have this listener.
    pub incoming: Option<Arc<TlsListener>>,
    /// For connections to this listener of other nodes.
    pub outgoing: Option<TlsClient>,
    /// Whether brokers connect to each other here, and the stores of the start allow that. Then new ones have to allow it too.
    /// A single broker needs no trust in itself.
    pub joins_brokers: bool,
}

impl ListenerStores {
    fn keys<'a>(&self, layers: &Layers<'a>) -> ListenerKeys<'a> {
        ListenerKeys::new(*layers, &self.name, self.protocol)
    }

    fn settings(&self, layers: &Layers<'_>) -> Result<TlsSettings, String> {
        let keys = self.keys(layers);
        TlsSettings::read(&|key| keys.get(key).map(str::to_owned))
    }

    /// The settings, if both directions can take them.
    fn fitting(&self, layers: &Layers<'_>) -> Result<TlsSettings, String> {
        let settings = self.settings(layers)?;
        self.incoming.iter().try_for_each(|tls| tls.check(&settings))?;
        if self.outgoing.is_some() {
            TlsClient::new(&settings)?;
        }
        if self.joins_brokers {
            rehearse(&settings, &settings)?;
        }
        Ok(settings)
    }

    fn check(&self, now: &Layers<'_>, changed: &Layers<'_>) -> Result<(), String> {
        let (old, new) = (self.keys(now), self.keys(changed));
        if STORES.iter().all(|key| old.get(key) == new.get(key)) {
            return Ok(());
        }
        let new = self.fitting(changed)?;
        // The other brokers still have stores like the old ones. If those files are gone or damaged, nothing can be told.
        match self.settings(now) {
            Ok(old) if self.joins_brokers && rehearse(&old, &old).is_ok() => {
                rehearse(&old, &new).and_then(|()| rehearse(&new, &old))
            }
            _ => Ok(()),
        }
    }

    fn replace(&self, layers: &Layers<'_>) -> Result<(), String> {
        let settings = self.fitting(layers)?;
        self.incoming.iter().try_for_each(|tls| tls.replace(&settings))?;
        self.outgoing.iter().try_for_each(|tls| tls.replace(&settings))
    }

    /// Reads the stores again, if `delta` has changed a key of this node. Without keys of its own, the listener returns to the
    /// stores of the properties. This blocks on file operations.
    pub fn follow(&self, node_id: i32, fixed: &StaticConfig, delta: &MetadataDelta) {
        let own = ConfigResource::broker(node_id);
        if !delta.changes.configs.contains(&own) {
            return;
        }
        // Certificates cannot be set for all nodes at once.
        let broker = delta.after().configs.of(&own);
        match self.replace(&Layers { broker: &broker, ..Layers::of(fixed) }) {
            Ok(()) => {
                tracing::info!("Listener {}: the stores were read again for new connections", self.name)
            }
            Err(error) => {
                tracing::error!("Listener {}: the old certificate stays in use: {error}", self.name);
            }
        }
    }
}

/// Whether the listeners can have the certificates that new values name.
///
/// # Errors
/// The reason why one of them cannot.
pub(crate) fn check(
    listeners: &[ListenerStores],
    now: &Layers<'_>,
    changed: &Layers<'_>,
) -> Result<(), String> {
    listeners.iter().try_for_each(|listener| {
        let checked = listener.check(now, changed);
        checked.map_err(|error| format!("Invalid dynamic configuration: {}: {error}", listener.name))
    })
}
