//! `minikafka explore` without a kit. Each kit's own tests explore its example.

use std::fs;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use minikafka_tests::node::WAIT_TIMEOUT;
use minikafka_tests::setup::minikafka;
use rustix::process::{Pid, Signal, kill_process, test_kill_process};
use serde_json::{Value, json};
use tempfile::TempDir;

const FUNCTIONS: &str = r#"
tool() { "$MINIKAFKA_BIN" "$@" --bootstrap-server "$KAFKA_BOOTSTRAP_SERVERS" --topic "orders-$$"; }
order() { echo 7 | tool kafka-console-producer --producer-property "enable.idempotence=$1" --request-required-acks "${2:-all}"; }
run_number() { echo >>runs; grep -c "" runs; }
is_there_once() { tool kafka-get-offsets | grep ':1$'; }
"#;
const LOST_RESPONSE: [&str; 4] = ["--cluster", "--brokers 1", "--faults", "lost-response"];

/// The working directory of an exploration.
struct Project(TempDir);

impl Project {
    fn new() -> Self {
        let dir = TempDir::new().unwrap();
        fs::create_dir(dir.path().join("tmp")).unwrap();
        Self(dir)
    }

    fn start(&self, options: &[&str], script: &str) -> Child {
        let mut command = Command::new(minikafka());
        command.args(["explore", "--json", "--junit", "junit.xml"]).args(options);
        command.args(["--", "sh", "-c", &format!("{FUNCTIONS}{script}")]).current_dir(&self.0);
        command.env("TMPDIR", self.0.path().join("tmp")).env_remove("MINIKAFKA_BIN");
        command.stdout(Stdio::piped()).stderr(Stdio::null()).spawn().unwrap()
    }

    /// Checks the exit code, and that no directory and no process in the file `pids` is left.
    fn report(&self, child: Child, code: i32) -> Value {
        let output = child.wait_with_output().unwrap();
        let report: Value = serde_json::from_slice(&output.stdout).unwrap();
        assert_eq!(output.status.code(), Some(code), "{report:#}");
        assert_eq!(fs::read_dir(self.0.path().join("tmp")).unwrap().count(), 0);
        for pid in self.read("pids").split_whitespace() {
            assert!(test_kill_process(Pid::from_raw(pid.parse().unwrap()).unwrap()).is_err());
        }
        report
    }

    fn explore(&self, options: &[&str], script: &str, code: i32) -> Value {
        self.report(self.start(options, script), code)
    }

    fn read(&self, file: &str) -> String {
        fs::read_to_string(self.0.path().join(file)).unwrap_or_default()
    }
}

