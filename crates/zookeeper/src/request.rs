//! Requests as clients send them.

use bytes::Bytes;

use crate::acl::Acl;
use crate::code::Code;
use crate::jute::{Malformed, Reader, Writer};
use crate::watches::WatchKind;

/// What a client asks for first.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Connect {
    /// The last zxid that the client has seen.
    pub(crate) last_zxid: i64,
    /// The time-out that it wants, in milliseconds.
    pub(crate) timeout: i32,
    /// Its session, or 0 for a new one.
    pub(crate) session: i64,
    /// The password of the session.
    pub(crate) password: Bytes,
    /// Old clients do not send the field `readOnly`, and must not get it.
    pub(crate) has_read_only: bool,
}

impl Connect {
    /// Decodes the first frame of a connection.
    pub(crate) fn read(frame: Bytes) -> Result<Self, Malformed> {
        let mut reader = Reader::new(frame);
        let _protocol_version = reader.int()?;
        let last_zxid = reader.long()?;
        let timeout = reader.int()?;
        let session = reader.long()?;
        let password = reader.buffer()?.unwrap_or_default();
        Ok(Self { last_zxid, timeout, session, password, has_read_only: !reader.rest().is_empty() })
    }

    /// The frame with its length.
    pub(crate) fn encode(&self) -> Vec<u8> {
        let mut record = Writer::new();
        record.int(0).long(self.last_zxid).int(self.timeout).long(self.session).buffer(Some(&self.password));
        if self.has_read_only {
            record.boolean(false);
        }
        Writer::new().buffer(Some(record.bytes())).bytes().to_vec()
    }
}

/// The record in the response to a request that creates a node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum CreateResponse {
    /// The path.
    Path,
    /// The path and the Stat.
    PathAndStat,
}

/// A request that changes a node, or a check inside of a multi. A path can be null, which is an error with a
/// zxid.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Write {
    /// Create a node.
    Create {
        /// The path, without its sequence number.
        path: Option<String>,
        /// The data.
        data: Option<Bytes>,
        /// The ACL.
        acl: Option<Vec<Acl>>,
        /// The kind of node.
        flags: i32,
        /// The time to live; `None` if the request has no such field.
        ttl: Option<i64>,
        /// What the response has.
        response: CreateResponse,
    },
    /// Delete a node of this version.
    Delete(Option<String>, i32),
    /// Change the data of a node of this version.
    SetData(Option<String>, Option<Bytes>, i32),
    /// Change the ACL of a node whose ACL has this version.
    SetAcl(Option<String>, Option<Vec<Acl>>, i32),
    /// Fail unless the node has this version.
    Check(Option<String>, i32),
}

/// What a request reads.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Read {
    /// Whether the node is there.
    Exists,
    /// Its data.
    Data,
    /// The names of its children.
    Children,
    /// The names of its children, and its Stat.
    ChildrenAndStat,
}

/// The watches that a client had on its last connection.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct SetWatches {
    /// The last zxid that the client has seen.
    pub(crate) since: i64,
    /// Paths whose data it watches.
    pub(crate) data: Vec<String>,
    /// Paths of missing nodes that it watches.
    pub(crate) exists: Vec<String>,
    /// Paths whose children it watches.
    pub(crate) children: Vec<String>,
    /// Paths that it watches for ever.
    pub(crate) persistent: Vec<String>,
    /// Paths that it watches for ever with all that is below.
    pub(crate) recursive: Vec<String>,
}

