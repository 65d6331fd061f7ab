//! The definition of a configuration key: type, default, check, dynamic scope and fallbacks.

/// The type of a key (`ConfigDef.Type`).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    /// `true` or `false`, in upper or lower case.
    Boolean,
    /// Any text. White space around it is removed.
    String,
    /// 32-bit integer.
    Int,
    /// 16-bit integer.
    Short,
    /// 64-bit integer.
    Long,
    /// 64-bit floating point number.
    Double,
    /// A list, separated by commas.
    List,
    /// The name of a Java class. Classes are never loaded here.
    Class,
    /// A sensitive string, which must never appear in a response.
    Password,
}

impl Kind {
    /// The code of the type in DescribeConfigs (`DescribeConfigsResponse.ConfigType`). The
    /// code for an unknown key is 0.
    pub const fn code(self) -> i8 {
        match self {
            Self::Boolean => 1,
            Self::String => 2,
            Self::Int => 3,
            Self::Short => 4,
            Self::Long => 5,
            Self::Double => 6,
            Self::List => 7,
            Self::Class => 8,
            Self::Password => 9,
        }
    }

    /// The name of the type in Kafka's messages.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Boolean => "BOOLEAN",
            Self::String => "STRING",
            Self::Int => "INT",
            Self::Short => "SHORT",
            Self::Long => "LONG",
            Self::Double => "DOUBLE",
            Self::List => "LIST",
            Self::Class => "CLASS",
            Self::Password => "PASSWORD",
        }
    }
}

/// The dynamic update mode of a broker key (`DynamicBrokerConfig`).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Scope {
    /// Can be set only in the properties file, which is read at startup.
    ReadOnly,
    /// Can be updated for an individual broker.
    PerBroker,
    /// Can be updated for an individual broker, but only with the prefix `listener.name.<name>.`.
    PerListener,
    /// Can be updated for an individual broker, or as a cluster-wide default.
    ClusterWide,
}

/// The validation that a value must pass in addition to the type check (`ConfigDef.Validator`).
#[derive(Debug, Clone, Copy, PartialEq)]
pub enum Check {
    /// Any value of the key's type.
    Any,
    /// At least this number.
    AtLeast(i64),
    /// Between these numbers, both included.
    Between(i64, i64),
    /// One of these words.
    OneOf(&'static [&'static str]),
    /// One of these words, in upper or lower case.
    OneOfAnyCase(&'static [&'static str]),
    /// A list in which every item is one of these strings.
    ListOf(&'static [&'static str]),
    /// 1 to 9, or -1 for the default of zlib.
    GzipLevel,
    /// A non-empty string, or a list of non-empty strings.
    NonEmpty,
    /// Any non-null value, including the empty string. A parsed value is never null, so this always passes.
    NonNull,
    /// `*`, or a list of `partition:broker`.
    ThrottledReplicas,
    /// A list of `id@host:port`.
    Voters,
    /// A list of `host:port`.
    BootstrapServers,
    /// A list of `host:count`.
    PerIpOverrides,
    /// A version of Apache Kafka from 0.8.0 on, such as `2.8` or `2.8-IV1`.
    KafkaVersion,
    /// A number of bytes, or a percentage.
    ReservedSpace,
    /// Only `false` is accepted. The string is the complete error message if the value is `true`.
    OnlyFalse(&'static str),
}

/// A broker key that supplies the default for a topic or group key.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Fallback {
    /// The name of the broker key.
    pub name: &'static str,
    /// The factor that converts the broker key's value to the unit of the topic or group key.
    pub factor: i64,
}

