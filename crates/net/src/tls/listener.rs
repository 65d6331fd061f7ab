//! TLS on a listener.

use std::fmt;
use std::io;
use std::sync::Arc;

use parking_lot::RwLock;
use rustls::server::WebPkiClientVerifier;
use rustls::server::danger::ClientCertVerifier;
use rustls::{RootCertStore, ServerConfig, ServerConnection};
use security::certificate_name;
use security::key_usage::Purpose;
use security::principal_rules::PrincipalRules;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;

use super::cause::explain;
use super::keys::{CertificateInUse, Keys};
use super::settings::{ClientAuth, TlsSettings};
use super::trust::ClientTrust;
use crate::transport::{TlsStream, wait_for_close};

/// TLS on a listener. Its certificates can be replaced while it runs: connections that are open keep the old
/// ones.
pub struct TlsListener {
    current: RwLock<Current>,
    rules: PrincipalRules,
}

#[derive(Clone)]
struct Current {
    config: Arc<ServerConfig>,
    keys: Arc<Keys>,
}

impl Current {
    fn identity(&self) -> Identity {
        Identity::of(self.keys.usual_certificate())
    }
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
        write!(f, "TLS as {:?}", self.current.read().identity().subject)
    }
}

impl TlsListener {
    /// Loads the keystore and truststore. `rules` map certificate subjects to principal names.
    ///
    /// # Errors
    ///
    /// The keystore or truststore is unusable, or no supported protocol or cipher suite is enabled.
    pub fn new(settings: &TlsSettings, rules: PrincipalRules) -> Result<Self, String> {
        let (config, keys) = server(settings)?;
        Ok(Self { current: RwLock::new(Current { config, keys }), rules })
    }

    /// The certificates that the listener presents, and the trusted CA that they lead to.
    pub fn certificates(&self) -> Vec<CertificateInUse> {
        self.current.read().keys.in_use()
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
        let (config, keys) = server(settings)?;
        let new = Current { config, keys };
        let identity = new.identity();
        let old = self.current.read().identity();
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
        Ok(new)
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
        let Current { config, keys } = self.current.read().clone();
        let tls = ServerConnection::new(config).map_err(io::Error::other)?;
        let mut stream =
            TlsStream::new(socket, tls.into()).explaining(move |error| explain(error, Some(&keys)));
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

/// Builds the configuration of a listener. Also returns its keys.
pub(super) fn server(settings: &TlsSettings) -> Result<(Arc<ServerConfig>, Arc<Keys>), String> {
    let provider = settings.provider()?;
    let missing = "a listener with TLS needs a certificate: set ssl.keystore.location";
    let entries = settings.open_key_store()?.ok_or(missing)?;

    let mut authorities: Arc<[_]> = Arc::default();
    let clients: Arc<dyn ClientCertVerifier> = match settings.client_auth {
        ClientAuth::None => WebPkiClientVerifier::no_client_auth(),
        _ if !settings.has_trust_store() && !super::java_options::has_trust_store()? => {
            return Err("ssl.client.auth would accept a certificate from any public CA. Set \
                        ssl.truststore.location to the CAs of your clients"
                .to_owned());
        }
        client_auth => {
            let trusted = settings.trusted(false)?;
            let usual = WebPkiClientVerifier::builder_with_provider(trusted.roots.clone(), provider.clone());
            let mut all = RootCertStore::empty();
            all.add_parsable_certificates(trusted.certificates.iter().cloned());
            authorities = trusted.certificates.clone();
            let is_required = client_auth == ClientAuth::Required;
            Arc::new(ClientTrust { trusted, is_required, hints: all.subjects(), usual: usual.build().ok() })
        }
    };

    let keys = Keys::load(entries, Purpose::Server, &provider, &authorities)?;
    let config = ServerConfig::builder_with_provider(provider)
        .with_protocol_versions(&settings.versions()?)
        .map_err(|error| format!("ssl.cipher.suites: {error}"))?
        .with_client_cert_verifier(clients)
        .with_cert_resolver(keys.clone());
    Ok((Arc::new(config), keys))
}
