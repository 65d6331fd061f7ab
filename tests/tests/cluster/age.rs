//! Two small waves of `cargo xtask soak age`, which keep it working. They are too few for a verdict on growth.

use std::time::Duration;

use minikafka_tests::age::{Deployment, Limits, Soak};
use minikafka_tests::needs::Need;

fn serves_two_waves(deployment: Deployment) {
    Need::Minikafka.require();
    Need::Linux.require();
    let soak = Soak {
        duration: Duration::ZERO,
        min_waves: 2,
        period: Duration::ZERO,
        size: 1,
        rest: Duration::ZERO,
        limits: Limits::default(),
    };
    soak.run(deployment).expect("the soak passes");
}

#[test]
#[ignore = "needs openssl"]
fn churn_moves_no_leader_in_kraft_mode() {
    serves_two_waves(Deployment::KRaft);
}

#[test]
#[ignore = "needs openssl"]
fn churn_moves_no_leader_in_zookeeper_mode() {
    serves_two_waves(Deployment::ZooKeeper);
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn churn_moves_no_leader_in_dev() {
    serves_two_waves(Deployment::Dev);
}
