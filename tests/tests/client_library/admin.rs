//! The admin client: topics, configurations, groups, ACLs, quotas and the cluster.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use client::messages::DescribeQuorumRequest;
use client::{
    Acl, AclFilter, Alteration, Client, Committed, Election, ErrorCode, FeatureChange, NewTopic, OffsetAt,
    Operation, QuotaEntity, Record, Resource, ResourceType, ScramCredential, ScramMechanism, Target,
    TopicPartition,
};
use minikafka_tests::node::{Node, Target as Server};
use minikafka_tests::wait::{until_async, within};

use super::{client_of, create, node};

#[tokio::test]
async fn topics_are_created_described_grown_and_deleted() {
    let (_node, client) = node();
    let admin = client.admin();
    let orders = NewTopic::new("orders", 2, 1).config("cleanup.policy", "compact");
    let created = admin.create_topics(&[orders.clone(), NewTopic::new("pay", -1, -1)]).await.unwrap();
    assert_eq!(created.all().unwrap().len(), 2);
    let again = admin.create_topics(&[orders]).await.unwrap().all().unwrap_err();
    assert_eq!(again.code(), Some(ErrorCode::TOPIC_ALREADY_EXISTS));
    assert!(!again.is_retriable() && again.to_string().contains("node 1"), "{again}");

    admin.create_partitions("orders", 4, None).await.unwrap();
    let names: Vec<String> = admin.list_topics().await.unwrap().into_iter().map(|t| t.name).collect();
    assert_eq!(names, ["orders", "pay"]);
    let describe =
        async || admin.describe_topics(&["orders", "typo"]).await.unwrap().into_iter().collect::<Vec<_>>();
    // Brokers of Apache Kafka hear of new partitions a moment after the answer.
    let described = until_async("the topic has grown", describe, |topics| {
        topics[0].1.as_ref().unwrap().partitions.len() == 4
    })
    .await;
    let [(_, orders), (_, typo)] = &described[..] else { panic!() };
    let orders = orders.as_ref().unwrap();
    assert_eq!((orders.partitions[3].leader, &*orders.partitions[3].isr), (Some(1), &[1][..]));
    assert_eq!(typo.as_ref().unwrap_err().code(), Some(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION));

    admin.delete_topics(&["orders", "pay"]).await.unwrap().all().unwrap();
    assert!(admin.list_topics().await.unwrap().is_empty());
}

#[tokio::test]
async fn configurations_can_be_altered_incrementally() {
    let (_node, client) = node();
    create(&client, "orders", 1).await;
    let admin = client.admin();
    let topic = Resource::Topic("orders".to_owned());
    let read = async |key: &str| {
        let all = admin.describe_configs(std::slice::from_ref(&topic)).await.unwrap().all().unwrap();
        all[0].1.iter().find(|entry| entry.name == key).unwrap().clone()
    };
    assert_eq!(read("retention.ms").await.source, 4, "the properties file of the node sets it");
    let set = ("retention.ms".to_owned(), Alteration::Set("60000".to_owned()));
    admin.alter_configs(&[(topic.clone(), vec![set])]).await.unwrap().all().unwrap();
    until(async || read("retention.ms").await.source == 1).await;
    assert_eq!(read("retention.ms").await.value.as_deref(), Some("60000"));
    let delete = ("retention.ms".to_owned(), Alteration::Delete);
    admin.alter_configs(&[(topic.clone(), vec![delete])]).await.unwrap().all().unwrap();
    until(async || read("retention.ms").await.source == 4).await;

    let broker = admin.describe_configs(&[Resource::Broker(Some(1)), topic.clone()]).await.unwrap();
    assert_eq!(broker.all().unwrap().len(), 2);
    let unknown = ("retention".to_owned(), Alteration::Set("1".to_owned()));
    let refused = admin.alter_configs(&[(topic.clone(), vec![unknown])]).await.unwrap().all().unwrap_err();
    assert_eq!(refused.code(), Some(ErrorCode::INVALID_CONFIG));
}

