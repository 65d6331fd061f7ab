//! `cub`, `dub` and `ub` of Confluent's images, as one program. The exit code is 0 if a check holds, and 1 if
//! it does not in time.

use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode};
use std::sync::Arc;
use std::time::{Duration, Instant};

use clap::{Args, Parser, ValueEnum};
use net::client::{ClientLimits, Connection};
use net::tasks::block_on;
use protocol::messages::MetadataRequest;
use rustix::fs::{Access, access};
use zookeeper::client::{Client, Security, SetAcl, Sources};

use super::http::{Request, Tls, Url};
use super::{connect, seconds};

/// Time between two attempts.
const RETRY_BACKOFF: Duration = Duration::from_millis(100);
/// The longest time for one attempt.
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(5);

/// The reason why a check does not hold.
type Checked = Result<(), String>;

/// Wait for another service or check this container, like Confluent's cub, dub and ub
#[derive(Debug, Parser)]
#[command(name = "cub")]
enum Cub {
    /// Wait until the cluster has this many brokers
    KafkaReady(Kafka),
    /// Wait until ZooKeeper accepts a session
    ZkReady {
        #[arg(value_name = "HOST:PORT")]
        connect: String,
        #[arg(value_parser = seconds)]
        seconds: Duration,
    },
    /// Wait until Schema Registry responds
    SrReady(Service),
    /// Wait until the REST proxy responds
    KrReady(Service),
    /// Wait until Kafka Connect or Control Center responds
    #[command(visible_alias = "control-center-ready")]
    ConnectReady(Service),
    /// Wait until ksqlDB responds
    KsqlServerReady(Service),
    /// Wait until a URL returns a success status
    HttpReady {
        #[arg(value_parser = Url::parse)]
        url: Url,
        #[arg(value_parser = seconds)]
        seconds: Duration,
    },
    /// Wait until a port accepts connections
    Wait {
        host: String,
        port: u16,
        #[arg(value_parser = seconds)]
        seconds: Duration,
    },
    /// Wait until a file exists
    PathWait {
        path: PathBuf,
        #[arg(value_parser = seconds)]
        seconds: Duration,
    },
    /// Check the permissions of a file
    Path { path: PathBuf, right: Permission },
    /// Check that at least one of the environment variables is set
    #[command(visible_alias = "ensure-atleast-one")]
    Ensure {
        #[arg(required = true)]
        names: Vec<String>,
    },
    /// Print the advertised listeners with each host replaced by 0.0.0.0
    Listeners { advertised: String },
    #[command(external_subcommand)]
    Other(Vec<String>),
}

#[derive(Debug, Args)]
struct Kafka {
    /// The number of brokers
    brokers: usize,
    /// How long to wait
    #[arg(value_parser = seconds)]
    seconds: Duration,
    /// Bootstrap servers
    #[arg(short, long, aliases = ["bootstrap_broker_list", "bootstrap-servers"], value_name = "HOST:PORT")]
    #[arg(required_unless_present_any = ["zookeeper_connect", "config"])]
    bootstrap_broker_list: Option<String>,
    /// ZooKeeper connection string, used if -b is not given
    #[arg(short, long, alias = "zookeeper_connect", value_name = "HOST:PORT")]
    zookeeper_connect: Option<String>,
    /// Client properties file, for TLS and SASL
    #[arg(short, long, value_name = "FILE")]
    config: Option<PathBuf>,
    /// Ignored, because -z does not connect to any broker
    #[arg(short, long, alias = "security")]
    security_protocol: Option<String>,
}

#[derive(Debug, Args)]
struct Service {
    host: String,
    port: u16,
    #[arg(value_parser = seconds)]
    seconds: Duration,
    #[arg(long, requires = "password")]
    username: Option<String>,
    #[arg(long, requires = "username")]
    password: Option<String>,
    /// Use HTTPS
    #[arg(long)]
    secure: bool,
    #[command(flatten)]
    tls: Tls,
}

#[derive(Debug, Clone, Copy, ValueEnum)]
enum Permission {
    Readable,
    Writable,
    Executable,
    #[value(alias = "existence")]
    Exists,
}

