//! The result of an exploration, as text, JSON and JUnit XML.
//!
//! Invariant: names and output come from the tests, so they are escaped in every format.

mod escape;
mod item;
mod snippet;

use std::collections::{BTreeMap, BTreeSet};

use serde::Serialize;

pub(crate) use self::escape::printable_lines;
use self::escape::{printable, xml};
use self::item::Item;
use crate::accepted::{Accepted, Entry};
use crate::advice::{Advice, advice};
use crate::coverage::{Gap, gaps, name_list};
use crate::exit::{self, Exit, History, Standing};
use crate::options::Options;
use crate::outcome::{Run, last_lines};
use crate::search::{FLAKY, Search, UNSTABLE_NAME};
use crate::verdict::Verdict;

/// How many tests or faults the text lists for each reason to skip them.
const MAX_LISTED: usize = 5;
const UNACCEPTED_REMEDY: &str = "\n--strict needs each of these tests to be explored, or listed under \"unexplored\" in the \
    accepted file. If a name changes from run to run, give the test a fixed id, or end its entry with **.\n";

#[derive(Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Report {
    /// What is wrong even without faults.
    error: Option<String>,
    /// Why the exploration ended early.
    stopped: Option<String>,
    /// Whether there is a test or a fault without a result that would make the exit code 3.
    incomplete: bool,
    pub(crate) runs: usize,
    tests: usize,
    /// Without the accepted ones.
    findings: usize,
    faults: Vec<Item>,
    /// The accepted findings that did not occur.
    stale: Vec<Entry>,
    /// The reason for each test that was not explored.
    left_out: BTreeMap<String, &'static str>,
    /// The failure message of each test that was explored, but has also failed without a fault.
    flaky: BTreeMap<String, String>,
    advice: Vec<Advice>,
    not_covered: Vec<Gap>,
    /// The reason for each test that keeps `--strict` from exiting with 0.
    unaccepted: BTreeMap<String, &'static str>,
    #[serde(skip)]
    history: History,
    /// The reason for each test that uses the cluster, but was not explored.
    #[serde(skip)]
    unexplored: BTreeMap<String, &'static str>,
    /// The tests whose exploration ended early.
    #[serde(skip)]
    unfinished: BTreeSet<String>,
    /// The tests in `flaky` that were explored all the same.
    #[serde(skip)]
    explored_though_flaky: BTreeSet<String>,
    /// The entries under `unexplored` in the accepted file that no test needs.
    stale_unexplored: Vec<String>,
}

impl Report {
    pub(crate) fn failed(problem: &str, output: &str) -> Self {
        let output = last_lines(output);
        let error = if output.is_empty() {
            problem.to_owned()
        } else {
            format!("{problem}. The output ends with:\n{output}")
        };
        Self { error: Some(error), ..Self::default() }
    }

    /// The report of an exploration that has ended before its first fault.
    pub(crate) fn stopped(why: &str, has_passing_run: bool, output: &str) -> Self {
        let why = format!("{why} before the command had run twice without faults");
        let mut report = if has_passing_run { Self::default() } else { Self::failed(&why, output) };
        (report.stopped, report.history.has_passing_run) = (Some(why), has_passing_run);
        report
    }

    pub(crate) fn new(
        mut search: Search<'_>,
        baseline: &[Run],
        stopped: Option<String>,
        options: &Options,
    ) -> Self {
        search.give_up(stopped.as_deref().unwrap_or_default());
        let mut report = match broken_run(baseline) {
            Some((how, run)) => Self::failed(&format!("the command {how} without faults"), &run.output),
            None if search.tests.is_empty() => Self::failed("no test could be explored", ""),
            None => Self::default(),
        };
        report.history.has_passing_run = baseline.iter().any(|run| run.failure.is_none());
        (report.stopped, report.tests) = (stopped, search.tests.len());
        report.not_covered = gaps(&search, options);
        report.advice = advice(search.tests.values().map(|test| test.baseline), options);
        report.left_out = search.left_out.into_iter().map(|(name, why)| (name.to_owned(), why)).collect();

        let names = Vec::from_iter(search.tests.keys().copied());
        for (name, test) in search.tests {
            report.unfinished.extend(test.is_incomplete.then(|| name.to_owned()));
            report.flaky.extend(test.flaky_output.map(|output| (name.to_owned(), output)));
            report.faults.extend(test.done.into_iter().map(|done| Item::new(name, test.kit, done, options)));
        }

        if let Some(repeated) = baseline.get(2) {
            let failed = repeated
                .tests
                .iter()
                .filter(|(name, test)| !test.has_passed() && !report.left_out.contains_key(*name));
            for (name, _) in Vec::from_iter(failed) {
                let was_given_up = report.flaky.insert(name.clone(), repeated.excerpt(name)).is_some();
                report.explored_though_flaky.extend((!was_given_up).then(|| name.clone()));
            }
        }
        report.unexplored = report.find_unexplored(&names, baseline);

        if report.with(Verdict::NotTried).count() == report.faults.len() && report.unfinished.is_empty() {
            let why = if report.faults.is_empty() {
                "none of the selected faults applies to these tests"
            } else {
                "no fault could be tried"
            };
            report.error.get_or_insert_with(|| why.to_owned());
        }
        report
    }

