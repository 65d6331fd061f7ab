//! A running node: the release binary or Apache Kafka, with the same properties file, on free ports.

pub mod cgroup;
pub mod dashboard;
mod loopback;
pub mod output;
pub mod ports;
pub mod process;

use std::fs;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::time::{Duration, Instant};

use tempfile::TempDir;

pub use self::loopback::{LOOPBACK, Loopback};
use self::output::Output;
use self::ports::free_ports;
use self::process::dying_with_the_test;
use crate::needs::Need;
use crate::setup;
use crate::znodes::Znodes;

/// The cluster id of all test clusters.
pub const CLUSTER_ID: &str = "bWluaWthZmthLXRlc3RzIQ";
/// The longest time for a start or a stop.
pub const WAIT_TIMEOUT: Duration = Duration::from_secs(90);
/// The property that turns off syncs, with Apache Kafka's default.
pub const NO_SYNCS: (&str, &str) = ("log.flush.interval.messages", "9223372036854775807");

/// Options for a small JVM that starts quickly, for Apache Kafka and its tools.
const SMALL_JVM: &[&str] = &["-Xmx400m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-Xshare:auto"];

/// Whether a node says with this line that clients can use it. The first text is that of KRaft mode.
pub fn is_ready(line: &str) -> bool {
    line.contains("Kafka Server started") || (line.contains("[KafkaServer id=") && line.contains("] started"))
}

/// The program under test.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Target {
    /// minikafka, built from this workspace.
    Ours,
    /// Another build of minikafka, which `MINIKAFKA_BEFORE` names. Benchmarks compare with it, and upgrade tests start from it.
    Before,
    /// Apache Kafka on a JVM. It defines the expected behaviour.
    Apache,
}

impl Target {
    /// The value of `MINIKAFKA_TEST_TARGET`: `ours` (the default) or `apache`.
    pub fn from_env() -> Target {
        match std::env::var("MINIKAFKA_TEST_TARGET").as_deref() {
            Err(_) | Ok("" | "ours") => Target::Ours,
            Ok("apache") => Target::Apache,
            Ok(other) => panic!("MINIKAFKA_TEST_TARGET is {other:?}; it can be ours or apache"),
        }
    }

    /// A command for the node's program: `storage format ...` or `start server.properties`.
    fn command(self, namespace: Option<&Path>, jvm: Jvm, main_class: &str, words: &[&str]) -> Command {
        let mut command;
        match self {
            Target::Ours | Target::Before => {
                command = dying_with_the_test(if self == Target::Ours {
                    setup::minikafka()
                } else {
                    setup::before()
                });
                command.args(words);
            }
            Target::Apache => {
                Need::ApacheNode.require();
                let java = jvm.words();
                command = dying_with_the_test(&java[0]);
                command.args(&java[1..]).arg(main_class);
                command.args(words.iter().filter(|w| !matches!(**w, "storage" | "start")));
            }
        }
        match namespace {
            Some(namespace) => in_namespace(namespace, &command),
            None => command,
        }
    }
}

/// The same command, in a network namespace.
pub(crate) fn in_namespace(namespace: &Path, command: &Command) -> Command {
    under("nsenter", &format!("--net={}", namespace.display()), command)
}

/// The same command, started by a program of util-linux with one option.
fn under(program: &str, option: &str, command: &Command) -> Command {
    Need::Linux.require();
    let mut outer = Command::new(program);
    outer.arg(option).arg(command.get_program()).args(command.get_args());
    outer
}

/// The `java` command with the options and the class path of all JVMs in the tests. Clients and tools log only errors.
pub fn java(version: &'static str) -> Vec<String> {
    let mut words = Jvm { version, options: SMALL_JVM }.words();
    words.insert(1, "-Dlog.level=ERROR".to_owned());
    words
}

/// A JVM with a version of Apache Kafka.
#[derive(Clone, Copy)]
struct Jvm {
    version: &'static str,
    options: &'static [&'static str],
}

