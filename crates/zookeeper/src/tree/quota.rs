//! Quotas. A tool creates the node `/zookeeper/quota/PATH/zookeeper_stats`. The server writes into it how
//! many nodes and bytes PATH and its descendants have: `count=1,bytes=1`. This changes neither the version
//! nor the zxid, and causes no event. Limits are not enforced, as in a ZooKeeper server with default
//! settings.

use bytes::Bytes;

use super::Tree;
use crate::path;

/// The node that holds all quotas.
pub(super) const TOP: &str = "/zookeeper/quota";
const STATS: &str = "zookeeper_stats";

/// The number of nodes, and the length of their data.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct Usage {
    nodes: i64,
    bytes: i64,
}

impl Usage {
    /// One node with this data.
    pub(super) fn of(data: Option<&Bytes>) -> Self {
        Self { nodes: 1, bytes: data.map_or(0, |data| data.len() as i64) }
    }

    fn parse(data: Option<&Bytes>) -> Self {
        let text = data.map(|data| String::from_utf8_lossy(data).into_owned()).unwrap_or_default();
        let value = |key: &str| {
            let mut pairs = text.split([',', ';']).filter_map(|pair| pair.split_once('='));
            pairs.find(|(name, _)| *name == key).and_then(|(_, value)| value.parse().ok()).unwrap_or(0)
        };
        Self { nodes: value("count"), bytes: value("bytes") }
    }

    fn plus(self, more: Self) -> Self {
        Self { nodes: self.nodes.saturating_add(more.nodes), bytes: self.bytes.saturating_add(more.bytes) }
    }

    fn minus(self, less: Self) -> Self {
        Self { nodes: self.nodes.saturating_sub(less.nodes), bytes: self.bytes.saturating_sub(less.bytes) }
    }
}

impl Tree {
    /// Notes that a node uses `now` instead of `before`. Only the nearest quota above the node counts this.
    pub(super) fn count_for_quota(&mut self, path: &str, now: Usage, before: Usage) {
        if self.get(TOP).is_none_or(|top| top.children().len() == 0) {
            return;
        }

        if let Some(quota) = path.strip_prefix(TOP) {
            // The node with the numbers was created or changed by a client: count all existing nodes.
            if let Some(counted) = quota.strip_suffix(STATS).and_then(|top| top.strip_suffix('/'))
                && let Some(node) = self.get(counted)
            {
                let below = self.descendants(counted).map(|(_, node)| Usage::of(node.data.as_ref()));
                let used = below.fold(Usage::of(node.data.as_ref()), Usage::plus);
                self.write_usage(path, used);
            }
            return;
        }

        let stats = path::upwards(path).map(|top| format!("{TOP}{top}/{STATS}"));
        if let Some((stats, used)) = stats
            .filter_map(|stats| {
                self.get(&stats).map(|node| Usage::parse(node.data.as_ref())).map(|used| (stats, used))
            })
            .next()
        {
            self.write_usage(&stats, used.plus(now).minus(before));
        }
    }

    fn write_usage(&mut self, stats: &str, used: Usage) {
        if let Some(node) = self.get_mut(stats) {
            node.data = Some(format!("count={},bytes={}", used.nodes, used.bytes).into());
        }
    }
}
