//! ControlledShutdown: in ZooKeeper mode, a broker asks the controller to move its leaderships before it
//! stops.
//!
//! The request is translated into a KRaft heartbeat with `WantShutDown`, and the response is sent as soon as
//! the broker may stop. If that takes longer than [`PROPAGATION_TIMEOUT`], the response lists the partitions
//! that the broker still leads.

use std::time::Duration;

use bytes::Bytes;
use protocol::ErrorCode;
use protocol::messages::{
    BrokerHeartbeatRequest, BrokerId, ControlledShutdownRemainingPartition, ControlledShutdownRequest,
    ControlledShutdownResponse,
};
use protocol::request::RequestHeader;
use tokio::time::Instant;

use super::{decode, encode};
use crate::event::Response;
use crate::handle::{ControllerHandle, EncodedResponse, InvalidRequest};

/// The longest time that the response waits for the other brokers to learn the new leaders.
const PROPAGATION_TIMEOUT: Duration = Duration::from_secs(1);
/// How often the translated heartbeat is repeated. Polling is needed because the result depends on the
/// progress and liveness of all other brokers.
const HEARTBEAT_INTERVAL: Duration = Duration::from_millis(5);

pub(super) async fn handle(
    controller: &ControllerHandle,
    header: &RequestHeader,
    body: Bytes,
) -> Result<EncodedResponse, InvalidRequest> {
    let request: ControlledShutdownRequest = decode(header, body)?;
    let broker = request.broker_id;
    let registered = controller.image().cluster.broker(broker).map(|broker| broker.epoch);
    // Request versions 0 and 1 have no broker epoch, so use the registered one for them.
    let epoch = if request.broker_epoch >= 0 { request.broker_epoch } else { registered.unwrap_or(-1) };
    controller.shared().leaving.lock().insert((broker, epoch));

    // Repeat the heartbeat until the controller lets the broker stop.
    let deadline = Instant::now() + PROPAGATION_TIMEOUT;
    loop {
        let heartbeat = BrokerHeartbeatRequest::default()
            .with_broker_id(BrokerId(broker))
            .with_broker_epoch(epoch)
            // Claim the highest possible metadata offset, so that the controller never waits for this
            // stopping broker to catch up.
            .with_current_metadata_offset(i64::MAX)
            .with_want_shut_down(true);
        let decided = controller.decide(0, heartbeat.into(), None).await;
        let Response::BrokerHeartbeat(response) = decided.response else {
            return encode(header, &error_response(ErrorCode::UNKNOWN_SERVER_ERROR));
        };
        if decided.is_rejected {
            return encode(header, &error_response(ErrorCode::STALE_CONTROLLER_EPOCH));
        }
        if response.error_code != 0 {
            return encode(header, &error_response(ErrorCode(response.error_code)));
        }

        if response.should_shut_down {
            return encode(header, &ControlledShutdownResponse::default());
        }
        if Instant::now() >= deadline {
            let remaining_partitions = led_by(controller, broker);
            return encode(header, &ControlledShutdownResponse { error_code: 0, remaining_partitions });
        }
        tokio::time::sleep(HEARTBEAT_INTERVAL).await;
    }
}

fn error_response(error: ErrorCode) -> ControlledShutdownResponse {
    ControlledShutdownResponse { error_code: error.code(), ..ControlledShutdownResponse::default() }
}

fn led_by(controller: &ControllerHandle, broker: i32) -> Vec<ControlledShutdownRemainingPartition> {
    let image = controller.image();
    let led = image.topics.iter().flat_map(|topic| {
        let led = topic.partitions.iter().filter(|(_, partition)| partition.leader == broker);
        led.map(|(id, _)| ControlledShutdownRemainingPartition {
            topic_name: topic.name.to_string(),
            partition_index: *id,
        })
    });
    led.collect()
}
