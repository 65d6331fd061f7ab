//! The compose files of `docker/` keep their topics, records, committed offsets and schemas when their containers end.
//!
//! Each round adds a topic, so that metadata from an older snapshot does not pass.

use std::collections::BTreeSet;
use std::time::Duration;

use super::engine::{PROJECT, wait};
use super::{Docker, Extent, compose};
use crate::shell::Failed;

/// The longest time until a cluster on a busy machine serves its data. The sessions of killed brokers have to expire first.
const RECOVERY: Duration = Duration::from_secs(120);

/// A compose file.
struct Example {
    path: &'static str,
    /// The address of a broker. The tools run in its container.
    broker: &'static str,
    has_registry: bool,
    extent: Extent,
}

const SINGLE: Example =
    Example { path: "docker/compose.yml", broker: "kafka:19092", has_registry: false, extent: Extent::Quick };
const REGISTRY: Example = Example {
    path: "docker/compose.schema-registry.yml",
    has_registry: true,
    extent: Extent::Full,
    ..SINGLE
};
const KRAFT: Example = Example {
    path: "docker/compose.kraft.yml",
    broker: "broker-1:9092",
    has_registry: false,
    extent: Extent::Full,
};
const ZOOKEEPER: Example = Example { path: "docker/compose.zookeeper.yml", ..KRAFT };

/// The last version of [`ZOOKEEPER`] that left the transaction log in an anonymous volume.
const FORMAT_5_ZOOKEEPER: &str = "tests/testdata/releases/b854f4f2.compose.zookeeper.yml";
const ZOOKEEPER_SERVICES: [&str; 3] = ["zoo-1", "zoo-2", "zoo-3"];

/// Runs all tests of this file.
pub(super) fn test(docker: &Docker<'_>, extent: Extent) -> Result<(), Failed> {
    for example in [ZOOKEEPER, KRAFT, REGISTRY, SINGLE].iter().filter(|example| example.extent <= extent) {
        run(docker, example, data_survives_down_restart_and_kill)?;
    }
    if ZOOKEEPER.extent <= extent {
        run(docker, &ZOOKEEPER, up_keeps_the_log_of_the_format_5_file)?;
        run(docker, &ZOOKEEPER, a_detached_log_prevents_startup_until_it_is_restored)?;
    }
    Ok(())
}

/// Runs a test, and removes its containers and volumes.
fn run(
    docker: &Docker<'_>,
    example: &Example,
    test: fn(&mut Cluster<'_>) -> Result<(), Failed>,
) -> Result<(), Failed> {
    let mut cluster = Cluster { docker, example, rounds: 0, volumes: BTreeSet::new() };
    let tested = test(&mut cluster);
    if tested.is_err() {
        cluster.compose("logs --tail 50")?;
    }

    cluster.compose("down -v -t 3")?;
    for volume in &cluster.volumes {
        docker.read(&["volume", "rm", "-f", volume])?;
    }
    tested.map_err(|Failed(why)| Failed(format!("{}: {why}", example.path)))
}

fn data_survives_down_restart_and_kill(cluster: &mut Cluster<'_>) -> Result<(), Failed> {
    cluster.compose("up -d")?;
    cluster.write()?;

    cluster.survives(&["down", "up -d"])?;
    cluster.survives(&["restart"])?;
    cluster.survives(&["kill", "up -d"])
}

fn up_keeps_the_log_of_the_format_5_file(cluster: &mut Cluster<'_>) -> Result<(), Failed> {
    cluster.docker.compose(FORMAT_5_ZOOKEEPER, &["up", "-d"])?;
    cluster.write()?;

    cluster.survives(&["up -d"])?;
    cluster.survives(&["down", "up -d"])
}

/// Follows the recipe in `docs/upgrading.md`.
fn a_detached_log_prevents_startup_until_it_is_restored(cluster: &mut Cluster<'_>) -> Result<(), Failed> {
    let docker = cluster.docker;
    docker.compose(FORMAT_5_ZOOKEEPER, &["up", "-d"])?;
    cluster.write()?;
    let volume = volume_with_the_whole_log(docker)?;

    cluster.compose("down")?;
    cluster.compose("up -d")?;
    for service in ZOOKEEPER_SERVICES {
        let container = docker.container_of(service)?;
        wait(&format!("the failure of {service}"), RECOVERY, || {
            docker.read(&["inspect", "-f", "{{.State.ExitCode}}", &container]).is_ok_and(|code| code == "1")
        })?;
    }

    cluster.compose("down")?;
    for service in ZOOKEEPER_SERVICES {
        cluster.compose(&format!("run --rm -T -v {volume}:/datalog:ro {service} true"))?;
    }
    cluster.survives(&["up -d"])
}

/// A server that joined late got the first transactions as a snapshot, so its log is of no use to the others.
fn volume_with_the_whole_log(docker: &Docker<'_>) -> Result<String, Failed> {
    let mut logs = Vec::new();
    for service in ZOOKEEPER_SERVICES {
        let container = docker.container_of(service)?;
        logs.push((docker.read(&["exec", &container, "ls", "/datalog/version-2"])?, container));
    }

    let (_, earliest) = logs.into_iter().min().unwrap_or_default();
    let name = r#"{{range .Mounts}}{{if eq .Destination "/datalog"}}{{.Name}}{{end}}{{end}}"#;
    docker.read(&["inspect", "-f", name, &earliest])
}

/// The containers of an example.
struct Cluster<'a> {
    docker: &'a Docker<'a>,
    example: &'a Example,
    /// How often [`Cluster::write`] has run.
    rounds: u32,
    /// The volumes of all containers so far. Compose forgets the anonymous ones at `down`.
    volumes: BTreeSet<String>,
}

