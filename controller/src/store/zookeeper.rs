//! The ZooKeeper store, which writes the controller's records as the znodes of Apache Kafka 3.9.
//!
//! ```text
//!   controller's loop ──append──▶ records ──ops──▶ multis ───Command────▶ Keeper ──▶ ZooKeeper
//!                     ◀──next──── records ◀─diff── znodes ◀─KeeperEvent── (a task) ◀── watches
//! ```
//!
//! Invariants:
//!
//! - The [`Keeper`], the task that talks to ZooKeeper, sends one request at a time, so a read never overlaps
//!   a write.
//! - Every write checks the version of `/controller_epoch`, so a controller that has been replaced cannot
//!   write.
//! - If a write is rejected, or its outcome is unknown, this node steps down. It can be elected again, and
//!   then reloads all metadata.
//!
//! Pending reads are batched and deduplicated, because a tool can change thousands of znodes at once, and
//! decisions wait behind the reads.
//!
//! ZooKeeper has no offsets, so the store assigns its own, by counting the records that this process has
//! seen. Each controller election that this node wins also takes one offset.
//!
//! Changes that tools or brokers make in ZooKeeper arrive through watches. The store translates them into
//! records, and passes these to the controller's loop. A znode under `/admin` is translated into the
//! equivalent admin request instead.
//!
//! The controller keeps its session during a ZooKeeper outage, and resumes afterwards. If a write was in
//! flight when the outage began, it resumes in a new controller epoch.

mod admin_znodes;
mod dead_controller;
pub(crate) mod deletions;
mod keeper;
mod multis;
mod reassignment_plan;
mod restarts;
pub(crate) mod session;
mod unreadable;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use metadata::MetadataImage;
use metadata::image::Provenance;
use metadata::loader::Loader;
use metadata::zookeeper::migration::derived_topic_id;
use metadata::zookeeper::znode::{ReassignPartitionsZnode, TopicZnode, ZnodeKind};
use metadata::zookeeper::{Op, Tree, Znode, damage, diff, load, op};
use net::lifeline::EndedProcesses;
use net::monotonic_ms;
use protocol::features::MetadataVersion;
use protocol::records::Record;
use tokio::sync::{mpsc, watch};
use tokio_util::sync::{CancellationToken, DropGuard};
use uuid::Uuid;

use self::dead_controller::Candidate;
use self::deletions::Deletions;
use self::keeper::Keeper;
use self::keeper::rules::{Command, Elected, KeeperEvent};
use self::multis::MultiBuilder;
use self::reassignment_plan::ReassignmentPlan;
use self::session::Sessions;
use self::session::watcher::{Found, NOTIFICATIONS, NotificationAges, Notifications, Target, is_overwritten};
use self::unreadable::Unreadable;
use super::{AppendError, CommittedBatch, MetadataStore, StoreEvent};
use crate::entropy::Entropy;
use crate::event::Event;

/// The `metadata.version` that ZooKeeper mode uses: 3.7-IV2, the first version that records each replica's
/// log directory. ZooKeeper does not store log directories, but the controller needs that field in its image
/// to mark replicas as offline.
pub(crate) const LEVEL: MetadataVersion = MetadataVersion(17);

/// The parent znode of all topics.
const TOPICS: &str = "/brokers/topics";

/// How long requests fail at once if they would write to an ACL znode that ZooKeeper has denied.
const DENIAL_MS: i64 = 10_000;

/// The number of log directory failures that each broker has reported.
type FailedDirs = BTreeMap<i32, u32>;

/// The settings of the ZooKeeper store: this node's identity, its connection to ZooKeeper, and the store's
/// side of the channels in [`Links`].
#[derive(Debug)]
pub struct Settings {
    candidate: Candidate,
    /// Publishes the controller epoch while this node is the active controller.
    leads: watch::Sender<Option<i32>>,
    deletions: Deletions,
    replicas_gone: mpsc::UnboundedReceiver<String>,
    reports: mpsc::UnboundedReceiver<Event>,
    failed_dirs: watch::Sender<FailedDirs>,
}

