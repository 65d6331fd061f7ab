//! The properties of Java's producer, consumer and admin client that this client lacks, and how each is
//! handled.
//!
//! Each property has a list of accepted values, which need no special support from this client. `Config::set`
//! rejects any other value. In a properties file, an unsupported value is an error only if ignoring it would
//! weaken security.

use self::Rule::{Rejected, Unread, Warned};
use crate::config::error::ConfigError;

/// The kind of client that uses a property.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Scope {
    Client,
    Producer,
    Consumer,
    /// A client with TLS.
    Tls,
}

/// How an unsupported value in a properties file is handled.
#[derive(Clone, Copy)]
enum Rule {
    /// The value is ignored silently, because Java's tools also ignore it, or because a related property
    /// already produces a warning.
    Unread,
    /// The value is ignored with a warning.
    Warned,
    /// The value is an error, because ignoring it would weaken security.
    Rejected(Scope),
}

/// Properties with their accepted values, the rule for other values, and the reason to report. Accepted
/// values are separated by spaces, and class names omit the package. An empty value is always accepted.
type Group = (&'static [(&'static str, &'static str)], Rule, &'static str);

const NO_CLASSES: &str = "this client loads no Java classes";
const PROVIDERS: &str = "config.providers";

const TABLE: &[Group] = &[
    (&[("interceptor.classes", "")], Warned, NO_CLASSES),
    (
        &[
            (
                "sasl.client.callback.handler.class",
                "SaslClientCallbackHandler OAuthBearerSaslClientCallbackHandler",
            ),
            (
                "sasl.login.callback.handler.class",
                "OAuthBearerLoginCallbackHandler OAuthBearerUnsecuredLoginCallbackHandler",
            ),
            ("sasl.login.class", "DefaultLogin OAuthBearerRefreshingLogin"),
            (
                "sasl.oauthbearer.jwt.retriever.class",
                "DefaultJwtRetriever ClientCredentialsJwtRetriever FileJwtRetriever JwtBearerJwtRetriever",
            ),
        ],
        Warned,
        NO_CLASSES,
    ),
    (&[("ssl.engine.factory.class", "DefaultSslEngineFactory")], Rejected(Scope::Tls), NO_CLASSES),
    (
        &[("transaction.two.phase.commit.enable", "false")],
        Warned,
        "this client does not support two-phase commit",
    ),
    (
        &[
            ("metric.reporters", "JmxReporter"),
            ("sasl.oauthbearer.jwt.validator.class", "DefaultJwtValidator ClientJwtValidator"),
            ("security.providers", ""),
            ("ssl.keymanager.algorithm", "SunX509 PKIX"),
            ("ssl.provider", ""),
            ("ssl.secure.random.implementation", ""),
            ("ssl.trustmanager.algorithm", "PKIX SunX509"),
        ],
        Warned,
        NO_CLASSES,
    ),
    (
        &[
            ("auto.include.jmx.reporter", "true false"),
            ("enable.metrics.push", "false"),
            ("metrics.num.samples", "2"),
            ("metrics.recording.level", "INFO"),
            ("metrics.sample.window.ms", "30000"),
        ],
        Warned,
        "this client does not collect metrics",
    ),
    (
        // 102400 is the console producer's default for `send.buffer.bytes`.
        &[("receive.buffer.bytes", "-1 32768 65536"), ("send.buffer.bytes", "-1 131072 102400")],
        Warned,
        "the operating system sizes the socket buffers",
    ),
    (&[("ssl.protocol", "TLS TLSv1.3")], Warned, "use ssl.enabled.protocols to select TLS versions"),
    (
        &[
            ("bootstrap.resolve.timeout.ms", "0"),
            ("buffer.memory.allocation.strategy", "full"),
            ("client.dns.lookup", "use_all_dns_ips"),
            ("compression.lz4.level", "9"),
            ("connections.max.idle.ms", "-1 300000 540000"),
            ("internal.leave.group.on.close", "true"),
            ("internal.throw.on.fetch.stable.offset.unsupported", "false"),
            ("metadata.cluster.check.enable", "false"),
            ("metadata.max.idle.ms", "300000"),
            ("metadata.recovery.rebootstrap.trigger.ms", "300000"),
            ("metadata.recovery.strategy", "rebootstrap"),
            ("partitioner.adaptive.partitioning.enable", "false"),
            ("partitioner.availability.timeout.ms", "0"),
            ("partitioner.rack.aware", "false"),
            ("sasl.login.refresh.window.jitter", "0.05"),
            ("socket.connection.setup.timeout.max.ms", "30000"),
        ],
        Warned,
        "this client has no such setting",
    ),
    (
        &[
            ("key.deserializer", "ByteArrayDeserializer"),
            ("key.serializer", "ByteArraySerializer"),
            ("value.deserializer", "ByteArrayDeserializer"),
            ("value.serializer", "ByteArraySerializer"),
        ],
        Unread,
        "keys and values are bytes",
    ),
    (
        &[("share.acknowledgement.mode", "explicit")],
        Unread,
        "the application acknowledges each record explicitly",
    ),
    (&[(PROVIDERS, "")], Unread, "this client does not resolve placeholders"),
    (
        &[
            ("sasl.kerberos.kinit.cmd", ""),
            ("sasl.kerberos.min.time.before.relogin", ""),
            ("sasl.kerberos.service.name", ""),
            ("sasl.kerberos.ticket.renew.jitter", ""),
            ("sasl.kerberos.ticket.renew.window.factor", ""),
        ],
        Unread,
        "this client does not support Kerberos",
    ),
    (
        &[
            ("sasl.oauthbearer.allow.unverified.audience", ""),
            ("sasl.oauthbearer.allow.unverified.issuer", ""),
            ("sasl.oauthbearer.clock.skew.seconds", ""),
            ("sasl.oauthbearer.expected.audience", ""),
            ("sasl.oauthbearer.expected.issuer", ""),
            ("sasl.oauthbearer.jwks.endpoint.refresh.ms", ""),
            ("sasl.oauthbearer.jwks.endpoint.retry.backoff.max.ms", ""),
            ("sasl.oauthbearer.jwks.endpoint.retry.backoff.ms", ""),
            ("sasl.oauthbearer.jwks.endpoint.url", ""),
            ("sasl.oauthbearer.scope.claim.name", ""),
            ("sasl.oauthbearer.sub.claim.name", ""),
        ],
        Unread,
        "only brokers validate tokens",
    ),
];

