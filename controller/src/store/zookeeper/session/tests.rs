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
    Sessions::new(Ensemble::open(connect, Duration::from_secs(1)))
}

#[tokio::test]
async fn new_session_is_rejected_unless_the_cluster_id_matches() {
    let dir = tempfile::tempdir().unwrap();
    let server = server(&dir, 0).await;
    let sessions = sessions(format!("{}/kafka", server.address()));
    let tool = sessions.connect(&mut None).await;
    sessions.belong_to("ours".to_owned());
    let try_open = async || sessions.open(None).await.map(drop).map_err(|error| error.to_string());
    assert!(try_open().await.unwrap_err().starts_with("it has no cluster id"));
    create(&tool, "/cluster", b"").await.unwrap();
    create(&tool, ClusterIdZnode::PATH, &ClusterIdZnode("theirs".to_owned()).encode()).await.unwrap();
    assert!(try_open().await.unwrap_err().starts_with("it has the cluster id theirs"));
    tool.set_data(ClusterIdZnode::PATH, &ClusterIdZnode("ours".to_owned()).encode(), None).await.unwrap();
    assert_eq!(try_open().await, Ok(()));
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

/// After a restore, the election of an ensemble raises the zxid. Here other writes do that.
#[tokio::test]
async fn server_with_a_higher_zxid_but_without_a_seen_topic_is_rejected() {
    let (dir, backup) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let write = async |dir, port, paths: &[&str]| {
        let server = server(dir, port).await;
        let tool = Client::connect(&server.address().to_string()).await.unwrap();
        for path in paths {
            tool.create_all(path).await.unwrap();
        }
        server
    };
    write(&dir, 0, &PARENT_PATHS).await.stop().await;
    let [files, copies] = [&dir, &backup].map(|dir| dir.path().join("version-2"));
    std::fs::create_dir(&copies).unwrap();
    for file in std::fs::read_dir(files).unwrap().map(Result::unwrap) {
        std::fs::copy(file.path(), copies.join(file.file_name())).unwrap();
    }
    write(&backup, 0, &["/a/b/c/d/e/f/g/h/i/j/k/l/m/n/o/p", "/brokers/topics/other"]).await.stop().await;

    let first = write(&dir, 0, &["/brokers/topics/new"]).await;
    let (port, sessions) = (first.address().port(), sessions(first.address().to_string()));
    let client = sessions.connect(&mut None).await;
    client.require_children("/brokers/topics", Some("/brokers/topics/new")).await.unwrap();
    close(client).await;
    first.stop().await;

    let restored = server(&backup, port).await;
    assert!(matches!(sessions.open(None).await, Err(NoSession::Client(Error::NoHosts))));
    restored.stop().await;

    // A real deletion is no sign of older data.
    let again = server(&dir, port).await;
    Client::connect(&again.address().to_string())
        .await
        .unwrap()
        .delete("/brokers/topics/new", None)
        .await
        .unwrap();
    timeout(Duration::from_secs(20), sessions.connect(&mut None)).await.unwrap();
}
