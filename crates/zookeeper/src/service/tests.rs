//! The server behind its port: bad lengths, four-letter words, and a client that does not read.

use std::collections::BTreeMap;

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

use super::*;
use crate::jute::Writer;

const WAIT_TIMEOUT: Duration = Duration::from_secs(20);

async fn started(keys: &[(&str, &str)]) -> Service {
    let keys = keys.iter().chain(&[("clientPort", "0"), ("clientPortAddress", "127.0.0.1")]);
    let properties: BTreeMap<String, String> =
        keys.map(|(key, value)| ((*key).to_owned(), (*value).to_owned())).collect();
    Service::start(Config::new(properties).unwrap()).await.unwrap()
}

/// Sends some bytes, and returns everything up to the end of the connection.
async fn response(service: &Service, bytes: &[u8]) -> Vec<u8> {
    let mut client = TcpStream::connect(service.address()).await.unwrap();
    client.write_all(bytes).await.unwrap();
    let mut response = Vec::new();
    // A connection that is reset has ended too.
    let _ = tokio::time::timeout(WAIT_TIMEOUT, client.read_to_end(&mut response)).await.unwrap();
    response
}

struct Client(TcpStream);

impl Client {
    /// Connects, and begins a session.
    async fn start(service: &Service) -> Self {
        let mut client = Self(TcpStream::connect(service.address()).await.unwrap());
        let mut connect = Writer::new();
        connect.int(0).long(0).int(30_000).long(0).buffer(Some(&[0; 16]));
        client.send(connect).await;
        assert_eq!(client.receive().await.len(), 36);
        client
    }

    async fn send(&mut self, request: Writer) {
        let mut frame = Writer::new();
        frame.buffer(Some(request.bytes()));
        self.0.write_all(frame.bytes()).await.unwrap();
    }

    async fn receive(&mut self) -> Vec<u8> {
        let receive = async {
            let mut frame = vec![0; self.0.read_u32().await.unwrap() as usize];
            self.0.read_exact(&mut frame).await.unwrap();
            frame
        };
        tokio::time::timeout(WAIT_TIMEOUT, receive).await.unwrap()
    }
}

fn create(path: &str, data: &[u8]) -> Writer {
    let mut create = Writer::new();
    create.int(1).int(1).string(path).buffer(Some(data)).count(1);
    create.int(31).string("world").string("anyone").int(0);
    create
}

#[tokio::test]
async fn invalid_frame_lengths_close_the_connection() {
    let service = started(&[]).await;
    for length in [-1, i32::MIN, 0x10_0000, i32::MAX] {
        assert_eq!(response(&service, &length.to_be_bytes()).await, b"", "{length}");
    }
    assert_eq!(response(&service, b"nope").await, b"");
    service.stop().await;
}

#[tokio::test]
async fn four_letter_words_are_served_if_whitelisted() {
    let service = started(&[]).await;
    assert_eq!(response(&service, b"ruok").await, b"imok");
    assert_eq!(response(&service, b"srvr\n").await.split(|b| *b == b'\n').count(), 10);
    let mut client = TcpStream::connect(service.address()).await.unwrap();
    client.write_all(b"isro").await.unwrap();
    client.shutdown().await.unwrap();
    let mut reply = String::new();
    client.read_to_string(&mut reply).await.unwrap();
    assert_eq!(reply, "rw", "also for a client that has closed its side");
    service.stop().await;
    let service = started(&[("4lw.commands.whitelist", "srvr, ruok")]).await;
    assert_eq!(response(&service, b"ruok").await, b"imok");
    assert_eq!(
        response(&service, b"mntr").await,
        b"mntr is not executed because it is not in the whitelist.\n"
    );
    service.stop().await;
}

/// The client asks for answers of 100 KiB for ever, and reads none.
#[tokio::test]
async fn client_that_reads_no_responses_does_not_delay_other_clients() {
    let service = started(&[]).await;
    let (mut lazy, mut other) = (Client::start(&service).await, Client::start(&service).await);
    other.send(create("/large", &[7; 100 << 10])).await;
    other.receive().await;
    let get = || {
        let mut get = Writer::new();
        get.int(2).int(4).string("/large").boolean(false);
        get
    };
    // The server stops to read the requests at some time, so that not all can be written.
    let requests = async {
        loop {
            lazy.send(get()).await;
        }
    };
    assert!(tokio::time::timeout(Duration::from_secs(1), requests).await.is_err());
    other.send(get()).await;
    assert!(other.receive().await.len() > 100 << 10);
    service.stop().await;
}

