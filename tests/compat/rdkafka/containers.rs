//! Replaces the module in which the suite of the rdkafka crate starts a container. The runner has started a node instead.

use std::sync::Arc;

/// The broker that the tests use.
#[derive(Debug)]
pub struct KafkaContext {
    pub bootstrap_servers: String,
    pub version: String,
}

impl KafkaContext {
    pub async fn shared() -> anyhow::Result<Arc<Self>> {
        let bootstrap_servers = std::env::var("KAFKA_HOST")?;
        let version = std::env::var("KAFKA_VERSION")?;
        Ok(Arc::new(Self { bootstrap_servers, version }))
    }
}