/// What this implementation does with the value of a key.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Effect {
    /// The value is used. The text explains the key to users: in responses to DescribeConfigs, in
    /// `--help` and in `docs/configuration.md`.
    Acts(&'static str),
    /// The value is read only at startup, even if Kafka allows the key to be updated dynamically. The text
    /// explains the key to users.
    ActsAtStart(&'static str),
    /// The value is stored and reported, but has no effect. The text is the reason, which is logged on a
    /// dynamic update. Read-only keys may leave the text empty.
    Idle(&'static str),
    /// The key configures an unsupported feature, so dynamic updates are rejected. The text is the reason.
    Lacking(&'static str),
}

/// One configuration key.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct ConfigDef {
    /// The name in a properties file.
    pub name: &'static str,
    /// The type.
    pub kind: Kind,
    /// The default as text; `None` is Java's null.
    pub default: Option<&'static str>,
    /// The dynamic update mode. It applies only to broker keys.
    pub scope: Scope,
    /// The validation that the value must pass.
    pub check: Check,
    /// The minimum for dynamic updates, if it is higher than the minimum in `check`.
    pub dynamic_min: Option<i64>,
    /// What this implementation does with the value.
    pub effect: Effect,
    /// Whether Kafka hides the key in its responses (`ConfigDef.defineInternal`).
    pub internal: bool,
    /// Whether the key was added after Kafka 4.1. Such keys are hidden in ZooKeeper mode.
    pub newer: bool,
    /// Whether only minikafka has the key.
    pub is_own: bool,
    /// Whether Kafka 4.2 changed this key from a string to a list (KIP-1161). This affects only the type that
    /// DescribeConfigs reports in KRaft mode.
    pub is_shown_as_list: bool,
    /// Broker keys that provide the value if the resource has no override. The first one that is set wins.
    pub fallbacks: &'static [Fallback],
    /// The older key that this key replaces. While this key is at its default, the resource's value for the
    /// older key is used instead.
    pub predecessor: Option<&'static str>,
}

impl ConfigDef {
    /// Whether responses must hide the value.
    pub const fn is_sensitive(&self) -> bool {
        matches!(self.kind, Kind::Password)
    }

    /// Returns whether the key is a list, and therefore supports the APPEND and SUBTRACT operations.
    pub const fn is_list(&self) -> bool {
        matches!(self.kind, Kind::List)
    }

    /// Whether this implementation uses the value.
    pub const fn is_honoured(&self) -> bool {
        !matches!(self.effect, Effect::Idle(_) | Effect::Lacking(_))
    }

    /// The documentation of the key, in one or two sentences.
    pub const fn documentation(&self) -> &'static str {
        match self.effect {
            Effect::Acts(documentation) | Effect::ActsAtStart(documentation) => documentation,
            Effect::Idle(_) | Effect::Lacking(_) => "Accepted, but has no effect in minikafka.",
        }
    }

    /// Whether a broker key can be changed at run time.
    pub const fn is_dynamic(&self) -> bool {
        !matches!(self.scope, Scope::ReadOnly)
    }

    const fn new(name: &'static str, kind: Kind) -> Self {
        Self {
            name,
            kind,
            default: None,
            scope: Scope::ReadOnly,
            check: Check::Any,
            dynamic_min: None,
            effect: Effect::Idle(""),
            internal: false,
            newer: false,
            is_own: false,
            is_shown_as_list: false,
            fallbacks: &[],
            predecessor: None,
        }
    }

    pub(super) const fn or(mut self, default: &'static str) -> Self {
        self.default = Some(default);
        self
    }

    pub(super) const fn check(mut self, check: Check) -> Self {
        self.check = check;
        self
    }

    pub(super) const fn at_least(self, min: i64) -> Self {
        self.check(Check::AtLeast(min))
    }

    /// Sets a minimum for dynamic updates. With a smaller value, no client could connect to undo the change.
    pub(super) const fn at_least_while_running(mut self, min: i64) -> Self {
        self.dynamic_min = Some(min);
        self
    }

    pub(super) const fn between(self, min: i64, max: i64) -> Self {
        self.check(Check::Between(min, max))
    }

    pub(super) const fn one_of(self, allowed: &'static [&'static str]) -> Self {
        self.check(Check::OneOf(allowed))
    }

    pub(super) const fn one_of_any_case(self, allowed: &'static [&'static str]) -> Self {
        self.check(Check::OneOfAnyCase(allowed))
    }

    pub(super) const fn list_of(self, allowed: &'static [&'static str]) -> Self {
        self.check(Check::ListOf(allowed))
    }

    pub(super) const fn per_broker(mut self) -> Self {
        self.scope = Scope::PerBroker;
        self
    }

    pub(super) const fn per_listener(mut self) -> Self {
        self.scope = Scope::PerListener;
        self
    }

    pub(super) const fn cluster_wide(mut self) -> Self {
        self.scope = Scope::ClusterWide;
        self
    }

    /// Marks a key whose value is used. The text explains the key.
    pub(super) const fn does(mut self, documentation: &'static str) -> Self {
        self.effect = Effect::Acts(documentation);
        self
    }

    /// Marks a property that is used only at startup. `documentation` is its description.
    pub(super) const fn does_at_start(mut self, documentation: &'static str) -> Self {
        self.effect = Effect::ActsAtStart(documentation);
        self
    }

    /// Marks a key that accepts dynamic updates but has no effect. `reason` explains why.
    pub(super) const fn idle(mut self, reason: &'static str) -> Self {
        self.effect = Effect::Idle(reason);
        self
    }

    /// Fails the build unless the key is marked with `does` or `does_at_start`. Every key that has a typed
    /// field must be marked this way.
    pub(super) const fn assert_honoured(self, message: &'static str) -> Self {
        assert!(self.is_honoured(), "{}", message);
        self
    }

    pub(super) const fn internal(mut self) -> Self {
        self.internal = true;
        self
    }

    pub(super) const fn newer(mut self) -> Self {
        self.newer = true;
        self
    }

    pub(super) const fn own(mut self) -> Self {
        self.is_own = true;
        self
    }

    pub(super) const fn shown_as_list(mut self) -> Self {
        self.is_shown_as_list = true;
        self
    }

    /// Marks a key that configures an unsupported feature. The text is the reason.
    pub(super) const fn lacks(mut self, reason: &'static str) -> Self {
        self.effect = Effect::Lacking(reason);
        self
    }

    pub(super) const fn falls_back_to(mut self, fallbacks: &'static [Fallback]) -> Self {
        self.fallbacks = fallbacks;
        self
    }

    pub(super) const fn succeeds(mut self, predecessor: &'static str) -> Self {
        self.predecessor = Some(predecessor);
        self
    }
}

