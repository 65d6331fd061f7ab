//! Measures groups of KIP-848: what a heartbeat costs, and how soon a new coordinator answers after the old one was killed.
//!
//! There are [`GROUPS`] groups with [`MEMBERS`] members each. Every member has its own connection and its own partition, and its
//! heartbeats tell nothing new, as most do.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::io;
use std::time::{Duration, Instant};

use minikafka_tests::node::process::{data_kib, user_time};
use minikafka_tests::wire::{Wire, name};
use protocol::messages::consumer_group_heartbeat_request::TopicPartitions;
use protocol::messages::{
    ConsumerGroupHeartbeatRequest, ConsumerGroupHeartbeatResponse, FindCoordinatorRequest, GroupId, TopicName,
};
use protocol::{ErrorCode, StrBytes};

use crate::plan::Plan;
use crate::server::{Server, Side};
use crate::topic::Topics;
use crate::turns::{self, Rounds};
use crate::usage::Span;

/// The number of groups.
pub const GROUPS: usize = 1_000;
/// The number of members in each group.
pub const MEMBERS: usize = 10;

/// The version in which members choose their own ids.
const VERSION: i16 = 1;
/// So many members send their heartbeats before the first answer is read.
const AT_ONCE: usize = 100;
/// The longest time until all members have their partitions, and until a new coordinator answers.
const REBALANCE_TIMEOUT: Duration = Duration::from_secs(120);
/// The pause before a request is repeated.
const RETRY_BACKOFF: Duration = Duration::from_millis(1);

/// Measures heartbeats. The columns are those of [`crate::section::GROUPS`].
pub fn run(plan: &Plan, servers: &[Server]) -> io::Result<Rounds> {
    let mut all = Vec::with_capacity(servers.len());
    for server in servers {
        let topic = Topics::of(server)?.create(MEMBERS)?;
        let groups = (0..GROUPS).map(|group| format!("bench-{group}")).collect();
        let mut members = Members::join(server, &topic, groups)?;
        let warm = Instant::now() + plan.jvm_warm;
        while server.side.is_jvm() && Instant::now() < warm {
            members.beat()?;
        }
        all.push(members);
    }
    turns::run(servers.len(), 1, plan.rounds, |side| round(plan, &servers[side], &mut all[side]))
}

fn round(plan: &Plan, server: &Server, members: &mut Members) -> io::Result<Vec<f64>> {
    let own = user_time(server.pid());
    let (span, began, mut count) = (Span::begin(server.pids()), Instant::now(), 0);
    while began.elapsed() < plan.time {
        count += members.beat()?;
    }
    let wall = began.elapsed();
    let (used, others) = span.end(wall);
    Ok(vec![
        used.cpu.as_secs_f64() * 1e6 / count as f64,
        user_time(server.pid()).saturating_sub(own).as_secs_f64() * 1e6 / count as f64,
        count as f64 / wall.as_secs_f64() / 1e3,
        data_kib(server.pid()) as f64 / 1024.0,
        others,
    ])
}

/// Kills the coordinator of all groups. The columns are those of [`crate::section::GROUPS_FAILOVER`].
pub fn fail_over(plan: &Plan, sides: &[Side]) -> io::Result<Rounds> {
    turns::run(sides.len(), 0, plan.rounds.min(5), |side| fail_over_once(sides[side]))
}

fn fail_over_once(side: Side) -> io::Result<Vec<f64>> {
    let mut cluster = Server::cluster(side)?;
    let topic = Topics::of(&cluster)?.create(MEMBERS)?;
    // The groups of one broker. The others have other groups.
    let candidates: Vec<String> = (0..GROUPS * 6).map(|group| format!("bench-{group}")).collect();
    let ports = coordinators(&mut cluster.wire()?, &candidates)?;
    let victim = cluster.addresses().len() - 1;
    let port = cluster.addresses()[victim].port();
    let groups: Vec<String> =
        candidates.into_iter().filter(|group| ports[group] == port).take(GROUPS).collect();
    if groups.len() < GROUPS {
        return Err(io::Error::other("one broker coordinates too few groups"));
    }
    let members = Members::join(&cluster, &topic, groups)?;
    let survivor = cluster.address().to_string();
    cluster.kill_node(victim);
    let killed = Instant::now();
    let mut times = members.answered_again(&survivor, killed)?;
    times.sort_unstable();
    let ms = |time: Duration| time.as_secs_f64() * 1e3;
    Ok(vec![ms(times[0]), ms(times[times.len() / 2]), ms(times[times.len() - 1])])
}

/// The port of the coordinator of each group. Waits until each group has one.
fn coordinators(wire: &mut Wire, groups: &[String]) -> io::Result<BTreeMap<String, u16>> {
    let keys = groups.iter().map(|group| StrBytes::from_string(group.clone())).collect();
    let request = FindCoordinatorRequest::default().with_coordinator_keys(keys);
    let deadline = Instant::now() + REBALANCE_TIMEOUT;
    loop {
        let found = wire.call(4, &request)?.coordinators;
        if found.iter().all(|coordinator| coordinator.error_code == 0) {
            return Ok(found.iter().map(|found| (found.key.to_string(), found.port as u16)).collect());
        }
        if Instant::now() > deadline {
            return Err(io::Error::other("not every group has a coordinator"));
        }
        std::thread::sleep(RETRY_BACKOFF);
    }
}

struct Member {
    wire: Wire,
    topic: TopicName,
    group: GroupId,
    id: StrBytes,
    epoch: i32,
    /// The partitions that the coordinator has given to the member, until the member has confirmed them.
    new: Option<Vec<TopicPartitions>>,
}

