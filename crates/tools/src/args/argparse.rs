//! The arguments of tools that have commands of their own, such as `kafka-cluster unregister --id 1`, with the messages of
//! argparse4j, which these tools of Apache Kafka use.
//!
//! The files in `usage/` have what the tool and each of its commands print with `--help`. The options are read from there.
//! An option of the tool itself can also follow the command.

use std::str::FromStr;

use crate::args::jopt::Exit;
use crate::args::newer_options::{self, Newer};
use crate::output::advice;

/// The usage texts of a tool, one after the other. The first one is that of the tool itself.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Commands {
    pub(crate) texts: &'static str,
    /// Whether there is `--json`, which Apache Kafka's tool does not have.
    has_json: bool,
    /// Options that only `--help` shows, below the texts.
    pub(crate) newer: &'static [Newer],
}

/// What a tool was given.
#[derive(Debug)]
pub(crate) struct Given {
    tool: &'static str,
    usage: &'static str,
    /// The name of the command.
    pub(crate) command: &'static str,
    known: Vec<Known>,
    values: Vec<(usize, Option<String>)>,
    /// What stands alone, if the tool takes words.
    pub(crate) words: Vec<String>,
}

/// An option.
#[derive(Debug)]
pub(crate) struct Known {
    /// All forms, such as `--id/-i`.
    forms: String,
    /// Whether a value follows.
    pub(crate) has_value: bool,
    /// Whether several values can follow.
    has_list: bool,
    /// The beginning of what it does.
    pub(crate) about: &'static str,
    /// Its row, if the usage text does not have it.
    newer: Option<&'static Newer>,
}

impl Known {
    /// Reads forms such as `--id ID, -i ID`.
    fn new(row: &str, about: &'static str) -> Self {
        let forms: Vec<&str> = row.split(", ").collect();
        let names: Vec<&str> = forms.iter().map(|form| form.split(' ').next().unwrap_or(form)).collect();
        Self {
            forms: names.join("/"),
            has_value: forms.iter().all(|form| form.contains(' ')),
            has_list: row.ends_with(" ...]"),
            about,
            newer: None,
        }
    }

    /// Whether it is this option, or a new name for it.
    fn means(&self, option: &str) -> bool {
        self.is(option) || self.newer.is_some_and(|newer| newer.old == Some(option))
    }

    fn is(&self, form: &str) -> bool {
        self.forms().any(|known| known == form)
    }

    /// How it can be typed.
    pub(crate) fn forms(&self) -> impl Iterator<Item = &str> {
        self.forms.split('/')
    }
}

/// The options in a usage text.
fn options(usage: &'static str) -> impl Iterator<Item = Known> {
    let rows = usage.split_once("\n\n").map_or("", |(_, rest)| rest).lines();
    let next = rows.clone().skip(1).chain([""]);
    rows.zip(next).filter(|(row, _)| row.starts_with("  -")).map(|(row, next)| {
        // Two spaces stand before the description. After a long option, it begins in the next row.
        let (forms, about) = row.trim_start().split_once("  ").unwrap_or((row.trim_start(), next));
        Known::new(forms, about.trim_start())
    })
}

/// Whether a word is meant as an option. It is never the value of another one, even if that has none.
fn is_option(word: &str) -> bool {
    word.len() > 1 && word.starts_with('-') && word.parse::<f64>().is_err()
}

/// Whether words without an option have a meaning.
fn takes_words(usage: &str) -> bool {
    usage.contains("\npositional arguments:")
}

impl Commands {
    /// The texts of a tool with exactly the options of Apache Kafka's.
    pub(crate) const fn new(texts: &'static str) -> Self {
        Self { texts, has_json: false, newer: &[] }
    }

    /// The texts of a tool that has `--json` too.
    pub(crate) const fn with_json(texts: &'static str) -> Self {
        Self { texts, has_json: true, newer: &[] }
    }

    /// Adds options of Apache Kafka 4.2 and later.
    pub(crate) const fn with_newer(self, newer: &'static [Newer]) -> Self {
        Self { newer, ..self }
    }