/// All these events come in one round of the server, before the connection can write any.
#[tokio::test]
async fn client_receives_every_watch_event_when_one_request_triggers_thousands() {
    const NODES: usize = 20_000;
    let service = started(&[]).await;
    let mut client = Client::start(&service).await;
    let mut set_watches = Writer::new();
    set_watches.int(-8).int(101).long(0).count(NODES);
    for number in 0..NODES {
        set_watches.string(&format!("/gone-{number}"));
    }
    set_watches.count(0).count(0);
    client.send(set_watches).await;
    for number in 0..NODES {
        assert!(client.receive().await.ends_with(format!("/gone-{number}").as_bytes()), "{number}");
    }
    assert_eq!(client.receive().await[..4], (-8_i32).to_be_bytes());
    service.stop().await;
}

/// When a client gets a response, the change is in the log. Snapshots and the deletion of old files lose
/// nothing.
#[tokio::test]
async fn acknowledged_writes_are_on_disk() {
    let dir = tempfile::TempDir::new().unwrap();
    let path = dir.path().to_str().unwrap();
    let keys = [("dataDir", path), ("snapCount", "7"), ("autopurge.purgeInterval", "1")];
    let service = started(&keys).await;
    let mut client = Client::start(&service).await;
    let logged = |name: &str| {
        let files = std::fs::read_dir(dir.path().join("version-2")).unwrap();
        let mut files = files.map(|file| std::fs::read(file.unwrap().path()).unwrap_or_default());
        files.any(|file| file.windows(name.len()).any(|part| part == name.as_bytes()))
    };
    for number in 0..60 {
        client.send(create(&format!("/n{number}-a"), b"")).await;
        client.send(create(&format!("/n{number}-b"), b"")).await;
        for half in ["a", "b"] {
            assert_eq!(client.receive().await[12..16], [0; 4]);
            assert!(logged(&format!("/n{number}-{half}")), "{number} {half}");
        }
    }
    service.stop().await;
    let service = started(&keys).await;
    let srvr = String::from_utf8(response(&service, b"srvr").await).unwrap();
    // The session and 120 nodes, beside the four of a new server.
    assert!(srvr.contains("Zxid: 0x79\n") && srvr.contains("Node count: 124\n"), "{srvr}");
    service.stop().await;
}

#[tokio::test]
async fn restored_znodes_survive_a_restart_and_the_zxid_never_decreases() {
    let dir = tempfile::tempdir().unwrap();
    let keys = [("dataDir", dir.path().to_str().unwrap())];
    let service = started(&keys).await;
    let (control, mut client) = (service.control(), Client::start(&service).await);
    let created = async |client: &mut Client, request: Writer| {
        client.send(request).await;
        i64::from_be_bytes(client.receive().await[4..12].try_into().unwrap())
    };
    let mut ephemeral = Writer::new();
    ephemeral.int(1).int(1).string("/ephemeral").buffer(None).count(1);
    ephemeral.int(31).string("world").string("anyone").int(1);
    created(&mut client, ephemeral).await;
    created(&mut client, create("/saved", b"")).await;
    let saved = control.save().await.unwrap();
    let before = created(&mut client, create("/undone", b"")).await;
    assert!(control.restore(&saved[1..]).await.is_err());
    control.restore(&saved).await.unwrap();
    assert!(client.0.read_u8().await.is_err(), "its connection has ended");
    assert!(created(&mut Client::start(&service).await, create("/later", b"")).await > before);
    service.stop().await;

    let service = started(&keys).await;
    let database = crate::snapshot::decode(service.control().save().await.unwrap().into(), 0).unwrap();
    let children: Vec<&str> = database.tree.get("/").unwrap().children().collect();
    assert_eq!(children, ["later", "saved", "zookeeper"]);
    service.stop().await;
}
