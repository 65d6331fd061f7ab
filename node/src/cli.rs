//! The command line.

pub(crate) mod help;

use std::path::PathBuf;

use clap::{Args, Parser, Subcommand, ValueEnum};
use metadata::config::listeners::SecurityProtocol;
use settings::properties::Sources;

use crate::process::logging::LogOptions;

const START_HELP: &str = "Properties can also be set in the environment: KAFKA_LOG_DIRS sets log.dirs. In a variable \
                          name, write __ for an underscore and ___ for a dash. --help lists all properties.\n\n\
                          Example: minikafka start server.properties --override log.dirs=/var/lib/kafka";

const MIGRATE_HELP: &str = "Copies topics, partitions, configurations, SCRAM users, quotas and ACLs from ZooKeeper. Records \
                            and committed offsets stay in place. Convert every node before you start any of them.\n\n\
                            Example: minikafka migrate --zookeeper zoo1:2181/kafka --config server.properties";

const ZOOKEEPER_HELP: &str = "For production, use an Apache ZooKeeper ensemble, which can read this server's data files. \
                              --help lists all properties.\n\nExample: minikafka zookeeper \
                              --override clientPort=2181 --override dataDir=./zookeeper-data";

const SCHEMA_REGISTRY_HELP: &str = "Properties can also be set in the environment: SCHEMA_REGISTRY_LISTENERS sets listeners. \
                                    --help lists all properties.\n\nExample: minikafka schema-registry \
                                    --override kafkastore.bootstrap.servers=localhost:9092";

/// A small Kafka cluster that works with the clients and tools of Apache Kafka
#[derive(Debug, Parser)]
#[command(name = "minikafka", version = protocol::VERSION, args_conflicts_with_subcommands = true)]
#[command(before_help = format!("minikafka release {}", protocol::VERSION), after_help = help::overview())]
pub(crate) struct Cli {
    /// The command; `dev` if there is none.
    #[command(subcommand)]
    pub(crate) command: Option<Command>,
    /// The options of `dev`, if there is no command.
    #[command(flatten)]
    pub(crate) dev: DevOptions,
}