#[test]
fn explore_finds_a_fault_that_duplicates_a_record_and_can_replay_it() {
    let (project, script) = (Project::new(), "order false && is_there_once");
    let found = project.explore(&LOST_RESPONSE, script, 1)["faults"][0].take();
    assert_eq!(found["fault"], "the response to the first Produce request for topic \"orders-*\" is lost");
    assert!(found["effects"][0].as_str().unwrap().starts_with("1 record is duplicated"));
    assert!(project.read("junit.xml").contains(r#"tests="1" failures="1""#));
    let replayed =
        project.explore(&["--cluster", "--brokers 1", "--replay", found["id"].as_str().unwrap()], script, 1);
    assert_eq!(replayed["faults"][0]["rule"], found["rule"]);
    project.explore(&["--cluster", "--brokers 1", "--replay", "unknown"], script, 2);
}

#[test]
fn an_idempotent_producer_survives_all_explored_faults() {
    let report = Project::new().explore(&["--cluster", "", "--strict"], "order true && is_there_once", 0);
    let faults = report["faults"].as_array().unwrap();
    assert!(faults.iter().all(|fault| fault["verdict"] == "survived"), "{report:#}");
    let kinds: Vec<_> = faults.iter().map(|fault| fault["kind"].as_str().unwrap()).collect();
    assert_eq!(
        kinds,
        [
            "record-rejected",
            "slow-produce",
            "lost-response",
            "not-enough-replicas",
            "leader-loss",
            "leader-move"
        ],
        "{report:#}"
    );
    assert_eq!(report["advice"], json!([]));
}

#[test]
fn risky_settings_get_advice_and_a_fault_that_cannot_be_tried_is_listed() {
    let options = ["--cluster", "--brokers 1", "--faults", "leader-loss,leader-move"];
    let report = Project::new().explore(&options, "order false 1; order false; order true", 0);
    let advice: Vec<_> = report["advice"].as_array().unwrap().iter().map(|advice| &advice["kind"]).collect();
    assert_eq!(advice, ["acks-1", "no-idempotence", "producer-per-request"]);
    assert!(report["notCovered"][0]["what"].as_str().unwrap().starts_with("leader-loss for \"orders-"));
}

#[test]
fn a_test_that_stops_its_consumer_at_the_failed_commit_is_inconclusive() {
    let options = ["--cluster", "--brokers 1", "--faults", "member-removed"];
    let script =
        "order true; tool kafka-console-consumer --group billing --from-beginning --max-messages 1; true";
    let fault = Project::new().explore(&options, script, 3)["faults"][0].take();
    assert_eq!(json!([fault["verdict"], fault["exclude"]]), json!(["endedEarly", "--ignore-group billing"]));
    assert!(fault["wait"].as_str().unwrap().contains(r#"{"group": "billing", "lag": 0}"#));
}

#[test]
fn a_finding_shows_the_first_error_that_the_runs_without_faults_did_not_have() {
    let script = "echo \"ERROR no cache for $$\"; order false; is_there_once || { echo 'KeyError: 7'; seq 99; false; }";
    assert_eq!(Project::new().explore(&LOST_RESPONSE, script, 1)["faults"][0]["firstError"], "KeyError: 7");
}

#[test]
fn a_finding_does_not_show_what_a_hung_command_prints_while_it_is_being_stopped() {
    let script = "trap 'echo \"KeyError: stopped\"; exit 1' TERM
        order false; is_there_once || { echo 'waiting for one order'; sleep 600 & wait; }";
    let options = [&LOST_RESPONSE[..], &["--timeout", "10s"]].concat();
    let fault = Project::new().explore(&options, script, 1)["faults"][0].take();
    assert!(fault["output"].as_str().unwrap().ends_with("waiting for one order"), "{fault:#}");
    assert_eq!(fault["firstError"], Value::Null);
}

#[test]
fn explore_fails_at_a_duplicate_record_that_the_users_test_does_not_detect() {
    assert_eq!(Project::new().explore(&LOST_RESPONSE, "order false", 1)["faults"][0]["verdict"], "failed");
}

#[test]
fn explore_detects_a_duplicate_record_even_if_the_users_test_deletes_the_topic() {
    let report = Project::new().explore(&LOST_RESPONSE, "order false; tool kafka-topics --delete", 1);
    assert_eq!(report["faults"][0]["verdict"], "failed");
}

#[test]
fn explore_injects_only_faults_that_apply_to_the_producers_acks_setting() {
    let options = ["--cluster", "--brokers 1", "--faults", "lost-response,not-enough-replicas"];
    let faults = Project::new().explore(&options, "order false 1", 1)["faults"].take();
    assert_eq!(json!([faults[0]["kind"], faults[0]["acks"], faults[1]]), json!(["lost-response", 1, null]));
    let report = Project::new().explore(&options, "order false 0; until is_there_once; do :; done", 2);
    assert_eq!(report["error"], "none of the selected faults applies to these tests");
}

#[test]
fn an_incomplete_exploration_exits_with_an_error() {
    for (script, code, verdict) in [
        ("[ $(run_number) -gt 2 ] || order true", 2, "notTried"),
        ("[ $(run_number) -le 3 ] || { kill $PPID; sleep 600; }; order true", 3, "survived"),
        ("[ $(run_number) -le 3 ] && order true", 3, "survived"),
        // The test breaks for good before its failure is confirmed.
        ("[ $(run_number) -le 5 ] && order false && is_there_once", 3, "survived"),
    ] {
        let project = Project::new();
        assert_eq!(
            project.explore(&["--cluster", "--brokers 1"], script, code)["faults"][0]["verdict"],
            verdict
        );
        assert!(project.read("junit.xml").contains(r#"errors="1""#));
    }
}

#[test]
fn a_test_failure_that_cannot_be_reproduced_is_reported_as_not_repeatable() {
    let script = "[ $(run_number) -gt 3 ] || { order false; is_there_once || { echo 'panic: twice'; seq 99; false; }; }";
    let fault = Project::new().explore(&LOST_RESPONSE, script, 0)["faults"][0].take();
    assert_eq!(fault["verdict"], "notRepeatable");
    assert!(fault["output"].as_str().unwrap().starts_with("panic: twice"));
}

#[test]
#[cfg(target_os = "linux")]
fn a_test_command_can_kill_its_daemon_and_wait_for_the_exit() {
    let script =
        "(sleep 600 & echo $! >pids); kill $(cat pids); while kill -0 $(cat pids); do sleep 0.01; done";
    let report = Project::new().explore(&["--timeout", "30s"], script, 2);
    assert!(report["error"].as_str().unwrap().contains("never talked"), "{report:#}");
}

#[test]
fn exploration_fails_if_the_baseline_run_is_unusable() {
    for (options, script, expected) in [
        (&[][..], "true", "never talked to a cluster"),
        (&LOST_RESPONSE, "true", "never talked to a cluster"),
        (&LOST_RESPONSE, "order true; mkdir only-once", "failed (exit status: 1) without faults"),
        (&[], "kill -9 $$", "SIGKILL"),
        (&["--timeout", "1s"], "trap '' TERM; echo $$ >pids; exec sleep 600", "hung"),
        (&["--budget", "1s"], "yes", "the time budget ran out"),
        (&["--cluster", "--no-such-option"], "true", "the cluster did not start"),
    ] {
        let report = Project::new().explore(options, script, 2);
        assert!(report["error"].as_str().unwrap().contains(expected), "{report:#}");
    }
}

#[test]
fn an_exploration_stopped_by_sigterm_reports_its_untried_faults() {
    let project = Project::new();
    let child = project
        .start(&LOST_RESPONSE, "order false; is_there_once || { sleep 600 & echo $$ $! >pids; wait; }");
    let began = Instant::now();
    while project.read("pids").is_empty() && began.elapsed() < 3 * WAIT_TIMEOUT {
        std::thread::sleep(Duration::from_millis(10));
    }
    kill_process(Pid::from_child(&child), Signal::TERM).unwrap();
    let report = project.report(child, 3);
    assert_eq!(
        json!([report["stopped"], report["faults"][0]["verdict"]]),
        json!(["the exploration was interrupted", "notTried"])
    );
}

#[test]
#[cfg(target_os = "linux")]
fn daemons_started_by_the_test_command_are_killed_after_the_run() {
    let script = "setsid sh -c 'echo $$ >pids; exec sleep 600' & until [ -s pids ]; do sleep 0.01; done";
    Project::new().explore(&[], script, 2);
}

#[test]
fn explore_tries_an_outage_of_the_registry_when_a_schema_is_fetched() {
    let script = |attempts: &str| {
        format!(
            r#"order true
            curl() {{ "$MINIKAFKA_BIN" curl -fs "http://${{KAFKA_BOOTSTRAP_SERVERS}}/schema-registry$@"; }}
            curl /subjects/s/versions -H 'Content-Type: application/json' -d '{{"schema":"[]"}}'
            {attempts}"#
        )
    };
    let options = ["--cluster", "--brokers 1", "--faults", "registry-outage"];

    let report = Project::new().explore(&options, &script("curl /schemas/ids/1"), 1);
    assert!(report.to_string().contains("the Schema Registry fails for 5 seconds"), "{report:#}");
    Project::new().explore(&options, &script("until curl /schemas/ids/1; do sleep 0.5; done"), 0);
}

#[test]
fn an_accepted_finding_passes_until_its_effect_changes_and_is_stale_after_the_fix() {
    let (project, script) = (Project::new(), "order false && is_there_once");
    let with = |option| [&LOST_RESPONSE[..], &[option, "accepted.json"]].concat();
    project.explore(&with("--write-accepted"), script, 0);
    assert!(project.read("accepted.json").contains("records duplicated in orders-*"));

    let report = project.explore(&with("--accepted"), script, 0);
    assert_eq!(
        json!([report["faults"][0]["accepted"], report["stale"], report["runs"]]),
        json!([true, [], 3])
    );
    assert!(!project.read("junit.xml").contains("<failure"));

    project.explore(
        &with("--accepted"),
        &format!("{script} || {{ echo Exception in thread Thread-1; false; }}"),
        1,
    );
    let fixed = project.explore(&with("--accepted"), "order true && is_there_once", 0);
    assert_eq!(fixed["stale"][0]["request"], "Produce orders-*");
}

#[test]
fn a_command_that_fails_once_without_faults_is_named_and_explored() {
    let report = Project::new().explore(&LOST_RESPONSE, "order true; [ $(run_number) != 1 ]", 0);
    assert!(report["flaky"]["(whole command)"].is_string(), "{report:#}");
    assert_eq!(report["faults"][0]["verdict"], "survived");
}

#[test]
fn a_misplaced_or_misspelled_command_gets_a_tip() {
    for (words, tip) in [
        (&["pytest"][..], "explore -- pytest"),
        (&["pytest", "-x", "tests"], "explore -- pytest"),
        (&["go", "test"], "explore -- go"),
        (&["--", "pytset"], "Check its spelling"),
    ] {
        let output = Command::new(minikafka()).arg("explore").args(words).output().unwrap();
        let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
        assert!(output.status.code() == Some(2) && text.contains(tip), "{text}");
    }
}

#[test]
fn a_confirmed_duplicate_stands_even_if_the_test_turns_out_flaky() {
    let script = "[ $(run_number) -le 5 ] && order false && is_there_once && \
        echo 8 | \"$MINIKAFKA_BIN\" kafka-console-producer --bootstrap-server \"$KAFKA_BOOTSTRAP_SERVERS\" --topic receipts";
    let report = Project::new().explore(&LOST_RESPONSE, script, 1);
    assert_eq!(json!([report["faults"][0]["verdict"], report["incomplete"]]), json!(["failed", true]));
}
