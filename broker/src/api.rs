//! The APIs that a broker serves. One table lists each API with its authorization, its handler, and the error
//! codes in its response.
//!
//! A new API needs a file with its handler and a row in the table. CONTRIBUTING.md lists the steps.
//!
//! A request that waits blocks the later requests on its connection, as in Kafka. The exceptions are a Fetch
//! that waits for records, and a write that has taken effect and waits only for its commit: later writes and Fetch
//! requests are processed meanwhile, so that the writes share their syncs. Requests of other APIs still wait, so that
//! a response never shows older state than the response before it.
//!
//! If a client disconnects, its waiting Fetch or ShareFetch is cancelled. A cancelled ShareFetch acquires no
//! records.

pub(crate) mod admin;
pub(crate) mod api_versions;
pub(crate) mod authorize;
mod call;
mod change_log;
mod control_requests;
pub(crate) mod fetch;
mod fill;
pub(crate) mod find_coordinator;
#[cfg(feature = "fuzzing")]
pub mod fuzzing;
pub(crate) mod groups;
mod injected_errors;
pub(crate) mod list_offsets;
pub(crate) mod metadata;
pub(crate) mod offset_for_leader_epoch;
mod old_versions;
pub(crate) mod produce;
mod sasl;
pub(crate) mod share_groups;
mod topic_ids;
pub(crate) mod transactions;

use std::iter::once;
use std::sync::Arc;

use ::metadata::authorizer::Checked;
use net::{Outbox, RequestOutcome, RetainedMemory};
use protocol::guard;
use protocol::messages::{
    AddRaftVoterResponse, AllocateProducerIdsResponse, AlterClientQuotasResponse,
    AlterPartitionReassignmentsResponse, AlterPartitionResponse, AlterUserScramCredentialsResponse,
    ControlledShutdownResponse, CreateAclsResponse, CreateDelegationTokenRequest, CreatePartitionsResponse,
    DeleteAclsResponse, DescribeQuorumResponse, ElectLeadersResponse, ExpireDelegationTokenRequest,
    ListPartitionReassignmentsResponse, RemoveRaftVoterResponse, RenewDelegationTokenRequest,
    UnregisterBrokerResponse, UnregisterControllerResponse, UpdateFeaturesResponse,
};
use protocol::old_versions::is_old;
use protocol::request::HeaderView;
use protocol::versions::{self, ApiKey};

use self::admin::alter_requests::ConfigChanges;
use self::admin::delegation_tokens::TokenChanges;
use self::call::Call;
use self::call::long::{self, Attempt};
pub(crate) use self::call::{Client, Request, Write};
use self::old_versions::zookeeper_offsets::Store;
use crate::connection_state::ConnectionState;
use crate::context::Context;

/// An API that this broker serves. Its versions are in [`protocol::versions`].
pub(crate) struct Api {
    pub(crate) key: i16,
    work: Work,
    handler: Handler,
    inject_error: injected_errors::ErrorResponder,
}

/// How much work a request may cause. Expensive ("heavy") requests run on a few extra threads, so that they
/// do not delay other connections ([`crate::limits::heavy_requests`]).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Work {
    /// The request carries records. It never counts as expensive, whatever its size. Decompressing the
    /// records has its own limit ([`crate::limits::decompression`]).
    Records,
    /// The work depends on the size of the request.
    BySize,
    /// The response may be long even for a small request. Clients rarely send such requests.
    Heavy,
}

/// A request of at least this size is considered expensive, because it may name thousands of partitions.
const HEAVY_REQUEST_BYTES: usize = 128 * 1024;

impl Work {
    fn is_heavy(self, request_bytes: usize) -> bool {
        match self {
            Self::Records => false,
            Self::BySize => request_bytes >= HEAVY_REQUEST_BYTES,
            Self::Heavy => true,
        }
    }
}