/// The commands.
#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Run a development cluster; its data is deleted on exit unless you pass --data
    #[command(after_help = "Example: minikafka dev --port 9092 --data ./kafka-data")]
    Dev(DevOptions),
    /// Rerun your tests with one Kafka fault at a time, and report the faults that break them
    #[command(
        after_help = "Exits with 0 if nothing was found, 1 with findings, 2 if the command fails without faults \
                            or no fault could be tried, and 3 if the exploration is incomplete.\n\nExample: minikafka explore -- pytest tests/"
    )]
    Explore(explore::Options),
    /// Run one node with a server.properties file, like kafka-server-start.sh
    #[command(after_help = START_HELP, after_long_help = format!("{START_HELP}\n\n{}", help::help()))]
    Start(StartOptions),
    /// Format or inspect log directories, like kafka-storage.sh
    Storage {
        /// Where the properties come from.
        #[arg(long, value_enum, default_value_t, hide = true)]
        sources: Sources,
        /// The command of the storage tool.
        #[command(subcommand)]
        command: StorageCommand,
    },
    /// Migrate a stopped cluster from ZooKeeper to KRaft mode; run once for each node
    #[command(after_help = MIGRATE_HELP)]
    Migrate(MigrateOptions),
    /// Run a ZooKeeper server for development, like zkServer.sh; without zoo.cfg, data is kept in memory
    #[command(name = "zookeeper", after_help = ZOOKEEPER_HELP)]
    #[command(after_long_help = format!("{ZOOKEEPER_HELP}\n\n{}", help::zookeeper_help()))]
    ZooKeeper(ZooKeeperOptions),
    /// Serve the dashboard for any Kafka cluster
    #[command(after_help = "Example: minikafka dashboard --bootstrap-server localhost:9092 --read-only")]
    Dashboard(Box<DashboardOptions>),
    /// Run a Schema Registry that keeps its schemas in any Kafka cluster
    #[command(after_help = SCHEMA_REGISTRY_HELP)]
    #[command(after_long_help = format!("{SCHEMA_REGISTRY_HELP}\n\n{}", help::schema_registry_help()))]
    SchemaRegistry(SchemaRegistryOptions),
    /// Check, balance or drain a running cluster
    #[command(after_help = "Example: minikafka cluster health --bootstrap-server localhost:9092")]
    Cluster {
        /// How to reach the cluster.
        #[command(flatten)]
        connection: operations::Connection,
        /// What to do.
        #[command(subcommand)]
        command: operations::Command,
    },
    /// Make a cluster have the topics, schemas, users, ACLs and seed records of a YAML file; never deletes
    #[command(after_help = "Example: minikafka apply stack.yaml --dry-run")]
    Apply {
        /// The file
        #[arg(value_name = "FILE")]
        file: PathBuf,
        /// Check the file and print the plan, but change nothing
        #[arg(long)]
        dry_run: bool,
        /// How to reach the cluster.
        #[command(flatten)]
        connection: TransferConnection,
    },
    /// Print a topic's records as JSON lines, with its settings and schemas
    #[command(after_help = "Example: minikafka export --topic orders --last 5 --decode")]
    Export {
        /// What to read.
        #[command(flatten)]
        options: transfer::export::Options,
        /// How to reach the cluster.
        #[command(flatten)]
        connection: TransferConnection,
    },
    /// Write the records of an export, or other JSON lines, to a topic
    #[command(after_help = "Example: minikafka import orders.jsonl --topic orders-copy")]
    Import {
        /// What to write.
        #[command(flatten)]
        options: transfer::import::Options,
        /// How to reach the cluster.
        #[command(flatten)]
        connection: TransferConnection,
    },
    /// Check whether a node or a dev cluster is ready for clients; exits with 0 if it is
    #[command(after_help = "Example: minikafka health http://127.0.0.1:9644")]
    Health {
        /// A node's metrics.listener, or the address of dev; default: this container's node, or else localhost:9092
        #[arg(value_name = "http://HOST:PORT|unix:/PATH")]
        address: Option<String>,
    },
    /// Create the bin/ and config/ directories of Kafka's download, for tutorials and existing scripts
    #[command(after_help = "Existing files are kept.\n\nExample: minikafka layout ~/kafka")]
    Layout(LayoutOptions),
    /// Print a shell completion script for minikafka and Kafka's tools
    #[command(after_help = "Example: source <(minikafka completions bash)")]
    Completions {
        /// The shell
        #[arg(value_enum)]
        shell: Shell,
    },
    /// Print the completions for a partial command line
    #[command(hide = true)]
    Complete {
        /// The calling shell
        #[arg(value_enum)]
        shell: Shell,
        /// The command line up to the cursor
        #[arg(allow_hyphen_values = true)]
        line: String,
    },
    /// Create symlinks to this binary, named after Kafka's tools
    #[command(hide = true)]
    Link {
        /// Directory in which to create the symlinks
        #[arg(value_name = "DIR")]
        directory: PathBuf,
        /// Target of the symlinks; default: this binary
        #[arg(value_name = "PROGRAM")]
        program: Option<PathBuf>,
    },
    /// Run the startup steps of the container image
    #[command(hide = true)]
    Container {
        /// The log options.
        #[command(flatten)]
        log: LogOptions,
        /// The step.
        #[command(subcommand)]
        command: ContainerCommand,
    },
}

