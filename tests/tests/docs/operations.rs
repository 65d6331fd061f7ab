//! The recipes of `docs/operations.md` and `docs/recovery.md` are safe to paste: each runs twice, and with steps that fail.

use minikafka_tests::wait::{until, wait_for};

use crate::markdown::Document;
use crate::terminal::Terminal;

// Each recipe is found by a text that only its block has.
const BACK_UP: &str = "backups/incomplete";
const RESTORE: &str = "backups/latest/.";
const RESTORE_METADATA: &str = "metadata-restored";
const DELETE_RECORDS: &str = "delete-records";
const REMOVE_SEGMENTS: &str = "keep=";
const REPLACE_DISK: &str = "--no-initial-controllers";
const ELECT: &str = "leader-election";
const ADD_BROKER: &str = "node.id=2";
const MOVE: &str = "--throttle 20M";
const REMOVE_BROKER: &str = "drain 2";

/// Leaves a copy without its segments, as if the disk had filled up.
const PARTIAL_COPY: &str = r#"cp() { command cp "$@"; find "${@: -1}" -name '*.log' -delete; false; }"#;
const NO_FOLDER: &str = "mktemp() { false; }";
const NO_RENAME: &str = "mv() { false; }";
/// As if the node had been started in another terminal.
const NO_STOP: &str = "kill() { false; }";

/// Pastes blocks of the pages into a terminal.
struct Operator {
    pages: [Document; 2],
    terminal: Terminal,
}

impl Operator {
    /// Sets up the practice node, which is then stopped.
    fn new() -> Operator {
        let pages = ["docs/operations.md", "docs/recovery.md"].map(Document::read);
        let mut operator = Operator { pages, terminal: Terminal::open() };
        operator.run("export KAFKA_OFFSETS_TOPIC_NUM_PARTITIONS=1 KAFKA_BROKER_HEARTBEAT_INTERVAL_MS=200");
        for setup in ["node.id=1", "stop_node()"] {
            operator.run(&operator.block(setup));
        }
        operator
    }

    fn block(&self, recipe: &str) -> String {
        let blocks = self.pages.iter().flat_map(Document::examples);
        let found: Vec<_> = blocks.filter(|block| block.text.contains(recipe)).collect();
        assert_eq!(found.len(), 1, "blocks with {recipe:?}");
        found[0].text.clone()
    }

    fn run(&mut self, commands: &str) {
        self.terminal.run(commands, "a step of the test");
    }

    fn start(&mut self) {
        self.run("minikafka start server.properties &");
    }

    fn stop(&mut self) {
        self.run("stop_node $!");
    }

    fn follows(&mut self, recipe: &str) {
        assert!(self.terminal.paste(&self.block(recipe)), "{recipe} fails:\n{}", self.terminal.printed());
    }

    fn fails(&mut self, recipe: &str) {
        assert!(!self.terminal.paste(&self.block(recipe)), "{recipe} succeeds:\n{}", self.terminal.printed());
    }

    /// Pastes a recipe while the shell function `fault` replaces one of its commands.
    fn fails_with(&mut self, recipe: &str, fault: &str) {
        let (command, _) = fault.split_once("()").expect("a function");
        self.run(fault);
        self.fails(recipe);
        self.run(&format!("unset -f {command}"));
    }

    /// Checks that the recipe fails with each fault, and changes no file below `paths`.
    fn fails_and_keeps(&mut self, recipe: &str, faults: &[&str], paths: &str) {
        let before = self.checksums(paths);
        for fault in faults {
            self.fails_with(recipe, fault);
            assert_eq!(self.checksums(paths), before, "{fault}");
        }
    }

    fn checksums(&mut self, paths: &str) -> String {
        self.terminal.output_of(&format!("find {paths} -type f -exec cksum {{}} + | sort"))
    }

    fn produce(&mut self, topic: &str, value: &str) {
        self.run(&format!("echo {value} | kafka console-producer --topic {topic}"));
    }

