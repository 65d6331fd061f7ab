//! Behavior that is easiest to state as the commands that a user types.

use minikafka_tests::node::process::dying_with_the_test;
use minikafka_tests::setup;

/// The shell functions of these tests.
const FUNCTIONS: &str = r#"
    minikafka() { "$BINARY" "$@"; }
    tool() { minikafka "kafka-$1" --bootstrap-server "$AT" "${@:2}"; }
    lines() { printf '%s\n' "$@"; }
    # The server ends with this shell, which holds its input open.
    serve() {
      exec 3> >(minikafka "$@" --until-stdin-closes >server.log 2>&1; echo 'Bootstrap address: none' >>server.log)
      until grep -qs 'Bootstrap address: ' server.log; do sleep 0.02; done
      AT=$(sed -n 's/.*Bootstrap address: \([^ ",]*\).*/\1/p' server.log)
    }
"#;

/// Runs commands in an empty directory, and returns their standard output.
fn output_of(commands: &str) -> String {
    let home = tempfile::tempdir().expect("a temporary directory");
    let output = dying_with_the_test("bash")
        .args(["-c", &format!("{FUNCTIONS}{commands}")])
        .env("BINARY", setup::minikafka().canonicalize().expect("the binary exists"))
        .env("TMPDIR", home.path())
        .current_dir(home.path())
        .output();
    String::from_utf8(output.expect("bash runs").stdout).expect("text")
}

#[test]
fn an_outdated_feature_upgrade_is_ignored_or_rejected_as_configured() {
    for (accepts, expected) in [(true, "0\n2\n"), (false, "1\n2\n")] {
        let script = format!(
            "serve dev --port 0 --override feature.accept.outdated.upgrades={accepts}
             tool features upgrade --feature share.version=1 >&2; echo $?
             tool features describe | awk '/share/ {{print $8}}'"
        );
        assert_eq!(output_of(&script), expected);
    }
}

/// The group id comes from a UTF-8 file. It is read as Latin-1 only if the UTF-8 spelling has no committed offsets.
#[test]
fn a_non_ascii_group_id_keeps_offsets_committed_under_its_latin1_spelling() {
    let script = "serve dev --port 0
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
