//! A topic in memory that deduplicates batches and compacts records as Kafka does.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;

use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use minikafka_registry::{Fetched, Registry, Syncs, Topic, TopicDescription, TopicError};
use parking_lot::Mutex;
use protocol::batch::{BatchBuilder, batches};
use protocol::messages::{ProduceRequest, ProduceResponse};
use uuid::Uuid;

#[derive(Default)]
pub(crate) struct Content {
    /// The offset, the key and the value.
    pub(crate) records: Vec<(i64, String, Option<String>)>,
    end: i64,
    /// The producer ids that have not expired.
    pub(crate) producers: HashSet<i64>,
    /// The base offset and the producer id of the batch that each offset was in.
    origins: HashMap<i64, (i64, i64)>,
    pub(crate) is_down: bool,
    /// Whether the next write gets an error although it is appended.
    pub(crate) loses_response: bool,
    /// If set, requests are kept here instead of being appended.
    pub(crate) delayed: Option<Vec<ProduceRequest>>,
    pub(crate) cleanup_policy: Option<&'static str>,
    /// If set, the topic lacks its own `flush.messages`, and no controller is there to set it.
    pub(crate) syncs: Option<Syncs>,
}

#[derive(Clone, Default)]
pub(crate) struct Log(pub(crate) Arc<Mutex<Content>>);

impl Content {
    pub(crate) fn push(&mut self, key: &str, value: Option<&str>) {
        self.records.push((self.end, key.to_owned(), value.map(str::to_owned)));
        self.end += 1;
    }

    pub(crate) fn append(&mut self, request: &ProduceRequest) {
        let bytes = request.topic_data[0].partition_data[0].records.as_ref().unwrap();
        let batch = batches(bytes).next().unwrap().unwrap();
        let origin = (self.end, batch.header().unwrap().producer_id);
        if self.producers.insert(origin.1) {
            for record in batch.records().unwrap().map(Result::unwrap) {
                self.origins.insert(self.end, origin);
                let text = |bytes| str::from_utf8(bytes).unwrap();
                self.push(text(record.key.unwrap()), record.value.map(text));
            }
        }
    }

    /// Keeps the last record of each key, unless it is a tombstone.
    pub(crate) fn compact(&mut self) {
        let mut seen = HashSet::new();
        self.records.reverse();
        self.records.retain(|(_, key, value)| seen.insert(key.clone()) && value.is_some());
        self.records.reverse();
    }
}

impl Log {
    pub(crate) fn registry(&self) -> Registry {
        Registry::new(self.clone())
    }

    /// Lets other tasks run first, as a network would.
    fn request<T>(
        &self,
        work: impl FnOnce(&mut Content) -> Option<T> + Send + 'static,
    ) -> BoxFuture<'_, Result<T, TopicError>> {
        async move {
            tokio::task::yield_now().await;
            let content = &mut *self.0.lock();
            (!content.is_down)
                .then(|| work(content))
                .flatten()
                .ok_or_else(|| TopicError::new("no response", None))
        }
        .boxed()
    }
}

impl Topic for Log {
    fn name(&self) -> &str {
        minikafka_registry::TOPIC
    }

    fn cluster_id(&self) -> BoxFuture<'_, Result<String, TopicError>> {
        self.request(|_| Some("in-memory".to_owned()))
    }

    fn describe(&self) -> BoxFuture<'_, Result<Option<TopicDescription>, TopicError>> {
        self.request(|content| {
            Some(Some(TopicDescription::new(
                Uuid::nil(),
                1,
                content.cleanup_policy.unwrap_or("compact").to_owned(),
                0,
                content.syncs.unwrap_or(Syncs::Always),
            )))
        })
    }

    fn create(&self) -> BoxFuture<'_, Result<(), TopicError>> {
        self.request(|_| Some(()))
    }

    fn set_sync_config(&self) -> BoxFuture<'_, Result<(), TopicError>> {
        std::future::pending().boxed()
    }

    fn fetch(&self, _: Uuid, from: i64) -> BoxFuture<'_, Result<Option<Fetched>, TopicError>> {
        self.request(move |content| {
            let rest = &content.records[content.records.partition_point(|(offset, ..)| *offset < from)..];
            let batches = rest.iter().take(20).flat_map(|(offset, key, value)| {
                // Each record is returned in a batch of its own, which must be as far from its expected offset as the original.
                let producer_id = content.origins.get(offset).map_or(-1, |(base, id)| id + (offset - base));
                let mut batch = BatchBuilder::new(*offset).producer(producer_id, 0, 0);
                batch.push_pair(1, Some(key.as_bytes()), value.as_deref().map(str::as_bytes));
                batch.build()
            });
            Some((from <= content.end).then(|| Fetched::new(batches.collect(), content.end)))
        })
    }

    fn produce(&self, request: ProduceRequest, _: i64) -> BoxFuture<'_, Result<ProduceResponse, TopicError>> {
        self.request(move |content| {
            if let Some(delayed) = &mut content.delayed {
                delayed.push(request);
                return None;
            }
            content.append(&request);
            (!std::mem::take(&mut content.loses_response)).then(ProduceResponse::default)
        })
    }
}
