//! The store of ZooKeeper mode: the controller's records become the znodes of Apache Kafka 3.9.
//!
//! ```text
//!   controller's loop ──append──▶ records ──ops──▶ multis ──Command──▶ Keeper ──▶ ZooKeeper
//!                     ◀──next──── records ◀─diff── znodes ◀───QuorumEvent───  (a task)  ◀── watches
//! ```
//!
//! Invariants:
//!
//! - The [`Keeper`] does one thing after the other. So a znode is read before a write, or after it, never during it.
//! - Every write checks the version of `/controller_epoch`. A controller that was replaced cannot write.
//! - If ZooKeeper refuses a write, or its outcome is unknown, this node is no longer the active controller. It can be
//!   elected again, and then reads everything again.
//!
//! Pending reads are batched and deduplicated, because a tool can change thousands of znodes at once, and decisions wait
//! behind the reads.
//!
//! ZooKeeper has no offsets. The store counts the records of this process. A new election counts as one record.
//!
//! Changes that tools or brokers make in ZooKeeper arrive through watches, and reach the controller's loop as
//! externally written records. A znode under `/admin` is translated into the equivalent admin request. The controller
//! keeps its session during a ZooKeeper outage and resumes afterwards, in a new controller epoch if a write was in
//! flight.

mod admin_znodes;
mod controller_probe;
pub(crate) mod deletions;
pub(crate) mod keeper;
mod multis;
mod restarts;
pub(crate) mod session;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use metadata::MetadataImage;
use metadata::image::Provenance;
use metadata::loader::Loader;
use metadata::zookeeper::migration::derived_topic_id;
use metadata::zookeeper::znode::{TopicZnode, ZnodeKind};
use metadata::zookeeper::{Op, Tree, Znode, diff, load, op};
use net::client::ClientLimits;
use net::steady_ms;
use protocol::features::MetadataVersion;
use protocol::records::Record;
use tokio::sync::{mpsc, watch};
use tokio_util::sync::{CancellationToken, DropGuard};
use uuid::Uuid;

use self::controller_probe::Candidate;
use self::deletions::Deletions;
use self::keeper::Keeper;
use self::keeper::rules::{Command, Elected, KeeperEvent};
use self::multis::MultiBuilder;
use self::session::Sessions;
use self::session::watcher::{Found, NOTIFICATIONS, NotificationAges, Notifications, Target, is_overwritten};
use super::{AppendError, CommittedBatch, MetadataStore, StoreEvent};
use crate::entropy::Entropy;
use crate::event::Event;

/// The level of `metadata.version` in ZooKeeper mode: 3.7-IV2. ZooKeeper has no place for directories of replicas. But the
/// controller must remember which replicas are in a failed one.
pub(crate) const LEVEL: MetadataVersion = MetadataVersion(17);

/// The folder of the topics.
const TOPICS: &str = "/brokers/topics";

/// How often each broker has lost a log directory.
type FailedDirs = BTreeMap<i32, u32>;

/// How this node reaches ZooKeeper, and who it is.
#[derive(Debug)]
pub struct Settings {
    candidate: Candidate,
    /// Gets the controller epoch while this node is the active controller.
    leads: watch::Sender<Option<i32>>,
    deletions: Deletions,
    replicas_gone: mpsc::UnboundedReceiver<String>,
    reports: mpsc::UnboundedReceiver<Event>,
    failed_dirs: watch::Sender<FailedDirs>,
}

/// What the store shares with the senders of control requests.
#[derive(Debug)]
pub(crate) struct Links {
    /// The controller epoch while this node is the active controller.
    pub(crate) leading: watch::Receiver<Option<i32>>,
    /// Deleted topics that still have replicas.
    pub(crate) deletions: Deletions,
    /// Takes what brokers say of their replicas.
    pub(crate) reports: mpsc::UnboundedSender<Event>,
    /// How often each broker has lost a log directory.
    pub(crate) failed_dirs: watch::Receiver<FailedDirs>,
}

