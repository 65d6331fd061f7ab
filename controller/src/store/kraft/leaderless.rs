//! The warnings that a node logs while its quorum has no known leader.

use std::time::Duration;

use raft::{Address, Voter, VoterSet};

/// An election, or the start of the other nodes, may take this long without a word.
const WARNING_DELAY: Duration = Duration::from_secs(5);
/// The time between two lines.
const WARNING_INTERVAL: Duration = Duration::from_secs(60);

/// Decides when a line is due.
#[derive(Default)]
pub(super) struct Reminder {
    /// How long the node had waited at the last line.
    told_at: Option<Duration>,
}

impl Reminder {
    /// Takes the time without a leader, or `None` if there is one. Returns its seconds if a line is due.
    pub(super) fn due(&mut self, waited: Option<Duration>) -> Option<u64> {
        let Some(waited) = waited else {
            self.told_at = None;
            return None;
        };
        (waited >= self.told_at.map_or(WARNING_DELAY, |told_at| told_at + WARNING_INTERVAL)).then(|| {
            self.told_at = Some(waited);
            waited.as_secs()
        })
    }
}

/// What an operator can do, for a node that knows these voters.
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

    #[test]
    fn each_time_without_a_leader_is_told_after_some_seconds_and_then_rarely() {
        let mut reminder = Reminder::default();
        for _ in 0..2 {
            let told = (0..130).filter_map(|second| reminder.due(Some(Duration::from_secs(second))));
            assert_eq!(told.collect::<Vec<_>>(), [5, 65, 125]);
            assert_eq!(reminder.due(None), None);
        }
    }
}
