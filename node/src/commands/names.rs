//! Recognizes the names and command lines that start this program as a server.

use std::ffi::{OsStr, OsString};
use std::path::Path;

use crate::commands::daemon::LogFiles;

/// An Apache Kafka script that maps to a `minikafka` command.
pub(crate) struct Script {
    /// Its name, without `.sh`.
    pub(crate) name: &'static str,
    /// The subcommand and options that precede the script's arguments.
    pub(crate) command: &'static [&'static str],
    /// The names of the server's log files. `None` if the script does not start a server.
    pub(crate) log_files: Option<LogFiles>,
}

pub(crate) static SCRIPTS: [Script; 4] = [
    Script {
        name: "kafka-server-start",
        command: &["start", "--sources", "file"],
        log_files: Some(LogFiles { log: "server.log", output: "kafkaServer.out" }),
    },
    Script { name: "kafka-storage", command: &["storage", "--sources", "file"], log_files: None },
    Script {
        name: "schema-registry-start",
        command: &["schema-registry"],
        log_files: Some(LogFiles { log: "schema-registry.log", output: "schemaRegistry.out" }),
    },
    Script {
        name: "zookeeper-server-start",
        command: &["zookeeper"],
        log_files: Some(LogFiles { log: "server.log", output: "zookeeper.out" }),
    },
];

/// The name of a program, without its directory and without `.sh`.
pub(crate) fn name_of(arg: &OsStr) -> String {
    let name = Path::new(arg).file_name().unwrap_or_default().to_string_lossy();
    name.strip_suffix(".sh").unwrap_or(&name).to_owned()
}

/// Rewrites a process's command line as `minikafka COMMAND …`. `None` if the process runs another program.
pub(crate) fn as_minikafka(args: &[OsString]) -> Option<Vec<OsString>> {
    let script_at =
        |at: usize| SCRIPTS.iter().find(|script| args.get(at).is_some_and(|arg| name_of(arg) == script.name));
    // Also accept this executable's own file name, because the binary may have been renamed.
    let program = name_of(args.first()?);
    let is_ours = program.starts_with("minikafka")
        || std::env::current_exe().is_ok_and(|own| name_of(own.as_os_str()) == program);

    let (command, rest): (&[&str], &[OsString]) = match (script_at(0), script_at(1)) {
        (Some(script), _) => (script.command, &args[1..]),
        (None, Some(script)) if is_ours => (script.command, &args[2..]),
        _ if is_ours => (&[], &args[1..]),
        _ if program == "zkServer" => (&["zkServer"], &args[1..]),
        _ => return None,
    };
    Some(["minikafka"].iter().chain(command).map(OsString::from).chain(rest.iter().cloned()).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_server_is_recognized_under_each_of_its_names() {
        let read = |line: &str| {
            let args: Vec<OsString> = line.split(' ').map(OsString::from).collect();
            Some(as_minikafka(&args)?.join(OsStr::new(" ")).into_string().unwrap())
        };
        for line in ["bin/kafka-server-start.sh a", "/opt/minikafka kafka-server-start a"] {
            assert_eq!(read(line).unwrap(), "minikafka start --sources file a");
        }
        assert_eq!(read("/minikafka container run").unwrap(), "minikafka container run");
        assert_eq!(read("vi bin/kafka-server-start.sh"), None);
        assert_eq!(read("systemctl start minikafka"), None);
    }
}