impl Settings {
    /// The settings of the candidate `broker_id`. `broker_epoch` is -1 until its broker is registered.
    pub(crate) fn new(
        sessions: Sessions,
        broker_id: i32,
        broker_epoch: watch::Receiver<i64>,
    ) -> (Self, Links) {
        let (leads, leading) = watch::channel(None);
        let (deletions, replicas_gone) = Deletions::new();
        let (reporter, reports) = mpsc::unbounded_channel();
        let (failed_dirs, failures) = watch::channel(FailedDirs::new());
        let links = Links { leading, deletions: deletions.clone(), reports: reporter, failed_dirs: failures };
        let (listener, limits) = Default::default();
        let candidate = Candidate { sessions, broker_id, broker_epoch, listener, limits };
        (Self { candidate, leads, deletions, replicas_gone, reports, failed_dirs }, links)
    }

    /// Sets the listener on which this node probes the active controller. Without one, it waits for that session to expire.
    pub(crate) fn reaching(self, listener: String, limits: Arc<ClientLimits>) -> Self {
        Self { candidate: Candidate { listener, limits, ..self.candidate }, ..self }
    }
}

/// The store that the controller's loop uses.
pub struct ZooKeeperStore {
    entropy: Entropy,
    /// Everything that was appended or observed.
    tip: Loader,
    /// Writes the multis while this node leads.
    multi_builder: Option<MultiBuilder>,
    notifications: Notifications,
    age: NotificationAges,
    /// Writes that ZooKeeper has not confirmed, in their order.
    unfinished: VecDeque<Write>,
    /// Commands that wait for the next flush.
    outbox: Vec<Command>,
    /// Reads that have no response yet.
    awaited: BTreeSet<Target>,
    /// What to delete at the next flush: old notifications and admin znodes. The loop decides on an admin znode first, so
    /// the resulting records are written before its deletion.
    done: Vec<String>,
    events: VecDeque<StoreEvent>,
    /// Commands with the epoch that they belong to.
    commands: mpsc::UnboundedSender<(i32, Command)>,
    news: mpsc::UnboundedReceiver<KeeperEvent>,
    leads: watch::Sender<Option<i32>>,
    /// The epoch of a new controller that sends no control requests yet. It first corrects the metadata that it has loaded.
    begins: Option<i32>,
    deletions: Deletions,
    /// The names of topics whose replicas are all gone.
    replicas_gone: mpsc::UnboundedReceiver<String>,
    /// What brokers have answered to control requests.
    reports: mpsc::UnboundedReceiver<Event>,
    /// Gets the id of a broker that has lost a log directory.
    failed_dirs: watch::Sender<FailedDirs>,
    stop: CancellationToken,
    /// Ends the task when the store is dropped.
    _guard: DropGuard,
}

/// What follows from znodes that were read together.
#[derive(Default)]
struct ReadEffects {
    observed: Vec<CommittedBatch>,
    /// These write the ids that topic znodes lack.
    ids: Vec<Op>,
    /// What to read next.
    read: Vec<Target>,
}

/// An append that is not confirmed.
struct Write {
    first_offset: i64,
    /// The topics whose deletion begins.
    deletes: Vec<String>,
    multis: Arc<[Vec<Op>]>,
}

impl ZooKeeperStore {
    /// Connects, and takes part in the election. The caller runs a tokio runtime.
    pub fn start(settings: Settings, entropy: Entropy) -> Self {
        let candidate = settings.candidate.clone();
        let (store, keeper) = Self::with_keeper(settings, entropy, steady_ms().unsigned_abs());
        tokio::spawn(keeper.run(candidate, store.stop.clone()));
        store
    }

    /// The same without a task: the caller drives the keeper.
    pub(crate) fn with_keeper(settings: Settings, entropy: Entropy, seed: u64) -> (Self, Keeper) {
        let (commands, orders) = mpsc::unbounded_channel();
        let (reporter, news) = mpsc::unbounded_channel();
        let keeper = Keeper::new(settings.candidate.broker_id, orders, reporter, seed);
        (Self::new(settings, entropy, commands, news), keeper)
    }

