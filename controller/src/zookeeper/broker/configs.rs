//! Keeps a broker up to date with the configurations, quotas, credentials and ACLs in ZooKeeper.
//!
//! Whoever changes one of these znodes creates a notification znode afterwards. The notification has no data
//! of the change: it only names the znode to read again.
//!
//! Invariant: the broker sees the versions of a znode in order. ZooKeeper never gives a session an older
//! version after a newer one. In addition, each task holds the lock `update_lock` from the start of its read
//! until the broker has applied the result, so results cannot overtake each other.

use std::collections::BTreeSet;
use std::convert::Infallible;
use std::path::Path;
use std::sync::Arc;

use futures_util::future::try_join_all;
use metadata::MetadataImage;
use metadata::zookeeper::znode::{TopicZnode, ZnodeKind};
use metadata::zookeeper::{Znode, diff};
use parking_lot::Mutex;
use zookeeper::client::{Client, Error};

use super::{Observer, Znodes};
use crate::store::zookeeper::session::reader::Reader;
use crate::store::zookeeper::session::survey::Survey;
use crate::store::zookeeper::session::watcher::{Found, Notifications, Target};

/// Passes configuration, quota, credential and ACL znodes from ZooKeeper to the broker. Clones share the same
/// state.
#[derive(Clone)]
pub(super) struct Settings {
    observer: Observer,
    update_lock: Arc<tokio::sync::Mutex<()>>,
    /// The paths of the znodes that were last reported to the broker as existing. Those of topics are left
    /// out, because their deletion has no notification, and they would stay here forever.
    known: Arc<Mutex<BTreeSet<String>>>,
}

/// The state of following configuration changes on one ZooKeeper client: the watches that are set, and the
/// change notifications that were already processed.
pub(super) struct Following {
    reader: Reader,
    notifications: Notifications,
}

impl Settings {
    pub(super) fn new(observer: Observer, update_lock: Arc<tokio::sync::Mutex<()>>) -> Self {
        Self { observer, update_lock, known: Arc::default() }
    }

    /// Reads everything, and sets the watches on the notifications. Unless `is_startup`, a znode that this
    /// broker may not read keeps its last value, unless it has ACLs.
    pub(super) async fn begin(&self, client: Client, is_startup: bool) -> Result<Following, Error> {
        let _guard = self.update_lock.lock().await;
        client.sync().await?;

        let reader = Reader::new(client);
        let mut reader = if is_startup { reader } else { reader.skipping_denied_settings() };
        let (tree, notifications) = reader.survey(Survey::of_settings()).await?;
        let denied = report_denied(&mut reader);

        // Report all znodes that were found. After a reconnect, also report as deleted any znode that existed
        // before and is missing now.
        let is_hidden = |path: &str| denied.iter().any(|root| Path::new(path).starts_with(root));
        let known = self.known.lock().clone();
        let gone = known.into_iter().filter(|path| tree.get(path).is_none() && !is_hidden(path));
        let found = tree.iter().map(|(path, znode)| (path.to_owned(), Some(znode.clone())));
        self.observe(found.chain(gone.map(|path| (path, None))).chain(denied_acls(&denied)).collect());
        Ok(Following { reader: reader.skipping_denied_settings(), notifications })
    }

    /// Waits for notifications, and reads the znodes that they name. Returns only when a read fails.
    pub(super) async fn follow(&self, following: Following) -> Result<Infallible, Error> {
        let Following { mut reader, mut notifications } = following;
        loop {
            // Collect the paths from all new notifications, so that each znode is read only once.
            let mut changed = BTreeSet::new();
            let first = reader.fired().await;
            for target in [first].into_iter().chain(reader.fired_so_far()) {
                let Found::Children(names) = reader.read(&target).await? else { continue };
                let unread = notifications.unread(target.path(), &names);
                for path in diff::children(&MetadataImage::empty(), target.path(), &unread).read {
                    let notification = reader.read(&Target::Data(path.clone())).await?;
                    changed.extend(named(&path, notification.data())?);
                }
            }

            if !changed.is_empty() {
                let paths: Vec<String> = changed.into_iter().collect();
                let _guard = self.update_lock.lock().await;
                self.observe(read_permitted(&mut reader, paths).await?);
            }
        }
    }

