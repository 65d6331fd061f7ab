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

/// A reason for the controller to act.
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
    /// The session of a broker may have ended.
    SessionsDue,
    /// The session of a broker has ended, and the first steps of its fencing are done.
    SessionExpired {
        /// Broker id.
        broker: i32,
        /// Broker epoch.
        epoch: i64,
    },
    /// A broker without a connection to this controller looks dead: nothing answers at its addresses.
    BrokerUnreachable {
        /// Broker id.
        broker: i32,
        /// Epoch of the registration that was looked at.
        epoch: i64,
    },
    /// A broker of ZooKeeper mode has told which of its replicas are in a log directory that has failed, and which are not.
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
    /// A broker of ZooKeeper mode has refused LeaderAndIsr with these roles, and may have carried out a part of it.
    RolesRefused {
        /// Broker id.
        broker: i32,
        /// Broker epoch.
        epoch: i64,
        /// Topics and partitions in the request.
        replicas: Vec<(Uuid, i32)>,
    },
    /// A broker of ZooKeeper mode has restarted, and no controller has noticed. It may lack the newest records.
    RestartedUnnoticed {
        /// Broker id.
        broker: i32,
        /// Topics and partitions that still count its replica as in sync.
        replicas: Vec<(Uuid, i32)>,
    },
    /// It is time to move leaders back to the preferred replicas.
    RebalanceDue,
    /// It is time to find a leader for partitions without one, where unclean elections are allowed.
    UncleanElectionDue,
    /// It is time to find a leader for partitions without one, or whose leader is not registered, from their ISR or ELR.
    ElectionDue,
    /// It is time to remove delegation tokens that have expired.
    TokensDue,
    /// No record was written for a while.
    Idle,
}

/// A request whose response depends on who asks, and on the time of day.
#[derive(Clone, Debug, PartialEq)]
pub struct Asked<Q> {
    /// The request.
    pub request: Q,
    /// Who asks.
    pub by: Principal,
    /// Milliseconds since 1970.
    pub at_ms: i64,
}

impl<Q> Asked<Q> {
    /// A request without a sender, for a response that does not depend on it.
    pub(crate) fn by_nobody(request: Q) -> Self {
        Self { request, by: Principal::anonymous(), at_ms: 0 }
    }
}

/// The leader and the ISR that a test wants for a partition. No API carries it: it comes from this process.
#[derive(Clone, Debug, PartialEq)]
pub struct SteerPartitionRequest {
    /// The id of the topic.
    pub topic_id: Uuid,
    /// The number of the partition.
    pub partition: i32,
    /// A member of the ISR. `None`: the leader stays, if it stays in the ISR.
    pub leader: Option<i32>,
    /// The members of the ISR that stay in it. `None`: all.
    pub isr: Option<Vec<i32>>,
    /// Whether `leader` may come from outside the ISR. It is then the only member.
    pub is_unclean: bool,
}

/// The partition after a [`SteerPartitionRequest`].
#[derive(Clone, Debug, PartialEq)]
pub struct SteerPartitionResponse(pub Result<PartitionRegistration, ApiError>);

/// The result of a decision: records to write and a response to send.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Decision {
    /// Records to append, in order. Every prefix of them is legal.
    pub records: Vec<Record>,
    /// True if all records must be in one batch.
    pub atomic: bool,
    /// Changes of the sessions, which are not in the metadata log.
    pub liveness: Vec<LivenessUpdate>,
    /// The new level of `kraft.version`, and whether the request only validates it. The store writes the
    /// level before the records.
    pub kraft_version: Option<(i16, bool)>,
    /// The response. The loop sends it when the records are committed. `None` if no caller waits for this event, or if
    /// the response comes with `rest`.
    pub reply: Option<Response>,
    /// The rest of a large change. Other events get their turn first; then the loop decides this one on the new image.
    pub rest: Option<Event>,
}

impl Decision {
    /// A decision with a response and no records.
    pub fn reply(reply: impl Into<Response>) -> Self {
        Self { reply: Some(reply.into()), ..Self::default() }
    }

    /// Records that must be in one batch, and their response.
    pub fn atomic(records: Vec<Record>, reply: impl Into<Response>) -> Self {
        Self { records, atomic: true, reply: Some(reply.into()), ..Self::default() }
    }

    /// One step of a large change. The loop decides the event `again` later, and the last step gives the response.
    pub fn step(records: Vec<Record>, again: Event) -> Self {
        Self { records, rest: Some(again), ..Self::default() }
    }

    /// Records that may need several batches, and their response.
    pub fn write(records: Vec<Record>, reply: impl Into<Response>) -> Self {
        Self { records, reply: Some(reply.into()), ..Self::default() }
    }
}

macro_rules! apis {
    ($($name:ident($request:ty, $response:ident),)+) => {
        /// The requests that the decision core answers.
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
            /// How long the client waits, in milliseconds, for the requests that Kafka lets time out.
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
    CreateDelegationToken(Asked<CreateDelegationTokenRequest>, CreateDelegationTokenResponse),
    RenewDelegationToken(Asked<RenewDelegationTokenRequest>, RenewDelegationTokenResponse),
    ExpireDelegationToken(Asked<ExpireDelegationTokenRequest>, ExpireDelegationTokenResponse),
    SteerPartition(SteerPartitionRequest, SteerPartitionResponse),
}

/// A response of the controller's loop, with the records that it depends on.
#[derive(Debug)]
pub(crate) struct DecidedResponse {
    /// The response.
    pub(crate) response: Response,
    /// Offset of the last record that the response depends on; -1 if there is none.
    pub(crate) committed_offset: i64,
    /// True if this controller is not the active one, so it decided nothing.
    pub(crate) is_refused: bool,
}
