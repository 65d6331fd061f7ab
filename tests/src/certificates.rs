//! Certificates and key stores for tests, made by `openssl`.

use std::path::{Path, PathBuf};
use std::process::Command;

use tempfile::TempDir;

use crate::needs::Need;

/// The password of every key store.
pub const STORE_PASSWORD: &str = "store-of-the-tests";

/// An authority with its files in a directory of its own.
pub struct Authority {
    dir: TempDir,
}

/// The files of one certificate.
pub struct Identity {
    /// The certificate as PEM.
    pub certificate: PathBuf,
    /// Its private key as PEM.
    pub key: PathBuf,
    /// Both in a PKCS12 store.
    pub store: PathBuf,
}

impl Authority {
    /// A new authority.
    pub fn new() -> Authority {
        let dir = tempfile::Builder::new().prefix("minikafka-certificates-").tempdir();
        let authority = Authority { dir: dir.expect("a temporary directory") };
        let new =
            "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes -days 2 -subj /CN=authority";
        // Python rejects an authority without this extension.
        authority.run(&format!("{new} -addext keyUsage=keyCertSign,cRLSign -keyout ca.key -out ca.pem"));
        authority
    }

    /// The certificate of the authority as PEM.
    pub fn certificate(&self) -> PathBuf {
        self.path("ca.pem")
    }

    /// Issues a certificate for this machine.
    pub fn issue(&self, name: &str) -> Identity {
        self.issue_with(
            name,
            "x509 -req -CA ca.pem -CAkey ca.key -CAcreateserial -days 2 -extfile extensions",
        )
    }

    /// Lets the owner of the certificate `signer`, which is no authority, sign a certificate.
    pub fn forge(&self, signer: &str, name: &str) -> Identity {
        let sign = format!("x509 -req -CA {signer}.pem -CAkey {signer}.key -CAcreateserial -days 2");
        self.issue_with(name, &format!("{sign} -extfile extensions"))
    }

    /// Lets `signer` issue a certificate with these lines of extensions. `ca` is the authority itself.
    pub fn issue_by(&self, signer: &str, name: &str, extensions: &str) -> Identity {
        std::fs::write(self.path("own"), format!("subjectAltName=DNS:localhost\n{extensions}\n"))
            .expect("a file can be written");
        let sign = format!("x509 -req -CA {signer}.pem -CAkey {signer}.key -CAcreateserial -days 2");
        self.issue_with(name, &format!("{sign} -extfile own"))
    }

    /// Issues a certificate that has expired.
    pub fn issue_expired(&self, name: &str) -> Identity {
        let config = "[ca]\ndefault_ca=a\n[a]\nnew_certs_dir=.\ndatabase=index\ndefault_md=sha256\npolicy=p\n\
                      certificate=ca.pem\nprivate_key=ca.key\nrand_serial=yes\n\
                      [p]\norganizationName=optional\ncommonName=supplied\n";
        for (file, text) in [("ca.conf", config), ("index", "")] {
            std::fs::write(self.path(file), text).expect("a file can be written");
        }
        let dates = "-startdate 20200101000000Z -enddate 20200102000000Z";
        self.issue_with(name, &format!("ca -batch -notext -config ca.conf {dates} -extfile extensions"))
    }

    /// Signs a new certificate with this command of `openssl`.
    fn issue_with(&self, name: &str, sign: &str) -> Identity {
        let new = "req -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes";
        self.run(&format!("{new} -subj /O=minikafka/CN={name} -keyout {name}.key -out {name}.csr"));
        let extensions = self.path("extensions");
        std::fs::write(extensions, "subjectAltName=DNS:localhost,IP:127.0.0.1,IP:::1\n")
            .expect("a file can be written");
        self.run(&format!("{sign} -in {name}.csr -out {name}.pem"));
        self.run(&format!(
            "pkcs12 -export -in {name}.pem -inkey {name}.key -passout pass:{STORE_PASSWORD} -out {name}.p12"
        ));
        let path = |end: &str| self.path(&format!("{name}.{end}"));
        Identity { certificate: path("pem"), key: path("key"), store: path("p12") }
    }

    fn path(&self, name: &str) -> PathBuf {
        self.dir.path().join(name)
    }

    fn run(&self, arguments: &str) {
        Need::Openssl.require();
        let out = Command::new("openssl").args(arguments.split(' ')).current_dir(self.dir.path()).output();
        let out = out.expect("openssl runs");
        assert!(out.status.success(), "openssl {arguments}: {}", String::from_utf8_lossy(&out.stderr));
    }
}

impl Default for Authority {
    fn default() -> Self {
        Authority::new()
    }
}

/// A path as the value of a property.
pub fn shown(path: &Path) -> String {
    path.display().to_string()
}