/// How `apply`, `export` and `import` reach a cluster and its Schema Registry.
#[derive(Debug, Args)]
pub(crate) struct TransferConnection {
    /// Addresses of some brokers; default: those in --command-config, or localhost:9092
    #[arg(long, value_name = "HOST:PORT,...")]
    pub(crate) bootstrap_server: Option<String>,
    /// Client properties, for TLS and SASL; also schema.registry.*, basic.auth.* and bearer.auth.*
    #[arg(long, value_name = "FILE")]
    pub(crate) command_config: Option<String>,
    /// Address of the Schema Registry; default: that in --command-config, or the registry of `dev`
    #[arg(long, value_name = "URL")]
    pub(crate) schema_registry: Option<String>,
    /// Use no Schema Registry, and leave the schema ids in records as they are
    #[arg(long, conflicts_with = "schema_registry")]
    pub(crate) no_schemas: bool,
}

/// The steps of a container's start. The scripts of the image call one after the other, and `run` does all of them.
#[derive(Debug, Subcommand)]
pub(crate) enum ContainerCommand {
    /// Generate the node's properties file from environment variables
    Configure {
        /// The file to write
        #[arg(value_name = "FILE")]
        file: PathBuf,
    },
    /// Format any unformatted log directories
    Format {
        /// The properties file of the node
        #[arg(value_name = "FILE")]
        file: PathBuf,
    },
    /// Create the topics listed in KAFKA_CREATE_TOPICS once the node is ready
    CreateTopics {
        /// The properties file of the node
        #[arg(value_name = "FILE")]
        file: PathBuf,
    },
    /// Print KAFKA_OPTS for the node, including the effective JAAS file
    JavaOptions,
    /// Run all steps and then the node, without a shell or a properties file
    Run,
    /// Wait for a cluster, create its missing topics, and set its SCRAM users
    Provision {
        /// Client properties, including bootstrap.servers
        #[arg(value_name = "FILE")]
        file: PathBuf,
        /// The number of brokers to wait for
        #[arg(long, value_name = "N")]
        brokers: usize,
        /// A JSON list of topics, each with a name and optionally partitions, replicas and config
        #[arg(long, value_name = "FILE")]
        topics: Option<PathBuf>,
        /// A directory with a password file named after each user; all other users are deleted
        #[arg(long, value_name = "DIR")]
        users: Option<PathBuf>,
        /// Whether to balance the cluster afterwards.
        #[command(flatten)]
        move_data: MoveData,
    },
    /// Fail if scaling down would remove a broker that still has replicas
    CheckDrained {
        /// Client properties, including bootstrap.servers
        #[arg(value_name = "FILE")]
        file: PathBuf,
        /// The number of brokers that remain, with ids from 0
        #[arg(long, value_name = "N")]
        brokers: i32,
        /// Whether to drain the other brokers first.
        #[command(flatten)]
        move_data: MoveData,
    },
}

/// The options that let a Job of the Helm chart move replicas.
#[derive(Debug, Args)]
pub(crate) struct MoveData {
    /// Move replicas to fit the number of brokers
    #[arg(long)]
    move_data: bool,
    /// Limit each broker's copying to this many bytes per second
    #[arg(long, value_name = "RATE", value_parser = operations::parse_rate, requires = "move_data")]
    throttle: Option<i64>,
}

impl MoveData {
    pub(crate) fn pace(&self) -> Option<operations::Pace> {
        self.move_data.then(|| operations::Pace { throttle: self.throttle, ..operations::Pace::default() })
    }
}

/// A shell that can complete command lines.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum Shell {
    /// `bash`.
    Bash,
    /// `zsh`.
    Zsh,
    /// `fish`.
    Fish,
}

