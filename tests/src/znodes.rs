//! A client of ZooKeeper for tests. It tells a znode without data from one with empty data, and whoever made a znode.
//!
//! Each call is one request and its answer. If the connection has ended, the next call opens another one. The client
//! owns no ephemeral znodes and sets no watches, so it can change its session at any time.

use std::collections::BTreeMap;
use std::io::{self, Read, Write};
use std::net::TcpStream;
use std::time::Duration;

use bytes::{Buf, BufMut, Bytes};

use crate::node::WAIT_TIMEOUT;
use crate::wait::{until_ok, within};

const SESSION_MS: i32 = 10_000;
const LIMIT: Duration = Duration::from_secs(5);
/// Bytes of a znode's facts in an answer.
const STAT: usize = 68;

// The numbers of ZooKeeper's operations and errors.
const CREATE: i32 = 1;
const DELETE: i32 = 2;
const GET_DATA: i32 = 4;
const SET_DATA: i32 = 5;
const GET_ACL: i32 = 6;
const SET_ACL: i32 = 7;
const GET_CHILDREN: i32 = 8;
const AUTH: i32 = 100;
const AUTH_XID: i32 = -4;
const NO_NODE: i32 = -101;

/// The `user:password` with which a client of a secured ensemble is exempt from all ACLs.
pub const SUPER_USER: &str = "super:test";
/// The form in which a server is told of [`SUPER_USER`].
pub(crate) const SUPER_DIGEST: &str = "super:D/InIHSb7yEEbrWz8b9l71RjZJU=";

/// What a znode holds, and what ZooKeeper knows of it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Znode {
    /// The data as text; `None` if there is none, which is not the same as an empty text.
    pub data: Option<String>,
    /// How often the data was written after the creation.
    pub version: i32,
    /// The transaction that made the znode.
    pub czxid: i64,
    /// Whether the znode ends with a session.
    pub is_ephemeral: bool,
}

/// A connection to one of the servers.
pub struct Znodes {
    addresses: Vec<String>,
    /// What the client puts before each path.
    root: String,
    stream: Option<TcpStream>,
    xid: i32,
    digest: Option<&'static str>,
}

impl Znodes {
    /// A client of these servers (`host:port,...`) that sees the znodes below `root`.
    pub fn connect(addresses: &str, root: &str) -> Znodes {
        let addresses = addresses.split(',').map(str::to_owned).collect();
        Znodes { addresses, root: root.to_owned(), stream: None, xid: 0, digest: None }
    }

    /// The same client, which authenticates as `user:password`.
    #[must_use]
    pub fn with_digest(self, digest: &'static str) -> Znodes {
        Znodes { digest: Some(digest), stream: None, ..self }
    }

    /// The znode; `None` if there is none.
    pub fn get(&mut self, path: &str) -> Option<Znode> {
        let mut answer = self.call(GET_DATA, &self.read(path))?;
        let data = take_buffer(&mut answer).map(|data| String::from_utf8_lossy(&data).into_owned());
        assert_eq!(answer.len(), STAT, "{path}");
        let czxid = answer.get_i64();
        answer.advance(3 * 8);
        let version = answer.get_i32();
        answer.advance(2 * 4);
        Some(Znode { data, version, czxid, is_ephemeral: answer.get_i64() != 0 })
    }

    /// The data of a znode as JSON; `None` if there is no such znode, or no JSON in it.
    pub fn json(&mut self, path: &str) -> Option<serde_json::Value> {
        serde_json::from_str(&self.get(path)?.data?).ok()
    }

    /// The names of the children; `None` if there is no such znode.
    pub fn children(&mut self, path: &str) -> Option<Vec<String>> {
        let mut answer = self.call(GET_CHILDREN, &self.read(path))?;
        let count = answer.get_i32();
        let name = |_| String::from_utf8_lossy(&take_buffer(&mut answer).unwrap_or_default()).into_owned();
        Some((0..count).map(name).collect())
    }

    /// Who may do what with the znode: `scheme:id:permissions`.
    pub fn acl(&mut self, path: &str) -> Option<Vec<String>> {
        let mut request = Vec::new();
        self.put_path(&mut request, path);
        let mut answer = self.call(GET_ACL, &request)?;
        let count = answer.get_i32();
        let entry = |_| {
            let permissions = answer.get_i32();
            let mut text =
                || String::from_utf8_lossy(&take_buffer(&mut answer).unwrap_or_default()).into_owned();
            format!("{}:{}:{permissions}", text(), text())
        };
        Some((0..count).map(entry).collect())
    }

    /// All znodes below the root, by their paths. A znode that goes meanwhile may be missing. The ids of log
    /// directories are left out, because only minikafka stores them.
    pub fn tree(&mut self) -> BTreeMap<String, Znode> {
        let (mut found, mut open) = (BTreeMap::new(), vec![String::new()]);
        while let Some(parent) = open.pop() {
            let path = |child: String| format!("{parent}/{child}");
            for path in self.children(&parent).unwrap_or_default().into_iter().map(path) {
                if !path.ends_with("/cluster/minikafka-directories")
                    && let Some(znode) = self.get(&path)
                {
                    found.insert(path.clone(), znode);
                    open.push(path);
                }
            }
        }
        found
    }

    /// Creates a persistent znode that is open to all.
    pub fn create(&mut self, path: &str, data: &str) {
        let mut request = Vec::new();
        self.put_path(&mut request, path);
        put_text(&mut request, data);
        request.put_i32(1);
        request.put_i32(31);
        put_text(&mut request, "world");
        put_text(&mut request, "anyone");
        request.put_i32(0);
        assert!(self.call(CREATE, &request).is_some(), "{path} has no parent");
    }

