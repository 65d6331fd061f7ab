//! Reloads keystores and truststores at run time, for both incoming and outgoing connections.
//!
//! As in Kafka, any update of this node's dynamic configuration reloads them, even if no value changes. The files are
//! watched only with `certificate.reload.interval.ms`. Open connections keep the old certificate.
//!
//! An unusable keystore or truststore is rejected, including one that would stop the brokers from connecting to each
//! other. A client that requested new values gets an error. If only the file has changed, the reason is logged, as in
//! Apache Kafka.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use metadata::config::listener_keys::ListenerKeys;
use metadata::config::listeners::SecurityProtocol;
use metadata::config::{Layers, StaticConfig};
use metadata::delta::MetadataDelta;
use metadata::image::ConfigResource;
use net::tls::{TlsClient, TlsListener, TlsSettings, rehearse};
use parking_lot::Mutex;
use tokio::sync::Semaphore;

/// How long a client waits for the check of new stores.
const VALIDATION_TIMEOUT: Duration = Duration::from_secs(10);
/// One check runs at a time. So a file system that hangs costs one thread, however often clients ask.
static CHECKING: Semaphore = Semaphore::const_new(1);

/// The keys whose values can change while a listener is open.
const RELOADABLE_KEYS: [&str; 10] = [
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
    /// Shared by all clones, and locked during a reload.
    pub sources: Arc<Mutex<StoreSources>>,
}

/// The latest properties of a listener's stores, so that neither kind of reload undoes the other.
#[derive(Default)]
pub struct StoreSources {
    renewed: Option<Arc<StaticConfig>>,
    dynamic: BTreeMap<String, String>,
}

impl fmt::Debug for StoreSources {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("StoreSources").finish_non_exhaustive()
    }
}

/// Why a keystore or truststore cannot be used.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct KeystoreError(String);

impl ListenerStores {
    fn keys<'a>(&self, layers: &Layers<'a>) -> ListenerKeys<'a> {
        ListenerKeys::new(*layers, &self.name, self.protocol)
    }

    fn settings(&self, layers: &Layers<'_>) -> Result<TlsSettings, String> {
        let keys = self.keys(layers);
        TlsSettings::read(&|key| keys.get(key).map(str::to_owned))
    }

    /// The settings, if both directions can take them.
    fn validated_settings(&self, layers: &Layers<'_>) -> Result<TlsSettings, String> {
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

    fn is_changed(&self, now: &Layers<'_>, changed: &Layers<'_>) -> bool {
        let (old, new) = (self.keys(now), self.keys(changed));
        RELOADABLE_KEYS.iter().any(|key| old.get(key) != new.get(key))
    }

    /// The right name of a key that is meant for a store of this listener, but has capitals and would not count.
    fn correct_name(&self, layers: &Layers<'_>, name: &str) -> Option<String> {
        let keys = self.keys(layers);
        RELOADABLE_KEYS
            .iter()
            .map(|key| keys.name_of(key))
            .find(|correct| correct != name && correct.eq_ignore_ascii_case(name))
    }

    /// This blocks on file operations.
    fn check(&self, now: &Layers<'_>, changed: &Layers<'_>) -> Result<(), String> {
        let new = self.validated_settings(changed)?;
        // The other brokers still have stores like the old ones. If those files are gone or damaged, nothing can be told.
        match self.settings(now) {
            Ok(old) if self.joins_brokers && rehearse(&old, &old).is_ok() => {
                rehearse(&old, &new).and_then(|()| rehearse(&new, &old))
            }
            _ => Ok(()),
        }
    }

    fn replace(&self, layers: &Layers<'_>) -> Result<(), String> {
        let settings = self.validated_settings(layers)?;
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
        let mut sources = self.sources.lock();
        sources.dynamic = delta.after().configs.of(&own).into_iter().collect();
        self.reload(&with_own(sources.renewed.as_deref().unwrap_or(fixed), &sources.dynamic));
    }

    /// Whether [`ListenerStores::renew`] would succeed. With `joins_nodes`, nodes must also be able to connect to each other.
    ///
    /// # Errors
    /// The reason why the stores are unusable.
    pub fn check_renewal(&self, fixed: &StaticConfig, joins_nodes: bool) -> Result<(), KeystoreError> {
        let settings = self.validated_settings(&with_own(fixed, &self.sources.lock().dynamic)).map_err(KeystoreError)?;
        if joins_nodes { rehearse(&settings, &settings).map_err(KeystoreError) } else { Ok(()) }
    }

    /// Reloads the stores with new values of the static `ssl.*` properties. Returns whether they are usable. This blocks on
    /// file operations.
    pub fn renew(&self, fixed: &Arc<StaticConfig>) -> bool {
        let mut sources = self.sources.lock();
        let is_usable = self.reload(&with_own(fixed, &sources.dynamic));
        if is_usable {
            sources.renewed = Some(fixed.clone());
        }
        is_usable
    }

    fn reload(&self, layers: &Layers<'_>) -> bool {
        let (name, result) = (&self.name, self.replace(layers));
        match &result {
            Ok(()) => {
                tracing::info!("Listener {name}: reloaded the keystore and truststore for new connections")
            }
            Err(error) => tracing::error!("Listener {name}: the old certificate stays in use: {error}"),
        }
        result.is_ok()
    }
}

