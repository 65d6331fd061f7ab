//! Tests of one container: it is ready soon, needs little memory, stops in order, and loses nothing when it is killed.

use std::time::{Duration, Instant};

use super::client::Client;
use super::engine::wait;
use super::image::{BARE, IMAGE};
use super::{Docker, Extent};
use crate::shell::Failed;

/// The limit on an idle node's anonymous memory, in MiB. Code pages are excluded, because the kernel can reclaim them.
const fn memory_limit(extent: Extent) -> f64 {
    match extent {
        Extent::Quick => 48.0,
        Extent::Full => 16.0,
    }
}

/// The longest time for a start on a busy machine.
const START: Duration = Duration::from_secs(60);
/// A container of a test.
const NAME: &str = "minikafka-test";

/// A container that is removed when it is dropped.
struct Container<'a>(&'a Docker<'a>);

impl Drop for Container<'_> {
    fn drop(&mut self) {
        // If this fails, the next test says that the name is taken.
        let _ = self.0.read(&["rm", "-f", "-v", NAME]);
    }
}

/// Runs all tests of this file.
pub(super) fn test(docker: &Docker<'_>, extent: Extent) -> Result<(), Failed> {
    starts_and_stops(docker, memory_limit(extent))?;
    survives_a_kill(docker)?;
    starts_as_people_run_it(docker)?;
    run_script(docker, IMAGE, "quick-starts.sh")?;
    run_script(docker, IMAGE, "variables.sh")?;
    says_what_is_wrong(docker)
}

/// Runs a script of `docker/tests/inside` in a new container.
pub(super) fn run_script(docker: &Docker<'_>, image: &str, script: &str) -> Result<(), Failed> {
    let mount = format!("{}:/tests:ro", docker.shell.root().join("docker/tests/inside").display());
    let script = format!("/tests/{script}");
    let request = "openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=localhost -addext basicConstraints=CA:FALSE \
                   -keyout - 2>/dev/null";
    let run = "docker run --rm --network none --hostname localhost -e TEST_PEM -v \"$0\" \"$1\" bash \"$2\"";
    docker.shell.run(
        "sh",
        &["-ec", &format!("TEST_PEM=$({request}); export TEST_PEM; {run}"), &mount, image, &script],
    )
}

/// Starts a container: options of `docker run`, and a command if it is not that of the image.
fn run<'a>(docker: &'a Docker<'_>, options: &[&str], command: &[&str]) -> Result<Container<'a>, Failed> {
    let fixed = ["run", "-d", "--name", NAME, "--health-interval", "200ms"];
    docker.read(&[&fixed, options, &[IMAGE], command].concat())?;
    Ok(Container(docker))
}

/// The image with the program alone starts too. A program that needs libraries has them only in the other image.
pub(super) fn test_bare(docker: &Docker<'_>) -> Result<(), Failed> {
    let libraries = docker.read(&["run", "--rm", IMAGE, "find", "/", "-maxdepth", "1", "-name", "lib*"])?;
    if !libraries.is_empty() {
        eprintln!("The image with the program alone is NOT TESTED: this program needs libraries");
        return Ok(());
    }
    let port = "127.0.0.1:9092:9092";
    let args = ["run", "-d", "--name", NAME, "--health-interval", "200ms", "-p", port, BARE];
    docker.read(&args)?;
    let _container = Container(docker);
    wait_until_healthy(docker)?;
    Client::Host.write(docker, "localhost:9092", "greetings")?;
    Client::Host.read(docker, "localhost:9092", "greetings")
}

fn wait_until_healthy(docker: &Docker<'_>) -> Result<(), Failed> {
    let health = || docker.read(&["inspect", "-f", "{{.State.Health.Status}}", NAME]);
    wait("a healthy container", START, || health().is_ok_and(|health| health == "healthy"))
}

/// Without any setting, a client on the host reaches the node at the mapped port.
fn starts_and_stops(docker: &Docker<'_>, most_mib: f64) -> Result<(), Failed> {
    let began = Instant::now();
    let _container = run(docker, &["-p", "127.0.0.1:9092:9092"], &[])?;
    wait_until_healthy(docker)?;
    let healthy = began.elapsed();
    let memory = docker.read(&["exec", NAME, "grep", "RssAnon", "/proc/1/status"])?;
    let used =
        memory.split_whitespace().nth(1).and_then(|kib| kib.parse::<f64>().ok()).map(|kib| kib / 1024.0);
    if used.is_none_or(|used| used > most_mib) {
        return Err(Failed(format!("an idle node has {memory}, more than {most_mib} MiB")));
    }
    Client::Host.write(docker, "localhost:9092", "greetings")?;
    Client::Host.read(docker, "localhost:9092", "greetings")?;
    let began = Instant::now();
    docker.read(&["stop", NAME])?;
    let stopped = began.elapsed();
    let code = docker.read(&["inspect", "-f", "{{.State.ExitCode}}", NAME])?;
    if code != "143" {
        return Err(Failed(format!("docker stop: the node ended with {code}, not after SIGTERM")));
    }
    eprintln!("docker run to healthy: {healthy:.2?}; memory: {memory}; docker stop: {stopped:.2?}");
    Ok(())
}