/// The state that the ZooKeeper store shares with the tasks that send control requests to brokers.
#[derive(Debug)]
pub(crate) struct Links {
    /// The controller epoch while this node is the active controller.
    pub(crate) leading: watch::Receiver<Option<i32>>,
    /// Deleted topics that still have replicas.
    pub(crate) deletions: Deletions,
    /// Passes events to the controller's loop that result from the brokers' responses to control requests.
    pub(crate) reports: mpsc::UnboundedSender<Event>,
    /// The number of log directory failures that each broker has reported.
    pub(crate) failed_dirs: watch::Receiver<FailedDirs>,
}

impl Settings {
    /// Creates the settings for a node that takes part in the controller election as `broker_id`.
    /// `broker_epoch` is -1 until the node's broker is registered.
    pub(crate) fn new(
        sessions: Sessions,
        broker_id: i32,
        broker_epoch: watch::Receiver<i64>,
        ended: EndedProcesses,
    ) -> (Self, Links) {
        let (leads, leading) = watch::channel(None);
        let (deletions, replicas_gone) = Deletions::new();
        let (reporter, reports) = mpsc::unbounded_channel();
        let (failed_dirs, failures) = watch::channel(FailedDirs::new());
        let links = Links { leading, deletions: deletions.clone(), reports: reporter, failed_dirs: failures };

        let candidate = Candidate { sessions, broker_id, broker_epoch, ended };
        (Self { candidate, leads, deletions, replicas_gone, reports, failed_dirs }, links)
    }
}

/// The store that the controller's loop uses.
pub struct ZooKeeperStore {
    entropy: Entropy,
    /// The latest image. It has all records that the controller has appended, even if ZooKeeper has not
    /// confirmed them yet, and all changes that were read from ZooKeeper.
    tip: Loader,
    /// Builds the ZooKeeper multi requests for writes. `None` unless this node is the active controller.
    multi_builder: Option<MultiBuilder>,
    notifications: Notifications,
    age: NotificationAges,
    /// Writes that ZooKeeper has not confirmed yet, oldest first.
    pending_writes: VecDeque<Write>,
    /// Commands for the keeper task, which are sent at the next flush.
    outbox: Vec<Command>,
    /// Reads that are queued or in flight.
    pending_reads: BTreeSet<Target>,
    /// The znodes to delete at the next flush: expired notifications, and admin znodes that have been read.
    /// The loop handles the request in an admin znode before that flush, so the request's changes are written
    /// before its znode is deleted.
    to_delete: Vec<String>,
    /// Like the admin znodes in `to_delete`, it is pruned at a flush, after the loop has decided on it.
    reassignments: ReassignmentPlan,
    /// The last ACL znode that ZooKeeper did not let this node write, and when. A denied write ends the
    /// controller's epoch, so the request's retry must fail before it is written.
    denied: Option<(String, i64)>,
    unreadable: Unreadable,
    events: VecDeque<StoreEvent>,
    /// Sends commands to the keeper, the task that talks to ZooKeeper. Each command comes with its controller
    /// epoch.
    commands: mpsc::UnboundedSender<(i32, Command)>,
    keeper_events: mpsc::UnboundedReceiver<KeeperEvent>,
    leads: watch::Sender<Option<i32>>,
    /// The controller epoch, while a newly elected controller is still writing its first changes, such as
    /// leader elections. No control requests are sent to brokers during that time. `None` at all other times.
    starting_epoch: Option<i32>,
    deletions: Deletions,
    /// The names of topics whose replicas are all gone.
    replicas_gone: mpsc::UnboundedReceiver<String>,
    /// Events that result from the brokers' responses to control requests.
    reports: mpsc::UnboundedReceiver<Event>,
    /// Counts the log directory failures of each broker.
    failed_dirs: watch::Sender<FailedDirs>,
    stop: CancellationToken,
    /// Stops the keeper task when the store is dropped.
    _guard: DropGuard,
}

/// The follow-up work that results from comparing a batch of ZooKeeper reads with the metadata image.
#[derive(Default)]
struct ReadEffects {
    observed: Vec<CommittedBatch>,
    /// Operations that write a topic id to each topic znode that has none.
    ids: Vec<Op>,
    /// The znodes to read next.
    read: Vec<Target>,
}

/// A write that ZooKeeper has not confirmed yet.
struct Write {
    first_offset: i64,
    /// The topics that this write marks for deletion.
    deletes: Vec<String>,
    multis: Arc<[Vec<Op>]>,
}

