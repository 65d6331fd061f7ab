//! Transactions: what was decided about a request, in the form that ZooKeeper's log has. The state of the
//! server is the sum of its transactions.

use std::sync::Arc;

use bytes::Bytes;

use crate::acl::{self, Acl};
use crate::jute::{Malformed, Reader, Writer};

/// How long a node lives.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Lifetime {
    /// Until a client deletes it.
    Persistent,
    /// Until this session ends.
    Ephemeral(i64),
    /// Until its last child is deleted.
    Container,
    /// Until it has no children and did not change for this many milliseconds.
    Ttl(i64),
}

/// The longest time to live: it has 40 bits in a snapshot.
pub(crate) const MAX_TTL: i64 = 0xff_ffff_ffff;
const TTL_MARK: i64 = 0xff << 56;

impl Lifetime {
    /// The field `ephemeralOwner` of a snapshot.
    pub(crate) fn owner(self) -> i64 {
        match self {
            Self::Persistent => 0,
            Self::Ephemeral(session) => session,
            Self::Container => i64::MIN,
            Self::Ttl(ttl) => TTL_MARK | ttl,
        }
    }

    /// The opposite of [`Lifetime::owner`].
    pub(crate) fn from_owner(owner: i64) -> Self {
        match owner {
            0 => Self::Persistent,
            i64::MIN => Self::Container,
            owner if owner & TTL_MARK == TTL_MARK => Self::Ttl(owner & MAX_TTL),
            session => Self::Ephemeral(session),
        }
    }
}

/// The creation of a node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Create {
    /// The path, with its sequence number.
    pub(crate) path: String,
    /// The data. Null stays null.
    pub(crate) data: Option<Bytes>,
    /// The ACL.
    pub(crate) acl: Arc<[Acl]>,
    /// How long the node lives.
    pub(crate) lifetime: Lifetime,
    /// The number of children that the parent ever had, with this one.
    pub(crate) parent_creates: i32,
}

/// One change, or a refused request.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Transaction {
    /// A session begins, with its time-out in milliseconds.
    CreateSession(i32),
    /// A session ends, and its ephemeral nodes go. The list is for people who read the log.
    CloseSession(Vec<String>),
    /// A node is created.
    Create(Create),
    /// A node is deleted.
    Delete(String),
    /// The data of a node changes. The number is its new version.
    SetData(String, Option<Bytes>, i32),
    /// The ACL of a node changes. The number is its new version.
    SetAcl(String, Arc<[Acl]>, i32),
    /// Part of a multi: the node had this version.
    Check(String, i32),
    /// Several changes at once.
    Multi(Vec<Transaction>),
    /// A request was refused with this error. It has a zxid too.
    Error(i32),
}

/// The request that a transaction belongs to, and the transaction's number and time.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Header {
    /// The session.
    pub(crate) session: i64,
    /// The number that the client gave to its request.
    pub(crate) xid: i32,
    /// The number of the transaction.
    pub(crate) zxid: i64,
    /// The wall clock, in milliseconds since 1970.
    pub(crate) time: i64,
}

const ERROR: i32 = -1;
const CREATE_SESSION: i32 = -10;
const CLOSE_SESSION: i32 = -11;
const CREATE: i32 = 1;
const DELETE: i32 = 2;
const SET_DATA: i32 = 5;
const SET_ACL: i32 = 7;
const CHECK: i32 = 13;
const MULTI: i32 = 14;
const CREATE_2: i32 = 15;
const RECONFIG: i32 = 16;
const CREATE_CONTAINER: i32 = 19;
const DELETE_CONTAINER: i32 = 20;
const CREATE_TTL: i32 = 21;

impl Transaction {
    /// The number of the type in the log.
    fn kind(&self) -> i32 {
        match self {
            Self::CreateSession(_) => CREATE_SESSION,
            Self::CloseSession(_) => CLOSE_SESSION,
            Self::Create(create) => match create.lifetime {
                Lifetime::Persistent | Lifetime::Ephemeral(_) => CREATE,
                Lifetime::Container => CREATE_CONTAINER,
                Lifetime::Ttl(_) => CREATE_TTL,
            },
            Self::Delete(_) => DELETE,
            Self::SetData(..) => SET_DATA,
            Self::SetAcl(..) => SET_ACL,
            Self::Check(..) => CHECK,
            Self::Multi(_) => MULTI,
            Self::Error(_) => ERROR,
        }
    }

