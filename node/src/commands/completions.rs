//! Shell completion.
//!
//! `minikafka completions bash` prints a script for the shell. The script calls `minikafka complete` to get
//! the candidates, so it can complete all options of `minikafka` and Kafka's tools, and the cluster's topics
//! and groups.

use std::process::ExitCode;

use clap::{Command, CommandFactory, ValueEnum};
use tools::Candidate;

use crate::cli::{Cli, Shell};
use crate::commands::names;

/// The templates of the completion scripts. `{program}` stands for this executable's path, and `{names}` for
/// the commands to complete: `minikafka` and Kafka's tools.
const BASH: &str = r#"_minikafka() {
    local word
    COMPREPLY=()
    while IFS= read -r word; do
        COMPREPLY+=("$word")
    done <<< "$({program} complete bash "${COMP_LINE:0:COMP_POINT}" 2>/dev/null)"
    [[ -n "${COMPREPLY[0]}" ]] || COMPREPLY=()
}
complete -o default -F _minikafka {names}
"#;
const ZSH: &str = r#"_minikafka() {
    local -a found
    found=("${(@f)$({program} complete zsh "${(j: :)words[1,CURRENT]}" 2>/dev/null)}")
    if [[ -n "${found[1]}" ]]; then _describe '' found; else _files; fi
}
compdef _minikafka {names}
"#;
const FISH: &str = r#"function __minikafka
    {program} complete fish (commandline -cp) 2>/dev/null
end
for name in {names}
    complete -c $name -a '(__minikafka)'
end
"#;

/// Prints the script for a shell.
pub(crate) fn print_script(shell: Shell) -> ExitCode {
    let script = match shell {
        Shell::Bash => BASH,
        Shell::Zsh => ZSH,
        Shell::Fish => FISH,
    };
    let program = crate::process::limits::program()
        .map_or_else(|_| "minikafka".into(), |path| path.display().to_string());
    let program = format!("'{}'", program.replace('\'', r"'\''"));
    let tools = tools::NAMES.iter().map(|name| format!(" {name} {name}.sh")).collect::<String>();
    print!("{}", script.replace("{program}", &program).replace("{names}", &format!("minikafka{tools}")));
    ExitCode::SUCCESS
}

/// Prints the completions for a partial command line.
pub(crate) fn complete(shell: Shell, line: &str) -> ExitCode {
    let line = Line::read(line);
    for text in candidates(&line.args).iter().filter_map(|candidate| text(shell, &line, candidate)) {
        println!("{text}");
    }
    ExitCode::SUCCESS
}

/// A command line up to the cursor.
struct Line {
    /// The words without their quotes. `--option=value` is two words. The last word is the one to complete.
    args: Vec<String>,
    /// How many bytes at the start of the last word bash leaves in place. Bash replaces only the text after a
    /// colon, an equals sign or an open quote.
    prefix_len: usize,
    /// The quote that is still open.
    quote: Option<char>,
}

impl Line {
    /// Splits a command line into words, following the shell's rules for quotes and backslashes.
    fn read(text: &str) -> Self {
        let (mut args, mut word, mut quote) = (Vec::new(), String::new(), None);
        let (mut after_break, mut after_quote) = (0, 0);
        let mut characters = text.chars();
        while let Some(character) = characters.next() {
            let ends_word = character.is_whitespace() || (character == '=' && word.starts_with("--"));
            match (quote, character) {
                (None | Some('"'), '\\') => word.extend(characters.next()),
                (None, '"' | '\'') => (quote, after_quote) = (Some(character), word.len()),
                (Some(open), _) if open == character => quote = None,
                (None, _) if ends_word => {
                    args.push(std::mem::take(&mut word));
                    after_break = 0;
                }
                (None, ':' | '=') => {
                    word.push(character);
                    after_break = word.len();
                }
                _ => word.push(character),
            }
        }

        // Keep the last word even if it is empty, because the cursor is in it.
        args.retain(|word| !word.is_empty());
        args.push(word);
        Self { args, prefix_len: if quote.is_some() { after_quote } else { after_break }, quote }
    }
}

/// Formats a candidate for the shell. Returns `None` if it cannot be inserted safely.
///
/// Any client can choose a group's name, so the shell must never interpret a candidate as a command.
fn text(shell: Shell, line: &Line, candidate: &Candidate) -> Option<String> {
    let Candidate { word, about } = candidate;
    if word.contains(char::is_control) {
        return None;
    }
    match shell {
        Shell::Bash => for_bash(word.get(line.prefix_len..)?, line.quote),
        Shell::Zsh if about.is_empty() => Some(word.replace(':', r"\:")),
        Shell::Zsh => Some(format!("{}:{about}", word.replace(':', r"\:"))),
        Shell::Fish => Some(format!("{word}\t{about}")),
    }
}

/// Escapes a candidate for bash, which unlike zsh and fish inserts it verbatim. Inside quotes, a candidate with
/// a special character is dropped instead.
fn for_bash(word: &str, quote: Option<char>) -> Option<String> {
    let special = match quote {
        Some('"') => "\"$`\\!",
        Some(_) => "'",
        None => {
            let is_plain = |character: char| character.is_alphanumeric() || "-_./,:=".contains(character);
            let escaped = |character| (!is_plain(character)).then_some('\\').into_iter().chain([character]);
            return Some(word.chars().flat_map(escaped).collect());
        }
    };
    (!word.contains(|character: char| special.contains(character))).then(|| word.to_owned())
}