    /// Reads znodes, and passes them on. Returns the offset of the change in the broker's metadata.
    pub(super) async fn refresh(&self, client: Client, paths: Vec<String>) -> Result<i64, Error> {
        let _guard = self.update_lock.lock().await;
        Ok(self.observe(read_newest(client, paths).await?))
    }

    fn observe(&self, znodes: Znodes) -> i64 {
        let mut known = self.known.lock();
        for (path, znode) in znodes.iter().filter(|(path, _)| !path.starts_with("/config/topics/")) {
            match znode {
                Some(_) => known.insert(path.clone()),
                None => known.remove(path),
            };
        }
        (self.observer)(znodes)
    }
}

/// The znodes that a notification names. After an error, the broker reads all znodes again.
fn named(path: &str, notification: Option<&Znode>) -> Result<Vec<String>, Error> {
    let named = diff::data(&MetadataImage::empty(), path, notification, &mut |_| uuid::Uuid::nil());
    match named {
        Ok(difference) => Ok(difference.read),
        Err(error) => {
            tracing::error!(%error, path, "A notification is not valid, so any configuration may have changed");
            Err(Error::BadArguments("a notification is not valid"))
        }
    }
}

/// Reads znodes after a ZooKeeper `sync`. Without the `sync`, the read could miss a change that another node
/// has just made, because this session's server may lag behind.
pub(super) async fn read_newest(client: Client, paths: Vec<String>) -> Result<Znodes, Error> {
    client.sync().await?;

    // A broker reads the configuration of each new topic. A ZooKeeper that later lacks the topic would seem
    // to have deleted it.
    let topics: Vec<_> =
        paths.iter().filter_map(|path| path.strip_prefix("/config/topics/")).map(TopicZnode::path).collect();
    let stats = try_join_all(topics.iter().map(|path| client.exists(path))).await?;
    let newest = topics.iter().zip(stats).max_by_key(|(_, stat)| stat.map(|stat| stat.czxid));
    client.require_children("/brokers/topics", newest.map(|(path, _)| path.as_str())).await?;

    // With the default retention in place of its own, a topic could lose records. So its configuration is
    // never skipped.
    if topics.is_empty() {
        read_permitted(&mut Reader::without_watches(client).skipping_denied_settings(), paths).await
    } else {
        read(client, paths).await
    }
}

/// Reads znodes, and leaves out those that this broker may not read.
async fn read_permitted(reader: &mut Reader, paths: Vec<String>) -> Result<Znodes, Error> {
    let znodes = reader.data(&paths).await?;
    let denied = report_denied(reader);
    Ok(paths
        .into_iter()
        .zip(znodes)
        .filter(|(path, _)| !denied.contains(path))
        .chain(denied_acls(&denied))
        .collect())
}

/// ACLs that this broker may not read count as damaged: they deny access, and are read again until that
/// changes.
fn denied_acls(denied: &BTreeSet<String>) -> impl Iterator<Item = (String, Option<Znode>)> {
    let emptied = || Some(Znode { version: 1, ..Znode::default() });
    let acls = denied.iter().filter(|path| matches!(ZnodeKind::of(path), ZnodeKind::Acls(_)));
    acls.map(move |path| (path.clone(), emptied()))
}

fn report_denied(reader: &mut Reader) -> BTreeSet<String> {
    let denied = BTreeSet::from_iter(reader.take_denied());
    for path in &denied {
        tracing::error!(
            "This broker is not authorized to read {path} in ZooKeeper, so it cannot follow changes to it"
        );
    }
    denied
}

/// Reads znodes without setting watches.
pub(super) async fn read(client: Client, paths: Vec<String>) -> Result<Znodes, Error> {
    let znodes = Reader::without_watches(client).data(&paths).await?;
    Ok(paths.into_iter().zip(znodes).collect())
}