impl Jvm {
    /// The newest version defines the expected behaviour. Mixed clusters use the version that minikafka formats for.
    fn kraft() -> Jvm {
        let version = if Target::from_env() == Target::Apache { setup::NEW_KAFKA } else { setup::KAFKA };
        Jvm { version, options: SMALL_JVM }
    }

    fn words(self) -> Vec<String> {
        let log4j = setup::client("java/log4j2.xml");
        let mut words = vec!["java".to_owned()];
        words.extend(self.options.iter().map(|&option| option.to_owned()));
        if let Some(archive) = setup::class_archive(self.version) {
            // A JVM that cannot use the archive would say so between the lines that a test reads.
            words
                .extend([format!("-XX:SharedArchiveFile={}", archive.display()), "-Xlog:disable".to_owned()]);
        }
        words.push(format!("-Dlog4j2.configurationFile={}", log4j.display()));
        words.extend(["-cp".to_owned(), setup::class_path(self.version)]);
        words
    }
}

/// A node with its directory. Dropping it kills the node and deletes the directory.
pub struct Node {
    target: Target,
    dir: PathBuf,
    host: String,
    port: u16,
    controller_port: u16,
    /// The network namespace of the node; `None` for that of the test.
    namespace: Option<PathBuf>,
    jvm: Jvm,
    /// The znode of the running broker in ZooKeeper mode.
    registration: Option<(Znodes, String)>,
    /// The most open files of the node; `None` for the limit of the test.
    open_files: Option<u32>,
    /// The program that runs the node, with its options. Usually empty.
    launcher: &'static [&'static str],
    /// The value of `MINIKAFKA_LOG`; `None` for the default.
    log_level: Option<&'static str>,
    /// The `-D` options of the JVM, which minikafka reads from `KAFKA_OPTS`.
    system_properties: Option<String>,
    child: Option<Child>,
    output: Output,
    _temporary: Option<TempDir>,
}

impl Node {
    /// Formats a new directory and starts a node on it. The `extra` properties are added to [`properties`].
    pub fn fresh(target: Target, extra: &[(&str, &str)]) -> Node {
        let node = Node::prepared(target, extra);
        node.format();
        node.started()
    }

    /// Like [`Node::fresh`], with exactly the features of this version of Apache Kafka. For comparisons with its recordings.
    pub fn as_recorded(target: Target, version: &'static str, extra: &[(&str, &str)]) -> Node {
        let mut node = Node::prepared(target, extra);
        node.set_apache_version(version);
        node.format_as(&["--standalone", "--release-version", version]);
        node.started()
    }

    /// Like [`Node::fresh`], but neither formatted nor started. This is for directories that another program made.
    pub fn prepared(target: Target, extra: &[(&str, &str)]) -> Node {
        let temporary =
            tempfile::Builder::new().prefix("minikafka-test-").tempdir().expect("a temporary directory");
        let mut node = Node::at(target, temporary.path(), extra);
        node._temporary = Some(temporary);
        node
    }

    /// A node with its data in `dir/data`. The caller owns the directory.
    pub fn at(target: Target, dir: &Path, extra: &[(&str, &str)]) -> Node {
        let [port, controller_port] = free_ports();
        let mut text = properties(&dir.join("data"), port, controller_port);
        for (key, value) in extra {
            text.push_str(&format!("{key}={value}\n"));
        }
        fs::create_dir_all(dir).expect("the node's directory can be made");
        fs::write(dir.join("server.properties"), text).expect("the properties file can be written");
        Node {
            target,
            dir: dir.to_path_buf(),
            host: LOOPBACK.to_string(),
            port,
            controller_port,
            namespace: None,
            jvm: Jvm::kraft(),
            registration: None,
            open_files: None,
            launcher: &[],
            log_level: None,
            system_properties: None,
            child: None,
            output: Output::default(),
            _temporary: None,
        }
    }

    /// Sets the version of Apache Kafka for the next start.
    pub fn set_apache_version(&mut self, version: &'static str) {
        self.jvm.version = version;
    }

