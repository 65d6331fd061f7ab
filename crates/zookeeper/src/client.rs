//! A ZooKeeper client, for brokers in ZooKeeper mode and for the command-line tools.
//!
//! A session and its watches survive lost connections. Requests that are in flight then fail with
//! [`Error::ConnectionLoss`], and later ones wait for the next connection. Requests are sent in the order in
//! which their futures are first polled.
//!
//! The `zookeeper-client` crate is no substitute: its reconnect backoff has no limit, so it can sleep until
//! the session expires.

mod error;
mod handshake;
mod progress;
mod security;
mod servers;
mod session;
#[cfg(test)]
mod tests;
mod watches;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use tokio::sync::{mpsc, oneshot, watch};
use tokio::time::timeout;

use self::handshake::Connection;
use self::progress::{Child, Progress, deletions};
use self::session::{Call, SessionTask};
use self::watches::Watch;
use crate::acl;
use crate::jute::{Reader, Writer};
use crate::{path, request};

pub use self::error::{Error, MultiError};
pub use self::handshake::Session;
pub use self::security::{Security, SetAcl, Sources};
pub use self::servers::Servers;
pub use self::session::State;
pub use self::watches::{AddWatchMode, WatchedEvent, Watcher};
pub use crate::path::is_valid as is_valid_path;
pub use crate::tree::{EventKind, Stat};

/// The session timeout of ZooKeeper's own shell.
const TOOL_SESSION_TIMEOUT: Duration = Duration::from_secs(30);
/// How long a tool looks for a server.
const TOOL_CONNECT_TIMEOUT: Duration = Duration::from_secs(6);
/// How long it waits for each one. Two silent servers leave time for a third within a health check's usual 5
/// s.
const TOOL_ATTEMPT_TIMEOUT: Duration = Duration::from_millis(2_400);
/// As an expected version, this matches every version.
const ANY_VERSION: i32 = -1;

/// The kind of a new znode. Its ACL follows from the client's [`Security`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CreateMode {
    /// It stays until it is deleted.
    Persistent = 0,
    /// It is deleted when the session ends.
    Ephemeral = 1,
    /// Persistent, and the server appends a sequence number to the path.
    PersistentSequential = 2,
    /// Ephemeral, and the server appends a sequence number to the path.
    EphemeralSequential = 3,
}

/// An operation of a multi, with its path first. A version of `None` matches every version.
#[derive(Clone, Copy, Debug)]
pub enum Operation<'a> {
    /// Fails unless the znode has this version.
    Check(&'a str, i32),
    /// Creates a znode with this data.
    Create(&'a str, &'a [u8], CreateMode),
    /// Replaces the data of a znode that has this version.
    SetData(&'a str, &'a [u8], Option<i32>),
    /// Deletes a znode that has this version.
    Delete(&'a str, Option<i32>),
}

impl<'a> Operation<'a> {
    fn path(self) -> &'a str {
        let (Self::Check(path, _) | Self::Create(path, ..) | Self::SetData(path, ..) | Self::Delete(path, _)) =
            self;
        path
    }
}

/// A handle to a session. The session is closed when the last clone is dropped.
#[derive(Clone)]
pub struct Client {
    calls: mpsc::UnboundedSender<Call>,
    state: watch::Receiver<State>,
    servers: Arc<Servers>,
    session: Session,
    shares_zxids: Arc<AtomicBool>,
}

impl Client {
    /// Opens a session with `HOST:PORT,…[/CHROOT]`, with the timeouts of a command-line tool.
    pub async fn connect(address: &str) -> Result<Self, Error> {
        Self::connect_with(address, Security::default()).await
    }

    /// Like [`Client::connect`], with TLS or a login.
    pub async fn connect_with(address: &str, security: Security) -> Result<Self, Error> {
        let servers =
            Servers::with_attempt_timeout(address, TOOL_SESSION_TIMEOUT, security, TOOL_ATTEMPT_TIMEOUT);
        timeout(TOOL_CONNECT_TIMEOUT, Self::open(servers, None)).await.map_err(|_| Error::NoHosts)?
    }

    /// Resumes `session`, or opens a new one. Keeps trying for the duration of the session timeout.
    pub async fn open(servers: Arc<Servers>, session: Option<&Session>) -> Result<Self, Error> {
        let connected = timeout(servers.session_timeout, servers.connect(session, 0)).await;
        Ok(Self::start(servers, connected.map_err(|_| Error::NoHosts)??))
    }

