//! Sends the requests of a [`RequestQueue`] to the controller.

use std::sync::Arc;

use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;

use crate::clock::millis;
use crate::cluster::controller_channel::{Origin, send};
use crate::cluster::request_queue::{Queued, RequestQueue, ResponseTo};
use crate::context::Context;

/// Sends the received items to the controller in batches, until cancelled.
pub(crate) async fn run<T: Queued>(
    ctx: Arc<Context>,
    mut items: mpsc::UnboundedReceiver<T>,
    cancel: CancellationToken,
) {
    let mut queue = RequestQueue::new();
    let work = async {
        loop {
            // Queue everything that has arrived, so that one request covers as much as possible.
            while items.try_recv().map(|item| queue.push(item)).is_ok() {}

            // Send the next request if it is due. Otherwise wait for the retry backoff, or for a new item.
            let now_ms = net::monotonic_ms();
            if let Some(request) = queue.poll(ctx.config.node_id, ctx.lifecycle.epoch(), now_ms) {
                let response = call::<T>(&ctx, &request).await;
                queue.step(response.as_ref().map_err(String::clone), net::monotonic_ms());
            } else if let Some(due_ms) = queue.next_deadline() {
                tokio::time::sleep(millis(due_ms - now_ms)).await;
            } else {
                let Some(item) = items.recv().await else { return };
                queue.push(item);
            }
        }
    };
    cancel.run_until_cancelled(work).await;
}

/// Sends one batch directly, bypassing the queue. Does not retry.
pub(crate) async fn send_now<T: Queued>(ctx: &Context, mut batch: Vec<T>) -> Result<(), String> {
    let request = T::request(ctx.config.node_id, ctx.lifecycle.epoch(), &batch);
    let response = call::<T>(ctx, &request).await?;
    T::handle_response(&mut batch, &response)
}

async fn call<T: Queued>(ctx: &Context, request: &T::Request) -> Result<ResponseTo<T>, String> {
    let client_id = ctx.config.node_id.to_string();
    let sent = send(&*ctx.controller, Origin::Broker, T::VERSION, &client_id, request).await;
    sent.map(|(response, _)| response).map_err(|error| error.to_string())
}