    fn new(
        settings: Settings,
        entropy: Entropy,
        commands: mpsc::UnboundedSender<(i32, Command)>,
        news: mpsc::UnboundedReceiver<KeeperEvent>,
    ) -> Self {
        let Settings { leads, deletions, replicas_gone, reports, failed_dirs, .. } = settings;
        let stop = CancellationToken::new();
        Self {
            entropy,
            tip: Loader::new(MetadataImage::empty()),
            multi_builder: None,
            notifications: Notifications::default(),
            age: NotificationAges::default(),
            unfinished: VecDeque::new(),
            outbox: Vec::new(),
            awaited: BTreeSet::new(),
            done: Vec::new(),
            events: VecDeque::new(),
            commands,
            news,
            leads,
            begins: None,
            deletions,
            replicas_gone,
            reports,
            failed_dirs,
            _guard: stop.clone().drop_guard(),
            stop,
        }
    }

    /// The next event, if there is one.
    #[cfg(feature = "simulation")]
    pub(crate) fn pop(&mut self) -> Option<StoreEvent> {
        loop {
            if let Some(event) = self.events.pop_front() {
                return Some(event);
            }
            self.settle();
            if let Ok(name) = self.replicas_gone.try_recv() {
                self.finish_deletions(name);
            } else if let Ok(report) = self.reports.try_recv() {
                return Some(StoreEvent::Asked(report));
            } else {
                let news = self.news.try_recv().ok()?;
                self.take_up(news);
            }
        }
    }

    /// Called when the controller has decided on all events. A new one starts sending control requests once its corrections
    /// are written.
    fn settle(&mut self) {
        self.flush();
        if self.unfinished.is_empty()
            && let Some(epoch) = self.begins.take()
        {
            self.leads.send_replace(Some(epoch));
        }
    }

    fn take_up(&mut self, news: KeeperEvent) {
        match news {
            KeeperEvent::Elected(elected) => self.begin(*elected),
            KeeperEvent::Written => {
                let deletes = self.unfinished.pop_front().map(|write| write.deletes).unwrap_or_default();
                deletes.iter().for_each(|name| self.deletions.is_written(name));
                self.commit();
            }
            KeeperEvent::Found(all) => self.compare_all(&all),
            KeeperEvent::SteppedBack => {
                self.multi_builder = None;
                self.begins = None;
                self.leads.send_replace(None);
                self.deletions.clear();
                self.unfinished.clear();
                self.outbox.clear();
                self.awaited.clear();
                self.done.clear();
                self.events.push_back(StoreEvent::Fenced);
            }
            KeeperEvent::Stopped => self.events.push_back(StoreEvent::Stopped),
            KeeperEvent::Failed(reason) => self.events.push_back(StoreEvent::Failed(reason)),
        }
    }

    /// This node is the controller: the znodes that it has read are the metadata.
    fn begin(&mut self, elected: Elected) {
        let Elected { multi_builder, tree, notifications } = elected;
        let mut without_id = Vec::new();
        let loaded = load::load(&tree, &mut |name| {
            without_id.push(TopicZnode::path(name));
            self.missing_id(&tree, name, multi_builder.epoch)
        });
        for (path, error) in &loaded.unreadable {
            tracing::error!(%error, path, "Ignoring an invalid znode");
        }
        let mut image = loaded.image;
        image.features.finalized_metadata_version = Some(LEVEL);
        let epoch = multi_builder.epoch;
        let provenance = Provenance {
            last_offset: self.tip.image().next_offset(),
            last_epoch: epoch,
            last_timestamp_ms: steady_ms(),
        };
        image.provenance = provenance;
        let loaded = StoreEvent::Snapshot(Box::new(image.clone()));
        let restarted = restarts::unnoticed(&image, &tree);
        self.tip = Loader::new(image);
        self.notifications = notifications;
        self.multi_builder = Some(multi_builder);
        self.begins = Some(epoch);
        let ids =
            without_id.iter().filter_map(|path| id_op(self.tip.image(), path, tree.get(path)?)).collect();
        self.write_ids(self.tip.image().next_offset(), ids);
        self.events.push_back(loaded);
        self.events.push_back(StoreEvent::Leading { epoch });
        self.events.extend(restarted.into_iter().map(StoreEvent::Asked));
        admin_znodes::places().into_iter().for_each(|place| self.read(vec![place]));
    }

