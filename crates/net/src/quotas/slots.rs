//! Shares out the connections that the file descriptors and the memory of the process allow, on all listeners.
//!
//! A connection becomes a *data connection* with its first request that produces, fetches, belongs to a group
//! member or a transaction, or comes from a node. Two rules keep a client that leaks connections from harming others:
//!
//! 1. A data connection is never closed for a newcomer. Instead, a client gets no further ones when it has
//!    its share: they are closed at their first such request, and the client tries again later. The share leaves
//!    room for other clients, and for connections of the other kind. Nodes have no limit.
//! 2. Any other connection holds no state, and its client reconnects when it needs to. If no slot is free, a new
//!    connection replaces one that is between two requests: the oldest of the client that has the most. So tools and
//!    nodes always get in.
//!
//! A client is an IP address, because one application can use any number of client ids.

use std::collections::{BTreeMap, HashMap};
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use protocol::messages::FetchRequest;
use protocol::request::HeaderView;
use protocol::versions::ApiKey;
use protocol::{guard, memory};
use tokio::time::Instant;

use super::activity::Activity;

/// The requests that make a data connection.
const DATA_APIS: [i16; 15] = [
    ApiKey::PRODUCE,
    ApiKey::FETCH,
    ApiKey::JOIN_GROUP,
    ApiKey::SYNC_GROUP,
    ApiKey::HEARTBEAT,
    ApiKey::CONSUMER_GROUP_HEARTBEAT,
    ApiKey::STREAMS_GROUP_HEARTBEAT,
    ApiKey::SHARE_GROUP_HEARTBEAT,
    ApiKey::SHARE_FETCH,
    ApiKey::SHARE_ACKNOWLEDGE,
    ApiKey::INIT_PRODUCER_ID,
    ApiKey::ADD_PARTITIONS_TO_TXN,
    ApiKey::ADD_OFFSETS_TO_TXN,
    ApiKey::TXN_OFFSET_COMMIT,
    ApiKey::END_TXN,
];
/// The requests that only nodes send.
const NODE_APIS: [i16; 8] = [
    ApiKey::BROKER_HEARTBEAT,
    ApiKey::VOTE,
    ApiKey::BEGIN_QUORUM_EPOCH,
    ApiKey::FETCH_SNAPSHOT,
    ApiKey::ENVELOPE,
    ApiKey::ALTER_PARTITION,
    ApiKey::LEADER_AND_ISR,
    ApiKey::UPDATE_METADATA,
];
/// The first version of AddPartitionsToTxn that only brokers send.
const VERIFICATION_VERSION: i16 = 4;

/// After a shorter pause, a tool is probably about to send its next request.
const MIN_IDLE: Duration = Duration::from_millis(100);
/// A client with fewer data connections than this may take half of the slots that are kept for other connections.
const FEW: usize = 4;
/// The slots that exist however little memory is free.
const FIRST_SLOTS: usize = 512;
/// Further slots are added this many at a time, while the memory for them is free.
const MORE_SLOTS: usize = 256;
/// The memory of a connection with TLS.
const SLOT_BYTES: usize = 40 << 10;
/// This part of the memory limit stays free for the requests of the connections.
const REQUEST_PART: usize = 8;
/// How many replaced connections may still have their file descriptors.
const MAX_CLOSING: usize = 16;

/// The connections of a process.
#[derive(Default)]
pub(super) struct Slots {
    /// The slots beyond [`FIRST_SLOTS`] for which memory was free.
    added: usize,
    next_id: u64,
    /// The connections that may be replaced, oldest first.
    others: BTreeMap<u64, (IpAddr, Arc<Activity>)>,
    others_by_client: Counts,
    closing: usize,
    data: usize,
    data_by_client: Counts,
}

/// The number of connections of each client that has any.
#[derive(Default)]
struct Counts(HashMap<IpAddr, usize>);

impl Counts {
    fn add(&mut self, client: IpAddr) {
        *self.0.entry(client).or_default() += 1;
    }

    fn remove(&mut self, client: IpAddr) {
        if let Some(count @ 2..) = self.0.remove(&client) {
            self.0.insert(client, count - 1);
        }
    }
}

/// Whether this request makes its connection a data connection.
pub(super) fn is_data(frame: &[u8]) -> bool {
    let key = frame.first_chunk().map(|key| i16::from_be_bytes(*key));
    key.is_some_and(|key| DATA_APIS.contains(&key) || NODE_APIS.contains(&key))
}

/// Whether a node of the cluster has sent this request.
pub(super) fn is_from_node(frame: &[u8]) -> bool {
    let Ok(header) = HeaderView::parse(frame) else { return false };
    match header.api_key {
        ApiKey::ADD_PARTITIONS_TO_TXN => header.api_version >= VERIFICATION_VERSION,
        ApiKey::FETCH => guard::decode::<FetchRequest>(header.api_version, &frame[header.body_start..])
            .is_ok_and(|fetch| fetch.replica_id.0 >= 0 || fetch.replica_state.replica_id.0 >= 0),
        key => NODE_APIS.contains(&key),
    }
}

