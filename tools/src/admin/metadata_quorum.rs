//! `kafka-metadata-quorum`: the controllers that vote on metadata, and those nodes that only read it.

mod new_voter;

use client::messages::describe_quorum_request::{PartitionData as Asked, TopicData};
use client::messages::describe_quorum_response::{Node, PartitionData, ReplicaState};
use client::messages::{DescribeQuorumRequest, RemoveRaftVoterRequest, TopicName};
use client::{Admin, Target};
use jiff::Timestamp;
use protocol::{StrBytes, base64_id, parse_base64_id};
use serde_json::Value;

use crate::admin::cluster;
use crate::args::argparse::{Commands, Given};
use crate::args::jopt::Refusal;
use crate::args::newer_options;
use crate::connect::{self, Properties};
use crate::java::exception::{Exception, Thrown};
use crate::output::listing::{JSON_OPTION, Listing};
use crate::output::screen;
use crate::output::table::{Shown, Table};

pub(crate) const COMMANDS: Commands =
    Commands::with_json(include_str!("../../usage/kafka-metadata-quorum.txt"))
        .with_newer(newer_options::QUORUM);
const METADATA: &str = "__cluster_metadata";

/// Runs the tool. Returns its exit code.
pub(crate) async fn run(arguments: Vec<String>) -> u8 {
    match act(&arguments).await {
        Ok(()) => 0,
        Err(refusal) => refusal.print_alone(),
    }
}

fn terse<T>(message: impl Into<String>) -> Result<T, Refusal> {
    Err(Refusal::Terse(message.into()))
}

async fn act(arguments: &[String]) -> Result<(), Refusal> {
    let given = COMMANDS.read(arguments)?;
    given.one_of(&["--bootstrap-server", "--bootstrap-controller"])?;
    let properties =
        given.value("--command-config").map(connect::properties).transpose()?.unwrap_or_default();
    let (servers, controllers) = (given.value("--bootstrap-server"), given.value("--bootstrap-controller"));
    let admin =
        || Ok::<Admin, Exception>(connect::with_addresses(properties.clone(), servers, controllers)?.admin());
    match given.command {
        "describe" => match (given.has("--status"), given.has("--replication")) {
            (true, true) => {
                terse("Only one of --status or --replication should be specified with describe sub-command")
            }
            (false, false) => {
                terse("One of --status or --replication must be specified with describe sub-command")
            }
            (false, true) => {
                replication(&Quorum::read(&admin()?).await?, &given);
                Ok(())
            }
            (true, false) if given.has("--human-readable") => {
                terse("The option --human-readable is only supported along with --replication")
            }
            (true, false) => Ok(status(&admin()?, &given).await?),
        },
        "add-controller" => add(&given, &properties, admin).await,
        _ => remove(&given, admin).await,
    }
}

/// What the leader of the quorum knows.
struct Quorum {
    partition: PartitionData,
    leader: ReplicaState,
    nodes: Vec<Node>,
}

impl Quorum {
    async fn read(admin: &Admin) -> Thrown<Self> {
        let topic = TopicData::default()
            .with_topic_name(TopicName(StrBytes::from_static_str(METADATA)))
            .with_partitions(vec![Asked::default()]);
        let request = DescribeQuorumRequest::default().with_topics(vec![topic]);
        let answer = admin.call(Target::Controller, &request).await?;
        Exception::check(answer.error_code, answer.error_message.as_deref())?;
        let partition =
            answer.topics.into_iter().flat_map(|topic| topic.partitions).next().unwrap_or_default();
        Exception::check(partition.error_code, partition.error_message.as_deref())?;
        let leader = partition.current_voters.iter().find(|voter| voter.replica_id == partition.leader_id);
        let leader = leader.cloned().ok_or_else(|| {
            let message = format!("The leader {} is not a voter", partition.leader_id.0);
            Exception::new("java.util.NoSuchElementException", message)
        })?;
        Ok(Self { partition, leader, nodes: answer.nodes })
    }

