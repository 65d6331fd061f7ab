//! The fault catalogue: where each kind of fault applies, its rule, and its description.

mod guide;

use std::time::Duration;

use clap::ValueEnum;
use dev::exchange::Request;
use dev::{At, Cause, Rule, Span, Then, When};
use serde::{Deserialize, Serialize};

/// Longer than the timeouts that applications usually pass to a poll or a flush, and shorter than those of their tests.
const SLOWNESS: Duration = Duration::from_secs(2);
/// The error of a rejected record. Every client knows it, and none retries it.
const REJECTION: &str = "TOPIC_AUTHORIZATION_FAILED";

/// A kind of fault. The most revealing come first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, ValueEnum)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Kind {
    LostResponse,
    MemberRemoved,
    NotEnoughReplicas,
    LeaderLoss,
    RejectedAfterCommit,
    TransactionAborted,
    RecordRejected,
    ShortFetch,
    SlowFetch,
    SlowProduce,
    Rebalance,
    RemovedAfterCommit,
    LeaderMove,
    CoordinatorMove,
    BootstrapDown,
    TransactionTimeout,
    ProducerFenced,
    BrokerFreeze,
    FetchRejected,
    RegistryOutage,
}

/// Which of the matching requests gets the fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Occurrence {
    First,
    Second,
    Last,
}

/// One fault for one test.
#[derive(Clone, Debug)]
pub(crate) struct Fault {
    /// The same in every exploration of this test, for `--replay`.
    pub(crate) id: String,
    /// The id of the same fault before the application moved its offset commits into a transaction.
    pub(crate) former_id: Option<String>,
    pub(crate) kind: Kind,
    pub(crate) occurrence: Occurrence,
    pub(crate) rule: Rule,
    /// If the fault rejects a record, the pattern of the group that must not skip its input.
    pub(crate) input_group: Option<String>,
    /// The option and its value that keep this fault from a client of the test.
    pub(crate) exclusion: (&'static str, String),
    /// Whether the baseline gives no reason to expect that the client handles this fault by itself.
    pub(crate) is_promising: bool,
}

impl Kind {
    /// The name in `--faults`.
    pub(crate) fn name(self) -> String {
        self.to_possible_value().map(|value| value.get_name().to_owned()).unwrap_or_default()
    }

    /// Many correct applications exit at the other faults, and rely on being restarted. `BootstrapDown` resets a
    /// connection after accepting it, which breaks some clients that survive a refused connection.
    pub(crate) fn is_default(self) -> bool {
        !matches!(
            self,
            Self::BootstrapDown
                | Self::TransactionTimeout
                | Self::ProducerFenced
                | Self::BrokerFreeze
                | Self::FetchRejected
                | Self::RegistryOutage
        )
    }

    /// A correct application may fail its test at these faults, so they are judged by what happens to the record.
    pub(crate) fn rejects_record(self) -> bool {
        matches!(
            self,
            Self::RejectedAfterCommit
                | Self::TransactionAborted
                | Self::RecordRejected
                | Self::ProducerFenced
        )
    }

    /// Whether a consumer must join its group again after this fault.
    pub(crate) fn needs_rejoin(self) -> bool {
        matches!(self, Self::MemberRemoved | Self::RemovedAfterCommit | Self::Rebalance)
    }

    /// The requests of an API at which this fault is tried. Each costs a run, so there are several only where the
    /// application's state is likely to matter.
    pub(crate) fn occurrences(self, api: &str) -> &'static [Occurrence] {
        use Occurrence::{First, Last, Second};
        match (self, api) {
            (Self::LostResponse, "Produce" | "EndTxn")
            | (Self::NotEnoughReplicas, "Produce")
            | (Self::MemberRemoved, "OffsetCommit" | "TxnOffsetCommit") => &[First, Second, Last],
            (Self::LostResponse | Self::RemovedAfterCommit, "OffsetCommit")
            | (Self::LostResponse, "ShareAcknowledge")
            | (Self::Rebalance, "Heartbeat")
            | (Self::LeaderLoss | Self::TransactionAborted | Self::BrokerFreeze, "Produce")
            | (Self::RecordRejected | Self::SlowProduce, "Produce")
            | (Self::ShortFetch | Self::SlowFetch | Self::FetchRejected, "Fetch")
            | (Self::LeaderMove, "Produce" | "Fetch")
            | (Self::CoordinatorMove, "OffsetCommit" | "TxnOffsetCommit" | "EndTxn")
            | (Self::BootstrapDown, "ApiVersions")
            | (Self::RegistryOutage, "RegistryGetSchema")
            | (Self::TransactionTimeout | Self::ProducerFenced, "EndTxn") => &[First],
            // A share consumer's second fetch carries its first acknowledgements.
            (Self::LostResponse, "ShareFetch") => &[First, Second],
            (Self::RejectedAfterCommit, "Produce") => &[Last],
            _ => &[],
        }
    }

    /// Kafka checks `min.insync.replicas` only with `acks=all`, and sends no response with `acks=0`. A rejected record
    /// fails its transaction, so no application can overlook it there.
    pub(crate) fn can_hit(self, request: &Request) -> bool {
        match self {
            Self::NotEnoughReplicas => request.weak_acks.is_none(),
            Self::LostResponse | Self::SlowProduce => request.weak_acks != Some(0),
            Self::RecordRejected => request.weak_acks != Some(0) && request.transactional_id.is_none(),
            _ => true,
        }
    }

