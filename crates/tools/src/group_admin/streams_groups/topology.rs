//! `kafka-streams-groups --describe --topology`: the graph of an application, in the form in which Kafka
//! Streams prints it.

use client::messages::streams_group_describe::StreamsGroupDescribeRequest;
use client::messages::streams_group_topology_description_update::{Node, TopologyDescription};
use client::{Client, ErrorCode, Target};
use serde_json::json;

use super::error;
use crate::java::exception::{Exception, Thrown};
use crate::output::listing::Listing;

/// The status of a description that the broker could not get from its store.
const FAILED: i8 = 2;
const SOURCE: i8 = 1;
const SINK: i8 = 3;

/// Prints the graphs of these groups. Returns whether each has one.
pub(super) async fn describe(client: &Client, groups: &[String], mut listing: Listing) -> Thrown<bool> {
    let mut has_all = true;
    for id in groups {
        let request = |version| StreamsGroupDescribeRequest {
            group_ids: vec![id.clone()],
            include_topology_description: version >= 1,
            ..Default::default()
        };
        let response = client.call_as(Target::Group(id), request).await?;
        if response.version == 0 {
            let message = "The broker cannot describe topologies. That needs Apache Kafka 4.4.";
            return Err(Exception::of_code(ErrorCode::UNSUPPORTED_VERSION, Some(message)));
        }

        let group = response.body.groups.into_iter().next().unwrap_or_default();
        Exception::check(group.error_code, group.error_message.as_deref())?;
        has_all &= group.topology_description.is_some();
        match group.topology_description.as_ref().map(graph) {
            Some(graph) => listing.add(&graph, || json!({"group": id, "topology": graph})),
            None if group.topology_description_status == FAILED => error(format!(
                "The broker failed to fetch the topology description for streams group '{id}'. See the broker logs for \
                 details."
            )),
            None => error(format!("No topology description is stored for streams group '{id}'.")),
        }
    }

    // With `--json`, a failure prints an object in the place of the array.
    if has_all {
        listing.end();
    }
    Ok(has_all)
}

fn graph(topology: &TopologyDescription) -> String {
    let parts = topology.subtopologies.iter();
    let parts = parts.map(|part| (part.subtopology_id.clone(), part.nodes.iter().collect::<Vec<_>>()));
    let stores = topology.global_stores.iter().zip(topology.subtopologies.len()..).map(|(store, id)| {
        (format!("{id} for global store (will not generate tasks)"), vec![&store.source, &store.processor])
    });
    let texts = parts.chain(stores).map(|(name, nodes)| {
        let lines: String = nodes.iter().map(|one| format!("    {}\n", node(one, &nodes))).collect();
        format!("   Sub-topology: {name}\n{lines}\n")
    });
    format!("Topologies:\n{}", texts.collect::<String>())
}

/// A node with its neighbors among `all`. The response names only those after it.
fn node(node: &Node, all: &[&Node]) -> String {
    let or_none = |names: String| if names.is_empty() { "none".to_owned() } else { names };
    let name = &node.name;
    let before = all.iter().filter(|other| other.successors.contains(name)).map(|other| &other.name);
    let before = format!("\n      <-- {}", or_none(sorted(before)));
    let after = format!("\n      --> {}", or_none(sorted(&node.successors)));
    match node.node_type {
        SOURCE => format!("Source: {name} (topics: [{}]){after}", sorted(&node.source_topics)),
        SINK => format!("Sink: {name} (topic: {}){before}", node.sink_topic.as_deref().unwrap_or("null")),
        _ => format!("Processor: {name} (stores: [{}]){after}{before}", sorted(&node.stores)),
    }
}

fn sorted<'a>(names: impl IntoIterator<Item = &'a String>) -> String {
    let mut names: Vec<&str> = names.into_iter().map(String::as_str).collect();
    names.sort_unstable();
    names.join(", ")
}

#[cfg(test)]
mod tests {
    use client::messages::streams_group_topology_description_update::{DescribedGraph, GlobalStore};

    use super::*;

    #[test]
    fn topology_shows_predecessors_and_successors() {
        let names = |names: &[&str]| names.iter().map(|name| (*name).to_owned()).collect::<Vec<_>>();
        let node = |name: &str, node_type, after: &[&str]| Node {
            name: name.to_owned(),
            node_type,
            successors: names(after),
            source_topics: names(&["b", "a"]),
            stores: names(&["counts"]),
            sink_topic: Some("c".to_owned()),
        };
        let nodes = vec![node("in", SOURCE, &["count"]), node("count", 2, &["out"]), node("out", SINK, &[])];
        let topology = TopologyDescription {
            subtopologies: vec![DescribedGraph { subtopology_id: "0".to_owned(), nodes }],
            global_stores: vec![GlobalStore {
                source: node("g", SOURCE, &["p"]),
                processor: node("p", 2, &[]),
            }],
        };
        let expected = "Topologies:
   Sub-topology: 0
    Source: in (topics: [a, b])
      --> count
    Processor: count (stores: [counts])
      --> out
      <-- in
    Sink: out (topic: c)
      <-- count

   Sub-topology: 1 for global store (will not generate tasks)
    Source: g (topics: [a, b])
      --> p
    Processor: p (stores: [counts])
      --> none
      <-- g

";
        assert_eq!(graph(&topology), expected);
    }
}
