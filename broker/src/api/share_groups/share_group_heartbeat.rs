//! ShareGroupHeartbeat (key 76), version 1 (KIP-932): a member of a share group joins, stays or leaves.
//!
//! If the group reads new partitions, the share coordinator must initialize their state. This usually takes a
//! few milliseconds, and the member gets the partitions in the same response. With Apache Kafka, it gets them
//! with the next heartbeat.

use std::collections::BTreeSet;
use std::future::Future;
use std::sync::{Arc, LazyLock};
use std::time::Duration;

use coordinator::group::{GroupCoordinator, Heartbeat, Partitions, Rejected, wire_text};
use coordinator::share::{PartitionState, ShareKey, StateRequest};
use net::LogPause;
use protocol::ErrorCode;
use protocol::features::SHARE_VERSION;
use protocol::messages::{ShareGroupHeartbeatRequest, ShareGroupHeartbeatResponse};
use tokio::task::JoinSet;
use tokio::time::{Instant, timeout};
use uuid::Uuid;

use crate::api::call::Client;
use crate::clock::millis;
use crate::context::Context;
use crate::share::SharePartitions;

/// Whether share groups are enabled.
pub(crate) fn is_enabled(broker: &Context) -> bool {
    broker.metadata.image().features.level(SHARE_VERSION) > 0
}

/// Returns the error for a heartbeat while share groups are disabled. The remedy is also logged, because the
/// Java client replaces the error message with its own.
fn switched_off() -> Rejected {
    const REMEDY: &str = "Share groups are disabled in this cluster, because upgrading does not enable new features. Run \
         `kafka-features --bootstrap-server HOST:PORT upgrade --feature share.version=1`";
    static WARNINGS: LazyLock<LogPause> = LazyLock::new(LogPause::default);
    if WARNINGS.is_over(Instant::now()) {
        tracing::warn!("A share consumer was refused. {REMEDY}");
    }
    Rejected { error: ErrorCode::UNSUPPORTED_VERSION, message: REMEDY.to_owned() }
}

/// The maximum time that a response waits for the share coordinator. The wait is also limited to a quarter of
/// the heartbeat interval, so that the member's session cannot expire meanwhile.
const STATE_INIT_TIMEOUT: Duration = Duration::from_millis(500);

/// Handles a heartbeat, with which a member joins its group, extends its session or leaves.
pub(crate) fn handle(
    broker: &Context,
    client: Client,
    request: ShareGroupHeartbeatRequest,
) -> impl Future<Output = ShareGroupHeartbeatResponse> + Send + use<> {
    let checked = if is_enabled(broker) { check(&request) } else { Err(switched_off()) };
    let beat = checked.map(|()| broker.groups.share_heartbeat(client.context(), &request));
    let (groups, shares) = (broker.groups.clone(), broker.shares.clone());

    async move {
        let result = match beat {
            Ok(beat) => beat.await,
            Err(rejection) => Err(rejection),
        };

        match result {
            Ok(beat) if beat.initialize.is_empty() => beat.response,
            Ok(Heartbeat { response, initialize, added, epoch }) => {
                // New partitions cannot be assigned until they have state. Initialize the state in a separate
                // task. That task keeps running if the wait below times out, so a later heartbeat still gets
                // the partitions.
                let group: Arc<str> = request.group_id.as_str().into();
                let begun = net::tasks::spawn(initialize_states(
                    groups.clone(),
                    shares,
                    group,
                    epoch,
                    initialize,
                    added,
                ));
                let max_wait = STATE_INIT_TIMEOUT.min(millis(response.heartbeat_interval_ms.into()) / 4);
                if timeout(max_wait, begun).await.is_err() {
                    return response;
                }

                // Repeat the heartbeat on the member's behalf, with its new epoch and an unchanged
                // subscription. If that yields no assignment, the first response is still valid.
                let again =
                    request.with_member_epoch(response.member_epoch).with_subscribed_topic_names(None);
                let second = groups.share_heartbeat(client.context(), &again).await;
                second
                    .map(|second| second.response)
                    .ok()
                    .filter(|r| r.assignment.is_some())
                    .unwrap_or(response)
            }
            Err(Rejected { error, message }) => {
                let message = Some(message).filter(|message| !message.is_empty());
                ShareGroupHeartbeatResponse::default()
                    .with_error_code(error.code())
                    .with_error_message(message.as_deref().map(wire_text))
            }
        }
    }
}