impl ZooKeeperStore {
    /// Connects to ZooKeeper and joins the controller election. Must be called inside a tokio runtime.
    pub fn start(settings: Settings, entropy: Entropy) -> Self {
        let candidate = settings.candidate.clone();
        let (commands, command_receiver) = mpsc::unbounded_channel();
        let (reporter, keeper_events) = mpsc::unbounded_channel();
        let keeper =
            Keeper::new(candidate.broker_id, command_receiver, reporter, monotonic_ms().unsigned_abs());
        let store = Self::new(settings, entropy, commands, keeper_events);
        net::tasks::spawn(keeper.run(candidate, store.stop.clone()));
        store
    }

    fn new(
        settings: Settings,
        entropy: Entropy,
        commands: mpsc::UnboundedSender<(i32, Command)>,
        keeper_events: mpsc::UnboundedReceiver<KeeperEvent>,
    ) -> Self {
        let Settings { leads, deletions, replicas_gone, reports, failed_dirs, .. } = settings;
        let stop = CancellationToken::new();
        Self {
            entropy,
            tip: Loader::new(MetadataImage::empty()),
            multi_builder: None,
            notifications: Notifications::default(),
            age: NotificationAges::default(),
            pending_writes: VecDeque::new(),
            outbox: Vec::new(),
            pending_reads: BTreeSet::new(),
            to_delete: Vec::new(),
            reassignments: ReassignmentPlan::default(),
            denied: None,
            unreadable: Unreadable::default(),
            events: VecDeque::new(),
            commands,
            keeper_events,
            leads,
            starting_epoch: None,
            deletions,
            replicas_gone,
            reports,
            failed_dirs,
            _guard: stop.clone().drop_guard(),
            stop,
        }
    }

    /// Called when the loop has handled all events. Flushes the queued writes. If this controller was just
    /// elected and ZooKeeper has confirmed all of its writes, this also starts sending control requests to
    /// brokers.
    fn on_idle(&mut self) {
        self.flush();
        if self.pending_writes.is_empty()
            && let Some(epoch) = self.starting_epoch.take()
        {
            self.leads.send_replace(Some(epoch));
        }
    }

    fn handle_event(&mut self, event: KeeperEvent) {
        match event {
            KeeperEvent::Elected(elected) => self.on_elected(*elected),
            KeeperEvent::Written => {
                let deletes = self.pending_writes.pop_front().map(|write| write.deletes).unwrap_or_default();
                deletes.iter().for_each(|name| self.deletions.mark_durable(name));
                self.commit();
            }
            KeeperEvent::Found(all) => self.compare_all(&all),
            KeeperEvent::SteppedBack => {
                self.multi_builder = None;
                self.starting_epoch = None;
                self.leads.send_replace(None);
                self.deletions.clear();
                self.pending_writes.clear();
                self.outbox.clear();
                self.pending_reads.clear();
                self.to_delete.clear();
                self.unreadable = Unreadable::default();
                self.reassignments = ReassignmentPlan::default();
                self.events.push_back(StoreEvent::Fenced);
            }
            KeeperEvent::Denied(path) if path.starts_with("/kafka-acl") => {
                self.denied = Some((path, monotonic_ms()))
            }
            KeeperEvent::Denied(_) => {}
            KeeperEvent::Stopped => self.events.push_back(StoreEvent::Stopped),
            KeeperEvent::Failed(reason) => self.events.push_back(StoreEvent::Failed(reason)),
        }
    }