    /// `tests` are those that pass without faults.
    fn find_unexplored(&self, tests: &[&str], baseline: &[Run]) -> BTreeMap<String, &'static str> {
        let uses_cluster = |test: &str| baseline.iter().any(|run| run.may_use_cluster(test));
        let mut unexplored = BTreeMap::new();

        // Start with all tests, and take out those that a fault has hit or that ran out of time.
        unexplored.extend(
            tests
                .iter()
                .filter(|test| uses_cluster(test))
                .map(|test| (*test, "no selected fault applies to it")),
        );
        unexplored.extend(self.faults.iter().map(|item| (item.test.as_str(), "none of its faults fired")));
        let hit = self.faults.iter().filter(|item| item.verdict != Verdict::NotTried).map(|item| &item.test);
        for test in hit.chain(&self.unfinished) {
            unexplored.remove(test.as_str());
        }

        unexplored.extend(self.flaky.keys().map(|test| (test.as_str(), FLAKY)));
        let left_out = self.left_out.iter().filter(|(test, _)| uses_cluster(test));
        unexplored.extend(left_out.map(|(test, why)| (test.as_str(), *why)));
        unexplored.into_iter().map(|(test, why)| (test.to_owned(), why)).collect()
    }

    /// The unexplored tests that an entry in the accepted file would find again, each with the reason. If the
    /// command is broken, that says nothing lasting about its tests.
    pub(crate) fn lasting_gaps(&self) -> impl Iterator<Item = (&str, &'static str)> {
        let lasting =
            self.unexplored.iter().filter(|(_, why)| self.error.is_none() && **why != UNSTABLE_NAME);
        lasting.map(|(test, why)| (test.as_str(), *why))
    }

    pub(crate) fn results(&self) -> impl Iterator<Item = &Entry> {
        self.faults.iter().map(|item| &item.entry)
    }

    /// Sets the accepted findings aside, and counts what remains.
    pub(crate) fn conclude(&mut self, accepted: &Accepted, options: &Options) {
        for item in &mut self.faults {
            item.accepted = accepted.covers(&item.entry);
        }
        self.findings = self.with(Verdict::Failed).count();

        // A replay is about one fault, so the other tests need not be explored.
        self.history.is_strict = options.strict && options.replay.is_none();
        self.history.has_error = self.error.is_some();
        self.history.tests = self.standings(accepted);
        if self.history.is_strict {
            self.unaccepted = self.unexplored.clone();
            self.unaccepted.retain(|test, _| !accepted.allows_unexplored(test));
        }

        // A finding decides the exit code, but the report still says what is missing.
        let given_up = self.flaky.len() - self.explored_though_flaky.len();
        self.incomplete = self.exit() == Exit::Incomplete
            || self.history.tests.contains(&Standing::Inconclusive)
            || !self.unfinished.is_empty()
            || given_up > 0 && given_up == self.tests
            || !self.unaccepted.is_empty();

        if self.error.is_none() && options.replay.is_none() && self.tests > 0 {
            let stale =
                accepted.entries.iter().filter(|entry| options.selects(entry.fault) && self.is_stale(entry));
            self.stale = stale.cloned().collect();
            self.stale_unexplored = accepted.unneeded_unexplored(&Vec::from_iter(self.unexplored.keys()));
        }
    }

    /// An entry whose fault did not get its chance, or fails in another way, is not stale.
    fn is_stale(&self, entry: &Entry) -> bool {
        let may_apply = |found: &Entry| {
            entry.covers(found)
                || entry.has_same_fault(found)
                    && matches!(found.verdict, Verdict::NotTried | Verdict::Unconfirmed | Verdict::Failed)
        };
        !self.left_out.contains_key(&entry.test) && !self.results().any(may_apply)
    }

    /// What happened to each test that has a fault or is unexplored.
    fn standings(&self, accepted: &Accepted) -> Vec<Standing> {
        let mut verdicts = BTreeMap::<&str, BTreeSet<_>>::new();
        verdicts.extend(self.unexplored.keys().map(|test| (test.as_str(), BTreeSet::new())));
        for item in &self.faults {
            verdicts.entry(&item.test).or_default().extend((!item.accepted).then_some(item.verdict));
        }

        let open = [Verdict::Unconfirmed, Verdict::EndedEarly, Verdict::SlowToRecover].into();
        let standing = |(test, verdicts): (&str, BTreeSet<Verdict>)| match () {
            () if verdicts.contains(&Verdict::Failed) => Standing::Broken,
            () if self.unfinished.contains(test) || !verdicts.is_disjoint(&open) => Standing::Inconclusive,
            () if self.explored_though_flaky.contains(test) => {
                Standing::Flaky { is_accepted: accepted.allows_unexplored(test) }
            }
            () if self.unexplored.contains_key(test) => {
                Standing::Unexplored { is_accepted: accepted.allows_unexplored(test) }
            }
            () => Standing::Explored,
        };
        verdicts.into_iter().map(standing).collect()
    }

    pub(crate) fn exit(&self) -> Exit {
        exit::decide(&self.history)
    }

    /// The faults with this verdict that are not accepted.
    fn with(&self, verdict: Verdict) -> impl Iterator<Item = &Item> {
        self.faults.iter().filter(move |item| item.verdict == verdict && !item.accepted)
    }

    pub(crate) fn text(&self) -> String {
        let mut text = String::new();
        for verdict in [
            Verdict::Failed,
            Verdict::Unconfirmed,
            Verdict::EndedEarly,
            Verdict::SlowToRecover,
            Verdict::NotRepeatable,
        ] {
            // The same fault at a later request tells nothing new.
            let mut shown = BTreeSet::new();
            let items = self
                .with(verdict)
                .filter(|item| shown.insert((&item.test, item.kind, item.rule["when"].to_string())));
            text.extend(items.map(|item| format!("\n{}", item.text())));
        }
        for (test, output) in &self.flaky {
            text += &format!("\nFLAKY {}\n{}", printable(test), printable_lines(output, "  | "));
        }
        text += &self.excused_text();
        text += &self.advice_text();

        let left_out = self.left_out.iter().filter(|(test, _)| !self.unaccepted.contains_key(*test));
        text += &grouped("Left out", left_out.map(|(test, why)| (*why, test.clone())));
        text += &grouped(
            "Not tried",
            self.with(Verdict::NotTried).map(|item| (item.note(), format!("{}: {}", item.test, item.fault))),
        );
        if !self.unaccepted.is_empty() {
            text += &grouped("Not explored", self.unaccepted.iter().map(|(test, why)| (*why, test.clone())));
            text += UNACCEPTED_REMEDY;
        }
        if let Some(error) = &self.error {
            text += &format!("\nError: {}", printable_lines(error, "  | ").trim_start_matches([' ', '|']));
        }

        text + &self.summary() + &self.gaps_text()
    }

    fn excused_text(&self) -> String {
        let excused = self.faults.iter().filter(|item| item.accepted || item.verdict == Verdict::Note);
        let stale = self.stale.iter().map(|Entry { test, fault, request, .. }| {
            let advice = match self.faults.iter().any(|item| item.test == *test) {
                true => "Remove its entry if it is fixed",
                false => "This command has no such test to explore",
            };
            let (test, fault, request) = (printable(test), fault.name(), printable(request));
            format!(
                "\nSTALE {test}\n  The accepted finding for {fault} at {request} did not occur. {advice}.\n"
            )
        });
        let unneeded = self.stale_unexplored.iter().map(|test| {
            format!(
                "\nSTALE {}\n  It is listed under \"unexplored\", but no test needs that entry.\n",
                printable(test)
            )
        });
        excused.map(|item| format!("\n{}", item.text())).chain(stale).chain(unneeded).collect()
    }

    fn advice_text(&self) -> String {
        let lines = self.advice.iter().map(|Advice { client, names, problem, fix, .. }| {
            let line = format!("Client \"{client}\" {problem} ({})", name_list(names.iter()));
            format!("\nADVICE {}\n  Fix: {fix}\n", printable(&line))
        });
        lines.collect()
    }

    fn gaps_text(&self) -> String {
        let lines = self
            .not_covered
            .iter()
            .map(|gap| format!("  {}: {}\n", printable(&gap.what), printable(&gap.remedy)));
        let heading = (!self.not_covered.is_empty()).then(|| "\nNot covered:\n".to_owned());
        heading.into_iter().chain(lines).collect()
    }

    fn summary(&self) -> String {
        if self.faults.is_empty() && self.left_out.is_empty() {
            let stopped = self.stopped.as_ref().filter(|_| self.error.is_none());
            return stopped.map(|why| format!("\nNothing was explored: {why}.\n")).unwrap_or_default();
        }

        let number = |verdict| self.with(verdict).count();
        let tried = self.faults.len() - number(Verdict::NotTried);
        let mut parts = vec![format!("{} of {} broke a test", self.findings, count(tried, "fault"))];

        // What is missing is counted with its noun, and the other verdicts as shares of the tried faults.
        for (number, noun, label) in [
            (self.faults.iter().filter(|item| item.accepted).count(), None, "accepted"),
            (number(Verdict::EndedEarly), None, "inconclusive because the test ended early"),
            (number(Verdict::SlowToRecover), None, "slow to recover"),
            (number(Verdict::NotRepeatable), None, "not repeatable"),
            (number(Verdict::Note), None, "allowed by --at-least-once"),
            (number(Verdict::Unconfirmed), Some("failure"), "not yet confirmed"),
            (number(Verdict::NotTried), Some("fault"), "not tried"),
            (self.left_out.len(), Some("test"), "left out"),
            (self.flaky.len(), Some("test"), "flaky"),
        ] {
            let amount = noun.map_or_else(|| number.to_string(), |noun| count(number, noun));
            parts.extend((number > 0).then(|| format!("{amount} {label}")));
        }
        format!(
            "\n{}.{}\n",
            parts.join("; "),
            if self.incomplete { " The exploration is incomplete." } else { "" }
        )
    }

    pub(crate) fn junit(&self) -> String {
        let case = |test: &str, name: &str, body: &str| {
            format!("  <testcase classname=\"{}\" name=\"{}\">{body}</testcase>\n", xml(test), xml(name))
        };
        let skipped = |why: &str| format!("<skipped message=\"{}\"/>", xml(why));
        let mut cases = Vec::new();
        for item in &self.faults {
            let body = match item.verdict {
                Verdict::Failed if !item.accepted => {
                    format!("<failure message=\"{}\">{}</failure>", xml(&item.fault), xml(&item.text()))
                }
                Verdict::NotTried => skipped(item.note()),
                Verdict::Survived => String::new(),
                _ => format!("<system-out>{}</system-out>", xml(&item.text())),
            };
            cases.push(case(&item.test, &item.fault, &body));
        }
        cases.extend(self.left_out.iter().map(|(test, why)| case(test, "without faults", &skipped(why))));
        let error = self.error.as_deref().or(self.incomplete.then_some("the exploration is incomplete"));
        cases.extend(error.map(|error| {
            case("minikafka explore", "exploration", &format!("<error message=\"{}\"/>", xml(error)))
        }));
        format!(
            "<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n\
             <testsuite name=\"minikafka explore\" tests=\"{}\" failures=\"{}\" errors=\"{}\" skipped=\"{}\">\n{}  <system-out>{}</system-out>\n</testsuite>\n",
            cases.len(),
            self.findings,
            u8::from(error.is_some()),
            self.with(Verdict::NotTried).count() + self.left_out.len(),
            cases.concat(),
            xml((self.advice_text() + &self.gaps_text()).trim_start()),
        )
    }
}

