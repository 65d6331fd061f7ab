//! Passes connections on to a server, until it is cut: then connections end, and new ones are refused.

use std::net::{Shutdown, TcpListener, TcpStream};
use std::sync::{Arc, Mutex};
use std::{io, thread};

use crate::node::LOOPBACK;

/// The streams of a relay. `None` while it is cut.
type Streams = Arc<Mutex<Option<Vec<TcpStream>>>>;

/// A port that stands for a server. It works until the end of the test.
pub struct Relay {
    port: u16,
    streams: Streams,
}

impl Relay {
    /// Opens a port for the server at this address.
    pub fn start(server: &str) -> Relay {
        let listener = TcpListener::bind((LOOPBACK.ip(), 0)).expect("a port is free");
        let port = listener.local_addr().expect("it is bound").port();
        let streams = Streams::new(Mutex::new(Some(Vec::new())));
        let (server, shared) = (server.to_owned(), Arc::clone(&streams));
        thread::spawn(move || {
            for client in listener.incoming().flatten() {
                // Without an answer from the server, the client's connection ends here.
                let _ = pass_on(client, &server, &shared);
            }
        });
        Relay { port, streams }
    }

    /// The address for clients.
    pub fn address(&self) -> String {
        format!("{LOOPBACK}:{}", self.port)
    }

    /// Ends all connections. New ones end at once.
    pub fn cut(&self) {
        let streams = self.streams.lock().expect("nobody panicked").take();
        streams.into_iter().flatten().for_each(|stream| drop(stream.shutdown(Shutdown::Both)));
    }

    /// Ends the oldest connection, and leaves the others as they are. New ones end at once.
    pub fn cut_first(&self) {
        let streams = self.streams.lock().expect("nobody panicked").take();
        streams.into_iter().flatten().take(2).for_each(|stream| drop(stream.shutdown(Shutdown::Both)));
    }

    /// Passes connections on again.
    pub fn mend(&self) {
        self.streams.lock().expect("nobody panicked").get_or_insert_default();
    }
}

fn pass_on(client: TcpStream, server: &str, streams: &Streams) -> io::Result<()> {
    let mut streams = streams.lock().expect("nobody panicked");
    let Some(streams) = &mut *streams else { return Ok(()) };
    let server = TcpStream::connect(server)?;
    for (from, to) in [(&client, &server), (&server, &client)] {
        let (mut from, mut to) = (from.try_clone()?, to.try_clone()?);
        to.set_nodelay(true)?;
        streams.push(from.try_clone()?);
        thread::spawn(move || {
            // An error ends the connection, as the end of the stream does.
            let _ = io::copy(&mut from, &mut to);
            let _ = to.shutdown(Shutdown::Both);
        });
    }
    Ok(())
}