    /// The id for a topic whose znode has none when this node is elected in `epoch`.
    fn missing_id(&mut self, tree: &Tree, name: &str, epoch: i32) -> Uuid {
        let partitions = format!("{}/partitions/", TopicZnode::path(name));
        if !tree.has_prefix(&partitions) {
            // No partition has ever had a leader, so the topic is new.
            return self.entropy.id();
        }
        // Another controller in between may have recreated the topic.
        let previous = Some(self.tip.image()).filter(|image| image.provenance.last_epoch == epoch - 1);
        // The derived id tells brokers to keep their logs, whatever id those have.
        previous
            .and_then(|image| image.topics.by_name(name))
            .map_or_else(|| derived_topic_id(name), |topic| topic.id)
    }

    /// Reads again, unless that is about to happen.
    fn read(&mut self, mut targets: Vec<Target>) {
        targets.retain(|target| self.awaited.insert(target.clone()));
        if !targets.is_empty() {
            self.outbox.push(Command::Read(targets));
        }
    }

    /// Compares what was read together with the image. An admin znode is always read alone.
    fn compare_all(&mut self, all: &[(Target, Found)]) {
        let first_offset = self.tip.image().next_offset();
        let mut consequences = ReadEffects::default();
        for (target, found) in all {
            self.awaited.remove(target);
            self.compare(target, found, &mut consequences);
        }
        let ReadEffects { observed, ids, read } = consequences;
        self.write_ids(first_offset, ids);
        if !observed.is_empty() {
            self.events.push_back(StoreEvent::Observed(observed));
            self.commit();
        }
        self.read(read);
    }

    /// Compares what was read with the image.
    fn compare(&mut self, target: &Target, found: &Found, consequences: &mut ReadEffects) {
        // What was read is older than a write that is under way. So it is read again, behind that write.
        if self.unfinished.iter().any(|write| is_overwritten(target, &write.multis)) {
            return consequences.read.push(target.clone());
        }
        if let Some(order) = admin_znodes::order(target, found, |name| self.deletions.has(name)) {
            self.done.extend(order.paths);
            self.events.push_back(StoreEvent::Asked(order.event));
            return;
        }
        if let Some((broker, path)) = admin_znodes::failed_dir(target, found) {
            self.failed_dirs.send_modify(|failures| *failures.entry(broker).or_default() += 1);
            self.done.push(path);
            return;
        }
        // The deletion of all these topics has begun.
        if target.path() == admin_znodes::DELETIONS {
            return;
        }
        if let ZnodeKind::Topic(name) = ZnodeKind::of(target.path())
            && self.deletions.has(&name)
        {
            return;
        }
        let image = self.tip.image();
        let difference = match (target, found) {
            (Target::Children(folder), Found::Children(names)) => {
                if NOTIFICATIONS.contains(&folder.as_str()) {
                    self.done.extend(self.age.outdated(folder, names, steady_ms()));
                }
                let mut unread = self.notifications.unread(folder, names);
                // The znodes of a deleted topic stay until its replicas are gone.
                unread.retain(|name| folder != TOPICS || !self.deletions.has(name));
                Ok(diff::children(image, folder, &unread))
            }
            (Target::Data(path), Found::Data(znode)) => {
                if let Some(multi_builder) = &mut self.multi_builder {
                    multi_builder.note(path, znode.as_ref());
                }
                diff::data(image, path, znode.as_ref(), &mut |_| self.entropy.id())
            }
            _ => return,
        };
        match difference {
            Ok(difference) => {
                consequences.observed.extend(self.observe(difference.records));
                consequences
                    .ids
                    .extend(found.data().and_then(|znode| id_op(self.tip.image(), target.path(), znode)));
                consequences.read.extend(difference.read.into_iter().map(Target::Data));
            }
            Err(error) => {
                tracing::error!(%error, target = target.path(), "Ignoring an invalid change in ZooKeeper")
            }
        }
    }

