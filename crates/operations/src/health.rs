//! Decides whether a cluster is healthy, and whether nodes can be stopped.

mod stop;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};

use client::TopicPartition;
use protocol::diagnosis::Peer;
use serde::Serialize;

use self::stop::check_stop;
use crate::snapshot::{
    BrokerState, INTERNAL_TOPICS, Mismatch, OFFSETS_TOPIC, Partition, Snapshot, Space, Topic, Unsupported,
};
use crate::words::{count, list, size};

/// How a finding affects the verdict, from the least to the most serious.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Severity {
    /// It does not change the verdict.
    Warning,
    /// Something could not be checked.
    Unknown,
    /// The answer is no.
    Problem,
}

macro_rules! kinds {
    ($($kind:ident: $severity:ident, $title:literal $(, $remedy:literal)?;)+) => {
        /// What has been found. The names are part of the JSON output.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
        #[serde(rename_all = "kebab-case")]
        pub enum Kind {
            $(#[doc = $title] $kind,)+
        }

        impl Kind {
            /// The severity, and the texts before and after the subjects.
            fn describe(self) -> (Severity, &'static str, &'static str) {
                match self {
                    $(Self::$kind => (Severity::$severity, $title, concat!($(". ", $remedy)?)),)+
                }
            }
        }
    };
}

kinds! {
    NoController: Problem, "No active controller responds";
    AbsentVoter: Problem, "Controllers that are down or behind";
    AbsentBroker: Problem, "Brokers that are down";
    RetiredBroker: Problem, "Brokers that are down and empty. Start them, or unregister them with `cluster drain`";
    UnreachableBroker: Problem, "Brokers that do not respond";
    WrongAdvertisedAddress: Problem, "Brokers that advertise an address that does not lead to them from here",
        "Clients here cannot use them. Correct advertised.listeners, or connect to a listener that is meant for this network";
    InvalidCertificate: Problem, "Certificates that are expired or not yet valid, so that new connections fail",
        "Replace their files, which the nodes reload";
    FailedLogDir: Problem, "Failed log directories";
    FullDisk: Problem, "Log directories that are full or below log.dir.reserved.space, and take no records",
        "Delete records or topics, lower the retention, or enlarge the disk";
    DamagedRecords: Problem, "Damaged records that are not repaired",
        "Start any stopped broker that has the partition. If no replica has an intact copy, see \"Skip a damaged batch\" in the manual";
    UnknownData: Problem, "Records of partitions that the metadata does not know",
        "Look for an error about a damaged or missing znode in the controller's log, and correct it";
    NoOffsetsTopic: Problem, "An internal topic cannot be created",
        "Start more brokers, or lower that property on all brokers and restart them";
    Offline: Problem, "Offline partitions";
    UnderMinIsr: Problem, "Partitions below min.insync.replicas";
    OutOfSpace: Problem, "Partitions that refuse writes for lack of disk space";
    UnderReplicated: Problem, "Under-replicated partitions";
    WouldLoseQuorum: Problem, "The quorum would lose its majority";
    WouldBeOffline: Problem, "Partitions that would be offline";
    WouldBeUnderMinIsr: Problem, "Partitions that would be below min.insync.replicas";
    NoResponse: Unknown, "The cluster cannot be checked";
    NotAuthorized: Unknown, "The check is incomplete";
    Disagreement: Unknown, "Brokers whose metadata differs from the cluster's",
        "Check their connection to the controller or to ZooKeeper";
    CutOff: Unknown, "Brokers that cannot reach a part of the cluster", "Check the network, the advertised listeners, and the certificates and ACLs of the brokers";
    UnknownNode: Unknown, "Nodes that are not part of the cluster";
    NotSupported: Warning, "Not checked, because this cluster does not report them";
    ExpiringCertificate: Warning, "Certificates that are due for renewal";
    SmallQuorum: Warning, "Metadata cannot change while any controller is down, because there are fewer than three";
    NoSpareReplica: Warning, "Topics that are offline or reject writes during any restart, because they have no spare replica";
    NoInternalTopic: Warning, "Internal topics that cannot be created",
        "If you need them, start more brokers, or lower these properties on all brokers and restart them";
    WouldLackBrokers: Warning, "Internal topics that could not be created until the nodes are back";
    LowDisk: Warning, "Log directories that are nearly full, and get no more replicas from `balance` or `drain`";
    StrayData: Warning, "Records that belong to no replica", "Remove these folders if you do not need them";
    SingleReplica: Warning, "Internal topics with one replica. Add more with `cluster balance --topic NAME --replicas 3`";
    SharedRack: Warning, "Topics whose replicas needlessly share a rack. `cluster balance` spreads them";
    LeftoverThrottle: Warning, "Throttles without a reassignment. `cluster balance --execute` removes them";
    Cordoned: Warning, "Cordoned brokers, which get no new replicas until `cluster balance --uncordon`";
}

impl Kind {
    /// The word before each subject, if the subjects start with a node's id. A bare id reads like a count.
    fn noun(self) -> &'static str {
        match self {
            Self::AbsentBroker
            | Self::RetiredBroker
            | Self::UnreachableBroker
            | Self::WrongAdvertisedAddress
            | Self::Disagreement
            | Self::CutOff
            | Self::Cordoned => "broker ",
            Self::AbsentVoter | Self::UnknownNode => "node ",
            _ => "",
        }
    }
}