/// Options of `dev`.
#[derive(Debug, Clone, Args)]
pub(crate) struct DevOptions {
    /// IP address or hostname to listen on, or 0.0.0.0 for all interfaces; default: localhost
    #[arg(long)]
    pub(crate) host: Option<String>,
    /// Client port of the first broker; other brokers use the following ports; 0 picks free ports and prints them
    #[arg(long, default_value_t = 9092)]
    pub(crate) port: u16,
    /// Keep data in this directory; default: a temporary directory that is deleted on exit
    #[arg(long, value_name = "DIR")]
    pub(crate) data: Option<PathBuf>,
    /// Start from a snapshot downloaded from /v1/snapshots/NAME.tar; also sets the broker count and mode
    #[arg(long, value_name = "FILE.tar", conflicts_with = "data")]
    pub(crate) from: Option<PathBuf>,
    /// Apply this file before the cluster is ready, as `minikafka apply` does; default: MINIKAFKA_APPLY
    #[arg(long, value_name = "FILE.yaml")]
    pub(crate) apply: Option<PathBuf>,
    /// Number of brokers; default: the number found in the --data directory, or 1
    #[arg(long, value_name = "N")]
    pub(crate) brokers: Option<u32>,
    /// Id of the first broker; other brokers use the following ids; default: the id found in --data or --from, or 1
    #[arg(long, value_name = "ID", allow_negative_numbers = true)]
    pub(crate) first_broker_id: Option<i32>,
    /// Number of brokers that are also controllers: 1, or 3 to test controller failover; default: the number found in --data, or 1
    #[arg(long, value_name = "N")]
    pub(crate) controllers: Option<u32>,
    /// Racks to assign to the brokers round-robin; consumers that set client.rack then fetch from their own rack
    #[arg(long, value_name = "A,B,C", value_delimiter = ',')]
    pub(crate) racks: Vec<String>,
    /// One-way network delay between different racks, such as 20ms
    #[arg(long, value_name = "DURATION", value_parser = humantime::parse_duration)]
    pub(crate) rack_delay: Option<std::time::Duration>,
    /// Limit clients to the API versions of an older Kafka release, from 2.8 on, such as 3.7 or 3.7.1
    #[arg(long, value_name = "RELEASE")]
    pub(crate) apis: Option<broker::injection::Release>,
    /// Treat an unresponsive broker as slow rather than dead until a fault is injected; default: true
    #[arg(long, value_name = "BOOL")]
    pub(crate) wait_for_slow_nodes: Option<bool>,
    /// Respond only when an auto-created topic is ready; false returns Kafka's retriable error first; default: true
    #[arg(long, value_name = "BOOL")]
    pub(crate) wait_for_auto_created_topics: Option<bool>,
    /// Who can use the HTTP control API (fault injection); default: loopback, or off with TLS, SASL or an authorizer
    #[arg(long, value_enum, value_name = "WHO")]
    pub(crate) steer: Option<SteerOption>,
    /// Use SSL, SASL_PLAINTEXT or SASL_SSL with a generated certificate and users; --ready-json prints the credentials
    #[arg(long, value_name = "PROTOCOL", default_value = "PLAINTEXT", value_parser = security_protocol)]
    pub(crate) security_protocol: SecurityProtocol,
    /// How the generated users log in: PLAIN, SCRAM-SHA-256 or SCRAM-SHA-512; without --security-protocol, this selects SASL_SSL
    #[arg(long, value_name = "MECHANISM")]
    pub(crate) sasl_mechanism: Option<String>,
    /// Print the connection details as one line of JSON when the cluster is ready, and log to standard error
    #[arg(long)]
    pub(crate) ready_json: bool,
    /// Exit when standard input closes, for example because the parent process died
    #[arg(long)]
    pub(crate) until_stdin_closes: bool,
    /// Run in ZooKeeper mode, like Kafka 3.9; without an address, start a built-in server and print its address
    #[arg(long, value_name = "HOST:PORT/PATH", num_args = 0..=1, default_missing_value = "")]
    pub(crate) zookeeper: Option<String>,
    /// Set a configuration property on all brokers; can be repeated
    #[arg(long = "override", value_name = "KEY=VALUE")]
    pub(crate) overrides: Vec<String>,
    /// Address for /metrics and /health, or off; default: a free loopback port
    #[arg(long, value_name = "http://HOST:PORT")]
    pub(crate) metrics: Option<String>,
    /// The log options.
    #[command(flatten)]
    pub(crate) log: LogOptions,
}