fn survives_a_kill(docker: &Docker<'_>) -> Result<(), Failed> {
    let _container = run(docker, &[], &[])?;
    wait_until_healthy(docker)?;
    let network = format!("container:{NAME}");
    let kcat = |script: &str| Client::Network(&network).run(docker, script);
    kcat("seq 1000 | kcat -P -b localhost:9092 -t kept")?;
    docker.read(&["kill", "-s", "KILL", NAME])?;
    docker.read(&["start", NAME])?;
    wait_until_healthy(docker)?;
    let read = kcat("kcat -C -b localhost:9092 -t kept -o beginning -e -q")?;
    if !read.lines().eq((1..=1000).map(|n: u32| n.to_string())) {
        return Err(Failed(format!("{} of 1000 records are left after a kill", read.lines().count())));
    }
    Ok(())
}

/// Starts a server as Kafka's quick start does it.
const STOCK: &str = "file=/opt/kafka/config/server.properties \
                     && kafka-storage.sh format -t $(kafka-storage.sh random-uuid) -c $file \
                     && exec kafka-server-start.sh $file";

/// What people change in a compose file besides the name of the image.
fn starts_as_people_run_it(docker: &Docker<'_>) -> Result<(), Failed> {
    let cases: [(&[&str], &[&str]); 7] = [
        (&["--user", "12345"], &[]),
        (&["--read-only", "--tmpfs", "/tmp", "-v", "/var/lib/kafka/data"], &[]),
        (&["--memory", "32m", "--cap-drop", "ALL"], &[]),
        // A new volume gets the owner of the folder in the image.
        (&["-v", "/tmp/kraft-combined-logs"], &[]),
        (
            &["-e", "KAFKA_LISTENERS=PLAINTEXT://[::]:9092"],
            &["/etc/kafka/docker/run", "KAFKA_NUM_PARTITIONS=3"],
        ),
        (
            &["--entrypoint", "/opt/bitnami/scripts/kafka/entrypoint.sh"],
            &["/opt/bitnami/scripts/kafka/run.sh"],
        ),
        (&[], &["bash", "-c", STOCK]),
    ];
    for (options, command) in cases {
        let _container = run(docker, options, command)?;
        wait_until_healthy(docker)
            .map_err(|Failed(why)| Failed(format!("{options:?} {command:?}: {why}")))?;
    }
    Ok(())
}

/// A wrong setting ends the container with one line that says what to do.
fn says_what_is_wrong(docker: &Docker<'_>) -> Result<(), Failed> {
    // The engine makes the folder, for root.
    let dir = format!("{}:/var/lib/kafka/data", docker.shell.setup_dir().join("folder-of-root").display());
    let cases: [(&[&str], &str); 5] = [
        (&["-v", "/mnt/shared/config/server.properties"], "Mount a file that exists"),
        (
            &["-e", "CUSTOM_INIT_SCRIPT=echo num.partitions=x >> $KAFKA_HOME/config/server.properties"],
            "num.partitions",
        ),
        (&["-v", &dir], "chown -R 1000"),
        (&["-e", "KAFKA_LISTENERS=PLAINTEXT:9092"], "Unable to parse PLAINTEXT:9092"),
        (&["-e", "KAFKA_NUM_PARTITIONS=many"], "num.partitions"),
    ];
    for (options, expected) in cases {
        let _container = run(docker, options, &[])?;
        let state = || docker.read(&["inspect", "-f", "{{.State.Status}}", NAME]);
        wait(&format!("the end with {options:?}"), START, || state().is_ok_and(|state| state == "exited"))?;
        let code = docker.read(&["inspect", "-f", "{{.State.ExitCode}}", NAME])?;
        let output = docker.read(&["logs", NAME])?;
        let errors: Vec<&str> = output.lines().filter(|line| line.contains(" ERROR ")).collect();
        if code != "1" || errors.len() != 1 || !errors[0].contains(expected) {
            return Err(Failed(format!(
                "{options:?}: exit code {code}, expected one error with {expected}:\n{output}"
            )));
        }
    }
    Ok(())
}