enum Handler {
    /// Like [`Handler::Raw`], except that the handler must itself check that the request is well-formed, and
    /// apply any injected error.
    InPlace(fn(Request<'_>, &mut Outbox) -> RequestOutcome),
    /// The handler parses the request directly from the connection's buffer, and writes the response field by
    /// field. It also records the response's error codes for the metrics.
    Raw(fn(Request<'_>, &mut Outbox) -> RequestOutcome),
    /// Takes a decoded request, and returns a response to encode.
    Decoded(fn(Call, &mut Outbox) -> RequestOutcome),
    /// Like [`Handler::Decoded`], for a write to a coordinator that shares its sync with the next ones.
    Pipelined(fn(Call, &mut Outbox) -> RequestOutcome),
    /// Like [`Handler::Decoded`], for a response that can be far larger than its request. The handler is called
    /// again if the memory for the response is not free.
    Long(fn(Call, &mut Outbox) -> Attempt),
}

/// Builds a table of APIs. Each row has these columns:
///
/// 1. The API key.
/// 2. How much [`Work`] a request may cause.
/// 3. In brackets, the authorization. This is a function of [`authorize`], or one of these words:
///    - `handler`: the handler authorizes the request itself.
///    - `controller`: the controller authorizes it.
///    - `cluster_action`: a broker's request to the controller, which needs ClusterAction.
///    - `nothing`: no permission is needed.
///
///    A second function is optional. It removes from the request the partitions or topics that have an
///    injected error. With the prefix `by_name:`, topic ids are resolved to names before either function runs
///    ([`topic_ids`]).
/// 4. The handler, wrapped in the method of [`Call`] that invokes it:
///    - `immediate` and `deferred` pass the broker, the client and the request to a synchronous or asynchronous handler.
///    - `guarded` is `deferred`, after a function that may close the connection instead.
///    - `pipelined` is `deferred`, but lets later writes begin once the request has taken effect.
///    - `group` passes the group coordinator, the client and the request.
///    - `long`, `long_deferred` and `long_group` replace these if the size of the response depends on the broker's
///      state. They claim the memory of the response ([`long`]).
///    - `controller` forwards the frame unchanged, and takes the type of the response.
///    - `screened` forwards too, but its function may change the request first, or respond instead.
///    - `control` (ZooKeeper mode) passes the components that apply control requests.
///    - `controller_here` (ZooKeeper mode) forwards the frame to the controller in this process.
///    - `raw` and `in_place` bypass [`Call`]. See [`Handler`].
///
///    It is followed by `logs`, with a function of [`change_log`], if the request is an administrative change
///    that the controller does not see.
/// 5. A closure that lists the error codes of the response, for the metrics. It lists the same codes that
///    Apache Kafka counts.
///
/// Fault injection can also fail a whole request. The error response for that comes from the constant in
/// [`injected_errors`] that has the same name as the API key.
macro_rules! apis {
    ($(#[$doc:meta])* $table:ident: $(
        $key:ident, $work:ident, [$($needs:tt)+],
        $how:ident($($handler:tt)+) $(logs($log:path))? $(, |$response:ident| $codes:expr)?;
    )+) => {
        $(#[$doc])*
        pub(crate) static $table: &[Api] = &[$(Api {
            key: ApiKey::$key,
            work: Work::$work,
            inject_error: injected_errors::$key,
            handler: apis!(@$how [$($needs)+] ($($handler)+) $(logs($log))? $(, |$response| $codes)?),
        },)+];
    };
    (@in_place [handler] ($handler:expr)) => {
        Handler::InPlace($handler)
    };
    (@raw [handler] ($handler:expr)) => {
        Handler::Raw($handler)
    };
    (@raw [nothing] ($handler:expr)) => {
        Handler::Raw($handler)
    };
    (@controller [controller] ($response_type:ty), |$response:ident| $codes:expr) => {
        Handler::Decoded(|call, _| call.controller::<$response_type>(|$response, found| $codes.for_each(found)))
    };
    (@screened [controller] ($screen:expr), |$response:ident| $codes:expr) => {
        Handler::Decoded(|call, out| call.screened($screen, |$response, found| $codes.for_each(found), out))
    };
    (@controller_here [cluster_action] ($response_type:ty), |$response:ident| $codes:expr) => {
        Handler::Decoded(|call, out| {
            let error_response = |code| {
                let mut rejected = <$response_type>::default();
                rejected.error_code = code;
                rejected
            };
            call.controller_here::<$response_type>(error_response, |$response, found| $codes.for_each(found), out)
        })
    };
    (@checked $call:ident [by_name: $check:expr $(, $inject:expr)?]) => {
        $call.with_names(|decoded| decoded.check($check)$(.without($inject))?)
    };
    (@checked $call:ident [handler $(, $inject:expr)?]) => {
        $call.check(|_, _, _| Checked::Allowed)$(.without($inject))?
    };
    (@checked $call:ident [controller]) => {
        $call.check(|_, _, _| Checked::Allowed)
    };
    (@checked $call:ident [$check:expr $(, $inject:expr)?]) => {
        $call.check($check)$(.without($inject))?
    };
    (@kind long) => { Handler::Long };
    (@kind long_deferred) => { Handler::Long };
    (@kind pipelined) => { Handler::Pipelined };
    (@kind $how:ident) => { Handler::Decoded };
    (@$how:ident [$($needs:tt)+] ($handler:expr) $(logs($log:path))?, |$response:ident| $codes:expr) => {
        apis!(@kind $how)(|call, out| {
            apis!(@checked call [$($needs)+])
                $(.logged($log))?
                .$how($handler, |$response, found| $codes.for_each(found), out)
        })
    };
}

apis! {
    /// The APIs that are served. The broker does not advertise any other API, and rejects requests for it.
    APIS:
    PRODUCE, Records, [handler], in_place(produce::handle_request);
    FETCH, BySize, [handler], raw(fetch::handle_request);
    LIST_OFFSETS, BySize, [authorize::topics::list_offsets, injected_errors::list_offsets],
        deferred(|b, client, request| list_offsets::handle(b.replicas.clone(), client.version, request)),
        |a| a.topics.iter().flat_map(|t| &t.partitions).map(|p| p.error_code);
    METADATA, BySize, [handler, injected_errors::metadata_topics],
        long_deferred(|b, client, request| {
            metadata::handle(b.metadata.clone(), b.auto_topics.clone(), client, request)
        }),
        |a| a.topics.iter().flat_map(|t| once(t.error_code).chain(t.partitions.iter().map(|p| p.error_code)));
    OFFSET_COMMIT, BySize, [by_name: authorize::groups::offset_commit, injected_errors::offset_commit],
        pipelined(|b, client, request| Write::begun(groups::offset_commit::handle(&b.groups, client.version, request)))
        logs(change_log::groups::offset_commit),
        |a| a.topics.iter().flat_map(|t| &t.partitions).map(|p| p.error_code);
    OFFSET_FETCH, BySize, [by_name: authorize::offsets::offset_fetch],
        long_deferred(|b, client, request| groups::offset_fetch::handle(&b.groups, client.version, request)),
        |a| groups::offset_fetch::error_codes(a);
    FIND_COORDINATOR, BySize, [authorize::groups::find_coordinator],
        deferred(|b, client, request| {
            find_coordinator::handle(b.metadata.clone(), b.auto_topics.clone(), client, request)
        }),
        |a| find_coordinator::error_codes(a);
    JOIN_GROUP, BySize, [authorize::groups::join_group], long_group(groups::join_group::handle), |a| once(a.error_code);
    HEARTBEAT, BySize, [authorize::groups::heartbeat], group(groups::heartbeat::handle), |a| once(a.error_code);
    LEAVE_GROUP, BySize, [authorize::groups::leave_group],
        group(groups::leave_group::handle) logs(change_log::groups::leave_group),
        |a| once(a.error_code).chain(a.members.iter().map(|m| m.error_code));
    SYNC_GROUP, BySize, [authorize::groups::sync_group], group(groups::sync_group::handle), |a| once(a.error_code);
    DESCRIBE_GROUPS, Heavy, [authorize::groups::describe_groups],
        long(|b, client, request| groups::describe_groups::handle(&b.groups, client.version, request)),
        |a| a.groups.iter().map(|g| g.error_code);
    LIST_GROUPS, Heavy, [authorize::groups::list_groups],
        long(|b, client, request| groups::list_groups::handle(&b.groups, client.version, &request)),
        |a| once(a.error_code);
    SASL_HANDSHAKE, BySize, [nothing], raw(sasl::illegal_state);
    API_VERSIONS, BySize, [nothing], raw(api_versions::handle_request);
    CREATE_TOPICS, BySize, [controller],
        screened(admin::topics::complete_creation), |a| a.topics.iter().map(|t| t.error_code);
    DELETE_TOPICS, BySize, [controller],
        screened(admin::topics::screen_deletion), |a| a.responses.iter().map(|t| t.error_code);
    DELETE_RECORDS, BySize, [authorize::topics::delete_records],
        deferred(|b, _, request| admin::delete_records::handle(b.replicas.clone(), b.metadata.clone(), request))
        logs(change_log::partitions::delete_records),
        |a| a.topics.iter().flat_map(|t| t.partitions.iter().map(|p| p.error_code));
    INIT_PRODUCER_ID, BySize, [authorize::transactions::init_producer_id],
        deferred(|b, client, request| {
            transactions::init_producer_id::handle(b.transactions.clone(), b.producer_ids.clone(), client.version, request)
        }),
        |a| once(a.error_code);
    OFFSET_FOR_LEADER_EPOCH, BySize, [authorize::topics::offset_for_leader_epoch],
        deferred(|b, _, request| offset_for_leader_epoch::handle(b.replicas.clone(), request)),
        |a| a.topics.iter().flat_map(|t| t.partitions.iter().map(|p| p.error_code));
    ADD_PARTITIONS_TO_TXN, BySize, [authorize::transactions::add_partitions_to_txn],
        deferred(|b, client, request| {
            transactions::add_partitions_to_txn::handle(&b.transactions, &b.metadata.image(), client.version, request)
        }),
        |a| transactions::add_partitions_to_txn::error_codes(a);
    ADD_OFFSETS_TO_TXN, BySize, [authorize::transactions::add_offsets_to_txn],
        deferred(|b, client, request| {
            transactions::add_offsets_to_txn::handle(&b.transactions, &b.groups, client.version, &request)
        }),
        |a| once(a.error_code);
    END_TXN, BySize, [authorize::transactions::end_txn],
        deferred(|b, client, request| {
            transactions::end_txn::handle(b.transactions.clone(), b.producer_ids.clone(), client.version, request)
        }),
        |a| once(a.error_code);
    WRITE_TXN_MARKERS, BySize, [authorize::transactions::write_txn_markers],
        guarded((transactions::write_txn_markers::check_connection, transactions::write_txn_markers::handle_request))
        logs(change_log::partitions::write_txn_markers),
        |a| a.markers.iter().flat_map(|m| &m.topics).flat_map(|t| &t.partitions).map(|p| p.error_code);
    TXN_OFFSET_COMMIT, BySize, [by_name: authorize::transactions::txn_offset_commit],
        pipelined(|b, client, request| transactions::txn_offset_commit::handle(b, client.version, request)),
        |a| a.topics.iter().flat_map(|t| &t.partitions).map(|p| p.error_code);
    DESCRIBE_ACLS, BySize, [authorize::cluster::describe_acls],
        long(|b, _, request| admin::describe_acls::handle(b, &request)), |a| once(a.error_code);
    CREATE_ACLS, BySize, [controller], controller(CreateAclsResponse),
        |a| a.results.iter().map(|r| r.error_code);
    DELETE_ACLS, BySize, [controller], controller(DeleteAclsResponse),
        |a| a.filter_results.iter().map(|r| r.error_code);
    DESCRIBE_CONFIGS, Heavy, [authorize::topics::describe_configs],
        long_deferred(|b, _, request| {
            admin::describe_configs::handle(
                b.zk_metadata.clone(),
                b.metadata.clone(),
                b.settings_source.clone(),
                request,
            )
        }),
        |a| a.results.iter().map(|r| r.error_code);
    ALTER_CONFIGS, BySize, [controller],
        deferred(|b, client, request| admin::alter_requests::legacy(ConfigChanges::of(b), client, request)),
        |a| a.responses.iter().map(|r| r.error_code);
    ALTER_REPLICA_LOG_DIRS, BySize, [authorize::cluster::alter_replica_log_dirs],
        immediate(|b, _, request| admin::alter_replica_log_dirs::handle(&b.replicas, &request))
        logs(change_log::partitions::alter_replica_log_dirs),
        |a| a.results.iter().flat_map(|t| &t.partitions).map(|p| p.error_code);
    DESCRIBE_LOG_DIRS, Heavy, [authorize::cluster::describe_log_dirs],
        long_deferred(|b, client, request| admin::describe_log_dirs::handle(b, client.version, request)),
        |a| once(a.error_code).chain(a.results.iter().map(|r| r.error_code));
    SASL_AUTHENTICATE, BySize, [nothing], raw(sasl::illegal_state);
    CREATE_PARTITIONS, BySize, [controller], controller(CreatePartitionsResponse),
        |a| a.results.iter().map(|t| t.error_code);
    CREATE_DELEGATION_TOKEN, BySize, [controller],
        deferred(|b, client, request: CreateDelegationTokenRequest| {
            admin::delegation_tokens::change(TokenChanges::of(b), client, request)
        }),
        |a| once(a.error_code);
    RENEW_DELEGATION_TOKEN, BySize, [controller],
        deferred(|b, client, request: RenewDelegationTokenRequest| {
            admin::delegation_tokens::change(TokenChanges::of(b), client, request)
        }),
        |a| once(a.error_code);
    EXPIRE_DELEGATION_TOKEN, BySize, [controller],
        deferred(|b, client, request: ExpireDelegationTokenRequest| {
            admin::delegation_tokens::change(TokenChanges::of(b), client, request)
        }),
        |a| once(a.error_code);
    DESCRIBE_DELEGATION_TOKEN, Heavy, [handler],
        long(|b, client, request| Ok(admin::delegation_tokens::describe(b, client, &request))), |a| once(a.error_code);
    DELETE_GROUPS, BySize, [authorize::groups::delete_groups],
        deferred(|b, _, request| {
            let (groups, shares) = (b.groups.clone(), b.shares.clone());
            groups::delete_groups::handle(b.groups.clone(), request, move |group| {
                share_groups::delete_share_group_offsets::delete_group_state(groups.clone(), shares.clone(), group)
            })
        })
        logs(change_log::groups::delete_groups),
        |a| a.results.iter().map(|r| r.error_code);
    ELECT_LEADERS, BySize, [controller], controller(ElectLeadersResponse),
        |a| once(a.error_code)
            .chain(a.replica_election_results.iter().flat_map(|t| &t.partition_result).map(|p| p.error_code));
    INCREMENTAL_ALTER_CONFIGS, BySize, [controller],
        deferred(|b, client, request| admin::alter_requests::incremental(ConfigChanges::of(b), client, request)),
        |a| a.responses.iter().map(|r| r.error_code);
    ALTER_PARTITION_REASSIGNMENTS, BySize, [controller], controller(AlterPartitionReassignmentsResponse),
        |a| once(a.error_code).chain(a.responses.iter().flat_map(|t| &t.partitions).map(|p| p.error_code));
    LIST_PARTITION_REASSIGNMENTS, BySize, [controller], controller(ListPartitionReassignmentsResponse),
        |a| once(a.error_code);
    OFFSET_DELETE, BySize, [authorize::groups::offset_delete],
        group(groups::offset_delete::handle) logs(change_log::groups::offset_delete),
        |a| once(a.error_code).chain(a.topics.iter().flat_map(|t| &t.partitions).map(|p| p.error_code));
    DESCRIBE_CLIENT_QUOTAS, BySize, [authorize::cluster::describe_client_quotas],
        long(|b, _, request| admin::describe_client_quotas::handle(&b.metadata.image(), &request)),
        |a| once(a.error_code);
    ALTER_CLIENT_QUOTAS, BySize, [controller], controller(AlterClientQuotasResponse),
        |a| a.entries.iter().map(|e| e.error_code);
    DESCRIBE_USER_SCRAM_CREDENTIALS, BySize, [authorize::cluster::describe_user_scram_credentials],
        long(|b, _, request| admin::describe_user_scram_credentials::handle(&b.metadata.image(), &request)),
        |a| a.results.iter().map(|r| r.error_code);
    ALTER_USER_SCRAM_CREDENTIALS, BySize, [controller], controller(AlterUserScramCredentialsResponse),
        |a| a.results.iter().map(|r| r.error_code);
    DESCRIBE_QUORUM, BySize, [controller], controller(DescribeQuorumResponse),
        |a| once(a.error_code).chain(a.topics.iter().flat_map(|t| &t.partitions).map(|p| p.error_code));
    UPDATE_FEATURES, BySize, [controller], controller(UpdateFeaturesResponse),
        |a| once(a.error_code).chain(a.results.iter().map(|r| r.error_code));
    DESCRIBE_CLUSTER, BySize, [handler],
        immediate(|b, client, request| admin::describe_cluster::handle(&b.metadata, client, &request)),
        |a| once(a.error_code);
    DESCRIBE_PRODUCERS, Heavy, [authorize::topics::describe_producers],
        long(|b, _, request| transactions::describe_producers::handle(&b.replicas, &b.metadata.image(), &request)),
        |a| a.topics.iter().flat_map(|t| &t.partitions).map(|p| p.error_code);
    DESCRIBE_TRANSACTIONS, Heavy, [authorize::transactions::describe_transactions],
        long(|b, _, request| transactions::describe_transactions::handle(&b.transactions, &request)),
        |a| a.transaction_states.iter().map(|t| t.error_code);
    LIST_TRANSACTIONS, Heavy, [authorize::transactions::list_transactions],
        long(|b, _, request| transactions::list_transactions::handle(&b.transactions, &request)),
        |a| once(a.error_code);
    UNREGISTER_BROKER, BySize, [controller], controller(UnregisterBrokerResponse), |a| once(a.error_code);
    CONSUMER_GROUP_HEARTBEAT, BySize, [authorize::groups::consumer_group_heartbeat],
        deferred(|b, client, request| groups::consumer_group_heartbeat::handle(b, &client, request)),
        |a| once(a.error_code);
    CONSUMER_GROUP_DESCRIBE, Heavy, [authorize::groups::consumer_group_describe],
        long(|b, client, request| groups::consumer_group_describe::handle(b, client.version, request)),
        |a| a.groups.iter().map(|g| g.error_code);
    LIST_CONFIG_RESOURCES, BySize, [authorize::cluster::list_config_resources],
        long(|b, client, request| admin::list_config_resources::handle(&b.metadata.image(), client, &request)),
        |a| once(a.error_code);
    DESCRIBE_TOPIC_PARTITIONS, BySize, [handler],
        long(|b, client, request| {
            let max_partitions = b.settings().max_request_partition_size_limit;
            Ok(admin::describe_topic_partitions::handle(&b.metadata.image(), max_partitions, &client.access, &request))
        }),
        |a| a.topics.iter().flat_map(|t| once(t.error_code).chain(t.partitions.iter().map(|p| p.error_code)));
    SHARE_GROUP_HEARTBEAT, BySize, [authorize::shares::share_group_heartbeat],
        deferred(share_groups::share_group_heartbeat::handle),
        |a| once(a.error_code);
    SHARE_GROUP_DESCRIBE, Heavy, [authorize::shares::share_group_describe],
        long(|b, _, request| share_groups::share_group_describe::handle(b, request)),
        |a| a.groups.iter().map(|g| g.error_code);
    SHARE_FETCH, BySize, [handler], raw(share_groups::share_fetch::handle_request);
    SHARE_ACKNOWLEDGE, BySize, [authorize::shares::share_acknowledge],
        pipelined(|b, client, request| share_groups::share_acknowledge::handle(b, &client.access, &request)),
        |a| once(a.error_code).chain(a.responses.iter().flat_map(|t| &t.partitions).map(|p| p.error_code));
    INITIALIZE_SHARE_GROUP_STATE, BySize, [authorize::shares::initialize_state],
        deferred(|b, _, request| share_groups::share_group_state::initialize(&b.share_states, &request)),
        |a| a.results.iter().flat_map(|t| &t.partitions).map(|p| p.error_code);
    READ_SHARE_GROUP_STATE, BySize, [authorize::shares::read_state],
        deferred(|b, _, request| share_groups::share_group_state::read(&b.share_states, &request)),
        |a| a.results.iter().flat_map(|t| &t.partitions).map(|p| p.error_code);
    WRITE_SHARE_GROUP_STATE, BySize, [authorize::shares::write_state],
        deferred(|b, _, request| share_groups::share_group_state::write(&b.share_states, &request)),
        |a| a.results.iter().flat_map(|t| &t.partitions).map(|p| p.error_code);
    DELETE_SHARE_GROUP_STATE, BySize, [authorize::shares::delete_state],
        deferred(|b, _, request| share_groups::share_group_state::delete(&b.share_states, &request)),
        |a| a.results.iter().flat_map(|t| &t.partitions).map(|p| p.error_code);
    READ_SHARE_GROUP_STATE_SUMMARY, BySize, [authorize::shares::read_state_summary],
        deferred(|b, _, request| share_groups::share_group_state::read_summary(&b.share_states, &request)),
        |a| a.results.iter().flat_map(|t| &t.partitions).map(|p| p.error_code);
    DESCRIBE_SHARE_GROUP_OFFSETS, Heavy, [authorize::shares::describe_share_group_offsets],
        long_deferred(|b, client, request| share_groups::describe_share_group_offsets::handle(b, &client, request)),
        |a| a.groups.iter().map(|g| g.error_code);
    ALTER_SHARE_GROUP_OFFSETS, BySize, [authorize::shares::alter_share_group_offsets],
        deferred(|b, client, request| share_groups::alter_share_group_offsets::handle(b, client.author(), request)),
        |a| once(a.error_code).chain(a.responses.iter().flat_map(|t| &t.partitions).map(|p| p.error_code));
    DELETE_SHARE_GROUP_OFFSETS, BySize, [authorize::shares::delete_share_group_offsets],
        deferred(|b, _, request| share_groups::delete_share_group_offsets::handle(b, request))
        logs(change_log::groups::delete_share_group_offsets),
        |a| once(a.error_code).chain(a.responses.iter().map(|t| t.error_code));
    STREAMS_GROUP_HEARTBEAT, BySize, [authorize::streams::streams_group_heartbeat],
        deferred(groups::streams_group_heartbeat::handle),
        |a| once(a.error_code);
    STREAMS_GROUP_DESCRIBE, Heavy, [authorize::streams::streams_group_describe],
        long(|b, _, request| groups::streams_group_describe::handle(b, request)),
        |a| a.groups.iter().map(|g| g.error_code);
    STREAMS_GROUP_TOPOLOGY_DESCRIPTION_UPDATE, BySize, [authorize::streams::streams_group_topology_description_update],
        immediate(|_, _, _| groups::streams_group_topology_description_update::handle()), |a| once(a.error_code);
    UNREGISTER_CONTROLLER, BySize, [controller], controller(UnregisterControllerResponse), |a| once(a.error_code);
    ADD_RAFT_VOTER, BySize, [controller], controller(AddRaftVoterResponse), |a| once(a.error_code);
    REMOVE_RAFT_VOTER, BySize, [controller], controller(RemoveRaftVoterResponse), |a| once(a.error_code);
    LEADER_AND_ISR, BySize, [authorize::cluster::leader_and_isr], control(control_requests::leader_and_isr),
        |a| once(a.error_code)
            .chain(a.topics.iter().flat_map(|t| &t.partition_errors).map(|p| p.error_code));
    STOP_REPLICA, BySize, [authorize::cluster::stop_replica], control(control_requests::stop_replica),
        |a| once(a.error_code).chain(a.partition_errors.iter().map(|p| p.error_code));
    UPDATE_METADATA, BySize, [authorize::cluster::update_metadata],
        control(control_requests::update_metadata), |a| once(a.error_code);
    CONTROLLED_SHUTDOWN, BySize, [cluster_action],
        controller_here(ControlledShutdownResponse), |a| once(a.error_code);
    ALTER_PARTITION, BySize, [cluster_action], controller_here(AlterPartitionResponse),
        |a| once(a.error_code).chain(a.topics.iter().flat_map(|t| &t.partitions).map(|p| p.error_code));
    ALLOCATE_PRODUCER_IDS, BySize, [cluster_action],
        controller_here(AllocateProducerIdsResponse), |a| once(a.error_code);
}

apis! {
    /// The APIs whose version 0 has different semantics from their later versions.
    VERSION_0_APIS:
    LIST_OFFSETS, BySize, [handler], in_place(old_versions::list_offsets::handle_request);
    OFFSET_COMMIT, BySize, [authorize::groups::offset_commit, injected_errors::offset_commit],
        deferred(|b, _, request| Store::of(b).commit(request)),
        |a| a.topics.iter().flat_map(|t| &t.partitions).map(|p| p.error_code);
    OFFSET_FETCH, BySize, [authorize::offsets::offset_fetch], deferred(|b, _, request| Store::of(b).fetch(request)),
        |a| groups::offset_fetch::error_codes(a);
}

/// The APIs that are served before the broker is ready for clients, because the controller and other brokers
/// need them to bring it up.
const SERVED_BEFORE_READY: [i16; 7] = [
    ApiKey::API_VERSIONS,
    ApiKey::LEADER_AND_ISR,
    ApiKey::STOP_REPLICA,
    ApiKey::UPDATE_METADATA,
    ApiKey::CONTROLLED_SHUTDOWN,
    ApiKey::ALTER_PARTITION,
    ApiKey::ALLOCATE_PRODUCER_IDS,
];

/// Whether a request is served before the broker is ready for clients.
pub(crate) fn is_served_before_ready(frame: &[u8]) -> bool {
    frame.first_chunk().is_none_or(|key| SERVED_BEFORE_READY.contains(&i16::from_be_bytes(*key)))
}

/// Whether a request may be handled while an earlier one of its connection is parked.
///
/// Other requests wait, as in Apache Kafka. Otherwise a ListOffsets sent after a parked Fetch could report an older
/// log end than that Fetch. The Java consumer would then compute a negative lag, which stops Kafka Streams.
pub(crate) fn may_overtake(frame: &[u8]) -> bool {
    let api = frame.first_chunk().and_then(|key| served(i16::from_be_bytes(*key)));
    api.is_some_and(|api| {
        matches!((api.key, &api.handler), (ApiKey::PRODUCE | ApiKey::FETCH, _) | (_, Handler::Pipelined(_)))
    })
}

/// Returns the table row of an API, or `None` if it is not served. The search is linear, so the table starts
/// with Produce and Fetch, which are the most frequent.
pub(crate) fn served(key: i16) -> Option<&'static Api> {
    APIS.iter().find(|api| api.key == key)
}

/// Handles one request of a client.
pub(crate) fn dispatch(
    ctx: &Arc<Context>,
    connection: &mut ConnectionState,
    frame: &mut [u8],
    out: &mut Outbox,
) -> RequestOutcome {
    let Ok(header) = HeaderView::parse(frame) else {
        return RequestOutcome::Close("undecodable request header".to_owned());
    };
    let key = header.api_key;
    let version = header.api_version;

    // An unsupported version of ApiVersions still gets a response, so that the client can downgrade.
    let is_supported = versions::is_taken(ctx.listeners, key, version);
    if key == ApiKey::API_VERSIONS && !is_supported {
        api_versions::unsupported(ctx.listeners, header.correlation_id, out);
        return RequestOutcome::Responded;
    }

    let Some(api) = served(key).filter(|_| is_supported) else {
        return dispatch_old(Request { ctx, connection, header: &header, frame }, out);
    };

    // Run expensive requests in a limited number of slots on other threads, so that they do not hold up the
    // other connections of this worker thread.
    if api.work.is_heavy(frame.len()) {
        return ctx.heavy.run(|| api.handle(ctx, connection, &header, frame, out));
    }
    if connection.produced.decompression.is_heavy() {
        return ctx.decompressors.run(|| api.handle(ctx, connection, &header, frame, out));
    }

    api.handle(ctx, connection, &header, frame, out)
}

/// Handles a request whose version Kafka 4 does not support. If it is one of the old versions that this
/// broker still serves, it gets a response. Otherwise the connection is closed.
#[cold]
fn dispatch_old(request: Request<'_>, out: &mut Outbox) -> RequestOutcome {
    let ctx = request.ctx;
    let key = request.header.api_key;
    let version = request.header.api_version;
    let version_0_api = VERSION_0_APIS.iter().find(|api| version == 0 && api.key == key);
    let Some(api) = version_0_api.or_else(|| served(key)).filter(|_| is_old(ctx.listeners, key, version))
    else {
        return RequestOutcome::Close(format!("unsupported request: API key {key} version {version}"));
    };

    let is_heavy = api.work.is_heavy(request.frame.len());

    let serve = |request: Request<'_>, out: &mut Outbox| {
        api.handle(request.ctx, request.connection, request.header, request.frame, out)
    };
    // Produce, ListOffsets and Fetch handle their old versions themselves. Any other request is translated to
    // a newer version first.
    let handle = || match key {
        ApiKey::PRODUCE | ApiKey::LIST_OFFSETS => serve(request, out),
        ApiKey::FETCH => fetch::handle_old_request(request, out),
        _ => old_versions::translated(request, out, serve),
    };
    if is_heavy { ctx.heavy.run(handle) } else { handle() }
}

impl Api {
    fn handle(
        &self,
        ctx: &Arc<Context>,
        connection: &mut ConnectionState,
        header: &HeaderView,
        frame: &mut [u8],
        out: &mut Outbox,
    ) -> RequestOutcome {
        let key = header.api_key;
        let version = header.api_version;

        // Validate the bytes before decoding them, and estimate how much memory the request needs while it
        // waits.
        let checked = match self.handler {
            Handler::InPlace(_) => Ok((0, 0)),
            _ => guard::check(key, version, &frame[header.body_start..])
                .map(|checked| (checked.decoded_bytes.saturating_add(frame.len()), checked.handling_bytes())),
        };
        let (retained_bytes, handling_bytes) = match checked {
            Ok(bytes) => bytes,
            Err(e) => return old_versions::malformed(header, e),
        };

        // While a request waits, its memory is charged to the request memory budget. When that budget runs
        // short, the broker frees memory by completing waiting requests early. That is impossible for
        // JoinGroup and SyncGroup, which must wait for the rebalance, so they are charged to the memory
        // budget for group members instead.
        let is_rebalance = matches!(key, ApiKey::JOIN_GROUP | ApiKey::SYNC_GROUP);
        connection.retained = RetainedMemory::bytes(if is_rebalance { 0 } else { retained_bytes });

        // If fault injection fails the whole request, respond with that error and do not call the handler.
        let request = Request { ctx, connection, header, frame };
        if let Some(injected_error) = &request.connection.injected_error
            && injected_error.only.is_none()
            && !matches!(self.handler, Handler::InPlace(_))
            && let Some(inject_error) = self.inject_error
        {
            let code = injected_error.code;
            return inject_error(request.into_call(), code, out);
        }

        match self.handler {
            Handler::Raw(handler) | Handler::InPlace(handler) => handler(request, out),
            Handler::Decoded(handler) => handler(request.into_call(), out),
            Handler::Pipelined(handler) => {
                request.connection.retained.written_bytes = request.frame.len();
                handler(request.into_call(), out)
            }
            Handler::Long(handler) => long::serve(request, handler, handling_bytes, out),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::HashSet;

    use protocol::versions::Listener;

    use super::*;

    #[test]
    fn every_served_api_has_one_table_row_and_a_version_range() {
        let mut seen = HashSet::new();
        for api in APIS {
            assert!(seen.insert(api.key), "key {} has two rows", api.key);
            let has_versions = |mode| versions::range(mode, api.key).is_some();
            let modes = [Listener::Broker, Listener::ZooKeeperBroker];
            assert!(modes.into_iter().any(has_versions), "key {} has no versions", api.key);
        }
    }

    /// Some APIs ignore the size: Produce is never expensive, and DescribeConfigs always is.
    #[test]
    fn large_request_counts_as_expensive() {
        let work = |key, bytes| served(key).unwrap().work.is_heavy(bytes);
        assert!(
            work(ApiKey::METADATA, HEAVY_REQUEST_BYTES) && !work(ApiKey::METADATA, HEAVY_REQUEST_BYTES - 1)
        );
        assert!(!work(ApiKey::PRODUCE, 100 * HEAVY_REQUEST_BYTES) && work(ApiKey::DESCRIBE_CONFIGS, 20));
    }
}
