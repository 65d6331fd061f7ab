//! The configuration of the authorizer: `authorizer.class.name`, `super.users`,
//! `allow.everyone.if.no.acl.found`.

use protocol::Principal;

use super::{ConfigError, StaticConfig};

/// The authorizer of KRaft mode.
const STANDARD: &str = "org.apache.kafka.metadata.authorizer.StandardAuthorizer";
/// The authorizer of ZooKeeper mode.
const ACL: &str = "kafka.security.authorizer.AclAuthorizer";

/// The configuration of an authorizer.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AuthorizerSettings {
    /// `super.users`.
    pub super_users: Vec<Principal>,
    /// `allow.everyone.if.no.acl.found`.
    pub allow_everyone_if_no_acl_found: bool,
}

impl AuthorizerSettings {
    /// Reads the authorizer settings from the node's properties. Returns `None` if no authorizer is
    /// configured.
    ///
    /// # Errors
    /// The class is unknown, or an entry of `super.users` is not a principal.
    pub fn of(properties: &StaticConfig) -> Result<Option<Self>, ConfigError> {
        let class = properties.original("authorizer.class.name").unwrap_or_default().trim();
        let is_zookeeper_mode = properties.is_zookeeper_mode();
        match class {
            "" => return Ok(None),
            STANDARD if !is_zookeeper_mode => {}
            ACL if is_zookeeper_mode => {}
            other => {
                let known = if is_zookeeper_mode { ACL } else { STANDARD };
                let message = format!("authorizer.class.name: {other} is not supported. Use {known}");
                return Err(ConfigError::Invalid(message));
            }
        }

        let users = properties.original("super.users").unwrap_or_default().split(';').map(str::trim);
        let users = users.filter(|user| !user.is_empty());
        let users = users.map(|user| {
            let message = format!("expected a string in format principalType:principalName but got {user}");
            Principal::parse(user).ok_or_else(|| ConfigError::Invalid(format!("super.users: {message}")))
        });

        let everyone = properties.original("allow.everyone.if.no.acl.found").unwrap_or_default();
        Ok(Some(Self {
            super_users: users.collect::<Result<_, _>>()?,
            allow_everyone_if_no_acl_found: everyone.trim().eq_ignore_ascii_case("true"),
        }))
    }

    /// Whether the principal is one of `super.users`.
    pub(crate) fn is_super_user(&self, principal: &Principal) -> bool {
        self.super_users.iter().any(|user| user.kind == principal.kind && user.name == principal.name)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;

    fn settings(properties: &[(&str, &str)]) -> Result<Option<AuthorizerSettings>, ConfigError> {
        let pairs = properties.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned()));
        AuthorizerSettings::of(&StaticConfig::new(pairs.collect::<BTreeMap<_, _>>()).unwrap())
    }

    #[test]
    fn authorizer_class_must_match_kraft_or_zookeeper_mode() {
        let (class, mode) = ("authorizer.class.name", ("zookeeper.connect", "z:1"));
        assert_eq!(settings(&[]), Ok(None));
        assert_eq!(settings(&[(class, STANDARD)]), Ok(Some(AuthorizerSettings::default())));
        assert_eq!(settings(&[(class, ACL), mode]), Ok(Some(AuthorizerSettings::default())));
        assert!(settings(&[(class, ACL)]).unwrap_err().to_string().contains(STANDARD));
        assert!(settings(&[(class, STANDARD), mode]).unwrap_err().to_string().contains(ACL));
    }

    #[test]
    fn super_users_are_separated_by_semicolons() {
        let names = "User:CN=a,O=b; User:root;";
        let with = |names| settings(&[("authorizer.class.name", STANDARD), ("super.users", names)]);
        let users = with(names).unwrap().unwrap().super_users;
        assert_eq!(users, [Principal::user("CN=a,O=b"), Principal::user("root")]);
        assert!(with("root").unwrap_err().to_string().ends_with("but got root"));
    }
}
