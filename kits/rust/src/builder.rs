//! The options of a cluster, and its start.

use std::path::PathBuf;

use minikafka::SecurityProtocol;
use minikafka::steering::Steer;

use crate::cluster::Cluster;
use crate::error::{Error, Result};

/// Configures a cluster. The cluster uses free ports on 127.0.0.1 and ignores `KAFKA_*` environment variables.
#[must_use = "nothing starts without `start`"]
pub struct Builder {
    plan: minikafka::Builder,
    apis: Option<String>,
    has_options: bool,
    /// Whether an option or a snapshot gives the number of brokers.
    has_size: bool,
}

impl Cluster {
    /// Returns a builder for a cluster, with three brokers by default.
    pub fn builder() -> Builder {
        let plan = minikafka::Cluster::builder().steer(Steer::Loopback);
        Builder { plan, apis: None, has_options: false, has_size: false }
    }
}

impl Builder {
    fn with(self, option: impl FnOnce(minikafka::Builder) -> minikafka::Builder) -> Self {
        Self { plan: option(self.plan), has_options: true, ..self }
    }

    /// The number of brokers.
    pub fn brokers(self, brokers: u32) -> Self {
        Self { has_size: true, ..self.with(|plan| plan.brokers(brokers)) }
    }

    /// How many brokers are also controllers: 1 (the default), or 3 to tolerate the loss of any one node.
    pub fn controllers(self, controllers: u32) -> Self {
        self.with(|plan| plan.controllers(controllers))
    }

    /// The racks to assign to the brokers, round-robin.
    pub fn racks<S: Into<String>>(self, racks: impl IntoIterator<Item = S>) -> Self {
        self.with(|plan| plan.racks(racks))
    }

    /// Runs the cluster in ZooKeeper mode, with a built-in ZooKeeper server.
    pub fn zookeeper(self) -> Self {
        self.with(minikafka::Builder::zookeeper)
    }

    /// Sets a broker property, as in `server.properties`.
    pub fn property(self, key: &str, value: impl ToString) -> Self {
        self.with(|plan| plan.set(key, &value.to_string()))
    }

    /// Enables TLS, SASL or both. [`Cluster::settings`] returns the generated credentials.
    pub fn security_protocol(self, protocol: SecurityProtocol) -> Self {
        self.with(|plan| plan.security_protocol(protocol))
    }

    /// Advertises only the API versions of an older Apache Kafka release, such as "2.8".
    pub fn apis(self, release: &str) -> Self {
        Self { apis: Some(release.to_owned()), has_options: true, ..self }
    }

    /// Loads the data, broker count and metadata mode from a file written by [`Cluster::save_snapshot`].
    pub fn from_snapshot(self, file: impl Into<PathBuf>) -> Self {
        Self { has_size: true, ..self.with(|plan| plan.from_snapshot(file)) }
    }

    /// Starts the cluster on its own threads and waits until it is ready.
    ///
    /// If `MINIKAFKA_URL` is set, it attaches to that cluster and resets it, and options are an error. Tests then share the
    /// cluster, so run them with `--test-threads=1`.
    pub async fn start(self) -> Result<Cluster> {
        if let Some(url) = std::env::var_os("MINIKAFKA_URL").filter(|url| !url.is_empty()) {
            if self.has_options {
                return Err(Error::start("MINIKAFKA_URL is set, so cluster options would have no effect"));
            }
            let cluster = Cluster::attach(&url.to_string_lossy()).await?;
            cluster.reset().await?;
            return Ok(cluster);
        }
        let mut plan = if self.has_size { self.plan } else { self.plan.brokers(3) };
        if let Some(release) = self.apis {
            plan = plan.apis(release.parse().map_err(|why| Error::start(format!("apis {release}: {why}")))?);
        }
        let own =
            plan.start().await.map_err(|why| Error::start(format!("minikafka did not start: {why}")))?;
        let bootstrap = own.bootstrap();
        Cluster::connect(bootstrap.split(',').next().unwrap_or_default(), Some(own)).await
    }
}
