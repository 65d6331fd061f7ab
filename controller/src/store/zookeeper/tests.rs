//! Tests with the built-in ZooKeeper server.

use std::collections::BTreeMap;
use std::time::Duration;

use ::zookeeper::{Config, Service};
use metadata::zookeeper::znode::{
    Assignment, ConfigChange, ConfigZnode, ControllerEpochZnode, ControllerZnode,
};
use protocol::records::TopicRecord;
use zookeeper::client::{Client, CreateMode};

use super::*;
use crate::store::conformance::{
    VERSION, appends_in_order, rejects_what_does_not_fit, reports_everything_before_it_leads, stops_in_order,
    topics, until_it_leads, wait_for,
};
use crate::store::zookeeper::session::Ensemble;

/// A server whose data is in `dir`.
async fn server(dir: &tempfile::TempDir, port: u16) -> Service {
    let dir = dir.path().display().to_string();
    let port = port.to_string();
    let keys =
        [("clientPortAddress", "127.0.0.1"), ("clientPort", &port), ("tickTime", "100"), ("dataDir", &dir)];
    let keys = keys.map(|(key, value)| (key.to_owned(), value.to_owned()));
    Service::start(Config::new(BTreeMap::from(keys)).unwrap()).await.unwrap()
}

fn connect(server: &Service) -> String {
    format!("{}/a/chroot", server.address())
}

fn store(server: &Service, broker_id: i32) -> ZooKeeperStore {
    let ensemble = Ensemble::open(connect(server), Duration::from_secs(1));
    let (settings, _) =
        Settings::new(Sessions::new(ensemble), broker_id, watch::channel(-1).1, Default::default());
    ZooKeeperStore::start(settings, Entropy::from_seed([broker_id as u8; 32]))
}

/// Appends a topic and waits until it is durable. Returns false if the store is fenced first.
async fn append(store: &mut ZooKeeperStore, id: u128) -> bool {
    let first = store.end_offset().unwrap();
    store.append(first, &[topics(id..id + 1)], VERSION).unwrap();
    store.flush();
    wait_for(store, |event| match event {
        StoreEvent::Committed(end) if end > first => Some(true),
        StoreEvent::Fenced => Some(false),
        _ => None,
    })
    .await
}

/// Keeps deleting `/controller` while it names this broker, so that another one eventually wins.
async fn depose(tool: &Client, broker_id: i32) {
    loop {
        let controller = tool.get_data(ControllerZnode::PATH).await;
        let controller = controller.map(|(data, _)| ControllerZnode::decode(&data).unwrap().broker_id);
        if controller == Ok(broker_id) {
            tool.delete(ControllerZnode::PATH, None).await.unwrap();
        }
        tokio::time::sleep(Duration::from_millis(300)).await;
    }
}

/// The ids of the topics that a store reports before it leads.
async fn topics_at_election(store: &mut ZooKeeperStore) -> Vec<u128> {
    let ids = until_it_leads(store).await.concat().into_iter().filter_map(|record| match record {
        Record::Topic(TopicRecord { topic_id, .. }) => Some(topic_id.as_u128()),
        _ => None,
    });
    ids.collect()
}

#[tokio::test]
async fn zookeeper_store_passes_the_conformance_tests() {
    let dir = tempfile::tempdir().unwrap();
    let server = server(&dir, 0).await;
    let mut first = store(&server, 1);
    appends_in_order(&mut first).await;
    rejects_what_does_not_fit(&mut first).await;
    stops_in_order(&mut first).await;
    reports_everything_before_it_leads(&mut store(&server, 2)).await;
}

#[tokio::test]
async fn only_the_elected_controller_can_write() {
    let dir = tempfile::tempdir().unwrap();
    let server = server(&dir, 0).await;
    let mut old = store(&server, 1);
    until_it_leads(&mut old).await;
    assert!(append(&mut old, 1).await);
    let mut new = store(&server, 2);
    assert_eq!(new.append(0, &[topics(2..3)], VERSION), Err(AppendError::Fenced));

    let tool = Client::connect(&connect(&server)).await.unwrap();
    let found = tokio::select! {
        found = topics_at_election(&mut new) => found,
        () = depose(&tool, 1) => unreachable!(),
    };
    assert_eq!(found, [1]);
    assert!(old.end_offset().is_some(), "it has not looked at its events");
    assert!(!append(&mut old, 3).await);
    assert_eq!(old.append(9, &[topics(3..4)], VERSION), Err(AppendError::Fenced));
    assert!(append(&mut new, 4).await);

    stops_in_order(&mut new).await;
    // The old controller may have been elected once more before the new one.
    while topics_at_election(&mut old).await != [1, 4] {}
}

#[tokio::test]
async fn write_from_a_stale_controller_epoch_is_rejected() {
    let dir = tempfile::tempdir().unwrap();
    let server = server(&dir, 0).await;
    let mut store = store(&server, 1);
    until_it_leads(&mut store).await;
    let tool = Client::connect(&connect(&server)).await.unwrap();
    tool.set_data(ControllerEpochZnode::PATH, &ControllerEpochZnode(7).encode(), None).await.unwrap();
    assert!(!append(&mut store, 1).await);
    assert_eq!(topics_at_election(&mut store).await, [0; 0]);
    assert_eq!(store.multi_builder.as_ref().unwrap().epoch, 8);
    assert!(append(&mut store, 2).await);
}

