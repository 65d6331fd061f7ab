//! Replicas without threads, sockets and files, for the simulation. They have
//! the code of the running broker, and a log that the simulation provides.
//!
//! The functions here only pass arguments on, in the same order as the request handlers, the fetchers and the applier.
//! Leadership, epochs, the high watermark, the ISR, truncation, fetch sessions and the life cycle use the code of the
//! running broker.

mod controller_requests;
mod fetch;
mod zookeeper;

use std::sync::Arc;

use metadata::config::StaticConfig;
use metadata::image::MetadataImage;
use metadata::partition::PartitionRegistration;
use net::Clock;
use net::client::ClientSecurity;
use protocol::ErrorCode;
use protocol::messages::fetch_response::{EpochEndOffset, PartitionData};
use storage::{AppendOrigin, TopicPartition};
use uuid::Uuid;

use crate::api::admin::delete_records;
use crate::api::fetch::read::FollowerId;
use crate::api::list_offsets;
use crate::config::{BrokerConfig, BrokerSettings, SettingsSource};
use crate::fetch_session::FetchSessions;
use crate::limits::connections::Capacity;
use crate::metadata_cache::MetadataCache;
use crate::replica::acks::AckPlace;
use crate::replica::leader::FollowerFetch;
pub use crate::replica::log::{Loss, ReplicaLog};
use crate::replica::manager::load;
use crate::replica::partition::{
    FoundLog, IsrProposal, NodeShared, Partition, ReadBound, Reader, RecoveryStep, Role,
};
use crate::replica::stall_detector::StallDetector;

pub use self::controller_requests::ControllerQueues;
pub use self::fetch::{FetcherAction, FetcherInput, FollowerRequest, ReplicaFetcher, Turn};
pub use self::zookeeper::{ControlResponse, Told};
pub use crate::cluster::lifecycle::rules::{BrokerState, LifecycleInput, LifecycleRequest, LifecycleRules};

/// A topic id and the index of a partition.
pub type Key = (Uuid, i32);

/// The broker epoch for a registration. This is the epoch of the
/// last stop, if that stop was clean and no records were lost since.
pub fn previous_epoch(clean: Option<i64>, has_lost: bool) -> i64 {
    load::previous_epoch(clean, has_lost)
}

/// What a new, empty log of this node lacks, and whether that must be remembered over a crash.
pub fn loss_of_new_log(state: &PartitionRegistration, node_id: i32) -> (Loss, bool) {
    load::loss_of_new_log(state, node_id)
}

/// A log whose records can be read.
pub trait ReadableLog: ReplicaLog {
    /// Whole batches from `offset` on, all below `bound`. `None` if the log does not have the offset.
    fn read(&self, offset: i64, bound: i64) -> Option<Vec<u8>>;
    /// The records that the log may have lost while no process used it.
    fn loss(&self) -> Loss;
}

/// The clocks of a broker.
#[derive(Clone)]
pub struct Clocks {
    /// It never jumps. Everything that waits uses it.
    pub steady: Clock,
    /// Records carry its time.
    pub wall: Clock,
}

/// The shared state of a broker's replicas: its view of the cluster, and its settings.
pub struct Broker {
    config: BrokerConfig,
    metadata: Arc<MetadataCache>,
    settings_source: SettingsSource,
    settings: BrokerSettings,
    sessions: FetchSessions,
    clocks: Clocks,
}

impl Broker {
    /// Creates a broker that has no metadata yet.
    pub fn new(
        node_id: i32,
        incarnation_id: Uuid,
        cluster_id: &str,
        properties: Arc<StaticConfig>,
        clocks: Clocks,
    ) -> Self {
        let config = BrokerConfig {
            capacity: Capacity::default(),
            memory: net::MemoryBudget::new(1 << 20),
            node_id,
            cluster_id: cluster_id.to_owned(),
            incarnation_id,
            rack: None,
            listeners: Vec::new(),
            inter_broker_listener: String::new(),
            authorizer: None,
            to_brokers: ClientSecurity::default(),
            stores: Vec::new(),
            log_dirs: Default::default(),
            properties,
        };
        let settings_source = SettingsSource::new(&config);
        Self {
            config,
            metadata: Arc::new(MetadataCache::new(node_id, "", "")),
            settings: settings_source.broker(&MetadataImage::empty()),
            settings_source,
            // Session ids are random, and an eviction would depend on them.
            sessions: FetchSessions::new(usize::MAX, usize::MAX),
            clocks,
        }
    }

