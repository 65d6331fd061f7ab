//! The floor: a minimal server that shows what the same requests cost on this machine without a broker.
//!
//! Each connection has a blocking thread. For a produce request, the floor reads the frame, verifies the checksum,
//! writes the offset into the batch, writes the batch with one `pwrite`, and answers. For a fetch, it sends a
//! header and calls `sendfile`. Like any good server, it first handles all requests that arrived together, and then
//! sends their answers at once. It decompresses a compressed batch once, and recompresses it if the topic has a
//! `compression.type`.
//!
//! Several floors can replicate each other, see [`Peers`]. A batch is then acknowledged when all have written it.
//!
//! The floor has no validation, no configuration and no recovery. A request may name only one
//! partition. A topic is created when a request first names it.

mod codecs;
mod connection;
mod followers;
pub mod jobs;
mod partition;
mod request;

use std::collections::HashMap;
use std::io;
use std::net::TcpListener;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, PoisonError};

use protocol::compress::Codec;

use self::connection::Connection;
pub use self::followers::Peers;
use self::partition::Partition;

/// The partitions of the floor, by topic and index.
pub(crate) struct Partitions {
    data: PathBuf,
    peers: Peers,
    open: Mutex<HashMap<(String, i32), Arc<Partition>>>,
}

/// Serves connections forever. The files are in `data`.
pub fn serve(listener: TcpListener, data: PathBuf, peers: Peers) -> io::Result<()> {
    std::fs::create_dir_all(&data)?;
    let partitions = Arc::new(Partitions { data, peers, open: Mutex::default() });
    for stream in listener.incoming() {
        let stream = stream?;
        let partitions = partitions.clone();
        std::thread::spawn(move || {
            // A client may close its connection at any time. Other errors are printed.
            if let Err(e) = Connection::new(stream, partitions).and_then(Connection::run)
                && !matches!(e.kind(), io::ErrorKind::UnexpectedEof | io::ErrorKind::ConnectionReset)
            {
                eprintln!("floor: {e}");
            }
        });
    }
    Ok(())
}

impl Partitions {
    /// The partition. If it does not exist, it is created with `codec` as its `compression.type`.
    pub(crate) fn get(&self, topic: &str, index: i32, codec: Option<Codec>) -> io::Result<Arc<Partition>> {
        let mut open = self.open.lock().unwrap_or_else(PoisonError::into_inner);
        let key = (topic.to_owned(), index);
        if let Some(partition) = open.get(&key) {
            return Ok(partition.clone());
        }
        let partition = Arc::new(Partition::create(&self.data.join(format!("{topic}-{index}")), codec)?);
        open.insert(key, partition.clone());
        Ok(partition)
    }

    /// Deletes a topic and its files.
    pub(crate) fn delete(&self, topic: &str) -> io::Result<()> {
        let mut open = self.open.lock().unwrap_or_else(PoisonError::into_inner);
        for (_, index) in open.extract_if(|(name, _), _| name == topic).map(|(key, _)| key) {
            std::fs::remove_file(self.data.join(format!("{topic}-{index}")))?;
        }
        Ok(())
    }
}