    /// Opens a new session, and tries each server only once.
    pub async fn open_without_retries(servers: Arc<Servers>) -> Result<Self, Error> {
        let connection = servers.try_each(None, 0).await?;
        Ok(Self::start(servers, connection))
    }

    fn start(servers: Arc<Servers>, connection: Connection) -> Self {
        let (calls, receiver) = mpsc::unbounded_channel();
        let (sender, state) = watch::channel(State::Connected);
        let session = connection.session.clone();
        let shares_zxids = Arc::default();
        let task = SessionTask::new(Arc::clone(&servers), receiver, sender, Arc::clone(&shares_zxids));
        net::tasks::spawn(task.run(connection));
        Self { calls, state, servers, session, shares_zxids }
    }

    /// Makes all clients of the same [`Servers`] reject a server that is behind what this one saw before it
    /// was disconnected. Call it once the ensemble is known to be the right one, because the zxids of any
    /// other are meaningless.
    pub fn share_zxids(&self) {
        self.shares_zxids.store(true, Ordering::Relaxed);
    }

    /// Makes all clients of the same [`Servers`] reject an ensemble that lacks any change so far to the
    /// children of this znode, such as the creation of `child`. Only one parent is tracked.
    pub async fn require_children(&self, path: &str, child: Option<&str>) -> Result<(), Error> {
        let Some(stat) = self.exists(path).await? else { return Ok(()) };

        let mut newest = None;
        if let Some(child) = child
            && let Some(Stat { czxid, .. }) = self.exists(child).await?
        {
            newest = Some(Child { path: self.server_path(child)?, czxid, deletions: deletions(&stat) });
        }
        self.servers.require_progress(Progress { path: self.server_path(path)?, stat, newest });
        Ok(())
    }

    /// The session, which another client can resume.
    pub fn session(&self) -> &Session {
        &self.session
    }

    /// The state of the connection, and its changes.
    pub fn state(&self) -> watch::Receiver<State> {
        self.state.clone()
    }

    /// Whether the state is [`State::Ended`].
    pub fn has_ended(&self) -> bool {
        self.state.borrow().has_ended()
    }

    /// Drops this handle, and waits until the session has ended.
    pub async fn close(self) {
        let mut state = self.state();
        drop(self);
        // An error means that the task has ended with its runtime.
        let _ = state.wait_for(State::has_ended).await;
    }

    /// The `Stat` of a znode, if it exists.
    pub async fn exists(&self, path: &str) -> Result<Option<Stat>, Error> {
        optional_stat(self.read(request::EXISTS, path, None).await)
    }

    /// Like [`Client::exists`], with a watch that fires when the znode is created, changed or deleted.
    pub async fn watch_exists(&self, path: &str) -> Result<(Option<Stat>, Watcher), Error> {
        let (sender, watcher) = Watcher::new();
        Ok((optional_stat(self.read(request::EXISTS, path, Some(Watch::Exists(sender))).await)?, watcher))
    }

    /// The data of a znode. Null is returned as empty.
    pub async fn get_data(&self, path: &str) -> Result<(Vec<u8>, Stat), Error> {
        data_and_stat(self.read(request::GET_DATA, path, None).await?)
    }

    /// Like [`Client::get_data`], with a watch that fires when the znode is changed or deleted.
    pub async fn watch_data(&self, path: &str) -> Result<(Vec<u8>, Stat, Watcher), Error> {
        let (sender, watcher) = Watcher::new();
        let (data, stat) =
            data_and_stat(self.read(request::GET_DATA, path, Some(Watch::Data(sender))).await?)?;
        Ok((data, stat, watcher))
    }

    /// The names of a znode's children, in any order.
    pub async fn get_children(&self, path: &str) -> Result<(Vec<String>, Stat), Error> {
        names_and_stat(self.read(request::GET_CHILDREN_2, path, None).await?)
    }

    /// Like [`Client::get_children`], with a watch that fires when the znode gains or loses a child, or is
    /// deleted.
    pub async fn watch_children(&self, path: &str) -> Result<(Vec<String>, Stat, Watcher), Error> {
        let (sender, watcher) = Watcher::new();
        let response = self.read(request::GET_CHILDREN_2, path, Some(Watch::Children(sender))).await?;
        let (names, stat) = names_and_stat(response)?;
        Ok((names, stat, watcher))
    }

