//! `minikafka-bench`: compares minikafka with the floor and with Apache Kafka. `cargo xtask bench` builds and runs it.

use std::io;
use std::net::{SocketAddr, TcpListener};
use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

use clap::{Args, Parser, Subcommand, ValueEnum};
use minikafka_bench::cell::{self, Cell, Kind, Shape};
use minikafka_bench::clients::job::Job;
use minikafka_bench::clients::{self};
use minikafka_bench::compare::Comparison;
use minikafka_bench::ladder::Ladder;
use minikafka_bench::measure::distance::Distance;
use minikafka_bench::measure::jobs::Job as HeavyJob;
use minikafka_bench::measure::{
    dev, distance, groups, idle, jobs, latency, rack, registry, requests, restart, slow_syncs, startup, tls,
    transactions,
};
use minikafka_bench::placement::{Pinned, Placement};
use minikafka_bench::plan::Plan;
use minikafka_bench::results::Results;
use minikafka_bench::section::{
    BESIDE, CLIENT_LATENCY, CLIENTS, DEV, DISTANCE, GROUPS, GROUPS_FAILOVER, IDLE, JOBS, LATENCY, RACK,
    REGISTRY, REPLICATED, REPLICATED_LATENCY, REQUESTS, RESTART, SLOW_SYNCS, STARTUP, Section, TLS,
    TRANSACTIONS,
};
use minikafka_bench::server::{Server, Side};
use minikafka_bench::turns::Rounds;
use minikafka_bench::{balance, commands, dashboard, floor, instructions, profile, publish, report};
use minikafka_tests::setup;
use rustix::process::{Resource, getrlimit, setrlimit};

/// Messages per second of the latency cells.
const RATES: [u64; 2] = [1000, 50_000];
/// Messages per second of the latency cell with three replicas.
const REPLICATED_RATE: u64 = 1000;

#[derive(Parser)]
#[command(name = "cargo xtask bench", about = "How fast, beside what the machine itself costs", version)]
#[command(args_conflicts_with_subcommands = true, args_override_self = true)]
struct Cli {
    #[command(subcommand)]
    command: Option<Command>,
    #[command(flatten)]
    run: Run,
}

#[derive(Subcommand)]
enum Command {
    /// Draw a flame graph of a produce, fetch or replicated cell (use `cargo xtask profile`, which
    /// makes the right build)
    Profile {
        /// Name of the cell
        cell: String,
        /// Time to measure, in seconds
        #[arg(long, default_value_t = 10.0)]
        seconds: f64,
        /// The SVG file to write
        #[arg(long, default_value = "profile.svg")]
        out: PathBuf,
    },
    /// Time the planner of `minikafka cluster balance` with 100,000 replicas on 30 brokers
    Balance,
    /// Time the command-line tools beside Apache Kafka's, and the HTTP interfaces, on small and large inputs
    Commands {
        /// Only jobs whose name contains this text, as in consumer or large
        #[arg(long, default_value = "")]
        only: String,
        /// Measured rounds of each job
        #[arg(long, default_value_t = 3)]
        rounds: usize,
    },
    /// Measure `minikafka dashboard` with a large cluster and a long search
    Dashboard,
    /// Measure each operation beside 1, 10 and 100 times as much of each thing that it does not touch
    Ladder {
        /// The number of things at the top step
        #[arg(long, default_value_t = 10_000, value_parser = clap::value_parser!(u32).range(100..=200_000))]
        top: u32,
        /// Only cells whose name contains this text, as in produce-, -groups or commit-groups; can be repeated
        #[arg(long, allow_hyphen_values = true)]
        only: Vec<String>,
        /// How long each operation is repeated at each step, in seconds
        #[arg(long, default_value_t = 0.24)]
        seconds: f64,
        /// Directory for the data of the nodes
        #[arg(long, default_value = "/dev/shm")]
        data: PathBuf,
    },
    /// Compare with Apache Kafka by its own performance tools; writes a Markdown table and a picture
    Compare(Compare),
    /// Count the instructions per request with valgrind, and compare them with bench/instructions.txt
    Instructions {
        /// Make these counts the reference, with this description of the commit and the build
        #[arg(long)]
        record: Option<String>,
    },
    /// Measure every figure of docs/performance.md, and replace its tables
    Publish {
        /// Only tables whose heading contains this text; can be repeated
        #[arg(long)]
        only: Vec<String>,
        /// Check that everything runs, with minimal rounds, and leave the page unchanged
        #[arg(long)]
        trial: bool,
    },
    /// Run the floor server
    #[command(hide = true)]
    Floor {
        /// The ports of all nodes, on 127.0.0.1
        ports: Vec<u16>,
        /// Which of them this one is, counted from 0
        #[arg(long)]
        node: usize,
        /// Directory for its files
        #[arg(long)]
        data: PathBuf,
    },
    /// Do the work of one round with minikafka's client library
    #[command(hide = true)]
    ClientJob {
        /// The words of the job
        words: Vec<String>,
    },
}

