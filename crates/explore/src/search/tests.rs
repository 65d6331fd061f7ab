//! Runs the search against simulated test suites.

use dev::exchange::{Entry, Event, Observation, Request, WHOLE_COMMAND};

use super::*;
use crate::exit::Exit;
use crate::fixtures::{billing, commit, observation, options, orders, produce, request};
use crate::report::Report;

/// The faults of a test that makes one Produce request.
const FAULTS: usize = 6;

/// The log of a test that writes one record, and whose fault fires.
fn log(plan: &Plan, name: &str, passes: bool) -> Vec<Entry> {
    let mut events = vec![Event::Began(String::new()), Event::Observed(orders(1, 0))];
    events.extend(plan.get(name).map(|_| Event::Fired("app".to_owned())));
    events.push(if passes { Event::Passed } else { Event::Failed(String::new()) });
    events.into_iter().map(|event| (name.to_owned(), event)).collect()
}

fn loses_response(plan: &Plan, name: &str) -> bool {
    plan.get(name).is_some_and(|injection| injection.rule.then.close)
}

/// Returns the runs after the baseline, and everything except for the faults that were survived.
fn explore(flags: &[&str], mut suite: impl FnMut(&Plan) -> Vec<Vec<Entry>>) -> (usize, Vec<String>) {
    explore_runs(flags, |plan| Run::new(suite(plan), None, String::new()))
}

fn explore_runs(flags: &[&str], mut run: impl FnMut(&Plan) -> Run) -> (usize, Vec<String>) {
    let (options, accepted) = (options(flags), Accepted::default());
    let baseline = [run(&Plan::new()), run(&Plan::new())];
    let (mut search, mut runs) = (Search::new(baseline.each_ref(), None, &options, &accepted), 0);
    while let Some(plan) = search.next_plan() {
        search.record(&plan, &run(&plan));
        runs += 1;
        assert!(runs < 300, "the search does not end");
    }
    let mut lines: Vec<_> = search.left_out.iter().map(|(name, why)| format!("{name}: {why}")).collect();
    for (name, test) in &search.tests {
        let notable = test.done.iter().filter(|(_, verdict, _)| *verdict != Verdict::Survived);
        lines.extend(notable.map(|(fault, verdict, _)| format!("{name} {:?} {verdict:?}", fault.kind)));
    }
    (runs, lines)
}

#[test]
fn number_of_runs_grows_with_the_findings_but_not_with_the_tests() {
    for tests in [1, 20, 200] {
        let names = || (0..tests).map(|number| number.to_string());
        assert_eq!(
            explore(&[], |plan| names().map(|name| log(plan, &name, true)).collect()),
            (FAULTS, vec![])
        );
        let (runs, found) =
            explore(&[], |plan| names().map(|name| log(plan, &name, !loses_response(plan, &name))).collect());
        assert_eq!((runs, found.len()), (FAULTS + 2 + tests, tests));
    }
}

#[test]
fn failure_of_a_flaky_test_is_not_blamed_on_a_fault() {
    let (flaky, unrepeated) = (format!("a: {FLAKY}"), "a LostResponse NotRepeatable");
    for (failing, expected) in
        [(2..=2, &*flaky), (3..=3, unrepeated), (3..=4, unrepeated), (3..=5, "a LostResponse Unconfirmed")]
    {
        let mut numbers = 1..;
        assert_eq!(
            explore(&["--faults", "lost-response"], |plan| vec![log(
                plan,
                "a",
                !failing.contains(&numbers.next().unwrap())
            )])
            .1,
            [expected]
        );
    }
}

#[test]
fn all_faults_are_explored_even_if_the_test_runner_stops_at_the_first_failure() {
    let (_, found) = explore(&[], |plan| match loses_response(plan, "a") {
        true => vec![log(plan, "a", false)],
        false => vec![log(plan, "a", true), log(plan, "b", !loses_response(plan, "b"))],
    });
    assert_eq!(found, ["a LostResponse Failed", "b LostResponse Failed"]);
}

