//! All controller decisions, as a pure function from an image and an event to records.
//!
//! ```text
//!   image (tip) + liveness + rules + event ──decide──▶ records + response
//! ```
//!
//! `decide` never fails, waits, reads the clock or does IO. It does not change the image either: the caller
//! replays the records. The records are ordered so that the metadata is valid after each one. For example, a
//! topic's record comes first, then its configs, and then its partitions.
//!
//! A change to many partitions, such as fencing a broker, is split into several decisions, called steps
//! ([`Decision::rest`]). Each step finds the remaining work in the image, so the change can continue after
//! other events, and even under another controller.

mod acls;
mod activation;
mod alter_partition;
mod brokers;
mod client_quotas;
mod configs;
mod controllers;
mod dev;
mod directories;
mod elect_leaders;
mod features;
mod heartbeat;
mod partition_change;
mod partitions;
mod placement;
mod producer_ids;
mod reassignment;
mod rules;
mod scram;
mod steps;
mod tokens;
mod topic_names;
mod topic_rules;
mod topics;

pub(crate) use client_quotas::entity_of as quota_entity;
use metadata::MetadataImage;
use metadata::image::BrokerRegistration;
use protocol::ErrorCode;
use protocol::records::{NoOpRecord, Record};
pub use rules::Rules;
pub(crate) use steps::last_changed;
pub(crate) use topic_rules::UNCLEAN_ELECTION;

use crate::api_error::ApiError;
use crate::entropy::Entropy;
use crate::event::{Decision, Event, Request};
use crate::liveness::Liveness;

/// The state that a decision is based on.
#[derive(Clone, Copy, Debug)]
pub struct View<'a> {
    /// The latest metadata image, including uncommitted records.
    pub image: &'a MetadataImage,
    /// Sessions of the brokers.
    pub liveness: &'a Liveness,
    /// Settings of this controller and its mode.
    pub rules: &'a Rules,
    /// The current time in ms.
    pub now_ms: i64,
    /// If a change to many partitions is in progress: the topic id and index of the last partition that was
    /// changed. The change continues after that partition.
    pub resume_at: Option<(uuid::Uuid, i32)>,
}

impl View<'_> {
    /// The registration of `broker`, or STALE_BROKER_EPOCH if it is not registered with `epoch`.
    fn broker_with_epoch(&self, broker: i32, epoch: i64) -> Result<&BrokerRegistration, ApiError> {
        let stale = |message: String| ApiError::new(ErrorCode::STALE_BROKER_EPOCH, message);
        match self.image.cluster.broker(broker) {
            None => Err(stale(format!("No broker registration found for broker id {broker}"))),
            Some(known) if known.epoch != epoch => {
                Err(stale(format!("Expected broker epoch {}, but got broker epoch {epoch}", known.epoch)))
            }
            Some(known) => Ok(known),
        }
    }
}

/// Decides what to do about `event`.
pub fn decide(view: View<'_>, entropy: &mut Entropy, event: &Event) -> Decision {
    match event {
        Event::Activated { bootstrap, in_transaction } => {
            activation::activate(view, bootstrap, *in_transaction)
        }
        Event::Request { version, request } => decide_request(view, entropy, *version, request),
        Event::SessionsDue => heartbeat::fence_one_silent_broker(view),
        Event::SessionExpired { broker, epoch } => heartbeat::expire(view, *broker, *epoch),
        Event::ProcessEnded { broker, epoch } => heartbeat::process_ended(view, *broker, *epoch),
        Event::ReplicasReported { broker, epoch, offline, online } => {
            directories::report(view, (*broker, *epoch), offline, online)
        }
        Event::RolesRejected { broker, epoch, replicas } => {
            brokers::renew_roles(view, (*broker, *epoch), replicas)
        }
        Event::ReassignmentPlanned(request) => reassignment::follow_plan(view, request),
        Event::RestartedUnnoticed { broker, replicas } => brokers::restarted(view, *broker, replicas),
        Event::RebalanceDue => elect_leaders::elect_preferred_everywhere(view),
        Event::UncleanElectionDue => elect_leaders::elect_uncleanly_where_allowed(view),
        Event::ElectionDue => elect_leaders::elect_where_there_is_no_leader(view),
        Event::TokensDue { wall_ms } => tokens::remove_expired(view, *wall_ms),
        Event::Idle => Decision { records: vec![Record::NoOp(NoOpRecord::default())], ..Decision::default() },
    }
}

fn decide_request(view: View<'_>, entropy: &mut Entropy, version: i16, request: &Request) -> Decision {
    match request {
        Request::CreateTopics(request) => topics::create(view, entropy, request),
        Request::DeleteTopics(request) => topics::delete(view, version, request),
        Request::CreatePartitions(request) => partitions::create(view, entropy, request),
        Request::AlterConfigs(request) => configs::alter(view, request),
        Request::IncrementalAlterConfigs(request) => configs::alter_incrementally(view, request),
        Request::BrokerRegistration(request) => brokers::register(view, version, request),
        Request::BrokerHeartbeat(request) => heartbeat::heartbeat(view, version, request),
        Request::UnregisterController(request) => controllers::unregister(view, request),
        Request::UnregisterBroker(request) => brokers::unregister(view, version, request),
        Request::AllocateProducerIds(request) => producer_ids::allocate(view, request),
        Request::UpdateFeatures(request) => features::update(view, version, request),
        Request::ControllerRegistration(request) => controllers::register(view, request),
        Request::AlterPartition(request) => alter_partition::alter(view, version, request),
        Request::ElectLeaders(request) => elect_leaders::elect_leaders(view, request),
        Request::AlterPartitionReassignments(request) => reassignment::alter(view, request),
        Request::ListPartitionReassignments(request) => reassignment::list(view, request),
        Request::AlterClientQuotas(request) => client_quotas::alter(view, request),
        Request::AlterUserScramCredentials(request) => scram::alter(view, request),
        Request::AssignReplicasToDirs(request) => directories::assign(view, request),
        Request::CreateAcls(request) => acls::create(view, entropy, request),
        Request::DeleteAcls(request) => acls::delete(view, request),
        Request::CreateDelegationToken(attributed) => tokens::create(view, entropy, version, attributed),
        Request::RenewDelegationToken(attributed) => tokens::renew(view, attributed),
        Request::ExpireDelegationToken(attributed) => tokens::expire(view, attributed),
        Request::SteerPartition(request) => dev::steer(view, request),
    }
}
