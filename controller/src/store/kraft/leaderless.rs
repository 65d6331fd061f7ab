//! The warnings that a node logs while its quorum has no known leader.

use std::time::Duration;

use raft::{Address, Voter, VoterSet};

/// How long an election, or the startup of the other nodes, may take before the first warning.
const WARNING_DELAY: Duration = Duration::from_secs(5);
/// The interval between warnings.
const WARNING_INTERVAL: Duration = Duration::from_secs(60);

/// Decides when a warning is due.
#[derive(Default)]
pub(super) struct Reminder {
    /// How long the quorum had been leaderless when the last warning was logged.
    warned_at: Option<Duration>,
}

impl Reminder {
    /// Checks whether a warning is due. `waited` is how long the quorum has been leaderless, or `None` if it
    /// has a leader. If a warning is due, returns `waited` in seconds.
    pub(super) fn due(&mut self, waited: Option<Duration>) -> Option<u64> {
        let Some(waited) = waited else {
            self.warned_at = None;
            return None;
        };

        let due_at = self.warned_at.map_or(WARNING_DELAY, |warned_at| warned_at + WARNING_INTERVAL);
        if waited < due_at {
            return None;
        }
        self.warned_at = Some(waited);
        Some(waited.as_secs())
    }
}

/// Advice for the operator, which depends on the voters that this node knows.
pub(super) fn remedy(voters: &VoterSet) -> String {
    let name = |voter: &Voter| match voter.endpoints.first().map(|endpoint| endpoint.address()) {
        Some(Address { host, port }) => format!("{}@{host}:{port}", voter.key.id),
        None => voter.key.id.to_string(),
    };
    let names = voters.iter().map(name).collect::<Vec<_>>().join(", ");

    match voters.len() {
        0 => "It is still trying to discover the voters through controller.quorum.bootstrap.servers. Start \
             those controllers. The first controllers of a new cluster must be formatted with --standalone \
             or --initial-controllers"
            .to_owned(),
        1 => format!("Its only voter is {names}. Start that controller"),
        count => format!(
            "{} of its {count} voters must run and reach each other: {names}. Start them together, since none is ready \
             alone. A new cluster of one node must name only this node in controller.quorum.voters",
            voters.majority()
        ),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The warning is logged after five seconds, and then once a minute.
    #[test]
    fn warning_about_a_leaderless_quorum_is_delayed_and_rate_limited() {
        let mut reminder = Reminder::default();
        for _ in 0..2 {
            let warnings = (0..130).filter_map(|second| reminder.due(Some(Duration::from_secs(second))));
            assert_eq!(warnings.collect::<Vec<_>>(), [5, 65, 125]);
            assert_eq!(reminder.due(None), None);
        }
    }
}
