//! Judges whether a node's process has ended. Every decision that does not wait for a timeout asks here: fencing a
//! broker, electing a Raft leader, replacing a controller in ZooKeeper, and replacing a broker's registration.
//!
//! A refused address, a reset and silence all happen to live nodes, so they are no evidence on their own.

/// What this node has observed of another process.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Evidence {
    /// The host of the process has closed its [lifeline](net::lifeline).
    pub(crate) is_lifeline_closed: bool,
    /// A new process has something that only one can have: the log directories, the listeners or the
    /// registration in ZooKeeper.
    pub(crate) is_replaced: bool,
    /// The process has not answered a ping through ZooKeeper, and its listeners neither respond nor all hang.
    ///
    /// This is weaker than the others, and only a starting broker uses it, against the previous process with its
    /// own id. That broker has no lifeline from its predecessor, and would otherwise wait for a whole session.
    pub(crate) has_ignored_ping: bool,
    /// The process may still have a connection to this node, on which its last messages can arrive.
    pub(crate) may_be_connected: bool,
}

impl Evidence {
    pub(crate) fn has_ended(self) -> bool {
        !self.may_be_connected && (self.is_lifeline_closed || self.is_replaced || self.has_ignored_ping)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn process_has_ended_only_with_proof_and_without_a_connection() {
        let closed = Evidence { is_lifeline_closed: true, ..Evidence::default() };

        assert!(closed.has_ended());
        assert!(!Evidence::default().has_ended(), "a lost connection proves nothing");
        assert!(!Evidence { may_be_connected: true, ..closed }.has_ended());
    }
}
