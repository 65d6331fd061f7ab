//! Three nodes of Apache Kafka or of the previous release are replaced by ours, one after the other, and then back again. Meanwhile
//! a producer writes, and a member of a group copies the records in transactions. `docs/operations.md` has the steps.

use minikafka_tests::cluster::Mode;
use minikafka_tests::exactly_once::applications::{JAVA, NEW_JAVA};
use minikafka_tests::exactly_once::{Application, Extent, Nodes, Run};
use minikafka_tests::needs::Need;
use minikafka_tests::node::Target;
use minikafka_tests::setup;

async fn there_and_back(from: Target, version: &'static str, mode: Mode, copier: Application) {
    let mut run = Run::start(copier, Nodes::three_of(from, version, mode), Extent::SHORT).await;
    run.replace_nodes(&[Target::Ours, from]).await;
    run.finish().await;
    run.assert_copied_once().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Apache Kafka as a node"]
async fn exactly_once_holds_during_a_rolling_switch_from_kafka_4_4_and_back() {
    there_and_back(Target::Apache, setup::NEW_KAFKA, Mode::KRAFT, NEW_JAVA).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Apache Kafka as a node"]
async fn exactly_once_holds_during_a_rolling_switch_from_kafka_4_1_and_back() {
    there_and_back(Target::Apache, setup::KAFKA, Mode::KRAFT, JAVA).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Apache Kafka as a node"]
async fn exactly_once_holds_during_a_rolling_switch_from_kafka_3_9_with_zookeeper_and_back() {
    there_and_back(Target::Apache, setup::KAFKA_WITH_ZOOKEEPER, Mode::ZOOKEEPER, JAVA).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs the previous release"]
async fn exactly_once_holds_during_a_rolling_upgrade_and_back_with_kraft() {
    Need::PreviousRelease.require();
    there_and_back(Target::Before, setup::NEW_KAFKA, Mode::KRAFT, JAVA).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs the previous release"]
async fn exactly_once_holds_during_a_rolling_upgrade_and_back_with_zookeeper() {
    Need::PreviousRelease.require();
    there_and_back(Target::Before, setup::NEW_KAFKA, Mode::ZOOKEEPER, JAVA).await;
}
