//! Checks the option tables of all tools.

use std::collections::BTreeSet;

use super::option::{Arity, Opt, Origin, Presence, Rewrite};
use super::{Syntax, jopt};

/// The options of Apache Kafka's tools. The file describes its own format.
const KAFKA_OPTIONS: &str = include_str!("../../../../tests/testdata/tool-options.txt");

fn tools() -> impl Iterator<Item = (&'static str, Syntax)> {
    crate::NAMES.iter().map(|name| (*name, crate::syntax(name).unwrap()))
}

/// The table of a tool and those of its subcommands, each with a title such as `kafka-cluster unregister`.
fn tables(tool: &str, syntax: Syntax) -> Vec<(String, &'static [Opt])> {
    let mut tables = vec![(tool.to_owned(), syntax.options())];
    if let Syntax::Commands(commands) = syntax {
        tables.extend(
            commands.commands.iter().map(|command| (format!("{tool} {}", command.name), command.options)),
        );
    }
    tables
}

/// An option in the format of [`KAFKA_OPTIONS`].
fn listed(option: &Opt) -> String {
    let short = option.short.map(|short| format!(" {short}")).unwrap_or_default();
    let value = match option.arity {
        Arity::Zero => "",
        Arity::ZeroOrOne => " [VALUE]",
        Arity::One => " VALUE",
        Arity::OneOrMore => " VALUE...",
    };
    format!("--{}{short}{value}", option.name)
}

#[test]
fn tools_have_the_same_options_as_apache_kafka() {
    let mut kafkas = BTreeSet::new();
    let mut title = "";
    for line in KAFKA_OPTIONS.lines().filter(|line| !line.is_empty() && !line.starts_with('#')) {
        match line.strip_prefix("  ") {
            Some(option) => kafkas.insert(format!("{title} {option}")),
            None => {
                title = line;
                kafkas.insert(title.to_owned())
            }
        };
    }

    let mut ours = BTreeSet::new();
    // The tools for schemas share the tables of the console producer and consumer.
    let is_kafkas = |tool: &str| !tool.contains("-console-") || tool.starts_with("kafka-console-");
    for (title, options) in
        tools().filter(|(tool, _)| is_kafkas(tool)).flat_map(|(tool, syntax)| tables(tool, syntax))
    {
        let options = options.iter().filter(|option| option.name != Opt::JSON.name);
        ours.extend(options.map(|option| format!("{title} {}", listed(option))));
        ours.insert(title);
    }

    let missing: Vec<_> = kafkas.difference(&ours).collect();
    let extra: Vec<_> = ours.difference(&kafkas).collect();
    assert!(missing.is_empty() && extra.is_empty(), "missing: {missing:#?}\nextra: {extra:#?}");
}

#[test]
fn every_tool_has_examples_that_parse() {
    for (tool, syntax) in tools() {
        let examples = match syntax {
            Syntax::Options(usage) => usage.examples,
            Syntax::Commands(commands) => commands.examples,
            Syntax::Positional => continue,
        };
        assert!(!examples.is_empty(), "{tool} has no example");

        for example in examples {
            assert!(!example.contains(['\'', '"', '*', '[']), "{example} needs a shell to split it");
            let args: Vec<String> = example.split(' ').map(str::to_owned).collect();
            assert_eq!(args[0], tool);
            let mut options = syntax.options().to_vec();
            match syntax {
                Syntax::Options(usage) => drop(jopt::Options::read(usage, &args[1..]).expect(example)),
                Syntax::Commands(commands) => {
                    let parsed = commands.read(&args[1..]).expect(example);
                    options
                        .extend(commands.command(parsed.command).map_or(&[][..], |command| command.options));
                }
                Syntax::Positional => {}
            }

            // The parsers leave most required options to the tools.
            let is_present = |option: &Opt| args.iter().any(|word| option.is(word));
            for option in options.iter().filter(|option| option.presence == Presence::Required) {
                assert!(is_present(option), "{example}: --{} is missing", option.name);
            }
        }
    }
}

#[test]
fn every_help_fits_in_80_columns() {
    let help = "--help".to_owned();
    let mut exits = Vec::new();
    for (_, syntax) in tools() {
        match syntax {
            Syntax::Options(usage) => {
                exits.push(jopt::Options::read(usage, std::slice::from_ref(&help)).unwrap_err());
            }
            Syntax::Commands(commands) => {
                exits.push(jopt::Exit::Output(commands.help()));
                for command in commands.commands {
                    exits.push(commands.read(&[command.name.to_owned(), help.clone()]).unwrap_err());
                }
            }
            Syntax::Positional => {}
        }
    }

    for exit in exits {
        let (jopt::Exit::Terse(text) | jopt::Exit::Output(text)) = &exit else { panic!("{exit:?}") };
        for line in text.lines() {
            assert!(line.len() <= 80, "{line}");
        }
    }
}

#[test]
fn option_names_are_unique_within_a_table() {
    for (title, options) in tools().flat_map(|(tool, syntax)| tables(tool, syntax)) {
        let names: BTreeSet<&str> = options.iter().map(|option| option.name).collect();
        assert_eq!(names.len(), options.len(), "{title}");
    }
}

#[test]
fn renamed_options_refer_to_a_current_option_with_the_same_arity() {
    for (tool, syntax) in tools() {
        let tables = tables(tool, syntax);
        let all = || tables.iter().flat_map(|(_, options)| *options);
        for option in all() {
            let (Origin::NewerNameOf(name) | Origin::Rewritten(Rewrite::Option(name))) = option.origin else {
                continue;
            };
            let target = all().find(|target| target.name == name && target.origin == Origin::Current);
            assert_eq!(target.map(|target| target.arity), Some(option.arity), "{tool} --{}", option.name);
        }
    }
}

#[test]
fn option_tables_use_only_features_that_their_parser_supports() {
    for (tool, syntax) in tools() {
        for option in tables(tool, syntax).into_iter().flat_map(|(_, options)| options) {
            let needs_jopt = option.arity == Arity::ZeroOrOne
                || option.default.is_some()
                || option.presence == Presence::RequiredByParser;
            let needs_argparse = option.arity == Arity::OneOrMore
                || option.short.is_some()
                || option.presence == Presence::Alternative;
            let is_unsupported =
                if matches!(syntax, Syntax::Options(_)) { needs_argparse } else { needs_jopt };
            assert!(!is_unsupported, "{tool} --{}", option.name);
        }
    }
}