#[test]
fn crash_of_the_test_process_is_blamed_only_on_the_fault_that_caused_it() {
    let (_, found) = explore(&[], |plan| {
        let mut logs = ["a", "b", "c"].map(|name| log(plan, name, true));
        if loses_response(plan, "b") {
            logs.iter_mut().for_each(|log| drop(log.pop()));
        }
        logs.into()
    });
    assert_eq!(found, ["b LostResponse Failed"]);
}

/// This happens if the fault breaks an application that several tests share.
#[test]
fn fault_is_blamed_when_it_makes_a_later_test_fail() {
    let (_, found) = explore(&[], |plan| match loses_response(plan, "a") {
        true => vec![[log(plan, "a", true), log(&Plan::new(), "b", false)].concat()],
        false => vec![[log(plan, "a", true), log(plan, "b", true)].concat()],
    });
    assert_eq!(found, ["a LostResponse Failed"]);
}

#[test]
fn recovery_check_after_a_produce_fault_does_not_wait_for_offset_commits() {
    let (runs, _) = explore(&[], |plan| {
        assert!(plan.values().all(|injection| injection.baseline.committed == 0));
        let (mut log, mut seen) = (log(plan, "a", true), orders(1, 0));
        seen.groups = billing(1, 0).groups;
        log[1].1 = Event::Observed(seen);
        vec![log]
    });
    assert!(runs > 0, "no fault was injected");
}

#[test]
fn rejected_after_commit_fault_is_opt_in_when_tests_are_not_reported_individually() {
    let rejects = |flags: &[&str], name: &str| {
        let mut log = log(&Plan::new(), name, true);
        log[1].1 = Event::Observed(observation(&[commit("in", 1), produce("out")]));
        explore(flags, |_| vec![log.clone()]).1.concat().contains("RejectedAfterCommit")
    };
    assert!(rejects(&[], "a") && !rejects(&[], WHOLE_COMMAND));
    assert!(rejects(&["--faults", "rejected-after-commit"], WHOLE_COMMAND));
}

#[test]
fn no_faults_are_injected_into_writes_to_an_input_topic() {
    for (topic, runs) in [("ord*", 0), ("invoices", FAULTS)] {
        assert_eq!(explore(&["--input-topic", topic], |plan| vec![log(plan, "a", true)]).0, runs);
    }
}

#[test]
fn fault_that_never_fires_is_reported_as_not_tried() {
    let (_, found) = explore(&["--faults", "leader-move"], |_| vec![log(&Plan::new(), "a", true)]);
    assert_eq!(found, ["a LeaderMove NotTried"]);
}

#[test]
fn unnoticed_duplicate_is_a_finding_whether_or_not_the_mode_is_strict() {
    let suite = |plan: &Plan| {
        let (mut lax, mut slow) = (log(plan, "lax", true), log(plan, "slow", !loses_response(plan, "slow")));
        if loses_response(plan, "lax") {
            lax[1].1 = Event::Observed(orders(2, 1));
        }
        slow.push(("slow".to_owned(), Event::CaughtUp));
        vec![lax, slow]
    };
    for flag in ["--json", "--strict"] {
        assert_eq!(explore(&[flag], suite).1, ["lax LostResponse Failed", "slow LostResponse SlowToRecover"]);
    }
    assert_eq!(explore(&["--at-least-once"], suite).1[0], "lax LostResponse Note");
}

/// The verdicts for one test, which passes without faults, and whose fault leads to `events` and `output`.
fn verdicts(flags: &[&str], usual: &Observation, events: &[Event], output: &str) -> Vec<String> {
    let run = |plan: &Plan| {
        let (rest, output) = match plan.is_empty() {
            true => (vec![Event::Observed(usual.clone()), Event::Passed], ""),
            false => ([&[Event::Fired("app".to_owned())], events].concat(), output),
        };
        let log = [Event::Began(String::new())].into_iter().chain(rest).map(|event| ("a".to_owned(), event));
        Run::new(vec![log.collect()], None, output.to_owned())
    };
    explore_runs(flags, run).1
}

