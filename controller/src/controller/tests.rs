//! Tests of the loop with a store in memory.

use metadata::config::StaticConfig;
use protocol::features::MetadataVersion;
use protocol::messages::delete_topics_request::DeleteTopicState;
use protocol::messages::{BrokerId, BrokerRegistrationRequest, DeleteTopicsRequest};
use protocol::records::TopicRecord;

use super::*;
use crate::kraft::format::bootstrap_records;
use crate::store::memory::MemoryStore;

/// A loop that is ready to run, and how to reach it.
pub(super) struct Bench {
    pub(super) setup: Setup,
    pub(super) publisher: Arc<Publisher>,
    pub(super) commands: mpsc::Sender<Command>,
    pub(super) stop: oneshot::Sender<()>,
}

pub(super) fn bench() -> Bench {
    let latest = MetadataVersion::LATEST_PRODUCTION;
    let fixed = StaticConfig::new(std::collections::BTreeMap::new()).unwrap();
    let rules = Rules { fixed: Arc::new(fixed), ..Rules::default() };
    let periods = Periods { idle_ms: Some(1), ..Periods::NEVER };
    let (mut setup, Senders { commands, stop, .. }) = Setup::new(rules, periods, Entropy::from_seed([1; 32]));
    setup.bootstrap = bootstrap_records(latest, &std::collections::BTreeMap::new(), []);
    setup.registration.controller_id = 1;
    let publisher = Arc::clone(&setup.publisher);
    Bench { setup, publisher, commands, stop }
}

pub(super) async fn ask(commands: &mpsc::Sender<Command>, request: Request) -> DecidedResponse {
    let (reply, response) = oneshot::channel();
    commands.send(Command { version: 4, request, author: None, reply }).await.unwrap();
    response.await.unwrap()
}

/// A tool has written the topic directly to the store, without a request to the controller.
#[tokio::test]
async fn externally_created_topic_can_be_deleted() {
    let Bench { setup, publisher, commands, stop } = bench();
    let (store, writer) = MemoryStore::shared();
    let running = async { run(setup, store).await.unwrap() };
    let requests = async {
        ask(&commands, DeleteTopicsRequest::default().into()).await;
        let topic_id = uuid::Uuid::from_u128(7);
        let topic = TopicRecord { name: "from-a-tool".into(), topic_id };
        writer.send(vec![Record::Topic(topic)]).unwrap();
        let mut published = publisher.subscribe();
        while publisher.image().topics.by_id(topic_id).is_none() {
            published.next().await.unwrap();
        }
        let name = DeleteTopicState::default().with_topic_id(topic_id);
        let outcome = ask(&commands, DeleteTopicsRequest::default().with_topics(vec![name]).into()).await;
        let Response::DeleteTopics(response) = outcome.response else { panic!("{outcome:?}") };
        assert_eq!(response.responses[0].error_code, 0, "it is there to be deleted");
        assert!(publisher.image().topics.by_id(topic_id).is_none());
        stop.send(()).unwrap();
    };
    tokio::join!(running, requests);
}

#[tokio::test]
async fn response_is_sent_after_its_records_are_published() {
    let Bench { setup, publisher, commands, stop } = bench();
    let running = async { run(setup, MemoryStore::new()).await.unwrap() };
    let requests = async {
        let ask = async |request: Request| ask(&commands, request).await;
        let request = BrokerRegistrationRequest::default()
            .with_broker_id(BrokerId(1))
            .with_log_dirs(vec![uuid::Uuid::from_u64_pair(1, 1)]);
        // This broker supports no feature, so it may not join.
        let DecidedResponse { response, .. } = ask(request.into()).await;
        let Response::BrokerRegistration(response) = response else { panic!("{response:?}") };
        assert_eq!(response.error_code, ErrorCode::UNSUPPORTED_VERSION.code());
        let DecidedResponse { committed_offset, .. } = ask(DeleteTopicsRequest::default().into()).await;
        assert!(publisher.image().provenance.last_offset >= committed_offset);
        assert_eq!(publisher.image().features.metadata_version(), MetadataVersion::LATEST_PRODUCTION);
        assert!(publisher.image().cluster.controllers.contains_key(&1));
        tokio::time::sleep(std::time::Duration::from_millis(30)).await;
        assert!(publisher.image().provenance.last_offset > committed_offset, "NoOp records were written");
        stop.send(()).unwrap();
    };
    tokio::join!(running, requests);
    assert!(publisher.subscribe().next().await.is_some());
}
