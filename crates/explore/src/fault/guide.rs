//! What the report says about each kind of fault: the usual fix, and what a test must do for the fault to be
//! tried.

use std::collections::BTreeSet;

use super::Kind;
use crate::harm::Harm;

const PRODUCES: &str = "produces a record with a Kafka client";
const PRODUCES_WITH_ACKS: &str = "produces a record with a Kafka client, and with acks=1 or acks=all";
const COMMITS: &str = "commits an offset as a member of a group; wait for the group's lag to reach 0";
const TRANSACTS: &str = "commits a transaction";
const CONSUMES: &str = "consumes records that it has seeded, or commits the offsets of what it consumes";

impl Kind {
    /// What the cluster saw says more about the bug than the fault does.
    pub(crate) fn fix(self, harms: &BTreeSet<Harm>) -> &'static str {
        if harms.contains(&Harm::Skipped) {
            "set auto.offset.reset=earliest or commit the starting position, and never commit beyond the processed records"
        } else if harms.contains(&Harm::Stalled) && self.needs_rejoin() {
            "keep polling after a failed commit or a rebalance, and commit again"
        } else {
            self.usual_fix()
        }
    }

    fn usual_fix(self) -> &'static str {
        match self {
            Self::LostResponse => {
                "set enable.idempotence=true, leave retries to the client, and keep polling after a failed commit"
            }
            Self::MemberRemoved => {
                "keep polling after a failed commit and commit again, make processing idempotent, and in a transaction send the offsets to it"
            }
            Self::NotEnoughReplicas => "enable retries and idempotence, and check each delivery result",
            Self::LeaderLoss => "set acks=all",
            Self::RejectedAfterCommit => "commit an offset only after its output is acknowledged",
            Self::TransactionAborted => "seek to the committed offsets after an abort",
            Self::RecordRejected => {
                "check each delivery result, and report a failure before you commit or return"
            }
            Self::ShortFetch => {
                "poll in a loop, and compare the position with the end offset to know that you have read everything"
            }
            Self::SlowFetch => {
                "treat an empty poll as normal, and handle every record and partition of a poll"
            }
            Self::SlowProduce => {
                "wait for the delivery result, and flush without a short timeout before you close the producer"
            }
            Self::Rebalance => "consume in a loop",
            Self::RemovedAfterCommit => "commit the offset after the last processed record, and no further",
            Self::LeaderMove => "let the client retry",
            Self::CoordinatorMove => "retry the commit",
            Self::BootstrapDown => "pass all addresses to the client",
            Self::TransactionTimeout => {
                "abort, or replace the producer if the error is fatal; then rewind to the committed offsets and repeat the work"
            }
            Self::ProducerFenced => "close the producer, and report the error",
            Self::BrokerFreeze => "wait for the client's delivery.timeout.ms",
            Self::FetchRejected => {
                "keep polling after an error, or exit so that the application is restarted"
            }
            Self::RegistryOutage => {
                "retry a record whose schema cannot be fetched, instead of treating it as malformed"
            }
        }
    }

    /// Completes the sentence "Add a test that".
    pub(crate) fn needed_test(self) -> &'static str {
        match self {
            Self::LeaderLoss | Self::BrokerFreeze => PRODUCES,
            Self::LostResponse | Self::SlowProduce => PRODUCES_WITH_ACKS,
            Self::RecordRejected => "produces a record outside a transaction, with acks=1 or acks=all",
            Self::NotEnoughReplicas => "produces a record with acks=all",
            Self::MemberRemoved | Self::RemovedAfterCommit | Self::CoordinatorMove => COMMITS,
            Self::RejectedAfterCommit => {
                "produces a record after its last offset commit, if your application ever does"
            }
            Self::TransactionAborted => "commits offsets in a transaction",
            Self::TransactionTimeout | Self::ProducerFenced => TRANSACTS,
            Self::ShortFetch => {
                "consumes at least two records that it has seeded, or whose offsets it commits"
            }
            Self::SlowFetch => CONSUMES,
            Self::Rebalance => {
                "commits offsets in a classic group, and lasts longer than heartbeat.interval.ms"
            }
            Self::LeaderMove | Self::BootstrapDown => "produces or consumes with a Kafka client",
            Self::FetchRejected => "consumes with a Kafka client",
            Self::RegistryOutage => {
                "consumes a record whose schema it fetches from the cluster's Schema Registry"
            }
        }
    }
}