#[tokio::test]
async fn offsets_of_an_empty_group_can_be_altered_and_deleted() {
    let (_node, client) = node();
    create(&client, "orders", 2).await;
    let admin = client.admin();
    let [first, second] = [0, 1].map(|partition| TopicPartition::new("orders", partition));
    let offsets = BTreeMap::from([(first.clone(), Committed::from(5)), (second.clone(), Committed::from(7))]);
    admin.alter_offsets("billing", &offsets).await.unwrap().all().unwrap();
    assert_eq!(admin.committed("billing", None).await.unwrap(), offsets);
    let one = admin.committed("billing", Some(std::slice::from_ref(&second))).await.unwrap();
    assert_eq!(one.into_iter().collect::<Vec<_>>(), [(second.clone(), Committed::from(7))]);

    let groups = admin.list_groups().await.unwrap();
    assert_eq!((groups.len(), &*groups[0].id, &*groups[0].state), (1, "billing", "Empty"));
    let described = admin.describe_groups(&["billing"]).await.all().unwrap();
    assert_eq!((&*described[0].1.state, described[0].1.members.len()), ("Empty", 0));

    admin.delete_offsets("billing", &[first]).await.unwrap().all().unwrap();
    assert_eq!(admin.committed("billing", None).await.unwrap().into_keys().collect::<Vec<_>>(), [second]);
    admin.delete_groups(&["billing"]).await.all().unwrap();
    let gone = admin.delete_groups(&["billing"]).await.all().unwrap_err();
    assert_eq!(gone.code(), Some(ErrorCode::GROUP_ID_NOT_FOUND));
}

#[tokio::test]
async fn the_cluster_and_its_replicas_are_described() {
    let (_node, client) = node();
    create(&client, "orders", 3).await;
    let admin = client.admin();
    let cluster = admin.describe_cluster().await.unwrap();
    assert_eq!((cluster.nodes.len(), cluster.nodes[0].id, cluster.controller), (1, 1, Some(1)));
    let versions = admin.api_versions().await.unwrap();
    assert!(versions[0].1.as_ref().unwrap().versions.api_keys.len() > 40);

    let ends = (0..3).map(|partition| (TopicPartition::new("orders", partition), OffsetAt::Latest));
    let ends = admin.list_offsets(ends).await.all().unwrap();
    assert!(ends.len() == 3 && ends.iter().all(|(_, found)| found.offset == Some(0)), "{ends:?}");
    let deleted = admin.delete_records([(("orders", 0).into(), -1)]).await.all().unwrap();
    assert_eq!(deleted, [(("orders", 0).into(), 0)]);

    let dirs = admin.describe_log_dirs(1).await.unwrap().all().unwrap();
    assert_eq!(dirs[0].1.replicas.iter().filter(|r| r.partition.topic == "orders").count(), 3);
    let not_needed = admin.elect_leaders(Election::Preferred, Some(&[("orders", 0).into()])).await.unwrap();
    assert_eq!(not_needed.all().unwrap_err().code(), Some(ErrorCode::ELECTION_NOT_NEEDED));
    assert!(admin.list_reassignments(None).await.unwrap().is_empty());
    let stop = BTreeMap::from([(("orders", 0).into(), None)]);
    let nothing = admin.alter_reassignments(&stop).await.unwrap().all().unwrap_err();
    assert_eq!(nothing.code(), Some(ErrorCode::NO_REASSIGNMENT_IN_PROGRESS));
}

#[tokio::test]
async fn raw_requests_can_be_sent_through_the_client() {
    use client::messages::describe_quorum_request::{PartitionData, TopicData};
    let (_node, client) = node();
    let topic = TopicData::default()
        .with_topic_name(client::messages::TopicName("__cluster_metadata".to_owned().into()))
        .with_partitions(vec![PartitionData::default()]);
    let request = DescribeQuorumRequest::default().with_topics(vec![topic]);
    let answer = client.call(Target::Controller, &request).await.unwrap();
    assert_eq!(answer.topics[0].partitions[0].leader_id.0, 1);
}

#[tokio::test]
async fn unknown_topic_fails_quickly_despite_a_dead_bootstrap_address() {
    let (node, _) = node();
    let [dead] = minikafka_tests::node::ports::free_ports();
    let servers = format!("127.0.0.1:{dead},{}", node.bootstrap());
    let client = Client::builder().bootstrap_servers(servers).build().unwrap();
    for _ in 0..5 {
        client.admin().describe_cluster().await.unwrap();
    }
    let start = Instant::now();
    let typo = client.admin().list_offsets([(("typo", 0).into(), OffsetAt::Latest)]).await.all().unwrap_err();
    assert_eq!(typo.to_string(), "topic typo does not exist");
    assert!(start.elapsed() < Duration::from_secs(10), "{:?}", start.elapsed());
}

#[tokio::test]
async fn a_call_is_retried_while_the_broker_restarts() {
    let (mut node, _) = node();
    // Apache Kafka may need more than a minute on a busy machine.
    let patient = Client::builder().default_api_timeout(Duration::from_secs(300));
    let client = patient.bootstrap_servers(node.bootstrap()).build().unwrap();
    create(&client, "orders", 1).await;
    node.stop();
    let call = tokio::spawn(async move { client.admin().list_topics().await });
    let started = tokio::task::spawn_blocking(move || {
        node.start();
        node
    });
    let _node = started.await.unwrap();
    assert_eq!(call.await.unwrap().unwrap().len(), 1);
}

