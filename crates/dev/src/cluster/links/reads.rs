//! Records which replica each consumer reads from, and how many bytes the brokers send to each rack. Only a
//! cluster with racks does that.
//!
//! Invariant: clients choose their ids and racks, so everything here is bounded.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, OnceLock, Weak};
use std::time::{Duration, Instant};

use broker::request_log::RequestLog;
use broker::{FetchObserver, ServedFetch, ServedPartition};
use metadata::MetadataImage;
use net::dev::links::{Network, Peer, Racks};
use parking_lot::Mutex;
use serde::Serialize;
use utoipa::ToSchema;

use crate::cluster::Cluster;

/// The maximum number of partitions that are kept, for all consumers together.
const PARTITIONS_MAX: usize = 10_000;
/// A client id or a rack is cut off after this many bytes, which is longer than any pattern.
const NAME_BYTES_MAX: usize = 256;
/// The maximum number of racks without brokers whose traffic is listed by name.
const CLIENT_RACKS_MAX: usize = 64;
/// The name under which the traffic to any further rack is listed.
const OTHER_RACKS: &str = "(other)";
/// How often a full table is searched for consumers that have disconnected.
const EVICTION_INTERVAL: Duration = Duration::from_secs(1);
/// A read has ended if its connection has fetched without the partition for this long. Consumers briefly leave
/// out a partition of which they still have records in their buffer.
const OMISSION_TIMEOUT: Duration = Duration::from_secs(2);
/// A read has also ended if its connection has sent no fetch for this long.
const IDLE_TIMEOUT: Duration = Duration::from_secs(10);

/// The bytes that the brokers of one rack have sent to one kind of reader in a rack.
#[derive(Clone, Debug, Serialize, ToSchema)]
#[non_exhaustive]
pub struct RackTraffic {
    /// `follower` or `consumer`.
    pub reader: &'static str,
    /// The rack of the brokers.
    pub from: String,
    /// The rack of the readers, or `null` for consumers that are in no rack.
    pub to: Option<String>,
    /// The size of the record batches.
    pub bytes: u64,
}

/// The consumers that have the same `client.id` and `client.rack`.
#[derive(Clone, Debug, Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct RackConsumer {
    /// `client.id`.
    pub client: String,
    /// The rack in which the client id is placed, or else `clientRack`.
    pub rack: Option<String>,
    /// `client.rack`.
    pub client_rack: Option<String>,
    /// Whether a connection on which it has fetched is still open.
    pub connected: bool,
    /// The partitions that it has fetched.
    pub partitions: Vec<PartitionRead>,
}

/// The replica from which a consumer reads a partition.
#[derive(Clone, Debug, Serialize, ToSchema)]
#[non_exhaustive]
pub struct PartitionRead {
    /// The name of the topic.
    pub topic: String,
    /// The index of the partition.
    pub partition: i32,
    /// The node that has served the latest fetch.
    pub node: i32,
    /// The current leader, or -1 if there is none.
    pub leader: i32,
    /// The size of the record batches that the consumer has received, from all replicas.
    pub bytes: u64,
    /// Whether the consumer still fetches the partition.
    pub state: ReadState,
    /// Whether the connection to `node` is still open.
    #[serde(skip)]
    pub(super) is_connected: bool,
    /// The sequence number in the request log that followed the latest fetch.
    #[serde(skip)]
    pub(super) arrival: u64,
}

/// Whether a consumer still fetches a partition: `reading`, `ended` or `disconnected`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, ToSchema)]
#[serde(rename_all = "lowercase")]
#[non_exhaustive]
pub enum ReadState {
    /// It fetches the partition, or waits for a node that does not respond.
    Reading,
    /// It has stopped fetching the partition, or the topic is deleted.
    Ended,
    /// It fetched the partition until the connection closed.
    Disconnected,
}

/// What the brokers of a cluster have served.
#[derive(Default)]
pub(in crate::cluster) struct Reads(Mutex<Table>);

#[derive(Default)]
struct Table {
    /// The bytes to readers in each rack. The empty name stands for no rack.
    traffic: BTreeMap<String, BTreeMap<Sender, u64>>,
    consumers: BTreeMap<Peer, BTreeMap<String, BTreeMap<i32, Read>>>,
    /// The number of partitions in `consumers`.
    partitions: usize,
    is_truncated: bool,
    last_eviction: Option<Instant>,
}

/// The node that has sent bytes, and whether it has sent them to a follower.
type Sender = (i32, bool);

#[derive(Clone)]
struct Read {
    node: i32,
    arrival: u64,
    bytes: u64,
    connection: Weak<()>,
    served_at: Instant,
    activity: Arc<Mutex<Activity>>,
}

/// The latest fetches of one connection, whichever partitions they were for.
#[derive(Clone, Copy, Default)]
struct Activity {
    served_at: Option<Instant>,
    is_waiting: bool,
}

