//! Two processes with the same broker id, where probing the registered address cannot tell them apart.

use std::collections::BTreeMap;

use ::zookeeper::{Config, Service};
use metadata::image::Endpoint;
use tokio::net::TcpListener;

use super::*;

async fn server() -> Service {
    let keys = [("clientPortAddress", "127.0.0.1"), ("clientPort", "0")];
    let keys = keys.map(|(key, value)| (key.to_owned(), value.to_owned()));
    Service::start(Config::new(BTreeMap::from(keys)).unwrap()).await.unwrap()
}

async fn member(server: &Service) -> ZkBroker {
    let ensemble = Ensemble::open(server.address().to_string(), Duration::from_secs(30));
    ZkBroker::connect(ensemble, Duration::from_secs(30)).await.unwrap()
}

fn znode(listener: &TcpListener) -> BrokerZnode {
    let (name, host) = ("PLAINTEXT".to_owned(), "127.0.0.1".to_owned());
    let port = listener.local_addr().unwrap().port();
    let listeners = vec![Endpoint { name, host, port, security_protocol: 0 }];
    BrokerZnode { listeners, features: Vec::new(), rack: None, jmx_port: -1, timestamp_ms: 0 }
}

/// The registered address is unreachable even though its broker is alive, as with `localhost` in two
/// containers.
#[tokio::test]
async fn registration_is_taken_over_only_from_a_dead_broker() {
    let server = server().await;
    let znode = znode(&TcpListener::bind("127.0.0.1:0").await.unwrap());
    let (first, second) = (member(&server).await, member(&server).await);
    let epoch = first.register(1, znode.clone()).await.unwrap();
    for _ in 0..2 {
        assert!(matches!(second.check_predecessor(1).await, Err(RegistrationError::IdTaken { id: 1, .. })));
    }
    // Its session lives on, like that of a killed process.
    first.shared.tasks.lock().clear();
    second.check_predecessor(1).await.unwrap();
    assert!(second.register(1, znode).await.unwrap() > epoch);
}

#[tokio::test]
async fn hung_broker_is_not_treated_as_dead() {
    let server = server().await;
    let silent = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let (first, second) = (member(&server).await, member(&server).await);
    first.register(1, znode(&silent)).await.unwrap();
    first.shared.tasks.lock().clear();
    second.check_predecessor(1).await.unwrap();
    assert_eq!(second.shared.ended.get(), None);
}
