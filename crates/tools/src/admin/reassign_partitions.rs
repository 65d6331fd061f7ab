//! `kafka-reassign-partitions`: moves replicas to other brokers and to other log directories.

pub(super) mod assignment;
mod execute;
mod generate;
mod moves;
mod throttles;
mod verify;

use client::Admin;
use serde_json::json;

use self::assignment::Assignment;
use crate::args::jopt::{Exit, Options, Usage, usage_error};
use crate::args::option::{Arity, Opt};
use crate::connect;
use crate::java::exception::Thrown;
use crate::java::numbers::id_list;
use crate::output::listing::{JSON, Listing};
use crate::output::{advice, screen};
use crate::znodes::Znodes;

pub(crate) const USAGE: Usage = Usage {
    about: "Moves replicas between brokers and between log directories. The usual steps are \
            --generate, --execute and --verify, one in each run.",
    options: &[
        Opt::flag("generate", "Print the current assignment and a proposed plan, without changing anything."),
        Opt::flag("execute", "Start the moves in a plan."),
        Opt::flag("verify", "Print the progress of a plan, and remove the throttles if nothing is moving."),
        Opt::flag("cancel", "Stop the moves in a plan, and remove the throttles."),
        Opt::flag("list", "Print the reassignments in progress."),
        Opt::text(
            "topics-to-move-json-file",
            "FILE",
            "With --generate: the topics to place: {\"version\": 1, \"topics\": [{\"topic\": \"orders\"}]}",
        ),
        Opt::text("broker-list", "ID,...", "With --generate: the brokers to place them on."),
        Opt::flag("disable-rack-aware", "With --generate: ignore the racks of the brokers."),
        Opt::text(
            "reassignment-json-file",
            "FILE",
            "The plan, in which log_dirs is optional: {\"version\": 1, \"partitions\": [{\"topic\": \
             \"orders\", \"partition\": 0, \"replicas\": [1, 2], \"log_dirs\": [\"any\", \"/data\"]}]}",
        ),
        Opt::flag("additional", "With --execute: proceed although another reassignment is in progress."),
        Opt::flag(
            "disallow-replication-factor-change",
            "With --execute: fail if the plan changes the number of replicas of a partition.",
        ),
        Opt::long(
            "throttle",
            "BYTES",
            "With --execute: limit copying between brokers to this many bytes per second. -1 sets no limit.",
        )
        .default("-1"),
        Opt::long(
            "replica-alter-log-dirs-throttle",
            "BYTES",
            "The same for copying between the directories of one broker.",
        )
        .default("-1"),
        Opt::flag("preserve-throttles", "With --verify or --cancel: keep the throttles."),
        Opt::long("timeout", "MS", "How long to keep trying to start the moves between directories.")
            .default("10000"),
        Opt::BOOTSTRAP_SERVER.arity(Arity::ZeroOrOne),
        Opt::text(
            "bootstrap-controller",
            "HOST:PORT",
            "With --list or --cancel: KRaft controllers to contact instead of brokers.",
        )
        .arity(Arity::ZeroOrOne),
        Opt::COMMAND_CONFIG,
        Opt::JSON,
        Opt::HELP,
        Opt::VERSION,
        Opt::text("zookeeper", "HOST:PORT", "Look up the brokers in ZooKeeper.").older(),
    ],
    examples: &[
        "kafka-reassign-partitions --bootstrap-server localhost:9092 --generate \
         --topics-to-move-json-file topics.json --broker-list 1,2,3",
        "kafka-reassign-partitions --bootstrap-server localhost:9092 --execute \
         --reassignment-json-file plan.json --throttle 10000000",
    ],
};

