//! The APIs of the controller listener. This module has the table that maps each API key to its handler, and
//! the code that all handlers share.
//!
//! [`protocol::guard`] validates the bytes of a request before they are decoded. For APIs that change
//! metadata, this module only decodes, authorizes and encodes. [`crate::decide`] decides what changes.

mod acls;
mod api_versions;
mod authorize;
pub(crate) mod begin_quorum_epoch;
mod controlled_shutdown;
mod delegation_tokens;
mod describe_cluster;
mod describe_configs;
mod describe_quorum;
pub(crate) mod end_quorum_epoch;
mod envelope;
pub(crate) mod fetch;
pub(crate) mod fetch_snapshot;
pub(crate) mod forwarded;
#[cfg(test)]
mod golden;
mod loggers;
mod long_response;
mod quorum_epoch;
pub(crate) mod raft;
pub(crate) mod raft_voters;
pub(crate) mod vote;

use bytes::{Bytes, BytesMut};
use futures_util::future::BoxFuture;
use metadata::MetadataImage;
use metadata::authorizer::{Access, Checked, Requester};
use metadata::change_log::Author;
use net::monotonic_ms;
use protocol::acl::Operation;
use protocol::messages::{
    AddRaftVoterResponse, AllocateProducerIdsRequest, AlterClientQuotasRequest, AlterConfigsRequest,
    AlterPartitionReassignmentsRequest, AlterPartitionRequest, AlterUserScramCredentialsRequest,
    AssignReplicasToDirsRequest, BeginQuorumEpochResponse, BrokerHeartbeatRequest, BrokerRegistrationRequest,
    ControlledShutdownResponse, ControllerRegistrationRequest, CreateAclsRequest,
    CreateDelegationTokenRequest, CreatePartitionsRequest, CreateTopicsRequest, DeleteAclsRequest,
    DeleteTopicsRequest, DescribeClusterResponse, DescribeQuorumResponse, ElectLeadersRequest,
    EndQuorumEpochResponse, EnvelopeResponse, ExpireDelegationTokenRequest, FetchResponse,
    FetchSnapshotResponse, IncrementalAlterConfigsRequest, ListPartitionReassignmentsRequest,
    RemoveRaftVoterResponse, RenewDelegationTokenRequest, UnregisterBrokerRequest,
    UnregisterControllerRequest, UpdateFeaturesRequest, UpdateRaftVoterResponse, VoteResponse,
};
use protocol::request::{RequestHeader, put_response_header};
use protocol::versions::{ApiKey, Listener, is_taken};
use protocol::{Decodable, Encodable, ErrorCode, Message};

use crate::api_error::ApiError;
use crate::error_response::reject;
use crate::event::{Attributed, DecidedResponse, Request, Response};
use crate::handle::{ControllerHandle, EncodedResponse, InvalidRequest};
pub(crate) use authorize::{AUTHENTICATE_NODES, Check};
pub(crate) use delegation_tokens::{Change as TokenChange, attribute};
use forwarded::Screened;

/// A request whose bytes [`protocol::guard`] has checked.
struct Incoming<'a> {
    /// The name of the listener that the request arrived on.
    listener: &'a str,
    /// The permissions of the request's sender.
    access: &'a Access,
    header: &'a RequestHeader,
    body: Bytes,
}

