//! Golden scripts for `decide`: commands, and the records and responses that they produce.

mod script;

use std::path::Path;
use std::sync::Arc;

use metadata::config::StaticConfig;
use minikafka_controller::decide::Rules;
use minikafka_controller::event::Event;
use protocol::features::MetadataVersion;
use protocol::records::{ConfigRecord, PartitionChangeRecord, Record, UnregisterBrokerRecord};
use script::World;
use scripts::World as _;

#[test]
fn decisions_in_kraft_mode_match_the_golden_scripts() {
    scripts::check("tests/controller/decide/scripts", World::new);
}

/// The cases in which Apache Kafka 3.9 decides differently in ZooKeeper mode.
#[test]
fn decisions_in_zookeeper_mode_match_the_golden_scripts() {
    scripts::check("tests/controller/decide/zookeeper", World::in_zookeeper_mode);
}

/// The same events produce the same records and responses in both modes, except that in ZooKeeper mode more changes
/// bump the leader epoch, and therefore name the leader.
#[test]
fn kraft_and_zookeeper_mode_make_the_same_decisions_apart_from_leader_epochs() {
    let dir = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/controller/decide/scripts");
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
    for entry in std::fs::read_dir(dir).unwrap() {
        let path = entry.unwrap().path();
        let text = std::fs::read_to_string(&path).unwrap();
        let [kraft, zookeeper] = [Rules::default(), zookeeper.clone()]
            .map(|rules| without_leader(&scripts::run(World::with(rules, level), &text)));
        assert!(kraft == zookeeper, "{}:\n{}", path.display(), scripts::difference(&kraft, &zookeeper));
    }
}

