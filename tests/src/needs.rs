//! What a test can need besides Rust and a C compiler. `xtask` has a link to this file: it sets up each need, and
//! tells the tests which ones this machine cannot meet.
//!
//! libtest cannot skip a test that has started. So a test with a need is marked `#[ignore = "needs Java"]`: `cargo test`
//! reports it as ignored, and `cargo xtask test` runs it, or reports it as skipped. The helper that starts Java calls
//! [`Need::require`], which fails a test without that mark on every machine.

/// The variable with the names of the needs that are not met, separated by commas.
pub const UNMET: &str = "MINIKAFKA_UNMET_NEEDS";
/// A test that is skipped prints this and the name of the need.
pub const SKIPPED: &str = "This test is skipped: it needs ";
/// The limit of open files with which a test can have ten thousand connections to a node.
pub const OPEN_FILES: u64 = 20_000;

macro_rules! needs {
    ($($(#[doc = $doc:literal])+ $need:ident = $name:literal,)+) => {
        /// A program or a permission that some tests need.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        pub enum Need {
            $($(#[doc = $doc])+ $need,)+
        }

        impl Need {
            /// Every need.
            pub const ALL: &[Need] = &[$(Need::$need),+];

            /// The name in reports, and in [`UNMET`].
            pub fn name(self) -> &'static str {
                match self {
                    $(Need::$need => $name,)+
                }
            }
        }
    };
}

needs! {
    /// `/proc`, and the commands of util-linux.
    Linux = "Linux",
    /// The permission to mount file systems, to make network namespaces, and to become another user.
    Root = "root",
    /// Loop devices with ext4 and xfs, in a private mount namespace.
    LoopDevices = "loop devices",
    /// Ten thousand connections, and as many logs.
    OpenFiles = "open files",
    /// `strace`, with the permission to attach to a node.
    Strace = "strace",
    /// `kcat`.
    Kcat = "kcat",
    /// `curl`.
    Curl = "curl",
    /// The command `openssl`.
    Openssl = "openssl",
    /// `promtool`, which is a part of Prometheus.
    Promtool = "promtool",
    /// Chromium and its driver.
    Chromium = "Chromium",
    /// Apache ZooKeeper.
    ZooKeeper = "Apache ZooKeeper",
    /// A JDK, and the brokers, clients and tools of Apache Kafka.
    Java = "Java",
    /// The time for a JVM as a broker or a controller: `cargo xtask test --all`.
    ApacheNode = "Apache Kafka as a node",
    /// A binary of the previous release, which `MINIKAFKA_BEFORE` names.
    PreviousRelease = "the previous release",
    /// Python, and its clients.
    Python = "Python",
    /// Node.js, and kafkajs.
    Node = "Node.js",
    /// The clients in Go.
    Go = "Go",
    /// The client with the crate rdkafka.
    Rdkafka = "rdkafka",
    /// A build of `examples/avro`, whose dependencies are not in the workspace.
    AvroExample = "the Avro example",
    /// minikafka as the server under test, rather than Apache Kafka.
    Minikafka = "minikafka as the target",
}

impl Need {
    /// Whether the test may use this. Without `cargo xtask test`, which checks the machine, the test just tries.
    pub fn is_met(self) -> bool {
        let is_against_apache = std::env::var("MINIKAFKA_TEST_TARGET").is_ok_and(|target| target == "apache");
        match self {
            Need::Minikafka => return !is_against_apache,
            // The mark of these tests is `#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]`.
            Need::Linux if cfg!(target_os = "linux") => {}
            _ => assert!(
                is_against_apache || !is_plain_cargo_test(),
                "`cargo test` may need only Rust: mark this test with #[ignore = \"needs {}\"]",
                self.name()
            ),
        }

        !std::env::var(UNMET).is_ok_and(|unmet| unmet.split(',').any(|name| name == self.name()))
    }

    /// Ends the test as skipped, unless the need is met. It unwinds, so that nodes stop and directories are removed.
    pub fn require(self) {
        if !self.is_met() {
            // In one piece, because another thread may print too.
            let line = format!("{SKIPPED}{}\n", self.name());
            eprint!("{line}");
            std::panic::resume_unwind(Box::new(self));
        }
    }
}

/// Whether this is a test binary that leaves out its ignored tests. The benchmark and the examples use the same helpers.
pub fn is_plain_cargo_test() -> bool {
    // Cargo leaves test binaries in their `out` directory, and moves other programs out of it.
    let is_test_binary =
        std::env::current_exe().is_ok_and(|exe| exe.parent().is_some_and(|dir| dir.ends_with("out")));
    is_test_binary && !std::env::args_os().any(|word| word == "--ignored" || word == "--include-ignored")
}