    /// The newer options of exactly this command, or without one those of the tool itself.
    fn newer_options(self, command: &str) -> impl Iterator<Item = Known> {
        let own = self.newer.iter().filter(move |option| option.command == command);
        own.map(|option| Known { newer: Some(option), ..Known::new(option.form, option.about) })
    }

    /// The usage text of the tool itself.
    pub(crate) fn usage(self) -> &'static str {
        self.texts().next().map_or("", |(_, usage)| usage)
    }

    /// The names of the commands.
    pub(crate) fn names(self) -> impl Iterator<Item = &'static str> {
        self.texts().skip(1).map(|(name, _)| name)
    }

    /// What a command does.
    pub(crate) fn about(self, command: &str) -> &'static str {
        let (_, usage) = self.texts().next().unwrap_or_default();
        let mut rows = usage.lines().filter_map(|row| row.strip_prefix("    ")?.split_once("  "));
        rows.find(|(name, _)| *name == command).map_or("", |(_, about)| about.trim())
    }

    /// The options of the tool itself, and of this command.
    pub(crate) fn known(self, command: &str) -> Vec<Known> {
        let general = self.texts().next().map(|(_, usage)| usage);
        let own = self.texts().skip(1).find(|(name, _)| *name == command).map(|(_, usage)| usage);
        let json = Known::new("--json", crate::args::usage::JSON);
        let known = general.into_iter().chain(own).flat_map(options);
        let newer = self.newer_options("").chain(self.newer_options(command).filter(|_| own.is_some()));
        known.chain(Some(json).filter(|_| self.has_json)).chain(newer).collect()
    }

    /// The usage texts with the names of the tool and of the commands.
    fn texts(self) -> impl Iterator<Item = (&'static str, &'static str)> {
        const BEGINNING: &str = "usage: ";
        let starts = self.texts.match_indices(BEGINNING).map(|(at, _)| at);
        let ends = self.texts.match_indices(BEGINNING).map(|(at, _)| at).skip(1).chain([self.texts.len()]);
        starts.zip(ends).map(|(start, end)| {
            let text = self.texts[start..end].trim_end();
            // The name of a command can follow options of the tool.
            let before = text[BEGINNING.len()..].split("[-h]").next().unwrap_or_default();
            (before.split_whitespace().last().unwrap_or_default(), text)
        })
    }

    /// Reads the arguments of a tool. Answers `--help`.
    pub(crate) fn read(self, arguments: &[String]) -> Result<Given, Exit> {
        let mut texts = self.texts();
        let (tool, usage) = texts.next().unwrap_or_default();
        let (values, words) = (Vec::new(), Vec::new());
        let mut given = Given { tool, usage, command: "", known: self.known(""), values, words };
        let has_commands = self.texts().count() > 1;
        let mut arguments = arguments.iter().peekable();
        while let Some(argument) = arguments.next() {
            let (form, value) = argument.split_once('=').map_or((&**argument, None), |(f, v)| (f, Some(v)));
            if !argument.starts_with('-') && given.command.is_empty() && has_commands {
                let Some((command, usage)) = self.texts().skip(1).find(|(command, _)| command == argument)
                else {
                    advice::did_you_mean(argument, self.names());
                    let commands = texts.map(|(name, _)| format!("'{name}'")).collect::<Vec<_>>().join(", ");
                    return Err(
                        given.refuse(&format!("invalid choice: '{argument}' (choose from {commands})"))
                    );
                };
                (given.command, given.usage) = (command, usage);
                given.known.extend(options(usage).chain(self.newer_options(command)));
                continue;
            }
            if !argument.starts_with('-') && takes_words(given.usage) {
                given.words.push(argument.clone());
                continue;
            }
            let at = given.find(form, argument)?;
            let known = &given.known[at];
            if known.is("--help") {
                let newer = newer_options::help(given.known.iter().filter_map(|known| known.newer));
                return Err(Exit::Answer(format!("{}{newer}", given.usage)));
            }
            let value = match value {
                None if known.has_value => arguments.next_if(|next| !is_option(next)).cloned(),
                Some(value) if !known.has_value => {
                    let message = format!("argument {}: ignore implicit argument '{value}'", known.forms);
                    return Err(given.refuse(&message));
                }
                value => value.map(str::to_owned),
            };
            if known.has_value && value.is_none() {
                return Err(given.refuse(&format!("argument {}: expected one argument", known.forms)));
            }
            given.values.push((at, value));
            while given.known[at].has_list
                && let Some(next) = arguments.next_if(|next| !next.starts_with('-'))
            {
                given.values.push((at, Some(next.clone())));
            }
        }
        if given.command.is_empty() && has_commands {
            Err(given.refuse("too few arguments"))
        } else {
            Ok(given)
        }
    }
}

