//! Random writes against a simple model of the tree. The log and a snapshot must give the same database
//! again.

use std::collections::BTreeMap;

use bytes::Bytes;
use proptest::prelude::*;

use super::Database;
use crate::acl::{self, Acl};
use crate::code::Code;
use crate::request::{CreateResponse, Write};
use crate::rules::{self, Caller, Rules};
use crate::transaction::{Header, Transaction};
use crate::{log_file, snapshot};

/// The model: each node with its version, the number of children that it ever had, and whether it is
/// ephemeral.
#[derive(Debug, Clone, Default, PartialEq)]
struct Model(BTreeMap<String, (i32, i32, bool)>);

impl Model {
    fn apply(&mut self, write: &Write) -> Result<(), Code> {
        match write {
            Write::Create { path: Some(path), flags, .. } => {
                let above = parent_of(path);
                let (_, creates, is_ephemeral) = *self.0.get(above).ok_or(Code::NoNode)?;
                let path = if *flags >= 2 { format!("{path}{creates:010}") } else { path.clone() };
                if self.0.contains_key(&path) {
                    return Err(Code::NodeExists);
                }
                if is_ephemeral {
                    return Err(Code::NoChildrenForEphemerals);
                }
                self.0.get_mut(above).unwrap().1 += 1;
                self.0.insert(path, (0, 0, flags % 2 == 1));
            }
            Write::Delete(Some(path), version) => {
                self.0.get(parent_of(path)).ok_or(Code::NoNode)?;
                self.check(path, *version)?;
                if self.0.keys().any(|other| other.starts_with(&format!("{path}/"))) {
                    return Err(Code::NotEmpty);
                }
                self.0.remove(path);
            }
            Write::SetData(Some(path), _, version) => {
                self.check(path, *version)?;
                self.0.get_mut(path).unwrap().0 += 1;
            }
            Write::Check(Some(path), version) => self.check(path, *version)?,
            _ => unreachable!("{write:?}"),
        }
        Ok(())
    }

    fn check(&self, path: &str, version: i32) -> Result<(), Code> {
        let (current, ..) = self.0.get(path).ok_or(Code::NoNode)?;
        if version == -1 || version == *current { Ok(()) } else { Err(Code::BadVersion) }
    }
}

fn parent_of(path: &str) -> &str {
    match path.rsplit_once('/').unwrap() {
        ("", _) => "/",
        (above, _) => above,
    }
}

fn a_write() -> impl Strategy<Value = Write> {
    let path = prop::sample::select(vec!["/a", "/b", "/a/c", "/a/d", "/a/c/e", "/a0000000000", "/a/c/e/f"]);
    let data = prop::option::of(prop::collection::vec(any::<u8>(), 0..4).prop_map(Bytes::from));
    (0..6, path, data, 0..4, -1..3).prop_map(|(kind, path, data, flags, version)| {
        let path = Some(path.to_owned());
        let acl = Some(vec![Acl::world(acl::ALL)]);
        match kind {
            0..=2 => Write::Create { path, data, acl, flags, ttl: None, response: CreateResponse::Path },
            3 => Write::Delete(path, version),
            4 => Write::SetData(path, data, version),
            _ => Write::Check(path, version),
        }
    })
}

/// Applies the writes of a multi as the server does: on a copy that replaces the database if all succeed.
fn apply_all(database: &mut Database, writes: &[Write], header: Header) -> Result<Transaction, Code> {
    let (mut changed, mut parts) = (database.clone(), Vec::new());
    let caller = Caller { session: header.session, ids: &[], rules: Rules::default() };
    for write in writes {
        let part = rules::prepare(&changed.tree, write.clone(), caller)?;
        changed.apply(&header, &part);
        parts.push(part);
    }
    *database = changed;
    Ok(Transaction::Multi(parts))
}

proptest! {
    #[test]
    fn tree_matches_the_model_and_the_replayed_log(
        multis in prop::collection::vec(prop::collection::vec(a_write(), 1..5), 1..40),
    ) {
        let mut database = Database::default();
        let mut model = Model(BTreeMap::from([("/".to_owned(), (0, 0, false))]));
        let mut log = log_file::START.to_vec();
        for (zxid, writes) in (1..).zip(&multis) {
            let header = Header { session: 5, xid: 1, zxid, time: zxid * 10 };
            let (before, mut changed) = (database.clone(), model.clone());
            let expected = writes.iter().try_for_each(|write| changed.apply(write));
            match apply_all(&mut database, writes, header) {
                Ok(transaction) => {
                    prop_assert_eq!(expected, Ok(()));
                    model = changed;
                    log.extend(log_file::encode(&header, &transaction));
                }
                Err(code) => {
                    prop_assert_eq!(expected, Err(code));
                    prop_assert_eq!(&before, &database);
                    let rejected = Transaction::Error(code as i32);
                    database.apply(&header, &rejected);
                    log.extend(log_file::encode(&header, &rejected));
                }
            }
            let nodes = database.tree.nodes().filter(|(path, _)| !path.starts_with("/zookeeper"));
            let seen = nodes.map(|(path, node)| {
                (path.to_owned(), (node.version, node.creates, node.stat().ephemeral_owner == 5))
            });
            prop_assert_eq!(&Model(seen.collect()), &model);
        }
        let mut replayed = Database::default();
        let found = log_file::decode(&log.into()).unwrap();
        prop_assert!(!found.is_torn);
        for (header, transaction) in &found.entries {
            replayed.apply(header, transaction);
        }
        prop_assert_eq!(&replayed, &database);
        prop_assert_eq!(snapshot::decode(snapshot::encode(&database).into(), database.last_zxid), Ok(database));
    }
}