fn security_protocol(name: &str) -> Result<SecurityProtocol, &'static str> {
    SecurityProtocol::for_name(name).ok_or("expected PLAINTEXT, SSL, SASL_PLAINTEXT or SASL_SSL")
}

/// The values of `--steer`.
#[derive(Debug, Clone, Copy, ValueEnum)]
pub(crate) enum SteerOption {
    /// Only clients on this machine
    Loopback,
    /// Anyone who can reach a broker port; use this in a container
    All,
    /// Nobody; the control API is read-only, or disabled on a secured cluster
    Off,
}

/// Options of `start`.
#[derive(Debug, Clone, Args)]
pub(crate) struct StartOptions {
    /// The properties file
    #[arg(value_name = "server.properties")]
    pub(crate) file: PathBuf,
    /// Set a property, overriding the file and the environment; can be repeated
    #[arg(long = "override", value_name = "KEY=VALUE")]
    pub(crate) overrides: Vec<String>,
    /// Address for /metrics and /health; overrides metrics.listener; default: off
    #[arg(long, value_name = "http://HOST:PORT")]
    pub(crate) metrics: Option<String>,
    /// Where the properties come from.
    #[arg(long, value_enum, default_value_t, hide = true)]
    pub(crate) sources: Sources,
    /// The log options.
    #[command(flatten)]
    pub(crate) log: LogOptions,
}

/// Options of `layout`.
#[derive(Debug, Clone, Args)]
pub(crate) struct LayoutOptions {
    /// The directory to create
    #[arg(value_name = "DIR")]
    pub(crate) directory: PathBuf,
    /// Write config/server.properties for ZooKeeper mode, as in Kafka 3; default: for KRaft, as in Kafka 4
    #[arg(long)]
    pub(crate) zookeeper: bool,
    /// The binary that the scripts run, absolute or relative to DIR; default: this one
    #[arg(long, value_name = "FILE")]
    pub(crate) program: Option<PathBuf>,
}

/// Options of `migrate`.
#[derive(Debug, Clone, Args)]
pub(crate) struct MigrateOptions {
    /// The ZooKeeper servers of the cluster, as in zookeeper.connect
    #[arg(long, value_name = "HOST:PORT/PATH")]
    pub(crate) zookeeper: String,
    /// This node's properties file for KRaft mode
    #[arg(long, short, value_name = "FILE")]
    pub(crate) config: PathBuf,
    /// Roll back to ZooKeeper mode; only possible before the first start in KRaft mode
    #[arg(long)]
    pub(crate) undo: bool,
    /// The options for a dynamic quorum.
    #[command(flatten)]
    pub(crate) quorum: QuorumOptions,
}

/// Options of `zookeeper`.
#[derive(Debug, Clone, Args)]
pub(crate) struct ZooKeeperOptions {
    /// The configuration file
    #[arg(value_name = "zoo.cfg")]
    pub(crate) file: Option<PathBuf>,
    /// Set a property, overriding the file; can be repeated
    #[arg(long = "override", value_name = "KEY=VALUE")]
    pub(crate) overrides: Vec<String>,
    /// The log options.
    #[command(flatten)]
    pub(crate) log: LogOptions,
}

