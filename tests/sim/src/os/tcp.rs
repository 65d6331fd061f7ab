//! TCP between the machines.
//!
//! The packets of a connection arrive in order, each after a random delay. While a link is cut or the receiver is off, they
//! are retransmitted. So a request can still arrive long after its sender has given up. A send buffer
//! is full at random moments.

use std::collections::VecDeque;
use std::net::SocketAddrV4;

use rustix::io::Errno;

use super::kernel::{Call, MICROSECOND, MILLISECOND};
use super::situations;
use super::state::{End, EndId, EndState, Event, Fd, Kernel, MachineId, Object, Packet, Sighting, Time};

const RETRANSMISSION_TIMEOUT: Time = 200 * MILLISECOND;
/// The same before a connection has measured its round trip.
const INITIAL_RETRANSMISSION_TIMEOUT: Time = 1_000 * MILLISECOND;
/// On a slow link, a packet is lost at most this often. More losses in a row would be an outage of unknown length.
const MAX_LOSSES: usize = 2;
/// Linux retransmits for about this long, which is longer than any run.
const LONGEST_SILENCE: Time = 900_000 * MILLISECOND;
const MIN_PACKET_DELAY: Time = 20 * MICROSECOND;
/// One in this many sends takes only a part of its bytes.
const FULL_BUFFER_ODDS: u64 = 50;
const FETCH: i16 = 1;
const ZOOKEEPER_PORT: u16 = 2181;
const FIRST_EPHEMERAL_PORT: usize = 20_000;
const ETHERNET_SEGMENT_SIZE: i32 = 1460;

impl Call {
    pub(super) fn listen(&mut self, fd: Fd) -> Result<(), Errno> {
        let Object::Socket(port, _) = *self.object(fd)? else { return Err(Errno::INVAL) };
        let machine = self.machine();
        if self.network.listeners.contains_key(&(machine, port)) {
            return Err(Errno::ADDRINUSE);
        }

        self.network.listeners.insert((machine, port), fd);
        *self.object(fd)? = Object::Listener(port, VecDeque::new());
        Ok(())
    }

    /// Begins to connect. The socket becomes writable when that has succeeded or failed.
    pub(super) fn connect(&mut self, fd: Fd, to: SocketAddrV4) -> Result<(), Errno> {
        let server = self.machines.iter().position(|machine| machine.address == *to.ip());
        let server = server.ok_or(Errno::HOSTUNREACH)?;

        let (client, id) = (self.machine(), self.network.ends.len());
        let port = u16::try_from(FIRST_EPHEMERAL_PORT + id / 2 % 40_000).unwrap();
        let from = SocketAddrV4::new(self.machines[client].address, port);
        let Object::Socket(_, segment_size) = *self.object(fd)? else { return Err(Errno::INVAL) };
        let segment_size = segment_size.unwrap_or(ETHERNET_SEGMENT_SIZE);
        let ends = [new_end(client, from, Some(fd)), new_end(server, to, None)];
        self.network.ends.extend(ends.map(|end| End { segment_size, ..end }));

        *self.object(fd)? = Object::Stream(id);
        self.transmit(id, Packet::Connect);
        Ok(())
    }

    pub(super) fn accept(&mut self, listener: Fd) -> Result<(Fd, SocketAddrV4), Errno> {
        let Object::Listener(_, backlog) = self.object(listener)? else { return Err(Errno::INVAL) };
        let end = backlog.pop_front().ok_or(Errno::AGAIN)?;

        let fd = self.add_descriptor(Object::Stream(end));
        self.network.ends[end].fd = Some(fd);
        Ok((fd, self.network.ends[end ^ 1].address))
    }

    pub(super) fn local_address(&mut self, fd: Fd) -> Result<SocketAddrV4, Errno> {
        let own = self.machines[self.machine()].address;
        match *self.object(fd)? {
            Object::Socket(port, _) | Object::Listener(port, _) => Ok(SocketAddrV4::new(own, port)),
            Object::Stream(end) => Ok(self.network.ends[end].address),
            _ => Err(Errno::NOTSOCK),
        }
    }

    pub(super) fn send(&mut self, fd: Fd, mut bytes: Vec<u8>) -> Result<usize, Errno> {
        self.maybe_preempt();
        let end = self.open_stream(fd)?;
        if self.network.ends[end].is_full {
            return Err(Errno::AGAIN);
        }

        if self.network.ends[end].is_doomed {
            self.reset(end);
            return Err(Errno::CONNRESET);
        }
        if let Some(api_key) = self.api_key(end, &bytes) {
            self.inspect_request(end, api_key);
        }

        if bytes.len() > 1 && self.random.one_in(FULL_BUFFER_ODDS) {
            bytes.truncate(1 + self.random.index(bytes.len() - 1));
            self.network.ends[end].is_full = true;
            let drained_at = self.now + self.random.skewed(20_000) * MICROSECOND;
            self.schedule(drained_at, Event::Drained(end));
        }

        let length = bytes.len();
        self.transmit(end, Packet::Data(bytes));
        Ok(length)
    }