impl Member {
    fn request(&self) -> ConsumerGroupHeartbeatRequest {
        let joins = self.epoch == 0;
        ConsumerGroupHeartbeatRequest::default()
            .with_group_id(self.group.clone())
            .with_member_id(self.id.clone())
            .with_member_epoch(self.epoch)
            .with_rebalance_timeout_ms(if joins { 60_000 } else { -1 })
            .with_subscribed_topic_names(joins.then(|| vec![self.topic.clone()]))
            .with_topic_partitions(self.new.clone())
    }

    /// Takes an answer. Returns whether it has news for the member.
    fn told(&mut self, answer: ConsumerGroupHeartbeatResponse) -> bool {
        let is_new = answer.member_epoch != self.epoch || answer.assignment.is_some();
        self.epoch = answer.member_epoch;
        self.new = answer.assignment.map(|assignment| {
            let topics = assignment.topic_partitions.into_iter();
            let owned = topics.map(|topic| {
                TopicPartitions::default().with_topic_id(topic.topic_id).with_partitions(topic.partitions)
            });
            owned.collect()
        });
        is_new
    }
}

struct Members(Vec<Member>);

impl Members {
    /// Lets all members join, and waits until none of them hears anything new.
    fn join(server: &Server, topic: &str, groups: Vec<String>) -> io::Result<Members> {
        let ports = coordinators(&mut server.wire()?, &groups)?;
        let mut members = Vec::with_capacity(GROUPS * MEMBERS);
        for group in groups {
            for member in 0..MEMBERS {
                members.push(Member {
                    topic: name(topic),
                    wire: Wire::connect(&format!("127.0.0.1:{}", ports[&group]))?,
                    id: StrBytes::from_string(format!("{group}-{member}")),
                    group: GroupId(StrBytes::from_string(group.clone())),
                    epoch: 0,
                    new: Some(Vec::new()),
                });
            }
        }
        let mut members = Members(members);
        let deadline = Instant::now() + REBALANCE_TIMEOUT;
        while members.exchange()? > 0 {
            if Instant::now() > deadline {
                return Err(io::Error::other("the groups do not come to rest"));
            }
        }
        Ok(members)
    }

    /// Every member sends a heartbeat. Returns their number.
    fn beat(&mut self) -> io::Result<usize> {
        match self.exchange()? {
            0 => Ok(self.0.len()),
            _ => Err(io::Error::other("a group has changed during the measurement")),
        }
    }

    /// Every member sends a request. Returns how many have heard something new.
    fn exchange(&mut self) -> io::Result<usize> {
        let mut news = 0;
        for members in self.0.chunks_mut(AT_ONCE) {
            let mut sent = Vec::with_capacity(AT_ONCE);
            for member in members.iter_mut() {
                let request = member.request();
                sent.push(member.wire.send(VERSION, &request)?);
            }
            for (member, id) in members.iter_mut().zip(sent) {
                let answer = member.wire.receive::<ConsumerGroupHeartbeatRequest>(VERSION, id)?;
                match ErrorCode(answer.error_code) {
                    ErrorCode::NONE => news += usize::from(member.told(answer)),
                    // The coordinator is not ready yet. The member sends the same again.
                    error if error.is_retriable() && member.epoch == 0 => news += 1,
                    error => return Err(io::Error::other(format!("a heartbeat ended with {error:?}"))),
                }
            }
        }
        Ok(news)
    }

    /// One member of each group looks for the new coordinator, until this one answers a heartbeat. Returns how long that took
    /// since `from`.
    fn answered_again(&self, survivor: &str, from: Instant) -> io::Result<Vec<Duration>> {
        let mut wires: BTreeMap<u16, Wire> = BTreeMap::new();
        let mut finder = Wire::connect(survivor)?;
        let mut waiting: Vec<&Member> = self.0.iter().step_by(MEMBERS).collect();
        let mut times = Vec::with_capacity(waiting.len());
        while !waiting.is_empty() {
            if from.elapsed() > REBALANCE_TIMEOUT {
                return Err(io::Error::other("a group has no coordinator any more"));
            }
            let keys = waiting.iter().map(|member| member.group.0.clone()).collect();
            let found = finder.call(4, &FindCoordinatorRequest::default().with_coordinator_keys(keys))?;
            let ports: Vec<Option<u16>> = found
                .coordinators
                .iter()
                .map(|found| (found.error_code == 0).then_some(found.port as u16))
                .collect();
            let mut left = Vec::new();
            for (member, port) in waiting.into_iter().zip(ports) {
                let answer = port.and_then(|port| beat_at(&mut wires, port, member));
                match answer {
                    Some(ErrorCode::NONE) => times.push(from.elapsed()),
                    _ => left.push(member),
                }
            }
            waiting = left;
            std::thread::sleep(RETRY_BACKOFF);
        }
        Ok(times)
    }
}

/// Sends the heartbeat of a member to the broker at this port. `None` if nobody answers there.
fn beat_at(wires: &mut BTreeMap<u16, Wire>, port: u16, member: &Member) -> Option<ErrorCode> {
    let wire = match wires.entry(port) {
        Entry::Occupied(known) => known.into_mut(),
        Entry::Vacant(new) => new.insert(Wire::connect(&format!("127.0.0.1:{port}")).ok()?),
    };
    let answer = wire.call(VERSION, &member.request());
    if answer.is_err() {
        wires.remove(&port);
    }
    answer.ok().map(|answer| ErrorCode(answer.error_code))
}