/// The permissions required for a request that [`crate::decide`] handles.
pub(crate) enum Needs<Q: protocol::Request> {
    /// Permission for this operation on the cluster.
    Cluster(Operation),
    /// A permission for each resource in the request. Unauthorized resources get an error, and the others are
    /// processed.
    Each(fn(&Check<'_>, &mut Q) -> Checked<Q::Response>),
}

/// A request that [`crate::decide`] handles. The `apis!` macro implements this trait for each such request
/// type.
pub(crate) trait Guarded: protocol::Request + Into<Request> {
    /// The required permissions.
    const NEEDS: Needs<Self>;
}

/// Generates the request dispatch from a table with one row for each API. The columns of the table are:
///
/// - the API key;
/// - `direct` if the request comes to this listener only, `enveloped` if brokers also forward it for their
///   clients;
/// - the required permission: `cluster` with an operation on the cluster, `each` with a function of
///   [`authorize`], `itself` if the handler authorizes the request, or `nothing`;
/// - how the request is handled: `decided` passes it to [`crate::decide`], `tokens` does the same for a
///   delegation token request, and `handler` calls the given handler. The first two name the request type,
///   and `handler` names the response type if the macro has to build an authorization error.
macro_rules! apis {
    (@needs cluster($right:ident) decided($request:ident)) => {
        impl Guarded for $request {
            const NEEDS: Needs<Self> = Needs::Cluster(Operation::$right);
        }
    };
    (@needs each($check:path) decided($request:ident)) => {
        impl Guarded for $request {
            const NEEDS: Needs<Self> = Needs::Each($check);
        }
    };
    (@needs $needs:ident($($right:tt)*) handler($($handler:tt)+)) => {};
    (@needs itself() tokens($request:ident)) => {};
    (@respond ($controller:ident, $access:ident, $header:ident, $body:ident) $needs:ident($($right:tt)*)
        decided($request:ident)) => {
        decided::<$request>($controller, $access, $header, $body).await
    };
    (@respond ($controller:ident, $access:ident, $header:ident, $body:ident) itself() tokens($request:ident)) => {
        delegation_tokens::change::<$request>($controller, $access, $header, $body).await
    };
    (@respond ($controller:ident, $access:ident, $header:ident, $body:ident) cluster($right:ident)
        handler($response:ident, $handler:expr)) => {
        if authorize::may_with_cluster($access, Operation::$right) {
            $handler
        } else {
            let mut response = <$response>::default();
            response.error_code = ErrorCode::CLUSTER_AUTHORIZATION_FAILED.code();
            encode($header, &response)
        }
    };
    (@respond $names:tt nothing() handler($handler:expr)) => { $handler };
    (@respond $names:tt itself() handler($handler:expr)) => { $handler };
    (@reject ($header:ident, $body:ident, $error:ident) decided($request:ident)) => {
        rejection($header, $body, &$error, <$request>::into)
    };
    (@reject ($header:ident, $body:ident, $error:ident) tokens($request:ident)) => {
        rejection($header, $body, &$error, |request: $request| Attributed::by_nobody(request).into())
    };
    (@reject ($header:ident, $body:ident, $error:ident) handler($($handler:tt)+)) => {
        Err(invalid($header, "no controller responded"))
    };
    (@screen ($check:ident, $header:ident, $body:ident) $needs:ident($($right:tt)*) decided($request:ident)) => {
        forwarded::decided::<$request>($check, $header, $body)
    };
    (@screen ($check:ident, $header:ident, $body:ident) itself() tokens($request:ident)) => {
        forwarded::token_change::<$request>($check, $header, $body)
    };
    (@screen ($check:ident, $header:ident, $body:ident) cluster($right:ident)
        handler($response:ident, $handler:expr)) => {
        if authorize::may_with_cluster($check.access, Operation::$right) {
            Ok(Screened::whole($body))
        } else {
            let mut response = <$response>::default();
            response.error_code = ErrorCode::CLUSTER_AUTHORIZATION_FAILED.code();
            encode($header, &response).map(Screened::Denied)
        }
    };
    (@screen ($check:ident, $header:ident, $body:ident) $needs:ident() handler($handler:expr)) => {
        Err(invalid($header, "not forwarded to a controller"))
    };
    (@is_enveloped enveloped) => { true };
    (@is_enveloped direct) => { false };
    (($controller:ident, $access:ident, $listener:ident, $header:ident, $body:ident)
        $($key:ident, $from:ident, $needs:ident($($right:tt)*), $how:ident($($who:tt)+);)+) => {
        $(apis!(@needs $needs($($right)*) $how($($who)+));)+

        /// Whether the controller serves this API.
        pub(crate) fn is_served(api_key: i16) -> bool {
            matches!(api_key, $(ApiKey::$key)|+)
        }

        /// Whether brokers forward requests of this API for their clients.
        fn is_enveloped(api_key: i16) -> bool {
            match api_key {
                $(ApiKey::$key => apis!(@is_enveloped $from),)+
                _ => false,
            }
        }

        /// Authorizes a request and passes it to its handler.
        ///
        /// The future is boxed, so that the crates that await it do not compile all handlers again.
        fn dispatch<'a>(
            $controller: &'a ControllerHandle,
            Incoming { listener: $listener, access: $access, header: $header, body: $body }: Incoming<'a>,
        ) -> BoxFuture<'a, Result<EncodedResponse, InvalidRequest>> {
            Box::pin(async move {
                match $header.api_key {
                    $(ApiKey::$key => {
                        apis!(@respond ($controller, $access, $header, $body) $needs($($right)*) $how($($who)+))
                    })+
                    _ => Err(invalid($header, "not served by a controller")),
                }
            })
        }

        /// Authorizes a request on the broker that is about to forward it.
        fn screen(check: &Check<'_>, header: &RequestHeader, body: Bytes) -> Result<Screened, InvalidRequest> {
            match header.api_key {
                $(ApiKey::$key => apis!(@screen (check, header, body) $needs($($right)*) $how($($who)+)),)+
                _ => Err(invalid(header, "not served by a controller")),
            }
        }

        /// An error response for a request that no controller has handled.
        ///
        /// # Errors
        /// This API's response cannot carry an error.
        pub(crate) fn failed(
            header: &RequestHeader,
            body: Bytes,
            code: ErrorCode,
        ) -> Result<EncodedResponse, InvalidRequest> {
            let error = ApiError::of(code);
            match header.api_key {
                $(ApiKey::$key => apis!(@reject (header, body, error) $how($($who)+)),)+
                _ => Err(invalid(header, "no controller responded")),
            }
        }
    };
}

