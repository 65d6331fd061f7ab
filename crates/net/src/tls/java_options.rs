//! The JVM options that apply to all connections of a process: its address families, its default truststore,
//! and its proxies.
//!
//! Only the `minikafka` command adopts them. A program that uses the client library is not affected.

use parking_lot::Mutex;
use rustls::pki_types::CertificateDer;
use security::java_options::system_properties;
use security::stores;

use super::small_file::read_store;
use crate::dns::{FAMILIES, Families};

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
    *FAMILIES.lock() = families(property);
}

/// As in a JVM, `preferIPv4Stack` wins, and a value that is not understood means `false`.
fn families(property: impl Fn(&str) -> Option<String>) -> Families {
    let is = |name, value| property(name).is_some_and(|found| found.eq_ignore_ascii_case(value));
    if is("java.net.preferIPv4Stack", "true") {
        Families::Ipv4Only
    } else if is("java.net.preferIPv6Addresses", "true") {
        Families::Ipv6First
    } else if is("java.net.preferIPv6Addresses", "system") {
        Families::AsResolved
    } else {
        Families::Ipv4First
    }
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn jvm_options_select_the_address_families() {
        for (options, expected) in [
            ("-Xmx1g", Families::Ipv4First),
            ("-Djava.net.preferIPv4Stack=false", Families::Ipv4First),
            ("-Djava.net.preferIPv4Stack=True", Families::Ipv4Only),
            ("-Djava.net.preferIPv6Addresses=true", Families::Ipv6First),
            ("-Djava.net.preferIPv6Addresses=system", Families::AsResolved),
            ("-Djava.net.preferIPv6Addresses=true -Djava.net.preferIPv4Stack=true", Families::Ipv4Only),
        ] {
            let properties = system_properties(options);
            assert_eq!(families(|name| properties.get(name).map(ToString::to_string)), expected, "{options}");
        }
    }
}
