//! The users of keystores and truststores, as the certificate watcher sees them.

use std::collections::BTreeMap;
use std::sync::Arc;

use broker::ListenerStores;
use metadata::config::StaticConfig;
use net::tls::{CertificateInUse, TlsClient, TlsListener, TlsSettings};

pub(crate) type Properties = BTreeMap<String, String>;

/// Something that can replace its certificates while it runs. `check` and `renew` block on file operations.
pub(crate) trait Renewable: Send {
    /// What the log calls it.
    fn name(&self) -> String;

    /// The certificates that it depends on now.
    fn certificates(&self) -> Vec<CertificateInUse>;

    /// Whether it follows changes of its files.
    fn reloads(&self) -> bool {
        true
    }

    /// The files that it uses although the properties do not name them.
    fn other_paths(&self) -> Vec<String> {
        Vec::new()
    }

    /// Checks that the stores in these TLS properties are usable, and that their certificate is valid.
    fn check(&self, properties: &Properties) -> Result<(), String>;

    /// Loads these stores for new connections.
    fn renew(&self, properties: &Properties) -> Result<(), String>;
}

/// A listener of a node, and the node's connections to the same listener of others.
struct NodeListener(ListenerStores);

/// The listeners of a node.
pub(crate) fn of_node(listeners: &[ListenerStores]) -> Vec<Box<dyn Renewable>> {
    listeners.iter().map(|stores| Box::new(NodeListener(stores.clone())) as _).collect()
}

fn static_config(properties: &Properties) -> Result<StaticConfig, String> {
    StaticConfig::new(properties.clone()).map_err(|error| error.to_string())
}

impl Renewable for NodeListener {
    fn name(&self) -> String {
        format!("Listener {}", self.0.name)
    }

    fn certificates(&self) -> Vec<CertificateInUse> {
        self.0.certificates()
    }

    fn other_paths(&self) -> Vec<String> {
        self.0.dynamic_paths()
    }

    fn check(&self, properties: &Properties) -> Result<(), String> {
        let checked = self.0.check_renewal(&static_config(properties)?);
        checked.map_err(|error| error.to_string())
    }

    fn renew(&self, properties: &Properties) -> Result<(), String> {
        self.0.renew(Arc::new(static_config(properties)?)).map_err(|error| error.to_string())
    }
}

/// An HTTPS listener of the Schema Registry or the dashboard. As in Confluent's server, and unlike in a
/// broker, its new certificate can have other names.
pub(crate) struct Https<F> {
    pub(crate) name: String,
    pub(crate) tls: Arc<TlsListener>,
    /// Picks the listener's settings from the properties.
    pub(crate) settings: F,
    /// If false, it keeps its certificate, and is only watched for the warnings.
    pub(crate) reloads: bool,
}

impl<F: Fn(&Properties) -> Result<TlsSettings, String> + Send> Renewable for Https<F> {
    fn name(&self) -> String {
        self.name.clone()
    }

    fn certificates(&self) -> Vec<CertificateInUse> {
        self.tls.certificates()
    }

    fn reloads(&self) -> bool {
        self.reloads
    }

    fn check(&self, properties: &Properties) -> Result<(), String> {
        let settings = (self.settings)(properties)?.allowing_other_names();
        settings.check_validity(&self.certificates())?;
        self.tls.check(&settings)
    }

    fn renew(&self, properties: &Properties) -> Result<(), String> {
        self.tls.replace(&(self.settings)(properties)?.allowing_other_names())
    }
}

fn check_client(current: &TlsClient, settings: &TlsSettings) -> Result<(), String> {
    settings.check_validity(&current.certificates())?;
    TlsClient::new(settings).map(drop)
}

/// The connections of the Schema Registry or the dashboard to their cluster.
pub(crate) struct KafkaClient {
    pub(crate) tls: TlsClient,
    /// What the names of the client's properties start with.
    pub(crate) prefix: &'static str,
}

impl KafkaClient {
    fn settings(&self, properties: &Properties) -> Result<TlsSettings, String> {
        let own =
            properties.iter().filter_map(|(key, value)| Some((key.strip_prefix(self.prefix)?, &**value)));

        // Any warnings about the properties were logged at startup.
        let mut config = client::Config::default();
        config.set_all(own);
        config.security.tls_settings()
    }
}

impl Renewable for KafkaClient {
    fn name(&self) -> String {
        "Connections to Kafka".to_owned()
    }

    fn certificates(&self) -> Vec<CertificateInUse> {
        self.tls.certificates()
    }

    fn check(&self, properties: &Properties) -> Result<(), String> {
        check_client(&self.tls, &self.settings(properties)?)
    }

    fn renew(&self, properties: &Properties) -> Result<(), String> {
        self.tls.replace(&self.settings(properties)?)
    }
}

/// The connections of the dashboard to a Schema Registry.
pub(crate) struct RegistryClient {
    remote: Arc<registry::Remote>,
    /// The same stores as in `remote`, which does not show its own.
    tls: TlsClient,
}

impl RegistryClient {
    /// `None` if the properties name no usable stores for the registry.
    pub(crate) fn new(remote: Arc<registry::Remote>, properties: &Properties) -> Option<Self> {
        properties.keys().find(|key| key.starts_with("schema.registry.ssl."))?;
        let tls = TlsClient::new(&Self::settings(properties).ok()?).ok()?;
        Some(Self { remote, tls })
    }

    fn settings(properties: &Properties) -> Result<TlsSettings, String> {
        TlsSettings::read(&|key| properties.get(&format!("schema.registry.{key}")).cloned())
    }
}

impl Renewable for RegistryClient {
    fn name(&self) -> String {
        "Connections to the Schema Registry".to_owned()
    }

    fn certificates(&self) -> Vec<CertificateInUse> {
        self.tls.certificates()
    }

    fn check(&self, properties: &Properties) -> Result<(), String> {
        check_client(&self.tls, &Self::settings(properties)?)
    }

    fn renew(&self, properties: &Properties) -> Result<(), String> {
        let settings = Self::settings(properties)?;
        self.remote.renew(&settings)?;
        self.tls.replace(&settings)
    }
}
