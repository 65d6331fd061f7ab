//! Authentication with tokens. An authenticated client requests a delegation token with Apache Kafka's own tools, and
//! other clients use it to authenticate as its owner. Tokens for OAUTHBEARER come from a token endpoint.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::path::PathBuf;
use std::process::Command;
use std::time::{SystemTime, UNIX_EPOCH};

use base64::Engine as _;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
use client::{Client, Error, NewTopic, Record};
use minikafka_tests::cluster::{Cluster, Mode, Role};
use minikafka_tests::kafka_tools::{Ran, Tools, run_ours};
use minikafka_tests::needs::Need;
use minikafka_tests::node::Target;
use serde_json::{Value, json};
use tempfile::TempDir;

minikafka_tests::in_both_modes!(
    #[ignore = "needs Java"]
    a_delegation_token_authenticates_as_its_owner
);

/// The password of all users, and the secret of the cluster. They must never be shown.
const PASSWORD: &str = "swordfish-of-the-tests";
const PLAIN: &str = "org.apache.kafka.common.security.plain.PlainLoginModule";
const SCRAM: &str = "org.apache.kafka.common.security.scram.ScramLoginModule";
const BEARER: &str = "org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule";
const TOKENS: &str = "org.apache.kafka.tools.DelegationTokenCommand";
const TOPICS: &str = "org.apache.kafka.tools.TopicCommand";

/// Two brokers on which everybody has to log in.
fn cluster(mode: Mode) -> Cluster {
    let users = ["node", "ann", "bob"].map(|user| format!("user_{user}=\"{PASSWORD}\"")).join(" ");
    let plain = format!("{PLAIN} required username=\"node\" password=\"{PASSWORD}\" {users};");
    let scram = format!("{SCRAM} required;");
    let extra = [
        ("listener.security.protocol.map", "PLAINTEXT:SASL_PLAINTEXT,CONTROLLER:SASL_PLAINTEXT"),
        ("inter.broker.listener.name", "PLAINTEXT"),
        ("sasl.enabled.mechanisms", "PLAIN,SCRAM-SHA-256"),
        ("sasl.mechanism.inter.broker.protocol", "PLAIN"),
        ("sasl.mechanism.controller.protocol", "PLAIN"),
        ("listener.name.plaintext.plain.sasl.jaas.config", &plain),
        ("listener.name.plaintext.scram-sha-256.sasl.jaas.config", &scram),
        ("listener.name.controller.plain.sasl.jaas.config", &plain),
        ("listener.name.controller.scram-sha-256.sasl.jaas.config", &scram),
        ("delegation.token.secret.key", PASSWORD),
        ("delegation.token.expiry.check.interval.ms", "500"),
    ];
    Cluster::start(Target::from_env(), &[Role::Combined; 2], mode, &extra)
}

/// The configuration files of users.
struct Files(TempDir);

impl Files {
    fn of(&self, name: &str, mechanism: &str, login: &str) -> String {
        let path: PathBuf = self.0.path().join(name);
        let text = format!(
            "security.protocol=SASL_PLAINTEXT\nsasl.mechanism={mechanism}\nsasl.jaas.config={login}\n\
             request.timeout.ms=10000\ndefault.api.timeout.ms=20000\n"
        );
        std::fs::write(&path, text).expect("a file can be written");
        path.display().to_string()
    }

    fn user(&self, name: &str) -> String {
        let login = format!("{PLAIN} required username=\"{name}\" password=\"{PASSWORD}\";");
        self.of(name, "PLAIN", &login)
    }
}

fn token_login(id: &str, hmac: &str) -> String {
    format!("{SCRAM} required username=\"{id}\" password=\"{hmac}\" tokenauth=\"true\";")
}

