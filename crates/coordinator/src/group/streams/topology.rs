//! Derives the partition count of each internal topic from a topology, and finds the missing topics.
//!
//! An application names its topics, and says which of them must be copartitioned. The partition counts of
//! repartition topics and changelogs follow from the source topics. The rules are those of Apache Kafka's
//! `InternalTopicManager`.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;

use metadata::image::TopicsImage;
use protocol::ErrorCode;
use protocol::internal_topics::offsets::{StreamsGroupTopologyValue, StreamsTopicInfo, Subtopology};

use crate::group::modern::Rejected;

/// The result of checking a topology against the existing topics.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Configured {
    /// The subtopologies, by id. Empty if there is a problem other than missing internal topics.
    pub(super) subtopologies: BTreeMap<Arc<str>, ConfiguredSubtopology>,
    /// Why the application cannot run. `None` if it can.
    pub(super) problem: Option<Problem>,
    /// The internal topics that do not exist yet.
    pub(super) missing: Vec<StreamsTopicInfo>,
}

/// A subtopology with its task count and internal topics.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct ConfiguredSubtopology {
    /// The number of tasks, which is the highest partition count among the topics that the subtopology reads.
    pub(super) tasks: i32,
    pub(super) repartition_sources: Vec<StreamsTopicInfo>,
    pub(super) changelogs: Vec<StreamsTopicInfo>,
}

/// A problem with the topics, as a status of StreamsGroupHeartbeat.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Problem {
    pub(super) status: i8,
    pub(super) detail: String,
}

/// Why a topology cannot be used.
enum TopologyError {
    /// The existing topics do not match the topology. An administrator can fix that.
    Topics(Problem),
    /// The topology itself is wrong.
    Invalid(String),
}

/// Limits on the size of a topology. Without them, a small request could ask for millions of tasks, and the
/// shard's other groups would be blocked while those are assigned. The assignment of a much larger topology
/// would not fit in one batch of `__consumer_offsets` anyway.
const MAX_PARTITIONS: i64 = 100_000;
const MAX_SUBTOPOLOGIES: usize = 10_000;
/// The length of a subtopology id is limited because every task repeats it. Kafka Streams uses a short number
/// as the id.
const MAX_SUBTOPOLOGY_ID_LEN: usize = 255;

const MISSING_SOURCE_TOPICS: i8 = 1;
const INCORRECTLY_PARTITIONED_TOPICS: i8 = 2;
pub(super) const MISSING_INTERNAL_TOPICS: i8 = 3;

/// Sorts the subtopologies and their copartition groups, so that two topologies can be compared. Clients, and
/// the records of Apache Kafka, list them in any order.
pub(super) fn sorted(mut topology: StreamsGroupTopologyValue) -> StreamsGroupTopologyValue {
    topology.subtopologies.sort_by(|a, b| a.subtopology_id.cmp(&b.subtopology_id));
    for part in &mut topology.subtopologies {
        for group in &mut part.copartition_groups {
            group.source_topics.sort_unstable();
            group.repartition_source_topics.sort_unstable();
        }
        part.copartition_groups.sort_by_cached_key(|group| {
            (group.source_topics.clone(), group.repartition_source_topics.clone())
        });
    }
    topology
}

/// All topics that the group depends on: those that it reads, and the changelogs.
pub(super) fn required_topics(topology: &StreamsGroupTopologyValue) -> BTreeSet<&str> {
    let topics = topology.subtopologies.iter().flat_map(|part| {
        let changelogs = part.state_changelog_topics.iter().map(|topic| topic.name.as_str());
        sources(part).chain(changelogs)
    });
    topics.collect()
}

/// The topics that a subtopology reads.
pub(super) fn sources(part: &Subtopology) -> impl Iterator<Item = &str> {
    let repartition = part.repartition_source_topics.iter().map(|topic| topic.name.as_str());
    part.source_topics.iter().map(String::as_str).chain(repartition)
}