    /// Makes this node the active controller, with the metadata from the znodes that were read after it won
    /// the election.
    fn on_elected(&mut self, elected: Elected) {
        let Elected { multi_builder, tree, notifications } = elected;

        // Build the image from the znodes.
        let mut without_id = Vec::new();
        let loaded = load::load(&tree, &mut |name| {
            without_id.push(TopicZnode::path(name));
            self.missing_id(&tree, name, multi_builder.epoch)
        });
        for (path, error) in &loaded.unreadable {
            tree.get(path).into_iter().for_each(|znode| self.unreadable.add(path, znode, error));
        }

        // Give the new image the next offset, so that it counts as newer than the previous image.
        let mut image = loaded.image;
        image.features.finalized_metadata_version = Some(LEVEL);
        let epoch = multi_builder.epoch;
        let provenance = Provenance {
            last_offset: self.tip.image().next_offset(),
            last_epoch: epoch,
            last_timestamp_ms: monotonic_ms(),
        };
        image.provenance = provenance;

        let loaded = StoreEvent::Snapshot(Box::new(image.clone()));
        let restarted = restarts::unnoticed(&image, &tree);
        self.tip = Loader::new(image);
        self.notifications = notifications;
        self.multi_builder = Some(multi_builder);
        self.starting_epoch = Some(epoch);

        // Some topic znodes may have had no topic id. Write the ids that were just chosen for them to
        // ZooKeeper.
        let ids =
            without_id.iter().filter_map(|path| id_op(self.tip.image(), path, tree.get(path)?)).collect();
        self.write_ids(self.tip.image().next_offset(), ids);

        // Queue the loaded image before the `Leading` event, because the loop needs the image when it becomes
        // active. Then catch up on what happened while there was no controller: report the brokers that
        // restarted, and read the admin znodes.
        self.events.push_back(loaded);
        self.events.push_back(StoreEvent::Leading { epoch });
        self.events.extend(restarted.into_iter().map(StoreEvent::Requested));
        admin_znodes::initial_reads().into_iter().for_each(|target| self.read(vec![target]));
    }

    /// Chooses a topic id for a topic whose znode has none. This runs while the metadata is loaded, after
    /// this node was elected with the controller epoch `epoch`.
    fn missing_id(&mut self, tree: &Tree, name: &str, epoch: i32) -> Uuid {
        let partitions = format!("{}/partitions/", TopicZnode::path(name));
        if !tree.has_prefix(&partitions) {
            // The topic has no partition state znodes, so it is new, and gets a random id.
            return self.entropy.id();
        }

        // If this node was also the previous controller, its old image still has the topic's id. That image
        // is not used if another controller was active in between, because the topic may have been recreated
        // in that time.
        let previous = Some(self.tip.image()).filter(|image| image.provenance.last_epoch == epoch - 1);
        // If the old image cannot provide the id, derive one from the topic name. Brokers normally take a new
        // topic id to mean that the topic was recreated. But they recognize a derived id, and keep their
        // existing logs.
        previous
            .and_then(|image| image.topics.by_name(name))
            .map_or_else(|| derived_topic_id(name), |topic| topic.id)
    }

    /// Queues a read of the targets that do not already have one pending.
    fn read(&mut self, mut targets: Vec<Target>) {
        targets.retain(|target| self.pending_reads.insert(target.clone()));
        if !targets.is_empty() {
            self.outbox.push(Command::Read(targets));
        }
    }

    /// Compares the results of a batch of reads with the image, and reports the differences to the loop as
    /// records. An admin znode is always read on its own, so it is never mixed with metadata in `all`.
    fn compare_all(&mut self, all: &[(Target, Found)]) {
        let first_offset = self.tip.image().next_offset();
        let mut effects = ReadEffects::default();
        for (target, found) in all {
            self.pending_reads.remove(target);
            self.compare(target, found, &mut effects);
        }

        let ReadEffects { observed, ids, read } = effects;
        self.write_ids(first_offset, ids);
        if !observed.is_empty() {
            self.events.push_back(StoreEvent::Observed(observed));
            self.commit();
        }
        self.read(read);
    }

