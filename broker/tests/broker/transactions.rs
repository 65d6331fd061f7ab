//! One broker coordinates transactions: every version of the requests, what is left after a restart, and another broker that
//! is frozen.
#![allow(clippy::unwrap_used, reason = "a test")]

use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use protocol::batch::BatchBuilder;
use protocol::messages::add_partitions_to_txn_request::{
    AddPartitionsToTxnTopic, AddPartitionsToTxnTransaction,
};
use protocol::messages::{
    AddOffsetsToTxnRequest, AddOffsetsToTxnResponse, AddPartitionsToTxnRequest, AddPartitionsToTxnResponse,
    DescribeTransactionsRequest, DescribeTransactionsResponse, EndTxnRequest, EndTxnResponse, FetchResponse,
    FindCoordinatorRequest, FindCoordinatorResponse, GroupId, InitProducerIdRequest, InitProducerIdResponse,
    ListTransactionsRequest, ListTransactionsResponse, ProduceResponse, ProducerId, TransactionalId,
};
use protocol::records::{
    BrokerEndpoint, BrokerRegistrationChangeRecord, FeatureLevelRecord, PartitionChangeRecord, Record,
    RegisterBrokerRecord,
};
use protocol::versions::ApiKey;
use protocol::{ErrorCode, StrBytes};

use crate::support::{Client, DIR_ID, OTHER_DIR_ID, Setup, TestBroker, fetch, produce, topic_name};
use tokio::io::AsyncReadExt;
use tokio::net::{TcpListener, TcpStream};

/// A transactional producer with one connection.
struct Producer {
    client: Client,
    id: TransactionalId,
    producer_id: ProducerId,
    epoch: i16,
    sequence: i32,
}

fn transactional_id(id: &str) -> TransactionalId {
    TransactionalId(StrBytes::from_string(id.to_owned()))
}

impl Producer {
    async fn begin(broker: &TestBroker, id: &str, version: i16, timeout_ms: i32) -> Self {
        let client = Client::connect(broker.address()).await;
        let (id, producer_id) = (transactional_id(id), ProducerId(-1));
        let mut producer = Self { client, id, producer_id, epoch: -1, sequence: 0 };
        producer.init(version, timeout_ms).await;
        producer
    }

    /// Repeats InitProducerId until the transaction before has ended.
    async fn init(&mut self, version: i16, timeout_ms: i32) {
        let request = InitProducerIdRequest::default()
            .with_transactional_id(Some(self.id.clone()))
            .with_transaction_timeout_ms(timeout_ms)
            .with_producer_id(ProducerId(-1))
            .with_producer_epoch(-1);
        loop {
            let response: InitProducerIdResponse =
                self.client.call(ApiKey::INIT_PRODUCER_ID, version, &request).await;
            match ErrorCode(response.error_code) {
                ErrorCode::NONE => {
                    (self.producer_id, self.epoch) = (response.producer_id, response.producer_epoch);
                    self.sequence = 0;
                    return;
                }
                error => assert_eq!(error, ErrorCode::CONCURRENT_TRANSACTIONS),
            }
        }
    }

    /// AddPartitionsToTxn. Repeats it until the transaction before has ended.
    async fn add(&mut self, version: i16, topic: &str) -> ErrorCode {
        let topics =
            vec![AddPartitionsToTxnTopic::default().with_name(topic_name(topic)).with_partitions(vec![0])];
        let request = match version {
            4.. => AddPartitionsToTxnRequest::default().with_transactions(vec![
                AddPartitionsToTxnTransaction::default()
                    .with_transactional_id(self.id.clone())
                    .with_producer_id(self.producer_id)
                    .with_producer_epoch(self.epoch)
                    .with_topics(topics),
            ]),
            _ => AddPartitionsToTxnRequest::default()
                .with_v3_and_below_transactional_id(self.id.clone())
                .with_v3_and_below_producer_id(self.producer_id)
                .with_v3_and_below_producer_epoch(self.epoch)
                .with_v3_and_below_topics(topics),
        };
        loop {
            let response: AddPartitionsToTxnResponse =
                self.client.call(ApiKey::ADD_PARTITIONS_TO_TXN, version, &request).await;
            let results = match version {
                4.. => &response.results_by_transaction[0].topic_results,
                _ => &response.results_by_topic_v3_and_below,
            };
            let error = ErrorCode(results[0].results_by_partition[0].partition_error_code);
            if error != ErrorCode::CONCURRENT_TRANSACTIONS {
                return error;
            }
        }
    }

