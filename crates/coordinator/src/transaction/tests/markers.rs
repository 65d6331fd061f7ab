//! Tests of the batching of transaction markers.

use super::*;
use crate::transaction::markers::{Markers, Route};

/// In one request, the error for the old marker would be taken as the result of the new one too.
#[test]
fn two_markers_of_one_producer_are_sent_in_separate_requests() {
    let mut markers = Markers::default();
    for (number, id, epoch) in [(0, 7, 1), (1, 7, 2), (2, 8, 1)] {
        let pending_markers = PendingMarkers {
            id: "id".into(),
            producer: Producer { id, epoch },
            outcome: Outcome::Commit,
            version: TransactionVersion::V2,
            coordinator_epoch: 0,
            number,
            partitions: set(&[("t", 0)]),
        };
        markers.add(pending_markers, &|_, _| Route::Leader(1));
    }
    for expected in [vec![(7, 1), (8, 1)], vec![(7, 2)]] {
        let pieces = markers.take(1);
        let request = markers.request(&pieces);
        let sent: Vec<_> =
            request.markers.iter().map(|marker| (marker.producer_id, marker.producer_epoch)).collect();
        assert_eq!(sent, expected);
    }
    assert!(!markers.are_waiting());
}
