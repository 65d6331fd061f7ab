//! The output of Apache Kafka's command-line tools must be the same for minikafka and for Apache Kafka. The only
//! differences are those that `tests/compat/README.md` explains.
//!
//! With `MINIKAFKA_TEST_TARGET=apache` the test runs with Apache Kafka. There must be no difference, or with
//! `MINIKAFKA_RECORD=1` the test records the expected output. `MINIKAFKA_ANSWERS=file` also writes the
//! output of this run to a file.

use minikafka_tests::compare::command_lines::{Differences, RECORDINGS, Whose};
use minikafka_tests::compare::differences::Wanted;
use minikafka_tests::node::Target;

#[test]
#[ignore = "needs Java"]
fn apache_tools_print_the_same_with_minikafka() {
    let target = Target::from_env();
    let mut wanted = [Wanted::below("## Intended differences of commands", target)];
    let (mut unwanted, mut output) = (0, String::new());
    for recording in RECORDINGS {
        let (script, answered) = recording.run(target, Whose::Apache);
        if std::env::var_os("MINIKAFKA_RECORD").is_some() {
            assert_eq!(target, Target::Apache, "only Apache Kafka's answers are worth recording");
            std::fs::write(recording.path(), answered.to_text()).expect("the answers can be written");
        } else {
            unwanted += Differences::print(&script, &answered, &mut wanted).unwanted;
        }
        output.push_str(&answered.to_text());
    }
    if let Some(path) = std::env::var_os("MINIKAFKA_ANSWERS") {
        std::fs::write(path, output).expect("the answers can be written");
    }
    wanted[0].assert_met();
    assert_eq!(unwanted, 0, "every difference has a reason in tests/compat/README.md");
}