    fn write(&self, writer: &mut Writer) {
        match self {
            Self::CreateSession(number) | Self::Error(number) => {
                writer.int(*number);
            }
            Self::CloseSession(paths) => {
                writer.count(paths.len());
                for path in paths {
                    writer.string(path);
                }
            }
            Self::Create(create) => {
                writer.string(&create.path).buffer(create.data.as_deref());
                acl::write_all(&create.acl, writer);
                match create.lifetime {
                    Lifetime::Persistent => writer.boolean(false).int(create.parent_creates),
                    Lifetime::Ephemeral(_) => writer.boolean(true).int(create.parent_creates),
                    Lifetime::Container => writer.int(create.parent_creates),
                    Lifetime::Ttl(ttl) => writer.int(create.parent_creates).long(ttl),
                };
            }
            Self::Delete(path) => {
                writer.string(path);
            }
            Self::SetData(path, data, version) => {
                writer.string(path).buffer(data.as_deref()).int(*version);
            }
            Self::SetAcl(path, acl, version) => {
                writer.string(path);
                acl::write_all(acl, writer);
                writer.int(*version);
            }
            Self::Check(path, version) => {
                writer.string(path).int(*version);
            }
            Self::Multi(parts) => {
                writer.count(parts.len());
                for part in parts {
                    let mut inner = Writer::new();
                    part.write(&mut inner);
                    writer.int(part.kind()).buffer(Some(inner.bytes()));
                }
            }
        }
    }

    fn read(kind: i32, session: i64, reader: &mut Reader) -> Result<Self, Malformed> {
        let string = |reader: &mut Reader| Ok::<_, Malformed>(reader.string()?.unwrap_or_default());

        Ok(match kind {
            CREATE_SESSION => Self::CreateSession(reader.int()?),
            // Servers before 3.6 wrote no list.
            CLOSE_SESSION if reader.rest().is_empty() => Self::CloseSession(Vec::new()),
            CLOSE_SESSION => Self::CloseSession(reader.vector(string)?.unwrap_or_default()),
            CREATE | CREATE_2 | CREATE_CONTAINER | CREATE_TTL => {
                let path = string(reader)?;
                let data = reader.buffer()?;
                let acl = read_acl(reader)?;
                let is_ephemeral = matches!(kind, CREATE | CREATE_2) && reader.boolean()?;
                let parent_creates = reader.int()?;
                let lifetime = match kind {
                    CREATE_CONTAINER => Lifetime::Container,
                    CREATE_TTL => Lifetime::Ttl(reader.long()?),
                    _ if is_ephemeral => Lifetime::Ephemeral(session),
                    _ => Lifetime::Persistent,
                };
                Self::Create(Create { path, data, acl, lifetime, parent_creates })
            }
            DELETE | DELETE_CONTAINER => Self::Delete(string(reader)?),
            // A change of the ensemble is a change of the data of /zookeeper/config.
            SET_DATA | RECONFIG => Self::SetData(string(reader)?, reader.buffer()?, reader.int()?),
            SET_ACL => Self::SetAcl(string(reader)?, read_acl(reader)?, reader.int()?),
            CHECK => Self::Check(string(reader)?, reader.int()?),
            MULTI => {
                let part = |reader: &mut Reader| {
                    let kind = reader.int()?;
                    let bytes = reader.buffer()?.unwrap_or_default();
                    // A multi cannot contain another one. Nested ones could use up the stack.
                    if kind == MULTI {
                        Err(Malformed)
                    } else {
                        Self::read(kind, session, &mut Reader::new(bytes))
                    }
                };
                Self::Multi(reader.vector(part)?.unwrap_or_default())
            }
            ERROR => Self::Error(reader.int()?),
            _ => return Err(Malformed),
        })
    }
}

fn read_acl(reader: &mut Reader) -> Result<Arc<[Acl]>, Malformed> {
    Ok(reader.vector(Acl::read)?.unwrap_or_default().into())
}

/// Encodes a transaction as an entry of the log has it.
pub(crate) fn encode(header: &Header, transaction: &Transaction) -> Vec<u8> {
    let mut writer = Writer::new();
    writer.long(header.session).int(header.xid).long(header.zxid).long(header.time).int(transaction.kind());
    transaction.write(&mut writer);
    writer.into_bytes()
}

/// Decodes an entry of the log. A digest after the transaction is ignored.
///
/// # Errors
///
/// The bytes are no transaction that this server knows.
pub(crate) fn decode(entry: Bytes) -> Result<(Header, Transaction), Malformed> {
    let mut reader = Reader::new(entry);
    let session = reader.long()?;
    let xid = reader.int()?;
    let zxid = reader.long()?;
    let time = reader.long()?;
    let kind = reader.int()?;
    Ok((Header { session, xid, zxid, time }, Transaction::read(kind, session, &mut reader)?))
}
