//! The table of deliberate bugs. Each row has the bug's name on the command line, and the edits that plant
//! it.

use crate::edit::{Edit, before, insert, instead};

macro_rules! bugs {
    ($($(#[doc = $doc:literal])+ $bug:ident = $name:literal [$($edit:expr),+ $(,)?])+) => {
        /// A bug that can be planted.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum Bug {
            $($(#[doc = $doc])+ $bug,)+
        }

        impl Bug {
            /// All bugs.
            pub const ALL: &[Bug] = &[$(Bug::$bug,)+];

            /// The name of the bug on the command line.
            pub fn name(self) -> &'static str {
                match self { $(Bug::$bug => $name,)+ }
            }

            /// The edits that plant the bug.
            pub fn edits(self) -> Vec<Edit> {
                match self { $(Bug::$bug => vec![$($edit),+],)+ }
            }
        }
    };
}

bugs! {
    /// A voter grants its vote to every candidate, even if the candidate's log is behind.
    VoteWithoutLogCheck = "vote-without-log-check" [
        instead(
            "crates/raft/src/node/election.rs",
            "(request.last_epoch, request.last_offset) >= self.log_in_elections() && \
             !self.withholds_vote(&request.candidate, request.last_offset)",
            "true",
        ),
    ]

    /// A static voter whose disk was replaced votes like any other, although it has forgotten what it acknowledged.
    NewcomerVotes = "newcomer-votes" [
        before("crates/raft/src/node/newcomer.rs", "if last_offset == 0", "return false;"),
    ]

    /// A leader commits entries of earlier epochs by counting replicas, before a majority
    /// has an entry of its own epoch.
    EarlierEpochCommitted = "earlier-epoch-committed" [
        instead("crates/raft/src/node/leader.rs", "offset > leader.epoch_start_offset", "true"),
    ]

    /// The leader's high watermark is the highest log end of any voter, not the one that a majority has reached.
    MinorityCommits = "minority-commits" [
        instead("crates/raft/src/node/leader.rs", "offsets.get(offsets.len() / 2)", "offsets.first()"),
    ]

    /// Requests and responses are sent before the metadata log is synced to the disk.
    MetadataNotSynced = "metadata-not-synced" [
        instead("controller/src/store/kraft/quorum.rs", "self.node.log_mut().sync()", "Ok(())"),
    ]

    /// The controller responds as soon as it has decided, and does not wait for the commit.
    AnswerBeforeCommit = "answer-before-commit" [
        insert(
            "controller/src/controller/decision.rs",
            "if wrote || outgoing.is_some()",
            "let outgoing = outgoing.and_then(|(reply, response)| if BUG { send(reply, response, \
             last_offset); None } else { Some((reply, response)) });",
        ),
    ]

    /// A replica outside of the ISR and the ELR can be elected.
    UncleanElection = "unclean-election" [
        insert(
            "controller/src/decide/partition_change.rs",
            "if is_unclean && let Some(leader)",
            "let is_unclean = is_unclean || BUG;",
        ),
    ]

    /// In an election, the replica of any active broker counts as in sync, even if it is behind. Fencing is ignored.
    FencedLeader = "fenced-leader" [
        instead(
            "controller/src/decide/partition_change.rs",
            "transition.arriving == Some(broker) || registration.is_active()",
            "true",
        ),
    ]

    /// A broker that restarts after a crash stays in the ISR and the ELR.
    UncleanRestartForgiven = "unclean-restart-forgiven" [
        before("controller/src/decide/brokers.rs", "let in_isr =", "return Changes::default();"),
    ]

    /// The partition epoch and the leader epoch of an AlterPartition request are not checked.
    StaleAlterPartition = "stale-alter-partition" [
        instead(
            "controller/src/decide/alter_partition.rs",
            "request.leader_epoch < partition.leader_epoch",
            "false",
        ),
        instead(
            "controller/src/decide/alter_partition.rs",
            "request.partition_epoch < partition.partition_epoch",
            "false",
        ),
    ]

    /// A new leader does not get a new leader epoch.
    LeaderEpochKept = "leader-epoch-kept" [
        instead("crates/metadata/src/partition.rs", "i32::from(leader_changes)", "0"),
    ]

    /// A fenced broker stays in the ISR.
    FencedStaysInIsr = "fenced-stays-in-isr" [
        before(
            "controller/src/decide/heartbeat.rs",
            "if changes.is_last { changes.records.push( if view",
            "changes = Changes::default();",
        ),
    ]

    /// A follower joins the ISR before it has all committed records.
    EarlyIsrExpansion = "early-isr-expansion" [
        instead(
            "broker/src/replica/rules/leadership.rs",
            "has_committed_records && has_log_start && !is_stuck",
            "true",
        ),
    ]

    /// The high watermark does not wait for replicas that are proposed for the ISR or will soon be.
    MinimalIsrCommits = "minimal-isr-commits" [
        before(
            "broker/src/replica/rules/leadership.rs",
            "let mut high_watermark = leader_end;",
            "return self.followers.iter().filter(|(id, _)| isr.contains(id)).map(|(_, f)| \
             f.log_end_offset).fold(leader_end, i64::min);",
        ),
    ]

    /// The high watermark does not wait for the slowest member of the ISR.
    HighWatermarkPastIsr = "high-watermark-past-isr" [
        before(
            "broker/src/replica/rules/leadership.rs",
            "let mut high_watermark = leader_end;",
            "return self.followers.iter().filter(|(id, _)| isr.contains(id)).map(|(_, f)| \
             f.log_end_offset).max().unwrap_or(leader_end);",
        ),
    ]

    /// The high watermark rises while the ISR is smaller than `min.insync.replicas`.
    CommitBelowMinIsr = "commit-below-min-isr" [
        instead("broker/src/replica/rules/commit.rs", "self.isr.len() < self.required_isr(log.settings)", "false"),
    ]

    /// A starting broker applies old metadata to its replicas before it applies the newest.
    StaleStart = "stale-start" [
        before(
            "broker/src/broker.rs",
            "let delta = source.next().await.ok_or(StartError::NoMetadata)?; reached =",
            "apply_backlog(ctx, std::mem::take(&mut backlog));",
        ),
    ]

    /// A follower truncates to its high watermark when the leader changes (before KIP-101).
    TruncateToHighWatermark = "truncate-to-high-watermark" [
        before(
            "broker/src/replica/partition/roles.rs",
            "Ok(effects.applied)",
            "if matches!(effects.applied, Applied::Follows | Applied::Resigned) { self.truncate(&mut state, \
             super::Truncation::To(self.high_watermark()))?.remove().ok(); }",
        ),
    ]

    /// A leader does not compare the epochs of a follower's log with its own.
    NoDivergingEpoch = "no-diverging-epoch" [
        instead(
            "broker/src/replica/partition/reading.rs",
            "epoch < reader.last_fetched_epoch || end < reader.fetch_offset",
            "false",
        ),
    ]

    /// The response to an old ISR proposal of a leader also cancels its newer proposal.
    StaleIsrAnswer = "stale-isr-answer" [
        instead("broker/src/replica/rules/isr.rs", "self.partition_epoch != partition_epoch", "false"),
    ]

    /// A leader does not resign when the metadata names another leader.
    LeaderForEver = "leader-for-ever" [
        before(
            "broker/src/replica/rules/roles.rs",
            "let has_caught_up =",
            "if self.is_leader() { return; }",
        ),
    ]

    /// A write with acks=all is acknowledged as soon as the leader has appended it.
    AckAtAppend = "ack-at-append" [
        instead(
            "broker/src/replica/acks.rs",
            "self.ack.results.lock().by_index[self.index]",
            "Some(ErrorCode::NONE)",
        ),
    ]

    /// A write with acks=1 is acknowledged before the leader's sync.
    AckBeforeSync = "ack-before-sync" [
        instead("broker/src/replica/rules/commit.rs", "self.durable_end(log) < end", "false"),
    ]

    /// The high watermark does not wait for the leader's own disk.
    CommitBeforeSync = "commit-before-sync" [
        instead("broker/src/replica/rules/commit.rs", "replicated.min(self.durable_end(log))", "replicated"),
    ]

    /// The end of a sync also acknowledges the writes that have arrived during it.
    SyncCoversLaterWrites = "sync-covers-later-writes" [
        instead("broker/src/replica/rules/syncs.rs", "self.durable_end(&step.log)", "step.log.end"),
    ]

    /// A follower's fetch acknowledges records that it has not synced.
    FetchBeforeSync = "fetch-before-sync" [
        instead("broker/src/tasks/replica_fetcher/fetcher.rs", "state.needs_sync()", "false"),
    ]

    /// A leader that is cut off goes on acknowledging acks=1 alone.
    LeaderWithoutDoubt = "leader-without-doubt" [
        instead("broker/src/replica/rules/doubt.rs", "self.isr.len() > 1 || self.has_eligible_replicas || has_proposal", "false"),
    ]

    /// The sync of the records in a new segment leaves out the segment's name.
    NewSegmentUnsynced = "new-segment-unsynced" [
        instead("crates/storage/src/log/flush.rs", "self.dir_changes > self.dir_synced", "false"),
    ]

    /// A replica with damage in the middle of its log keeps the records after the damage, although
    /// other replicas have all records.
    TailAfterDamage = "tail-after-damage" [
        before(
            "broker/src/replica/rules.rs",
            "match self.loss { Loss::Hole(offset)",
            "return None;",
        ),
    ]

    /// A leader that was elected from outside the in-sync set serves clients before it has compared its log with the others.
    LeaderUnheard = "leader-unheard" [
        instead("broker/src/replica/rules/recovering.rs", "registration.replicas.len() <= 1", "true"),
    ]

    /// A broker that lost records after a clean stop registers as if it still had them.
    LossForgotten = "loss-forgotten" [
        before("broker/src/replica/manager/load.rs", "if has_lost { -1 }", "return clean.unwrap_or(-1);"),
    ]

    /// After a leader lost its leadership and got it back, a batch still waits for its commit. The log may have other
    /// records at its offsets by then.
    AckAfterResignation = "ack-after-resignation" [
        before("broker/src/replica/acks.rs", "self.complete(i64::MAX, error);", "return;"),
    ]

    /// A follower that searches for its position in the log must wait for the high watermark. The high watermark may
    /// in turn wait for this follower.
    FollowerWaitsForCommit = "follower-waits-for-commit" [
        instead("broker/src/api/list_offsets.rs", "!waits", "false"),
    ]

    /// After a restart, or after a log has moved to another directory, only the last batch of each producer is known.
    ProducersForgotten = "producers-forgotten" [
        before("broker/src/replica/partition.rs", "copy.take_producers(", "state.log = copy; return Ok(());"),
        instead(
            "crates/storage/src/producer_state/snapshot.rs",
            "producer.1.batches()",
            "&producer.1.batches()[producer.1.batches().len().saturating_sub(1)..]",
        ),
        instead("crates/storage/src/producer_state/snapshot.rs", "entry.batches().len().max(1)", "1"),
    ]

    /// Consumers can read above the high watermark.
    UncommittedRead = "uncommitted-read" [
        before("broker/src/replica/partition.rs", "match bound {", "return self.log_end;"),
    ]

    /// A follower adopts the leader's high watermark although its own log does not reach it, and
    /// serves consumers up to there.
    HighWatermarkBeyondLog = "high-watermark-beyond-log" [
        instead(
            "broker/src/replica/rules/commit.rs",
            "of_leader.min(step.log.end)",
            "of_leader",
        ),
    ]

    /// In ZooKeeper mode, a controller writes without checking `/controller_epoch`.
    ControllerEpochUnchecked = "controller-epoch-unchecked" [
        instead(
            "controller/src/store/zookeeper/multis.rs",
            "ops::ops(delta, &self.writer())",
            "let mut multis = ops::ops(delta, &self.writer()); multis.iter_mut().for_each(|multi| \
             multi.retain(|op| !matches!(op, Op::Check { .. }))); multis",
        ),
    ]

    /// In ZooKeeper mode, a broker follows the control requests of an old controller.
    StaleControllerObeyed = "stale-controller-obeyed" [
        instead(
            "broker/src/metadata_source/zookeeper/fencing.rs",
            "self.controller_epoch < newest.epoch",
            "false",
        ),
    ]

    /// In ZooKeeper mode, a controller does not repeat a control request whose connection has ended.
    ControlRequestForgotten = "control-request-forgotten" [
        insert(
            "controller/src/zookeeper/control_requests.rs",
            "Err(error) => self.warn(&error),",
            "Err(error) if BUG => { self.warn(&error); self.queue.requests.pop_front(); }",
        ),
        insert("controller/src/zookeeper/control_requests/queue.rs", "requests: VecDeque<", "pub(crate)"),
    ]

    /// A member of a consumer group gets a partition that another member may still read.
    HeldPartitionGiven = "held-partition-given" [
        insert(
            "crates/coordinator/src/group/consumer/reconcile.rs",
            "let from_epoch =",
            "let is_held = |topic, partition| !BUG && is_held(topic, partition);",
        ),
    ]

    /// The group does not wait until a member says that it has given up partitions.
    RevocationAssumed = "revocation-assumed" [
        instead(
            "crates/coordinator/src/group/consumer/reconcile.rs",
            "owned.is_none_or(|owned| owned.intersects(partitions))",
            "false",
        ),
    ]

    /// When a classic group becomes a consumer group, the partitions that its members reported in JoinGroup are ignored.
    ClaimsForgotten = "claims-forgotten" [
        before("crates/coordinator/src/group/consumer/convert.rs", "for claim in claims", "return;"),
    ]

    /// When a consumer group becomes a classic group, the target assignments are stored in place of the owned partitions.
    TargetsTakenForHeld = "targets-taken-for-held" [
        instead(
            "crates/coordinator/src/group/consumer/convert.rs",
            "self.members.get(member_id).map(|member| member.current.held().collect())",
            "self.targets.get(member_id).cloned()",
        ),
    ]

    /// A classic member that was removed from a consumer group comes back with its old partitions.
    RemovedMemberForgiven = "removed-member-forgiven" [
        instead(
            "crates/coordinator/src/group/consumer/classic_members.rs",
            "was_removed && !owned.is_empty()",
            "false",
        ),
    ]

    /// A member that has not joined in time stays in the classic group.
    AbsentMemberKept = "absent-member-kept" [
        instead(
            "crates/coordinator/src/group/classic/join.rs",
            "member.joining.is_none() && member.instance_id.is_none()",
            "false",
        ),
    ]

    /// The end of a transaction does not give the producer a new epoch.
    ProducerEpochKept = "producer-epoch-kept" [
        before(
            "crates/coordinator/src/transaction/state.rs",
            "Self { producer: Producer { id, epoch: epoch.saturating_add(1) }",
            "return Self { last_epoch: epoch, ..self };",
        ),
    ]

    /// The client learns how its transaction ended before the decision is committed.
    DecisionToldEarly = "decision-told-early" [
        insert(
            "crates/coordinator/src/transaction/shard.rs",
            "self.await_commit(appended, Change::To(id.clone(), next)",
            "let response = if BUG { cx.responses.extend(response); None } else { response };",
        ),
    ]

    /// A transaction ends when the markers of an earlier one are written.
    StaleOrderFinishes = "stale-order-finishes" [
        instead(
            "crates/coordinator/src/transaction/shard.rs",
            "self.pending_markers.get(&markers.id) == Some(&markers.number)",
            "true",
        ),
    ]

    /// A transaction that has timed out is never aborted.
    LateTransactionForgotten = "late-transaction-forgotten" [
        instead(
            "crates/coordinator/src/transaction/state.rs",
            "self.started_ms.saturating_add(i64::from(self.timeout_ms)) < now_ms",
            "false",
        ),
    ]

    /// When a partition is added to a transaction, the coordinator forgets the others.
    EarlierPartitionsForgotten = "earlier-partitions-forgotten" [
        before(
            "crates/coordinator/src/transaction/state.rs",
            "for (topic, added) in partitions",
            "next.partitions.clear();",
        ),
    ]
}
