//! The end of a certificate is announced and named as the cause, and renewed files are loaded without a restart.
#![allow(clippy::unwrap_used, reason = "a test")]

use std::fs;
use std::process::Command;

use minikafka_tests::certificates::shown;
use minikafka_tests::node::dashboard::Dashboard;
use minikafka_tests::node::output::Output;
use minikafka_tests::node::ports::free_ports;
use minikafka_tests::node::{Node, Target, WAIT_TIMEOUT};
use minikafka_tests::schema_registry::Standalone;
use minikafka_tests::scrape::Scrape;
use minikafka_tests::setup;
use minikafka_tests::wait::{until_async, wait_for};
use minikafka_tests::wire::http::exchange;
use net::tls::{TlsClient, TlsListener, TlsSettings};
use security::principal_rules::PrincipalRules;
use tempfile::TempDir;
use tokio::net::TcpStream;

use crate::made::{DAY, Draft, Made, PASSWORD, authority, draft, pkcs12};

const REMAINING: &str = "minikafka_certificate_remaining_seconds";
const QUICK_RELOAD: (&str, &str) = ("certificate.reload.interval.ms", "50");

/// A directory with a CA in `root.pem`.
struct Files {
    dir: TempDir,
    root: Made,
}

impl Files {
    fn new() -> Self {
        let files = Self { dir: tempfile::tempdir().unwrap(), root: authority("root").self_signed() };
        files.write("root.pem", files.root.chain_pem());
        files
    }

    fn path(&self, name: &str) -> String {
        shown(&self.dir.path().join(name))
    }

    /// Replaces a file in one step, and returns its path.
    fn write(&self, name: &str, content: impl AsRef<[u8]>) -> String {
        let temporary = self.dir.path().join("temporary");
        fs::write(&temporary, content).unwrap();
        fs::rename(temporary, self.path(name)).unwrap();
        self.path(name)
    }

    fn issue(&self, name: &str, draft: Draft) -> String {
        self.write(name, draft.signed_by(&self.root).pem())
    }

    /// The properties of a client with TLS, followed by `more`.
    fn client(&self, more: &str) -> String {
        let trust = format!("ssl.truststore.type=PEM\nssl.truststore.location={}", self.path("root.pem"));
        self.write(
            "client.properties",
            format!("security.protocol=SSL\nssl.keystore.type=PEM\n{trust}\n{more}"),
        )
    }

    /// Whether the HTTPS server at `url` has a valid certificate for `host`.
    async fn serves(&self, url: &str, host: &str) -> bool {
        let settings = TlsSettings::read(&|key| match key {
            "ssl.truststore.type" => Some("PEM".to_owned()),
            "ssl.truststore.location" => Some(self.path("root.pem")),
            _ => None,
        });
        let socket = TcpStream::connect(url.trim_start_matches("https://")).await.unwrap();
        TlsClient::new(&settings.unwrap()).unwrap().connect(host, socket).await.is_ok()
    }
}

/// A node with a plaintext listener, and the listener `SSL` with the certificate in `node.pem`.
struct Secured {
    node: Node,
    tls: String,
    metrics: String,
}

fn local(name: &str) -> Draft {
    draft(name, &["localhost", "127.0.0.1"])
}

fn start(files: &Files, certificate: Draft, extra: &[(&str, &str)]) -> Secured {
    let [tls, metrics] = free_ports::<2>().map(|port| format!("127.0.0.1:{port}"));
    let node = Node::prepared(Target::Ours, extra);
    let advertised = format!("PLAINTEXT://{},SSL://{tls}", node.bootstrap());
    for (key, value) in [
        ("advertised.listeners", advertised.as_str()),
        ("listeners", &format!("{advertised},CONTROLLER://127.0.0.1:{}", node.controller_port())),
        ("listener.security.protocol.map", "PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,SSL:SSL"),
        ("ssl.truststore.type", "PEM"),
        ("ssl.truststore.location", &files.path("root.pem")),
        ("ssl.keystore.type", "PEM"),
        ("ssl.keystore.location", &files.issue("node.pem", certificate)),
        ("metrics.listener", &format!("http://{metrics}")),
    ] {
        node.set(key, Some(value));
    }
    node.format();
    Secured { node: node.started(), tls, metrics }
}

