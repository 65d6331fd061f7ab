//! `kafka-server-stop` and `zookeeper-server-stop`: signal the servers of this machine or container, and
//! return at once.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use clap::Parser;
use rustix::process::{Pid, Signal, kill_process};
use settings::properties::{self, Sources};

use crate::cli::{Cli, Command, ContainerCommand};
use crate::commands::names::{self, name_of};
use crate::process::platform;
use crate::process::platform::others::OtherProcess;

const KAFKA_USAGE: &str = "Usage: kafka-server-stop.sh [--node-id=ID | --process-role=ROLES] [FILE]\n\n\
                           Stops all nodes of this machine, or those with this node.id or exactly these process.roles.\n\
                           With a properties file, stops only nodes that were started with it.\n\
                           The variable SIGNAL names another signal than TERM.";
const ZOOKEEPER_USAGE: &str = "Usage: zookeeper-server-stop.sh\n\nStops all ZooKeeper servers of this machine.\n\
                               The variable SIGNAL names another signal than TERM.";

const SIGNALS: [(&str, Signal); 9] = [
    ("CONT", Signal::CONT),
    ("HUP", Signal::HUP),
    ("INT", Signal::INT),
    ("KILL", Signal::KILL),
    ("QUIT", Signal::QUIT),
    ("STOP", Signal::STOP),
    ("TERM", Signal::TERM),
    ("USR1", Signal::USR1),
    ("USR2", Signal::USR2),
];

type Properties = BTreeMap<String, String>;

/// The nodes to stop.
#[derive(Debug, Default, PartialEq)]
struct Selection {
    node_id: Option<String>,
    roles: Option<String>,
    /// Properties files. Kafka's script ignores them and stops every node, which nobody who passes one expects.
    files: Vec<PathBuf>,
    /// Other options, such as `-daemon`.
    ignored: Vec<String>,
}

impl Selection {
    fn parse(arguments: impl IntoIterator<Item = String>) -> Result<Self, String> {
        let mut selection = Self::default();
        let mut arguments = arguments.into_iter();
        while let Some(argument) = arguments.next() {
            let (name, value) =
                argument.split_once('=').map_or((&*argument, None), |(name, value)| (name, Some(value)));
            let option = match name {
                "--node-id" => &mut selection.node_id,
                "--process-role" => &mut selection.roles,
                // Reject a misspelled option. Ignoring it would stop every node.
                _ if ["node", "process", "role", "broker"]
                    .iter()
                    .any(|word| name.starts_with('-') && name.contains(word)) =>
                {
                    return Err(format!("{name} is not an option. Use --node-id or --process-role"));
                }
                _ if name.starts_with('-') => {
                    selection.ignored.push(argument);
                    continue;
                }
                _ => {
                    selection.files.push(argument.into());
                    continue;
                }
            };

            // Reject an empty value, which usually comes from an unset shell variable. Ignoring the option
            // would stop every node.
            let value =
                value.map(str::to_owned).or_else(|| arguments.next()).filter(|value| !value.is_empty());
            *option = Some(value.ok_or_else(|| format!("{name} needs a value"))?);
        }
        Ok(selection)
    }

    fn is_all(&self) -> bool {
        self.node_id.is_none() && self.roles.is_none() && self.files.is_empty()
    }

    /// Whether a node that was started with this file is selected. A container's node has no file of the
    /// user, and is the one that every file in the container stands for.
    fn includes_file(&self, file: Option<&Path>) -> bool {
        let Some(file) = file.filter(|_| !self.files.is_empty()) else { return true };
        file.canonicalize()
            .is_ok_and(|file| self.files.iter().any(|own| own.canonicalize().is_ok_and(|own| own == file)))
    }

    /// Whether a node with these properties is selected. As in Kafka, the id takes precedence over the roles.
    fn includes(&self, node: &Properties) -> bool {
        let set = |list: &str| list.split(',').map(|role| role.trim().to_owned()).collect::<BTreeSet<_>>();
        match (&self.node_id, &self.roles) {
            (Some(id), _) => {
                node.get("node.id").or(node.get("broker.id")).is_some_and(|own| own.trim() == id)
            }
            (None, Some(roles)) => {
                set(node.get("process.roles").map_or("broker", String::as_str)) == set(roles)
            }
            (None, None) => true,
        }
    }
}

