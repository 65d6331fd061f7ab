//! The commands of the shell. Each returns what it prints.

use std::ops::RangeInclusive;

use metadata::MetadataImage;

use super::glob::Part;
use super::nodes::{Node, root};

/// How the shell was started.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Mode {
    /// For one command.
    Alone,
    /// For many commands, one after the other.
    Interactive,
}

/// A command of the shell.
struct Command {
    name: &'static str,
    /// The arguments, as the help shows them.
    arguments: &'static str,
    /// How many arguments it takes.
    count: RangeInclusive<usize>,
    /// Whether it works only in the interactive shell.
    is_interactive: bool,
    about: &'static str,
}

const COMMANDS: &[Command] = &[
    Command {
        name: "cat",
        arguments: "PATH...",
        count: 1..=usize::MAX,
        is_interactive: false,
        about: "Print files.",
    },
    Command {
        name: "cd",
        arguments: "[PATH]",
        count: 0..=1,
        is_interactive: true,
        about: "Go to a directory, or to the root.",
    },
    Command { name: "exit", arguments: "", count: 0..=0, is_interactive: true, about: "Quit." },
    Command {
        name: "find",
        arguments: "[PATH...]",
        count: 0..=usize::MAX,
        is_interactive: false,
        about: "Print every path below a directory.",
    },
    Command {
        name: "help",
        arguments: "",
        count: 0..=0,
        is_interactive: true,
        about: "List these commands.",
    },
    Command {
        name: "history",
        arguments: "[COUNT]",
        count: 0..=1,
        is_interactive: true,
        about: "Print the lines you have entered, or the last COUNT of them.",
    },
    Command {
        name: "ls",
        arguments: "[PATH...]",
        count: 0..=usize::MAX,
        is_interactive: false,
        about: "Print the names in a directory.",
    },
    Command {
        name: "man",
        arguments: "COMMAND",
        count: 1..=1,
        is_interactive: true,
        about: "Explain one command.",
    },
    Command { name: "pwd", arguments: "", count: 0..=0, is_interactive: true, about: "Print where you are." },
    Command {
        name: "tree",
        arguments: "PATH...",
        count: 1..=usize::MAX,
        is_interactive: false,
        about: "Print everything below a directory, including file contents.",
    },
];

impl Command {
    fn synopsis(&self) -> String {
        format!("{} {}", self.name, self.arguments).trim_end().to_owned()
    }

    /// What `man` prints for it, and what it prints with `--help`.
    fn manual(&self) -> String {
        format!("usage: {}\n\n{}\n", self.synopsis(), self.about)
    }
}

/// What `help` prints.
fn overview() -> String {
    let rows = COMMANDS.iter().map(|command| format!("  {:18}{}\n", command.synopsis(), command.about));
    format!("Commands (a PATH can contain wildcards):\n{}", rows.collect::<String>())
}

/// The metadata, and where somebody is in it.
pub(super) struct Shell<'a> {
    image: &'a MetadataImage,
    /// The folders from the root to the current one.
    current: Vec<String>,
    history: Vec<String>,
}

/// A place that was found, with the names of the folders above it.
struct Found<'a> {
    path: Vec<String>,
    node: Node<'a>,
}

impl Found<'_> {
    fn name(&self) -> &str {
        self.path.last().map_or("/", String::as_str)
    }
}

impl<'a> Shell<'a> {
    pub(super) fn new(image: &'a MetadataImage) -> Self {
        Self { image, current: Vec::new(), history: Vec::new() }
    }

    /// Notes a line for `history`.
    pub(super) fn note(&mut self, line: &str) {
        if !line.trim().is_empty() {
            self.history.push(line.to_owned());
        }
    }

