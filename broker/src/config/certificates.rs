//! Reloads keystores and truststores at run time, for both incoming and outgoing connections.
//!
//! As in Kafka, any update of this node's dynamic configuration reloads them, even if no value changes. The
//! files are also checked for changes every `certificate.reload.interval.ms`. Open connections keep the
//! old certificate.
//!
//! An unusable keystore or truststore is rejected, including one that would stop the nodes from connecting
//! to each other. A client that has set its properties gets an error. If only the file has changed, the reason
//! is logged, as in Apache Kafka.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use metadata::config::listener_keys::ListenerKeys;
use metadata::config::listeners::SecurityProtocol;
use metadata::config::{Layers, StaticConfig};
use metadata::delta::MetadataDelta;
use metadata::image::ConfigResource;
use net::tls::{CertificateInUse, TlsClient, TlsListener, TlsSettings, TrialNode};
use parking_lot::Mutex;
use tokio::sync::Semaphore;

/// How long a client's request waits for the validation of new keystores and truststores.
const VALIDATION_TIMEOUT: Duration = Duration::from_secs(10);
/// Allows one validation at a time, so that a hung file system blocks only one thread, however often clients
/// retry.
static CHECKING: Semaphore = Semaphore::const_new(1);

/// The properties that can change while a listener is open.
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

/// The keystore and truststore of one listener, and the TLS endpoints that use them.
#[derive(Clone, Debug)]
pub struct ListenerStores {
    /// The name of the listener.
    pub name: String,
    /// The listener's security protocol, which uses TLS.
    pub protocol: SecurityProtocol,
    /// Whether this is a controller listener.
    pub is_controller_listener: bool,
    /// For incoming connections. `None` if only other nodes have this listener.
    pub incoming: Option<Arc<TlsListener>>,
    /// The TLS client with which this node connects to the same listener on other nodes.
    pub outgoing: Option<TlsClient>,
    /// The properties that the stores are loaded from. All clones share them, and a reload holds the lock.
    pub sources: Arc<Mutex<StoreSources>>,
}

/// The latest static and dynamic properties that configure a listener's stores. Both sets are kept, so that a
/// reload for a static change does not undo a dynamic change, and vice versa.
#[derive(Default)]
pub struct StoreSources {
    renewed: Option<Arc<StaticConfig>>,
    dynamic: BTreeMap<String, String>,
    /// The stores that are in use, which stand for those of the other nodes. `None` if they cannot serve as
    /// both a client's and a server's.
    loaded: Option<TrialNode>,
}

impl StoreSources {
    /// For a listener that has started with these settings.
    pub fn starting_with(settings: &TlsSettings) -> Self {
        Self { loaded: TrialNode::new(settings).ok(), ..Self::default() }
    }
}