fn assert_logged(output: &Output, parts: &[&str]) {
    output.wait(0, WAIT_TIMEOUT, |line| parts.iter().all(|part| line.contains(part)).then_some(())).unwrap();
}

/// Whether the command has succeeded, and all that it has printed.
fn run(line: &str) -> (bool, String) {
    let output = Command::new(setup::minikafka()).args(line.split(' ')).output().unwrap();
    (output.status.success(), String::from_utf8([output.stdout, output.stderr].concat()).unwrap())
}

impl Secured {
    fn health(&self) -> (bool, String) {
        run(&format!("cluster health --bootstrap-server {}", self.node.bootstrap()))
    }

    fn list_topics(&self, properties: &str) -> (bool, String) {
        run(&format!("kafka-topics --list --bootstrap-server {} --command-config {properties}", self.tls))
    }

    fn days_left(&self, store: &str, subject: &str) -> i64 {
        let labels = [("listener", "SSL"), ("store", store), ("subject", subject)];
        (Scrape::of(&self.metrics).value(REMAINING, &labels) / DAY as f64).round() as i64
    }
}

#[test]
fn certificate_near_its_end_is_reported_until_it_is_renewed_which_needs_no_setting() {
    let files = Files::new();
    let secured =
        start(&files, local("node").valid(-355 * DAY, 10 * DAY), &[("ssl.client.auth", "requested")]);

    let notice = "the keystore's certificate \"CN=node\" expires on ";
    assert_logged(secured.node.output(), &["WARN", "Listener SSL", notice]);
    assert_eq!(secured.days_left("keystore", "CN=node"), 10);
    assert_eq!(secured.days_left("truststore", "CN=root"), 3650);
    let (is_healthy, said) = secured.health();
    assert!(is_healthy && said.contains(notice), "{said}");

    files.issue("node.pem", local("node"));
    assert_logged(secured.node.output(), &["Listener SSL: reloaded"]);
    assert_eq!(secured.days_left("keystore", "CN=node"), 365);
    assert!(!secured.health().1.contains("ertificate"));
}

#[test]
fn alert_rules_use_the_metrics_about_certificates() {
    let rules = fs::read_to_string(setup::root().join("docker/monitoring/alerts.yml")).unwrap();
    assert!(rules.contains(REMAINING) && rules.contains("minikafka_certificate_lifetime_seconds"));
}

#[test]
fn expired_certificate_of_a_listener_is_named_by_the_node_the_tools_and_the_health_check() {
    let files = Files::new();
    let secured = start(&files, local("node").expired(), &[]);
    let cause = "certificate \"CN=node\" expired on 2020-01-02 00:00:00 UTC";

    let (has_listed, said) = secured.list_topics(&files.client(""));
    assert!(!has_listed && said.contains(&format!("the peer's {cause}")), "{said}");
    assert_logged(secured.node.output(), &["Failed authentication", "own", cause]);
    let (is_healthy, said) = secured.health();
    assert!(!is_healthy && said.contains(cause), "{said}");
}

#[test]
fn invalid_certificate_in_a_clients_chain_is_named_on_both_sides() {
    let files = Files::new();
    let secured = start(&files, local("node"), &[("ssl.client.auth", "required")]);
    let old_authority = authority("middle").expired().signed_by(&files.root);

    for (made, cause) in [
        (draft("ann", &[]).premature().signed_by(&files.root), "\"CN=ann\" is not valid before 2120-01-01"),
        (draft("bob", &[]).signed_by(&old_authority), "\"CN=middle\" expired on 2020-01-02"),
    ] {
        let keystore = format!("ssl.keystore.location={}", files.write("own.pem", made.pem()));
        let (has_listed, said) = secured.list_topics(&files.client(&keystore));
        assert!(!has_listed && said.contains(&format!("own certificate {cause}")), "{said}");
        assert_logged(secured.node.output(), &["Failed authentication", "the peer's", cause]);
    }
}

#[test]
fn working_certificate_is_not_replaced_by_one_that_is_not_valid_yet() {
    let files = Files::new();
    let secured = start(&files, local("node"), &[QUICK_RELOAD]);

    files.issue("node.pem", local("node").premature());
    assert_logged(secured.node.output(), &["old certificate stays in use", "is not valid before 2120"]);
    assert!(secured.list_topics(&files.client("")).0);
}

