//! Admin calls whose responses depend on the caller's permissions, or on the broker's release.

use client::{Acl, Client, ErrorCode, Operation, Principal, Resource, ResourceType};
use minikafka_tests::dev::Dev;
use minikafka_tests::needs::Need;
use minikafka_tests::node::{Node, Target};

use crate::{client_of, create};

#[tokio::test]
async fn each_config_result_belongs_to_its_resource_when_some_are_unauthorized() {
    let node = Node::fresh(
        Target::from_env(),
        &[
            ("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"),
            ("allow.everyone.if.no.acl.found", "true"),
        ],
    );
    let client = client_of(&node);
    let admin = client.admin();
    let only_ada = Acl::allow("User:ada", Operation::All, ResourceType::Topic, "secret");
    admin.create_acls(&[only_ada]).await.unwrap().all().unwrap();

    // Once the broker knows this topic, it has also applied the ACL.
    create(&client, "open", 1).await;
    client.producer().unwrap().send(client::Record::to("open")).await.unwrap().await.unwrap();

    let [secret, open] = ["secret", "open"].map(|name| Resource::Topic(name.to_owned()));
    let results = admin.describe_configs(&[secret.clone(), open.clone()]).await.unwrap();
    let codes = results.into_iter().map(|(resource, result)| (resource, result.err().and_then(|e| e.code())));
    assert_eq!(
        codes.collect::<Vec<_>>(),
        [(secret, Some(ErrorCode::TOPIC_AUTHORIZATION_FAILED)), (open, None)]
    );
}

#[tokio::test]
async fn broker_before_kafka_3_3_creates_tokens_only_for_the_caller() {
    Need::Minikafka.require();
    let kafka = Dev::start(&[
        "--apis=2.8",
        "--security-protocol=SASL_PLAINTEXT",
        "--override=delegation.token.secret.key=secret",
    ]);
    let mut builder = Client::builder();
    for (key, value) in kafka.ready["admin"]["java"].as_object().unwrap() {
        builder = builder.set(key, value.as_str().unwrap()).unwrap();
    }
    let admin = builder.build().unwrap().admin();

    let token = admin.create_delegation_token(None, &[], None).await.unwrap();
    assert_eq!(token.owner, Principal::user("admin"));

    let error = admin.create_delegation_token(Some(&Principal::user("ada")), &[], None).await.unwrap_err();
    assert!(error.to_string().contains("protocol version"), "{error}");
}
