//! Writes the log to standard output, with times in UTC. A line has Kafka's format, `[2026-01-01
//! 00:00:00,000] INFO message (target)`, or it is a JSON object with `timestamp`, `level`, `target`,
//! `message` and the fields of the event.
//!
//! Each event is exactly one line. Clients control some of the text, such as names, and must not be able to
//! forge lines.
//!
//! The lines that other programs wait for are logged at INFO. A disabled event costs only a check of one
//! cached byte, which is recomputed when the levels change.

mod levels;

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{SystemTime, UNIX_EPOCH};
use std::{fmt, io};

use clap::{Args, ValueEnum};
use tracing::subscriber::set_global_default;
use tracing::{Event, Subscriber};
use tracing_subscriber::fmt::format::Writer;
use tracing_subscriber::fmt::writer::{BoxMakeWriter, MakeWriterExt};
use tracing_subscriber::fmt::{FmtContext, FormatEvent, FormatFields};
use tracing_subscriber::layer::SubscriberExt;
use tracing_subscriber::registry::LookupSpan;

/// Whether several nodes write to this log.
static HAS_SEVERAL_NODES: AtomicBool = AtomicBool::new(false);

/// Log options of `dev` and `start`.
#[derive(Debug, Clone, Default, Args)]
pub(crate) struct LogOptions {
    /// Format of the log lines
    #[arg(long, value_enum, default_value_t, env = "MINIKAFKA_LOG_FORMAT", hide_env_values = true)]
    pub(crate) log_format: LogFormat,
    /// Log levels, such as info or warn,kafka.request.logger=debug
    #[arg(long, value_name = "LEVELS", env = "MINIKAFKA_LOG", hide_env_values = true)]
    pub(crate) log_level: Option<String>,
    /// A file that gets the log too. Kafka's start scripts set it.
    #[arg(long, value_name = "FILE", hide = true)]
    pub(crate) log_file: Option<PathBuf>,
}

/// Format of the log lines.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, ValueEnum)]
pub(crate) enum LogFormat {
    /// Lines in Kafka's format.
    #[default]
    Text,
    /// One JSON object per line.
    Json,
}

/// Installs the log subscriber of the process.
pub(crate) fn init(options: &LogOptions) {
    init_to(options, false);
}

/// Like [`init`]. With `to_stderr`, logs to standard error, so that standard output can carry machine-readable output.
pub(crate) fn init_to(options: &LogOptions, to_stderr: bool) {
    let writer = if to_stderr { BoxMakeWriter::new(io::stderr) } else { BoxMakeWriter::new(io::stdout) };
    let (writer, unwritable) = match options.log_file.as_deref().map(|path| (path, open_log(path))) {
        None => (writer, None),
        Some((_, Ok(file))) => (BoxMakeWriter::new(writer.and(file)), None),
        Some((path, Err(error))) => (writer, Some(format!("{}: {error}", path.display()))),
    };

    let (levels, ignored) = levels::parse(options.log_level.as_deref().unwrap_or_default());
    let (levels, handle) = tracing_subscriber::reload::Layer::new(levels);
    let registry = tracing_subscriber::registry().with(levels);
    // Do not report errors in writing the log. The report would go to standard error, and printing it would
    // panic if that is the same closed pipe.
    let lines = tracing_subscriber::fmt::layer().with_writer(writer).log_internal_errors(false);
    // This fails only if a subscriber is already installed, which then stays in use.
    let installed = match options.log_format {
        LogFormat::Text => set_global_default(registry.with(lines.event_format(KafkaLines))),
        LogFormat::Json => {
            set_global_default(registry.with(lines.json().flatten_event(true).map_event_format(WithNodeId)))
        }
    };
    if installed.is_ok() {
        net::logging::levels::install(levels::Running(handle));
    }

    // Report problems with the options only now that there is a subscriber.
    if let Some(why) = unwritable {
        tracing::warn!(target: "minikafka", "Cannot write the log to {why}. Set LOG_DIR to another directory");
    }
    for entry in ignored {
        tracing::warn!(
            target: levels::TARGET,
            "--log-level or MINIKAFKA_LOG: \"{entry}\" is ignored. The levels are error, warn, info, debug and trace"
        );
    }
}

/// Logs the release name. Servers call this first, so that it also appears in the log of a failed startup.
pub(crate) fn log_release() {
    tracing::info!(target: "minikafka", "minikafka release {}", protocol::VERSION);
}

/// Adds the node id to every line that a node logs from now on.
pub(crate) fn include_node_ids() {
    HAS_SEVERAL_NODES.store(true, Ordering::Relaxed);
}

/// The node that this thread belongs to, if there are several.
fn current_node_id() -> Option<i32> {
    HAS_SEVERAL_NODES
        .load(Ordering::Relaxed)
        .then(net::dev::process::Process::current)?
        .map(|process| process.node())
}