#[derive(Args)]
struct Compare {
    /// Records of 1 KiB that the producer writes and the consumer reads in each cell
    #[arg(long, default_value_t = 200_000, value_parser = clap::value_parser!(u64).range(1..))]
    records: u64,
    /// Records whose latency is measured in each cell
    #[arg(long, default_value_t = 500, value_parser = clap::value_parser!(u64).range(2..))]
    round_trips: u64,
    /// The numbers of replicas: 1, 3, or both with a comma
    #[arg(long, value_delimiter = ',', default_value = "1,3")]
    replicas: Vec<usize>,
    /// The numbers of partitions, with commas
    #[arg(long, value_delimiter = ',', default_value = "1,100,10000")]
    partitions: Vec<usize>,
    /// Longest time for one tool, and for the creation of a topic, in seconds
    #[arg(long, default_value_t = 60)]
    limit: u64,
    /// Do not measure start and fail-over
    #[arg(long)]
    tools_only: bool,
    /// Only measure start and fail-over
    #[arg(long, conflicts_with = "tools_only")]
    no_tools: bool,
    /// Directory for the data of the nodes; default: the temporary directory
    #[arg(long)]
    data: Option<PathBuf>,
    /// Directory for the results; default: bench/results
    #[arg(long)]
    results: Option<PathBuf>,
}

#[derive(Clone, Copy, PartialEq, Eq, ValueEnum)]
enum What {
    Produce,
    Fetch,
    Latency,
    /// Compaction, and reading a backlog from the disk
    Jobs,
    /// The latency of a small producer during such jobs
    Beside,
    Transactions,
    Tls,
    Groups,
    Startup,
    Dev,
    Idle,
    Restart,
    Replicated,
    /// Writes, follower reads and replication between distant racks (needs root); only if it is named here
    Distance,
    /// The client library beside rdkafka; only if it is named here
    Client,
    /// Writes with 5 ms for each sync (needs strace); only if it is named here, and nothing else is
    SlowSyncs,
}

impl What {
    fn of(kind: Kind) -> What {
        match kind {
            Kind::Produce | Kind::Recompress => What::Produce,
            Kind::Fetch => What::Fetch,
            Kind::Replicated => What::Replicated,
        }
    }
}

