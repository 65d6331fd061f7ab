//! Validates write requests, and turns them into transactions.

use std::sync::Arc;

use crate::acl::{self, Acl, Id};
use crate::code::Code;
use crate::path;
use crate::request::Write;
use crate::transaction::{Create, Lifetime, MAX_TTL, Transaction};
use crate::tree::{Node, Tree};

/// The settings that change what a request may do.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Rules {
    /// Whether nodes may have a time to live.
    pub(crate) extended_types: bool,
    /// Whether everybody may do everything.
    pub(crate) skip_acl: bool,
}

/// The client that sends a request.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Caller<'a> {
    /// The session.
    pub(crate) session: i64,
    /// The identities of the connection.
    pub(crate) ids: &'a [Id],
    /// The settings of the server.
    pub(crate) rules: Rules,
}

impl Caller<'_> {
    /// Refuses the caller unless the ACL gives it one of the `required` permissions.
    ///
    /// # Errors
    ///
    /// [`Code::NoAuth`].
    pub(crate) fn check(&self, acl: &[Acl], required: i32) -> Result<(), Code> {
        let is_allowed = self.rules.skip_acl || acl::is_allowed(acl, required, self.ids);
        if is_allowed { Ok(()) } else { Err(Code::NoAuth) }
    }
}

/// The transaction for a request. The checks are in ZooKeeper's order, because the order decides which error
/// a client sees.
///
/// # Errors
///
/// Why the request is refused.
pub(crate) fn prepare(tree: &Tree, write: Write, caller: Caller<'_>) -> Result<Transaction, Code> {
    match write {
        Write::Create { path, data, acl, flags, ttl, .. } => {
            let path = path.ok_or(Code::Marshalling)?;
            let (lifetime, is_sequential) = kind(flags, ttl, caller)?;
            let above = path::parent(&path).filter(|_| !path.contains('\0')).ok_or(Code::BadArguments)?;
            let acl = acl::resolve(acl, caller.ids)?;

            let parent = tree.get(above).ok_or(Code::NoNode)?;
            caller.check(&parent.acl, acl::CREATE)?;

            let path = if is_sequential { format!("{path}{:010}", parent.creates) } else { path };
            check_new(tree, &path, parent)?;
            let parent_creates = parent.creates.wrapping_add(1);
            Ok(Transaction::Create(Create { path, data, acl, lifetime, parent_creates }))
        }
        Write::Delete(path, version) => {
            let path = path.ok_or(Code::Marshalling)?;
            let is_fixed =
                matches!(path.as_str(), "/" | "/zookeeper" | "/zookeeper/config" | "/zookeeper/quota");
            let above = path::parent(&path).filter(|_| !is_fixed).ok_or(Code::BadArguments)?;

            caller.check(&tree.get(above).ok_or(Code::NoNode)?.acl, acl::DELETE)?;
            let node = tree.get(&path).ok_or(Code::NoNode)?;
            next_version(node.version, version)?;
            if node.children().len() > 0 {
                return Err(Code::NotEmpty);
            }

            Ok(Transaction::Delete(path))
        }
        Write::SetData(path, data, version) => {
            let (path, node) = existing(tree, path)?;
            caller.check(&node.acl, acl::WRITE)?;
            let version = next_version(node.version, version)?;
            Ok(Transaction::SetData(path, data, version))
        }
        Write::SetAcl(path, acl, version) => {
            let path = valid(path)?;
            let acl: Arc<[Acl]> = acl::resolve(acl, caller.ids)?;
            let node = tree.get(&path).ok_or(Code::NoNode)?;
            caller.check(&node.acl, acl::ADMIN)?;
            let version = next_version(node.aversion, version)?;
            Ok(Transaction::SetAcl(path, acl, version))
        }
        Write::Check(path, version) => {
            let (path, node) = existing(tree, path)?;
            caller.check(&node.acl, acl::READ)?;
            next_version(node.version, version)?;
            Ok(Transaction::Check(path, version))
        }
    }
}

/// How long a new node lives, and whether its path gets a sequence number.
fn kind(flags: i32, ttl: Option<i64>, caller: Caller<'_>) -> Result<(Lifetime, bool), Code> {
    let (lifetime, is_sequential) = match flags {
        0 => (Lifetime::Persistent, false),
        1 => (Lifetime::Ephemeral(caller.session), false),
        2 => (Lifetime::Persistent, true),
        3 => (Lifetime::Ephemeral(caller.session), true),
        4 => (Lifetime::Container, false),
        5 | 6 if !caller.rules.extended_types => return Err(Code::Unimplemented),
        5 | 6 => (Lifetime::Ttl(ttl.unwrap_or(0)), flags == 6),
        _ => return Err(Code::BadArguments),
    };
    let is_valid = match lifetime {
        Lifetime::Ttl(ttl) => (1..=MAX_TTL).contains(&ttl),
        // Clients send -1 for a node without a time to live.
        _ => ttl.is_none_or(|ttl| ttl < 0),
    };
    if is_valid { Ok((lifetime, is_sequential)) } else { Err(Code::BadArguments) }
}

/// Checks the path of a new node, with its sequence number.
fn check_new(tree: &Tree, path: &str, parent: &Node) -> Result<(), Code> {
    if !path::is_valid(path) {
        Err(Code::BadArguments)
    } else if tree.get(path).is_some() {
        Err(Code::NodeExists)
    } else if matches!(parent.lifetime, Lifetime::Ephemeral(_)) {
        Err(Code::NoChildrenForEphemerals)
    } else {
        Ok(())
    }
}

fn valid(path: Option<String>) -> Result<String, Code> {
    path.ok_or(Code::Marshalling)
        .and_then(|path| if path::is_valid(&path) { Ok(path) } else { Err(Code::BadArguments) })
}

fn existing(tree: &Tree, path: Option<String>) -> Result<(String, &Node), Code> {
    let path = valid(path)?;
    let node = tree.get(&path).ok_or(Code::NoNode)?;
    Ok((path, node))
}

/// The version after `current`. The client must expect `current`, or any version (-1).
fn next_version(current: i32, expected: i32) -> Result<i32, Code> {
    if expected == -1 || expected == current { Ok(current.wrapping_add(1)) } else { Err(Code::BadVersion) }
}
