//! Tests starts as users do them: with the listeners that test libraries configure, with `localhost`, with a stop
//! during the start, and `dev` with another number of brokers than before.

use std::fs;
use std::path::Path;
use std::process::{Child, Stdio};
use std::time::{Duration, Instant};

use minikafka_tests::needs::Need;
use minikafka_tests::node::output::Output;
use minikafka_tests::node::ports::{free_port, free_ports};
use minikafka_tests::node::process::dying_with_the_test;
use minikafka_tests::node::{Node, Target, WAIT_TIMEOUT};
use minikafka_tests::setup;
use minikafka_tests::wire::{Wire, batch};
use protocol::ErrorCode;
use protocol::messages::{MetadataRequest, MetadataResponse};

/// The addresses that a listener tells its clients.
fn told(port: u16) -> Vec<(String, i32)> {
    let mut wire = Wire::connect(&format!("127.0.0.1:{port}")).expect("it listens");
    let request = MetadataRequest::default().with_topics(Some(Vec::new()));
    let answer: MetadataResponse = wire.call(9, &request).expect("an answer");
    answer.brokers.iter().map(|b| (b.host.to_string(), b.port)).collect()
}

/// The Testcontainers modules configure these listeners, some of them with a trailing comma.
#[test]
fn wildcard_listeners_and_trailing_commas_are_accepted() {
    let node = Node::prepared(Target::from_env(), &[]);
    let [port, inside, quiet] = free_ports();
    let controller = node.controller_port();
    let names = ["PLAINTEXT", "BROKER", "QUIET"].iter().zip([port, inside, quiet]);
    let listeners: String = names.map(|(name, port)| format!("{name}://0.0.0.0:{port},")).collect();
    node.set("listeners", Some(&format!("{listeners}CONTROLLER://0.0.0.0:{controller}")));
    node.set(
        "advertised.listeners",
        Some(&format!("PLAINTEXT://localhost:{port},BROKER://127.0.0.1:{inside},")),
    );
    let map = "BROKER:PLAINTEXT,PLAINTEXT:PLAINTEXT,QUIET:PLAINTEXT,CONTROLLER:PLAINTEXT,";
    node.set("listener.security.protocol.map", Some(map));
    node.set("inter.broker.listener.name", Some("BROKER"));
    node.set("log.dirs", Some(&format!("{},", node.data().display())));
    node.format();
    let _node = node.started();
    assert_eq!(told(port), [("localhost".to_owned(), i32::from(port))]);
    assert_eq!(told(inside), [("127.0.0.1".to_owned(), i32::from(inside))]);
    assert_eq!(told(quiet), [], "clients are told nothing of a listener that is not advertised");
}

#[test]
fn a_localhost_listener_accepts_ipv4_connections() {
    let node = Node::prepared(Target::from_env(), &[]);
    let (port, controller) = (free_port(), node.controller_port());
    node.set("listeners", Some(&format!("PLAINTEXT://localhost:{port},CONTROLLER://127.0.0.1:{controller}")));
    node.set("advertised.listeners", None);
    node.format();
    let _node = node.started();
    assert_eq!(told(port), [("localhost".to_owned(), i32::from(port))]);
}

/// Apache Kafka removes the clean shutdown marker early in startup. If it is stopped then, its next startup recovers
/// every log.
#[test]
fn stopping_during_startup_keeps_the_clean_shutdown_marker() {
    Need::Minikafka.require();
    let mut node = Node::fresh(Target::Ours, &[]);
    let mut wire = Wire::connect(&node.bootstrap()).expect("it listens");
    assert_eq!(wire.create_topic("kept", 1).expect("an answer"), ErrorCode::NONE);
    assert_eq!(wire.produce("kept", 0, batch(&["value"])).expect("an answer"), (ErrorCode::NONE, 0));
    node.stop();
    let mark = node.data().join(".kafka_cleanshutdown");
    assert!(mark.exists());
    // A broker without a controller waits for its registration.
    let address = node.bootstrap();
    node.set("process.roles", Some("broker"));
    node.set("listeners", Some(&format!("PLAINTEXT://{address}")));
    node.set("advertised.listeners", None);
    for end in [Node::stop, Node::kill] {
        node.spawn();
        Wire::connect_soon(&address, WAIT_TIMEOUT).expect("the port is bound before the logs are read");
        end(&mut node);
        assert!(mark.exists(), "the next start would read every byte");
    }
}

