//! The options of a cluster, and its start.

use std::path::PathBuf;
use std::time::Duration;

use minikafka::SecurityProtocol;
use minikafka::Steer;

use crate::cluster::Cluster;
use crate::error::{Error, Result};

const OFFSETS_PARTITIONS: &str = "offsets.topic.num.partitions";

/// Configures a cluster. It uses free ports on 127.0.0.1 by default, and ignores `KAFKA_*` environment variables.
#[must_use = "nothing starts without `start`"]
pub struct Builder {
    plan: minikafka::Builder,
    apis: Option<String>,
    has_options: bool,
    /// Whether an option or a snapshot gives the number of brokers.
    has_size: bool,
    /// Whether an option or the `listeners` property gives the host.
    has_host: bool,
    has_offsets_partitions: bool,
    is_single_node: bool,
}

impl Cluster {
    /// Returns a builder for a cluster, with three brokers by default.
    pub fn builder() -> Builder {
        let plan = minikafka::Cluster::builder().steer(Steer::Loopback);
        Builder {
            plan,
            apis: None,
            has_options: false,
            has_size: false,
            has_host: false,
            has_offsets_partitions: false,
            is_single_node: false,
        }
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

    /// Uses the defaults of Testcontainers: one broker on `localhost`, and one partition of `__consumer_offsets`.
    /// Other options take precedence.
    pub fn single_node(self) -> Self {
        Self { is_single_node: true, has_options: true, ..self }
    }

    /// The id of the first broker, 1 by default. The other brokers use the following ids.
    pub fn first_broker_id(self, id: i32) -> Self {
        self.with(|plan| plan.first_broker_id(id))
    }

    /// The hostname or address that the brokers listen on and advertise.
    pub fn host(self, host: &str) -> Self {
        Self { has_host: true, ..self.with(|plan| plan.host(host)) }
    }

    /// A fixed port for the first broker. The other brokers use the following ports.
    pub fn port(self, port: u16) -> Self {
        self.with(|plan| plan.port(port))
    }

    /// How many brokers are also controllers: 1 (the default), or 3 to tolerate the loss of any one node.
    pub fn controllers(self, controllers: u32) -> Self {
        self.with(|plan| plan.controllers(controllers))
    }

    /// The racks to assign to the brokers, round-robin.
    pub fn racks<S: Into<String>>(self, racks: impl IntoIterator<Item = S>) -> Self {
        self.with(|plan| plan.racks(racks))
    }

    /// The one-way delay between any two of the [`racks`](Self::racks). The maximum is 500 ms.
    pub fn rack_delay(self, delay: Duration) -> Self {
        self.with(|plan| plan.rack_delay(delay))
    }

    /// Runs the cluster in ZooKeeper mode, with a built-in ZooKeeper server.
    pub fn zookeeper(self) -> Self {
        self.with(minikafka::Builder::zookeeper)
    }

    /// Sets a broker property, as in `server.properties`.
    pub fn property(mut self, key: &str, value: impl ToString) -> Self {
        self.has_host |= key == "listeners";
        self.has_offsets_partitions |= key == OFFSETS_PARTITIONS;
        self.with(|plan| plan.set(key, &value.to_string()))
    }

    /// Enables TLS, SASL or both. [`Cluster::settings`] returns the generated credentials.
    pub fn security_protocol(self, protocol: SecurityProtocol) -> Self {
        self.with(|plan| plan.security_protocol(protocol))
    }

    /// Makes the generated users log in with "PLAIN", "SCRAM-SHA-256" or "SCRAM-SHA-512". The protocol defaults to `SASL_SSL` then.
    pub fn sasl_mechanism(self, mechanism: &str) -> Self {
        self.with(|plan| plan.sasl_mechanism(mechanism))
    }

    /// Advertises only the API versions of an older Apache Kafka release, such as "2.8".
    pub fn apis(self, release: &str) -> Self {
        Self { apis: Some(release.to_owned()), has_options: true, ..self }
    }

    /// Loads the data, broker count and metadata mode from a file written by [`Cluster::save_snapshot`].
    pub fn from_snapshot(self, file: impl Into<PathBuf>) -> Self {
        Self { has_size: true, ..self.with(|plan| plan.from_snapshot(file)) }
    }

    /// Applies a YAML file with topics, schemas, users, ACLs and records before the cluster is ready. A reset returns to that state.
    pub fn apply(self, file: impl Into<PathBuf>) -> Self {
        self.with(|plan| plan.apply(file))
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
        let mut plan = self.plan;
        if !self.has_size {
            plan = plan.brokers(if self.is_single_node { 1 } else { 3 });
        }
        if self.is_single_node && !self.has_host {
            plan = plan.host("localhost");
        }
        if self.is_single_node && !self.has_offsets_partitions {
            plan = plan.set(OFFSETS_PARTITIONS, "1");
        }
        if let Some(release) = self.apis {
            plan = plan.apis(release.parse().map_err(|why| Error::start(format!("apis {release}: {why}")))?);
        }
        let own =
            plan.start().await.map_err(|why| Error::start(format!("minikafka did not start: {why}")))?;
        let bootstrap = own.bootstrap();
        Cluster::connect(bootstrap.split(',').next().unwrap_or_default(), Some(own)).await
    }
}
