//! `KAFKA_CREATE_TOPICS`: topics that a container creates when its broker is ready, as wurstmeister/kafka
//! does.

use std::error::Error;
use std::sync::Arc;
use std::time::{Duration, Instant};

use metadata::config::listeners::SecurityProtocol;
use metadata::config::node::NodeConfig;
use net::client::{ClientLimits, Connection};
use protocol::messages::create_topics_request::{CreatableTopic, CreatableTopicConfig};
use protocol::messages::{CreateTopicsRequest, TopicName};
use protocol::{ErrorCode, StrBytes};

use super::ContainerError;
use super::variables::Pairs;

/// How long to wait for the broker if `START_TIMEOUT` says nothing, in seconds.
const BROKER_START_TIMEOUT: u64 = 600;
/// Time between two attempts.
const RETRY_BACKOFF: Duration = Duration::from_millis(200);

/// Creates the topics, and waits for that. Topics that exist stay as they are.
pub fn create(config: &NodeConfig, variables: &Pairs) -> Result<(), ContainerError> {
    let (mut topics, wrong) = topics(variables);
    for entry in wrong {
        tracing::warn!(target: "minikafka", "KAFKA_CREATE_TOPICS: {entry} is not in the form name:partitions:replicas[:cleanup.policy]");
    }

    if topics.is_empty() {
        return Ok(());
    }

    let Some(listener) =
        config.broker_listeners().find(|listener| listener.protocol == SecurityProtocol::Plaintext)
    else {
        let why =
            "KAFKA_CREATE_TOPICS needs a listener without TLS or SASL. Use kafka-topics --command-config";
        return Err(ContainerError::Rejected(why.to_owned()));
    };

    let host = if matches!(&*listener.host, "" | "0.0.0.0" | "::") { "localhost" } else { &listener.host };
    let timeout = variables
        .get("START_TIMEOUT")
        .and_then(|seconds| seconds.parse().ok())
        .unwrap_or(BROKER_START_TIMEOUT);
    let end = Instant::now() + Duration::from_secs(timeout);

    let created = net::tasks::block_on(async {
        loop {
            match send_request(host, listener.port, &mut topics).await {
                Err(e) if Instant::now() < end => {
                    tracing::debug!(target: "minikafka::commands::container::topics", "cannot create the topics yet: {e}")
                }
                done => return done,
            }
            tokio::time::sleep(RETRY_BACKOFF).await;
        }
    });

    created?.map_err(|e| ContainerError::Rejected(format!("KAFKA_CREATE_TOPICS: {e}")))
}

/// Creates the topics on a thread of its own.
pub fn create_in_background(config: NodeConfig, variables: Pairs) {
    std::thread::spawn(move || {
        if let Err(e) = create(&config, &variables) {
            tracing::warn!(target: "minikafka", "{e}");
        }
    });
}

/// The highest replication factor of the topics to create.
pub(super) fn most_replicas(variables: &Pairs) -> Option<i32> {
    topics(variables).0.iter().map(|topic| topic.replication_factor.into()).max()
}

/// The topics to create, and the entries that are none.
fn topics(variables: &Pairs) -> (Vec<CreatableTopic>, Vec<String>) {
    let text = variables.get("KAFKA_CREATE_TOPICS").or_else(|| variables.get("CREATE_TOPICS"));
    let separator = variables.get("KAFKA_CREATE_TOPICS_SEPARATOR").filter(|text| !text.is_empty());
    // In a compose file, the separator for one topic a line is written as `$'\n'`.
    let separator = separator.map_or(",", |text| if text == "$'\\n'" { "\n" } else { text });
    let entries = text.map(String::as_str).unwrap_or_default().split(separator).map(str::trim);
    let mut topics = Vec::new();
    let mut wrong = Vec::new();
    for entry in entries.filter(|entry| !entry.is_empty()) {
        match topic(entry) {
            Some(topic) => topics.push(topic),
            None => wrong.push(entry.to_owned()),
        }
    }
    (topics, wrong)
}

fn topic(entry: &str) -> Option<CreatableTopic> {
    let mut parts = entry.split(':').map(str::trim);
    let name = parts.next()?;
    let partitions = parts.next()?;
    let replicas = parts.next()?;
    let policy = parts.next().map(|policy| {
        CreatableTopicConfig::default()
            .with_name(StrBytes::from_static_str("cleanup.policy"))
            .with_value(Some(StrBytes::from_string(policy.to_owned())))
    });
    Some(
        CreatableTopic::default()
            .with_name(TopicName(StrBytes::from_string(name.to_owned())))
            .with_num_partitions(partitions.parse().ok()?)
            .with_replication_factor(replicas.parse().ok()?)
            .with_configs(policy.into_iter().collect()),
    )
}

/// Sends the request. Topics that have to wait for more brokers stay in the list.
async fn send_request(host: &str, port: u16, topics: &mut Vec<CreatableTopic>) -> Result<(), Box<dyn Error>> {
    let connection = Connection::open(host, port, Arc::new(ClientLimits::default())).await?;
    let request = |_| CreateTopicsRequest::default().with_topics(topics.to_vec()).with_timeout_ms(30_000);
    let (_, response) = connection.request(2..=6, request).await?;
    for topic in response.topics {
        let name = topic.name.as_str();
        let error = ErrorCode(topic.error_code);
        match error {
            ErrorCode::NONE => tracing::info!(target: "minikafka", "Created topic {name}."),
            ErrorCode::TOPIC_ALREADY_EXISTS => {}
            ErrorCode::INVALID_REPLICATION_FACTOR => continue,
            error => {
                let reason = topic.error_message.as_ref().map_or(error.message(), |text| text.as_str());
                tracing::warn!(target: "minikafka", "KAFKA_CREATE_TOPICS: {name}: {reason}");
            }
        }
        topics.retain(|pending| pending.name != topic.name);
    }
    topics.first().map_or(Ok(()), |topic| Err(format!("{} needs more brokers", topic.name.as_str()).into()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn invalid_entry_in_kafka_create_topics_is_reported_and_the_others_are_kept() {
        let read = |pairs: &[(&str, &str)]| {
            let own = |(name, value): &(&str, &str)| ((*name).to_owned(), (*value).to_owned());
            let (topics, wrong) = topics(&pairs.iter().map(own).collect());
            let shown = |t: &CreatableTopic| {
                format!(
                    "{}/{}/{}/{}",
                    t.name.as_str(),
                    t.num_partitions,
                    t.replication_factor,
                    t.configs.len()
                )
            };
            (topics.iter().map(shown).collect::<Vec<_>>(), wrong)
        };
        assert_eq!(read(&[]), (Vec::new(), Vec::new()));
        let (topics, wrong) = read(&[("KAFKA_CREATE_TOPICS", "test:1:1, log:3:2:compact,demo,")]);
        assert_eq!(topics, ["test/1/1/0", "log/3/2/1"]);
        assert_eq!(wrong, ["demo"]);
        let lines = [("KAFKA_CREATE_TOPICS", "a:1:1\nb:1:1\n"), ("KAFKA_CREATE_TOPICS_SEPARATOR", "$'\\n'")];
        assert_eq!(read(&lines).0, ["a/1/1/0", "b/1/1/0"]);
    }
}
