//! Replays the shell sessions that were recorded with each released binary, in `tests/testdata/releases/COMMIT.txt`.
//! `tests/README.md` describes the format, and how to record a release.

use std::collections::BTreeSet;
use std::fs;
use std::os::unix::process::CommandExt;
use std::path::PathBuf;
use std::process::{Child, Stdio};

use minikafka_tests::needs::Need;
use minikafka_tests::node::ports::free_ports;
use minikafka_tests::node::process::dying_with_the_test;
use minikafka_tests::{setup, wait};
use rustix::process::{Pid, Signal, kill_process_group};
use serde_json::Value;
use tempfile::TempDir;

/// The differences that the changelog announces: a command, a part of its recorded output, and what it prints there now.
const CHANGED: [(&str, &str, &str); 1] = [(
    "tool topics --describe --topic _schemas",
    "cleanup.policy=compact",
    "cleanup.policy=compact,flush.messages=1",
)];

#[test]
#[ignore = "needs curl"]
fn commands_behave_as_in_release_dbc5723d() {
    replay("dbc5723d");
}

#[test]
#[ignore = "needs curl"]
fn commands_behave_as_in_release_d7f57077() {
    replay("d7f57077");
}

#[test]
#[ignore = "needs curl"]
fn commands_behave_as_in_release_4f5e2ac2() {
    replay("4f5e2ac2");
}

#[test]
#[ignore = "needs curl"]
fn commands_behave_as_in_release_b854f4f2() {
    replay("b854f4f2");
}

/// Runs commands that are not part of a recording, and returns what they print.
fn output_of(command: &str) -> String {
    let session = Session::start(&[Step { command: command.to_owned(), ..Step::default() }]);
    wait::wait_for(command, || !session.read(0, "code").is_empty());
    session.read(0, "out")
}

#[test]
fn an_outdated_feature_upgrade_is_ignored_or_rejected_as_configured() {
    for (accepts, expected) in [(true, "0\n2\n"), (false, "1\n2\n")] {
        let script = format!(
            "serve dev --host 127.0.0.1 --port 0 --override feature.accept.outdated.upgrades={accepts}
             tool features upgrade --feature share.version=1 >&2; echo $?
             tool features describe | awk '/share/ {{print $8}}'"
        );
        assert_eq!(output_of(&script), expected);
    }
}

/// The group id comes from a UTF-8 file. It is read as Latin-1 only if the UTF-8 spelling has no committed offsets.
#[test]
fn a_non_ascii_group_id_keeps_offsets_committed_under_its_latin1_spelling() {
    let script = "serve dev --host 127.0.0.1 --port 0
        consume() { tool console-consumer --from-beginning --max-messages $1 --topic ${@:2}; }
        for topic in old both; do
          lines 1 2 3 | tool console-producer --topic $topic
          consume 1 $topic --group bÃ¼ro >&2
        done
        consume 2 both --group büro >&2
        lines group.id=büro >file
        consume 1 old --consumer.config file
        consume 1 both --consumer.config file
        consume 1 old --group büro";
    assert_eq!(output_of(script), "2\n3\n1\n");
}

#[test]
fn mistyped_properties_are_logged() {
    let log = output_of("KAFKA_NUM_PARTITONS=2 serve dev --port 0; grep WARN server.log");
    assert!(log.contains("Did you mean num.partitions?"), "{log}");
}

fn testdata(name: &str) -> PathBuf {
    setup::root().join("tests/testdata/releases").join(name)
}

fn replay(commit: &str) {
    Need::Curl.require();
    Need::Openssl.require();
    let path = testdata(&format!("{commit}.txt"));
    let steps = parse(&fs::read_to_string(&path).expect("the recording exists"));
    assert!(!steps.is_empty());
    let session = Session::start(&steps);
    let (mut recording, mut failures) = (String::new(), String::new());
    for (index, step) in steps.iter().enumerate() {
        let code = wait::until(&step.command, || session.read(index, "code").trim().parse::<u8>().ok());
        let output = step.lines_of(&session.read(index, "out"));
        if let Some(difference) = step.difference(code, &output) {
            failures += &format!("\n$ {}\n{difference}\n{}", step.command, session.read(index, "err"));
        }
        recording += &step.source;
        recording.extend(output.iter().map(|line| format!("  {line}\n")));
        recording.extend((code != 0).then(|| format!("= {code}\n")));
    }
    if std::env::var("MINIKAFKA_RECORD_RELEASE").is_ok_and(|recorded| recorded == commit) {
        return fs::write(path, recording).expect("the recording can be written");
    }
    assert!(failures.is_empty(), "these commands behaved differently at commit {commit}:\n{failures}");
}

/// A command with its recorded result.
#[derive(Default)]
struct Step {
    /// The command as it is written in the file, with the comments before it.
    source: String,
    command: String,
    /// Whether the output is a set of names, to which later releases may add.
    is_inventory: bool,
    output: Vec<String>,
    code: u8,
}

