//! Runs the scripts in `broker/tests/replication` against the rules of the replica on broker 1. This module stands
//! in for the shell: its log is a few offsets, and it describes each effect instead of carrying it out.

use ::scripts::Args;
use metadata::partition::LeaderRecoveryState;
use protocol::batch::BatchBuilder;

use super::*;
use crate::replica::partition::tests::settings_source;

/// Kafka's defaults.
const TIMING: Timing = Timing { session_ms: 9_000, heartbeat_interval_ms: 2_000, fetch_wait_ms: 500 };

struct Cluster {
    has_elr: bool,
    contact: Contact,
}

impl ClusterView for Cluster {
    fn may_join_isr(&self, _: i32, _: i64) -> bool {
        true
    }

    fn can_hand_over_to(&self, _: i32) -> bool {
        true
    }

    fn has_elr(&self) -> bool {
        self.has_elr
    }

    fn is_zookeeper_mode(&self) -> bool {
        !self.has_elr
    }

    fn contact(&self) -> Contact {
        self.contact
    }
}

struct World {
    replica: Replica,
    cluster: Cluster,
    settings: TopicSettings,
    end: i64,
    synced: i64,
    /// The end of the log when the running sync began.
    syncing_to: i64,
    epoch_start: i64,
    now_ms: i64,
    registration: PartitionRegistration,
    proposed: Option<IsrChange>,
    /// The writes that wait, by their offsets.
    writes: Vec<(i64, Awaited)>,
}

impl World {
    /// A replica that has just been opened.
    fn start(args: &Args<'_>) -> Self {
        let mut settings = settings_source().default_topic();
        let config = Arc::make_mut(&mut settings.log);
        config.flush_messages = if args.plain.contains(&"without-syncs") { i64::MAX } else { 1 };
        config.cleanup_compact = args.plain.contains(&"compacted");
        settings.topic.min_insync_replicas = args.number("min-isr", 1) as i32;

        let end = args.number("end", 0);
        let loss = match args.named.get("loss") {
            None => Loss::None,
            Some(&"possible") => Loss::Possible,
            Some(&"tail") => Loss::Tail,
            Some(offset) => Loss::Hole(offset.parse().unwrap()),
        };
        Self {
            replica: Replica::new(1, end, loss),
            cluster: Cluster { has_elr: !args.plain.contains(&"zookeeper"), contact: Contact::default() },
            settings,
            end,
            synced: end,
            syncing_to: end,
            epoch_start: -1,
            now_ms: 1_000_000,
            registration: PartitionRegistration {
                leader_epoch: -1,
                partition_epoch: -1,
                ..Default::default()
            },
            proposed: None,
            writes: Vec::new(),
        }
    }

