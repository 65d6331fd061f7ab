//! Describes metadata changes in words: broker registration and fencing, elections, ISRs and topics.

use metadata::delta::MetadataDelta;
use metadata::image::BrokerRegistration;
use metadata::partition::PartitionRegistration;
use operations::words::list;

/// If one change has the same kind of news of more partitions than this, only their number is told.
const FEW_PARTITIONS: usize = 5;

/// The kind and the text of each event in one change.
pub fn events_of(delta: &MetadataDelta) -> Vec<(&'static str, String)> {
    let (before, after) = (delta.before(), delta.after());
    let mut events = Vec::new();
    // The first change has everything that was there before the process.
    if before.cluster.brokers.is_empty() && before.topics.iter().next().is_none() {
        return events;
    }
    for id in &delta.changes.brokers {
        let news = broker_news(before.cluster.broker(*id), after.cluster.broker(*id));
        events.extend(news.map(|news| ("broker", format!("Broker {id} {news}"))));
    }
    for topic in delta.changes.topics_deleted.values() {
        events.push(("topic", format!("Topic {} was deleted", topic.0.name)));
    }
    for topic in delta.changes.topics_created.iter().filter_map(|id| after.topics.by_id(*id)) {
        events.push(("topic", format!("Topic {} was created", topic.name)));
    }
    for (kind, what, news) in [("leader", "leaders", leader_news as Describe), ("isr", "ISRs", isr_news)] {
        let news = partition_news(delta, news);
        match news.len() {
            0..=FEW_PARTITIONS => events.extend(news.into_iter().map(|news| (kind, news))),
            many => events.push((kind, format!("{many} partitions changed their {what}"))),
        }
    }
    events
}

fn broker_news(was: Option<&BrokerRegistration>, is: Option<&BrokerRegistration>) -> Option<&'static str> {
    match (was, is) {
        (None, Some(_)) => Some("registered"),
        (Some(_), None) => Some("was removed"),
        (Some(was), Some(is)) if was.fenced && !is.fenced => Some("is in service"),
        (Some(was), Some(is)) if !was.fenced && is.fenced => Some("was fenced"),
        (Some(was), Some(is)) if !was.in_controlled_shutdown && is.in_controlled_shutdown => {
            Some("is shutting down")
        }
        _ => None,
    }
}

/// Tells a change of a partition. It takes the topic, the index, the old state and the new one.
type Describe = fn(&str, i32, &PartitionRegistration, &PartitionRegistration) -> Option<String>;

fn leader_news(
    topic: &str,
    index: i32,
    was: &PartitionRegistration,
    is: &PartitionRegistration,
) -> Option<String> {
    (was.leader != is.leader).then(|| match is.leader {
        ..0 => format!("{topic}-{index} has no leader"),
        leader => format!("Broker {leader} leads {topic}-{index}"),
    })
}

fn isr_news(
    topic: &str,
    index: i32,
    was: &PartitionRegistration,
    is: &PartitionRegistration,
) -> Option<String> {
    (was.isr != is.isr).then(|| match is.isr.as_slice() {
        [] => format!("The ISR of {topic}-{index} is empty"),
        isr => format!("The ISR of {topic}-{index} is {}", list(isr.iter().map(|id| format!("broker {id}")))),
    })
}

fn partition_news(delta: &MetadataDelta, news: Describe) -> Vec<String> {
    let mut all = Vec::new();
    for (topic, partitions) in &delta.changes.partitions {
        if let (Some(was), Some(is)) =
            (delta.before().topics.by_id(*topic), delta.after().topics.by_id(*topic))
        {
            let news = |index: &i32| news(&is.name, *index, was.partition(*index)?, is.partition(*index)?);
            all.extend(partitions.iter().filter_map(news));
        }
    }
    all
}