fn candidates(args: &[String]) -> Vec<Candidate> {
    let is_tool = |at: usize| args.len() > at + 1 && tools::is_tool(&names::name_of(args[at].as_ref()));
    let from = usize::from(!is_tool(0) && is_tool(1));
    if is_tool(from) {
        let mut args = args[from..].to_vec();
        args[0] = names::name_of(args[0].as_ref());
        return tools::complete(&args);
    }
    own_candidates(args)
}

/// Returns the candidates for a command line of `minikafka` itself, rather than of a Kafka tool.
fn own_candidates(args: &[String]) -> Vec<Candidate> {
    let [_, before @ .., last] = args else { return Vec::new() };

    // Descend to the innermost subcommand that has been typed.
    let root = Cli::command();
    let mut command: &Command = &root;
    for word in before {
        command = command.find_subcommand(word).unwrap_or(command);
    }

    // After an option that takes a value, offer its values. Otherwise, offer the subcommands and options.
    let candidate =
        |word: String, about: Option<String>| Candidate { word, about: about.unwrap_or_default() };
    let option = |word: &String| {
        let long = word.strip_prefix("--")?;
        command.get_arguments().find(|arg| arg.get_long() == Some(long) && arg.get_action().takes_values())
    };
    let mut all: Vec<Candidate> = match before.last().and_then(option) {
        Some(option) => {
            let values = option.get_possible_values();
            values.iter().map(|value| candidate(value.get_name().to_owned(), None)).collect()
        }
        None => {
            let commands = command.get_subcommands().filter(|command| !command.is_hide_set());
            let commands = commands.map(|command| {
                candidate(command.get_name().to_owned(), command.get_about().map(ToString::to_string))
            });
            let options = command.get_arguments().filter(|arg| !arg.is_hide_set());
            let options = options.filter_map(|arg| {
                Some(candidate(format!("--{}", arg.get_long()?), arg.get_help().map(ToString::to_string)))
            });
            let tools = tools::NAMES.iter().filter(|_| before.is_empty());
            let tools = tools.map(|name| candidate((*name).to_owned(), None));
            let shells = Shell::value_variants().iter().filter(|_| command.get_name() == "completions");
            let shells = shells
                .filter_map(|shell| Some(candidate(shell.to_possible_value()?.get_name().to_owned(), None)));
            commands.chain(tools).chain(shells).chain(options).collect()
        }
    };

    all.retain(|candidate| candidate.word.starts_with(last.as_str()));
    all
}

#[cfg(test)]
mod tests {
    use super::*;

    fn args(line: &str) -> Vec<String> {
        let args: Vec<String> = line.split(' ').map(str::to_owned).collect();
        candidates(&args).into_iter().map(|candidate| candidate.word).collect()
    }

    #[test]
    fn commands_tools_and_options_are_completed() {
        assert_eq!(args("minikafka zoo"), ["zookeeper"]);
        assert_eq!(args("minikafka kafka-top"), ["kafka-topics"]);
        assert_eq!(args("minikafka dev --bro"), ["--brokers"]);
        assert_eq!(args("minikafka dev --log-format "), ["text", "json"]);
        assert_eq!(args("minikafka completions z"), ["zsh"]);
        let same = args("minikafka kafka-topics.sh --repl");
        assert_eq!((same.len(), &same), (2, &args("/opt/bin/kafka-topics --repl")));
    }

    fn inserted(shell: Shell, line: &str, word: &str) -> Option<String> {
        let candidate = Candidate { word: word.to_owned(), about: "An address.".to_owned() };
        text(shell, &Line::read(line), &candidate)
    }

    #[test]
    fn completions_use_the_format_of_each_shell() {
        let form = |shell, line| inserted(shell, line, "localhost:9092").unwrap();
        assert_eq!(form(Shell::Bash, "localhost:9"), "9092");
        assert_eq!(form(Shell::Zsh, ""), r"localhost\:9092:An address.");
        assert_eq!(form(Shell::Fish, ""), "localhost:9092\tAn address.");
    }

    #[test]
    fn command_line_is_split_into_words_with_shell_quoting_rules() {
        let line = Line::read(r#"tool  --server="a:1" --group my\ 'gr"#);
        assert_eq!(line.args, ["tool", "--server", "a:1", "--group", "my gr"]);
        assert_eq!((line.prefix_len, line.quote), (3, Some('\'')));
        assert_eq!(Line::read("tool --topic=").args, ["tool", "--topic", ""]);
    }

    #[test]
    fn completions_escape_or_omit_shell_metacharacters() {
        let bash = |line, word| inserted(Shell::Bash, line, word);
        assert_eq!(bash("--group a", "a$(b c);*").as_deref(), Some(r"a\$\(b\ c\)\;\*"));
        assert_eq!(bash("--group \"a", "a b").as_deref(), Some("a b"));
        assert_eq!(bash("--group \"a", "a$(b)"), None);
        assert_eq!(bash("--group 'a", "a';b"), None);
        assert_eq!(bash("--group a", "a\nb"), None);
    }
}