#[derive(Args)]
struct Run {
    /// What to measure; default: everything
    what: Vec<What>,
    /// Print the names of the cells and exit
    #[arg(long)]
    list: bool,
    /// Only cells whose name contains this text; can be repeated
    #[arg(long)]
    only: Vec<String>,
    /// Only this batch shape (such as 100B, 16KiB or 256KiB-zstd). If no cell of the table has these options, a new cell is made
    #[arg(long)]
    shape: Option<Shape>,
    /// Only cells with this number of connections
    #[arg(long)]
    connections: Option<usize>,
    /// Only cells with this number of partitions; also the size of the idle cluster
    #[arg(long)]
    partitions: Option<usize>,
    /// Only cells with this number of open requests on each connection
    #[arg(long)]
    in_flight: Option<usize>,
    /// The servers to compare with: floor, kafka, kafka-synced, ours, before or dev; several with commas
    #[arg(long, value_delimiter = ',', default_value = "floor")]
    vs: Vec<Side>,
    /// Let minikafka sync, as it does by default. Otherwise it has Kafka's default, as `--vs ours` does
    #[arg(long)]
    synced: bool,
    /// Measure minikafka alone
    #[arg(long, conflicts_with = "vs")]
    alone: bool,
    /// Measured rounds of each server
    #[arg(long, default_value_t = 7)]
    rounds: usize,
    /// Longest time of a round, in seconds
    #[arg(long, default_value_t = 2.0)]
    seconds: f64,
    /// How long a JVM runs each cell before it is measured, in seconds
    #[arg(long, default_value_t = 10.0)]
    jvm_warm: f64,
    /// The processors for the server and the load generator
    #[arg(long, value_enum, default_value = "free")]
    placement: Placement,
    /// acks of produce requests: 1, or -1 for all
    #[arg(long, default_value_t = -1, allow_hyphen_values = true)]
    acks: i16,
    /// Do not count system calls (counting needs perf)
    #[arg(long)]
    no_syscalls: bool,
    /// Size of the data for the restart cells, in GB
    #[arg(long, default_value_t = 10.0)]
    restart_gb: f64,
    /// Directory for the results; default: bench/results
    #[arg(long)]
    results: Option<PathBuf>,
}

fn main() -> ExitCode {
    let cli = Cli::parse();
    raise_file_limit();
    let result = match cli.command {
        None if cli.run.list => {
            cell::table().iter().for_each(|cell| println!("{cell}"));
            other_cells(None).iter().for_each(|(name, _)| println!("{name}"));
            Ok(())
        }
        None => measure(&cli.run),
        Some(Command::Profile { cell, seconds, out }) => flame_graph(&cell, seconds, &out),
        Some(Command::Ladder { top, only, seconds, data }) => keep_data_in(&data)
            .and_then(|()| Ladder { top: top as usize, time: Duration::from_secs_f64(seconds), only }.run()),
        Some(Command::Balance) => balance::run(),
        Some(Command::Commands { only, rounds }) => commands::run(&only, rounds),
        Some(Command::Dashboard) => dashboard::run(),
        Some(Command::Compare(options)) => compare(options),
        Some(Command::Instructions { record }) => instructions::run(record.as_deref()),
        Some(Command::Publish { only, trial }) => {
            begin_results(None).and_then(|results| publish::run(&results, &only, trial))
        }
        Some(Command::Floor { ports, node, data }) => serve_floor(&ports, node, data),
        Some(Command::ClientJob { words }) => client_job(&words),
    };
    match result {
        Ok(()) => ExitCode::SUCCESS,
        Err(e) => {
            eprintln!("bench: {e}");
            ExitCode::FAILURE
        }
    }
}

fn compare(options: Compare) -> io::Result<()> {
    let Compare {
        records,
        round_trips,
        replicas,
        mut partitions,
        limit,
        tools_only,
        no_tools,
        data,
        results,
    } = options;
    if replicas.iter().any(|count| ![1, 3].contains(count)) || partitions.contains(&0) {
        return Err(io::Error::other("a topic has 1 or 3 replicas, and at least one partition"));
    }
    // Without Apache Kafka's jars this ends the run and says how to get them, before any cell fails for that reason.
    setup::class_path(setup::NEW_KAFKA);
    data.as_deref().map_or(Ok(()), keep_data_in)?;
    partitions.sort_unstable();
    let replicas = if no_tools { Vec::new() } else { replicas };
    let (limit, others) = (Duration::from_secs(limit), !tools_only);
    Comparison { records, round_trips, replicas, partitions, limit, others }.run(&begin_results(results)?)
}