/// An action with the options that it needs, and with those that it can have.
type Action = (&'static str, &'static [&'static str], &'static [&'static str]);

const ACTIONS: [Action; 5] = [
    ("generate", &["topics-to-move-json-file", "broker-list"], &["disable-rack-aware"]),
    (
        "execute",
        &["reassignment-json-file"],
        &[
            "additional",
            "throttle",
            "replica-alter-log-dirs-throttle",
            "timeout",
            "disallow-replication-factor-change",
        ],
    ),
    ("verify", &["reassignment-json-file"], &["preserve-throttles"]),
    ("cancel", &["reassignment-json-file"], &["preserve-throttles", "timeout", "bootstrap-controller"]),
    ("list", &[], &["bootstrap-controller", JSON]),
];

/// Runs the tool.
pub(crate) async fn run(arguments: &[String]) -> Result<(), Exit> {
    let options = Options::read(USAGE, arguments)?;
    let Err(exception) = act(&options, check(&options)?).await else { return Ok(()) };
    if exception.is("TerseException") {
        screen::failure(exception.message());
    } else {
        screen::failure(format!("Error: {}", exception.outer_message()));
        advice::on(&exception);
        screen::failure(exception.trace());
    }
    Err(Exit::Failed)
}

/// Checks that the options fit together. Returns the action.
fn check(options: &Options) -> Result<&'static str, Exit> {
    let chosen: Vec<&Action> = ACTIONS.iter().filter(|(action, ..)| options.has(action)).collect();
    let [(action, required, possible)] = chosen[..] else {
        let actions = ACTIONS.map(|(action, ..)| format!("--{action}")).join(", ");
        return usage_error(format!("Command must include exactly one action: {actions}"));
    };
    options.exclude("zookeeper", &["bootstrap-controller"])?;
    match (options.has("bootstrap-server"), options.has("bootstrap-controller")) {
        (true, true) => {
            return usage_error("Please don't specify both --bootstrap-server and --bootstrap-controller");
        }
        (false, false) if !options.has("zookeeper") => {
            return usage_error("Please specify either --bootstrap-server or --bootstrap-controller");
        }
        _ => {}
    }
    options.require(required)?;
    let general = [*action, "bootstrap-server", "command-config", "zookeeper"];
    let fits = |name: &&str| [&general[..], required, possible].iter().any(|names| names.contains(name));
    match options.names().find(|name| !fits(name)) {
        Some(name) => usage_error(format!("Option \"[{name}]\" can't be used with action \"[{action}]\"")),
        None => Ok(action),
    }
}

async fn act(options: &Options, action: &str) -> Thrown<()> {
    // Apache Kafka 2 needed both addresses to move replicas between directories.
    let admin = match options.value("zookeeper")?.filter(|_| !options.has("bootstrap-server")) {
        Some(address) => {
            let servers = Znodes::connect(address, None).await?.plain_addresses().await?;
            connect::with_addresses(connect::command_config(options)?, Some(&servers), None)?
        }
        None => connect::to_either(options)?,
    };
    let assignment = || Assignment::read(options.text("reassignment-json-file")?);
    let keeps_throttles = options.has("preserve-throttles");
    match action {
        "generate" => generate::generate(options, &admin).await,
        "execute" => execute::execute(&admin, &assignment()?, &execute::ExecuteOptions::read(options)?).await,
        "verify" => verify::verify(&admin, &assignment()?, keeps_throttles).await,
        "cancel" => {
            execute::cancel(&admin, &assignment()?, execute::timeout(options)?).await?;
            if keeps_throttles { Ok(()) } else { throttles::clear(&admin, &assignment()?).await }
        }
        _ => list(&admin, Listing::new(options.has(JSON))).await,
    }
}

/// Prints the moves that are in progress.
async fn list(admin: &Admin, mut listing: Listing) -> Thrown<()> {
    let moving = admin.list_reassignments(None).await?;
    listing.remark(if moving.is_empty() {
        "No partition reassignments found."
    } else {
        "Current partition reassignments:"
    });
    for (partition, change) in moving {
        let part = |name: &str, ids: &[i32]| {
            if ids.is_empty() { String::new() } else { format!(" {name}: {}.", id_list(ids)) }
        };
        let adding = part("adding", &change.adding);
        let removing = part("removing", &change.removing);
        let replicas = id_list(&change.replicas);
        listing.add(format!("{partition}: replicas: {replicas}.{adding}{removing}"), || {
            json!({"topic": partition.topic, "partition": partition.partition, "replicas": change.replicas,
                   "addingReplicas": change.adding, "removingReplicas": change.removing})
        });
    }
    listing.end();
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn action_rejects_the_options_of_other_actions() {
        let check = |line: &str| {
            let args: Vec<String> = line.split(' ').map(str::to_owned).collect();
            match Options::read(USAGE, &args).and_then(|options| check(&options)) {
                Err(Exit::Usage(message)) => message,
                other => other.unwrap().to_owned(),
            }
        };
        assert_eq!(check("--list --bootstrap-controller a:1"), "list");
        assert_eq!(check("--verify --bootstrap-server a:1 --reassignment-json-file x"), "verify");
        let expected = "Option \"[timeout]\" can't be used with action \"[list]\"";
        assert_eq!(check("--list --bootstrap-server a:1 --timeout 5"), expected);
        assert!(
            check("--list --cancel --bootstrap-server a:1").starts_with("Command must include exactly one")
        );
    }
}