    /// The rule for the first matching request. Without a second replica, a move is reduced to the error that clients see.
    pub(crate) fn rule(self, when: When, is_replicated: bool) -> Option<Rule> {
        let error = |name: &str| Then { error: Some(name.to_owned()), ..Then::default() };
        let cause = |cause| Then { cause: Some(cause), ..Then::default() };
        let then = match (self, is_replicated) {
            (Self::LostResponse, _) => Then { close: true, ..Then::default() },
            (Self::MemberRemoved | Self::RemovedAfterCommit, _) => {
                Then { remove_member: true, ..Then::default() }
            }
            (Self::NotEnoughReplicas, _) => error("NOT_ENOUGH_REPLICAS"),
            (Self::RejectedAfterCommit | Self::RecordRejected | Self::FetchRejected, _) => error(REJECTION),
            (Self::SlowFetch | Self::SlowProduce, _) => {
                Then { delay: Some(Span(SLOWNESS)), ..Then::default() }
            }
            (Self::ShortFetch, _) => cause(Cause::ShortFetch),
            (Self::TransactionAborted, _) => error("INVALID_RECORD"),
            (Self::Rebalance, _) => error("REBALANCE_IN_PROGRESS"),
            (Self::LeaderMove, true) => cause(Cause::LeaderMove),
            (Self::LeaderMove, false) => error("NOT_LEADER_OR_FOLLOWER"),
            (Self::CoordinatorMove, true) => cause(Cause::CoordinatorMove),
            (Self::CoordinatorMove, false) => error("NOT_COORDINATOR"),
            (Self::LeaderLoss, true) => cause(Cause::LeaderLoss),
            (Self::BootstrapDown, true) => cause(Cause::FirstContactOutage),
            (Self::LeaderLoss | Self::BootstrapDown, false) => return None,
            (Self::TransactionTimeout, _) => cause(Cause::TransactionTimeout),
            (Self::ProducerFenced, _) => cause(Cause::ProducerFencing),
            (Self::BrokerFreeze, _) => cause(Cause::BrokerFreeze),
            (Self::RegistryOutage, _) => cause(Cause::RegistryOutage),
        };
        let at = if matches!(self, Self::LostResponse | Self::RemovedAfterCommit) {
            At::Answer
        } else {
            At::Arrival
        };
        Some(Rule { when, then, at, times: (self != Self::BootstrapDown).then_some(1), ..Rule::default() })
    }
}

impl Fault {
    /// Whether the two differ only in their occurrence.
    pub(crate) fn is_like(&self, other: &Self) -> bool {
        self.kind == other.kind && self.rule.when == other.rule.when
    }

    pub(crate) fn description(&self) -> String {
        let When { api, topic, group, transactional_id, .. } = &self.rule.when;
        let subjects = [("topic", topic), ("group", group), ("transactional id", transactional_id)];
        let subject =
            subjects.iter().find_map(|(kind, name)| Some(format!(" for {kind} \"{}\"", name.as_ref()?)));
        let occurrence = format!("{:?}", self.occurrence).to_lowercase();
        let request = format!(
            "the {occurrence} {} request{}",
            api.as_deref().unwrap_or_default(),
            subject.unwrap_or_default()
        );
        match self.kind {
            Kind::LostResponse => format!("the response to {request} is lost"),
            Kind::MemberRemoved => format!("the consumer is removed from its group just before {request}"),
            Kind::NotEnoughReplicas => format!("{request} fails with NOT_ENOUGH_REPLICAS"),
            Kind::LeaderLoss => format!("the leader is lost before it has replicated {request}"),
            Kind::RejectedAfterCommit => {
                format!("{request} is rejected, after the offset of its input was committed")
            }
            Kind::TransactionAborted => format!("{request} is rejected, so its transaction must be aborted"),
            Kind::RecordRejected | Kind::FetchRejected => format!("{request} is rejected with {REJECTION}"),
            Kind::ShortFetch => {
                format!("{request} that finds records returns only one, and the rest follow 2 seconds later")
            }
            Kind::SlowFetch | Kind::SlowProduce => format!("{request} takes 2 seconds"),
            Kind::Rebalance => format!("a rebalance starts at {request}"),
            Kind::RemovedAfterCommit => {
                format!("the consumer is removed from its group just after {request}")
            }
            Kind::LeaderMove => format!("the leader moves just before {request}"),
            Kind::CoordinatorMove => format!("the coordinator moves just before {request}"),
            Kind::BootstrapDown => {
                "the first bootstrap server that a client contacts resets its connections".to_owned()
            }
            Kind::TransactionTimeout => format!("the transaction times out just before {request}"),
            Kind::ProducerFenced => format!("the producer is fenced just before {request}"),
            Kind::BrokerFreeze => format!("the broker freezes for 3 seconds just before {request}"),
            Kind::RegistryOutage => {
                "the Schema Registry fails for 5 seconds when a consumer first asks for a schema".to_owned()
            }
        }
    }
}
