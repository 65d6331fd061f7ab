//! The options that a tool was given, with the rules and the messages of joptsimple, which Apache Kafka's
//! tools use.
//!
//! `--name value` and `--name=value` mean the same. An option that needs a value takes the next word,
//! whatever it looks like. Only the tool knows which options can be repeated: it asks for all values, or for
//! the one.

use std::str::FromStr;

use client::Principal;

use crate::args::help;
use crate::args::option::{Arity, Kind, Opt, Origin, Presence};
use crate::java::exception::{Exception, Thrown};
use crate::output::{advice, screen};

/// The command line of a tool that has only options.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Usage {
    /// What the tool does.
    pub(crate) about: &'static str,
    /// The options, in the order in which the help lists them.
    pub(crate) options: &'static [Opt],
    /// Complete command lines for the help.
    pub(crate) examples: &'static [&'static str],
}

impl Usage {
    /// What `--help` prints.
    fn help(self) -> String {
        [help::paragraph(self.about), help::options(self.options), help::examples(self.examples)].join("\n\n")
    }
}

/// Why a tool exits early or fails.
#[derive(Debug)]
pub(crate) enum Exit {
    /// The options do not fit together. The tool prints this message and its table of options.
    Usage(String),
    /// The tool prints this, and ends without an error.
    Output(String),
    /// The tool prints only this, and fails.
    Terse(String),
    /// An option is wrong by itself.
    Thrown(Exception),
    /// The tool has already printed why it fails.
    Failed,
    /// The same with any exit code, such as that for a signal.
    Code(u8),
}

impl From<Exception> for Exit {
    fn from(exception: Exception) -> Self {
        Exit::Thrown(exception)
    }
}

impl From<client::Error> for Exit {
    fn from(error: client::Error) -> Self {
        Exit::Thrown(error.into())
    }
}

/// Fails with a message, followed by the usage.
pub(crate) fn usage_error<T>(message: impl Into<String>) -> Result<T, Exit> {
    Err(Exit::Usage(message.into()))
}

/// The result of a tool that has determined its exit code.
pub(crate) fn exit_with(code: u8) -> Result<(), Exit> {
    if code == 0 { Ok(()) } else { Err(Exit::Code(code)) }
}

impl Exit {
    /// Prints an exception in the tool's own format.
    pub(crate) fn reported(self, report: impl FnOnce(Exception)) -> Self {
        let Exit::Thrown(exception) = self else { return self };
        report(exception);
        Exit::Failed
    }

    /// Prints an exception in the format of `kafka-topics` and the tools modeled on it.
    pub(crate) fn logged(exception: Exception, command: &str, class: &str) -> Self {
        screen::failure(format!("Error while executing {command} command : {}", exception.message()));
        advice::on(&exception);
        screen::log_error(exception.unwrapped().trace(), class);
        Exit::Failed
    }

    /// Makes `--help` exit with 1, as some of Apache Kafka's tools do.
    pub(crate) fn failing_help(self) -> Self {
        let Exit::Output(text) = self else { return self };
        screen::out(text);
        Exit::Failed
    }

    /// Makes the tool print its usage too, whatever is wrong with an option.
    pub(crate) fn with_usage(self) -> Self {
        match self {
            Exit::Thrown(exception) => Exit::Usage(exception.message()),
            other => other,
        }
    }

    /// Prints why the tool ends. Returns its exit code.
    pub(crate) fn print(self, usage: Usage) -> u8 {
        match self {
            Exit::Usage(message) => {
                screen::err(message);
                screen::err(help::options(usage.options));
                1
            }
            other => other.print_alone(),
        }
    }

    /// The same for a tool whose usage belongs to the message already.
    pub(crate) fn print_alone(self) -> u8 {
        match self {
            Exit::Usage(message) | Exit::Terse(message) => {
                screen::err(message);
                1
            }
            Exit::Output(text) => {
                screen::out(text);
                0
            }
            Exit::Thrown(exception) => {
                advice::on(&exception);
                screen::err(exception.outer_message());
                screen::err(exception.trace());
                1
            }
            Exit::Failed => 1,
            Exit::Code(code) => code,
        }
    }
}

/// The options that a tool was given.
#[derive(Debug)]
pub(crate) struct Options {
    known: Vec<&'static Opt>,
    values: Vec<(usize, Option<String>)>,
}