fn begin_results(dir: Option<PathBuf>) -> io::Result<Results> {
    let words: Vec<String> = std::env::args().skip(1).collect();
    Results::begin(&dir.unwrap_or_else(|| setup::root().join("bench/results")), &words.join(" "))
}

/// All servers get their directories in this one.
fn keep_data_in(dir: &std::path::Path) -> io::Result<()> {
    if !dir.is_dir() {
        return Err(io::Error::other(format!("--data {} is no directory", dir.display())));
    }
    tempfile::env::override_temp_dir(dir).map_err(|_| io::Error::other("the directory is set already"))
}

fn serve_floor(ports: &[u16], node: usize, data: PathBuf) -> io::Result<()> {
    if node >= ports.len() {
        return Err(io::Error::other(format!("node {node} has no port")));
    }
    let mut others: Vec<_> = ports.iter().map(|port| SocketAddr::from(([127, 0, 0, 1], *port))).collect();
    let listener = TcpListener::bind(others.remove(node))?;
    floor::serve(listener, data, floor::Peers { node, others })
}

fn client_job(words: &[String]) -> io::Result<()> {
    let job = Job::read(words).ok_or_else(|| io::Error::other("these are not the words of a job"))?;
    let runtime = tokio::runtime::Runtime::new()?;
    println!("{}", runtime.block_on(clients::ours::run(job)).map_err(io::Error::other)?);
    Ok(())
}

/// A cell that does not measure requests.
#[derive(Clone, Copy)]
enum Other {
    Latency(u64),
    Job(HeavyJob),
    Beside(HeavyJob),
    Transactions,
    Tls,
    Groups,
    GroupsFailover,
    Startup,
    /// With these options.
    Dev(&'static [&'static str]),
    Registry,
    Idle(usize, usize),
    /// Clean and unclean restarts. They share the same data.
    Restart,
    ReplicatedLatency(u64),
    Rack,
    Distance(Distance),
    IdleReplicated(usize),
    Client(clients::Cell),
    ClientLatency,
    /// With this number of replicas.
    SlowSyncs(usize),
}

/// `partitions` replaces the number of partitions of the idle cluster.
fn other_cells(partitions: Option<usize>) -> Vec<(String, Other)> {
    let latency = RATES.map(|rate| (format!("latency-{rate}"), Other::Latency(rate)));
    let idle = idle::CELLS.map(|(p, c)| (format!("idle-{p}p-{c}c"), Other::Idle(p, c)));
    let mut cells = Vec::from(latency);
    cells.extend(jobs::COSTS.map(|job| (format!("job-{job}"), Other::Job(job))));
    cells.extend(jobs::BESIDE.map(|job| (format!("beside-{job}"), Other::Beside(job))));
    cells.push(("transactions".to_owned(), Other::Transactions));
    cells.push(("tls".to_owned(), Other::Tls));
    let (groups, members) = (groups::GROUPS, groups::GROUPS * groups::MEMBERS);
    cells.push((format!("groups-{groups}g-{members}m"), Other::Groups));
    cells.push(("groups-failover".to_owned(), Other::GroupsFailover));
    cells.push(("startup".to_owned(), Other::Startup));
    cells.push(("dev-kraft".to_owned(), Other::Dev(&[])));
    cells.push(("dev-zookeeper".to_owned(), Other::Dev(&["--zookeeper"])));
    cells.push(("dev-registry".to_owned(), Other::Registry));
    cells.extend(idle);
    let partitions = partitions.unwrap_or(idle::REPLICATED_PARTITIONS);
    cells.push((format!("idle-replicated-{partitions}p"), Other::IdleReplicated(partitions)));
    cells.push(("restart".to_owned(), Other::Restart));
    let replicated = format!("replicated-latency-{REPLICATED_RATE}");
    cells.push((replicated, Other::ReplicatedLatency(REPLICATED_RATE)));
    cells.push(("replicated-rack".to_owned(), Other::Rack));
    for ms in distance::ROUND_TRIPS_MS {
        for (buffers, has_large_buffers) in [("default", false), ("large", true)] {
            let distance = Distance { round_trip: Duration::from_millis(ms), has_large_buffers };
            cells.push((format!("distance-{ms}ms-{buffers}-buffers"), Other::Distance(distance)));
        }
    }
    cells.extend(clients::table().into_iter().map(|cell| (cell.to_string(), Other::Client(cell))));
    cells.push(("client-latency-1000".to_owned(), Other::ClientLatency));
    cells.extend([1, 3].map(|replicas| (format!("slow-syncs-{replicas}r"), Other::SlowSyncs(replicas))));
    cells
}