    /// Publishes an image. The replicas must already follow it.
    pub fn publish(&self, image: Arc<MetadataImage>) {
        self.metadata.publish(image);
    }

    /// The last published image.
    pub fn image(&self) -> Arc<MetadataImage> {
        self.metadata.image()
    }

    /// Creates a replica whose log was found or created. `high_watermark` is from the checkpoint.
    pub fn open<L: ReadableLog>(
        &self,
        topic: &str,
        topic_id: Uuid,
        index: i32,
        log: L,
        high_watermark: i64,
        image: &MetadataImage,
    ) -> Replica<L> {
        let name = TopicPartition::new(topic, index);
        let loss = log.loss();
        let found = FoundLog { topic_id: Some(topic_id), log_dir: 0, log, high_watermark, loss };
        let settings = self.settings_source.topic(image, topic);
        let (metadata, stall_detector) = (self.metadata.clone(), Arc::new(StallDetector::new(1)));
        let home = NodeShared {
            node_id: self.config.node_id,
            metadata,
            stall_detector,
            clock: self.clocks.steady.clone(),
            quarantined_bytes: Arc::default(),
        };
        let partition = Partition::new(name, topic_id, found, home, settings);
        Replica(Arc::new(partition), self.clocks.wall.clone())
    }
}

/// A replica of one partition, and the clock for its records.
pub struct Replica<L>(Arc<Partition<L>>, Clock);

/// The result of a client's batch.
#[derive(Debug)]
pub struct Produced {
    /// The offset of the first record.
    pub first_offset: i64,
    ack: Option<AckPlace>,
}

impl Produced {
    /// The result for the producer. `None` while it is unknown. It never changes after that.
    pub fn verdict(&self) -> Option<Result<(), ErrorCode>> {
        let code = self.ack.as_ref().map_or(Some(ErrorCode::NONE), AckPlace::verdict)?;
        Some(if code == ErrorCode::NONE { Ok(()) } else { Err(code) })
    }
}

/// A new ISR for the controller.
pub struct Proposal<L>(IsrProposal<L>);

/// The next step of a leader in recovery.
pub enum Recovering<L> {
    /// It waits for its followers.
    Wait,
    /// It sends this proposal to the controller.
    Propose(Proposal<L>),
    /// It reports its replica as lost. See [`ControllerQueues::assign`].
    Leave,
}

/// The state of a replica for an observer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReplicaState {
    /// Whether the replica leads.
    pub leads: bool,
    /// Whether the replica was elected and must first learn the
    /// log ends of its followers, or knows that it lacks records.
    pub gives_way: bool,
    /// Whether the replica follows a leader.
    pub follows: bool,
    /// The leader epoch.
    pub leader_epoch: i32,
    /// The partition epoch.
    pub partition_epoch: i32,
    /// The committed ISR that the replica knows.
    pub isr: Vec<i32>,
    /// For a leader, the ISR with the proposed members. It counts for the high watermark.
    pub maximal_isr: Vec<i32>,
    /// The records below this offset are committed, as far as the replica knows.
    pub high_watermark: i64,
    /// The first offset of the log.
    pub log_start: i64,
    /// The offset of the next record.
    pub log_end: i64,
    /// Everything below this offset is on the disk.
    pub recovery_point: i64,
}

