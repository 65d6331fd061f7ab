//! Keeps the sends to a topic in order while some of them wait for metadata or memory. No IO.
//!
//! A send that must wait leaves a copy of its record here, and any later send that can go ahead appends those
//! copies first. So no send waits for another one, whose future the application may not be polling.

use std::collections::{BTreeMap, HashMap};

use protocol::batch::RecordData;
use tokio::sync::oneshot;

use super::Addressed;
use crate::producer::delivery::Delivery;

#[derive(Debug, Default)]
pub(in crate::producer) struct WaitingSends {
    /// The waiting records of each topic, by the numbers of their turns. No queue is empty.
    queues: HashMap<String, BTreeMap<u64, Waiting>>,
    next: u64,
}

#[derive(Debug)]
struct Waiting {
    partition: Option<i32>,
    timestamp: i64,
    key: Option<Vec<u8>>,
    value: Option<Vec<u8>>,
    headers: Vec<(Vec<u8>, Option<Vec<u8>>)>,
    appended: oneshot::Sender<Delivery>,
}

impl WaitingSends {
    pub(in crate::producer) fn is_empty(&self) -> bool {
        self.queues.is_empty()
    }

    /// Queues a copy of a record. Returns the number of its turn, and the channel that reports when it is
    /// appended.
    pub(in crate::producer) fn join(&mut self, record: &Addressed<'_>) -> (u64, oneshot::Receiver<Delivery>) {
        let Addressed { topic, partition, timestamp, data } = *record;
        let copy = |field: Option<&[u8]>| field.map(<[u8]>::to_vec);
        let headers = data.headers.iter().map(|(name, value)| (name.to_vec(), copy(*value))).collect();
        let (key, value, (appended, receiver)) = (copy(data.key), copy(data.value), oneshot::channel());

        self.next += 1;
        let queue = self.queues.entry(topic.to_owned()).or_default();
        queue.insert(self.next, Waiting { partition, timestamp, key, value, headers, appended });
        (self.next, receiver)
    }

    /// Withdraws a record. Returns false if it has been appended already.
    pub(in crate::producer) fn leave(&mut self, topic: &str, ticket: u64) -> bool {
        let was_waiting = self.queues.get_mut(topic).is_some_and(|queue| queue.remove(&ticket).is_some());
        self.remove_if_empty(topic);
        was_waiting
    }

    /// Offers the topic's records up to the turn `last` to `append`, in order. Those that it refuses stay.
    pub(super) fn serve(
        &mut self,
        topic: &str,
        last: u64,
        mut append: impl FnMut(&Addressed<'_>) -> Option<Delivery>,
    ) {
        let Some(queue) = self.queues.get_mut(topic) else { return };
        let tickets: Vec<u64> = queue.range(..=last).map(|(ticket, _)| *ticket).collect();

        for ticket in tickets {
            let Waiting { partition, timestamp, key, value, headers, .. } = &queue[&ticket];
            let headers: Vec<_> = headers.iter().map(|(name, value)| (&**name, value.as_deref())).collect();
            let data = RecordData { key: key.as_deref(), value: value.as_deref(), headers: &headers };
            if let Some(delivery) =
                append(&Addressed { topic, partition: *partition, timestamp: *timestamp, data })
                && let Some(waiting) = queue.remove(&ticket)
            {
                let _ = waiting.appended.send(delivery);
            }
        }
        self.remove_if_empty(topic);
    }

    fn remove_if_empty(&mut self, topic: &str) {
        if self.queues.get(topic).is_some_and(BTreeMap::is_empty) {
            self.queues.remove(topic);
        }
    }
}
