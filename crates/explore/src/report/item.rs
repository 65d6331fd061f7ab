//! What the report says about one fault of one test.

use serde::Serialize;
use serde_json::Value;

use super::escape::{printable, printable_lines};
use super::snippet;
use crate::accepted::Entry;
use crate::fault::{Fault, Kind};
use crate::options::{Options, option};
use crate::verdict::{Evidence, Verdict};

#[derive(Serialize)]
pub(super) struct Item {
    id: String,
    pub(super) test: String,
    pub(super) kind: Kind,
    pub(super) fault: String,
    pub(super) verdict: Verdict,
    pub(super) accepted: bool,
    #[serde(skip)]
    pub(super) entry: Entry,
    #[serde(flatten)]
    pub(super) evidence: Evidence,
    pub(super) rule: Value,
    fix: &'static str,
    /// The option that keeps the fault from a client of the test.
    exclude: String,
    replay: String,
    /// The line that injects the fault. It is empty unless the test then tells the bug from the fix.
    code: String,
    /// The line that gives the application time to recover.
    wait: Option<String>,
}

impl Item {
    pub(super) fn new(
        test: &str,
        kit: &str,
        (fault, verdict, evidence): (Fault, Verdict, Evidence),
        options: &Options,
    ) -> Self {
        let rule = snippet::compact(&fault.rule);
        let can_be_accepted = !fault.kind.rejects_record() && !evidence.is_unnoticed;
        Self {
            test: test.to_owned(),
            kind: fault.kind,
            fault: fault.description(),
            verdict,
            accepted: false,
            entry: Entry::new(test, &fault, verdict, &evidence),
            fix: fault.kind.fix(&evidence.harms),
            exclude: option(fault.exclusion.0, &fault.exclusion.1),
            replay: options.replay_command(&fault.id),
            code: if can_be_accepted { snippet::injection(kit, rule.clone()) } else { String::new() },
            wait: evidence.awaitable.as_ref().map(|group| snippet::wait(kit, group)),
            id: fault.id,
            evidence,
            rule,
        }
    }

    pub(super) fn note(&self) -> &str {
        self.evidence.note.as_deref().unwrap_or_default()
    }

    pub(super) fn text(&self) -> String {
        let (heading, result) = match self.verdict {
            _ if self.accepted => ("ACCEPTED", ""),
            Verdict::Note => ("NOTE", ""),
            Verdict::EndedEarly => {
                ("ENDED EARLY", "the test passed, but ended before the application could recover")
            }
            Verdict::SlowToRecover => {
                ("SLOW TO RECOVER", "the application finished its work after the test had given up")
            }
            Verdict::NotRepeatable => ("NOT REPEATABLE", self.note()),
            Verdict::Unconfirmed => ("UNCONFIRMED", self.note()),
            _ => ("FAILED", self.note()),
        };

        let Evidence { client, acks, effects, output, first_error, is_error_uncertain, .. } = &self.evidence;
        let mut client = client.as_deref().filter(|id| !id.is_empty()).unwrap_or("(no client id)").to_owned();
        client.extend(acks.map(|acks| format!(", with acks={acks}")));
        client += &format!(" (if the test itself made this request, add {})", self.exclude);
        let error_label =
            if *is_error_uncertain { "First new error (of any test):" } else { "First new error:" };

        let (fault, effects) = (format!("{} ({})", self.fault, self.kind.name()), effects.join("; "));
        if self.accepted || self.verdict == Verdict::Note {
            return section(heading, &self.test, &[("Fault: ", &fault), ("Effect:", &effects)])
                + &printable_lines(output, "  | ");
        }

        let (remedy_label, remedy) = self.remedy();
        let rows = [
            ("Fault: ", fault.as_str()),
            ("Client:", &client),
            ("Effect:", &effects),
            ("Result:", result),
            (error_label, first_error.as_deref().unwrap_or_default()),
            (remedy_label, remedy),
            ("Replay:", &self.replay),
            ("Keep it as a test:", self.how_to_keep()),
        ];
        section(heading, &self.test, &rows) + &printable_lines(output, "  | ")
    }

    fn remedy(&self) -> (&'static str, &str) {
        match self.verdict {
            Verdict::EndedEarly => {
                let wait = self.wait.as_deref().unwrap_or("a wait until the group has committed its offsets");
                ("Add before the test stops the application:", wait)
            }
            _ => ("Usual fix:", self.fix),
        }
    }

    fn how_to_keep(&self) -> &str {
        match self.verdict {
            Verdict::Failed if !self.code.is_empty() => &self.code,
            Verdict::Failed => {
                "run the replay command in CI; no line in this test can tell the bug from its fix"
            }
            _ => "",
        }
    }
}

fn section(heading: &str, test: &str, rows: &[(&str, &str)]) -> String {
    let mut text = format!("{heading} {}\n", printable(test));
    for (label, value) in rows.iter().filter(|(_, value)| !value.is_empty()) {
        text += &format!("  {label} {}\n", printable(value));
    }
    text
}
