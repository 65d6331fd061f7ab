//! The events that make the controller act, and the decisions that follow from them.

use metadata::partition::PartitionRegistration;
use protocol::Principal;
use protocol::messages::{
    AllocateProducerIdsRequest, AllocateProducerIdsResponse, AlterClientQuotasRequest,
    AlterClientQuotasResponse, AlterConfigsRequest, AlterConfigsResponse, AlterPartitionReassignmentsRequest,
    AlterPartitionReassignmentsResponse, AlterPartitionRequest, AlterPartitionResponse,
    AlterUserScramCredentialsRequest, AlterUserScramCredentialsResponse, AssignReplicasToDirsRequest,
    AssignReplicasToDirsResponse, BrokerHeartbeatRequest, BrokerHeartbeatResponse, BrokerRegistrationRequest,
    BrokerRegistrationResponse, ControllerRegistrationRequest, ControllerRegistrationResponse,
    CreateAclsRequest, CreateAclsResponse, CreateDelegationTokenRequest, CreateDelegationTokenResponse,
    CreatePartitionsRequest, CreatePartitionsResponse, CreateTopicsRequest, CreateTopicsResponse,
    DeleteAclsRequest, DeleteAclsResponse, DeleteTopicsRequest, DeleteTopicsResponse, ElectLeadersRequest,
    ElectLeadersResponse, ExpireDelegationTokenRequest, ExpireDelegationTokenResponse,
    IncrementalAlterConfigsRequest, IncrementalAlterConfigsResponse, ListPartitionReassignmentsRequest,
    ListPartitionReassignmentsResponse, RenewDelegationTokenRequest, RenewDelegationTokenResponse,
    UnregisterBrokerRequest, UnregisterBrokerResponse, UnregisterControllerRequest,
    UnregisterControllerResponse, UpdateFeaturesRequest, UpdateFeaturesResponse,
};
use protocol::records::Record;
use uuid::Uuid;

use crate::api_error::ApiError;
use crate::liveness::LivenessUpdate;

/// An input that the active controller reacts to, such as a request or a timer.
#[derive(Clone, Debug, PartialEq)]
pub enum Event {
    /// This node has become the active controller.
    Activated {
        /// The records of `bootstrap.checkpoint`, for an empty log.
        bootstrap: Vec<Record>,
        /// True if the log ends inside a metadata transaction.
        in_transaction: bool,
    },
    /// A request that may change the metadata.
    Request {
        /// Version of the request.
        version: i16,
        /// The request.
        request: Request,
    },
    /// A broker's session may have expired.
    SessionsDue,
    /// Continues to fence a broker whose session has expired. This is the follow-up event for a broker with
    /// too many partitions to change at once.
    SessionExpired {
        /// Broker id.
        broker: i32,
        /// Broker epoch.
        epoch: i64,
    },
    /// A broker's process has ended ([`crate::liveness`]).
    ProcessEnded {
        /// Broker id.
        broker: i32,
        /// The epoch of that process's registration.
        epoch: i64,
    },
    /// In ZooKeeper mode, a broker has reported which of its replicas are in a failed log directory.
    ReplicasReported {
        /// Broker id.
        broker: i32,
        /// Broker epoch.
        epoch: i64,
        /// Topics and partitions whose replica cannot be used.
        offline: Vec<(Uuid, i32)>,
        /// Topics and partitions whose replica can be used again.
        online: Vec<(Uuid, i32)>,
    },
    /// In ZooKeeper mode, a broker has rejected a LeaderAndIsr request, but may have applied part of it.
    RolesRejected {
        /// Broker id.
        broker: i32,
        /// Broker epoch.
        epoch: i64,
        /// Topics and partitions in the request.
        replicas: Vec<(Uuid, i32)>,
    },
    /// In ZooKeeper mode, a tool has written these targets to `/admin/reassign_partitions`.
    ReassignmentPlanned(protocol::messages::AlterPartitionReassignmentsRequest),
    /// In ZooKeeper mode, a broker restarted while there was no active controller. It may have lost its
    /// newest records.
    RestartedUnnoticed {
        /// Broker id.
        broker: i32,
        /// The partitions whose ISR the broker must leave.
        replicas: Vec<(Uuid, i32)>,
    },
    /// It is time to move leaders back to the preferred replicas.
    RebalanceDue,
    /// It is time to elect leaders for leaderless partitions that allow unclean elections.
    UncleanElectionDue,
    /// It is time to elect leaders from the ISR or ELR, for partitions whose leader is missing or not
    /// registered.
    ElectionDue,
    /// It is time to remove delegation tokens that have expired.
    TokensDue {
        /// The system clock, which dates the tokens. After a correction, it differs from the monotonic clock.
        wall_ms: i64,
    },
    /// No record was written for a while.
    Idle,
}

