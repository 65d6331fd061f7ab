//! `cargo xtask codegen`: generates `crates/protocol/src/generated/` and the tables in `crates/protocol/src/schema/` from the message
//! schemas in Apache Kafka's jars.
//!
//! The output has the schemas' names, types, versions and defaults, but none of their prose.

mod modules;
mod schemas;
mod structs;
mod tables;

use std::fs;

use self::schemas::Schemas;
use crate::needs::Need;
use crate::setup;
use crate::shell::{Failed, Shell};

/// The release whose APIs KRaft mode has.
const KRAFT: &str = "4.4.0";
/// The release whose APIs ZooKeeper mode has.
const ZOOKEEPER: &str = "3.9.2";
/// The jars that contain schemas.
const JARS: [&str; 5] = [
    "kafka-clients",
    "kafka-metadata",
    "kafka-group-coordinator",
    "kafka-transaction-coordinator",
    "kafka-share-coordinator",
];

/// Writes the generated files.
pub(crate) fn run(shell: &Shell) -> Result<(), Failed> {
    setup::programs(shell, &[Need::Java])?;
    setup::meet(shell, Need::Java)?;
    files(shell)?.into_iter().try_for_each(|(path, text)| {
        fs::write(shell.root().join(&path), text).map_err(|e| Failed(format!("{path}: {e}")))
    })
}

/// Fails if a file in the repository is not what [`run`] writes. The jars must be there.
pub(crate) fn check(shell: &Shell) -> Result<(), Failed> {
    for (path, text) in files(shell)? {
        if fs::read_to_string(shell.root().join(&path)).ok() != Some(text) {
            return Err(Failed(format!("{path} is not current: run `cargo xtask codegen`")));
        }
    }
    Ok(())
}

/// The path and the text of each file.
fn files(shell: &Shell) -> Result<Vec<(String, String)>, Failed> {
    let zookeeper = Schemas::of_release(shell, ZOOKEEPER, &["kafka-clients"])?;
    let mut kraft = Schemas::of_release(shell, KRAFT, &JARS)?;
    kraft.add_old_versions(&zookeeper);
    let source = format!(
        "//!\n//! `cargo xtask codegen` writes this file from the schemas of Apache Kafka {KRAFT} and {ZOOKEEPER}.\n"
    );
    let tables = tables::files(&kraft, &zookeeper).map_err(Failed)?;
    let structs = structs::files(&kraft, &zookeeper).map_err(Failed)?;
    let file = |(name, purpose, body)| {
        (format!("crates/protocol/src/{name}.rs"), format!("//! {purpose}\n{source}\n{body}"))
    };
    Ok(tables.into_iter().chain(structs).map(file).collect())
}
