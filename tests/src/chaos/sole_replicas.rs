//! Writes with `acks=1` to partitions with one replica. By default, an acknowledged record is on that replica's disk,
//! so no power loss may take it.

use std::io;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use protocol::ErrorCode;
use protocol::batch::batches;

use super::PARTITIONS;
use super::directory::{Addresses, Directory};
use crate::random::Random;
use crate::wait::until_ok;
use crate::wire::{Wire, batch, produce_request};

pub(super) const TOPIC: &str = "sole-replicas";
const PAUSE: Duration = Duration::from_millis(5);

/// An acknowledged record: its partition, its offset and its value.
pub(super) type Acknowledged = (i32, i64, String);

/// Writes to each partition in turn, until `stop` is set.
pub(super) fn produce(brokers: &Addresses, random: Random, stop: &AtomicBool) -> Vec<Acknowledged> {
    let mut directory = Directory::new(brokers, TOPIC, random);
    let mut acknowledged = Vec::new();
    for number in (0..).take_while(|_| !stop.load(Ordering::Relaxed)) {
        let (partition, value) = (number % PARTITIONS, format!("<{number}>"));
        let request = produce_request(TOPIC, partition, batch(&[&value])).with_acks(1);
        let write = |wire: &mut Wire| wire.send(9, &request).and_then(|id| wire.produced(id));

        match directory.leader(partition).map(|leader| directory.with(leader.node, write)) {
            Some(Ok((ErrorCode::NONE, offset))) => acknowledged.push((partition, offset, value)),
            _ => directory.refresh(),
        }
        std::thread::sleep(PAUSE);
    }
    acknowledged
}

/// Panics unless each record is at its offset.
pub(super) fn assert_kept(brokers: &Addresses, random: Random, acknowledged: &[Acknowledged]) {
    assert!(!acknowledged.is_empty(), "no write with acks=1 was acknowledged");

    let mut directory = Directory::new(brokers, TOPIC, random);
    for (partition, offset, value) in acknowledged {
        let records = until_ok(&format!("{TOPIC}-{partition} has offset {offset}"), || {
            let read = |wire: &mut Wire| wire.fetch(TOPIC, *partition, *offset, 1);
            let leader = directory.leader(*partition).ok_or(io::Error::other("no leader"));
            match leader.and_then(|leader| directory.with(leader.node, read)) {
                Ok((ErrorCode::NONE, _, records)) => Ok(records),
                other => {
                    directory.refresh();
                    Err(format!("{other:?}"))
                }
            }
        });

        let found = batches(&records).flatten().next().map(|batch| String::from_utf8_lossy(batch.bytes));
        assert!(found.is_some_and(|it| it.contains(value)), "offset {offset} of {TOPIC}-{partition} is lost");
    }
}