/// A request together with its principal and its wall-clock time.
#[derive(Clone, Debug, PartialEq)]
pub struct Attributed<Q> {
    /// The request.
    pub request: Q,
    /// The principal that sent the request.
    pub by: Principal,
    /// Milliseconds since 1970.
    pub at_ms: i64,
}

impl<Q> Attributed<Q> {
    /// Wraps a request whose response depends on neither the principal nor the time.
    pub(crate) fn by_nobody(request: Q) -> Self {
        Self { request, by: Principal::anonymous(), at_ms: 0 }
    }
}

/// Sets a partition's leader and ISR for the control API. This is an in-process request, not a Kafka API.
#[derive(Clone, Debug, PartialEq)]
pub struct SteerPartitionRequest {
    /// The id of the topic.
    pub topic_id: Uuid,
    /// The number of the partition.
    pub partition: i32,
    /// The new leader, from the ISR. With `None`, the current leader stays unless it is removed from the ISR.
    pub leader: Option<i32>,
    /// The ISR members to keep. `None` keeps them all.
    pub isr: Option<Vec<i32>>,
    /// Whether `leader` may come from outside the ISR. It is then the only member.
    pub is_unclean: bool,
}

/// The result of a [`SteerPartitionRequest`]: the partition's new state, or an error.
#[derive(Clone, Debug, PartialEq)]
pub struct SteerPartitionResponse(pub Result<PartitionRegistration, ApiError>);

/// The result of a decision: records to write and a response to send.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Decision {
    /// The records to append, in order. The metadata is valid after each of them, so it stays valid if only
    /// the first few are committed.
    pub records: Vec<Record>,
    /// True if all records must be in one batch.
    pub atomic: bool,
    /// Updates to the broker sessions, which are not stored in the metadata log.
    pub liveness: Vec<LivenessUpdate>,
    /// Set if the request upgrades `kraft.version`. The fields are the new level and the request's
    /// `validate_only` flag. The store performs the upgrade before `records` are appended.
    pub kraft_version: Option<(i16, bool)>,
    /// The response, which the loop sends once the records are committed. `None` if no caller is waiting for
    /// a response, or if the change is not complete yet and the follow-up event in `rest` will produce the
    /// response.
    pub response: Option<Response>,
    /// The follow-up event, if the change affects too many partitions to be written at once. `records` then
    /// covers only some of the partitions. The loop handles other waiting events first, and then the
    /// follow-up event, which produces the records for the next partitions.
    pub rest: Option<Event>,
}

impl Decision {
    /// A decision with a response and no records.
    pub fn response(reply: impl Into<Response>) -> Self {
        Self { response: Some(reply.into()), ..Self::default() }
    }

    /// Records that must be in one batch, and their response.
    pub fn atomic(records: Vec<Record>, reply: impl Into<Response>) -> Self {
        Self { records, atomic: true, response: Some(reply.into()), ..Self::default() }
    }

    /// Creates the decision for one step of a change that affects too many partitions to be written at once.
    /// `again` is the follow-up event, which the loop handles later to produce the next step. Only the last
    /// step has a response.
    pub fn step(records: Vec<Record>, again: Event) -> Self {
        Self { records, rest: Some(again), ..Self::default() }
    }

    /// Records that may need several batches, and their response.
    pub fn write(records: Vec<Record>, reply: impl Into<Response>) -> Self {
        Self { records, response: Some(reply.into()), ..Self::default() }
    }
}