impl Given {
    /// Finds an option by one of its forms, or by a beginning that only one option has.
    fn find(&self, form: &str, argument: &str) -> Result<usize, Exit> {
        if let Some(at) = self.known.iter().position(|known| known.is(form)) {
            return Ok(at);
        }
        let all =
            self.known.iter().enumerate().flat_map(|(at, known)| known.forms().map(move |long| (at, long)));
        let mut longer: Vec<(usize, &str)> =
            all.filter(|(_, long)| form.len() > 2 && long.starts_with(form)).collect();
        // A newer option must not make a beginning ambiguous that scripts use.
        let is_old = |(at, _): &(usize, &str)| self.known[*at].newer.is_none();
        if longer.iter().any(is_old) {
            longer.retain(is_old);
        }
        match longer.first() {
            // The tool and its command both have `--help`.
            Some((at, first)) if longer.iter().all(|(_, other)| other == first) => Ok(*at),
            Some(_) => {
                let names = longer.iter().map(|(_, long)| *long).collect::<Vec<_>>().join(", ");
                Err(self.refuse(&format!("ambiguous option: {form} could match {names}")))
            }
            None => {
                advice::did_you_mean(form, self.known.iter().flat_map(Known::forms));
                Err(self.refuse(&format!("unrecognized arguments: '{argument}'")))
            }
        }
    }

    /// Says what is wrong, after the first lines of the usage text.
    pub(crate) fn refuse(&self, message: &str) -> Exit {
        let usage = self.usage.split_once("\n\n").map_or(self.usage, |(usage, _)| usage);
        Exit::Terse(format!("{usage}\n{}: error: {message}", self.tool))
    }

    /// Every value of an option.
    pub(crate) fn values(&self, option: &str) -> Vec<&str> {
        debug_assert!(
            self.known.iter().any(|known| known.is(option)),
            "the usage text has no option {option}"
        );
        let values = self.values.iter().filter(|(at, _)| self.known[*at].means(option));
        values.filter_map(|(_, value)| value.as_deref()).collect()
    }

    /// The value of an option. The last one counts.
    pub(crate) fn value(&self, option: &str) -> Option<&str> {
        self.values(option).pop()
    }

    /// Whether an option was given.
    pub(crate) fn has(&self, option: &str) -> bool {
        self.values.iter().any(|(at, _)| self.known[*at].means(option))
    }

    /// The value of an option that cannot be left out.
    pub(crate) fn required(&self, option: &str) -> Result<&str, Exit> {
        self.value(option).ok_or_else(|| self.refuse(&format!("argument {} is required", self.forms(option))))
    }

    /// The same for a number.
    pub(crate) fn required_number<N: FromStr>(&self, option: &str) -> Result<N, Exit> {
        let value = self.required(option)?;
        value.parse().map_err(|_| {
            let kind = match size_of::<N>() {
                4 => "Integer (32 bit)",
                _ => "Long (64 bit)",
            };
            self.refuse(&format!("argument {}: could not convert '{value}' to {kind}", self.forms(option)))
        })
    }

    /// The number of an option that can be left out.
    pub(crate) fn number<N: FromStr>(&self, option: &str) -> Result<Option<N>, Exit> {
        self.has(option).then(|| self.required_number(option)).transpose()
    }

    /// Refuses the arguments unless exactly one of these options was given.
    pub(crate) fn one_of(&self, options: &[&str]) -> Result<(), Exit> {
        let given: Vec<&str> =
            options.iter().filter(|option| self.has(option)).map(|option| self.forms(option)).collect();
        match given[..] {
            [_] => Ok(()),
            [] => {
                let all: Vec<&str> = options.iter().map(|option| self.forms(option)).collect();
                Err(self.refuse(&format!("one of the arguments {} is required", all.join(" "))))
            }
            [first, second, ..] => {
                Err(self.refuse(&format!("argument {second}: not allowed with argument {first}")))
            }
        }
    }

