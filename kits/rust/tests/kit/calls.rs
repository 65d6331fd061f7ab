//! The calls that the table does not have.

use std::io::{BufRead, BufReader, Write};
use std::net::TcpListener;
use std::thread;

use minikafka_kit::{Cluster, ErrorKind, Result, SecurityProtocol, Value, group, requests, topic};

use crate::{WAIT_TIMEOUT, client_of, round_trip};

async fn one_broker() -> Result<Cluster> {
    let kafka = Cluster::builder().brokers(1).start().await?;
    kafka.topic("orders").await?;
    Ok(kafka)
}

#[tokio::test]
async fn client_connects_with_sasl_ssl_and_reports_hide_passwords() -> Result<()> {
    let kafka = Cluster::builder().security_protocol(SecurityProtocol::SaslSsl).start().await?;
    kafka.topic("orders").await?;
    round_trip(kafka.settings()).await;
    let shown =
        format!("{kafka:?} {:?} {:?} {}", kafka.settings(), kafka.admin_settings(), kafka.report().await);
    for settings in [kafka.settings(), kafka.admin_settings()] {
        assert!(!shown.contains(settings.password.as_ref().unwrap()));
    }
    kafka.expect(group("billing").topic("orders").lag(0).members(..=1)).within(WAIT_TIMEOUT).await
}

#[tokio::test]
async fn a_cluster_starts_from_a_saved_snapshot() -> Result<()> {
    let (kafka, dir) = (one_broker().await?, tempfile::tempdir().unwrap());
    kafka.produce("orders", ["7"]).await?;
    kafka.snapshot("warm").await?;
    kafka.save_snapshot("warm", dir.path().join("warm.tar")).await?;
    let second = Cluster::builder().from_snapshot(dir.path().join("warm.tar")).start().await?;
    assert_eq!(second.info().await?.nodes.len(), 1);
    assert_eq!(second.records("orders").await?[0].value_text(), Some("7"));
    Ok(())
}

#[tokio::test]
async fn apis_option_limits_the_api_versions_to_an_older_release() -> Result<()> {
    let wrong = Cluster::builder().apis("1.0").start().await.unwrap_err();
    assert!(wrong.kind() == ErrorKind::Start && wrong.to_string().contains("2.8"), "{wrong}");
    let kafka = Cluster::builder().brokers(1).apis("2.8").start().await?;
    kafka.topic("orders").await?;
    round_trip(kafka.settings()).await;
    assert_eq!(kafka.requests(requests().api("Produce").node(1)).await?[0].version, 9);
    Ok(())
}

#[tokio::test]
async fn records_call_omits_open_and_aborted_transactions() -> Result<()> {
    let kafka = one_broker().await?;
    let producer = client_of(kafka.settings()).transactional_id("tx-1").build().unwrap().producer().unwrap();
    producer.init_transactions().await.unwrap();
    producer.begin().unwrap();
    producer.send(client::Record::to("orders").value("7")).await.unwrap().await.unwrap();
    assert_eq!(kafka.records("orders").await?, []);
    kafka.fence("tx-1").await?;
    kafka.produce("orders", ["8"]).await?;
    kafka.expect(topic("orders").records(1..)).within(WAIT_TIMEOUT).await?;
    let records = kafka.records("orders").await?;
    assert_eq!(records.iter().map(|record| record.value_text()).collect::<Vec<_>>(), [Some("8")]);
    Ok(())
}

#[tokio::test]
async fn records_call_fails_instead_of_returning_a_partial_result() -> Result<()> {
    let kafka = Cluster::builder().brokers(2).property("message.max.bytes", 2_000_000).start().await?;
    kafka.topic("large").await?;
    kafka.produce("large", [vec![b'x'; 1_048_577]]).await?;
    assert!(kafka.records("large").await.unwrap_err().to_string().contains("too large"));
    kafka.topic("orders").partitions(2).replicas(1).await?;
    kafka.node(2).kill().await?;
    assert!(kafka.records("orders").await.unwrap_err().to_string().contains("unavailable"));
    Ok(())
}

/// A rule that is added after the reset does not reuse the id of the old rule.
#[tokio::test]
async fn rule_handle_keeps_its_hit_count_after_a_cluster_reset() -> Result<()> {
    let kafka = one_broker().await?;
    let old = kafka.when("*").times(1).delay(std::time::Duration::from_millis(1)).await?;
    round_trip(kafka.settings()).await;
    kafka.reset().await?;
    let new = kafka.when("DeleteAcls").optional().hold().await?;
    old.release().await?;
    assert_ne!(old.id(), new.id());
    assert_eq!((old.hits().await?, new.hits().await?), (1, 0));
    kafka.call("GET", &format!("rules/{}", new.id()), Value::Null).await.map(drop)
}

#[tokio::test]
async fn dropping_an_attached_handle_deletes_only_its_own_rules() -> Result<()> {
    let kafka = one_broker().await?;
    let own = kafka.when("Produce").optional().hold().await?;
    let attached = Cluster::attach(&format!("{}/", kafka.url())).await?;
    attached.when("Fetch").optional().hold().await?;
    drop(attached);
    let left = kafka.call("GET", "rules", Value::Null).await?;
    assert_eq!(
        left["rules"].as_array().unwrap().iter().map(|rule| &rule["id"]).collect::<Vec<_>>(),
        [own.id()]
    );
    Ok(())
}

/// The URL of a server that responds to one request with this body.
fn server_with(body: &'static str) -> String {
    let server = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = server.local_addr().unwrap();
    thread::spawn(move || {
        let (mut stream, _) = server.accept().unwrap();
        BufReader::new(&stream).lines().find(|line| line.as_ref().unwrap().is_empty());
        write!(stream, "HTTP/1.1 200 OK\r\ncontent-length: {}\r\n\r\n{body}", body.len()).unwrap();
    });
    format!("http://{address}")
}

#[tokio::test]
async fn attach_accepts_a_cluster_of_a_later_version() {
    let url = server_with(
        r#"{"version": "9.9.9", "bootstrap": "127.0.0.1:1",
            "client": {"securityProtocol": "PLAINTEXT", "java": {}, "librdkafka": {}},
            "admin": {"securityProtocol": "PLAINTEXT", "java": {}, "librdkafka": {}}}"#,
    );
    assert_eq!(Cluster::attach(&url).await.unwrap().bootstrap(), "127.0.0.1:1");
}

#[tokio::test]
async fn attach_rejects_a_server_without_a_version_and_a_malformed_url() {
    let other = Cluster::attach(&server_with("{}")).await.unwrap_err().to_string();
    assert!(other.contains("reports no version"), "{other}");

    let wrong = Cluster::attach("127.0.0.1:1").await.unwrap_err().to_string();
    assert!(wrong.contains("http://HOST:PORT"), "{wrong}");
}
