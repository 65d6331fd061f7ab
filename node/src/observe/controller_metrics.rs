//! The metric families of the controller: `kafka.controller`, `kafka.server:type=raft-metrics` and the
//! session with ZooKeeper.

use controller::{ControllerSnapshot, TimesSnapshot};
use metadata::MetadataImage;

use super::text::{Kind, Text};

/// Writes the controller's metric families.
pub(super) fn write(text: &mut Text, controller: &ControllerSnapshot, image: &MetadataImage) {
    write_controller(text, controller, image);
    write_raft(text, controller);
    write_raft_traffic(text, controller);
    write_session(text, controller);
}

fn write_controller(text: &mut Text, controller: &ControllerSnapshot, image: &MetadataImage) {
    let mut gauge = |name: &str, help: &str, value: i64| {
        text.gauge(&format!("kafka_controller_kafkacontroller_{name}"), help, value);
    };
    let count = |n: usize| i64::try_from(n).unwrap_or(i64::MAX);
    gauge("activecontrollercount", "1 on the active controller, else 0.", controller.is_active.into());

    let brokers = image.cluster.brokers.values();
    let fenced = brokers.filter(|broker| broker.fenced).count();
    gauge("fencedbrokercount", "Registered brokers that are fenced.", count(fenced));
    gauge(
        "activebrokercount",
        "Registered brokers that are not fenced.",
        count(image.cluster.brokers.len() - fenced),
    );

    gauge("globaltopiccount", "Topics of the cluster.", count(image.topics.len()));
    let partitions = image.topics.counts();
    gauge("globalpartitioncount", "Partitions of the cluster.", count(partitions.all));
    gauge("offlinepartitionscount", "Partitions without a leader.", count(partitions.leaderless));
    gauge(
        "preferredreplicaimbalancecount",
        "Partitions that are not led by their preferred replica.",
        count(partitions.imbalanced),
    );
    gauge(
        "lastcommittedrecordoffset",
        "Last committed metadata offset that this controller knows.",
        image.provenance.last_offset,
    );
    gauge(
        "lastappliedrecordtimestamp",
        "Timestamp of the last committed metadata record that this controller knows, in ms since 1970.",
        image.provenance.last_timestamp_ms,
    );

    text.counter(
        "kafka_controller_kafkacontroller_newactivecontrollerscount",
        "How often this node became the active controller.",
        controller.activations,
    );
    text.counter(
        "kafka_controller_kafkacontroller_timedoutbrokerheartbeatcount",
        "Brokers that were fenced because their heartbeats stopped.",
        controller.expired_sessions,
    );
    text.counter(
        "kafka_controller_controllerstats_uncleanleaderelections_total",
        "Unclean leader elections while this node was the active controller.",
        controller.unclean_elections,
    );
    let mut family = text.family(
        "kafka_controller_controllereventmanager_eventqueueprocessingtimems",
        Kind::Summary,
        "Time that the controller's thread spent on events.",
    );
    family.summary(&[], ms(controller.processing.sum.as_secs_f64()), controller.processing.count);
    text.gauge(
        "kafka_server_snapshotemitter_latestsnapshotgeneratedoffset",
        "End of the newest metadata snapshot that this process wrote or loaded; 0 if none.",
        controller.snapshot_offset,
    );
}

fn write_raft(text: &mut Text, controller: &ControllerSnapshot) {
    let Some(raft) = &controller.raft else { return };
    let mut gauge = |name: &str, help: &str, value: i64| {
        text.gauge(&format!("kafka_server_raftmetrics_{name}"), help, value);
    };
    gauge(
        "current_leader",
        "Id of the quorum's leader, -1 if unknown.",
        raft.leader_id.map_or(-1, Into::into),
    );
    gauge(
        "current_vote",
        "Id of the candidate that this node voted for, -1 if none.",
        raft.voted_id.map_or(-1, Into::into),
    );
    gauge("current_epoch", "Epoch of the quorum.", raft.epoch.into());
    gauge("high_watermark", "Offset below which metadata is committed.", raft.high_watermark);
    gauge("log_start_offset", "First offset of the metadata log.", raft.log_start);
    gauge("log_end_offset", "Offset that the next metadata record gets.", raft.log_end);
    gauge("log_end_epoch", "Epoch of the last record of the metadata log.", raft.log_end_epoch.into());

    let mut family =
        text.family("kafka_server_raftmetrics_current_state", Kind::Gauge, "Role in the quorum.");
    family.sample(&[("current_state", raft.role)], 1);
    times(text, "election_latency", "Time without a leader, in ms.", &controller.elections);
    times(
        text,
        "commit_latency",
        "Time from the append of metadata to its commit, in ms.",
        &controller.commits,
    );
}

fn write_raft_traffic(text: &mut Text, controller: &ControllerSnapshot) {
    if controller.raft.is_none() {
        return;
    }

    let (requests, responses) = (controller.raft_requests, controller.raft_responses);
    for (name, help, value) in [
        ("request", "Raft requests that this node has sent.", requests.count),
        ("outgoing_byte", "Bytes of those requests, without headers.", requests.bytes),
        ("response", "Responses to this node's Raft requests.", responses.count),
        ("incoming_byte", "Bytes of those responses, without headers.", responses.bytes),
    ] {
        text.counter(&format!("kafka_server_raftchannelmetrics_{name}_total"), help, value);
    }
}

fn write_session(text: &mut Text, controller: &ControllerSnapshot) {
    let Some(session) = &controller.session else { return };
    let name = |name: &str| format!("kafka_server_sessionexpirelistener_{name}");
    text.family(&name("sessionstate"), Kind::Gauge, "State of the broker's session with ZooKeeper.")
        .sample(&[("state", session.state())], 1);
    let help = "1 while the broker is registered in ZooKeeper, as far as it can know.";
    text.gauge("minikafka_zookeeper_registered", help, u8::from(session.is_registered));
    text.counter(&name("zookeepersyncconnects_total"), "Connections to ZooKeeper.", session.connects);
    text.counter(
        &name("zookeeperdisconnects_total"),
        "Connections to ZooKeeper that ended.",
        session.disconnects,
    );
    text.counter(
        &name("zookeeperexpires_total"),
        "Sessions with ZooKeeper that expired.",
        session.expirations,
    );
}

/// Writes the sum, count and maximum of a Raft latency.
fn times(text: &mut Text, name: &str, help: &str, times: &TimesSnapshot) {
    let name = format!("kafka_server_raftmetrics_{name}");
    text.family(&name, Kind::Summary, help).summary(&[], ms(times.sum.as_secs_f64()), times.count);
    text.gauge(
        &format!("{name}_max"),
        "The longest time since the start of the process, in ms.",
        ms(times.max.as_secs_f64()),
    );
}

fn ms(seconds: f64) -> f64 {
    seconds * 1e3
}
