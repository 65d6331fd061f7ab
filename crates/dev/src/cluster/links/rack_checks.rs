//! Checks the conditions `readsOwnRack` and `survivesRackLoss`.

use std::collections::{BTreeMap, BTreeSet};

use broker::reads::{GROUPS_TOPIC, SeenGroup, partition_of_id};
use broker::selector::NamePattern;
use metadata::image::TopicImage;
use net::dev::links::Racks;

use super::racks::names_of;
use super::reads::{PartitionRead, RackConsumer};
use crate::cluster::Cluster;
use crate::cluster::groups::Reading;
use crate::cluster::topics::asking::{check_partition, topic_in};
use crate::problem::Problem;

/// The result of a check. An unknown result satisfies neither `true` nor `false`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(in crate::cluster) enum Verdict {
    Yes,
    No(String),
    Unknown(String),
}

impl Verdict {
    pub(in crate::cluster) fn value(&self) -> Option<bool> {
        match self {
            Self::Yes => Some(true),
            Self::No(_) => Some(false),
            Self::Unknown(_) => None,
        }
    }

    pub(in crate::cluster) fn reason(&self) -> Option<&str> {
        match self {
            Self::Yes => None,
            Self::No(why) | Self::Unknown(why) => Some(why),
        }
    }
}

/// The partitions that a condition is about.
#[derive(Clone, Copy)]
pub(in crate::cluster) struct Selection<'a> {
    pub(in crate::cluster) topic: Option<&'a str>,
    pub(in crate::cluster) partition: Option<i32>,
}

impl Selection<'_> {
    fn has_topic(&self, topic: &str) -> bool {
        self.topic.is_none_or(|one| one == topic)
    }

    fn has_partition(&self, index: i32) -> bool {
        self.partition.is_none_or(|one| one == index)
    }
}

/// A partition that must be read, and the client ids that count as its readers.
struct ExpectedRead<'a> {
    topic: &'a str,
    index: i32,
    client: NamePattern,
}

/// The racks, and the nodes that are neither down nor cut off.
struct Layout<'a> {
    racks: &'a Racks,
    available: &'a BTreeSet<i32>,
}

impl Cluster {
    /// Checks that the members of a group read their assigned partitions from their own racks.
    pub(in crate::cluster) async fn group_reads_own_rack(
        &self,
        id: &str,
        selection: Selection<'_>,
    ) -> Result<Verdict, Problem> {
        // Until each member has fetched, another consumer with the same client id could pass for it.
        match self.reading(id, selection.topic, selection.partition).await? {
            Reading::Yes => {}
            Reading::NoTopics => {
                return Ok(Verdict::Unknown("the group subscribes to no existing topic".to_owned()));
            }
            Reading::No(why) | Reading::Assigning(why) | Reading::Unknown(why) => {
                return Ok(Verdict::Unknown(why));
            }
        }
        let (_, group) = self.seen_group(id).await?;
        if group.kind == "share" {
            return Ok(Verdict::No("a share group always reads from the leaders".to_owned()));
        }

        let mut expected = Vec::new();
        for member in &group.members {
            for (topic, indexes) in member.assignment.iter().filter(|(topic, _)| selection.has_topic(topic)) {
                let indexes = indexes.iter().filter(|index| selection.has_partition(**index));
                let client = || NamePattern(member.client.clone());
                expected.extend(indexes.map(|&index| ExpectedRead { topic, index, client: client() }));
            }
        }
        Ok(self.read_from_own_racks(&expected, Some(group.assigned_at)))
    }

    /// Checks that the clients that match a pattern read the partitions of a topic from their own racks.
    pub(in crate::cluster) fn client_reads_own_rack(
        &self,
        pattern: &str,
        selection: Selection<'_>,
    ) -> Result<Verdict, Problem> {
        let topic = topic_in(&*self.newest_metadata()?, selection.topic.unwrap_or_default())?;
        selection.partition.map_or(Ok(()), |partition| check_partition(&topic, partition))?;

        let indexes = topic.partitions.keys().filter(|index| selection.has_partition(**index));
        let read =
            |&index| ExpectedRead { topic: &topic.name, index, client: NamePattern(pattern.to_owned()) };
        Ok(self.read_from_own_racks(&Vec::from_iter(indexes.map(read)), None))
    }