    /// Compares the result of one read with the image.
    fn compare(&mut self, target: &Target, found: &Found, effects: &mut ReadEffects) {
        // A write that ZooKeeper has not confirmed yet is about to change this znode, so the result of the
        // read is outdated. Ignore the result, and read the znode again after that write.
        if self.pending_writes.iter().any(|write| is_overwritten(target, &write.multis)) {
            return effects.read.push(target.clone());
        }

        if target.path() == ReassignPartitionsZnode::PATH {
            return match self.reassignments.read(found.data()) {
                Ok(event) => self.events.extend(event.map(StoreEvent::Requested)),
                Err(error) => tracing::error!(%error, "Ignoring an invalid reassignment plan in ZooKeeper"),
            };
        }

        // Other admin znodes and log directory events are messages to the controller, and are deleted once
        // they are handled.
        if let Some(request) = admin_znodes::admin_request(target, found, |name| self.deletions.has(name)) {
            self.to_delete.extend(request.paths);
            self.events.push_back(StoreEvent::Requested(request.event));
            return;
        }
        if let Some((broker, path)) = admin_znodes::failed_dir(target, found) {
            self.failed_dirs.send_modify(|failures| *failures.entry(broker).or_default() += 1);
            self.to_delete.push(path);
            return;
        }

        // No topic deletion marker is new at this point, so there is nothing to do for the list of markers.
        // Also ignore the znode of a topic that is being deleted.
        if target.path() == admin_znodes::DELETIONS {
            return;
        }
        if let ZnodeKind::Topic(name) = ZnodeKind::of(target.path())
            && self.deletions.has(&name)
            && !self.abandon_deletion(&name, found.data())
        {
            return;
        }

        // Anything else is metadata. Work out the records that bring the image up to date.
        let result = match (target, found) {
            (Target::Children(parent), Found::Children(names)) => {
                if NOTIFICATIONS.contains(&parent.as_str()) {
                    self.to_delete.extend(self.age.outdated(parent, names, monotonic_ms()));
                }
                let mut unread = self.notifications.unread(parent, names);
                // Skip the topics that are being deleted. They are no longer in the image, but their znodes
                // stay until their replicas are gone.
                unread.retain(|name| parent != TOPICS || !self.deletions.has(name));
                self.observe(diff::children(self.tip.image(), parent, &unread), effects)
            }
            (Target::Data(path), Found::Data(znode)) => self.compare_data(path, znode.as_ref(), effects),
            _ => return,
        };

        match (result, found.data()) {
            (Ok(()), _) => self.unreadable.remove(target.path()),
            (Err(error), Some(znode)) => self.unreadable.add(target.path(), znode, &error),
            (Err(error), None) => {
                tracing::error!(error, target = target.path(), "Ignoring a change in ZooKeeper")
            }
        }
    }

    /// Compares the data of a znode with the image. If it cannot be read, the image gets its substitute.
    fn compare_data(
        &mut self,
        path: &str,
        znode: Option<&Znode>,
        effects: &mut ReadEffects,
    ) -> Result<(), String> {
        if let Some(multi_builder) = &mut self.multi_builder {
            multi_builder.record_version(path, znode);
        }

        match diff::data(self.tip.image(), path, znode, &mut |_| self.entropy.id()) {
            Ok(difference) => {
                self.observe(difference, effects)?;
                effects.ids.extend(znode.and_then(|znode| id_op(self.tip.image(), path, znode)));
                Ok(())
            }
            Err(error) => {
                let records = znode.map(|znode| damage::substitute(self.tip.image(), path, znode));
                self.observe(records.unwrap_or_default().into(), effects)?;
                Err(error.to_string())
            }
        }
    }

    /// Ends a deletion if somebody has removed the topic's znode, and returns whether it did. That is how
    /// operators free a name whose deletion waits for a dead broker. If the broker returns, its old replicas
    /// have an unknown topic id.
    fn abandon_deletion(&mut self, name: &str, znode: Option<&Znode>) -> bool {
        let is_other = |znode: &Znode| {
            let topic_id = TopicZnode::decode(&znode.data).ok().and_then(|topic| topic.topic_id);
            topic_id.is_some_and(|id| Some(id) != self.deletions.topic_id(name))
        };
        if !znode.is_none_or(is_other) {
            return false;
        }

        self.deletions.end(name);
        // The marker would otherwise apply to the next topic of this name.
        self.to_delete.push(format!("{}/{name}", admin_znodes::DELETIONS));
        true
    }

