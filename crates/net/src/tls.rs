//! TLS for listeners and outgoing connections, configured by Kafka's `ssl.*` properties.

pub(crate) mod cause;
pub mod java_options;
mod keys;
#[cfg(feature = "server")]
mod listener;
mod settings;
mod small_file;
#[cfg(feature = "server")]
mod trial;
mod trust;

use std::fmt;
use std::io;
use std::sync::Arc;

use parking_lot::RwLock;
use rustls::ClientConnection;
use rustls::pki_types::{InvalidDnsNameError, ServerName};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;

pub use self::keys::{CertificateInUse, Store, now_seconds};
#[cfg(feature = "server")]
pub use self::listener::TlsListener;
use self::settings::Outgoing;
pub use self::settings::{ClientAuth, TlsSettings};
pub use self::small_file::read_small_file;
#[cfg(feature = "server")]
pub use self::trial::TrialNode;
pub use crate::Lookup;
use crate::transport::TlsStream;

/// TLS for outgoing connections. Replacing its certificates affects all its clones.
#[derive(Clone)]
pub struct TlsClient {
    config: Arc<RwLock<Outgoing>>,
}

impl fmt::Debug for TlsClient {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("TLS")
    }
}

impl TlsClient {
    /// Loads the keystore and truststore.
    ///
    /// # Errors
    ///
    /// The keystore or truststore is unusable, or no supported protocol or cipher suite is enabled.
    pub fn new(settings: &TlsSettings) -> Result<Self, String> {
        Ok(Self { config: Arc::new(RwLock::new(settings::client(settings)?)) })
    }

    /// The client certificates with their chains, and the trusted CA that they lead to.
    pub fn certificates(&self) -> Vec<CertificateInUse> {
        self.config.read().keys.iter().flat_map(|keys| keys.in_use()).collect()
    }

    /// Reloads the certificates for new connections. TLS sessions that used the old certificates are not
    /// resumed.
    ///
    /// # Errors
    ///
    /// The same as for [`TlsClient::new`]. The old certificates stay in use.
    pub fn replace(&self, settings: &TlsSettings) -> Result<(), String> {
        let new = settings::client(settings)?;
        *self.config.write() = new;
        Ok(())
    }

    /// Runs the TLS handshake with the server at `host`, for protocols other than Kafka's.
    ///
    /// # Errors
    ///
    /// The connection ends, or one side rejects the other. A rejection has the kind `InvalidData`.
    pub async fn connect(
        &self,
        host: &str,
        socket: TcpStream,
    ) -> io::Result<impl AsyncRead + AsyncWrite + Send + Unpin + use<>> {
        self.handshake(host, socket).await
    }

    /// Runs the TLS handshake with the server at `host`.
    pub(crate) async fn handshake(&self, host: &str, socket: TcpStream) -> io::Result<TlsStream> {
        let invalid_name =
            |error: InvalidDnsNameError| io::Error::other(rustls::Error::General(error.to_string()));
        let name = ServerName::try_from(host.to_owned()).map_err(invalid_name)?;
        let Outgoing { config, keys } = self.config.read().clone();
        let tls = ClientConnection::new(config, name).map_err(io::Error::other)?;
        let mut stream = TlsStream::new(socket, tls.into())
            .explaining(move |error| cause::explain(error, keys.as_deref()));
        stream.handshake().await?;
        Ok(stream)
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use rustls::{Connection, ServerConnection, SupportedCipherSuite};

    use super::*;

    /// A client and a server with one cipher, before their handshake. The server gives its secrets away.
    pub(crate) fn pair(suite: SupportedCipherSuite) -> (Connection, Connection) {
        let settings = TlsSettings::read(&|key| match key {
            "ssl.keystore.location" | "ssl.truststore.location" => Some(
                concat!(env!("CARGO_MANIFEST_DIR"), "/../security/testdata/stores/client.p12").to_owned(),
            ),
            "ssl.keystore.password" | "ssl.truststore.password" => Some("store-pw".to_owned()),
            "ssl.endpoint.identification.algorithm" => Some(String::new()),
            "ssl.cipher.suites" => Some(suite.suite().as_str()?.replace("TLS13_", "TLS_")),
            _ => None,
        });
        let settings = settings.unwrap();
        let mut server = Arc::unwrap_or_clone(listener::server(&settings).unwrap().0);
        server.enable_secret_extraction = true;
        let client = ClientConnection::new(
            settings::client(&settings).unwrap().config,
            "localhost".try_into().unwrap(),
        );
        (client.unwrap().into(), ServerConnection::new(Arc::new(server)).unwrap().into())
    }
}