impl<L: ReadableLog> Replica<L> {
    /// Updates the replica to match the registration. Returns `Some`
    /// if the replica follows another leader from now on, or none.
    ///
    /// # Errors
    /// The disk failed.
    pub fn apply(&self, registration: &PartitionRegistration) -> Result<Option<Option<(i32, i32)>>, String> {
        let applied = self.0.apply(registration).map_err(|error| error.to_string())?;
        Ok(applied.leader_to_follow(registration))
    }

    /// Whether the replica must be reported as lost, because the controller may elect it although it lacks records.
    pub fn is_trusted_too_much(&self, registration: &PartitionRegistration) -> bool {
        self.0.is_electable_despite_loss(registration)
    }

    /// Appends a batch of a client.
    ///
    /// # Errors
    /// Kafka's error code.
    pub fn produce(&self, records: &mut [u8], acks: i16) -> Result<Produced, ErrorCode> {
        let mut state = self.0.lock();
        crate::replica::own_append::writable(&self.0, &state, acks)?;
        let appended = self.0.append_as_leader(&mut state, records, AppendOrigin::Client, self.1.now_ms());
        let info = appended.map_err(|error| error.code())?;
        let ack = match acks {
            -1 => self.0.await_commit(&state, info.last_offset + 1, &mut None),
            _ => None,
        };
        Ok(Produced { first_offset: info.first_offset, ack })
    }

    /// Removes the records below `offset` from the log of a leader. -1 means the high watermark.
    ///
    /// # Errors
    /// Kafka's error code.
    pub fn delete_records(&self, offset: i64) -> Result<i64, ErrorCode> {
        let mut state = self.0.lock();
        let target = delete_records::target(&state, offset, self.0.high_watermark())?;
        state.log.advance_log_start(target);
        drop(state);
        self.0.waiters.complete_follower_fetches();
        Ok(target)
    }

    /// The checkpoints have the log start and the recovery point of the replica as they are now.
    pub fn checkpointed(&self) {
        self.0.log_start_written(Some(self.0.lock().log.log_start_offset()));
        self.0.truncations_written(self.0.unwritten_truncations());
    }

    /// Takes the replica out of service for good.
    pub fn delete(&self) {
        self.0.mark_deleted();
        self.0.complete_delayed_requests();
    }

    /// Responds to a consumer, which knows this leader epoch or -1.
    pub fn consume(&self, fetch_offset: i64, current_leader_epoch: i32) -> PartitionData {
        let reader = Reader {
            current_leader_epoch,
            fetch_offset,
            last_fetched_epoch: -1,
            follower: None,
            is_served_by_followers: true,
        };
        self.serve(&reader, None, None).0
    }

    /// Responds to a fetch. With the log start of a follower, its position counts, and it may join the ISR.
    fn serve(
        &self,
        reader: &Reader,
        follower: Option<FollowerId>,
        log_start: Option<i64>,
    ) -> (PartitionData, Option<Proposal<L>>) {
        let mut data = PartitionData::default()
            .with_partition_index(self.0.name.partition)
            .with_high_watermark(-1)
            .with_last_stable_offset(-1)
            .with_log_start_offset(-1);
        match self.serve_into(reader, follower, log_start, &mut data) {
            Ok(proposal) => (data, proposal),
            Err(code) => (data.with_error_code(code.code()), None),
        }
    }

