//! ZooKeeper servers as processes of their own. They die with the test.

pub mod broker;

use std::io::{Read, Write};
use std::net::TcpStream;
use std::path::PathBuf;
use std::process::{Child, Stdio};
use std::time::Duration;

use tempfile::TempDir;

use crate::certificates::{Authority, STORE_PASSWORD};
use crate::faults::network::Network;
use crate::needs::Need;
use crate::node::output::Output;
use crate::node::ports::free_port;
use crate::node::process::dying_with_the_test;
use crate::node::{LOOPBACK, in_namespace};
use crate::setup;
use crate::wait::until_ok;
use crate::znodes::{SUPER_DIGEST, Znodes};

/// The longest time for a server's answer about its state.
const ANSWER: Duration = Duration::from_millis(500);
/// Sessions can be from two of these ticks to [`LONGEST_SESSION_MS`] long.
const TICK_MS: u32 = 500;
const LONGEST_SESSION_MS: u32 = 60_000;

/// The servers of a cluster in ZooKeeper mode.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Ensemble {
    /// One server of minikafka.
    BuiltIn,
    /// This many servers of Apache ZooKeeper, from Debian's package.
    Apache(usize),
}

/// Running servers with their folders. Dropping them kills the servers and deletes the folders.
pub struct ZooKeeper {
    kind: Ensemble,
    servers: Vec<Server>,
    /// The JVM options of a secured ensemble.
    security: Option<Vec<String>>,
    dir: TempDir,
}

/// One server, running or not.
struct Server {
    host: String,
    /// The network namespace of the server; `None` for that of the test.
    namespace: Option<PathBuf>,
    port: u16,
    /// The port for TLS, which only a secured ensemble opens.
    secure_port: u16,
    child: Option<Child>,
    output: Output,
}

impl ZooKeeper {
    /// Starts the built-in server with an empty folder.
    pub fn start() -> ZooKeeper {
        ZooKeeper::start_at(&LOOPBACK.to_string(), Ensemble::BuiltIn)
    }

    /// Starts servers with empty folders on an address of this machine. Returns when they serve clients.
    pub fn start_at(host: &str, kind: Ensemble) -> ZooKeeper {
        ZooKeeper::prepared(host, kind).started()
    }

    /// Like [`ZooKeeper::start_at`], with each server on a node of the network, from the id `first` on. This thread must
    /// be where the clients are.
    pub fn start_in(network: &Network, first: usize, kind: Ensemble) -> ZooKeeper {
        let mut ensemble = ZooKeeper::prepared(&LOOPBACK.to_string(), kind);
        for (id, server) in (first..).zip(&mut ensemble.servers) {
            (server.host, server.namespace) = (Network::address(id), Some(network.namespace(id)));
        }
        ensemble.started()
    }

    /// Starts servers of Apache ZooKeeper from Maven, which check the password of one user. Besides the usual port, each has
    /// one that requires TLS and a client certificate.
    pub fn secured(count: usize, authority: &Authority, (user, password): (&str, &str)) -> ZooKeeper {
        let mut ensemble = ZooKeeper::prepared(&LOOPBACK.to_string(), Ensemble::Apache(count));
        let jaas = ensemble.dir.path().join("jaas.conf");
        let module = "org.apache.zookeeper.server.auth.DigestLoginModule";
        let text = format!("Server {{ {module} required user_{user}=\"{password}\"; }};");
        std::fs::write(&jaas, text).expect("a file can be written");

        ensemble.security = Some(vec![
            format!("-Djava.security.auth.login.config={}", jaas.display()),
            format!("-Dzookeeper.DigestAuthenticationProvider.superDigest={SUPER_DIGEST}"),
            "-Dzookeeper.authProvider.sasl=org.apache.zookeeper.server.auth.SASLAuthenticationProvider"
                .to_owned(),
            "-Dzookeeper.serverCnxnFactory=org.apache.zookeeper.server.NettyServerCnxnFactory".to_owned(),
            format!("-Dzookeeper.ssl.keyStore.location={}", authority.issue("zookeeper").store.display()),
            format!("-Dzookeeper.ssl.keyStore.password={STORE_PASSWORD}"),
            format!("-Dzookeeper.ssl.trustStore.location={}", authority.certificate().display()),
        ]);
        ensemble.started()
    }

