//! A compile-time check that the future of every call is `Send`, so that it can be spawned.

use std::collections::BTreeMap;
use std::future::Future;
use std::time::Duration;

use crate::{
    Client, Election, NewTopic, OffsetAt, Rebalance, RebalanceListener, Record, Resource, Result,
    TopicPartition,
};

struct Idle;

impl RebalanceListener for Idle {
    async fn revoked(&mut self, rebalance: &Rebalance) {
        drop(rebalance.commit_offsets([(partition(), 1)]).await);
    }
}

fn partition() -> TopicPartition {
    TopicPartition::new("t", 0)
}

fn spawned(future: impl Future<Output = Result<()>> + Send + 'static) {
    drop(future);
}

fn some_client() -> Client {
    Client::builder().bootstrap_servers("localhost:1").build().expect("a client")
}

#[test]
fn admin_futures_implement_send() {
    macro_rules! each {
        ($($admin:ident => $call:expr;)+) => {$(
            let client = some_client();
            spawned(async move {
                let $admin = client.admin();
                let _ = $call.await;
                Ok(())
            });
        )+};
    }
    each! {
        admin => admin.describe_cluster();
        admin => admin.api_versions();
        admin => admin.describe_configs(&[Resource::Topic("t".to_owned())]);
        admin => admin.list_groups();
        admin => admin.describe_groups(&["g"]);
        admin => admin.describe_share_groups(&["g"]);
        admin => admin.delete_groups(&["g"]);
        admin => admin.list_offsets([(partition(), OffsetAt::Latest)]);
        admin => admin.delete_records([(partition(), 1)]);
        admin => admin.committed("g", None);
        admin => admin.alter_offsets("g", &BTreeMap::new());
        admin => admin.delete_offsets("g", &[partition()]);
        admin => admin.describe_log_dirs(1);
        admin => admin.elect_leaders(Election::Preferred, None);
        admin => admin.list_reassignments(None);
        admin => admin.alter_reassignments(&BTreeMap::new());
        admin => admin.list_topics();
        admin => admin.describe_topics(&["t"]);
        admin => admin.create_topics(&[NewTopic::new("t", 1, 1)]);
        admin => admin.delete_topics(&["t"]);
        admin => admin.create_partitions("t", 2, None);
        admin => admin.client().topic("t");
        admin => admin.create_acls(&[]);
        admin => admin.describe_acls(&Default::default());
        admin => admin.delete_acls(&Default::default());
        admin => admin.alter_quotas(&BTreeMap::new(), &[("k", None)]);
        admin => admin.describe_quotas(&BTreeMap::new());
        admin => admin.describe_scram_credentials(Some(&["u"]));
        admin => admin.describe_quorum();
        admin => admin.add_voter(1, uuid::Uuid::nil(), &[("n", "h", 1)]);
        admin => admin.describe_features();
        admin => admin.update_features(&[("f", 1)], crate::FeatureChange::Upgrade);
        admin => admin.list_transactions();
        admin => admin.describe_transaction("t");
        admin => admin.describe_producers(&[partition()]);
        admin => admin.eligible_leaders("t");
        admin => admin.remove_members("g", &[]);
        admin => admin.alter_share_starts("g", &BTreeMap::new());
    }
}

#[test]
fn producer_and_consumer_futures_implement_send() {
    let (client, other) = (some_client(), some_client());
    spawned(async move {
        let mut consumer = other.consumer()?;
        consumer.poll(Duration::ZERO).await?;
        consumer.recv().await?;
        consumer.subscribe_pattern("t.*")?;
        consumer.listen(Idle);
        consumer.commit_offsets([(partition(), 1)]).await?;
        consumer.commit().await?;
        consumer.close().await
    });
    spawned(async move {
        let producer = client.producer()?;
        producer.send(Record::to("t").value("v")).await?.await?;
        Ok(())
    });
}

#[test]
fn loops_of_the_library_implement_send() {
    async fn handle(_: &crate::Received) -> Result<()> {
        Ok(())
    }
    async fn write(_: &[crate::Received], _: &crate::Producer) -> Result<()> {
        Ok(())
    }

    let client = some_client();
    spawned(async move {
        let never = std::future::pending::<()>;
        let state = std::sync::Arc::new(String::new());
        client.consumer()?.run(never(), handle).await?;
        client
            .consumer()?
            .run(never(), async move |record| handle(record).await.map(|()| _ = state.len()))
            .await?;
        client.share_consumer(["t"])?.run(never(), handle).await?;
        client.processor(["t"])?.run(never(), write).await
    });
}
