//! Kafka's command-line tools, without a JVM: the same names, options, output and exit codes as those of
//! Apache Kafka 4.1. They also take the options of Apache Kafka 4.2 to 4.4, and those of 2 and 3
//! (`args::older_options`, `znodes`).
//!
//! Each tool has a module. It declares its options in a table (`USAGE` or `COMMANDS`), queries the cluster
//! through the `client` library, and renders the response with pure functions.
//!
//! | modules | purpose |
//! |---|---|
//! | `admin` | the tools for topics, configurations, security and the cluster |
//! | `group_admin` | the tools for groups of all types |
//! | `clients` | the tools that produce and consume |
//! | `offline` | the tools that read a node's files, without a cluster |
//! | `args`, `complete`, `files` | the command line, its completion in shells, and the files that it names |
//! | `zookeeper_shell` | the shell for znodes |
//! | `connect`, `remedy` | the client of a tool, and what to check after its errors |
//! | `output`, `java` | lines, tables, JSON and progress; values as Java prints them |

mod admin;
mod args;
mod clients;
mod complete;
mod connect;
mod files;
mod group_admin;
mod java;
mod offline;
mod output;
mod record_decoder;
mod remedy;
mod run_class;
mod signals;
mod znodes;
mod zookeeper_shell;

use std::process::ExitCode;

use futures_util::future::LocalBoxFuture;
use tokio::runtime::Builder;

pub use self::admin::configs::in_zookeeper::set_scram_passwords;
use self::args::Syntax;
use self::args::jopt::Exit;
pub use self::complete::Candidate;
pub use self::connect::{client, client_properties, client_with};
pub use self::signals::is_signal_ignored;
pub use self::znodes::{brokers_in_zookeeper, security as zookeeper_security};
pub use self::zookeeper_shell::run as zookeeper_shell;

/// The newest release of Apache Kafka whose options the tools have (`--version`). Scripts choose their
/// options by it.
const KAFKA_VERSION: &str = "4.4.0";

macro_rules! tools {
    ($($name:literal => $run:path, $syntax:expr;)+) => {
        /// The names of the tools. Each can also end in `.sh`.
        pub const NAMES: &[&str] = &[$($name),+];

        /// Runs a tool to its end. `None`: no tool has this name.
        pub fn run(name: &str, arguments: impl IntoIterator<Item = String>) -> Option<ExitCode> {
            run_tool(name, arguments.into_iter().collect())
        }

        /// The body of [`run`]. It is not generic, so that the tools are compiled in this crate instead of
        /// the caller's.
        fn run_tool(name: &str, arguments: Vec<String>) -> Option<ExitCode> {
            let syntax = syntax(name)?;
            let arguments = args::older_options::rewrite(syntax, &arguments);
            if arguments.iter().any(|word| word == output::listing::JSON_OPTION) {
                output::screen::expect_json();
            }
            match without_ending(name) {
                $($name => Some(block_on(Box::pin($run(&arguments)), syntax)),)+
                _ => None,
            }
        }

        /// How the tool with this name reads its arguments.
        fn syntax(name: &str) -> Option<Syntax> {
            use Syntax::{Commands, Options, Positional};
            match without_ending(name) {
                $($name => Some($syntax),)+
                _ => None,
            }
        }
    };
}