apis! {
    (controller, access, listener, header, body)
    FETCH, direct, cluster(ClusterAction),
        handler(FetchResponse, fetch::handle(controller, listener, header, body).await);
    CONTROLLED_SHUTDOWN, direct, cluster(ClusterAction),
        handler(ControlledShutdownResponse, controlled_shutdown::handle(controller, header, body).await);
    API_VERSIONS, direct, nothing(), handler(api_versions::handle(controller, header, &body));
    CREATE_TOPICS, enveloped, each(authorize::create_topics), decided(CreateTopicsRequest);
    DELETE_TOPICS, enveloped, each(authorize::delete_topics), decided(DeleteTopicsRequest);
    DESCRIBE_ACLS, direct, itself(), handler(acls::handle(controller, access, header, body).await);
    CREATE_ACLS, enveloped, cluster(Alter), decided(CreateAclsRequest);
    DELETE_ACLS, enveloped, cluster(Alter), decided(DeleteAclsRequest);
    CREATE_DELEGATION_TOKEN, enveloped, itself(), tokens(CreateDelegationTokenRequest);
    RENEW_DELEGATION_TOKEN, enveloped, itself(), tokens(RenewDelegationTokenRequest);
    EXPIRE_DELEGATION_TOKEN, enveloped, itself(), tokens(ExpireDelegationTokenRequest);
    DESCRIBE_DELEGATION_TOKEN, direct, itself(),
        handler(delegation_tokens::describe(controller, access, header, body));
    DESCRIBE_CONFIGS, direct, itself(),
        handler(describe_configs::handle(controller, access, header, body).await);
    ALTER_CONFIGS, enveloped, each(authorize::alter_configs), decided(AlterConfigsRequest);
    CREATE_PARTITIONS, enveloped, each(authorize::create_partitions), decided(CreatePartitionsRequest);
    ELECT_LEADERS, enveloped, cluster(Alter), decided(ElectLeadersRequest);
    INCREMENTAL_ALTER_CONFIGS, enveloped, each(authorize::incremental_alter_configs),
        decided(IncrementalAlterConfigsRequest);
    ALTER_PARTITION_REASSIGNMENTS, enveloped, cluster(Alter), decided(AlterPartitionReassignmentsRequest);
    LIST_PARTITION_REASSIGNMENTS, enveloped, cluster(Describe), decided(ListPartitionReassignmentsRequest);
    ALTER_CLIENT_QUOTAS, enveloped, cluster(AlterConfigs), decided(AlterClientQuotasRequest);
    ALTER_USER_SCRAM_CREDENTIALS, enveloped, cluster(Alter), decided(AlterUserScramCredentialsRequest);
    VOTE, direct, cluster(ClusterAction),
        handler(VoteResponse, vote::handle(controller, listener, header, body).await);
    BEGIN_QUORUM_EPOCH, direct, cluster(ClusterAction),
        handler(
            BeginQuorumEpochResponse,
            begin_quorum_epoch::handle(controller, listener, header, body).await
        );
    END_QUORUM_EPOCH, direct, cluster(ClusterAction),
        handler(EndQuorumEpochResponse, end_quorum_epoch::handle(controller, listener, header, body).await);
    DESCRIBE_QUORUM, enveloped, cluster(Describe),
        handler(DescribeQuorumResponse, describe_quorum::handle(controller, header, body).await);
    ALTER_PARTITION, direct, cluster(ClusterAction), decided(AlterPartitionRequest);
    UPDATE_FEATURES, enveloped, cluster(Alter), decided(UpdateFeaturesRequest);
    UNREGISTER_CONTROLLER, enveloped, cluster(Alter), decided(UnregisterControllerRequest);
    ENVELOPE, direct, cluster(ClusterAction),
        handler(EnvelopeResponse, envelope::handle(controller, listener, header, body).await);
    FETCH_SNAPSHOT, direct, cluster(ClusterAction),
        handler(FetchSnapshotResponse, fetch_snapshot::handle(controller, listener, header, body).await);
    DESCRIBE_CLUSTER, direct, cluster(Alter),
        handler(DescribeClusterResponse, describe_cluster::handle(controller, access, header, body));
    BROKER_REGISTRATION, direct, cluster(ClusterAction), decided(BrokerRegistrationRequest);
    BROKER_HEARTBEAT, direct, cluster(ClusterAction), decided(BrokerHeartbeatRequest);
    UNREGISTER_BROKER, enveloped, cluster(Alter), decided(UnregisterBrokerRequest);
    ALLOCATE_PRODUCER_IDS, direct, cluster(ClusterAction), decided(AllocateProducerIdsRequest);
    CONTROLLER_REGISTRATION, direct, cluster(ClusterAction), decided(ControllerRegistrationRequest);
    ASSIGN_REPLICAS_TO_DIRS, direct, cluster(ClusterAction), decided(AssignReplicasToDirsRequest);
    ADD_RAFT_VOTER, enveloped, cluster(Alter),
        handler(AddRaftVoterResponse, raft_voters::add(controller, access, listener, header, body).await);
    REMOVE_RAFT_VOTER, enveloped, cluster(Alter),
        handler(RemoveRaftVoterResponse, raft_voters::remove(controller, access, listener, header, body).await);
    UPDATE_RAFT_VOTER, direct, cluster(ClusterAction),
        handler(UpdateRaftVoterResponse, raft_voters::update(controller, listener, header, body).await);
}