/// Returns a run without faults that shows the command to be broken, and how it has failed. A failure is
/// excused only if the command has passed in another run, and the tests that have failed are flaky.
fn broken_run(baseline: &[Run]) -> Option<(&str, &Run)> {
    let has_passed = baseline.iter().any(|run| run.failure.is_none());
    let mut unexcused =
        baseline.iter().take(2).filter(|run| !has_passed || !run.has_only_flaky_failures(baseline));
    unexcused.find_map(|run| Some((run.failure.as_deref()?, run)))
}

/// Lists entries under their reasons.
fn grouped<'a>(heading: &str, entries: impl Iterator<Item = (&'a str, String)>) -> String {
    let mut groups = BTreeMap::<_, Vec<_>>::new();
    entries.for_each(|(why, entry)| groups.entry(why).or_default().push(entry));
    let mut text = String::new();
    for (why, entries) in groups {
        text += &format!("\n{heading}, because {}:\n", printable(why));
        text.extend(entries.iter().take(MAX_LISTED).map(|entry| format!("  {}\n", printable(entry))));
        if entries.len() > MAX_LISTED {
            text += &format!("  and {} more, which --json lists\n", entries.len() - MAX_LISTED);
        }
    }
    text
}

pub(crate) fn count(number: usize, noun: &str) -> String {
    format!("{number} {noun}{}", if number == 1 { "" } else { "s" })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reports_escape_control_characters_and_xml() {
        let text = "<b a=\"&\">\u{1b}[2J\0\u{ffff}\nFAILED forged";
        let report =
            Report { left_out: [(text.to_owned(), "why")].into(), ..Report::failed("it failed", text) };
        for rendered in [report.text(), report.junit()] {
            assert!(
                !rendered.contains(['\u{1b}', '\0', '\u{ffff}']) && !rendered.contains("\nFAILED"),
                "{rendered}"
            );
        }
        assert!(report.junit().contains(r#"classname="&lt;b a=&quot;&amp;&quot;&gt;\u{1b}[2J"#));
    }
}
