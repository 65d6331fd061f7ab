//! `dev --security-protocol`: generates the users, the certificate and the matching client properties.
//!
//! Secrets are generated at each startup and never written to a file or the log. Only the control API reveals
//! them.

use std::collections::{BTreeMap, BTreeSet};

use dev::{Access, Login};
use metadata::config::listeners::SecurityProtocol;
use protocol::scram::ScramMechanism;
use rcgen::{
    BasicConstraints, CertificateParams, CertifiedIssuer, DnType, ExtendedKeyUsagePurpose, IsCa, KeyPair,
    KeyUsagePurpose,
};

use crate::node::random_id;

/// The user for clients. The brokers authenticate as [`ADMIN`].
const USER: &str = "test";
const ADMIN: &str = "admin";
/// Properties that `--security-protocol` does not set, but that would override its effect.
const CONFLICTING_PROPERTIES: [&str; 2] = ["listeners", "security.inter.broker.protocol"];

/// The error message for a configuration that [`denies_anonymous`] detects.
pub(super) const ANONYMOUS_DENIED: &str = "without SASL the brokers are User:ANONYMOUS, and the authorizer would deny them. \
    Use --security-protocol SASL_SSL or SASL_PLAINTEXT";

/// Returns the protocol and SCRAM mechanism selected by `--security-protocol` and `--sasl-mechanism`.
pub(super) fn choose(
    protocol: SecurityProtocol,
    mechanism: Option<&str>,
) -> Result<(SecurityProtocol, Option<ScramMechanism>), &'static str> {
    let Some(name) = mechanism.map(str::to_ascii_uppercase) else { return Ok((protocol, None)) };
    let scram = ScramMechanism::from_name(&name);
    match protocol {
        _ if scram.is_none() && name != "PLAIN" => Err("expected PLAIN, SCRAM-SHA-256 or SCRAM-SHA-512"),
        SecurityProtocol::Ssl => Err("the protocol SSL has no login. Use SASL_SSL"),
        SecurityProtocol::Plaintext => Ok((SecurityProtocol::SaslSsl, scram)),
        _ => Ok((protocol, scram)),
    }
}

