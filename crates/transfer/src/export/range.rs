//! Turns the options of an export into a range of offsets for each partition.

use std::collections::{BTreeMap, BinaryHeap, VecDeque};
use std::time::SystemTime;

use client::OffsetAt;

use super::Options;
use super::scan::{Ranges, Scan};
use crate::{Cluster, Result};

/// The timestamps and offsets of the last records of each partition, oldest first.
type Tails = BTreeMap<i32, VecDeque<(i64, i64)>>;

pub(super) struct Selection {
    pub(super) ranges: Ranges,
    /// With `--last`, the partitions and offsets of the records, merged by time.
    pub(super) order: Option<Vec<(i32, i64)>>,
}

/// Parses an age, a date or a time.
pub(super) fn parse_time(text: &str) -> std::result::Result<SystemTime, &'static str> {
    let ago = |age| SystemTime::now().checked_sub(age).unwrap_or(SystemTime::UNIX_EPOCH);
    let time = humantime::parse_duration(text).ok().map(ago);
    let time = time.or_else(|| humantime::parse_rfc3339(text).ok());
    let time = time.or_else(|| humantime::parse_rfc3339(&format!("{text}T00:00:00Z")).ok());
    time.ok_or(
        "expected an age such as 10m or 2d, or a time in UTC such as 2027-01-08 or 2027-01-08T12:00:00Z",
    )
}

pub(super) fn partitions(options: &Options, count: usize) -> Result<Vec<i32>> {
    let all = 0..i32::try_from(count).unwrap_or(i32::MAX);
    if let Some(unknown) = options.partition.iter().find(|index| !all.contains(index)) {
        return Err(
            format!("topic {} has no partition {unknown}, but only {count} in all", options.topic).into()
        );
    }
    Ok(all.filter(|index| options.partition.is_empty() || options.partition.contains(index)).collect())
}

pub(super) async fn select(cluster: &Cluster, options: &Options, partitions: &[i32]) -> Result<Selection> {
    let topic = &options.topic;
    if options.from_offset.zip(options.to_offset).is_some_and(|(from, to)| from > to)
        || options.since.zip(options.until).is_some_and(|(since, until)| since > until)
    {
        return Err("the selection ends before it starts".into());
    }

    let offsets = |at| cluster.offsets(topic, partitions.iter().copied(), at);
    let at_time = async |time: Option<SystemTime>| {
        let Some(time) = time else { return Ok(None) };
        let ms = time.duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default().as_millis();
        offsets(OffsetAt::Time(ms.try_into().unwrap_or(i64::MAX))).await.map(Some)
    };

    // A copy waits for open transactions, because committed records may follow them. A look at the topic does not.
    let ends = match options.decode || options.follow {
        true => cluster.stable_ends(topic, partitions.iter().copied()).await?,
        false => offsets(OffsetAt::Latest).await?,
    };
    let starts = offsets(OffsetAt::Earliest).await?;
    let since = at_time(options.since).await?;
    let until = at_time(options.until).await?;

    let mut ranges = Ranges::new();
    for index in partitions {
        let (Some(start), Some(end)) = (starts.get(index), ends.get(index)) else {
            return Err(format!("the leader of partition {index} does not tell its offsets").into());
        };
        let in_log = |found: &BTreeMap<i32, i64>| *found.get(index).unwrap_or(end);
        let start =
            [since.as_ref().map(in_log), options.from_offset].into_iter().flatten().fold(*start, i64::max);
        let last = options.to_offset.map(|offset| offset + 1);
        let end = [until.as_ref().map(in_log), last].into_iter().flatten().fold(*end, i64::min);
        ranges.insert(*index, start.min(end)..end);
    }

    let Some(last) = options.last else { return Ok(Selection { ranges, order: None }) };
    let order = newest(tails(cluster, topic, &ranges, last).await?, last);
    ranges.values_mut().for_each(|range| range.start = range.end);
    for (index, offset) in &order {
        ranges.entry(*index).and_modify(|range| range.start = range.start.min(*offset));
    }
    Ok(Selection { ranges, order: Some(order) })
}

/// Finds up to `count` records at the end of each range. Offsets can be unused, so it looks back ever further.
async fn tails(cluster: &Cluster, topic: &str, ranges: &Ranges, count: usize) -> Result<Tails> {
    let mut tails = Tails::new();
    let mut unread = ranges.clone();
    let mut step = i64::try_from(count).unwrap_or(i64::MAX).saturating_mul(2);
    loop {
        unread.retain(|index, range| !range.is_empty() && tails.get(index).map_or(0, VecDeque::len) < count);
        if unread.is_empty() {
            return Ok(tails);
        }

        let mut parts = Ranges::new();
        for (index, range) in &mut unread {
            let from = range.start.max(range.end.saturating_sub(step));
            parts.insert(*index, from..std::mem::replace(&mut range.end, from));
        }
        step = step.saturating_mul(8);

        let mut earlier = Tails::new();
        let mut scan = Scan::new(cluster, topic, parts)?;
        while let Some(records) = scan.next().await? {
            for record in records {
                let tail = earlier.entry(record.partition).or_default();
                tail.push_back((record.timestamp, record.offset));
                if tail.len() > count {
                    tail.pop_front();
                }
            }
        }
        for (index, mut tail) in earlier {
            tail.extend(tails.remove(&index).unwrap_or_default());
            tails.insert(index, tail);
        }
    }
}

/// The newest `count` records, oldest first. Each partition stays in the order of its offsets.
fn newest(mut tails: Tails, count: usize) -> Vec<(i32, i64)> {
    let take = |index: i32, tail: &mut VecDeque<(i64, i64)>| {
        tail.pop_back().map(|(time, offset)| (time, index, offset))
    };
    let mut candidates =
        BinaryHeap::from_iter(tails.iter_mut().filter_map(|(index, tail)| take(*index, tail)));

    let mut order = Vec::new();
    while order.len() < count
        && let Some((_, index, offset)) = candidates.pop()
    {
        order.push((index, offset));
        candidates.extend(tails.get_mut(&index).and_then(|tail| take(index, tail)));
    }
    order.reverse();
    order
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn last_records_are_merged_by_time_and_keep_the_order_of_their_partition() {
        let tails = Tails::from([(0, [(10, 0), (40, 1), (20, 5)].into()), (1, [(15, 7), (30, 8)].into())]);
        assert_eq!(newest(tails.clone(), 3), [(0, 1), (0, 5), (1, 8)]);
        assert_eq!(newest(tails, 9).len(), 5);
    }
}
