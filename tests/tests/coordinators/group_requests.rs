//! Single requests to a group coordinator, for the tests that need no real client.

use std::time::{Duration, Instant};

use minikafka_tests::cluster::text;
use minikafka_tests::node::PATIENCE;
use minikafka_tests::wire::Wire;
use protocol::ErrorCode;
use protocol::messages::{FindCoordinatorRequest, ListGroupsRequest};

/// Asks until there is a value.
pub(crate) fn until<T>(what: &str, mut ask: impl FnMut() -> Option<T>) -> T {
    let deadline = Instant::now() + PATIENCE;
    loop {
        if let Some(value) = ask() {
            return value;
        }
        assert!(Instant::now() < deadline, "{what}: not in {PATIENCE:?}");
        std::thread::sleep(Duration::from_millis(10));
    }
}

/// Connects to the only coordinator of groups, and waits until it has loaded them.
pub(crate) fn coordinator(address: &str) -> Wire {
    let mut wire = Wire::connect(address).expect("the broker listens");
    until("a coordinator", || {
        let found = wire.call(3, &FindCoordinatorRequest::default().with_key(text("g"))).ok()?;
        let listed = wire.call(2, &ListGroupsRequest::default()).ok()?;
        (found.error_code == 0 && ErrorCode(listed.error_code) == ErrorCode::NONE).then_some(())
    });
    wire
}
