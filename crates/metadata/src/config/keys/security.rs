//! Keys of TLS, SASL, authorization and delegation tokens.
//!
//! Names, types and defaults are those of Apache Kafka 4.4. Keys are sorted by name.

use super::super::def::{Check, ConfigDef, boolean, class, double, int, list, long, password, short, string};
use super::{CLASSES, JVM, KERBEROS, SECURITY_PROTOCOLS, TOKENS_ON_DEMAND};

pub(super) const KEYS: &[ConfigDef] = &[
    string("authorizer.class.name").or("").check(Check::NonNull).does(
        "Enables ACLs: org.apache.kafka.metadata.authorizer.StandardAuthorizer, or \
         kafka.security.authorizer.AclAuthorizer in ZooKeeper mode. If empty, everything is allowed.",
    ),
    int("connection.failed.authentication.delay.ms").or("100").at_least(0).does_at_start(
        "Delay before the node responds to a failed authentication and closes the connection.",
    ),
    long("connections.max.reauth.ms").or("0").does_at_start(
        "Session lifetime after which a SASL client must re-authenticate; 0 disables it. Can be set per \
         listener and per mechanism.",
    ),
    long("delegation.token.expiry.check.interval.ms")
        .or("3600000")
        .at_least(1)
        .does("How often the controller removes expired delegation tokens."),
    long("delegation.token.expiry.time.ms")
        .or("86400000")
        .at_least(1)
        .does("How long a delegation token stays valid without being renewed."),
    long("delegation.token.max.lifetime.ms")
        .or("604800000")
        .at_least(1)
        .does("Maximum lifetime of a delegation token, including renewals."),
    password("delegation.token.secret.key").does(
        "Secret used to derive token HMACs; must be the same on all nodes. If unset, delegation tokens are disabled.",
    ),
    class("principal.builder.class")
        .or("org.apache.kafka.common.security.authenticator.DefaultKafkaPrincipalBuilder")
        .per_broker()
        .lacks(CLASSES),
    class("sasl.client.callback.handler.class"),
    list("sasl.enabled.mechanisms").or("GSSAPI").per_broker().does_at_start(
        "Enabled SASL mechanisms: PLAIN, SCRAM-SHA-256, SCRAM-SHA-512, OAUTHBEARER. Kerberos (GSSAPI) is not supported.",
    ),
    password("sasl.jaas.config").per_broker().does_at_start(
        "JAAS login module and users of a mechanism. Takes effect only as \
         `listener.name.<listener>.<mechanism>.sasl.jaas.config`, in lower case.",
    ),
    string("sasl.kerberos.kinit.cmd").or("/usr/bin/kinit").per_broker().idle(KERBEROS),
    long("sasl.kerberos.min.time.before.relogin").or("60000").per_broker().idle(KERBEROS),
    list("sasl.kerberos.principal.to.local.rules").or("DEFAULT").per_broker().idle(KERBEROS),
    string("sasl.kerberos.service.name").per_broker().idle(KERBEROS),
    double("sasl.kerberos.ticket.renew.jitter").or("0.05").per_broker().idle(KERBEROS),
    double("sasl.kerberos.ticket.renew.window.factor").or("0.8").per_broker().idle(KERBEROS),
    class("sasl.login.callback.handler.class"),
    class("sasl.login.class"),
    int("sasl.login.connect.timeout.ms")
        .does("Connect timeout for the OAuth token endpoint. It is added to the read timeout to give one \
             deadline."),
    int("sasl.login.read.timeout.ms").does("Read timeout for the OAuth token endpoint."),
    short("sasl.login.refresh.buffer.seconds")
        .or("300")
        .between(0, 3600)
        .per_broker()
        .does_at_start("A token is refreshed at least this long before it expires."),
    short("sasl.login.refresh.min.period.seconds")
        .or("60")
        .between(0, 900)
        .per_broker()
        .does_at_start("Minimum time before a token is refreshed."),
    double("sasl.login.refresh.window.factor")
        .or("0.8")
        .per_broker()
        .does_at_start("Fraction of a token's lifetime after which it is refreshed."),
    double("sasl.login.refresh.window.jitter").or("0.05").per_broker().idle(TOKENS_ON_DEMAND),
    long("sasl.login.retry.backoff.max.ms")
        .or("10000")
        .does("How long to retry an unresponsive token endpoint."),
    long("sasl.login.retry.backoff.ms").or("100").does("Initial backoff between requests to the token endpoint."),
    string("sasl.mechanism.controller.protocol")
        .or("GSSAPI")
        .does_at_start("SASL mechanism that this node uses to authenticate to controllers."),
    string("sasl.mechanism.inter.broker.protocol")
        .or("GSSAPI")
        .per_broker()
        .does_at_start("SASL mechanism that this node uses to authenticate to other brokers."),
    boolean("sasl.oauthbearer.allow.unverified.audience").newer().or("false").does_at_start("Whether tokens with any audience are accepted when sasl.oauthbearer.expected.audience is not set."),
    boolean("sasl.oauthbearer.allow.unverified.issuer").newer().or("false").does_at_start("Whether the node starts without sasl.oauthbearer.expected.issuer, and accepts tokens of any issuer."),
    string("sasl.oauthbearer.assertion.algorithm").or("RS256")
        .does("RS256 or ES256, for signing an assertion."),
    string("sasl.oauthbearer.assertion.claim.aud")
        .does("The audience of an assertion."),
    int("sasl.oauthbearer.assertion.claim.exp.seconds").or("300")
        .does("How long an assertion is valid."),
    string("sasl.oauthbearer.assertion.claim.iss")
        .does("The issuer of an assertion. If set, assertions replace the client secret."),
    boolean("sasl.oauthbearer.assertion.claim.jti.include").or("false")
        .does("Whether each assertion has a unique id."),
    int("sasl.oauthbearer.assertion.claim.nbf.seconds").or("60")
        .does("How long before its creation an assertion is valid."),
    string("sasl.oauthbearer.assertion.claim.sub")
        .does("The subject of an assertion."),
    string("sasl.oauthbearer.assertion.file")
        .does("A file with a signed assertion, which replaces the client secret."),
    string("sasl.oauthbearer.assertion.private.key.file")
        .does("The PEM key that signs assertions."),
    password("sasl.oauthbearer.assertion.private.key.passphrase")
        .does("The passphrase of that key."),
    string("sasl.oauthbearer.assertion.template.file")
        .does("A JSON file with more `header` and `payload` fields for assertions."),
    string("sasl.oauthbearer.client.credentials.client.id").does(
        "OAuth client ID with which this node requests tokens. Same as the JAAS option `clientId`.",
    ),
    password("sasl.oauthbearer.client.credentials.client.secret")
        .does("OAuth client secret with which this node requests tokens. Same as the JAAS option `clientSecret`."),
    int("sasl.oauthbearer.clock.skew.seconds")
        .or("30")
        .does_at_start("Allowed clock skew between the token issuer and this node."),
    list("sasl.oauthbearer.expected.audience").or("")
        .does_at_start("Accepted values for the `aud` claim of signed tokens. If unset, tokens that have an audience \
             are rejected."),
    string("sasl.oauthbearer.expected.issuer").does_at_start("Required value for the `iss` claim of signed tokens."),
    long("sasl.oauthbearer.jwks.endpoint.refresh.ms")
        .or("3600000")
        .does_at_start("How often signing keys are refreshed from the JWKS endpoint."),
    long("sasl.oauthbearer.jwks.endpoint.retry.backoff.max.ms")
        .or("10000")
        .does_at_start("Maximum backoff between failed requests to the JWKS endpoint."),
    long("sasl.oauthbearer.jwks.endpoint.retry.backoff.ms")
        .or("100")
        .does_at_start("Initial backoff between failed requests to the JWKS endpoint."),
    string("sasl.oauthbearer.jwks.endpoint.url").does_at_start(
        "JWKS for verifying tokens: an `https:`, `http:` or `file:` URL. A file is reloaded when it \
         changes. The JAAS options `ssl.*` set the truststore.",
    ),
    class("sasl.oauthbearer.jwt.retriever.class")
        .or("org.apache.kafka.common.security.oauthbearer.DefaultJwtRetriever")
        .does("One of Kafka's own classes. `JwtBearerJwtRetriever` requests tokens with an assertion."),
    class("sasl.oauthbearer.jwt.validator.class")
        .or("org.apache.kafka.common.security.oauthbearer.DefaultJwtValidator")
        .does("One of Kafka's own classes. The callback handler decides whether tokens must be signed."),
    string("sasl.oauthbearer.scope").does("Scope that this node requests from the token endpoint."),
    string("sasl.oauthbearer.scope.claim.name")
        .or("scope")
        .does_at_start("Name of the claim that holds a token's scope."),
    string("sasl.oauthbearer.sub.claim.name").or("sub").does_at_start("Name of the claim that holds the principal's name."),
    string("sasl.oauthbearer.token.endpoint.url").does(
        "Where this node gets tokens to authenticate to other nodes: an `https:`, `http:` or `file:` URL.",
    ),
    class("sasl.server.callback.handler.class"),
    int("sasl.server.max.receive.size")
        .or("524288")
        .does_at_start("Maximum request size during SASL authentication. minikafka caps it at 40 KiB."),
    string("security.inter.broker.protocol")
        .or("PLAINTEXT")
        .one_of(SECURITY_PROTOCOLS)
        .does("Security protocol between brokers, used if inter.broker.listener.name is not set."),
    string("security.providers"),
    boolean("ssl.allow.dn.changes")
        .or("false")
        .does_at_start("Whether a dynamic keystore update can change the certificate's distinguished name."),
    boolean("ssl.allow.san.changes")
        .or("false")
        .does_at_start("Whether a dynamic keystore update can remove subject alternative names from the certificate."),
    list("ssl.cipher.suites")
        .or("")
        .per_broker()
        .does_at_start("Enabled TLS cipher suites, by IANA name. If empty, all supported suites are enabled."),
    string("ssl.client.auth")
        .or("none")
        .one_of(&["required", "requested", "none"])
        .per_broker()
        .does_at_start(
            "Whether clients must present a certificate: `required`, `requested` or `none`. For SASL_SSL, \
             it takes effect only with a listener prefix.",
        ),
    list("ssl.enabled.protocols")
        .or("TLSv1.2,TLSv1.3")
        .per_broker()
        .does_at_start("Enabled TLS versions. TLSv1.2 and TLSv1.3 are supported."),
    string("ssl.endpoint.identification.algorithm")
        .or("https")
        .per_broker()
        .does_at_start("An empty value disables hostname verification on connections to other nodes."),
    class("ssl.engine.factory.class").per_broker().lacks(CLASSES),
    password("ssl.key.password")
        .per_listener()
        .does("Password of the private key, if it differs from the keystore password."),
    string("ssl.keymanager.algorithm").or("SunX509").per_broker().idle(JVM),
    password("ssl.keystore.certificate.chain")
        .per_listener()
        .does("The node's certificate chain, in PEM format."),
    password("ssl.keystore.key").per_listener().does("The node's private key, in PEM format."),
    string("ssl.keystore.location").per_listener().does(
        "Keystore file with the node's certificate and private key. A dynamic update reloads it, even if \
         the path is unchanged.",
    ),
    password("ssl.keystore.password").per_listener().does("Keystore password."),
    string("ssl.keystore.type")
        .or("JKS")
        .per_listener()
        .does("Keystore format: `PEM`, `JKS`, `JCEKS` or `PKCS12`. The last three are interchangeable."),
    string("ssl.principal.mapping.rules")
        .or("DEFAULT")
        .does_at_start("Rules that map a client certificate's distinguished name to a principal."),
    string("ssl.protocol").or("TLSv1.3").per_broker().idle(JVM),
    string("ssl.provider").per_broker().idle(JVM),
    string("ssl.secure.random.implementation").per_broker().idle(JVM),
    string("ssl.trustmanager.algorithm").or("PKIX").per_broker().idle(JVM),
    password("ssl.truststore.certificates").per_listener().does("Trusted certificates, in PEM format."),
    string("ssl.truststore.location").per_listener().does(
        "Truststore file. If unset, the system's CA certificates are trusted.",
    ),
    password("ssl.truststore.password").per_listener().does("Truststore password."),
    string("ssl.truststore.type").or("JKS").per_listener().does("Truststore format: `PEM`, `JKS`, `JCEKS` or `PKCS12`. The last three are interchangeable."),
];
