//! `kafka-client-metrics`: the subscriptions that tell clients which metrics to send (KIP-714).

use client::{Admin, Alteration, ConfigEntry, Resource};
use metadata::image::resource_type;
use protocol::base64_id;
use serde_json::{Map, Value, json};

use super::configs::resources::resource_names;
use crate::args::jopt::{Exit, Options, Usage, usage_error};
use crate::args::option::Opt;
use crate::connect;
use crate::java::exception::{Exception, Thrown};
use crate::java::hash_order;
use crate::output::listing::{JSON, Listing};
use crate::output::{advice, screen};

pub(crate) const USAGE: Usage = Usage {
    about: "Manages the subscriptions that tell clients which metrics to push (KIP-714). Choose one of \
            --list, --describe, --alter and --delete.",
    options: &[
        Opt::flag("list", "Print the names of the subscriptions."),
        Opt::flag("describe", "Print the settings of one subscription, or of all."),
        Opt::flag("alter", "Create or change a subscription. An empty value removes a setting."),
        Opt::flag("delete", "Remove the subscription that --name gives."),
        Opt::text("name", "NAME", "The subscription."),
        Opt::flag("generate-name", "With --alter: choose a random name instead of --name."),
        Opt::text("metrics", "PREFIX,...", "Request the metrics whose names start with these prefixes."),
        Opt::text("interval", "MS", "How often clients push their metrics."),
        Opt::text(
            "match",
            "KEY=REGEX,...",
            "Select clients by client_id, client_instance_id, client_software_name, \
             client_software_version, client_source_address or client_source_port.",
        ),
        Opt::BOOTSTRAP_SERVER.required(),
        Opt::COMMAND_CONFIG,
        Opt::JSON,
        Opt::HELP,
        Opt::VERSION,
    ],
    examples: &[
        "kafka-client-metrics --bootstrap-server localhost:9092 --alter --name producers --metrics \
         org.apache.kafka.producer. --interval 60000",
        "kafka-client-metrics --bootstrap-server localhost:9092 --describe",
    ],
};

const CLASS: &str = "org.apache.kafka.tools.ClientMetricsCommand";
const ACTIONS: [&str; 4] = ["alter", "delete", "describe", "list"];
/// The options that change a subscription, with their keys.
const SETTINGS: [(&str, &str); 3] = [("interval", "interval.ms"), ("metrics", "metrics"), ("match", "match")];

/// Runs the tool.
pub(crate) async fn run(arguments: &[String]) -> Result<(), Exit> {
    let options = Options::read(USAGE, arguments).map_err(Exit::with_usage)?;
    check(&options)?;
    let admin = connect::to_brokers(&options)?;
    act(&options, &admin).await.map_err(|exception| Exit::logged(exception, "client metrics", CLASS))
}

/// Checks that the options fit together.
fn check(options: &Options) -> Result<(), Exit> {
    let reject = |message: &str| Err(Exception::illegal_argument(message).into());

    if options.count(&ACTIONS) != 1 {
        let message = "Command must include exactly one action: --alter, --delete, --describe or --list.";
        return usage_error(message);
    }
    if !options.has("bootstrap-server") {
        return reject("--bootstrap-server must be specified.");
    }

    let changes = ["generate-name", "interval", "match", "metrics"];
    options.exclude("delete", &changes)?;
    options.exclude("describe", &changes)?;
    options.exclude("list", &["name", "generate-name", "interval", "match", "metrics"])?;

    if options.has("alter") {
        if options.has("name") == options.has("generate-name") {
            return reject("One of --name or --generate-name must be specified with --alter.");
        }
        let interval = options.text("interval")?;
        if !interval.is_empty() && interval.parse::<i32>().is_err() {
            return reject("Invalid interval value. Enter an integer, or leave empty to reset.");
        }
    }

    if options.has("delete") && !options.has("name") {
        return reject("A client metrics resource name must be specified with --delete.");
    }
    Ok(())
}

async fn act(options: &Options, admin: &Admin) -> Thrown<()> {
    let name = options.value("name")?;
    if options.has("alter") {
        let name = name.map_or_else(generated, str::to_owned);
        alter(admin, &name, changes(options)).await?;
        screen::out(format!("Altered client metrics config for {name}."));
    } else if options.has("delete") {
        let name = name.unwrap_or_default();
        let old = entries(admin, name).await?;
        alter(admin, name, old.into_iter().map(|entry| (entry.name, Alteration::Delete)).collect()).await?;
        screen::out(format!("Deleted client metrics config for {name}."));
    } else {
        let mut listing = Listing::new(options.has(JSON));
        let names = resource_names(admin, resource_type::CLIENT_METRICS).await?;
        if options.has("list") {
            let values = || names.iter().map(|name| name.as_str().into()).collect();
            listing.all(|| names.join("\n") + "\n", values);
        } else {
            describe(admin, name, &names, &mut listing).await?;
        }
        listing.end();
    }
    Ok(())
}

/// A new id in Kafka's form.
fn generated() -> String {
    let mut bytes = [0; 16];
    // Without a random source the name is still valid.
    let _ = getrandom::fill(&mut bytes);
    base64_id(uuid::Builder::from_random_bytes(bytes).into_uuid())
}

/// The settings that were given. An empty one is removed.
fn changes(options: &Options) -> Vec<(String, Alteration)> {
    let present = SETTINGS.into_iter().filter(|(option, _)| options.has(option));
    let changes = present.map(|(option, key)| {
        let value = options.values(option).join(",");
        (key.to_owned(), if value.is_empty() { Alteration::Delete } else { Alteration::Set(value) })
    });
    changes.collect()
}

async fn alter(admin: &Admin, name: &str, changes: Vec<(String, Alteration)>) -> Thrown<()> {
    admin.alter_configs(&[(Resource::ClientMetrics(name.to_owned()), changes)]).await?.all()?;
    Ok(())
}

async fn entries(admin: &Admin, name: &str) -> Thrown<Vec<ConfigEntry>> {
    let described = admin.describe_configs(&[Resource::ClientMetrics(name.to_owned())]).await?.all()?;
    let mut entries: Vec<ConfigEntry> = described.into_iter().flat_map(|(_, entries)| entries).collect();
    hash_order::sort(&mut entries, hash_order::DEFAULT, |entry| entry.name.clone());
    Ok(entries)
}

/// Describes one subscription, or all.
async fn describe(admin: &Admin, name: Option<&str>, known: &[String], listing: &mut Listing) -> Thrown<()> {
    if let Some(name) = name.filter(|name| !known.iter().any(|known| known == name)) {
        let message = "doesn't exist and doesn't have dynamic config.";
        listing.remark(format!("The client metric resource {name} {message}"));
        advice::did_you_mean(name, known.iter().map(String::as_str));
        return Ok(());
    }
    for name in known.iter().filter(|known| name.is_none_or(|name| name == **known)) {
        let entries = entries(admin, name).await?;
        let value = |entry: &ConfigEntry| entry.value.clone().unwrap_or_else(|| "null".to_owned());
        let lines = entries.iter().map(|entry| format!("  {}={}\n", entry.name, value(entry)));
        listing.all(
            || format!("Client metrics configs for {name} are:\n{}", lines.collect::<String>()),
            || {
                let configs = entries.iter().map(|entry| (entry.name.clone(), entry.value.clone().into()));
                vec![json!({"name": name, "configs": configs.collect::<Map<String, Value>>()})]
            },
        );
    }
    Ok(())
}
