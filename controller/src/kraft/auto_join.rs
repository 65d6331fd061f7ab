//! A controller adds itself to the voters (`controller.quorum.auto.join.enable`, KIP-1186).
//!
//! The controller sends the same requests as an administrator would. If a voter has this node's id but
//! another directory id, it removes that voter first. Then it adds itself.
//!
//! The task ends once the controller is a voter. If an administrator removes it later, it does not join again
//! until it restarts.

use std::time::Duration;

use protocol::StrBytes;
use protocol::messages::add_raft_voter_request::Listener;
use protocol::messages::describe_quorum_request::{PartitionData, TopicData};
use protocol::messages::{AddRaftVoterRequest, DescribeQuorumRequest, RemoveRaftVoterRequest, TopicName};

use crate::channel::ActiveController;
use crate::kraft::registration::{send_request, succeeded};

/// The initial and the maximum retry backoff. Retries are normal, because the leader does not add a voter
/// until that voter has caught up with the log.
const RETRY_BACKOFF_RANGE: (Duration, Duration) = (Duration::from_millis(100), Duration::from_secs(5));

/// The AddRaftVoter request for the node with this configuration.
pub(crate) fn request(config: &raft::Config) -> AddRaftVoterRequest {
    let text = |text: &str| StrBytes::from_string(text.to_owned());
    let listeners = config.listeners.iter().map(|listener| {
        Listener::default()
            .with_name(text(&listener.name))
            .with_host(text(&listener.host))
            .with_port(listener.port)
    });
    AddRaftVoterRequest::default()
        .with_cluster_id(Some(text(&config.cluster_id)))
        .with_timeout_ms(i32::try_from(config.request_timeout_ms).unwrap_or(i32::MAX))
        .with_voter_id(config.node_id)
        .with_voter_directory_id(config.directory_id)
        .with_listeners(listeners.collect())
}

/// Runs until this controller is a voter.
pub(crate) async fn run(active: ActiveController, add: AddRaftVoterRequest) {
    let mut pause = RETRY_BACKOFF_RANGE.0;
    let mut last = String::new();
    while let Err(why) = join(&active, &add).await {
        if why != last {
            tracing::info!("This controller has not joined the voters yet: {why}");
            last = why;
        }
        tokio::time::sleep(pause).await;
        pause = (pause * 2).min(RETRY_BACKOFF_RANGE.1);
    }
}

async fn join(active: &ActiveController, add: &AddRaftVoterRequest) -> Result<(), String> {
    let id = add.voter_id;
    let topic = TopicData::default()
        .with_topic_name(TopicName(StrBytes::from_static_str("__cluster_metadata")))
        .with_partitions(vec![PartitionData::default()]);
    let described =
        send_request(active, 2, &DescribeQuorumRequest::default().with_topics(vec![topic])).await?;
    succeeded(described.error_code)?;
    let quorum = described.topics.iter().flat_map(|topic| &topic.partitions).next().ok_or("no quorum")?;
    succeeded(quorum.error_code)?;

    // Check whether a voter already has this node's id. If its directory id matches too, there is nothing to
    // do. Otherwise it stands for this node's previous disk, and must be removed first.
    if let Some(voter) = quorum.current_voters.iter().find(|voter| voter.replica_id == id) {
        // A voter of a static quorum has no directory id, so its node id alone identifies it.
        if voter.replica_directory_id.is_nil() || voter.replica_directory_id == add.voter_directory_id {
            return Ok(());
        }
        let remove = RemoveRaftVoterRequest::default()
            .with_cluster_id(add.cluster_id.clone())
            .with_voter_id(id)
            .with_voter_directory_id(voter.replica_directory_id);
        succeeded(send_request(active, 0, &remove).await?.error_code)?;
    }

    let added = send_request(active, 0, add).await?;
    succeeded(added.error_code)
        .map_err(|name| added.error_message.map_or(name, |message| message.to_string()))?;
    tracing::info!("This controller has joined the voters");
    Ok(())
}