impl Cluster<'_> {
    fn compose(&mut self, command: &str) -> Result<(), Failed> {
        let project = format!("label=com.docker.compose.project={PROJECT}");
        let mounts =
            self.docker.read(&["ps", "-a", "--no-trunc", "-f", &project, "--format", "{{.Mounts}}"])?;
        self.volumes.extend(mounts.replace(',', " ").split_whitespace().map(str::to_owned));

        self.docker.compose(self.example.path, &command.split(' ').collect::<Vec<_>>())
    }

    /// After these commands of docker compose, the cluster has all that was written, and takes more.
    fn survives(&mut self, commands: &[&str]) -> Result<(), Failed> {
        commands.iter().try_for_each(|command| self.compose(command))?;

        let commands = commands.join(", ");
        let checked = self.check().and_then(|()| self.write());
        checked.map_err(|Failed(why)| Failed(format!("after {commands}: {why}")))?;
        eprintln!("{} has its data after {commands}", self.example.path);
        Ok(())
    }

    /// Writes three records to a new topic, commits offset 2, and registers a schema.
    fn write(&mut self) -> Result<(), Failed> {
        compose::wait_until_healthy(self.docker)?;
        self.rounds += 1;
        let round = self.rounds;

        self.run(&format!(
            "seq 3 | tool console-producer --topic orders-{round} --request-required-acks all
             tool console-consumer --topic orders-{round} --group billing-{round} --from-beginning \
               --max-messages 2 --timeout-ms 60000"
        ))?;
        if self.example.has_registry {
            self.run(&format!(
                r#"wget -qO- --header Content-Type:application/json http://schemas:8081/subjects/orders-{round}/versions \
                     --post-data '{{"schema": "{{\"type\": \"fixed\", \"name\": \"Order{round}\", \"size\": 1}}"}}'"#
            ))?;
        }
        self.check_round(round)
    }

    fn check(&self) -> Result<(), Failed> {
        compose::wait_until_healthy(self.docker)?;
        (1..=self.rounds).try_for_each(|round| self.check_round(round))?;
        self.prints("tool topics --describe --under-replicated-partitions", "")
    }

    fn check_round(&self, round: u32) -> Result<(), Failed> {
        // This comes first, because a consumer would create a missing topic.
        self.prints(&format!("tool get-offsets --topic orders-{round}"), &format!("orders-{round}:0:3"))?;

        let read = "tool console-consumer --partition 0 --offset 0 --max-messages 3 --timeout-ms 10000";
        self.prints(&format!("{read} --topic orders-{round}"), "1\n2\n3")?;

        let describe = format!("tool consumer-groups --describe --group billing-{round}");
        self.prints(&format!("{describe} | awk '/orders/ {{print $4}}'"), "2")?;

        if self.example.has_registry {
            let name = format!("wget -qO- http://schemas:8081/schemas/ids/{round} | grep -o 'Order[0-9]*'");
            self.prints(&name, &format!("Order{round}"))?;
        }
        Ok(())
    }

    /// Waits until a script prints this text.
    fn prints(&self, script: &str, expected: &str) -> Result<(), Failed> {
        let mut last = String::new();
        let waited = wait(script, RECOVERY, || {
            last = self.run(script).unwrap_or_else(|Failed(why)| why);
            last == expected
        });
        waited.map_err(|Failed(why)| Failed(format!("{why}: got {last:?} instead of {expected:?}")))
    }

    /// Runs a script in a broker's container. In it, `tool NAME` runs `kafka-NAME` against that broker.
    fn run(&self, script: &str) -> Result<String, Failed> {
        let broker = self.example.broker;
        let (service, _) = broker.split_once(':').unwrap_or_default();
        let script = format!("tool() {{ kafka-$1 --bootstrap-server {broker} \"${{@:2}}\"; }}; {script}");
        self.docker.read(&["exec", &self.docker.container_of(service)?, "bash", "-ec", &script])
    }
}
