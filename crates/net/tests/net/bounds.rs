//! Tests of the limits: too many connections, requests that take forever, requests that need too much memory.

#![allow(clippy::unwrap_used, reason = "a test")]

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use minikafka_net::tasks::Tasks;
use minikafka_net::{
    Bounds, ConnectionInfo, ConnectionLimits, ConnectionQuotas, ConnectionSetup, EarlyResponse, Listener,
    ListenerQuota, MemoryBudget, Outbox, QuotaSettings, RequestOutcome, RetainedMemory, Service,
};
use protocol::Principal;
use protocol::records::UserScramCredentialRecord;
use protocol::scram::ScramMechanism;
use security::sasl::server::Credentials;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::{Instant, timeout};
use tokio_util::sync::CancellationToken;

const SOON: Duration = Duration::from_secs(20);
/// A wait after which something wrong would most likely have happened.
const A_WHILE: Duration = Duration::from_millis(100);

/// A service for tests. A frame with `l` gets a large answer. One with `w` waits for ever, and only another of its kind may
/// overtake it. One with `f` waits like a fetch, and its answer says why it has ended. One with `b` keeps the thread busy, and
/// is answered with [`OTHER_TURNS`]. Other frames are sent back.
struct Echo;

/// How often another task has run.
static OTHER_TURNS: AtomicU32 = AtomicU32::new(0);

#[derive(Default)]
struct Fetch {
    ended: CancellationToken,
    left: CancellationToken,
}

impl EarlyResponse for Fetch {
    fn respond_now(&self) {
        self.ended.cancel();
    }

    fn peer_left(&self) {
        self.left.cancel();
        self.ended.cancel();
    }

    fn is_ended(&self) -> bool {
        self.ended.is_cancelled()
    }
}

impl ConnectionSetup for Echo {
    fn open(&self, _info: &ConnectionInfo) -> RetainedMemory {
        RetainedMemory::default()
    }

    fn logged_in(&self, _retained: &mut RetainedMemory, _principal: &Arc<Principal>) {}

    fn credentials(&self) -> &dyn Credentials {
        self
    }
}

/// Nobody has a credential.
impl Credentials for Echo {
    fn scram(&self, _mechanism: ScramMechanism, _user: &str) -> Option<Arc<UserScramCredentialRecord>> {
        None
    }
}

impl Service for Echo {
    /// The memory that the last request keeps.
    type ConnectionState = RetainedMemory;

    fn call(&self, retained: &mut RetainedMemory, frame: &mut [u8], out: &mut Outbox) -> RequestOutcome {
        *retained =
            RetainedMemory { has_records: frame.starts_with(b"wr"), ..RetainedMemory::bytes(frame.len()) };
        if frame.starts_with(b"w") {
            return RequestOutcome::Pending(Box::pin(std::future::pending()));
        }
        if frame.starts_with(b"f") {
            let fetch = Arc::new(Fetch::default());
            retained.wait = Some(fetch.clone());
            return RequestOutcome::Exclusive(Box::pin(async move {
                fetch.ended.cancelled().await;
                let mut out = Outbox::new();
                out.buffer().extend(self::frame(if fetch.left.is_cancelled() { b"left" } else { b"soon" }));
                Some(out)
            }));
        }
        let mark = out.begin_frame();
        match frame {
            [b'l', ..] => out.buffer().resize(64 << 20, 7),
            [b'b', ..] => {
                std::thread::sleep(Duration::from_millis(3));
                out.buffer().extend(OTHER_TURNS.load(Ordering::Relaxed).to_be_bytes());
            }
            _ => out.buffer().extend_from_slice(frame),
        }
        out.end_frame(mark);
        RequestOutcome::Responded
    }

    fn may_overtake(&self, frame: &[u8]) -> bool {
        frame.starts_with(b"w")
    }

    fn retained(&self, retained: &mut RetainedMemory) -> RetainedMemory {
        std::mem::take(retained)
    }
}

struct Server {
    addresses: Vec<SocketAddr>,
    bounds: Arc<Bounds>,
    tasks: Tasks,
}

/// Starts listeners with the names `A`, `B`… and with these limits.
async fn serve(count: usize, limits: ConnectionLimits, quotas: QuotaSettings, memory: usize) -> Server {
    let tasks = Tasks::new();
    let quotas = ConnectionQuotas::new(quotas);
    let bounds = Arc::new(Bounds { limits, quotas, memory: MemoryBudget::new(memory) });
    let service = Arc::new(Echo);
    let mut addresses = Vec::new();
    for name in ["A", "B"].into_iter().take(count) {
        let listener = Listener::bind("127.0.0.1", 0).await.unwrap();
        addresses.push(listener.address());
        tasks.spawn(listener.serve(name.into(), service.clone(), bounds.clone(), tasks.clone()));
    }
    Server { addresses, bounds, tasks }
}

