//! `kafka-topics`: lists, describes, creates, changes and deletes topics.

mod describe;
mod in_zookeeper;

use std::collections::BTreeMap;

use client::{Admin, NewTopic, messages};
use protocol::parse_base64_id;
use uuid::Uuid;

use super::reassign_partitions::assignment::repeated;
use crate::args::jopt::{Exit, Options, Usage, key_and_value, parts, usage_error};
use crate::args::option::{Arity, Opt, Rewrite, Values};
use crate::args::topic_filter::{TopicFilter, is_internal};
use crate::connect;
use crate::java::exception::{Exception, Thrown};
use crate::output::listing::{JSON, Listing};
use crate::output::{advice, screen};

pub(crate) const USAGE: Usage = Usage {
    about: "Manages topics. Choose one of --list, --describe, --create, --alter and --delete.",
    options: &[
        Opt::flag("list", "Print the names of the topics."),
        Opt::flag("describe", "Print the leader, the replicas and the ISR of each partition."),
        Opt::flag("create", "Create the topic that --topic names."),
        Opt::flag("alter", "Add partitions to topics. Use kafka-configs to change their configuration."),
        Opt::flag("delete", "Delete topics with all their records."),
        Opt::text("topic", "NAME", "The topic. Except with --create, this is a regular expression.")
            .values(Values::Topics),
        Opt::text("topic-id", "ID", "With --describe: select a topic by its ID."),
        Opt::int(
            "partitions",
            "N",
            "The total number of partitions. --create uses the cluster's num.partitions if it is omitted.",
        ),
        Opt::int(
            "replication-factor",
            "N",
            "With --create: replicas per partition, instead of the cluster's default.replication.factor.",
        ),
        Opt::text(
            "replica-assignment",
            "LIST",
            "The brokers of each partition. For example, 1:2,2:3 puts partition 0 on brokers 1 and 2, \
             and partition 1 on 2 and 3.",
        ),
        Opt::text("config", "KEY=VALUE", "With --create: set a topic property. Can be repeated."),
        Opt::flag("if-not-exists", "With --create: succeed if the topic already exists."),
        Opt::flag("if-exists", "With --alter, --delete or --describe: succeed if no topic matches."),
        Opt::flag(
            "exclude-internal",
            "With --list or --describe: skip Kafka's own topics, such as __consumer_offsets.",
        ),
        Opt::flag("unavailable-partitions", "Describe only partitions without a live leader."),
        Opt::flag("under-replicated-partitions", "Describe only partitions with a replica outside the ISR."),
        Opt::flag(
            "under-min-isr-partitions",
            "Describe only partitions whose ISR is smaller than min.insync.replicas.",
        ),
        Opt::flag(
            "at-min-isr-partitions",
            "Describe only partitions whose ISR has exactly min.insync.replicas members.",
        ),
        Opt::flag(
            "topics-with-overrides",
            "Describe only topics with non-default configuration, without their partitions.",
        ),
        Opt::int(
            "partition-size-limit-per-response",
            "N",
            "How many partitions --describe requests at once, instead of 2000.",
        ),
        Opt::text(
            "delete-config",
            "KEY",
            "Ignored with --bootstrap-server, apart from a warning. Use kafka-configs.",
        ),
        Opt::BOOTSTRAP_SERVER.required(),
        Opt::COMMAND_CONFIG,
        Opt::JSON,
        Opt::HELP,
        Opt::VERSION,
        Opt::text("zookeeper", "HOST:PORT", "Read and write the znodes directly, without a broker.").older(),
        Opt::flag("disable-rack-aware", "With --zookeeper: ignore racks when placing replicas.").older(),
        Opt::rewritten("force", Arity::Zero, Rewrite::Nothing),
    ],
    examples: &[
        "kafka-topics --bootstrap-server localhost:9092 --create --topic orders --partitions 3 \
         --config retention.ms=3600000",
        "kafka-topics --bootstrap-server localhost:9092 --describe --under-replicated-partitions",
    ],
};

