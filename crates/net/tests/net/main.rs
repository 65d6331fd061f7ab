//! Listeners and outgoing connections, over real sockets.

mod bounds;
mod client;
mod connection;
mod protected;
