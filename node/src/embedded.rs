//! A cluster that runs inside the caller's process, such as a test.

use std::path::PathBuf;
use std::time::Duration;

use broker::injection::Release;
use dev::Steer;
use metadata::config::listeners::SecurityProtocol;
use tokio::sync::oneshot;

use crate::commands::dev::{DevCluster, Plan};

/// Why a cluster did not start.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct StartError(String);

/// Describes a cluster, as the options of `minikafka dev` do. It uses free ports on 127.0.0.1 by default, and
/// ignores `KAFKA_*` environment variables.
#[must_use]
pub struct Builder(Plan);

impl Builder {
    /// The number of brokers.
    pub fn brokers(mut self, brokers: u32) -> Self {
        self.0.brokers = Some(brokers);
        self
    }

    /// The id of the first broker, 1 by default. The other brokers use the following ids.
    pub fn first_broker_id(mut self, id: i32) -> Self {
        self.0.first_broker_id = Some(id);
        self
    }

    /// The hostname or address that the brokers listen on and advertise.
    pub fn host(mut self, host: &str) -> Self {
        self.0.host = Some(host.to_owned());
        self
    }

    /// A fixed port for the first broker. The other brokers use the following ports.
    pub fn port(mut self, port: u16) -> Self {
        self.0.port = port;
        self
    }

    /// The number of brokers that are controllers too: 1 or 3.
    pub fn controllers(mut self, controllers: u32) -> Self {
        self.0.controllers = Some(controllers);
        self
    }

    /// The racks to assign to the brokers, round-robin.
    pub fn racks<S: Into<String>>(mut self, racks: impl IntoIterator<Item = S>) -> Self {
        self.0.racks = racks.into_iter().map(Into::into).collect();
        self
    }

    /// The one-way network delay between different racks, up to 500 ms.
    pub fn rack_delay(mut self, delay: Duration) -> Self {
        self.0.rack_delay = delay;
        self
    }

    /// Keeps the metadata in a ZooKeeper server in this process.
    pub fn zookeeper(mut self) -> Self {
        self.0.zookeeper = Some(String::new());
        self
    }

    /// Keeps the data in this directory. By default, the data is deleted when the cluster is dropped.
    pub fn data(mut self, data: impl Into<PathBuf>) -> Self {
        self.0.data = Some(data.into());
        self
    }

    /// Starts with the data, the brokers and the mode of the snapshot in this archive.
    pub fn from_snapshot(mut self, archive: impl Into<PathBuf>) -> Self {
        self.0.from = Some(archive.into());
        self
    }

    /// Applies this YAML file before the cluster is ready, as `minikafka apply` does. A reset returns to that state.
    pub fn apply(mut self, file: impl Into<PathBuf>) -> Self {
        self.0.apply = Some(file.into());
        self
    }

    /// Secures the listener with generated users and a generated certificate.
    pub fn security_protocol(mut self, protocol: SecurityProtocol) -> Self {
        self.0.security_protocol = protocol;
        self
    }

    /// Makes the generated users log in with `PLAIN`, `SCRAM-SHA-256` or `SCRAM-SHA-512`. The protocol
    /// defaults to `SASL_SSL` then.
    pub fn sasl_mechanism(mut self, mechanism: &str) -> Self {
        self.0.sasl_mechanism = Some(mechanism.to_owned());
        self
    }

    /// Limits clients to the API versions of an older Kafka release.
    pub fn apis(mut self, release: Release) -> Self {
        self.0.apis = Some(release);
        self
    }

    /// Sets the initial value of the setting `waitForSlowNodes`.
    pub fn wait_for_slow_nodes(mut self, wait: bool) -> Self {
        self.0.settings.wait_for_slow_nodes = Some(wait);
        self
    }

    /// Sets the initial value of the setting `waitForAutoCreatedTopics`.
    pub fn wait_for_auto_created_topics(mut self, wait: bool) -> Self {
        self.0.settings.wait_for_auto_created_topics = Some(wait);
        self
    }