const CLASS: &str = "org.apache.kafka.tools.TopicCommand";
const SEE_CONFIGS: &str = "(To alter topic configurations, the kafka-configs tool can be used.)";
const COLLISION: &str = "WARNING: Due to limitations in metric names, topics with a period ('.') or underscore ('_') \
                         could collide. To avoid issues it is best to use either, but not both.";

/// Runs the tool.
pub(crate) async fn run(arguments: &[String]) -> Result<(), Exit> {
    let options = Options::read(USAGE, arguments)?;
    check(&options)?;
    let done = if options.has("zookeeper") {
        in_zookeeper::act(&options).await
    } else {
        act(&options, &connect::to_brokers(&options)?).await
    };
    done.map_err(|exception| Exit::logged(exception, "topic", CLASS))
}

/// The things that the tool can do.
const ACTIONS: [&str; 5] = ["alter", "create", "describe", "list", "delete"];
/// What leaves out partitions that are well.
const REPORTS: [&str; 4] = [
    "under-replicated-partitions",
    "under-min-isr-partitions",
    "at-min-isr-partitions",
    "unavailable-partitions",
];

/// Checks that the options fit together.
fn check(options: &Options) -> Result<(), Exit> {
    if options.count(&ACTIONS) != 1 {
        let message =
            "Command must include exactly one action: --list, --describe, --create, --alter or --delete";
        return usage_error(message);
    }

    if options.has("delete-config") && !options.has("zookeeper") {
        screen::err(
            "delete-config option is no longer supported and deprecated since version 4.0. The config will be fully \
             removed in future releases.",
        );
    }

    if options.has("zookeeper") {
        check_for_zookeeper(options)?;
    } else if !options.has("bootstrap-server") {
        return Err(Exception::illegal_argument("--bootstrap-server must be specified").into());
    }

    if options.has("describe")
        && options.has("if-exists")
        && !options.has("topic")
        && !options.has("topic-id")
    {
        let message = "--topic or --topic-id is required to describe a topic";
        return usage_error(message);
    }
    if !options.has("list") && !options.has("describe") {
        options.require(&["topic"])?;
    }

    if options.has("alter") && !options.has("zookeeper") {
        if options.has("config") {
            let options = "Option combination \"[[bootstrap-server], [config]]\"";
            let message = format!("{options} can't be used with option \"[alter]\" {SEE_CONFIGS}");
            return usage_error(message);
        }
        options.require(&["partitions"])?;
    }

    check_actions(options)
}

/// Refuses what only brokers know, such as their defaults.
fn check_for_zookeeper(options: &Options) -> Result<(), Exit> {
    options.exclude(
        "zookeeper",
        &["bootstrap-server", "topic-id", "under-min-isr-partitions", "at-min-isr-partitions"],
    )?;
    if options.has("create") && !options.has("replica-assignment") {
        options.require(&["partitions", "replication-factor"])?;
    }
    if options.has("alter") && !options.has("config") && !options.has("delete-config") {
        options.require(&["partitions"])?;
    }
    Ok(())
}

/// Checks that each option belongs to the action.
fn check_actions(options: &Options) -> Result<(), Exit> {
    let only_with = |name: &str, actions: &[&str]| {
        let others: Vec<&str> = ACTIONS.into_iter().filter(|action| !actions.contains(action)).collect();
        options.exclude(name, &others)
    };
    only_with("config", &["alter", "create"])?;
    only_with("partitions", &["alter", "create"])?;
    only_with("replication-factor", &["create"])?;
    only_with("replica-assignment", &["alter", "create"])?;
    if options.has("create") {
        options.exclude("replica-assignment", &["partitions", "replication-factor"])?;
    }
    for report in REPORTS {
        only_with(report, &["describe"])?;
        options.exclude(report, &["topics-with-overrides"])?;
    }
    only_with("topics-with-overrides", &["describe"])?;
    only_with("if-exists", &["alter", "delete", "describe"])?;
    only_with("if-not-exists", &["create"])?;
    only_with("exclude-internal", &["list", "describe"])
}