    fn read_from_own_racks(&self, expected: &[ExpectedRead<'_>], assigned_at: Option<u64>) -> Verdict {
        let racks = self.links.network.racks();
        let (consumers, is_truncated) = self.links.reads.consumers(&racks, &self.available_nodes(), None);
        let available = self.available_nodes();
        match judge_reads(&Layout { racks: &racks, available: &available }, &consumers, expected, assigned_at)
        {
            Verdict::Yes | Verdict::Unknown(_) if is_truncated => {
                Verdict::Unknown("there are too many consumers and partitions to keep track of".to_owned())
            }
            verdict => verdict,
        }
    }

    /// Checks that a group can go on reading and committing, whichever rack is lost.
    pub(in crate::cluster) async fn group_survives_rack_loss(
        &self,
        id: &str,
        selection: Selection<'_>,
    ) -> Result<Verdict, Problem> {
        let (_, group) = self.seen_group(id).await?;
        let image = self.newest_metadata()?;
        let names = topics_of(&group).into_iter().filter(|name| selection.has_topic(name));
        let topics = Vec::from_iter(names.filter_map(|name| image.topics.by_name(name)));
        if topics.is_empty() {
            let topic = selection.topic.unwrap_or("any existing topic");
            return Ok(Verdict::Unknown(format!("the group does not read {topic}")));
        }

        for topic in topics {
            match self.topic_survives_rack_loss(topic, selection.partition)? {
                Verdict::Yes => {}
                verdict => return Ok(verdict),
            }
        }
        let offsets = topic_in(&image, GROUPS_TOPIC)?;
        self.topic_survives_rack_loss(&offsets, Some(partition_of_id(id, offsets.partitions.len())))
    }

    /// Checks that a topic, or one of its partitions, accepts writes with `acks=all` whichever rack is lost.
    pub(in crate::cluster) fn topic_survives_rack_loss(
        &self,
        topic: &TopicImage,
        partition: Option<i32>,
    ) -> Result<Verdict, Problem> {
        partition.map_or(Ok(()), |partition| check_partition(topic, partition))?;
        let configs = self.newest_broker()?.topic_configs(&topic.name);
        let min_isr = configs.iter().find(|config| &*config.name == "min.insync.replicas");
        let min_isr = min_isr.and_then(|config| config.value.as_ref()?.parse().ok()).unwrap_or(1);

        let (racks, available) = (self.links.network.racks(), self.available_nodes());
        let layout = Layout { racks: &racks, available: &available };
        let selected =
            topic.partitions.iter().filter(|(index, _)| partition.is_none_or(|one| one == **index));
        for (index, state) in selected {
            if let Some(why) = fatal_rack_loss(&layout, &state.isr, min_isr) {
                return Ok(Verdict::No(format!("{}-{index} {why}", topic.name)));
            }
        }

        let lost_quorum = names_of(&racks).into_iter().find_map(|rack| self.lost_quorum(&racks, rack));
        Ok(lost_quorum.map_or(Verdict::Yes, Verdict::No))
    }
}

/// Returns the topics that a group subscribes to, is assigned, or has committed offsets for.
fn topics_of(group: &SeenGroup) -> BTreeSet<&str> {
    let assigned = group.members.iter().flat_map(|member| &member.assignment).map(|(topic, _)| topic);
    let committed = group.committed.keys().map(|(topic, _)| topic);
    group.subscribed.iter().chain(assigned).chain(committed).map(String::as_str).collect()
}

/// Explains the loss of which rack would leave a partition with too few in-sync replicas, if any.
fn fatal_rack_loss(Layout { racks, available }: &Layout<'_>, isr: &[i32], min_isr: usize) -> Option<String> {
    // Without a controller, the ISR still lists the nodes that have failed.
    let in_sync = isr.iter().filter(|id| available.contains(id));
    names_of(racks).into_iter().find_map(|lost| {
        let left = in_sync.clone().filter(|id| racks.nodes.get(id).is_none_or(|rack| rack != lost)).count();
        (left < min_isr.max(1)).then(|| {
            format!("has {left} in-sync replicas outside rack {lost}, and min.insync.replicas is {min_isr}")
        })
    })
}

/// Decides whether each expected partition is being read, and only from the racks of its readers. For a
/// group, only the fetches since `assigned_at` count, because a partition may have had another owner before.
fn judge_reads(
    layout: &Layout<'_>,
    consumers: &[RackConsumer],
    expected: &[ExpectedRead<'_>],
    assigned_at: Option<u64>,
) -> Verdict {
    let is_current =
        |read: &&PartitionRead| read.is_connected && assigned_at.is_none_or(|at| read.arrival > at);
    let mut by_partition = BTreeMap::<_, Vec<_>>::new();
    for consumer in consumers {
        for read in consumer.partitions.iter().filter(is_current) {
            by_partition.entry((read.topic.as_str(), read.partition)).or_default().push((consumer, read));
        }
    }

    let mut unknown = expected.is_empty().then(|| "no partition is assigned".to_owned());
    for ExpectedRead { topic, index, client: pattern } in expected {
        let (all, client) = (by_partition.get(&(*topic, *index)).into_iter().flatten(), &pattern.0);
        let reads = all.filter(|(consumer, _)| pattern.matches(&consumer.client));
        let faults = Vec::from_iter(reads.map(|(consumer, read)| why_not_local(layout, consumer, read)));

        match faults.iter().flatten().next() {
            None if faults.is_empty() => {
                unknown.get_or_insert_with(|| {
                    format!("no replica has served {topic}-{index} to client {client}")
                });
            }
            None => {}
            // Only one of these consumers is the member.
            Some(_) if assigned_at.is_some() && faults.contains(&None) => {
                unknown = Some(format!(
                    "several consumers read {topic}-{index} as client {client}, and only some from their own rack. \
                     Give each application its own client.id"
                ));
            }
            Some(why) => return Verdict::No(why.clone()),
        }
    }
    unknown.map_or(Verdict::Yes, Verdict::Unknown)
}

fn why_not_local(layout: &Layout<'_>, consumer: &RackConsumer, read: &PartitionRead) -> Option<String> {
    let RackConsumer { client, rack, client_rack, .. } = consumer;
    let PartitionRead { topic, partition, node, .. } = read;

    // A consumer without the right `client.rack` is near only as long as the leader happens to be.
    let (Some(rack), Some(client_rack)) = (rack, client_rack) else {
        return Some(format!(
            "client {client} does not set client.rack, so it reads {topic}-{partition} from the leader"
        ));
    };
    if rack != client_rack {
        return Some(format!("client {client} is in rack {rack}, but sets client.rack to {client_rack}"));
    }

    if !layout.racks.nodes.values().any(|known| known == rack) {
        let known = Vec::from_iter(names_of(layout.racks)).join(", ");
        return Some(format!(
            "client {client} sets client.rack to {rack}, but the racks of the brokers are {known}"
        ));
    }

    if !layout.available.contains(node) {
        return Some(format!(
            "client {client} waits for {topic}-{partition} at node {node}, which is down or cut off"
        ));
    }
    let source = layout.racks.nodes.get(node).filter(|source| *source != rack)?;
    Some(format!(
        "client {client} in rack {rack} reads {topic}-{partition} from node {node} in rack {source}"
    ))
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    fn racks() -> Racks {
        let nodes =
            [(1, "a"), (2, "b"), (3, "c"), (4, "a"), (5, "a")].map(|(id, rack)| (id, rack.to_owned()));
        Racks::new(nodes.into(), Duration::ZERO)
    }

    /// A consumer in rack a that has fetched partitions 0, 1, … from `nodes`, as request number 10.
    fn consumer(client_rack: Option<&str>, nodes: &[i32]) -> RackConsumer {
        let read = |(partition, &node)| PartitionRead {
            topic: "orders".to_owned(),
            partition,
            node,
            leader: 1,
            bytes: 0,
            state: crate::cluster::ReadState::Reading,
            is_connected: true,
            arrival: 11,
        };
        RackConsumer {
            client: "billing".to_owned(),
            rack: Some("a".to_owned()),
            client_rack: client_rack.map(str::to_owned),
            connected: true,
            partitions: (0..).zip(nodes).map(read).collect(),
        }
    }

    /// Judges the reads of two partitions, while node 5 is down.
    fn judged(consumers: &[RackConsumer], assigned_at: u64) -> Verdict {
        let expected =
            [0, 1].map(|index| ExpectedRead { topic: "orders", index, client: NamePattern("bill*".into()) });
        judge_reads(
            &Layout { racks: &racks(), available: &[1, 2, 3, 4].into() },
            consumers,
            &expected,
            Some(assigned_at),
        )
    }

    fn why_not(client_rack: Option<&str>, nodes: &[i32]) -> String {
        match judged(&[consumer(client_rack, nodes)], 10) {
            Verdict::No(why) => why,
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn consumer_reads_its_own_rack_only_if_every_partition_comes_from_a_working_node_there() {
        assert_eq!(judged(&[consumer(Some("a"), &[1, 4])], 10), Verdict::Yes);
        assert!(why_not(Some("a"), &[1, 2]).ends_with("node 2 in rack b"));
        assert!(why_not(Some("a"), &[1, 5]).ends_with("down or cut off"));
        assert_eq!(judged(&[consumer(Some("a"), &[1])], 10).value(), None);
    }

    #[test]
    fn nearby_leader_does_not_excuse_a_missing_or_wrong_client_rack() {
        assert!(why_not(None, &[1, 1]).contains("does not set client.rack"));
        assert!(why_not(Some("A"), &[1, 1]).contains("sets client.rack to A"));
    }

    #[test]
    fn fetches_from_before_the_assignment_prove_nothing() {
        for nodes in [[1, 1], [2, 2]] {
            assert_eq!(judged(&[consumer(Some("a"), &nodes)], 11).value(), None);
        }
    }

    #[test]
    fn consumers_that_share_a_client_id_and_disagree_leave_the_result_unknown() {
        let verdict = judged(&[consumer(Some("a"), &[1, 1]), consumer(None, &[1, 1])], 10);
        assert!(matches!(verdict, Verdict::Unknown(why) if why.contains("its own client.id")));
    }

    #[test]
    fn partition_survives_if_every_rack_leaves_enough_working_in_sync_replicas() {
        let layout = Layout { racks: &racks(), available: &[1, 2, 3, 4].into() };
        let survives = |isr: &[i32], min_isr| fatal_rack_loss(&layout, isr, min_isr).is_none();
        assert!(survives(&[1, 2], 1) && survives(&[1, 2, 3], 2));
        assert!(
            !survives(&[1, 4], 1)
                && !survives(&[1, 2], 2)
                && !survives(&[1, 4, 2], 2)
                && !survives(&[5, 2], 1)
        );
    }
}
