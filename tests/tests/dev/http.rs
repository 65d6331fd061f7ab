//! The HTTP server of `dev`: resource limits, access control and request validation.

use std::io::{Read, Write};
use std::net::{Shutdown, TcpStream};
use std::time::Duration;

use minikafka_tests::dev::{Dev, call};
use minikafka_tests::faults::network::{self, Network};
use minikafka_tests::needs::Need;
use minikafka_tests::wait::within;
use minikafka_tests::wire::http::exchange;
use minikafka_tests::wire::{Wire, batch};
use protocol::messages::{ApiVersionsRequest, FetchRequest};
use serde_json::{Value, json};

const WAIT_TIMEOUT: Duration = Duration::from_secs(30);

fn request(method: &str, path: &str, body: &str) -> String {
    format!(
        "{method} {path} HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/json\r\nContent-Length: {}\r\n\r\n{body}",
        body.len()
    )
}

fn send(kafka: &Dev, request: &str) -> TcpStream {
    let mut stream = TcpStream::connect(kafka.address(1)).unwrap();
    stream.set_read_timeout(Some(WAIT_TIMEOUT)).unwrap();
    stream.write_all(request.as_bytes()).unwrap();
    stream
}

fn status(stream: &mut TcpStream) -> String {
    let mut start = [0; 12];
    stream.read_exact(&mut start).unwrap();
    String::from_utf8_lossy(&start[9..]).into_owned()
}

fn wait_for_status(kafka: &Dev, (method, path, body): (&str, &str, Value), wanted: u16) {
    let status = || call(kafka.address(1), method, path, &body).map(|(status, _)| status);
    within(WAIT_TIMEOUT)
        .until_value(&format!("{method} {path} returns {wanted}"), status, |status| *status == Some(wanted));
}

#[test]
fn the_connection_limit_evicts_idle_connections_but_not_pending_expect_requests() {
    let kafka = Dev::start(&[]);
    let wait = json!({"that": [{"topic": "orders", "end": 0}], "within": "1m"}).to_string();
    let wait = request("POST", "/v1/expect", &wait);
    let mut waiting = send(&kafka, &wait);
    for sent in [&request("GET", "/v1/cluster", ""), &wait[..9], &wait[..wait.len() - 1]] {
        let mut open = Vec::new();
        for _ in 0..3 {
            open.extend((0..100).map(|_| send(&kafka, sent)));
            kafka.get("cluster");
        }
    }
    kafka.put("topics/orders", json!({}));
    assert_eq!(status(&mut waiting), "200");
}

#[test]
fn other_requests_are_served_when_pending_expect_requests_reach_their_limit() {
    let kafka = Dev::start(&[]);
    let wait = json!({"that": [{"node": 1, "state": "frozen"}], "within": "1m"}).to_string();
    let mut waiting: Vec<_> = (0..200).map(|_| send(&kafka, &request("POST", "/v1/expect", &wait))).collect();
    wait_for_status(&kafka, ("POST", "expect", json!({"that": []})), 429);
    kafka.put("nodes/1", json!({"state": "frozen"}));
    let mut statuses: Vec<_> = waiting.iter_mut().map(status).collect();
    statuses.sort();
    statuses.dedup();
    assert_eq!(statuses, ["200", "429"]);
}

