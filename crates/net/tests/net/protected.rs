//! Tests of TLS and SASL between our own two sides: answers with files, sessions that end, and clients that are refused.

#![allow(clippy::unwrap_used, reason = "a test")]

use std::io::{Read, Write};
use std::sync::Arc;
use std::time::Duration;

use bytes::BytesMut;
use minikafka_net::client::{ClientError, ClientLimits, ClientSecurity, Connection};
use minikafka_net::tasks::Tasks;
use minikafka_net::tls::{TlsListener, TlsSettings};
use minikafka_net::{
    Bounds, ConnectionInfo, ConnectionLimits, ConnectionQuotas, ConnectionSetup, FileRange, Listener,
    MemoryBudget, Outbox, Protection, QuotaSettings, RequestOutcome, SaslListener, Service,
};
use protocol::Principal;
use protocol::api_versions::{FeatureLevels, put_api_versions};
use protocol::records::UserScramCredentialRecord;
use protocol::request::{HeaderView, put_response_header};
use protocol::scram::ScramMechanism;
use protocol::versions::ApiKey;
use rustls::SupportedCipherSuite;
use rustls::crypto::{CryptoProvider, aws_lc_rs};
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;
use security::jaas::parse_entry;
use security::principal_rules::PrincipalRules;
use security::sasl::PlainUsers;
use security::sasl::server::{Credentials, Offer, SaslRules, ServerMechanism};

const STORES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../security/testdata/stores");
const PLAIN: &str = "org.apache.kafka.common.security.plain.PlainLoginModule";

/// Answers API versions. Every other request gets the name of the client and a large file.
struct Files {
    file: Arc<std::fs::File>,
    len: usize,
}

impl ConnectionSetup for Files {
    fn open(&self, info: &ConnectionInfo) -> Arc<Principal> {
        info.principal.clone()
    }

    fn logged_in(&self, session: &mut Arc<Principal>, principal: &Arc<Principal>) {
        *session = principal.clone();
    }

    fn credentials(&self) -> &dyn Credentials {
        self
    }
}

impl Credentials for Files {
    fn scram(&self, _mechanism: ScramMechanism, _user: &str) -> Option<Arc<UserScramCredentialRecord>> {
        None
    }
}

impl Service for Files {
    type ConnectionState = Arc<Principal>;

    fn call(&self, who: &mut Arc<Principal>, frame: &mut [u8], out: &mut Outbox) -> RequestOutcome {
        let header = HeaderView::parse(frame).unwrap();
        let (key, version, id) = (header.api_key, header.api_version, header.correlation_id);
        let mark = out.begin_frame();
        let mut response = BytesMut::new();
        if key == ApiKey::API_VERSIONS {
            let broker = protocol::versions::Listener::Broker;
            put_api_versions(broker, version, id, |_| true, &FeatureLevels::default(), &mut response);
            out.buffer().extend_from_slice(&response);
        } else {
            put_response_header(key, version, id, &mut response);
            out.buffer().extend_from_slice(&response);
            out.buffer().extend_from_slice(format!("{who} ").as_bytes());
            out.push_file(FileRange { file: self.file.clone(), position: 0, len: self.len });
            out.buffer().extend_from_slice(b" end");
        }
        out.end_frame(mark);
        RequestOutcome::Responded
    }
}

struct Server {
    port: u16,
    content: Vec<u8>,
    _tasks: Tasks,
}

async fn serve(protection: Protection) -> Server {
    let content: Vec<u8> = (0..3_000_001u32).map(|number| (number.wrapping_mul(number) >> 8) as u8).collect();
    let mut file = tempfile::tempfile().unwrap();
    file.write_all(&content).unwrap();
    let service = Arc::new(Files { file: Arc::new(file), len: content.len() });
    let bounds = Arc::new(Bounds {
        limits: ConnectionLimits::default(),
        quotas: ConnectionQuotas::new(QuotaSettings::default()),
        memory: MemoryBudget::new(1 << 30),
    });
    let listener = Listener::bind("127.0.0.1", 0).await.unwrap().protected(protection);
    let (port, tasks) = (listener.address().port(), Tasks::new());
    tasks.spawn(listener.serve("TEST".into(), service, bounds, tasks.clone()));
    Server { port, content, _tasks: tasks }
}