fn a_delegation_token_authenticates_as_its_owner(mode: Mode) {
    let cluster = cluster(mode);
    let [first, second] = [1, 2].map(|id| cluster.node(id).bootstrap());
    let (files, mut tools) = (Files(tempfile::tempdir().expect("a directory")), Tools::start());
    let (ann, bob) = (files.user("ann"), files.user("bob"));
    let mut ask = |class: &str, server: &str, user: &str, words: &[&str]| -> Ran {
        let words = [&["--bootstrap-server", server, "--command-config", user], words].concat();
        tools.run(class, &words, "")
    };
    let made = ["--create", "--max-life-time-period", "-1", "--renewer-principal", "User:bob"];
    let made = ask(TOKENS, &first, &ann, &made);
    assert_eq!(made.code, 0, "{}", made.text);
    let row = made.text.lines().find(|line| line.contains("User:ann")).expect("a token");
    let words: Vec<&str> = row.split_whitespace().collect();
    let (id, hmac) = (words[0], words[1]);

    // The other broker knows it too, and lets its bearer in as the owner.
    let bearer = files.of("bearer", "SCRAM-SHA-256", &token_login(id, hmac));
    let created = ask(TOPICS, &second, &bearer, &["--create", "--topic", "by-token"]);
    assert_eq!(created.code, 0, "{}", created.text);
    let refused = ask(TOKENS, &second, &bearer, &["--create", "--max-life-time-period", "-1"]);
    assert!(refused.text.contains("Delegation Token requests are not allowed"), "{}", refused.text);
    let seen = ask(TOKENS, &second, &bob, &["--describe", "--owner-principal", "User:ann"]);
    assert!(seen.code == 0 && seen.text.contains(id), "bob may renew it: {}", seen.text);
    let renewed = ask(TOKENS, &first, &bob, &["--renew", "--renew-time-period", "-1", "--hmac", hmac]);
    assert!(renewed.code == 0, "{}", renewed.text);

    let runtime = tokio::runtime::Runtime::new().expect("a runtime");
    runtime.block_on(async {
        let create = async |server: &str, name| {
            let client =
                client_with(server, "SCRAM-SHA-256", &[("sasl.jaas.config", &token_login(id, hmac))]);
            client.admin().create_topics(&[NewTopic::new(name, 1, 1)]).await
        };
        create(&second, "by-our-client").await.expect("an answer").all().expect("created");
        let expired = ask(TOKENS, &first, &ann, &["--expire", "--expiry-time-period", "-1", "--hmac", hmac]);
        assert!(expired.code == 0, "{}", expired.text);
        let refused = create(&first, "too-late").await;
        assert!(matches!(refused, Err(Error::Authentication { .. })), "{refused:?}");
    });
    for node in &cluster.nodes {
        let shown = node.output().text(0);
        assert!(!shown.contains(PASSWORD) && !shown.contains(hmac), "the log shows a secret");
    }
}

/// The controller authenticates to a broker before that broker has any metadata.
#[test]
fn brokers_log_in_with_scram_in_zookeeper_mode() {
    let mut cluster = cluster(Mode::ZOOKEEPER);
    let files = Files(tempfile::tempdir().expect("a directory"));
    let (server, ann) = (cluster.node(1).bootstrap(), files.user("ann"));
    let credential = format!("SCRAM-SHA-256=[password={PASSWORD}]");
    let connection = ["--bootstrap-server", server.as_str(), "--command-config", ann.as_str()];
    let change =
        ["--alter", "--entity-type", "users", "--entity-name", "node", "--add-config", credential.as_str()];
    let added = run_ours("kafka-configs", &[&connection[..], &change[..]].concat(), "");
    assert_eq!(added.code, 0, "{}", added.text);
    let login = format!("{SCRAM} required username=\"node\" password=\"{PASSWORD}\";");
    for node in &mut cluster.nodes {
        node.stop();
        node.set("sasl.mechanism.inter.broker.protocol", Some("SCRAM-SHA-256"));
        node.set("listener.name.plaintext.scram-sha-256.sasl.jaas.config", Some(&login));
    }
    cluster.start_all();
}

fn client_with(server: &str, mechanism: &str, more: &[(&str, &str)]) -> Client {
    let settings = [("security.protocol", "SASL_PLAINTEXT"), ("sasl.mechanism", mechanism)];
    let builder = Client::builder().bootstrap_servers(server);
    let set = settings.iter().chain(more).try_fold(builder, |builder, (key, value)| builder.set(key, value));
    set.expect("known keys").build().expect("a valid configuration")
}

/// A server that issues tokens, and shows the key for them.
struct Issuer {
    dir: TempDir,
    /// The public key.
    key: Vec<u8>,
}

impl Issuer {
    /// Starts the server. Returns its address.
    fn start() -> String {
        let issuer = Issuer { dir: tempfile::tempdir().expect("a directory"), key: Vec::new() };
        issuer.openssl("genpkey -algorithm ED25519 -out key.pem");
        let public = issuer.openssl("pkey -in key.pem -pubout -outform DER");
        let issuer = Issuer { key: public[public.len() - 32..].to_vec(), ..issuer };
        let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
        let address = listener.local_addr().expect("an address");
        std::thread::spawn(move || {
            for socket in listener.incoming() {
                // A node that stops may leave in the middle.
                let _ = socket.and_then(|socket| issuer.serve(socket));
            }
        });
        format!("http://{address}")
    }

    fn openssl(&self, words: &str) -> Vec<u8> {
        Need::Openssl.require();
        let ran = Command::new("openssl").args(words.split(' ')).current_dir(self.dir.path()).output();
        let ran = ran.expect("openssl runs");
        assert!(ran.status.success(), "{words}: {}", String::from_utf8_lossy(&ran.stderr));
        ran.stdout
    }

