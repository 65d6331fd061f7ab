//! Requests that change nothing in the tree.

use std::collections::BTreeSet;

use super::responses::{self, Response};
use super::writes::{write_end, write_error};
use super::{Delivery, Output, Server};
use crate::acl;
use crate::code::Code;
use crate::jute::Writer;
use crate::request::{self, Read, Request, SetWatches};
use crate::tree::{EventKind, Node};
use crate::watches::{ConnectionId, WatchKind};

impl Server {
    /// Answers a request that changes nothing.
    pub(super) fn read(
        &mut self,
        id: ConnectionId,
        xid: i32,
        request: Request,
        out: &mut Output,
    ) -> Response {
        match self.read_record(id, request, out) {
            Ok(record) => self.response_with(xid, record),
            Err(code) => self.error_response(xid, code),
        }
    }

    fn read_record(&mut self, id: ConnectionId, request: Request, out: &mut Output) -> Result<Writer, Code> {
        let mut record = Writer::new();
        match request {
            Request::Read(what, path, watch) => {
                let result = self.read_node(id, what, &path, &mut record);
                // A client may wait for a node that is missing.
                if watch && (result.is_ok() || (result, what) == (Err(Code::NoNode), Read::Exists)) {
                    let kind = match what {
                        Read::Exists | Read::Data => WatchKind::Data,
                        Read::Children | Read::ChildrenAndStat => WatchKind::Children,
                    };
                    self.watches.add(id, &path, kind);
                }
                result?;
            }
            Request::MultiRead(reads) => self.read_several(id, &reads, &mut record),
            Request::GetAcl(path) => self.get_acl(id, &path, &mut record)?,
            Request::Sync(path) => {
                record.string(&path);
            }
            Request::SetWatches(watches) => self.set_watches(id, &watches, out),
            Request::AddWatch(path, kind) => {
                self.watches.add(id, &path, kind);
                record.int(0);
            }
            Request::CheckWatches(path, kind) if self.watches.has(id, &path, kind) => {}
            Request::RemoveWatches(path, kind) if self.watches.has(id, &path, kind) => {
                self.watches.remove(id, &path, kind);
            }
            Request::CheckWatches(..) | Request::RemoveWatches(..) => return Err(Code::NoWatcher),
            Request::GetEphemerals(prefix) => {
                let own = self.database.tree.ephemerals(self.caller(id).session);
                write_names(own.filter(|path| path.starts_with(&prefix)), &mut record);
            }
            Request::CountDescendants(path) => {
                self.readable(id, &path, acl::READ)?;
                record.count(self.database.tree.descendants(&path).count());
            }
            Request::WhoAmI => {
                let ids = self.caller(id).ids;
                record.count(ids.len());
                for id in ids {
                    record.string(&id.scheme).string(id.user());
                }
            }
            _ => return Err(Code::Unimplemented),
        }

        Ok(record)
    }

    /// The node, if the client has one of the `required` permissions.
    fn readable(&self, id: ConnectionId, path: &str, required: i32) -> Result<&Node, Code> {
        let node = self.database.tree.get(path).ok_or(Code::NoNode)?;
        self.caller(id).check(&node.acl, required)?;
        Ok(node)
    }

    fn read_node(&self, id: ConnectionId, what: Read, path: &str, record: &mut Writer) -> Result<(), Code> {
        let node = self.readable(id, path, acl::READ)?;
        match what {
            Read::Exists => {}
            Read::Data => {
                record.buffer(node.data.as_deref());
            }
            Read::Children | Read::ChildrenAndStat => write_names(node.children(), record),
        }
        if what != Read::Children {
            node.stat().write(record);
        }
        Ok(())
    }

    /// Reads several nodes. Each has a result of its own.
    fn read_several(&self, id: ConnectionId, reads: &[(Read, String)], record: &mut Writer) {
        for (what, path) in reads {
            let mut result = Writer::new();
            match self.read_node(id, *what, path, &mut result) {
                Ok(()) => {
                    let kind = if *what == Read::Data { request::GET_DATA } else { request::GET_CHILDREN };
                    record.int(kind).boolean(false).int(0).raw(result.bytes());
                }
                Err(code) => write_error(record, code as i32),
            }
        }
        write_end(record);
    }

    fn get_acl(&self, id: ConnectionId, path: &str, record: &mut Writer) -> Result<(), Code> {
        let node = self.readable(id, path, acl::READ | acl::ADMIN)?;
        match self.caller(id).check(&node.acl, acl::ADMIN) {
            Ok(()) => acl::write_all(&node.acl, record),
            Err(_) => acl::write_all(&acl::without_secrets(&node.acl), record),
        }
        node.stat().write(record);
        Ok(())
    }

    /// Sets the watches of a client that comes back, and tells it what it has missed. An event that was
    /// missed has no zxid. What a persistent watch has missed is lost.
    fn set_watches(&mut self, id: ConnectionId, watches: &SetWatches, out: &mut Output) {
        let mut missed = Vec::new();
        let tree = &self.database.tree;
        let lists = [
            (&watches.data, Watched::Data),
            (&watches.exists, Watched::Missing),
            (&watches.children, Watched::Children),
        ];

        for (paths, watched) in lists {
            for path in paths {
                match watched.missed(tree.get(path), watches.since) {
                    Some(kind) => missed.push((kind, path)),
                    None => self.watches.add(id, path, watched.kind()),
                }
            }
        }

        for path in &watches.persistent {
            self.watches.add(id, path, WatchKind::Persistent);
        }
        for path in &watches.recursive {
            self.watches.add(id, path, WatchKind::Recursive);
        }

        for (kind, path) in missed {
            self.deliver(id, Delivery::Event(responses::event(-1, kind, path)), out);
        }
    }
}

/// What a client has watched on its last connection.
#[derive(Clone, Copy)]
enum Watched {
    /// The data of a node.
    Data,
    /// A node that was missing.
    Missing,
    /// The children of a node.
    Children,
}

impl Watched {
    fn kind(self) -> WatchKind {
        match self {
            Self::Data | Self::Missing => WatchKind::Data,
            Self::Children => WatchKind::Children,
        }
    }

    /// The event that the client has missed since this zxid.
    fn missed(self, node: Option<&Node>, since: i64) -> Option<EventKind> {
        match (self, node) {
            (Self::Missing, node) => node.map(|_| EventKind::Created),
            (Self::Data | Self::Children, None) => Some(EventKind::Deleted),
            (Self::Data, Some(node)) => (node.mzxid > since).then_some(EventKind::DataChanged),
            (Self::Children, Some(node)) => (node.pzxid > since).then_some(EventKind::ChildrenChanged),
        }
    }
}

fn write_names<'a>(names: impl Iterator<Item = &'a str>, record: &mut Writer) {
    let names: BTreeSet<&str> = names.collect();
    record.count(names.len());
    for name in names {
        record.string(name);
    }
}
