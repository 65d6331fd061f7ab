//! Tests of the connection loop over real sockets, with a service that echoes, waits or refuses.

#![allow(clippy::unwrap_used, reason = "a test")]

use std::io::Write;
use std::sync::atomic::{AtomicU8, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use minikafka_net::tasks::Tasks;
use minikafka_net::{
    Bounds, ConnectionInfo, ConnectionLimits, ConnectionQuotas, ConnectionSetup, FileRange, Listener,
    MemoryBudget, Outbox, QuotaSettings, RequestOutcome, Service,
};
use protocol::Principal;
use protocol::records::UserScramCredentialRecord;
use protocol::scram::ScramMechanism;
use security::sasl::server::Credentials;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::sync::watch;

/// A service for tests. The first letter of a frame decides what it does: `e` echoes, `w` echoes later, `s` echoes
/// slowly, `X` echoes slowly and is exclusive, `c` returns the number of requests, `n` gets no answer, `x` closes the
/// connection, `f` sends a file, `p` echoes after a `g` came, `q` fails after a `g` came, `l` is too early before a `g`.
struct Echo {
    count: AtomicU8,
    go: watch::Sender<bool>,
    /// For each write: the number of answers with a label that it sent.
    written: Mutex<Vec<usize>>,
    file: Arc<std::fs::File>,
    file_len: usize,
}

impl ConnectionSetup for Echo {
    fn open(&self, _info: &ConnectionInfo) {}

    fn logged_in(&self, _session: &mut (), _principal: &Arc<Principal>) {}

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
    type ConnectionState = ();

    fn call(&self, _session: &mut (), frame: &mut [u8], out: &mut Outbox) -> RequestOutcome {
        let put = |out: &mut Outbox, bytes: &[u8]| {
            let mark = out.begin_frame();
            out.buffer().extend_from_slice(bytes);
            out.end_frame(mark);
        };
        let count = self.count.fetch_add(1, Ordering::Relaxed);
        match frame.first() {
            Some(b'c') => {
                put(out, &[count]);
                RequestOutcome::Responded
            }
            Some(letter @ (b's' | b'X')) => {
                let copy = frame.to_vec();
                let response = Box::pin(async move {
                    tokio::time::sleep(Duration::from_millis(50)).await;
                    let mut out = Outbox::new();
                    put(&mut out, &copy);
                    Some(out)
                });
                if *letter == b's' {
                    RequestOutcome::Pending(response)
                } else {
                    RequestOutcome::Exclusive(response)
                }
            }
            Some(b'e') => {
                put(out, frame);
                RequestOutcome::Responded
            }
            Some(b'w') => {
                let copy = frame.to_vec();
                RequestOutcome::Pending(Box::pin(async move {
                    tokio::task::yield_now().await;
                    let mut out = Outbox::new();
                    put(&mut out, &copy);
                    Some(out)
                }))
            }
            Some(b'f') => {
                let mark = out.begin_frame();
                out.buffer().extend_from_slice(b"f");
                out.push_file(FileRange { file: self.file.clone(), position: 0, len: self.file_len });
                out.buffer().extend_from_slice(b"!");
                out.end_frame(mark);
                RequestOutcome::Responded
            }
            Some(letter @ (b'p' | b'q')) => {
                let (copy, fails, mut go) = (frame.to_vec(), *letter == b'q', self.go.subscribe());
                RequestOutcome::Pending(Box::pin(async move {
                    go.wait_for(|is_open| *is_open).await.unwrap();
                    let mut out = Outbox::new();
                    put(&mut out, &copy);
                    out.label(1);
                    (!fails).then_some(out)
                }))
            }
            Some(b'l') if !*self.go.borrow() => {
                let mut go = self.go.subscribe();
                RequestOutcome::Early(Box::pin(async move {
                    go.wait_for(|is_open| *is_open).await.unwrap();
                }))
            }
            Some(b'l') => {
                put(out, frame);
                RequestOutcome::Responded
            }
            Some(b'g') => {
                self.go.send_replace(true);
                put(out, frame);
                RequestOutcome::Responded
            }
            Some(b'n') => RequestOutcome::NoResponse,
            _ => RequestOutcome::Close("told to".to_owned()),
        }
    }

    fn sent(&self, labels: &[i16], _took: Duration) {
        self.written.lock().unwrap().push(labels.len());
    }
}

async fn start(limits: ConnectionLimits) -> (TcpStream, Tasks) {
    let (stream, tasks, ..) = start_seen(limits).await;
    (stream, tasks)
}

async fn start_seen(limits: ConnectionLimits) -> (TcpStream, Tasks, Arc<Echo>, Arc<Bounds>) {
    let mut file = tempfile::tempfile().unwrap();
    let file_len = 3_000_000;
    file.write_all(&vec![7; file_len]).unwrap();
    let listener = Listener::bind("127.0.0.1", 0).await.unwrap();
    let address = listener.address();
    let tasks = Tasks::new();
    let (count, written) = (AtomicU8::new(0), Mutex::default());
    let service =
        Arc::new(Echo { count, go: watch::Sender::new(false), written, file: Arc::new(file), file_len });
    let quotas = ConnectionQuotas::new(QuotaSettings::default());
    let bounds = Arc::new(Bounds { limits, quotas, memory: MemoryBudget::new(256 << 20) });
    tasks.spawn(listener.serve("TEST".into(), service.clone(), bounds.clone(), tasks.clone()));
    (TcpStream::connect(address).await.unwrap(), tasks, service, bounds)
}

fn frame(bytes: &[u8]) -> Vec<u8> {
    [&(bytes.len() as i32).to_be_bytes()[..], bytes].concat()
}

/// Waits until the server has started to respond, without consuming anything.
async fn wait_for_first_byte(stream: &TcpStream) {
    let peeked = tokio::time::timeout(Duration::from_secs(10), stream.peek(&mut [0])).await;
    assert_eq!(peeked.expect("the server responds").unwrap(), 1);
}

async fn read_frame(stream: &mut TcpStream) -> Option<Vec<u8>> {
    let size = stream.read_i32().await.ok()?;
    let mut bytes = vec![0; size as usize];
    stream.read_exact(&mut bytes).await.ok()?;
    Some(bytes)
}

#[tokio::test]
async fn responses_keep_the_order_of_requests() {
    let (mut stream, tasks) = start(ConnectionLimits::default()).await;
    let requests: Vec<Vec<u8>> = (0..200u8).map(|i| vec![if i % 3 == 0 { b'w' } else { b'e' }, i]).collect();
    let all: Vec<u8> = requests.iter().flat_map(|r| [frame(r), frame(b"n")].concat()).collect();
    for piece in all.chunks(7) {
        stream.write_all(piece).await.unwrap();
    }
    for request in &requests {
        assert_eq!(read_frame(&mut stream).await.as_ref(), Some(request));
    }
    assert_eq!(tasks.stop(Duration::from_secs(5)).await, 0);
}

#[tokio::test]
async fn responses_that_become_ready_together_share_one_write() {
    let (mut stream, tasks, service, _) = start_seen(ConnectionLimits::default()).await;
    let requests: [&[u8]; 5] = [b"p1", b"p2", b"e3", b"p4", b"g"];
    stream.write_all(&requests.map(frame).concat()).await.unwrap();
    for request in requests {
        assert_eq!(read_frame(&mut stream).await.unwrap(), request);
    }
    drop(stream);
    tasks.stop(Duration::from_secs(10)).await;
    assert_eq!(*service.written.lock().unwrap(), [3]);
}

#[tokio::test]
async fn earlier_responses_are_sent_when_a_parked_request_fails() {
    let (mut stream, _tasks) = start(ConnectionLimits::default()).await;
    let requests: [&[u8]; 4] = [b"p1", b"q2", b"p3", b"g"];
    stream.write_all(&requests.map(frame).concat()).await.unwrap();
    assert_eq!(read_frame(&mut stream).await.unwrap(), b"p1");
    assert_eq!(read_frame(&mut stream).await, None);
}

#[tokio::test]
async fn file_ranges_and_bytes_are_sent_in_order() {
    let (mut stream, tasks) = start(ConnectionLimits::default()).await;
    stream.write_all(&[frame(b"e1"), frame(b"f"), frame(b"w2")].concat()).await.unwrap();
    assert_eq!(read_frame(&mut stream).await.unwrap(), b"e1");
    let sent = read_frame(&mut stream).await.unwrap();
    assert_eq!((sent[0], sent.len(), sent[sent.len() - 1]), (b'f', 3_000_002, b'!'));
    assert!(sent[1..sent.len() - 1].iter().all(|b| *b == 7));
    assert_eq!(read_frame(&mut stream).await.unwrap(), b"w2");
    tasks.stop(Duration::from_secs(5)).await;
}

#[tokio::test]
async fn earlier_responses_are_sent_before_a_bad_request_closes_the_connection() {
    let limits = ConnectionLimits { request_bytes: 1000, ..ConnectionLimits::default() };
    let (mut stream, _tasks) = start(limits.clone()).await;
    stream.write_all(&[frame(b"e1"), frame(b"x"), frame(b"e2")].concat()).await.unwrap();
    assert_eq!(read_frame(&mut stream).await.unwrap(), b"e1");
    assert_eq!(read_frame(&mut stream).await, None);
    for bad in [frame(b"x"), 1001i32.to_be_bytes().to_vec()] {
        let (mut stream, _tasks) = start(limits.clone()).await;
        stream.write_all(&[frame(b"s1"), frame(b"e2"), bad, frame(b"e3")].concat()).await.unwrap();
        assert_eq!(read_frame(&mut stream).await.unwrap(), b"s1", "it was parked");
        assert_eq!(read_frame(&mut stream).await.unwrap(), b"e2");
        assert_eq!(read_frame(&mut stream).await, None);
    }
    for size in [1001i32, -1, i32::MAX] {
        let (mut stream, _tasks) = start(limits.clone()).await;
        stream.write_all(&size.to_be_bytes()).await.unwrap();
        assert_eq!(read_frame(&mut stream).await, None, "size {size}");
    }
}

#[tokio::test]
async fn idle_connections_are_closed() {
    let limits = ConnectionLimits { idle: Duration::from_millis(50), ..ConnectionLimits::default() };
    let (mut stream, _tasks) = start(limits).await;
    stream.write_all(&frame(b"e1")).await.unwrap();
    assert_eq!(read_frame(&mut stream).await.unwrap(), b"e1");
    assert_eq!(read_frame(&mut stream).await, None);
}

#[tokio::test]
async fn unlimited_idle_timeout_is_accepted() {
    let limits = ConnectionLimits { idle: Duration::MAX, ..ConnectionLimits::default() };
    let (mut stream, _tasks) = start(limits).await;
    stream.write_all(&frame(b"e1")).await.unwrap();
    assert_eq!(read_frame(&mut stream).await.unwrap(), b"e1");
}

#[tokio::test]
async fn peer_that_half_closes_the_connection_still_receives_its_responses() {
    let (mut stream, _tasks) = start(ConnectionLimits::default()).await;
    stream.write_all(&[frame(b"s1"), frame(b"e2")].concat()).await.unwrap();
    stream.shutdown().await.unwrap();
    assert_eq!(read_frame(&mut stream).await.unwrap(), b"s1");
    assert_eq!(read_frame(&mut stream).await.unwrap(), b"e2");
    assert_eq!(read_frame(&mut stream).await, None);
}

#[tokio::test]
async fn exclusive_request_finishes_before_later_requests_are_handled() {
    let (mut stream, _tasks) = start(ConnectionLimits::default()).await;
    stream
        .write_all(&[frame(b"c"), frame(b"s"), frame(b"c"), frame(b"X"), frame(b"c")].concat())
        .await
        .unwrap();
    let mut counts = Vec::new();
    for _ in 0..5 {
        counts.push(read_frame(&mut stream).await.unwrap()[0]);
    }
    // `c` returns the number of requests that were handled before it. `s` and `X` take a while.
    assert_eq!(counts, [0, b's', 2, b'X', 4]);
}

#[tokio::test]
async fn deferred_request_blocks_later_ones_until_it_is_handled() {
    let (mut stream, _tasks, service, _) = start_seen(ConnectionLimits::default()).await;
    stream.write_all(&[frame(b"w0"), frame(b"l1"), frame(b"e2"), frame(b"l3")].concat()).await.unwrap();
    assert_eq!(read_frame(&mut stream).await.unwrap(), b"w0");
    assert_eq!(service.count.load(Ordering::Relaxed), 2, "the next one waits");
    service.go.send_replace(true);
    for response in [b"l1", b"e2", b"l3"] {
        assert_eq!(read_frame(&mut stream).await.unwrap(), response);
    }
}

#[tokio::test]
async fn peer_that_reads_no_responses_is_disconnected() {
    let limits = ConnectionLimits { idle: Duration::from_millis(200), ..ConnectionLimits::default() };
    let (mut stream, tasks, _, bounds) = start_seen(limits).await;
    stream.write_all(&frame(b"f").repeat(10)).await.unwrap();
    wait_for_first_byte(&stream).await;
    let closed = async {
        while bounds.quotas.connections() > 0 {
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
    };
    tokio::time::timeout(Duration::from_secs(10), closed).await.expect("the server closes the connection");
    let mut got = Vec::new();
    let _ = stream.read_to_end(&mut got).await;
    assert!(got.len() < 30_000_000, "all {} bytes were sent", got.len());
    assert_eq!(tasks.stop(Duration::from_secs(5)).await, 0);
}

#[tokio::test]
async fn shutdown_does_not_wait_for_a_peer_that_is_not_reading() {
    let (mut stream, tasks) = start(ConnectionLimits::default()).await;
    stream.write_all(&frame(b"f").repeat(10)).await.unwrap();
    wait_for_first_byte(&stream).await;
    assert_eq!(tasks.stop(Duration::from_secs(5)).await, 0);
}
