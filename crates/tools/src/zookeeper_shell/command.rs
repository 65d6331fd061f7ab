//! Parses a line of `zookeeper-shell`.

use zookeeper::client::AddWatchMode;

/// What a command does.
#[derive(Clone, Copy)]
pub(super) enum Action {
    List,
    Get,
    Stat,
    Create,
    Set,
    Delete,
    DeleteAll,
    AddWatch(AddWatchMode),
    RemoveWatches,
}

/// A command with its arguments.
pub(super) struct Command<'a> {
    pub(super) action: Action,
    pub(super) path: &'a str,
    /// The rest of the line, without surrounding quotes.
    pub(super) data: &'a str,
    /// The letters of the options.
    flags: String,
}

impl<'a> Command<'a> {
    /// `None` if the command or one of its options is unknown.
    pub(super) fn parse(line: &'a str) -> Option<Self> {
        let (name, mut rest) = first_word(line);
        let (action, known) = match name {
            "ls" => (Action::List, "Rsw"),
            "get" => (Action::Get, "sw"),
            "stat" => (Action::Stat, "w"),
            "create" => (Action::Create, "es"),
            "set" => (Action::Set, "s"),
            "delete" => (Action::Delete, ""),
            "deleteall" => (Action::DeleteAll, ""),
            "addWatch" => (Action::AddWatch(watch_mode(&mut rest)?), ""),
            "removewatches" => (Action::RemoveWatches, ""),
            _ => return None,
        };

        let mut flags = String::new();
        while let Some(option) = rest.strip_prefix('-') {
            let (letters, after) = first_word(option);
            flags.push_str(letters);
            rest = after;
        }

        let (path, data) = first_word(rest);
        // `get PATH true` and `get PATH watch` are the forms of ZooKeeper 3.4.
        if known.contains('w') && matches!(data, "true" | "watch" | "-w") {
            flags.push('w');
        }
        let data = ['"', '\'']
            .iter()
            .find_map(|quote| data.strip_prefix(*quote)?.strip_suffix(*quote))
            .unwrap_or(data);

        flags.chars().all(|flag| known.contains(flag)).then_some(Self { action, path, data, flags })
    }

    /// Whether the command has the option with this letter.
    pub(super) fn has(&self, flag: char) -> bool {
        self.flags.contains(flag)
    }
}

/// Takes `-m MODE` from the start of the arguments.
fn watch_mode(rest: &mut &str) -> Option<AddWatchMode> {
    let (mode, after) = rest.strip_prefix("-m").map_or(("PERSISTENT_RECURSIVE", *rest), first_word);
    *rest = after;
    match mode.to_uppercase().as_str() {
        "PERSISTENT" => Some(AddWatchMode::Persistent),
        "PERSISTENT_RECURSIVE" => Some(AddWatchMode::PersistentRecursive),
        _ => None,
    }
}

fn first_word(text: &str) -> (&str, &str) {
    let (word, rest) = text.trim().split_once(char::is_whitespace).unwrap_or((text.trim(), ""));
    (word, rest.trim_start())
}
