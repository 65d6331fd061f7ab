//! `zookeeper-shell HOST:PORT [COMMAND]`: reads and writes znodes. Without a command, each line of the input
//! is one.
//!
//! Scripts read the last line of the output and the exit code. Both are those of ZooKeeper's own shell. All
//! commands share one session, so ephemeral znodes and watches last until the shell exits.

mod command;
mod session;

use std::process::ExitCode;

use tokio::sync::mpsc;
use zookeeper::client::{Security, SetAcl};

use self::command::Command;
use self::session::Session;
use crate::connect::Properties;
use crate::output::screen;
use crate::znodes::security_of_tool;

const USAGE: &str = "USAGE: zookeeper-shell zookeeper_host:port[/path]
                       [-zk-tls-config-file FILE] [COMMAND]
Without a command, the shell reads commands from standard input.
  ls [-R] [-s] [-w] PATH         List the children; -R lists all descendants
  get [-s] [-w] PATH             Print the data
  stat [-w] PATH                 Print the versions, times and owner, which -s
                                 adds to ls, get and set
  create [-e] [-s] PATH [DATA]   Create a znode; -e makes it ephemeral, and -s
                                 sequential
  set [-s] PATH DATA             Replace the data
  delete PATH                    Delete a znode without children
  deleteall PATH                 Delete a znode and its descendants
  addWatch [-m MODE] PATH        Print every change; MODE is PERSISTENT or
                                 PERSISTENT_RECURSIVE (the default)
  removewatches PATH             Remove the watches on a znode
  quit
-w sets a watch that prints the next change.";

/// Runs `zookeeper-shell` with these arguments.
pub fn run(arguments: &[String]) -> ExitCode {
    let Some((address, command)) = arguments.split_first() else {
        screen::err(USAGE);
        return ExitCode::FAILURE;
    };
    if matches!(address.as_str(), "--help" | "-help" | "-h") {
        screen::out(USAGE);
        return ExitCode::SUCCESS;
    }

    let (tls_file, command) = match command {
        [option, file, command @ ..] if option == "-zk-tls-config-file" => (Some(file.as_str()), command),
        command => (None, command),
    };
    let security = match security_of_tool(tls_file, Properties::new(), SetAcl::Never) {
        Ok(security) => security,
        Err(error) => {
            screen::err(error.message());
            return ExitCode::FAILURE;
        }
    };

    screen::out(text::secrets::hide_arguments(format!("Connecting to {address}")));
    match net::tasks::block_on(run_lines(address, &security, lines(command.join(" ")))) {
        Ok(code) => code,
        Err(error) => {
            screen::err(format!("the runtime cannot be started: {error}"));
            ExitCode::FAILURE
        }
    }
}

/// The command, or else the lines of the input. Another thread waits for them, so that the session stays
/// alive.
fn lines(command: String) -> mpsc::Receiver<String> {
    let (sender, lines) = mpsc::channel(1);
    std::thread::spawn(move || match command.is_empty() {
        true => {
            std::io::stdin().lines().map_while(Result::ok).try_for_each(|line| sender.blocking_send(line))
        }
        false => sender.blocking_send(command),
    });
    lines
}

async fn run_lines(address: &str, security: &Security, mut lines: mpsc::Receiver<String>) -> ExitCode {
    let mut session = None;
    let mut code = ExitCode::SUCCESS;
    while let Some(line) = lines.recv().await {
        match line.trim() {
            "" => {}
            "quit" => break,
            "help" => screen::out(USAGE),
            line => {
                if let Err(why) = Box::pin(run_line(address, security, &mut session, line)).await {
                    screen::err(why);
                    code = ExitCode::FAILURE;
                }
            }
        }
    }
    if let Some(session) = session {
        session.close().await;
    }
    code
}

async fn run_line(
    address: &str,
    security: &Security,
    session: &mut Option<Session>,
    line: &str,
) -> Result<(), String> {
    let unsupported = || {
        // The arguments of `addauth`, `setAcl` and `create` can have a password.
        let words = line.split_whitespace().enumerate();
        let shown = words.take_while(|(at, word)| *at == 0 || word.starts_with('-')).map(|(_, word)| word);
        format!(
            "minikafka's zookeeper-shell does not support `{}`.\n{USAGE}",
            Vec::from_iter(shown).join(" ")
        )
    };
    let command = Command::parse(line).ok_or_else(unsupported)?;
    if let Some(open) = session
        && open.is_lost().await
    {
        *session = None;
        screen::err("The session is lost, with its ephemeral znodes and watches. Reconnecting.");
    }
    let session = match session {
        Some(session) => session,
        None => session.insert(Session::connect(address, security).await?),
    };
    session.run(&command).await
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn help_fits_in_80_columns() {
        for line in USAGE.lines() {
            assert!(line.len() <= 80, "{line}");
        }
    }
}