    /// Sets the JVM options of Apache Kafka for the next start.
    pub fn set_jvm_options(&mut self, options: &'static [&'static str]) {
        self.jvm.options = options;
    }

    /// The node is broker `id` in ZooKeeper. If it is no minikafka, it runs the last version of Apache Kafka that can
    /// do that.
    pub fn use_zookeeper(&mut self, znodes: Znodes, id: usize) {
        self.jvm.version = setup::KAFKA_WITH_ZOOKEEPER;
        self.registration = Some((znodes, format!("/brokers/ids/{id}")));
    }

    /// Sets the `-D` options for the next start.
    pub fn set_system_properties(&mut self, options: &str) {
        self.system_properties = Some(options.to_owned());
    }

    /// Sets the level of minikafka's log for the next start.
    pub fn set_log_level(&mut self, level: &'static str) {
        self.log_level = Some(level);
    }

    /// Runs the node under this program and its options from the next start on. The program must not fork.
    pub fn set_launcher(&mut self, launcher: &'static [&'static str]) {
        self.launcher = launcher;
    }

    /// Sets the limit of open files for the next start.
    pub fn set_open_files(&mut self, open_files: u32) {
        self.open_files = Some(open_files);
    }

    /// A node with the properties `text` and its data in `dir/data`, for a [`Cluster`](crate::cluster::Cluster).
    pub fn member(target: Target, dir: &Path, text: &str, port: u16, controller_port: u16) -> Node {
        fs::create_dir_all(dir).expect("the node's directory can be made");
        fs::write(dir.join("server.properties"), text).expect("the properties file can be written");
        let (dir, output) = (dir.to_path_buf(), Output::default());
        Node {
            target,
            dir,
            host: LOOPBACK.to_string(),
            port,
            controller_port,
            namespace: None,
            child: None,
            output,
            jvm: Jvm::kraft(),
            registration: None,
            open_files: None,
            launcher: &[],
            log_level: None,
            system_properties: None,
            _temporary: None,
        }
    }

    /// Sets the host and the network namespace for the next start.
    pub fn set_place(&mut self, host: String, namespace: PathBuf) {
        self.host = host;
        self.namespace = Some(namespace);
    }

    /// Sets a property for the next start. `None` removes it.
    pub fn set(&self, key: &str, value: Option<&str>) {
        let text = fs::read_to_string(self.config()).expect("the properties file can be read");
        let mine = |line: &&str| line.split('=').next() == Some(key);
        let mut lines: Vec<String> = text.lines().filter(|l| !mine(l)).map(str::to_owned).collect();
        lines.extend(value.map(|v| format!("{key}={v}")));
        fs::write(self.config(), lines.join("\n") + "\n").expect("the properties file can be written");
    }

    /// Runs `storage format` on the data directory.
    pub fn format(&self) {
        self.format_as(&["--standalone"]);
    }

    /// Runs `storage format` with these options on the data directory.
    pub fn format_as(&self, options: &[&str]) {
        let config = self.config();
        let mut words = vec!["storage", "format", "-t", CLUSTER_ID, "-c", &config];
        words.extend(options);
        let mut command = self.target.command(
            None,
            Jvm { version: self.jvm.version, ..Jvm::kraft() },
            "kafka.tools.StorageTool",
            &words,
        );
        let out = command.output().expect("storage format runs");
        let text =
            format!("{}{}", String::from_utf8_lossy(&out.stdout), String::from_utf8_lossy(&out.stderr));
        assert!(out.status.success(), "storage format: {}: {text}", out.status);
    }

    /// Starts the process and waits until it is ready.
    pub fn start(&mut self) {
        let from = self.spawn();
        self.wait_ready(from);
    }

    /// Waits until the process prints that it is ready, in a line after `from`.
    pub fn wait_ready(&self, from: usize) {
        let ready = self.output.wait(from, WAIT_TIMEOUT, |line| is_ready(line).then_some(()));
        if let Err(why) = ready {
            panic!("{:?} in {} is not ready: {why}", self.target, self.dir.display());
        }
    }

    /// Starts the process and waits until it is ready. If the process ends instead, returns its
    /// exit code and its output.
    pub fn try_start(&mut self) -> Result<(), (Option<i32>, String)> {
        let from = self.spawn();
        if self.output.wait(from, WAIT_TIMEOUT, |line| is_ready(line).then_some(())).is_ok() {
            return Ok(());
        }
        let status = self.child.take().and_then(|child| wait(child, WAIT_TIMEOUT));
        Err((status.and_then(|s| s.code()), self.output.text(from)))
    }

    /// Starts the process and returns at once. Returns the number of its first output line.
    pub fn spawn(&mut self) -> usize {
        assert!(self.child.is_none(), "the node already runs");
        if let (Target::Apache, Some((znodes, path))) = (self.target, &mut self.registration) {
            // Apache Kafka does not start before the session of its last life has ended.
            znodes.wait(path, |znode| znode.is_none().then_some(()));
        }
        let from = self.output.len();
        let config = self.config();
        let words = ["start", &config];
        let mut command = self.target.command(self.namespace.as_deref(), self.jvm, "kafka.Kafka", &words);
        if let [program, options @ ..] = self.launcher {
            let mut outer = dying_with_the_test(program);
            outer.args(options).arg(command.get_program()).args(command.get_args());
            command = outer;
        }
        if let Some(files) = self.open_files {
            command = under("prlimit", &format!("--nofile={files}:{files}"), &command);
        }
        if let Some(options) = &self.system_properties {
            command
                .env(if self.target == Target::Apache { "JDK_JAVA_OPTIONS" } else { "KAFKA_OPTS" }, options);
        }
        let mut child = command
            .envs(self.log_level.map(|level| ("MINIKAFKA_LOG", level)))
            .current_dir(&self.dir)
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()
            .expect("the node's program starts");
        self.output.follow(child.stdout.take().expect("stdout is piped"));
        self.output.follow(child.stderr.take().expect("stderr is piped"));
        self.child = Some(child);
        from
    }

    /// Starts the node and returns it.
    pub fn started(mut self) -> Node {
        self.start();
        self
    }

    /// Stops the node with SIGTERM and waits for a clean end.
    pub fn stop(&mut self) {
        let Some(child) = self.child.take() else { return };
        let pid = rustix::process::Pid::from_child(&child);
        rustix::process::kill_process(pid, rustix::process::Signal::TERM).expect("the node can be signalled");
        let status = wait(child, WAIT_TIMEOUT);
        // A JVM that handled the signal exits with 128 + 15.
        let clean = status.is_some_and(|s| s.success() || s.code() == Some(143));
        assert!(
            clean,
            "{:?} did not stop cleanly ({status:?}); last lines:\n{}",
            self.target,
            self.output.tail()
        );
    }

    /// Sends SIGTERM and does not wait.
    pub fn terminate(&self) {
        self.signal(rustix::process::Signal::TERM);
    }

    /// Waits until the process ends by itself. Returns the exit code.
    pub fn wait_end(&mut self) -> Option<i32> {
        let status = self.child.take().and_then(|child| wait(child, WAIT_TIMEOUT));
        self.output.wait_end(WAIT_TIMEOUT);
        status.and_then(|status| status.code())
    }

    /// Kills the node with SIGKILL.
    pub fn kill(&mut self) {
        if let Some(mut child) = self.child.take() {
            let _ = child.kill();
            let _ = child.wait();
        }
    }

    /// Freezes the node with SIGSTOP: it keeps its connections open and does nothing.
    pub fn freeze(&self) {
        use rustix::process::{Pid, WaitId, WaitIdOptions, waitid};
        self.signal(rustix::process::Signal::STOP);
        // On a busy machine a signal needs some time. After this wait, all threads of the node have stopped.
        let node = Pid::from_child(self.child.as_ref().expect("the node runs"));
        let options = WaitIdOptions::STOPPED | WaitIdOptions::EXITED | WaitIdOptions::NOWAIT;
        waitid(WaitId::Pid(node), options).expect("the node is a child");
    }

    /// Continues the node after [`Node::freeze`].
    pub fn thaw(&self) {
        self.signal(rustix::process::Signal::CONT);
    }

    fn signal(&self, signal: rustix::process::Signal) {
        let pid = rustix::process::Pid::from_child(self.child.as_ref().expect("the node runs"));
        rustix::process::kill_process(pid, signal).expect("the node can be signalled");
    }

    /// Stops the node cleanly, and starts it on the same ports and data.
    pub fn restart(&mut self) {
        self.stop();
        self.start();
    }

    /// Stops the node cleanly, and starts the other program on the same ports and data.
    pub fn switch(&mut self, target: Target) {
        self.stop();
        self.target = target;
        self.start();
    }

    /// The port of the controller listener.
    pub fn controller_port(&self) -> u16 {
        self.controller_port
    }

    /// `host:port` of the client listener.
    pub fn bootstrap(&self) -> String {
        format!("{}:{}", self.host, self.port)
    }

    /// The exit status of a process that ended by itself. It is returned only once. After that the
    /// node can be started again.
    pub fn take_end(&mut self) -> Option<ExitStatus> {
        let status = self.child.as_mut()?.try_wait().ok()??;
        self.child = None;
        Some(status)
    }

    /// Whether the process was started and has not been stopped.
    pub fn is_running(&self) -> bool {
        self.child.is_some()
    }

    /// The log directory.
    pub fn data(&self) -> PathBuf {
        self.dir.join("data")
    }

    /// The id of the running process.
    pub fn pid(&self) -> u32 {
        self.child.as_ref().expect("the node runs").id()
    }

    /// The output so far.
    pub fn output(&self) -> &Output {
        &self.output
    }

    /// The program of this node.
    pub fn target(&self) -> Target {
        self.target
    }

    /// Path of the properties file.
    pub fn config(&self) -> String {
        self.dir.join("server.properties").display().to_string()
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        self.kill();
        if std::thread::panicking() {
            let _ = writeln!(std::io::stderr(), "last lines of the node:\n{}", self.output.tail());
        }
    }
}

