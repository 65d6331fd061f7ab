//! TLS for listeners and outgoing connections, configured by Kafka's `ssl.*` properties.

pub mod java_options;
mod settings;
mod small_file;
mod trust;

use std::fmt;
use std::io;
use std::sync::Arc;

use parking_lot::RwLock;
use rustls::pki_types::{InvalidDnsNameError, ServerName};
use rustls::{ClientConfig, ClientConnection, ServerConfig, ServerConnection};
use security::certificate_name;
use security::principal_rules::PrincipalRules;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;

pub use self::settings::{ClientAuth, Lookup, TlsSettings, rehearse};
pub use self::small_file::read_small_file;
use crate::transport::{TlsStream, wait_for_close};

/// TLS on a listener. Its certificates can be replaced while it runs: connections that are open keep the old
/// ones.
pub struct TlsListener {
    current: RwLock<Current>,
    rules: PrincipalRules,
}

struct Current {
    config: Arc<ServerConfig>,
    identity: Identity,
}

/// The subject and subject alternative names of a certificate. A replacement certificate must keep them,
/// unless the configuration allows changes.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Identity {
    subject: Option<String>,
    alternative_names: Vec<Vec<u8>>,
}

impl Identity {
    fn of(certificate: &[u8]) -> Self {
        Self {
            subject: certificate_name::subject(certificate),
            alternative_names: certificate_name::alternative_names(certificate),
        }
    }
}

impl fmt::Debug for TlsListener {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "TLS as {:?}", self.current.read().identity.subject)
    }
}

impl TlsListener {
    /// Loads the keystore and truststore. `rules` map certificate subjects to principal names.
    ///
    /// # Errors
    ///
    /// The keystore or truststore is unusable, or no supported protocol or cipher suite is enabled.
    pub fn new(settings: &TlsSettings, rules: PrincipalRules) -> Result<Self, String> {
        let (config, identity) = settings::server(settings)?;
        Ok(Self { current: RwLock::new(Current { config, identity }), rules })
    }

    /// Reloads the certificates. They must cover the same names, unless `ssl.allow.dn.changes` or
    /// `ssl.allow.san.changes` allows otherwise.
    ///
    /// # Errors
    ///
    /// The keystore or truststore is unusable, or the names have changed. The old certificates stay in use.
    pub fn replace(&self, settings: &TlsSettings) -> Result<(), String> {
        let new = self.load_replacement(settings)?;
        *self.current.write() = new;
        Ok(())
    }

    /// Checks that [`TlsListener::replace`] would accept these certificates.
    ///
    /// # Errors
    ///
    /// The same as for [`TlsListener::replace`].
    pub fn check(&self, settings: &TlsSettings) -> Result<(), String> {
        self.load_replacement(settings).map(drop)
    }

    fn load_replacement(&self, settings: &TlsSettings) -> Result<Current, String> {
        let (config, identity) = settings::server(settings)?;
        let current = self.current.read();
        let old = &current.identity;
        if identity.subject != old.subject && !settings.allows_other_subject {
            let (old, new) = (old.subject.as_deref(), identity.subject.as_deref());
            let [old, new] = [old, new].map(Option::unwrap_or_default);
            return Err(format!("Keystore DistinguishedName does not match: existing={old}, new={new}"));
        }

        let has_all = old.alternative_names.iter().all(|name| identity.alternative_names.contains(name));
        if !has_all && !settings.allows_other_names {
            return Err(
                "Keystore SubjectAltNames do not match: the new certificate is missing names that the old one has".to_owned()
            );
        }
        Ok(Current { config, identity })
    }

    /// Runs the server side of the TLS handshake, for protocols other than Kafka's.
    ///
    /// # Errors
    ///
    /// The connection ends, or one side rejects the other.
    pub async fn secure(
        &self,
        socket: TcpStream,
    ) -> io::Result<impl AsyncRead + AsyncWrite + Send + Unpin + use<>> {
        Ok(self.accept(socket).await?.0)
    }

    /// Runs the server side of the handshake. Also returns the client's principal name if it presented a
    /// certificate.
    pub(crate) async fn accept(&self, socket: TcpStream) -> io::Result<(TlsStream, Option<String>)> {
        let config = self.current.read().config.clone();
        let tls = ServerConnection::new(config).map_err(io::Error::other)?;
        let mut stream = TlsStream::new(socket, tls.into());
        if let Err(error) = stream.handshake().await {
            if error.kind() == io::ErrorKind::InvalidData {
                // Give the client time to read the alert, which has the reason.
                wait_for_close(stream.socket()).await;
            }
            return Err(error);
        }

        let subject =
            stream.peer_certificate().and_then(|certificate| certificate_name::subject(certificate));
        let name = match subject {
            None => None,
            Some(subject) => {
                let no_rule_applies = || {
                    io::Error::other(format!("no rule of ssl.principal.mapping.rules applies to {subject}"))
                };
                Some(self.rules.name(&subject).ok_or_else(no_rule_applies)?)
            }
        };
        Ok((stream, name))
    }
}

/// TLS for outgoing connections. Replacing its certificates affects all its clones.
#[derive(Clone)]
pub struct TlsClient {
    config: Arc<RwLock<Arc<ClientConfig>>>,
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
        let config = self.config.read().clone();
        let tls = ClientConnection::new(config, name).map_err(io::Error::other)?;
        let mut stream = TlsStream::new(socket, tls.into());
        stream.handshake().await?;
        Ok(stream)
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use rustls::{Connection, SupportedCipherSuite};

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
        let mut server = Arc::unwrap_or_clone(settings::server(&settings).unwrap().0);
        server.enable_secret_extraction = true;
        let client =
            ClientConnection::new(settings::client(&settings).unwrap(), "localhost".try_into().unwrap());
        (client.unwrap().into(), ServerConnection::new(Arc::new(server)).unwrap().into())
    }
}