fn parse(text: &str) -> Vec<Step> {
    let (mut steps, mut comments) = (Vec::<Step>::new(), String::new());
    for line in text.lines() {
        match (line.split_at_checked(2), steps.last_mut()) {
            (None | Some(("# ", _)), _) => comments += &format!("{line}\n"),
            (Some((mark @ ("$ " | "? "), command)), _) => steps.push(Step {
                source: format!("{}{line}\n", std::mem::take(&mut comments)),
                command: command.to_owned(),
                is_inventory: mark == "? ",
                ..Step::default()
            }),
            (Some(("> ", more)), Some(step)) => {
                step.source += &format!("{line}\n");
                step.command += &format!("\n{more}");
            }
            (Some(("  ", output)), Some(step)) => step.output.push(output.to_owned()),
            (Some(("= ", code)), Some(step)) => step.code = code.parse().expect("an exit code"),
            _ => panic!("unexpected line: {line}"),
        }
    }
    steps
}

impl Step {
    /// The output in the form in which it is recorded.
    fn lines_of(&self, output: &str) -> Vec<String> {
        if !self.is_inventory {
            return output.lines().map(str::to_owned).collect();
        }
        let names: BTreeSet<String> = match serde_json::from_str(output) {
            Ok(json) => fields("", &json),
            Err(_) => output.split_whitespace().map(str::to_owned).collect(),
        };
        let mut lines = Vec::<String>::new();
        for name in names {
            match lines.last_mut() {
                Some(line) if line.len() + name.len() < 130 => *line += &format!(" {name}"),
                _ => lines.push(name),
            }
        }
        lines
    }

    fn difference(&self, code: u8, output: &[String]) -> Option<String> {
        if code != self.code {
            return Some(format!("exit code {code} instead of {}: {output:#?}", self.code));
        }
        if !self.is_inventory {
            let change = CHANGED.iter().find(|(command, ..)| *command == self.command);
            let updated = |line: &String| change.map_or(line.clone(), |(_, old, new)| line.replace(old, new));
            let expected: Vec<_> = self.output.iter().map(updated).collect();
            return (output != expected).then(|| format!("printed {output:#?} instead of {expected:#?}"));
        }
        let [recorded, found]: [BTreeSet<&str>; 2] =
            [&self.output[..], output].map(|lines| lines.iter().flat_map(|line| line.split(' ')).collect());
        (!recorded.is_subset(&found)).then(|| format!("missing: {:?}", &recorded - &found))
    }
}

/// The path and type of each value that is not null, such as `.nodes[].id:number`.
fn fields(path: &str, value: &Value) -> BTreeSet<String> {
    let typed = |kind: &str| BTreeSet::from([format!("{path}:{kind}")]);
    match value {
        Value::Object(all) => {
            all.iter().flat_map(|(key, item)| fields(&format!("{path}.{key}"), item)).collect()
        }
        Value::Array(all) => all.iter().flat_map(|item| fields(&format!("{path}[]"), item)).collect(),
        Value::String(_) => typed("string"),
        Value::Number(_) => typed("number"),
        Value::Bool(_) => typed("boolean"),
        Value::Null => BTreeSet::new(),
    }
}

/// A bash that runs the steps in an empty directory, and leaves their results there.
struct Session {
    bash: Child,
    home: TempDir,
}

impl Session {
    fn start(steps: &[Step]) -> Self {
        let home = tempfile::tempdir().expect("a temporary directory");
        let [port, controller_port] = free_ports();
        let bash = dying_with_the_test("bash")
            .arg(testdata("session.sh"))
            .args(steps.iter().map(|step| &step.command))
            .env_clear()
            .env("PATH", std::env::var_os("PATH").unwrap_or_default())
            .env("BINARY", setup::minikafka().canonicalize().expect("the binary exists"))
            .envs([("PORT", port.to_string()), ("CONTROLLER_PORT", controller_port.to_string())])
            .env("TMPDIR", home.path())
            .current_dir(home.path())
            .process_group(0)
            .stdin(Stdio::null())
            .spawn()
            .expect("bash starts");
        Self { bash, home }
    }

    fn read(&self, step: usize, part: &str) -> String {
        fs::read_to_string(self.home.path().join(format!("results/{step}.{part}"))).unwrap_or_default()
    }
}

impl Drop for Session {
    fn drop(&mut self) {
        let _ = kill_process_group(Pid::from_child(&self.bash), Signal::KILL);
        let _ = self.bash.wait();
    }
}

/// A step that starts with `?` may print extra output. A step that starts with `$` must match exactly.
#[test]
fn the_replay_check_allows_extra_output_only_in_marked_steps() {
    let steps = parse("$ exact\n  a\n= 1\n? inventory\n  .id:number\n");
    for (step, code, output, is_same) in [
        (0, 1, "a\n", true),
        (0, 0, "a\n", false),
        (0, 1, "a\nb\n", false),
        (1, 0, r#"{"id":1,"rack":"a"}"#, true),
        (1, 0, r#"{"id":"1"}"#, false),
    ] {
        assert_eq!(
            steps[step].difference(code, &steps[step].lines_of(output)).is_none(),
            is_same,
            "{output}"
        );
    }
}
