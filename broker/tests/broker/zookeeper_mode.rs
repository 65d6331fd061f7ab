//! A broker in ZooKeeper mode, driven by control requests. Most of them are those that a controller of Apache Kafka
//! 3.9.2 sent to broker 2 of three, with the results that it got (`testdata/control-requests.txt`).

#![allow(clippy::unwrap_used, reason = "a test")]

use std::path::Path;
use std::pin::Pin;
use std::sync::atomic::{AtomicI64, Ordering};
use std::sync::{Arc, Mutex};

use bytes::{Bytes, BytesMut};
use minikafka_broker::config::{BrokerConfig, ListenerConfig};
use minikafka_broker::{
    BoundListeners, Broker, ControllerCall, ControllerChannel, ControllerResponse, ControllerUnavailable,
    LockedDir, NodeServices, Origin, Probe, StartError, ZkMetadata, ZnodeReader, Znodes,
};
use protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use protocol::messages::{
    ApiVersionsRequest, ApiVersionsResponse, BrokerHeartbeatResponse, BrokerRegistrationResponse,
    ControlledShutdownRequest, ControlledShutdownResponse, LeaderAndIsrPartitionState, LeaderAndIsrRequest,
    LeaderAndIsrResponse, LeaderAndIsrTopicState, MetadataRequest, MetadataResponse, ProduceRequest,
    ProduceResponse, StopReplicaPartitionState, StopReplicaRequest, StopReplicaResponse,
    StopReplicaTopicState, UpdateMetadataBroker, UpdateMetadataEndpoint, UpdateMetadataPartitionState,
    UpdateMetadataRequest, UpdateMetadataResponse, UpdateMetadataTopicState,
};
use protocol::request::{RequestHeader, put_response_header};
use protocol::versions::ApiKey;
use protocol::{Encodable, ErrorCode, guard};
use storage::dirs::LogDir;

use crate::support::{self, Client, DIR_ID};
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;
use uuid::Uuid;

const ME: i32 = 2;

/// A ZooKeeper without configurations of topics.
struct NoZnodes;

impl ZnodeReader for NoZnodes {
    fn read(&self, _: Vec<String>) -> Pin<Box<dyn Future<Output = Znodes> + Send>> {
        Box::pin(async { Vec::new() })
    }
}

/// The way to a controller that is somewhere else. It registers the broker and lets it go.
struct Channel {
    epoch: AtomicI64,
    /// The keys of the requests for the controller in this process.
    here: Mutex<Vec<i16>>,
}

impl ControllerChannel for Channel {
    fn call(&self, _origin: Origin, request: Bytes) -> ControllerCall {
        let header = RequestHeader::parse(&request).unwrap();
        let (key, version) = (header.api_key, header.api_version);
        let mut response = BytesMut::new();
        put_response_header(key, version, header.correlation_id, &mut response);
        let encoded = match key {
            ApiKey::BROKER_REGISTRATION => BrokerRegistrationResponse::default()
                .with_broker_epoch(self.epoch.load(Ordering::Relaxed))
                .encode(&mut response, version),
            ApiKey::BROKER_HEARTBEAT => BrokerHeartbeatResponse::default()
                .with_is_caught_up(true)
                .with_is_fenced(false)
                .with_should_shut_down(true)
                .encode(&mut response, version),
            _ => return Box::pin(async { Err(ControllerUnavailable) }),
        };
        encoded.unwrap();
        let committed_offset = if key == ApiKey::BROKER_REGISTRATION { 0 } else { -1 };
        Box::pin(async move { Ok(ControllerResponse { response: response.freeze(), committed_offset }) })
    }

    fn registered_epoch(&self) -> Option<i64> {
        Some(self.epoch.load(Ordering::Relaxed))
    }

    fn call_local(&self, request: Bytes) -> ControllerCall {
        let header = RequestHeader::parse(&request).unwrap();
        self.here.lock().unwrap().push(header.api_key);
        let mut response = BytesMut::new();
        put_response_header(header.api_key, header.api_version, header.correlation_id, &mut response);
        let outcome = ControlledShutdownResponse {
            error_code: ErrorCode::STALE_CONTROLLER_EPOCH.code(),
            ..ControlledShutdownResponse::default()
        };
        Encodable::encode(&outcome, &mut response, header.api_version).unwrap();
        Box::pin(async move { Ok(ControllerResponse { response: response.freeze(), committed_offset: -1 }) })
    }
}

