//! `KAFKA_CREATE_TOPICS`: topics that a container creates when its broker is ready, as wurstmeister/kafka
//! does.

use std::error::Error;
use std::net::TcpStream;
use std::time::{Duration, Instant};

use client::{Admin, Client, Config};
use metadata::config::listeners::SecurityProtocol;
use metadata::config::node::{Mode, NodeConfig};
use net::client::ClientSecurity;
use transfer::topics::{Topic, create_missing};

use super::ContainerError;
use super::variables::Pairs;

/// How long to wait for the broker if `START_TIMEOUT` says nothing, in seconds.
const BROKER_START_TIMEOUT: u64 = 600;
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(30);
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

    // The client would warn of a broker that is only starting.
    while TcpStream::connect((host, listener.port)).is_err() && Instant::now() < end {
        std::thread::sleep(RETRY_BACKOFF);
    }

    let created = net::tasks::block_on(async {
        let admin = admin(config, host, listener.port)?;
        loop {
            match create_some(&admin, &mut topics).await {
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
    topics(variables).0.iter().filter_map(|topic| topic.replicas.map(i32::from)).max()
}

/// The topics to create, and the entries that are none.
fn topics(variables: &Pairs) -> (Vec<Topic>, Vec<String>) {
    let text = variables.get("KAFKA_CREATE_TOPICS").or_else(|| variables.get("CREATE_TOPICS"));
    let separator = variables.get("KAFKA_CREATE_TOPICS_SEPARATOR").filter(|text| !text.is_empty());
    // In a compose file, the separator for one topic a line is written as `$'\n'`.
    let separator = separator.map_or(",", |text| if text == "$'\\n'" { "\n" } else { text });
    let entries = text.map(String::as_str).unwrap_or_default().split(separator).map(str::trim);
    let mut topics: Vec<Topic> = Vec::new();
    let mut wrong = Vec::new();
    for entry in entries.filter(|entry| !entry.is_empty()) {
        match topic(entry) {
            // A request with a name twice creates neither.
            Some(topic) if topics.iter().any(|earlier| earlier.name == topic.name) => {}
            Some(topic) => topics.push(topic),
            None => wrong.push(entry.to_owned()),
        }
    }
    (topics, wrong)
}

fn topic(entry: &str) -> Option<Topic> {
    let mut parts = entry.split(':').map(str::trim);
    let name = parts.next()?;
    let partitions = parts.next()?;
    let replicas = parts.next()?;
    let policy = parts.next().map(|policy| ("cleanup.policy".to_owned(), policy.to_owned()));
    Some(Topic {
        name: name.to_owned(),
        partitions: Some(partitions.parse().ok()?),
        replicas: Some(replicas.parse().ok()?),
        config: policy.into_iter().collect(),
    })
}

/// A client of this container's broker, whose advertised address may only work from outside.
fn admin(node: &NodeConfig, host: &str, port: u16) -> client::Result<Admin> {
    let mut config = Config::default();
    config.bootstrap_servers =
        if host.contains(':') { format!("[{host}]:{port}") } else { format!("{host}:{port}") };
    config.default_api_timeout = ATTEMPT_TIMEOUT;
    config.retry_backoff_max = RETRY_BACKOFF;
    let client = Client::inside_node(
        config,
        ClientSecurity::default(),
        [(node.node_id, (host.to_owned(), port))].into(),
    )?;

    // In KRaft mode, every broker forwards the request to the controller.
    let own = client.bootstrap_nodes().first().filter(|_| node.mode == Mode::KRaft);
    Ok(own.map_or_else(|| client.admin(), |own| client.pinned_to(own.clone()).admin()))
}

/// Makes one attempt. Topics that have to wait for more brokers stay in the list.
async fn create_some(admin: &Admin, topics: &mut Vec<Topic>) -> Result<(), Box<dyn Error>> {
    for (name, created) in create_missing(admin, &*topics).await? {
        match created {
            Ok(true) => tracing::info!(target: "minikafka", "Created topic {name}."),
            Ok(false) => {}
            Err(error) if error.is_transient() => continue,
            Err(error) => tracing::warn!(target: "minikafka", "KAFKA_CREATE_TOPICS: {name}: {error}"),
        }
        topics.retain(|pending| pending.name != name);
    }
    topics.first().map_or(Ok(()), |topic| Err(format!("{} needs more brokers", topic.name).into()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn invalid_entry_in_kafka_create_topics_is_reported_and_the_others_are_kept() {
        let read = |pairs: &[(&str, &str)]| {
            let own = |(name, value): &(&str, &str)| ((*name).to_owned(), (*value).to_owned());
            let (topics, wrong) = topics(&pairs.iter().map(own).collect());
            let shown = |t: &Topic| {
                format!("{}/{}/{}/{}", t.name, t.partitions.unwrap(), t.replicas.unwrap(), t.config.len())
            };
            (topics.iter().map(shown).collect::<Vec<_>>(), wrong)
        };
        assert_eq!(read(&[]), (Vec::new(), Vec::new()));
        let (topics, wrong) = read(&[("KAFKA_CREATE_TOPICS", "test:1:1, log:3:2:compact,demo,test:2:1,")]);
        assert_eq!(topics, ["test/1/1/0", "log/3/2/1"]);
        assert_eq!(wrong, ["demo"]);
        let lines = [("KAFKA_CREATE_TOPICS", "a:1:1\nb:1:1\n"), ("KAFKA_CREATE_TOPICS_SEPARATOR", "$'\\n'")];
        assert_eq!(read(&lines).0, ["a/1/1/0", "b/1/1/0"]);
    }
}