impl Options {
    /// Reads the arguments of a tool. Answers `--help` and `--version`.
    pub(crate) fn read(usage: Usage, arguments: &[String]) -> Result<Self, Exit> {
        let options = Self::parse(usage, arguments)?;
        if arguments.is_empty() || options.has("help") {
            // As in Apache Kafka, the help goes to standard error and the exit code is 1.
            return Err(Exit::Terse(usage.help()));
        }
        if options.has("version") {
            return Err(Exit::Output(crate::KAFKA_VERSION.to_owned()));
        }
        Ok(options)
    }

    /// Parses the arguments, without handling `--help` or `--version`.
    fn parse(usage: Usage, arguments: &[String]) -> Result<Self, Exception> {
        let known = usage.options.iter().filter(|option| option.is_parsed()).collect();
        let mut options = Self { known, values: Vec::new() };
        let mut arguments = arguments.iter().peekable();
        while let Some(argument) = arguments.next() {
            if argument == "--" {
                break;
            }
            // Words that are no options have no meaning for any of the tools.
            let Some(option) = argument.strip_prefix('-').filter(|rest| !rest.is_empty()) else { continue };
            let option = option.strip_prefix('-').unwrap_or(option);
            // `--topic=` has a value, the empty one. It comes from a variable that is not set, and must not
            // take the next word, which can be `--dry-run`.
            let (name, value) = option.split_once('=').map_or((option, None), |(n, v)| (n, Some(v)));
            let at = options.known.iter().position(|known| known.name == name).ok_or_else(|| {
                let forms: Vec<String> = options.known.iter().map(|known| known.long_form()).collect();
                advice::did_you_mean(&format!("--{name}"), forms.iter().map(String::as_str));
                Exception::new(
                    "joptsimple.UnrecognizedOptionException",
                    format!("{name} is not a recognized option"),
                )
            })?;
            let value = value.map(str::to_owned);
            let value = match options.known[at].arity {
                Arity::Zero => None,
                Arity::ZeroOrOne => {
                    let is_number =
                        |next: &String| options.known[at].kind != Kind::Text && next.parse::<f64>().is_ok();
                    let is_value = |next: &&String| !looks_like_an_option(next) || is_number(next);
                    value.or_else(|| arguments.next_if(is_value).cloned())
                }
                Arity::One | Arity::OneOrMore => {
                    let missing = || {
                        let message = format!("Option {name} requires an argument");
                        Exception::new("joptsimple.OptionMissingRequiredArgumentException", message)
                    };
                    Some(value.or_else(|| arguments.next().cloned()).ok_or_else(missing)?)
                }
            };

            // A renamed option is stored under its old name, which is the one that the tool asks for.
            let old = match options.known[at].origin {
                Origin::NewerNameOf(old) => options.known(old),
                _ => None,
            };
            options.values.push((old.map_or(at, |(old, _)| old), value));
        }
        options.required()?;
        Ok(options)
    }

    fn required(&self) -> Result<(), Exception> {
        let required = self.known.iter().filter(|known| known.presence == Presence::RequiredByParser);
        let mut missing = required.filter(|known| !self.has(known.name));
        let is_help = ["help", "version"].iter().any(|name| self.has(name));
        match missing.next() {
            Some(first) if !is_help => {
                let names = missing.fold(first.name.to_owned(), |names, next| names + ", " + next.name);
                let message = format!("Missing required option(s) [{names}]");
                Err(Exception::new("joptsimple.MissingRequiredOptionsException", message))
            }
            _ => Ok(()),
        }
    }

    fn known(&self, name: &str) -> Option<(usize, &'static Opt)> {
        let found = self.known.iter().copied().enumerate().find(|(_, known)| known.name == name);
        debug_assert!(found.is_some() || name == "version", "the tool does not declare --{name}");
        found
    }

    /// Whether the tool has this option. Code that several tools share must ask.
    pub(crate) fn accepts(&self, name: &str) -> bool {
        self.known.iter().any(|known| known.name == name)
    }

    /// Whether the option was given.
    pub(crate) fn has(&self, name: &str) -> bool {
        let at = self.known(name).map(|(at, _)| at);
        self.values.iter().any(|(index, _)| Some(*index) == at)
    }

    /// The names of all options that were given.
    pub(crate) fn names(&self) -> impl Iterator<Item = &str> {
        self.values.iter().map(|(at, _)| self.known[*at].name)
    }