    /// Sets a persistent watch. ZooKeeper does not report the changes that happen while the client is
    /// disconnected.
    pub async fn add_watch(
        &self,
        path: &str,
        mode: AddWatchMode,
    ) -> Result<mpsc::UnboundedReceiver<WatchedEvent>, Error> {
        let (sender, events) = mpsc::unbounded_channel();
        let path = self.server_path(path)?;
        let mut record = Writer::new();
        record.string(&path).int(mode as i32);
        let watch = (path.clone(), Watch::Persistent(mode, sender));
        self.call(request::ADD_WATCH, record, Some(watch)).await.map_err(|error| error.at(&path))?;
        Ok(events)
    }

    /// Tells the server to forget the watches on a znode, after the caller has dropped their receivers.
    pub async fn remove_watches(&self, path: &str) -> Result<(), Error> {
        let mut record = Writer::new();
        record.string(&self.server_path(path)?).int(request::ANY_WATCH);
        self.call(request::REMOVE_WATCHES, record, None).await.map(drop)
    }

    /// Waits until the server of this session has caught up with the leader.
    pub async fn sync(&self) -> Result<(), Error> {
        let mut record = Writer::new();
        record.string(&self.server_path(path::ROOT)?);
        self.call(request::SYNC, record, None).await.map(drop)
    }

    /// Creates a znode, and returns its path.
    pub async fn create(&self, path: &str, data: &[u8], mode: CreateMode) -> Result<String, Error> {
        let created = self.write(Operation::Create(path, data, mode)).await?.string()?;
        Ok(path::without_chroot(&created.unwrap_or_default(), self.servers.chroot()).to_owned())
    }

    /// Creates a persistent znode and its ancestors, including the chroot, unless they exist. Their data is
    /// null, which Apache Kafka does not treat like empty data.
    pub async fn create_all(&self, path: &str) -> Result<(), Error> {
        let path = self.server_path(path)?;
        // ZooKeeper checks the permission to create a znode first, so creating one that exists could fail
        // with `NoAuth`.
        let mut missing = Vec::new();
        for ancestor in path::upwards(&path) {
            match self.call(request::EXISTS, read_record(ancestor, false), None).await {
                Err(Error::NoNode) => missing.push(ancestor),
                Ok(_) | Err(Error::NoAuth(_)) => break,
                Err(error) => return Err(error),
            }
        }
        for path in missing.into_iter().rev() {
            match self
                .call(request::CREATE, self.create_record(path, None, CreateMode::Persistent), None)
                .await
            {
                Ok(_) | Err(Error::NodeExists) => {}
                Err(error) => return Err(error.at(path)),
            }
        }
        Ok(())
    }

    /// Replaces the data of a znode.
    pub async fn set_data(&self, path: &str, data: &[u8], version: Option<i32>) -> Result<Stat, Error> {
        Ok(Stat::read(&mut self.write(Operation::SetData(path, data, version)).await?)?)
    }

    /// Deletes a znode that has no children.
    pub async fn delete(&self, path: &str, version: Option<i32>) -> Result<(), Error> {
        self.write(Operation::Delete(path, version)).await.map(drop)
    }