impl ControllerHandle {
    /// Handles one request that arrived on the controller listener `listener`. `body` is the part after the
    /// request header.
    ///
    /// # Errors
    /// The API is unknown, the version is not served, or the bytes are malformed. No response can be sent in
    /// these cases.
    pub async fn handle(
        &self,
        (listener, requester): (&str, Requester),
        header: &RequestHeader,
        body: Bytes,
    ) -> Result<EncodedResponse, InvalidRequest> {
        let key = header.api_key;
        let version = header.api_version;
        let access = &self.access(requester, key);

        // ApiVersions skips the version check. A client that sends an unsupported version still needs a
        // response, which tells it the supported versions.
        if key == ApiKey::API_VERSIONS {
            return dispatch(self, Incoming { listener, access, header, body }).await;
        }

        if !is_taken(Listener::Controller, key, version) {
            return Err(invalid(header, "not served by a controller"));
        }
        checked(self, Incoming { listener, access, header, body }).await
    }

    /// Handles a request from the broker in the same process.
    ///
    /// `client` is `None` for the broker's own requests, which need no permissions. Otherwise the broker is
    /// forwarding a request of that client, and has already checked the request's version.
    ///
    /// # Errors
    /// See [`ControllerHandle::handle`].
    pub async fn handle_local(
        &self,
        client: Option<Requester>,
        header: &RequestHeader,
        body: Bytes,
    ) -> Result<EncodedResponse, InvalidRequest> {
        let access = &match client {
            Some(client) => self.access(client, header.api_key),
            None => Access::unlimited(header.api_key),
        };
        checked(self, Incoming { listener: &self.shared().listener_name, access, header, body }).await
    }