    /// The names of these options in the order in which they were given.
    pub(crate) fn order(&self, names: &[&str]) -> Vec<&str> {
        self.names().filter(|name| names.contains(name)).collect()
    }

    /// Every value of an option that can be repeated.
    pub(crate) fn values(&self, name: &str) -> Vec<&str> {
        let Some((at, known)) = self.known(name) else { return Vec::new() };
        let values = self.values.iter().filter(|(index, _)| *index == at);
        let values: Vec<&str> = values.filter_map(|(_, value)| value.as_deref()).collect();
        if values.is_empty() { known.default.into_iter().collect() } else { values }
    }

    /// The same for an option that takes lists, without their empty parts. A list of nothing else is one
    /// value.
    pub(crate) fn listed(&self, name: &str) -> Vec<&str> {
        let lists = self.values(name).into_iter().flat_map(|list| {
            let parts: Vec<&str> = list.split(',').filter(|part| !part.is_empty()).collect();
            if parts.is_empty() { vec![list] } else { parts }
        });
        lists.collect()
    }

    /// The value of an option that is given at most once, or its default.
    pub(crate) fn value(&self, name: &str) -> Thrown<Option<&str>> {
        match self.values(name)[..] {
            [] => Ok(None),
            [value] => Ok(Some(value)),
            _ => {
                let message =
                    format!("Found multiple arguments for option {name}, but you asked for only one");
                Err(Exception::new("joptsimple.MultipleArgumentsForOptionException", message))
            }
        }
    }

    /// Like [`Self::value`], but empty if there is none.
    pub(crate) fn text(&self, name: &str) -> Thrown<&str> {
        Ok(self.value(name)?.unwrap_or_default())
    }

    /// How many of these options were given.
    pub(crate) fn count(&self, names: &[&str]) -> usize {
        names.iter().filter(|name| self.has(name)).count()
    }

    /// The number that was given for an option, or its default.
    pub(crate) fn number<N: FromStr + TryInto<i64> + Copy>(&self, name: &str) -> Thrown<Option<N>> {
        let Some(text) = self.value(name)? else { return Ok(None) };
        let kind = self.known(name).map_or(Kind::Text, |(_, known)| known.kind);
        let fits = |number: &N| match (kind, (*number).try_into()) {
            (Kind::Int, Ok(number)) => i32::try_from(number).is_ok(),
            _ => true,
        };
        text.parse().ok().filter(fits).map(Some).ok_or_else(|| Exception::conversion(name, text))
    }

    /// The principals that an option names.
    pub(crate) fn principals(&self, option: &str) -> Thrown<Vec<Principal>> {
        let principal = |text: &str| {
            Principal::parse(text.trim()).ok_or_else(|| {
                let expected = "expected a string in format principalType:principalName";
                Exception::illegal_argument(format!("{expected} but got {text}"))
            })
        };
        self.values(option).into_iter().map(principal).collect()
    }

    /// Refuses the options if one of these is missing.
    pub(crate) fn require(&self, names: &[&str]) -> Result<(), Exit> {
        match names.iter().find(|name| !self.has(name)) {
            Some(missing) => Err(Exit::Usage(format!("Missing required argument \"[{missing}]\""))),
            None => Ok(()),
        }
    }

    /// Refuses the options if one of `names` was given without any of `others`.
    pub(crate) fn only_with(&self, names: &[&str], others: &[&str]) -> Thrown<()> {
        match names.iter().find(|name| self.has(name)) {
            Some(name) if !others.iter().any(|other| self.has(other)) => {
                let message =
                    format!("Option(s) [{name}] are unavailable given other options on the command line");
                Err(Exception::new("joptsimple.UnavailableOptionException", message))
            }
            _ => Ok(()),
        }
    }

    /// Refuses the options if more than one of these was given.
    pub(crate) fn exclusive(&self, names: &[&str]) -> Result<(), Exit> {
        names.iter().enumerate().try_for_each(|(at, name)| self.exclude(name, &names[at + 1..]))
    }

    /// Refuses the options if one of `others` was given together with `name`.
    pub(crate) fn exclude(&self, name: &str, others: &[&str]) -> Result<(), Exit> {
        match others.iter().find(|other| self.has(name) && self.has(other)) {
            Some(other) => {
                Err(Exit::Usage(format!("Option \"[{name}]\" can't be used with option \"[{other}]\"")))
            }
            None => Ok(()),
        }
    }
}