/// A request of a client that has a session.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Request {
    /// The client is alive.
    Ping,
    /// End the session.
    CloseSession,
    /// Change one node.
    Write(Write),
    /// Change several nodes, or none.
    Multi(Vec<Write>),
    /// Read a node, and perhaps watch it.
    Read(Read, String, bool),
    /// Read several nodes.
    MultiRead(Vec<(Read, String)>),
    /// Read the ACL of a node.
    GetAcl(String),
    /// Answer when all writes before this one are visible.
    Sync(String),
    /// Prove an identity.
    Auth(String, Bytes),
    /// Watch again after a new connection.
    SetWatches(SetWatches),
    /// Watch a node for ever.
    AddWatch(String, WatchKind),
    /// Say whether there is a watch of this kind, or any watch.
    CheckWatches(String, Option<WatchKind>),
    /// Take away the watch of this kind, or all watches.
    RemoveWatches(String, Option<WatchKind>),
    /// The session's ephemeral nodes whose paths begin like this.
    GetEphemerals(String),
    /// The number of nodes below this one.
    CountDescendants(String),
    /// The identities of the client.
    WhoAmI,
    /// A step of SASL, which this server does not have.
    Sasl,
    /// Change the ensemble, which a single server does not have.
    Reconfig,
    /// Only the server itself may ask for this.
    Forbidden,
    /// The server does not know the operation.
    Unknown,
}

// Opcodes, named as in ZooKeeper. The responses to `CREATE_2` and `GET_CHILDREN_2` add a Stat.
pub(crate) const CLOSE_SESSION: i32 = -11;
pub(crate) const CREATE: i32 = 1;
pub(crate) const DELETE: i32 = 2;
pub(crate) const EXISTS: i32 = 3;
pub(crate) const GET_DATA: i32 = 4;
pub(crate) const SET_DATA: i32 = 5;
pub(crate) const GET_CHILDREN: i32 = 8;
pub(crate) const SYNC: i32 = 9;
pub(crate) const SASL: i32 = 102;
pub(crate) const PING: i32 = 11;
pub(crate) const GET_CHILDREN_2: i32 = 12;
pub(crate) const CHECK: i32 = 13;
pub(crate) const MULTI: i32 = 14;
pub(crate) const CREATE_2: i32 = 15;
pub(crate) const REMOVE_WATCHES: i32 = 18;
pub(crate) const CREATE_CONTAINER: i32 = 19;
pub(crate) const CREATE_TTL: i32 = 21;
pub(crate) const SET_WATCHES: i32 = 101;
pub(crate) const SET_WATCHES_2: i32 = 105;
pub(crate) const ADD_WATCH: i32 = 106;

/// The xid of an event.
pub(crate) const EVENT_XID: i32 = -1;
/// Every response to a ping has this xid, whatever the client has sent.
pub(crate) const PING_XID: i32 = -2;
/// The watch type that stands for all types.
pub(crate) const ANY_WATCH: i32 = 3;

impl Request {
    /// Decodes what follows after the xid and the opcode.
    ///
    /// # Errors
    ///
    /// The record is cut short, or has a null or a number where ZooKeeper allows none.
    pub(crate) fn read(opcode: i32, reader: &mut Reader) -> Result<Self, Code> {
        Ok(match opcode {
            PING => Self::Ping,
            CLOSE_SESSION => Self::CloseSession,
            CREATE | DELETE | SET_DATA | CREATE_2 | CREATE_CONTAINER | CREATE_TTL | 7 => {
                Self::Write(Write::read(opcode, reader)?)
            }
            MULTI => Self::Multi(multi(reader, Write::read_part)?),
            EXISTS => Self::read_node(Read::Exists, reader)?,
            GET_DATA => Self::read_node(Read::Data, reader)?,
            GET_CHILDREN => Self::read_node(Read::Children, reader)?,
            GET_CHILDREN_2 => Self::read_node(Read::ChildrenAndStat, reader)?,
            22 => Self::MultiRead(multi(reader, read_part)?),
            6 => Self::GetAcl(text(reader)?),
            SYNC => Self::Sync(text(reader)?),
            100 => {
                let _kind = reader.int()?;
                Self::Auth(text(reader)?, reader.buffer()?.unwrap_or_default())
            }
            SET_WATCHES | SET_WATCHES_2 => {
                Self::SetWatches(SetWatches::read(opcode == SET_WATCHES_2, reader)?)
            }
            ADD_WATCH => Self::AddWatch(
                text(reader)?,
                match reader.int()? {
                    0 => WatchKind::Persistent,
                    1 => WatchKind::Recursive,
                    _ => return Err(Code::Marshalling),
                },
            ),
            17 => Self::CheckWatches(text(reader)?, read_watch_kind(reader)?),
            REMOVE_WATCHES => Self::RemoveWatches(text(reader)?, read_watch_kind(reader)?),
            103 => Self::GetEphemerals(text(reader)?),
            104 => Self::CountDescendants(text(reader)?),
            107 => Self::WhoAmI,
            SASL => Self::Sasl,
            16 => Self::Reconfig,
            20 => Self::Forbidden,
            _ => Self::Unknown,
        })
    }

