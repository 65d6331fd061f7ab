//! Lets a busy task check for its cancellation with a single atomic load.
//!
//! Each poll of a `CancellationToken` takes locks, and all connections of a listener share them. So the token
//! gets a waker of its own, and is polled again only after that waker was woken.

use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll, Wake, Waker};

use tokio_util::sync::{CancellationToken, WaitForCancellationFutureOwned};

/// A future that ends when a token is cancelled.
pub(crate) struct Cancellation {
    cancelled: Pin<Box<WaitForCancellationFutureOwned>>,
    signal: Option<Arc<WakeSignal>>,
}

struct WakeSignal {
    has_fired: AtomicBool,
    task: Waker,
}

impl Wake for WakeSignal {
    fn wake(self: Arc<Self>) {
        self.has_fired.store(true, Ordering::Release);
        self.task.wake_by_ref();
    }
}

impl Cancellation {
    pub(crate) fn of(token: CancellationToken) -> Self {
        Self { cancelled: Box::pin(token.cancelled_owned()), signal: None }
    }
}

impl Future for Cancellation {
    type Output = ();

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<()> {
        if let Some(signal) = &self.signal
            && !signal.has_fired.load(Ordering::Acquire)
            && signal.task.will_wake(cx.waker())
        {
            return Poll::Pending;
        }

        let signal = Arc::new(WakeSignal { has_fired: AtomicBool::new(false), task: cx.waker().clone() });
        let polled = self.cancelled.as_mut().poll(&mut Context::from_waker(&Waker::from(signal.clone())));
        self.signal = polled.is_pending().then_some(signal);
        polled
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[tokio::test]
    async fn cancellation_wakes_the_task_that_polled_most_recently() {
        let token = CancellationToken::new();
        let mut cancellation = Cancellation::of(token.clone());
        assert!(Pin::new(&mut cancellation).poll(&mut Context::from_waker(Waker::noop())).is_pending());
        let task = tokio::spawn(cancellation);
        tokio::task::yield_now().await;
        assert!(!task.is_finished());
        token.cancel();
        tokio::time::timeout(Duration::from_secs(20), task).await.unwrap().unwrap();
    }
}
