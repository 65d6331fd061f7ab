//! Golden scripts for `decide`: commands, and the records and responses that they produce.
//!
//! A script has blocks of commands, each followed by `---` and the expected output. Comments start with `#`.
//! `UPDATE_SCRIPTS=1` rewrites the files with the current output.

mod script;

use std::path::Path;

use minikafka_controller::decide::Rules;
use minikafka_controller::event::Event;
use protocol::features::MetadataVersion;
use protocol::records::ConfigRecord;
use script::World;

#[test]
fn decisions_in_kraft_mode_match_the_golden_scripts() {
    assert!(check("scripts", World::new) >= 5);
}

/// The cases in which Apache Kafka 3.9 decides differently in ZooKeeper mode.
#[test]
fn decisions_in_zookeeper_mode_match_the_golden_scripts() {
    assert!(check("zookeeper", World::in_zookeeper_mode) >= 1);
}

/// Runs the scripts in a folder, and returns their number.
fn check(folder: &str, world: fn() -> World) -> usize {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/controller/decide").join(folder);
    let mut failed = Vec::new();
    let mut count = 0;
    for entry in std::fs::read_dir(folder).unwrap() {
        let path = entry.unwrap().path();
        let text = std::fs::read_to_string(&path).unwrap();
        let actual = run_in(world(), &text);
        count += 1;
        if actual == text {
            continue;
        }
        if std::env::var_os("UPDATE_SCRIPTS").is_some() {
            std::fs::write(&path, actual).unwrap();
        } else {
            failed.push(format!("{}:\n{}", path.display(), difference(&text, &actual)));
        }
    }
    assert!(failed.is_empty(), "{}", failed.join("\n"));
    count
}

/// The same events produce the same records and responses in both modes, except that in ZooKeeper mode more changes
/// bump the leader epoch, and therefore name the leader.
#[test]
fn kraft_and_zookeeper_mode_make_the_same_decisions_apart_from_leader_epochs() {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/controller/decide/scripts");
    // Both modes support log directories of replicas, and nothing newer.
    let level = MetadataVersion(17);
    // Brokers register in ZooKeeper, so the epochs of their registrations are left out.
    let zookeeper = Rules { leaders_see_every_change: false, ..Rules::default() };
    let without_leader = |text: &str| {
        let line = |line: &str| {
            let names_epoch = |word: &&str| word.starts_with("leader=") || word.starts_with("leader_epoch=");
            let words = line.split_whitespace().filter(|word| !names_epoch(word));
            words.collect::<Vec<_>>().join(" ")
        };
        // A change of only the leader epoch has no fields left, so drop it.
        let lines = text.lines().map(line).filter(|line| !is_bare_change(line));
        lines.collect::<Vec<_>>().join("\n")
    };
    for entry in std::fs::read_dir(folder).unwrap() {
        let path = entry.unwrap().path();
        let text = std::fs::read_to_string(&path).unwrap();
        let [kraft, zookeeper] = [Rules::default(), zookeeper.clone()]
            .map(|rules| without_leader(&run_in(World::with(rules, level), &text)));
        assert!(kraft == zookeeper, "{}:\n{}", path.display(), difference(&kraft, &zookeeper));
    }
}

/// In KRaft mode, the records of a request must fit one batch.
#[test]
fn only_kraft_mode_rejects_a_new_topic_with_more_than_10000_partitions() {
    let commands = "broker 1 unfence\ncreate-topic big partitions=10001 factor=1\n---\n";
    let is_refused = |world| run_in(world, commands).contains("POLICY_VIOLATION");
    assert_eq!((is_refused(World::new()), is_refused(World::in_zookeeper_mode())), (true, false));
}

/// After a migration from ZooKeeper, no broker is registered yet, and broker 3 never starts.
#[test]
fn first_election_after_a_migration_drops_unregistered_brokers_from_the_isr() {
    // The level after a migration.
    let mut world = World::with(Rules::default(), MetadataVersion(21));
    world.bring("orders", &[3, 1, 2]);
    world.bring("alone", &[3]);
    let known = "isr=[1, 2] elr=[] last-known=[] leader=1 leader_epoch=1 partition_epoch=1 Recovered";
    for (command, expected) in [
        ("broker 2", "  ok epoch="),
        ("broker 1 unfence", "PartitionChangeRecord orders-0 isr=[1, 2] leader=1"),
        ("show orders-0", known),
        ("show alone-0", "isr=[3] elr=[] last-known=[] leader=-1"),
    ] {
        let lines = world.run(command).join("\n");
        assert!(lines.contains(expected), "{command}: {lines}");
    }
}

#[test]
fn broker_regains_all_leaderships_after_a_heartbeat_during_fencing() {
    let mut world = World::with(Rules { partitions_per_step: 1, ..Rules::default() }, MetadataVersion(21));
    for command in ["broker 1 unfence", "create-topic t partitions=2 factor=1", "wait 9001"] {
        world.run(command);
    }
    let (_, rest) = world.step(&Event::SessionsDue);
    assert!(world.run("show t-0").concat().contains("leader=-1"));
    world.run("heartbeat 1");
    world.event(&rest.expect("the fencing goes on"));
    world.run("heartbeat 1");
    for partition in ["show t-0", "show t-1"] {
        assert!(world.run(partition).concat().contains("leader=1 "), "{partition}");
    }
}

