//! The scripts and properties files of `minikafka layout`, used as tutorials use those of Kafka's download.

use std::fs;
use std::net::TcpStream;
use std::process::Command;

use minikafka_tests::node::ports::free_ports;
use minikafka_tests::setup;
use minikafka_tests::wait::wait_for;
use tempfile::TempDir;

/// A layout, and the nodes that run in its background.
struct Home {
    directory: TempDir,
    /// Each node's id is its client port, so that a stop script selects no node of another test.
    nodes: Vec<u16>,
}

impl Home {
    fn new() -> Self {
        let directory =
            tempfile::Builder::new().prefix("it's a layout").tempdir().expect("a temporary directory");
        let created = Command::new(setup::minikafka()).arg("layout").arg(directory.path()).output();
        assert!(created.expect("minikafka runs").status.success());
        Self { directory, nodes: Vec::new() }
    }

    /// Runs a shell command there. Returns its exit code and all of its output.
    fn run(&self, command: &str) -> (Option<i32>, String) {
        let mut shell = Command::new("sh");
        shell.args(["-ec", command]).current_dir(self.directory.path()).env_remove("LOG_DIR");
        let output = shell.output().expect("sh runs");
        (output.status.code(), String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned())
    }

    fn succeeds(&self, command: &str) -> String {
        let (code, output) = self.run(command);
        assert_eq!(code, Some(0), "{command}: {output}");
        output
    }

    fn read(&self, path: &str) -> String {
        fs::read_to_string(self.directory.path().join(path)).unwrap_or_default()
    }
}

impl Drop for Home {
    fn drop(&mut self) {
        for id in &self.nodes {
            self.run(&format!("SIGNAL=KILL bin/kafka-server-stop.sh --node-id={id}"));
        }
    }
}

#[test]
fn three_edited_copies_start_as_daemons_and_stop_one_by_one() {
    let mut home = Home::new();
    let [one, two, three, controllers @ ..] = free_ports::<6>();
    home.nodes = vec![one, two, three];
    let members = || [one, two, three].into_iter().zip(controllers);
    let voters = members().map(|(id, port)| format!("{id}@localhost:{port}")).collect::<Vec<_>>().join(",");
    let cluster_id = home.succeeds("bin/kafka-storage.sh random-uuid");

    for (id, controller) in members() {
        let copy = home
            .read("config/kraft/server.properties")
            .replace("voters=1@localhost:9093", &format!("voters={voters}"))
            .replace("node.id=1", &format!("node.id={id}"))
            .replace("://:", "://localhost:")
            .replace(":9092", &format!(":{id}"))
            .replace(":9093", &format!(":{controller}"))
            .replace("kraft-combined-logs", &format!("kraft-combined-logs-{id}"));
        fs::write(home.directory.path().join(format!("config/{id}.properties")), copy).unwrap();
        home.succeeds(&format!("bin/kafka-storage.sh format -c config/{id}.properties -t {cluster_id}"));
        assert_eq!(
            home.succeeds(&format!("sh bin/kafka-server-start.sh -daemon config/{id}.properties")),
            ""
        );
    }
    wait_for("three nodes", || home.read("logs/server.log").matches("Kafka Server started").count() == 3);
    assert!(
        home.read(&format!("data/kraft-combined-logs-{one}/meta.properties")).contains(cluster_id.trim())
    );
    assert!(home.read("logs/kafkaServer.out").contains("Kafka Server started"));
    home.succeeds(&format!(
        "bin/kafka-topics.sh --bootstrap-server http://localhost:{one}/ --create --topic orders --replication-factor 3"
    ));

    // The node's file has a relative path, and the script runs in another directory.
    home.succeeds(&format!("cd bin && ./kafka-server-stop.sh --node-id={two}"));
    wait_for("the end of one node", || TcpStream::connect(("127.0.0.1", controllers[1])).is_err());
    assert_eq!(home.read("logs/server.log").matches("due to signal SIGTERM").count(), 1);
    assert!([one, three].iter().all(|port| TcpStream::connect(("127.0.0.1", *port)).is_ok()));
}

#[test]
fn the_data_of_a_moved_layout_is_found_from_any_working_directory() {
    let home = Home::new();
    home.succeeds("sed 's/kraft-combined-logs/own/' config/server.properties > config/own.properties");
    home.succeeds(
        "bin/kafka-storage.sh format --standalone -t bWluaWthZmthLXRlc3RzIQ -c config/own.properties",
    );
    home.succeeds("mkdir moved && mv config data moved");

    let file = "../moved/config/own.properties";
    assert!(
        home.succeeds(&format!("cd bin && ./kafka-storage.sh info -c {file}")).contains("/moved/data/own")
    );
    let add = "--bootstrap-server localhost:1 add-controller --dry-run";
    let output =
        home.succeeds(&format!("cd bin && ./kafka-metadata-quorum.sh --command-config {file} {add}"));
    assert!(output.contains("with directory id"), "{output}");
}

#[test]
fn a_missing_script_says_what_to_do_instead() {
    let (code, output) = Home::new().run("bin/connect-standalone.sh config/connect-standalone.properties");

    assert_eq!(code, Some(1));
    assert!(output.contains("Run this script from Apache Kafka's download"), "{output}");
}

#[test]
fn the_usage_of_a_script_can_be_typed_as_it_is() {
    let home = Home::new();

    for (command, usage) in [
        ("bin/kafka-server-start.sh -daemon", "Usage: kafka-server-start.sh [-daemon] <server.properties>"),
        ("bin/kafka-storage.sh format --help", "Usage: kafka-storage format [OPTIONS]"),
    ] {
        let (_, output) = home.run(command);
        assert!(output.contains(usage), "{output}");
    }
}

#[test]
fn scripts_also_have_confluents_names_without_a_suffix() {
    let home = Home::new();
    assert_eq!(home.succeeds("bin/kafka-storage random-uuid").trim().len(), 22);
    for name in ["kafka-topics", "kafka-server-start", "zookeeper-server-start"] {
        assert!(home.run(&format!("bin/{name} --help")).1.contains(name), "{name}");
    }
}
