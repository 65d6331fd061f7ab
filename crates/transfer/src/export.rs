//! `minikafka export`: writes the committed records of a topic as JSON lines.

mod framing;
mod range;
pub(crate) mod scan;

use std::collections::BTreeMap;
use std::io::Write;
use std::time::SystemTime;

use clap::Args;
use client::{Received, Resource, TopicPartition};
use futures_util::{StreamExt, TryStreamExt, stream};
use operations::Progress;

use self::framing::Framing;
use self::scan::Scan;
use crate::cluster::if_exists;
use crate::lines::{Description, Group};
use crate::record::{self, Place};
use crate::topics::{TOPIC_CONFIG, Topic};
use crate::{Cluster, Error, Result};

/// Up to this value of `--last`, the records are held back and sorted by time.
const SORTED_RECORDS: usize = 1000;
/// These properties name the brokers of the source.
const UNCOPIED_CONFIGS: [&str; 2] =
    ["leader.replication.throttled.replicas", "follower.replication.throttled.replicas"];

/// The options of the command.
#[derive(Clone, Debug, Args)]
pub struct Options {
    /// The topic to read
    #[arg(long, value_name = "NAME")]
    topic: String,
    /// Read only these partitions
    #[arg(long, value_name = "N,...", value_delimiter = ',')]
    partition: Vec<i32>,
    /// Start at this time: an age such as 10m, or a time in UTC such as 2027-01-08T12:00:00Z
    #[arg(long, value_name = "TIME", value_parser = range::parse_time)]
    since: Option<SystemTime>,
    /// Stop before the first record from this time or later
    #[arg(long, value_name = "TIME", value_parser = range::parse_time)]
    until: Option<SystemTime>,
    /// Start each partition at this offset
    #[arg(long, value_name = "OFFSET", value_parser = clap::value_parser!(i64).range(0..))]
    from_offset: Option<i64>,
    /// End each partition with this offset
    #[arg(long, value_name = "OFFSET", value_parser = clap::value_parser!(i64).range(0..i64::MAX))]
    to_offset: Option<i64>,
    /// Keep only the newest N records of the selection
    #[arg(long, value_name = "N")]
    last: Option<usize>,
    /// Include the committed offsets of these groups
    #[arg(long, value_name = "NAME,...", value_delimiter = ',', conflicts_with_all = ["decode", "follow"])]
    group: Vec<String>,
    /// Include the committed offsets of all groups that have any for the topic
    #[arg(long, conflicts_with_all = ["group", "decode", "follow"])]
    all_groups: bool,
    /// Show keys and values that have a schema as JSON, and print only records
    #[arg(long)]
    decode: bool,
    /// Go on with new records until interrupted
    #[arg(long, conflicts_with_all = ["until", "to_offset"])]
    follow: bool,
}

/// Writes the selected records to `out`, and returns their number. A bar shows the progress if `shows_progress`.
///
/// # Errors
///
/// The topic cannot be read completely, or `out` has failed. An export then lacks its last line.
pub async fn run(
    cluster: &Cluster,
    options: &Options,
    out: &mut impl Write,
    shows_progress: bool,
) -> Result<u64> {
    let name = &options.topic;
    let found = cluster.client.admin().describe_topics(&[name]).await?.into_iter().next();
    let topic = found.map(|(_, found)| if_exists(found)).transpose()?.flatten();
    let topic = topic.ok_or_else(|| format!("topic {name} does not exist"))?;
    let partitions = range::partitions(options, topic.partitions.len())?;

    // The groups are read before the end offsets, so that none is beyond them.
    let groups = groups(cluster, options, &partitions).await?;
    let selection = range::select(cluster, options, &partitions).await?;
    let is_whole = !options.decode && !options.follow;
    if is_whole {
        Description::Topic(settings(cluster, &topic).await?).write(out)?;
        groups.into_iter().try_for_each(|group| Description::Group(group).write(out))?;
    }

    let ends = selection.ranges.iter().map(|(index, range)| (*index, range.end..i64::MAX)).collect();
    let mut output = Output { framing: Framing::new(cluster, name, options.decode).await?, out, records: 0 };
    let mut scan = Scan::new(cluster, name, selection.ranges)?;
    match selection.order.filter(|order| order.len() <= SORTED_RECORDS) {
        Some(order) => output.write(&sorted(&mut scan, &order).await?).await?,
        None => {
            let mut progress = Progress::new(if shows_progress { scan.total() } else { 0 });
            while let Some(records) = scan.next().await? {
                output.write(&records).await?;
                progress.at(scan.done());
            }
        }
    }

    if options.follow {
        scan = Scan::new(cluster, name, ends)?;
        output.out.flush()?;
        while let Some(records) = scan.next().await? {
            output.write(&records).await?;
            output.out.flush()?;
        }
    }

    let Output { records, out, framing } = output;
    if is_whole {
        framing.check_registry()?;
        Description::End { records }.write(out)?;
    }
    out.flush()?;
    Ok(records)
}

