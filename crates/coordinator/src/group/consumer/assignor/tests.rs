//! Compares the assignors with those of Apache Kafka 4.1.2, whose results are in
//! `testdata/consumer-assignments.txt`.

use std::collections::BTreeMap;

use super::*;

const KAFKA: &str = include_str!("../../../../testdata/consumer-assignments.txt");

struct Case<'a> {
    assignor: Assignor,
    subscribed: SubscriptionType,
    counts: PartitionCounts,
    members: Vec<Line<'a>>,
}

struct Line<'a> {
    id: &'a str,
    instance_id: Option<&'a str>,
    topics: Rc<[Uuid]>,
    before: Partitions,
    after: Partitions,
}

impl Line<'_> {
    fn candidate(&self) -> Candidate<'_> {
        let Self { id, instance_id, topics, before, .. } = self;
        Candidate { id, instance_id: *instance_id, topics: topics.clone(), before }
    }
}

/// Reads `0/1.2+3/0`: partitions 1 and 2 of the first topic, partition 0 of the fourth.
fn partitions(text: &str, topics: &[Uuid]) -> Partitions {
    let topics = text.split('+').filter_map(|topic| topic.split_once('/')).flat_map(|(topic, partitions)| {
        let id = topics[topic.parse::<usize>().unwrap()];
        partitions.split('.').map(move |partition| (id, partition.parse().unwrap()))
    });
    topics.collect()
}

fn cases() -> Vec<Case<'static>> {
    let mut lines = KAFKA.lines().filter(|line| !line.starts_with('#'));
    let ids: Vec<Uuid> = lines.next().unwrap().split(' ').map(|id| id.parse().unwrap()).collect();
    let case = |line: &'static str| {
        let words: Vec<&str> = line.split(' ').collect();
        let counts = words[2].split(',').map(|count| count.parse().unwrap());
        let member = |word: &&'static str| {
            let fields: Vec<&str> = word.split(':').collect();
            Line {
                id: fields[0],
                instance_id: Some(fields[1]).filter(|id| !id.is_empty()),
                topics: fields[2].split(',').map(|topic| ids[topic.parse::<usize>().unwrap()]).collect(),
                before: partitions(fields[3], &ids),
                after: partitions(fields[4], &ids),
            }
        };
        Case {
            assignor: Assignor::by_name(words[0]).unwrap(),
            subscribed: if words[1] == "alike" {
                SubscriptionType::Homogeneous
            } else {
                SubscriptionType::Heterogeneous
            },
            counts: ids.iter().copied().zip(counts).collect(),
            members: words[3..].iter().map(member).collect(),
        }
    };
    lines.map(case).collect()
}

#[test]
fn assignments_match_apache_kafka() {
    let cases = cases();
    assert!(cases.len() > 100);
    for (number, case) in cases.iter().enumerate() {
        let mut members: Vec<Candidate<'_>> = case.members.iter().map(Line::candidate).collect();
        let assigned = assign(case.assignor, case.subscribed, &mut members, &case.counts);
        let ours: BTreeMap<&str, Partitions> = members.iter().map(|member| member.id).zip(assigned).collect();
        for member in &case.members {
            assert_eq!(ours[member.id], member.after, "case {number}, member {}", member.id);
        }
    }
}
