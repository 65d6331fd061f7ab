//! Keys of TLS, SASL, authorization and delegation tokens.
//!
//! Names, types and defaults are those of Apache Kafka 4.4. Keys are sorted by name.

use super::super::def::{Check, ConfigDef, boolean, class, double, int, list, long, password, short, string};
use super::{CLASSES, JVM, KERBEROS, SECURITY_PROTOCOLS, TOKENS_ON_DEMAND};

pub(super) const KEYS: &[ConfigDef] = &[
    string("authorizer.class.name").or("").check(Check::NonNull).does(
        "The class that decides who may do what: org.apache.kafka.metadata.authorizer.StandardAuthorizer, or \
         kafka.security.authorizer.AclAuthorizer in ZooKeeper mode. Empty: everybody may do everything.",
    ),
    int("connection.failed.authentication.delay.ms").or("100").at_least(0).does_at_start(
        "How long a client waits for the answer to a failed login. Then its connection is closed.",
    ),
    long("connections.max.reauth.ms").or("0").does_at_start(
        "Time after which a client has to log in again with SASL; 0 for never. It can be set for \
         one listener, and for one mechanism there.",
    ),
    long("delegation.token.expiry.check.interval.ms")
        .or("3600000")
        .at_least(1)
        .does("How often the controller removes delegation tokens that have expired."),
    long("delegation.token.expiry.time.ms")
        .or("86400000")
        .at_least(1)
        .does("How long a delegation token is valid, if nobody renews it."),
    long("delegation.token.max.lifetime.ms")
        .or("604800000")
        .at_least(1)
        .does("How long a delegation token can be renewed."),
    password("delegation.token.secret.key").does(
        "The secret from which those of all delegation tokens are made. It is the same on every node. Without it, there are no \
         delegation tokens.",
    ),
    class("principal.builder.class")
        .or("org.apache.kafka.common.security.authenticator.DefaultKafkaPrincipalBuilder")
        .per_broker()
        .lacks(CLASSES),
    class("sasl.client.callback.handler.class"),
    list("sasl.enabled.mechanisms").or("GSSAPI").per_broker().does_at_start(
        "SASL mechanisms of the listeners: PLAIN, SCRAM-SHA-256, SCRAM-SHA-512, OAUTHBEARER. \
         Kerberos (GSSAPI) does not exist here.",
    ),
    password("sasl.jaas.config").per_broker().does_at_start(
        "The login module of a mechanism, with its users. Only \
         `listener.name.<listener>.<mechanism>.sasl.jaas.config` counts, in lower case.",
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
        .does("Time for the connection to a server that issues tokens. It counts together with the next key."),
    int("sasl.login.read.timeout.ms").does("Time for the answer of a server that issues tokens."),
    short("sasl.login.refresh.buffer.seconds")
        .or("300")
        .between(0, 3600)
        .per_broker()
        .does_at_start("A new token is fetched at least this long before the end of the old one."),
    short("sasl.login.refresh.min.period.seconds")
        .or("60")
        .between(0, 900)
        .per_broker()
        .does_at_start("A token is used at least for this time."),
    double("sasl.login.refresh.window.factor")
        .or("0.8")
        .per_broker()
        .does_at_start("The part of its time after which a token is fetched anew."),
    double("sasl.login.refresh.window.jitter").or("0.05").per_broker().idle(TOKENS_ON_DEMAND),
    long("sasl.login.retry.backoff.max.ms")
        .or("10000")
        .does("How long this node asks a server for a token that does not answer."),
    long("sasl.login.retry.backoff.ms").or("100").does("First pause before such a request is repeated."),
    string("sasl.mechanism.controller.protocol")
        .or("GSSAPI")
        .does_at_start("The SASL mechanism by which this node logs in to controllers."),
    string("sasl.mechanism.inter.broker.protocol")
        .or("GSSAPI")
        .per_broker()
        .does_at_start("The SASL mechanism by which this node logs in to other brokers."),
    boolean("sasl.oauthbearer.allow.unverified.audience").newer().or("false").does_at_start("Whether a token may name any audience while no audience is expected."),
    boolean("sasl.oauthbearer.allow.unverified.issuer").newer().or("false").does_at_start("Whether a node without an expected issuer starts without a warning."),
    string("sasl.oauthbearer.assertion.algorithm").or("RS256"),
    string("sasl.oauthbearer.assertion.claim.aud"),
    int("sasl.oauthbearer.assertion.claim.exp.seconds").or("300"),
    string("sasl.oauthbearer.assertion.claim.iss"),
    boolean("sasl.oauthbearer.assertion.claim.jti.include").or("false"),
    int("sasl.oauthbearer.assertion.claim.nbf.seconds").or("60"),
    string("sasl.oauthbearer.assertion.claim.sub"),
    string("sasl.oauthbearer.assertion.file"),
    string("sasl.oauthbearer.assertion.private.key.file"),
    password("sasl.oauthbearer.assertion.private.key.passphrase"),
    string("sasl.oauthbearer.assertion.template.file"),
    string("sasl.oauthbearer.client.credentials.client.id").does(
        "The name by which this node gets its tokens from a server. The option `clientId` of the login module does the same.",
    ),
    password("sasl.oauthbearer.client.credentials.client.secret")
        .does("The secret that belongs to it, or the option `clientSecret`."),
    int("sasl.oauthbearer.clock.skew.seconds")
        .or("30")
        .does_at_start("How far the clock of those who issue tokens may differ."),
    list("sasl.oauthbearer.expected.audience").or("")
        .does_at_start("A signed token has to name one of these. Without this key, it may name nobody."),
    string("sasl.oauthbearer.expected.issuer").does_at_start("Who has to have issued a signed token."),
    long("sasl.oauthbearer.jwks.endpoint.refresh.ms")
        .or("3600000")
        .does_at_start("How often the keys for signed tokens are fetched from a server."),
    long("sasl.oauthbearer.jwks.endpoint.retry.backoff.max.ms")
        .or("10000")
        .does_at_start("Longest pause before a failed request for them is repeated."),
    long("sasl.oauthbearer.jwks.endpoint.retry.backoff.ms")
        .or("100")
        .does_at_start("First pause before a failed request for them is repeated."),
    string("sasl.oauthbearer.jwks.endpoint.url").does_at_start(
        "The keys for signed tokens, as an `https:`, `http:` or `file:` URL. A file is read again when it changes. For a server, \
         the options `ssl.*` of the login module say whom to trust.",
    ),
    class("sasl.oauthbearer.jwt.retriever.class")
        .or("org.apache.kafka.common.security.oauthbearer.DefaultJwtRetriever"),
    class("sasl.oauthbearer.jwt.validator.class")
        .or("org.apache.kafka.common.security.oauthbearer.DefaultJwtValidator"),
    string("sasl.oauthbearer.scope").does("The scope of the tokens that this node gets from a server."),
    string("sasl.oauthbearer.scope.claim.name")
        .or("scope")
        .does_at_start("The claim with the scope of a token."),
    string("sasl.oauthbearer.sub.claim.name").or("sub").does_at_start("The claim with the name of the user."),
    string("sasl.oauthbearer.token.endpoint.url").does(
        "Where this node gets the tokens by which it logs in to others: an `https:` or `http:` URL of a server, or a `file:` URL.",
    ),
    class("sasl.server.callback.handler.class"),
    int("sasl.server.max.receive.size")
        .or("524288")
        .does_at_start("Size of the largest message during a login. More than 40 KiB are never accepted."),
    string("security.inter.broker.protocol")
        .or("PLAINTEXT")
        .one_of(SECURITY_PROTOCOLS)
        .does("The protocol of the listener between brokers, if inter.broker.listener.name is not set."),
    string("security.providers"),
    boolean("ssl.allow.dn.changes")
        .or("false")
        .does_at_start("Whether a new certificate may have another subject, if it is replaced at run time."),
    boolean("ssl.allow.san.changes")
        .or("false")
        .does_at_start("Whether a new certificate may lack alternative names of the old one."),
    list("ssl.cipher.suites")
        .or("")
        .per_broker()
        .does_at_start("Ciphers of TLS, by their registered names; empty for all."),
    string("ssl.client.auth")
        .or("none")
        .one_of(&["required", "requested", "none"])
        .per_broker()
        .does_at_start(
            "Whether clients need a certificate: `required`, `requested` or `none`. For SASL_SSL it \
         counts only with the prefix of a listener.",
        ),
    list("ssl.enabled.protocols")
        .or("TLSv1.2,TLSv1.3")
        .per_broker()
        .does_at_start("Versions of TLS: TLSv1.2 and TLSv1.3."),
    string("ssl.endpoint.identification.algorithm")
        .or("https")
        .per_broker()
        .does_at_start("If it is empty, this node does not check the host names of other nodes."),
    class("ssl.engine.factory.class").per_broker().lacks(CLASSES),
    password("ssl.key.password")
        .per_listener()
        .does("Password of the private key, if it is not that of the key store."),
    string("ssl.keymanager.algorithm").or("SunX509").per_broker().idle(JVM),
    password("ssl.keystore.certificate.chain")
        .per_listener()
        .does("The certificate of the node as PEM text."),
    password("ssl.keystore.key").per_listener().does("Its private key as PEM text."),
    string("ssl.keystore.location").per_listener().does(
        "File with the certificate and the private key of the node. If it is set again at run \
         time, even to the same value, the file is read again.",
    ),
    password("ssl.keystore.password").per_listener().does("Password of the key store."),
    string("ssl.keystore.type")
        .or("JKS")
        .per_listener()
        .does("`PEM`, or `JKS`, `JCEKS` and `PKCS12`, which all read each of the three."),
    string("ssl.principal.mapping.rules")
        .or("DEFAULT")
        .does_at_start("How the subject of a certificate becomes the name of a user."),
    string("ssl.protocol").or("TLSv1.3").per_broker().idle(JVM),
    string("ssl.provider").per_broker().idle(JVM),
    string("ssl.secure.random.implementation").per_broker().idle(JVM),
    string("ssl.trustmanager.algorithm").or("PKIX").per_broker().idle(JVM),
    password("ssl.truststore.certificates").per_listener().does("Trusted certificates as PEM text."),
    string("ssl.truststore.location").per_listener().does(
        "File with the trusted certificates. Without it, the authorities of the machine are \
         trusted.",
    ),
    password("ssl.truststore.password").per_listener().does("Password of the trust store."),
    string("ssl.truststore.type").or("JKS").per_listener().does("Like `ssl.keystore.type`."),
];