struct Output<'a, W> {
    framing: Framing<'a>,
    out: &'a mut W,
    records: u64,
}

impl<W: Write> Output<'_, W> {
    async fn write(&mut self, records: &[Received]) -> Result<()> {
        for record in records {
            let Received { partition, offset, timestamp, .. } = *record;
            let at_record = |error: Error| error.at(format_args!("partition {partition}, offset {offset}"));
            let key = self.framing.datum(0, record).await.map_err(at_record)?;
            let value = self.framing.datum(1, record).await.map_err(at_record)?;

            self.framing
                .take_new_schemas()
                .try_for_each(|schema| Description::Schema(schema).write(self.out))?;
            let place = Place { partition, offset, timestamp, transaction: None };
            record::write(self.out, place, [key, value], record.headers())?;
            self.records += 1;
        }
        Ok(())
    }
}

/// All records of a scan, in the order of these partitions and offsets.
async fn sorted(scan: &mut Scan, order: &[(i32, i64)]) -> Result<Vec<Received>> {
    let mut found = BTreeMap::new();
    while let Some(records) = scan.next().await? {
        found.extend(records.into_iter().map(|record| ((record.partition, record.offset), record)));
    }
    Ok(order.iter().filter_map(|place| found.remove(place)).collect())
}

async fn settings(cluster: &Cluster, topic: &client::Topic) -> Result<Topic> {
    let described =
        cluster.client.admin().describe_configs(&[Resource::Topic(topic.name.clone())]).await?.all();
    let described =
        described.map_err(|error| Error::from(error).at("cannot read the topic's configuration"))?;
    let own = described.into_iter().flat_map(|(_, entries)| entries);
    let own = own.filter(|entry| entry.source == TOPIC_CONFIG && !UNCOPIED_CONFIGS.contains(&&*entry.name));

    Ok(Topic {
        name: topic.name.clone(),
        partitions: topic.partitions.len().try_into().ok(),
        replicas: topic
            .partitions
            .iter()
            .filter_map(|partition| partition.replicas.len().try_into().ok())
            .min(),
        config: own.filter_map(|entry| Some((entry.name, entry.value?))).collect(),
    })
}

async fn groups(cluster: &Cluster, options: &Options, partitions: &[i32]) -> Result<Vec<Group>> {
    const CONCURRENT_GROUPS: usize = 16;

    let admin = cluster.client.admin();
    let mut names = options.group.clone();
    if options.all_groups {
        let all = admin.list_groups().await?.into_iter();
        names.extend(all.filter(|group| !group.kind.eq_ignore_ascii_case("share")).map(|group| group.id));
    }
    names.sort_unstable();
    names.dedup();

    let partitions =
        Vec::from_iter(partitions.iter().map(|index| TopicPartition::new(&options.topic, *index)));
    let read = async |name: String| {
        let committed = admin.committed(&name, Some(&partitions)).await;
        let committed = committed.map_err(|error| Error::from(error).at(format_args!("group {name}")))?;
        if committed.is_empty() && !options.all_groups {
            return Err(Error::from(format!("group {name} has no committed offsets for these partitions")));
        }

        let offsets = committed.iter().map(|(partition, at)| (partition.partition, at.offset)).collect();
        let metadata = committed.into_iter().map(|(partition, at)| (partition.partition, at.metadata));
        Ok(Group { name, offsets, metadata: metadata.filter(|(_, text)| !text.is_empty()).collect() })
    };
    let mut groups: Vec<Group> =
        stream::iter(names).map(read).buffered(CONCURRENT_GROUPS).try_collect().await?;
    groups.retain(|group| !group.offsets.is_empty());
    Ok(groups)
}