    fn log(&self) -> LogView<'_> {
        LogView {
            start: 0,
            end: self.end,
            synced: self.synced,
            epoch_start: self.epoch_start,
            settings: &self.settings,
        }
    }

    fn step(&mut self, input: Input<'_>) -> Vec<String> {
        let (settings, loss) = (self.settings.clone(), self.replica.loss);
        let log = LogView {
            start: 0,
            end: self.end,
            synced: self.synced,
            epoch_start: self.epoch_start,
            settings: &settings,
        };
        let effects = self.replica.step(input, log, &self.cluster, self.now_ms);

        let isr = |change: &IsrChange| Vec::from_iter(change.isr.iter().map(|(id, _)| *id));
        let lines = [
            effects.is_rejected.then(|| "rejected".to_owned()),
            (effects.applied != Applied::Unchanged).then(|| format!("role: {:?}", effects.applied)),
            (self.replica.loss != loss).then(|| format!("loss: {:?}", self.replica.loss)),
            effects.notice.map(|notice| format!("log: {notice:?}")),
            effects.start_sync.then(|| "request a sync".to_owned()),
            effects.end_linger.then(|| "stop lingering".to_owned()),
            (effects.next_sync != NextSync::None).then(|| format!("next sync: {:?}", effects.next_sync)),
            effects.wake_followers.then(|| "wake the followers".to_owned()),
            effects.propose.as_ref().map(|change| format!("propose the ISR {:?}", isr(change))),
            effects.report_lost.then(|| "report this replica as lost".to_owned()),
            effects.high_watermark.map(|offset| format!("high watermark {offset}")),
        ];
        let mut lines = Vec::from_iter(lines.into_iter().flatten());

        let is_complete = |awaited| match awaited {
            Awaited::Sync(offset) => effects.synced_to >= Some(offset),
            Awaited::Commit { offset, .. } => effects.high_watermark >= Some(offset),
        };
        let ended =
            self.writes.extract_if(.., |(_, awaited)| effects.fail_writes.is_some() || is_complete(*awaited));
        let result = effects.fail_writes.map_or("complete", |error| error.name());
        lines.extend(ended.map(|(offset, _)| format!("write {offset}: {result}")));
        self.proposed = effects.propose.or(self.proposed.take());
        lines
    }

    /// A change of the leader begins a new leader epoch.
    fn register(&mut self, args: &Args<'_>) -> Vec<String> {
        let state = &mut self.registration;
        let is_recovering = args.plain.contains(&"recovering");
        state.leader = args.number("leader", state.leader.into()) as i32;
        state.leader_epoch += i32::from(args.named.contains_key("leader"));
        state.partition_epoch = self.replica.partition_epoch + 1;
        state.isr = args.ids("isr").unwrap_or(self.replica.isr.to_vec());
        state.replicas = args.ids("replicas").unwrap_or(state.replicas.clone());
        state.elr = args.ids("elr").unwrap_or_default();
        state.adding_replicas = args.ids("adding").unwrap_or_default();
        state.leader_recovery_state =
            if is_recovering { LeaderRecoveryState::Recovering } else { LeaderRecoveryState::Recovered };
        self.step(Input::Registration(&self.registration.clone()))
    }

    fn produce(&mut self, args: &Args<'_>) -> Vec<String> {
        let requested = Acks::of(args.named["acks"].parse().unwrap_or(-1)).unwrap();
        let acks = match self.replica.admit(requested, &self.settings, &self.cluster, self.now_ms) {
            Ok(acks) => acks,
            Err(error) => return vec![format!("refused: {}", error.name())],
        };

        let offset = self.end;
        self.end += 1;
        let bytes = (args.number("mib", 0) as usize) << 20;
        let has_rolled = args.plain.contains(&"rolls");
        let mut lines = self.step(Input::Appended { acks, bytes, is_marker: false, has_rolled });

        let awaited = self.replica.awaited(acks, self.end, &self.log());
        self.writes.extend(awaited.map(|awaited| (offset, awaited)));
        lines.push(match awaited {
            None => format!("write {offset}: complete"),
            Some(Awaited::Sync(end)) => format!("write {offset} waits for the sync up to {end}"),
            Some(Awaited::Commit { times_out: true, .. }) => format!("write {offset} waits for its commit"),
            Some(Awaited::Commit { .. }) => format!("write {offset} waits for its commit, without a timeout"),
        });
        lines
    }

    fn fetch(&mut self, args: &Args<'_>) -> Vec<String> {
        let (id, offset) = (args.plain[0].parse().unwrap(), args.number("offset", 0));
        let has_space = !args.plain.contains(&"without-space");
        let broker_epoch = args.number("broker-epoch", 7);
        let mut lines = self.step(Input::FollowerFetched(FollowerFetch {
            id,
            offset,
            log_start_offset: 0,
            broker_epoch,
            has_space,
        }));

        if offset < self.end {
            let is_held = self.replica.holds_back(offset, &self.log());
            lines.push(format!(
                "broker {id} {} {offset}..{}",
                if is_held { "waits for" } else { "gets" },
                self.end
            ));
        }
        lines
    }

    /// The response to the last proposal, or to one from the partition epoch before (`stale`).
    fn respond(&mut self, args: &Args<'_>) -> Vec<String> {
        let IsrChange { leader_epoch, partition_epoch, isr } = self.proposed.clone().unwrap();
        let isr = isr.iter().map(|(id, _)| *id).collect();
        let committed = args
            .plain
            .contains(&"accepts")
            .then_some(CommittedIsr { isr, partition_epoch: partition_epoch + 1 });
        let partition_epoch = partition_epoch - i32::from(args.plain.contains(&"stale"));
        self.step(Input::IsrResponse { leader_epoch, partition_epoch, committed })
    }

    fn copy(&mut self, args: &Args<'_>) -> Vec<String> {
        self.epoch_start = if args.plain.contains(&"new-epoch") { self.end } else { self.epoch_start };
        self.end = args.number("end", self.end);
        let expiring_end = args.plain.contains(&"expiring").then_some(self.end);
        self.step(Input::Copied { leader_high_watermark: args.number("high-watermark", 0), expiring_end })
    }

    /// A reader finds a damaged batch of one record.
    fn damage(&mut self, args: &Args<'_>) -> Vec<String> {
        let offsets = args.number("offset", 0)..args.number("offset", 0) + 1;
        let mut lines = self.step(Input::Damaged(offsets.clone()));
        lines.push(format!("reader gets {}", self.replica.error_for_damage(&offsets).name()));
        lines
    }

    /// The leader's next batch comes after a gap. The follower's last one is some hours old.
    fn skip(&self, args: &Args<'_>) -> Vec<String> {
        let mut batch = BatchBuilder::new(self.end + args.number("gap", 1));
        batch.push_pair(0, Some(b"key"), Some(b"value"));
        let (own, age_ms) = (args.number("own", 0), || Some(args.number("hours", 0) * 3_600_000));

        let tombstones = match args.number("tombstones-from", -1) {
            -1 => Tombstones::estimate(own, (&batch.build(), 50), &self.log(), age_ms),
            of_leader => Tombstones::compare(own, of_leader, &self.log()),
        };
        vec![format!("tombstones: {tombstones:?}")]
    }

    fn report(&mut self, args: &Args<'_>) -> Vec<String> {
        let end = LogEnd { epoch: 0, offset: args.number("end", 0) };
        let comparison = if end.offset > self.end { Comparison::HasMore } else { Comparison::HasNoMore };
        self.step(Input::FollowerReported {
            id: args.plain[0].parse().unwrap(),
            broker_epoch: 7,
            end,
            comparison,
        })
    }
}