    /// Sets who may use the HTTP control API.
    pub fn steer(mut self, steer: Steer) -> Self {
        self.0.steer = Some(steer);
        self
    }

    /// Sets a configuration property on all brokers.
    pub fn set(mut self, key: &str, value: &str) -> Self {
        self.0.properties.insert(key.to_owned(), value.to_owned());
        self
    }

    /// Starts the cluster and waits until it is ready. The cluster has its own threads, so any runtime can
    /// await this.
    ///
    /// # Errors
    ///
    /// The options are invalid, or a node fails to start.
    pub async fn start(mut self) -> Result<Cluster, StartError> {
        if !self.0.properties.contains_key("listeners") {
            self.0.host.get_or_insert_with(|| "127.0.0.1".to_owned());
        }

        // The startup blocks on the cluster's own runtime, so it cannot run on a thread of the caller's
        // runtime.
        let (sender, started) = oneshot::channel();
        let start = move || {
            let cluster = DevCluster::new(self.0).map_err(|error| error.to_string());
            let started = cluster.and_then(|cluster| cluster.block_on(cluster.start()).map(|()| cluster));
            // If the caller has stopped waiting, the send fails and the cluster is dropped here.
            let _ = sender.send(started.map(|cluster| Cluster(Some(cluster))));
        };
        net::dev::process::thread("minikafka-start", start).map_err(|error| StartError(error.to_string()))?;
        started
            .await
            .unwrap_or_else(|_| Err("the cluster panicked during startup".to_owned()))
            .map_err(StartError)
    }
}

/// A running cluster, which stops when it is dropped. The kit controls it over HTTP.
pub struct Cluster(Option<DevCluster>);

impl Cluster {
    /// Returns a builder for a cluster, which has one broker by default.
    pub fn builder() -> Builder {
        Builder(Plan { metrics: Some("off".to_owned()), is_embedded: true, ..Plan::default() })
    }

    /// The value for `schema.registry.url`.
    pub fn schema_registry_url(&self) -> String {
        self.0.as_ref().map(|cluster| cluster.nodes().schema_registry_url()).unwrap_or_default()
    }

    /// The addresses of the brokers, separated by commas.
    pub fn bootstrap(&self) -> String {
        self.0.as_ref().map(|cluster| cluster.nodes().bootstrap()).unwrap_or_default()
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        // Stopping the cluster blocks on its runtime, which tokio forbids on a thread of the caller's
        // runtime.
        let cluster = self.0.take();
        let _ = std::thread::spawn(move || drop(cluster)).join();
    }
}

#[cfg(test)]
mod tests {
    use std::net::TcpStream;

    use dev::NodeState;

    use super::*;

    #[tokio::test]
    async fn two_clusters_run_in_one_process_and_clean_up_independently() {
        let (one, other) =
            tokio::join!(Cluster::builder().brokers(3).start(), Cluster::builder().zookeeper().start());
        let (one, other) = (one.unwrap(), other.unwrap());
        let nodes = one.0.as_ref().unwrap().nodes().clone();
        let second = nodes.set_state(2, NodeState::Killed).await.unwrap().address.unwrap();
        assert!(TcpStream::connect(&second).is_err());
        nodes.set_state(2, NodeState::Running).await.unwrap();
        let dir = nodes.slots()[0].dir().to_owned();
        assert!(dir.exists() && TcpStream::connect(&second).is_ok());
        drop((nodes, one));
        assert!(!dir.exists() && TcpStream::connect(&second).is_err());
        assert!(TcpStream::connect(other.bootstrap()).is_ok());
    }

    #[tokio::test]
    async fn invalid_builder_options_are_an_error() {
        let refused = Cluster::builder().controllers(3).start().await.err().unwrap();
        assert!(refused.to_string().contains("--brokers 3"), "{refused}");
    }
}
