//! `kafka-broker-api-versions`: the API versions that each broker supports.
//!
//! It is often used as a health check, so it has a shorter timeout than the other tools.

use client::{Node, NodeVersions, messages};
use messages::api_versions_response::{ApiVersion, ApiVersionsResponse};
use protocol::versions::{APIS, Listener, range};
use serde_json::{Value, json};

use crate::args::jopt::{Exit, Options, Usage};
use crate::args::option::Opt;
use crate::connect;
use crate::java::exception::Exception;
use crate::output::advice;
use crate::output::listing::{JSON, Listing};
use crate::output::screen;

pub(crate) const USAGE: Usage = Usage {
    about: "Prints the API versions that each broker supports. It gives up after two seconds, so it \
            can serve as a health check.",
    options: &[Opt::BOOTSTRAP_SERVER.required(), Opt::COMMAND_CONFIG, Opt::JSON, Opt::HELP, Opt::VERSION],
    examples: &["kafka-broker-api-versions --bootstrap-server localhost:9092"],
};

/// How long the tool waits for the first answer.
const RESPONSE_TIMEOUT_MS: &str = "2000";

/// Runs the tool.
pub(crate) async fn run(arguments: &[String]) -> Result<(), Exit> {
    let options = Options::read(USAGE, arguments)?;
    options.require(&["bootstrap-server"])?;
    let servers = options.text("bootstrap-server")?;
    let mut properties = connect::command_config(&options)?;
    properties.insert("default.api.timeout.ms".to_owned(), RESPONSE_TIMEOUT_MS.to_owned());
    let admin = connect::with_addresses(properties, Some(servers), None)?;
    let responses = admin.api_versions().await.map_err(|error| {
        advice::note(format!("Cause: {error}"));
        advice::on(&error.into());
        let nodes: Vec<String> = servers
            .split(',')
            .map(|server| format!("{server} (id: -1 rack: null isFenced: false)"))
            .collect();
        let message = format!("Request METADATA failed on brokers [{}]", nodes.join(", "));
        Exception::runtime(message)
    })?;
    print(responses, Listener::Broker, Listing::new(options.has(JSON)));
    Ok(())
}

/// Prints the answers of nodes, which were asked at this kind of listener.
pub(crate) fn print(
    responses: Vec<(Node, client::Result<NodeVersions>)>,
    listener: Listener,
    mut listing: Listing,
) {
    for (node, response) in responses {
        match response {
            Ok(response) => listing.add(format!("{} -> {}", in_java(&node), table(&response.versions, listener)), || {
                json!({"node": node.id, "host": node.host, "port": node.port, "apis": apis(&response.versions)})
            }),
            Err(error) => {
                screen::mark_failed();
let message = Exception::from(error).message();
                listing.remark(format!("{} -> ERROR: {message}", in_java(&node)));
            }
        }
    }
    listing.end();
}

/// The requests that a node supports, as objects.
fn apis(response: &ApiVersionsResponse) -> Vec<Value> {
    let name = |key: i16| APIS.iter().find(|api| api.key == key).map(|api| api.name);
    let apis = response.api_keys.iter().map(|found| {
        json!({"key": found.api_key, "name": name(found.api_key), "min": found.min_version, "max": found.max_version})
    });
    apis.collect()
}

/// A node as Apache Kafka's clients print it.
fn in_java(node: &Node) -> String {
    let rack = node.rack.as_deref().unwrap_or("null");
    format!("{}:{} (id: {} rack: {rack} isFenced: false)", node.host, node.port, node.id)
}

/// The versions of all requests, ordered by their keys. Those of brokers that the node does not have are
/// listed too.
fn table(response: &ApiVersionsResponse, listener: Listener) -> String {
    let latest = |key| Some(*range(listener, key).or_else(|| range(Listener::Broker, key))?.end());
    let known: Vec<(i16, &str, i16)> =
        APIS.iter().filter_map(|api| Some((api.key, api.name, latest(api.key)?))).collect();
    let name = |key: i16| known.iter().find(|(known, ..)| *known == key).copied();

    let mut lines: Vec<(i16, String)> = Vec::new();
    for found in &response.api_keys {
        let min = found.min_version;
        let max = found.max_version;
        let versions = if min == max { min.to_string() } else { format!("{min} to {max}") };
        lines.push((
            found.api_key,
            match name(found.api_key) {
                Some((key, name, latest)) => format!("{name}({key}): {versions} {}", usable(found, latest)),
                None => format!("UNKNOWN({}): {versions}", found.api_key),
            },
        ));
    }

    for (key, name, _) in &known {
        if range(Listener::Broker, *key).is_some()
            && !response.api_keys.iter().any(|found| found.api_key == *key)
        {
            lines.push((*key, format!("{name}({key}): UNSUPPORTED")));
        }
    }

    lines.sort_unstable();
    let lines: Vec<String> = lines.into_iter().map(|(_, line)| line).collect();
    format!("(\n\t{}\n)", lines.join(",\n\t"))
}

fn usable(found: &ApiVersion, latest: i16) -> String {
    if latest < found.min_version {
        "[unusable: node too new]".to_owned()
    } else {
        format!("[usable: {}]", latest.min(found.max_version))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_api_is_listed_once() {
        let vote = ApiVersion::default().with_api_key(52).with_max_version(1);
        let table = table(&ApiVersionsResponse::default().with_api_keys(vec![vote]), Listener::Controller);
        assert_eq!(table.matches("PushTelemetry(72): UNSUPPORTED").count(), 1);
        assert!(table.contains("Vote(52): 0 to 1 [usable: 1]") && !table.contains("BeginQuorumEpoch"));
    }
}
