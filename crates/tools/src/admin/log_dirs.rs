//! `kafka-log-dirs`: the log directories of brokers, and the size of each replica.

use client::{LogDir, Result as Answered};

use crate::args::jopt::{Exit, Options, Usage};
use crate::args::option::Opt;
use crate::connect;
use crate::java::exception::{Exception, Thrown};
use crate::java::hash_order;
use crate::java::numbers::id_list;
use crate::output::listing::{JSON, Listing};
use crate::output::{json, screen};

pub(crate) const USAGE: Usage = Usage {
    about: "Prints the log directories of brokers as JSON, with the size of each replica.",
    options: &[
        Opt::flag("describe", "Print the directories.").required(),
        Opt::text("broker-list", "ID,...", "Only these brokers."),
        Opt::text("topic-list", "NAME,...", "Only the replicas of these topics."),
        Opt::BOOTSTRAP_SERVER.required(),
        Opt::COMMAND_CONFIG,
        Opt::JSON,
        Opt::HELP,
        Opt::VERSION,
    ],
    examples: &["kafka-log-dirs --bootstrap-server localhost:9092 --describe --topic-list orders"],
};

/// Runs the tool.
pub(crate) async fn run(arguments: &[String]) -> Result<(), Exit> {
    let options = Options::read(USAGE, arguments)?;
    options.require(&["bootstrap-server", "describe"])?;
    let admin = connect::to_brokers(&options)?;

    let list = |name| Thrown::Ok(options.text(name)?.split(',').filter(|x| !x.is_empty()));
    let topics: Vec<&str> = list("topic-list")?.collect();
    let broker_ids = list("broker-list")?.map(|id| id.parse().map_err(|_| Exception::number_format(id)));
    let broker_ids: Vec<i32> = broker_ids.collect::<Thrown<_>>()?;

    let all: Vec<i32> = admin.describe_cluster().await?.nodes.iter().map(|n| n.id).collect();
    let absent: Vec<i32> = broker_ids.iter().copied().filter(|id| !all.contains(id)).collect();
    if !absent.is_empty() {
        let message = "ERROR: The given brokers do not exist from --broker-list";
        screen::err(format!("{message}: {}. Current existent brokers: {}", id_list(&absent), id_list(&all)));
        return Err(Exit::Failed);
    }
    let brokers = if broker_ids.is_empty() { all } else { broker_ids };

    // Standard output has JSON anyway, but also two lines around it.
    let remarks = Listing::new(options.has(JSON));
    remarks.remark("Querying brokers for log directories information");
    let mut described = Vec::new();
    for broker in &brokers {
        let dirs = admin.describe_log_dirs(*broker).await?;
        described.push(json::object([
            ("broker", broker.to_string()),
            ("logDirs", json::array(dirs.iter().map(|(path, dir)| log_dir(path, dir, &topics)))),
        ]));
    }

    remarks.remark(format!("Received log directory information from brokers {}", id_list(&brokers)));
    screen::out(json::object([("version", "1".to_owned()), ("brokers", json::array(described))]));
    Ok(())
}

/// A directory with the replicas of these topics, or with all if there is no topic.
fn log_dir(path: &str, dir: &Answered<LogDir>, topics: &[&str]) -> String {
    let (replicas, error) = match dir {
        Ok(dir) => (&*dir.replicas, "null".to_owned()),
        Err(error) => (&[][..], json::text(Exception::from(error.clone()).class())),
    };
    let is_selected = |topic: &str| topics.is_empty() || topics.contains(&topic);
    let mut replicas: Vec<_> =
        replicas.iter().filter(|replica| is_selected(&replica.partition.topic)).collect();
    hash_order::sort(&mut replicas, hash_order::DEFAULT, |replica| &replica.partition);
    let replicas = replicas.into_iter().map(|replica| {
        json::object([
            ("partition", json::text(&replica.partition.to_string())),
            ("size", replica.size.to_string()),
            ("offsetLag", replica.offset_lag.to_string()),
            ("isFuture", replica.is_future.to_string()),
        ])
    });
    json::object([("logDir", json::text(path)), ("error", error), ("partitions", json::array(replicas))])
}