    pub(super) fn receive(&mut self, fd: Fd, most: usize) -> Result<Vec<u8>, Errno> {
        self.maybe_preempt();
        let end = self.open_stream(fd)?;
        let end = &mut self.network.ends[end];
        if end.received.is_empty() && !end.has_peer_closed {
            return Err(Errno::AGAIN);
        }

        let mut bytes = Vec::from(std::mem::take(&mut end.received));
        end.received = bytes.split_off(most.min(bytes.len())).into();
        Ok(bytes)
    }

    pub(super) fn shut_down(&mut self, fd: Fd) -> Result<(), Errno> {
        let end = self.open_stream(fd)?;
        self.transmit(end, Packet::Finish);
        Ok(())
    }

    /// The end of a connection that works.
    pub(super) fn open_stream(&mut self, fd: Fd) -> Result<EndId, Errno> {
        let Object::Stream(end) = *self.object(fd)? else { return Err(Errno::NOTCONN) };
        match self.network.ends[end].state {
            EndState::Open => Ok(end),
            EndState::Failed(errno) => Err(errno),
            EndState::Connecting | EndState::Closed => Err(Errno::NOTCONN),
        }
    }
}

fn new_end(machine: MachineId, address: SocketAddrV4, fd: Option<Fd>) -> End {
    End {
        machine,
        address,
        state: EndState::Connecting,
        fd,
        in_flight: VecDeque::new(),
        is_scheduled: false,
        held_until: 0,
        is_doomed: false,
        received: VecDeque::new(),
        has_peer_closed: false,
        is_full: false,
        resets_on_close: false,
        segment_size: ETHERNET_SEGMENT_SIZE,
    }
}

impl Kernel {
    /// The API key, if these bytes are one whole request. All requests to ZooKeeper have the key -1.
    fn api_key(&self, sender: EndId, bytes: &[u8]) -> Option<i16> {
        let (length, request) = bytes.split_first_chunk()?;
        let is_request = sender.is_multiple_of(2) && u32::from_be_bytes(*length) as usize == request.len();
        let is_kafka = self.network.ends[sender ^ 1].address.port() != ZOOKEEPER_PORT;
        is_request.then_some(if is_kafka { i16::from_be_bytes(*request.first_chunk()?) } else { -1 })
    }

    fn inspect_request(&mut self, client: EndId, api_key: i16) {
        let server = client ^ 1;
        if let Some(situation) = situations::of_request(api_key) {
            let machines = [client, server].map(|end| self.network.ends[end].machine);
            self.observe(Sighting { situation, machines });
        }

        let route = (self.network.ends[client].machine, self.network.ends[server].address.port());
        if let Some(&until) = self.network.held_fetches.get(&route).filter(|_| api_key == FETCH) {
            self.hold(client, until);
        }

        // The n-th request of an API has an accident with a chance of 1/n, so frequent requests do not crowd out rare ones.
        let Some(count) = self.network.flaky_apis.get_mut(&api_key) else { return };
        *count += 1;
        if self.now < self.network.flaky_until && self.random.one_in(*count) {
            let longest_ms = self.random.pick(&[300, 1_500, 4_000]);
            let until = self.now + self.random.within(20..=longest_ms) * MILLISECOND;
            self.network.delayed_until = until.max(self.network.delayed_until);
            match self.random.index(3) {
                0 => self.hold(client, until),
                1 => self.hold(server, until),
                _ => self.network.ends[server].is_doomed = true,
            }
        }
    }

    fn transmit(&mut self, sender: EndId, packet: Packet) {
        let earliest = self.now + self.delay_on_slow_link(sender, &packet);
        self.network.ends[sender].in_flight.push_back((earliest, packet));
        self.schedule_arrival(sender, MIN_PACKET_DELAY);
    }

    /// The delay of the link, and that of the retransmissions if the packet is lost.
    fn delay_on_slow_link(&mut self, sender: EndId, packet: &Packet) -> Time {
        let machines = [sender, sender ^ 1].map(|end| self.network.ends[end].machine);
        let Some(link) = &self.network.slow_link else { return 0 };
        if machines[0] == machines[1] || !machines.iter().all(|machine| link.machines.contains(machine)) {
            return 0;
        }

        let (mut delay, loss_percent) = (link.delay.as_nanos() as Time, link.loss_percent);
        let timeout = match packet {
            Packet::Connect | Packet::Accept => INITIAL_RETRANSMISSION_TIMEOUT,
            _ => RETRANSMISSION_TIMEOUT + 2 * delay,
        };
        for losses in (0..MAX_LOSSES).take_while(|_| self.random.within(1..=100) <= loss_percent) {
            delay += timeout << losses;
        }
        delay
    }

    fn schedule_arrival(&mut self, sender: EndId, delay: Time) {
        let end = &mut self.network.ends[sender];
        if !end.is_scheduled && !end.in_flight.is_empty() {
            end.is_scheduled = true;
            let delay = delay + self.random.skewed(self.settings.packet_us) * MICROSECOND;
            self.schedule(self.now + delay, Event::Arrival(sender));
        }
    }

    pub(super) fn drain(&mut self, sender: EndId) {
        self.network.ends[sender].is_full = false;
        if let Some(fd) = self.network.ends[sender].fd {
            self.notify(fd);
        }
    }