/// Runs the program.
pub fn run(args: Vec<OsString>) -> ExitCode {
    let name =
        args.first().and_then(|word| Path::new(word).file_name()).unwrap_or_default().display().to_string();

    let checked = match Cub::parse_from(args) {
        Cub::KafkaReady(kafka) => kafka.wait(),
        Cub::ZkReady { connect, seconds } => {
            // The first broker makes the path behind the servers.
            let servers = connect.split('/').next().unwrap_or_default();
            until(seconds, || children(servers, "/", seconds).map(drop))
        }
        Cub::SrReady(service) => service.wait("/config"),
        Cub::KrReady(service) => service.wait("/topics"),
        Cub::ConnectReady(service) => service.wait("/"),
        Cub::KsqlServerReady(service) => service.wait("/info"),
        Cub::HttpReady { url, seconds } => until(seconds, || get(&url, &Tls::default())),
        Cub::Wait { host, port, seconds } => until(seconds, || {
            connect(&host, port, RETRY_BACKOFF * 10).map(drop).map_err(|e| format!("{host}:{port}: {e}"))
        }),
        Cub::PathWait { path, seconds } => until(seconds, || has_permission(&path, Permission::Exists)),
        Cub::Path { path, right } => has_permission(&path, right),
        Cub::Ensure { names } => {
            let is_set =
                names.iter().any(|name| std::env::var_os(name).is_some_and(|value| !value.is_empty()));
            is_set.then_some(()).ok_or_else(|| format!("{} is required.", names.join(" or ")))
        }
        Cub::Listeners { advertised } => {
            println!("{}", on_all_addresses(&advertised));
            Ok(())
        }
        Cub::Other(args) => Err(format!(
            "the command {} is not in this image. `{name} --help` lists the available commands",
            args.first().map_or("", String::as_str)
        )),
    };

    checked.inspect_err(|why| eprintln!("{name}: {why}")).map_or(ExitCode::FAILURE, |()| ExitCode::SUCCESS)
}

/// Checks again and again, for at most this time.
fn until(limit: Duration, mut check: impl FnMut() -> Checked) -> Checked {
    let began = Instant::now();
    loop {
        match check() {
            Ok(()) => return Ok(()),
            Err(why) if began.elapsed() >= limit => return Err(format!("timed out after {limit:?}: {why}")),
            Err(_) => std::thread::sleep(RETRY_BACKOFF),
        }
    }
}

impl Kafka {
    fn wait(self) -> Checked {
        let file = settings::properties::load(self.config.as_deref(), std::iter::empty(), &[]);
        let mut file = file.map_err(|e| e.to_string())?;
        let in_file = file.remove("bootstrap.servers").filter(|_| self.zookeeper_connect.is_none());
        let list = self.bootstrap_broker_list.or(in_file);
        let Some(target) = list.as_ref().or(self.zookeeper_connect.as_ref()) else {
            return Err("specify -b or -z, or set bootstrap.servers in the file passed with -c".to_owned());
        };
        let protocol = file.get("security.protocol").map_or("PLAINTEXT", |protocol| protocol.trim());
        let protected = self.config.filter(|_| !protocol.eq_ignore_ascii_case("PLAINTEXT"));
        until(self.seconds, || {
            let found = match (&list, &protected) {
                (Some(list), Some(config)) => protected_brokers(list, config)?,
                (Some(list), None) => brokers(list)?,
                (None, _) => children(target, "/brokers/ids", self.seconds)?,
            };
            let expected = self.brokers;
            (found >= expected)
                .then_some(())
                .ok_or_else(|| format!("{target} has {found} of {expected} brokers"))
        })
    }
}

/// The addresses in a list of brokers, without the names of listeners.
fn addresses(list: &str) -> impl Iterator<Item = &str> {
    list.split(',').map(|address| address.split_once("://").map_or(address, |(_, address)| address).trim())
}

