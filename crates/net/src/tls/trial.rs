//! Tries handshakes in memory, to find out whether nodes could connect to each other with certain stores.

use std::sync::Arc;

use rustls::client::Resumption;
use rustls::pki_types::ServerName;
use rustls::{ClientConfig, ClientConnection, Connection, ServerConfig, ServerConnection};

use super::cause::explain;
use super::listener::server;
use super::settings::{TlsSettings, client};

/// Both sides of a node's TLS. It keeps the stores as they were loaded, also after their files have changed.
#[derive(Clone)]
pub struct TrialNode {
    client: Arc<ClientConfig>,
    server: Arc<ServerConfig>,
}

impl TrialNode {
    /// Loads the keystore and truststore.
    ///
    /// # Errors
    ///
    /// They are unusable for a client or for a server.
    pub fn new(settings: &TlsSettings) -> Result<Self, String> {
        let mut client = Arc::unwrap_or_clone(client(&settings.without_name_check())?.config);
        // A resumed session would skip the certificates.
        client.resumption = Resumption::disabled();
        Ok(Self { client: Arc::new(client), server: server(settings)?.0 })
    }

    /// Runs a handshake with `to` as the server. Host names are not verified.
    ///
    /// # Errors
    ///
    /// One side rejects the other.
    pub fn connect(&self, to: &Self) -> Result<(), Box<dyn std::error::Error>> {
        let name = ServerName::try_from("localhost")?;
        let mut sender = Connection::from(ClientConnection::new(self.client.clone(), name)?);
        let mut receiver = Connection::from(ServerConnection::new(to.server.clone())?);

        while sender.wants_write() {
            let mut bytes: Vec<u8> = Vec::new();
            while sender.wants_write() {
                sender.write_tls(&mut bytes)?;
            }

            let mut rest = bytes.as_slice();
            while !rest.is_empty() && receiver.read_tls(&mut rest)? > 0 {
                receiver.process_new_packets().map_err(|error| explain(error, None))?;
            }
            std::mem::swap(&mut sender, &mut receiver);
        }
        Ok(())
    }
}
