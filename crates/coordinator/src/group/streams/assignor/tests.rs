//! Compares the assignor with that of Apache Kafka 4.2.2, whose results are in
//! `testdata/streams-assignments.txt`.

use std::collections::BTreeMap;

use super::*;

const KAFKA: &str = include_str!("../../../../testdata/streams-assignments.txt");
static NO_STATE: OffsetSums = OffsetSums::new();

/// Reads `0/1.2+3/0`: the tasks 1 and 2 of the subtopology `0`, and the task 0 of the subtopology `3`.
fn tasks(active: &str, standby: &str) -> Tasks {
    let mut all = Tasks::default();
    for (role, text) in [(Role::Active, active), (Role::Standby, standby)] {
        for (subtopology, partitions) in text.split('+').filter_map(|part| part.split_once('/')) {
            let ids = partitions.split('.').map(|partition| (subtopology.into(), partition.parse().unwrap()));
            all.of_mut(role).extend(ids);
        }
    }
    all
}

#[test]
fn assignments_match_apache_kafka() {
    let mut count = 0;
    for line in KAFKA.lines().filter(|line| !line.starts_with('#')) {
        let words: Vec<&str> = line.split(' ').collect();
        let parts: Vec<(Arc<str>, i32, bool)> = words[1]
            .split(',')
            .map(|part| {
                let fields: Vec<&str> = part.split(':').collect();
                (fields[0].into(), fields[1].parse().unwrap(), fields[2] == "1")
            })
            .collect();
        let work = parts.iter().map(|(subtopology, tasks, has_state)| Work {
            subtopology,
            tasks: *tasks,
            has_state: *has_state,
        });
        let lines: Vec<Vec<&str>> = words[2..].iter().map(|member| member.split(':').collect()).collect();
        let before: Vec<Tasks> = lines.iter().map(|fields| tasks(fields[2], fields[3])).collect();
        let candidates = lines.iter().zip(&before);
        let mut members: Vec<Candidate<'_>> = candidates
            .map(|(fields, before)| Candidate {
                id: fields[0],
                process: fields[1],
                before,
                restored: &NO_STATE,
            })
            .collect();
        let assigned = assign(&mut members, &work.collect::<Vec<_>>(), words[0].parse().unwrap());
        let ours: BTreeMap<&str, Tasks> = members.iter().map(|member| member.id).zip(assigned).collect();
        for fields in &lines {
            assert_eq!(ours[fields[0]], tasks(fields[4], fields[5]), "{}: {line}", fields[0]);
        }
        count += 1;
    }
    assert!(count > 100);
}

#[test]
fn assignment_is_empty_without_members_or_tasks() {
    assert!(assign(&mut [], &[], 1).is_empty());
    let before = &Tasks::default();
    let mut one = [Candidate { id: "a", process: "p", before, restored: &NO_STATE }];
    assert_eq!(assign(&mut one, &[], 2), [Tasks::default()]);
}
