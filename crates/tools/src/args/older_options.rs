//! Rewrites the options of Apache Kafka 2 and 3 that Kafka 4 has renamed or removed, before the parser sees
//! them.
//!
//! The tools declare them with [`Opt::rewritten`]. Options without a current equivalent, such as
//! `--zookeeper`, are marked with [`Opt::older`] instead, and reach the tool unchanged.

use super::Syntax;
use crate::args::option::{Arity, Opt, Origin, Rewrite};

/// An option together with its value, or any other word.
struct Argument<'a> {
    /// The name of the option, without dashes.
    name: Option<&'a str>,
    rewrite: Option<Rewrite>,
    tokens: &'a [String],
}

/// Returns the arguments with the old options replaced by their current equivalents.
pub(crate) fn rewrite(syntax: Syntax, arguments: &[String]) -> Vec<String> {
    let all = split(syntax, arguments);
    let mut rewritten = Vec::new();
    for Argument { rewrite, tokens, .. } in &all {
        match *rewrite {
            None => rewritten.extend_from_slice(tokens),
            Some(Rewrite::Option(new)) if all.iter().all(|argument| argument.name != Some(new)) => {
                let value = tokens[0].find('=').map_or("", |at| &tokens[0][at..]);
                rewritten.push(format!("--{new}{value}"));
                rewritten.extend_from_slice(&tokens[1..]);
            }
            Some(Rewrite::Command(command)) => rewritten.push(command.to_owned()),
            Some(Rewrite::Option(_) | Rewrite::Nothing) => {}
        }
    }
    rewritten
}

/// Keeps each value with its option, since a value may look like an old option.
fn split<'a>(syntax: Syntax, mut rest: &'a [String]) -> Vec<Argument<'a>> {
    let mut all = Vec::new();
    while let Some(word) = rest.first() {
        let without_dashes = word.strip_prefix("--").or(word.strip_prefix('-'));
        let name = without_dashes.and_then(|option| option.split('=').next());
        let option = syntax.options().iter().find(|option| Some(option.name) == name);
        let rewrite = match option {
            Some(Opt { origin: Origin::Rewritten(rewrite), .. }) => Some(*rewrite),
            _ => None,
        };

        // Only joptsimple takes the next word as a value even if it looks like an option.
        let takes_any_word = rewrite.is_some() || matches!(syntax, Syntax::Options(_));
        let has_value = takes_any_word && option.is_some_and(|option| option.arity == Arity::One);
        let count = if word == "--" { rest.len() } else { 1 + usize::from(has_value && !word.contains('=')) };

        let (tokens, after) = rest.split_at(count.min(rest.len()));
        all.push(Argument { name, rewrite, tokens });
        rest = after;
    }
    all
}

#[cfg(test)]
mod tests {
    use super::*;

    fn rewritten(tool: &str, line: &str) -> String {
        let tokens: Vec<String> = line.split(' ').map(str::to_owned).collect();
        rewrite(crate::syntax(tool).unwrap(), &tokens).join(" ")
    }

    #[test]
    fn old_options_are_replaced_by_their_current_equivalents() {
        let producer = |line| rewritten("kafka-console-producer", line);
        assert_eq!(producer("--broker-list a:1 --sync"), "--bootstrap-server a:1 --sync");
        assert_eq!(producer("-broker-list=a:1 --sync"), "--bootstrap-server=a:1 --sync");
        assert_eq!(producer("--broker-list a:1 --bootstrap-server b:2"), "--bootstrap-server b:2");
        assert_eq!(producer("--broker-list"), "--bootstrap-server");
        assert_eq!(rewritten("kafka-get-offsets", "--offsets 1 --max-wait-ms=5 --time -1"), "--time -1");
        assert_eq!(
            rewritten("kafka-features", "--bootstrap-server a:1 --describe"),
            "--bootstrap-server a:1 describe"
        );
    }

    /// An option's value is left alone even if it looks like an old option.
    #[test]
    fn only_the_tools_own_old_options_are_rewritten() {
        assert_eq!(rewritten("kafka-topics", "--topic --force --force"), "--topic --force");
        assert_eq!(rewritten("kafka-log-dirs", "--broker-list 1"), "--broker-list 1");
    }
}