    /// A list of nodes such as `[{"id": 1, "directoryId": "…", "endpoints": ["CONTROLLER://localhost:9093"]}]`. It is
    /// valid JSON too.
    fn list(&self, replicas: &[ReplicaState]) -> String {
        let all = replicas.iter().map(|replica| {
            let mut text = format!("{{\"id\": {}", replica.replica_id.0);
            if !replica.replica_directory_id.is_nil() {
                text.push_str(&format!(", \"directoryId\": \"{}\"", base64_id(replica.replica_directory_id)));
            }
            let node = self.nodes.iter().find(|node| node.node_id == replica.replica_id);
            let endpoints = node.iter().flat_map(|node| &node.listeners).map(|listener| {
                format!("\"{}\"", new_voter::endpoint(&listener.name, &listener.host, listener.port))
            });
            let endpoints: Vec<String> = endpoints.collect();
            if !endpoints.is_empty() {
                text.push_str(&format!(", \"endpoints\": [{}]", endpoints.join(", ")));
            }
            text + "}"
        });
        format!("[{}]", all.collect::<Vec<_>>().join(", "))
    }

    /// How far the last voter is behind: in records, and in milliseconds (-1: unknown).
    fn lag(&self) -> (i64, i64) {
        let Some(last) = self.partition.current_voters.iter().min_by_key(|voter| voter.log_end_offset) else {
            return (0, 0);
        };
        let time = match (self.leader.last_caught_up_timestamp, last.last_caught_up_timestamp) {
            _ if last.replica_id == self.leader.replica_id => 0,
            (leader, last) if leader >= 0 && last >= 0 => leader - last,
            _ => -1,
        };
        (self.leader.log_end_offset - last.log_end_offset, time)
    }
}

async fn status(admin: &Admin, given: &Given) -> Thrown<()> {
    let cluster_id = admin.describe_cluster().await?.cluster_id;
    let quorum = Quorum::read(admin).await?;
    let partition = &quorum.partition;
    let (lag, lag_ms) = quorum.lag();
    let list = |replicas: &[ReplicaState]| {
        let list = quorum.list(replicas);
        Shown(list.clone(), serde_json::from_str::<Value>(&list).unwrap_or_default())
    };
    let number = |number: i64| Shown(number.to_string(), number.into());
    let fields = [
        ("ClusterId", Shown(cluster_id.clone(), cluster_id.into())),
        ("LeaderId", number(partition.leader_id.0.into())),
        ("LeaderEpoch", number(partition.leader_epoch.into())),
        ("HighWatermark", number(partition.high_watermark)),
        ("MaxFollowerLag", number(lag)),
        ("MaxFollowerLagTimeMs", number(lag_ms)),
        ("CurrentVoters", list(&partition.current_voters)),
        ("CurrentObservers", list(&partition.observers)),
    ];
    let mut listing = Listing::new(given.has(JSON_OPTION));
    let mut table = Table::default();
    fields.iter().for_each(|(name, field)| table.column(name, 0, [field]));
    let lines = fields.iter().map(|(name, field)| format!("{:24}{}\n", format!("{name}:"), field.0));
    listing.all(|| lines.collect(), || table.rows());
    listing.end();
    Ok(())
}

fn replication(quorum: &Quorum, given: &Given) {
    let Quorum { partition, leader, .. } = quorum;
    let followers = partition.current_voters.iter().filter(|voter| voter.replica_id != leader.replica_id);
    let rows = || {
        let followers = followers.clone().map(|voter| (voter, "Follower"));
        let observers = partition.observers.iter().map(|observer| (observer, "Observer"));
        [(leader, "Leader")].into_iter().chain(followers).chain(observers)
    };
    let now = Timestamp::now().as_millisecond();
    let is_relative = given.has("--human-readable");
    let time = |time: i64| {
        let text = if is_relative && time >= 0 { format!("{} ms ago", now - time) } else { time.to_string() };
        Shown(text, time)
    };
    let mut table = Table::default();
    table.column("NodeId", 0, rows().map(|(replica, _)| replica.replica_id.0));
    table.column("DirectoryId", 0, rows().map(|(replica, _)| base64_id(replica.replica_directory_id)));
    table.column("LogEndOffset", 0, rows().map(|(replica, _)| replica.log_end_offset));
    table.column("Lag", 0, rows().map(|(replica, _)| leader.log_end_offset - replica.log_end_offset));
    table.column("LastFetchTimestamp", 0, rows().map(|(replica, _)| time(replica.last_fetch_timestamp)));
    table.column(
        "LastCaughtUpTimestamp",
        0,
        rows().map(|(replica, _)| time(replica.last_caught_up_timestamp)),
    );
    table.column("Status", 0, rows().map(|(_, status)| status));
    let mut listing = Listing::new(given.has(JSON_OPTION));
    listing.table("", &table, "\t");
    listing.end();
}