    /// Puts records of somebody else behind all records so far.
    fn observe(&mut self, records: Vec<Record>) -> Option<CommittedBatch> {
        let epoch = self
            .multi_builder
            .as_ref()
            .map(|multi_builder| multi_builder.epoch)
            .filter(|_| !records.is_empty())?;
        let before = self.tip.clone();
        let (base_offset, timestamp_ms) = (self.tip.image().next_offset(), steady_ms());
        for (offset, record) in (base_offset..).zip(&records) {
            if let Err(error) = self.tip.replay(offset, epoch, timestamp_ms, record) {
                tracing::error!(%error, "Ignoring a change that conflicts with other znodes");
                self.tip = before;
                return None;
            }
        }
        self.tip.publish();
        let last_offset = self.tip.image().next_offset() - 1;
        Some(CommittedBatch { base_offset, last_offset, epoch, timestamp_ms, records })
    }

    /// Reports how far the records are committed: up to the first write that is not confirmed.
    fn commit(&mut self) {
        let end = self.unfinished.front().map_or(self.tip.image().next_offset(), |write| write.first_offset);
        self.events.push_back(StoreEvent::Committed(end));
    }

    /// Writes the ids that topic znodes lack. No broker learns of a newly assigned id before that.
    fn write_ids(&mut self, first_offset: i64, ids: Vec<Op>) {
        if let Some(multi_builder) = self.multi_builder.as_ref().filter(|_| !ids.is_empty()) {
            let multis = multi_builder.multis_of(ids);
            self.queue(first_offset, multis, Vec::new());
        }
    }

    fn queue(&mut self, first_offset: i64, multis: Vec<Vec<Op>>, deletes: Vec<String>) {
        let multis: Arc<[Vec<Op>]> = multis.into();
        self.unfinished.push_back(Write { first_offset, deletes, multis: Arc::clone(&multis) });
        self.outbox.push(Command::Write(multis));
    }

    /// All replicas of a deleted topic are gone: its znodes go too, together with those of other such topics.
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
        // The task has ended only if it was stopped, or after it has reported a failure.
        let _ = self.commands.send((multi_builder.epoch, command));
    }
}

/// Writes the id that a topic has in the image into its znode, if that has none. Tools from before Kafka 2.8 create topics
/// without an id, and drop it when they add partitions (KAFKA-14190).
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
        let mut tip = self.tip.clone();
        let timestamp_ms = steady_ms();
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
        // The loop is deciding on these admin znodes.
        op::expect(&self.done.iter().map(String::as_str).collect(), &mut multis);
        self.tip = tip;
        self.multi_builder = Some(multi_builder);
        let deleted = deltas.iter().flat_map(|delta| delta.changes.topics_deleted.values());
        let deleted = deleted.map(|deleted| {
            self.deletions.begin(&deleted.0);
            deleted.0.name.to_string()
        });
        let deleted = deleted.collect();
        self.queue(first_offset, multis, deleted);
        // Reading a new topic sets the watch on its znode.
        let created = deltas.iter().flat_map(|delta| &delta.changes.topics_created);
        let created = created.filter_map(|id| self.tip.image().topics.by_id(*id));
        let created = created.map(|topic| Target::Data(TopicZnode::path(&topic.name))).collect();
        self.read(created);
        Ok(())
    }

    fn flush(&mut self) {
        let mut done = std::mem::take(&mut self.done);
        // A topic's deletion marker stays until its replicas are gone.
        done.retain(|path| !admin_znodes::deleted_topic(path).is_some_and(|name| self.deletions.has(name)));
        if let Some(multi_builder) = self.multi_builder.as_ref().filter(|_| !done.is_empty()) {
            let delete = |path| Op::Delete { path, version: None };
            let multis = multi_builder.multis_of(done.into_iter().map(delete).collect());
            self.queue(self.tip.image().next_offset(), multis, Vec::new());
        }
        std::mem::take(&mut self.outbox).into_iter().for_each(|command| self.send(command));
    }

    async fn next(&mut self) -> StoreEvent {
        loop {
            if let Some(event) = self.events.pop_front() {
                return event;
            }
            self.settle();
            tokio::select! {
                Some(name) = self.replicas_gone.recv() => self.finish_deletions(name),
                Some(report) = self.reports.recv() => return StoreEvent::Asked(report),
                news = self.news.recv() => match news {
                    Some(news) => self.take_up(news),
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
