//! The cluster and the input files that the tools work on.

use std::cell::Cell;
use std::io::{self, Write};
use std::path::PathBuf;

use minikafka_tests::dev::Dev;
use minikafka_tests::random::Random;
use serde_json::json;
use tempfile::TempDir;

use super::tools;

/// The size of all inputs.
#[derive(Clone, Copy)]
pub(super) struct Size {
    pub(super) name: &'static str,
    pub(super) records: usize,
    /// The partitions of a wide topic.
    pub(super) partitions: usize,
    /// The number of topics to list, and of groups.
    pub(super) topics: usize,
}

/// A broker whose topics `narrow`, `wide` and `avro` have all the records.
pub(super) struct Stage {
    pub(super) dev: Dev,
    size: Size,
    folder: TempDir,
    runs: Cell<usize>,
}

const GROUP_RESOURCE: i8 = 32;
pub(super) const SCHEMA: &str = r#"{"type":"record","name":"Order","fields":[{"name":"id","type":"long"},{"name":"note","type":"string"}]}"#;

/// Creates `size.topics` topics with four partitions, and a group for each.
pub(super) fn add_topics_and_groups(dev: &Dev, size: Size) {
    for number in 0..size.topics {
        let topic = format!("listed-{number}");
        dev.put(&format!("topics/{topic}"), json!({"partitions": 4}));
        dev.post(&format!("topics/{topic}/records"), json!([{"value": "first"}]));
        dev.put(
            &format!("groups/group-{number}/offsets"),
            json!({"offsets": [{"topic": topic, "offset": 0}]}),
        );
    }
}

impl Stage {
    pub(super) fn filled(size: Size) -> io::Result<Self> {
        let folder = tempfile::tempdir()?;
        let data = folder.path().join("data").display().to_string();
        let dev =
            Dev::start(&["--data", &data, "--override=log.flush.interval.messages=9223372036854775807"]);

        add_topics_and_groups(&dev, size);
        for (topic, partitions) in [("narrow", 1), ("wide", size.partitions), ("avro", size.partitions)] {
            for name in [topic.to_owned(), format!("{topic}-copy")] {
                dev.put(&format!("topics/{name}"), json!({"partitions": partitions}));
            }
        }

        let stage = Self { dev, size, folder, runs: Cell::new(0) };
        stage.write_input()?;
        tools::fill(&stage)?;
        Ok(stage)
    }

    /// Lines with a key and a JSON value. Few keys have most of the records, and most values are short.
    fn write_input(&self) -> io::Result<()> {
        let (mut file, mut random) =
            (io::BufWriter::new(std::fs::File::create(self.input())?), Random::new(1));
        for id in 0..self.size.records {
            let key = random.between(1, 300) * random.between(1, 300) * random.between(1, 300) / 10_000;
            let note = format!("{:x}", random.number()).repeat(40 / random.between(1, 40) as usize);
            writeln!(file, "{key}\t{}", json!({"id": id, "note": note}))?;
        }
        file.flush()
    }

    pub(super) fn input(&self) -> PathBuf {
        self.folder.path().join("input")
    }

    pub(super) fn export(&self) -> PathBuf {
        self.folder.path().join("export")
    }

    /// Splits a command line into words, and replaces its upper-case placeholders. `GROUP` is a new name each time.
    pub(super) fn words(&self, line: &str) -> io::Result<Vec<String>> {
        let group = format!("run-{}", self.runs.replace(self.runs.get() + 1));
        if line.contains("GROUP") {
            let mut wire = minikafka_tests::wire::Wire::connect(self.dev.bootstrap())?;
            wire.set_config((GROUP_RESOURCE, &group), "share.auto.offset.reset", Some("earliest"));
        }

        let files = minikafka_tests::kafka_tools::files_below(self.folder.path());
        let segment = files.iter().find(|file| file.ends_with("narrow-0/00000000000000000000.log"));
        let values = [
            ("SERVER", self.dev.bootstrap()),
            ("REGISTRY", self.dev.schema_registry_url()),
            ("RECORDS", &self.size.records.to_string()),
            ("SEGMENT", &segment.map(|file| file.display().to_string()).unwrap_or_default()),
            ("EXPORT", &self.export().display().to_string()),
            ("GROUP", &group),
            ("SCHEMA", SCHEMA),
        ];
        let fill_in =
            |word: &str| values.iter().fold(word.to_owned(), |word, (name, value)| word.replace(name, value));
        Ok(line.split_whitespace().map(fill_in).collect())
    }
}