impl ::scripts::World for World {
    fn run(&mut self, line: &str) -> Vec<String> {
        let (command, rest) = line.split_once(' ').unwrap_or((line, ""));
        let args = Args::parse(rest);

        // Some commands change the world before the rules hear of it, or instead.
        let contact = self.cluster.contact;
        match command {
            "start" => *self = Self::start(&args),
            "wait" => self.now_ms += rest.parse::<i64>().unwrap(),
            "heartbeat" => self.cluster.contact = contact.renewed(self.now_ms, TIMING, self.now_ms),
            "lost-heartbeat" => self.cluster.contact = contact.asked(self.now_ms),
            "shut-down" => self.cluster.contact = contact.leaving(),
            "sync-begins" => self.syncing_to = self.end,
            "sync-ends" => self.synced = self.syncing_to,
            "truncate" => (self.end, self.synced) = (args.number("end", 0), args.number("end", 0)),
            _ => {}
        }

        match command {
            "start" | "wait" | "heartbeat" | "lost-heartbeat" | "shut-down" => Vec::new(),
            "metadata" => self.register(&args),
            "produce" => self.produce(&args),
            "consume" if self.replica.is_cut_off(&self.cluster, self.now_ms) => {
                vec![format!("consumer reads up to {}, and is sent away", self.replica.high_watermark)]
            }
            "hand-over" => self.step(Input::Handover {
                end: self.replica.answered_end().unwrap(),
                began_ms: self.now_ms - args.number("after", 0),
            }),
            "consume" => vec![format!("consumer reads up to {}", self.replica.high_watermark)],
            "fetch" => self.fetch(&args),
            "controller" => self.respond(&args),
            "copy" => self.copy(&args),
            "report" => self.report(&args),
            "sync-begins" => self.step(Input::SyncBegan),
            "sync-ends" => self.step(Input::Synced(Duration::from_millis(6))),
            "sync-fails" => self.step(Input::SyncFailed(ErrorCode::KAFKA_STORAGE_ERROR)),
            "truncate" => self.step(Input::Truncated { is_full: false }),
            "damage" => self.damage(&args),
            "leader-is-damaged" => self.step(Input::LeaderDamaged(args.number("offset", 0))),
            "leader-skips" => self.skip(&args),
            "out-of-space" => self.step(Input::OutOfSpace),
            "check-lag" => self.step(Input::LagCheck),
            "check-recovery" => self.step(Input::RecoveryCheck),
            _ => panic!("unknown command: {line}"),
        }
    }
}

#[test]
fn rules_match_the_recorded_traces() {
    ::scripts::check("tests/replication", || World::start(&Args::parse("")));
}
