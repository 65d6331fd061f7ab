//! The declaration of a command-line option, and the options that many tools share.

/// One row in a tool's table of options.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Opt {
    /// The long name, without dashes.
    pub(crate) name: &'static str,
    /// The short form with its dash, such as `-b`. Only the `argparse` parser accepts it.
    pub(crate) short: Option<&'static str>,
    pub(crate) arity: Arity,
    pub(crate) kind: Kind,
    /// What stands for the value in the help, such as `FILE`.
    pub(crate) placeholder: &'static str,
    /// The value that the `jopt` parser returns if the option is not given.
    pub(crate) default: Option<&'static str>,
    pub(crate) presence: Presence,
    pub(crate) values: Values,
    pub(crate) origin: Origin,
    /// The description in the help. Shell completion shows its first sentence.
    pub(crate) about: &'static str,
}

/// How many values follow an option.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Arity {
    Zero,
    /// Only the `jopt` parser supports this.
    ZeroOrOne,
    One,
    /// Only the `argparse` parser supports this.
    OneOrMore,
}

/// The type of a value, which the `jopt` parser checks.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Kind {
    Text,
    /// A 32-bit integer.
    Int,
    /// A 64-bit integer.
    Long,
}

/// Whether an option must be given.
///
/// Most tools check this themselves, because each has its own error message and its own order of checks.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Presence {
    Optional,
    /// The tool fails without it.
    Required,
    /// The `jopt` parser fails without it.
    RequiredByParser,
    /// The tool needs exactly one of the alternatives in the same table.
    Alternative,
}

/// The values that shell completion offers for an option.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Values {
    /// None, so the shell offers file names.
    Unknown,
    /// All valid values. The help lists them too.
    Choices(&'static [&'static str]),
    /// Common values among many valid ones.
    Suggestions(&'static [&'static str]),
    /// The topics of the cluster.
    Topics,
    /// The groups of the cluster.
    Groups,
}

/// Which releases of Apache Kafka have an option.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Origin {
    /// Kafka 4.1 has it, or only minikafka does.
    Current,
    /// Kafka 4.2 or later added it.
    Newer,
    /// Kafka 4.2 or later added it as another name for this option. The tool asks for the old name, and gets
    /// the values of both.
    NewerNameOf(&'static str),
    /// Only Kafka 2 or 3 has it. The tool implements it, but the help omits it.
    Older,
    /// Only Kafka 2 or 3 has it. It is rewritten before parsing, so the tool never sees it, and the help
    /// omits it.
    Rewritten(Rewrite),
}

/// What replaces an option of Kafka 2 or 3.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Rewrite {
    /// This option. If both are given, the old one is ignored.
    Option(&'static str),
    /// This subcommand.
    Command(&'static str),
    /// Nothing: the option and its value are ignored.
    Nothing,
}

/// The address of a local broker with the default port.
pub(crate) const LOCAL_BROKER: &str = "localhost:9092";

impl Opt {
    pub(crate) const HELP: Self = Self::flag("help", "Print this help.");
    pub(crate) const VERSION: Self =
        Self::flag("version", "Print the Kafka version whose options this tool has.");
    /// Apache Kafka's tools do not have this option.
    pub(crate) const JSON: Self = Self::flag("json", "Print JSON (only in minikafka).");
    pub(crate) const BOOTSTRAP_SERVER: Self =
        Self::text("bootstrap-server", "HOST:PORT", "Brokers to contact first, separated by commas.")
            .values(Values::Suggestions(&[LOCAL_BROKER]));
    pub(crate) const BOOTSTRAP_CONTROLLER: Self =
        Self::text("bootstrap-controller", "HOST:PORT", "KRaft controllers to contact instead of brokers.");
    pub(crate) const COMMAND_CONFIG: Self =
        Self::text("command-config", "FILE", "Client properties, such as TLS and SASL settings.");
    pub(crate) const COMMAND_PROPERTY: Self =
        Self::text("command-property", "KEY=VALUE", "Set a client property, overriding --command-config.");

    /// An option without a value.
    pub(crate) const fn flag(name: &'static str, about: &'static str) -> Self {
        Self {
            name,
            short: None,
            arity: Arity::Zero,
            kind: Kind::Text,
            placeholder: "",
            default: None,
            presence: Presence::Optional,
            values: Values::Unknown,
            origin: Origin::Current,
            about,
        }
    }

    /// An option that takes a string.
    pub(crate) const fn text(name: &'static str, placeholder: &'static str, about: &'static str) -> Self {
        Self { arity: Arity::One, placeholder, ..Self::flag(name, about) }
    }

    /// An option that takes a 32-bit integer.
    pub(crate) const fn int(name: &'static str, placeholder: &'static str, about: &'static str) -> Self {
        Self { kind: Kind::Int, ..Self::text(name, placeholder, about) }
    }

    /// An option that takes a 64-bit integer.
    pub(crate) const fn long(name: &'static str, placeholder: &'static str, about: &'static str) -> Self {
        Self { kind: Kind::Long, ..Self::text(name, placeholder, about) }
    }

    /// An option of Kafka 2 or 3 that is rewritten before parsing.
    pub(crate) const fn rewritten(name: &'static str, arity: Arity, rewrite: Rewrite) -> Self {
        Self { arity, origin: Origin::Rewritten(rewrite), ..Self::flag(name, "") }
    }

    pub(crate) const fn short(self, short: &'static str) -> Self {
        Self { short: Some(short), ..self }
    }

    pub(crate) const fn arity(self, arity: Arity) -> Self {
        Self { arity, ..self }
    }

    pub(crate) const fn default(self, default: &'static str) -> Self {
        Self { default: Some(default), ..self }
    }

    pub(crate) const fn required(self) -> Self {
        Self { presence: Presence::Required, ..self }
    }

    pub(crate) const fn required_by_parser(self) -> Self {
        Self { presence: Presence::RequiredByParser, ..self }
    }

    pub(crate) const fn alternative(self) -> Self {
        Self { presence: Presence::Alternative, ..self }
    }

    pub(crate) const fn values(self, values: Values) -> Self {
        Self { values, ..self }
    }

    pub(crate) const fn newer(self) -> Self {
        Self { origin: Origin::Newer, ..self }
    }

    pub(crate) const fn newer_name_of(self, old: &'static str) -> Self {
        Self { origin: Origin::NewerNameOf(old), ..self }
    }

    pub(crate) const fn older(self) -> Self {
        Self { origin: Origin::Older, ..self }
    }

    /// Whether the help and shell completion show it.
    pub(crate) fn is_shown(&self) -> bool {
        !matches!(self.origin, Origin::Older | Origin::Rewritten(_))
    }

    /// Whether the parser accepts it.
    pub(crate) fn is_parsed(&self) -> bool {
        !matches!(self.origin, Origin::Rewritten(_))
    }

    /// Whether Kafka 4.2 or later added it.
    pub(crate) fn is_newer(&self) -> bool {
        matches!(self.origin, Origin::Newer | Origin::NewerNameOf(_))
    }

    /// Whether `word` is its long or its short form.
    pub(crate) fn is(&self, word: &str) -> bool {
        word.strip_prefix("--") == Some(self.name) || self.short == Some(word)
    }

    /// The name with its dashes.
    pub(crate) fn long_form(&self) -> String {
        format!("--{}", self.name)
    }
}
