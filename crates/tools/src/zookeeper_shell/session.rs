//! The session of `zookeeper-shell`: runs commands, and prints their results and the events of watches.

use std::collections::HashMap;
use std::time::Duration;

use tokio::task::yield_now;
use tokio_util::task::AbortOnDropHandle;
use zookeeper::client::{
    AddWatchMode, Client, CreateMode, Error, Security, Stat, State, WatchedEvent, Watcher, is_valid_path,
};

use super::command::{Action, Command};
use crate::java::time;
use crate::output::screen;

/// How long the shell waits for the server to end the session.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(5);
/// How long a command waits for a disconnected session, before it opens a new one.
const RESUME_TIMEOUT: Duration = Duration::from_secs(5);

/// A znode has at most one watch of each kind.
#[derive(PartialEq, Eq, Hash)]
enum Watch {
    Data,
    Children,
    Persistent,
}

/// A session, and the tasks that print the events of its watches.
pub(super) struct Session {
    client: Client,
    watches: HashMap<(String, Watch), AbortOnDropHandle<()>>,
}

impl Session {
    /// Opens a session.
    pub(super) async fn connect(address: &str, security: &Security) -> Result<Self, String> {
        match Client::connect_with(address, security.clone()).await {
            Ok(client) => Ok(Self { client, watches: HashMap::new() }),
            Err(error @ (Error::BadArguments(_) | Error::Rejected(_))) => Err(format!("{address}: {error}")),
            Err(error) => Err(format!(
                "{address}: {error}. No ZooKeeper server responds there. Its usual port is 2181, and a cluster in \
                 KRaft mode has none. A server that expects TLS needs -zk-tls-config-file."
            )),
        }
    }

    /// Whether the session has expired or cannot be resumed, as on a server that has lost its data.
    pub(super) async fn is_lost(&self) -> bool {
        let mut state = self.client.state();
        let left_connecting = state.wait_for(|state| !matches!(state, State::Connecting));
        tokio::time::timeout(RESUME_TIMEOUT, left_connecting).await.is_err() || self.client.has_ended()
    }

    /// Ends the session, which deletes its ephemeral znodes.
    pub(super) async fn close(self) {
        // Otherwise the session expires on the server.
        let _ = tokio::time::timeout(CLOSE_TIMEOUT, self.client.close()).await;
    }

    /// Runs a command.
    pub(super) async fn run(&mut self, command: &Command<'_>) -> Result<(), String> {
        let path = command.path;
        let result = self.execute(command).await;
        // The events that the command has caused are printed before the next one runs.
        yield_now().await;
        result.map_err(|error| match error {
            Error::NoNode => format!("Node does not exist: {path}"),
            Error::NodeExists => format!("Node already exists: {path}"),
            Error::NoAuth(_) => format!("Insufficient permission : {path}"),
            Error::NotEmpty => format!("Node not empty: {path}"),
            Error::NoChildrenForEphemerals => format!("Ephemerals cannot have children: {path}"),
            error => format!("{path}: {error}"),
        })
    }

    async fn execute(&mut self, command: &Command<'_>) -> Result<(), Error> {
        let (path, watches) = (command.path, command.has('w'));
        // A sequence number completes the path.
        let is_prefix = matches!(command.action, Action::Create) && command.has('s');
        if path != "/" && path.ends_with('/') && !is_prefix {
            return Err(Error::BadArguments("path must not end with '/'"));
        }
        // The server would only report that the znode does not exist.
        let sequence = if is_prefix { "0" } else { "" };
        if path.starts_with('/') && !is_valid_path(&format!("{path}{sequence}")) {
            return Err(Error::BadArguments(
                "path has an empty or relative name, or an unsupported character",
            ));
        }

        let details = |stat: Stat| {
            if command.has('s') {
                print_stat(&stat);
            }
        };

        match command.action {
            Action::List if command.has('R') => self.tree(path, watches).await?.iter().for_each(screen::out),
            Action::List => {
                let (names, stat) = self.children(path, watches).await?;
                screen::out(format!("[{}]", names.join(", ")));
                details(stat);
            }
            Action::Get => {
                let (data, stat) = self.data(path, watches).await?;
                screen::out(String::from_utf8_lossy(&data));
                details(stat);
            }
            Action::Stat if watches => {
                // A watch on a missing znode reports its creation.
                let (stat, watcher) = self.client.watch_exists(path).await?;
                self.watch_once(path, Watch::Data, watcher).await;
                print_stat(&stat.ok_or(Error::NoNode)?);
            }
            Action::Stat => print_stat(&self.client.exists(path).await?.ok_or(Error::NoNode)?),
            Action::Create => self.create(command).await?,
            Action::Set => details(self.client.set_data(path, command.data.as_bytes(), None).await?),
            Action::Delete => self.client.delete(path, None).await?,
            Action::DeleteAll => {
                for path in self.tree(path, false).await?.iter().rev() {
                    self.client.delete(path, None).await?;
                }
            }
            Action::AddWatch(mode) => self.watch_always(path, mode).await?,
            Action::RemoveWatches => {
                self.watches.retain(|(watched, _), _| watched != path);
                // This fails if there was no watch. No more events are printed in any case.
                let _ = self.client.remove_watches(path).await;
            }
        }

        Ok(())
    }