impl Server {
    async fn connect(&self, listener: usize) -> TcpStream {
        TcpStream::connect(self.addresses[listener]).await.unwrap()
    }

    /// Opens a connection and waits until it has served a request.
    async fn served(&self, listener: usize) -> TcpStream {
        let mut stream = self.connect(listener).await;
        assert!(is_served(&mut stream).await);
        stream
    }

    async fn wait_for_memory(&self, is_reached: impl Fn(usize) -> bool) {
        let reached = async {
            while !is_reached(self.bounds.memory.used()) {
                tokio::time::sleep(Duration::from_millis(1)).await;
            }
        };
        timeout(SOON, reached).await.unwrap();
    }

    /// Whether a new connection gets a request of this size back.
    async fn echoes(&self, bytes: usize) -> bool {
        let (mut stream, request) = (self.connect(0).await, frame(&vec![b'y'; bytes]));
        let (mut from, mut to) = stream.split();
        let mut response = vec![0; request.len()];
        let both = async { tokio::join!(to.write_all(&request), from.read_exact(&mut response)) };
        matches!(timeout(SOON, both).await, Ok((Ok(()), Ok(_)))) && response == request
    }

    async fn wait_for_connections(&self, count: usize) {
        let all = async {
            while self.bounds.quotas.connections() != count {
                tokio::time::sleep(Duration::from_millis(1)).await;
            }
        };
        timeout(SOON, all).await.unwrap();
    }
}

fn frame(bytes: &[u8]) -> Vec<u8> {
    [&(bytes.len() as i32).to_be_bytes()[..], bytes].concat()
}

async fn is_served(stream: &mut TcpStream) -> bool {
    let _ = stream.write_all(&frame(b"e")).await;
    let mut response = [0; 5];
    timeout(SOON, stream.read_exact(&mut response)).await.unwrap().is_ok()
}

async fn is_closed(stream: &mut TcpStream) -> bool {
    let mut rest = Vec::new();
    timeout(SOON, stream.read_to_end(&mut rest)).await.is_ok()
}

fn quotas(connections: usize) -> QuotaSettings {
    QuotaSettings { connections, ..QuotaSettings::default() }
}

const PLENTY: usize = 256 << 20;

#[tokio::test]
async fn connection_over_the_limit_waits_for_another_to_close() {
    let server = serve(1, ConnectionLimits::default(), quotas(2), PLENTY).await;
    let first = server.served(0).await;
    let _second = server.served(0).await;
    let mut third = server.connect(0).await;
    third.write_all(&frame(b"e")).await.unwrap();
    assert!(timeout(A_WHILE, third.read_i32()).await.is_err(), "it is not served");
    drop(first);
    assert_eq!(timeout(SOON, third.read_i32()).await.unwrap().unwrap(), 1);
    server.bounds.quotas.set(quotas(3));
    server.served(0).await;
    server.tasks.stop(SOON).await;
    assert_eq!(server.bounds.quotas.connections(), 0);
}

#[tokio::test]
async fn lowering_the_limit_closes_the_longest_idle_connection() {
    let server = serve(1, ConnectionLimits::default(), quotas(10), PLENTY).await;
    let mut first = server.served(0).await;
    let mut second = server.served(0).await;
    tokio::time::sleep(Duration::from_millis(5)).await;
    assert!(is_served(&mut first).await);
    server.bounds.quotas.set(quotas(1));
    assert!(is_closed(&mut second).await);
    assert!(is_served(&mut first).await);
}

#[tokio::test]
async fn without_free_files_a_new_connection_replaces_only_an_idle_one_that_has_no_data_requests() {
    let settings = QuotaSettings { files: 3, exempt: Some("B".to_owned()), ..QuotaSettings::default() };
    let server = serve(2, ConnectionLimits::default(), settings, PLENTY).await;
    let mut waiting = server.served(1).await;
    waiting.write_all(&frame(b"w")).await.unwrap();

    let mut member = server.served(1).await;
    let heartbeat = frame(&protocol::versions::ApiKey::HEARTBEAT.to_be_bytes());
    member.write_all(&heartbeat).await.unwrap();
    member.read_exact(&mut vec![0; heartbeat.len()]).await.unwrap();
    let mut idle = server.served(1).await;

    server.served(0).await;
    assert!(is_closed(&mut idle).await);
    assert!(is_served(&mut member).await);
    assert!(
        timeout(A_WHILE, waiting.read_i32()).await.is_err(),
        "a connection with a pending request stays open"
    );
}