/// Runs `kafka-server-stop`.
pub(crate) fn kafka(command_line: Vec<OsString>) -> ExitCode {
    run(&command_line, KAFKA_USAGE, |arguments| {
        let selection = Selection::parse(arguments)?;
        if !selection.ignored.is_empty() {
            eprintln!(
                "WARN Ignoring {}. Only --node-id, --process-role and a properties file select nodes",
                selection.ignored.join(" ")
            );
        }

        let mut nodes = servers(is_node);
        if nodes.is_empty() {
            println!("No kafka server to stop");
            return Ok(ExitCode::FAILURE);
        }

        // If a node's properties cannot be read, leave it running, because it may not be one of the selected
        // nodes.
        let mut has_unknown = false;
        nodes.retain(|(process, command_line)| {
            let unknown = |why: &String| {
                eprintln!("WARN Process {} keeps running, because {why}", process.pid);
                has_unknown = true;
            };
            selection.is_all()
                || properties_of(process, command_line).inspect_err(unknown).is_ok_and(|(file, node)| {
                    selection.includes_file(file.as_deref()) && selection.includes(&node)
                })
        });

        match (nodes.is_empty(), has_unknown) {
            (true, true) => return Err("No node was stopped".to_owned()),
            (true, false) if !selection.files.is_empty() => {
                return Err("No node was stopped, because none was started with this file".to_owned());
            }
            (true, false) => eprintln!("WARN No running node has this node.id or these process.roles"),
            (false, _) => {}
        }
        signal_all(&nodes)
    })
}

/// Runs `zookeeper-server-stop`.
pub(crate) fn zookeeper(command_line: Vec<OsString>) -> ExitCode {
    run(&command_line, ZOOKEEPER_USAGE, |_| {
        let servers = servers(is_zookeeper);
        if servers.is_empty() {
            println!("No zookeeper server to stop");
            return Ok(ExitCode::FAILURE);
        }
        signal_all(&servers)
    })
}

fn run(
    command_line: &[OsString],
    usage: &str,
    stop: fn(Vec<String>) -> Result<ExitCode, String>,
) -> ExitCode {
    let arguments: Vec<String> =
        command_line.iter().skip(1).map(|arg| arg.to_string_lossy().into_owned()).collect();
    if arguments.iter().any(|arg| arg == "--help" || arg == "-h") {
        println!("{usage}");
        return ExitCode::SUCCESS;
    }

    stop(arguments).inspect_err(|why| eprintln!("{why}")).unwrap_or(ExitCode::FAILURE)
}

/// A server's process, and its command line in the form `minikafka COMMAND …`.
type Server = (OtherProcess, Vec<OsString>);

fn servers(is_match: fn(&[String]) -> bool) -> Vec<Server> {
    let server = |process: OtherProcess| {
        let command_line = names::as_minikafka(&process.args)?;
        let texts: Vec<String> = command_line.iter().skip(1).map(|arg| name_of(arg)).collect();
        is_match(&texts).then_some((process, command_line))
    };
    platform::others::list().into_iter().filter_map(server).collect()
}

fn is_node(command: &[String]) -> bool {
    matches!(command, [first, ..] if first == "start")
        || command.starts_with(&["container".into(), "run".into()])
}

fn is_zookeeper(command: &[String]) -> bool {
    matches!(command, [first, ..] if first == "zookeeper")
        || command.starts_with(&["zkServer".into(), "start-foreground".into()])
}

