//! The enums of Kafka's ACLs: resource types, operations, pattern types and permission types. Each has a code
//! in requests and records, and a name in logs and tools.

/// Makes an enum from a list of codes and names.
macro_rules! words {
    ($(#[$doc:meta])* $name:ident { $($(#[$about:meta])* $word:ident = $code:literal $text:literal,)+ }) => {
        $(#[$doc])*
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
        #[repr(i8)]
        pub enum $name {
            $($(#[$about])* $word = $code,)+
        }

        impl $name {
            /// All words, by code.
            pub const ALL_WORDS: &'static [$name] = &[$($name::$word,)+];

            /// The word with this code. `None` also for codes that only filters have.
            pub const fn from_code(code: i8) -> Option<Self> {
                match code {
                    $($code => Some(Self::$word),)+
                    _ => None,
                }
            }

            /// The code in requests and records.
            pub const fn code(self) -> i8 {
                self as i8
            }

            /// The name as an option of a tool, such as `TransactionalId`.
            pub const fn name(self) -> &'static str {
                match self {
                    $(Self::$word => stringify!($word),)+
                }
            }

            /// The name of Java's constant, such as `TRANSACTIONAL_ID`.
            pub const fn constant(self) -> &'static str {
                match self {
                    $(Self::$word => $text,)+
                }
            }
        }
    };
}

words! {
    /// The kind of a resource.
    ResourceType {
        /// A topic.
        Topic = 2 "TOPIC",
        /// A group of consumers, or any other group.
        Group = 3 "GROUP",
        /// The cluster. Its only resource has the name [`CLUSTER`].
        Cluster = 4 "CLUSTER",
        /// A transactional id.
        TransactionalId = 5 "TRANSACTIONAL_ID",
        /// A delegation token, by its id.
        DelegationToken = 6 "DELEGATION_TOKEN",
        /// A user, as a principal such as `User:ann`.
        User = 7 "USER",
    }
}

words! {
    /// What a client wants to do with a resource.
    Operation {
        /// Every operation; only in ACLs.
        All = 2 "ALL",
        /// Read.
        Read = 3 "READ",
        /// Write.
        Write = 4 "WRITE",
        /// Create.
        Create = 5 "CREATE",
        /// Delete.
        Delete = 6 "DELETE",
        /// Alter.
        Alter = 7 "ALTER",
        /// Describe.
        Describe = 8 "DESCRIBE",
        /// What only nodes of the cluster do.
        ClusterAction = 9 "CLUSTER_ACTION",
        /// See configurations.
        DescribeConfigs = 10 "DESCRIBE_CONFIGS",
        /// Change configurations.
        AlterConfigs = 11 "ALTER_CONFIGS",
        /// Write as an idempotent producer.
        IdempotentWrite = 12 "IDEMPOTENT_WRITE",
        /// Create delegation tokens for another user.
        CreateTokens = 13 "CREATE_TOKENS",
        /// See delegation tokens of another user.
        DescribeTokens = 14 "DESCRIBE_TOKENS",
        /// Take part in a transaction with a coordinator outside of Kafka.
        TwoPhaseCommit = 15 "TWO_PHASE_COMMIT",
    }
}

words! {
    /// How the name of an ACL names resources.
    PatternType {
        /// The resource with this name; `*` for all resources.
        Literal = 3 "LITERAL",
        /// All resources whose names begin so.
        Prefixed = 4 "PREFIXED",
    }
}

words! {
    /// What an ACL says about an operation.
    Permission {
        /// Nobody may do it, whatever other ACLs say.
        Deny = 2 "DENY",
        /// The principal may do it.
        Allow = 3 "ALLOW",
    }
}

/// In a filter: any type, operation, pattern or permission.
pub const ANY: i8 = 1;
/// In a filter: every pattern that applies to a resource with this name.
pub const MATCH: i8 = 2;
/// The name of the only resource of the type [`ResourceType::Cluster`].
pub const CLUSTER: &str = "kafka-cluster";
/// The name, principal or host that stands for all of them.
pub const WILDCARD: &str = "*";

impl ResourceType {
    /// The operations that there are for this type (`AclEntry.supportedOperations`).
    pub const fn operations(self) -> &'static [Operation] {
        use Operation as O;
        match self {
            Self::Topic => &[
                O::Read,
                O::Write,
                O::Create,
                O::Describe,
                O::Delete,
                O::Alter,
                O::DescribeConfigs,
                O::AlterConfigs,
            ],
            Self::Group => &[O::Read, O::Describe, O::Delete, O::DescribeConfigs, O::AlterConfigs],
            Self::Cluster => &[
                O::Create,
                O::ClusterAction,
                O::DescribeConfigs,
                O::AlterConfigs,
                O::IdempotentWrite,
                O::Alter,
                O::Describe,
            ],
            Self::TransactionalId => &[O::Describe, O::Write, O::TwoPhaseCommit],
            Self::DelegationToken => &[O::Describe],
            Self::User => &[O::CreateTokens, O::DescribeTokens],
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn acl_enums_use_kafkas_codes_and_names() {
        assert_eq!(Operation::from_code(9), Some(Operation::ClusterAction));
        assert_eq!(Operation::from_code(ANY), None);
        assert_eq!(PatternType::from_code(MATCH), None);
        let id = ResourceType::TransactionalId;
        assert_eq!((id.code(), id.name(), id.constant()), (5, "TransactionalId", "TRANSACTIONAL_ID"));
    }
}