    /// Runs a command.
    pub(super) fn run(&mut self, args: &[String], mode: Mode) -> String {
        let Some((name, targets)) = args.split_first() else { return String::new() };
        let known = || COMMANDS.iter().filter(|command| !command.is_interactive || mode == Mode::Interactive);
        let mut begun = known().filter(|command| command.name.starts_with(name.as_str()));
        let found = match (known().find(|command| command.name == name), begun.next(), begun.next()) {
            (Some(found), ..) | (None, Some(found), None) => found,
            _ => {
                let all: Vec<String> = known().map(|command| format!("'{}'", command.name)).collect();
                return format!("invalid choice: '{name}' (choose from {})\n", all.join(", "));
            }
        };

        let Command { name: full_name, count, .. } = found;
        if targets.iter().any(|word| word == "-h" || word == "--help") {
            return found.manual();
        }
        if let Some(option) = targets.iter().find(|word| word.starts_with('-') && word.len() > 1) {
            return format!("unrecognized arguments: '{option}'\n");
        }
        if targets.len() < *count.start() {
            return "too few arguments\n".to_owned();
        }
        if let Some(extra) = targets.get(*count.end()) {
            return format!("unrecognized arguments: '{extra}'\n");
        }
        if full_name != name {
            return format!("invalid choice: '{name}': did you mean '{full_name}'?\n");
        }

        let here = [".".to_owned()];
        let or_here = if targets.is_empty() { &here[..] } else { targets };
        match name.as_str() {
            "cat" => {
                self.each(targets, "cat", ": No such file or directory.", |target, found| match found.node {
                    Node::File(text) => format!("{text}\n"),
                    Node::Dir(_) => format!("cat: {target}: Is a directory\n"),
                    Node::Nothing => String::new(),
                })
            }
            "cd" => self.change_dir(targets.first().map_or("/", String::as_str)),
            "find" => self.each(or_here, "find", ": no such file or directory.", |target, found| {
                let mut text = String::new();
                list_all(target, &found.node, &mut text);
                text
            }),
            "help" => overview(),
            "history" => self.list_history(targets.first()),
            "ls" => self.list(or_here),
            "man" => COMMANDS.iter().find(|command| command.name == targets[0]).map_or_else(
                || format!("man: unknown command {}. Type help to get a list of commands.\n", targets[0]),
                Command::manual,
            ),
            "pwd" => format!("/{}\n", self.current.join("/")),
            "tree" => self.each(targets, "tree", ": No such file or directory.", |_, found| {
                let mut text = String::new();
                print(&found.node, 0, &mut text);
                text
            }),
            _ => String::new(),
        }
    }

    /// Finds everything that a path means. Nothing fits if the result is empty.
    fn find(&self, path: &str) -> Vec<Found<'a>> {
        let mut parts: Vec<&str> = Vec::new();
        if !path.starts_with('/') {
            parts.extend(self.current.iter().map(String::as_str));
        }
        for part in path.split('/').filter(|part| !part.is_empty() && *part != ".") {
            if part == ".." {
                parts.pop();
            } else {
                parts.push(part);
            }
        }

        let mut found = vec![Found { path: Vec::new(), node: root(self.image) }];
        for part in parts.into_iter().map(Part::new) {
            let inside = found.into_iter().flat_map(|Found { path, node }| {
                let children = if let Node::Dir(children) = node { children } else { Vec::new() };
                let fitting = children.into_iter().filter(|(name, _)| part.fits(name));
                let below = fitting.map(|(name, node)| {
                    let path = path.iter().cloned().chain([name]).collect();
                    Found { path, node: node() }
                });
                let below = below.filter(|found| !matches!(found.node, Node::Nothing));
                below.collect::<Vec<_>>()
            });
            found = inside.collect();
        }