#[tokio::test]
async fn a_timeout_error_names_the_unreachable_address() {
    let [dead] = minikafka_tests::node::ports::free_ports::<1>();
    let address = format!("127.0.0.1:{dead}");
    let client = Client::builder().bootstrap_servers(&*address).default_api_timeout(Duration::from_secs(2));
    let error = client.build().unwrap().admin().list_topics().await.unwrap_err();
    assert!(error.is_retriable() && error.to_string().contains(&address), "{error}");
}

/// A broker hears of a change a moment after the controller.
pub(crate) async fn until(is_so: impl AsyncFn() -> bool) {
    within(Duration::from_secs(30)).until_async("the change is visible", is_so, |is_so| *is_so).await;
}

#[tokio::test]
async fn acls_quotas_and_scram_credentials_can_be_managed() {
    let extra = [
        ("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"),
        ("super.users", "User:ANONYMOUS"),
    ];
    let node = Node::fresh(Server::from_env(), &extra);
    let client = client_of(&node);
    let admin = client.admin();
    let acl = Acl::allow("User:ada", Operation::Read, ResourceType::Group, "mailers");
    admin.create_acls(std::slice::from_ref(&acl)).await.unwrap().all().unwrap();
    let filter = AclFilter { name: Some(acl.name.clone()), applies_to_name: true, ..AclFilter::default() };
    until(async || admin.describe_acls(&filter).await.unwrap() == [acl.clone()]).await;
    assert_eq!(admin.delete_acls(&filter).await.unwrap().all().unwrap(), [(acl, ())]);

    let ada = QuotaEntity::from([("user".to_owned(), Some("ada".to_owned()))]);
    admin.alter_quotas(&ada, &[("producer_byte_rate", Some(1e6))]).await.unwrap();
    until(async || admin.describe_quotas(&ada).await.unwrap().contains_key(&ada)).await;
    admin.alter_quotas(&ada, &[("producer_byte_rate", None)]).await.unwrap();
    until(async || admin.describe_quotas(&QuotaEntity::new()).await.unwrap().is_empty()).await;

    let credential = ScramCredential { mechanism: ScramMechanism::Sha256, iterations: 4096 };
    admin.set_scram_credential("ada", credential, "secret").await.unwrap();
    let users = async || admin.describe_scram_credentials(None).await.unwrap().all().unwrap();
    until(async || users().await == [("ada".to_owned(), vec![credential])]).await;
    admin.delete_scram_credential("ada", credential.mechanism).await.unwrap();
}

#[tokio::test]
async fn admin_client_manages_the_quorum_feature_levels_and_transactions() {
    let (_node, client) = node();
    let admin = client.admin();
    let quorum = admin.describe_quorum().await.unwrap();
    assert_eq!(quorum.voters[0].id, quorum.leader);
    assert!(admin.remove_voter(77, quorum.voters[0].directory).await.unwrap_err().code().is_some());
    assert_eq!(
        admin.unregister_broker(77).await.unwrap_err().code(),
        Some(ErrorCode::BROKER_ID_NOT_REGISTERED)
    );
    admin.update_features(&[("share.version", 1)], FeatureChange::Upgrade).await.unwrap();
    until(async || admin.describe_features().await.unwrap()["share.version"].level == 1).await;

    create(&client, "orders", 2).await;
    let orders = TopicPartition::new("orders", 0);
    let builder = Client::builder().bootstrap_servers(&*client.config().bootstrap_servers);
    let producer = builder.transactional_id("billing").build().unwrap().producer().unwrap();
    producer.init_transactions().await.unwrap();
    producer.begin().unwrap();
    producer.send(Record::to("orders").partition(0)).await.unwrap().await.unwrap();
    let described = admin.describe_transaction("billing").await.unwrap();
    assert_eq!(described.partitions, std::slice::from_ref(&orders));
    assert_eq!(admin.list_transactions().await.unwrap(), [described.listing]);
    let open = async || admin.describe_producers(std::slice::from_ref(&orders)).await.all().unwrap()[0].1[0];
    assert_eq!(open().await.open_since, Some(0));
    admin.abort_transaction(&orders, &open().await).await.unwrap();
    assert_eq!(open().await.open_since, None);
    admin.fence_producer("billing").await.unwrap();
    assert!(producer.commit().await.is_err());

    assert_eq!(admin.eligible_leaders("orders").await.unwrap().len(), 2);
    assert!(admin.list_config_resources().await.unwrap().contains(&Resource::Topic("orders".to_owned())));
    let nowhere = admin.alter_log_dir(quorum.leader, &orders, "/nowhere").await.unwrap_err();
    assert_eq!(nowhere.code(), Some(ErrorCode::LOG_DIR_NOT_FOUND));
}
