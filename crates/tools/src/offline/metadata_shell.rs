//! `kafka-metadata-shell`: the metadata in a snapshot or in a segment of the metadata log, as files in
//! folders.
//!
//! A command after the options is run alone. Without one, the tool reads commands from the terminal.

mod commands;
mod glob;
mod nodes;

use std::fs::File;
use std::io::{BufRead, stdin};
use std::path::Path;

use metadata::MetadataImage;
use metadata::loader::Loader;
use protocol::compress::{LOG_RATIO, max_decompressed};
use protocol::records::Record;
use rustix::fs::{FlockOperation, fcntl_lock};

use self::commands::Shell;
use super::batch_file::{BatchFile, corrupt};
use crate::args::argparse::Commands;
use crate::args::jopt::Exit;
use crate::args::option::Opt;
use crate::java::exception::{Exception, Thrown};
use crate::output::screen;

pub(crate) const COMMANDS: Commands = Commands {
    program: "kafka-metadata-shell",
    about: "Browses KRaft metadata as a tree of files. It runs one ls, cat, find or tree command from \
            its arguments, or else starts an interactive shell, in which help lists the commands. No \
            node may be using the data directory.",
    options: &[
        Opt::HELP.short("-h"),
        Opt::text("snapshot", "FILE", "A snapshot (.checkpoint) or a segment of the metadata log.")
            .short("-s")
            .required(),
    ],
    commands: &[],
    positional: Some("[COMMAND [PATH...]]"),
    examples: &[
        "kafka-metadata-shell --snapshot data/__cluster_metadata-0/00000000000000000000.log ls /image",
    ],
};

const PROMPT: &str = ">> ";

/// Runs the tool.
pub(crate) async fn run(arguments: &[String]) -> Result<(), Exit> {
    let report = |exception: Exception| {
        screen::err(format!("Unexpected error: {}", exception.message()));
        screen::err(exception.trace());
    };
    act(arguments).map_err(|exit| exit.reported(report).failing_help())
}

fn act(arguments: &[String]) -> Result<(), Exit> {
    let parsed = COMMANDS.read(arguments)?;
    let path = Path::new(parsed.required("--snapshot")?);
    let _lock = lock(path)?;

    if parsed.args.is_empty() {
        screen::out("Loading...");
    }
    let image = load(path)?;
    let mut shell = Shell::new(&image);

    if !parsed.args.is_empty() {
        screen::out_text(&shell.run(&parsed.args, commands::Mode::Alone));
        return Ok(());
    }

    screen::out("Starting...\n[ Kafka Metadata Shell ]");
    loop {
        screen::out_text(PROMPT);
        let mut line = String::new();
        match stdin().lock().read_line(&mut line) {
            Ok(1..) => {}
            _ => return Ok(()),
        }

        let args: Vec<String> = line.split_whitespace().map(str::to_owned).collect();
        if args.first().is_some_and(|word| word == "exit") {
            return Ok(());
        }
        shell.note(line.trim_end());
        screen::out_text(&shell.run(&args, commands::Mode::Interactive));
    }
}

/// Makes sure that no node uses the directory. It stays locked as long as the file is open.
fn lock(path: &Path) -> Thrown<Option<File>> {
    let directory = path.parent().and_then(Path::parent).unwrap_or(Path::new("/"));
    let directory = std::path::absolute(directory).unwrap_or_else(|_| directory.to_owned());
    let file = directory.join(".lock");
    if !file.exists() {
        return Ok(None);
    }
    let lock = File::options().read(true).write(true).open(&file);
    let lock = lock.map_err(|error| Exception::file(&file.to_string_lossy(), &error))?;
    fcntl_lock(&lock, FlockOperation::NonBlockingLockExclusive).map_err(|_| {
        let message = format!(
            "Unable to lock {}. Please ensure that no broker or controller process is using this directory before \
             proceeding.",
            directory.display()
        );
        Exception::runtime(message)
    })?;
    Ok(Some(lock))
}

/// Reads all records of a file.
fn load(path: &Path) -> Thrown<MetadataImage> {
    let mut file = BatchFile::open(&path.to_string_lossy(), u64::MAX).map_err(Exception::asynchronous)?;

    let mut loader = Loader::new(MetadataImage::empty());
    while let Some(found) = file.next_batch()? {
        let header = found.header;
        if header.is_control() {
            continue;
        }

        let batch = file.load(&found)?;
        let mut scratch = Vec::new();
        let records = batch.open_records(max_decompressed(batch.bytes.len(), LOG_RATIO), &mut scratch);
        for record in records.map_err(corrupt)? {
            let record = record.map_err(corrupt)?;
            let offset = header.base_offset + i64::from(record.offset_delta);
            let time = header.timestamp_of(&record);
            let (metadata, _) = Record::decode(record.value.unwrap_or_default()).map_err(corrupt)?;
            loader.replay(offset, header.partition_leader_epoch, time, &metadata).map_err(corrupt)?;
        }
    }

    file.damage.map_or_else(|| Ok(loader.image().clone()), |damage| Err(corrupt(damage)))
}
