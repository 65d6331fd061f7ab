//! Standard output and standard error.
//!
//! A closed pipe (`| head`) is no reason to fail. Any other error of writing the output is, such as a full disk.
//!
//! Invariant: no error, warning or remark repeats a secret of the command line.

use std::fmt::Display;
use std::io::{self, Write, stderr, stdout};
use std::sync::atomic::{AtomicBool, Ordering};

use jiff::Timestamp;
use parking_lot::Mutex;
use text::secrets::hide_arguments;

/// `Some` if a program expects JSON on standard output. A process runs one tool, so there is one.
static FOR_PROGRAM: Mutex<Option<Said>> = Mutex::new(None);

/// Whether the tool has failed at any part of its job.
static HAS_FAILED: AtomicBool = AtomicBool::new(false);

/// What a tool has said while a program expects JSON.
#[derive(Default)]
struct Said {
    has_output: bool,
    failure: Option<String>,
    /// The first line of [`err`]. Some tools only tell there why they fail.
    error: Option<String>,
    /// The first line of [`remark_on_stderr`]. It may only report progress, so it is the last choice for the
    /// error.
    remark: Option<String>,
}

/// Notes that a program expects JSON on standard output.
pub(crate) fn expect_json() {
    *FOR_PROGRAM.lock() = Some(Said::default());
}

/// Makes the tool exit with a failure, although it goes on. Apache Kafka's tools often exit with 0 after they
/// have printed an error, so a script cannot tell.
pub(crate) fn mark_failed() {
    HAS_FAILED.store(true, Ordering::Relaxed);
}

/// Prints why a tool fails. Apache Kafka's tools print that to standard output, where it would spoil JSON.
pub(crate) fn failure(text: impl Display) {
    mark_failed();
    let text = hide_arguments(text);
    let expects_json = record(|said| {
        said.failure.get_or_insert_with(|| text.trim().to_owned());
    });
    if expects_json { write_to_stderr(&text) } else { out(text) }
}

/// Prints a warning to standard output, unless a program expects JSON there.
pub(crate) fn remark(text: impl Display) {
    if record(|_| {}) { remark_on_stderr(text) } else { out(hide_arguments(text)) }
}

/// Prints a warning or a progress report that would spoil the JSON on standard output.
pub(crate) fn remark_on_stderr(line: impl Display) {
    let line = hide_arguments(line);
    record(|said| {
        said.remark.get_or_insert_with(|| line.trim().to_owned());
    });
    write_to_stderr(&line);
}

/// Returns the exit code of a tool that ends with `code`. A program that expects JSON gets a failure as JSON.
pub(crate) fn end(code: u8) -> u8 {
    let code = code.max(HAS_FAILED.load(Ordering::Relaxed).into());
    let Some(said) = FOR_PROGRAM.lock().take() else { return code };
    if code != 0 && !said.has_output {
        out(serde_json::json!({"error": said.failure.or(said.error).or(said.remark).unwrap_or_default()}));
    }
    code
}

/// Returns whether a program expects JSON.
fn record(change: impl FnOnce(&mut Said)) -> bool {
    FOR_PROGRAM.lock().as_mut().map(change).is_some()
}

/// Prints a line to standard output.
pub(crate) fn out(line: impl Display) {
    record(|said| said.has_output = true);
    let _ = write(format!("{line}\n").as_bytes());
}

/// Prints a text without a line end to standard output.
pub(crate) fn out_text(text: &str) {
    record(|said| said.has_output = true);
    let _ = write(text.as_bytes());
}

/// Writes bytes to standard output, for a tool that must know whether somebody reads them.
pub(crate) fn write(bytes: &[u8]) -> io::Result<()> {
    stdout().write_all(bytes).and_then(|()| stdout().flush()).inspect_err(|error| {
        if error.kind() != io::ErrorKind::BrokenPipe && !HAS_FAILED.swap(true, Ordering::Relaxed) {
            err(format!("Cannot write the output: {error}"));
        }
    })
}

/// Prints a line to standard error.
pub(crate) fn err(line: impl Display) {
    let line = hide_arguments(line);
    record(|said| {
        said.error.get_or_insert_with(|| line.trim().to_owned());
    });
    write_to_stderr(&line);
}

/// Prints a warning to standard error. Unlike a line of [`err`], it never becomes the error in JSON.
pub(crate) fn warn(line: impl Display) {
    write_to_stderr(&format!("WARN {}", hide_arguments(line)));
}

fn write_to_stderr(line: &str) {
    let _ = stderr().write_all(format!("{line}\n").as_bytes());
}

/// Logs an error as Apache Kafka's tools do, with the class that logs it.
pub(crate) fn log_error(message: impl Display, class: &str) {
    log("ERROR", message, class);
}

/// Logs a message of this level.
pub(crate) fn log(level: &str, message: impl Display, class: &str) {
    let time = crate::java::time::log_time(Timestamp::now());
    err(format!("[{time}] {level} {message} ({class})"));
}