impl Read {
    fn state(&self, is_node_available: bool, now: Instant) -> ReadState {
        let Activity { served_at, is_waiting } = *self.activity.lock();
        if served_at.is_some_and(|latest| latest - self.served_at > OMISSION_TIMEOUT) {
            return ReadState::Ended;
        }
        if self.connection.strong_count() == 0 {
            return ReadState::Disconnected;
        }

        // A node that is frozen or cut off does not see the fetches that are sent to it.
        let is_idle = is_node_available && !is_waiting && now - self.served_at > IDLE_TIMEOUT;
        if is_idle { ReadState::Ended } else { ReadState::Reading }
    }
}

/// Reports the fetches of one connection.
pub(in crate::cluster) struct ConnectionReads {
    network: Arc<Network>,
    reads: Arc<Reads>,
    request_log: Arc<RequestLog>,
    node: i32,
    client: String,
    /// Set by the first fetch.
    peer: OnceLock<Peer>,
    activity: Arc<Mutex<Activity>>,
    connection: Weak<()>,
}

impl Cluster {
    /// Returns the observer for a connection of `node`, which is open as long as `connection` exists.
    pub(in crate::cluster) fn fetch_observer(
        &self,
        node: i32,
        client: &str,
        connection: &Arc<()>,
    ) -> ConnectionReads {
        ConnectionReads {
            network: self.links.network.clone(),
            reads: self.links.reads.clone(),
            request_log: self.request_log.clone(),
            node,
            client: shortened(client),
            peer: OnceLock::new(),
            activity: Arc::default(),
            connection: Arc::downgrade(connection),
        }
    }
}

fn shortened(name: &str) -> String {
    name[..name.ceil_char_boundary(NAME_BYTES_MAX)].to_owned()
}

impl FetchObserver for ConnectionReads {
    fn arrived(&self) -> u64 {
        self.activity.lock().is_waiting = true;
        self.request_log.next_seq()
    }

    fn served(&self, fetch: ServedFetch<'_>) {
        let consumer = || Peer::Client { id: self.client.clone(), rack: fetch.rack.map(shortened) };
        let peer = self.peer.get_or_init(|| fetch.follower.map_or_else(consumer, Peer::Node));
        let is_follower = matches!(peer, Peer::Node(_));
        let racks = self.network.racks();
        let read = Read {
            node: self.node,
            arrival: fetch.arrival,
            bytes: 0,
            connection: self.connection.clone(),
            served_at: Instant::now(),
            activity: self.activity.clone(),
        };

        let (mut table, mut bytes) = (self.reads.0.lock(), 0);
        for partition in fetch.partitions {
            bytes += partition.bytes as u64;
            if !is_follower {
                table.record(peer, &partition, &read);
            }
        }
        *self.activity.lock() = Activity { served_at: Some(read.served_at), is_waiting: false };
        if bytes > 0 {
            table.add_traffic(&racks, racks.of(peer).unwrap_or_default(), (self.node, is_follower), bytes);
        }
    }
}

impl Table {
    fn add_traffic(&mut self, racks: &Racks, to: &str, sender: Sender, bytes: u64) {
        if let Some(senders) = self.traffic.get_mut(to) {
            *senders.entry(sender).or_default() += bytes;
            return;
        }

        let has_room = self.traffic.len() < CLIENT_RACKS_MAX;
        let is_named = has_room || to.is_empty() || racks.nodes.values().any(|rack| rack == to);
        let senders = self.traffic.entry(if is_named { to } else { OTHER_RACKS }.to_owned()).or_default();
        *senders.entry(sender).or_default() += bytes;
    }

    fn record(&mut self, peer: &Peer, served: &ServedPartition<'_>, fetch: &Read) {
        let latest = Read { bytes: served.bytes as u64, ..fetch.clone() };
        let topic = self.consumers.get_mut(peer).and_then(|topics| topics.get_mut(served.topic));
        if let Some(read) = topic.and_then(|partitions| partitions.get_mut(&served.index)) {
            // A fetch that was parked at the former replica can end after one at the new replica.
            let bytes = read.bytes + latest.bytes;
            if latest.arrival >= read.arrival {
                *read = latest;
            }
            read.bytes = bytes;
            return;
        }

        self.make_room(Instant::now());
        if self.partitions >= PARTITIONS_MAX {
            self.is_truncated = true;
            return;
        }

        let topics = self.consumers.entry(peer.clone()).or_default();
        topics.entry(served.topic.to_owned()).or_default().insert(served.index, latest);
        self.partitions += 1;
    }

    /// If the table is full, forgets what was read on connections that are closed.
    fn make_room(&mut self, now: Instant) {
        let has_just_tried = self.last_eviction.is_some_and(|last| now - last < EVICTION_INTERVAL);
        if self.partitions < PARTITIONS_MAX || has_just_tried {
            return;
        }
        self.last_eviction = Some(now);

        self.consumers.retain(|_, topics| {
            topics.retain(|_, partitions| {
                partitions.retain(|_, read| read.connection.strong_count() > 0);
                !partitions.is_empty()
            });
            !topics.is_empty()
        });
        self.partitions = self.consumers.values().flat_map(BTreeMap::values).map(BTreeMap::len).sum();
        self.is_truncated &= self.partitions >= PARTITIONS_MAX;
    }
}

