//! Tests a node on a system that allows only few threads, like a container with a limit of processes.

use std::os::unix::fs::PermissionsExt;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use minikafka_tests::needs::Need;
use minikafka_tests::node::WAIT_TIMEOUT;
use minikafka_tests::node::ports::free_port;
use minikafka_tests::setup;
use minikafka_tests::wire::{Wire, batch};
use protocol::ErrorCode;

/// A user without other processes, because the limit counts all processes of a user.
const USER: &str = "61234";
/// Enough threads for an idle node, and a few more.
const LIMIT: &str = "--nproc=15:15";

struct Running(Child);

impl Drop for Running {
    fn drop(&mut self) {
        // The process may have ended already.
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

#[test]
#[ignore = "needs root"]
fn many_logs_can_be_created_under_a_low_thread_limit() {
    Need::Minikafka.require();
    Need::Root.require();
    let data = tempfile::tempdir().expect("a temporary directory");
    let all = std::fs::Permissions::from_mode(0o777);
    std::fs::set_permissions(data.path(), all).expect("it is ours");
    // The other user must be able to read the program.
    let program = data.path().join("minikafka");
    std::fs::copy(setup::minikafka(), &program).expect("the program can be copied");
    let port = free_port();
    let mut command = Command::new("setpriv");
    command.args(["--reuid", USER, "--regid", USER, "--clear-groups", "--pdeathsig", "KILL", "--"]);
    command.args(["prlimit", LIMIT]).arg(&program).args(["dev", "--port", &port.to_string(), "--data"]);
    command.arg(data.path().join("data")).stdout(Stdio::null());
    let _node = Running(command.spawn().expect("setpriv and prlimit are there"));
    let address = format!("127.0.0.1:{port}");
    let (mut wire, _) = Wire::connect_soon(&address, WAIT_TIMEOUT).expect("it listens");
    wire.set_limit(Duration::from_secs(20)).expect("a socket takes a timeout");
    assert_eq!(wire.create_topic("many", 100).expect("it answers"), ErrorCode::NONE);
    for partition in [0, 99] {
        assert_eq!(wire.produce("many", partition, batch(&["x"])).expect("it answers").0, ErrorCode::NONE);
    }
}
