//! Sends multis to ZooKeeper.

use metadata::zookeeper::znode::ControllerZnode;
use metadata::zookeeper::{Op, OpError, op};
use zookeeper::client::{Client, CreateMode, Error, MultiError, Operation};

/// Why a multi was not written.
#[derive(Debug, thiserror::Error)]
pub(crate) enum WriteError {
    /// The outcome is unknown.
    #[error("{0}")]
    Client(#[from] Error),
    /// ZooKeeper refuses an operation.
    #[error("{path}: {error}")]
    Rejected { path: String, error: OpError },
}

/// Sends a multi once, without retries. If the multi creates `/controller`, that znode is ephemeral. If
/// ZooKeeper rejects the multi, the inner error has the index of the operation that failed.
pub(crate) async fn write_as_candidate(
    client: &Client,
    multi: &[Op],
) -> Result<Result<(), (usize, OpError)>, Error> {
    send(client, multi, ControllerZnode::PATH).await
}

/// Sends a multi. Some of its operations assume that a znode exists, or that it does not. If ZooKeeper
/// rejects the multi because such an assumption was wrong, the multi is corrected and sent again
/// ([`op::correct`]).
///
/// If another writer has created a znode with data in the meantime, that znode is not overwritten, and this
/// returns an error.
pub(crate) async fn write_unless_changed(client: &Client, mut multi: Vec<Op>) -> Result<(), WriteError> {
    loop {
        let Err((at, error)) = send(client, &multi, "").await? else { return Ok(()) };

        let path = multi.get(at).map(|op| op.path().to_owned()).unwrap_or_default();
        let creates_data = matches!(multi.get(at), Some(Op::Create { data, .. }) if !data.is_empty());
        let is_conflict = creates_data && error == OpError::NodeExists;
        if is_conflict || !op::correct(&mut multi, at, error) {
            return Err(WriteError::Rejected { path, error });
        }
    }
}

async fn send(client: &Client, multi: &[Op], ephemeral: &str) -> Result<Result<(), (usize, OpError)>, Error> {
    let operations = Vec::from_iter(multi.iter().map(|op| match op {
        Op::Check { path, version } => Operation::Check(path, *version),
        Op::Create { path, data } if path == ephemeral => {
            Operation::Create(path, data, CreateMode::Ephemeral)
        }
        Op::Create { path, data } => Operation::Create(path, data, CreateMode::Persistent),
        Op::CreateSequential { path, data } => {
            Operation::Create(path, data, CreateMode::PersistentSequential)
        }
        Op::Set { path, data, version } => Operation::SetData(path, data, *version),
        Op::Delete { path, version } => Operation::Delete(path, *version),
    }));

    match client.multi(&operations).await {
        Ok(_) => Ok(Ok(())),
        Err(MultiError { index: Some(index), error }) => Ok(Err((index, op_error(error)?))),
        Err(MultiError { index: None, error }) => Err(error),
    }
}

fn op_error(error: Error) -> Result<OpError, Error> {
    match error {
        Error::NoNode => Ok(OpError::NoNode),
        Error::NodeExists => Ok(OpError::NodeExists),
        Error::BadVersion => Ok(OpError::BadVersion),
        Error::NotEmpty => Ok(OpError::NotEmpty),
        other => Err(other),
    }
}