/// All findings of one kind.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Finding {
    /// What has been found.
    pub kind: Kind,
    /// How it affects the verdict.
    pub severity: Severity,
    /// A sentence with the first few subjects.
    pub message: String,
    /// All the brokers, topics or partitions concerned.
    pub subjects: Vec<String>,
}

impl Finding {
    /// A finding with the usual severity of its kind.
    pub fn new(kind: Kind, subjects: Vec<String>) -> Self {
        let (severity, title, remedy) = kind.describe();
        let named = list(subjects.iter().map(|subject| format!("{}{subject}", kind.noun())));
        Self { kind, severity, message: format!("{title}: {named}{remedy}"), subjects }
    }
}

#[derive(Default)]
struct Subjects(BTreeMap<Kind, Vec<String>>);

impl Subjects {
    fn add(&mut self, kind: Kind, subject: impl ToString) {
        self.0.entry(kind).or_default().push(subject.to_string());
    }

    fn into_findings(self) -> impl Iterator<Item = Finding> {
        self.0.into_iter().map(|(kind, mut subjects)| {
            subjects.dedup();
            Finding::new(kind, subjects)
        })
    }
}

/// The findings, with the most serious first. If `without` names nodes, the question is whether they can be stopped.
pub fn check(snapshot: &Snapshot, without: &BTreeSet<i32>) -> Vec<Finding> {
    let mut present = Subjects::default();
    check_nodes(snapshot, &mut present);
    check_agreement(snapshot, without, &mut present);
    check_certificates(snapshot, &mut present);
    check_disks(snapshot, &mut present);
    check_internal_topics(snapshot, &mut present);
    check_partitions(snapshot, &mut present);
    check_throttles(snapshot, &mut present);
    let mut findings: Vec<Finding> = present.into_findings().collect();

    if !without.is_empty() {
        // Only what the stop would make worse counts, or a broken node could never be restarted. But a stop
        // needs a controller that moves the leaders.
        let has_unasked = |is_state: fn(&BrokerState) -> bool| {
            snapshot.brokers.iter().any(|(id, broker)| !without.contains(id) && is_state(&broker.state))
        };
        for finding in findings.iter_mut().filter(|finding| finding.severity == Severity::Problem) {
            finding.severity = match finding.kind {
                Kind::NoController => Severity::Problem,
                // The brokers that stay must take over, so nothing is safe while one of them is out of reach.
                Kind::UnreachableBroker
                    if has_unasked(|state| matches!(state, BrokerState::Unreachable(_))) =>
                {
                    Severity::Unknown
                }
                Kind::WrongAdvertisedAddress
                    if has_unasked(|state| matches!(state, BrokerState::Misadvertised(_))) =>
                {
                    Severity::Unknown
                }
                _ => Severity::Warning,
            };
        }
        findings.extend(check_stop(snapshot, without).into_findings());
    }

    // What could not be checked may be the reason not to stop. And only these two requests reach the controller.
    let has_no_probe = [Unsupported::Quorum, Unsupported::Reassignments]
        .iter()
        .all(|one| snapshot.unsupported.contains(one));
    if has_no_probe || !without.is_empty() {
        let unchecked = findings.iter_mut().filter(|finding| finding.kind == Kind::NotSupported);
        unchecked.for_each(|finding| finding.severity = Severity::Unknown);
    }

    findings.sort_by_key(|finding| std::cmp::Reverse(finding.severity));
    findings
}

/// Yes, no, or `None` if it is unknown.
pub fn overall_health(findings: &[Finding]) -> Option<bool> {
    match findings.iter().map(|finding| finding.severity).max() {
        None | Some(Severity::Warning) => Some(true),
        Some(Severity::Unknown) => None,
        Some(Severity::Problem) => Some(false),
    }
}

