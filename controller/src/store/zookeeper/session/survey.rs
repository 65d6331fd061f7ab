//! The order in which a new controller loads the metadata from ZooKeeper. This module does no IO.
//!
//! The existing change notifications are listed first, and the metadata afterwards. A writer changes a
//! configuration before it creates the notification, so the load includes every change whose notification was
//! listed.
//!
//! The load takes several batches of reads, and is not a consistent snapshot. Watches report anything that
//! changes in between.

use std::collections::VecDeque;

use metadata::zookeeper::Tree;
use metadata::zookeeper::znode::{FeatureZnode, PartitionStateZnode, ProducerIdBlockZnode, TopicZnode};

use super::watcher::{Found, NOTIFICATIONS, Notifications, Target};

/// The subtrees that are loaded completely.
pub(super) const SUBTREES: [&str; 4] =
    ["/config", "/kafka-acl", "/kafka-acl-extended", "/delegation_token/tokens"];

/// One batch of reads.
#[derive(Debug)]
enum Step {
    Notifications,
    Data(Vec<String>),
    /// Lists the children of these znodes. The next step of the load then reads each child's data.
    Members(Vec<String>),
    /// The partition states of all topics that were read.
    States,
    /// All descendants of these znodes.
    Below(Vec<String>),
}

/// A load in progress: the remaining steps, and the results so far.
#[derive(Debug)]
pub(crate) struct Survey {
    steps: VecDeque<Step>,
    current: Option<Step>,
    tree: Tree,
    notifications: Notifications,
}

impl Survey {
    /// Reads all metadata.
    pub(crate) fn of_everything() -> Self {
        let alone = [FeatureZnode::PATH, ProducerIdBlockZnode::PATH];
        let members = |parent: &str| Step::Members(vec![parent.to_owned()]);
        Self::new([
            Step::Notifications,
            Step::Data(alone.map(str::to_owned).to_vec()),
            members("/brokers/ids"),
            members("/brokers/topics"),
            Step::States,
        ])
    }

    /// Reads only what every broker follows: configurations, quotas, credentials and ACLs.
    pub(crate) fn of_settings() -> Self {
        Self::new([Step::Notifications])
    }

    fn new(first: impl IntoIterator<Item = Step>) -> Self {
        let whole = SUBTREES.map(|parent| Step::Below(vec![parent.to_owned()]));
        let steps = first.into_iter().chain(whole).collect();
        Self { steps, current: None, tree: Tree::default(), notifications: Notifications::default() }
    }

    /// The next batch of targets, which are either all data or all children. `None` when the load is
    /// complete.
    pub(crate) fn next(&mut self) -> Option<Vec<Target>> {
        loop {
            let step = self.steps.pop_front()?;
            let targets: Vec<Target> = match &step {
                Step::Notifications => {
                    NOTIFICATIONS.map(|parent| Target::Children(parent.to_owned())).to_vec()
                }
                Step::Data(paths) => paths.iter().cloned().map(Target::Data).collect(),
                Step::Members(parents) | Step::Below(parents) => {
                    parents.iter().cloned().map(Target::Children).collect()
                }
                Step::States => partition_states(&self.tree).into_iter().map(Target::Data).collect(),
            };
            if !targets.is_empty() {
                self.current = Some(step);
                return Some(targets);
            }
        }
    }

    /// Stores the results of the reads that [`Survey::next`] last returned. `found` is in the same order as
    /// `targets`.
    pub(crate) fn take(&mut self, targets: Vec<Target>, found: Vec<Found>) {
        let mut below = Vec::new();
        for (target, found) in targets.into_iter().zip(found) {
            let path = target.path();
            match found {
                Found::Data(znode) => znode.into_iter().for_each(|znode| self.tree.put(path, znode)),
                Found::Children(names) if matches!(self.current, Some(Step::Notifications)) => {
                    self.notifications.unread(path, &names);
                }
                Found::Children(names) => below.extend(names.iter().map(|name| format!("{path}/{name}"))),
            }
        }

        // Read the data of the listed children next. If this step loads a whole subtree, list their own
        // children after that.
        if let Some(Step::Below(_)) = self.current {
            self.steps.push_front(Step::Below(below.iter().filter(|path| !is_leaf(path)).cloned().collect()));
        }
        self.steps.push_front(Step::Data(below));
    }

    /// Returns the znodes and the notifications that were read.
    pub(crate) fn end(self) -> (Tree, Notifications) {
        (self.tree, self.notifications)
    }
}

/// The paths of the states of all partitions.
fn partition_states(tree: &Tree) -> Vec<String> {
    let mut paths = Vec::new();
    for name in tree.children("/brokers/topics") {
        let topic = tree.get(&TopicZnode::path(name)).map(|znode| TopicZnode::decode(&znode.data));
        let partitions = topic.and_then(Result::ok).map(|topic| topic.partitions).unwrap_or_default();
        paths.extend(partitions.keys().map(|partition| PartitionStateZnode::path(name, *partition)));
    }
    paths
}

/// Whether the znode's children need not be listed. These znodes never have children that matter, and there
/// can be many of them, so skipping them saves many requests.
fn is_leaf(path: &str) -> bool {
    path.starts_with("/config/topics/") || path.starts_with("/config/changes")
}
