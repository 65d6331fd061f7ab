//! Tests of a state machine as scripts with recorded traces.
//!
//! A script has blocks of commands, each followed by `---` and the output of those commands. An empty line ends a
//! block, and comments start with `#`. `UPDATE_SCRIPTS=1` rewrites the files with the current output.

#![allow(clippy::unwrap_used, reason = "only tests use this crate")]

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

/// The state that a script works on.
pub trait World {
    /// Runs one line of a script, and returns the lines of its output.
    fn run(&mut self, line: &str) -> Vec<String>;
}

/// The arguments of a command: `name key=value …`.
pub struct Args<'a> {
    /// The words without an equal sign.
    pub plain: Vec<&'a str>,
    /// The values by their keys.
    pub named: BTreeMap<&'a str, &'a str>,
}

impl<'a> Args<'a> {
    /// Parses the words after a command's name.
    pub fn parse(text: &'a str) -> Self {
        let (named, plain): (Vec<&str>, Vec<&str>) =
            text.split_whitespace().partition(|word| word.contains('='));
        Self { plain, named: named.iter().filter_map(|word| word.split_once('=')).collect() }
    }

    /// The number with this key.
    pub fn number(&self, name: &str, default: i64) -> i64 {
        self.named.get(name).map_or(default, |value| value.parse().unwrap())
    }

    /// The list of ids with this key, such as `1,2,3`.
    pub fn ids(&self, name: &str) -> Option<Vec<i32>> {
        let list = self.named.get(name)?;
        Some(list.split(',').filter(|id| !id.is_empty()).map(|id| id.parse().unwrap()).collect())
    }
}

/// Runs each script of a directory in a new world, and panics unless all outputs are as recorded.
pub fn check<W: World>(dir: impl AsRef<Path>, new_world: impl Fn() -> W) {
    let paths: Vec<_> = fs::read_dir(dir).unwrap().map(|entry| entry.unwrap().path()).collect();
    assert!(!paths.is_empty(), "there are no scripts");

    let mut failed = Vec::new();
    for path in paths {
        let recorded = fs::read_to_string(&path).unwrap();
        let actual = run(new_world(), &recorded);
        if actual == recorded {
            continue;
        }

        if std::env::var_os("UPDATE_SCRIPTS").is_some() {
            fs::write(&path, actual).unwrap();
        } else {
            failed.push(format!("{}:\n{}", path.display(), difference(&recorded, &actual)));
        }
    }
    assert!(failed.is_empty(), "{}", failed.join("\n"));
}

/// Returns the script with the output that its commands have now.
pub fn run(mut world: impl World, script: &str) -> String {
    let mut lines = Vec::new();
    for block in script.trim_end().split("\n\n") {
        let input: Vec<&str> = block.lines().take_while(|line| *line != "---").collect();
        lines.extend(input.iter().map(|line| (*line).to_owned()));

        let commands: Vec<&str> = input.into_iter().filter(|line| !line.starts_with('#')).collect();
        if !commands.is_empty() {
            lines.push("---".to_owned());
            lines.extend(commands.into_iter().flat_map(|command| world.run(command)));
        }
        lines.push(String::new());
    }
    format!("{}\n", lines.join("\n").trim_end())
}

/// The first lines that differ.
pub fn difference(expected: &str, actual: &str) -> String {
    let expected: Vec<&str> = expected.lines().collect();
    let actual: Vec<&str> = actual.lines().collect();
    let differing = (0..expected.len().max(actual.len())).filter(|at| expected.get(*at) != actual.get(*at));
    let describe = |at: usize| {
        format!(
            "{:4} - {}\n     + {}\n",
            at + 1,
            expected.get(at).unwrap_or(&""),
            actual.get(at).unwrap_or(&"")
        )
    };
    differing.take(20).map(describe).collect()
}
