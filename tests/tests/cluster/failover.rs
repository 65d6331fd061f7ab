//! Tests what a client notices when nodes die and return. `cargo xtask failover` measures the times. This test checks
//! only what does not depend on the speed of the machine.

use std::time::Duration;

use minikafka_tests::chaos::COMBINED;
use minikafka_tests::cluster::Mode;
use minikafka_tests::failover::scene::{Fault, Rolled, Scene, Settings, StoodStill};
use minikafka_tests::node::Target;

/// A session timeout that never ends within a test.
const SESSION: &str = "60000";
/// Much longer than a failover on a busy machine, and much shorter than a session.
const LIMIT: Duration = Duration::from_secs(20);

minikafka_tests::in_both_modes!(
    a_killed_broker_fails_over_before_its_session_expires,
    a_frozen_broker_fails_over_before_its_session_expires,
    #[ignore = "needs Python"]
    a_rolling_restart_causes_no_client_errors,
);

fn a_killed_broker_fails_over_before_its_session_expires(mode: Mode) {
    strike_each(Fault::Kill, mode);
}

/// The connections of a frozen broker stay open.
fn a_frozen_broker_fails_over_before_its_session_expires(mode: Mode) {
    strike_each(Fault::Freeze, mode);
}

fn strike_each(fault: Fault, mode: Mode) {
    let mut properties = Settings::Default.properties();
    properties.extend([("broker.session.timeout.ms", SESSION), ("replica.lag.time.max.ms", SESSION)]);
    let mut scene = Scene::start(Target::Ours, COMBINED, mode, &properties);
    // One of the brokers is also the active controller.
    for victim in scene.brokers().to_vec() {
        let mut times = StoodStill::default();
        scene.strike(victim, fault, &mut times);
        println!("{victim}: {times:?}");
        assert!(times.led.max() < LIMIT, "what {victim} led stood still: {:?}", times.led);
        assert!(times.followed.max() < LIMIT, "what {victim} followed stood still: {:?}", times.followed);
        assert!(times.returned.max() < LIMIT, "{victim} came back late: {:?}", times.returned);
    }
}

fn a_rolling_restart_causes_no_client_errors(mode: Mode) {
    let mut scene = Scene::start(Target::Ours, COMBINED, mode, &Settings::Dev.properties());
    let mut times = Rolled::default();
    scene.roll(&mut times);
    println!("raw {:?}\nlibrdkafka {:?}", times.raw, times.librdkafka);
    assert_eq!(times.errors, Vec::<String>::new());
    assert_eq!(times.librdkafka.count(), times.raw.count(), "every partition was written to");
}