    async fn produce(&mut self, broker: &TestBroker, topic: &str) -> ErrorCode {
        let mut batch =
            BatchBuilder::new(0).producer(self.producer_id.0, self.epoch, self.sequence).transactional(true);
        // With an old time, every marker would begin a new segment, and a fetch reads only one.
        let since = SystemTime::now().duration_since(UNIX_EPOCH).expect("the time is after 1970");
        batch.push_pair(since.as_millis() as i64, None, Some(b"record"));
        let request = produce(11, broker, topic, -1, batch.build().freeze())
            .with_transactional_id(Some(self.id.clone()));
        let response: ProduceResponse = self.client.call(ApiKey::PRODUCE, 11, &request).await;
        self.sequence += 1;
        ErrorCode(response.responses[0].partition_responses[0].error_code)
    }

    async fn end(&mut self, version: i16, commit: bool) -> ErrorCode {
        let request = EndTxnRequest::default()
            .with_transactional_id(self.id.clone())
            .with_producer_id(self.producer_id)
            .with_producer_epoch(self.epoch)
            .with_committed(commit);
        let response: EndTxnResponse = self.client.call(ApiKey::END_TXN, version, &request).await;
        if version >= 5 && response.error_code == 0 {
            (self.producer_id, self.epoch) = (response.producer_id, response.producer_epoch);
            self.sequence = 0;
        }
        ErrorCode(response.error_code)
    }
}

async fn broker_with(properties: &'static [(&'static str, &'static str)]) -> TestBroker {
    let broker = TestBroker::start_with(Setup { properties, two_dirs: false }).await;
    let level = FeatureLevelRecord { name: "transaction.version".into(), feature_level: 2 };
    broker.commit(&[Record::FeatureLevel(level)]).await;
    for topic in ["__transaction_state", "__consumer_offsets", "t"] {
        broker.create_topic(topic, 1).await;
    }
    broker
}