/// TLS with the stores that keytool made: the client's certificate lies in the trust store itself.
fn tls(client_auth: &'static str) -> TlsListener {
    let settings = TlsSettings::read(&|key| {
        let value = match key {
            "ssl.keystore.location" => format!("{STORES}/server.jks"),
            "ssl.keystore.password" => "store-pw".to_owned(),
            "ssl.key.password" => "key-pw".to_owned(),
            "ssl.truststore.location" => format!("{STORES}/trust.jks"),
            "ssl.client.auth" => client_auth.to_owned(),
            _ => return None,
        };
        Some(value)
    });
    let rules = PrincipalRules::parse("RULE:^CN=(.*?),.*$/$1/L,DEFAULT").unwrap();
    TlsListener::new(&settings.unwrap(), rules).unwrap()
}

fn sasl(max_session_ms: Option<i64>) -> SaslListener {
    let entry = parse_entry(&format!("{PLAIN} required user_ann=\"pw\";")).unwrap();
    let way = ServerMechanism::Plain(PlainUsers::of(&[entry]));
    SaslListener {
        rules: Arc::new(SaslRules { offers: vec![Offer { mechanism: way, max_session_ms }] }),
        failure_delay: Duration::from_millis(20),
        max_message_bytes: 1 << 20,
    }
}

async fn open(port: u16, keys: &[(&str, &str)]) -> Result<Connection, ClientError> {
    // The server's certificate signs itself, and the client takes it from the server's key store.
    let server = security::stores::keys_of_store(
        &std::fs::read(format!("{STORES}/server.jks")).unwrap(),
        security::stores::Passwords { store: Some("store-pw"), key: Some("key-pw") },
    )
    .map(|mut keys| keys.remove(0));
    let pem = format!(
        "-----BEGIN CERTIFICATE-----\n{}\n-----END CERTIFICATE-----\n",
        base64::Engine::encode(&base64::engine::general_purpose::STANDARD, &server.unwrap().chain[0])
    );
    let security = ClientSecurity::read(&|key| match key {
        "ssl.truststore.type" => Some("PEM".to_owned()),
        "ssl.truststore.certificates" => Some(pem.clone()),
        key => keys.iter().find(|(known, _)| *known == key).map(|(_, value)| (*value).to_owned()),
    });
    let limits = ClientLimits { security: security.unwrap(), ..ClientLimits::default() };
    Connection::open("localhost", port, Arc::new(limits)).await
}

/// Asks for the file, and returns the name by which the server knows this client.
async fn ask(connection: &Connection, server: &Server) -> String {
    let response = connection.call(ApiKey::METADATA, 1, &[0; 4]).await.unwrap();
    let (name, rest) = response.split_at(response.len() - server.content.len() - " end".len());
    assert!(rest.starts_with(&server.content) && rest.ends_with(b" end"), "the file came as it is");
    String::from_utf8_lossy(name).trim().to_owned()
}