    /// Applies all operations or none. Returns a `Stat` for each [`Operation::SetData`].
    pub async fn multi(&self, operations: &[Operation<'_>]) -> Result<Vec<Stat>, MultiError> {
        if operations.is_empty() {
            return Ok(Vec::new());
        }
        let mut multi = Writer::new();
        for operation in operations {
            let (opcode, record) = self.encode(*operation)?;
            // Each header has the opcode, whether it marks the end, and an error code that requests do not
            // use.
            multi.int(opcode).boolean(false).int(-1).raw(record.bytes());
        }
        multi.int(-1).boolean(true).int(-1);

        let results = multi_results(self.call(request::MULTI, multi, None).await?, operations.len());
        results.map_err(|MultiError { index, error }| {
            let path = index.map_or(path::ROOT, |index| operations[index].path());
            MultiError { index, error: self.locate(error, path) }
        })
    }

    /// Prepends the chroot. The server checks the rest of the path.
    fn server_path(&self, path: &str) -> Result<String, Error> {
        let chroot = self.servers.chroot();
        match path {
            path::ROOT => Ok(if chroot.is_empty() { path } else { chroot }.to_owned()),
            _ if !path.starts_with('/') => Err(Error::BadArguments("path must start with '/'")),
            _ => Ok(format!("{chroot}{path}")),
        }
    }

    /// The opcode and the record of an operation.
    fn encode(&self, operation: Operation<'_>) -> Result<(i32, Writer), Error> {
        let mut record = Writer::new();
        let opcode = match operation {
            Operation::Check(path, version) => {
                record.string(&self.server_path(path)?).int(version);
                request::CHECK
            }
            Operation::Create(
                path::ROOT,
                data,
                mode @ (CreateMode::PersistentSequential | CreateMode::EphemeralSequential),
            ) => {
                // Without the slash, the sequence number would be appended to the name of the chroot.
                record = self.create_record(&format!("{}/", self.servers.chroot()), Some(data), mode);
                request::CREATE
            }
            Operation::Create(path, data, mode) => {
                record = self.create_record(&self.server_path(path)?, Some(data), mode);
                request::CREATE
            }
            Operation::SetData(path, data, version) => {
                record
                    .string(&self.server_path(path)?)
                    .buffer(Some(data))
                    .int(version.unwrap_or(ANY_VERSION));
                request::SET_DATA
            }
            Operation::Delete(path, version) => {
                record.string(&self.server_path(path)?).int(version.unwrap_or(ANY_VERSION));
                request::DELETE
            }
        };

        Ok((opcode, record))
    }

    fn create_record(&self, server_path: &str, data: Option<&[u8]>, mode: CreateMode) -> Writer {
        let mut record = Writer::new();
        record.string(server_path).buffer(data);
        acl::write_all(&self.servers.acl(server_path), &mut record);
        record.int(mode as i32);
        record
    }

    fn locate(&self, error: Error, path: &str) -> Error {
        error.at(&self.server_path(path).unwrap_or_default())
    }

    async fn read(&self, opcode: i32, path: &str, watch: Option<Watch>) -> Result<Reader, Error> {
        let server_path = self.server_path(path)?;
        let record = read_record(&server_path, watch.is_some());
        let response = self.call(opcode, record, watch.map(|watch| (server_path, watch))).await;
        response.map_err(|error| self.locate(error, path))
    }

    async fn write(&self, operation: Operation<'_>) -> Result<Reader, Error> {
        let (opcode, record) = self.encode(operation)?;
        self.call(opcode, record, None).await.map_err(|error| self.locate(error, operation.path()))
    }

    async fn call(
        &self,
        opcode: i32,
        record: Writer,
        watch: Option<(String, Watch)>,
    ) -> Result<Reader, Error> {
        let (respond, response) = oneshot::channel();
        // A call that the task does not take is dropped, which ends the wait below.
        let _ = self.calls.send(Call { opcode, record, watch, respond });
        response.await.unwrap_or_else(|_| match &*self.state.borrow() {
            State::Ended(reason) => Err(reason.clone()),
            State::Connected | State::Connecting => Err(Error::ClientClosed),
        })
    }
}

fn read_record(path: &str, sets_watch: bool) -> Writer {
    let mut record = Writer::new();
    record.string(path).boolean(sets_watch);
    record
}

fn optional_stat(response: Result<Reader, Error>) -> Result<Option<Stat>, Error> {
    match response {
        Err(Error::NoNode) => Ok(None),
        response => Ok(Some(Stat::read(&mut response?)?)),
    }
}

fn data_and_stat(mut response: Reader) -> Result<(Vec<u8>, Stat), Error> {
    Ok((response.buffer()?.unwrap_or_default().to_vec(), Stat::read(&mut response)?))
}

fn names_and_stat(mut response: Reader) -> Result<(Vec<String>, Stat), Error> {
    let names = response.vector(|names| names.string()?.ok_or(Error::Malformed))?;
    Ok((names.unwrap_or_default(), Stat::read(&mut response)?))
}

fn multi_results(mut response: Reader, count: usize) -> Result<Vec<Stat>, MultiError> {
    let mut stats = Vec::new();
    for index in 0..count {
        let opcode = response.int()?;
        let _is_end = response.boolean()?;
        let _error = response.int()?;
        match opcode {
            request::CHECK | request::DELETE => {}
            request::CREATE => drop(response.string()?),
            request::SET_DATA => stats.push(Stat::read(&mut response)?),
            // In a failed multi, all results are errors. Those before the failed operation have the code 0.
            -1 => Error::check(response.int()?).map_err(|error| MultiError { index: Some(index), error })?,
            _ => return Err(Error::Malformed.into()),
        }
    }
    Ok(stats)
}