    async fn create(&self, command: &Command<'_>) -> Result<(), Error> {
        let mode = match (command.has('e'), command.has('s')) {
            (false, false) => CreateMode::Persistent,
            (false, true) => CreateMode::PersistentSequential,
            (true, false) => CreateMode::Ephemeral,
            (true, true) => CreateMode::EphemeralSequential,
        };
        let created = self.client.create(command.path, command.data.as_bytes(), mode).await?;
        screen::out(format!("Created {created}"));
        Ok(())
    }

    async fn data(&mut self, path: &str, watches: bool) -> Result<(Vec<u8>, Stat), Error> {
        if !watches {
            return self.client.get_data(path).await;
        }
        let (data, stat, watcher) = self.client.watch_data(path).await?;
        self.watch_once(path, Watch::Data, watcher).await;
        Ok((data, stat))
    }

    async fn children(&mut self, path: &str, watches: bool) -> Result<(Vec<String>, Stat), Error> {
        let (mut names, stat) = if watches {
            let (names, stat, watcher) = self.client.watch_children(path).await?;
            self.watch_once(path, Watch::Children, watcher).await;
            (names, stat)
        } else {
            self.client.get_children(path).await?
        };
        names.sort();
        Ok((names, stat))
    }

    /// The path and all paths below it. Parents come before their children.
    async fn tree(&mut self, path: &str, watches: bool) -> Result<Vec<String>, Error> {
        let mut paths = vec![path.to_owned()];
        let mut next = 0;
        while let Some(parent) = paths.get(next).cloned() {
            let (names, _) = self.children(&parent, watches).await?;
            paths.extend(names.iter().map(|name| format!("{}/{name}", parent.trim_end_matches('/'))));
            next += 1;
        }
        Ok(paths)
    }

    async fn watch_once(&mut self, path: &str, kind: Watch, watcher: Watcher) {
        self.watch(path, kind, async { watcher.changed().await.iter().for_each(print_event) }).await;
    }

    async fn watch_always(&mut self, path: &str, mode: AddWatchMode) -> Result<(), Error> {
        let mut events = self.client.add_watch(path, mode).await?;
        let print = async move {
            while let Some(event) = events.recv().await {
                print_event(&event);
            }
        };
        self.watch(path, Watch::Persistent, print).await;
        Ok(())
    }

    async fn watch(&mut self, path: &str, kind: Watch, print: impl Future<Output = ()> + Send + 'static) {
        // The watch that this one replaces may have an event to print.
        yield_now().await;
        self.watches.insert((path.to_owned(), kind), AbortOnDropHandle::new(net::tasks::spawn(print)));
    }
}

fn print_event(WatchedEvent { kind, path }: &WatchedEvent) {
    screen::out(format!("\nWATCHER::\n\nWatchedEvent state:SyncConnected type:Node{kind:?} path:{path}"));
}

fn print_stat(stat: &Stat) {
    let Stat {
        czxid,
        mzxid,
        pzxid,
        version,
        cversion,
        aversion,
        ephemeral_owner,
        data_length,
        num_children,
        ..
    } = stat;
    let ctime = time::date(stat.ctime);
    let mtime = time::date(stat.mtime);
    screen::out(format!(
        "cZxid = {czxid:#x}\nctime = {ctime}\nmZxid = {mzxid:#x}\nmtime = {mtime}\npZxid = {pzxid:#x}\n\
         cversion = {cversion}\ndataVersion = {version}\naclVersion = {aversion}\n\
         ephemeralOwner = {ephemeral_owner:#x}\ndataLength = {data_length}\nnumChildren = {num_children}"
    ));
}