    /// All values of a topic, separated by spaces.
    fn values(&mut self, topic: &str) -> String {
        let count = self.offset(topic, "latest") - self.offset(topic, "earliest");
        assert!(count > 0, "{topic} is empty");
        self.terminal.output_of(&format!(
            "kafka console-consumer --topic {topic} --partition 0 --offset earliest --max-messages {count}"
        ))
    }

    fn offset(&mut self, topic: &str, time: &str) -> i64 {
        let command = format!("kafka get-offsets --topic {topic} --time {time} | cut -d: -f3");
        until("an offset", || self.terminal.output_of(&command).parse().ok())
    }

    fn commit_end(&mut self, topic: &str) {
        self.run(&format!(
            "kafka consumer-groups --group g --reset-offsets --topic {topic} --to-latest --execute"
        ));
    }

    /// Each topic for which the group has an offset, followed by that offset.
    fn committed(&mut self) -> String {
        self.terminal.output_of("kafka consumer-groups --group g --describe | awk '/^g / {print $2, $4}'")
    }

    fn replicas_of_orders(&mut self) -> String {
        self.terminal.output_of("kafka topics --describe --topic orders | grep -o 'Replicas: [0-9,]*'")
    }
}

/// Earlier backups stay unchanged.
#[test]
fn a_restore_uses_the_latest_backup() {
    let mut operator = Operator::new();
    operator.follows(BACK_UP);
    operator.run("first=backups/$(readlink backups/latest)");
    let first = operator.checksums("$first");

    operator.start();
    operator.produce("orders", "milk");
    operator.stop();
    operator.follows(BACK_UP);

    // The first restore finds no data, and the second a running node.
    operator.run("rm -r data");
    for _ in 0..2 {
        operator.follows(RESTORE);
        operator.start();
        assert_eq!(operator.values("orders"), "tea milk");
        operator.produce("orders", "sugar");
    }
    operator.run("grep -q sugar restore.*/old/a/orders-0/*.log");
    assert_eq!(operator.checksums("$first"), first);
}

#[test]
fn a_failed_backup_does_not_add_or_change_any_completed_backup() {
    let mut operator = Operator::new();
    operator.follows(BACK_UP);
    let backups = "backups/[0-9]* backups/latest/";
    let before = operator.checksums(backups);
    operator.fails_and_keeps(BACK_UP, &[NO_FOLDER, PARTIAL_COPY, NO_RENAME], backups);

    // A disk that is not mounted can be copied without an error.
    for accident in ["rm -r data/b; mkdir data/b", "rm -r data"] {
        operator.run(accident);
        operator.fails(BACK_UP);
        assert_eq!(operator.checksums(backups), before, "{accident}");
    }
}

#[test]
fn a_failed_restore_keeps_the_current_data() {
    let mut operator = Operator::new();
    // There is no backup yet.
    operator.fails(RESTORE);
    operator.fails(RESTORE_METADATA);

    operator.follows(BACK_UP);
    operator.start();
    operator.produce("newer", "milk");
    operator.fails_with(RESTORE, NO_STOP);
    operator.fails_with(RESTORE_METADATA, NO_STOP);

    operator.stop();
    operator.fails_and_keeps(RESTORE, &[NO_FOLDER, PARTIAL_COPY, NO_RENAME], "data");
    operator.fails_and_keeps(RESTORE_METADATA, &[NO_FOLDER, PARTIAL_COPY], "data");
    operator.fails_with(RESTORE_METADATA, NO_RENAME);

    operator.start();
    assert_eq!(["orders", "newer"].map(|topic| operator.values(topic)), ["tea", "milk"]);
}

/// Offsets committed after the backup are kept too, but only for topics that are in the backup.
#[test]
fn a_metadata_restore_keeps_records_written_after_the_backup() {
    let mut operator = Operator::new();
    operator.start();
    operator.commit_end("orders");
    operator.stop();
    operator.follows(BACK_UP);

    operator.start();
    for topic in ["orders", "newer"] {
        operator.produce(topic, "milk");
        operator.commit_end(topic);
    }

    // Formatting gives the voter another directory id, as on a new disk.
    operator.stop();
    operator.run("rm -r data/a/{__cluster_metadata-0,meta.properties}");
    operator.run("minikafka storage format -t $cluster -c server.properties --ignore-formatted --no-initial-controllers");

    for number in ["1", "2"] {
        operator.follows(RESTORE_METADATA);
        assert_eq!(operator.terminal.output_of("cat data/a/metadata-restored"), number);
        operator.start();
        assert_eq!(operator.values("orders"), "tea milk");
        wait_for("only the offset of orders is left", || operator.committed() == "orders 2");
    }
}