#[test]
fn working_certificate_is_not_replaced_by_one_whose_chain_is_incomplete_or_expired() {
    let files = Files::new();
    let secured = start(&files, local("node"), &[QUICK_RELOAD]);

    let old_authority = authority("middle").expired().signed_by(&files.root);
    files.write("node.pem", local("node").signed_by(&old_authority).pem());
    assert_logged(secured.node.output(), &["old certificate stays in use", "\"CN=middle\" expired"]);
    files.write("node.pem", local("node").signed_by(&authority("absent").self_signed()).pem());
    assert_logged(secured.node.output(), &["old certificate stays in use", "does not lead to a CA"]);
    assert!(secured.list_topics(&files.client("")).0);
}

#[test]
fn node_changes_its_ca_only_after_its_peers_can_trust_it() {
    let files = Files::new();
    let secured = start(&files, local("node"), &[QUICK_RELOAD, ("inter.broker.listener.name", "SSL")]);
    let next = authority("next").self_signed();
    let both = files.root.chain_pem() + &next.chain_pem();

    // The node cannot see these two steps apart, as if they had come at once.
    files.write("node.pem", local("node").signed_by(&next).pem());
    files.write("root.pem", &both);
    assert_logged(secured.node.output(), &["old certificate stays in use", "first add the new one"]);

    files.issue("node.pem", local("node"));
    assert_logged(secured.node.output(), &["Listener SSL: reloaded"]);
    files.write("node.pem", local("node").valid(-DAY, 200 * DAY).signed_by(&next).pem());
    wait_for("the new CA's certificate is in use", || secured.days_left("keystore", "CN=node") == 200);
}

#[test]
fn keystore_that_is_set_dynamically_is_watched_and_setting_it_again_reports_a_bad_file() {
    let files = Files::new();
    let secured = start(&files, local("node"), &[QUICK_RELOAD]);
    let path = files.issue("dynamic.pem", local("node"));
    let set = format!(
        "kafka-configs --bootstrap-server {} --alter --broker 1 --add-config listener.name.ssl.ssl.keystore.location={path}",
        secured.node.bootstrap()
    );
    assert!(run(&set).0);

    files.issue("dynamic.pem", local("node").valid(-DAY, 200 * DAY));
    wait_for("the renewed certificate is in use", || secured.days_left("keystore", "CN=node") == 200);
    files.issue("dynamic.pem", local("node").premature());
    let (is_set, said) = run(&set);
    assert!(!is_set && said.contains("is not valid before"), "{said}");
}

#[test]
fn only_certificates_that_a_handshake_needs_are_reported() {
    let files = Files::new();
    let reported = |kind: &str, path: String| {
        let settings = TlsSettings::read(&|key| match (key, kind) {
            ("ssl.keystore.type", _) => Some(kind.to_owned()),
            ("ssl.keystore.location", _) => Some(path.clone()),
            ("ssl.keystore.password", "PKCS12") => Some(PASSWORD.to_owned()),
            _ => None,
        });
        let listener = TlsListener::new(&settings.unwrap(), PrincipalRules::default()).unwrap();
        listener.certificates().into_iter().map(|one| one.lifetime.subject).collect::<Vec<_>>().join(" ")
    };

    let bundle =
        local("node").signed_by(&files.root).pem() + &authority("old").expired().self_signed().chain_pem();
    assert!(!reported("PEM", files.write("node.pem", bundle)).contains("CN=old"));

    let keys = [local("inside"), draft("outside", &["outside.test"]).expired()];
    let keys = pkcs12(&keys.map(|draft| draft.signed_by(&files.root)));
    assert!(reported("PKCS12", files.write("node.p12", keys)).contains("CN=outside"));
}

#[test]
fn expired_certificate_of_one_listener_does_not_hold_up_the_renewal_of_other_files() {
    let files = Files::new();
    let secured = start(&files, local("node").expired(), &[QUICK_RELOAD]);

    files.write("root.pem", files.root.chain_pem() + &authority("next").self_signed().chain_pem());
    assert_logged(secured.node.output(), &["Listener SSL: reloaded"]);
}

