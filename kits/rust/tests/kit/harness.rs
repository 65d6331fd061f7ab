//! What a user sees of a test, and what it leaves. Each test runs itself again as a child, which plays the user's test.

use std::io::{BufRead, BufReader, Read};
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};
use std::{env, fs, thread};

use minikafka_kit::{Cluster, Result, Value, topic};
use tempfile::TempDir;

fn is_child() -> bool {
    env::var_os("KIT_CHILD").is_some()
}

fn child(temporary: &TempDir) -> Command {
    let mut command = Command::new(env::current_exe().unwrap());
    command.args(["--exact", thread::current().name().unwrap()]);
    command.env("KIT_CHILD", "1").env("TMPDIR", temporary.path());
    command
}

fn leftovers(temporary: &TempDir) -> usize {
    fs::read_dir(temporary.path()).unwrap().count()
}

/// The output of the child, which must end with this code and leave no folder.
fn run_child(code: i32, variables: &[(&str, &str)]) -> String {
    let temporary = TempDir::new().unwrap();
    let output = child(&temporary).envs(variables.iter().copied()).output().unwrap();
    let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    assert!(output.status.code() == Some(code) && text.contains("running 1 test"), "{text}");
    assert_eq!(leftovers(&temporary), 0);
    text
}

async fn with_an_unfired_rule() -> Result<Cluster> {
    let kafka = Cluster::builder().brokers(1).start().await?;
    kafka.topic("orders").await?;
    kafka.when("Produce").hold().await?;
    Ok(kafka)
}

/// A rule that never fired does not cause a second panic.
#[tokio::test]
async fn panicking_test_prints_the_cluster_report() -> Result<()> {
    if is_child() {
        let kafka = with_an_unfired_rule().await?;
        let client = crate::client_of(kafka.settings()).client_id("red\u{1b}[31m").build().unwrap();
        client.topic("orders").await.unwrap();
        panic!("the test's own reason");
    }
    let text = run_child(101, &[]);
    assert!(text.contains("own reason") && text.contains("Rule r1 was added"), "{text}");
    assert!(text.contains(r"client=red\u{1b}[31m api=Metadata") && !text.contains("never fired"), "{text}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn test_that_returns_an_error_prints_the_cluster_report() -> Result<()> {
    if is_child() {
        let kafka = with_an_unfired_rule().await?;
        return kafka.expect(topic("orders").records(1)).await;
    }
    let text = run_child(101, &[]);
    assert!(text.contains("Error: the expectation is not met: topic orders"), "{text}");
    assert!(text.contains("Rule r1 was added") && !text.contains("panicked"), "{text}");
    Ok(())
}

#[tokio::test]
async fn unfired_rule_fails_the_test_even_after_a_handled_error() -> Result<()> {
    if is_child() {
        let kafka = with_an_unfired_rule().await?;
        let handled = kafka.records("unknown").await;
        assert!(handled.is_err());
        return Ok(());
    }
    let text = run_child(101, &[]);
    assert!(text.contains("rule r1 never fired") && text.contains("minikafka: events"), "{text}");
    Ok(())
}

/// It resets that cluster, and rejects options that would configure a new cluster.
#[tokio::test]
async fn builder_reuses_the_cluster_at_minikafka_url() -> Result<()> {
    if is_child() {
        let refused = Cluster::builder().brokers(1).start().await.unwrap_err();
        assert!(refused.to_string().contains("MINIKAFKA_URL"), "{refused}");
        return Cluster::builder().start().await?.topic("new").await.map(drop);
    }
    let kafka = Cluster::builder().brokers(1).start().await?;
    kafka.topic("old").await?;
    run_child(0, &[("MINIKAFKA_URL", &kafka.url())]);
    assert!(kafka.records("old").await.is_err());
    kafka.call("GET", "topics/new", Value::Null).await.map(drop)
}

#[tokio::test]
async fn kafka_and_proxy_environment_variables_are_ignored() -> Result<()> {
    if is_child() {
        let kafka = Cluster::builder().brokers(1).start().await?;
        assert_eq!(kafka.topic("orders").await?.partitions.len(), 1);
        return Ok(());
    }
    let proxy = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://{}", proxy.local_addr().unwrap());
    run_child(0, &[("KAFKA_NUM_PARTITIONS", "5"), ("HTTP_PROXY", &url), ("http_proxy", &url)]);
    proxy.set_nonblocking(true).unwrap();
    assert!(proxy.accept().is_err());
    Ok(())
}

#[tokio::test]
async fn temporary_directory_is_removed_after_the_test_process_is_killed() -> Result<()> {
    if is_child() {
        let _kafka = Cluster::builder().brokers(1).start().await?;
        println!("ready");
        std::io::stdin().read_to_end(&mut Vec::new()).unwrap();
        return Ok(());
    }
    let temporary = TempDir::new().unwrap();
    let mut killed =
        child(&temporary).arg("--nocapture").stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
    let mut lines = BufReader::new(killed.stdout.take().unwrap()).lines();
    assert!(lines.any(|line| line.unwrap().ends_with("ready")));
    assert_eq!(leftovers(&temporary), 1);
    killed.kill().unwrap();
    killed.wait().unwrap();
    let began = Instant::now();
    while leftovers(&temporary) > 0 {
        assert!(began.elapsed() < Duration::from_secs(30), "the folder is still there");
        thread::sleep(Duration::from_millis(10));
    }
    Ok(())
}

#[tokio::test]
async fn explore_receives_the_test_name_and_result() -> Result<()> {
    if is_child() {
        let _kafka = Cluster::builder().brokers(1).start().await?;
        panic!("the test's own reason");
    }
    let run = TempDir::new().unwrap();
    fs::write(run.path().join("plan.json"), "{}").unwrap();
    run_child(101, &[("MINIKAFKA_EXPLORE", run.path().to_str().unwrap())]);
    let files = fs::read_dir(run.path()).unwrap();
    let logged: String = files.map(|file| fs::read_to_string(file.unwrap().path()).unwrap()).collect();
    let failure = r#"["kit::harness::explore_receives_the_test_name_and_result",{"Failed":""}]"#;
    assert!(logged.contains(failure), "{logged}");
    Ok(())
}
