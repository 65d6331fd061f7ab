//! The part of a request that the request log stores: the resources that it names, each with its error and
//! offset.
//!
//! The names never change. Only the request's connection writes the results, so readers share the contents
//! without a lock.

use std::sync::OnceLock;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicI16, AtomicI64};

use compact_str::CompactString;
use protocol::ErrorCode;
use protocol::response_parts::{Part, Scope};
use smallvec::SmallVec;

use crate::dev::injection::{Observer, Subject};

/// The maximum number of names and partitions in one entry.
const MAX_ITEMS: usize = 256;
/// The maximum total size of the names in one entry, in bytes.
const TEXT_BYTES: usize = 2048;
/// The maximum size of an error message, in bytes.
const MESSAGE_BYTES: usize = 512;
const NO_OFFSET: i64 = i64::MIN;

#[derive(Clone, Copy, PartialEq)]
enum Kind {
    Group,
    Transaction,
    Topic,
    Partition,
}

struct Item {
    kind: Kind,
    /// For a partition, its index. Otherwise, the position of the item's name in [`Contents::text`].
    value: i32,
    name_len: u8,
    /// The first error that was reported for this item.
    error: AtomicI16,
    offset: AtomicI64,
}

#[derive(Default)]
pub(super) struct Contents {
    /// The client id, followed by the names of the items.
    text: CompactString,
    client_len: usize,
    /// The items in request order. A partition belongs to the preceding topic, and a topic belongs to the
    /// preceding group and transactional id.
    items: SmallVec<Item, 3>,
    /// The index in `items` of the topic that further partitions can be added to.
    open_topic: Option<usize>,
    /// Whether an item did not fit. All later items are then omitted too.
    pub(super) is_cut: bool,
    /// The first error message in the response.
    pub(super) message: OnceLock<Box<str>>,
}

impl Contents {
    pub(super) fn new(client: &str) -> Self {
        // A query can filter by a client id of at most 255 bytes. Truncate a longer id to just over that
        // length, so that the truncated id cannot equal a filter by accident.
        let client_len = client.ceil_char_boundary(usize::from(u8::MAX) + 1);
        Self { text: client[..client_len].into(), client_len, ..Self::default() }
    }

    pub(super) fn add(&mut self, subject: Subject<'_>) {
        match subject {
            _ if self.is_cut => {}
            Subject::Group(id) => self.push_name(Kind::Group, id),
            Subject::Transaction(id) => self.push_name(Kind::Transaction, id),
            Subject::Topic(topic) => self.push_name(Kind::Topic, topic),
            Subject::Partition(topic, index) => {
                // Consecutive partitions of a topic share one copy of its name.
                if self.open_topic.is_none_or(|at| self.name(&self.items[at]) != topic) {
                    self.push_name(Kind::Topic, topic);
                }
                self.push(Kind::Partition, index, 0);
            }
            Subject::Offset(offset) => {
                if let Some(partition) = self.items.last_mut() {
                    partition.offset = offset.into();
                }
            }
            Subject::Member(_) => {}
        }
    }

    fn push_name(&mut self, kind: Kind, name: &str) {
        match u8::try_from(name.len()) {
            Ok(len) if self.text.len() + name.len() <= TEXT_BYTES => {
                self.open_topic = (kind == Kind::Topic).then_some(self.items.len());
                self.push(kind, self.text.len() as i32, len);
                self.text.push_str(name);
            }
            _ => self.is_cut = true,
        }
    }

    fn push(&mut self, kind: Kind, value: i32, name_len: u8) {
        self.is_cut |= self.items.len() == MAX_ITEMS;
        if !self.is_cut {
            self.items.push(Item { kind, value, name_len, error: 0.into(), offset: NO_OFFSET.into() });
        }
    }

    fn name(&self, item: &Item) -> &str {
        &self.text[item.value as usize..][..item.name_len.into()]
    }

    pub(super) fn client(&self) -> &str {
        &self.text[..self.client_len]
    }

    pub(super) fn subjects(&self) -> impl Iterator<Item = Subject<'_>> {
        self.scoped().map(|(scope, item)| match item.kind {
            Kind::Group => Subject::Group(self.name(item)),
            Kind::Transaction => Subject::Transaction(self.name(item)),
            Kind::Topic => Subject::Topic(self.name(item)),
            Kind::Partition => Subject::Partition(scope.topic.unwrap_or_default(), item.value),
        })
    }

    pub(super) fn parts(&self) -> impl Iterator<Item = Part<'_>> {
        self.scoped().map(|(scope, item)| Part {
            scope,
            topic_id: None,
            error: ErrorCode(item.error.load(Relaxed)),
            offset: Some(item.offset.load(Relaxed)).filter(|offset| *offset != NO_OFFSET),
        })
    }

    /// Pairs each item with its scope: the transactional id, group, topic and partition that it belongs to.
    fn scoped(&self) -> impl Iterator<Item = (Scope<'_>, &Item)> {
        let mut scope = Scope::default();
        self.items.iter().map(move |item| {
            scope = match item.kind {
                Kind::Transaction => Scope { transaction: Some(self.name(item)), ..Scope::default() },
                Kind::Group => Scope { group: Some(self.name(item)), topic: None, partition: None, ..scope },
                Kind::Topic => Scope { topic: Some(self.name(item)), partition: None, ..scope },
                Kind::Partition => Scope { partition: Some(item.value), ..scope },
            };
            (scope, item)
        })
    }
}

impl Observer for Contents {
    fn observe_message(&self, message: &str) {
        self.message.get_or_init(|| message[..message.floor_char_boundary(MESSAGE_BYTES)].into());
    }

    fn observe(&self, part: &Part<'_>) {
        for (_, item) in self.scoped().filter(|(scope, _)| scope.overlaps(&part.scope)) {
            if item.error.load(Relaxed) == 0 {
                item.error.store(part.error.code(), Relaxed);
            }
            if let (Kind::Partition, Some(offset)) = (item.kind, part.offset) {
                item.offset.store(offset, Relaxed);
            }
        }
    }
}