    fn read_node(what: Read, reader: &mut Reader) -> Result<Self, Code> {
        Ok(Self::Read(what, text(reader)?, reader.boolean()?))
    }
}

/// A text that must not be null.
fn text(reader: &mut Reader) -> Result<String, Code> {
    reader.string()?.ok_or(Code::Marshalling)
}

impl Write {
    fn read(opcode: i32, reader: &mut Reader) -> Result<Self, Malformed> {
        let path = reader.string()?;
        Ok(match opcode {
            DELETE => Self::Delete(path, reader.int()?),
            SET_DATA => Self::SetData(path, own(reader.buffer()?), reader.int()?),
            CHECK => Self::Check(path, reader.int()?),
            7 => Self::SetAcl(path, reader.vector(Acl::read)?, reader.int()?),
            _ => Self::Create {
                path,
                data: own(reader.buffer()?),
                acl: reader.vector(Acl::read)?,
                flags: reader.int()?,
                ttl: if opcode == CREATE_TTL { Some(reader.long()?) } else { None },
                response: if opcode == CREATE { CreateResponse::Path } else { CreateResponse::PathAndStat },
            },
        })
    }

    /// Decodes an operation of a multi. Here ZooKeeper refuses unknown flags while it decodes.
    fn read_part(opcode: i32, reader: &mut Reader) -> Result<Self, Code> {
        if !matches!(opcode, CREATE | DELETE | SET_DATA | CHECK | CREATE_2 | CREATE_CONTAINER | CREATE_TTL) {
            return Err(Code::Marshalling);
        }
        match Self::read(opcode, reader)? {
            Self::Create { flags, .. } if !(0..=6).contains(&flags) => Err(Code::Marshalling),
            write => Ok(write),
        }
    }
}

/// A copy of the data. Without it, a node would keep the whole frame in memory.
fn own(data: Option<Bytes>) -> Option<Bytes> {
    data.map(|data| Bytes::copy_from_slice(&data))
}

fn read_part(opcode: i32, reader: &mut Reader) -> Result<(Read, String), Code> {
    let what = match opcode {
        GET_DATA => Read::Data,
        GET_CHILDREN => Read::Children,
        _ => return Err(Code::Marshalling),
    };
    let part = (what, text(reader)?);
    let _watch = reader.boolean()?;
    Ok(part)
}

/// Decodes the operations of a multi up to the end mark.
fn multi<T>(reader: &mut Reader, part: impl Fn(i32, &mut Reader) -> Result<T, Code>) -> Result<Vec<T>, Code> {
    let mut parts = Vec::new();
    loop {
        let opcode = reader.int()?;
        let is_end = reader.boolean()?;
        let _error = reader.int()?;
        if is_end {
            return Ok(parts);
        }
        parts.push(part(opcode, reader)?);
    }
}

fn read_watch_kind(reader: &mut Reader) -> Result<Option<WatchKind>, Code> {
    Ok(match reader.int()? {
        1 => Some(WatchKind::Children),
        2 => Some(WatchKind::Data),
        ANY_WATCH => None,
        4 => Some(WatchKind::Persistent),
        5 => Some(WatchKind::Recursive),
        _ => return Err(Code::Marshalling),
    })
}

impl SetWatches {
    fn read(has_persistent: bool, reader: &mut Reader) -> Result<Self, Code> {
        let paths = |reader: &mut Reader| Ok::<_, Code>(reader.vector(text)?.unwrap_or_default());
        let mut watches = Self {
            since: reader.long()?,
            data: paths(reader)?,
            exists: paths(reader)?,
            children: paths(reader)?,
            ..Self::default()
        };
        if has_persistent {
            (watches.persistent, watches.recursive) = (paths(reader)?, paths(reader)?);
        }
        Ok(watches)
    }
}
