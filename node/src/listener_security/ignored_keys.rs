//! Finds security settings that this node would not enforce.
//!
//! A missing protection is easy to overlook, because everything works. So startup fails, even where Apache
//! Kafka ignores the setting. Properties for the listeners of other nodes cause no error, because many
//! clusters share one file among all nodes.

use metadata::config::Layers;
use metadata::config::listener_keys::ListenerKeys;
use metadata::config::listeners::SecurityProtocol;
use metadata::config::node::NodeConfig;

use crate::config::typos;

const CLIENT_AUTH: &str = "ssl.client.auth";
const AUTHORIZER: &str = "authorizer.class.name";
const IN_VARIABLES: &str = "In an environment variable, write __ for _ and ___ for -";

/// Properties that restrict which clients a listener admits.
const PROTECTIONS: [&str; 12] = [
    "connections.max.reauth.ms",
    "sasl.enabled.mechanisms",
    "sasl.oauthbearer.expected.audience",
    "sasl.oauthbearer.expected.issuer",
    "sasl.oauthbearer.jwks.endpoint.url",
    "sasl.server.callback.handler.class",
    "ssl.cipher.suites",
    CLIENT_AUTH,
    "ssl.enabled.protocols",
    "ssl.principal.mapping.rules",
    "ssl.truststore.certificates",
    "ssl.truststore.location",
];

/// The mechanism prefixes that a property name can contain.
const MECHANISMS: [&str; 4] = ["oauthbearer.", "plain.", "scram-sha-256.", "scram-sha-512."];

/// Checks the properties.
///
/// # Errors
///
/// A setting asks for a protection that would be off. The message suggests a fix.
pub(crate) fn check(config: &NodeConfig) -> Result<(), String> {
    let listeners: Vec<ListenerKeys<'_>> = config
        .listeners
        .iter()
        .map(|own| ListenerKeys::new(Layers::of(&config.properties), &own.name, own.protocol))
        .collect();
    let correct_names: Vec<String> =
        listeners.iter().flat_map(|listener| PROTECTIONS.map(|key| listener.name_of(key))).collect();
    let set = config.properties.originals().map(|(name, value)| (name, value.trim()));

    for (name, value) in set.filter(|(_, value)| !value.is_empty()) {
        // Skip the spelling check for a name that is correct for any listener. Otherwise, a property of the
        // listener `SASL_PLAIN` would look like a misspelled property of the listener `SASL`.
        let is_correct = correct_names.iter().any(|correct| correct == name);
        let reason = unsupported(&listeners, name, value)
            .or_else(|| listeners.iter().filter(|_| !is_correct).find_map(|own| misspelt(own, name, value)))
            .or_else(|| mistyped(config, &listeners, name, value))
            .or_else(|| lost_client_auth(config, &listeners, name, value))
            .or_else(|| idle_client_auth(config, &listeners, name, value))
            .or_else(|| without_authorizer(config, name, value));
        if let Some(reason) = reason {
            return Err(format!("{name} is a security setting that this node would not enforce: {reason}"));
        }
    }
    Ok(())
}

/// Lowercases a name and removes its separators, because users often get case and separators wrong.
fn normalized(name: &str) -> String {
    name.chars().filter(char::is_ascii_alphanumeric).map(|character| character.to_ascii_lowercase()).collect()
}

/// Returns an explanation if `name` is a misspelling of one of this listener's security properties. Returns
/// `None` if the listener has the intended value anyway.
fn misspelt(listener: &ListenerKeys<'_>, name: &str, value: &str) -> Option<String> {
    if !listener.has_tls() && !listener.has_sasl() {
        return None;
    }

    // Find the property that the user probably meant, and check whether it matters for this listener.
    let written = normalized(name);
    let key = PROTECTIONS.into_iter().find(|key| written.ends_with(&normalized(key)))?;
    let is_of_tls = key.starts_with("ssl.");
    let is_concerned = if is_of_tls { listener.has_tls() } else { listener.has_sasl() };
    if !is_concerned
        || (key == CLIENT_AUTH && admits_everyone(value))
        || listener.get(key).map(str::trim) == Some(value)
    {
        return None;
    }

    // Look for a correct name that differs only in case and separators. SASL properties may have a mechanism
    // prefix.
    let of_mechanisms = MECHANISMS.iter().filter(|_| !is_of_tls).map(|part| format!("{part}{key}"));
    let own =
        of_mechanisms.chain([key.to_owned()]).filter(|own| listener.own(own).map(str::trim) != Some(value));
    let mut names = own.map(|own| listener.name_of(&own)).chain([key.to_owned()]);
    let correct = names.find(|correct| correct != name && normalized(correct) == written)?;
    Some(format!("the correct name is {correct}. {IN_VARIABLES}"))
}

