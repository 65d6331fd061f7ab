//! Reads znodes with pipelined requests, and sets the watches.

use std::collections::BTreeMap;

use futures_util::future::join_all;
use metadata::zookeeper::{Tree, Znode};
use tokio::task::{AbortHandle, Id, JoinError, JoinSet};
use zookeeper::client::{Client, Error, Stat, Watcher};

use super::survey::{SUBTREES, Survey};
use super::watcher::{Found, Notifications, ReadResult, Target, Watch, ZnodeRead};

/// The maximum number of requests in flight.
const IN_FLIGHT_MAX: usize = 1_000;

/// Reads znodes with one client, and tracks their watches.
pub(crate) struct Reader {
    client: Client,
    /// The watches that have not fired. A new watch on a target replaces the old one.
    armed: BTreeMap<Target, AbortHandle>,
    watches: JoinSet<Target>,
    sets_watches: bool,
    /// The paths that were skipped. `None` if a denied read is an error.
    denied: Option<Vec<String>>,
}

impl Reader {
    pub(crate) fn new(client: Client) -> Self {
        Self { client, armed: BTreeMap::new(), watches: JoinSet::new(), sets_watches: true, denied: None }
    }

    /// A reader that sets no watches.
    pub(crate) fn without_watches(client: Client) -> Self {
        Self { sets_watches: false, ..Self::new(client) }
    }

    /// Makes a configuration, credential or ACL that this client may not read look as if it did not exist, so
    /// that it does not hide the others. [`Reader::take_denied`] tells the difference.
    pub(crate) fn skipping_denied_settings(self) -> Self {
        Self { denied: Some(Vec::new()), ..self }
    }

    /// The paths that were skipped since the last call.
    pub(crate) fn take_denied(&mut self) -> Vec<String> {
        self.denied.as_mut().map(std::mem::take).unwrap_or_default()
    }

    /// Loads the metadata by performing all reads that `survey` asks for.
    pub(crate) async fn survey(&mut self, mut survey: Survey) -> Result<(Tree, Notifications), Error> {
        while let Some(targets) = survey.next() {
            let found = self.read_all(&targets).await?;
            survey.take(targets, found);
        }
        Ok(survey.end())
    }

    /// Reads a znode's data or children, and sets a watch if the target needs one.
    pub(crate) async fn read(&mut self, target: &Target) -> Result<Found, Error> {
        Ok(self.read_all(std::slice::from_ref(target)).await?.remove(0))
    }

    /// Reads the data of many znodes at once.
    pub(crate) async fn data(&mut self, paths: &[String]) -> Result<Vec<Option<Znode>>, Error> {
        let targets: Vec<_> = paths.iter().cloned().map(Target::Data).collect();
        Ok(self.read_all(&targets).await?.iter().map(|found| found.data().cloned()).collect())
    }

    async fn read_all(&mut self, targets: &[Target]) -> Result<Vec<Found>, Error> {
        let look = |target: &Target| target.look(self.sets_watches && !self.armed.contains_key(target));
        let looks: Vec<_> = targets.iter().map(look).collect();
        Ok(targets
            .iter()
            .zip(self.look(&looks).await?)
            .map(|(target, result)| target.found(result))
            .collect())
    }

    /// Performs the reads in order.
    pub(crate) async fn look(&mut self, looks: &[ZnodeRead]) -> Result<Vec<ReadResult>, Error> {
        let mut all = Vec::with_capacity(looks.len());
        for chunk in looks.chunks(IN_FLIGHT_MAX) {
            let responses =
                join_all(chunk.iter().map(|look| read_or_watch_creation(&self.client, look))).await;
            for (look, response) in chunk.iter().zip(responses) {
                let is_setting =
                    look.watch == Watch::No && SUBTREES.iter().any(|root| look.path.starts_with(root));
                let (result, watcher) = match (response, &mut self.denied) {
                    (Err(Error::NoAuth(_)), Some(denied)) if is_setting => {
                        denied.push(look.path.clone());
                        (ReadResult::default(), None)
                    }
                    (response, _) => response?,
                };

                if let Some(watcher) = watcher {
                    self.arm(Target::new(&look.path, look.at_children), watcher);
                }
                all.push(result);
            }
        }
        Ok(all)
    }

    /// Waits for a watch to fire, and returns the target that must be read again.
    pub(crate) async fn fired(&mut self) -> Target {
        while let Some(joined) = self.watches.join_next_with_id().await {
            if let Some(target) = self.disarm(joined) {
                return target;
            }
        }
        std::future::pending().await
    }

    /// Returns the targets of all watches that have already fired.
    pub(crate) fn fired_so_far(&mut self) -> Vec<Target> {
        let joined: Vec<_> = std::iter::from_fn(|| self.watches.try_join_next_with_id()).collect();
        joined.into_iter().filter_map(|joined| self.disarm(joined)).collect()
    }

    fn arm(&mut self, target: Target, watcher: Watcher) {
        let fired = target.clone();
        let task = self.watches.spawn(async move {
            watcher.changed().await;
            fired
        });
        if let Some(old) = self.armed.insert(target, task) {
            old.abort();
        }
    }

    /// Returns the target whose watch has fired, given the result of the task that waited for that watch.
    /// Returns `None` if a newer watch on the same target has replaced it.
    fn disarm(&mut self, joined: Result<(Id, Target), JoinError>) -> Option<Target> {
        let (id, target) = joined.ok()?;
        if self.armed.get(&target)?.id() != id {
            return None;
        }
        self.armed.remove(&target);
        Some(target)
    }
}

/// Performs one read, and sets its watch.
///
/// ZooKeeper sets no watch if the znode does not exist. With [`Watch::Always`], a second request then sets a
/// watch for the znode's creation.
async fn read_or_watch_creation(
    client: &Client,
    look: &ZnodeRead,
) -> Result<(ReadResult, Option<Watcher>), Error> {
    loop {
        match read_existing(client, look).await {
            Err(Error::NoNode) if look.watch == Watch::Always => {
                // If the znode was created between the two requests, read it again.
                if let (None, watcher) = client.watch_exists(&look.path).await? {
                    return Ok((ReadResult::default(), Some(watcher)));
                }
            }
            Err(Error::NoNode) => return Ok((ReadResult::default(), None)),
            found => return found,
        }
    }
}

async fn read_existing(client: &Client, look: &ZnodeRead) -> Result<(ReadResult, Option<Watcher>), Error> {
    let path = &look.path;
    let children = |names| ReadResult { names, ..ReadResult::default() };
    match (look.at_children, look.watch) {
        (false, Watch::No) => client.get_data(path).await.map(|(data, stat)| (znode(data, &stat), None)),
        (false, _) => {
            client.watch_data(path).await.map(|(data, stat, watcher)| (znode(data, &stat), Some(watcher)))
        }
        (true, Watch::No) => client.get_children(path).await.map(|(names, _)| (children(names), None)),
        (true, _) => {
            client.watch_children(path).await.map(|(names, _, watcher)| (children(names), Some(watcher)))
        }
    }
}

fn znode(data: Vec<u8>, stat: &Stat) -> ReadResult {
    let Stat { version, czxid, mzxid, ephemeral_owner, .. } = *stat;
    ReadResult {
        znode: Some(Znode { data: data.into(), version, czxid, mzxid }),
        owner: ephemeral_owner,
        names: Vec::new(),
    }
}
