//! Times every command and HTTP interface that moves many records or lists many things, on a small and a large input.
//!
//! A tool that Apache Kafka has too runs beside its JVM version, in turns and against the same broker.

mod stage;
mod tools;
mod work;

use std::io;
use std::time::Duration;

use self::stage::{Size, Stage};
use self::tools::TOOLS;
use self::work::WORK;

const SIZES: [Size; 2] = [
    Size { name: "small", records: 2_000, partitions: 3, topics: 40 },
    Size { name: "large", records: 370_000, partitions: 97, topics: 500 },
];

/// Prints the median of `rounds` for each job whose name contains `only`.
pub fn run(only: &str, rounds: usize) -> io::Result<()> {
    println!("{:<44}{:>10}{:>10}{:>12}", "seconds", "minikafka", "Kafka", "ours / it");
    for size in SIZES {
        let name = |job: &str| Some(format!("{job}, {}", size.name)).filter(|name| name.contains(only));

        let tools: Vec<_> = TOOLS.iter().filter_map(|tool| Some((name(tool.name)?, tool))).collect();
        let stage = tools.first().map(|_| Stage::filled(size)).transpose()?;
        for ((name, tool), stage) in tools.into_iter().zip(stage.iter().cycle()) {
            let times = (0..rounds).map(|_| tool.time(stage)).collect::<io::Result<Vec<_>>>()?;
            let ours = median(times.iter().map(|(ours, _)| *ours)).unwrap_or_default();
            match median(times.iter().filter_map(|(_, kafka)| *kafka)) {
                Some(kafka) => println!("{name:<44}{ours:>10.3}{kafka:>10.3}{:>12.3}", ours / kafka),
                None => println!("{name:<44}{ours:>10.3}"),
            }
        }
        drop(stage);

        for (name, work) in WORK.iter().filter_map(|(job, work)| Some((name(job)?, work))) {
            let times = (0..rounds).map(|_| work(size)).collect::<io::Result<Vec<_>>>()?;
            println!("{name:<44}{:>10.3}", median(times.into_iter()).unwrap_or_default());
        }
    }
    Ok(())
}

fn median(times: impl Iterator<Item = Duration>) -> Option<f64> {
    let mut times: Vec<_> = times.collect();
    times.sort_unstable();
    times.get(times.len() / 2).map(Duration::as_secs_f64)
}
