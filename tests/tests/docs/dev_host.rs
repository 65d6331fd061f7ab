//! Tests what `docs/running.md` promises of `minikafka dev --host`: where it listens, and what it tells clients.

use std::net::{TcpListener, TcpStream};
use std::process::Command;

use minikafka_tests::setup;

use crate::terminal::Terminal;

const NOTICE: &str = "Listening on all interfaces";

/// Starts `dev`, and sends a record through the addresses that it advertises. Returns these, and the whole output.
fn serve(terminal: &mut Terminal, options: &str) -> (Vec<String>, String) {
    terminal.run(&format!("minikafka dev {options}"), options);
    let printed = terminal.printed();
    let list = printed.lines().find_map(|line| line.split_once("Bootstrap address: ")?.1.split(' ').next());
    let addresses: Vec<String> = list.expect("it names its brokers").split(',').map(str::to_owned).collect();
    let (host, _) = addresses[0].rsplit_once(':').expect("a host and a port");
    let to = format!("--bootstrap-server '{host}:9092' --topic t");
    terminal.run(&format!("echo hello | minikafka kafka-console-producer {to} --sync"), options);
    terminal.run(
        &format!("minikafka kafka-console-consumer {to} --partition 0 --offset 0 --max-messages 1"),
        options,
    );
    (addresses, printed)
}

/// Loopback addresses of this machine besides 127.0.0.1. macOS has no 127.0.0.2, and some containers have no IPv6.
fn other_hosts() -> Vec<&'static str> {
    ["127.0.0.2", "[::1]"].into_iter().filter(|host| TcpListener::bind(format!("{host}:0")).is_ok()).collect()
}

/// Whether the port of this address is open on that host.
fn listens(host: &str, address: &str) -> bool {
    let (_, port) = address.rsplit_once(':').expect("a host and a port");
    TcpStream::connect(format!("{host}:{port}")).is_ok()
}

#[test]
fn dev_listens_on_both_loopback_addresses_by_default_and_names_the_option_for_others() {
    for options in ["", "--brokers 2"] {
        let mut terminal = Terminal::open();
        let (addresses, printed) = serve(&mut terminal, options);

        assert_eq!(printed.matches("use --host ADDRESS").count(), 1, "{printed}");
        assert!(addresses[0].starts_with("localhost:"), "{addresses:?}");
        for host in other_hosts() {
            assert_eq!(listens(host, &addresses[0]), host == "[::1]", "{host}");
        }
    }
}

#[test]
fn dev_says_when_it_listens_on_all_interfaces() {
    let mut terminal = Terminal::open();
    let (addresses, printed) = serve(&mut terminal, "--host 0.0.0.0");

    assert_eq!(printed.matches(NOTICE).count(), 1, "{printed}");
    assert!(other_hosts().into_iter().all(|host| host == "[::1]" || listens(host, &addresses[0])));
}

#[test]
fn the_host_option_sets_the_only_address_that_brokers_listen_on_and_advertise() {
    let mut cases = vec![("127.0.0.1", ""), ("localhost", "")];
    cases.extend(other_hosts().into_iter().zip(["--brokers 2 --zookeeper", "--brokers 2"]));
    for (host, more) in cases {
        let mut terminal = Terminal::open();
        let (addresses, printed) =
            serve(&mut terminal, &format!("--host {} {more}", host.trim_matches(['[', ']'])));
        assert!(!printed.contains(NOTICE), "{printed}");
        for address in &addresses {
            assert!(address.starts_with(&format!("{host}:")), "{addresses:?}");
            for other in other_hosts().into_iter().chain(["127.0.0.1"]) {
                let is_own = other == host || host == "localhost" && other != "127.0.0.2";
                assert_eq!(listens(other, address), is_own, "{address} at {other}");
            }
        }
    }
}

#[test]
fn an_invalid_host_option_is_rejected_before_the_data_directory_is_created() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let cases: [(&[&str], &str); 4] = [
        (&["localhost:9092"], "--host localhost:9092: expected an IP address or a host name"),
        (&[""], "expected an IP address or a host name"),
        // This address is reserved for documents, so no machine has it. The attempt to bind it sends nothing.
        (&["192.0.2.1"], "--host 192.0.2.1: cannot listen on this address"),
        (&["127.0.0.1", "--override", "listeners=PLAINTEXT://:0"], "listeners is also set"),
    ];
    for (words, wanted) in cases {
        let mut command = Command::new(setup::minikafka());
        command.args(["dev", "--port", "0", "--data"]).arg(dir.path().join("data")).arg("--host").args(words);
        let ended = command.output().expect("the program starts");
        let printed = String::from_utf8_lossy(&[ended.stdout, ended.stderr].concat()).into_owned();
        assert!(!ended.status.success() && printed.contains(wanted), "{words:?}: {printed}");
        assert!(!dir.path().join("data").exists());
    }
}