    fn serve(&self, mut socket: TcpStream) -> std::io::Result<()> {
        let mut reader = BufReader::new(socket.try_clone()?);
        let (mut first, mut line, mut user, mut length) = (String::new(), String::new(), String::new(), 0);
        reader.read_line(&mut first)?;
        while reader.read_line(&mut line)? > 2 {
            let (name, value) = line.trim().split_once(": ").unwrap_or_default();
            match name.to_lowercase().as_str() {
                "authorization" => {
                    let login = STANDARD.decode(value.trim_start_matches("Basic ")).unwrap_or_default();
                    user = String::from_utf8_lossy(&login).into_owned();
                }
                "content-length" => length = value.parse().unwrap_or(0),
                _ => {}
            }
            line.clear();
        }
        reader.take(length).read_to_end(&mut Vec::new())?;
        let (status, body) = match user.split_once(':') {
            None => (
                "200 OK",
                json!({ "keys": [{
                "kty": "OKP", "crv": "Ed25519", "kid": "one", "x": URL_SAFE_NO_PAD.encode(&self.key)
            }] }),
            ),
            Some((user, PASSWORD)) => ("200 OK", json!({ "access_token": self.token(user) })),
            Some(_) => ("401 Unauthorized", json!({ "error": "invalid_client" })),
        };
        let body = body.to_string();
        write!(
            socket,
            "HTTP/1.1 {status}\r\nContent-Length: {}\r\nConnection: close\r\n\r\n{body}",
            body.len()
        )
    }

    fn token(&self, user: &str) -> String {
        let now = SystemTime::now().duration_since(UNIX_EPOCH).expect("a clock").as_secs();
        let part = |value: Value| URL_SAFE_NO_PAD.encode(value.to_string());
        let claims = json!({ "iss": "test-issuer", "sub": user, "iat": now, "exp": now + 600 });
        let signed = format!("{}.{}", part(json!({ "alg": "EdDSA", "kid": "one" })), part(claims));
        std::fs::write(self.dir.path().join("signed"), &signed).expect("a file can be written");
        let signature = self.openssl("pkeyutl -sign -rawin -inkey key.pem -in signed");
        format!("{signed}.{}", URL_SAFE_NO_PAD.encode(signature))
    }
}

/// Brokers and clients get their tokens from a token endpoint, and brokers validate tokens with its public key.
#[test]
#[ignore = "needs openssl"]
fn brokers_and_clients_authenticate_with_tokens_from_an_oauth_endpoint() {
    const HANDLERS: &str = "org.apache.kafka.common.security.oauthbearer.OAuthBearer";
    let issuer = Issuer::start();
    let login = format!("{BEARER} required clientId=\"node\" clientSecret=\"{PASSWORD}\";");
    let extra = [
        ("listener.security.protocol.map", "PLAINTEXT:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT"),
        ("inter.broker.listener.name", "PLAINTEXT"),
        ("sasl.enabled.mechanisms", "OAUTHBEARER"),
        ("sasl.mechanism.inter.broker.protocol", "OAUTHBEARER"),
        ("listener.name.plaintext.oauthbearer.sasl.jaas.config", &login),
        (
            "listener.name.plaintext.oauthbearer.sasl.server.callback.handler.class",
            &format!("{HANDLERS}ValidatorCallbackHandler"),
        ),
        (
            "listener.name.plaintext.oauthbearer.sasl.login.callback.handler.class",
            &format!("{HANDLERS}LoginCallbackHandler"),
        ),
        ("sasl.oauthbearer.expected.issuer", "test-issuer"),
        ("sasl.oauthbearer.jwks.endpoint.url", &format!("{issuer}/keys")),
        ("sasl.oauthbearer.token.endpoint.url", &format!("{issuer}/token")),
    ];
    let cluster = Cluster::start(Target::from_env(), &[Role::Combined; 2], Mode::KRAFT, &extra);
    let url = format!("{issuer}/token");
    let jaas = format!("{BEARER} required;");
    let ann = |secret| {
        let settings = [
            ("sasl.jaas.config", jaas.as_str()),
            ("sasl.oauthbearer.token.endpoint.url", &url),
            ("sasl.oauthbearer.client.credentials.client.id", "ann"),
            ("sasl.oauthbearer.client.credentials.client.secret", secret),
        ];
        client_with(&cluster.node(1).bootstrap(), "OAUTHBEARER", &settings)
    };
    tokio::runtime::Runtime::new().expect("a runtime").block_on(async {
        let client = ann(PASSWORD);
        let created = client.admin().create_topics(&[NewTopic::new("t", 1, 2)]).await;
        created.expect("an answer").all().expect("created");
        let producer = client.producer().expect("a producer");
        // The record is acknowledged only when the other broker has it.
        producer.send(Record::to("t").value("hello")).await.expect("a place").await.expect("written by both");
        let refused = ann("wrong").admin().list_topics().await;
        let Err(Error::Authentication { .. }) = &refused else { panic!("{refused:?}") };
        assert!(format!("{refused:?}").contains("invalid_client"), "{refused:?}");
    });
    assert!(!cluster.node(1).output().text(0).contains(PASSWORD), "the log shows a secret");
}
