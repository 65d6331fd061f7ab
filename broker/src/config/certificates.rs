//! Reloads keystores and truststores at run time, for both incoming and outgoing connections.
//!
//! As in Kafka, any update of this node's dynamic configuration reloads them, even if no value changes. The
//! files are also checked for changes every `certificate.reload.interval.ms`. Open connections keep the
//! old certificate.
//!
//! An unusable keystore or truststore is rejected, including one that would stop the brokers from connecting
//! to each other. A client that requested new values gets an error. If only the file has changed, the reason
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
use net::tls::{CertificateInUse, TlsClient, TlsListener, TlsSettings, rehearse};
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
    /// Whether a new keystore or truststore is accepted only if brokers can use it to connect to each other.
    ///
    /// This is true for the inter-broker listener, unless the stores that it started with fail that check
    /// too. They may do so in a single-broker cluster, because a lone broker does not need to trust its own
    /// certificate.
    pub joins_brokers: bool,
    /// The properties that the stores are loaded from. All clones share them, and a reload holds the lock.
    pub sources: Arc<Mutex<StoreSources>>,
}

/// The latest static and dynamic properties that configure a listener's stores. Both sets are kept, so that a
/// reload for a static change does not undo a dynamic change, and vice versa.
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

    /// If `name` differs only in case from one of this listener's reloadable properties, returns the correct
    /// spelling. The misspelled property would be ignored.
    fn correct_name(&self, layers: &Layers<'_>, name: &str) -> Option<String> {
        let keys = self.keys(layers);
        RELOADABLE_KEYS
            .iter()
            .map(|key| keys.name_of(key))
            .find(|correct| correct != name && correct.eq_ignore_ascii_case(name))
    }

    /// Validates the stores in the `changed` configuration. This blocks on file operations.
    fn check(&self, now: &Layers<'_>, changed: &Layers<'_>) -> Result<(), String> {
        let new = self.validated_settings(changed)?;

        // The other brokers still use certificates like the old ones, so a broker with the new stores must be
        // able to connect to one with the old stores, and vice versa. Skip this check if the old files are
        // missing or damaged.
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

    /// Reloads the stores if `delta` changes this node's dynamic configuration. If the dynamic values were
    /// removed, the listener returns to the stores in the static properties. This blocks on file operations.
    pub fn follow(&self, node_id: i32, fixed: &StaticConfig, delta: &MetadataDelta) {
        let own = ConfigResource::broker(node_id);
        if !delta.changes.configs.contains(&own) {
            return;
        }

        // Ignore the cluster-wide defaults, because certificates can only be set per node.
        let mut sources = self.sources.lock();
        sources.dynamic = delta.after().configs.of(&own).into_iter().collect();
        let name = &self.name;
        match self.replace(&with_own(sources.renewed.as_deref().unwrap_or(fixed), &sources.dynamic)) {
            Ok(()) => {
                tracing::info!("Listener {name}: reloaded the keystore and truststore for new connections")
            }
            Err(error) => tracing::error!("Listener {name}: the old certificate stays in use: {error}"),
        }
    }

    /// Checks whether [`ListenerStores::renew`] would succeed, with a certificate that is valid now. If
    /// `joins_nodes` is true, this also checks that nodes can connect to each other with the new stores.
    ///
    /// # Errors
    /// The reason why the stores are unusable.
    pub fn check_renewal(&self, fixed: &StaticConfig, joins_nodes: bool) -> Result<(), KeystoreError> {
        let settings =
            self.validated_settings(&with_own(fixed, &self.sources.lock().dynamic)).map_err(KeystoreError)?;
        settings.check_validity(&self.certificates()).map_err(KeystoreError)?;
        if joins_nodes { rehearse(&settings, &settings).map_err(KeystoreError) } else { Ok(()) }
    }

    /// Reloads the stores with new values of the static `ssl.*` properties. This blocks on file operations.
    ///
    /// # Errors
    /// The reason why the stores are unusable.
    pub fn renew(&self, fixed: Arc<StaticConfig>) -> Result<(), KeystoreError> {
        let mut sources = self.sources.lock();
        self.replace(&with_own(&fixed, &sources.dynamic)).map_err(KeystoreError)?;
        sources.renewed = Some(fixed);
        Ok(())
    }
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
/// this node's dynamic properties before and after the change. Reads the files on a blocking thread.
///
/// # Errors
/// The reason why a listener cannot use its new stores.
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

    // The blocking thread holds the `CHECKING` permit until it finishes. So if a read hangs, no further
    // validation starts, even after the timeout below has expired.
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

/// Returns the listeners whose stores are affected by a change. Fails if the change adds a keystore or
/// truststore property whose name has the wrong letter case.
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
