//! The JVM options that apply to all outgoing connections of a process: its default truststore, and its
//! proxies.
//!
//! Only the `minikafka` command adopts them. A program that uses the client library is not affected.

use parking_lot::Mutex;
use rustls::pki_types::CertificateDer;
use security::java_options::system_properties;
use security::stores;

use super::small_file::read_store;

/// The environment variables that hold JVM options for a node or a tool. If an option is repeated, its last
/// occurrence in this order wins.
const VARIABLES: [&str; 8] = [
    "JAVA_TOOL_OPTIONS",
    "JDK_JAVA_OPTIONS",
    "KAFKA_HEAP_OPTS",
    "KAFKA_JVM_PERFORMANCE_OPTS",
    "KAFKA_JMX_OPTS",
    "KAFKA_OPTS",
    "EXTRA_ARGS",
    "_JAVA_OPTIONS",
];
const PROXIES: [&str; 3] = ["http.proxyHost", "https.proxyHost", "socksProxyHost"];

static OPTIONS: Mutex<String> = Mutex::new(String::new());

/// Applies the JVM options in the standard environment variables to this process.
pub fn adopt() {
    VARIABLES.into_iter().for_each(adopt_variable);
}

/// Applies the JVM options in the environment variable `name`. Call this directly for a variable that only
/// some commands read.
pub fn adopt_variable(name: &str) {
    OPTIONS.lock().extend([" ", &std::env::var(name).unwrap_or_default()]);
}

fn property(name: &str) -> Option<String> {
    system_properties(&OPTIONS.lock()).get(name).copied().filter(|value| !value.is_empty()).map(str::to_owned)
}

/// Returns whether `-Djavax.net.ssl.trustStore` is set.
///
/// # Errors
///
/// The truststore file is unusable.
pub fn has_trust_store() -> Result<bool, String> {
    trusted().map(|certificates| !certificates.is_empty())
}

/// Loads the certificates in `-Djavax.net.ssl.trustStore`. Returns an empty list if the option is not set.
pub(super) fn trusted() -> Result<Vec<CertificateDer<'static>>, String> {
    let Some(path) = property("javax.net.ssl.trustStore") else { return Ok(Vec::new()) };
    let unusable = |error: String| format!("Cannot use -Djavax.net.ssl.trustStore={path}: {error}");
    let bytes = read_store(&path, false).map_err(|error| unusable(error.to_string()))?;

    match stores::certificates_of_store(&bytes, property("javax.net.ssl.trustStorePassword").as_deref()) {
        Ok(certificates) if certificates.is_empty() => Err(unusable("it has no certificates".to_owned())),
        read => read.map_err(|error| unusable(error.to_string())),
    }
}

/// Returns a warning for each option that has no effect.
pub fn warnings() -> Vec<String> {
    let proxies = PROXIES.into_iter().filter(|name| property(name).is_some());
    let proxies = proxies.map(|name| {
        format!("Ignoring -D{name}: all connections are direct, including those to JWKS and token endpoints")
    });
    proxies.chain(trusted().err()).collect()
}
