//! Compares every replica in a cluster with its leader, including those of the internal topics.
//!
//! Each replica is compacted on its own schedule, so replicas of a compacted topic need only give a `read_committed` consumer
//! the same last record for each key. Those of other topics must also have the same batches and transaction indexes on disk.

use std::collections::BTreeMap;
use std::path::Path;
use std::{fs, io};

use protocol::messages::MetadataRequest;

use super::compacted::{fetch_committed, topic_beside, visit_committed};
use super::stage::Stage;
use super::{chain, sole_replicas};
use crate::cluster::log_bytes;
use crate::verify::history::{History, PartitionId};
use crate::wire::Wire;

/// An entry of a `.txnindex`: version, producer id, first offset, last offset and last stable offset.
const TXN_INDEX_ENTRY_BYTES: usize = 34;

/// Everything that is compared, by a name for the report.
type Content = BTreeMap<String, String>;

/// The leader of each partition. An error unless all brokers report all replicas as in sync.
pub(super) fn leaders_in_sync(stage: &impl Stage) -> io::Result<BTreeMap<PartitionId, usize>> {
    let mut leaders = BTreeMap::new();
    for (broker, address) in stage.addresses() {
        let response = Wire::connect(&address)?.call(12, &MetadataRequest::default().with_topics(None))?;
        for topic in &response.topics {
            for partition in &topic.partitions {
                let place =
                    PartitionId::new(topic.name.as_ref().map_or("", |name| name), partition.partition_index);
                let (leader, isr) = (partition.leader_id.0, &partition.isr_nodes);
                if leader < 0 || isr.len() < partition.replica_nodes.len() {
                    let state =
                        format!("broker {broker} reports leader {leader} and ISR {isr:?} for {place:?}");
                    return Err(io::Error::other(state));
                }
                leaders.insert(place, leader as usize);
            }
        }
    }
    Ok(leaders)
}

/// An error with the first difference. Followers lag a little, so the caller tries again for a while.
pub(super) fn compare(stage: &impl Stage, history: &History) -> io::Result<()> {
    let connect = |(id, address): (usize, String)| Ok((id, Wire::connect(&address)?));
    let mut wires = stage.addresses().into_iter().map(connect).collect::<io::Result<Vec<_>>>()?;
    let is_on_all_brokers = |(place, _): &(PartitionId, usize)| &*place.topic != sole_replicas::TOPIC;
    for (place, leader) in leaders_in_sync(stage)?.into_iter().filter(is_on_all_brokers) {
        let is_compacted = place.topic.starts_with("__") || place.topic.starts_with(&topic_beside(""));
        let start = history.common_start(&place);
        let mut replicas = BTreeMap::new();
        for (id, wire) in &mut wires {
            let mut content = served(wire, &place, start, is_compacted)
                .map_err(|error| io::Error::other(format!("{place:?} on node {id}: {error}")))?;
            if !is_compacted {
                content.extend(stored(&stage.log_dir(*id, &place), &place, start)?);
            }
            replicas.insert(*id, content);
        }
        let expected = &replicas[&leader];
        for (id, found) in &replicas {
            if let Some(name) =
                expected.keys().chain(found.keys()).find(|name| expected.get(*name) != found.get(*name))
            {
                let (expected, found) = (expected.get(name), found.get(name));
                return Err(io::Error::other(format!(
                    "{place:?}: {name} is {expected:?} on leader {leader}, but {found:?} on node {id}"
                )));
            }
        }
    }
    Ok(())
}

/// What a `read_committed` consumer gets from a replica.
fn served(wire: &mut Wire, place: &PartitionId, start: i64, is_compacted: bool) -> io::Result<Content> {
    let (mut content, mut position) = (Content::new(), start);
    loop {
        let data = fetch_committed(wire, place, position)?;
        if position >= data.last_stable_offset {
            content.insert("high watermark".to_owned(), data.high_watermark.to_string());
            content.insert("last stable offset".to_owned(), data.last_stable_offset.to_string());
            return Ok(content);
        }
        let next = visit_committed(&data, |offset, key, value| {
            let name = if is_compacted {
                format!("key {}", key?.escape_ascii())
            } else {
                format!("offset {offset}")
            };
            match value {
                Some(value) => {
                    content.insert(name, format!("{} at {offset}", String::from_utf8_lossy(value)))
                }
                None => content.remove(&name),
            };
            Some(())
        });
        position = next.ok_or_else(|| io::Error::other(format!("no readable batch at offset {position}")))?;
    }
}

/// The batches and the aborted transactions in the files of a replica.
fn stored(data: &Path, place: &PartitionId, start: i64) -> io::Result<Content> {
    let batches = chain(&log_bytes(data, &place.topic, place.partition), start);
    let mut content: Content =
        batches.iter().map(|batch| (format!("batch {}", batch.0), format!("{batch:?}"))).collect();
    // An empty replica may have no folder yet.
    for entry in fs::read_dir(data.join(format!("{place:?}"))).into_iter().flatten() {
        let path = entry?.path();
        if path.extension().is_some_and(|extension| extension == "txnindex") {
            for entry in fs::read(path)?.as_chunks::<TXN_INDEX_ENTRY_BYTES>().0 {
                let field = |index: usize| i64::from_be_bytes(entry[2..].as_chunks().0[index]);
                let aborted = format!("producer {} from {}", field(0), field(1));
                content.insert(format!(".txnindex entry {}", field(2)), aborted);
            }
        }
    }
    Ok(content)
}