    /// The permissions of a request's sender.
    ///
    /// While the metadata log is being replayed at startup, only super users have permissions. The ACLs
    /// replayed so far may be outdated, and could allow something that is now forbidden.
    pub(crate) fn access(&self, requester: Requester, api_key: i16) -> Access {
        let shared = self.shared();
        let authorizer = shared.authorizer.as_ref().map(|authorizer| match shared.publisher.is_caught_up() {
            true => authorizer.at(&self.image()),
            false => authorizer.at(&MetadataImage::empty()),
        });
        Access::new(authorizer, requester, api_key)
    }
}

/// Validates the bytes of a request, and handles it.
async fn checked(
    controller: &ControllerHandle,
    incoming: Incoming<'_>,
) -> Result<EncodedResponse, InvalidRequest> {
    let header = incoming.header;
    if !is_served(header.api_key) {
        return Err(invalid(header, "not served by a controller"));
    }

    let checked = protocol::guard::check(header.api_key, header.api_version, &incoming.body);
    checked.map_err(|error| invalid(header, error))?;

    // Log levels are local to this process and are not metadata, so a change to them bypasses the
    // controller's loop.
    if header.api_key == ApiKey::INCREMENTAL_ALTER_CONFIGS
        && let Some(response) = loggers::alter(
            controller.node_id(),
            incoming.access,
            client_id(header),
            &decode(header, incoming.body.clone())?,
        )
    {
        return encode(header, &response);
    }

    dispatch(controller, incoming).await
}

fn rejection<Q>(
    header: &RequestHeader,
    body: Bytes,
    error: &ApiError,
    event: fn(Q) -> Request,
) -> Result<EncodedResponse, InvalidRequest>
where
    Q: protocol::Request,
    Q::Response: TryFrom<Response>,
{
    let response = reject(header.api_version, &event(decode(header, body)?), error);
    encode(header, &response_of::<Q>(header, response)?)
}

fn response_of<Q>(header: &RequestHeader, response: Response) -> Result<Q::Response, InvalidRequest>
where
    Q: protocol::Request,
    Q::Response: TryFrom<Response>,
{
    Q::Response::try_from(response).map_err(|_| invalid(header, "the response belongs to a different API"))
}