/// A broker that waits for its first UpdateMetadata.
struct Starting {
    started: JoinHandle<Result<Broker, StartError>>,
    controller: Client,
    port: u16,
    channel: Arc<Channel>,
}

impl Starting {
    async fn in_dir(dir: &Path, epoch: i64) -> Self {
        let mut config = config();
        let bound = BoundListeners::bind(&mut config).await.unwrap();
        let port = config.listeners[0].port;
        let channel = Arc::new(Channel { epoch: AtomicI64::new(epoch), here: Mutex::default() });
        let told = ZkMetadata::new(ME, "PLAINTEXT", Arc::new(NoZnodes));
        told.observe(&[]);
        let around = NodeServices {
            channel: channel.clone(),
            metadata: told.source(),
            zk_metadata: Some(told),
            control: tokio::runtime::Handle::current(),
            probe: Probe::new(true),
            cancel: CancellationToken::new(),
        };
        let dirs = vec![LockedDir { dir: LogDir::open(dir).unwrap(), id: DIR_ID }];
        let started = tokio::spawn(Broker::start(config, bound, dirs, around));

        // The port opens once the broker has registered.
        while tokio::net::TcpStream::connect(("127.0.0.1", port)).await.is_err() {
            assert!(!started.is_finished(), "the broker has failed");
            tokio::task::yield_now().await;
        }
        let controller = Client::connect(([127, 0, 0, 1], port).into()).await;
        Self { started, controller, port, channel }
    }

    /// Starts a broker with epoch 5, and tells it the cluster.
    async fn told(dir: &Path) -> (Self, Broker) {
        let mut starting = Self::in_dir(dir, 5).await;
        assert_eq!(starting.tell(&cluster()).await, ErrorCode::NONE);
        let broker = std::mem::replace(&mut starting.started, tokio::spawn(std::future::pending()));
        (starting, broker.await.unwrap().unwrap())
    }

    async fn connect(&self) -> Client {
        Client::connect(([127, 0, 0, 1], self.port).into()).await
    }

    async fn tell(&mut self, request: &UpdateMetadataRequest) -> ErrorCode {
        let response: UpdateMetadataResponse =
            self.controller.call(ApiKey::UPDATE_METADATA, 8, request).await;
        ErrorCode(response.error_code)
    }

    /// Gives roles to replicas of one topic. Returns the error of the request and of each partition.
    async fn give_roles(&mut self, request: &LeaderAndIsrRequest) -> Vec<ErrorCode> {
        let response: LeaderAndIsrResponse = self.controller.call(ApiKey::LEADER_AND_ISR, 7, request).await;
        let errors = response.topics.iter().flat_map(|topic| &topic.partition_errors);
        std::iter::once(response.error_code).chain(errors.map(|e| e.error_code)).map(ErrorCode).collect()
    }

    /// Stops the replica of partition 0, or deletes it. Returns the errors.
    async fn stop_replica(
        &mut self,
        topic: &str,
        leader_epoch: i32,
        delete_partition: bool,
    ) -> Vec<ErrorCode> {
        let state = StopReplicaPartitionState { partition_index: 0, leader_epoch, delete_partition };
        let topic = StopReplicaTopicState { topic_name: topic.into(), partition_states: vec![state] };
        let request = StopReplicaRequest {
            controller_epoch: 3,
            broker_epoch: 5,
            topic_states: vec![topic],
            ..StopReplicaRequest::default()
        };
        let response: StopReplicaResponse = self.controller.call(ApiKey::STOP_REPLICA, 4, &request).await;
        let errors = response.partition_errors.iter().map(|error| error.error_code);
        std::iter::once(response.error_code).chain(errors).map(ErrorCode).collect()
    }
}

/// Controller 1 and this broker live.
fn cluster() -> UpdateMetadataRequest {
    let broker = |id| UpdateMetadataBroker {
        id,
        endpoints: vec![UpdateMetadataEndpoint {
            port: 1,
            host: "127.0.0.1".into(),
            listener: "PLAINTEXT".into(),
            security_protocol: 0,
        }],
        ..UpdateMetadataBroker::default()
    };
    UpdateMetadataRequest {
        controller_id: 1,
        controller_epoch: 3,
        broker_epoch: 5,
        live_brokers: vec![broker(1), broker(ME)],
        ..UpdateMetadataRequest::default()
    }
}

fn topic_id(topic: &str) -> Uuid {
    Uuid::from_u128(topic.bytes().last().unwrap().into())
}