tools! {
    "kafka-acls" => admin::acls::run, Options(admin::acls::USAGE);
    "kafka-avro-console-consumer" => clients::with_schemas::avro::consume, Options(clients::with_schemas::avro::CONSUMER);
    "kafka-avro-console-producer" => clients::with_schemas::avro::produce, Options(clients::with_schemas::avro::PRODUCER);
    "kafka-broker-api-versions" => admin::broker_api_versions::run, Options(admin::broker_api_versions::USAGE);
    "kafka-client-metrics" => admin::client_metrics::run, Options(admin::client_metrics::USAGE);
    "kafka-cluster" => admin::cluster::run, Commands(admin::cluster::COMMANDS);
    "kafka-configs" => admin::configs::run, Options(admin::configs::USAGE);
    "kafka-console-consumer" => clients::console_consumer::run, Options(clients::console_consumer::USAGE);
    "kafka-console-producer" => clients::console_producer::run, Options(clients::console_producer::USAGE);
    "kafka-console-share-consumer" => clients::console_share_consumer::run, Options(clients::console_share_consumer::USAGE);
    "kafka-consumer-groups" => group_admin::consumer_groups::run, Options(group_admin::consumer_groups::USAGE);
    "kafka-consumer-perf-test" => clients::consumer_perf::run, Options(clients::consumer_perf::USAGE);
    "kafka-delegation-tokens" => admin::delegation_tokens::run, Options(admin::delegation_tokens::USAGE);
    "kafka-delete-records" => admin::delete_records::run, Options(admin::delete_records::USAGE);
    "kafka-dump-log" => offline::dump_log::run, Options(offline::dump_log::USAGE);
    "kafka-e2e-latency" => clients::e2e_latency::run, Options(clients::e2e_latency::USAGE);
    "kafka-features" => admin::features::run, Commands(admin::features::COMMANDS);
    "kafka-get-offsets" => admin::get_offsets::run, Options(admin::get_offsets::USAGE);
    "kafka-groups" => group_admin::groups::run, Options(group_admin::groups::USAGE);
    "kafka-json-schema-console-consumer" => clients::with_schemas::json::consume, Options(clients::with_schemas::json::CONSUMER);
    "kafka-json-schema-console-producer" => clients::with_schemas::json::produce, Options(clients::with_schemas::json::PRODUCER);
    "kafka-leader-election" => admin::leader_election::run, Options(admin::leader_election::USAGE);
    "kafka-log-dirs" => admin::log_dirs::run, Options(admin::log_dirs::USAGE);
    "kafka-metadata-quorum" => admin::metadata_quorum::run, Commands(admin::metadata_quorum::COMMANDS);
    "kafka-metadata-shell" => offline::metadata_shell::run, Commands(offline::metadata_shell::COMMANDS);
    "kafka-preferred-replica-election" => admin::preferred_replica_election::run, Options(admin::preferred_replica_election::USAGE);
    "kafka-producer-perf-test" => clients::producer_perf::run, Commands(clients::producer_perf::COMMANDS);
    "kafka-protobuf-console-consumer" => clients::with_schemas::protobuf::consume, Options(clients::with_schemas::protobuf::CONSUMER);
    "kafka-protobuf-console-producer" => clients::with_schemas::protobuf::produce, Options(clients::with_schemas::protobuf::PRODUCER);
    "kafka-reassign-partitions" => admin::reassign_partitions::run, Options(admin::reassign_partitions::USAGE);
    "kafka-replica-verification" => admin::replica_verification::run, Options(admin::replica_verification::USAGE);
    "kafka-run-class" => run_class::run, Positional;
    "kafka-share-groups" => group_admin::share_groups::run, Options(group_admin::share_groups::USAGE);
    "kafka-streams-application-reset" => group_admin::streams_application_reset::run, Options(group_admin::streams_application_reset::USAGE);
    "kafka-streams-groups" => group_admin::streams_groups::run, Options(group_admin::streams_groups::USAGE);
    "kafka-topics" => admin::topics::run, Options(admin::topics::USAGE);
    "kafka-transactions" => admin::transactions::run, Commands(admin::transactions::COMMANDS);
    "kafka-verifiable-consumer" => clients::verifiable_consumer::run, Commands(clients::verifiable_consumer::COMMANDS);
    "kafka-verifiable-producer" => clients::verifiable_producer::run, Commands(clients::verifiable_producer::COMMANDS);
}

/// Finds the words that can stand at the end of a command line. It begins with the name of the tool, and its
/// last word is not complete. Nothing fits where the name of a file is expected.
pub fn complete(args: &[String]) -> Vec<Candidate> {
    let syntax = args.first().and_then(|name| syntax(name));
    syntax.map_or_else(Vec::new, |syntax| complete::complete(syntax, &args[1..]))
}

/// Whether a tool has this name.
pub fn is_tool(name: &str) -> bool {
    NAMES.contains(&without_ending(name))
}

/// The tool whose name is nearest to a wrong one.
pub fn nearest_tool(name: &str) -> Option<&'static str> {
    output::advice::nearest(without_ending(name), NAMES.iter().copied())
}

fn without_ending(name: &str) -> &str {
    name.strip_suffix(".sh").unwrap_or(name)
}

/// Runs a tool in this thread, and what it sends and receives in another one. It returns its exit code.
fn block_on(tool: LocalBoxFuture<'_, Result<(), Exit>>, syntax: Syntax) -> ExitCode {
    signals::listen_if_first_process();
    match Builder::new_multi_thread().worker_threads(1).enable_all().build() {
        Ok(runtime) => {
            let code = match (runtime.block_on(tool), syntax) {
                (Ok(()), _) => 0,
                (Err(exit), Syntax::Options(usage)) => exit.print(usage),
                (Err(exit), _) => exit.print_alone(),
            };
            let code = output::screen::end(code);
            output::advice::print();
            ExitCode::from(code)
        }
        Err(error) => {
            output::screen::err(format!("the runtime cannot be started: {error}"));
            ExitCode::FAILURE
        }
    }
}