/// Whether the listeners can have the stores that new values name. `now` and `changed` are the keys of this node, before and
/// after the change. A thread that serves nobody reads the files.
///
/// # Errors
/// The reason why one of them cannot.
pub(crate) async fn check(
    listeners: &[ListenerStores],
    fixed: &Arc<StaticConfig>,
    now: BTreeMap<String, String>,
    changed: BTreeMap<String, String>,
) -> Result<(), String> {
    let (affected, fixed) = (affected(listeners, fixed, &now, &changed)?, fixed.clone());
    if affected.is_empty() {
        return Ok(());
    }
    let checked = async move {
        let permit = CHECKING.acquire().await.map_err(|error| error.to_string())?;
        let checked = tokio::task::spawn_blocking(move || {
            let _permit = permit;
            affected.iter().try_for_each(|listener| {
                let fixed = listener.sources.lock().renewed.clone().unwrap_or_else(|| fixed.clone());
                let checked = listener.check(&with_own(&fixed, &now), &with_own(&fixed, &changed));
                checked.map_err(|error| format!("Invalid dynamic configuration: {}: {error}", listener.name))
            })
        });
        checked.await.map_err(|error| error.to_string())?
    };
    let late = |_| {
        format!("The keystore and truststore could not be read within {} s", VALIDATION_TIMEOUT.as_secs())
    };
    tokio::time::timeout(VALIDATION_TIMEOUT, checked).await.map_err(late)?
}

/// The listeners whose stores a change concerns. It is an error if a new key only seems to concern one.
fn affected(
    listeners: &[ListenerStores],
    fixed: &StaticConfig,
    now: &BTreeMap<String, String>,
    changed: &BTreeMap<String, String>,
) -> Result<Vec<ListenerStores>, String> {
    let (before, after) = (with_own(fixed, now), with_own(fixed, changed));
    for name in changed.keys().filter(|name| !now.contains_key(*name)) {
        if let Some(correct) = listeners.iter().find_map(|listener| listener.correct_name(&before, name)) {
            return Err(format!("Changing {name} has no effect here: the correct name is {correct}."));
        }
    }
    Ok(listeners.iter().filter(|listener| listener.is_changed(&before, &after)).cloned().collect())
}

fn with_own<'a>(fixed: &'a StaticConfig, own: &'a BTreeMap<String, String>) -> Layers<'a> {
    Layers { broker: own, ..Layers::of(fixed) }
}