impl Run {
    fn wants(&self, what: What) -> bool {
        // Only xtask knows how to build the other libraries, and does so if they are asked for.
        let must_be_named = matches!(what, What::Client | What::Distance | What::SlowSyncs);
        (self.what.is_empty() && !must_be_named) || self.what.contains(&what)
    }

    fn named(&self, cell: &str) -> bool {
        self.only.is_empty() || self.only.iter().any(|part| cell.contains(part))
    }

    fn plan(&self) -> Plan {
        Plan {
            rounds: self.rounds.max(1),
            time: Duration::from_secs_f64(self.seconds),
            acks: self.acks,
            syscalls: !self.no_syscalls,
            jvm_warm: Duration::from_secs_f64(self.jvm_warm),
            restart_bytes: (self.restart_gb * 1e9) as u64,
        }
    }

    /// The chosen cells with requests: produce, fetch and replicated.
    fn cells(&self) -> Vec<Cell> {
        let wanted = |kind| self.wants(What::of(kind));
        let asked = |asked: Option<usize>, has: usize| asked.is_none_or(|n| n == has);
        let fits = |cell: &Cell| {
            wanted(cell.kind)
                && self.shape.is_none_or(|shape| shape == cell.shape)
                && asked(self.connections, cell.connections)
                && asked(self.partitions, cell.partitions)
                && asked(self.in_flight, cell.in_flight)
                && self.named(&cell.to_string())
        };
        let mut cells: Vec<Cell> = cell::table().into_iter().filter(fits).collect();
        let kinds = [Kind::Produce, Kind::Fetch, Kind::Replicated].into_iter().filter(|kind| wanted(*kind));
        if cells.is_empty() && self.only.is_empty() {
            let shape = self.shape.unwrap_or(cell::SHAPES[0]);
            let [connections, partitions, in_flight] =
                [self.connections, self.partitions, self.in_flight].map(|n| n.unwrap_or(1).max(1));
            cells.extend(kinds.map(|kind| Cell { kind, shape, connections, partitions, in_flight }));
        }
        cells
    }

    /// The chosen cells without requests.
    fn others(&self) -> Vec<(String, Other)> {
        let what = |other| match other {
            Other::Latency(_) => What::Latency,
            Other::Job(_) => What::Jobs,
            Other::Beside(_) => What::Beside,
            Other::Transactions => What::Transactions,
            Other::Tls => What::Tls,
            Other::Groups | Other::GroupsFailover => What::Groups,
            Other::Startup => What::Startup,
            Other::Dev(_) | Other::Registry => What::Dev,
            Other::Idle(..) | Other::IdleReplicated(_) => What::Idle,
            Other::Restart => What::Restart,
            Other::ReplicatedLatency(_) | Other::Rack => What::Replicated,
            Other::Client(_) | Other::ClientLatency => What::Client,
            Other::Distance(_) => What::Distance,
            Other::SlowSyncs(_) => What::SlowSyncs,
        };
        let chosen = |(name, other): &(String, Other)| self.wants(what(*other)) && self.named(name);
        other_cells(self.partitions).into_iter().filter(chosen).collect()
    }
}