/// The disk of a log directory is not mounted at one startup, and the directory is not configured at the next. No
/// acknowledged record may be lost in either case.
#[test]
fn a_temporarily_missing_log_directory_loses_no_records() {
    Need::Minikafka.require();
    let mut node = Node::prepared(Target::Ours, &[]);
    let (one, two) = (node.data(), node.data().with_file_name("second"));
    let both = format!("{},{}", one.display(), two.display());
    node.set("log.dirs", Some(&both));
    node.format();
    node.start();
    let mut wire = Wire::connect(&node.bootstrap()).expect("it listens");
    assert_eq!(wire.create_topic("kept", 4).expect("an answer"), ErrorCode::NONE);
    let mut produce = |partition| wire.produce("kept", partition, batch(&["value"])).expect("an answer");
    (0..4).for_each(|partition| assert_eq!(produce(partition), (ErrorCode::NONE, 0)));
    node.restart();
    node.stop();

    let disk = two.with_file_name("disk");
    fs::rename(&two, &disk).expect("it can be renamed");
    for is_there in [false, true] {
        if is_there {
            fs::create_dir(&two).expect("it can be made");
        }
        let (code, said) = node.try_start().expect_err("it must not start without its disk");
        let why = format!("No `meta.properties` found in {} (have you run", two.display());
        assert!(code == Some(1) && said.contains(&why), "{code:?} {said}");
        assert_eq!(two.exists(), is_there, "nothing is written where the disk is to be mounted");
    }
    assert_eq!(fs::read_dir(&two).expect("a directory").count(), 0);

    node.set("log.dirs", Some(&one.display().to_string()));
    node.start();
    let mut wire = Wire::connect(&node.bootstrap()).expect("it listens");
    let mut produce = |partition| wire.produce("kept", partition, batch(&["value"])).expect("an answer");
    let served = (0..4).filter(|partition| produce(*partition) == (ErrorCode::NONE, 1)).count();
    assert_eq!(served, 2, "those of the first directory go on, the others wait for theirs");
    node.stop();

    fs::remove_dir(&two).and_then(|()| fs::rename(&disk, &two)).expect("the disk is mounted again");
    node.set("log.dirs", Some(&both));
    node.start();
    let mut wire = Wire::connect(&node.bootstrap()).expect("it listens");
    let mut produce = |partition| wire.produce("kept", partition, batch(&["value"])).expect("an answer");
    let mut ends: Vec<_> = (0..4).map(&mut produce).collect();
    ends.sort_by_key(|(_, offset)| *offset);
    assert_eq!(ends, [1, 1, 2, 2].map(|offset| (ErrorCode::NONE, offset)));
}

/// A running `minikafka dev`, and its first address.
struct Dev {
    child: Child,
    bootstrap: String,
}

impl Dev {
    fn start(data: &Path, options: &[&str]) -> Dev {
        let mut child = dying_with_the_test(setup::minikafka())
            .args(["dev", "--port", "0", "--data"])
            .arg(data)
            .args(options)
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .spawn()
            .expect("the node's program starts");
        let output = Output::default();
        output.follow(child.stdout.take().expect("stdout is piped"));
        let address = |line: &str| {
            let (_, addresses) = line.split_once("Bootstrap address: localhost:")?;
            let port = addresses.split(|c: char| !c.is_ascii_digit()).next()?;
            Some(format!("127.0.0.1:{port}"))
        };
        let (_, bootstrap) = output.wait(0, WAIT_TIMEOUT, address).expect("dev says where it is");
        Dev { child, bootstrap }
    }

    fn stop(mut self) {
        let pid = rustix::process::Pid::from_child(&self.child);
        rustix::process::kill_process(pid, rustix::process::Signal::TERM).expect("dev can be signalled");
        assert!(self.child.wait().expect("dev is a child").success());
    }
}

#[test]
fn data_is_kept_when_the_number_of_brokers_changes() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    for (at, options) in
        [&[][..], &["--brokers", "3"], &["--brokers", "1"], &["--brokers", "2"], &[]].iter().enumerate()
    {
        let dev = Dev::start(dir.path(), options);
        let mut wire = Wire::connect(&dev.bootstrap).expect("it listens");
        if at == 0 {
            assert_eq!(wire.create_topic("kept", 1).expect("an answer"), ErrorCode::NONE);
        }
        // The first address belongs to node 1, which has the topic.
        let deadline = Instant::now() + Duration::from_secs(10);
        let mut produced = wire.produce("kept", 0, batch(&["value"])).expect("an answer");
        while produced.0 != ErrorCode::NONE && Instant::now() < deadline {
            produced = wire.produce("kept", 0, batch(&["value"])).expect("an answer");
        }
        assert_eq!(produced, (ErrorCode::NONE, at as i64), "{options:?}");
        dev.stop();
    }
}
