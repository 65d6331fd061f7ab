//! Once a broker has accepted a control request, it accepts none from an older controller.
//!
//! Source: STALE_CONTROLLER_EPOCH in `KafkaApis.handleLeaderAndIsrRequest` and the other control request handlers.

/// Checks a control request that broker `id` has accepted. `newest` is the highest controller epoch that the
/// broker has accepted since it last started.
pub(crate) fn check(id: i32, newest: &mut i32, controller_epoch: i32) {
    assert!(
        *newest <= controller_epoch,
        "broker {id} follows the controller of epoch {controller_epoch} after that of epoch {newest}"
    );
    *newest = controller_epoch;
}