    fn prepared(host: &str, kind: Ensemble) -> ZooKeeper {
        let count = if let Ensemble::Apache(count) = kind { count } else { 1 };
        let server = |_| Server {
            host: host.to_owned(),
            namespace: None,
            port: free_port(),
            secure_port: free_port(),
            child: None,
            output: Output::default(),
        };
        let dir = TempDir::new().expect("a temporary directory");
        ZooKeeper { kind, servers: (0..count).map(server).collect(), security: None, dir }
    }

    fn started(mut self) -> ZooKeeper {
        if let Ensemble::Apache(_) = self.kind {
            self.write_files();
        }
        self.start_all();
        self
    }

    /// The addresses of a secured ensemble for clients with TLS.
    pub fn secure_address(&self) -> String {
        Vec::from_iter(self.servers.iter().map(|server| format!("{}:{}", server.host, server.secure_port)))
            .join(",")
    }

    /// The addresses for clients, like in `zookeeper.connect`.
    pub fn address(&self) -> String {
        let addresses: Vec<String> =
            self.servers.iter().map(|server| format!("{}:{}", server.host, server.port)).collect();
        addresses.join(",")
    }

    /// A client that sees the znodes below `root`.
    pub fn znodes(&self, root: &str) -> Znodes {
        Znodes::connect(&self.address(), root)
    }

    /// Number of the servers, running or not.
    pub fn count(&self) -> usize {
        self.servers.len()
    }

    /// The number of the server that leads, from 0 on. `None` if no server serves.
    pub fn leader(&self) -> Option<usize> {
        self.servers
            .iter()
            .position(|server| matches!(server.mode().as_deref(), Some("leader" | "standalone")))
    }

    /// Kills one server with SIGKILL.
    pub fn kill(&mut self, at: usize) {
        if let Some(mut child) = self.servers[at].child.take() {
            let _ = child.kill();
            let _ = child.wait();
        }
    }

    /// Kills all servers with SIGKILL.
    pub fn kill_all(&mut self) {
        (0..self.servers.len()).for_each(|at| self.kill(at));
    }

    /// Starts the servers that do not run, on their old ports and data. Returns when all serve clients.
    pub fn start_all(&mut self) {
        for at in 0..self.servers.len() {
            if self.servers[at].child.is_none() {
                self.spawn(at);
            }
        }
        for server in &self.servers {
            until_ok("ZooKeeper is ready", || server.mode().ok_or_else(|| server.output.tail()));
        }
    }

    /// Kills the servers with SIGKILL, and starts them on the same ports and data.
    pub fn kill_and_start(&mut self) {
        self.kill_all();
        self.start_all();
    }

    /// The `dataDir` of the first server.
    pub fn data(&self) -> std::path::PathBuf {
        self.dir.path().join("0")
    }

    /// Kills the only server, and starts it with the data that the last call has put aside. At first that is none.
    pub fn swap_data(&mut self) {
        self.kill_all();
        let [used, aside, moving] = ["0", "aside", "moving"].map(|name| self.dir.path().join(name));
        std::fs::create_dir_all(&aside).expect("a folder can be made");
        for (from, to) in [(&used, &moving), (&aside, &used), (&moving, &aside)] {
            std::fs::rename(from, to).expect("a folder can be renamed");
        }
        self.start_all();
    }

