//! Reads the properties of a node, for the commands that take its file.

use std::path::Path;

use settings::properties::{self, SourceError, Sources};
use text::properties::Pairs;

/// The properties from `file`, from the environment if `sources` includes it, and from `overrides`.
///
/// # Errors
///
/// The file cannot be read, or an override is malformed.
pub(crate) fn read(file: &Path, sources: Sources, overrides: &[String]) -> Result<Pairs, SourceError> {
    let mut properties = properties::load(Some(file), properties::environment_for(sources), overrides)?;

    // In a container, only volumes last, and people mount them at Kafka's default.
    if !container::health::is_here() {
        properties::add_default_log_dir(&mut properties, file)?;
    }
    Ok(properties)
}