    fn serve_into(
        &self,
        reader: &Reader,
        follower: Option<FollowerId>,
        log_start: Option<i64>,
        data: &mut PartitionData,
    ) -> Result<Option<Proposal<L>>, ErrorCode> {
        let mut state = self.0.lock();
        if let Some(follower) = follower {
            state.record_follower_end(reader, follower.broker_epoch);
        }
        state.check_reader(reader)?;
        let diverging = state.diverging(reader)?;
        let offsets = |data: &mut PartitionData, offsets: crate::replica::partition::Offsets| {
            data.high_watermark = offsets.high_watermark;
            data.last_stable_offset = offsets.last_stable;
            data.log_start_offset = offsets.log_start;
        };
        if let Some((epoch, end_offset)) = diverging {
            offsets(data, self.0.offsets(&state));
            data.diverging_epoch = EpochEndOffset::default().with_epoch(epoch).with_end_offset(end_offset);
            return Ok(None);
        }
        let bound = if reader.follower.is_some() { ReadBound::LogEnd } else { ReadBound::HighWatermark };
        let bound = self.0.offsets(&state).bound(bound);
        let records = state.log.read(reader.fetch_offset, bound).ok_or(ErrorCode::OFFSET_OUT_OF_RANGE)?;
        let mut proposal = None;
        if let Some((FollowerId { id, broker_epoch }, log_start_offset)) = follower.zip(log_start) {
            let fetch = FollowerFetch { id, offset: reader.fetch_offset, log_start_offset, broker_epoch };
            proposal = self.0.follower_fetched(&mut state, fetch)?;
        }
        offsets(data, self.0.offsets(&state));
        data.records = Some(records.into());
        Ok(proposal.map(Proposal))
    }

    /// The first and the next offset of a leader's log, for a follower that is out of range in this epoch.
    pub fn range(&self, leader_epoch: i32) -> Result<(i64, i64), ErrorCode> {
        let state = self.0.lock();
        state.check_epoch(leader_epoch)?;
        if !state.is_leader() {
            return Err(ErrorCode::NOT_LEADER_OR_FOLLOWER);
        }
        if !list_offsets::knows_end(&state, ReadBound::LogEnd, self.0.high_watermark()) {
            return Err(ErrorCode::OFFSET_NOT_AVAILABLE);
        }
        Ok((state.log.log_start_offset(), state.log.log_end_offset()))
    }

    /// Takes the next step of a leader in recovery. `None` if it does not have to recover.
    ///
    /// # Errors
    /// The disk failed.
    pub fn recover(&self) -> Result<Option<Recovering<L>>, String> {
        Ok(match self.0.recover().map_err(|error| error.to_string())? {
            RecoveryStep::Over | RecoveryStep::Lead => None,
            RecoveryStep::Wait => Some(Recovering::Wait),
            RecoveryStep::Propose(proposal) => Some(Recovering::Propose(Proposal(proposal))),
            RecoveryStep::Leave => Some(Recovering::Leave),
        })
    }

    /// Proposes an ISR without the lagging replicas. `None` if there are none.
    pub fn shrink_isr(&self) -> Option<Proposal<L>> {
        self.0.shrink_isr().map(Proposal)
    }

    /// The current state of the replica.
    pub fn state(&self) -> ReplicaState {
        let state = self.0.lock();
        let mut maximal_isr = state.isr.to_vec();
        if let Role::Leader(leadership) = &state.role {
            maximal_isr.extend(leadership.proposed().iter().filter(|id| !state.isr.contains(id)));
        }
        ReplicaState {
            leads: state.is_leader(),
            gives_way: state.gives_way(),
            follows: state.role.is_follower(),
            leader_epoch: state.leader_epoch,
            partition_epoch: state.partition_epoch,
            isr: state.isr.to_vec(),
            maximal_isr,
            high_watermark: self.0.high_watermark(),
            log_start: state.log.log_start_offset(),
            log_end: state.log.log_end_offset(),
            recovery_point: state.recovery_point(),
        }
    }

    /// Moves the replica to another directory: a copy replaces its log.
    ///
    /// # Errors
    /// The disk failed.
    pub fn move_to(&self, copy: impl FnOnce(&mut L) -> L) -> Result<(), String> {
        let mut state = self.0.lock();
        if state.hole().is_some() {
            return Ok(());
        }
        let copy = copy(&mut state.log);
        self.0.replace_log(&mut state, copy).map_err(|error| error.to_string())
    }

    /// Gives access to the log, to check it or to simulate a disk failure.
    pub fn with_log<T>(&self, f: impl FnOnce(&mut L) -> T) -> T {
        f(&mut self.0.lock().log)
    }
}
