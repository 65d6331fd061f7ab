//! An in-memory copy of a cluster's znodes, as read by a new controller. Tests use it in place of ZooKeeper.

use bytes::Bytes;
use imbl::OrdMap;

use super::op::{Op, OpError};

/// A znode's data, and the fields of its `Stat` that Kafka uses.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Znode {
    /// The data. Null and empty data are the same here.
    pub data: Bytes,
    /// The data version, which each write increments.
    pub version: i32,
    /// The id of the transaction that created the znode.
    pub czxid: i64,
    /// The id of the last transaction that wrote the znode's data.
    pub mzxid: i64,
}

/// The znodes by path.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Tree {
    znodes: OrdMap<String, Znode>,
    /// The id of the last transaction.
    zxid: i64,
}

impl Tree {
    /// Returns the znode at `path`.
    pub fn get(&self, path: &str) -> Option<&Znode> {
        self.znodes.get(path)
    }

    /// Returns all znodes, sorted by path. A parent comes before its children.
    pub fn iter(&self) -> impl Iterator<Item = (&str, &Znode)> {
        self.znodes.iter().map(|(path, znode)| (path.as_str(), znode))
    }

    /// Returns the names of the children of `path`, sorted.
    pub fn children(&self, path: &str) -> Vec<&str> {
        let start = format!("{path}/");
        let below = self.znodes.range(start.clone()..);
        let below = below.map_while(|(path, _)| path.strip_prefix(&start));
        below.filter(|name| !name.contains('/')).collect()
    }

    /// Returns whether the path of any znode starts with `prefix`.
    pub fn has_prefix(&self, prefix: &str) -> bool {
        self.znodes.range(prefix.to_owned()..).next().is_some_and(|(path, _)| path.starts_with(prefix))
    }

    /// Stores a znode that was read from ZooKeeper.
    pub fn put(&mut self, path: impl Into<String>, znode: Znode) {
        self.znodes.insert(path.into(), znode);
    }

    /// Applies all operations atomically. If one fails, the tree is unchanged.
    ///
    /// # Errors
    /// Returns the index of the first operation that ZooKeeper would reject, and the reason.
    pub fn apply(&mut self, multi: &[Op]) -> Result<(), (usize, OpError)> {
        let mut after = self.clone();
        after.zxid += 1;
        for (at, op) in multi.iter().enumerate() {
            after.apply_one(op).map_err(|error| (at, error))?;
        }
        *self = after;
        Ok(())
    }

    fn apply_one(&mut self, op: &Op) -> Result<(), OpError> {
        match op {
            Op::Check { path, version } => drop(self.checked(path, Some(*version))?),
            Op::Create { path, data } => self.create(path.clone(), data)?,
            Op::CreateSequential { path, data } => {
                // ZooKeeper takes the sequence number from the parent's child version (`cversion`). For this
                // in-memory tree, the last child's number plus one is enough.
                let parent = path.rsplit_once('/').map_or("", |(parent, _)| parent);
                let number =
                    self.children(parent).last().and_then(|name| name.get(name.len().checked_sub(10)?..));
                let number = number.and_then(|digits| digits.parse::<i32>().ok()).map_or(0, |last| last + 1);
                self.create(format!("{path}{number:010}"), data)?;
            }
            Op::Set { path, data, version } => {
                let zxid = self.zxid;
                let znode = self.checked(path, *version)?;
                znode.data = data.clone();
                znode.version += 1;
                znode.mzxid = zxid;
            }
            Op::Delete { path, version } => {
                self.checked(path, *version)?;
                if !self.children(path).is_empty() {
                    return Err(OpError::NotEmpty);
                }
                self.znodes.remove(path);
            }
        }
        Ok(())
    }

    fn checked(&mut self, path: &str, version: Option<i32>) -> Result<&mut Znode, OpError> {
        let znode = self.znodes.get_mut(path).ok_or(OpError::NoNode)?;
        if version.is_some_and(|version| version != znode.version) {
            return Err(OpError::BadVersion);
        }
        Ok(znode)
    }

    fn create(&mut self, path: String, data: &Bytes) -> Result<(), OpError> {
        let parent = path.rsplit_once('/').map_or("", |(parent, _)| parent);
        if !parent.is_empty() && !self.znodes.contains_key(parent) {
            return Err(OpError::NoNode);
        }
        if self.znodes.contains_key(&path) {
            return Err(OpError::NodeExists);
        }
        self.znodes
            .insert(path, Znode { data: data.clone(), version: 0, czxid: self.zxid, mzxid: self.zxid });
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn create(path: &str) -> Op {
        Op::Create { path: path.to_owned(), data: Bytes::new() }
    }

    fn set(path: &str, version: Option<i32>) -> Op {
        Op::Set { path: path.to_owned(), data: Bytes::from_static(b"x"), version }
    }

    #[test]
    fn failed_multi_operation_leaves_the_tree_unchanged() {
        let mut tree = Tree::default();
        tree.apply(&[create("/a"), create("/a/b"), create("/a-c")]).unwrap();
        assert_eq!(tree.children("/a"), ["b"]);
        let before = tree.clone();
        assert_eq!(tree.apply(&[set("/a", Some(0)), set("/a", Some(0))]), Err((1, OpError::BadVersion)));
        assert_eq!(tree.apply(&[create("/x/y")]), Err((0, OpError::NoNode)));
        assert_eq!(tree.apply(&[create("/a")]), Err((0, OpError::NodeExists)));
        let delete = Op::Delete { path: "/a".to_owned(), version: None };
        assert_eq!(tree.apply(&[delete]), Err((0, OpError::NotEmpty)));
        assert_eq!(tree, before);
        tree.apply(&[set("/a", Some(0)), set("/a", None)]).unwrap();
        assert_eq!(tree.get("/a").unwrap().version, 2);
    }

    #[test]
    fn sequential_znodes_are_numbered_consecutively() {
        let mut tree = Tree::default();
        let next = Op::CreateSequential { path: "/a/n_".to_owned(), data: Bytes::new() };
        tree.apply(&[create("/a"), next.clone(), next]).unwrap();
        assert_eq!(tree.children("/a"), ["n_0000000000", "n_0000000001"]);
    }
}
