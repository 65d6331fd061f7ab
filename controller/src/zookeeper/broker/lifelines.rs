//! Keeps a [lifeline](net::lifeline) to every other broker, because each of them can become the
//! controller.

use std::sync::Arc;

use futures_util::future::select_all;
use metadata::zookeeper::znode::BrokerZnode;
use net::client::ClientLimits;
use net::lifeline::{Peers, keep_open};
use tokio::sync::watch;
use zookeeper::client::{Client, Error, Watcher};

use super::ZkBroker;
use crate::liveness::incarnation_of_epoch;

impl ZkBroker {
    /// Runs until the node ends. `listener` is the one that a controller uses to reach brokers.
    pub(crate) async fn keep_lifelines(self, id: i32, listener: String, limits: Arc<ClientLimits>) {
        let mut epoch = self.epoch();
        let Ok(first) = epoch.wait_for(|epoch| *epoch >= 0).await.map(|epoch| *epoch) else { return };
        let own = watch::Sender::new(incarnation_of_epoch(id, first));
        let peers = watch::Sender::default();

        let follow_epoch = async {
            while epoch.changed().await.is_ok() {
                own.send_replace(incarnation_of_epoch(id, *epoch.borrow()));
            }
        };
        let follow_peers = async {
            loop {
                let (addresses, watchers) = self.retry(|client| read_peers(client, id, &listener)).await;
                peers.send_replace(addresses);
                select_all(watchers.into_iter().map(|watcher| Box::pin(watcher.changed()))).await;
            }
        };
        tokio::join!(keep_open(own.subscribe(), peers.subscribe(), limits), follow_epoch, follow_peers);
    }
}

/// Reads the addresses of the other brokers. At least one watcher is returned, and one fires at any change.
async fn read_peers(client: Client, own_id: i32, listener: &str) -> Result<(Peers, Vec<Watcher>), Error> {
    let (names, _, watcher) = client.watch_children("/brokers/ids").await?;
    let mut peers = Peers::new();
    let mut watchers = vec![watcher];

    for id in names.iter().filter_map(|name| name.parse().ok()).filter(|id| *id != own_id) {
        let (data, _, watcher) = match client.watch_data(&BrokerZnode::path(id)).await {
            Err(Error::NoNode | Error::NoAuth(_)) => continue,
            read => read?,
        };
        let endpoints = BrokerZnode::decode(&data).map(|znode| znode.listeners).unwrap_or_default();
        peers.extend(endpoints.into_iter().find(|end| end.name == listener).map(|end| (end.host, end.port)));
        watchers.push(watcher);
    }
    Ok((peers, watchers))
}