#[test]
fn a_consumer_that_does_not_commit_again_has_not_survived() {
    for (members, flag, output, expected) in [
        (0, "--json", "", "EndedEarly"),
        (0, "--strict", "", "EndedEarly"),
        (0, "--json", "Exception in thread Thread-1", "Failed"),
        (0, "--accepted=file", "Exception in thread Thread-1", "Failed"),
        (1, "--json", "", "Failed"),
        (1, "--strict", "", "Failed"),
    ] {
        let events = [Event::Observed(billing(0, 0)), Event::Passed];
        let found = verdicts(&["--faults=member-removed", flag], &billing(1, members), &events, output);
        assert_eq!(found, [format!("a MemberRemoved {expected}")]);
    }
}

#[test]
fn a_crash_that_names_no_test_is_blamed_only_on_the_fault_that_caused_it() {
    let (_, found) = explore_runs(&["--faults=lost-response"], |plan| {
        let output = if plan.contains_key("second") { "Exception in thread \"main\"" } else { "" };
        Run::new(["first", "second"].map(|name| log(plan, name, true)).into(), None, output.to_owned())
    });
    assert_eq!(found, ["second LostResponse Failed"]);
}

#[test]
fn a_rejected_record_is_a_finding_only_if_the_application_carries_on_without_it() {
    let lost = || Event::Observed(orders(0, 0));
    let failed = |message: &str| Event::Failed(message.to_owned());
    let mut read = orders(0, 0);
    read.requests = vec![Request { is_hit: true, ..produce("orders") }, request("Fetch", "orders", 0)];

    for (events, output, expected) in [
        (vec![lost(), Event::Checked, failed("records is 0")], "", Some("Failed")),
        (vec![Event::Observed(read), failed("cannot send: TOPIC_AUTHORIZATION_FAILED")], "", None),
        (
            vec![Event::Observed(orders(1, 0)), Event::Checked, failed("wrong order")],
            "Not authorized to access topics",
            Some("Failed"),
        ),
        (vec![lost(), Event::Passed], "", Some("Failed")),
        (
            vec![lost(), Event::Checked, failed("records is 0")],
            "Not authorized to access topics",
            Some("Failed"),
        ),
        (vec![lost(), failed("status 503")], "", None),
        (vec![lost(), Event::Checked, failed("TopicAuthorizationException")], "", None),
        (vec![Event::Observed(orders(1, 0)), Event::Passed], "Not authorized to access topics", None),
    ] {
        let found = verdicts(&["--faults=record-rejected"], &orders(1, 0), &events, output);
        assert_eq!(
            found,
            Vec::from_iter(expected.map(|verdict| format!("a RecordRejected {verdict}"))),
            "{events:?}"
        );
    }
}

#[test]
fn a_test_that_hangs_after_a_rejected_record_has_not_survived() {
    let (_, found) = explore_runs(&["--faults=record-rejected"], |plan| {
        let mut log = log(plan, "a", true);
        if !plan.is_empty() {
            log[1].1 = Event::Observed(orders(0, 0));
            log.pop();
        }
        Run::new(vec![log], (!plan.is_empty()).then(|| "hung for 90 s".to_owned()), String::new())
    });
    assert_eq!(found, ["a RecordRejected Failed"]);
}

#[test]
fn a_rejected_record_is_lost_if_its_input_is_committed_afterwards() {
    let seen = |records, committed| Observation {
        requests: vec![request("Fetch", "in", 0), produce("orders"), commit("in", 1)],
        groups: billing(committed, 0).groups,
        ..orders(records, 0)
    };
    for (committed, findings) in [(1, 1), (0, 0)] {
        let events = [Event::Observed(seen(0, committed)), Event::Checked, Event::Failed(String::new())];
        assert_eq!(
            verdicts(&["--faults=record-rejected"], &seen(1, 1), &events, "Not authorized to access topics")
                .len(),
            findings
        );
    }
}

