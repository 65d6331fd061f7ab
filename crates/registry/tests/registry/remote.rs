//! The client with other people's registries: contexts, retries, failover and headers.

use std::io::{BufRead, BufReader, Write};
use std::net::TcpListener;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use minikafka_registry::{Remote, SchemaId, Schemas, Style};
use serde_json::{Value, json};

/// Starts a server that responds to the head of each request, and returns its URL.
fn serve(respond: impl Fn(&str) -> (u16, Value) + Send + 'static) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    std::thread::spawn(move || {
        for mut stream in listener.incoming().flatten() {
            let lines = BufReader::new(&stream).lines().map_while(Result::ok);
            let (status, body) =
                respond(&Vec::from_iter(lines.take_while(|line| !line.is_empty())).join("\n"));
            let body = body.to_string();
            let _ = write!(stream, "HTTP/1.1 {status} X\r\nContent-Length: {}\r\n\r\n{body}", body.len());
        }
    });
    url
}

fn client(url: &str, properties: &[(&str, &str)]) -> Schemas {
    let all = [&[("schema.registry.url", url), ("retries.wait.ms", "1")], properties].concat();
    let get = |key: &str| all.iter().find(|(name, _)| *name == key).map(|(_, value)| (*value).to_owned());
    Schemas::new(Arc::new(Remote::new(&get).unwrap()))
}

fn found() -> (u16, Value) {
    (200, json!({"id": 7}))
}

#[tokio::test]
async fn busy_registry_is_asked_again_up_to_max_retries() {
    for (status, retries, requests) in [(429, "3", 4), (503, "1", 2), (408, "0", 1), (401, "3", 1)] {
        let count = Arc::new(AtomicUsize::new(0));
        let counted = count.clone();
        let url = serve(move |_| {
            counted.fetch_add(1, Ordering::Relaxed);
            (status, Value::Null)
        });
        assert!(client(&url, &[("max.retries", retries)]).latest("orders-value").await.is_err());
        assert_eq!(count.load(Ordering::Relaxed), requests, "{status}");
    }
}

#[tokio::test]
async fn instance_that_hangs_or_is_busy_is_passed_over() {
    let hanging = TcpListener::bind("127.0.0.1:0").unwrap();
    let busy = serve(|_| (503, Value::Null));
    let urls = format!("http://{},{busy},{}", hanging.local_addr().unwrap(), serve(|_| found()));

    let schemas = client(&urls, &[("max.retries", "0")]);
    let latest = tokio::time::timeout(Duration::from_secs(10), schemas.latest("orders-value")).await;
    assert_eq!(latest, Ok(Ok(7)));
}

#[tokio::test]
async fn cluster_and_pool_of_a_token_are_sent_as_headers() {
    let headers = ["target-sr-cluster: lsrc-1", "confluent-identity-pool-id: pool-1"];
    let url = serve(move |head| {
        if headers.iter().all(|one| head.to_lowercase().contains(one)) { found() } else { (401, Value::Null) }
    });
    let properties = [("bearer.auth.logical.cluster", "lsrc-1"), ("bearer.auth.identity.pool.id", "pool-1")];
    assert_eq!(client(&url, &properties).latest("orders-value").await, Ok(7));
}

#[tokio::test]
async fn id_and_references_are_resolved_in_the_context_of_the_subject() {
    let url = serve(|head| {
        let references = json!([{"name": "State", "subject": "state", "version": 1}]);
        let with_symbol = |symbol| json!({"type": "enum", "name": "State", "symbols": [symbol]}).to_string();
        let body = match head.split(' ').nth(1).unwrap() {
            "/schemas/ids/1?subject=orders-value" => {
                json!({"subject": ":.shop:orders-value", "schema": r#"["State"]"#, "references": references})
            }
            "/subjects/%3A.shop%3Astate/versions/1?deleted=true" => json!({"schema": with_symbol("PAID")}),
            _ => json!({"schema": with_symbol("OTHER")}),
        };
        (200, body)
    });

    let schemas = client(&url, &[]);
    let of_users = schemas.for_reading(SchemaId::Number(1), "users-value").await.unwrap();
    assert_eq!(of_users.decode(&[0], Style::Readable).unwrap(), r#""OTHER""#);

    let for_reading = schemas.for_reading(SchemaId::Number(1), "orders-value").await.unwrap();
    let for_writing = schemas.for_writing(1, "orders-value").await.unwrap();
    for codec in [for_reading, for_writing] {
        assert_eq!(codec.decode(&[0, 0], Style::Readable).unwrap(), r#""PAID""#);
    }
}

#[tokio::test]
async fn retry_does_not_wait_for_an_instance_that_hangs() {
    let hanging = TcpListener::bind("127.0.0.1:0").unwrap();
    let count = AtomicUsize::new(0);
    let busy_once =
        serve(move |_| if count.fetch_add(1, Ordering::Relaxed) == 0 { (503, Value::Null) } else { found() });

    let schemas = client(&format!("http://{},{busy_once}", hanging.local_addr().unwrap()), &[]);
    let latest = tokio::time::timeout(Duration::from_secs(10), schemas.latest("orders-value")).await;
    assert_eq!(latest, Ok(Ok(7)));
}

#[tokio::test]
async fn subject_is_found_in_another_context_unless_the_default_one_has_it() {
    let url = serve(|head| match head.split(' ').nth(1).unwrap() {
        "/subjects" => (200, json!([":.shop:orders-value", ":.shop:users-value", "users-value"])),
        "/subjects/users-value/versions" => (200, json!([1])),
        _ => (404, json!({"error_code": 40401, "message": "Not found"})),
    });

    let schemas = client(&url, &[]);
    assert_eq!(schemas.subjects_named("orders-value").await.unwrap(), [":.shop:orders-value"]);
    assert_eq!(schemas.subjects_named("users-value").await.unwrap(), ["users-value"]);
    assert_eq!(schemas.subjects_named("logs-value").await.unwrap(), [""; 0]);
}
