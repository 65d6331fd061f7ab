//! `minikafka layout`: creates the `bin/` and `config/` directories of Apache Kafka's download, which
//! tutorials and existing scripts expect. The archive and the container images are made with this command.

use std::fs::{self, File};
use std::io::{self, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use crate::cli::LayoutOptions;
use crate::commands::aliases;

/// The text of a node's properties file, which ends with the defaults for topics.
macro_rules! node_file {
    ($first:literal $(, $last:literal)?) => {
        concat!(include_str!($first), include_str!("layout/topics.properties") $(, include_str!($last))?)
    };
}

const COMBINED: &str = node_file!("layout/combined.properties", "layout/share-groups.properties");
const STATIC_QUORUM: &str = node_file!("layout/static-quorum.properties", "layout/share-groups.properties");
const BROKER: &str = node_file!("layout/broker.properties", "layout/share-groups.properties");
const CONTROLLER: &str = node_file!("layout/controller.properties", "layout/share-groups.properties");
const ZOOKEEPER_BROKER: &str = node_file!("layout/zookeeper-broker.properties");
const LOG4J: &str = "# This file has no effect. MINIKAFKA_LOG sets the log levels.\n";

/// The files in `config/`, except for `server.properties`. Kafka 3 keeps the KRaft files in `config/kraft/`
/// and Kafka 4 in `config/`, so both sets are created.
const CONFIG: [(&str, &str); 11] = [
    ("broker.properties", BROKER),
    ("consumer.properties", "bootstrap.servers=localhost:9092\ngroup.id=test-consumer-group\n"),
    ("controller.properties", CONTROLLER),
    ("kraft/broker.properties", BROKER),
    ("kraft/controller.properties", CONTROLLER),
    ("kraft/reconfig-server.properties", COMBINED),
    ("kraft/server.properties", STATIC_QUORUM),
    ("log4j.properties", LOG4J),
    ("producer.properties", "bootstrap.servers=localhost:9092\n"),
    ("tools-log4j.properties", LOG4J),
    ("zookeeper.properties", include_str!("layout/zookeeper.properties")),
];

/// A file to create, with its path in the directory.
struct Entry {
    path: String,
    text: String,
    mode: u32,
}

/// Runs the command.
pub(crate) fn run(options: &LayoutOptions) -> ExitCode {
    match create(options) {
        Ok(report) => {
            println!("{report}");
            ExitCode::SUCCESS
        }
        Err(why) => {
            eprintln!("{why}");
            ExitCode::FAILURE
        }
    }
}

/// Creates the missing files, and returns a summary for the user.
fn create(options: &LayoutOptions) -> Result<String, String> {
    let program = options.program.clone().map_or_else(own_path, Ok);
    let program = program.map_err(|error| format!("Cannot find this program: {error}. Use --program"))?;
    let program = program.to_str().ok_or("The path of the program is not UTF-8")?;

    // Never overwrite a file, because the user may have edited it. Only report that it differs.
    let mut differing = Vec::new();
    for Entry { path, text, mode } in entries(program, options.zookeeper) {
        let target = options.directory.join(&path);
        match write_new(&target, &text, mode) {
            Ok(()) => {}
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists && target.is_file() => {
                differing
                    .extend(fs::read(&target).is_ok_and(|found| found != text.as_bytes()).then_some(path));
            }
            Err(error) => return Err(format!("Cannot create {}: {error}", target.display())),
        }
    }

    let directory = options.directory.display();
    Ok(match (differing.is_empty(), options.zookeeper) {
        (false, _) => format!(
            "Created the missing files in {directory}. These differ, and were kept: {}",
            differing.join(", ")
        ),
        (true, true) => {
            format!("Created {directory}. Its config/server.properties uses ZooKeeper, as in Kafka 3")
        }
        (true, false) => format!(
            "Created {directory}. Its config/server.properties uses KRaft, as in Kafka 4. For ZooKeeper, use --zookeeper"
        ),
    })
}

fn entries(program: &str, uses_zookeeper: bool) -> Vec<Entry> {
    // Confluent's packages have the same scripts without `.sh`.
    let scripts = aliases::scripts().flat_map(|(name, is_server)| {
        [".sh", ""].map(|suffix| Entry {
            path: format!("bin/{name}{suffix}"),
            text: script(program, name, is_server),
            mode: 0o777,
        })
    });

    let server = ("server.properties", if uses_zookeeper { ZOOKEEPER_BROKER } else { COMBINED });
    let config = CONFIG.into_iter().chain([server]).map(|(name, text)| Entry {
        path: format!("config/{name}"),
        text: text.to_owned(),
        mode: 0o666,
    });
    scripts.chain(config).collect()
}

/// Returns the text of a script in `bin/`. A symlink would not do, because users run these scripts with `sh`
/// and edit them. Lines that users add often refer to the shell variable `base_dir`, so server scripts define
/// it.
fn script(program: &str, name: &str, is_server: bool) -> String {
    let is_relative = Path::new(program).is_relative();
    let mut text = String::from("#!/bin/sh\n");
    if is_relative || is_server {
        text += "base_dir=$(readlink -f -- \"$0\") && base_dir=${base_dir%/*} || exit\n";
    }
    if is_server {
        text += "export LOG_DIR=\"${LOG_DIR:-${base_dir%/*}/logs}\"\n";
    }

    // Pass a server the full path of its script, because health checks look for that path in the process's
    // command line.
    let name = if is_server { format!("\"$base_dir/{name}.sh\"") } else { name.to_owned() };
    let home = if is_relative { "\"${base_dir%/*}\"/" } else { "" };
    text + &format!("exec {home}'{}' {name} \"$@\"\n", program.replace('\'', r"'\''"))
}

/// Returns the path that this program was started by, without resolving symlinks. An upgrade by a package
/// manager keeps the symlink but removes its old target, which would break scripts that name the target.
fn own_path() -> io::Result<PathBuf> {
    let file = crate::process::limits::program()?;
    let program_arg = PathBuf::from(std::env::args_os().next().unwrap_or_default());
    let candidates: Vec<PathBuf> = match program_arg.components().count() {
        1 => std::env::split_paths(&std::env::var_os("PATH").unwrap_or_default())
            .map(|dir| dir.join(&program_arg))
            .collect(),
        _ => vec![program_arg],
    };

    let found = candidates.iter().find(|path| path.canonicalize().is_ok_and(|target| target == file));
    found.map_or(Ok(file), std::path::absolute)
}

fn write_new(path: &Path, text: &str, mode: u32) -> io::Result<()> {
    path.parent().map_or(Ok(()), fs::create_dir_all)?;
    let mut file = File::options().write(true).create_new(true).mode(mode).open(path)?;

    // Remove an incomplete file, because the next run would not overwrite it.
    file.write_all(text.as_bytes()).inspect_err(|_| drop(fs::remove_file(path)))
}

#[cfg(test)]
mod tests {
    use metadata::config::StaticConfig;
    use metadata::config::node::NodeConfig;

    use super::*;

    #[test]
    fn every_property_of_a_node_file_is_valid_and_has_an_effect() {
        for text in [COMBINED, STATIC_QUORUM, BROKER, CONTROLLER, ZOOKEEPER_BROKER] {
            let properties = StaticConfig::new(text::properties::read(text.as_bytes()).unwrap()).unwrap();
            assert_eq!(properties.unused().chain(properties.unknown()).collect::<Vec<_>>(), [""; 0]);
            assert_eq!(NodeConfig::new(properties).unwrap().warnings, [""; 0]);
        }
    }

    #[test]
    fn an_edited_file_is_kept_and_reported() {
        let directory = tempfile::tempdir().unwrap();
        let options = LayoutOptions { directory: directory.path().into(), zookeeper: false, program: None };
        let file = directory.path().join("config/server.properties");
        create(&options).unwrap();
        fs::write(&file, "node.id=7").unwrap();

        assert!(create(&options).unwrap().ends_with("were kept: config/server.properties"));
        assert_eq!(fs::read_to_string(&file).unwrap(), "node.id=7");
    }
}