    /// Handles the records for a change that a tool or a broker made in ZooKeeper. Applies them to the
    /// store's latest image, and adds them to `effects` as a batch. If any record conflicts with the image,
    /// the whole change is rejected.
    fn observe(&mut self, difference: diff::Difference, effects: &mut ReadEffects) -> Result<(), String> {
        let diff::Difference { records, read } = difference;
        effects.read.extend(read.into_iter().map(Target::Data));
        let Some(MultiBuilder { epoch, .. }) = self.multi_builder else { return Ok(()) };
        if records.is_empty() {
            return Ok(());
        }

        let before = self.tip.clone();
        let base_offset = self.tip.image().next_offset();
        let timestamp_ms = monotonic_ms();
        for (offset, record) in (base_offset..).zip(&records) {
            if let Err(error) = self.tip.replay(offset, epoch, timestamp_ms, record) {
                self.tip = before;
                return Err(format!("it conflicts with other znodes: {error}"));
            }
        }

        for delta in self.tip.publish() {
            delta.changes.topics_deleted.keys().for_each(|id| self.deletions.record_vanished(*id));
        }
        let last_offset = self.tip.image().next_offset() - 1;
        effects.observed.push(CommittedBatch { base_offset, last_offset, epoch, timestamp_ms, records });
        Ok(())
    }

    /// Tells the loop up to which offset the records are committed. That is the first offset of the oldest
    /// write that ZooKeeper has not confirmed, or the end offset if all writes are confirmed.
    fn commit(&mut self) {
        let end =
            self.pending_writes.front().map_or(self.tip.image().next_offset(), |write| write.first_offset);
        self.events.push_back(StoreEvent::Committed(end));
    }

    /// Queues a write of the operations `ids`, which add a topic id to each topic znode that has none. No
    /// broker may see a topic id before it is durable. The records from `first_offset` on therefore stay
    /// uncommitted until ZooKeeper confirms this write.
    fn write_ids(&mut self, first_offset: i64, ids: Vec<Op>) {
        if let Some(multi_builder) = self.multi_builder.as_ref().filter(|_| !ids.is_empty()) {
            let multis = multi_builder.multis_of(ids);
            self.queue(first_offset, multis, Vec::new());
        }
    }

    fn queue(&mut self, first_offset: i64, multis: Vec<Vec<Op>>, deletes: Vec<String>) {
        let multis: Arc<[Vec<Op>]> = multis.into();
        self.pending_writes.push_back(Write { first_offset, deletes, multis: Arc::clone(&multis) });
        self.outbox.push(Command::Write(multis));
    }

    /// Deletes the znodes of deleted topics whose replicas are all gone. One write covers the topic named
    /// `first`, and all further topics that are waiting in the `replicas_gone` channel.
    fn finish_deletions(&mut self, first: String) {
        let mut names = vec![first];
        names.extend(std::iter::from_fn(|| self.replicas_gone.try_recv().ok()));
        let topics: Vec<_> = names.iter().filter_map(|name| self.deletions.end(name)).collect();
        if let Some(multi_builder) = self.multi_builder.as_ref().filter(|_| !topics.is_empty()) {
            let multis = multi_builder.delete_topics(&topics);
            self.queue(self.tip.image().next_offset(), multis, Vec::new());
        }
    }

    fn send(&self, command: Command) {
        let Some(multi_builder) = &self.multi_builder else { return };
        // A failed send can be ignored. The keeper task ends only when it is stopped, or after it has
        // reported a failure.
        let _ = self.commands.send((multi_builder.epoch, command));
    }
}

/// If `znode` is a topic znode without a topic id, returns the operation that writes the id from the image to
/// it.
///
/// Tools older than Kafka 2.8 create topics without an id, and drop an existing id when they add partitions
/// (KAFKA-14190).
fn id_op(image: &MetadataImage, path: &str, znode: &Znode) -> Option<Op> {
    let ZnodeKind::Topic(name) = ZnodeKind::of(path) else { return None };
    let mut topic = TopicZnode::decode(&znode.data).ok().filter(|topic| topic.topic_id.is_none())?;
    topic.topic_id = Some(image.topics.by_name(&name)?.id);
    Some(Op::Set { path: path.to_owned(), data: topic.encode(), version: Some(znode.version) })
}

