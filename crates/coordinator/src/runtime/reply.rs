//! The coordinator's response to one request, which may come later.

use std::future::Future;
use std::pin::Pin;
use std::task::{Context, Poll};

/// A response that is ready or comes later. Dropping it cancels nothing.
pub enum Reply<T> {
    /// The response is ready. `None` after it was polled.
    Ready(Option<T>),
    /// The response comes later.
    Later(Pin<Box<dyn Future<Output = T> + Send>>),
}

impl<T: Send + 'static> Reply<T> {
    /// Creates a response that is ready.
    pub fn ready(value: T) -> Self {
        Reply::Ready(Some(value))
    }

    /// Combines several responses into one.
    pub fn all(replies: Vec<Reply<T>>) -> Reply<Vec<T>> {
        // Avoid boxing a future if there is nothing to wait for.
        if replies.iter().all(|reply| matches!(reply, Reply::Ready(_))) {
            let ready = replies.into_iter().filter_map(|reply| match reply {
                Reply::Ready(value) => value,
                Reply::Later(_) => None,
            });
            return Reply::ready(ready.collect());
        }

        Reply::Later(Box::pin(async move {
            let mut responses = Vec::with_capacity(replies.len());
            for reply in replies {
                match reply {
                    Reply::Ready(value) => responses.extend(value),
                    Reply::Later(future) => responses.push(future.await),
                }
            }
            responses
        }))
    }

    /// Converts the response.
    pub fn map<U: Send + 'static>(self, change: impl FnOnce(T) -> U + Send + 'static) -> Reply<U> {
        match self {
            Reply::Ready(value) => Reply::Ready(value.map(change)),
            Reply::Later(future) => Reply::Later(Box::pin(async move { change(future.await) })),
        }
    }
}

impl<T> std::fmt::Debug for Reply<T> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(if matches!(self, Reply::Ready(_)) { "Ready" } else { "Later" })
    }
}

impl<T: Unpin> Future for Reply<T> {
    type Output = T;

    /// Panics if it is polled again after completion.
    fn poll(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<T> {
        match self.get_mut() {
            Reply::Ready(value) => {
                Poll::Ready(value.take().expect("a reply is polled once after it is ready"))
            }
            Reply::Later(future) => future.as_mut().poll(cx),
        }
    }
}
