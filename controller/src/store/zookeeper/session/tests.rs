//! Sessions with the built-in ZooKeeper server.

use std::collections::BTreeMap;

use ::zookeeper::{Config, Service};
use tokio::time::timeout;

use super::*;

/// A server whose data is in `dir`.
async fn server(dir: &tempfile::TempDir, port: u16) -> Service {
    let (dir, port) = (dir.path().display().to_string(), port.to_string());
    let keys =
        [("clientPortAddress", "127.0.0.1"), ("clientPort", &port), ("tickTime", "100"), ("dataDir", &dir)];
    let keys = keys.map(|(key, value)| (key.to_owned(), value.to_owned()));
    Service::start(Config::new(BTreeMap::from(keys)).unwrap()).await.unwrap()
}

fn sessions(connect: String) -> Sessions {
    Sessions::new(Ensemble { connect, session_timeout: Duration::from_secs(1) })
}

#[tokio::test]
async fn new_session_is_rejected_unless_the_cluster_id_matches() {
    let dir = tempfile::tempdir().unwrap();
    let server = server(&dir, 0).await;
    let sessions = sessions(format!("{}/kafka", server.address()));
    let tool = sessions.connect(&mut None).await;
    sessions.belong_to("ours".to_owned());
    let refusal = async || sessions.open(None).await.map(drop).map_err(|error| error.to_string());
    assert!(refusal().await.unwrap_err().starts_with("it has no cluster id"));
    create(&tool, "/cluster", b"").await.unwrap();
    create(&tool, ClusterIdZnode::PATH, &ClusterIdZnode("theirs".to_owned()).encode()).await.unwrap();
    assert!(refusal().await.unwrap_err().starts_with("it has the cluster id theirs"));
    tool.set_data(ClusterIdZnode::PATH, &ClusterIdZnode("ours".to_owned()).encode(), None).await.unwrap();
    assert_eq!(refusal().await, Ok(()));
}

/// An old backup has the right cluster id, but lacks the newer topics.
#[tokio::test]
async fn server_behind_the_highest_seen_zxid_is_rejected() {
    let (dir, behind) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let first = server(&dir, 0).await;
    let (port, sessions) = (first.address().port(), sessions(first.address().to_string()));
    let client = sessions.connect(&mut None).await;
    first.stop().await;
    let second = server(&behind, port).await;
    client.state().wait_for(|state| state.has_ended()).await.unwrap();
    assert!(matches!(sessions.open(None).await, Err(NoSession::Client(Error::NoHosts))));
    second.stop().await;
    let _third = server(&dir, port).await;
    timeout(Duration::from_secs(20), sessions.connect(&mut None)).await.unwrap();
}
