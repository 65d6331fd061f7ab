//! Lets a candidate replace a dead controller quickly. ZooKeeper itself deletes `/controller` only when the
//! controller's session expires, which takes 18 s by default.
//!
//! The candidate deletes the znode if it has [evidence](crate::liveness::evidence) that the controller's process has
//! ended. A controller that is silent or unreachable keeps its role until its session expires.
//!
//! If `/controller` names the candidate's own broker id, an earlier process of this broker left it behind.
//! The candidate deletes it once its own broker has registered, which proves that the earlier process is
//! gone.

use metadata::zookeeper::znode::BrokerZnode;
use net::lifeline::EndedProcesses;
use tokio::sync::watch;
use zookeeper::client::{Client, Error};

use crate::liveness::evidence::Evidence;
use crate::liveness::incarnation_of_epoch;
use crate::store::zookeeper::session::Sessions;

/// A node that takes part in the controller election.
#[derive(Clone, Debug)]
pub(super) struct Candidate {
    /// Opens sessions with ZooKeeper.
    pub(super) sessions: Sessions,
    /// The id of this node's broker.
    pub(super) broker_id: i32,
    /// The broker epoch of this node's broker; -1 until the broker is registered.
    pub(super) broker_epoch: watch::Receiver<i64>,
    pub(super) ended: EndedProcesses,
}

/// Completes when the controller's process has ended. Never completes if that cannot be determined.
pub(super) async fn until_dead(client: &Client, candidate: &Candidate, controller: Option<i32>) {
    if let Some(controller) = controller {
        match monitor(client, candidate, controller).await {
            Ok(()) => return tracing::info!(controller, "The controller's process has ended"),
            Err(error) => {
                tracing::debug!(%error, "Waiting for the current controller's ZooKeeper session to expire")
            }
        }
    }
    std::future::pending().await
}

async fn monitor(client: &Client, candidate: &Candidate, controller: i32) -> Result<(), Error> {
    let mut endings = candidate.ended.subscribe();
    let mut own_epoch = candidate.broker_epoch.clone();
    loop {
        let is_replaced = controller == candidate.broker_id && *own_epoch.borrow_and_update() >= 0;
        let is_lifeline_closed = candidate.ended.contains_node(controller) && {
            let registration = client.exists(&BrokerZnode::path(controller)).await?;
            registration
                .is_some_and(|stat| candidate.ended.contains(incarnation_of_epoch(controller, stat.czxid)))
        };
        let evidence = Evidence { is_lifeline_closed, is_replaced, ..Evidence::default() };
        if evidence.has_ended() {
            return Ok(());
        }

        // The first branch cannot fail, because `candidate` has the sender.
        tokio::select! {
            _ = endings.changed() => {}
            Ok(()) = own_epoch.changed() => {}
        }
    }
}