impl MetadataStore for ZooKeeperStore {
    fn append(
        &mut self,
        first_offset: i64,
        batches: &[Vec<Record>],
        _metadata_version: i16,
    ) -> Result<(), AppendError> {
        let mut multi_builder = self.multi_builder.clone().ok_or(AppendError::Fenced)?;
        if first_offset != self.tip.image().next_offset() {
            return Err(AppendError::Overtaken);
        }

        // Work on copies of the latest image and of the multi builder, so that a failed append changes
        // nothing.
        let mut tip = self.tip.clone();
        let timestamp_ms = monotonic_ms();
        for batch in batches {
            tip.replay_batch(tip.image().next_offset(), multi_builder.epoch, timestamp_ms, batch).map_err(
                |error| {
                    tracing::error!(%error, "A change by the controller conflicts with the current metadata");
                    AppendError::Unrepresentable
                },
            )?;
        }

        let deltas = tip.publish();
        let mut multis = multi_builder.multis(&deltas)?;
        // The znodes in `to_delete` still exist until the next flush. If a multi would create one of them,
        // make it overwrite that znode instead.
        op::expect(&self.to_delete.iter().map(String::as_str).collect(), &mut multis);
        if let Some((path, denied_ms)) = &self.denied
            && timestamp_ms - denied_ms < DENIAL_MS
            && multis.iter().flatten().any(|op| op.path().starts_with(path.as_str()))
        {
            return Err(AppendError::Denied);
        }
        if multis.iter().flatten().any(|op| self.unreadable.has_acls_at(op.path())) {
            return Err(AppendError::Denied);
        }

        // Nothing can fail from here on.
        self.tip = tip;
        self.multi_builder = Some(multi_builder);
        let deleted = deltas.iter().flat_map(|delta| delta.changes.topics_deleted.values());
        let deleted = deleted.map(|deleted| {
            self.deletions.begin(&deleted.0);
            deleted.0.name.to_string()
        });
        let deleted = deleted.collect();
        self.queue(first_offset, multis, deleted);

        // Read the znodes of the new topics, because a read is what sets the watch on a znode.
        let created = deltas.iter().flat_map(|delta| &delta.changes.topics_created);
        let created = created.filter_map(|id| self.tip.image().topics.by_id(*id));
        let created = created.map(|topic| Target::Data(TopicZnode::path(&topic.name))).collect();
        self.read(created);
        Ok(())
    }

    fn flush(&mut self) {
        let mut to_delete = std::mem::take(&mut self.to_delete);
        // Do not delete the marker of a topic whose deletion is in progress. It must stay until the topic's
        // replicas are gone.
        to_delete
            .retain(|path| !admin_znodes::deleted_topic(path).is_some_and(|name| self.deletions.has(name)));
        let mut ops: Vec<_> = to_delete.into_iter().map(|path| Op::Delete { path, version: None }).collect();

        // A plan whose event is still queued has not been decided on.
        if !self
            .events
            .iter()
            .any(|event| matches!(event, StoreEvent::Requested(Event::ReassignmentPlanned(_))))
        {
            ops.extend(self.reassignments.prune(self.tip.image()));
        }
        if let Some(multi_builder) = self.multi_builder.as_ref().filter(|_| !ops.is_empty()) {
            let multis = multi_builder.multis_of(ops);
            self.queue(self.tip.image().next_offset(), multis, Vec::new());
        }

        std::mem::take(&mut self.outbox).into_iter().for_each(|command| self.send(command));
    }

    async fn next(&mut self) -> StoreEvent {
        loop {
            if let Some(event) = self.events.pop_front() {
                return event;
            }

            self.on_idle();
            tokio::select! {
                Some(name) = self.replicas_gone.recv() => self.finish_deletions(name),
                targets = self.unreadable.due() => self.read(targets),
                Some(report) = self.reports.recv() => return StoreEvent::Requested(report),
                event = self.keeper_events.recv() => match event {
                    Some(event) => self.handle_event(event),
                    None => {
                        return StoreEvent::Failed("the ZooKeeper client task has stopped".to_owned());
                    }
                },
            }
        }
    }

    fn names_in_deletion(&self) -> BTreeSet<String> {
        self.deletions.names()
    }

    fn unreadable_topics(&self) -> BTreeSet<String> {
        self.unreadable.topics()
    }

    fn end_offset(&self) -> Option<i64> {
        self.multi_builder.as_ref().map(|_| self.tip.image().next_offset())
    }

    fn bytes_written(&self) -> u64 {
        0
    }

    fn shutdown(&mut self) {
        self.stop.cancel();
    }
}

#[cfg(test)]
mod tests;