#[test]
fn a_consumer_that_keeps_running_must_read_a_rejected_input_again() {
    let seen = |records, committed, later: &[Request]| {
        let first = [
            request("Fetch", "in", 0),
            Request { is_hit: true, ..produce("orders") },
            request("Fetch", "in", 2),
        ];
        Observation {
            requests: [&first, later].concat(),
            groups: billing(committed, 0).groups,
            ..orders(records, 0)
        }
    };
    let late = |offset| Request { time: 3000, ..request("Fetch", "in", offset) };
    let mut dead_letter = seen(0, 2, &[]);
    dead_letter.topics.insert("dead".to_owned(), orders(1, 0).topics["orders"].clone());

    for (now, expected) in [
        (seen(0, 0, &[late(2)]), Some("Failed")),
        (seen(0, 0, &[late(0)]), None),
        (seen(0, 0, &[]), None),
        // The group has committed the only input that the test got to send.
        (seen(0, 1, &[]), Some("Failed")),
        (dead_letter, None),
    ] {
        let events = [Event::Observed(now), Event::Failed(String::new())];
        let found = verdicts(&["--faults=record-rejected"], &seen(2, 2, &[commit("in", 2)]), &events, "");
        assert_eq!(found, Vec::from_iter(expected.map(|verdict| format!("a RecordRejected {verdict}"))));
    }
}

#[test]
fn each_kind_of_fault_is_tried_before_a_failure_is_confirmed() {
    let mut rules = Vec::new();
    explore(&[], |plan| {
        rules.extend(plan.values().map(|injection| format!("{:?}", injection.rule)));
        vec![log(plan, "a", plan.is_empty())]
    });
    assert_eq!(BTreeSet::from_iter(&rules[..FAULTS]).len(), FAULTS);
}

#[test]
fn at_least_once_excuses_a_duplicate_but_no_loss_stall_crash_or_unexplained_failure() {
    let seen = |records, duplicates, committed| Observation {
        groups: billing(committed, 1).groups,
        ..orders(records, duplicates)
    };
    for (now, output, expected) in [
        (seen(3, 1, 1), "", "Note"),
        (seen(2, 1, 1), "", "Failed"),
        (seen(3, 1, 0), "", "Failed"),
        (seen(3, 1, 1), "Exception in thread Thread-1", "Failed"),
        (seen(2, 0, 1), "", "Failed"),
    ] {
        let events = [Event::Observed(now), Event::Failed(String::new())];
        let found = verdicts(&["--faults=lost-response", "--at-least-once"], &seen(2, 0, 1), &events, output);
        assert_eq!(found, [format!("a LostResponse {expected}")], "{events:?}");
    }
}

#[test]
fn an_excused_failure_does_not_hide_a_loss_at_a_later_request() {
    let (_, found) = explore(&["--faults=lost-response", "--at-least-once"], |plan| {
        let written = match plan.get("a").map(|injection| injection.rule.after) {
            None => orders(2, 0),
            Some(0) => orders(3, 1),
            Some(_) => orders(1, 0),
        };
        let mut log = log(plan, "a", plan.is_empty());
        log[1].1 = Event::Observed(Observation { requests: vec![produce("orders"); 2], ..written });
        vec![log]
    });
    assert_eq!(found, ["a LostResponse Note", "a LostResponse Failed"]);
}

#[test]
fn a_test_that_failed_in_a_repeated_baseline_run_is_left_out_and_the_others_go_on() {
    let run = |passes| {
        Run::new(vec![log(&Plan::new(), "a", passes), log(&Plan::new(), "b", true)], None, String::new())
    };
    let (good, options, accepted) = (run(true), options(&[]), Accepted::default());
    let search = Search::new([&good; 2], Some(&run(false)), &options, &accepted);
    assert_eq!(search.left_out, [("a", FLAKY)].into());
    assert_eq!(search.active(), ["b"]);
}

#[test]
fn a_test_that_never_passes_again_after_a_fault_leaves_the_exploration_incomplete() {
    let run = |plan: &Plan, passes| Run::new(vec![log(plan, "a", passes)], None, String::new());
    let (good, options, accepted) = (run(&Plan::new(), true), options(&[]), Accepted::default());
    let mut search = Search::new([&good; 2], None, &options, &accepted);
    while let Some(plan) = search.next_plan() {
        search.record(&plan, &run(&plan, false));
    }
    assert!(search.tests["a"].is_incomplete);
}

