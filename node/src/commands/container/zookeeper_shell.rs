//! `zookeeper-shell HOST:PORT [COMMAND]`: reads and writes znodes. Without a command, each line of the input is one.
//!
//! Scripts read the last line of the output and the exit code. Both are those of ZooKeeper's own shell.

use std::ffi::OsString;
use std::process::ExitCode;

use zookeeper_client::{Acls, Client, CreateMode, Error};

use super::wait::block_on;

const USAGE: &str = "USAGE: zookeeper-shell zookeeper_host:port[/path] [COMMAND]
Commands: ls [-R] PATH, get PATH, create PATH [DATA], set PATH DATA, delete PATH, deleteall PATH, quit";

/// Runs the shell.
pub(crate) fn run(words: Vec<OsString>) -> ExitCode {
    let words: Vec<String> = words.iter().skip(1).map(|word| word.to_string_lossy().into_owned()).collect();
    let Some((connect, command)) = words.split_first() else {
        eprintln!("{USAGE}");
        return ExitCode::FAILURE;
    };
    println!("Connecting to {connect}");
    if !command.is_empty() {
        return run_line(connect, &command.join(" "));
    }
    let lines = std::io::stdin().lines().map_while(Result::ok).take_while(|line| line.trim() != "quit");
    lines.filter(|line| !line.trim().is_empty()).fold(ExitCode::SUCCESS, |_, line| run_line(connect, &line))
}

/// Each command has a session of its own, so that none expires while a person thinks.
fn run_line(connect: &str, line: &str) -> ExitCode {
    let done = block_on(async {
        let client = Client::connect(connect).await.map_err(|error| format!("{connect}: {error}"))?;
        execute(&client, line).await
    });
    match done {
        Some(Ok(lines)) => {
            lines.iter().for_each(|line| println!("{line}"));
            return ExitCode::SUCCESS;
        }
        Some(Err(reason)) => eprintln!("{reason}"),
        None => eprintln!("Not enough system resources to open a connection"),
    }
    ExitCode::FAILURE
}

/// Returns the lines to print.
async fn execute(client: &Client, line: &str) -> Result<Vec<String>, String> {
    let (command, rest) = first_word(line);
    let (option, rest) = if rest.starts_with('-') { first_word(rest) } else { ("", rest) };
    let (path, data) = first_word(rest);
    let data =
        ['"', '\''].iter().find_map(|quote| data.strip_prefix(*quote)?.strip_suffix(*quote)).unwrap_or(data);
    let done = match (command, option) {
        ("ls", "") => children(client, path).await.map(|names| vec![format!("[{}]", names.join(", "))]),
        ("ls", "-R") => tree(client, path).await,
        ("get", "") => {
            client.get_data(path).await.map(|(data, _)| vec![String::from_utf8_lossy(&data).into_owned()])
        }
        ("create", "") => {
            let options = CreateMode::Persistent.with_acls(Acls::anyone_all());
            client.create(path, data.as_bytes(), &options).await.map(|_| vec![format!("Created {path}")])
        }
        ("set", "") => client.set_data(path, data.as_bytes(), None).await.map(|_| Vec::new()),
        ("delete", "") => client.delete(path, None).await.map(|()| Vec::new()),
        ("deleteall", "") => delete_all(client, path).await.map(|()| Vec::new()),
        _ => return Err(format!("minikafka's zookeeper-shell does not support `{line}`.\n{USAGE}")),
    };
    done.map_err(|error| match error {
        Error::NoNode => format!("Node does not exist: {path}"),
        Error::NodeExists => format!("Node already exists: {path}"),
        Error::NotEmpty => format!("Node not empty: {path}"),
        error => format!("{path}: {error}"),
    })
}

fn first_word(text: &str) -> (&str, &str) {
    let (word, rest) = text.trim().split_once(char::is_whitespace).unwrap_or((text.trim(), ""));
    (word, rest.trim_start())
}

async fn children(client: &Client, path: &str) -> Result<Vec<String>, Error> {
    let mut names = client.list_children(path).await?;
    names.sort();
    Ok(names)
}

/// The path and all paths below it. Parents come before their children.
async fn tree(client: &Client, path: &str) -> Result<Vec<String>, Error> {
    let (mut paths, mut next) = (vec![path.to_owned()], 0);
    while let Some(parent) = paths.get(next).cloned() {
        let names = children(client, &parent).await?;
        paths.extend(names.iter().map(|name| format!("{}/{name}", parent.trim_end_matches('/'))));
        next += 1;
    }
    Ok(paths)
}

async fn delete_all(client: &Client, path: &str) -> Result<(), Error> {
    for path in tree(client, path).await?.iter().rev() {
        client.delete(path, None).await?;
    }
    Ok(())
}