#[tokio::test(flavor = "multi_thread")]
async fn mutual_tls_serves_only_clients_with_a_certificate() {
    let plain = serve(Protection::default()).await;
    assert_eq!(ask(&open(plain.port, &[]).await.unwrap(), &plain).await, "User:ANONYMOUS");

    let protection = Protection { tls: Some(Arc::new(tls("required"))), sasl: None };
    let server = serve(protection).await;
    let store = format!("{STORES}/client.p12");
    let own = [("ssl.keystore.location", store.as_str()), ("ssl.keystore.password", "store-pw")];
    let keys = [("security.protocol", "SSL")];
    let connection = open(server.port, &[&keys[..], &own].concat()).await.unwrap();
    for _ in 0..3 {
        assert_eq!(ask(&connection, &server).await, "User:ann");
    }
    let refused = open(server.port, &keys).await;
    assert!(matches!(refused, Err(ClientError::Tls(_))), "{refused:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn clients_reauthenticate_before_their_session_expires() {
    let protection = Protection { tls: Some(Arc::new(tls("none"))), sasl: Some(sasl(Some(1500))) };
    let server = serve(protection).await;
    let login = |password: &str| format!("{PLAIN} required username=\"ann\" password=\"{password}\";");
    let (right, wrong) = (login("pw"), login("no"));
    let keys = [("security.protocol", "SASL_SSL"), ("sasl.mechanism", "PLAIN")];
    let connection = open(server.port, &[&keys[..], &[("sasl.jaas.config", &right)]].concat()).await.unwrap();
    let end = tokio::time::Instant::now() + Duration::from_secs(4);
    while tokio::time::Instant::now() < end {
        assert_eq!(ask(&connection, &server).await, "User:ann");
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    let refused = open(server.port, &[&keys[..], &[("sasl.jaas.config", &wrong)]].concat()).await;
    let reason = refused.unwrap_err().to_string();
    assert_eq!(reason, "Authentication failed: Invalid username or password");
}

/// The keys for one of the certificates of version 1.
fn old(certificate: &str, protocol: &str, key: &str) -> Option<String> {
    let read = |name: &str| std::fs::read_to_string(format!("{STORES}/../old/{name}.pem")).unwrap();
    Some(match key {
        "security.protocol" => "SSL".to_owned(),
        "ssl.enabled.protocols" => protocol.to_owned(),
        "ssl.client.auth" => "required".to_owned(),
        "ssl.keystore.type" | "ssl.truststore.type" => "PEM".to_owned(),
        "ssl.keystore.key" => read("key"),
        "ssl.keystore.certificate.chain" => read(certificate),
        "ssl.truststore.certificates" => read("authority"),
        _ => return None,
    })
}

#[tokio::test(flavor = "multi_thread")]
async fn certificates_without_extensions_are_validated_as_in_java() {
    for protocol in ["TLSv1.2", "TLSv1.3"] {
        let meet = async |of_server: &str, of_client: &str| {
            let settings = TlsSettings::read(&|key| old(of_server, protocol, key)).unwrap();
            let tls = TlsListener::new(&settings, PrincipalRules::parse("DEFAULT").unwrap()).unwrap();
            let server = serve(Protection { tls: Some(Arc::new(tls)), sasl: None }).await;
            let security = ClientSecurity::read(&|key| old(of_client, protocol, key)).unwrap();
            let limits = Arc::new(ClientLimits { security, ..ClientLimits::default() });
            Some(ask(&Connection::open("localhost", server.port, limits).await.ok()?, &server).await)
        };
        assert_eq!(meet("localhost", "elsewhere").await.as_deref(), Some("User:CN=elsewhere"));
        assert_eq!(meet("elsewhere", "localhost").await, None, "the server has another name");
        for bad in ["forged", "expired"] {
            assert_eq!((meet(bad, "localhost").await, meet("localhost", bad).await), (None, None), "{bad}");
        }
    }
}

/// A client of another make than ours. It asks for a new key before its first request, between answers, and while the socket
/// is full.
fn ask_with_new_keys(server: &Server, suite: SupportedCipherSuite) {
    let mut roots = rustls::RootCertStore::empty();
    roots.add(CertificateDer::from_pem_file(format!("{STORES}/../curves/authority.pem")).unwrap()).unwrap();
    let provider = CryptoProvider { cipher_suites: vec![suite], ..aws_lc_rs::default_provider() };
    let config = rustls::ClientConfig::builder_with_provider(Arc::new(provider));
    let config = config.with_protocol_versions(&[suite.version()]).unwrap();
    let config = Arc::new(config.with_root_certificates(roots).with_no_client_auth());
    let tls = rustls::ClientConnection::new(config, "localhost".try_into().unwrap()).unwrap();
    let socket = std::net::TcpStream::connect(("127.0.0.1", server.port)).unwrap();
    socket.set_read_timeout(Some(Duration::from_secs(60))).unwrap();
    let mut stream = rustls::StreamOwned::new(tls, socket);
    stream.conn.complete_io(&mut stream.sock).unwrap();
    let content = [b"User:ANONYMOUS ", &server.content[..], b" end"].concat();
    let expected = [&(content.len() as u32 + 4).to_be_bytes()[..], &[0; 4], &content].concat();
    for requests in [1, 4] {
        for _ in 0..requests {
            if suite.tls13().is_some() {
                stream.conn.refresh_traffic_keys().unwrap();
            }
            stream.write_all(&[0, 0, 0, 10, 0, 3, 0, 1, 0, 0, 0, 0, 0, 0]).unwrap();
            stream.flush().unwrap();
        }
        for _ in 0..requests {
            let mut response = vec![0; expected.len()];
            stream.read_exact(&mut response).unwrap();
            assert!(response == expected, "{suite:?}");
        }
    }
}

/// A server with a key of P-521, whose certificate is signed with ECDSA-SHA512.
async fn serve_with_large_curve() -> Server {
    let settings = TlsSettings::read(&|key| match key {
        "ssl.keystore.type" => Some("PEM".to_owned()),
        "ssl.keystore.location" => Some(format!("{STORES}/../curves/localhost.pem")),
        _ => None,
    });
    let tls = TlsListener::new(&settings.unwrap(), PrincipalRules::default()).unwrap();
    serve(Protection { tls: Some(Arc::new(tls)), sasl: None }).await
}

#[tokio::test(flavor = "multi_thread")]
async fn file_transfer_survives_tls_key_updates_with_every_cipher_suite() {
    let server = serve_with_large_curve().await;
    let fitting = aws_lc_rs::ALL_CIPHER_SUITES.iter().filter(|suite| !format!("{suite:?}").contains("_RSA_"));
    fitting.for_each(|suite| ask_with_new_keys(&server, *suite));
}
