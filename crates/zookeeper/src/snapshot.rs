//! The snapshot file: the whole database in ZooKeeper's format.
//!
//! `ZKSN`, version 2, database -1; the sessions with their timeouts; the ACLs, each with a number; the nodes,
//! parents first, up to the path `/`; the Adler-32 of all that, and `/` again. The root has an empty path.

use std::collections::HashMap;
use std::sync::Arc;

use bytes::Bytes;

use crate::acl::{self, Acl};
use crate::database::Database;
use crate::jute::{Malformed, Reader, Writer, adler32};
use crate::path;
use crate::transaction::Lifetime;
use crate::tree::{Moment, Node, Tree};

const MAGIC: &[u8; 4] = b"ZKSN";
const VERSION: i32 = 2;
/// The number of the ACL that lets everybody do everything. It is not in the list of ACLs.
const OPEN_ACL_ID: i64 = -1;
/// What follows the nodes, and what follows the checksum.
const END: &str = "/";

/// Encodes the database.
pub(crate) fn encode(database: &Database) -> Vec<u8> {
    let mut writer = Writer::new();
    writer.raw(MAGIC).int(VERSION).long(-1).count(database.sessions.len());
    for (session, timeout) in &database.sessions {
        writer.long(*session).int(*timeout);
    }

    // Each distinct ACL is written once, and the znodes refer to it by number.
    let open: Arc<[Acl]> = [Acl::world(acl::ALL)].into();
    let mut numbers = HashMap::from([(open, OPEN_ACL_ID)]);
    let mut acls = Vec::new();
    for (_, node) in database.tree.nodes() {
        let next = acls.len() as i64 + 1;
        numbers.entry(node.acl.clone()).or_insert_with(|| {
            acls.push(node.acl.clone());
            next
        });
    }
    writer.count(acls.len());
    for (acl, number) in acls.iter().zip(1..) {
        writer.long(number);
        acl::write_all(acl, &mut writer);
    }

    for (path, node) in database.tree.nodes() {
        writer.string(if path == path::ROOT { "" } else { path }).buffer(node.data.as_deref());
        writer.long(numbers.get(&node.acl).copied().unwrap_or(OPEN_ACL_ID));
        writer.long(node.czxid).long(node.mzxid).long(node.ctime).long(node.mtime);
        writer.int(node.version).int(node.creates).int(node.aversion);
        writer.long(node.lifetime.owner()).long(node.pzxid);
    }

    writer.string(END);
    let checksum = adler32(writer.bytes());
    writer.long(checksum).string(END);
    writer.into_bytes()
}

/// Decodes a snapshot. Its last zxid is not in the file but in its name.
///
/// # Errors
///
/// The file is no complete snapshot, or is damaged.
pub(crate) fn decode(file: Bytes, last_zxid: i64) -> Result<Database, Malformed> {
    let mut reader = Reader::new(file.clone());
    let magic = (reader.int()?, reader.int()?);
    if magic != (i32::from_be_bytes(*MAGIC), VERSION) {
        return Err(Malformed);
    }
    let _database_id = reader.long()?;

    let mut database = Database { tree: Tree::empty(), last_zxid, ..Database::default() };
    let sessions = reader.vector(|reader| Ok::<_, Malformed>((reader.long()?, reader.int()?)))?;
    database.sessions.extend(sessions.unwrap_or_default());

    let acl = |reader: &mut Reader| {
        Ok::<_, Malformed>((reader.long()?, reader.vector(Acl::read)?.unwrap_or_default().into()))
    };
    let mut acls: HashMap<i64, Arc<[Acl]>> = reader.vector(acl)?.unwrap_or_default().into_iter().collect();
    acls.insert(OPEN_ACL_ID, [Acl::world(acl::ALL)].into());

    loop {
        let path = reader.string()?.ok_or(Malformed)?;
        if path == END {
            break;
        }
        let node = read_node(&mut reader, &acls)?;
        database.tree.insert(if path.is_empty() { path::ROOT } else { &path }, node);
    }

    let checked = file.len() - reader.rest().len();
    if reader.long()? != adler32(&file[..checked]) || database.tree.get(path::ROOT).is_none() {
        return Err(Malformed);
    }
    Ok(database)
}

fn read_node(reader: &mut Reader, acls: &HashMap<i64, Arc<[Acl]>>) -> Result<Node, Malformed> {
    // Without this copy, the node would keep the whole file in memory.
    let data = reader.buffer()?.map(|data| Bytes::copy_from_slice(&data));
    let acl = acls.get(&reader.long()?).ok_or(Malformed)?.clone();
    let czxid = reader.long()?;
    let mzxid = reader.long()?;
    let ctime = reader.long()?;
    let mtime = reader.long()?;
    let version = reader.int()?;
    let creates = reader.int()?;
    let aversion = reader.int()?;
    let owner = reader.long()?;
    let pzxid = reader.long()?;
    let mut node = Node::new(data, acl, Lifetime::from_owner(owner), Moment { zxid: czxid, time: ctime });
    (node.mzxid, node.mtime, node.pzxid) = (mzxid, mtime, pzxid);
    (node.version, node.creates, node.aversion) = (version, creates, aversion);
    Ok(node)
}
