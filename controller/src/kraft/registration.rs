//! Registers this controller with the active controller, until the metadata log has the registration (KIP-919).
//!
//! Source: `ControllerRegistrationManager`. The active controller registers itself without a request.

use std::time::Duration;

use protocol::messages::ControllerRegistrationRequest;
use protocol::{ErrorCode, Request};

use crate::channel::ActiveController;
use crate::handle::ControllerHandle;

/// The longest time for one registration.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);
/// Pauses between attempts.
const RETRY_MIN: Duration = Duration::from_millis(100);
const RETRY_MAX: Duration = Duration::from_secs(120);

/// Runs until the controller stops. A registration that UnregisterController has removed is made again, as in Apache Kafka.
pub(crate) async fn run(
    controller: ControllerHandle,
    active: ActiveController,
    request: ControllerRegistrationRequest,
) {
    let mut committed = controller.subscribe();
    let (mut was_registered, mut pause) = (false, RETRY_MIN);
    loop {
        let image = controller.image();
        let known = image.cluster.controllers.get(&request.controller_id);
        let is_own = known.is_some_and(|known| known.incarnation_id == request.incarnation_id);
        if is_own {
            (was_registered, pause) = (true, RETRY_MIN);
        }
        // Two processes with one id must not take the registration from each other for ever.
        let is_registered = is_own || was_registered && known.is_some();
        let is_supported = image.features.finalized_metadata_version.is_some()
            && image.features.metadata_version().is_controller_registration_supported();
        let leads = controller.leader().borrow().leader_id == Some(request.controller_id);
        if is_supported && !leads && !is_registered {
            if let Err(why) = send(&active, &request).await {
                tracing::info!("This controller is not registered yet: {why}");
            }
            // The log will show the registration soon.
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
    succeeded(ask(active, 0, request).await?.error_code)
}

/// Sends a request of this controller to the active one.
pub(crate) async fn ask<Q: Request>(
    active: &ActiveController,
    version: i16,
    request: &Q,
) -> Result<Q::Response, String> {
    active.request(version, request, REQUEST_TIMEOUT).await.map_err(|error| error.to_string())
}

/// The name of the error, if there is one.
pub(crate) fn succeeded(error_code: i16) -> Result<(), String> {
    match ErrorCode(error_code) {
        ErrorCode::NONE => Ok(()),
        code => Err(code.name().to_owned()),
    }
}
