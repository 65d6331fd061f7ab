//! Leaves a group although the runtime is ending, as it is when `main` returns an error.

use std::thread;
use std::time::Duration;

use crate::answers::Ask;
use crate::client::Client;
use crate::target::Target;

/// How long this may delay the end of the runtime.
const TIME_LIMIT: Duration = Duration::from_secs(1);

/// Sends a request to the group's coordinator once, from a thread with a runtime of its own, and blocks until
/// the response. After a failure, the member stays until its session times out.
pub(crate) fn without_runtime<Q: Ask>(client: &Client, request: impl Fn(i16) -> Q + Send + Sync) {
    let client = client.with_own_connections();
    let send = async || {
        let coordinator = client.find(Target::Group(&client.config().group_id)).await?;
        client.send_once(&coordinator, &request).await.map(drop)
    };
    let send_in_time = || _ = net::tasks::block_on(async { tokio::time::timeout(TIME_LIMIT, send()).await });

    thread::scope(|scope| _ = thread::Builder::new().spawn_scoped(scope, send_in_time));
}