    /// Replaces the data of a znode, or creates it.
    pub fn put(&mut self, path: &str, data: &str) {
        let mut request = Vec::new();
        self.put_path(&mut request, path);
        put_text(&mut request, data);
        request.put_i32(-1);
        if self.call(SET_DATA, &request).is_none() {
            self.create(path, data);
        }
    }

    /// Takes all rights to a znode away, except that everybody may read it.
    pub fn make_read_only(&mut self, path: &str) {
        self.set_acl(path, 1, "world", "anyone");
    }

    /// Lets only this SASL user access a znode.
    pub fn give_to(&mut self, path: &str, user: &str) {
        self.set_acl(path, 31, "sasl", user);
    }

    fn set_acl(&mut self, path: &str, permissions: i32, scheme: &str, id: &str) {
        let mut request = Vec::new();
        self.put_path(&mut request, path);
        request.put_i32(1);
        request.put_i32(permissions);
        put_text(&mut request, scheme);
        put_text(&mut request, id);
        request.put_i32(-1);
        assert!(self.call(SET_ACL, &request).is_some(), "there is no {path}");
    }

    /// Deletes a znode. Returns whether there was one.
    pub fn delete(&mut self, path: &str) -> bool {
        let mut request = Vec::new();
        self.put_path(&mut request, path);
        request.put_i32(-1);
        self.call(DELETE, &request).is_some()
    }

    /// Waits until the znode at this path, or its absence, is as wanted.
    pub fn wait<T>(&mut self, path: &str, is_so: impl Fn(Option<&Znode>) -> Option<T>) -> T {
        within(WAIT_TIMEOUT).every(Duration::from_millis(2)).until_ok(path, || {
            let znode = self.get(path);
            is_so(znode.as_ref()).ok_or_else(|| format!("{znode:?}"))
        })
    }

    /// A request for a path, without a watch.
    fn read(&self, path: &str) -> Vec<u8> {
        let mut request = Vec::new();
        self.put_path(&mut request, path);
        request.put_u8(0);
        request
    }

    fn put_path(&self, request: &mut Vec<u8>, path: &str) {
        let path = format!("{}{path}", self.root);
        put_text(request, if path.is_empty() { "/" } else { &path });
    }

    /// Sends a request until a server answers it. `None` if there is no such znode.
    fn call(&mut self, operation: i32, body: &[u8]) -> Option<Bytes> {
        until_ok("ZooKeeper responds", || match self.try_call(operation, body) {
            Ok((0, answer)) => Ok(Some(answer)),
            Ok((NO_NODE, _)) => Ok(None),
            Ok((error, _)) => panic!("ZooKeeper answers operation {operation} with {error}"),
            Err(error) => {
                self.stream = None;
                Err(error.to_string())
            }
        })
    }

    /// Sends a request. Returns the error's number and the rest of the answer.
    fn try_call(&mut self, operation: i32, body: &[u8]) -> io::Result<(i32, Bytes)> {
        let stream = match &mut self.stream {
            Some(stream) => stream,
            None => self.stream.insert(authenticated(open(&self.addresses)?, self.digest)?),
        };
        self.xid += 1;
        let mut frame = Vec::new();
        frame.put_i32(self.xid);
        frame.put_i32(operation);
        frame.extend(body);
        let mut answer = exchange(stream, &frame)?;
        assert_eq!(answer.get_i32(), self.xid, "answers come in the order of the requests");
        answer.advance(8);
        Ok((answer.get_i32(), answer))
    }
}

/// A session with the first server that gives one.
fn open(addresses: &[String]) -> io::Result<TcpStream> {
    let mut failed = io::Error::other("there is no server");
    for address in addresses {
        match open_at(address) {
            Ok(stream) => return Ok(stream),
            Err(error) => failed = error,
        }
    }
    Err(failed)
}

fn open_at(address: &str) -> io::Result<TcpStream> {
    let mut stream = TcpStream::connect(address)?;
    stream.set_nodelay(true)?;
    stream.set_read_timeout(Some(LIMIT))?;
    let mut request = Vec::new();
    request.put_i32(0);
    request.put_i64(0);
    request.put_i32(SESSION_MS);
    request.put_i64(0);
    request.put_i32(16);
    request.put_bytes(0, 16 + 1);
    exchange(&mut stream, &request)?;
    Ok(stream)
}

fn authenticated(mut stream: TcpStream, digest: Option<&str>) -> io::Result<TcpStream> {
    if let Some(digest) = digest {
        let mut frame = [AUTH_XID, AUTH, 0].map(i32::to_be_bytes).concat();
        put_text(&mut frame, "digest");
        put_text(&mut frame, digest);
        exchange(&mut stream, &frame)?;
    }
    Ok(stream)
}

/// Sends a frame and reads the next one.
fn exchange(stream: &mut TcpStream, frame: &[u8]) -> io::Result<Bytes> {
    stream.write_all(&[&(frame.len() as u32).to_be_bytes(), frame].concat())?;
    let mut size = [0; 4];
    stream.read_exact(&mut size)?;
    let mut answer = vec![0; u32::from_be_bytes(size) as usize];
    stream.read_exact(&mut answer)?;
    Ok(answer.into())
}

fn put_text(request: &mut Vec<u8>, text: &str) {
    request.put_i32(text.len() as i32);
    request.extend(text.as_bytes());
}

/// The next bytes with their length before them; `None` if the length is -1.
fn take_buffer(answer: &mut Bytes) -> Option<Bytes> {
    usize::try_from(answer.get_i32()).ok().map(|length| answer.split_to(length))
}