fn check_nodes(snapshot: &Snapshot, found: &mut Subjects) {
    snapshot.gaps.iter().for_each(|gap| found.add(Kind::NotAuthorized, gap));
    snapshot.unsupported.iter().for_each(|what| found.add(Kind::NotSupported, what));
    snapshot.controller_error.iter().for_each(|error| found.add(Kind::NoController, error));
    if let Some(quorum) = &snapshot.quorum {
        let behind = quorum.voters.iter().filter(|id| !quorum.caught_up.contains(id));
        behind.for_each(|id| found.add(Kind::AbsentVoter, id));
    }

    for (id, broker) in &snapshot.brokers {
        match &broker.state {
            BrokerState::Live if broker.is_cordoned => found.add(Kind::Cordoned, id),
            BrokerState::Live => {}
            BrokerState::Unreachable(error) => found.add(Kind::UnreachableBroker, format!("{id} ({error})")),
            BrokerState::Misadvertised(how) => {
                found.add(Kind::WrongAdvertisedAddress, format!("{id} ({how})"))
            }
            BrokerState::Absent if snapshot.has_replicas(*id) => found.add(Kind::AbsentBroker, id),
            BrokerState::Absent => found.add(Kind::RetiredBroker, id),
        }
        broker
            .failed_dirs
            .iter()
            .for_each(|path| found.add(Kind::FailedLogDir, format!("{path} on broker {id}")));
    }
}

/// The findings that put the snapshot itself in doubt. They leave out the `ignored` brokers.
pub(crate) fn doubts(snapshot: &Snapshot, ignored: &BTreeSet<i32>) -> impl Iterator<Item = Finding> + use<> {
    let mut found = Subjects::default();
    check_agreement(snapshot, ignored, &mut found);
    found.into_findings()
}

fn check_agreement(snapshot: &Snapshot, ignored: &BTreeSet<i32>, found: &mut Subjects) {
    for (id, broker) in snapshot.brokers.iter().filter(|(id, _)| !ignored.contains(id)) {
        let mut disagreements =
            broker.mismatches.iter().filter(|mismatch| mismatch.is_disagreement()).peekable();
        if disagreements.peek().is_some() {
            found.add(Kind::Disagreement, format!("{id} (about {})", list(disagreements)));
        }

        // A peer that is down is reported by itself.
        let peers = broker.unreachable_peers.iter().filter_map(|peer| match peer {
            Peer::ZooKeeper => Some("ZooKeeper".to_owned()),
            Peer::Broker(id) => {
                (snapshot.is_running(*id) && !ignored.contains(id)).then(|| format!("broker {id}"))
            }
        });
        let lost: Vec<String> = broker
            .has_lost_controller
            .then(|| "the controller".to_owned())
            .into_iter()
            .chain(peers)
            .collect();
        if !lost.is_empty() {
            found.add(Kind::CutOff, format!("{id} (cannot reach {})", list(lost)));
        }
    }
}

fn check_certificates(snapshot: &Snapshot, found: &mut Subjects) {
    for (id, broker) in &snapshot.brokers {
        for notice in &broker.certificates.invalid {
            found.add(Kind::InvalidCertificate, format!("broker {id} ({notice})"));
        }
        for notice in &broker.certificates.expiring {
            found.add(Kind::ExpiringCertificate, format!("broker {id} ({notice})"));
        }
    }
}

fn check_disks(snapshot: &Snapshot, found: &mut Subjects) {
    for (id, broker) in &snapshot.brokers {
        for dir in &broker.log_dirs {
            if let Some(space) = dir.space.filter(|space| space.room() == 0 || space.is_full()) {
                let reserved = if space.reserved > 0 {
                    format!(", {} reserved", size(space.reserved))
                } else {
                    String::new()
                };
                let kind = if space.is_full() { Kind::FullDisk } else { Kind::LowDisk };
                found.add(
                    kind,
                    format!("{} on broker {id} ({} free{reserved})", dir.path, size(space.usable)),
                );
            }
            dir.damaged
                .iter()
                .for_each(|place| found.add(Kind::DamagedRecords, format!("{place} on broker {id}")));
            dir.strays.iter().for_each(|name| found.add(Kind::StrayData, format!("{name} on broker {id}")));
        }

        // The logs of a broker that has dropped out follow its own outdated metadata.
        for mismatch in broker.mismatches.iter().filter(|_| snapshot.is_running(*id)) {
            match mismatch {
                Mismatch::UnknownLog(name) => found.add(Kind::UnknownData, format!("{name} on broker {id}")),
                Mismatch::UnassignedLog(name) => found.add(Kind::StrayData, format!("{name} on broker {id}")),
                _ => {}
            }
        }
    }
}