/// Adds the properties for `protocol` to the user's properties, and returns the generated credentials. `host`
/// is the host that the cluster listens on. Fails if the user's properties conflict with the protocol.
pub(super) fn protect(
    protocol: SecurityProtocol,
    scram: Option<ScramMechanism>,
    host: &str,
    properties: &mut BTreeMap<String, String>,
) -> Result<Access, String> {
    if protocol == SecurityProtocol::Plaintext {
        return Ok(Access::default());
    }

    // Reject properties that would override the protocol, or lock out the clients or the brokers.
    if let Some(key) = CONFLICTING_PROPERTIES.iter().find(|key| properties.contains_key(**key)) {
        return Err(format!("{key} is also set. Remove one of them"));
    }
    let requires_certificates =
        |(key, value): &(&String, &String)| key.ends_with("ssl.client.auth") && value.trim() == "required";
    if let Some((key, _)) = properties.iter().find(requires_certificates) {
        return Err(format!(
            "{key} is set to required, but dev does not generate client certificates. Use SASL_SSL"
        ));
    }
    if protocol == SecurityProtocol::Ssl && denies_anonymous(properties) {
        return Err(ANONYMOUS_DENIED.to_owned());
    }

    let mut access = Access::default();
    // The listener is always named PLAINTEXT, so that snapshots and data directories work with any protocol.
    let mut generated = vec![
        ("listener.security.protocol.map", format!("PLAINTEXT:{},CONTROLLER:PLAINTEXT", protocol.name())),
        ("inter.broker.listener.name", "PLAINTEXT".to_owned()),
    ];

    // For TLS, generate a certificate that is valid for every host name that clients may connect to.
    if protocol != SecurityProtocol::SaslPlaintext {
        let advertised = properties.get("advertised.listeners").into_iter().flat_map(|all| all.split(','));
        let advertised =
            advertised.filter_map(|address| Some(address.split_once("://")?.1.rsplit_once(':')?.0));
        let hosts = advertised.chain([host]).map(|host| host.trim_matches(['[', ']']));
        let (authority, certificate, key) =
            certificates(hosts.filter(|host| !host.is_empty())).map_err(|error| error.to_string())?;
        generated.extend([
            ("ssl.keystore.type", "PEM".to_owned()),
            ("ssl.keystore.key", key),
            ("ssl.keystore.certificate.chain", certificate),
            ("ssl.truststore.type", "PEM".to_owned()),
            ("ssl.truststore.certificates", authority.clone()),
        ]);
        access.authority = Some(authority);
    }

    // For SASL, generate two users. One JAAS entry holds both the brokers' own login and the accepted
    // passwords.
    if protocol != SecurityProtocol::Ssl {
        let [user, admin] = [USER, ADMIN]
            .map(|name| Login { username: name.to_owned(), password: random_id().simple().to_string() });
        let users = format!(r#"user_{USER}="{}" user_{ADMIN}="{}";"#, user.password, admin.password);
        enable_mechanisms(scram, properties);
        generated.extend([
            ("sasl.mechanism.inter.broker.protocol", "PLAIN".to_owned()),
            (
                "listener.name.plaintext.plain.sasl.jaas.config",
                admin.jaas(None).replace(';', &format!(" {users}")),
            ),
        ]);
        if properties.contains_key("authorizer.class.name") {
            // Make `User:ANONYMOUS` a super user, because nodes do not authenticate on the controller
            // listener. That is the only listener without authentication, and it is bound to the loopback
            // interface.
            let others =
                properties.remove("super.users").map(|users| format!(";{users}")).unwrap_or_default();
            generated.push(("super.users", format!("User:{ADMIN};User:ANONYMOUS{others}")));
        }
        access.logins = Some((user, admin));
    }

    // Fail instead of silently replacing a value that the user has set.
    for (key, value) in generated {
        if properties.insert(key.to_owned(), value).is_some() {
            return Err(format!("{key} is also set. Remove one of them"));
        }
    }
    Ok(access)
}

/// Adds PLAIN and `scram` to the mechanisms that the user has enabled. The brokers authenticate with PLAIN,
/// which needs no key derivation.
fn enable_mechanisms(scram: Option<ScramMechanism>, properties: &mut BTreeMap<String, String>) {
    const KEY: &str = "sasl.enabled.mechanisms";
    let listed = properties.remove(KEY).unwrap_or_default();
    let listed = listed.split(',').map(str::trim).filter(|name| !name.is_empty());
    let names = BTreeSet::from_iter(listed.chain(["PLAIN"]).chain(scram.map(ScramMechanism::name)));

    for name in names.iter().filter(|name| ScramMechanism::from_name(name).is_some()) {
        let key = format!("listener.name.plaintext.{}.sasl.jaas.config", name.to_lowercase());
        properties.entry(key).or_insert_with(|| {
            "org.apache.kafka.common.security.scram.ScramLoginModule required;".to_owned()
        });
    }
    properties.insert(KEY.to_owned(), Vec::from_iter(names).join(","));
}

/// Whether an authorizer would deny all requests of unauthenticated clients until an ACL is added.
pub(super) fn denies_anonymous(properties: &BTreeMap<String, String>) -> bool {
    let has = |key: &str| properties.get(key).is_some_and(|value| !["", "false"].contains(&value.trim()));
    has("authorizer.class.name") && !has("super.users") && !has("allow.everyone.if.no.acl.found")
}

/// Generates a CA, and returns its certificate, the brokers' certificate and the brokers' private key, as
/// PEM.
fn certificates<'a>(hosts: impl Iterator<Item = &'a str>) -> Result<(String, String, String), rcgen::Error> {
    let mut authority = CertificateParams::default();
    authority.distinguished_name.push(DnType::CommonName, "minikafka dev authority");
    authority.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    authority.key_usages = vec![KeyUsagePurpose::KeyCertSign];
    let authority = CertifiedIssuer::self_signed(authority, KeyPair::generate()?)?;

    let names: Vec<String> =
        ["localhost", "127.0.0.1", "::1"].into_iter().chain(hosts).map(Into::into).collect();
    let mut brokers = CertificateParams::new(names)?;
    brokers.distinguished_name.push(DnType::CommonName, "minikafka dev");
    brokers.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth];
    // Python 3.13 and later require this extension.
    brokers.use_authority_key_identifier_extension = true;
    let key = KeyPair::generate()?;
    Ok((authority.pem(), brokers.signed_by(&key, &authority)?.pem(), key.serialize_pem()))
}