/// Creates a fallback to a broker key that needs no unit conversion.
pub(super) const fn same(name: &'static str) -> Fallback {
    Fallback { name, factor: 1 }
}

/// Creates a fallback to a broker key whose value is converted from minutes to milliseconds.
pub(super) const fn minutes(name: &'static str) -> Fallback {
    Fallback { name, factor: 60_000 }
}

/// Creates a fallback to a broker key whose value is converted from hours to milliseconds.
pub(super) const fn hours(name: &'static str) -> Fallback {
    Fallback { name, factor: 3_600_000 }
}

pub(super) const fn boolean(name: &'static str) -> ConfigDef {
    ConfigDef::new(name, Kind::Boolean)
}

pub(super) const fn string(name: &'static str) -> ConfigDef {
    ConfigDef::new(name, Kind::String)
}

pub(super) const fn int(name: &'static str) -> ConfigDef {
    ConfigDef::new(name, Kind::Int)
}

pub(super) const fn short(name: &'static str) -> ConfigDef {
    ConfigDef::new(name, Kind::Short)
}

pub(super) const fn long(name: &'static str) -> ConfigDef {
    ConfigDef::new(name, Kind::Long)
}

pub(super) const fn double(name: &'static str) -> ConfigDef {
    ConfigDef::new(name, Kind::Double)
}

pub(super) const fn list(name: &'static str) -> ConfigDef {
    ConfigDef::new(name, Kind::List)
}

pub(super) const fn class(name: &'static str) -> ConfigDef {
    ConfigDef::new(name, Kind::Class)
}

pub(super) const fn password(name: &'static str) -> ConfigDef {
    ConfigDef::new(name, Kind::Password)
}