/// Options of `dashboard`.
#[derive(Clone, Debug, Args)]
pub(crate) struct DashboardOptions {
    /// Addresses of some brokers; default: those in --command-config, or localhost:9092
    #[arg(long, value_name = "HOST:PORT,...")]
    pub(crate) bootstrap_server: Option<String>,
    /// Client properties for TLS and SASL, and for the Schema Registry
    #[arg(long, value_name = "FILE")]
    pub(crate) command_config: Option<String>,
    /// The URL of a Schema Registry
    #[arg(long, value_name = "URL")]
    pub(crate) schema_registry: Option<String>,
    /// The address to listen on; default: localhost, or all addresses in the container image
    #[arg(long, value_name = "ADDRESS")]
    pub(crate) host: Option<String>,
    /// The port to listen on, or 0 for a free one; default: 8080
    #[arg(long, value_name = "PORT")]
    pub(crate) port: Option<u16>,
    /// Refuse all changes
    #[arg(long)]
    pub(crate) read_only: bool,
    /// Require a login with the password in this file
    #[arg(long, value_name = "FILE")]
    pub(crate) password_file: Option<PathBuf>,
    /// The user name of that login
    #[arg(long, value_name = "NAME", default_value = "admin", requires = "password_file")]
    pub(crate) user: String,
    /// Let every visitor use the dashboard's Kafka login, although other machines can connect
    #[arg(long, conflicts_with = "password_file")]
    pub(crate) no_password: bool,
    /// Serve HTTPS, with the ssl.keystore.* and other ssl.* properties in this file
    #[arg(long, value_name = "FILE")]
    pub(crate) https_config: Option<PathBuf>,
    /// Host names with dots by which browsers may open it without a password, or through a proxy
    #[arg(long, value_name = "NAME,...", value_delimiter = ',', env = "MINIKAFKA_DASHBOARD_HOSTS")]
    pub(crate) allow_host: Vec<String>,
    /// The log options.
    #[command(flatten)]
    pub(crate) log: LogOptions,
}

/// Options of `schema-registry`.
#[derive(Debug, Clone, Args)]
pub(crate) struct SchemaRegistryOptions {
    /// The properties file
    #[arg(value_name = "schema-registry.properties")]
    pub(crate) file: Option<PathBuf>,
    /// Set a property, overriding the file and the environment; can be repeated
    #[arg(long = "override", value_name = "KEY=VALUE")]
    pub(crate) overrides: Vec<String>,
    /// The log options.
    #[command(flatten)]
    pub(crate) log: LogOptions,
}

/// The commands of Kafka's storage tool.
#[derive(Debug, Subcommand)]
pub(crate) enum StorageCommand {
    /// Show information about the log directories of this node
    #[command(after_help = "Example: minikafka storage info --config server.properties")]
    Info {
        /// The properties file
        #[arg(long, short, value_name = "FILE")]
        config: PathBuf,
    },
    /// Format the log directories of this node
    #[command(
        after_help = "Example: minikafka storage format --cluster-id $(minikafka storage random-uuid) --config \
                      server.properties --standalone"
    )]
    Format(FormatOptions),
    /// Print a random UUID
    #[command(name = "random-uuid", after_help = "Example: minikafka storage random-uuid")]
    RandomUuid,
}

/// Options of `storage format`.
#[derive(Debug, Clone, Args)]
pub(crate) struct FormatOptions {
    /// The properties file
    #[arg(long, short, value_name = "FILE")]
    pub(crate) config: PathBuf,
    /// The cluster id
    #[arg(long, short = 't', value_name = "ID")]
    pub(crate) cluster_id: String,
    /// A SCRAM credential, such as SCRAM-SHA-256=[name=admin,password=admin-secret]; can be repeated
    #[arg(long, short = 'S', value_name = "CREDENTIAL")]
    pub(crate) add_scram: Vec<String>,
    /// Skip directories that are already formatted
    #[arg(long, short = 'g')]
    pub(crate) ignore_formatted: bool,
    /// Kafka release that determines the initial feature levels
    #[arg(long, short = 'r', value_name = "RELEASE")]
    pub(crate) release_version: Option<String>,
    /// Initial level of a feature, such as kraft.version=1; can be repeated
    #[arg(long, short = 'f', value_name = "FEATURE=LEVEL")]
    pub(crate) feature: Vec<String>,
    /// The options for a dynamic quorum.
    #[command(flatten)]
    pub(crate) quorum: QuorumOptions,
}