/// Checks a topology against the existing topics. Fails with STREAMS_INVALID_TOPOLOGY if it is inconsistent.
pub(super) fn configure(
    topology: &StreamsGroupTopologyValue,
    topics: &TopicsImage,
) -> Result<Configured, Rejected> {
    let mut planner = Planner { topology, topics, decided: HashMap::new() };
    match planner.plan() {
        Ok(configured) => Ok(configured),
        Err(TopologyError::Topics(problem)) => {
            Ok(Configured { subtopologies: BTreeMap::new(), problem: Some(problem), missing: Vec::new() })
        }
        Err(TopologyError::Invalid(why)) => Err(Rejected::new(ErrorCode::STREAMS_INVALID_TOPOLOGY, why)),
    }
}

struct Planner<'a> {
    topology: &'a StreamsGroupTopologyValue,
    topics: &'a TopicsImage,
    /// The partition counts planned so far for repartition topics.
    decided: HashMap<&'a str, i32>,
}

impl<'a> Planner<'a> {
    fn plan(&mut self) -> Result<Configured, TopologyError> {
        self.check_sources()?;
        self.decide_repartition_topics()?;
        self.enforce_copartitioning()?;
        self.check_size()?;

        let mut subtopologies = BTreeMap::new();
        for part in &self.topology.subtopologies {
            subtopologies.insert(part.subtopology_id.as_str().into(), self.configured(part)?);
        }

        let missing = self.missing(&subtopologies)?;
        let names: Vec<&str> = missing.iter().map(|topic| topic.name.as_str()).collect();
        let problem = (!missing.is_empty()).then(|| Problem {
            status: MISSING_INTERNAL_TOPICS,
            detail: format!("Internal topics are missing: {}", summary(&names)),
        });
        Ok(Configured { subtopologies, problem, missing })
    }

    fn check_size(&self) -> Result<(), TopologyError> {
        let parts = &self.topology.subtopologies;
        let read = parts.iter().flat_map(sources).filter_map(|topic| self.partitions(topic));
        let partitions: i64 = read.map(|count| i64::from(count.max(0))).sum();

        let why = if parts.len() > MAX_SUBTOPOLOGIES {
            format!("The topology has more than {MAX_SUBTOPOLOGIES} subtopologies.")
        } else if parts.iter().any(|part| part.subtopology_id.len() > MAX_SUBTOPOLOGY_ID_LEN) {
            format!("The id of a subtopology is longer than {MAX_SUBTOPOLOGY_ID_LEN} bytes.")
        } else if partitions > MAX_PARTITIONS {
            format!("The topology reads {partitions} partitions. The limit is {MAX_PARTITIONS}.")
        } else {
            return Ok(());
        };
        Err(TopologyError::Invalid(why))
    }

    fn check_sources(&self) -> Result<(), TopologyError> {
        let sources = self.topology.subtopologies.iter().flat_map(|part| &part.source_topics);
        let missing: BTreeSet<&str> =
            sources.map(String::as_str).filter(|name| self.topics.by_name(name).is_none()).collect();
        if missing.is_empty() {
            return Ok(());
        }

        let names: Vec<&str> = missing.into_iter().collect();
        let detail = format!("Source topics {} are missing.", summary(&names));
        Err(TopologyError::Topics(Problem { status: MISSING_SOURCE_TOPICS, detail }))
    }

    /// The partition count of an existing topic, or else the one planned for it.
    fn partitions(&self, topic: &str) -> Option<i32> {
        let existing =
            self.topics.by_name(topic).and_then(|topic| i32::try_from(topic.partitions.len()).ok());
        existing.or_else(|| self.decided.get(topic).copied())
    }