/// Authorizes a request, and removes the resources that its sender may not access.
pub(crate) fn check<Q>(check: &Check<'_>, request: &mut Q) -> Checked<Q::Response>
where
    Q: Guarded + Clone,
    Q::Response: TryFrom<Response>,
{
    match Q::NEEDS {
        Needs::Each(each) if check.access.is_limited() => each(check, request),
        Needs::Cluster(operation) if !authorize::may_with_cluster(check.access, operation) => {
            let error = ApiError::of(ErrorCode::CLUSTER_AUTHORIZATION_FAILED);
            let response = reject(check.version, &request.clone().into(), &error);
            Q::Response::try_from(response).map_or(Checked::Allowed, Checked::Rejected)
        }
        Needs::Each(_) | Needs::Cluster(_) => Checked::Allowed,
    }
}

/// Authorizes a request, charges its mutation quota, and passes it to the controller's loop.
async fn decided<Q>(
    controller: &ControllerHandle,
    access: &Access,
    header: &RequestHeader,
    body: Bytes,
) -> Result<EncodedResponse, InvalidRequest>
where
    Q: Guarded + Clone,
    Q::Response: TryFrom<Response>,
{
    let mut request: Q = decode(header, body)?;
    let version = header.api_version;
    let cluster_right_deletes_topics = controller.shared().cluster_right_deletes_topics;

    let checked = check(
        &Check { access, image: &controller.image(), version, cluster_right_deletes_topics },
        &mut request,
    );
    let complete = match checked {
        Checked::Allowed => None,
        Checked::Partly(complete) => Some(complete),
        Checked::Rejected(response) => return encode(header, &response),
    };

    let mut request: Request = request.into();
    let _claim = match long_response::claim(controller, &request).await {
        Ok(claim) => claim,
        Err(error) => {
            let mut response = response_of::<Q>(header, reject(version, &request, &error))?;
            if let Some(complete) = complete {
                complete(&mut response);
            }
            return encode(header, &response);
        }
    };

    let charged = access.requester().and_then(|client| {
        let client = (&*client.principal.name, client_id(header));
        let now_ms = u64::try_from(monotonic_ms()).unwrap_or(0);
        controller.shared().mutations.charge(&controller.image(), client, (version, now_ms), &mut request)
    });

    // The other APIs are those with which nodes keep the cluster running.
    let author = is_enveloped(header.api_key).then(|| author(access, header));
    let decided = controller.decide(version, request, author).await;
    let DecidedResponse { mut response, committed_offset, is_rejected } = decided;
    if let Some(charged) = charged {
        controller.shared().mutations.refund_and_throttle(charged, &mut response);
    }

    let mut response = response_of::<Q>(header, response)?;
    if let Some(complete) = complete {
        complete(&mut response);
    }
    Ok(EncodedResponse { committed_offset, is_rejected, ..encode(header, &response)? })
}

fn client_id(header: &RequestHeader) -> &str {
    header.client_id.as_deref().unwrap_or_default()
}

/// The sender of a request, for the change log.
pub(crate) fn author(access: &Access, header: &RequestHeader) -> Author {
    Author::of(access, client_id(header))
}

fn decode<Q: Decodable + Message>(header: &RequestHeader, body: Bytes) -> Result<Q, InvalidRequest> {
    protocol::guard::decode_checked(header.api_version, body).map_err(|error| invalid(header, error))
}

/// Encodes the header and body of a response that depends on no metadata record.
pub(crate) fn encode<R: Encodable + Message>(
    header: &RequestHeader,
    response: &R,
) -> Result<EncodedResponse, InvalidRequest> {
    let mut out = BytesMut::new();
    put_response_header(header.api_key, header.api_version, header.correlation_id, &mut out);
    response.encode(&mut out, header.api_version).map_err(|error| invalid(header, error))?;
    Ok(EncodedResponse { bytes: out.freeze(), committed_offset: -1, is_rejected: false })
}

fn invalid(header: &RequestHeader, reason: impl ToString) -> InvalidRequest {
    InvalidRequest { api_key: header.api_key, api_version: header.api_version, reason: reason.to_string() }
}
