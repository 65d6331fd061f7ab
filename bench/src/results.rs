//! Writes the results of a run to the disk: `<date>-<commit>.json`, `.txt` and `.svg`.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::process::Command;

use minikafka_tests::setup;
use serde_json::json;

use crate::picture;
use crate::report::{self, Row};

/// The results of a run and the names of its files.
pub struct Results {
    stem: PathBuf,
    machine: Vec<String>,
    rows: Vec<Row>,
}

impl Results {
    /// Starts the results of a new run. `words` are its command line arguments.
    pub fn begin(dir: &Path, words: &str) -> io::Result<Results> {
        fs::create_dir_all(dir)?;
        let (date, commit) =
            (says("date", &["-u", "+%Y-%m-%d-%H%M%S"]), says("git", &["describe", "--always", "--dirty"]));
        let stem = dir.join(format!("{date}-{commit}"));
        let first = |file: &str, key: &str| {
            let text = fs::read_to_string(file).unwrap_or_default();
            let line = text.lines().find(|l| l.starts_with(key)).unwrap_or_default();
            line.split(':').nth(1).unwrap_or_default().trim().to_owned()
        };
        let processors = std::thread::available_parallelism()?;
        let day = date.rsplit_once('-').map_or("", |(day, _time)| day);
        let kibibytes = first("/proc/meminfo", "MemTotal").trim_end_matches(" kB").parse::<f64>();
        let memory =
            kibibytes.map_or("unknown".to_owned(), |size| format!("{:.1} GiB", size / 1024.0 / 1024.0));
        let machine = vec![
            format!("run: {words}"),
            format!("date: {day}, commit {commit}"),
            format!("machine: {processors} x {}", first("/proc/cpuinfo", "model name")),
            format!("memory: {memory}; kernel {}", says("uname", &["-r"])),
        ];
        Ok(Results { stem, machine, rows: Vec::new() })
    }

    /// Adds rows and saves all results so far. A run that is stopped keeps its results.
    pub fn add(&mut self, rows: Vec<Row>) -> io::Result<()> {
        self.rows.extend(rows);
        let rows: Vec<_> = self.rows.iter().map(report::to_json).collect();
        let json = json!({ "machine": self.machine, "rows": rows });
        fs::write(self.stem.with_extension("json"), format!("{json:#}\n"))?;
        let head = self.machine.join("\n");
        fs::write(self.stem.with_extension("txt"), format!("{head}\n\n{}", report::text(&self.rows)))?;
        fs::write(self.stem.with_extension("svg"), picture::svg(&self.machine[1], &self.rows))
    }

    /// The lines that describe the run: its words, its commit, the processors, and the memory.
    pub fn machine(&self) -> &[String] {
        &self.machine
    }

    /// The path of the files without their extensions.
    pub fn stem(&self) -> &Path {
        &self.stem
    }
}

fn says(program: &str, words: &[&str]) -> String {
    let output = Command::new(program).args(words).current_dir(setup::root()).output();
    output.map(|o| String::from_utf8_lossy(&o.stdout).trim().to_owned()).unwrap_or_default()
}