    fn forms(&self, option: &str) -> &str {
        self.known.iter().find(|known| known.is(option)).map_or("", |known| &known.forms)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const COMMANDS: Commands = Commands::new(concat!(
        "usage: tool [-h] [--config CONFIG] {list,remove} ...\n\nA tool.\n\nnamed arguments:\n",
        "  -h, --help             show this help message and exit\n",
        "  --config CONFIG        A file.\n",
        "usage: tool list [-h]\n\nnamed arguments:\n",
        "  -h, --help             show this help message and exit\n",
        "usage: tool remove [-h] --id ID\n              [--dry-run]\n\nnamed arguments:\n",
        "  -h, --help             show this help message and exit\n",
        "  --id ID, -i ID         Which one.\n",
        "  --dry-run              Only look.\n",
    ));

    fn read(line: &str) -> Result<Given, String> {
        let words: Vec<String> = line.split_whitespace().map(str::to_owned).collect();
        COMMANDS.read(&words).map_err(last_line)
    }

    fn last_line(exit: Exit) -> String {
        match exit {
            Exit::Terse(text) => text.lines().last().unwrap().to_owned(),
            other => format!("{other:?}"),
        }
    }

    #[test]
    fn a_command_has_options_of_its_own() {
        let given = read("--config=a remove -i 7 --dry-run --config b").unwrap();
        assert_eq!((given.command, given.value("--config")), ("remove", Some("b")));
        assert_eq!(given.required_number::<i32>("--id").map_err(last_line), Ok(7));
        assert!(given.has("--dry-run") && !read("list").unwrap().has("--config"));
    }

    #[test]
    fn what_is_wrong_is_said_in_known_words() {
        assert_eq!(read("").unwrap_err(), "tool: error: too few arguments");
        assert_eq!(read("list --id 1").unwrap_err(), "tool: error: unrecognized arguments: '--id'");
        assert_eq!(
            read("add").unwrap_err(),
            "tool: error: invalid choice: 'add' (choose from 'list', 'remove')"
        );
        let given = read("remove").unwrap();
        assert_eq!(
            given.required("--id").map_err(last_line),
            Err("tool: error: argument --id/-i is required".into())
        );
        assert_eq!(read("remove --id").unwrap_err(), "tool: error: argument --id/-i: expected one argument");
        assert!(read("remove -h").unwrap_err().starts_with("Answer(\"usage: tool remove"));
    }

    #[test]
    fn an_option_is_no_value_and_a_switch_has_none() {
        let missing = "tool: error: argument --id/-i: expected one argument";
        assert_eq!(read("remove --id --dry-run").unwrap_err(), missing);
        assert_eq!(read("remove --id -1").unwrap().value("--id"), Some("-1"));
        assert!(read("remove --dry-run=false").unwrap_err().ends_with("ignore implicit argument 'false'"));
    }

    #[test]
    fn a_newer_option_is_in_the_help_and_leaves_old_beginnings_alone() {
        let read = |commands: Commands, line: &str| {
            commands.read(&line.split(' ').map(str::to_owned).collect::<Vec<_>>()).map_err(last_line)
        };
        let perf = crate::clients::producer_perf::COMMANDS;
        let given = read(perf, "--rec 5 --command-property a=1 b=2 --warm 3").unwrap();
        assert_eq!((given.value("--record-size"), given.value("--warmup-records")), (Some("5"), Some("3")));
        assert_eq!(given.values("--producer-props"), ["a=1", "b=2"]);
        let features = crate::admin::features::COMMANDS;
        assert!(read(features, "describe -h").unwrap_err().contains("--node-id"));
        assert!(read(features, "upgrade --node-id 1").unwrap_err().contains("unrecognized"));
    }

    #[test]
    fn the_beginning_of_an_option_is_enough() {
        let given = read("--conf a remove --dry").unwrap();
        assert!(given.has("--dry-run") && given.has("--config"));
        assert!(read("remove --he").unwrap_err().starts_with("Answer("));
    }
}
