//! Dispatches on the name that this program is called by, like busybox. A symlink named `kafka-topics` or
//! `kafka-topics.sh` runs the Kafka tool of that name, and so does `minikafka kafka-topics`.

use std::ffi::OsString;
use std::io;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use clap::CommandFactory;
use container::wait;

use crate::cli::Cli;
use crate::commands::names::{SCRIPTS, Script, name_of};
use crate::commands::zookeeper::image;
use crate::commands::{daemon, stop};

/// A program that parses its own command line. The first argument is the program's name.
type Program = fn(Vec<OsString>) -> ExitCode;

/// The script or program that a name refers to.
#[derive(Clone, Copy)]
enum Target {
    Script(&'static Script),
    Program(Program),
}

/// Kafka's stop scripts and its ZooKeeper shell, each with the function that implements it. Names in this file
/// omit the `.sh` suffix.
static KAFKA_PROGRAMS: &[(&str, Program)] = &[
    ("kafka-server-stop", stop::kafka),
    ("zookeeper-server-stop", stop::zookeeper),
    ("zookeeper-shell", image::zookeeper_shell),
];

/// Programs that health checks and init containers call.
static HELPERS: &[(&str, Program)] =
    &[("cub", wait::cub), ("dub", wait::cub), ("nc", wait::nc), ("ub", wait::cub)];

/// Programs that get a symlink only in the container image. On other machines, such a symlink would shadow the
/// real program.
static ONLY_IN_IMAGE: &[(&str, Program)] = &[
    ("curl", wait::curl),
    ("getent", wait::getent),
    ("zkCli", image::zk_cli),
    ("zkServer", image::zk_server),
];

const CONNECT: &str = "Kafka Connect needs a JVM. Run this script from Apache Kafka's download, with bootstrap.servers set \
                       to this cluster";
const MIRROR_MAKER: &str = "MirrorMaker needs a JVM. Run connect-mirror-maker.sh from Apache Kafka's download, which \
                            works with this cluster";
const FROM_KAFKA: &str = "Run this script from Apache Kafka's download, which works with this cluster";

/// Kafka's scripts that minikafka lacks, each with advice on an alternative.
static MISSING_SCRIPTS: &[(&str, &str)] = &[
    ("connect-distributed", CONNECT),
    ("connect-mirror-maker", MIRROR_MAKER),
    ("connect-plugin-path", CONNECT),
    ("connect-standalone", CONNECT),
    ("kafka-jmx", "There is no JMX. Set metrics.listener=http://:9644 on a node, and read /metrics there"),
    ("kafka-mirror-maker", MIRROR_MAKER),
    ("kafka-share-consumer-perf-test", FROM_KAFKA),
    ("kafka-verifiable-share-consumer", FROM_KAFKA),
    ("trogdor", "To inject faults, use the control API of `minikafka dev`"),
    ("zookeeper-security-migration", "Run this script from the download of Apache Kafka 3.9"),
];

/// The action that the command line selects.
pub(crate) enum Invocation {
    /// Run the command line of `minikafka`.
    Minikafka(Vec<OsString>),
    /// Run another program.
    Program(Program, Vec<OsString>),
    /// Start a script in the background.
    Daemon(Vec<OsString>, daemon::LogFiles),
}

/// The scripts in Kafka's `bin/`, each with whether it starts a server.
pub(crate) fn scripts() -> impl Iterator<Item = (&'static str, bool)> {
    let others =
        KAFKA_PROGRAMS.iter().map(|(name, _)| *name).chain(MISSING_SCRIPTS.iter().map(|(name, _)| *name));
    let others = others.chain(tools::NAMES.iter().copied()).map(|name| (name, name == "kafka-run-class"));
    SCRIPTS.iter().map(|script| (script.name, script.log_files.is_some())).chain(others)
}

/// Resolves a command line by the program's name, or else by its first argument.
pub(crate) fn resolve(mut args: Vec<OsString>) -> Invocation {
    // Rewrite `minikafka help NAME` as `minikafka NAME --help`, because clap does not know the names of
    // Kafka's scripts and tools.
    if let [program, help, name, ..] = args.as_slice()
        && help == "help"
        && target_of(&name_of(program)).is_none()
        && (target_of(&name_of(name)).is_some() || name_of(name).starts_with("kafka-"))
    {
        args.remove(1);
        args.push("--help".into());
        if tools::is_tool(&name_of(&args[1])) {
            return Invocation::Program(help_of_tool, args.split_off(1));
        }
    }

    // Drop `minikafka` from `minikafka NAME ...`, so that the target sees the same arguments as through a
    // symlink.
    let target_at = |at: usize| args.get(at).and_then(|arg| target_of(&name_of(arg)));
    let (link, command) = (target_at(0), target_at(1));
    if link.is_none() && command.is_some() {
        args.remove(0);
    }
    match link.or(command) {
        Some(Target::Program(program)) => Invocation::Program(program, args),
        Some(Target::Script(script)) => call(script, args),
        None if args.get(1).is_some_and(|arg| arg.to_string_lossy().starts_with("kafka-")) => {
            Invocation::Program(report_unknown_tool, args)
        }
        None => Invocation::Minikafka(args),
    }
}

/// Translates a script's command line into a `minikafka` command, or exits with the script's usage.
fn call(script: &Script, mut args: Vec<OsString>) -> Invocation {
    let daemon = script.log_files.filter(|_| args.iter().any(|arg| arg == "-daemon"));
    if daemon.is_some() {
        args.retain(|arg| arg != "-daemon");
    }

    // Parse the arguments here only to report errors and print help, so that the usage text shows the
    // script's name instead of the `minikafka` command. The real parse comes later.
    if let Some(command) =
        script.command.first().and_then(|name| Cli::command().find_subcommand(name).cloned())
    {
        let name = Path::new(&args[0]).file_name().unwrap_or_default().to_string_lossy();
        let daemon = if script.log_files.is_some() { " [-daemon]" } else { "" };
        command.bin_name(format!("{name}{daemon}")).get_matches_from(&args);
    }
    if let Some(files) = daemon {
        return Invocation::Daemon(args, files);
    }

    let log = script.log_files.zip(daemon::log_dir()).map(|(files, directory)| directory.join(files.log));
    let log = log.into_iter().flat_map(|path| ["--log-file".into(), path.into_os_string()]);
    args.splice(1..1, script.command.iter().map(OsString::from).chain(log));
    Invocation::Minikafka(args)
}

/// Reports that minikafka lacks a script, and suggests an alternative.
fn report_missing_script(args: Vec<OsString>) -> ExitCode {
    let name = args.first().map(|arg| name_of(arg)).unwrap_or_default();
    let advice =
        MISSING_SCRIPTS.iter().find(|(known, _)| *known == name).map_or(FROM_KAFKA, |(_, advice)| advice);
    eprintln!("minikafka does not include {name}. {advice}.");
    ExitCode::FAILURE
}

/// Reports an unknown tool, and suggests a similar name.
fn report_unknown_tool(args: Vec<OsString>) -> ExitCode {
    let name = args.get(1).map(|arg| name_of(arg)).unwrap_or_default();
    let near = tools::nearest_tool(&name).map(|near| format!(" Did you mean {near}?"));
    eprintln!("minikafka has no command {name}.{}", near.unwrap_or_default());
    ExitCode::from(2)
}

fn target_of(name: &str) -> Option<Target> {
    let script = SCRIPTS.iter().find(|script| script.name == name).map(Target::Script);
    let program = KAFKA_PROGRAMS.iter().chain(HELPERS).chain(ONLY_IN_IMAGE).find(|(known, _)| *known == name);
    script
        .or(program.map(|(_, program)| Target::Program(*program)))
        .or_else(|| tools::is_tool(name).then_some(Target::Program(kafka_tool)))
        .or_else(|| {
            MISSING_SCRIPTS
                .iter()
                .any(|(known, _)| *known == name)
                .then_some(Target::Program(report_missing_script))
        })
}

/// Runs one of Kafka's tools.
fn kafka_tool(args: Vec<OsString>) -> ExitCode {
    let name = args.first().map(|arg| name_of(arg)).unwrap_or_default();
    let options = args.iter().skip(1).map(|arg| arg.to_string_lossy().into_owned());
    tools::run(&name, options).unwrap_or(ExitCode::FAILURE)
}

/// Runs `minikafka help TOOL`. It succeeds, although most of Kafka's tools exit with 1 after `--help`.
fn help_of_tool(args: Vec<OsString>) -> ExitCode {
    _ = kafka_tool(args);
    ExitCode::SUCCESS
}

/// Runs `minikafka link`.
pub(crate) fn run(directory: &Path, program: Option<PathBuf>) -> ExitCode {
    match program
        .map_or_else(crate::process::limits::program, Ok)
        .and_then(|program| link(directory, &program))
    {
        Ok(()) => ExitCode::SUCCESS,
        Err(e) => {
            eprintln!("{}: {e}", directory.display());
            ExitCode::FAILURE
        }
    }
}

/// Creates a symlink to the program for each name, with and without `.sh`. Existing files are kept.
fn link(directory: &Path, program: &Path) -> io::Result<()> {
    let programs = KAFKA_PROGRAMS.iter().chain(HELPERS).map(|(name, _)| *name);
    for name in SCRIPTS.iter().map(|script| script.name).chain(programs).chain(tools::NAMES.iter().copied()) {
        for name in [name.to_owned(), format!("{name}.sh")] {
            match symlink(program, directory.join(name)) {
                Err(e) if e.kind() == io::ErrorKind::AlreadyExists => {}
                made => made?,
            }
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn program_name_selects_the_command() {
        let args = |line: &str| match resolve(line.split(' ').map(OsString::from).collect()) {
            Invocation::Minikafka(args) => {
                args.iter().map(|arg| arg.to_string_lossy()).collect::<Vec<_>>().join(" ")
            }
            Invocation::Program(..) | Invocation::Daemon(..) => "another program".to_owned(),
        };
        assert_eq!(
            args("/opt/kafka/bin/kafka-storage.sh info -c x"),
            "/opt/kafka/bin/kafka-storage.sh storage --sources file info -c x"
        );
        assert_eq!(args("minikafka dev"), "minikafka dev");
        assert_eq!(
            args("minikafka kafka-storage random-uuid"),
            "kafka-storage storage --sources file random-uuid"
        );
        assert_eq!(args("minikafka start kafka-topics"), "minikafka start kafka-topics");
        assert_eq!(args("minikafka kafka-topics --list"), "another program");
        assert_eq!(args("/usr/bin/kafka-topics.sh --list"), "another program");
        assert_eq!(args("/usr/bin/nc -z localhost 9092"), "another program");
    }
}