/// Returns the names of all Java-only properties.
pub(crate) fn names() -> impl Iterator<Item = &'static str> {
    TABLE.iter().flat_map(|(keys, ..)| keys.iter().map(|(key, _)| *key))
}

fn find(key: &str) -> Option<(&'static (&'static str, &'static str), &'static Group)> {
    TABLE.iter().find_map(|group| Some((group.0.iter().find(|(known, _)| *known == key)?, group)))
}

/// Checks the value of a Java-only property. An unsupported value is reported as [`ConfigError::UnknownKey`],
/// which applications match on to skip such properties.
pub(crate) fn check(key: &str, value: &str) -> Result<(), ConfigError> {
    let unknown = || ConfigError::UnknownKey(key.to_owned());
    let (&(_, usual), _) = find(key).ok_or_else(unknown)?;

    let value = value.trim();
    let class = value.strip_prefix("org.apache.kafka.").and_then(|class| class.rsplit('.').next());
    let short = class.filter(|_| !value.contains(',')).unwrap_or(value);
    if value.is_empty() || usual.split(' ').any(|usual| usual.eq_ignore_ascii_case(short)) {
        return Ok(());
    }
    Err(unknown())
}

/// Returns a warning for each config provider whose placeholder appears in a property that this client reads.
/// Java would resolve the placeholder, but this client uses it literally.
pub(crate) fn placeholders(pairs: &[(&str, &str)], is_read: impl Fn(&str) -> bool) -> Vec<ConfigError> {
    let warning = |name: &str| {
        let start = format!("${{{name}:");
        let (key, _) = pairs.iter().find(|(key, value)| value.contains(&start) && is_read(key))?;
        let reason =
            format!("this client does not resolve placeholders, and takes the one in {key} literally");
        Some(ConfigError::Value { key: PROVIDERS, value: name.to_owned(), reason })
    };

    let lists = pairs.iter().filter(|(key, _)| *key == PROVIDERS);
    lists.flat_map(|(_, names)| names.split(',')).map(str::trim).filter_map(warning).collect()
}

/// The errors that `Config::set_all` deferred, each with the kind of client that must report it.
#[derive(Debug, Clone, Default)]
pub(crate) struct DeferredErrors(Vec<(Scope, ConfigError)>);

impl DeferredErrors {
    pub(crate) fn add(&mut self, scope: Scope, error: ConfigError) {
        self.0.push((scope, error));
    }

    /// Moves the errors of one scope to `other`.
    pub(crate) fn move_scope(&mut self, scope: Scope, other: &mut DeferredErrors) {
        other.0.extend(self.0.extract_if(.., |(of, _)| *of == scope));
    }

    /// Defers, ignores or warns about the error for a property that has no field in `Config`. Returns the
    /// warning, if there is one.
    pub(crate) fn sort_out(&mut self, key: &str, value: &str, error: ConfigError) -> Option<ConfigError> {
        let Some((&(key, _), &(_, rule, reason))) = find(key) else {
            return (!key.starts_with("config.providers.")).then_some(error);
        };
        let error = ConfigError::value(key, value.trim(), reason);
        match rule {
            Warned => return Some(error),
            Rejected(scope) => self.add(scope, error),
            Unread => {}
        }
        None
    }

    /// Returns the first deferred error for this kind of client.
    pub(crate) fn check(&self, scope: Scope) -> Result<(), ConfigError> {
        self.0.iter().find(|(of, _)| *of == scope).map_or(Ok(()), |(_, error)| Err(error.clone()))
    }
}