/// The evicted connection belongs to another listener.
#[tokio::test]
async fn exempt_listener_evicts_the_oldest_connection_at_the_connection_limit() {
    let settings = QuotaSettings { exempt: Some("B".to_owned()), ..quotas(2) };
    let server = serve(2, ConnectionLimits::default(), settings, PLENTY).await;
    let mut oldest = server.served(0).await;
    tokio::time::sleep(Duration::from_millis(5)).await;
    let mut other = server.served(0).await;
    let mut exempt = server.served(1).await;
    assert!(is_closed(&mut oldest).await);
    assert!(is_served(&mut other).await && is_served(&mut exempt).await);
    server.wait_for_connections(2).await;
}

#[tokio::test]
async fn per_listener_connection_limit_is_enforced() {
    let own = ListenerQuota { connections: 1, creation_rate: u32::MAX };
    let settings = QuotaSettings {
        exempt: Some("B".to_owned()),
        listeners: [("B".to_owned(), own)].into(),
        ..QuotaSettings::default()
    };
    let server = serve(2, ConnectionLimits::default(), settings, PLENTY).await;
    let _held = server.served(1).await;
    let mut next = server.connect(1).await;
    next.write_all(&frame(b"e")).await.unwrap();
    assert!(timeout(A_WHILE, next.read_i32()).await.is_err(), "it is not served");
    server.served(0).await;
}

#[tokio::test]
async fn per_ip_connection_limit_is_enforced() {
    let localhost = "127.0.0.1".parse().unwrap();
    let settings = |per_ip, of_localhost: Option<usize>| QuotaSettings {
        per_ip,
        per_ip_overrides: of_localhost.map(|n| (localhost, n)).into_iter().collect(),
        ..QuotaSettings::default()
    };
    let server = serve(1, ConnectionLimits::default(), settings(1, None), PLENTY).await;
    let first = server.served(0).await;
    assert!(is_closed(&mut server.connect(0).await).await);
    server.bounds.quotas.set(settings(1, Some(2)));
    let second = server.served(0).await;
    assert!(is_closed(&mut server.connect(0).await).await);
    drop((first, second));
    server.wait_for_connections(0).await;
    server.served(0).await;
}

#[tokio::test]
async fn connection_creation_rate_is_enforced() {
    let settings = QuotaSettings { creation_rate: 10, ..QuotaSettings::default() };
    let server = serve(1, ConnectionLimits::default(), settings, PLENTY).await;
    let start = Instant::now();
    for _ in 0..103 {
        server.served(0).await;
    }
    // The connections of ten seconds come at once. After that, one comes every 100 ms.
    assert!(start.elapsed() >= Duration::from_millis(300), "{:?}", start.elapsed());
}

fn impatient(frame: Duration) -> ConnectionLimits {
    ConnectionLimits { frame, ..ConnectionLimits::default() }
}