/// In KRaft mode, the records of a request must fit one batch.
#[test]
fn only_kraft_mode_rejects_a_new_topic_with_more_than_10000_partitions() {
    let commands = "broker 1 unfence\ncreate-topic big partitions=10001 factor=1\n---\n";
    let is_rejected = |world| scripts::run(world, commands).contains("POLICY_VIOLATION");
    assert_eq!((is_rejected(World::new()), is_rejected(World::in_zookeeper_mode())), (true, false));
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
fn redirecting_a_reassignment_in_zookeeper_mode_drops_the_replicas_that_it_added() {
    let world = &mut with_a_replica_down(World::in_zookeeper_mode());
    let first = ["reassign t-0 replicas=4,2,3", "alter-isr t-0 isr=1,2,4"];
    assert_after(world, &first, "replicas=[4, 2, 3, 1] isr=[1, 2, 4]");

    assert_after(world, &["reassign t-0 replicas=3,2"], "replicas=[3, 2, 1] isr=[1, 2] ");
    assert_after(world, &["reassign t-0"], "replicas=[3, 2, 1] isr=[1, 2] ");
}

#[test]
fn redirecting_a_reassignment_in_zookeeper_mode_keeps_the_last_replica_in_sync() {
    let world = &mut with_a_replica_down(World::in_zookeeper_mode());
    let commands = [
        "reassign t-0 replicas=4,2,3",
        "alter-isr t-0 isr=1,4",
        "heartbeat 1 want-fence",
        "reassign t-0 replicas=3,2",
    ];
    assert_after(world, &commands, "replicas=[3, 2, 1, 4] isr=[4] ");

    // It does not become an original replica, so a cancellation would need an unclean election.
    assert!(world.run("reassign t-0").concat().contains("INVALID_REPLICA_ASSIGNMENT"));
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

/// Broker 2 has all committed records, and broker 1 may have lost some in its unclean shutdown (KIP-966).
#[test]
fn last_known_leader_is_not_elected_while_the_elr_has_a_member() {
    let world = &mut with_a_replica_down(World::new());
    let commands = ["heartbeat 2 want-fence", "heartbeat 1 want-fence", "broker 1 unfence"];
    assert_after(world, &commands, "isr=[] elr=[2] last-known=[1] leader=-1");
    assert_after(world, &["heartbeat 2"], "isr=[2] elr=[] last-known=[] leader=2");
}

#[test]
fn last_known_leader_is_cleared_by_any_change_to_a_partition_that_has_a_leader() {
    let world = &mut with_a_replica_down(World::new());
    let record = PartitionChangeRecord {
        topic_id: world.topic_id("t"),
        partition_id: 0,
        last_known_elr: Some(vec![2]),
        ..PartitionChangeRecord::default()
    };
    world.replay(&[Record::PartitionChange(record)]);
    assert_after(world, &["heartbeat 3"], "last-known=[2] leader=1");
    assert_after(world, &["alter-isr t-0 isr=1,2,3"], "last-known=[] leader=1");
}

/// Level 12 of `metadata.version` is 3.6-IV0.
#[test]
fn isr_shrink_bumps_the_leader_epoch_only_before_metadata_version_3_6() {
    for (level, leader_epoch) in [(11, 1), (12, 0)] {
        let world = &mut with_a_replica_down(World::with(Rules::default(), MetadataVersion(level)));
        let leader = format!("elr=[] last-known=[] leader=1 leader_epoch={leader_epoch} ");
        assert_after(world, &[], &format!("isr=[1, 2] {leader}"));

        // An expansion keeps the leader epoch at both levels.
        assert_after(world, &["heartbeat 3", "alter-isr t-0 isr=1,2,3"], &format!("isr=[1, 2, 3] {leader}"));
    }
}

#[test]
fn reassignment_that_only_removes_a_replica_completes_immediately() {
    let world = &mut with_a_replica_down(World::new());
    assert_after(world, &["reassign t-0 replicas=1,2"], "replicas=[1, 2] isr=[1, 2] ");
}

/// The reassignment only adds a replica, and completes when that replica joins the ISR.
#[test]
fn completing_a_reassignment_without_removals_bumps_the_leader_epoch_only_in_zookeeper_mode() {
    for (mut world, leader) in [(World::new(), ""), (World::in_zookeeper_mode(), " leader=1")] {
        for command in
            ["broker 1 unfence", "broker 2 unfence", "create-topic t replicas=1", "reassign t-0 replicas=1,2"]
        {
            world.run(command);
        }
        let record = &world.run("alter-isr t-0 isr=1,2")[0];
        assert_eq!(*record, format!("PartitionChangeRecord t-0 isr=[1, 2]{leader} adding=[]"));
    }
}

/// After a migration from ZooKeeper, any member of the ISR may be the first to start.
#[test]
fn failed_election_keeps_unregistered_brokers_in_the_isr() {
    let world = &mut World::with(Rules::default(), MetadataVersion(21));
    world.bring("t", &[1, 2]);
    assert_after(world, &["broker 2", "elect unclean t-0"], "isr=[1, 2] elr=[] last-known=[] leader=-1");
}

#[test]
fn forced_leader_must_be_active_and_recovers_only_if_it_was_not_in_the_isr() {
    let world = &mut with_a_replica_down(World::new());
    assert_after(world, &["force-leader t-0 3"], "isr=[1, 2] elr=[] last-known=[] leader=1 leader_epoch=0 ");

    assert_after(world, &["force-leader t-0 2"], "isr=[1, 2] elr=[] last-known=[] leader=2 ");
    assert_after(world, &[], "Recovered");

    assert_after(world, &["heartbeat 3", "force-leader t-0 3"], "isr=[3] elr=[] last-known=[] leader=3 ");
    assert_after(world, &[], "Recovering");
}

#[test]
fn alter_partition_version_2_needs_no_broker_epochs() {
    let world = &mut with_a_replica_down(World::new());
    assert_after(world, &["heartbeat 3", "alter-isr t-0 isr=1,2,3 version=2"], "isr=[1, 2, 3] ");
}

/// KIP-704.
#[test]
fn recovering_leader_must_be_alone_in_the_isr_and_cannot_return_to_recovering() {
    let world = &mut with_a_replica_down(World::new());
    assert!(world.run("alter-isr t-0 isr=1 recovering=1")[0].contains("INVALID_REQUEST"));

    assert_after(world, &["heartbeat 3", "force-leader t-0 3"], "Recovering");
    assert!(world.run("alter-isr t-0 isr=3,1 recovering=1")[0].contains("INVALID_REQUEST"));
    assert!(world.run("alter-isr t-0 isr=3 recovering=1")[0].contains("ok leader=3"));
}

/// The metadata was restored from a backup, and the logs have leader epochs from the range of the second restore.
#[test]
fn reported_leader_epoch_advances_the_producer_ids_once() {
    let mut world = World::new();
    world.run("broker 1 unfence");
    world.run("create-topic t replicas=1");
    let advances = |world: &mut World, command| world.run(command).concat().contains("ProducerIdsRecord");
    assert!(!advances(&mut world, "alter-isr t-0 isr=1 leader-epoch=2000000"), "this is not a report");

    let report = "alter-isr unknown-0 by=1 isr=1 leader-epoch=2000000 partition-epoch=-1";
    assert_eq!(world.run(report)[0], "ProducerIdsRecord next=2000000000000");
    assert!(!advances(&mut world, report));
}

/// The ELR and the last known leader are as outdated as the rest of the restored metadata.
#[test]
fn only_a_higher_reported_leader_epoch_replaces_the_isr_and_the_elr() {
    let world = &mut with_a_replica_down(World::new());
    let before = "isr=[] elr=[1, 2] last-known=[1] leader=-1 leader_epoch=1 partition_epoch=3 ";
    assert_after(world, &["heartbeat 2 want-fence", "heartbeat 1 want-fence", "heartbeat 3"], before);

    // The epochs in a command are relative to the partition's.
    assert_after(world, &["alter-isr t-0 by=3 isr=3 partition-epoch=-4"], before);
    let after = "isr=[3] elr=[] last-known=[] leader=3 leader_epoch=3 ";
    assert_after(world, &["alter-isr t-0 by=3 isr=3 leader-epoch=1 partition-epoch=-4"], after);
}

/// With one partition per step, the second partition needs a follow-up event.
#[test]
fn rebalance_returns_every_partition_to_its_preferred_leader_once_it_is_in_the_isr() {
    let rules = Rules { partitions_per_step: 1, ..Rules::default() };
    let world = &mut World::with(rules, MetadataVersion::DEFAULT);
    let commands = ["broker 1 unfence", "broker 2 unfence", "create-topic t replicas=1,2/1,2"];
    assert_after(world, &commands, "leader=1 ");
    assert_after(world, &["heartbeat 1 want-fence", "heartbeat 1", "rebalance"], "leader=2 ");

    world.run("alter-isr t-0 isr=1,2");
    world.run("alter-isr t-1 isr=1,2");
    let records = ["PartitionChangeRecord t-0 leader=1", "PartitionChangeRecord t-1 leader=1"];
    assert_eq!(world.run("rebalance"), records);
}

#[test]
fn periodic_unclean_election_happens_only_if_the_topic_allows_it() {
    let world = &mut with_a_replica_down(World::new());
    let commands = ["heartbeat 2 want-fence", "heartbeat 1 want-fence", "heartbeat 3", "unclean-elections"];
    assert_after(world, &commands, "leader=-1");

    let name = "unclean.leader.election.enable".to_owned();
    let value = Some("true".to_owned());
    world.replay(&[ConfigRecord { resource_type: 2, resource_name: "t".to_owned(), name, value }.into()]);
    assert_after(world, &["unclean-elections"], "isr=[3] elr=[] last-known=[] leader=3 ");
}

/// In ZooKeeper mode, a registration can disappear while there is no controller to fence the broker.
#[test]
fn broker_whose_registration_is_gone_loses_its_isr_membership_and_its_leadership() {
    let world = &mut with_a_replica_down(World::in_zookeeper_mode());

    // The last member stays in the ISR, so that it can be elected again.
    for (broker_id, leader) in [(2, 1), (1, -1)] {
        let record = UnregisterBrokerRecord { broker_id, broker_epoch: world.epoch(broker_id) };
        world.replay(&[record.into()]);
        world.event(&Event::ElectionDue);
        assert_after(world, &[], &format!("isr=[1] elr=[] last-known=[] leader={leader} "));
    }
}

/// Each replica of `t-0` was in the second log directory of its broker. The brokers restart with only the first one.
#[test]
fn unclean_election_starts_an_empty_log_only_if_all_brokers_are_back_without_the_data() {
    let world = &mut World::new();
    for command in [
        "broker 2 dirs=2 unfence",
        "broker 3 dirs=2 unfence",
        "create-topic t replicas=2,3",
        "assign 2 t-0 dir=1",
        "assign 3 t-0 dir=1",
        "wait 20000",
        "broker 3",
        "broker 2 unfence",
    ] {
        world.run(command);
    }
    assert_after(world, &["elect unclean t-0"], "leader=-1");

    assert_after(world, &["heartbeat 3", "elect preferred t-0"], "leader=-1");
    assert_after(world, &["elect unclean t-0"], "isr=[2] elr=[] last-known=[] leader=2 ");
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

/// A leader whose file lacks the minimum commits alone, so a replica that has left its ISR may lack records.
#[test]
fn controllers_own_minimum_isr_makes_no_replica_eligible_unless_it_is_stored() {
    let file = [
        ("process.roles", "controller"),
        ("node.id", "9"),
        ("controller.quorum.voters", "9@h:9093"),
        ("controller.listener.names", "CONTROLLER"),
        ("listeners", "CONTROLLER://h:9093"),
        ("min.insync.replicas", "2"),
    ];
    let file = file.map(|(key, value)| (key.to_owned(), value.to_owned()));
    let fixed = Arc::new(StaticConfig::new(file.into()).unwrap());

    for (stored, expected) in [(None, "isr=[1] elr=[] "), (Some("2"), "isr=[1] elr=[2] ")] {
        let mut world = World::new();
        world.rules.fixed = Arc::clone(&fixed);
        world.replay(&[Record::Config(ConfigRecord {
            resource_type: 4,
            resource_name: String::new(),
            name: "min.insync.replicas".to_owned(),
            value: stored.map(str::to_owned),
        })]);

        let commands =
            ["broker 1 unfence", "broker 2 unfence", "create-topic t replicas=1,2", "heartbeat 2 want-fence"];
        assert_after(&mut world, &commands, expected);
    }
}