#[test]
fn a_consumer_that_never_rejoins_is_a_finding_even_after_a_redelivery() {
    for (api, expected) in [("SyncGroup", "Note"), ("LeaveGroup", "Failed")] {
        let requests = vec![
            Request { is_hit: true, ..commit("in", 1) },
            Request { api: api.to_owned(), ..commit("in", 1) },
            request("Fetch", "in", 0),
        ];
        let events =
            [Event::Observed(Observation { requests, ..billing(1, 0) }), Event::Failed(String::new())];
        let found = verdicts(&["--faults=member-removed", "--at-least-once"], &billing(1, 0), &events, "");
        assert_eq!(found, [format!("a MemberRemoved {expected}")]);
    }
}

#[test]
fn a_consumer_that_another_tests_fault_has_stopped_is_not_blamed_on_this_test() {
    for (flag, expected) in [("--json", "Failed"), ("--accepted=file", "Failed")] {
        let (_, found) = explore(&["--faults=lost-response", flag], |plan| {
            let stalls = plan.contains_key("first");
            let mut logs = ["first", "second"].map(|name| log(plan, name, true));
            for log in &mut logs {
                log[1].1 = Event::Observed(Observation {
                    groups: billing((!stalls).into(), 1).groups,
                    ..orders(1, 0)
                });
            }
            vec![logs.concat()]
        });
        assert_eq!(found, [format!("first LostResponse {expected}")]);
    }
}

#[test]
fn a_fault_that_breaks_another_test_through_state_outside_kafka_is_the_only_finding() {
    for (first_passes, second_fires) in [(false, true), (true, true), (true, false)] {
        let (_, found) = explore(&["--faults=lost-response"], |plan| {
            let is_broken = plan.contains_key("first");
            let of_second = if is_broken && !second_fires { &Plan::new() } else { plan };
            vec![log(plan, "first", first_passes || !is_broken), log(of_second, "second", !is_broken)]
        });
        assert_eq!(found, ["first LostResponse Failed"]);
    }
}

#[test]
fn an_excused_failure_does_not_hide_that_another_fault_fails_the_command() {
    let (_, found) = explore_runs(&["--faults=lost-response", "--at-least-once"], |plan| {
        let mut excused = log(plan, "excused", !plan.contains_key("excused"));
        if plan.contains_key("excused") {
            excused[1].1 = Event::Observed(orders(2, 1));
        }
        let failure = (!plan.is_empty()).then(|| "failed".to_owned());
        Run::new(vec![excused, log(plan, "teardown", true)], failure, String::new())
    });
    assert_eq!(found, ["excused LostResponse Note", "teardown LostResponse Failed"]);
}

#[test]
fn failures_are_confirmed_before_more_faults_are_tried_if_the_budget_is_short() {
    let run = |plan: &Plan| Run::new(vec![log(plan, "a", plan.is_empty())], None, String::new());
    let (good, options, accepted) = (run(&Plan::new()), options(&[]), Accepted::default());
    let mut search = Search::new([&good; 2], None, &options, &accepted);

    for runs_left in (1..=5).rev() {
        search.allow_runs(runs_left);
        let plan = search.next_plan().unwrap();
        search.record(&plan, &run(&plan));
    }
    assert_eq!(search.findings(), 1);
}

/// Explores a suite as the command does, for at most `runs` runs after the baseline.
fn report(flags: &[&str], accepted: &str, runs: usize, mut run: impl FnMut(&Plan) -> Run) -> Report {
    let (options, accepted) = (options(flags), Accepted::parse(accepted).unwrap());
    let mut baseline = vec![run(&Plan::new()), run(&Plan::new())];
    if baseline.iter().any(|run| run.failure.is_some()) {
        baseline.push(run(&Plan::new()));
        baseline.sort_by_key(|run| run.failure.is_some());
    }

    let mut search = Search::new([&baseline[0], &baseline[1]], baseline.get(2), &options, &accepted);
    for _ in 0..runs {
        let Some(plan) = search.next_plan() else { break };
        search.record(&plan, &run(&plan));
    }
    let stopped = search.next_plan().map(|_| "the time budget ran out".to_owned());

    let mut report = Report::new(search, &baseline, stopped, &options);
    report.conclude(&accepted, &options);
    report
}