#[tokio::test]
async fn incomplete_request_times_out_and_closes_the_connection() {
    let server = serve(1, impatient(Duration::from_millis(300)), quotas(10), PLENTY).await;
    let mut whole = server.served(0).await;
    let mut slow = server.connect(0).await;
    slow.write_all(&1000i32.to_be_bytes()).await.unwrap();
    let start = Instant::now();
    let mut closed = false;
    while start.elapsed() < SOON && !closed {
        closed = slow.write_all(b"x").await.is_err() || slow.try_read(&mut [0]).is_ok();
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    assert!(closed && start.elapsed() >= Duration::from_millis(250), "{closed} {:?}", start.elapsed());
    assert!(is_served(&mut whole).await, "a client that sends nothing stays connected");
    assert_eq!(server.bounds.memory.used(), 0);
}

#[tokio::test]
async fn requests_that_wait_for_memory_are_all_served() {
    // There are twelve requests of 2 MiB, but memory for only one and a half.
    let server = serve(1, ConnectionLimits::default(), quotas(100), 3 << 20).await;
    let server = Arc::new(server);
    let clients = (0..12).map(|_| server.clone()).map(|server| async move { server.echoes(2 << 20).await });
    let served = clients.collect::<tokio::task::JoinSet<_>>().join_all().await;
    assert_eq!(served, [true; 12]);
    server.wait_for_connections(0).await;
    assert_eq!(server.bounds.memory.used(), 0);
}

#[tokio::test]
async fn incomplete_large_requests_do_not_block_small_ones() {
    let server = serve(1, impatient(Duration::from_secs(2)), quotas(100), 4 << 20).await;
    let mut large = Vec::new();
    for _ in 0..8 {
        let mut stream = server.connect(0).await;
        stream.write_all(&(50i32 << 20).to_be_bytes()).await.unwrap();
        let _ = timeout(A_WHILE, stream.write_all(&vec![0; 2 << 20])).await;
        large.push(stream);
    }
    let mut small = server.served(0).await;
    for _ in 0..50 {
        assert!(is_served(&mut small).await);
    }
    // One request is beyond the limit.
    assert!(server.bounds.memory.used() <= 54 << 20, "{}", server.bounds.memory.used());
    for stream in &mut large {
        assert!(is_closed(stream).await);
    }
    assert_eq!(server.bounds.memory.used(), 0);
}

#[tokio::test]
async fn connection_with_unread_responses_is_closed_when_memory_is_full() {
    let server = serve(1, ConnectionLimits::default(), quotas(10), 1 << 20).await;
    let (mut first, mut second) = (server.connect(0).await, server.connect(0).await);
    first.write_all(&frame(b"l")).await.unwrap();
    server.wait_for_memory(|used| used >= 64 << 20).await;
    assert!(server.echoes(10_000).await, "one connection may go beyond the limit, and is in nobody's way");
    second.write_all(&frame(b"l")).await.unwrap();
    server.wait_for_connections(1).await;
    assert_eq!(timeout(SOON, first.read_i32()).await.unwrap().unwrap(), (64 << 20) - 4);
    assert!(server.echoes(10_000).await);
}

/// Begins a frame of `bytes`, and sends as much of its first part as the node takes.
async fn stalled(server: &Server, bytes: usize) -> TcpStream {
    let mut stream = server.connect(0).await;
    stream.write_all(&(bytes as i32).to_be_bytes()).await.unwrap();
    // A buffer from the pool can have 2 MiB. A frame asks for its memory only when that is full.
    let _ = timeout(SOON / 20, stream.write_all(&vec![b'x'; (bytes / 8).min(2_200_000)])).await;
    stream
}

#[tokio::test]
async fn slow_large_frames_do_not_delay_smaller_ones() {
    // No time limit can make room in this test.
    let server = serve(1, impatient(Duration::from_secs(1_000_000)), quotas(100), 64 << 20).await;
    let mut slow = Vec::new();
    for bytes in [100 << 20, 100 << 20].into_iter().chain([1 << 20; 40]) {
        slow.push(stalled(&server, bytes).await);
    }
    server.wait_for_memory(|used| used >= 106 << 20).await;
    assert!(server.echoes(100_000).await);
    assert!(server.bounds.memory.used() <= 116 << 20, "one client gets half of the half for frames");
}

/// The new request has the same size as the stalled request.
#[tokio::test]
async fn stalled_request_is_evicted_to_make_room_for_a_new_request() {
    let server = serve(1, impatient(Duration::from_secs(10)), quotas(100), 8 << 20).await;
    let mut huge = stalled(&server, 20 << 20).await;
    server.wait_for_memory(|used| used >= 20 << 20).await;
    assert!(server.echoes(20 << 20).await && is_closed(&mut huge).await);
    let mut slow = Vec::new();
    for _ in 0..8 {
        slow.push(stalled(&server, 500_000).await);
    }
    let start = Instant::now();
    assert!(server.echoes(500_000).await && start.elapsed() < Duration::from_secs(10));
}

#[tokio::test]
async fn blocked_requests_are_evicted_only_when_others_need_their_memory() {
    let large = |letter| frame(&vec![letter; 6 << 20]);
    for requests in [[frame(b"w"), large(b'x')], [frame(b"w"), large(b'w')]] {
        let server = serve(1, impatient(Duration::from_secs(2)), quotas(100), 4 << 20).await;
        let mut held = server.connect(0).await;
        timeout(SOON, held.write_all(&requests.concat())).await.unwrap().unwrap();
        server.wait_for_memory(|used| used >= 6 << 20).await;
        server.served(0).await;
        assert!(timeout(A_WHILE, held.read_u8()).await.is_err(), "nobody needs its memory yet");
        assert!(server.echoes(6 << 20).await && is_closed(&mut held).await);
    }
}

#[tokio::test]
async fn request_does_not_time_out_while_queued_behind_a_parked_request() {
    let server = serve(1, impatient(Duration::from_millis(300)), quotas(100), 8 << 20).await;
    let mut held = server.connect(0).await;
    held.write_all(&[frame(b"w"), frame(&[b'x'; 30_000])].concat()).await.unwrap();
    server.wait_for_memory(|used| used >= 30_000).await;
    // Each of these is closed for its slowness, long after the time in which the first connection would have been.
    for _ in 0..3 {
        let mut slow = Vec::new();
        for _ in 0..40 {
            slow.push(server.connect(0).await);
            slow.last_mut().unwrap().write_all(&frame(&[b'x'; 70_000])[..69_000]).await.unwrap();
        }
        assert!(is_closed(&mut slow[0]).await);
    }
    assert!(timeout(A_WHILE, held.read_u8()).await.is_err(), "it is still open");
}

async fn answer_of_fetch(stream: &mut TcpStream) -> Vec<u8> {
    let mut response = vec![0; 8];
    timeout(SOON, stream.read_exact(&mut response)).await.unwrap().unwrap();
    response.split_off(4)
}

#[tokio::test]
async fn parked_fetches_complete_early_when_they_hold_too_much_memory() {
    let server = serve(1, ConnectionLimits::default(), quotas(100), 4 << 20).await;
    let mut small = server.connect(0).await;
    small.write_all(&frame(&[b'f'; 6_000])).await.unwrap();
    let mut large = Vec::new();
    for _ in 0..80 {
        large.push(server.connect(0).await);
        large.last_mut().unwrap().write_all(&frame(&[b'f'; 60_000])).await.unwrap();
    }
    assert_eq!(answer_of_fetch(&mut large[79]).await, b"soon");
    assert!(server.echoes(100_000).await && is_served(&mut large[79]).await);
    server.wait_for_memory(|used| used <= 1 << 19).await;
    assert_eq!(server.bounds.quotas.connections(), 81, "nobody was closed");
}

#[tokio::test]
async fn parked_request_is_notified_when_its_peer_disconnects() {
    let server = serve(1, ConnectionLimits::default(), quotas(100), PLENTY).await;
    let mut fetching = server.connect(0).await;
    fetching.write_all(&frame(b"f")).await.unwrap();
    assert!(timeout(A_WHILE, fetching.read_u8()).await.is_err());
    fetching.shutdown().await.unwrap();
    assert_eq!(answer_of_fetch(&mut fetching).await, b"left");
    // These requests cannot end early, and keep the connection from reading.
    server.served(0).await.write_all(&frame(b"w").repeat(16)).await.unwrap();
    server.served(0).await.write_all(&frame(b"wr").repeat(16)).await.unwrap();
    server.wait_for_connections(1).await;
    server.wait_for_memory(|used| used == 0).await;
    assert!(
        timeout(A_WHILE, server.wait_for_connections(0)).await.is_err(),
        "its records are not written yet"
    );
}

#[tokio::test]
async fn blocked_connection_of_a_disconnected_peer_closes_after_the_idle_timeout() {
    let limits = ConnectionLimits { idle: Duration::from_secs(2), ..impatient(Duration::from_millis(300)) };
    let server = serve(1, limits.clone(), quotas(100), PLENTY).await;
    let start = Instant::now();
    let mut staying = server.served(0).await;
    staying.write_all(&[frame(b"w"), frame(b"e")].concat()).await.unwrap();
    for next in [frame(b"e"), (-1i32).to_be_bytes().to_vec()] {
        server.served(0).await.write_all(&[frame(b"w"), next].concat()).await.unwrap();
    }
    server.wait_for_connections(1).await;
    assert!(start.elapsed() >= limits.idle, "records with acks=0 could have waited for their turn");
    assert!(timeout(A_WHILE, staying.read_u8()).await.is_err(), "it is still open");
}

#[tokio::test]
async fn connection_that_always_has_another_request_lets_other_tasks_run() {
    const REQUESTS: usize = 100;
    let server = serve(1, ConnectionLimits::default(), QuotaSettings::default(), 1 << 30).await;
    tokio::spawn(async {
        loop {
            OTHER_TURNS.fetch_add(1, Ordering::Relaxed);
            tokio::task::yield_now().await;
        }
    });

    let address = server.addresses[0];
    let client = tokio::task::spawn_blocking(move || {
        let (mut stream, mut responses) =
            (std::net::TcpStream::connect(address).unwrap(), [[0; 8]; REQUESTS]);
        std::io::Write::write_all(&mut stream, &frame(&vec![b'b'; 100_000]).repeat(REQUESTS)).unwrap();
        std::io::Read::read_exact(&mut stream, responses.as_flattened_mut()).unwrap();
        responses
    });

    // A turn is over at the next read. Another test may have left a buffer of 2 MiB in the pool, which holds 20 requests.
    let responses = client.await.unwrap();
    let longest_turn = responses.chunk_by(|one, next| one == next).map(<[_]>::len).max();
    assert!(longest_turn <= Some(21), "{longest_turn:?} requests were handled in one turn");
}
