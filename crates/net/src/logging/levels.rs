//! Dynamic log levels (KIP-412), which all nodes of a process share.
//!
//! The code that sets up the process's logging installs a [`LogLevels`]. An application that embeds a cluster
//! has its own logging, whose levels clients cannot change.

use std::sync::OnceLock;

use protocol::ErrorCode;
use protocol::messages::incremental_alter_configs_request::{AlterConfigsResource, AlterableConfig};
use tracing::level_filters::LevelFilter;

/// The logger whose level applies if no more specific one is set.
pub const ROOT: &str = "root";
const LEVELS: [&str; 6] = ["DEBUG", "ERROR", "FATAL", "INFO", "TRACE", "WARN"];

/// Reads and changes the log levels of the process.
pub trait LogLevels: Send + Sync {
    /// Lists each known logger with its effective level, sorted by name.
    fn list(&self) -> Vec<(String, LevelFilter)>;
    /// Checks that the levels of these loggers can be set. On failure, returns the name of a rejected logger.
    fn check<'a>(&self, loggers: &[&'a str]) -> Result<(), &'a str>;
    /// Sets a level. With `None`, the logger inherits its parent's level again.
    fn set(&self, logger: &str, level: Option<LevelFilter>);
}

static INSTALLED: OnceLock<Box<dyn LogLevels>> = OnceLock::new();

/// Installs the handler through which clients describe and change log levels. Calls after the first are
/// ignored.
pub fn install(levels: impl LogLevels + 'static) {
    let _ = INSTALLED.set(Box::new(levels));
}

/// Returns the name and the level of each logger, as DescribeConfigs shows them.
pub fn describe() -> Vec<(String, String)> {
    let all = INSTALLED
        .get()
        .map_or_else(|| vec![(ROOT.to_owned(), LevelFilter::current())], |levels| levels.list());
    all.into_iter().map(|(name, level)| (name, level.to_string().to_uppercase())).collect()
}

/// Applies the changes of a BROKER_LOGGER resource, all or none. The caller has authorized the request.
///
/// `announce` gets each logger with its old and its new level. It is called first, because the change may
/// silence it.
///
/// # Errors
///
/// Returns the error code and message to report for the resource.
pub fn alter(
    node_id: i32,
    resource: &AlterConfigsResource,
    validate_only: bool,
    announce: impl FnOnce(Vec<[String; 3]>),
) -> Result<(), (ErrorCode, String)> {
    let invalid = |message: String| Err((ErrorCode::INVALID_REQUEST, message));
    let name = resource.resource_name.as_str();
    match name.parse::<i32>() {
        Ok(id) if id == node_id => {}
        Ok(id) => return invalid(format!("Unexpected node id. Expected {node_id}, but received {id}")),
        Err(_) => return invalid(format!("Node id must be an integer, but it is: {name}")),
    }
    let Some(levels) = INSTALLED.get() else {
        return invalid("Log levels are controlled by the application that embeds this node".to_owned());
    };

    let loggers: Vec<&str> = resource.configs.iter().map(|config| config.name.as_str()).collect();
    let changes = resource.configs.iter().map(level_of).collect::<Result<Vec<_>, _>>()?;
    levels
        .check(&loggers)
        .map_err(|logger| (ErrorCode::INVALID_CONFIG, format!("Logger {logger} does not exist!")))?;

    if validate_only {
        return Ok(());
    }

    let known = levels.list();
    let name_of = |level: Option<LevelFilter>| {
        level.map_or("inherited".to_owned(), |level| level.to_string().to_uppercase())
    };
    let announced = loggers.iter().zip(&changes).map(|(logger, new)| {
        let old = known.iter().find(|(name, _)| name == logger).map(|(_, level)| *level);
        [(*logger).to_owned(), name_of(old), name_of(*new)]
    });
    announce(announced.collect());

    loggers.into_iter().zip(changes).for_each(|(logger, level)| levels.set(logger, level));
    Ok(())
}

/// Returns the level that an operation sets, or `None` if it removes one.
fn level_of(config: &AlterableConfig) -> Result<Option<LevelFilter>, (ErrorCode, String)> {
    let (logger, level) = (config.name.as_str(), config.value.as_deref().unwrap_or("null"));
    let message = match config.config_operation {
        // FATAL maps to ERROR, the most severe level that `tracing` has.
        0 if LEVELS.contains(&level) => return Ok(Some(level.parse().unwrap_or(LevelFilter::ERROR))),
        0 => {
            let valid = LEVELS.join(", ");
            let message = format!(
                "Cannot set the log level of {logger} to {level} as it is not a supported log level. Valid log levels are {valid}"
            );
            return Err((ErrorCode::INVALID_CONFIG, message));
        }
        1 if logger != ROOT => return Ok(None),
        1 => "Removing the log level of the root logger is not allowed".to_owned(),
        2 => "APPEND operation is not allowed for the BROKER_LOGGER resource".to_owned(),
        3 => "SUBTRACT operation is not allowed for the BROKER_LOGGER resource".to_owned(),
        other => format!("Unknown operation type {other} is not allowed for the BROKER_LOGGER resource"),
    };
    Err((ErrorCode::INVALID_REQUEST, message))
}
