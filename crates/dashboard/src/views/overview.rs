//! The first screen: the findings of `cluster health`, and the load of each broker.

use std::collections::{BTreeMap, BTreeSet};

use operations::snapshot::BrokerState;
use operations::{Snapshot, health, space};
use serde_json::{Value, json};

#[derive(Clone, Copy, Default)]
struct Load {
    replicas: usize,
    leaders: usize,
}

pub(crate) fn view(snapshot: &Snapshot) -> Value {
    let mut loads: BTreeMap<i32, Load> = BTreeMap::new();
    for (_, _, partition) in snapshot.partitions() {
        for id in &partition.replicas {
            let load = loads.entry(*id).or_default();
            load.replicas += 1;
            load.leaders += usize::from(partition.leader == Some(*id));
        }
    }

    let disks = space::disks(&snapshot.brokers, false);
    let brokers = snapshot.brokers.iter().map(|(id, broker)| {
        let Load { replicas, leaders } = loads.get(id).copied().unwrap_or_default();
        let state = match broker.state {
            BrokerState::Live => "running",
            BrokerState::Unreachable(_) | BrokerState::Misadvertised(_) => "unreachable",
            BrokerState::Absent => "down",
        };
        let space = space::of_broker(&disks, *id);
        let space = space.as_ref();
        json!({
            "id": id, "state": state, "address": broker.address, "rack": broker.rack,
            "replicas": replicas, "leaders": leaders, "bytes": broker.log_bytes(),
            "totalBytes": space.map(|space| space.total), "usableBytes": space.map(|space| space.usable),
            "roomBytes": space.map(|space| space.room), "mayShareDiskWith": space.map(|space| &space.sharers),
        })
    });
    let moves = snapshot.moving.iter().map(|(name, moving)| {
        json!({"topic": name.topic, "partition": name.partition, "adding": moving.adding, "removing": moving.removing})
    });

    let findings = health::check(snapshot, &BTreeSet::new());
    json!({
        "ok": health::overall_health(&findings),
        "findings": Value::from_iter(findings.iter().map(|one| json!({"severity": one.severity, "message": one.message}))),
        "brokers": Value::from_iter(brokers),
        "viewOf": snapshot.view_of.filter(|_| snapshot.has_disagreement()),
        "quorum": snapshot.quorum,
        "moves": Value::from_iter(moves),
        "topics": snapshot.topics.len(),
        "partitions": snapshot.partitions().count(),
    })
}
