//! The data of the simulated system. The other modules add the operations on it.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::net::{Ipv4Addr, SocketAddrV4};
use std::sync::Arc;
use std::sync::atomic::AtomicU32;

use rustix::io::Errno;

use super::disk::{Disk, Inode, PowerLoss};
use crate::random::Random;
use crate::situation::Situation;

pub(crate) type MachineId = usize;
pub(crate) type ProcessId = usize;
pub(super) type ThreadId = usize;
pub(super) type Fd = i32;
/// One end of a TCP connection. The other end is `id ^ 1`.
pub(super) type EndId = usize;
/// Nanoseconds.
pub(super) type Time = u64;

/// Simulated descriptors begin far above the real ones, and are never reused.
pub(super) const FIRST_FD: Fd = 1 << 24;

/// How the system behaves in one run.
#[derive(Clone, Debug, Default)]
pub(crate) struct Settings {
    /// The number of processors that programs see.
    pub(crate) processors: usize,
    /// A thread is preempted at one in this many system calls.
    pub(crate) preemption: u64,
    /// The longest time for which a thread is preempted, a packet travels, and a sync takes.
    pub(crate) pause_us: u64,
    pub(crate) packet_us: u64,
    pub(crate) sync_us: u64,
    /// Whether each call that changes a disk is printed.
    pub(crate) prints_changes: bool,
    /// The bug that is planted on every simulated thread.
    pub(crate) bug: Option<planted::Bug>,
}

#[derive(Default)]
pub(super) struct Kernel {
    pub(super) settings: Settings,
    pub(super) random: Random,
    pub(super) now: Time,
    /// How far all wall clocks have been advanced.
    pub(super) skipped: Time,
    /// What happens later, by its time and a serial number.
    pub(super) events: BTreeMap<(Time, u64), Event>,
    pub(super) scheduled: u64,

    pub(super) machines: Vec<Machine>,
    pub(super) processes: Vec<Process>,
    pub(super) crashes: u64,
    /// The process that the next new thread belongs to, if not to that of its creator.
    pub(super) starting: Option<ProcessId>,
    pub(super) threads: Vec<Thread>,
    pub(super) ready: Vec<ThreadId>,
    /// The threads that wait at each futex address.
    pub(super) futexes: BTreeMap<usize, Vec<ThreadId>>,
    /// The futex addresses at which `parking_lot` has parked a thread.
    pub(super) parked: BTreeSet<usize>,

    pub(super) descriptors: BTreeMap<Fd, Descriptor>,
    pub(super) opened: Fd,
    pub(super) polls: Vec<Poll>,
    pub(super) network: Network,

    /// How often each situation has occurred.
    pub(super) situations: BTreeMap<Situation, u64>,
    /// The threads that wait for one of some situations, each with the one that has woken it.
    pub(super) lookouts: BTreeMap<ThreadId, (Vec<Situation>, Option<Sighting>)>,
}

/// One occurrence of a situation.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Sighting {
    pub(crate) situation: Situation,
    /// The sender and the receiver of a request, or else the same machine twice.
    pub(crate) machines: [MachineId; 2],
}

impl Kernel {
    /// Returns the key of the event.
    pub(super) fn schedule(&mut self, time: Time, event: Event) -> (Time, u64) {
        self.scheduled += 1;
        self.events.insert((time, self.scheduled), event);
        (time, self.scheduled)
    }

    pub(super) fn object(&mut self, fd: Fd) -> Result<&mut Object, Errno> {
        Ok(&mut self.descriptors.get_mut(&fd).ok_or(Errno::BADF)?.object)
    }
}

#[derive(Clone, Copy)]
pub(super) enum Event {
    Timeout(ThreadId),
    /// The oldest packet that this end has sent arrives.
    Arrival(EndId),
    /// The send buffer of this end has room again.
    Drained(EndId),
}

/// A computer with an address, a clock and disks.
pub(crate) struct Machine {
    pub(super) name: String,
    pub(super) address: Ipv4Addr,
    pub(super) is_on: bool,
    /// How far the wall clock is ahead.
    pub(crate) clock_error_ms: i64,
    /// Each disk, with the absolute path at which it is mounted. No other path exists.
    pub(crate) disks: Vec<(String, Disk)>,
    pub(crate) tripwire: Option<Tripwire>,
    /// All calls that have changed a disk.
    pub(crate) changes: Vec<Change>,
    /// The call at which the last tripwire went off.
    pub(crate) tripped_at: Option<Change>,
    /// The files as they were just before the last power loss.
    pub(crate) before_power_loss: Option<Files>,
}

/// The content of files, by their absolute paths.
pub(crate) type Files = BTreeMap<String, Vec<u8>>;

impl Machine {
    pub(crate) fn new(name: String, address: Ipv4Addr, disks: Vec<(String, Disk)>) -> Self {
        Self {
            name,
            address,
            is_on: true,
            clock_error_ms: 0,
            disks,
            tripwire: None,
            changes: Vec::new(),
            tripped_at: None,
            before_power_loss: None,
        }
    }

    pub(crate) fn files(&self) -> Files {
        let mut files = Files::new();
        for (mount, disk) in &self.disks {
            let own = disk.files().into_iter();
            files.extend(own.map(|(path, inode)| (format!("{mount}{path}"), disk.bytes(inode).to_vec())));
        }
        files
    }

    /// Whether an operation on one of its disks has failed or blocked since its node started.
    pub(crate) fn has_misbehaved_disk(&self) -> bool {
        self.disks.iter().any(|(_, disk)| disk.has_misbehaved)
    }
}