/// Waits until the last stable offset of the topic reaches `offset`. Returns the number of aborted transactions before it.
async fn stable_at(broker: &TestBroker, offset: i64) -> usize {
    let mut client = Client::connect(broker.address()).await;
    let mut is_stable = false;
    loop {
        let request = fetch(12, broker, "t", 0).with_isolation_level(1).with_max_wait_ms(10);
        let response: FetchResponse = client.call(ApiKey::FETCH, 12, &request).await;
        let found = &response.responses[0].partitions[0];
        // A response may have a newer offset than records, or no records while the disk is slow.
        if is_stable && found.records.as_ref().is_some_and(|records| !records.is_empty()) {
            return found.aborted_transactions.as_ref().map_or(0, Vec::len);
        }
        is_stable |= found.last_stable_offset >= offset;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn transactions_commit_and_abort_in_every_api_version() {
    let broker = broker_with(&[]).await;
    let (mut end, mut aborted) = (0, 0);
    for version in 0..=5 {
        let mut producer = Producer::begin(&broker, "every", version, 60_000).await;
        for commit in [true, false] {
            assert_eq!(producer.add(version, "t").await, ErrorCode::NONE, "v{version}");
            assert_eq!(producer.produce(&broker, "t").await, ErrorCode::NONE, "v{version}");
            assert_eq!(producer.end(version, commit).await, ErrorCode::NONE, "v{version}");
            (end, aborted) = (end + 2, aborted + usize::from(!commit));
            assert_eq!(stable_at(&broker, end).await, aborted, "v{version}");
        }
        let missing = producer.add(version, "missing").await;
        assert_eq!(missing, ErrorCode::UNKNOWN_TOPIC_OR_PARTITION, "v{version}");
        if version <= 4 {
            let request = AddOffsetsToTxnRequest::default()
                .with_transactional_id(producer.id.clone())
                .with_producer_id(producer.producer_id)
                .with_producer_epoch(producer.epoch)
                .with_group_id(GroupId("g".into()));
            let response: AddOffsetsToTxnResponse =
                producer.client.call(ApiKey::ADD_OFFSETS_TO_TXN, version, &request).await;
            assert_eq!(response.error_code, 0, "v{version}");
            assert_eq!(producer.end(version, true).await, ErrorCode::NONE, "v{version}");
        }
    }
    broker.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn open_transaction_times_out_and_is_aborted_after_a_restart() {
    const OFTEN: (&str, &str) = ("transaction.abort.timed.out.transaction.cleanup.interval.ms", "100");
    let broker = broker_with(&[OFTEN]).await;
    let mut producer = Producer::begin(&broker, "left", 4, 500).await;
    assert_eq!(producer.add(3, "t").await, ErrorCode::NONE);
    assert_eq!(producer.produce(&broker, "t").await, ErrorCode::NONE);
    let broker = broker.restart().await;
    assert_eq!(stable_at(&broker, 2).await, 1, "the next coordinator has aborted it");
    producer.client = Client::connect(broker.address()).await;
    assert_eq!(producer.produce(&broker, "t").await, ErrorCode::INVALID_PRODUCER_EPOCH);
    assert_eq!(producer.end(4, true).await, ErrorCode::PRODUCER_FENCED);
    producer.init(4, 60_000).await;
    assert_eq!(producer.add(3, "t").await, ErrorCode::NONE);
    assert_eq!(producer.produce(&broker, "t").await, ErrorCode::NONE);
    assert_eq!(producer.end(4, true).await, ErrorCode::NONE);
    // The markers may be written before or after the restart.
    let broker = broker.restart().await;
    assert_eq!(stable_at(&broker, 4).await, 1);
    broker.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn transactions_are_found_described_and_listed() {
    let broker = broker_with(&[]).await;
    let mut client = Client::connect(broker.address()).await;
    for version in 1..=6 {
        let key: StrBytes = "open".into();
        let request = match version {
            4.. => FindCoordinatorRequest::default().with_coordinator_keys(vec![key]),
            _ => FindCoordinatorRequest::default().with_key(key),
        };
        let response: FindCoordinatorResponse =
            client.call(ApiKey::FIND_COORDINATOR, version, &request.with_key_type(1)).await;
        let node = response.coordinators.first().map_or(response.node_id, |found| found.node_id);
        assert_eq!(node.0, 1, "v{version}");
    }
    let mut open = Producer::begin(&broker, "open", 5, 60_000).await;
    assert_eq!(open.add(5, "t").await, ErrorCode::NONE);
    Producer::begin(&broker, "idle", 5, 60_000).await;

    let ids = ["open", "idle", "none", ""].map(transactional_id).to_vec();
    let request = DescribeTransactionsRequest::default().with_transactional_ids(ids);
    let response: DescribeTransactionsResponse =
        client.call(ApiKey::DESCRIBE_TRANSACTIONS, 0, &request).await;
    let states = &response.transaction_states;
    assert_eq!((states[0].transaction_state.as_str(), states[0].producer_id), ("Ongoing", open.producer_id));
    assert_eq!((states[0].topics[0].topic.as_str(), &states[0].topics[0].partitions), ("t", &vec![0]));
    assert_eq!((states[1].transaction_state.as_str(), states[1].transaction_start_time_ms), ("Empty", -1));
    assert_eq!(ErrorCode(states[2].error_code), ErrorCode::TRANSACTIONAL_ID_NOT_FOUND);
    assert_eq!(ErrorCode(states[3].error_code), ErrorCode::INVALID_REQUEST);

    let all = || ListTransactionsRequest::default().with_duration_filter(-1);
    let states = |names: &[&'static str]| names.iter().map(|name| StrBytes::from_static_str(name)).collect();
    tokio::time::sleep(Duration::from_millis(2)).await;
    let cases: Vec<(i16, ListTransactionsRequest, &[&str])> = vec![
        (0, all(), &["idle", "open"]),
        (0, all().with_state_filters(states(&["Ongoing", "Odd"])), &["open"]),
        (0, all().with_state_filters(states(&["Odd"])), &[]),
        (1, all().with_producer_id_filters(vec![open.producer_id]), &["open"]),
        (1, all().with_duration_filter(60_000).with_state_filters(states(&["Ongoing"])), &[]),
        (1, all().with_duration_filter(0).with_state_filters(states(&["Ongoing"])), &["open"]),
        (2, all().with_transactional_id_pattern(Some("o.*".into())), &["open"]),
        (2, all().with_transactional_id_pattern(Some("pe".into())), &[]),
    ];
    for (version, request, expected) in cases {
        let response: ListTransactionsResponse =
            client.call(ApiKey::LIST_TRANSACTIONS, version, &request).await;
        let found: Vec<_> =
            response.transaction_states.iter().map(|state| state.transactional_id.as_str()).collect();
        assert_eq!(found, expected, "{request:?}");
        assert_eq!(
            response.unknown_state_filters.len(),
            request.state_filters.iter().filter(|name| *name == "Odd").count()
        );
    }
    let bad = all().with_transactional_id_pattern(Some("(".into()));
    let response: ListTransactionsResponse = client.call(ApiKey::LIST_TRANSACTIONS, 2, &bad).await;
    assert_eq!(ErrorCode(response.error_code), ErrorCode::INVALID_REGULAR_EXPRESSION);
    broker.stop().await;
}

/// Broker 2. It accepts connections, and never answers.
struct FrozenBroker {
    listener: TcpListener,
    connections: Vec<TcpStream>,
}

impl FrozenBroker {
    async fn register(broker: &TestBroker) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let endpoint = BrokerEndpoint {
            name: "PLAINTEXT".into(),
            host: "127.0.0.1".into(),
            port: listener.local_addr().unwrap().port(),
            security_protocol: 0,
        };
        let registered = RegisterBrokerRecord {
            broker_id: 2,
            broker_epoch: 1,
            end_points: vec![endpoint],
            fenced: false,
            ..RegisterBrokerRecord::default()
        };
        broker.commit(&[Record::RegisterBroker(registered)]).await;
        Self { listener, connections: Vec::new() }
    }

    /// Waits for a request of a client whose id ends like this.
    async fn is_asked_by(&mut self, client: &str) {
        loop {
            let (mut connection, _) = self.listener.accept().await.unwrap();
            let mut request = [0; 512];
            let length = connection.read(&mut request).await.unwrap();
            self.connections.push(connection);
            if request[..length].windows(client.len()).any(|part| part == client.as_bytes()) {
                return;
            }
        }
    }
}

/// Makes a broker the leader of a topic.
fn led_by(broker: &TestBroker, topic: &str, leader: i32) -> Record {
    Record::PartitionChange(PartitionChangeRecord {
        topic_id: broker.topic_id(topic),
        partition_id: 0,
        replicas: Some(vec![1, 2]),
        directories: Some(vec![DIR_ID, OTHER_DIR_ID]),
        isr: Some(vec![leader]),
        leader,
        ..PartitionChangeRecord::default()
    })
}

fn fenced(is_fenced: bool) -> Record {
    Record::BrokerRegistrationChange(BrokerRegistrationChangeRecord {
        broker_id: 2,
        broker_epoch: 1,
        fenced: if is_fenced { 1 } else { -1 },
        ..BrokerRegistrationChangeRecord::default()
    })
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn transactions_stop_waiting_for_a_frozen_broker_after_a_failover() {
    const SOON: Duration = Duration::from_secs(10);
    let broker = broker_with(&[]).await;
    broker.create_topic("moving", 1).await;
    let mut frozen = FrozenBroker::register(&broker).await;
    let mut producer = Producer::begin(&broker, "id", 4, 60_000).await;

    // A marker is on its way to the frozen broker.
    broker.commit(&[led_by(&broker, "moving", 2)]).await;
    assert_eq!(producer.add(3, "moving").await, ErrorCode::NONE);
    assert_eq!(producer.end(4, true).await, ErrorCode::NONE);
    frozen.is_asked_by("txn-marker-sender").await;
    let began = Instant::now();
    broker.commit(&[fenced(true), led_by(&broker, "moving", 1)]).await;
    producer.init(4, 60_000).await;
    assert!(began.elapsed() < SOON, "the new leader got the marker after {:?}", began.elapsed());

    // The frozen broker is asked about a transaction.
    broker.commit(&[fenced(false), led_by(&broker, "__transaction_state", 2)]).await;
    let question = async {
        frozen.is_asked_by("1-transactions").await;
        let began = Instant::now();
        broker.commit(&[fenced(true), led_by(&broker, "__transaction_state", 1)]).await;
        began
    };
    let (error, began) = tokio::join!(producer.produce(&broker, "t"), question);
    assert_eq!(error, ErrorCode::NOT_ENOUGH_REPLICAS, "the producer tries again");
    assert!(began.elapsed() < SOON, "the producer had to wait for {:?}", began.elapsed());
    broker.stop().await;
}