/// Options of `storage format` and `migrate` for a quorum without `controller.quorum.voters`.
#[derive(Debug, Clone, Default, Args)]
pub(crate) struct QuorumOptions {
    /// Start a dynamic quorum with this controller as the only voter
    #[arg(long, short = 's', conflicts_with_all = ["no_initial_controllers", "initial_controllers"])]
    pub(crate) standalone: bool,
    /// Format without initial voters, to join an existing quorum later
    #[arg(long, short = 'N', conflicts_with = "initial_controllers")]
    pub(crate) no_initial_controllers: bool,
    /// Start a dynamic quorum with these controllers: id@host:port:directory,...
    #[arg(long, short = 'I', value_name = "VOTERS")]
    pub(crate) initial_controllers: Option<String>,
}

impl Cli {
    /// Parses the command line, or exits with the error.
    pub(crate) fn read(args: &[std::ffi::OsString]) -> Self {
        use clap::error::{ContextKind, ContextValue, ErrorKind};

        Self::try_parse_from(args).unwrap_or_else(|mut error| {
            let invalid_arg = error.get(ContextKind::InvalidArg).map(ToString::to_string).unwrap_or_default();
            let is_explore = args.get(1).is_some_and(|command| command == "explore");
            if is_explore && error.kind() == ErrorKind::UnknownArgument && !invalid_arg.starts_with('-') {
                let tip = format!("put -- before the test command: minikafka explore -- {invalid_arg} ...");
                error.insert(ContextKind::Suggested, ContextValue::StyledStrs(vec![tip.into()]));
            }
            if args.get(1).is_some_and(|command| command == "stop") {
                let tip =
                    "stop dev with Ctrl-C or SIGTERM, and other nodes with `minikafka kafka-server-stop`";
                error.remove(ContextKind::SuggestedSubcommand);
                error.insert(ContextKind::Suggested, ContextValue::StyledStrs(vec![tip.into()]));
            }

            // The message quotes the argument that is wrong.
            let message = error.to_string();
            let shown = text::secrets::hide_arguments(&message);
            if error.use_stderr() && shown != message {
                eprint!("{shown}");
                std::process::exit(error.exit_code());
            }
            error.exit()
        })
    }
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory;

    use super::*;

    fn parse(line: &str) -> Result<Cli, clap::Error> {
        Cli::try_parse_from(line.split_whitespace())
    }

    #[test]
    fn dev_is_the_default_command() {
        Cli::command().debug_assert();
        let cli = parse("minikafka --port 0").unwrap();
        assert!(cli.command.is_none() && cli.dev.port == 0);
        let cli = parse("minikafka dev --data x --override a=b --override c=d").unwrap();
        let Some(Command::Dev(options)) = cli.command else { panic!("{cli:?}") };
        assert_eq!((options.port, options.overrides.len()), (9092, 2));
        let cli = parse("minikafka zookeeper zoo.cfg --override clientPort=0").unwrap();
        let Some(Command::ZooKeeper(options)) = cli.command else { panic!("{cli:?}") };
        assert_eq!((options.file, options.overrides.len()), (Some("zoo.cfg".into()), 1));
    }

    #[test]
    fn storage_format_accepts_the_flags_of_kafka_storage() {
        let cli = parse("minikafka storage format -c f -t id -g -r 4.0 -f a=1 -f b=2 -s -S x").unwrap();
        let Some(Command::Storage { command: StorageCommand::Format(options), .. }) = cli.command else {
            panic!("{cli:?}")
        };
        assert!(options.ignore_formatted && options.quorum.standalone);
        assert_eq!(options.feature, ["a=1", "b=2"]);
        assert!(parse("minikafka storage format -c f -t id -s -N").is_err());
        assert!(parse("minikafka storage format -c f").is_err());
    }
}