macro_rules! apis {
    ($($name:ident($request:ty, $response:ident),)+) => {
        /// The requests that [`crate::decide::decide`] handles.
        #[derive(Clone, Debug, PartialEq)]
        pub enum Request {
            $(
                #[doc = concat!("See [`", stringify!($request), "`].")]
                $name($request),
            )+
        }

        /// The responses to [`Request`].
        #[derive(Clone, Debug, PartialEq)]
        pub enum Response {
            $(
                #[doc = concat!("See [`", stringify!($response), "`].")]
                $name($response),
            )+
        }

        impl Request {
            /// The request's timeout in milliseconds, for the APIs where Kafka enforces one.
            pub fn timeout_ms(&self) -> Option<i32> {
                match self {
                    Self::CreateTopics(request) => Some(request.timeout_ms),
                    Self::DeleteTopics(request) => Some(request.timeout_ms),
                    Self::CreatePartitions(request) => Some(request.timeout_ms),
                    Self::ElectLeaders(request) => Some(request.timeout_ms),
                    _ => None,
                }
            }

            /// Name of the API.
            pub fn name(&self) -> &'static str {
                match self { $( Self::$name(_) => stringify!($name), )+ }
            }
        }

        $(
            impl From<$request> for Request {
                fn from(request: $request) -> Self {
                    Self::$name(request)
                }
            }

            impl From<$response> for Response {
                fn from(response: $response) -> Self {
                    Self::$name(response)
                }
            }

            impl TryFrom<Response> for $response {
                type Error = Response;

                fn try_from(response: Response) -> Result<Self, Response> {
                    match response {
                        Response::$name(response) => Ok(response),
                        other => Err(other),
                    }
                }
            }
        )+
    };
}

apis! {
    CreateTopics(CreateTopicsRequest, CreateTopicsResponse),
    DeleteTopics(DeleteTopicsRequest, DeleteTopicsResponse),
    CreatePartitions(CreatePartitionsRequest, CreatePartitionsResponse),
    AlterConfigs(AlterConfigsRequest, AlterConfigsResponse),
    IncrementalAlterConfigs(IncrementalAlterConfigsRequest, IncrementalAlterConfigsResponse),
    BrokerRegistration(BrokerRegistrationRequest, BrokerRegistrationResponse),
    BrokerHeartbeat(BrokerHeartbeatRequest, BrokerHeartbeatResponse),
    UnregisterBroker(UnregisterBrokerRequest, UnregisterBrokerResponse),
    UnregisterController(UnregisterControllerRequest, UnregisterControllerResponse),
    AllocateProducerIds(AllocateProducerIdsRequest, AllocateProducerIdsResponse),
    UpdateFeatures(UpdateFeaturesRequest, UpdateFeaturesResponse),
    ControllerRegistration(ControllerRegistrationRequest, ControllerRegistrationResponse),
    AlterPartition(AlterPartitionRequest, AlterPartitionResponse),
    ElectLeaders(ElectLeadersRequest, ElectLeadersResponse),
    AlterPartitionReassignments(AlterPartitionReassignmentsRequest, AlterPartitionReassignmentsResponse),
    ListPartitionReassignments(ListPartitionReassignmentsRequest, ListPartitionReassignmentsResponse),
    AlterClientQuotas(AlterClientQuotasRequest, AlterClientQuotasResponse),
    AlterUserScramCredentials(AlterUserScramCredentialsRequest, AlterUserScramCredentialsResponse),
    AssignReplicasToDirs(AssignReplicasToDirsRequest, AssignReplicasToDirsResponse),
    CreateAcls(CreateAclsRequest, CreateAclsResponse),
    DeleteAcls(DeleteAclsRequest, DeleteAclsResponse),
    CreateDelegationToken(Attributed<CreateDelegationTokenRequest>, CreateDelegationTokenResponse),
    RenewDelegationToken(Attributed<RenewDelegationTokenRequest>, RenewDelegationTokenResponse),
    ExpireDelegationToken(Attributed<ExpireDelegationTokenRequest>, ExpireDelegationTokenResponse),
    SteerPartition(SteerPartitionRequest, SteerPartitionResponse),
}

/// A response of the controller's loop, with the records that it depends on.
#[derive(Debug)]
pub(crate) struct DecidedResponse {
    /// The response.
    pub(crate) response: Response,
    /// Offset of the last record that the response depends on; -1 if there is none.
    pub(crate) committed_offset: i64,
    /// True if the request was rejected because this controller is not the active one.
    pub(crate) is_rejected: bool,
}