/// Partition 0 of a topic for clients.
fn shown(topic: &str, leader: i32, leader_epoch: i32, replicas: &[i32]) -> UpdateMetadataRequest {
    let state = UpdateMetadataPartitionState {
        leader,
        leader_epoch,
        isr: replicas.to_vec(),
        zk_version: leader_epoch,
        replicas: replicas.to_vec(),
        ..UpdateMetadataPartitionState::default()
    };
    let topic_states = vec![UpdateMetadataTopicState {
        topic_name: topic.into(),
        topic_id: topic_id(topic),
        partition_states: vec![state],
    }];
    UpdateMetadataRequest { topic_states, ..cluster() }
}

/// This broker leads partition 0, and is its only replica.
fn role(topic: &str, leader_epoch: i32) -> LeaderAndIsrRequest {
    let state = LeaderAndIsrPartitionState {
        leader: ME,
        leader_epoch,
        isr: vec![ME],
        partition_epoch: leader_epoch,
        replicas: vec![ME],
        is_new: true,
        ..LeaderAndIsrPartitionState::default()
    };
    LeaderAndIsrRequest {
        controller_id: 1,
        controller_epoch: 3,
        broker_epoch: 5,
        topic_states: vec![LeaderAndIsrTopicState {
            topic_name: topic.into(),
            topic_id: topic_id(topic),
            partition_states: vec![state],
        }],
        ..LeaderAndIsrRequest::default()
    }
}

fn config() -> BrokerConfig {
    let properties = [("broker.id", "2"), ("zookeeper.connect", "127.0.0.1:1")];
    let properties = properties.iter().map(|(k, v)| ((*k).to_owned(), (*v).to_owned())).collect();
    BrokerConfig {
        capacity: minikafka_broker::Capacity::default(),
        memory: net::MemoryBudget::new(256 << 20),
        node_id: ME,
        cluster_id: "test".into(),
        incarnation_id: Uuid::from_u128(1),
        rack: None,
        listeners: vec![ListenerConfig {
            advertises_reached: false,
            name: "PLAINTEXT".into(),
            host: "127.0.0.1".into(),
            port: 0,
            advertised: Some(("127.0.0.1".into(), 0)),
            security_protocol: 0,
            protection: Default::default(),
        }],
        inter_broker_listener: "PLAINTEXT".into(),
        authorizer: None,
        to_brokers: Default::default(),
        stores: Vec::new(),
        source_tls: None,
        log_dirs: Default::default(),
        waits_for_auto_created_topics: true,
        properties: Arc::new(metadata::config::StaticConfig::new(properties).unwrap()),
    }
}

/// One recorded control request.
struct Recorded {
    step: &'static str,
    broker_epoch: i64,
    key: i16,
    body: Bytes,
    /// The error code of each partition.
    codes: Vec<i16>,
}

fn recorded() -> Vec<Recorded> {
    let lines = include_str!("../../testdata/control-requests.txt").lines();
    let parse = |line: &'static str| {
        let [step, broker_epoch, key, body, codes] = line.split(' ').collect::<Vec<_>>()[..] else {
            panic!("{line}")
        };
        let byte = |at: usize| u8::from_str_radix(&body[at..at + 2], 16).unwrap();
        Recorded {
            step,
            broker_epoch: broker_epoch.parse().unwrap(),
            key: key.parse().unwrap(),
            body: (0..body.len()).step_by(2).map(byte).collect(),
            codes: codes.split(',').filter_map(|code| code.parse().ok()).collect(),
        }
    };
    lines.map(parse).collect()
}

