//! `minikafka storage`: implements the commands, options and messages of Kafka's storage tool.

use std::collections::BTreeMap;
use std::path::Path;
use std::process::ExitCode;

use metadata::config::StaticConfig;
use metadata::config::node::{Mode, NodeConfig};
use settings::properties::Sources;
use storage::dirs::MetaProperties;

use crate::cli::StorageCommand;
use crate::commands::container;
use crate::commands::format::{self, FormatError, directories};
use crate::commands::start::StartError;
use crate::config::node_file;
use crate::node;

const LEGACY_FORMAT: &str = "The kafka configuration file appears to be for a legacy cluster. Formatting is only supported \
                             for clusters in KRaft mode.";

/// Runs the command.
pub(crate) fn run(sources: Sources, command: &StorageCommand) -> ExitCode {
    let result = match command {
        StorageCommand::RandomUuid => {
            println!("{}", protocol::base64_id(node::random_id()));
            return ExitCode::SUCCESS;
        }
        StorageCommand::Info { config } => read_config(config, sources).map(|config| info(&config)),
        StorageCommand::Format(options) => read_config(&options.config, sources).and_then(|mut config| {
            if config.mode != Mode::KRaft {
                return Err(FormatError::Rejected(LEGACY_FORMAT.to_owned()).into());
            }
            container::packaged::allow_dynamic_quorum(&mut config, options);
            let options = container::with_id_on_disk(&config, options);
            format::by_options(&config, &options, |line| println!("{line}"))?;
            Ok(ExitCode::SUCCESS)
        }),
    };
    match result {
        Ok(code) => code,
        Err(e) => {
            eprintln!("{}", text::secrets::hide_arguments(e));
            ExitCode::FAILURE
        }
    }
}

fn read_config(file: &Path, sources: Sources) -> Result<NodeConfig, StartError> {
    let mut properties = node_file::read(file, sources, &[])?;
    crate::commands::start::prepare(&mut properties, None)?;
    Ok(NodeConfig::new(StaticConfig::new(properties)?)?)
}

/// Prints the state of the directories. The exit code is 1 if there is a problem.
fn info(config: &NodeConfig) -> ExitCode {
    let mut problems: Vec<String> = Vec::new();
    let mut found: Vec<&str> = Vec::new();
    let mut first: Option<MetaProperties> = None;

    // Collect all problems instead of stopping at the first. Ids are compared with the first formatted
    // directory.
    for directory in directories(config) {
        let path = Path::new(directory);
        if !path.is_dir() {
            let why = if path.exists() { "is not a directory" } else { "does not exist" };
            problems.push(format!("{directory} {why}"));
            continue;
        }
        found.push(directory);
        let file = path.join("meta.properties");
        match std::fs::read(&file) {
            Err(_) if !file.exists() => problems.push(format!("{directory} is not formatted.")),
            Err(e) => problems.push(format!("Error loading {}: {e}", file.display())),
            Ok(text) => match (MetaProperties::parse(&text), &first) {
                (Err(e), _) => problems.push(format!("Error loading {}: {e}", file.display())),
                (Ok(properties), None) => first = Some(properties),
                (Ok(properties), Some(first)) if properties.cluster_id != first.cluster_id => {
                    problems.push("Mismatched cluster IDs between storage directories.".to_owned());
                }
                (Ok(properties), Some(first)) if properties.node_id != first.node_id => {
                    problems.push("Mismatched node IDs between storage directories.".to_owned());
                }
                (Ok(_), Some(_)) => {}
            },
        }
    }

    // Report directories that were written in another mode than the configured one. `meta.properties` has
    // version 0 in ZooKeeper mode only.
    let is_kraft = config.mode == Mode::KRaft;
    if first.as_ref().is_some_and(|first| (first.version == 0) == is_kraft) {
        let (file, dirs) = if is_kraft {
            ("cluster in KRaft mode", "legacy mode")
        } else {
            ("legacy cluster", "a cluster in KRaft mode")
        };
        problems.push(format!(
            "The kafka configuration file appears to be for a {file}, but the directories are formatted for {dirs}."
        ));
    }

    print_list("Found log director", ["y", "ies"], &found);
    if let Some(first) = &first {
        println!("Found metadata: {}\n", shown(first));
    }
    print_list("Found problem", ["", "s"], &problems);
    if problems.is_empty() { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}

fn print_list<T: AsRef<str>>(title: &str, [one, many]: [&str; 2], lines: &[T]) {
    if lines.is_empty() {
        return;
    }
    println!("{title}{}:", if lines.len() == 1 { one } else { many });
    for line in lines {
        println!("  {}", line.as_ref());
    }
    println!();
}

/// Formats the properties as Java prints a sorted map.
fn shown(properties: &MetaProperties) -> String {
    let text = properties.to_text();
    let pairs: BTreeMap<&str, &str> = text.lines().filter_map(|line| line.split_once('=')).collect();
    let pairs: Vec<String> = pairs.iter().map(|(key, value)| format!("{key}={value}")).collect();
    format!("{{{}}}", pairs.join(", "))
}