/// The properties of a small node with both roles, for both programs.
fn properties(data: &Path, port: u16, controller_port: u16) -> String {
    format!(
        "process.roles=broker,controller\n\
         node.id=1\n\
         controller.quorum.bootstrap.servers={LOOPBACK}:{controller_port}\n\
         controller.listener.names=CONTROLLER\n\
         listeners=PLAINTEXT://{LOOPBACK}:{port},CONTROLLER://{LOOPBACK}:{controller_port}\n\
         advertised.listeners=PLAINTEXT://{LOOPBACK}:{port},CONTROLLER://{LOOPBACK}:{controller_port}\n\
         listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT\n\
         log.dirs={}\n\
         num.partitions=3\n\
         log.retention.ms=-1\n\
         offsets.topic.num.partitions=4\n\
         offsets.topic.replication.factor=1\n\
         transaction.state.log.num.partitions=2\n\
         transaction.state.log.replication.factor=1\n\
         transaction.state.log.min.isr=1\n\
         share.coordinator.state.topic.replication.factor=1\n\
         share.coordinator.state.topic.min.isr=1\n\
         group.initial.rebalance.delay.ms=0\n",
        data.display()
    )
}

/// Waits until a child ends. `None` if that takes longer than `limit`; the child is then killed.
fn wait(mut child: Child, limit: Duration) -> Option<ExitStatus> {
    let deadline = Instant::now() + limit;
    loop {
        if let Ok(Some(status)) = child.try_wait() {
            return Some(status);
        }
        if Instant::now() > deadline {
            let _ = child.kill();
            let _ = child.wait();
            return None;
        }
        std::thread::sleep(Duration::from_millis(2));
    }
}