impl Reads {
    pub(super) fn clear(&self) {
        *self.0.lock() = Table::default();
    }

    pub(super) fn traffic(&self, racks: &Racks) -> Vec<RackTraffic> {
        let table = self.0.lock();
        let mut totals = BTreeMap::<_, u64>::new();
        for (to, senders) in &table.traffic {
            for (&(node, is_follower), bytes) in senders {
                *totals.entry((is_follower, racks.nodes.get(&node), to)).or_default() += bytes;
            }
        }

        let row = |((is_follower, from, to), bytes): ((bool, Option<&String>, &String), u64)| RackTraffic {
            reader: if is_follower { "follower" } else { "consumer" },
            from: from.cloned().unwrap_or_default(),
            to: Some(to.clone()).filter(|to| !to.is_empty()),
            bytes,
        };
        totals.into_iter().map(row).collect()
    }

    /// Returns the consumers, and whether any are left out.
    pub(super) fn consumers(
        &self,
        racks: &Racks,
        available: &BTreeSet<i32>,
        image: Option<&MetadataImage>,
    ) -> (Vec<RackConsumer>, bool) {
        let leader = |topic: &str, index| Some(image?.topics.by_name(topic)?.partitions.get(&index)?.leader);
        let now = Instant::now();
        let state = |topic: &str, read: &Read| match image {
            Some(image) if image.topics.by_name(topic).is_none() => ReadState::Ended,
            _ => read.state(available.contains(&read.node), now),
        };
        let view = |topic: &str, (&partition, read): (&i32, &Read)| PartitionRead {
            topic: topic.to_owned(),
            partition,
            node: read.node,
            leader: leader(topic, partition).unwrap_or(-1),
            bytes: read.bytes,
            state: state(topic, read),
            is_connected: read.connection.strong_count() > 0,
            arrival: read.arrival,
        };

        let (mut table, mut consumers) = (self.0.lock(), Vec::new());
        table.make_room(now);
        for (peer, topics) in &table.consumers {
            let Peer::Client { id, rack } = peer else { continue };
            let reads = topics.iter().flat_map(|(topic, reads)| reads.iter().map(|read| view(topic, read)));
            let partitions = Vec::from_iter(reads);
            consumers.push(RackConsumer {
                client: id.clone(),
                rack: racks.of(peer).map(str::to_owned),
                client_rack: rack.clone(),
                connected: partitions.iter().any(|read| read.is_connected),
                partitions,
            });
        }
        (consumers, table.is_truncated)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read_on(connection: Weak<()>) -> Read {
        Read {
            node: 1,
            arrival: 0,
            bytes: 0,
            connection,
            served_at: Instant::now(),
            activity: Arc::default(),
        }
    }

    #[test]
    fn silent_connection_ends_a_read_unless_its_fetch_may_be_waiting() {
        let open = Arc::new(());
        let read = read_on(Arc::downgrade(&open));
        let later = read.served_at + 2 * IDLE_TIMEOUT;
        assert_eq!(read.state(true, later), ReadState::Ended);
        assert_eq!(read.state(false, later), ReadState::Reading);

        read.activity.lock().is_waiting = true;
        assert_eq!(read.state(true, later), ReadState::Reading);
    }

    #[test]
    fn full_table_makes_room_by_forgetting_disconnected_consumers() {
        let (mut table, open) = (Table::default(), Arc::new(()));
        let mut fetch = |id: &str, index, connection: Weak<()>| {
            let peer = Peer::Client { id: id.to_owned(), rack: None };
            table.record(&peer, &ServedPartition { topic: "orders", index, bytes: 1 }, &read_on(connection));
            (table.partitions, table.is_truncated)
        };

        (0..PARTITIONS_MAX as i32).for_each(|index| _ = fetch("gone", index, Weak::new()));
        assert_eq!(fetch("running", 0, Arc::downgrade(&open)), (1, false));

        (1..PARTITIONS_MAX as i32).for_each(|index| _ = fetch("running", index, Arc::downgrade(&open)));
        assert_eq!(fetch("late", 0, Arc::downgrade(&open)), (PARTITIONS_MAX, true));
    }

    #[test]
    fn invented_racks_do_not_grow_the_traffic_list_or_displace_real_racks() {
        let (mut table, racks) = (Table::default(), Racks::new([(1, "a".to_owned())].into(), Duration::ZERO));
        (0..1000).for_each(|number| table.add_traffic(&racks, &format!("invented-{number}"), (1, false), 1));
        table.add_traffic(&racks, "a", (1, false), 7);

        assert_eq!(table.traffic.len(), CLIENT_RACKS_MAX + 2);
        assert_eq!(table.traffic["a"][&(1, false)], 7);
    }
}
