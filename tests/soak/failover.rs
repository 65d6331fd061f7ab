//! Measures how long partitions cannot be written while nodes die, hang, return or are restarted:
//! `cargo xtask failover`.

use std::process::ExitCode;

use minikafka_tests::chaos::{APART, COMBINED};
use minikafka_tests::cluster::Mode;
use minikafka_tests::failover::scene::{Fault, Headless, Rolled, Scene, Settings, StoodStill};
use minikafka_tests::failover::times::heading;
use minikafka_tests::node::Target;

pub(crate) const USAGE: &str = "\
cargo xtask failover [--what leader|freeze|controller|frozen-controller|rolling|all] [--settings dev|default]
                     [--mode kraft|zookeeper] [--vs kafka|before] [--only kafka] [--rounds N]
Times in ms from the fault. `leader`, `freeze`: a broker is killed or frozen and comes back; `controller`: the active
controller is. `--vs kafka` measures Apache Kafka as well, `--only kafka` alone. `--vs before` measures the binary in
MINIKAFKA_BEFORE as well. The servers take turns.";

const WHATS: [&str; 5] = ["leader", "freeze", "controller", "frozen-controller", "rolling"];

struct Options {
    mode: Mode,
    whats: Vec<&'static str>,
    settings: Settings,
    targets: Vec<Target>,
    rounds: usize,
}

/// Runs with the given options, and returns `None` if they are invalid.
pub(crate) fn run(words: &[String]) -> Option<ExitCode> {
    let options = options(words)?;
    println!("load before: {}", load());
    println!("{}", heading());
    for what in &options.whats {
        // In KRaft mode, a lost controller leads no partitions. In ZooKeeper mode, every controller is a broker.
        let is_apart = what.ends_with("controller") && options.mode == Mode::KRAFT;
        let roles = if is_apart { APART } else { COMBINED };
        let start = |target: &Target| Side {
            name: format!("{target:?}, {:?} settings, {what}", options.settings).to_lowercase(),
            scene: Scene::start(*target, roles, options.mode, &options.settings.properties()),
            still: StoodStill::default(),
            headless: Headless::default(),
            rolled: Rolled::default(),
        };

        let mut sides: Vec<Side> = options.targets.iter().map(start).collect();
        for round in 0..options.rounds {
            sides.iter_mut().for_each(|side| side.measure(what, round));
        }
        sides.iter().for_each(|side| side.print(what));
    }
    println!("load after: {}", load());
    Some(ExitCode::SUCCESS)
}

fn options(words: &[String]) -> Option<Options> {
    let mut options = Options {
        mode: Mode::KRAFT,
        whats: WHATS.to_vec(),
        settings: Settings::Dev,
        targets: vec![Target::Ours],
        rounds: 10,
    };
    let mut words = words.iter().map(String::as_str);
    while let Some(word) = words.next() {
        match (word, words.next()?) {
            ("--what", "all") => {}
            ("--what", what) => options.whats = vec![*WHATS.iter().find(|known| **known == what)?],
            ("--settings", "dev") => options.settings = Settings::Dev,
            ("--settings", "default") => options.settings = Settings::Default,
            ("--mode", "kraft") => options.mode = Mode::KRAFT,
            ("--mode", "zookeeper") => options.mode = Mode::ZOOKEEPER,
            ("--vs", "kafka") => options.targets.push(Target::Apache),
            ("--vs", "before") => options.targets.push(Target::Before),
            ("--only", "kafka") => options.targets = vec![Target::Apache],
            ("--rounds", rounds) => options.rounds = rounds.parse().ok()?,
            _ => return None,
        }
    }
    Some(options)
}

/// One cluster, and the times that were measured on it.
struct Side {
    name: String,
    scene: Scene,
    still: StoodStill,
    headless: Headless,
    rolled: Rolled,
}

impl Side {
    fn measure(&mut self, what: &str, round: usize) {
        let Side { scene, still, headless, rolled, .. } = self;
        let victim = scene.brokers()[round % scene.brokers().len()];
        // Start each round at a different time relative to heartbeats, fetches and elections.
        std::thread::sleep(std::time::Duration::from_millis(round as u64 * 37 % 211));
        match what {
            "leader" => scene.strike(victim, Fault::Kill, still),
            "freeze" => scene.strike(victim, Fault::Freeze, still),
            "controller" => scene.behead(Fault::Kill, &format!("killed-{round}"), headless),
            "frozen-controller" => scene.behead(Fault::Freeze, &format!("frozen-{round}"), headless),
            _ => scene.roll(rolled),
        }
    }

    fn print(&self, what: &str) {
        let Side { name, still, headless, rolled, .. } = self;
        let lines = [
            ("led: until written to through another", &still.led),
            ("followed: longest pause", &still.followed),
            ("return: until in every ISR", &still.returned),
            ("next CreateTopics", &headless.created),
            ("longest pause of a partition meanwhile", &headless.pauses),
            ("longest pause, raw client", &rolled.raw),
            ("longest pause, librdkafka", &rolled.librdkafka),
            ("restart: until in every ISR", &rolled.returned),
        ];
        for (line, times) in lines.iter().filter(|(_, times)| times.count() > 0) {
            println!("{}", times.line(&format!("{name}: {line}")));
        }
        if what == "rolling" {
            println!("{name}: errors that reached librdkafka's user: {}", rolled.errors.len());
            rolled.errors.iter().take(5).for_each(|error| println!("  {error}"));
        }
    }
}

fn load() -> String {
    std::fs::read_to_string("/proc/loadavg").unwrap_or_default().trim().to_owned()
}
