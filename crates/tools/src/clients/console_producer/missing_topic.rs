//! Finds out why the console producer's topic is not created.
//!
//! A Metadata response rejects an invalid name or a missing permission, but reports any other obstacle only as
//! an unknown topic. A producer then waits for `max.block.ms`.

use std::time::Duration;

use client::{Admin, Client, ErrorCode, NewTopic, Resource};

use crate::java::exception::Exception;
use crate::output::screen;

/// How long a topic may be missing because it is being created, or because a broker has not yet heard of it.
const GRACE_PERIOD: Duration = Duration::from_secs(1);
const AUTO_CREATE: &str = "auto.create.topics.enable";
const LOGGER: &str = "org.apache.kafka.tools.ConsoleProducer";

/// Why a topic is missing.
enum Obstacle {
    /// The name or the permissions rule the topic out.
    Lasting(String),
    /// It may go away, when more brokers have started or when somebody else creates the topic.
    Passing(String),
}

/// Runs beside the first send, and returns only if the topic cannot be created. If the obstacle may pass, it
/// prints a warning instead.
pub(super) async fn watch(client: &Client, topic: &str) -> Exception {
    tokio::time::sleep(GRACE_PERIOD).await;

    match obstacle(&client.admin(), topic).await {
        Some(Obstacle::Lasting(why)) => {
            let message = format!("Topic {topic} does not exist, and cannot be created: {why}");
            return Exception::of_code(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION, Some(&message));
        }
        Some(Obstacle::Passing(why)) => {
            let limit_ms = client.config().max_block.as_millis();
            let message =
                format!("Waiting up to {limit_ms} ms for topic {topic}, which has not been created: {why}");
            screen::log("WARN", message, LOGGER);
        }
        None => {}
    }
    std::future::pending().await
}

/// Returns `None` if the topic exists, or if no broker responds.
async fn obstacle(admin: &Admin, topic: &str) -> Option<Obstacle> {
    let described = admin.describe_topics(&[topic]).await.ok()?.all();
    if described.err()?.code() != Some(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION) {
        return None;
    }

    // The controller may know a topic that the broker has not yet heard of.
    let checked = admin.check_new_topics(&[NewTopic::new(topic, -1, -1)]).await;
    let error = checked.and_then(|each| each.all()).err();
    let code = error.as_ref().and_then(client::Error::code);
    if code == Some(ErrorCode::TOPIC_ALREADY_EXISTS) {
        return None;
    }

    if is_auto_creation_off(admin).await == Some(true) {
        return Some(Obstacle::Passing(format!(
            "{AUTO_CREATE} is false. Create it with kafka-topics --create"
        )));
    }
    let why = error.map_or_else(|| format!("{AUTO_CREATE} may be false"), |error| error.to_string());
    Some(match code {
        Some(
            ErrorCode::TOPIC_AUTHORIZATION_FAILED
            | ErrorCode::INVALID_TOPIC_EXCEPTION
            | ErrorCode::POLICY_VIOLATION,
        ) => Obstacle::Lasting(why),
        _ => Obstacle::Passing(why),
    })
}

/// Returns whether no broker creates topics, or `None` if their configurations cannot be read.
async fn is_auto_creation_off(admin: &Admin) -> Option<bool> {
    let cluster = admin.describe_cluster().await.ok()?;
    let brokers: Vec<Resource> = cluster.nodes.iter().map(|node| Resource::Broker(Some(node.id))).collect();
    let configs = admin.describe_configs(&brokers).await.ok()?.all().ok()?;

    let entries = configs.iter().flat_map(|(_, entries)| entries).filter(|entry| entry.name == AUTO_CREATE);
    entries.map(|entry| entry.value.as_deref() == Some("false")).reduce(|all, is_off| all && is_off)
}
