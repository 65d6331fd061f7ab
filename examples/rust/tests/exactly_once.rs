//! A processor writes each invoice once, even if its first transaction fails and a response is lost.

use minikafka_client::{Client, Producer, Received, Record};
use minikafka_kit::Cluster;

async fn write_invoices(orders: &[Received], producer: &Producer) -> minikafka_client::Result<()> {
    for order in orders {
        drop(producer.send(Record::to("invoices").value(order.value.as_deref().unwrap_or_default())).await?);
    }
    Ok(())
}

#[tokio::test]
async fn each_order_gets_one_invoice_despite_faults() -> Result<(), Box<dyn std::error::Error>> {
    let kafka = Cluster::builder().start().await?;
    kafka.topic("orders").partitions(1).await?;
    kafka.topic("invoices").partitions(1).await?;
    kafka.produce("orders", ["7", "8"]).await?;
    let rebalance = kafka.when("TxnOffsetCommit").times(1).fail("ILLEGAL_GENERATION").await?;
    let lost = kafka.when("EndTxn").times(1).lose_response().await?;

    let builder = Client::builder().bootstrap_servers(kafka.bootstrap()).group_id("billing");
    let client = builder.transactional_id("billing-1").build()?;
    let mut processor = client.processor(["orders"])?;
    assert_eq!(processor.process(write_invoices).await?, 2);
    processor.close().await?;

    let invoices = kafka.records("invoices").await?;
    assert_eq!(Vec::from_iter(invoices.iter().map(|invoice| invoice.value_text())), [Some("7"), Some("8")]);
    assert_eq!((rebalance.hits().await?, lost.hits().await?), (1, 1));
    Ok(())
}
