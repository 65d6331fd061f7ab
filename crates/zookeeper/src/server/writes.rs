//! Requests that change the tree. A refused one has a zxid too.

use super::responses::Response;
use super::{Output, Server};
use crate::code::Code;
use crate::jute::Writer;
use crate::request::{self, CreateResponse, Write};
use crate::rules;
use crate::transaction::{Header, Transaction};
use crate::tree::Tree;
use crate::watches::ConnectionId;

impl Server {
    /// Refuses a write, and notes that in the log.
    pub(super) fn reject_write(&mut self, header: Header, code: Code, out: &mut Output) -> Response {
        self.commit(header, Transaction::Error(code as i32), out);
        self.error_response(header.xid, code)
    }

    /// Changes one node.
    pub(super) fn write(
        &mut self,
        id: ConnectionId,
        header: Header,
        write: Write,
        out: &mut Output,
    ) -> Response {
        let form = write.response();
        match rules::prepare(&self.database.tree, write, self.caller(id)) {
            Err(code) => self.reject_write(header, code, out),
            Ok(transaction) => {
                let events = self.database.apply(&header, &transaction);
                let mut record = Writer::new();
                write_result(&self.database.tree, &transaction, form, &mut record);
                out.log.push((header, transaction));
                self.notify(&events, header.zxid, out);
                self.response_with(header.xid, record)
            }
        }
    }

    /// Changes several nodes, or none. Each operation sees the ones before it, so they work on a copy of the
    /// tree.
    pub(super) fn multi(
        &mut self,
        id: ConnectionId,
        header: Header,
        writes: Vec<Write>,
        out: &mut Output,
    ) -> Response {
        let count = writes.len();
        let mut changed = self.database.clone();
        let mut parts = Vec::new();
        let mut events = Vec::new();
        let mut results = Writer::new();

        for write in writes {
            let form = write.response();
            match rules::prepare(&changed.tree, write, self.caller(id)) {
                Err(code) => {
                    let failed = failure(parts.len(), count, code);
                    self.commit(header, Transaction::Error(code as i32), out);
                    return self.response_with(header.xid, failed);
                }
                Ok(part) => {
                    events.extend(changed.apply(&header, &part));
                    results.int(result_kind(&part, form)).boolean(false).int(0);
                    write_result(&changed.tree, &part, form, &mut results);
                    parts.push(part);
                }
            }
        }

        changed.last_zxid = header.zxid;
        self.database = changed;
        out.log.push((header, Transaction::Multi(parts)));
        self.notify(&events, header.zxid, out);

        write_end(&mut results);
        self.response_with(header.xid, results)
    }
}

impl Write {
    /// What the response has if the write creates a node.
    fn response(&self) -> CreateResponse {
        match self {
            Self::Create { response, .. } => *response,
            _ => CreateResponse::Path,
        }
    }
}

/// The mark at the end of the results of a multi.
pub(super) fn write_end(results: &mut Writer) {
    results.int(-1).boolean(true).int(-1);
}

/// The result of an operation that did not succeed.
pub(super) fn write_error(results: &mut Writer, error: i32) {
    results.int(-1).boolean(false).int(error).int(error);
}

/// The results of a multi that was refused because of the operation `culprit`.
fn failure(culprit: usize, count: usize, code: Code) -> Writer {
    let mut results = Writer::new();
    for at in 0..count {
        let error = match at.cmp(&culprit) {
            std::cmp::Ordering::Less => 0,
            std::cmp::Ordering::Equal => code as i32,
            std::cmp::Ordering::Greater => Code::RuntimeInconsistency as i32,
        };
        write_error(&mut results, error);
    }
    write_end(&mut results);
    results
}

/// The opcode that stands before the result of an operation of a multi.
fn result_kind(transaction: &Transaction, form: CreateResponse) -> i32 {
    match (transaction, form) {
        (Transaction::Create(_), CreateResponse::Path) => request::CREATE,
        (Transaction::Create(_), CreateResponse::PathAndStat) => request::CREATE_2,
        (Transaction::Delete(_), _) => request::DELETE,
        (Transaction::SetData(..), _) => request::SET_DATA,
        _ => request::CHECK,
    }
}

fn write_result(tree: &Tree, transaction: &Transaction, form: CreateResponse, record: &mut Writer) {
    let path = match transaction {
        Transaction::Create(create) => {
            record.string(&create.path);
            if form == CreateResponse::Path {
                return;
            }
            &create.path
        }
        Transaction::SetData(path, ..) | Transaction::SetAcl(path, ..) => path,
        _ => return,
    };
    if let Some(node) = tree.get(path) {
        node.stat().write(record);
    }
}
