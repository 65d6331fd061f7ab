//! The arguments of tools that have commands of their own, such as `kafka-cluster unregister --id 1`, with
//! the messages of argparse4j, which these tools of Apache Kafka use.
//!
//! An option of the tool itself can also follow the subcommand, and a long option can be abbreviated to a
//! unique prefix.

use std::str::FromStr;

use crate::args::help;
use crate::args::jopt::Exit;
use crate::args::option::{Arity, Opt, Origin, Presence};
use crate::output::advice;

/// The command line of a tool that has options, and possibly subcommands or positional arguments.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Commands {
    /// The name that Apache Kafka's tool uses in its error messages. It can differ from the name of the
    /// script.
    pub(crate) program: &'static str,
    /// What the tool does.
    pub(crate) about: &'static str,
    /// The options of the tool itself, which every subcommand accepts too.
    pub(crate) options: &'static [Opt],
    /// The subcommands. If there are any, one must be given.
    pub(crate) commands: &'static [Command],
    /// The placeholder for the positional arguments, if the tool takes any.
    pub(crate) positional: Option<&'static str>,
    /// Complete command lines for the help.
    pub(crate) examples: &'static [&'static str],
}

/// A subcommand.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Command {
    pub(crate) name: &'static str,
    pub(crate) about: &'static str,
    pub(crate) options: &'static [Opt],
}

/// The parsed arguments of a tool.
#[derive(Debug)]
pub(crate) struct ParsedArgs {
    tool: Commands,
    /// The name of the subcommand, or empty if there is none.
    pub(crate) command: &'static str,
    /// The options of the tool and of the subcommand.
    known: Vec<&'static Opt>,
    values: Vec<(&'static Opt, Option<String>)>,
    /// The positional arguments.
    pub(crate) args: Vec<String>,
}

/// An option as error messages name it, such as `--id/-i`. Kafka's tools put the short form of a flag first.
fn label(option: &Opt) -> String {
    match option.short {
        None => option.long_form(),
        Some(short) if option.arity == Arity::Zero => format!("{short}/--{}", option.name),
        Some(short) => format!("--{}/{short}", option.name),
    }
}

/// Whether `option` has the form `name`, or is a newer name for the option that does.
fn means(option: &Opt, name: &str) -> bool {
    match option.origin {
        Origin::NewerNameOf(old) if name.strip_prefix("--") == Some(old) => true,
        _ => option.is(name),
    }
}

/// The parts of a synopsis for the options that cannot be omitted.
fn mandatory(options: &[Opt]) -> Vec<String> {
    let with_presence = |presence| -> Vec<String> {
        options.iter().filter(|option| option.presence == presence).map(help::with_value).collect()
    };

    let mut parts = with_presence(Presence::Required);
    let alternatives = with_presence(Presence::Alternative);
    if !alternatives.is_empty() {
        parts.push(format!("({})", alternatives.join(" | ")));
    }
    parts
}

/// Whether a word is meant as an option. It is never the value of another one, even if that has none.
fn is_option(word: &str) -> bool {
    word.len() > 1 && word.starts_with('-') && word.parse::<f64>().is_err()
}

impl Commands {
    /// The subcommand with this name.
    pub(crate) fn command(self, name: &str) -> Option<&'static Command> {
        self.commands.iter().find(|command| command.name == name)
    }

    /// What `--help` prints before a subcommand is named.
    pub(crate) fn help(self) -> String {
        let mut parts = vec![self.synopsis(None), help::paragraph(self.about)];
        if !self.commands.is_empty() {
            let mut rows = vec![help::row("Command", "Description"), help::row("-------", "-----------")];
            rows.extend(self.commands.iter().map(|command| help::row(command.name, command.about)));
            parts.push(rows.join("\n"));
            parts.push("Add --help after a command to see its options.".to_owned());
        }
        parts.push(help::options(self.options));
        parts.push(help::examples(self.examples));
        parts.join("\n\n")
    }