/// Four brokers, and a topic on the first three that needs two in-sync replicas. Broker 3 is down.
fn with_a_replica_down(mut world: World) -> World {
    (1..=4).for_each(|id| drop(world.run(&format!("broker {id} unfence"))));
    world.run("create-topic t replicas=1,2,3 min.insync.replicas=2");
    world.run("heartbeat 3 want-fence");
    world
}

/// Runs the commands, and checks the state of the partition `t-0` after them.
#[track_caller]
fn assert_after(world: &mut World, commands: &[&str], expected: &str) {
    let output: Vec<String> = commands.iter().flat_map(|command| world.run(command)).collect();
    let state = world.run("show t-0").concat();
    assert!(state.contains(expected), "{state} after {output:#?}");
}

/// The offline replica is in both the original and the target assignment.
#[test]
fn offline_replica_blocks_a_reassignment_only_in_zookeeper_mode() {
    let commands = ["reassign t-0 replicas=1,4,3", "alter-isr t-0 isr=1,2,4"];
    assert_after(&mut with_a_replica_down(World::new()), &commands, "replicas=[1, 4, 3] isr=[1, 4]");
    assert_after(
        &mut with_a_replica_down(World::in_zookeeper_mode()),
        &commands,
        "replicas=[1, 4, 3, 2] isr=[1, 2, 4]",
    );
}

#[test]
fn replica_removed_by_a_reassignment_leaves_the_elr() {
    let commands = ["heartbeat 2 want-fence", "reassign t-0 replicas=4,2,3", "alter-isr t-0 isr=1,4"];
    assert_after(&mut with_a_replica_down(World::new()), &commands, "replicas=[4, 2, 3] isr=[4] elr=[2] ");
}

#[test]
fn a_reassignment_back_to_the_original_replicas_completes() {
    let world = &mut with_a_replica_down(World::new());
    let commands = [
        "reassign t-0 replicas=1,4,3",
        "reassign t-0 replicas=1,2,3",
        "heartbeat 3",
        "alter-isr t-0 isr=1,2,3",
    ];
    assert_after(world, &commands, "replicas=[1, 2, 3] isr=[1, 2, 3]");
}

#[test]
fn reassignment_removes_no_replica_while_the_leader_recovers_from_an_unclean_election() {
    let world = &mut with_a_replica_down(World::new());
    let commands = [
        "reassign t-0 replicas=4,2,3",
        "heartbeat 2 want-fence",
        "heartbeat 1 want-fence",
        "elect unclean t-0",
    ];
    assert_after(world, &commands, "Recovering");
    assert_after(world, &["alter-isr t-0 isr=4 recovering=1"], "replicas=[4, 2, 3, 1] isr=[4]");
    assert_after(world, &["alter-isr t-0 isr=4"], "replicas=[4, 2, 3] isr=[4]");
}

/// The last known leader has registered again after an unclean shutdown.
#[test]
fn last_known_leader_is_not_elected_until_it_is_unfenced() {
    let world = &mut with_a_replica_down(World::new());
    assert_after(
        world,
        &["heartbeat 2 want-fence", "heartbeat 1 want-fence", "broker 2 clean"],
        "isr=[] elr=[1, 2] ",
    );
    assert_after(world, &["broker 1", "broker 2 unfence"], "isr=[] elr=[] last-known=[1] leader=-1");
    assert_after(world, &["heartbeat 1"], "isr=[1] elr=[] last-known=[] leader=1");
}

#[test]
fn obsolete_key_in_a_topic_config_does_not_block_changes_to_other_keys() {
    let world = &mut with_a_replica_down(World::new());
    let (name, value) = ("message.format.version".to_owned(), Some("2.8".to_owned()));
    world.replay(&[ConfigRecord { resource_type: 2, resource_name: "t".to_owned(), name, value }.into()]);
    assert!(world.run("set topic:t retention.ms=1000")[0].starts_with("ConfigRecord"));
    assert!(world.run("set topic:t message.format.version=3.0")[0].contains("INVALID_CONFIG"));
}

fn is_bare_change(line: &str) -> bool {
    line.starts_with("PartitionChangeRecord") && line.split(' ').count() == 2
}

fn run_in(mut world: World, text: &str) -> String {
    let mut out = Vec::new();
    for block in text.trim_end().split("\n\n") {
        let commands: Vec<&str> = block.lines().take_while(|line| *line != "---").collect();
        out.extend(commands.iter().map(|line| (*line).to_owned()));
        let commands: Vec<&&str> = commands.iter().filter(|line| !line.starts_with('#')).collect();
        if !commands.is_empty() {
            out.push("---".to_owned());
            for command in commands {
                out.extend(world.run(command));
            }
        }
        out.push(String::new());
    }
    let mut joined = out.join("\n");
    joined.truncate(joined.trim_end().len());
    joined.push('\n');
    joined
}

fn difference(expected: &str, actual: &str) -> String {
    let mut lines = Vec::new();
    let (expected, actual): (Vec<_>, Vec<_>) = (expected.lines().collect(), actual.lines().collect());
    for i in 0..expected.len().max(actual.len()) {
        let (expected, actual) = (expected.get(i), actual.get(i));
        if expected != actual {
            lines.push(format!("{:4} - {}", i + 1, expected.unwrap_or(&"")));
            lines.push(format!("     + {}", actual.unwrap_or(&"")));
        }
    }
    lines.truncate(40);
    lines.join("\n")
}