async fn act(options: &Options, admin: &Admin) -> Thrown<()> {
    if options.has("create") {
        create(options, admin).await
    } else if options.has("alter") {
        alter(options, admin).await
    } else if options.has("list") {
        print_names(options, &chosen(options, admin).await?.0, &[]);
        Ok(())
    } else if options.has("describe") {
        let topics = match topic_id(options)? {
            Some(id) => describe::by_id(admin, id, !options.has("if-exists")).await?,
            None => {
                let names = existing(options, chosen(options, admin).await?)?;
                describe::by_name(admin, &names, page_size(options)?).await?
            }
        };
        describe::print(options, admin, &topics).await
    } else {
        let names = existing(options, chosen(options, admin).await?)?;
        let names: Vec<&str> = names.iter().map(String::as_str).collect();
        admin.delete_topics(&names).await?.all()?;
        Ok(())
    }
}

/// Lists topics, of which some can wait for their deletion.
fn print_names(options: &Options, names: &[String], deleted: &[String]) {
    let line = |name: &String| {
        if deleted.contains(name) { format!("{name} - marked for deletion") } else { name.clone() }
    };
    let mut listing = Listing::new(options.has(JSON));
    listing.all(
        || names.iter().map(line).collect::<Vec<_>>().join("\n") + "\n",
        || names.iter().map(|name| name.as_str().into()).collect(),
    );
    listing.end();
}

/// The id that was given. A wrong one must not count as none, which means all topics.
fn topic_id(options: &Options) -> Thrown<Option<Uuid>> {
    let Some(text) = options.value("topic-id")? else { return Ok(None) };
    let invalid = || Exception::illegal_argument(format!("Input string `{text}` is not a base64 UUID"));
    Ok(Some(parse_base64_id(text).ok_or_else(invalid)?).filter(|id| !id.is_nil()))
}

fn page_size(options: &Options) -> Thrown<i32> {
    Ok(options.number("partition-size-limit-per-response")?.unwrap_or(2000))
}

async fn create(options: &Options, admin: &Admin) -> Thrown<()> {
    let name = options.text("topic")?;
    let assignment = assignment(options)?;
    let partitions = options.number("partitions")?;
    let replicas = options.number("replication-factor")?;

    if name.contains(['.', '_']) {
        screen::out(COLLISION);
    }
    if replicas.is_some_and(|replicas: i32| !(1..=i32::from(i16::MAX)).contains(&replicas)) {
        let message = format!("The replication factor must be between 1 and {} inclusive", i16::MAX);
        return Err(Exception::illegal_argument(message));
    }
    if partitions.is_some_and(|partitions: i32| partitions < 1) {
        return Err(Exception::illegal_argument("The partitions must be greater than 0"));
    }

    let replicas = replicas.and_then(|replicas| i16::try_from(replicas).ok()).unwrap_or(-1);
    let mut topic = NewTopic::new(name, partitions.unwrap_or(-1), replicas);
    topic.assignment = (0..).zip(assignment).collect();
    topic.configs = configs(options)?;

    match admin.create_topics(&[topic]).await?.all() {
        Ok(_) => screen::out(format!("Created topic {name}.")),
        Err(error) => {
            let exception = Exception::from(error);
            if !(exception.is("TopicExistsException") && options.has("if-not-exists")) {
                return Err(of_config(exception));
            }
        }
    }

    Ok(())
}

/// Apache Kafka's tool checks values itself, so another class complains there.
fn of_config(exception: Exception) -> Exception {
    let is_value =
        exception.is("InvalidConfigurationException") && exception.message().starts_with("Invalid value");
    if !is_value {
        return exception;
    }
    Exception::new("org.apache.kafka.common.config.ConfigException", exception.message())
}