    /// What `--help` prints after a subcommand.
    fn command_help(self, command: &Command) -> String {
        let options = help::options(command.options.iter().chain(self.options));
        [self.synopsis(Some(command)), help::paragraph(command.about), options].join("\n\n")
    }

    /// The `usage:` line of the tool, or of one of its subcommands.
    fn synopsis(self, command: Option<&Command>) -> String {
        let mut parts = vec![self.program.to_owned()];
        parts.extend(mandatory(self.options));
        if let Some(command) = command {
            parts.push(command.name.to_owned());
            parts.extend(mandatory(command.options));
        } else if !self.commands.is_empty() {
            parts.push("COMMAND".to_owned());
        }
        parts.push("[OPTIONS]".to_owned());
        parts.extend(self.positional.map(str::to_owned));
        help::synopsis(&parts)
    }

    /// Parses the arguments of a tool, and handles `--help`.
    pub(crate) fn read(self, arguments: &[String]) -> Result<ParsedArgs, Exit> {
        let known = self.options.iter().filter(|option| option.is_parsed()).collect();
        let mut parsed = ParsedArgs { tool: self, command: "", known, values: Vec::new(), args: Vec::new() };

        let mut arguments = arguments.iter().peekable();
        while let Some(argument) = arguments.next() {
            // The first word without a dash is the subcommand.
            if !argument.starts_with('-') && parsed.lacks_command() {
                parsed.choose_command(argument)?;
                continue;
            }
            if !argument.starts_with('-') && self.positional.is_some() {
                parsed.args.push(argument.clone());
                continue;
            }

            let (form, value) = argument.split_once('=').map_or((&**argument, None), |(f, v)| (f, Some(v)));
            let option = parsed.find(form, argument)?;
            if option.name == Opt::HELP.name {
                let command = self.command(parsed.command);
                return Err(Exit::Output(
                    command.map_or_else(|| self.help(), |command| self.command_help(command)),
                ));
            }

            // The value follows an equals sign, or is the next word.
            let has_value = option.arity != Arity::Zero;
            let value = match value {
                None if has_value => arguments.next_if(|next| !is_option(next)).cloned(),
                Some(value) if !has_value => {
                    let message = format!("argument {}: ignore implicit argument '{value}'", label(option));
                    return Err(parsed.usage_failure(&message));
                }
                value => value.map(str::to_owned),
            };
            if has_value && value.is_none() {
                return Err(
                    parsed.usage_failure(&format!("argument {}: expected one argument", label(option)))
                );
            }
            parsed.values.push((option, value));

            while option.arity == Arity::OneOrMore
                && let Some(next) = arguments.next_if(|next| !next.starts_with('-'))
            {
                parsed.values.push((option, Some(next.clone())));
            }
        }

        if parsed.lacks_command() {
            return Err(parsed.usage_failure("too few arguments"));
        }
        Ok(parsed)
    }
}

impl ParsedArgs {
    /// Whether the tool needs a subcommand, and none has been read yet.
    fn lacks_command(&self) -> bool {
        self.command.is_empty() && !self.tool.commands.is_empty()
    }

    /// Selects a subcommand, whose options are accepted from here on.
    fn choose_command(&mut self, name: &str) -> Result<(), Exit> {
        let Some(command) = self.tool.command(name) else {
            let names = self.tool.commands.iter().map(|command| command.name);
            advice::did_you_mean(name, names.clone());
            let choices = names.map(|name| format!("'{name}'")).collect::<Vec<_>>().join(", ");
            return Err(self.usage_failure(&format!("invalid choice: '{name}' (choose from {choices})")));
        };

        self.command = command.name;
        self.known.extend(command.options);
        Ok(())
    }