/// Initializes the state of new partitions in the share coordinator, and records the results in the group.
async fn initialize_states(
    groups: Arc<GroupCoordinator>,
    shares: Arc<SharePartitions>,
    group: Arc<str>,
    epoch: i32,
    partitions: Partitions,
    added: Partitions,
) {
    // If the group already reads the topic, a new partition starts at offset 0, so that no records are
    // skipped. If the topic is new to the group, the start offset -1 lets the leader apply
    // `share.auto.offset.reset`.
    let requests = partitions.iter().map(|(topic, partition)| {
        let start_offset = if added.contains(topic, partition) { 0 } else { -1 };
        ((topic, partition), StateRequest::Initialize { state_epoch: epoch, start_offset })
    });
    let done = send_all(&shares, &group, requests).await;

    // If one partition fails, treat its whole topic as failed. Otherwise the group would count as already
    // reading the topic. The retry would then mistake the failed partitions for newly added ones, and start
    // them at offset 0 instead of applying `share.auto.offset.reset`.
    let failed: BTreeSet<Uuid> =
        done.iter().filter(|(_, result)| result.is_err()).map(|(key, _)| key.0).collect();
    let (failed, begun) = partitions.split(|topic, _| failed.contains(&topic));

    for (part, is_done) in [(begun, true), (failed, false)] {
        if part.is_empty() {
            continue;
        }
        if let Err(error) = groups.share_states_begun(&group, &part, is_done).await {
            // A later heartbeat retries the initialization.
            tracing::debug!(
                group = &*group,
                error = error.name(),
                "cannot record the partitions of a share group"
            );
        }
    }
}

/// Sends a request for each partition to its share coordinator, concurrently. The results are sorted by
/// partition.
pub(crate) async fn send_all(
    shares: &Arc<SharePartitions>,
    group: &Arc<str>,
    requests: impl Iterator<Item = ((Uuid, i32), StateRequest)>,
) -> Vec<((Uuid, i32), Result<PartitionState, ErrorCode>)> {
    let mut tasks = JoinSet::new();
    for ((topic, partition), request) in requests {
        let (shares, key) = (shares.clone(), ShareKey { group: group.clone(), topic, partition });
        tasks.spawn(async move { ((topic, partition), shares.persister().send(&key, &request).await) });
    }
    let mut results = tasks.join_all().await;
    results.sort_by_key(|(partition, _)| *partition);
    results
}

/// Validates the fields that do not depend on the group's state.
fn check(request: &ShareGroupHeartbeatRequest) -> Result<(), Rejected> {
    let reject =
        |message: &str| Err(Rejected { error: ErrorCode::INVALID_REQUEST, message: message.to_owned() });
    if request.member_id.trim().is_empty() {
        return reject("MemberId can't be empty.");
    }
    if request.group_id.trim().is_empty() {
        return reject("GroupId can't be empty.");
    }
    if request.rack_id.as_ref().is_some_and(|rack| rack.trim().is_empty()) {
        return reject("RackId can't be empty.");
    }

    // A member sends epoch 0 to join and -1 to leave. Share groups have no static members, so -2 is invalid.
    let has_topics = request.subscribed_topic_names.as_ref().is_some_and(|names| !names.is_empty());
    match request.member_epoch {
        0 if !has_topics => reject("SubscribedTopicNames must be set in first request."),
        ..=-2 => reject("MemberEpoch is invalid."),
        _ => Ok(()),
    }
}