    /// Plans the repartition topics. Each gets the highest partition count among the inputs of the
    /// subtopology that writes it. An input may itself be a repartition topic, so this takes several rounds.
    fn decide_repartition_topics(&mut self) -> Result<(), TopologyError> {
        let topology = self.topology;
        let parts = &topology.subtopologies;

        // Start with the topics for which the topology specifies a partition count.
        let mut counts: HashMap<&'a str, i32> = HashMap::new();
        let all = parts.iter().flat_map(|part| &part.repartition_source_topics);
        counts.extend(
            all.clone().filter(|topic| topic.partitions != 0).map(|t| (t.name.as_str(), t.partitions)),
        );
        self.propagate_partition_counts(&mut counts);

        // Every repartition topic must have a count by now.
        let mut sinks = parts.iter().flat_map(|part| &part.repartition_sink_topics);
        if sinks.any(|sink| !counts.contains_key(sink.as_str())) {
            let why = "Failed to compute number of partitions for all repartition topics. \
                       There may be loops in the topology that cannot be resolved.";
            return Err(TopologyError::Invalid(why.to_owned()));
        }
        if all.clone().any(|topic| !counts.contains_key(topic.name.as_str())) {
            let why = "Failed to compute number of partitions for all repartition topics, \
                       because a repartition source topic is never used as a sink topic.";
            return Err(TopologyError::Invalid(why.to_owned()));
        }

        self.decided = counts;
        Ok(())
    }

    /// Adds the partition count of each repartition sink topic to `counts`.
    ///
    /// Apache Kafka loops over all subtopologies in repeated rounds, and its result depends on the order of
    /// those visits. This function keeps that order. To be faster, it revisits a subtopology only when the
    /// partition count of one of its input topics has become known.
    fn propagate_partition_counts(&self, counts: &mut HashMap<&'a str, i32>) {
        let topology = self.topology;
        let parts = &topology.subtopologies;
        let mut readers: HashMap<&str, Vec<usize>> = HashMap::new();
        for (at, part) in parts.iter().enumerate() {
            for topic in &part.repartition_source_topics {
                readers.entry(topic.name.as_str()).or_default().push(at);
            }
        }

        // The queue holds (round, subtopology index).
        let mut queue: BTreeSet<(usize, usize)> = (0..parts.len()).map(|at| (0, at)).collect();
        let mut is_done = vec![false; parts.len()];
        while let Some((round, at)) = queue.pop_first() {
            if is_done[at] {
                continue;
            }

            let internal = parts[at].repartition_source_topics.iter();
            let internal = internal.filter_map(|topic| counts.get(topic.name.as_str()).copied());
            let external = parts[at].source_topics.iter().filter_map(|topic| self.partitions(topic));
            let Some(partitions) = internal.chain(external).max() else { continue };

            is_done[at] = true;
            for sink in parts[at].repartition_sink_topics.iter().map(String::as_str) {
                counts.entry(sink).or_insert(partitions);

                // Queue the subtopologies that read this topic. Those later in the list are visited in this
                // round, and the others in the next round.
                let waiting = readers.remove(sink).into_iter().flatten();
                queue.extend(waiting.map(|reader| (round + usize::from(reader <= at), reader)));
            }
        }
    }

    fn enforce_copartitioning(&mut self) -> Result<(), TopologyError> {
        let topology = self.topology;
        for part in &topology.subtopologies {
            for group in &part.copartition_groups {
                let named = |at: &i16| part.source_topics.get(usize::try_from(*at).ok()?);
                let internal = |at: &i16| part.repartition_source_topics.get(usize::try_from(*at).ok()?);
                let external: Option<Vec<&String>> = group.source_topics.iter().map(named).collect();
                let internal: Option<Vec<&StreamsTopicInfo>> =
                    group.repartition_source_topics.iter().map(internal).collect();
                let (Some(external), Some(internal)) = (external, internal) else {
                    let why = format!(
                        "A copartition group of subtopology {} refers to a topic that does not exist.",
                        part.subtopology_id
                    );
                    return Err(TopologyError::Invalid(why));
                };
                self.copartition(&external, &internal)?;
            }
        }
        Ok(())
    }