/// Why the stores are loaded, which decides what they are checked for.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Occasion {
    /// They were checked when a client set them. That may have been long ago, in several steps that have left
    /// the static stores behind.
    Stored,
    /// A client asks for it.
    Requested,
    /// A file has changed, perhaps before it is complete.
    Noticed,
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
    /// The certificates of incoming and outgoing connections, each once.
    pub fn certificates(&self) -> Vec<CertificateInUse> {
        let incoming = self.incoming.iter().flat_map(|tls| tls.certificates());
        let outgoing = self.outgoing.iter().flat_map(TlsClient::certificates);
        incoming.chain(outgoing).collect::<BTreeSet<_>>().into_iter().collect()
    }

    fn keys<'a>(&self, layers: &Layers<'a>) -> ListenerKeys<'a> {
        ListenerKeys::new(*layers, &self.name, self.protocol)
    }

    fn settings(&self, layers: &Layers<'_>) -> Result<TlsSettings, String> {
        let keys = self.keys(layers);
        TlsSettings::read(&|key| keys.get(key).map(str::to_owned))
    }

    /// Returns the TLS settings, after checking that they work for incoming and outgoing connections.
    fn validated_settings(
        &self,
        loaded: Option<&TrialNode>,
        layers: &Layers<'_>,
        occasion: Occasion,
    ) -> Result<TlsSettings, String> {
        let settings = self.settings(layers)?;
        self.incoming.iter().try_for_each(|tls| tls.check(&settings))?;
        if self.outgoing.is_some() {
            TlsClient::new(&settings)?;
        }
        if occasion != Occasion::Stored {
            settings.check_validity(&self.certificates())?;
        }

        // Stores that do not trust themselves, or have expired, say nothing about what peers accept.
        let Some(old) = loaded.filter(|old| old.connect(old).is_ok()) else { return Ok(settings) };
        match (self.outgoing.is_some(), occasion) {
            (true, Occasion::Stored) => check_between_nodes(&settings, None)?,
            (true, _) => check_between_nodes(&settings, Some(old))?,
            (false, Occasion::Noticed) => {
                let new = TrialNode::new(&settings)?;
                let why = |error| {
                    format!("unlike the old one, it does not lead to a CA of the truststore: {error}")
                };
                new.connect(&new).map_err(why)?;
            }
            (false, _) => {}
        }
        Ok(settings)
    }

    fn is_changed(&self, now: &Layers<'_>, changed: &Layers<'_>) -> bool {
        let (old, new) = (self.keys(now), self.keys(changed));
        RELOADABLE_KEYS.iter().any(|key| old.get(key) != new.get(key))
    }

    /// If `name` differs only in case from one of this listener's reloadable properties, returns the correct
    /// spelling. The misspelled property would be ignored.
    fn correct_name(&self, layers: &Layers<'_>, name: &str) -> Option<String> {
        let keys = self.keys(layers);
        RELOADABLE_KEYS
            .iter()
            .map(|key| keys.name_of(key))
            .find(|correct| correct != name && correct.eq_ignore_ascii_case(name))
    }

    fn replace(
        &self,
        loaded: &mut Option<TrialNode>,
        layers: &Layers<'_>,
        occasion: Occasion,
    ) -> Result<(), String> {
        let settings = self.validated_settings(loaded.as_ref(), layers, occasion)?;
        self.incoming.iter().try_for_each(|tls| tls.replace(&settings))?;
        self.outgoing.iter().try_for_each(|tls| tls.replace(&settings))?;
        *loaded = TrialNode::new(&settings).ok();
        Ok(())
    }

    /// The paths of the stores that are set dynamically.
    pub fn dynamic_paths(&self) -> Vec<String> {
        let dynamic = &self.sources.lock().dynamic;
        dynamic
            .iter()
            .filter(|(key, _)| key.ends_with("store.location"))
            .map(|(_, path)| path.clone())
            .collect()
    }

    /// Reloads the stores if `delta` changes this node's dynamic configuration. If the dynamic values were
    /// removed, the listener returns to the stores in the static properties. This blocks on file operations.
    pub fn follow(&self, node_id: i32, fixed: &StaticConfig, delta: &MetadataDelta) {
        let own = ConfigResource::broker(node_id);
        if !delta.changes.configs.contains(&own) {
            return;
        }

        // Ignore the cluster-wide defaults, because certificates can only be set per node.
        let StoreSources { renewed, dynamic, loaded } = &mut *self.sources.lock();
        let fixed = renewed.as_deref().unwrap_or(fixed);
        let before = std::mem::replace(dynamic, delta.after().configs.of(&own).into_iter().collect());
        let layers = with_own(fixed, dynamic);
        let has_new_values = self.is_changed(&with_own(fixed, &before), &layers);

        let name = &self.name;
        match self.replace(
            loaded,
            &layers,
            if has_new_values { Occasion::Stored } else { Occasion::Requested },
        ) {
            Ok(()) => {
                tracing::info!("Listener {name}: reloaded the keystore and truststore for new connections")
            }
            Err(error) => tracing::error!("Listener {name}: the old certificate stays in use: {error}"),
        }
    }

    /// Checks whether [`ListenerStores::renew`] would succeed.
    ///
    /// # Errors
    /// The reason why the stores are unusable.
    pub fn check_renewal(&self, fixed: &StaticConfig) -> Result<(), KeystoreError> {
        let StoreSources { dynamic, loaded, .. } = &*self.sources.lock();
        let checked = self.validated_settings(loaded.as_ref(), &with_own(fixed, dynamic), Occasion::Noticed);
        checked.map(drop).map_err(KeystoreError)
    }

    /// Reloads the stores with new values of the static `ssl.*` properties. This blocks on file operations.
    ///
    /// # Errors
    /// The reason why the stores are unusable.
    pub fn renew(&self, fixed: Arc<StaticConfig>) -> Result<(), KeystoreError> {
        let StoreSources { renewed, dynamic, loaded } = &mut *self.sources.lock();
        self.replace(loaded, &with_own(&fixed, dynamic), Occasion::Noticed).map_err(KeystoreError)?;
        *renewed = Some(fixed);
        Ok(())
    }
}

