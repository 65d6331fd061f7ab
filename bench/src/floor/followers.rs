//! How the floor replicates: the thread that has written some batches sends their frames to the followers, and waits.
//!
//! Each client connection has its own connections to the followers, so no batch passes from one thread to another. The
//! frames that arrived together go out with one write, from the buffer into which they were read. A follower answers
//! with one byte for each batch that it has checked and written.

use std::io::{self, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::sync::Arc;

use super::partition::{End, Partition};

/// A floor and the others that it replicates with. The default is a floor that is alone.
#[derive(Clone, Debug, Default)]
pub struct Peers {
    /// Its number, counted from 0. Of `n` nodes, the node `p % n` leads partition `p`.
    pub node: usize,
    /// The addresses of all other nodes.
    pub others: Vec<SocketAddr>,
}

impl Peers {
    pub(super) fn leads(&self, partition: i32) -> bool {
        self.others.is_empty() || partition as usize % (self.others.len() + 1) == self.node
    }
}

/// The followers of one client connection.
#[derive(Default)]
pub(super) struct Followers {
    streams: Vec<TcpStream>,
    /// The batches that only the leader has: the partition of each, and its end.
    pub(super) lacking: Vec<(Arc<Partition>, End)>,
    acknowledgements: Vec<u8>,
}

impl Followers {
    /// Sends the frames of the lacking batches. When all followers have them, consumers may read them.
    pub(super) fn replicate(&mut self, peers: &Peers, frames: &[u8]) -> io::Result<()> {
        if self.lacking.is_empty() {
            return Ok(());
        }
        for address in &peers.others[self.streams.len()..] {
            let stream = TcpStream::connect(address)?;
            stream.set_nodelay(true)?;
            self.streams.push(stream);
        }
        for stream in &mut self.streams {
            stream.write_all(frames)?;
        }
        self.acknowledgements.resize(self.lacking.len(), 0);
        for stream in &mut self.streams {
            stream.read_exact(&mut self.acknowledgements)?;
        }
        self.lacking.drain(..).for_each(|(partition, end)| partition.commit(end));
        Ok(())
    }
}