/// A crash that comes just before a file operation.
#[derive(Clone, Debug)]
pub(crate) struct Tripwire {
    /// Only these calls count, and only on paths that contain `path`.
    pub(crate) calls: Vec<FileCall>,
    pub(crate) path: &'static str,
    /// How many of them succeed first.
    pub(crate) after: u64,
    pub(crate) crash: Crash,
}

/// The sudden end of all processes on some machines.
#[derive(Clone, Debug)]
pub(crate) struct Crash {
    pub(crate) machines: Vec<MachineId>,
    /// `None` if the machines stay on, so that their page caches survive.
    pub(crate) power_loss: Option<PowerLoss>,
}

/// The kinds of calls that change a disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum FileCall {
    Create,
    Write,
    Truncate,
    Sync,
    Rename,
    Remove,
}

impl FileCall {
    pub(crate) const ALL: [Self; 6] =
        [Self::Create, Self::Write, Self::Truncate, Self::Sync, Self::Rename, Self::Remove];
}

/// One call that changes a disk.
#[derive(Clone, Debug)]
pub(crate) struct Change {
    pub(crate) call: FileCall,
    pub(crate) path: Arc<str>,
    /// What was written.
    pub(crate) bytes: Vec<u8>,
    /// For a sync, how many changes the machine had made when the sync began. It covers only those.
    pub(crate) covered: usize,
}

pub(super) struct Process {
    pub(super) machine: MachineId,
    pub(super) is_running: bool,
    pub(super) is_frozen: bool,
}

pub(super) struct Thread {
    pub(super) process: ProcessId,
    /// The real thread sleeps until this is 1.
    pub(super) turn: Arc<AtomicU32>,
    pub(super) is_waiting: bool,
    /// The key of its timeout in `events`.
    pub(super) timeout: Option<(Time, u64)>,
    pub(super) has_ended: bool,
    pub(super) joiner: Option<ThreadId>,
}

pub(super) struct Descriptor {
    pub(super) process: ProcessId,
    pub(super) object: Object,
    /// The epoll instance that watches it, and the token for its events.
    pub(super) watcher: Option<(usize, u64)>,
}

pub(super) enum Object {
    File(OpenFile),
    /// A socket that is neither listening nor connected, with the port that it is bound to and its `TCP_MAXSEG`.
    Socket(u16, Option<i32>),
    Listener(u16, VecDeque<EndId>),
    Stream(EndId),
    Poll(usize),
    /// An eventfd, which interrupts `epoll_wait`.
    Waker,
    /// The socket through which tokio would hear of signals. Nothing ever arrives.
    Signals,
}

#[derive(Clone)]
pub(super) struct OpenFile {
    /// The index in `Machine::disks`.
    pub(super) disk: usize,
    pub(super) inode: Inode,
    /// The path by which it was opened.
    pub(super) path: Arc<str>,
    pub(super) position: u64,
    pub(super) flags: i32,
}

/// An epoll instance.
#[derive(Default)]
pub(super) struct Poll {
    /// The descriptors whose state has changed since they were last reported.
    pub(super) changed: Vec<Fd>,
    pub(super) waiter: Option<ThreadId>,
}

#[derive(Default)]
pub(super) struct Network {
    pub(super) ends: Vec<End>,
    pub(super) listeners: BTreeMap<(MachineId, u16), Fd>,
    /// No packet passes from the first machine of a pair to the second. A pair is listed once for each fault that cuts it.
    pub(super) cut: Vec<(MachineId, MachineId)>,
    /// Connections between a node and these other machines are refused, as by a firewall or a proxy that is down.
    pub(super) rejected: Option<(MachineId, Vec<MachineId>)>,
    /// Until when the fetch requests from a machine to a port are held back.
    pub(super) held_fetches: BTreeMap<(MachineId, u16), Time>,
    /// Until this time, requests with the API keys below meet with accidents.
    pub(super) flaky_until: Time,
    /// How many requests have been sent with each of those keys.
    pub(super) flaky_apis: BTreeMap<i16, u64>,
    /// When the last of the delays ends that held fetches and those accidents cause.
    pub(super) delayed_until: Time,
    pub(super) slow_link: Option<SlowLink>,
}

/// The conditions for the packets between any two of some machines.
pub(crate) struct SlowLink {
    pub(crate) machines: Vec<MachineId>,
    /// In each direction.
    pub(crate) delay: std::time::Duration,
    pub(crate) loss_percent: u64,
}

pub(super) struct End {
    pub(super) machine: MachineId,
    pub(super) address: SocketAddrV4,
    pub(super) state: EndState,
    pub(super) fd: Option<Fd>,
    /// Sent packets that have not arrived, each with the earliest time at which it can. While there are any, an
    /// `Event::Arrival` is scheduled.
    pub(super) in_flight: VecDeque<(Time, Packet)>,
    pub(super) is_scheduled: bool,
    /// None of its packets arrives before this time.
    pub(super) held_until: Time,
    /// Whether the connection is reset when this end next sends.
    pub(super) is_doomed: bool,
    pub(super) received: VecDeque<u8>,
    pub(super) has_peer_closed: bool,
    /// Whether the send buffer is full.
    pub(super) is_full: bool,
    /// Whether closing resets the connection (`SO_LINGER` of 0).
    pub(super) resets_on_close: bool,
    /// The maximum segment size of the handshake.
    pub(super) segment_size: i32,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum EndState {
    Connecting,
    Open,
    Failed(Errno),
    Closed,
}

pub(super) enum Packet {
    Connect,
    Accept,
    Data(Vec<u8>),
    Finish,
    Reset,
}
