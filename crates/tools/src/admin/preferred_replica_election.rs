//! `kafka-preferred-replica-election`: the tool of Apache Kafka 2, as a call of `kafka-leader-election`.

use crate::admin::leader_election;
use crate::args::jopt::{Exit, Options, Usage, exit_with, usage_error};
use crate::args::option::Opt;
use crate::znodes::Znodes;

pub(crate) const USAGE: Usage = Usage {
    about: "Moves partition leadership back to the preferred replicas. This Kafka 2 tool was replaced \
            by kafka-leader-election.",
    options: &[
        Opt::text(
            "path-to-json-file",
            "FILE",
            "Only the partitions in a file: {\"partitions\": [{\"topic\": \"orders\", \"partition\": 0}]}",
        ),
        Opt::BOOTSTRAP_SERVER,
        Opt::text(
            "zookeeper",
            "HOST:PORT",
            "Look up the brokers in ZooKeeper, instead of --bootstrap-server.",
        ),
        Opt::text("admin.config", "FILE", "Client properties, such as TLS and SASL settings."),
        Opt::HELP,
        Opt::VERSION,
    ],
    examples: &["kafka-preferred-replica-election --bootstrap-server localhost:9092"],
};

/// Runs the tool.
pub(crate) async fn run(arguments: &[String]) -> Result<(), Exit> {
    let options = Options::read(USAGE, arguments)?;
    let servers = match (options.value("bootstrap-server")?, options.value("zookeeper")?) {
        (Some(servers), None) => servers.to_owned(),
        (None, Some(address)) => Znodes::connect(address, None).await?.plain_addresses().await?,
        _ => {
            return usage_error("Exactly one of --bootstrap-server and --zookeeper must be provided");
        }
    };
    let mut args = vec![format!("--bootstrap-server={servers}"), "--election-type=preferred".to_owned()];
    args.extend(options.value("admin.config")?.map(|file| format!("--admin.config={file}")));
    args.push(match options.value("path-to-json-file")? {
        Some(file) => format!("--path-to-json-file={file}"),
        None => "--all-topic-partitions".to_owned(),
    });
    leader_election::run(&args).await.or_else(|exit| exit_with(exit.print(leader_election::USAGE)))
}
