//! The load generator: one thread and many connections, each with a fixed number of open requests.
//!
//! Requests are sent with a blocking write. If several answers came together, one write sends several requests. This
//! cannot deadlock: while the generator writes, the unread answers are small, or they belong to small requests. epoll
//! says when answers can be read. The generator checks their first bytes and drops the rest.

use std::io::{self, IoSlice, Write};
use std::net::{SocketAddr, TcpStream};
use std::time::{Duration, Instant};

use rustix::event::epoll;
use rustix::io::Errno;
use rustix::net::{RecvFlags, recv};

use crate::frames::{Frames, KEPT};

/// The most bytes of one read.
const READ: usize = 256 << 10;
/// If no answer comes for this long, the run fails.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(60);

/// How fetches move through the log of each partition. Produce requests do not use it.
#[derive(Clone, Copy, Debug)]
pub struct Walk {
    /// By how many offsets an answer moves on.
    pub step: i64,
    /// The walk starts again at offset 0 before it reaches this offset.
    pub end: i64,
}

impl Walk {
    /// The walk of produce requests.
    pub const NONE: Walk = Walk { step: 0, end: 0 };
}

/// When a burst ends: after a number of requests or after a time, whichever comes first.
#[derive(Clone, Copy, Debug)]
pub struct Limit {
    /// The most requests.
    pub requests: u64,
    /// The longest time.
    pub time: Duration,
}

/// The result of a burst.
#[derive(Clone, Copy, Debug)]
pub struct Burst {
    /// Requests that were answered.
    pub requests: u64,
    /// Bytes of the answers.
    pub received: u64,
    /// Time from the first request to the last answer.
    pub wall: Duration,
}

/// The connections with their requests. No request is open between bursts.
pub struct Load {
    frames: Frames,
    walk: Walk,
    in_flight: usize,
    clients: Vec<Client>,
    epoll: rustix::fd::OwnedFd,
    buffer: Vec<u8>,
}

struct Client {
    stream: TcpStream,
    under_way: usize,
    /// The partition of the next request.
    partition: usize,
    /// Distance between two partitions that the client's node leads.
    stride: usize,
    /// The next offset. It is the same in every partition.
    offset: i64,
    /// The encoded fetch requests of one write.
    out: Vec<u8>,
    answers: Answers,
}

/// Reads answers. It keeps the first bytes of the answer that is arriving.
pub struct Answers {
    seen: usize,
    size: usize,
    kept: [u8; KEPT],
}

impl Load {
    /// Connects the clients to the nodes in turn. They start at different partitions and offsets.
    ///
    /// With `n` nodes, the node `p % n` leads partition `p`, and a client sends only to the partitions that its
    /// node leads. So the number of partitions must be the number of nodes or a multiple of it, or there must be
    /// fewer connections than nodes.
    pub fn connect(
        nodes: &[SocketAddr],
        connections: usize,
        in_flight: usize,
        frames: Frames,
        walk: Walk,
    ) -> io::Result<Load> {
        let epoll = epoll::create(epoll::CreateFlags::CLOEXEC)?;
        let mut clients = Vec::with_capacity(connections);
        for i in 0..connections {
            let node = i % nodes.len();
            let stream = TcpStream::connect(nodes[node])?;
            stream.set_nodelay(true)?;
            epoll::add(&epoll, &stream, epoll::EventData::new_u64(i as u64), epoll::EventFlags::IN)?;
            let steps = walk.end / walk.step.max(1);
            let begin = i * frames.heads.len() / connections;
            let partition = begin - begin % nodes.len() + node;
            if partition >= frames.heads.len() {
                return Err(io::Error::other("more nodes have clients than have partitions"));
            }
            clients.push(Client {
                stream,
                under_way: 0,
                partition,
                stride: nodes.len(),
                offset: steps * i as i64 / connections as i64 * walk.step,
                out: Vec::new(),
                answers: Answers::default(),
            });
        }
        Ok(Load { frames, walk, in_flight, clients, epoll, buffer: vec![0; READ] })
    }