fn looks_like_an_option(argument: &str) -> bool {
    argument.len() > 1 && argument != "--" && argument.starts_with('-')
}

/// The parts of a list. As in Java, commas at the end do not count: scripts that build a list in a loop leave
/// one there.
pub(crate) fn parts(list: &str) -> impl Iterator<Item = &str> {
    list.trim_end_matches(',').split(',')
}

/// Splits `key=value`; a key without a value has an empty one.
pub(crate) fn key_and_value(pair: &str) -> (&str, &str) {
    pair.split_once('=').unwrap_or((pair, ""))
}

/// The same, for a map of properties.
pub(crate) fn owned_pair(pair: &str) -> (String, String) {
    let (key, value) = key_and_value(pair);
    (key.to_owned(), value.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    const USAGE: Usage = Usage {
        about: "About.",
        options: &[
            Opt::text("codec", "CODEC", "A codec.").arity(Arity::ZeroOrOne),
            Opt::flag("list", "A list."),
            Opt::int("size", "N", "A size.").default("7"),
            Opt::text("topic", "NAME", "A topic."),
            Opt::HELP,
        ],
        examples: &["tool --list"],
    };

    fn read(line: &str) -> Result<Options, String> {
        let args: Vec<String> = line.split(' ').map(str::to_owned).collect();
        Options::read(USAGE, &args).map_err(|exit| match exit {
            Exit::Usage(text) | Exit::Output(text) | Exit::Terse(text) => text,
            Exit::Thrown(exception) => exception.message(),
            Exit::Failed | Exit::Code(_) => String::new(),
        })
    }

    #[test]
    fn option_value_follows_a_space_or_an_equals_sign() {
        let options = read("--topic=a=b --codec --list").unwrap();
        assert_eq!(options.value("topic").unwrap(), Some("a=b"));
        assert!(options.has("codec") && options.has("list"));
        assert_eq!(
            (options.value("codec").unwrap(), options.number::<i32>("size").unwrap()),
            (None, Some(7))
        );
        assert_eq!(read("--topic --list").unwrap().value("topic").unwrap(), Some("--list"));
    }

    #[test]
    fn error_messages_match_joptsimple() {
        assert_eq!(read("--lis").unwrap_err(), "lis is not a recognized option");
        assert_eq!(read("--list --topic").unwrap_err(), "Option topic requires an argument");
        let twice = read("--topic a --topic b").unwrap();
        assert_eq!(twice.values("topic"), ["a", "b"]);
        let expected = "Found multiple arguments for option topic, but you asked for only one";
        assert_eq!(twice.value("topic").unwrap_err().message(), expected);
        let wrong = read("--size many").unwrap().number::<i32>("size").unwrap_err().message();
        assert_eq!(wrong, "Cannot parse argument 'many' of option size");
    }

    #[test]
    fn help_has_the_description_the_options_and_the_examples() {
        let help = read("--help").unwrap_err();
        assert!(help.starts_with("About.\n\nOption "), "{help}");
        assert!(help.contains("\n--topic NAME ") && help.ends_with("\n  tool --list"), "{help}");
    }

    #[test]
    fn empty_option_value_does_not_consume_the_next_argument() {
        let options = read("--topic= --list --codec= word").unwrap();
        assert!(options.has("list"));
        assert_eq!((options.value("topic").unwrap(), options.value("codec").unwrap()), (Some(""), Some("")));
    }

    #[test]
    fn values_of_a_renamed_option_are_returned_for_its_old_name() {
        let args = ["--reader-property", "a=1", "--property=b=2", "--command-config", "f"].map(str::to_owned);
        let options = Options::read(crate::clients::console_producer::USAGE, &args).unwrap();
        assert_eq!(options.values("property"), ["a=1", "b=2"]);
        assert_eq!(options.value("producer.config").unwrap(), Some("f"));
    }

    #[test]
    fn a_list_can_end_with_a_comma() {
        assert_eq!(parts("a,,b,").collect::<Vec<_>>(), ["a", "", "b"]);
        assert_eq!(read("--topic a,,b, --topic=").unwrap().listed("topic"), ["a", "b", ""]);
    }
}