async fn add(
    given: &Given,
    config: &Properties,
    admin: impl FnOnce() -> Thrown<Admin>,
) -> Result<(), Refusal> {
    if given.value("--command-config").is_none() {
        return terse(
            "You must supply the configuration file of the controller you are adding when using add-controller.",
        );
    }
    let request = new_voter::request(config).map_err(Refusal::Terse)?;
    if given.has("--dry-run") {
        screen::out(format!("DRY RUN of adding {}", new_voter::describe(&request)));
        return Ok(());
    }
    let answer = admin()?.call(Target::Controller, &request).await.map_err(Exception::from)?;
    Exception::check(answer.error_code, answer.error_message.as_deref())?;
    screen::out(format!("Added {}", new_voter::describe(&request)));
    Ok(())
}

async fn remove(given: &Given, admin: impl FnOnce() -> Thrown<Admin>) -> Result<(), Refusal> {
    let id = given.required_number("--controller-id")?;
    let directory = given.required("--controller-directory-id")?;
    if id < 0 {
        return terse(format!("Invalid negative --controller-id: {id}"));
    }
    let Some(directory_id) = parse_base64_id(directory) else {
        return terse(format!("Failed to parse --controller-directory-id: {directory} is not a valid UUID"));
    };
    let unregisters = given.has("--unregister");
    if given.has("--dry-run") {
        screen::out(format!("DRY RUN of removing  KRaft controller {id} with directory id {directory}"));
        if unregisters {
            screen::out(format!("DRY RUN of unregistering KRaft controller {id}"));
        }
        return Ok(());
    }
    let request = RemoveRaftVoterRequest::default()
        .with_cluster_id(None)
        .with_voter_id(id)
        .with_voter_directory_id(directory_id);
    let admin = admin()?;
    let failed = |what: &str, exception: Exception| {
        Refusal::Terse(format!(
            "Failed to {what} {id}: {}. To unregister the controller from the cluster, run `kafka-cluster.sh \
             unregister-controller --id {id}`.",
            exception.message()
        ))
    };
    let answer = admin.call(Target::Controller, &request).await.map_err(Exception::from);
    match answer.and_then(|answer| Exception::check(answer.error_code, answer.error_message.as_deref())) {
        // The set of voters is fixed, or the controller has left it already.
        Err(why)
            if unregisters && (why.is("UnsupportedVersionException") || why.is("VoterNotFoundException")) =>
        {
            return Err(failed("remove KRaft voter", why));
        }
        removed => removed?,
    }
    screen::out(format!("Removed  KRaft controller {id} with directory id {directory}"));
    if unregisters {
        cluster::unregister_controller(&admin, id)
            .await
            .map_err(|why| failed("unregister controller", why))?;
        screen::out(format!("Unregistered KRaft controller {id}"));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use client::messages::BrokerId;

    use super::*;

    #[test]
    fn the_last_voter_decides_the_lag() {
        let voter = |id: i32, end: i64, caught_up: i64| {
            let voter = ReplicaState::default().with_replica_id(BrokerId(id)).with_log_end_offset(end);
            voter.with_last_caught_up_timestamp(caught_up)
        };
        let lag = |voters: Vec<ReplicaState>| {
            let leader = voters[0].clone();
            let partition = PartitionData::default().with_current_voters(voters);
            Quorum { partition, leader, nodes: Vec::new() }.lag()
        };
        assert_eq!(lag(vec![voter(1, 100, 5000)]), (0, 0));
        assert_eq!(lag(vec![voter(1, 100, 5000), voter(2, 90, 4000), voter(3, 95, 1)]), (10, 1000));
        assert_eq!(lag(vec![voter(1, 100, 5000), voter(2, 90, -1)]), (10, -1));
    }
}
