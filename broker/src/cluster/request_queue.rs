//! Batches a broker's updates for the controller. The code is pure: the caller does the IO.
//!
//! One request is in flight at a time, and is retried until the controller has accepted or rejected all its
//! updates. Later updates go into the next request.

use std::collections::VecDeque;

use protocol::Request;

/// An update that a broker sends to the controller in batches.
pub(crate) trait Queued: Sized {
    /// The request for a batch.
    type Request: Request;
    const VERSION: i16;
    /// The maximum number of updates in one request.
    const MAX_PER_REQUEST: usize;
    /// The initial retry backoff. It doubles up to `RETRY_MAX_MS`.
    const RETRY_MIN_MS: i64;
    const RETRY_MAX_MS: i64;

    fn request(node_id: i32, broker_epoch: i64, batch: &[Self]) -> Self::Request;

    /// Removes from `batch` the updates that the controller has accepted or rejected in this response. If any
    /// updates remain to be retried, returns the reason as an error.
    fn handle_response(batch: &mut Vec<Self>, response: &ResponseTo<Self>) -> Result<(), String>;

    /// Logs that `count` updates will be retried after `pause_ms`.
    fn log_retry(count: usize, pause_ms: i64, why: &str);
}

pub(crate) type ResponseTo<T> = <<T as Queued>::Request as Request>::Response;

pub(crate) struct RequestQueue<T> {
    waiting: VecDeque<T>,
    batch: Vec<T>,
    /// When the next request may be sent. `None` while a request is in flight.
    due_ms: Option<i64>,
    pause_ms: i64,
}

impl<T: Queued> RequestQueue<T> {
    pub(crate) fn new() -> Self {
        Self { waiting: VecDeque::new(), batch: Vec::new(), due_ms: Some(0), pause_ms: T::RETRY_MIN_MS }
    }

    pub(crate) fn push(&mut self, item: T) {
        self.waiting.push_back(item);
    }

    /// The time at which [`RequestQueue::poll`] will return a request. `None` if the queue is empty or a
    /// request is in flight.
    pub(crate) fn next_deadline(&self) -> Option<i64> {
        self.due_ms.filter(|_| !self.batch.is_empty() || !self.waiting.is_empty())
    }

    /// Returns the request to send now, if any. The caller must pass its result to [`RequestQueue::step`].
    pub(crate) fn poll(&mut self, node_id: i32, broker_epoch: i64, now_ms: i64) -> Option<T::Request> {
        self.next_deadline().filter(|at| *at <= now_ms)?;
        self.due_ms = None;
        if self.batch.is_empty() {
            self.batch.extend(self.waiting.drain(..self.waiting.len().min(T::MAX_PER_REQUEST)));
        }
        Some(T::request(node_id, broker_epoch, &self.batch))
    }

    /// Handles the response to the request in flight, or the reason why it has failed.
    pub(crate) fn step(&mut self, response: Result<&ResponseTo<T>, String>, now_ms: i64) {
        match response.and_then(|response| T::handle_response(&mut self.batch, response)) {
            Ok(()) => (self.due_ms, self.pause_ms) = (Some(now_ms), T::RETRY_MIN_MS),
            Err(why) => {
                T::log_retry(self.batch.len(), self.pause_ms, &why);
                self.due_ms = Some(now_ms + self.pause_ms);
                self.pause_ms = (self.pause_ms * 2).min(T::RETRY_MAX_MS);
            }
        }
    }
}