    fn spawn(&mut self, at: usize) {
        let mut command;
        match self.kind {
            Ensemble::BuiltIn => {
                command = dying_with_the_test(setup::minikafka());
                command.arg("zookeeper");
                for setting in self.settings(at).lines() {
                    command.args(["--override", setting]);
                }
            }
            Ensemble::Apache(_) => {
                let small = ["-Xmx64m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1"];
                command = dying_with_the_test("java");
                command.args(small);
                if let Some(options) = &self.security {
                    command.args(options).args(["-cp", &setup::class_path(setup::KAFKA_WITH_ZOOKEEPER)]);
                } else {
                    Need::ZooKeeper.require();
                    command.args(["-cp", setup::ZOOKEEPER]);
                }
                command.arg("org.apache.zookeeper.server.quorum.QuorumPeerMain").arg(self.file(at));
            }
        }
        if let Some(namespace) = &self.servers[at].namespace {
            command = in_namespace(namespace, &command);
        }
        command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped());
        let mut child = command.spawn().expect("the server's program starts");
        let server = &mut self.servers[at];
        server.output.follow(child.stdout.take().expect("stdout is piped"));
        server.output.follow(child.stderr.take().expect("stderr is piped"));
        server.child = Some(child);
    }

    /// The settings that every server has, as the lines of a zoo.cfg.
    fn settings(&self, at: usize) -> String {
        format!(
            "clientPort={}\nclientPortAddress={}\ndataDir={}\ntickTime={TICK_MS}\n\
             maxSessionTimeout={LONGEST_SESSION_MS}\nmaxClientCnxns=0\n4lw.commands.whitelist=*\n",
            self.servers[at].port,
            self.servers[at].host.trim_matches(['[', ']']),
            self.dir.path().join(at.to_string()).display()
        )
    }

    /// The zoo.cfg of a server of Apache ZooKeeper.
    fn file(&self, at: usize) -> PathBuf {
        self.dir.path().join(format!("{at}.cfg"))
    }

    /// Writes what Apache ZooKeeper reads: each server's zoo.cfg, and its own number.
    fn write_files(&self) {
        let mut members = String::new();
        if self.servers.len() > 1 {
            // On a real network, the limits are as long as in ZooKeeper's sample file, whose tick is 2 s.
            let scale = if self.servers[0].namespace.is_some() { 2_000 / TICK_MS } else { 1 };
            members.push_str(&format!("initLimit={}\nsyncLimit={}\n", 10 * scale, 5 * scale));
            for (at, Server { host, .. }) in self.servers.iter().enumerate() {
                let (peers, election) = (free_port(), free_port());
                members.push_str(&format!("server.{at}={host}:{peers}:{election}:participant\n"));
            }
        }
        for at in 0..self.servers.len() {
            let data = self.dir.path().join(at.to_string());
            std::fs::create_dir(&data).expect("a folder can be made");
            std::fs::write(data.join("myid"), at.to_string()).expect("a file can be written");
            let mut text = format!("{}admin.enableServer=false\n{members}", self.settings(at));
            if self.security.is_some() {
                let port = self.servers[at].secure_port;
                text.push_str(&format!(
                    "secureClientPortAddress={}\nsecureClientPort={port}\n",
                    self.servers[at].host
                ));
            }
            std::fs::write(self.file(at), text).expect("a file can be written");
        }
    }
}

impl Server {
    /// What the server says of itself: `standalone`, `leader` or `follower`. `None` if it serves no clients.
    fn mode(&self) -> Option<String> {
        self.child.as_ref()?;
        let mut stream = TcpStream::connect(format!("{}:{}", self.host, self.port)).ok()?;
        stream.set_read_timeout(Some(ANSWER)).ok()?;
        stream.write_all(b"srvr").ok()?;
        let mut text = String::new();
        stream.read_to_string(&mut text).ok()?;
        text.lines().find_map(|line| line.strip_prefix("Mode: ")).map(str::to_owned)
    }
}

impl Drop for ZooKeeper {
    fn drop(&mut self) {
        self.kill_all();
    }
}