    /// Gives the internal topics of a copartition group the same partition count as its other topics.
    fn copartition(
        &mut self,
        external: &[&String],
        internal: &[&'a StreamsTopicInfo],
    ) -> Result<(), TopologyError> {
        // Choose the group's partition count. It comes from the source topics, if there are any. Otherwise it
        // comes from the repartition topics whose count the topology specifies. If there are none of those
        // either, it is the highest count among the repartition topics.
        let count = |topic: &str| (topic.to_owned(), self.partitions(topic).unwrap_or(0));
        let fixed = internal.iter().filter(|topic| topic.partitions != 0);
        let known_counts: BTreeMap<String, i32> = if external.is_empty() {
            fixed.clone().map(|topic| count(&topic.name)).collect()
        } else {
            external.iter().map(|topic| count(topic)).collect()
        };

        let largest = internal.iter().filter_map(|topic| self.partitions(&topic.name)).max();
        let Some(partitions) = known_counts.values().next().copied().or(largest) else { return Ok(()) };
        if known_counts.values().any(|other| *other != partitions) {
            let all: Vec<String> =
                known_counts.iter().map(|(topic, count)| format!("{topic}={count}")).collect();
            let all = all.join(", ");
            return Err(incorrectly_partitioned(format!(
                "Following topics do not have the same number of partitions: [{{{all}}}]"
            )));
        }
        if let Some(topic) = fixed.into_iter().find(|topic| topic.partitions != partitions) {
            return Err(incorrectly_partitioned(format!(
                "Number of partitions [{}] of repartition topic [{}] doesn't match number of partitions [{partitions}] \
                 of the source topic.",
                topic.partitions, topic.name
            )));
        }

        self.decided.extend(internal.iter().map(|topic| (topic.name.as_str(), partitions)));
        Ok(())
    }

    fn configured(&self, part: &Subtopology) -> Result<ConfiguredSubtopology, TopologyError> {
        let Some(tasks) = sources(part).filter_map(|topic| self.partitions(topic)).max() else {
            return Err(TopologyError::Invalid(format!(
                "No source topics found for subtopology {}",
                part.subtopology_id
            )));
        };
        if let Some(topic) = part.repartition_source_topics.iter().find(|topic| topic.partitions < 0) {
            return Err(TopologyError::Invalid(format!(
                "Topic {} cannot have {} partitions.",
                topic.name, topic.partitions
            )));
        }

        let internal =
            |topic: &StreamsTopicInfo, partitions| StreamsTopicInfo { partitions, ..topic.clone() };
        let repartition_sources = part.repartition_source_topics.iter().map(|topic| {
            internal(topic, self.decided.get(topic.name.as_str()).copied().unwrap_or(topic.partitions))
        });
        Ok(ConfiguredSubtopology {
            tasks,
            repartition_sources: repartition_sources.collect(),
            changelogs: part.state_changelog_topics.iter().map(|topic| internal(topic, tasks)).collect(),
        })
    }

    /// Returns the internal topics that do not exist yet. Fails if an existing one has the wrong number of
    /// partitions.
    fn missing(
        &self,
        subtopologies: &BTreeMap<Arc<str>, ConfiguredSubtopology>,
    ) -> Result<Vec<StreamsTopicInfo>, TopologyError> {
        let internal =
            subtopologies.values().flat_map(|part| part.repartition_sources.iter().chain(&part.changelogs));
        let internal: BTreeMap<&str, &StreamsTopicInfo> =
            internal.map(|topic| (topic.name.as_str(), topic)).collect();

        let mut missing = Vec::new();
        for (name, topic) in internal {
            match self.topics.by_name(name).map(|existing| existing.partitions.len()) {
                None => missing.push(topic.clone()),
                Some(found) if i32::try_from(found).is_ok_and(|found| found == topic.partitions) => {}
                Some(found) => {
                    return Err(incorrectly_partitioned(format!(
                        "Existing topic {name} has different number of partitions: expected {}, found {found}",
                        topic.partitions
                    )));
                }
            }
        }
        Ok(missing)
    }
}

/// Formats topic names for a status message. Only the first few are listed, because every heartbeat response
/// repeats the status, and a string in a response is limited to 32 KiB.
fn summary(names: &[&str]) -> String {
    match names.split_at_checked(3) {
        Some((first, rest)) if !rest.is_empty() => {
            format!("{} and {} additional topics", first.join(", "), rest.len())
        }
        _ => names.join(", "),
    }
}

fn incorrectly_partitioned(detail: String) -> TopologyError {
    TopologyError::Topics(Problem { status: INCORRECTLY_PARTITIONED_TOPICS, detail })
}
