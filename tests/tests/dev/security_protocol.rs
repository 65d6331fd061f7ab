//! `dev --security-protocol`: the client settings that it prints work, and it refuses to start a cluster that no client
//! could use.

use std::process::Command;

use client::{Client, NewTopic};
use minikafka_tests::dev::Dev;
use minikafka_tests::setup;
use serde_json::{Value, json};

minikafka_tests::dev_in_both_modes!(
    the_printed_client_settings_work_for_each_protocol,
    scram_needs_one_option_and_survives_a_reset
);

const AUTHORIZER: &str =
    "--override=authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer";

fn creates_topic(settings: &Value) -> bool {
    let keys = settings["java"].as_object().unwrap().iter();
    let builder = keys
        .fold(Client::builder(), |builder, (key, value)| builder.set(key, value.as_str().unwrap()).unwrap());
    let create =
        async { builder.build().unwrap().admin().create_topics(&[NewTopic::new("orders", 1, 3)]).await };
    tokio::runtime::Runtime::new().unwrap().block_on(create).unwrap().all().is_ok()
}

fn the_printed_client_settings_work_for_each_protocol(mode: &[&str]) {
    for protocol in ["SSL", "SASL_PLAINTEXT", "SASL_SSL"] {
        let kafka = Dev::three(&[mode, &["--security-protocol", protocol, "--steer=loopback"]].concat());
        assert_eq!(kafka.ready["client"]["java"]["security.protocol"], protocol);
        assert_eq!(kafka.get("cluster")["client"], kafka.ready["client"]);
        assert!(creates_topic(&kafka.ready["client"]), "{protocol}");
        kafka.post("topics/orders/records", json!([{"value": "replicated through the same listener"}]));
    }
}

fn scram_needs_one_option_and_survives_a_reset(mode: &[&str]) {
    for mechanism in ["SCRAM-SHA-256", "SCRAM-SHA-512"] {
        let kafka = Dev::three(&[mode, &["--sasl-mechanism", mechanism, "--steer=loopback"]].concat());
        let java = &kafka.ready["client"]["java"];
        assert_eq!([&java["security.protocol"], &java["sasl.mechanism"]], ["SASL_SSL", mechanism]);
        assert!(creates_topic(&kafka.ready["client"]));

        kafka.post("reset", json!({}));
        assert!(creates_topic(&kafka.ready["admin"]));
    }
}

#[test]
fn admin_is_the_only_generated_super_user() {
    let kafka = Dev::three(&["--security-protocol=SASL_PLAINTEXT", AUTHORIZER]);
    assert!(!creates_topic(&kafka.ready["client"]) && creates_topic(&kafka.ready["admin"]));
    assert!(!kafka.output.text(0).contains(kafka.ready["admin"]["password"].as_str().unwrap()));
}

#[test]
fn dev_rejects_security_options_that_conflict_or_lock_out_all_clients() {
    let (tls, ready) = ("--security-protocol=SSL", "--ready-json");
    let cases: [(&[&str], &str); 7] = [
        (&[tls, ready, "--sasl-mechanism=PLAIN"], "Use SASL_SSL"),
        (&[ready, "--sasl-mechanism=SCRAM"], "expected PLAIN, SCRAM-SHA-256"),
        (&[tls], "Add --ready-json or --steer loopback"),
        (&[tls, ready, AUTHORIZER], "Use --security-protocol SASL_SSL"),
        (&["--brokers=2", AUTHORIZER], "Use --security-protocol SASL_SSL"),
        (&[tls, ready, "--override=ssl.client.auth=required"], "does not generate client certificates"),
        (&[tls, ready, "--override=ssl.keystore.type=JKS"], "ssl.keystore.type is also set"),
    ];
    for (words, why) in cases {
        let mut dev = Command::new(setup::minikafka());
        let ended =
            dev.args(["dev", "--port=0", "--host=127.0.0.1", "--until-stdin-closes"]).args(words).output();
        let ended = ended.unwrap();
        let said = String::from_utf8([ended.stdout, ended.stderr].concat()).unwrap();
        assert!(!ended.status.success() && said.contains(why), "{words:?}: {said}");
    }
}