/// Opens a log file in append mode. Several nodes may share the file, as they do in tutorials, and logrotate may
/// truncate it.
pub(crate) fn open_log(path: &Path) -> io::Result<File> {
    path.parent().map_or(Ok(()), fs::create_dir_all)?;
    File::options().append(true).create(true).open(path)
}

/// Adds the field `nodeId` to JSON objects.
struct WithNodeId<F>(F);

impl<S, N, F> FormatEvent<S, N> for WithNodeId<F>
where
    S: Subscriber + for<'a> LookupSpan<'a>,
    N: for<'a> FormatFields<'a> + 'static,
    F: FormatEvent<S, N>,
{
    fn format_event(
        &self,
        ctx: &FmtContext<'_, S, N>,
        mut out: Writer<'_>,
        event: &Event<'_>,
    ) -> fmt::Result {
        let Some(node) = current_node_id() else { return self.0.format_event(ctx, out, event) };

        let mut line = String::new();
        self.0.format_event(ctx, Writer::new(&mut line), event)?;
        let fields = line.trim_end().strip_suffix('}').ok_or(fmt::Error)?;
        writeln!(out, "{fields},\"nodeId\":{node}}}")
    }
}

struct KafkaLines;

impl<S, N> FormatEvent<S, N> for KafkaLines
where
    S: Subscriber + for<'a> LookupSpan<'a>,
    N: for<'a> FormatFields<'a> + 'static,
{
    fn format_event(
        &self,
        ctx: &FmtContext<'_, S, N>,
        mut out: Writer<'_>,
        event: &Event<'_>,
    ) -> fmt::Result {
        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        write_time(&mut out, now.as_secs(), now.subsec_millis())?;
        write!(out, " {} ", event.metadata().level())?;
        ctx.format_fields(Writer::new(&mut OneLine(&mut out)), event)?;

        // Put the node id after the message, because scripts match the level followed by the start of the
        // message.
        if let Some(node) = current_node_id() {
            write!(out, " [node {node}]")?;
        }
        writeln!(out, " ({})", event.metadata().target())
    }
}

/// Escapes line feeds and all other control characters.
struct OneLine<'a, W>(&'a mut W);

impl<W: fmt::Write> fmt::Write for OneLine<'_, W> {
    fn write_str(&mut self, text: &str) -> fmt::Result {
        for part in text.split_inclusive(char::is_control) {
            match part.char_indices().next_back() {
                Some((at, last)) if last.is_control() => {
                    write!(self.0, "{}{}", &part[..at], last.escape_default())?;
                }
                _ => self.0.write_str(part)?,
            }
        }
        Ok(())
    }
}

/// Writes a time since 1970 as `[year-month-day hour:minute:second,millisecond]`.
fn write_time(out: &mut impl fmt::Write, seconds: u64, millis: u32) -> fmt::Result {
    let (day, second) = (seconds / 86_400, seconds % 86_400);
    // Converts days to a date, with eras of 400 years that begin on 1 March (Howard Hinnant,
    // "chrono-compatible low-level date algorithms").
    let shifted = day + 719_468;
    let (era, of_era) = (shifted / 146_097, shifted % 146_097);
    let year_of_era = (of_era - of_era / 1460 + of_era / 36_524 - of_era / 146_096) / 365;
    let of_year = of_era - (365 * year_of_era + year_of_era / 4 - year_of_era / 100);
    let month_from_march = (5 * of_year + 2) / 153;
    let date = of_year - (153 * month_from_march + 2) / 5 + 1;
    let month = if month_from_march < 10 { month_from_march + 3 } else { month_from_march - 9 };
    let year = year_of_era + era * 400 + u64::from(month <= 2);
    let (hour, minute, second) = (second / 3600, second / 60 % 60, second % 60);
    write!(out, "[{year:04}-{month:02}-{date:02} {hour:02}:{minute:02}:{second:02},{millis:03}]")
}

#[cfg(test)]
mod tests {
    use std::fmt::Write as _;

    use super::*;

    #[test]
    fn control_characters_in_log_lines_are_escaped() {
        let mut line = String::new();
        OneLine(&mut line).write_str("é: a\r\n[2026-01-01] INFO b\u{1b}[0m").unwrap();
        assert_eq!(line, "é: a\\r\\n[2026-01-01] INFO b\\u{1b}[0m");
    }

    #[test]
    fn timestamps_are_formatted_correctly_across_leap_years() {
        for (seconds, expected) in [
            (0, "[1970-01-01 00:00:00,007]"),
            (951_782_399, "[2000-02-28 23:59:59,007]"),
            (951_782_400, "[2000-02-29 00:00:00,007]"),
            (1_767_225_600, "[2026-01-01 00:00:00,007]"),
            (4_107_542_400, "[2100-03-01 00:00:00,007]"),
        ] {
            let mut text = String::new();
            write_time(&mut text, seconds, 7).unwrap();
            assert_eq!(text, expected);
        }
    }
}