fn configs(options: &Options) -> Thrown<BTreeMap<String, String>> {
    let configs = options.values("config").into_iter().map(|pair| {
        let (key, value) = key_and_value(pair);
        let key = key.trim();
        let value = value.trim();
        if value.is_empty() || value.contains('=') {
            return Err(Exception::illegal_argument(
                "requirement failed: Invalid topic config: all configs to be added must be in the format \"key=val\".",
            ));
        }
        Ok((key.to_owned(), value.to_owned()))
    });
    configs.collect()
}

/// Reads `--replica-assignment`: the brokers of each partition.
fn assignment(options: &Options) -> Thrown<Vec<Vec<i32>>> {
    let Some(text) = options.value("replica-assignment")?.filter(|text| !text.is_empty()) else {
        return Ok(Vec::new());
    };
    let mut partitions: Vec<Vec<i32>> = Vec::new();
    for partition in parts(text) {
        let number = |broker: &str| broker.trim().parse().map_err(|_| Exception::number_format(broker));
        let brokers = partition.split(':').map(number).collect::<Thrown<Vec<i32>>>()?;
        let list = repeated(&brokers);
        if !list.is_empty() {
            let message = format!("Partition replica lists may not contain duplicate entries: {list}");
            return Err(Exception::command_failed(message));
        }
        if partitions.first().is_some_and(|first| first.len() != brokers.len()) {
            let message =
                format!("Partition {} has different replication factor: {brokers:?}", partitions.len());
            return Err(Exception::operation(message));
        }
        partitions.push(brokers);
    }
    Ok(partitions)
}

async fn alter(options: &Options, admin: &Admin) -> Thrown<()> {
    let assignment = assignment(options)?;
    let count = options.number("partitions")?.unwrap_or_default();
    let names = existing(options, chosen(options, admin).await?)?;
    let names: Vec<&str> = names.iter().map(String::as_str).collect();
    if names.is_empty() {
        return Ok(());
    }
    // A topic that is large enough already must not keep the others from growing.
    let mut result: client::Result<()> = Ok(());
    for (name, topic) in admin.describe_topics(&names).await?.all()? {
        let new = assignment.get(topic.partitions.len()..).unwrap_or_default();
        let new = (!assignment.is_empty()).then_some(new);
        match admin.create_partitions(&name, count, new).await {
            Err(error @ client::Error::Refused { .. }) => result = result.and(Err(error)),
            other => other?,
        }
    }
    Ok(result?)
}

/// The names of the topics that the options choose, and of the others.
async fn chosen(options: &Options, admin: &Admin) -> Thrown<(Vec<String>, Vec<String>)> {
    split(options, admin.list_topics().await?.into_iter().map(|topic| topic.name))
}

/// The same for these topics.
fn split(options: &Options, all: impl IntoIterator<Item = String>) -> Thrown<(Vec<String>, Vec<String>)> {
    let filter = options.value("topic")?.map(TopicFilter::new).transpose()?;
    let all = all.into_iter().filter(|name| !(options.has("exclude-internal") && is_internal(name)));
    Ok(all.partition(|name| filter.as_ref().is_none_or(|filter| filter.fits(name))))
}

/// The chosen topics, and a failure if there is none, unless `--if-exists` was given.
fn existing(options: &Options, (names, others): (Vec<String>, Vec<String>)) -> Thrown<Vec<String>> {
    match options.value("topic")?.filter(|topic| !topic.is_empty()) {
        Some(topic) if names.is_empty() && !options.has("if-exists") => {
            advice::did_you_mean(topic, others.iter().map(String::as_str));
            Err(Exception::illegal_argument(format!("Topic '{topic}' does not exist as expected")))
        }
        _ => Ok(names),
    }
}

/// The name of a topic, for a message.
fn topic_name(name: &str) -> messages::TopicName {
    messages::TopicName(protocol::StrBytes::from_string(name.to_owned()))
}
