//! The conformance tests that every metadata store must pass.

use std::time::Duration;

use protocol::records::{Record, TopicRecord};
use uuid::Uuid;

use super::{AppendError, MetadataStore, StoreEvent};

/// The `metadata.version` that the tests write their records in.
pub(crate) const VERSION: i16 = 27;

pub(crate) fn topics(ids: std::ops::Range<u128>) -> Vec<Record> {
    let topic = |id| TopicRecord { name: format!("t{id}"), topic_id: Uuid::from_u128(id) };
    ids.map(|id| Record::Topic(topic(id))).collect()
}

/// Waits for the first event for which `select` returns a value.
pub(crate) async fn wait_for<S: MetadataStore, T>(
    store: &mut S,
    mut select: impl FnMut(StoreEvent) -> Option<T>,
) -> T {
    let found = async {
        loop {
            if let Some(found) = select(store.next().await) {
                return found;
            }
        }
    };
    tokio::time::timeout(Duration::from_secs(10), found).await.expect("the store reports it")
}

/// The batches that a store reports until it leads. A snapshot counts as one batch.
pub(crate) async fn until_it_leads<S: MetadataStore>(store: &mut S) -> Vec<Vec<Record>> {
    let mut observed = Vec::new();
    wait_for(store, |event| {
        match event {
            StoreEvent::Observed(batches) => {
                observed.extend(batches.into_iter().map(|batch| batch.records));
            }
            StoreEvent::Snapshot(image) => observed = vec![metadata::snapshot::records(&image)],
            StoreEvent::Leading { .. } => return Some(()),
            _ => {}
        }
        None
    })
    .await;
    observed
}

/// An empty store appends batches in order, and commits them after a flush.
pub(crate) async fn appends_in_order<S: MetadataStore>(store: &mut S) {
    until_it_leads(store).await;
    let first = store.end_offset().expect("it leads");
    store.append(first, &[topics(0..3), topics(3..4)], VERSION).expect("they fit");
    assert_eq!(store.append(first, &[topics(9..10)], VERSION), Err(AppendError::Overtaken), "another offset");
    store.append(first + 4, &[topics(4..5)], VERSION).expect("it is the next offset");
    assert_eq!(store.end_offset(), Some(first + 5));
    store.flush();
    let is_committed = |event| matches!(event, StoreEvent::Committed(end) if end >= first + 5).then_some(());
    wait_for(store, is_committed).await;
}

/// An append with an oversized batch is rejected, and writes nothing.
pub(crate) async fn rejects_what_does_not_fit<S: MetadataStore>(store: &mut S) {
    let first = store.end_offset().expect("it leads");
    let name = "x".repeat(9 << 20);
    let large = Record::Topic(TopicRecord { name, topic_id: Uuid::from_u128(9) });
    assert_eq!(store.append(first, &[topics(5..6), vec![large]], VERSION), Err(AppendError::TooLarge));
    assert_eq!(store.end_offset(), Some(first));
}

/// A restarted store reports all its records before it leads. Returns the number of topics in each batch.
pub(crate) async fn reports_everything_before_it_leads<S: MetadataStore>(store: &mut S) -> Vec<usize> {
    let mut observed = until_it_leads(store).await;
    observed.iter_mut().for_each(|batch| batch.retain(|record| matches!(record, Record::Topic(_))));
    assert_eq!(observed.concat(), topics(0..5));
    observed.iter().map(Vec::len).filter(|len| *len > 0).collect()
}

/// A graceful shutdown ends with [`StoreEvent::Stopped`].
pub(crate) async fn stops_in_order<S: MetadataStore>(store: &mut S) {
    store.shutdown();
    wait_for(store, |event| matches!(event, StoreEvent::Stopped).then_some(())).await;
}
