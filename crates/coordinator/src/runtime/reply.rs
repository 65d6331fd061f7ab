//! The coordinator's response to one request, which may come later.

use std::future::Future;
use std::pin::Pin;
use std::task::{Context, Poll};

/// A response that is ready or comes later. Dropping it cancels nothing.
pub enum ResponseFuture<T> {
    /// The response is ready. `None` after it was polled.
    Ready(Option<T>),
    /// The response comes later.
    Later(Pin<Box<dyn Future<Output = T> + Send>>),
}

impl<T: Send + 'static> ResponseFuture<T> {
    /// Creates a response that is ready.
    pub fn ready(value: T) -> Self {
        ResponseFuture::Ready(Some(value))
    }

    /// Combines several responses into one.
    pub fn all(replies: Vec<ResponseFuture<T>>) -> ResponseFuture<Vec<T>> {
        // Avoid boxing a future if there is nothing to wait for.
        if replies.iter().all(|reply| matches!(reply, ResponseFuture::Ready(_))) {
            let ready = replies.into_iter().filter_map(|reply| match reply {
                ResponseFuture::Ready(value) => value,
                ResponseFuture::Later(_) => None,
            });
            return ResponseFuture::ready(ready.collect());
        }

        ResponseFuture::Later(Box::pin(async move {
            let mut responses = Vec::with_capacity(replies.len());
            for reply in replies {
                match reply {
                    ResponseFuture::Ready(value) => responses.extend(value),
                    ResponseFuture::Later(future) => responses.push(future.await),
                }
            }
            responses
        }))
    }

    /// Converts the response.
    pub fn map<U: Send + 'static>(self, change: impl FnOnce(T) -> U + Send + 'static) -> ResponseFuture<U> {
        match self {
            ResponseFuture::Ready(value) => ResponseFuture::Ready(value.map(change)),
            ResponseFuture::Later(future) => {
                ResponseFuture::Later(Box::pin(async move { change(future.await) }))
            }
        }
    }
}

impl<T> std::fmt::Debug for ResponseFuture<T> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(if matches!(self, ResponseFuture::Ready(_)) { "Ready" } else { "Later" })
    }
}

impl<T: Unpin> Future for ResponseFuture<T> {
    type Output = T;

    /// Panics if it is polled again after completion.
    fn poll(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<T> {
        match self.get_mut() {
            ResponseFuture::Ready(value) => {
                Poll::Ready(value.take().expect("a reply is polled once after it is ready"))
            }
            ResponseFuture::Later(future) => future.as_mut().poll(cx),
        }
    }
}