    /// Finds an option by its long or short form, or by a unique prefix of its long form.
    fn find(&self, form: &str, argument: &str) -> Result<&'static Opt, Exit> {
        if let Some(option) = self.known.iter().find(|known| known.is(form)) {
            return Ok(option);
        }

        let mut matches = self.known.clone();
        matches.retain(|known| form.len() > 2 && known.long_form().starts_with(form));
        // A newer option must not make an abbreviation ambiguous that existing scripts use.
        if matches.iter().any(|known| !known.is_newer()) {
            matches.retain(|known| !known.is_newer());
        }

        match matches[..] {
            [option] => Ok(option),
            [] => {
                let long_forms: Vec<String> = self.known.iter().map(|known| known.long_form()).collect();
                let short_forms = self.known.iter().filter_map(|known| known.short);
                advice::did_you_mean(form, long_forms.iter().map(String::as_str).chain(short_forms));
                Err(self.usage_failure(&format!("unrecognized arguments: '{argument}'")))
            }
            _ => {
                let names = matches.iter().map(|known| known.long_form()).collect::<Vec<_>>().join(", ");
                Err(self.usage_failure(&format!("ambiguous option: {form} could match {names}")))
            }
        }
    }

    /// An error that prints the `usage:` line, and then this message.
    pub(crate) fn usage_failure(&self, message: &str) -> Exit {
        let synopsis = self.tool.synopsis(self.tool.command(self.command));
        Exit::Terse(format!("{synopsis}\n{}: error: {message}", self.tool.program))
    }

    /// Every value of an option.
    pub(crate) fn values(&self, option: &str) -> Vec<&str> {
        debug_assert!(self.known.iter().any(|known| known.is(option)), "the tool does not declare {option}");
        let values = self.values.iter().filter(|(known_option, _)| means(known_option, option));
        values.filter_map(|(_, value)| value.as_deref()).collect()
    }

    /// The value of an option. If it is repeated, the last value wins.
    pub(crate) fn value(&self, option: &str) -> Option<&str> {
        self.values(option).pop()
    }

    /// Whether an option was given.
    pub(crate) fn has(&self, option: &str) -> bool {
        self.values.iter().any(|(known_option, _)| means(known_option, option))
    }

    /// The value of an option that cannot be left out.
    pub(crate) fn required(&self, option: &str) -> Result<&str, Exit> {
        self.value(option)
            .ok_or_else(|| self.usage_failure(&format!("argument {} is required", self.label(option))))
    }

    /// The same for a number.
    pub(crate) fn required_number<N: FromStr>(&self, option: &str) -> Result<N, Exit> {
        let value = self.required(option)?;
        value.parse().map_err(|_| {
            let kind = match size_of::<N>() {
                4 => "Integer (32 bit)",
                _ => "Long (64 bit)",
            };
            self.usage_failure(&format!(
                "argument {}: could not convert '{value}' to {kind}",
                self.label(option)
            ))
        })
    }

    /// The number of an option that can be left out.
    pub(crate) fn number<N: FromStr>(&self, option: &str) -> Result<Option<N>, Exit> {
        self.has(option).then(|| self.required_number(option)).transpose()
    }

    /// Refuses the arguments unless exactly one of these options was given.
    pub(crate) fn one_of(&self, options: &[&str]) -> Result<(), Exit> {
        let present: Vec<String> =
            options.iter().filter(|option| self.has(option)).map(|option| self.label(option)).collect();
        match &present[..] {
            [_] => Ok(()),
            [] => {
                let all: Vec<String> = options.iter().map(|option| self.label(option)).collect();
                Err(self.usage_failure(&format!("one of the arguments {} is required", all.join(" "))))
            }
            [first, second, ..] => {
                Err(self.usage_failure(&format!("argument {second}: not allowed with argument {first}")))
            }
        }
    }

    fn label(&self, option: &str) -> String {
        self.known.iter().find(|known| known.is(option)).map(|known| label(known)).unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const COMMANDS: Commands = Commands {
        program: "tool",
        about: "A tool.",
        options: &[Opt::HELP.short("-h"), Opt::text("config", "FILE", "A file.")],
        commands: &[
            Command { name: "list", about: "List them.", options: &[] },
            Command {
                name: "remove",
                about: "Remove one.",
                options: &[
                    Opt::int("id", "ID", "Which one.").short("-i").required(),
                    Opt::flag("dry-run", "Only look."),
                ],
            },
        ],
        positional: None,
        examples: &["tool list"],
    };

    fn read(line: &str) -> Result<ParsedArgs, String> {
        let args: Vec<String> = line.split_whitespace().map(str::to_owned).collect();
        COMMANDS.read(&args).map_err(last_line)
    }

    fn last_line(exit: Exit) -> String {
        match exit {
            Exit::Terse(text) => text.lines().last().unwrap().to_owned(),
            other => format!("{other:?}"),
        }
    }

    #[test]
    fn subcommand_accepts_its_own_options_and_those_of_the_tool() {
        let parsed = read("--config=a remove -i 7 --dry-run --config b").unwrap();
        assert_eq!((parsed.command, parsed.value("--config")), ("remove", Some("b")));
        assert_eq!(parsed.required_number::<i32>("--id").map_err(last_line), Ok(7));
        assert!(parsed.has("--dry-run") && !read("list").unwrap().has("--config"));
    }

    #[test]
    fn error_messages_match_argparse4j() {
        assert_eq!(read("").unwrap_err(), "tool: error: too few arguments");
        assert_eq!(read("list --id 1").unwrap_err(), "tool: error: unrecognized arguments: '--id'");
        assert_eq!(
            read("add").unwrap_err(),
            "tool: error: invalid choice: 'add' (choose from 'list', 'remove')"
        );
        let parsed = read("remove").unwrap();
        assert_eq!(
            parsed.required("--id").map_err(last_line),
            Err("tool: error: argument --id/-i is required".into())
        );
        assert_eq!(read("remove --id").unwrap_err(), "tool: error: argument --id/-i: expected one argument");
        assert!(read("remove -h").unwrap_err().starts_with("Output(\"usage: tool remove --id ID [OPTIONS]"));
    }

    /// The next option is not taken as the value, but a negative number is. A value for a flag is also
    /// rejected.
    #[test]
    fn missing_option_value_is_rejected() {
        let missing = "tool: error: argument --id/-i: expected one argument";
        assert_eq!(read("remove --id --dry-run").unwrap_err(), missing);
        assert_eq!(read("remove --id -1").unwrap().value("--id"), Some("-1"));
        assert!(read("remove --dry-run=false").unwrap_err().ends_with("ignore implicit argument 'false'"));
    }

    #[test]
    fn newer_options_work_without_making_old_abbreviations_ambiguous() {
        let read = |commands: Commands, line: &str| {
            commands.read(&line.split(' ').map(str::to_owned).collect::<Vec<_>>()).map_err(last_line)
        };
        let perf = crate::clients::producer_perf::COMMANDS;
        let parsed = read(perf, "--rec 5 --command-property a=1 b=2 --warm 3").unwrap();
        assert_eq!((parsed.value("--record-size"), parsed.value("--warmup-records")), (Some("5"), Some("3")));
        assert_eq!(parsed.values("--producer-props"), ["a=1", "b=2"]);
        let features = crate::admin::features::COMMANDS;
        assert!(read(features, "describe -h").unwrap_err().contains("--node-id"));
        assert!(read(features, "upgrade --node-id 1").unwrap_err().contains("unrecognized"));
    }

    #[test]
    fn option_can_be_abbreviated_to_a_unique_prefix() {
        let parsed = read("--conf a remove --dry").unwrap();
        assert!(parsed.has("--dry-run") && parsed.has("--config"));
        assert!(read("remove --he").unwrap_err().starts_with("Output("));
    }
}
