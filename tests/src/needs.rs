//! What a test can need besides Rust and a C compiler. `xtask` has a link to this file: it sets up each need, and
//! tells the tests which ones this machine cannot meet.
//!
//! A test does not list its needs. The helper that starts Java calls [`Need::require`], so no test can forget it.

/// The variable with the names of the needs that are not met, separated by commas.
pub const UNMET: &str = "MINIKAFKA_UNMET_NEEDS";
/// A test that is left out prints this and the name of the need.
pub const LEFT_OUT: &str = "This test is left out: it needs ";
/// The limit of open files with which a test can have ten thousand connections to a node.
pub const OPEN_FILES: u64 = 20_000;

macro_rules! needs {
    ($($(#[doc = $doc:literal])+ $need:ident = $name:literal,)+) => {
        /// A program or a right that some tests need.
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
    /// The rights to mount file systems, to make network namespaces, and to become another user.
    Root = "root",
    /// Loop devices with ext4 and xfs, in a private mount namespace.
    LoopDevices = "loop devices",
    /// Ten thousand connections, and as many logs.
    OpenFiles = "open files",
    /// `strace`, with the right to attach to a node.
    Strace = "strace",
    /// `kcat`.
    Kcat = "kcat",
    /// `curl`.
    Curl = "curl",
    /// The command `openssl`.
    Openssl = "openssl",
    /// Chromium and its driver.
    Chromium = "Chromium",
    /// Apache ZooKeeper.
    ZooKeeper = "Apache ZooKeeper",
    /// A JDK, and the brokers, clients and tools of Apache Kafka.
    Java = "Java",
    /// The time for a JVM as a broker or a controller: `cargo xtask test --all`.
    ApacheNode = "Apache Kafka as a node",
    /// Python, and its clients.
    Python = "Python",
    /// Node.js, and kafkajs.
    Node = "Node.js",
    /// The clients in Go.
    Go = "Go",
    /// The client with the crate rdkafka.
    Rdkafka = "rdkafka",
    /// minikafka as the server under test, rather than Apache Kafka.
    Minikafka = "minikafka as the target",
}

impl Need {
    /// Whether the tests may use this. Under a plain `cargo test`, they try everything.
    pub fn is_met(self) -> bool {
        !std::env::var(UNMET).is_ok_and(|unmet| unmet.split(',').any(|name| name == self.name()))
    }

    /// Ends the test as left out, unless the need is met. It unwinds, so that nodes end and folders are removed.
    pub fn require(self) {
        if !self.is_met() {
            // In one piece, because another thread may print too.
            let line = format!("{LEFT_OUT}{}\n", self.name());
            eprint!("{line}");
            std::panic::resume_unwind(Box::new(self));
        }
    }
}