/// A run: its settings and the results so far.
struct Bench {
    placement: Placement,
    sides: Vec<Side>,
    results: Results,
    section: &'static str,
}

impl Bench {
    fn show(
        &mut self,
        section: &'static Section,
        cell: &str,
        sides: &[Side],
        rounds: &Rounds,
    ) -> io::Result<()> {
        let cell = format!("{cell}-{}", self.placement.name());
        if self.section != section.name {
            self.section = section.name;
            println!("\n{}", report::heading(section));
        }
        let rows = report::rows(section, &cell, sides, rounds);
        rows.iter().for_each(|row| println!("{}", report::line(row)));
        self.results.add(rows)
    }

    /// Starts a server for every side.
    fn servers(&self) -> io::Result<Vec<Server>> {
        self.sides.iter().map(|side| Server::start(*side)).collect()
    }

    /// The sides without the floor, for cells that the floor cannot run.
    fn without_floor(&self) -> Vec<Side> {
        self.sides.iter().copied().filter(|side| *side != Side::Floor).collect()
    }
}

fn measure(run: &Run) -> io::Result<()> {
    if run.wants(What::SlowSyncs) {
        if run.what.len() > 1 {
            return Err(io::Error::other("`slow-syncs` slows down every sync, so it must run alone"));
        }
        slow_syncs::slow_down_syncs()?;
    }
    let _pinned = Pinned::to(run.placement)?;
    let mut sides = vec![if run.synced { Side::Synced } else { Side::Ours }];
    sides.extend(run.vs.iter().filter(|_| !run.alone));
    let results = begin_results(run.results.clone())?;
    let mut bench = Bench { placement: run.placement, sides, results, section: "" };
    let (plan, others) = (run.plan(), run.others());
    let (replicated, cells): (Vec<Cell>, Vec<Cell>) =
        run.cells().into_iter().partition(|cell| cell.kind == Kind::Replicated);
    if !cells.is_empty() {
        let servers = bench.servers()?;
        requests::warm_up(&cells, &plan, &servers)?;
        for cell in &cells {
            let rounds = requests::run(cell, &plan, &servers)?;
            bench.show(&REQUESTS, &cell.to_string(), &bench.sides.clone(), &rounds)?;
        }
    }
    for (name, other) in others {
        measure_other(&mut bench, &plan, &name, other)?;
    }
    if !replicated.is_empty() {
        let sides = bench.sides.clone();
        let clusters = clusters(&sides)?;
        requests::warm_up(&replicated, &plan, &clusters)?;
        for cell in &replicated {
            let rounds = requests::run(cell, &plan, &clusters)?;
            bench.show(&REPLICATED, &cell.to_string(), &sides, &rounds)?;
        }
    }
    println!("results: {}.*", bench.results.stem().display());
    Ok(())
}

fn clusters(sides: &[Side]) -> io::Result<Vec<Server>> {
    sides.iter().map(|side| Server::cluster(*side)).collect()
}