/// Returns an explanation if `name` has a typo, and the security property that it resembles is not set.
fn mistyped(config: &NodeConfig, listeners: &[ListenerKeys<'_>], name: &str, value: &str) -> Option<String> {
    let unprefixed = listeners.iter().find_map(|own| name.strip_prefix(&own.name_of("")));
    let meant =
        unprefixed.filter(|key| *key == AUTHORIZER).or_else(|| typos::nearest(unprefixed.unwrap_or(name)))?;

    let lacks_it = |own: &ListenerKeys<'_>| {
        own.get(meant).is_none() && if meant.starts_with("ssl.") { own.has_tls() } else { own.has_sasl() }
    };
    let is_off = match meant {
        AUTHORIZER => config.authorizer.is_none(),
        CLIENT_AUTH if admits_everyone(value) => false,
        _ => PROTECTIONS.contains(&meant) && listeners.iter().any(lacks_it),
    };
    is_off.then(|| format!("the correct name is {meant}"))
}

/// Whether this value of `ssl.client.auth` lets clients without a certificate in.
fn admits_everyone(value: &str) -> bool {
    ["none", "false", "requested"].contains(&value.to_lowercase().as_str())
}

/// Returns an explanation if a property appears to require client certificates, but applies to no listener.
fn lost_client_auth(
    config: &NodeConfig,
    listeners: &[ListenerKeys<'_>],
    name: &str,
    value: &str,
) -> Option<String> {
    let written = normalized(name);
    let is_about_it = written.contains("clientauth")
        && ["ssl", "tls", "listener"].iter().any(|start| written.starts_with(start));
    if !is_about_it || name == CLIENT_AUTH || admits_everyone(value) {
        return None;
    }

    // A correctly spelled name has no effect only if its listener does not use TLS.
    if let Some(named) = listeners.iter().find(|listener| listener.name_of(CLIENT_AUTH) == name) {
        return (!named.has_tls())
            .then(|| "this listener does not use TLS. See listener.security.protocol.map".to_owned());
    }

    // The property is harmless if it is for another node's listener, if all TLS listeners require certificates
    // anyway, or on a controller-only node without TLS.
    let is_of_others = config
        .protocols
        .keys()
        .any(|other| name == format!("listener.name.{}.{CLIENT_AUTH}", other.to_lowercase()));
    let mut with_tls = listeners.iter().filter(|listener| listener.has_tls()).peekable();
    let is_harmless = match with_tls.peek() {
        None => !config.is_broker,
        Some(_) => with_tls.all(|listener| listener.get(CLIENT_AUTH).map(str::trim) == Some("required")),
    };
    (!is_of_others && !is_harmless).then(|| {
        format!(
            "it does not apply to any listener. Set listener.name.<listener>.{CLIENT_AUTH}, with the \
             listener name in lower case"
        )
    })
}

/// Returns an explanation if `ssl.client.auth`, without a prefix, leaves a listener without certificates that it seems
/// to be meant for.
fn idle_client_auth(
    config: &NodeConfig,
    listeners: &[ListenerKeys<'_>],
    name: &str,
    value: &str,
) -> Option<String> {
    if name != CLIENT_AUTH || admits_everyone(value) {
        return None;
    }

    if let Some(left_out) = listeners.iter().find(|own| own.has_tls() && own.get(CLIENT_AUTH).is_none()) {
        let own = left_out.name_of(CLIENT_AUTH);
        return Some(format!(
            "without a prefix, it does not apply to SASL_SSL. Set {own} to required or to none. {IN_VARIABLES}"
        ));
    }

    // In a shared file, a controller's line may be meant for the brokers, and a broker's for the controllers.
    let has_tls = |name: &String| {
        matches!(config.protocols.get(name), Some(SecurityProtocol::Ssl | SecurityProtocol::SaslSsl))
    };
    let is_for_others =
        !config.is_broker || (!config.is_controller && config.controller_listener_names.iter().any(has_tls));
    let is_idle = !is_for_others && !listeners.iter().any(ListenerKeys::has_tls);
    is_idle.then(|| "no listener uses TLS. See listener.security.protocol.map".to_owned())
}

/// Returns the reason if Apache Kafka would enforce a property, but this node cannot.
fn unsupported(listeners: &[ListenerKeys<'_>], name: &str, value: &str) -> Option<String> {
    let reason = match name {
        "security.providers" if listeners.iter().any(|own| own.has_tls() || own.has_sasl()) => {
            "minikafka loads no Java classes. Remove the property"
        }
        "ssl.provider" if value != "SunJSSE" && listeners.iter().any(ListenerKeys::has_tls) => {
            "minikafka supports only its built-in TLS implementation. Remove the property"
        }
        _ => return None,
    };
    Some(reason.to_owned())
}

/// Returns the reason if an authorization property has no effect because there is no authorizer.
fn without_authorizer(config: &NodeConfig, name: &str, value: &str) -> Option<String> {
    let restricts = match name {
        "super.users" => true,
        "allow.everyone.if.no.acl.found" => !value.eq_ignore_ascii_case("true"),
        _ => normalized(name).starts_with("authorizerclass"),
    };
    (config.authorizer.is_none() && restricts).then(|| {
        format!("without {AUTHORIZER}, all operations are allowed. Set that, or remove this property")
    })
}

/// Checks the options for a JVM, such as `KAFKA_OPTS`.
///
/// # Errors
///
/// An option enables a protection that this node does not implement.
pub(super) fn check_java_options(config: &NodeConfig, options: &str) -> Result<(), String> {
    let all = config
        .listeners
        .iter()
        .map(|own| ListenerKeys::new(Layers::of(&config.properties), &own.name, own.protocol));
    let with_tls: Vec<_> = all.filter(ListenerKeys::has_tls).collect();
    for (name, value) in security::java_options::system_properties(options) {
        let is_on = value.eq_ignore_ascii_case("true");
        let reason = match name {
            "com.sun.net.ssl.checkRevocation" if is_on && !with_tls.is_empty() => {
                "certificate revocation is not checked"
            }
            _ => continue,
        };
        return Err(format!("-D{name} is a security setting that this node would not enforce: {reason}"));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use metadata::config::StaticConfig;

    use super::*;

    /// A broker in ZooKeeper mode with these lines.
    fn config(lines: &str) -> NodeConfig {
        let base = "zookeeper.connect=z:1 listeners=PLAINTEXT://:1,TLS://:2,SASL_SSL://:3 \
                    listener.security.protocol.map=PLAINTEXT:PLAINTEXT,TLS:SSL,SASL_SSL:SASL_SSL,OTHERS:SSL";
        let pairs =
            base.split_whitespace().chain(lines.split_whitespace()).filter_map(|line| line.split_once('='));
        let properties = pairs.map(|(key, value)| (key.to_owned(), value.to_owned())).collect();
        NodeConfig::new(StaticConfig::new(properties).unwrap()).unwrap()
    }

    #[test]
    fn security_setting_that_kafka_also_ignores_fails_at_startup() {
        for (line, remedy) in [
            ("listener.name.TLS.ssl.client.auth=required", "listener.name.tls.ssl.client.auth."),
            (
                "listener.name.sasl.ssl.ssl.truststore.location=x",
                "listener.name.sasl_ssl.ssl.truststore.location.",
            ),
            (
                "listener.name.sasl_ssl.scram.sha.256.connections.max.reauth.ms=1",
                "sasl_ssl.scram-sha-256.connections",
            ),
            ("ssl.enabledProtocols=TLSv1.3", "correct name is ssl.enabled.protocols."),
            ("listener.name.plaintext.ssl.client.auth=required", "this listener does not use TLS"),
            ("listener.name.tsl.ssl.client.auth=required", "does not apply to any listener"),
            ("ssl.client.authentication=REQUIRED", "does not apply to any listener"),
            ("ssl.client.auth=required listeners=PLAINTEXT://:1", "no listener uses TLS"),
            (
                "ssl.client.auth=required listeners=PLAINTEXT://:1,SASL_SSL://:3",
                "Set listener.name.sasl_ssl.",
            ),
            ("ssl.clinet.auth=required", "the correct name is ssl.client.auth"),
            ("listener.name.tls.ssl.client.aut=required", "the correct name is ssl.client.auth"),
            ("authoriser.class.name=a.B", "the correct name is authorizer.class.name"),
            ("listener.name.tls.authorizer.class.name=a.B", "the correct name is authorizer.class.name"),
            ("authorizer.class=kafka.security.authorizer.AclAuthorizer", "without authorizer.class.name"),
            ("allow.everyone.if.no.acl.found=false", "all operations are allowed"),
            ("super.users=User:a", "all operations are allowed"),
            ("ssl.client.auth=required", "Set listener.name.sasl_ssl."),
        ] {
            let refusal = check(&config(line)).unwrap_err();
            let name = line.split('=').next().unwrap();
            assert!(refusal.starts_with(name) && refusal.contains(remedy), "{refusal}");
        }
    }

    #[test]
    fn security_setting_that_only_kafka_enforces_fails_at_startup() {
        for (line, remedy) in [
            ("security.providers=a.Fips", "no Java classes"),
            ("ssl.provider=BCJSSE", "only its built-in TLS"),
        ] {
            let refusal = check(&config(line)).unwrap_err();
            assert!(
                refusal.starts_with(line.split('=').next().unwrap()) && refusal.contains(remedy),
                "{refusal}"
            );
        }
        assert!(check_java_options(&config(""), "-Dcom.sun.net.ssl.checkRevocation=true").is_err());
    }

    #[test]
    fn harmless_ignored_settings_are_accepted() {
        for lines in [
            "listener.name.sasl_ssl.ssl.client.auth=required listener.name.others.ssl.client.auth=required",
            "listener.name.gone.ssl.client.auth=none listener.name.gone.ssl.truststore.location=x",
            "listener.name.sasl.ssl.sasl.enabled.mechanisms=PLAIN sasl.enabled.mechanisms=PLAIN",
            "listener.name.sasl_ssl.oauthbearer.sasl.oauthbearer.expected.issuer=a",
            "ssl.client.auth=requested listeners=PLAINTEXT://:1,SASL_SSL://:3",
            "ssl.client.auth=required listeners=PLAINTEXT://:1,SASL_SSL://:3 listener.name.sasl_ssl.ssl.client.auth=none",
            "allow.everyone.if.no.acl.found=true zookeeper.protocol=PLAINTEXT authorizer.class.name=",
        ] {
            assert_eq!(check(&config(lines)), Ok(()), "{lines}");
        }
        assert_eq!(check_java_options(&config(""), "-Xmx1g -Djavax.net.ssl.trustStore=x"), Ok(()));
    }

    #[test]
    fn custom_ssl_provider_is_accepted_without_tls_listeners() {
        assert_eq!(check(&config("ssl.provider=SunJSSE")), Ok(()));
        assert_eq!(check(&config("listeners=PLAINTEXT://:1 ssl.provider=BCJSSE")), Ok(()));
    }

    #[test]
    fn listeners_with_similar_names_are_no_typos() {
        let lines = "listeners=PLAINTEXT://:1,SASL://:2,SASL_PLAIN://:3 \
                     listener.security.protocol.map=PLAINTEXT:PLAINTEXT,SASL:SASL_PLAINTEXT,SASL_PLAIN:SASL_PLAINTEXT";
        let with =
            |key: &str| check(&config(&format!("{lines} listener.name.{key}.sasl.enabled.mechanisms=PLAIN")));
        assert_eq!(with("sasl_plain"), Ok(()));
        assert!(with("SASL_PLAIN").unwrap_err().contains("the correct name is"));
    }
}