impl Slots {
    /// Gives a new connection a slot, and returns its id. `None` if it must wait. At most `files` connections
    /// are open.
    pub(super) fn enter(
        &mut self,
        client: IpAddr,
        activity: &Arc<Activity>,
        files: usize,
        now: Instant,
    ) -> Option<u64> {
        let has_slot = self.open() < self.capacity(files) || self.grow(files) || self.close_idle(now);
        if !has_slot {
            return None;
        }

        self.next_id += 1;
        self.others.insert(self.next_id, (client, activity.clone()));
        self.others_by_client.add(client);
        Some(self.next_id)
    }

    /// Whether a client may have another data connection. Its own ones count an eighth more, so that there is
    /// always room for a client that has fewer.
    pub(super) fn has_share_left(&mut self, client: IpAddr, files: usize) -> bool {
        let own = self.data_by_client.0.get(&client).copied().unwrap_or(0);
        let kept_part = if own < FEW { 32 } else { 16 };
        while self.data + own / 8 >= self.capacity(files) - self.capacity(files) / kept_part {
            if !self.grow(files) {
                return false;
            }
        }
        true
    }

    /// Counts a connection as a data connection. Returns false if it is already being replaced.
    pub(super) fn make_data(&mut self, id: u64, client: IpAddr) -> bool {
        let is_open = self.remove_other(id).is_some();
        if is_open {
            self.data += 1;
            self.data_by_client.add(client);
        }
        is_open
    }

    /// Frees the slot of a closed connection. `client` is set for a data connection.
    pub(super) fn leave(&mut self, id: u64, client: Option<IpAddr>) {
        match client {
            Some(client) => {
                self.data -= 1;
                self.data_by_client.remove(client);
            }
            None if self.remove_other(id).is_some() => {}
            None => self.closing -= 1,
        }

        // The memory of slots that have long been unused may have gone to something else.
        self.added = self.added.min(2 * self.open());
    }

    /// What limits the slots, for a message.
    pub(super) fn remedy(&self, files: usize) -> &'static str {
        if self.capacity(files) == files {
            "the node's limit for open files"
        } else {
            "the node's memory limit"
        }
    }

    fn open(&self) -> usize {
        self.data + self.others.len()
    }

    fn capacity(&self, files: usize) -> usize {
        files.min(FIRST_SLOTS + self.added)
    }

    fn grow(&mut self, files: usize) -> bool {
        let needed_bytes = MORE_SLOTS * SLOT_BYTES + memory::limit_bytes() / REQUEST_PART;
        let can_grow = self.capacity(files) < files && memory::free_bytes() >= needed_bytes;
        self.added += if can_grow { MORE_SLOTS } else { 0 };
        can_grow
    }

    fn close_idle(&mut self, now: Instant) -> bool {
        if self.closing >= MAX_CLOSING {
            return false;
        }

        let most = self
            .others_by_client
            .0
            .iter()
            .max_by_key(|(client, count)| (**count, **client))
            .map(|(client, _)| client);
        let mut idle = self.others.iter().filter(|(_, (_, activity))| activity.is_idle_for(MIN_IDLE, now));
        let replaced = idle.clone().find(|(_, (client, _))| Some(client) == most).or_else(|| idle.next());
        let Some(activity) = replaced.map(|(id, _)| *id).and_then(|id| self.remove_other(id)) else {
            return false;
        };

        activity.close();
        self.closing += 1;
        true
    }

    fn remove_other(&mut self, id: u64) -> Option<Arc<Activity>> {
        let (client, activity) = self.others.remove(&id)?;
        self.others_by_client.remove(client);
        Some(activity)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Opens data connections until the client has its share, and returns how many.
    fn take_share(slots: &mut Slots, client: u8, files: usize) -> usize {
        let (client, now) = (IpAddr::from([10, 0, 0, client]), Instant::now());
        let mut opened = 0;
        while slots.has_share_left(client, files) {
            let id = slots.enter(client, &Arc::new(Activity::new(now)), files, now).unwrap();
            opened += usize::from(slots.make_data(id, client));
        }
        opened
    }

    #[test]
    fn client_with_the_most_connections_leaves_room_for_the_next_one_and_for_tools() {
        let mut slots = Slots::default();
        assert_eq!([1, 2, 3, 4, 5].map(|client| take_share(&mut slots, client, 768)), [640, 72, 8, 4, 4]);
        assert_eq!(768 - slots.open(), 40);
    }

    #[test]
    fn slots_grow_only_while_memory_is_free() {
        let mut slots = Slots::default();
        assert_eq!(memory::with_free_bytes(0, || take_share(&mut slots, 1, 4096)), 427);
        assert_eq!(slots.remedy(4096), "the node's memory limit");

        assert_eq!(427 + take_share(&mut slots, 1, 4096), 3414);
        assert_eq!(slots.remedy(4096), "the node's limit for open files");
    }
}
