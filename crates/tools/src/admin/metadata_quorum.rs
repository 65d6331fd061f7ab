//! `kafka-metadata-quorum`: describes the KRaft voters and observers, and adds or removes controllers.

mod new_voter;

use client::{Admin, Quorum, QuorumReplica, Target};
use jiff::Timestamp;
use protocol::{base64_id, parse_base64_id};
use serde_json::Value;

use crate::admin::cluster;
use crate::args::argparse::{Command, Commands, ParsedArgs};
use crate::args::jopt::Exit;
use crate::args::option::Opt;
use crate::connect::{self, Properties};
use crate::java::exception::{Exception, Thrown};
use crate::output::listing::{JSON_OPTION, Listing};
use crate::output::screen;
use crate::output::table::{Shown, Table};

pub(crate) const COMMANDS: Commands = Commands {
    program: "kafka-metadata-quorum",
    about: "Shows the state of the KRaft quorum, and changes its voters.",
    options: &[
        Opt::HELP.short("-h"),
        Opt::BOOTSTRAP_SERVER.alternative(),
        Opt::BOOTSTRAP_CONTROLLER.alternative(),
        Opt::COMMAND_CONFIG,
        Opt::JSON,
    ],
    commands: &[
        Command {
            name: "describe",
            about: "Print the state of the quorum. Needs --status or --replication.",
            options: &[
                Opt::flag("status", "Print the leader, the high watermark, the voters and the observers."),
                Opt::flag("replication", "Print the log end offset and the lag of each node."),
                Opt::flag("human-readable", "With --replication: print how long ago each time was."),
            ],
        },
        Command {
            name: "add-controller",
            about: "Make a running controller a voter. Pass that controller's own properties file as \
                    --command-config.",
            options: &[Opt::flag("dry-run", "Print the change without making it.")],
        },
        Command {
            name: "remove-controller",
            about: "Remove a controller from the voters.",
            options: &[
                Opt::text("controller-id", "ID", "Its node ID.").short("-i").required(),
                Opt::text(
                    "controller-directory-id",
                    "ID",
                    "Its directory ID, which describe --replication shows.",
                )
                .short("-d")
                .required(),
                Opt::flag("dry-run", "Print the change without making it."),
                Opt::flag("unregister", "Also remove its registration from the cluster metadata.").newer(),
            ],
        },
    ],
    positional: None,
    examples: &[
        "kafka-metadata-quorum --bootstrap-server localhost:9092 describe --status",
        "kafka-metadata-quorum --bootstrap-server localhost:9092 --command-config \
         controller.properties add-controller",
    ],
};

/// Runs the tool.
pub(crate) async fn run(arguments: &[String]) -> Result<(), Exit> {
    let parsed = COMMANDS.read(arguments)?;
    parsed.one_of(&["--bootstrap-server", "--bootstrap-controller"])?;
    let properties = connect::properties(parsed.value("--command-config"))?;
    let servers = parsed.value("--bootstrap-server");
    let controllers = parsed.value("--bootstrap-controller");
    let admin = || connect::with_addresses(properties.clone(), servers, controllers);
    match parsed.command {
        "describe" => match (parsed.has("--status"), parsed.has("--replication")) {
            (true, true) => {
                terse("Only one of --status or --replication should be specified with describe sub-command")
            }
            (false, false) => {
                terse("One of --status or --replication must be specified with describe sub-command")
            }
            (false, true) => Ok(replication(&admin()?.describe_quorum().await?, &parsed)?),
            (true, false) if parsed.has("--human-readable") => {
                terse("The option --human-readable is only supported along with --replication")
            }
            (true, false) => Ok(status(&admin()?, &parsed).await?),
        },
        "add-controller" => add(&parsed, &properties, admin).await,
        _ => remove(&parsed, admin).await,
    }
}

fn terse<T>(message: impl Into<String>) -> Result<T, Exit> {
    Err(Exit::Terse(message.into()))
}

