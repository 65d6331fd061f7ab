//! The node and the tools read files as editors and spreadsheets save them: in UTF-16, with byte order marks, or with
//! CRLF line endings.

use std::fs;

use minikafka_tests::kafka_tools::run_ours;
use minikafka_tests::node::{Node, Target};

fn utf16(text: &str) -> Vec<u8> {
    format!("\u{feff}{}", text.replace('\n', "\r\n")).encode_utf16().flat_map(u16::to_le_bytes).collect()
}

fn run(node: &Node, tool: &str, words: &str) -> String {
    let line = format!("--bootstrap-server {} {words}", node.bootstrap());
    let ran = run_ours(tool, &line.split_whitespace().collect::<Vec<_>>(), "");
    assert_eq!(ran.code, 0, "{ran:?}");
    ran.text
}

#[test]
fn utf16_byte_order_marks_and_crlf_are_accepted_in_input_files() {
    let node = Node::prepared(Target::Ours, &[]);
    let text = fs::read_to_string(node.config()).expect("the file can be read");
    let text = format!("log.retention.hours=-1\nbroker.rack=east # zone a\n{text}");
    fs::write(node.config(), utf16(&text)).expect("the file can be written");
    node.format();
    let node = node.started();
    let configs = run(&node, "kafka-configs", "--describe --all --entity-type brokers --entity-name 1");
    assert!(configs.contains(" log.retention.hours=-1 ") && configs.contains(" broker.rack=east # zone a "));
    assert!(node.output().text(0).contains("line 2: the value of broker.rack includes the trailing comment"));

    let dir = tempfile::tempdir().expect("a folder can be made");
    let file = |name: &str, bytes: &[u8]| {
        fs::write(dir.path().join(name), bytes).expect("the file can be written");
        dir.path().join(name).display().to_string()
    };
    run(&node, "kafka-topics", "--create --topic orders --partitions 1");
    let payloads = file("payloads", "\u{feff}grün\r\n".as_bytes());
    let words = format!(
        "--topic orders --num-records 3 --throughput -1 --payload-file {payloads} --producer-props bootstrap.servers={}",
        node.bootstrap()
    );
    assert_eq!(run_ours("kafka-producer-perf-test", &words.split(' ').collect::<Vec<_>>(), "").code, 0);
    let json = file("json", &utf16(r#"{"partitions": [{"topic": "orders", "partition": 0, "offset": 1}]}"#));
    assert!(
        run(&node, "kafka-delete-records", &format!("--offset-json-file {json}"))
            .contains("low_watermark: 1")
    );
    let plan = file("plan", "\u{feff}billing; orders; 0; 2\r\n;;;\r\n".as_bytes());
    run(
        &node,
        "kafka-consumer-groups",
        &format!("--reset-offsets --group billing --from-file {plan} --execute"),
    );
    let consumer = file("consumer", &utf16("group.id=billing\nclient.id=\"me\"\n"));
    let words = format!("--topic orders --consumer.config {consumer} --max-messages 1 --timeout-ms 20000");
    let read = run(&node, "kafka-console-consumer", &format!("{words} --property print.offset=true"));
    assert!(read.contains("Offset:2\tgrün\n"), "{read}");
    assert!(
        read.contains(&format!("{consumer}, line 2: the value of client.id includes the quotes")),
        "{read}"
    );
}

#[test]
fn a_log_directory_is_found_under_the_latin1_misreading_of_its_name() {
    let node = Node::prepared(Target::Ours, &[]);
    let folder = |name: &str| node.data().with_file_name(name);
    let (meant, made) = (folder("données"), folder("donnÃ©es"));
    node.set("log.dirs", Some(&meant.display().to_string()));
    node.format();
    fs::rename(&meant, &made).expect("the folder has the name that was meant");
    let node = node.started();
    assert!(node.output().text(0).contains("move the directory"));
    assert!(!meant.exists());
}