/// A run of these tests, each with whether it passes.
fn suite(plan: &Plan, tests: &[(&str, bool)]) -> Run {
    let failure = tests.iter().any(|(_, passes)| !passes).then(|| "failed".to_owned());
    Run::new(
        tests.iter().map(|(name, passes)| log(plan, name, *passes)).collect(),
        failure,
        "message".to_owned(),
    )
}

const NOTHING_ACCEPTED: &str = r#"{"accepted": []}"#;

#[test]
fn a_failure_that_the_budget_leaves_unconfirmed_is_shown_and_counted() {
    let report = report(&["--faults=lost-response"], NOTHING_ACCEPTED, 1, |plan| {
        suite(plan, &[("a", plan.is_empty())])
    });
    assert_eq!(report.exit(), Exit::Incomplete);
    for text in
        ["UNCONFIRMED a", "--replay", "| message", "0 of 1 fault broke a test; 1 failure not yet confirmed."]
    {
        assert!(report.text().contains(text), "{}", report.text());
    }
}

#[test]
fn strict_mode_needs_a_test_without_an_applicable_fault_to_be_accepted() {
    let report = report(&["--faults=lost-response", "--strict"], NOTHING_ACCEPTED, 9, |plan| {
        let mut reader = log(plan, "reader", true);
        reader[1].1 = Event::Observed(observation(&[request("Fetch", "orders", 0)]));
        Run::new(vec![log(plan, "writer", true), reader], None, String::new())
    });
    assert_eq!(report.exit(), Exit::Incomplete);
    assert!(report.text().contains("no selected fault applies to it:\n  reader"), "{}", report.text());
}

#[test]
fn strict_mode_needs_a_test_with_a_changing_name_to_be_accepted() {
    let by_prefix = r#"{"accepted": [], "unexplored": [{"test": "random[**"}]}"#;
    for (flag, accepted, expected) in [
        ("--json", NOTHING_ACCEPTED, Exit::Clean),
        ("--strict", NOTHING_ACCEPTED, Exit::Incomplete),
        ("--strict", by_prefix, Exit::Clean),
    ] {
        let mut names = (0..).map(|number| format!("random[{number}]"));
        let report =
            report(&[flag], accepted, 99, |plan| suite(plan, &[("a", true), (&names.next().unwrap(), true)]));
        assert_eq!(report.exit(), expected, "{}", report.text());
        assert!(report.text().contains("2 tests left out"), "{}", report.text());
    }
}

proptest::proptest! {
    #![proptest_config(crate::fixtures::seeded(1000))]

    /// In each run, each of three tests passes, or now and then fails or is missing.
    #[test]
    fn no_history_of_runs_exits_with_zero_without_a_passing_run_or_in_strict_mode_with_a_gap(
        history in proptest::collection::vec(proptest::array::uniform3(0..12_u8), 3..12),
        is_strict: bool,
    ) {
        const NAMES: [&str; 3] = ["a", "b", "c"];
        let (mut events, mut has_passing_run) = (history.iter().cycle(), false);
        let (mut seen, mut survivors) = (BTreeSet::new(), BTreeSet::new());

        let flags = ["--faults=lost-response", if is_strict { "--strict" } else { "--json" }];
        let mut runs = 0;
        let report = report(&flags, NOTHING_ACCEPTED, 20, |plan| {
            let present = NAMES.into_iter().zip(events.next().unwrap()).filter(|(_, event)| **event != 0);
            let tests = Vec::from_iter(present.map(|(name, event)| (name, *event > 2)));
            runs += 1;
            seen.extend(tests.iter().map(|(name, _)| *name).filter(|_| runs <= 2));
            survivors.extend(tests.iter().filter(|(name, passes)| *passes && plan.contains_key(*name)).map(|(name, _)| *name));
            has_passing_run |= plan.is_empty() && tests.iter().all(|(_, passes)| *passes);
            suite(plan, &tests)
        });

        if report.exit() == Exit::Clean {
            proptest::prop_assert!(has_passing_run);
            proptest::prop_assert!(!is_strict || seen.is_subset(&survivors), "{}", report.text());
        }
    }
}
