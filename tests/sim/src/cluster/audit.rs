//! The checks after the faults have ended: the cluster accepts writes, and every replica has all that the ledger expects.

use std::cell::RefCell;
use std::time::Duration;

use super::client::{Attempt, Client};
use super::health::{self, InSync};
use super::progress;
use super::work::{configs, consumer, lookups, offsets, producer};
use super::world::{World, eventually, name, now_ms};
use crate::fault::Fault;
use crate::invariants::cluster::reading::Reading;
use crate::invariants::cluster::replicas;
use crate::os;

const WRITE_TIMEOUT: Duration = Duration::from_secs(60);

pub(super) async fn run(world: &'static World) {
    let mut client = Client::new(world);
    let mut partitions = health::await_recovery(world).await;
    eventually(async || configs::verify(&mut client).await).await;

    let task = RefCell::default();
    let result = tokio::time::timeout(WRITE_TIMEOUT, progress::write(&mut client, &task)).await;
    assert!(result.is_ok(), "after the faults, {} fails for {WRITE_TIMEOUT:?}", task.borrow());
    offsets::verify_all(&mut client).await;

    // A reassignment that was requested long ago may still take effect, so the replicas can change.
    for at in 0..partitions.len() {
        eventually(async || {
            let result = audit_partition(&mut client, &partitions[at]).await;
            if result.is_err() {
                client.forget();
                partitions = health::await_recovery(world).await;
            }
            result
        })
        .await;
    }
}

async fn audit_partition(client: &mut Client, partition: &InSync) -> Result<(), String> {
    let (world, own) = (client.world, (&*partition.topic, partition.index));
    let readings = read_replicas(client, partition).await?;

    let is_internal = partition.topic.starts_with("__");
    let is_compacted = is_internal || world.ledger.borrow().is_compacted(&name(own));
    readings.windows(2).for_each(|pair| replicas::check_equal(&pair[0], &pair[1], is_compacted));
    if world.is_lossless() {
        readings.iter().for_each(Reading::check_all_ended);
    }
    if is_internal {
        return Ok(());
    }

    for reading in &readings {
        let result = audit_replica(client, own, reading, reading.broker == partition.leader).await;
        result.map_err(|error| format!("broker {} returns {error:?} for {}", reading.broker, name(own)))?;
    }
    Ok(())
}

/// Checks the state that a replica derives from its log. A follower's would otherwise show only after an election.
async fn audit_replica(
    client: &mut Client,
    partition: (&str, i32),
    reading: &Reading,
    is_leader: bool,
) -> Attempt<()> {
    let (world, Reading { partition: name, broker, .. }) = (client.world, reading);
    world.ledger.borrow_mut().check_reading(reading, now_ms());
    consumer::read_part(client, *broker, partition).await?;
    lookups::audit(client, *broker, partition, is_leader).await?;

    if !world.ledger.borrow().may_forget_producers(name) {
        let described = producer::describe_producers(client, *broker, partition).await?;
        replicas::check_producers(reading, &described, &world.ledger.borrow());
    }
    check_deletion(world, reading);
    if world.partitions.contains(&partition) {
        check_codec(world, partition.0, reading);
    }
    Ok(())
}

/// As in Apache Kafka, a log start offset reaches the disk only with a checkpoint, so it is certain only after clean stops.
fn check_deletion(world: &World, Reading { partition, broker, log_start, .. }: &Reading) {
    use Fault::{Corruption, FailedDisk, FailedSync, FullDisk, OutOfDescriptors, StalledDisk};

    let has_bad_disks =
        world.plan.has_fault(&[Corruption, FailedDisk, FailedSync, FullDisk, OutOfDescriptors, StalledDisk]);
    let (deleted, crashes) = world.deleted_below.borrow().get(partition).copied().unwrap_or_default();
    assert!(
        *log_start >= deleted || os::crashes() > crashes || has_bad_disks || !world.is_lossless(),
        "the records of {partition} below offset {deleted} were deleted, but broker {broker} starts at {log_start}"
    );
}

/// The audit has written the last batch, so it shows whether the topic's configuration is in effect.
fn check_codec(world: &World, topic: &str, Reading { partition, last_codec, .. }: &Reading) {
    let configs = world.configs.borrow();
    let is_kept = !world.ledger.borrow().is_compacted(partition) && world.is_lossless();
    if let Some((wanted, found)) =
        configs.certain(topic, "compression.type").zip(last_codec.filter(|_| is_kept))
    {
        assert!(
            wanted == found.name(),
            "{partition} ends with a {found:?} batch, but compression.type is {wanted}"
        );
    }
}

/// Reads every replica up to the same offset.
async fn read_replicas(client: &mut Client, partition: &InSync) -> Result<Vec<Reading>, String> {
    let (own, mut readings) = ((&*partition.topic, partition.index), Vec::<Reading>::new());
    for &broker in &partition.replicas {
        let reading = consumer::read_all(client, broker, own).await;
        let mut reading =
            reading.map_err(|error| format!("broker {broker} returns {error:?} for {}", name(own)))?;
        let Reading { partition: name, to, last_stable_offset, high_watermark, .. } = &reading;

        if to < last_stable_offset {
            return Err(format!(
                "broker {broker} serves {name} up to {to}, and not up to {last_stable_offset}"
            ));
        }
        if last_stable_offset < high_watermark && client.world.is_lossless() {
            return Err(format!(
                "a transaction hangs at offset {last_stable_offset} of {name} on broker {broker}"
            ));
        }
        if let Some(first) = readings.first() {
            // A transaction can hang after a loss. If its first record is deleted, it holds back only the replicas that
            // still remember it.
            let is_held_at_start = first.last_stable_offset.min(*last_stable_offset) <= reading.log_start;
            let is_comparable =
                (first.log_start == reading.log_start && !is_held_at_start) || client.world.is_lossless();
            if first.high_watermark != *high_watermark || (is_comparable && first.to != *to) {
                return Err(format!(
                    "{name} ends at {to} on broker {broker}, and at {} on another",
                    first.to
                ));
            }
        }

        // A follower hears of the high watermark a little later than the leader.
        let end = client.world.ledger.borrow().committed_end(name);
        if *to < end && client.world.is_lossless() {
            return Err(format!(
                "records are lost: {name} ends at offset {to} on broker {broker}, and not at {end}"
            ));
        }
        reading.is_final = reading.is_quick_full_read;
        readings.push(reading);
    }
    Ok(readings)
}
