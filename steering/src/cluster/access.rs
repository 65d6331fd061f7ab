//! How clients get into a cluster: the secrets that `dev --security-protocol` has made, in the words of each client.

use std::collections::BTreeMap;
use std::fmt;

use serde::Serialize;
use utoipa::ToSchema;

/// A user of SASL/PLAIN.
#[derive(Clone)]
pub struct Login {
    /// Its name.
    pub username: String,
    /// Its password. It needs no escape in a JAAS text.
    pub password: String,
}

impl Login {
    /// The value of `sasl.jaas.config`.
    pub fn jaas(&self) -> String {
        let Self { username, password } = self;
        let module = "org.apache.kafka.common.security.plain.PlainLoginModule";
        format!(r#"{module} required username="{username}" password="{password}";"#)
    }
}

/// What the cluster has made for its clients. Nothing, if it is plain or its user has set the keys of security.
#[derive(Clone, Default)]
pub struct Access {
    /// The certificate that clients must trust, as PEM.
    pub authority: Option<String>,
    /// The user for clients, and the super user.
    pub logins: Option<(Login, Login)>,
}

impl fmt::Debug for Access {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.security_protocol())
    }
}

/// What a client needs. For clients that take neither kind of properties, the other fields have the same values.
#[derive(Clone, Debug, Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct ClientSettings {
    /// `security.protocol`.
    pub security_protocol: &'static str,
    /// `PLAIN`, with SASL.
    pub sasl_mechanism: Option<&'static str>,
    /// The user, with SASL.
    pub username: Option<String>,
    /// Its password.
    pub password: Option<String>,
    /// The certificate to trust, with TLS.
    pub ca_pem: Option<String>,
    /// The properties of Apache Kafka's clients.
    pub java: BTreeMap<&'static str, String>,
    /// The properties of librdkafka, and of the clients that are built on it.
    pub librdkafka: BTreeMap<&'static str, String>,
}

impl Access {
    fn security_protocol(&self) -> &'static str {
        match (self.logins.is_some(), self.authority.is_some()) {
            (false, false) => "PLAINTEXT",
            (false, true) => "SSL",
            (true, false) => "SASL_PLAINTEXT",
            (true, true) => "SASL_SSL",
        }
    }

    /// The settings of a client, and those of one that is the super user.
    pub(super) fn settings(&self, bootstrap: &str) -> (ClientSettings, ClientSettings) {
        let (user, admin) = self.logins.as_ref().map(|(user, admin)| (user, admin)).unzip();
        (self.settings_of(user, bootstrap), self.settings_of(admin, bootstrap))
    }

    fn settings_of(&self, login: Option<&Login>, bootstrap: &str) -> ClientSettings {
        let security_protocol = self.security_protocol();
        let sasl_mechanism = login.map(|_| "PLAIN");
        let username = login.map(|login| login.username.clone());
        let password = login.map(|login| login.password.clone());
        let ca_pem = self.authority.clone();
        let common = [
            ("bootstrap.servers", Some(bootstrap.to_owned())),
            ("security.protocol", (security_protocol != "PLAINTEXT").then(|| security_protocol.to_owned())),
            ("sasl.mechanism", sasl_mechanism.map(str::to_owned)),
        ];
        let with = |own: [(&'static str, Option<String>); 3]| {
            common.iter().cloned().chain(own).filter_map(|(key, value)| Some((key, value?))).collect()
        };
        let java = with([
            ("sasl.jaas.config", login.map(Login::jaas)),
            ("ssl.truststore.type", ca_pem.as_ref().map(|_| "PEM".to_owned())),
            ("ssl.truststore.certificates", ca_pem.clone()),
        ]);
        let librdkafka = with([
            ("sasl.username", username.clone()),
            ("sasl.password", password.clone()),
            ("ssl.ca.pem", ca_pem.clone()),
        ]);
        ClientSettings { security_protocol, sasl_mechanism, username, password, ca_pem, java, librdkafka }
    }
}