fn leader(quorum: &Quorum) -> Thrown<&QuorumReplica> {
    quorum.voters.iter().find(|voter| voter.id == quorum.leader).ok_or_else(|| {
        let message = format!("The leader {} is not a voter", quorum.leader);
        Exception::new("java.util.NoSuchElementException", message)
    })
}

/// A list of nodes such as `[{"id": 1, "directoryId": "…", "endpoints": ["CONTROLLER://localhost:9093"]}]`.
fn list(replicas: &[QuorumReplica]) -> Shown<Value> {
    let all = replicas.iter().map(|replica| {
        let mut text = format!("{{\"id\": {}", replica.id);
        if !replica.directory.is_nil() {
            text.push_str(&format!(", \"directoryId\": \"{}\"", base64_id(replica.directory)));
        }
        let listeners = replica.listeners.iter();
        let endpoints: Vec<_> =
            listeners.map(|(name, host, port)| new_voter::endpoint(name, host, *port)).collect();
        if !endpoints.is_empty() {
            text.push_str(&format!(", \"endpoints\": [\"{}\"]", endpoints.join("\", \"")));
        }
        text + "}"
    });
    let list = format!("[{}]", all.collect::<Vec<_>>().join(", "));
    Shown(list.clone(), serde_json::from_str(&list).unwrap_or_default())
}

/// How far the slowest voter is behind: in records, and in milliseconds (-1: unknown).
fn max_lag(leader: &QuorumReplica, voters: &[QuorumReplica]) -> (i64, i64) {
    let slowest = voters.iter().min_by_key(|voter| voter.log_end_offset).unwrap_or(leader);
    let lag_ms = match (leader.last_caught_up, slowest.last_caught_up) {
        _ if slowest.id == leader.id => 0,
        (Some(leader), Some(slowest)) => leader - slowest,
        _ => -1,
    };
    (leader.log_end_offset - slowest.log_end_offset, lag_ms)
}

async fn status(admin: &Admin, parsed: &ParsedArgs) -> Thrown<()> {
    let cluster_id = admin.describe_cluster().await?.cluster_id;
    let quorum = admin.describe_quorum().await?;
    let (lag, lag_ms) = max_lag(leader(&quorum)?, &quorum.voters);
    let number = |number: i64| Shown(number.to_string(), number.into());
    let fields = [
        ("ClusterId", Shown(cluster_id.clone(), cluster_id.into())),
        ("LeaderId", number(quorum.leader.into())),
        ("LeaderEpoch", number(quorum.leader_epoch.into())),
        ("HighWatermark", number(quorum.high_watermark)),
        ("MaxFollowerLag", number(lag)),
        ("MaxFollowerLagTimeMs", number(lag_ms)),
        ("CurrentVoters", list(&quorum.voters)),
        ("CurrentObservers", list(&quorum.observers)),
    ];
    let mut listing = Listing::new(parsed.has(JSON_OPTION));
    let mut table = Table::default();
    fields.iter().for_each(|(name, field)| table.column(name, 0, [field]));
    let lines = fields.iter().map(|(name, field)| format!("{:24}{}\n", format!("{name}:"), field.0));
    listing.all(|| lines.collect(), || table.rows());
    listing.end();
    Ok(())
}