#[test]
fn an_oversized_body_is_rejected_early_with_a_reason() {
    let kafka = Dev::start(&[]);
    // The body is no JSON at its end, so a parser that goes so far says something else.
    let many = request("POST", "/v1/expect", &format!(r#"{{"that":[{}"#, "{},".repeat(200_000)));
    let answer = exchange(kafka.address(1), many.replacen("Host", "Connection: close\r\nHost", 1).as_bytes());
    assert!(answer.unwrap().body.contains("at most 100 items"));
    assert_eq!(status(&mut send(&kafka, &request("POST", "/v1/expect", &" ".repeat(20_000_000)))), "413");
}

/// They cannot inject faults. If there is an authorizer, they cannot read records either.
#[test]
#[ignore = "needs root"]
fn remote_hosts_have_limited_http_access_without_the_steer_all_option() {
    Need::Root.require();
    let network = Network::new(1).unwrap();
    let host = Network::address(network::CLIENTS);
    let authorizer =
        "--override=authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer";
    let everyone = "--override=allow.everyone.if.no.acl.found=true";
    for (options, statuses) in [
        (&[][..], [200, 200, 200, 403]),
        (&[authorizer, everyone, "--steer=loopback"], [403; 4]),
        (&[authorizer, everyone, "--steer=all"], [200; 4]),
    ] {
        network.enter();
        let kafka = Dev::start(&[&["--host", &host], options].concat());
        Wire::connect(kafka.address(1)).unwrap().create_by_metadata("orders");
        let asked = [
            request("GET", "/page/api/overview", ""),
            request("GET", "/page/api/topics", ""),
            request("GET", "/v1/topics/orders/records", ""),
            request("POST", "/v1/clock/advance", r#"{"by":"1s"}"#),
        ];
        for request in &asked {
            assert_eq!(
                status(&mut send(&kafka, request)),
                "200",
                "from the machine's own address: {request}"
            );
        }
        network.enter_node(1);
        assert_eq!(
            asked.map(|request| status(&mut send(&kafka, &request))),
            statuses.map(|code| code.to_string())
        );
    }
}

#[test]
fn pending_expect_requests_are_cancelled_when_their_clients_disconnect() {
    let kafka = Dev::start(&[]);
    let wait = json!({"that": [{"node": 1, "state": "frozen"}], "within": "10m"}).to_string();
    let waiting: Vec<_> = (0..200).map(|_| send(&kafka, &request("POST", "/v1/expect", &wait))).collect();
    let check = ("POST", "expect", json!({"that": [{"node": 1, "state": "running"}]}));
    wait_for_status(&kafka, check.clone(), 429);
    drop(waiting);
    wait_for_status(&kafka, check, 200);
}

#[test]
fn host_headers_methods_and_half_closed_connections_are_handled_as_http_specifies() {
    let kafka = Dev::start(&[]);
    for (head, wanted) in [
        ("GET / HTTP/1.1\r\nHost: Kafka.LOCALHOST", " 200 OK"),
        ("GET /v1/rules HTTP/1.1\r\nHost: ::1:9092", " 200 OK"),
        ("GET /v1/rules HTTP/1.0", " 200 OK"),
        ("GET /v1/rules HTTP/1.1", " 400 Bad"),
        ("GET / HTTP/1.1\r\nHost: a\r\nHost: b", " 400 Bad"),
        ("GET /v1/rules HTTP/1.1\r\nHost: ä.example", " 400 Bad"),
        ("GET http://a.example/v1/rules HTTP/1.1\r\nHost: a", " 403 Forbidden"),
        ("POST / HTTP/1.1\r\nHost: a", "allow: GET, HEAD\r\n"),
        ("DELETE /v1/snapshots/a.tar HTTP/1.1\r\nHost: a", "allow: GET\r\n"),
    ] {
        let stream = send(&kafka, &format!("{head}\r\n\r\n"));
        stream.shutdown(Shutdown::Write).unwrap();
        let response = std::io::read_to_string(stream).unwrap();
        assert!(response.contains(wanted), "{head}: {response}");
    }
}

#[test]
fn unknown_parameters_and_fields_are_rejected() {
    let kafka = Dev::start(&[]);
    kafka.put("topics/t", json!({"partitions": 1}));
    let status_of = |method: &str, path: &str, body| status(&mut send(&kafka, &request(method, path, body)));
    for (template, operations) in kafka.get("openapi.json")["paths"].as_object().unwrap() {
        let path = template.split(['{', '}']).step_by(2).collect::<Vec<_>>().join("1");
        for method in operations.as_object().unwrap().keys().map(|method| method.to_uppercase()) {
            assert_eq!(status_of(&method, &format!("{path}?x=1"), ""), "400", "{method} {path}");
            if operations[method.to_lowercase()]["requestBody"].is_object() {
                assert_eq!(status_of(&method, &path, r#"{"x":1}"#), "400", "{method} {path}");
            }
        }
    }
    for (method, path, body) in [
        ("GET", "/v1/topics/t?topic=t", ""),
        ("PUT", "/v1/topics/t", r#"{"configs":{"retention.ms":"-1","retention.ms":"-1"}}"#),
        ("GET", "/v1/requests?client=%ff", ""),
        ("GET", "/v1/topics/t/records?after=0.0", ""),
    ] {
        assert_eq!(status_of(method, path, body), "400", "{path} {body}");
    }
    assert_eq!(status_of("GET", "/v1/reset", r#"{"x":1}"#), "405");
    assert_eq!(status_of("TRACE", "/v1/rules", r#"{"x":1}"#), "405");
}

#[test]
fn unusual_but_unambiguous_http_requests_are_accepted() {
    let kafka = Dev::start(&[]);
    let status_of = |method: &str, path: &str, body| status(&mut send(&kafka, &request(method, path, body)));
    for (method, path, body) in [
        ("PUT", "/v1/topics/t", r#"{"configs":{"retention.ms":"-1"}}"#),
        ("PUT", "/v1/nodes/1", r#"["running"]"#),
        ("POST", "/v1/expect", r#"{"that":[{"topic":"t","records":0,"leader":null,"lag":null}]}"#),
        ("GET", "/v1/topics/t/records?offset=-7", ""),
        ("GET", "/v1/openapi.json?v=1", ""),
        ("GET", "/?_=123", ""),
    ] {
        assert_eq!(status_of(method, path, body), "200", "{path} {body}");
    }
    for body in ["", "\n", "{}", "null", "\"\""] {
        assert_eq!(status_of("DELETE", "/v1/rules", body), "200", "{body}");
    }
}

#[test]
fn a_route_without_a_body_refuses_one_and_changes_nothing() {
    let kafka = Dev::start(&[]);
    kafka.put("topics/t", json!({"configs": {"cleanup.policy": "compact"}}));
    kafka.put("groups/g/offsets", json!({"offsets": [{"topic": "t", "offset": 0}]}));
    kafka.post("snapshots", json!({"name": "warm"}));
    kafka.post("rules", json!({"when": {"api": "Produce"}, "then": {"close": true}}));

    let status_of = |method, path, body| status(&mut send(&kafka, &request(method, path, body)));
    for (method, path, body) in [
        ("DELETE", "/v1/rules", r#"{"id":"r1"}"#),
        ("DELETE", "/v1/snapshots", r#"["warm"]"#),
        ("DELETE", "/v1/groups/g", r#"{"topic":"t"}"#),
        ("POST", "/v1/topics/t/compact", r#"{"partition":0}"#),
        ("DELETE", "/v1/topics/t", r#"{"dryRun":true}"#),
    ] {
        let read = || ["rules", "snapshots", "groups", "topics/t"].map(|path| kafka.get(path));
        let before = read();
        assert_eq!(status_of(method, path, body), "400", "{path}");
        assert_eq!(read(), before);
        assert_eq!(status_of(method, path, ""), "200", "{path}");
    }
}

#[test]
fn an_unread_http_response_is_dropped_to_free_memory_for_other_responses() {
    let kafka = Dev::start(&[]);
    kafka.put("topics/t", json!({"partitions": 1}));
    let mut wire = Wire::connect(kafka.address(1)).unwrap();
    for _ in 0..20 {
        wire.produce("t", 0, batch(&[vec![0; 1_000_000]])).unwrap();
    }
    let page = kafka.get("topics/t/records?maxBytes=1048576");
    assert_eq!(page["records"].as_array().unwrap().len(), 2, "each has 6 MB as JSON");
    kafka.post("snapshots", json!({"name": "s"}));
    // The budget has room for one of these.
    let download = "GET /v1/snapshots/s.tar HTTP/1.0\r\n\r\n";
    let streams = [(); 2].map(|()| {
        let mut stream = send(&kafka, download);
        assert_eq!(status(&mut stream), "200");
        stream
    });
    let is_whole = |mut stream: TcpStream| {
        std::io::copy(&mut stream, &mut std::io::sink()).is_ok_and(|bytes| bytes > 20_000_000)
    };
    assert_eq!(streams.map(is_whole), [false, true]);
}

#[test]
fn a_stalled_http_request_times_out_to_free_memory_for_other_requests() {
    let kafka = Dev::start(&[]);
    let head =
        request("POST", "/v1/rules", "").replace("Length: 0", "Length: 4194304\r\nExpect: 100-continue");
    // The budget has room for four. `100 Continue` shows that a request has got its memory.
    let mut streams = [(); 5].map(|()| {
        let (mut stream, mut interim) = (send(&kafka, &head), [0; 25]);
        stream.read_exact(&mut interim).unwrap();
        assert_eq!(&interim, b"HTTP/1.1 100 Continue\r\n\r\n");
        stream
    });
    // Any request that is still open now ends with 400.
    streams.iter().for_each(|stream| drop(stream.shutdown(Shutdown::Write)));
    assert!(streams.iter_mut().any(|stream| status(stream) == "408"));
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn idle_connections_from_one_ip_address_do_not_lock_out_other_addresses() {
    let options =
        ["--security-protocol=SASL_PLAINTEXT", "--steer=loopback", "--override=max.connections.per.ip=20"];
    let kafka = Dev::with_open_files(512, &options);
    let _silent: Vec<_> =
        (0..200).map(|_| Wire::connect_from(kafka.address(1), [127, 0, 0, 2].into())).collect();
    Wire::connect(kafka.address(1)).unwrap().call(0, &ApiVersionsRequest::default()).unwrap();
    kafka.get("cluster");
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn brokers_share_one_connection_limit_derived_from_the_open_file_limit() {
    let kafka = Dev::with_open_files(512, &["--brokers=2"]);
    let consumer = |node| {
        let mut wire = Wire::connect(kafka.address(node)).unwrap();
        wire.call(4, &FetchRequest::default()).ok().map(|_| wire)
    };

    // The process has 307 connections. One address gets five sixths of them, however they are spread.
    let first: Vec<_> = (0..200).map(|_| consumer(1).unwrap()).collect();
    let second: Vec<_> = (0..100).map_while(|_| consumer(2)).collect();
    assert!((30..=56).contains(&second.len()), "{}", second.len());

    drop(first);
    within(WAIT_TIMEOUT).wait_for("room for another consumer", || consumer(2).is_some());
}
