//! Transactions with real clients. A program copies records from one topic to another, and commits its offsets in the same
//! transactions. It is killed with -9 again and again, and so are the brokers. In the end, every record was copied exactly
//! once. `applications.rs` has longer runs, and more programs.

mod requests;

use minikafka_tests::cluster::Mode;
use minikafka_tests::exactly_once::applications::{FRANZ_GO, JAVA, LIBRDKAFKA, STREAMS, STREAMS_GROUP};
use minikafka_tests::exactly_once::{Extent, Nodes, copies_exactly_once, counts_exactly_once};

#[tokio::test]
#[ignore = "needs Java"]
async fn java_copies_exactly_once_on_one_node() {
    copies_exactly_once(JAVA, Nodes::one(), Extent::SHORT).await;
}

#[tokio::test]
#[ignore = "needs Java"]
async fn java_consume_transform_produce_is_exactly_once_on_three_nodes() {
    copies_exactly_once(JAVA, Nodes::three(Mode::KRAFT), Extent::SHORT).await;
}

#[tokio::test]
#[ignore = "needs Python"]
async fn librdkafka_copies_exactly_once_on_one_node() {
    copies_exactly_once(LIBRDKAFKA, Nodes::one(), Extent::SHORT).await;
}

#[tokio::test]
#[ignore = "needs Python"]
async fn librdkafka_copies_exactly_once_on_three_nodes() {
    copies_exactly_once(LIBRDKAFKA, Nodes::three(Mode::KRAFT), Extent::SHORT).await;
}

#[tokio::test]
#[ignore = "needs Python"]
async fn librdkafka_copies_exactly_once_with_zookeeper() {
    copies_exactly_once(LIBRDKAFKA, Nodes::three(Mode::ZOOKEEPER), Extent::SHORT).await;
}

#[tokio::test]
#[ignore = "needs Go"]
async fn franz_go_copies_exactly_once_on_three_nodes() {
    copies_exactly_once(FRANZ_GO, Nodes::three(Mode::KRAFT), Extent::SHORT).await;
}

#[tokio::test]
#[ignore = "needs Java"]
async fn kafka_streams_counts_exactly_once_on_one_node() {
    counts_exactly_once(STREAMS, Nodes::one(), Extent::SHORT).await;
}

#[tokio::test]
#[ignore = "needs Java"]
async fn streams_group_counts_exactly_once_on_three_nodes() {
    counts_exactly_once(STREAMS_GROUP, Nodes::three(Mode::KRAFT), Extent::SHORT).await;
}