impl Recorded {
    /// Sends the request. Returns the error code of each partition.
    async fn send(&self, controller: &mut Client) -> Vec<i16> {
        let body = self.body.clone();
        match self.key {
            ApiKey::LEADER_AND_ISR => {
                let request = guard::decode::<LeaderAndIsrRequest>(7, body).unwrap();
                let response: LeaderAndIsrResponse = controller.call(self.key, 7, &request).await;
                assert_eq!(response.error_code, 0, "{}", self.step);
                response
                    .topics
                    .iter()
                    .flat_map(|topic| &topic.partition_errors)
                    .map(|p| p.error_code)
                    .collect()
            }
            ApiKey::STOP_REPLICA => {
                let request = guard::decode::<StopReplicaRequest>(4, body).unwrap();
                let response: StopReplicaResponse = controller.call(self.key, 4, &request).await;
                assert_eq!(response.error_code, 0, "{}", self.step);
                response.partition_errors.iter().map(|p| p.error_code).collect()
            }
            _ => {
                let request = guard::decode::<UpdateMetadataRequest>(8, body).unwrap();
                let response: UpdateMetadataResponse = controller.call(self.key, 8, &request).await;
                assert_eq!(response.error_code, 0, "{}", self.step);
                Vec::new()
            }
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn replayed_control_requests_return_the_same_error_codes_as_in_apache_kafka() {
    let dir = tempfile::tempdir().unwrap();
    let mut epoch = -1;
    let mut running: Option<(Client, JoinHandle<_>)> = None;
    for request in recorded() {
        if request.broker_epoch != epoch {
            if let Some((_, started)) = running.take() {
                let broker: Result<Broker, StartError> = started.await.unwrap();
                broker.unwrap().stop().await;
            }
            epoch = request.broker_epoch;
            let Starting { started, controller, .. } = Starting::in_dir(dir.path(), epoch).await;
            running = Some((controller, started));
        }
        let controller = &mut running.as_mut().unwrap().0;
        assert_eq!(request.send(controller).await, request.codes, "{}", request.step);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn clients_wait_for_the_first_update_metadata() {
    let dir = tempfile::tempdir().unwrap();
    let mut starting = Starting::in_dir(dir.path(), 5).await;
    let mut client = starting.connect().await;
    let versions: ApiVersionsResponse =
        client.call(ApiKey::API_VERSIONS, 3, &named(ApiVersionsRequest::default())).await;
    let of = |key| versions.api_keys.iter().find(|api| api.api_key == key).map(|api| api.max_version);
    assert_eq!(
        [of(ApiKey::PRODUCE), of(ApiKey::UPDATE_METADATA), of(ApiKey::ENVELOPE)],
        [Some(11), Some(8), None]
    );
    assert!(versions.supported_features.is_empty());
    client.send(ApiKey::METADATA, 9, &MetadataRequest::default().with_topics(None)).await;
    let shutdown = ControlledShutdownRequest { broker_id: 1, broker_epoch: 1 };
    let response: ControlledShutdownResponse =
        starting.controller.call(ApiKey::CONTROLLED_SHUTDOWN, 3, &shutdown).await;
    assert_eq!(response.error_code, ErrorCode::STALE_CONTROLLER_EPOCH.code());
    assert_eq!(*starting.channel.here.lock().unwrap(), [ApiKey::CONTROLLED_SHUTDOWN]);
    assert_eq!(starting.tell(&cluster()).await, ErrorCode::NONE);
    let metadata: MetadataResponse = client.receive(ApiKey::METADATA, 9).await;
    assert_eq!((metadata.brokers.len(), metadata.controller_id.0), (2, 1), "it has waited");
    starting.started.await.unwrap().unwrap().stop().await;
}

fn named(request: ApiVersionsRequest) -> ApiVersionsRequest {
    request.with_client_software_name("test".into()).with_client_software_version("1".into())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn control_requests_with_stale_epochs_are_rejected() {
    let dir = tempfile::tempdir().unwrap();
    let (mut told, broker) = Starting::told(dir.path()).await;
    let old_controller = UpdateMetadataRequest { controller_epoch: 2, ..cluster() };
    assert_eq!(told.tell(&old_controller).await, ErrorCode::STALE_CONTROLLER_EPOCH);
    let old_broker = UpdateMetadataRequest { broker_epoch: 4, ..cluster() };
    assert_eq!(told.tell(&old_broker).await, ErrorCode::STALE_BROKER_EPOCH);
    let old_role = LeaderAndIsrRequest { controller_epoch: 2, ..role("t", 0) };
    assert_eq!(told.give_roles(&old_role).await, [ErrorCode::STALE_CONTROLLER_EPOCH; 2]);
    let unchecked = LeaderAndIsrRequest { broker_epoch: -1, ..role("t", 0) };
    assert_eq!(told.give_roles(&unchecked).await, [ErrorCode::NONE; 2]);
    assert_eq!(told.give_roles(&role("t", 0)).await[1], ErrorCode::STALE_CONTROLLER_EPOCH);
    let outside = told.give_roles(&role("../t", 0)).await;
    assert_eq!(outside[1], ErrorCode::INVALID_TOPIC_EXCEPTION);
    broker.stop().await;
}

/// What a request claims does not count. It may be from a controller that knows another ZooKeeper history.
#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn control_requests_are_checked_against_the_newest_registration() {
    let dir = tempfile::tempdir().unwrap();
    let (mut told, broker) = Starting::told(dir.path()).await;
    let meant_for = |broker_epoch| UpdateMetadataRequest { broker_epoch, ..cluster() };

    told.channel.epoch.store(8, Ordering::Relaxed);
    assert_eq!(told.tell(&meant_for(8)).await, ErrorCode::NONE);
    assert_eq!(told.tell(&meant_for(5)).await, ErrorCode::STALE_BROKER_EPOCH);

    assert_eq!(told.tell(&meant_for(100)).await, ErrorCode::NONE);
    assert_eq!(told.tell(&meant_for(8)).await, ErrorCode::NONE);
    broker.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn log_of_a_removed_replica_is_kept_until_the_controller_sends_stop_replica() {
    let dir = tempfile::tempdir().unwrap();
    let log = dir.path().join("t-0");
    let (mut told, broker) = Starting::told(dir.path()).await;
    assert_eq!(told.give_roles(&role("t", 0)).await, [ErrorCode::NONE; 2]);
    assert_eq!(told.tell(&shown("t", ME, 0, &[ME])).await, ErrorCode::NONE);
    let mut client = told.connect().await;
    assert_eq!(produce_to(&mut client, "t").await, 0);
    // The end of a reassignment: the replica may still be the only one with all records.
    assert_eq!(told.tell(&shown("t", 1, 1, &[1])).await, ErrorCode::NONE);
    assert!(log.exists());
    broker.stop().await;

    // It is only on the disk now. Nobody names it between two stops.
    let (_, broker) = Starting::told(dir.path()).await;
    broker.stop().await;
    for checkpoint in ["replication-offset-checkpoint", "recovery-point-offset-checkpoint"] {
        let text = std::fs::read_to_string(dir.path().join(checkpoint)).unwrap();
        assert_eq!(text.lines().last(), Some("t 0 1"), "{checkpoint}");
    }
    let (mut told, broker) = Starting::told(dir.path()).await;
    assert_eq!(told.give_roles(&role("t", 2)).await, [ErrorCode::NONE; 2]);
    assert_eq!(produce_to(&mut told.connect().await, "t").await, 1);
    broker.stop().await;
    let (mut told, broker) = Starting::told(dir.path()).await;
    assert_eq!(told.stop_replica("t", -2, false).await, [ErrorCode::NONE; 2]);
    assert!(log.exists());
    assert_eq!(told.stop_replica("t", -2, true).await, [ErrorCode::NONE; 2]);
    assert!(!log.exists());
    broker.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn control_responses_report_a_failed_directory() {
    let root = tempfile::tempdir().unwrap();
    let dir = root.path().join("data");
    std::fs::create_dir(&dir).unwrap();
    let (mut told, broker) = Starting::told(&dir).await;
    assert_eq!(told.give_roles(&role("a", 0)).await, [ErrorCode::NONE; 2]);
    std::fs::remove_dir_all(&dir).unwrap();
    std::fs::write(&dir, "no directory").unwrap();
    let failed = [ErrorCode::NONE, ErrorCode::KAFKA_STORAGE_ERROR];
    assert_eq!(told.give_roles(&role("b", 0)).await, failed, "it cannot be created");
    assert_eq!(told.give_roles(&role("b", 0)).await, failed, "a new controller asks again");
    assert_eq!(told.give_roles(&role("a", 1)).await, failed, "it was there");
    assert_eq!(told.stop_replica("a", 1, true).await, failed);
    broker.stop().await;
}

/// Sends a record to partition 0. Returns its offset.
async fn produce_to(client: &mut Client, topic: &str) -> i64 {
    let data = PartitionProduceData::default().with_records(Some(support::batch(1, &[b"v"])));
    let topic =
        TopicProduceData::default().with_name(support::topic_name(topic)).with_partition_data(vec![data]);
    let request = ProduceRequest::default().with_acks(-1).with_timeout_ms(1000).with_topic_data(vec![topic]);
    let response: ProduceResponse = client.call(ApiKey::PRODUCE, 9, &request).await;
    let partition = &response.responses[0].partition_responses[0];
    assert_eq!(partition.error_code, 0);
    partition.base_offset
}

#[tokio::test(flavor = "multi_thread")]
async fn errors_can_be_injected_into_every_version_of_every_api() {
    let dir = tempfile::tempdir().unwrap();
    let (starting, broker) = Starting::told(dir.path()).await;
    crate::injection::refuse_everything(broker.service(), protocol::versions::Listener::ZooKeeperBroker)
        .await;
    assert!(starting.channel.here.lock().unwrap().is_empty(), "the controller hears of no refused request");
}
