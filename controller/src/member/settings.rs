//! The configurations, quotas, credentials and ACLs in ZooKeeper, as every broker follows them.
//!
//! Whoever changes one writes a notification afterwards. A notification only names the znode that must be read again.

use std::collections::BTreeSet;
use std::convert::Infallible;

use metadata::MetadataImage;
use metadata::zookeeper::{Znode, diff};
use zookeeper_client::{Client, Error};

use super::Znodes;
use crate::ensemble::reader::Reader;
use crate::ensemble::watcher::{Found, Notifications, Target};

/// What was read so far.
#[derive(Default)]
pub(super) struct Settings {
    notifications: Notifications,
    /// The znodes that the observer knows.
    known: BTreeSet<String>,
}

impl Settings {
    /// Reads everything, and sets the watches on the notifications.
    pub(super) async fn begin(
        &mut self,
        reader: &mut Reader,
        observe: &(dyn Fn(Znodes) -> i64 + Send + Sync),
    ) -> Result<(), Error> {
        let (tree, notifications) = reader.read_settings().await?;
        self.notifications = notifications;
        let now: BTreeSet<String> = tree.iter().map(|(path, _)| path.to_owned()).collect();
        let gone = self.known.difference(&now).map(|path| (path.clone(), None));
        let found = tree.iter().map(|(path, znode)| (path.to_owned(), Some(znode.clone())));
        observe(found.chain(gone).collect());
        self.known = now;
        Ok(())
    }

    /// Waits for notifications, and reads what they name. Ends with the connection.
    pub(super) async fn follow(
        &mut self,
        reader: &mut Reader,
        observe: &(dyn Fn(Znodes) -> i64 + Send + Sync),
    ) -> Result<Infallible, Error> {
        loop {
            let mut changed = BTreeSet::new();
            for target in reader.fired().await.into_iter().flatten() {
                let Found::Children(names) = reader.read(&target).await? else { continue };
                let unread = self.notifications.unread(target.path(), &names);
                for path in diff::children(&MetadataImage::empty(), target.path(), &unread).read {
                    let notification = reader.read(&Target::Data(path.clone())).await?;
                    changed.extend(named(&path, notification.data()));
                }
            }
            let mut znodes = Vec::new();
            for path in changed {
                let znode = reader.read(&Target::Data(path.clone())).await?.data().cloned();
                match znode {
                    Some(_) => self.known.insert(path.clone()),
                    None => self.known.remove(&path),
                };
                znodes.push((path, znode));
            }
            if !znodes.is_empty() {
                observe(znodes);
            }
        }
    }
}

/// The znodes that a notification names.
fn named(path: &str, notification: Option<&Znode>) -> Vec<String> {
    let named = diff::data(&MetadataImage::empty(), path, notification, &mut |_| uuid::Uuid::nil());
    match named {
        Ok(difference) => difference.read,
        Err(error) => {
            tracing::error!(%error, path, "A notification is not valid, and is ignored");
            Vec::new()
        }
    }
}

/// Reads znodes once.
pub(super) async fn read(client: Client, paths: Vec<String>) -> Result<Znodes, Error> {
    let znodes = Reader::without_watches(client).data(&paths).await?;
    Ok(paths.into_iter().zip(znodes).collect())
}
