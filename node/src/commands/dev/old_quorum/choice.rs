//! Compares the metadata logs of the nodes, without doing IO.
//!
//! As in a Raft election, the log with the highest last epoch and end offset has every committed record.
//! However, an earlier release may already have run the first node as the only voter, even with an incomplete
//! log. The first node then reused epochs and offsets, and other nodes appended its records to their own
//! diverging logs. Batches are therefore compared by checksum as well:
//!
//! ```text
//!   first node   common │ uncommitted │ written as the only voter ...
//!   other node   common │ its own records │ records of the first node ...
//! ```

use protocol::batch::compute_crc;
use protocol::batch::control::ControlRecord;
use protocol::records::Record;
use raft::batch::Batch;
use raft::{OffsetAndEpoch, QuorumState};

/// The summary of a batch that the comparison uses.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Entry {
    base_offset: i64,
    next_offset: i64,
    epoch: i32,
    /// The batch's checksum. `None` if the entry stands for a snapshot.
    crc: Option<u32>,
    /// Whether the batch starts an epoch with only one voter.
    begins_alone: bool,
    /// Whether the batch has a change made by a client, rather than one caused by nodes starting and
    /// stopping.
    has_change: bool,
    /// Whether the batch unfences a broker other than the first.
    has_follower: bool,
}

impl Entry {
    pub(super) fn of(batch: &Batch<'_>, first_id: i32) -> Self {
        let mut entry = Entry {
            base_offset: batch.base_offset(),
            next_offset: batch.next_offset(),
            epoch: batch.epoch(),
            crc: Some(compute_crc(batch.bytes())),
            begins_alone: voters_of(batch) == Some(1),
            ..Entry::default()
        };
        for record in records_of(batch) {
            match record {
                Record::BrokerRegistrationChange(change) => {
                    entry.has_follower |= change.broker_id != first_id && change.fenced < 0;
                }
                Record::RegisterBroker(_)
                | Record::RegisterController(_)
                | Record::PartitionChange(_)
                | Record::NoOp(_) => {}
                _ => entry.has_change = true,
            }
        }
        entry
    }

    fn position(&self) -> (i32, i64) {
        (self.epoch, self.next_offset)
    }
}

/// The number of voters, if the batch begins an epoch.
pub(super) fn voters_of(batch: &Batch<'_>) -> Option<usize> {
    let records = batch.is_control().then(|| raft::control::decode_batch(batch))?.ok()?;
    records.into_iter().find_map(|(_, record)| match record {
        ControlRecord::LeaderChange(change) => Some(change.voters.len()),
        _ => None,
    })
}

/// The metadata records of a batch.
pub(super) fn records_of<'a>(batch: &Batch<'a>) -> impl Iterator<Item = Record> + use<'a> {
    let values = if batch.is_control() { Vec::new() } else { batch.records().unwrap_or_default() };
    values.into_iter().filter_map(|(_, value)| Some(Record::decode(value).ok()?.0))
}

/// Whether a quorum state lists several voters.
pub(super) fn has_several(state: Option<&QuorumState>) -> bool {
    state.and_then(|state| state.current_voters.as_ref()).is_some_and(|voters| voters.len() > 1)
}

/// The metadata log of one node, with its quorum state.
#[derive(Debug)]
pub(super) struct History {
    entries: Vec<Entry>,
    state: Option<QuorumState>,
}

impl History {
    /// Creates a node's history. `snapshot` is its latest snapshot. If the snapshot ends after the last
    /// batch, a single entry for the snapshot replaces `entries`.
    pub(super) fn new(
        entries: Vec<Entry>,
        snapshot: Option<OffsetAndEpoch>,
        state: Option<QuorumState>,
    ) -> Self {
        let mut history = History { entries, state };
        if let Some(OffsetAndEpoch { offset, epoch }) = snapshot.filter(|id| id.offset > history.end()) {
            let entry = Entry { base_offset: offset, next_offset: offset, epoch, ..Entry::default() };
            history.entries = vec![entry];
        }
        history
    }

    /// The offset after the last record.
    pub(super) fn end(&self) -> i64 {
        self.entries.last().map_or(0, |entry| entry.next_offset)
    }

    /// The highest epoch that the node knows.
    pub(super) fn epoch(&self) -> i32 {
        let of_log = self.entries.last().map_or(0, |entry| entry.epoch);
        of_log.max(self.state.as_ref().map_or(0, |state| state.leader_epoch))
    }

    /// Whether this log contains a batch from another log. A batch before the log start offset cannot be
    /// compared, and is assumed to match.
    fn has(&self, other: &Entry) -> bool {
        let is_same = |own: &Entry| {
            own.epoch == other.epoch && own.crc.zip(other.crc).is_none_or(|(own, other)| own == other)
        };
        let found = self.entries.binary_search_by_key(&other.next_offset, |own| own.next_offset);
        found.is_ok_and(|at| is_same(&self.entries[at]))
            || self.entries.first().is_some_and(|first| other.next_offset <= first.base_offset)
    }
}

/// Whether the first node is the only voter, and all others follow it.
pub(super) fn is_converged(histories: &[History]) -> bool {
    histories.iter().all(|history| {
        !has_several(history.state.as_ref())
            && history.epoch() <= histories[0].epoch()
            && history.entries.iter().all(|entry| histories[0].has(entry))
    })
}