    /// Sends requests until the limit is reached, then waits for the last answers.
    pub fn burst(&mut self, limit: Limit) -> io::Result<Burst> {
        let started = Instant::now();
        let mut burst = Burst { requests: 0, received: 0, wall: Duration::ZERO };
        let mut left = limit.requests;
        for client in &mut self.clients {
            let wanted = left.min(self.in_flight as u64);
            left -= wanted;
            client.send(&self.frames, self.walk, wanted as usize)?;
        }
        let mut events = Vec::with_capacity(256);
        let timeout = rustix::time::Timespec { tv_sec: RESPONSE_TIMEOUT.as_secs() as i64, tv_nsec: 0 };
        while self.clients.iter().any(|c| c.under_way > 0) {
            events.clear();
            epoll::wait(&self.epoll, rustix::buffer::spare_capacity(&mut events), Some(&timeout))?;
            if events.is_empty() {
                return Err(io::Error::other(format!("no answer for {RESPONSE_TIMEOUT:?}")));
            }
            if started.elapsed() >= limit.time {
                left = 0;
            }
            for event in &events {
                let data = event.data;
                let client = &mut self.clients[data.u64() as usize];
                let (answers, bytes) =
                    client.answers.receive(&client.stream, &self.frames, &mut self.buffer)?;
                client.under_way -= answers;
                burst.requests += answers as u64;
                burst.received += bytes as u64;
                let wanted = left.min(answers as u64);
                left -= wanted;
                client.send(&self.frames, self.walk, wanted as usize)?;
            }
        }
        burst.wall = started.elapsed();
        Ok(burst)
    }
}

impl Client {
    /// Sends `count` requests with one write.
    fn send(&mut self, frames: &Frames, walk: Walk, count: usize) -> io::Result<()> {
        if count == 0 {
            return Ok(());
        }
        self.under_way += count;
        let Some(at) = frames.offset_at else {
            let mut slices = Vec::with_capacity(2 * count);
            for _ in 0..count {
                slices.push(IoSlice::new(&frames.heads[self.partition]));
                slices.push(IoSlice::new(&frames.body));
                self.next_partition(frames);
            }
            return write_all(&self.stream, &mut slices);
        };
        self.out.clear();
        for _ in 0..count {
            let start = self.out.len();
            self.out.extend_from_slice(&frames.heads[self.partition]);
            self.out[start + at..start + at + 8].copy_from_slice(&self.offset.to_be_bytes());
            // One round over all partitions reads the same offsets from each.
            if self.next_partition(frames) {
                self.offset += walk.step;
                self.offset = if self.offset + walk.step > walk.end { 0 } else { self.offset };
            }
        }
        (&self.stream).write_all(&self.out)
    }

    /// Moves to the next partition. Returns whether a new round over the partitions begins.
    fn next_partition(&mut self, frames: &Frames) -> bool {
        self.partition += self.stride;
        let is_round = self.partition >= frames.heads.len();
        if is_round {
            self.partition %= self.stride;
        }
        is_round
    }
}

impl Default for Answers {
    fn default() -> Answers {
        Answers { seen: 0, size: 0, kept: [0; KEPT] }
    }
}

impl Answers {
    /// Reads the available bytes without waiting. Returns the number of completed answers and of bytes.
    pub fn receive(
        &mut self,
        stream: &TcpStream,
        frames: &Frames,
        buffer: &mut [u8],
    ) -> io::Result<(usize, usize)> {
        let bytes = match recv(stream, &mut *buffer, RecvFlags::DONTWAIT) {
            Ok((0, _)) => return Err(io::Error::other("the server closed the connection")),
            Ok((bytes, _)) => bytes,
            Err(Errno::AGAIN | Errno::INTR) => return Ok((0, 0)),
            Err(e) => return Err(e.into()),
        };
        let mut rest = &buffer[..bytes];
        let mut answers = 0;
        while !rest.is_empty() {
            let (used, ended) = self.feed(rest);
            rest = &rest[used..];
            if ended {
                frames.check(self.size, &self.kept[..self.size.min(KEPT)])?;
                self.seen = 0;
                answers += 1;
            }
        }
        Ok((answers, bytes))
    }

    /// Takes bytes up to the end of the answer. Returns their number, and whether the answer is complete.
    fn feed(&mut self, bytes: &[u8]) -> (usize, bool) {
        let mut used = 0;
        if self.seen < KEPT {
            used = bytes.len().min(KEPT - self.seen);
            if self.seen >= 4 {
                used = used.min(self.size - self.seen);
            } else {
                // Read only the size first, because the bytes after it may belong to the next answer.
                used = used.min(4 - self.seen);
            }
            self.kept[self.seen..self.seen + used].copy_from_slice(&bytes[..used]);
            self.seen += used;
            if self.seen < 4 {
                return (used, false);
            }
            if self.seen == 4 {
                let size = i32::from_be_bytes([self.kept[0], self.kept[1], self.kept[2], self.kept[3]]);
                self.size = 4 + usize::try_from(size).unwrap_or(0);
                return (used, self.size == 4);
            }
        }
        let more = (bytes.len() - used).min(self.size - self.seen);
        self.seen += more;
        (used + more, self.seen == self.size)
    }
}

fn write_all(mut stream: &TcpStream, mut slices: &mut [IoSlice<'_>]) -> io::Result<()> {
    while !slices.is_empty() {
        // Linux accepts at most 1,024 slices.
        let some = slices.len().min(1024);
        let written = stream.write_vectored(&slices[..some])?;
        IoSlice::advance_slices(&mut slices, written);
    }
    Ok(())
}