#[test]
fn freeing_space_removes_only_the_records_before_the_chosen_offset() {
    let mut operator = Operator::new();
    operator.start();

    // A plan from an earlier day, which deletes everything, cannot be overwritten.
    operator.run(
        r#"echo '{"version":1,"partitions":[{"topic":"clicks","partition":0,"offset":-1}]}' >delete.json"#,
    );
    assert!(!operator.terminal.paste(&format!("(set -o noclobber\n{})", operator.block(DELETE_RECORDS))));
    for _ in 0..2 {
        operator.follows(DELETE_RECORDS);
        assert_eq!(operator.values("clicks"), "cart pay");
    }

    for _ in 0..2 {
        operator.follows(REMOVE_SEGMENTS);
        operator.start();
        assert_eq!(operator.values("clicks"), "pay");
    }
}

#[test]
fn a_failed_removal_of_old_segments_leaves_no_gap_in_the_log() {
    let mut operator = Operator::new();
    operator.start();
    let oldest_stays = r#"rm() { [[ $1 != *00.log ]] && command rm "$1"; }"#;
    operator.fails_and_keeps(REMOVE_SEGMENTS, &[NO_STOP, oldest_stays], "data/b/clicks-0/*.log");

    let mistyped = operator.block(REMOVE_SEGMENTS).replace("002", "020");
    assert!(!operator.terminal.paste(&mistyped));

    operator.start();
    assert_eq!(operator.values("clicks"), "home cart pay");
}

/// The files of the failed disk are moved aside, not deleted.
#[test]
fn replacing_a_failed_disk_keeps_the_topics_on_the_healthy_disk() {
    let mut operator = Operator::new();
    operator.start();
    operator.fails_and_keeps(REPLACE_DISK, &[NO_STOP, NO_FOLDER, NO_RENAME], "data/b/clicks-0/*.log");
    operator.fails_with(REPLACE_DISK, "minikafka() { false; }");

    for value in ["first", "second"] {
        operator.follows(REPLACE_DISK);
        operator.start();
        operator.follows(ELECT);
        operator.produce("clicks", value);
        operator.follows(ELECT);
        assert_eq!(["orders", "clicks"].map(|topic| operator.values(topic)), ["tea", value]);
    }
    operator.run("grep -q home failed.*/b/clicks-0/*.log");
}

#[test]
fn a_broker_is_removed_only_when_it_has_no_replicas() {
    let mut operator = Operator::new();
    operator.start();

    for topic in ["first", "second"] {
        operator.run(&operator.block(ADD_BROKER));
        operator.follows(MOVE);
        operator.run("kafka topics --describe | grep 'Leader: 2'");
        operator.run(&format!("kafka topics --create --topic {topic} --replica-assignment 2"));

        operator.run("kafka topics --create --topic replicated --replica-assignment 1:2");
        operator.fails(REMOVE_BROKER);
        operator.produce(topic, "served");

        operator.run("kafka topics --delete --topic replicated");
        operator.follows(REMOVE_BROKER);
        assert_eq!(["orders", topic].map(|topic| operator.values(topic)), ["tea", "served"]);
        assert_eq!(operator.replicas_of_orders(), "Replicas: 1");
    }
}

#[test]
fn the_diagnostic_and_feature_upgrade_commands_can_be_run_twice() {
    let mut operator = Operator::new();
    operator.start();
    for recipe in ["find-hanging", "--wait 10m &&", "features upgrade"] {
        operator.follows(recipe);
        operator.follows(recipe);
    }
    assert_eq!(operator.values("orders"), "tea");
}