/// A node whose log competes with the first node's: it has records that the first node lacks, and that may
/// have been committed.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Rival {
    /// The node's index among the nodes.
    pub(super) node: usize,
    /// Below this offset, the rival has the same records as the first node.
    pub(super) common_end: i64,
    /// The end offset of the records that the first node lacks.
    pub(super) end: i64,
    /// Whether the records that the first node lacks include changes made by clients.
    pub(super) has_changes: bool,
    /// Present if the first node has run as the only voter while it lacked the rival's records.
    pub(super) first_alone: Option<Alone>,
}

/// The activity while the first node was the only voter.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Alone {
    /// Clients have changed the metadata.
    pub(super) has_changes: bool,
    /// Other brokers were unfenced.
    pub(super) has_followers: bool,
}

/// Returns the most up-to-date node among those whose logs would have won an election against the first node.
pub(super) fn rival(histories: &[History]) -> Option<Rival> {
    let (first, others) = histories.split_first()?;
    let rivals = (1..).zip(others).filter_map(|(node, other)| {
        // Find the first run of batches that the first node lacks.
        let from = other.entries.iter().position(|entry| !first.has(entry))?;
        let count = other.entries[from..].iter().take_while(|entry| !first.has(entry)).count();
        let own = &other.entries[from..from + count];
        let (common_end, last) = (own.first()?.base_offset, own.last()?);

        // If this log starts after the point of divergence, the records in between are unknown. They are
        // assumed to include changes made by clients.
        let is_hidden = from == 0 && common_end > 0;

        // Split the first node's log where it became the only voter.
        let begins = |entry: &Entry| entry.begins_alone && (is_hidden || entry.base_offset >= common_end);
        let alone_from = first.entries.iter().position(begins).unwrap_or(first.entries.len());
        let (before, alone) = first.entries.split_at(alone_from);
        let first_alone = (!alone.is_empty()).then(|| Alone {
            has_changes: alone.iter().any(|entry| entry.has_change),
            has_followers: alone.iter().any(|entry| entry.has_follower),
        });

        // Compare the logs as an election would have, ignoring the batches that the first node wrote alone.
        let has_changes = is_hidden || own.iter().any(|entry| entry.has_change);
        let rival = Rival { node, common_end, end: last.next_offset, has_changes, first_alone };
        (Some(last.position()) > before.last().map(Entry::position)).then_some((last.position(), rival))
    });
    rivals.max_by_key(|(position, _)| *position).map(|(_, rival)| rival)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A log with one batch for each word: a digit for the epoch, and a letter for the content. `A` begins
    /// the epoch of a sole voter, `T` creates a topic, and `F` lets another broker serve.
    fn history(args: &str) -> History {
        let entry = |(base_offset, word): (i64, &str)| Entry {
            base_offset,
            next_offset: base_offset + 1,
            epoch: word[..1].parse().unwrap(),
            crc: Some(word.as_bytes()[1].into()),
            begins_alone: word.ends_with('A'),
            has_change: word.ends_with('T'),
            has_follower: word.ends_with('F'),
        };
        History::new((0..).zip(args.split_whitespace()).map(entry).collect(), None, None)
    }

    fn best(logs: &[&str]) -> Option<(usize, i64)> {
        rival(&logs.iter().map(|args| history(args)).collect::<Vec<_>>()).map(|rival| (rival.node, rival.end))
    }

    #[test]
    fn metadata_log_with_the_highest_epoch_and_end_offset_is_chosen() {
        assert_eq!(best(&["1a 1b", "1a 1b", "1a"]), None);
        assert_eq!(best(&["1a", "1a 1b 1c", "1a 1b"]), Some((1, 3)));
        assert_eq!(best(&["1a 1b 1c", "1a 1b 1c 1d", "1a 2e"]), Some((2, 2)), "the epoch counts first");
        assert_eq!(best(&["1a 2e", "1a 1b 1c", "1a"]), None);
        assert_eq!(best(&["", "1a", "1a 1b"]), Some((2, 2)));
        assert_eq!(best(&["1a", "1a", "1a", "1a 1b"]), Some((3, 2)), "a broker may be all that is left");
    }

    /// The logs diverge if the first node ran alone and wrote records that the other nodes lack.
    #[test]
    fn divergence_between_metadata_logs_is_detected() {
        assert_eq!(best(&["1a 1b 2A 2x", "1a 1b 2A", "1a"]), None);
        assert_eq!(best(&["1a 2e 3A 3x", "1a 1b 1c 1d 1f"]), None, "these were never committed");
        let mixed = [history("1a 2A 2x 2y 2F 3A"), history("1a 2e 2T 2y 2F")];
        assert!(!is_converged(&mixed));
        let first_alone = Some(Alone { has_changes: false, has_followers: true });
        assert_eq!(
            rival(&mixed),
            Some(Rival { node: 1, common_end: 1, end: 3, has_changes: true, first_alone })
        );
    }

    /// A snapshot stands for the records that it replaces.
    #[test]
    fn metadata_log_comparison_takes_snapshots_into_account() {
        let snapshot = |offset, epoch| History::new(Vec::new(), Some(OffsetAndEpoch { offset, epoch }), None);
        assert!(is_converged(&[history("1a 2A 2x"), snapshot(2, 2)]));
        assert!(is_converged(&[snapshot(9, 2), history("1a 2A 2x")]));
        let found = rival(&[history("1a 2A"), snapshot(9, 2)]).unwrap();
        assert!(found.end == 9 && found.has_changes && found.first_alone.is_some(), "{found:?}");
    }
}