#[test]
fn key_whose_successor_is_in_the_keystore_is_not_reported() {
    let files = Files::new();
    let drafts = [local("expired").expired(), local("old").valid(-365 * DAY, DAY), local("new")];
    let path = files.write("node.p12", pkcs12(&drafts.map(|draft| draft.signed_by(&files.root))));
    let settings = TlsSettings::read(&|key| match key {
        "ssl.keystore.location" => Some(path.clone()),
        "ssl.keystore.password" => Some(PASSWORD.to_owned()),
        _ => None,
    });

    let reported = TlsListener::new(&settings.unwrap(), PrincipalRules::default()).unwrap().certificates();
    assert!(
        !reported.is_empty() && reported.iter().all(|one| one.lifetime.subject == "CN=new"),
        "{reported:?}"
    );
}

#[tokio::test]
async fn registry_and_dashboard_serve_a_renewed_certificate_unless_told_not_to() {
    let files = Files::new();
    let node = Node::fresh(Target::Ours, &[]);
    let keystore = files.issue("web.pem", draft("old", &["old.test"]));
    let registry = |reloads| {
        let https = [("ssl.keystore.type", "PEM"), ("ssl.keystore.location", &keystore), QUICK_RELOAD];
        let own = [("listeners", "https://127.0.0.1:0"), ("ssl.keystore.reload", reloads)];
        Standalone::spawn(&node.bootstrap(), &[&https[..], &own].concat())
    };
    let fixed = registry("false");
    let fixed_url = fixed.url();
    let reloading = registry("true");
    let https = format!("ssl.keystore.type=PEM\nssl.keystore.location={keystore}\n{}=50", QUICK_RELOAD.0);
    let options = ["--host=127.0.0.1", "--https-config", &files.write("https.properties", https)];
    let dashboard = Dashboard::start(&node.bootstrap(), &options);
    let urls = [reloading.url(), dashboard.url.clone()];

    files.issue("web.pem", draft("new", &["new.test"]));
    for url in &urls {
        until_async(url, async || files.serves(url, "new.test").await, |is_renewed| *is_renewed).await;
    }
    assert!(files.serves(&fixed_url, "old.test").await);
}

#[test]
fn dashboard_loads_a_renewed_client_certificate_through_a_config_provider() {
    let files = Files::new();
    let secured = start(&files, local("node"), &[("ssl.client.auth", "required")]);
    let mount = |draft: Draft| {
        let made = draft.signed_by(&files.root);
        files.write("tls.key", made.key_pem());
        files.write("tls.crt", made.chain_pem());
    };
    mount(draft("dashboard", &[]).expired());

    let dir = files.dir.path().display();
    let properties = files.client(&format!(
        "config.providers=dir\n\
         config.providers.dir.class=org.apache.kafka.common.config.provider.DirectoryConfigProvider\n\
         ssl.keystore.key=${{dir:{dir}:tls.key}}\nssl.keystore.certificate.chain=${{dir:{dir}:tls.crt}}"
    ));
    let dashboard = Dashboard::start(&secured.tls, &["--host=127.0.0.1", "--command-config", &properties]);
    let address = dashboard.url.trim_start_matches("http://");
    let request = format!("GET /page/api/topics HTTP/1.1\r\nHost: {address}\r\nConnection: close\r\n\r\n");
    let topics = || exchange(address, request.as_bytes()).unwrap();
    assert!(topics().body.contains("expired on 2020-01-02"), "{:?}", topics());

    mount(draft("dashboard", &[]));
    wait_for("the dashboard reaches the cluster", || topics().status == 200);
}

#[test]
fn registry_loads_a_renewed_client_certificate() {
    let files = Files::new();
    let secured = start(&files, local("node"), &[("ssl.client.auth", "required")]);
    let properties = [
        ("kafkastore.security.protocol", "SSL"),
        ("kafkastore.ssl.truststore.type", "PEM"),
        ("kafkastore.ssl.truststore.location", &files.path("root.pem")),
        ("kafkastore.ssl.keystore.type", "PEM"),
        (
            "kafkastore.ssl.keystore.location",
            &files.issue("own.pem", draft("first", &[]).valid(-99 * DAY, DAY)),
        ),
        QUICK_RELOAD,
    ];
    let registry = Standalone::spawn(&secured.tls, &properties);
    assert_logged(&registry.output, &["WARN", "Connections to Kafka", "\"CN=first\" expires on"]);

    files.issue("own.pem", draft("second", &[]).valid(-99 * DAY, DAY));
    assert_logged(&registry.output, &["WARN", "Connections to Kafka", "\"CN=second\" expires on"]);
}