/// The number of brokers that the first reachable broker knows.
fn brokers(list: &str) -> Result<usize, String> {
    let limits = Arc::new(ClientLimits { request_timeout: ATTEMPT_TIMEOUT, ..ClientLimits::default() });
    let query = async {
        let mut why = format!("{list} contains no HOST:PORT");
        for (host, port) in addresses(list).filter_map(|address| address.rsplit_once(':')) {
            let Ok(port) = port.parse() else { continue };
            let fetch_metadata = async {
                let connection = Connection::open(host, port, limits.clone()).await?;
                connection.request(1..=12, |_| MetadataRequest::default().with_topics(Some(Vec::new()))).await
            };
            match fetch_metadata.await {
                Ok((_, response)) => return Ok(response.brokers.len()),
                Err(e) => why = format!("{host}:{port}: {e}"),
            }
        }
        Err(why)
    };
    block_on(query).map_err(|_| "not enough system resources to open a connection")?
}

/// The number of brokers behind TLS or SASL. A tool asks, so the file means the same as for all tools.
fn protected_brokers(list: &str, config: &Path) -> Result<usize, String> {
    let list = addresses(list).collect::<Vec<_>>().join(",");
    let args = ["kafka-broker-api-versions", "--bootstrap-server", &list, "--command-config"];
    let output = crate::program().and_then(|program| Command::new(program).args(args).arg(config).output());
    let output = output.map_err(|e| format!("{}: {e}", args[0]))?;
    let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    if !output.status.success() {
        return Err(text.trim().to_owned());
    }
    Ok(text.lines().filter(|line| line.contains(") -> ")).count())
}

/// The number of children of a znode.
fn children(servers: &str, path: &str, limit: Duration) -> Result<usize, String> {
    let java_options = &std::env::var("KAFKA_OPTS").unwrap_or_default();
    // A start script may write the JAAS file after this check.
    let jaas = &security::jaas::named_file(java_options, settings::properties::text_of).unwrap_or_default();
    let security = Security::read(&Sources { properties: &|_| None, java_options, jaas }, SetAcl::Never)?;

    let list_children = async { Client::connect_with(servers, security).await?.get_children(path).await };
    match block_on(async {
        tokio::time::timeout(limit.clamp(RETRY_BACKOFF * 10, ATTEMPT_TIMEOUT), list_children).await
    }) {
        Ok(Ok(Ok((names, _)))) => Ok(names.len()),
        Ok(Ok(Err(e))) => Err(format!("{servers}: {e}")),
        Ok(Err(_)) | Err(_) => Err(format!("{servers} does not respond")),
    }
}

impl Service {
    fn wait(self, path: &str) -> Checked {
        let login = self.username.zip(self.password).map(|(user, password)| format!("{user}:{password}"));
        let url =
            Url { is_https: self.secure, login, host: self.host, port: self.port, path: path.to_owned() };
        until(self.seconds, || get(&url, &self.tls))
    }
}

fn get(url: &Url, tls: &Tls) -> Checked {
    let request = Request { method: "GET", url, headers: Vec::new(), body: None };
    let address =
        format!("{}://{}:{}{}", if url.is_https { "https" } else { "http" }, url.host, url.port, url.path);
    match connect(&url.host, url.port, ATTEMPT_TIMEOUT)
        .and_then(|stream| request.send(stream, tls, Some(ATTEMPT_TIMEOUT)))
    {
        Ok(response) if (200..400).contains(&response.status) => Ok(()),
        Ok(response) => Err(format!("{address} responded with {}", response.status)),
        Err(e) => Err(format!("{address}: {e}")),
    }
}

fn has_permission(path: &Path, right: Permission) -> Checked {
    let right = match right {
        Permission::Readable => Access::READ_OK,
        Permission::Writable => Access::WRITE_OK,
        Permission::Executable => Access::EXEC_OK,
        Permission::Exists => Access::EXISTS,
    };
    access(path, right).map_err(|e| format!("{}: {e}", path.display()))
}

fn on_all_addresses(advertised: &str) -> String {
    let rebound = |listener: &str| {
        let (name, address) = listener.split_once("://")?;
        Some(format!("{name}://0.0.0.0:{}", address.rsplit_once(':')?.1))
    };
    let listeners =
        advertised.split(',').map(|listener| rebound(listener).unwrap_or_else(|| listener.to_owned()));
    listeners.collect::<Vec<_>>().join(",")
}
