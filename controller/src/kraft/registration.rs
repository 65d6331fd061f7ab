//! Registers this controller with the active controller, and retries until the registration is in the
//! metadata log (KIP-919).
//!
//! This corresponds to Kafka's `ControllerRegistrationManager`. The active controller does not need it,
//! because it writes its own registration directly.

use std::time::Duration;

use protocol::messages::ControllerRegistrationRequest;
use protocol::{ErrorCode, Request};

use crate::channel::ActiveController;
use crate::handle::ControllerHandle;

/// The timeout of one request.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);
/// The range of the retry backoff.
const RETRY_MIN: Duration = Duration::from_millis(100);
const RETRY_MAX: Duration = Duration::from_secs(120);

/// Runs until the controller stops. As in Apache Kafka, it registers again if UnregisterController removes
/// the registration.
pub(crate) async fn run(
    controller: ControllerHandle,
    active: ActiveController,
    request: ControllerRegistrationRequest,
) {
    let mut committed = controller.subscribe();
    let mut was_registered = false;
    let mut pause = RETRY_MIN;
    loop {
        let image = controller.image();
        let known = image.cluster.controllers.get(&request.controller_id);
        let is_own = known.is_some_and(|known| known.incarnation_id == request.incarnation_id);
        if is_own {
            was_registered = true;
            pause = RETRY_MIN;
        }

        // If another process with the same node id has replaced this registration, do not register again.
        // Otherwise the two processes would overwrite each other's registrations forever.
        let is_registered = is_own || was_registered && known.is_some();
        let is_supported = image.features.finalized_metadata_version.is_some()
            && image.features.metadata_version().is_controller_registration_supported();
        let leads = controller.leader().borrow().leader_id == Some(request.controller_id);
        if is_supported && !leads && !is_registered {
            if let Err(why) = send(&active, &request).await {
                tracing::info!("This controller is not registered yet: {why}");
            }

            // Wait for the registration to appear in the metadata, or for the backoff to end.
            tokio::select! {
                delta = committed.next() => if delta.is_none() { return },
                () = tokio::time::sleep(pause) => pause = (pause * 2).min(RETRY_MAX),
            }
        } else if committed.next().await.is_none() {
            return;
        }
    }
}

async fn send(active: &ActiveController, request: &ControllerRegistrationRequest) -> Result<(), String> {
    succeeded(send_request(active, 0, request).await?.error_code)
}

/// Sends a request of this controller to the active one.
pub(crate) async fn send_request<Q: Request>(
    active: &ActiveController,
    version: i16,
    request: &Q,
) -> Result<Q::Response, String> {
    active.request(version, request, REQUEST_TIMEOUT).await.map_err(|error| error.to_string())
}

/// Converts an error code to a result, with the name of the error.
pub(crate) fn succeeded(error_code: i16) -> Result<(), String> {
    match ErrorCode(error_code) {
        ErrorCode::NONE => Ok(()),
        code => Err(code.name().to_owned()),
    }
}
