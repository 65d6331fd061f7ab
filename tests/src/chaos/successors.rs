//! Clients that commit offsets: in a topic that is deleted and created again, and in one that stays.

use std::io;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use protocol::messages::offset_commit_request::{OffsetCommitRequestPartition, OffsetCommitRequestTopic};
use protocol::messages::offset_fetch_request::OffsetFetchRequestTopic;
use protocol::messages::{GroupId, OffsetCommitRequest, OffsetFetchRequest};
use uuid::Uuid;

use super::directory::{Addresses, Directory};
use super::observer::create;
use crate::cluster::{metadata, text};
use crate::random::Random;
use crate::verify::history::{Event, History, PartitionId, now};
use crate::wait::within;
use crate::wire::{Wire, name};

/// Enough groups for every broker to be the coordinator of some.
const GROUPS: usize = 6;
/// How long a change of the topic may take.
const CHANGED: Duration = Duration::from_secs(3);

/// Goes on until it has to stop, and looks at the offsets once more after that.
pub fn replace_topic<const HAS_ZOOKEEPER: bool>(
    brokers: &Addresses,
    topic: &str,
    history: &History,
    mut random: Random,
    stop: &AtomicBool,
) {
    let mut directory = Directory::new(brokers, topic, random.fork());
    // No two commits have the same offset.
    let mut offset = 0;
    loop {
        let is_last = stop.load(Ordering::Relaxed);
        let node = directory.administrator();
        // If a step fails, the next turn does it again.
        let _ = directory.connect(node, CHANGED).and_then(|mut wire| create(&mut wire, topic));
        for group in (0..GROUPS).map(|number| format!("{topic}-{number}")) {
            offset += 1;
            let Some(coordinator) = directory.coordinator(&group) else { continue };
            let visit = directory.with(coordinator, |wire| {
                let epoch = HAS_ZOOKEEPER.then(|| coordinator_epoch(wire, &group)).transpose()?;
                visit(wire, topic, &group, offset, epoch)
            });
            visit.into_iter().flatten().for_each(|event| history.add(event));
        }
        if is_last {
            return;
        }
        std::thread::sleep(Duration::from_millis(random.between(50, 400)));
        let _ = directory.connect(node, CHANGED).and_then(|mut wire| wire.delete_topic(topic));
    }
}

/// Commits rising offsets for two groups, and reads them back. After it has to stop, it reads each offset once more.
pub fn commit_offsets(
    brokers: &Addresses,
    topic: &str,
    history: &History,
    random: Random,
    stop: &AtomicBool,
) {
    let (mut directory, mut offset) = (Directory::new(brokers, topic, random), 0);
    let mut read_and_commit = |number: i32| {
        // The history has one offset for each place, so the partition stands for the group.
        let (group, place, began) = (format!("{topic}-{number}"), PartitionId::new(topic, number), now());
        let coordinator = directory.coordinator(&group)?;
        offset += 1;
        let event = directory.with(coordinator, |wire| visit(wire, topic, &group, offset, None)).ok()??;
        let Event::Resumed { found, committed, .. } = event else { return None };
        if committed.is_some() {
            history.add(Event::Committed {
                began,
                at: now(),
                place: place.clone(),
                offset,
                acknowledged: true,
            });
        }
        history.add(Event::CommitRead { began, place, offset: found? });
        Some(())
    };
    for number in (0..2).cycle().take_while(|_| !stop.load(Ordering::Relaxed)) {
        read_and_commit(number);
        std::thread::sleep(Duration::from_millis(40));
    }
    let wait = within(super::limits().recovered).every(super::LOOK_AGAIN);
    wait.wait_for("the committed offsets can be read", || {
        (0..2).all(|number| read_and_commit(number).is_some())
    });
}

/// Reads the offset of a group, and commits another one. That counts only if the coordinator had the same topic all the time.
fn visit(
    wire: &mut Wire,
    topic: &str,
    group: &str,
    offset: i64,
    coordinator_epoch: Option<i32>,
) -> io::Result<Option<Event>> {
    let Some(id) = topic_id(wire, topic)? else { return Ok(None) };
    let asked = OffsetFetchRequestTopic::default().with_name(name(topic)).with_partition_indexes(vec![0]);
    let request =
        OffsetFetchRequest::default().with_group_id(GroupId(text(group))).with_topics(Some(vec![asked]));
    let answer = wire.call(7, &request)?;
    let partition = answer.topics.first().and_then(|topic| topic.partitions.first());
    let found = partition.filter(|found| answer.error_code == 0 && found.error_code == 0);
    let partition = OffsetCommitRequestPartition::default().with_committed_offset(offset);
    let asked = OffsetCommitRequestTopic::default().with_name(name(topic)).with_partitions(vec![partition]);
    let request = OffsetCommitRequest::default()
        .with_group_id(GroupId(text(group)))
        .with_generation_id_or_member_epoch(-1)
        .with_topics(vec![asked]);
    let commit = wire.call(8, &request)?;
    let is_committed = commit.topics.iter().flat_map(|topic| &topic.partitions).any(|p| p.error_code == 0);
    let (found, committed) = (found.map(|found| found.committed_offset), is_committed.then_some(offset));
    let event = Event::Resumed { coordinator_epoch, group: group.to_owned(), topic: id, found, committed };
    Ok((topic_id(wire, topic)? == Some(id)).then_some(event))
}

fn topic_id(wire: &mut Wire, topic: &str) -> io::Result<Option<Uuid>> {
    let answer = metadata(wire, topic)?;
    Ok(answer.topics.first().filter(|topic| topic.error_code == 0).map(|topic| topic.topic_id))
}

/// The leader epoch of the group's partition of `__consumer_offsets`.
fn coordinator_epoch(wire: &mut Wire, group: &str) -> io::Result<i32> {
    let answer = metadata(wire, "__consumer_offsets")?;
    let partitions = answer.topics.first().map_or(&[][..], |topic| &topic.partitions);
    let hash = group.bytes().fold(0_i32, |hash, byte| hash.wrapping_mul(31).wrapping_add(byte.into()));
    let index = hash.checked_abs().unwrap_or(0).checked_rem(partitions.len() as i32);
    let own = partitions.iter().find(|p| Some(p.partition_index) == index && p.leader_epoch >= 0);
    own.map(|partition| partition.leader_epoch).ok_or_else(|| io::Error::other("the epoch is unknown"))
}