fn measure_other(bench: &mut Bench, plan: &Plan, name: &str, other: Other) -> io::Result<()> {
    let sides = bench.sides.clone();
    match other {
        Other::Latency(rate) => {
            let servers = bench.servers()?;
            bench.show(&LATENCY, name, &sides, &latency::run(rate, plan, &servers)?)
        }
        Other::Job(job) => bench.show(&JOBS, name, &sides, &jobs::cost(job, plan, &sides)?),
        Other::Beside(job) => bench.show(&BESIDE, name, &sides, &jobs::delay(job, plan, &sides)?),
        Other::Transactions => {
            let sides = bench.without_floor();
            let servers = sides.iter().map(|side| Server::start(*side)).collect::<io::Result<Vec<_>>>()?;
            bench.show(&TRANSACTIONS, name, &sides, &transactions::run(plan, &servers)?)
        }
        Other::SlowSyncs(replicas) => {
            let sides = bench.without_floor();
            let start = if replicas == 1 { Server::start } else { Server::cluster };
            let servers = sides.iter().copied().map(start).collect::<io::Result<Vec<_>>>()?;
            bench.show(&SLOW_SYNCS, name, &sides, &slow_syncs::run(plan, &servers)?)
        }
        Other::Tls => {
            let sides = bench.without_floor();
            bench.show(&TLS, name, &sides, &tls::run(plan, &sides)?)
        }
        Other::Groups => {
            let sides = bench.without_floor();
            let servers = sides.iter().map(|side| Server::start(*side)).collect::<io::Result<Vec<_>>>()?;
            bench.show(&GROUPS, name, &sides, &groups::run(plan, &servers)?)
        }
        Other::GroupsFailover => {
            let sides = bench.without_floor();
            bench.show(&GROUPS_FAILOVER, name, &sides, &groups::fail_over(plan, &sides)?)
        }
        Other::Startup => bench.show(&STARTUP, name, &sides, &startup::run(plan, &sides)?),
        Other::Dev(options) => bench.show(&DEV, name, &[Side::Ours], &dev::run(plan, options)?),
        Other::Registry => bench.show(&REGISTRY, name, &[Side::Ours], &registry::run(plan)?),
        Other::Idle(partitions, connections) => {
            bench.show(&IDLE, name, &sides, &idle::run(partitions, connections, plan, &sides)?)
        }
        Other::Restart => {
            // The floor does not find its data again after a restart.
            let sides = bench.without_floor();
            let [clean, unclean] = restart::run(plan, &sides)?;
            bench.show(&RESTART, "restart-clean", &sides, &clean)?;
            bench.show(&RESTART, "restart-unclean", &sides, &unclean)
        }
        Other::ReplicatedLatency(rate) => {
            let rounds = latency::run(rate, plan, &clusters(&sides)?)?;
            bench.show(&REPLICATED_LATENCY, name, &sides, &rounds)
        }
        Other::Rack => {
            let sides = bench.without_floor();
            bench.show(&RACK, name, &sides, &rack::run(plan, &sides)?)
        }
        Other::Distance(distance) => {
            let sides = bench.without_floor();
            bench.show(&DISTANCE, name, &sides, &distance::run(distance, plan, &sides)?)
        }
        Other::IdleReplicated(partitions) => {
            let sides = bench.without_floor();
            bench.show(&IDLE, name, &sides, &idle::replicated(partitions, plan, &sides)?)
        }
        Other::Client(cell) => {
            let rounds = clients::run(&cell, plan, &Server::start(Side::Ours)?)?;
            bench.show(&CLIENTS, name, &clients::SIDES, &rounds)
        }
        Other::ClientLatency => {
            let rounds = clients::latency(plan, &Server::start(Side::Ours)?)?;
            bench.show(&CLIENT_LATENCY, name, &clients::SIDES, &rounds)
        }
    }
}

fn flame_graph(name: &str, seconds: f64, out: &std::path::Path) -> io::Result<()> {
    let cell = cell::table().into_iter().find(|cell| cell.to_string() == name);
    let cell = cell.ok_or_else(|| io::Error::other("no such cell: `cargo xtask bench --list` names them"))?;
    let server =
        if cell.kind == Kind::Replicated { Server::cluster(Side::Ours) } else { Server::start(Side::Ours) }?;
    profile::run(&cell, &Plan::PROFILED, &server, Duration::from_secs_f64(seconds), out)?;
    println!("{}", out.display());
    Ok(())
}

/// A thousand partitions and connections need more open files than a shell usually allows.
fn raise_file_limit() {
    let mut limit = getrlimit(Resource::Nofile);
    limit.current = limit.maximum;
    let _ = setrlimit(Resource::Nofile, limit);
}
