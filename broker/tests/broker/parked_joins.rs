//! A JoinGroup that waits for its rebalance is paid for by the memory for members, and keeps none of that for requests.

use std::time::Duration;

use protocol::messages::join_group_request::JoinGroupRequestProtocol;
use protocol::messages::{DescribeGroupsRequest, DescribeGroupsResponse, GroupId, JoinGroupRequest};
use protocol::versions::ApiKey;

use crate::support::{Client, Setup, TestBroker};

const METADATA_BYTES: usize = 1 << 20;

async fn until(what: &str, mut is_so: impl AsyncFnMut() -> bool) {
    let reached = async {
        while !is_so().await {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    };
    tokio::time::timeout(Duration::from_secs(10), reached).await.expect(what);
}

#[tokio::test(flavor = "multi_thread")]
async fn parked_join_group_holds_no_request_memory() {
    let properties = &[("group.initial.rebalance.delay.ms", "60000")];
    let broker = TestBroker::start_with(Setup { properties, two_dirs: false }).await;
    broker.create_topic("__consumer_offsets", 1).await;
    let mut observer = Client::connect(broker.address()).await;
    let describe = DescribeGroupsRequest::default().with_groups(vec![GroupId("g".into())]);
    let mut members = async || {
        let described: DescribeGroupsResponse = observer.call(ApiKey::DESCRIBE_GROUPS, 0, &describe).await;
        (described.groups[0].error_code == 0).then(|| described.groups[0].members.len())
    };
    until("a coordinator", async || members().await == Some(0)).await;

    let offer = JoinGroupRequestProtocol::default()
        .with_name("p".into())
        .with_metadata(vec![0; METADATA_BYTES].into());
    let join = JoinGroupRequest::default()
        .with_group_id(GroupId("g".into()))
        .with_session_timeout_ms(60_000)
        .with_rebalance_timeout_ms(60_000)
        .with_protocol_type("t".into())
        .with_protocols(vec![offer]);
    let mut member = Client::connect(broker.address()).await;
    member.send(ApiKey::JOIN_GROUP, 3, &join).await;
    until("a parked join", async || members().await == Some(1)).await;
    let used = || broker.probe().snapshot().unwrap().request_memory.0;
    until("free memory while the join waits", async || used() < METADATA_BYTES).await;
    drop(member);
    until("free memory after the peer has gone", async || used() == 0).await;
    broker.stop().await;
}
