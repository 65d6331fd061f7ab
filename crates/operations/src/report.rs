//! The output for people.

use std::collections::BTreeSet;
use std::fmt::Display;
use std::io::{Write, stderr, stdout};

use crate::health::{Finding, Severity, overall_health};
use crate::plan::{Move, Plan};
use crate::snapshot::Snapshot;
use crate::words::{count, list, size};

/// Prints plans, progress and findings.
#[derive(Debug, Default)]
pub struct Output {
    /// With `--json`, standard output is reserved for the result.
    uses_stderr: bool,
    /// The messages of [`Output::once`].
    printed: BTreeSet<String>,
}

impl Output {
    pub(crate) fn new(uses_stderr: bool) -> Self {
        Self { uses_stderr, printed: BTreeSet::new() }
    }

    pub(crate) fn line(&self, text: impl Display) {
        // Racks, paths and error messages come from the cluster, and must not control the terminal.
        let text = text.to_string().replace(char::is_control, "\u{fffd}");
        // A closed pipe is no reason to abandon the moves.
        let _ = if self.uses_stderr { writeln!(stderr(), "{text}") } else { writeln!(stdout(), "{text}") };
    }

    /// Prints a message that a retry would repeat.
    pub(crate) fn once(&mut self, text: String) {
        if self.printed.insert(text.clone()) {
            self.line(text);
        }
    }

    pub(crate) fn plan(&self, plan: &Plan) {
        let change = |before: String, after: String| {
            if before == after { before } else { format!("{before} -> {after}") }
        };
        let mut rows = vec![["BROKER", "RACK", "REPLICAS", "LEADERS", "SIZE", "ROOM"].map(str::to_owned)];
        rows.extend(plan.brokers.iter().map(|broker| {
            [
                broker.id.to_string(),
                broker.rack.clone().unwrap_or_else(|| "-".to_owned()),
                change(broker.before.replicas.to_string(), broker.after.replicas.to_string()),
                change(broker.before.leaders.to_string(), broker.after.leaders.to_string()),
                change(size(broker.before.bytes), size(broker.after.bytes)),
                broker.room_bytes.map_or_else(|| "-".to_owned(), size),
            ]
        }));
        let width = |column: usize| rows.iter().map(|row| row[column].chars().count()).max().unwrap_or(0);
        for row in &rows {
            let cells = row.iter().enumerate().map(|(column, cell)| format!("{cell:0$}   ", width(column)));
            self.line(cells.collect::<String>().trim_end());
        }

        self.line("");
        plan.notes.iter().for_each(|note| self.line(note));
        if plan.moves.is_empty() {
            return self.line("Nothing to move.");
        }
        self.line(format!(
            "The plan changes {}, and copies {} ({}).",
            count(plan.moves.len(), "partition"),
            count(plan.moves.iter().flat_map(Move::added).count(), "replica"),
            size(plan.moves.iter().map(Move::copied_bytes).sum())
        ));
    }

    pub(crate) fn summary(&self, snapshot: &Snapshot) {
        self.line(format!(
            "Brokers:      {} of {} running",
            snapshot.brokers.keys().filter(|id| snapshot.is_running(**id)).count(),
            snapshot.brokers.len()
        ));
        if let Some(quorum) = &snapshot.quorum {
            let (caught_up, voters) = (quorum.caught_up.len(), quorum.voters.len());
            self.line(format!(
                "Controllers:  {caught_up} of {voters} caught up, node {} is active",
                quorum.leader
            ));
        }
        let (partitions, topics) = (snapshot.partitions().count(), count(snapshot.topics.len(), "topic"));
        let moving = snapshot.reassignment_count().map(|moving| format!(", {moving} being reassigned"));
        self.line(format!("Partitions:   {partitions} in {topics}{}", moving.unwrap_or_default()));
        if let Some(id) = snapshot.view_of.filter(|_| snapshot.has_disagreement()) {
            self.line(format!("Metadata:     that of broker {id}, because the brokers disagree"));
        }
        self.line("");
    }

    pub(crate) fn findings(&self, findings: &[Finding], without: &BTreeSet<i32>) {
        for finding in findings {
            let label = match finding.severity {
                Severity::Problem => "PROBLEM",
                Severity::Unknown => "UNKNOWN",
                Severity::Warning => "WARNING",
            };
            self.line(format!("{label}  {}", finding.message));
        }

        let nodes = format!("node{} {}", if without.len() == 1 { "" } else { "s" }, list(without));
        self.line(match (without.is_empty(), overall_health(findings)) {
            (true, Some(true)) => "The cluster is healthy.".to_owned(),
            (true, Some(false)) => "The cluster is not healthy.".to_owned(),
            (true, None) => "The health of the cluster is unknown.".to_owned(),
            (false, Some(true)) => format!("You can stop {nodes}."),
            (false, Some(false)) => format!("Do not stop {nodes} now."),
            (false, None) => format!("It is unknown whether you can stop {nodes}."),
        });
    }
}