    /// Lets the oldest packet of `sender` arrive, if it can.
    pub(super) fn deliver(&mut self, sender: EndId) {
        let [from, to] = [sender, sender ^ 1].map(|end| self.network.ends[end].machine);
        self.network.ends[sender].is_scheduled = false;
        if self.network.cut.contains(&(from, to)) || !self.machines[to].is_on {
            return self.schedule_arrival(sender, RETRANSMISSION_TIMEOUT);
        }

        let end = &self.network.ends[sender];
        let earliest = end.in_flight.front().map_or(0, |(earliest, _)| *earliest).max(end.held_until);
        if earliest > self.now {
            return self.schedule_arrival(sender, earliest - self.now);
        }

        if let Some((_, packet)) = self.network.ends[sender].in_flight.pop_front() {
            self.arrive(sender ^ 1, packet);
            self.schedule_arrival(sender, 0);
        }
    }

    fn arrive(&mut self, id: EndId, packet: Packet) {
        let end = &mut self.network.ends[id];
        match (end.state, packet) {
            (EndState::Connecting, Packet::Connect) => return self.arrive_at_listener(id),
            (EndState::Connecting, Packet::Accept) => end.state = EndState::Open,
            (EndState::Connecting, Packet::Reset) => end.state = EndState::Failed(Errno::CONNREFUSED),
            (EndState::Open, Packet::Data(bytes)) => end.received.extend(bytes),
            (EndState::Open, Packet::Finish) => end.has_peer_closed = true,
            (EndState::Open, Packet::Reset) => {
                end.state = EndState::Failed(Errno::CONNRESET);
                end.in_flight.clear();
            }
            (_, Packet::Reset | Packet::Finish) => {}
            (_, _) => self.transmit(id, Packet::Reset),
        }

        if let Some(fd) = self.network.ends[id].fd {
            self.notify(fd);
        }
    }

    fn arrive_at_listener(&mut self, id: EndId) {
        let is_rejected = self.is_rejected(id);
        let end = &mut self.network.ends[id];
        let listener = self.network.listeners.get(&(end.machine, end.address.port()));
        let Some(&listener) = listener.filter(|_| !is_rejected) else { return self.abort_stream(id) };

        end.state = EndState::Open;
        if let Ok(Object::Listener(_, backlog)) = self.object(listener) {
            backlog.push_back(id);
        }
        self.notify(listener);
        self.transmit(id, Packet::Accept);
    }

    /// What was sent still arrives, unless the close resets the connection. No reset recalls what the network is holding.
    pub(super) fn close_stream(&mut self, id: EndId) {
        let end = &mut self.network.ends[id];
        let resets = (end.resets_on_close || !end.received.is_empty()) && end.held_until <= self.now;
        if end.state != EndState::Open || resets {
            return self.abort_stream(id);
        }

        (end.state, end.fd) = (EndState::Closed, None);
        self.transmit(id, Packet::Finish);
    }

    pub(super) fn abort_stream(&mut self, id: EndId) {
        let end = &mut self.network.ends[id];
        (end.state, end.fd) = (EndState::Closed, None);
        (end.in_flight, end.received) = Default::default();
        self.transmit(id, Packet::Reset);
    }

    /// Drops the packets that a machine has not delivered yet.
    pub(super) fn forget_connections(&mut self, machine: MachineId) {
        let own = self.network.ends.iter_mut().filter(|end| end.machine == machine);
        own.for_each(|end| end.in_flight.clear());
    }

    fn some_connections(&mut self, machine: MachineId) -> Vec<EndId> {
        let ends = self.network.ends.iter().enumerate();
        let open = ends.filter(|(_, end)| end.machine == machine && end.state == EndState::Open);
        open.map(|(id, _)| id).filter(|_| self.random.one_in(2)).collect()
    }

    pub(super) fn reset_connections(&mut self, machine: MachineId) {
        self.some_connections(machine).into_iter().for_each(|id| self.reset(id));
    }

    fn is_rejected(&self, id: EndId) -> bool {
        let Some((machine, others)) = &self.network.rejected else { return false };
        let [own, peer] = [id, id ^ 1].map(|end| self.network.ends[end].machine);
        own != peer
            && (own == *machine && others.contains(&peer) || peer == *machine && others.contains(&own))
    }

    pub(super) fn reset_rejected_connections(&mut self) {
        for id in 0..self.network.ends.len() {
            if self.network.ends[id].state == EndState::Open && self.is_rejected(id) {
                self.reset(id);
            }
        }
    }

    pub(super) fn silence_connections(&mut self, machine: MachineId) {
        for end in self.some_connections(machine).into_iter().flat_map(|id| [id, id ^ 1]) {
            self.hold(end, self.now + LONGEST_SILENCE);
        }
    }

    fn hold(&mut self, end: EndId, until: Time) {
        let held_until = &mut self.network.ends[end].held_until;
        *held_until = until.max(*held_until);
    }

    fn reset(&mut self, id: EndId) {
        self.arrive(id, Packet::Reset);
        self.transmit(id, Packet::Reset);
    }
}