/// Reads a node's properties again, from its command line, working directory and environment. Also returns
/// the path of its file.
fn properties_of(
    process: &OtherProcess,
    command_line: &[OsString],
) -> Result<(Option<PathBuf>, Properties), String> {
    let (file, sources, overrides) = match Cli::try_parse_from(command_line).map(|cli| cli.command) {
        Ok(Some(Command::Start(options))) => {
            (Some(process.resolve(&options.file)), options.sources, options.overrides)
        }
        Ok(Some(Command::Container { command: ContainerCommand::Run, .. })) => {
            (None, Sources::All, Vec::new())
        }
        _ => return Err("its command line is not known to this release".to_owned()),
    };

    let variables = process.environment().into_iter().filter(|_| sources == Sources::All);
    let properties = properties::load(file.as_deref(), variables, &overrides)
        .map_err(|error| format!("its properties cannot be read: {error}"))?;
    Ok((file.filter(|_| sources != Sources::Container), properties))
}

fn signal_all(servers: &[Server]) -> Result<ExitCode, String> {
    let name =
        std::env::var("SIGNAL").ok().filter(|name| !name.is_empty()).unwrap_or_else(|| "TERM".to_owned());
    let signal =
        signal_named(&name).ok_or_else(|| format!("SIGNAL: {name} is not a signal such as TERM or KILL"))?;

    let mut code = ExitCode::SUCCESS;
    for pid in servers.iter().filter_map(|(process, _)| Pid::from_raw(process.pid)) {
        if let Err(error) = kill_process(pid, signal) {
            eprintln!("Cannot stop process {}: {error}", pid.as_raw_nonzero());
            code = ExitCode::FAILURE;
        }
    }
    Ok(code)
}

fn signal_named(text: &str) -> Option<Signal> {
    let name = text.to_ascii_uppercase();
    let name = name.strip_prefix("SIG").unwrap_or(&name);
    let named = SIGNALS.iter().find(|(known, _)| *known == name).map(|(_, signal)| *signal);
    named.or_else(|| Signal::from_named_raw(text.parse().ok()?))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn selected(arguments: &str) -> Result<Vec<usize>, String> {
        let selection = Selection::parse(arguments.split_whitespace().map(str::to_owned))?;
        let nodes = [
            "node.id=1\nprocess.roles=broker,controller",
            "node.id = 12 \nprocess.roles=broker",
            "node.id=3\nprocess.roles=controller",
            "broker.id=4",
        ];
        let includes =
            |at: &usize| selection.includes(&text::properties::read(nodes[*at].as_bytes()).unwrap());
        Ok((0..nodes.len()).filter(includes).collect())
    }

    #[test]
    fn options_select_nodes_by_their_id_or_their_exact_roles() {
        for (arguments, expected) in [
            ("", &[0, 1, 2, 3][..]),
            ("-daemon", &[0, 1, 2, 3]),
            ("--node-id=1", &[0]),
            ("--node-id 12", &[1]),
            ("--node-id=4 --process-role=controller", &[3]),
            ("--process-role=broker", &[1, 3]),
            ("--process-role=controller,broker", &[0]),
            ("--node-id=9", &[]),
        ] {
            assert_eq!(selected(arguments).unwrap(), expected, "{arguments}");
        }
    }

    #[test]
    fn a_properties_file_selects_only_the_nodes_that_were_started_with_it() {
        let dir = tempfile::tempdir().unwrap();
        let [one, two] = ["1.properties", "2.properties"].map(|name| dir.path().join(name));
        [&one, &two].iter().for_each(|file| std::fs::write(file, "node.id=1").unwrap());
        let selection = Selection::parse([format!("{}/./1.properties", dir.path().display())]).unwrap();

        assert!(selection.includes_file(Some(&one)) && !selection.includes_file(Some(&two)));
        assert!(!selection.is_all());
    }

    #[test]
    fn an_empty_or_misspelled_option_stops_nothing() {
        assert!(selected("--node.id=2").is_err() && selected("--process-roles=broker").is_err());
        assert_eq!(selected("--node-id="), Err("--node-id needs a value".to_owned()));
    }

    #[test]
    fn a_signal_is_named_as_for_kill() {
        assert_eq!(["KILL", "sigkill", "9"].map(signal_named), [Some(Signal::KILL); 3]);
        assert_eq!(signal_named("NONE"), None);
    }
}
