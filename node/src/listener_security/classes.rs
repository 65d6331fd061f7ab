//! The Apache Kafka classes that a property may name, because minikafka has their behaviour built in.

const PACKAGE: &str = "org.apache.kafka.common.security.";

pub(super) const SIGNED_TOKEN_VALIDATOR: &str = "OAuthBearerValidatorCallbackHandler";
const UNSECURED_TOKEN_VALIDATOR: &str =
    "oauthbearer.internals.unsecured.OAuthBearerUnsecuredValidatorCallbackHandler";

/// The classes that retrieve or validate tokens from an identity provider.
const TOKEN_CLASSES: [&str; 5] = [
    SIGNED_TOKEN_VALIDATOR,
    "OAuthBearerLoginCallbackHandler",
    "ClientCredentialsJwtRetriever",
    "FileJwtRetriever",
    "JwtBearerJwtRetriever",
];

/// The classes that Kafka uses if a property is not set, depending on the mechanism.
const DEFAULT_CLASSES: [(&str, &str); 11] = [
    ("sasl.client.callback.handler.class", "authenticator.SaslClientCallbackHandler"),
    ("sasl.client.callback.handler.class", "oauthbearer.internals.OAuthBearerSaslClientCallbackHandler"),
    ("sasl.login.callback.handler.class", "authenticator.AbstractLogin$DefaultLoginCallbackHandler"),
    (
        "sasl.login.callback.handler.class",
        "oauthbearer.internals.unsecured.OAuthBearerUnsecuredLoginCallbackHandler",
    ),
    ("sasl.login.class", "authenticator.DefaultLogin"),
    ("sasl.login.class", "oauthbearer.internals.OAuthBearerRefreshingLogin"),
    ("sasl.oauthbearer.jwt.validator.class", "oauthbearer.BrokerJwtValidator"),
    ("sasl.oauthbearer.jwt.validator.class", "oauthbearer.ClientJwtValidator"),
    ("sasl.server.callback.handler.class", "plain.internals.PlainServerCallbackHandler"),
    ("sasl.server.callback.handler.class", UNSECURED_TOKEN_VALIDATOR),
    ("ssl.engine.factory.class", "ssl.DefaultSslEngineFactory"),
];

/// Whether minikafka has the behaviour of `class` built in, as a value of the property `key`.
pub(crate) fn is_built_in(key: &str, class: &str) -> bool {
    token_class(class).is_some()
        || relative_name(class).is_some_and(|relative| DEFAULT_CLASSES.contains(&(key, relative)))
}

pub(super) fn is_unsecured_validator(class: &str) -> bool {
    relative_name(class) == Some(UNSECURED_TOKEN_VALIDATOR)
}

/// Returns the matching entry of [`TOKEN_CLASSES`]. Also accepts the `secured` package from before Kafka 4.0.
pub(super) fn token_class(class: &str) -> Option<&'static str> {
    let relative = relative_name(class)?.strip_prefix("oauthbearer.")?;
    TOKEN_CLASSES.into_iter().find(|known| *known == relative.trim_start_matches("secured."))
}

fn relative_name(class: &str) -> Option<&str> {
    class.trim().strip_prefix(PACKAGE)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_default_class_is_accepted_only_under_its_own_key() {
        let handler = "org.apache.kafka.common.security.plain.internals.PlainServerCallbackHandler";
        assert!(is_built_in("sasl.server.callback.handler.class", handler));
        assert!(!is_built_in("principal.builder.class", handler));
        assert!(!is_built_in("sasl.server.callback.handler.class", "com.example.PlainServerCallbackHandler"));
    }
}