/// Checks that nodes with the new stores can connect to each other, and to nodes that still have the `old` ones.
fn check_between_nodes(settings: &TlsSettings, old: Option<&TrialNode>) -> Result<(), String> {
    let new = &TrialNode::new(settings)?;
    let why =
        |error| format!("brokers could not connect to each other with this keystore and truststore: {error}");
    new.connect(new).map_err(why)?;

    let Some(old) = old else { return Ok(()) };
    let advice = "To change the CA, first add the new one to the truststores of all nodes";
    old.connect(new).and_then(|()| new.connect(old)).map_err(|error| format!("{}. {advice}", why(error)))
}

/// The TLS of the connections to a metadata source that is not a Kafka node.
#[derive(Clone, Debug)]
pub struct SourceTls {
    /// What reports show in place of a listener's name. Those are in upper case, so this must not be.
    pub name: &'static str,
    /// The certificates.
    pub client: TlsClient,
}

/// The certificates of each listener, and those for the metadata source.
pub fn certificates_by_listener<'a>(
    listeners: &'a [ListenerStores],
    source: Option<&SourceTls>,
) -> Vec<(&'a str, Vec<CertificateInUse>)> {
    let of_listeners = listeners.iter().map(|listener| (listener.name.as_str(), listener.certificates()));
    of_listeners.chain(source.map(|tls| (tls.name, tls.client.certificates()))).collect()
}

/// Validates the keystores and truststores that a configuration change would use. `now` and `changed` are
/// this node's dynamic properties before and after the change, which sets the `named` ones. Reads the files on a blocking thread.
///
/// # Errors
/// The reason why a listener cannot use its new stores.
pub(crate) async fn check(
    listeners: &[ListenerStores],
    fixed: &Arc<StaticConfig>,
    now: BTreeMap<String, String>,
    changed: BTreeMap<String, String>,
    named: &[String],
) -> Result<(), String> {
    let affected = affected(listeners, fixed, &now, &changed, named)?;
    let fixed = fixed.clone();
    if affected.is_empty() {
        return Ok(());
    }

    // The blocking thread holds the `CHECKING` permit until it finishes. So if a read hangs, no further
    // validation starts, even after the timeout below has expired.
    let checked = async move {
        let permit = CHECKING.acquire().await.map_err(|error| error.to_string())?;
        let checked = tokio::task::spawn_blocking(move || {
            let _permit = permit;
            affected.iter().try_for_each(|listener| {
                // The lock is not held while files are read, because a client may name one that hangs.
                let (renewed, loaded) = {
                    let sources = listener.sources.lock();
                    (sources.renewed.clone(), sources.loaded.clone())
                };
                let layers = with_own(renewed.as_ref().unwrap_or(&fixed), &changed);
                let checked =
                    listener.validated_settings(loaded.as_ref(), &layers, Occasion::Requested).map(drop);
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

/// Returns the listeners whose stores are affected by a change. Fails if the change adds a keystore or
/// truststore property whose name has the wrong letter case.
fn affected(
    listeners: &[ListenerStores],
    fixed: &StaticConfig,
    now: &BTreeMap<String, String>,
    changed: &BTreeMap<String, String>,
    named: &[String],
) -> Result<Vec<ListenerStores>, String> {
    let (before, after) = (with_own(fixed, now), with_own(fixed, changed));
    for name in changed.keys().filter(|name| !now.contains_key(*name)) {
        if let Some(correct) = listeners.iter().find_map(|listener| listener.correct_name(&before, name)) {
            return Err(format!("Changing {name} has no effect here: the correct name is {correct}."));
        }
    }

    // Setting a property to its current value is how a client asks for a reload.
    let is_affected = |listener: &&ListenerStores| {
        let keys = listener.keys(&after);
        listener.is_changed(&before, &after)
            || RELOADABLE_KEYS.iter().any(|key| named.contains(&keys.name_of(key)))
    };
    Ok(listeners.iter().filter(is_affected).cloned().collect())
}

fn with_own<'a>(fixed: &'a StaticConfig, own: &'a BTreeMap<String, String>) -> Layers<'a> {
    Layers { broker: own, ..Layers::of(fixed) }
}