fn replication(quorum: &Quorum, parsed: &ParsedArgs) -> Thrown<()> {
    let leader = leader(quorum)?;
    let followers = quorum.voters.iter().filter(|voter| voter.id != leader.id);
    let rows = || {
        let followers = followers.clone().map(|voter| (voter, "Follower"));
        let observers = quorum.observers.iter().map(|observer| (observer, "Observer"));
        [(leader, "Leader")].into_iter().chain(followers).chain(observers)
    };

    let now = Timestamp::now().as_millisecond();
    let is_relative = parsed.has("--human-readable");
    let time = |time: Option<i64>| {
        let time = time.unwrap_or(-1);
        let text = if is_relative && time >= 0 { format!("{} ms ago", now - time) } else { time.to_string() };
        Shown(text, time)
    };

    let mut table = Table::default();
    table.column("NodeId", 0, rows().map(|(replica, _)| replica.id));
    table.column("DirectoryId", 0, rows().map(|(replica, _)| base64_id(replica.directory)));
    table.column("LogEndOffset", 0, rows().map(|(replica, _)| replica.log_end_offset));
    table.column("Lag", 0, rows().map(|(replica, _)| leader.log_end_offset - replica.log_end_offset));
    table.column("LastFetchTimestamp", 0, rows().map(|(replica, _)| time(replica.last_fetch)));
    table.column("LastCaughtUpTimestamp", 0, rows().map(|(replica, _)| time(replica.last_caught_up)));
    table.column("Status", 0, rows().map(|(_, status)| status));

    let mut listing = Listing::new(parsed.has(JSON_OPTION));
    listing.table("", &table, "\t");
    listing.end();
    Ok(())
}

async fn add(
    parsed: &ParsedArgs,
    config: &Properties,
    admin: impl FnOnce() -> Thrown<Admin>,
) -> Result<(), Exit> {
    let Some(file) = parsed.value("--command-config") else {
        return terse(
            "You must supply the configuration file of the controller you are adding when using add-controller.",
        );
    };

    // Look for the directory where the controller itself does.
    let mut config = config.clone();
    settings::data_dirs::resolve(&mut config, file.as_ref())
        .map_err(|error| Exception::file(file, &error))?;
    let request = new_voter::request(&config).map_err(Exit::Terse)?;
    if parsed.has("--dry-run") {
        screen::out(format!("DRY RUN of adding {}", new_voter::describe(&request)));
        return Ok(());
    }
    let response = admin()?.call(Target::Controller, &request).await?;
    Exception::check(response.error_code, response.error_message.as_deref())?;
    screen::out(format!("Added {}", new_voter::describe(&request)));
    Ok(())
}

async fn remove(parsed: &ParsedArgs, admin: impl FnOnce() -> Thrown<Admin>) -> Result<(), Exit> {
    let id = parsed.required_number("--controller-id")?;
    let directory = parsed.required("--controller-directory-id")?;
    if id < 0 {
        return terse(format!("Invalid negative --controller-id: {id}"));
    }
    let Some(directory_id) = parse_base64_id(directory) else {
        return terse(format!("Failed to parse --controller-directory-id: {directory} is not a valid UUID"));
    };

    let unregisters = parsed.has("--unregister");
    if parsed.has("--dry-run") {
        screen::out(format!("DRY RUN of removing  KRaft controller {id} with directory id {directory}"));
        if unregisters {
            screen::out(format!("DRY RUN of unregistering KRaft controller {id}"));
        }
        return Ok(());
    }

    let admin = admin()?;
    let failed = |what: &str, exception: Exception| {
        Exit::Terse(format!(
            "Failed to {what} {id}: {}. To unregister the controller from the cluster, run `kafka-cluster.sh \
             unregister-controller --id {id}`.",
            exception.message()
        ))
    };
    match admin.remove_voter(id, directory_id).await.map_err(Exception::from) {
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

    use super::*;

    #[test]
    fn max_lag_is_that_of_the_slowest_voter() {
        let voter = |id, log_end_offset, caught_up: i64| {
            let mut replica = QuorumReplica::default();
            replica.id = id;
            replica.log_end_offset = log_end_offset;
            replica.last_caught_up = (caught_up >= 0).then_some(caught_up);
            replica
        };
        let lag = |voters: Vec<QuorumReplica>| max_lag(&voters[0], &voters);
        assert_eq!(lag(vec![voter(1, 100, 5000)]), (0, 0));
        assert_eq!(lag(vec![voter(1, 100, 5000), voter(2, 90, 4000), voter(3, 95, 1)]), (10, 1000));
        assert_eq!(lag(vec![voter(1, 100, 5000), voter(2, 90, -1)]), (10, -1));
    }
}