#[tokio::test]
async fn znodes_written_by_a_tool_are_reported_as_records() {
    let dir = tempfile::tempdir().unwrap();
    let server = server(&dir, 0).await;
    let mut store = store(&server, 1);
    until_it_leads(&mut store).await;
    let tool = Client::connect(&connect(&server)).await.unwrap();
    let mode = CreateMode::Persistent;
    let config = |value: &str| ConfigZnode(vec![("retention.ms".to_owned(), value.to_owned())]).encode();
    tool.create("/config/topics/t", &config("1"), mode).await.unwrap();
    let partitions = BTreeMap::from([(0, Assignment { replicas: vec![1], ..Assignment::default() })]);
    let topic = TopicZnode { topic_id: None, partitions };
    tool.create(&TopicZnode::path("t"), &topic.encode(), mode).await.unwrap();

    let mut next = 0;
    let mut observed = async |store: &mut ZooKeeperStore| {
        let batch = wait_for(store, |event| match event {
            StoreEvent::Observed(mut batches) => batches.pop(),
            _ => None,
        });
        let batch = batch.await;
        assert!(batch.base_offset >= next);
        next = batch.last_offset + 1;
        wait_for(store, |event| matches!(event, StoreEvent::Committed(end) if end >= next).then_some(()))
            .await;
        batch.records
    };
    let records = observed(&mut store).await;
    let [Record::Topic(topic), Record::Partition(partition)] = records.as_slice() else {
        panic!("{records:?}")
    };
    assert_eq!((topic.name.as_str(), partition.partition_epoch), ("t", -1));
    let is_config = |records: &[Record], value: &str| match records {
        [Record::Config(config)] => config.value.as_deref() == Some(value),
        _ => false,
    };
    assert!(is_config(&observed(&mut store).await, "1"));

    let (data, _) = tool.get_data(&TopicZnode::path("t")).await.unwrap();
    assert_eq!(TopicZnode::decode(&data).unwrap().topic_id, Some(topic.topic_id), "it has an id now");

    tool.set_data("/config/topics/t", &config("2"), None).await.unwrap();
    let change = ConfigChange { entity_path: "topics/t".to_owned() }.encode();
    let mode = CreateMode::PersistentSequential;
    tool.create(ConfigChange::PATH, &change, mode).await.unwrap();
    assert!(is_config(&observed(&mut store).await, "2"));
}

#[tokio::test]
async fn controller_resumes_its_session_after_a_long_zookeeper_outage() {
    let dir = tempfile::tempdir().unwrap();
    let first = server(&dir, 0).await;
    let mut store = store(&first, 1);
    until_it_leads(&mut store).await;
    assert!(append(&mut store, 1).await);
    let begin = async |server: &Service| {
        let tool = Client::connect(&connect(server)).await.unwrap();
        tool.exists(ControllerZnode::PATH).await.unwrap().unwrap().czxid
    };
    let (port, before) = (first.address().port(), begin(&first).await);
    first.stop().await;
    // The client gives up its session after 1.4 s.
    tokio::time::sleep(Duration::from_secs(2)).await;
    let second = server(&dir, port).await;
    wait_for(&mut store, |event| matches!(event, StoreEvent::Fenced).then_some(())).await;
    assert_eq!(topics_at_election(&mut store).await, [1]);
    assert_eq!(begin(&second).await, before, "the session lives on");
    assert!(append(&mut store, 2).await);
}

#[tokio::test]
async fn controller_stays_active_through_a_short_zookeeper_outage() {
    let dir = tempfile::tempdir().unwrap();
    let first = server(&dir, 0).await;
    let mut store = store(&first, 1);
    until_it_leads(&mut store).await;
    assert!(append(&mut store, 1).await);
    let port = first.address().port();
    first.stop().await;
    let second = server(&dir, port).await;
    let tool = Client::connect(&connect(&second)).await.unwrap();
    let mode = CreateMode::Persistent;
    tool.create(&TopicZnode::path("t"), &TopicZnode::default().encode(), mode).await.unwrap();
    wait_for(&mut store, |event| match event {
        StoreEvent::Observed(_) => Some(()),
        StoreEvent::Fenced => panic!("nothing was in doubt"),
        _ => None,
    })
    .await;
    assert!(append(&mut store, 2).await);
}

/// A tool creates many topics while the controller reads them. Each change of the parent znode lists them all
/// again.
#[tokio::test]
async fn topic_znode_is_read_once_even_if_the_topic_list_changes_repeatedly() {
    let ensemble = Ensemble::open(String::new(), Duration::from_secs(1));
    let (settings, _) = Settings::new(Sessions::new(ensemble), 1, watch::channel(-1).1, Default::default());
    let (commands, mut commanded) = mpsc::unbounded_channel();
    let (reporter, events) = mpsc::unbounded_channel();
    let mut store = ZooKeeperStore::new(settings, Entropy::from_seed([1; 32]), commands, events);
    let (tree, notifications) = Default::default();
    let multi_builder = MultiBuilder::new(1, 1, 0, &tree);
    let _ = reporter.send(KeeperEvent::Elected(Box::new(Elected { multi_builder, tree, notifications })));
    for known in [100, 200, 200] {
        let names = (0..known).map(|topic| format!("t{topic}")).collect();
        let found = (Target::Children(TOPICS.to_owned()), Found::Children(names));
        let _ = reporter.send(KeeperEvent::Found(vec![found]));
    }
    drop(reporter);
    wait_for(&mut store, |event| matches!(event, StoreEvent::Failed(_)).then_some(())).await;
    let mut read = Vec::new();
    while let Ok((_, command)) = commanded.try_recv() {
        match command {
            Command::Read(targets) => read.push(targets.len()),
            Command::Write(_) => {}
        }
    }
    assert_eq!(read[admin_znodes::initial_reads().len()..], [100, 100]);
}