        found
    }

    /// Prints something for each place that the targets mean.
    fn each(
        &self,
        targets: &[String],
        command: &str,
        missing: &str,
        print: impl Fn(&str, Found<'a>) -> String,
    ) -> String {
        let of_target = |target: &String| match self.find(target) {
            found if found.is_empty() => {
                crate::output::screen::mark_failed();
                format!("{command}: {target}{missing}\n")
            }
            found => found.into_iter().map(|found| print(target, found)).collect(),
        };
        targets.iter().map(of_target).collect()
    }

    fn change_dir(&mut self, target: &str) -> String {
        let mut text = String::new();
        let found = self.find(target);
        if found.is_empty() {
            return format!("cd: {target}: no such directory.\n");
        }
        for found in found {
            match found.node {
                Node::Dir(_) => self.current = found.path,
                Node::File(_) | Node::Nothing => text.push_str(&format!("cd: {target}: not a directory.\n")),
            }
        }
        text
    }

    fn list_history(&self, count: Option<&String>) -> String {
        let count = match count.map(|count| count.parse::<usize>()) {
            None => usize::MAX,
            Some(Ok(count)) => count,
            Some(Err(_)) => {
                let text = count.map_or("", String::as_str);
                return format!(
                    "argument numEntriesToShow: could not convert '{text}' to Integer (For input string: \"{text}\")\n"
                );
            }
        };
        let skipped = self.history.len().saturating_sub(count);
        let lines = self.history.iter().enumerate().skip(skipped);
        lines.map(|(at, line)| format!("{at:5}  {line}\n")).collect()
    }

    /// Files first, and then what is in each folder.
    fn list(&self, targets: &[String]) -> String {
        let mut text = String::new();
        let mut files = Vec::new();
        let mut dirs = Vec::new();
        for target in targets {
            let found = self.find(target);
            if found.is_empty() {
                text.push_str(&format!("ls: {target}: no such file or directory.\n"));
            }
            for found in found {
                let name = found.name().to_owned();
                match found.node {
                    Node::File(_) => files.push(name),
                    Node::Nothing => {}
                    Node::Dir(children) => {
                        dirs.push((name, children.into_iter().map(|(name, _)| name).collect::<Vec<_>>()));
                    }
                }
            }
        }

        let lines = |names: &[String]| names.iter().map(|name| format!("{name}\n")).collect::<String>();
        text.push_str(&lines(&files));

        let has_titles = !files.is_empty() || dirs.len() > 1;
        let mut is_first = files.is_empty();
        for (name, children) in dirs {
            if has_titles && !children.is_empty() {
                text.push_str(&format!("{}{name}:\n", if is_first { "" } else { "\n" }));
            }
            is_first = false;
            text.push_str(&lines(&children));
        }
        text
    }
}

/// Prints the path of a place, and those of everything below it.
fn list_all(path: &str, node: &Node<'_>, text: &mut String) {
    text.push_str(&format!("{path}\n"));
    if let Node::Dir(children) = node {
        for (name, node) in children {
            let separator = if path == "/" { "" } else { "/" };
            list_all(&format!("{path}{separator}{name}"), &node(), text);
        }
    }
}

/// Prints the content of a place. What is in a folder is indented.
fn print(node: &Node<'_>, depth: usize, text: &mut String) {
    let space = "  ".repeat(depth);
    match node {
        Node::File(content) => text.push_str(&format!("{space}{content}\n")),
        Node::Nothing => {}
        Node::Dir(children) => {
            for (name, node) in children {
                text.push_str(&format!("{space}{name}:\n"));
                print(&node(), depth + 1, text);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn paths_are_resolved_from_the_current_directory() {
        let image = MetadataImage::empty();
        let mut shell = Shell::new(&image);
        let mut run = |line: &str| {
            let args: Vec<String> = line.split(' ').map(str::to_owned).collect();
            shell.run(&args, Mode::Interactive)
        };
        assert_eq!(run("ls"), "image\nlocal\n");
        assert_eq!(run("cd image/topics") + &run("pwd"), "/image/topics\n");
        assert_eq!(
            run("ls . ../producer*"),
            ".:\nbyId\nbyName\n\nproducerIds:\nnextProducerId\n".replace(".:", "topics:")
        );
        assert_eq!(run("cat ../producerIds/nextProducerId"), "0\n");
        assert_eq!(run("tree /image/producerIds"), "nextProducerId:\n  0\n");
        assert_eq!(run("find /local/version"), "/local/version\n");
        assert_eq!(run("man cat"), "usage: cat PATH...\n\nPrint files.\n");
        assert_eq!(run("cat -h"), run("man cat"));
        assert!(run("help").contains("\n  tree PATH... "));
        assert_eq!(run("cat"), "too few arguments\n");
        assert_eq!(run("tre /"), "invalid choice: 'tre': did you mean 'tree'?\n");
    }
}
