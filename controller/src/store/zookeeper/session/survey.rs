//! The order in which a new controller loads the metadata from ZooKeeper. The code is pure.
//!
//! A writer changes a configuration first, and creates the notification afterwards. So the notifications are read first. The
//! znodes of one step are read at about the same time, and those of two steps may not fit together: watches report that.

use std::collections::VecDeque;

use metadata::zookeeper::Tree;
use metadata::zookeeper::znode::{FeatureZnode, PartitionStateZnode, ProducerIdBlockZnode, TopicZnode};

use super::watcher::{Found, NOTIFICATIONS, Notifications, Target};

/// The folders in which everything is metadata.
const WHOLE: [&str; 4] = ["/config", "/kafka-acl", "/kafka-acl-extended", "/delegation_token/tokens"];

/// Reads that are made together.
#[derive(Debug)]
enum Step {
    Notifications,
    Data(Vec<String>),
    /// The children of these folders.
    Members(Vec<String>),
    /// The states of the partitions of all topics that were read.
    States,
    /// Everything below these folders.
    Below(Vec<String>),
}

/// The reads that are left, and what was read.
#[derive(Debug)]
pub(crate) struct Survey {
    steps: VecDeque<Step>,
    now: Option<Step>,
    tree: Tree,
    notifications: Notifications,
}

impl Survey {
    /// Reads all metadata.
    pub(crate) fn of_everything() -> Self {
        let alone = [FeatureZnode::PATH, ProducerIdBlockZnode::PATH];
        let members = |folder: &str| Step::Members(vec![folder.to_owned()]);
        Self::new([
            Step::Notifications,
            Step::Data(alone.map(str::to_owned).to_vec()),
            members("/brokers/ids"),
            members("/brokers/topics"),
            Step::States,
        ])
    }

    /// Reads the configurations, quotas, credentials and ACLs: what every broker follows.
    pub(crate) fn of_settings() -> Self {
        Self::new([Step::Notifications])
    }

    fn new(first: impl IntoIterator<Item = Step>) -> Self {
        let whole = WHOLE.map(|folder| Step::Below(vec![folder.to_owned()]));
        let steps = first.into_iter().chain(whole).collect();
        Self { steps, now: None, tree: Tree::default(), notifications: Notifications::default() }
    }

    /// What to read next. All are data, or all are folders. `None`: everything is read.
    pub(crate) fn next(&mut self) -> Option<Vec<Target>> {
        loop {
            let step = self.steps.pop_front()?;
            let targets: Vec<Target> = match &step {
                Step::Notifications => {
                    NOTIFICATIONS.map(|folder| Target::Children(folder.to_owned())).to_vec()
                }
                Step::Data(paths) => paths.iter().cloned().map(Target::Data).collect(),
                Step::Members(folders) | Step::Below(folders) => {
                    folders.iter().cloned().map(Target::Children).collect()
                }
                Step::States => partition_states(&self.tree).into_iter().map(Target::Data).collect(),
            };
            if !targets.is_empty() {
                self.now = Some(step);
                return Some(targets);
            }
        }
    }

    /// Takes what was read, in the order of the targets.
    pub(crate) fn take(&mut self, targets: Vec<Target>, found: Vec<Found>) {
        let mut below = Vec::new();
        for (target, found) in targets.into_iter().zip(found) {
            let path = target.path();
            match found {
                Found::Data(znode) => znode.into_iter().for_each(|znode| self.tree.put(path, znode)),
                Found::Children(names) if matches!(self.now, Some(Step::Notifications)) => {
                    self.notifications.unread(path, &names);
                }
                Found::Children(names) => below.extend(names.iter().map(|name| format!("{path}/{name}"))),
            }
        }
        if let Some(Step::Below(_)) = self.now {
            self.steps.push_front(Step::Below(below.iter().filter(|path| !is_leaf(path)).cloned().collect()));
        }
        self.steps.push_front(Step::Data(below));
    }

    /// The result.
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

/// Whether the znode never has children that count. There can be many of them.
fn is_leaf(path: &str) -> bool {
    path.starts_with("/config/topics/") || path.starts_with("/config/changes")
}