fn check_internal_topics(snapshot: &Snapshot, found: &mut Subjects) {
    // A KRaft controller also assigns replicas to fenced brokers.
    let may_get_replicas = |state: &BrokerState| snapshot.quorum.is_some() || *state != BrokerState::Absent;
    let brokers = snapshot.brokers.values().filter(|broker| may_get_replicas(&broker.state)).count();

    for (topic, key, users) in INTERNAL_TOPICS {
        if let Some(factor) = factor_to_create(snapshot, topic).filter(|factor| *factor > brokers) {
            let kind = if topic == OFFSETS_TOPIC { Kind::NoOffsetsTopic } else { Kind::NoInternalTopic };
            let brokers = count(brokers, "broker");
            found.add(kind, format!("{topic} ({key}={factor} with {brokers}, so {users} cannot work)"));
        }
    }
}

/// The highest replication factor with which a broker would create this internal topic. `None` if the topic exists, or
/// may be hidden.
fn factor_to_create(snapshot: &Snapshot, topic: &str) -> Option<usize> {
    let factors = snapshot.brokers.values().filter_map(|broker| broker.internal_factors.get(topic));
    factors.copied().max().filter(|_| !snapshot.topics.contains_key(topic) && snapshot.gaps.is_empty())
}

/// The replicas of a partition that matter for its availability.
struct Replicas {
    /// Without those that a reassignment is still adding.
    assigned: Vec<i32>,
    /// Without the brokers that are still in the ISR, but have died or lost their log.
    in_sync: Vec<i32>,
    /// Also without those on a full disk, which leave the ISR at the next write.
    writable: Vec<i32>,
    /// A leader never requires more in-sync replicas than the partition has.
    min_isr: usize,
}

impl Replicas {
    fn of(snapshot: &Snapshot, name: &TopicPartition, topic: &Topic, partition: &Partition) -> Self {
        let is_added = |id: &i32| snapshot.moving.get(name).is_some_and(|moving| moving.adding.contains(id));
        let assigned: Vec<i32> = partition.replicas.iter().copied().filter(|id| !is_added(id)).collect();
        let missing = Mismatch::MissingLog(name.clone());
        let serves =
            |id: &i32| snapshot.is_running(*id) && !snapshot.brokers[id].mismatches.contains(&missing);
        let in_sync: Vec<i32> = partition.isr.iter().copied().filter(serves).collect();

        // Internal topics may use the reserve.
        let is_full = |space: Space| {
            Space { reserved: if topic.is_internal { 0 } else { space.reserved }, ..space }.is_full()
        };
        let space = |id: &i32| snapshot.brokers[id].dir_of(name)?.space;
        let writable = in_sync.iter().copied().filter(|id| !space(id).is_some_and(is_full)).collect();
        Self { min_isr: topic.min_isr.min(partition.replicas.len()), assigned, in_sync, writable }
    }
}

fn check_partitions(snapshot: &Snapshot, found: &mut Subjects) {
    let usable: Vec<i32> =
        snapshot.live_brokers().filter(|(_, broker)| !broker.is_cordoned).map(|(id, _)| id).collect();
    let racks = snapshot.rack_count(&usable);

    for (name, topic, partition) in snapshot.partitions() {
        let Replicas { assigned, in_sync, writable, min_isr } =
            Replicas::of(snapshot, &name, topic, partition);
        // Without a controller, no other replica takes over from a leader that is gone.
        let is_served = |leader: i32| snapshot.is_running(leader) || snapshot.controller_error.is_none();
        if !partition.leader.is_some_and(is_served) || in_sync.is_empty() {
            found.add(Kind::Offline, &name);
        } else if in_sync.len() < min_isr {
            found.add(Kind::UnderMinIsr, &name);
        } else if writable.len() < min_isr {
            found.add(Kind::OutOfSpace, &name);
        } else if assigned.iter().any(|id| !in_sync.contains(id)) {
            found.add(Kind::UnderReplicated, &name);
        } else if snapshot.rack_count(&assigned) < racks.min(assigned.len()) {
            found.add(Kind::SharedRack, &name.topic);
        }

        if topic.is_internal && assigned.len() == 1 && snapshot.brokers.len() > 1 {
            found.add(Kind::SingleReplica, &name.topic);
        }
    }
}

fn check_throttles(snapshot: &Snapshot, found: &mut Subjects) {
    if snapshot.reassignment_count() != Some(0) {
        return;
    }

    for (id, _) in snapshot.brokers.iter().filter(|(_, broker)| broker.has_temporary_throttle()) {
        found.add(Kind::LeftoverThrottle, format!("broker {id}"));
    }
    for (name, _) in snapshot.topics.iter().filter(|(_, topic)| topic.throttle_lists().next().is_some()) {
        found.add(Kind::LeftoverThrottle, format!("topic {name}"));
    }
}
