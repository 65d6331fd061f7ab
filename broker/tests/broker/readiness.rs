//! Tests whether a broker reports that clients may connect, and the reasons if they may not.

use std::time::{Duration, Instant};

use minikafka_broker::Stage;
use protocol::records::{BrokerRegistrationChangeRecord, Record, RegisterBrokerRecord};

use crate::support::{self, Setup, TestBroker};
use uuid::Uuid;

/// Short sessions, so that the tests do not wait long.
const SETUP: Setup = Setup {
    properties: &[("broker.heartbeat.interval.ms", "20"), ("broker.session.timeout.ms", "400")],
    two_dirs: false,
};

/// `broker.session.timeout.ms`.
const SESSION: Duration = Duration::from_millis(400);

/// Waits until the broker reports exactly these reasons.
async fn reasons(broker: &TestBroker, expected: &[&str]) {
    let since = Instant::now();
    loop {
        let found = broker.probe().unready();
        if found == expected {
            return;
        }
        assert!(since.elapsed() < Duration::from_secs(30), "{found:?} where {expected:?} was expected");
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn broker_stays_ready_if_it_is_fenced_again_or_loses_the_controller() {
    let broker = TestBroker::start_with(SETUP).await;
    broker.create_topic("t", 2).await;
    reasons(&broker, &[]).await;
    assert_eq!(broker.probe().snapshot().unwrap().partitions.len(), 2);

    let change = |fenced| BrokerRegistrationChangeRecord {
        broker_id: 1,
        broker_epoch: 1,
        fenced,
        ..BrokerRegistrationChangeRecord::default()
    };
    broker.commit(&[Record::BrokerRegistrationChange(change(1))]).await;
    assert!(broker.probe().unready().is_empty(), "fenced, it still serves");
    broker.commit(&[Record::BrokerRegistrationChange(change(-1))]).await;

    broker.set_silent(true);
    let silent_since = Instant::now();
    while silent_since.elapsed() < 2 * SESSION {
        assert!(broker.probe().unready().is_empty(), "no controller answers, and it still serves");
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
    broker.set_silent(false);

    let probe = broker.probe().clone();
    broker.stop().await;
    assert_eq!(probe.stage(), Stage::Stopping);
    assert_eq!(probe.unready(), ["the broker is stopping"]);
    assert!(probe.snapshot().is_none(), "the probe keeps no part of the broker alive");
}

/// A late registration from a dead process of the broker takes over the broker id.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn broker_registers_again_if_a_stale_registration_takes_over_its_id() {
    let broker = TestBroker::start_with(SETUP).await;
    let (incarnation, epoch) = broker.registered();
    let late = RegisterBrokerRecord {
        broker_id: 1,
        incarnation_id: Uuid::from_u128(7),
        broker_epoch: epoch + 5,
        log_dirs: vec![support::DIR_ID],
        fenced: true,
        ..RegisterBrokerRecord::default()
    };
    broker.commit(&[Record::RegisterBroker(late)]).await;
    reasons(&broker, &[]).await;
    assert_eq!(broker.registered(), (incarnation, epoch + 6));
    broker.stop().await;
}
