//! No order may be lost when its invoice cannot be written.

use super::billing::Billing;
use minikafka_kit::Cluster;

type Outcome = Result<(), Box<dyn std::error::Error>>;

/// Bills one order, and restarts the service after an error, as its supervisor would.
async fn bill_an_order(
    kafka: &Cluster,
    bill: impl AsyncFn(&mut Billing) -> minikafka_client::Result<()>,
) -> Outcome {
    kafka.topic("orders").partitions(1).await?;
    kafka.topic("invoices").await?;
    kafka.produce("orders", ["7"]).await?;

    let mut app = Billing::start(kafka.bootstrap())?;
    while bill(&mut app).await.is_err() && kafka.group("billing").info().await?.lag != Some(0) {
        app = app.restart(kafka.bootstrap()).await?;
    }
    let invoices = kafka.records("invoices").await?;
    assert!(invoices.iter().any(|invoice| invoice.value_text() == Some("7")), "order 7 has no invoice");
    assert_eq!(invoices.len(), 1);
    Ok(())
}

async fn an_invoice_fails(bill: impl AsyncFn(&mut Billing) -> minikafka_client::Result<()>) -> Outcome {
    let kafka = Cluster::builder().start().await?;
    kafka.when("Produce").times(1).fail("TOPIC_AUTHORIZATION_FAILED").await?;
    bill_an_order(&kafka, bill).await
}

#[tokio::test]
async fn an_order_is_billed() -> Outcome {
    bill_an_order(&Cluster::builder().start().await?, Billing::bill).await
}

#[tokio::test]
async fn an_order_is_billed_after_a_restart() -> Outcome {
    an_invoice_fails(Billing::bill).await
}

/// The bug. Without a fault, it does just what `Billing::bill` does.
async fn commit_before_the_work(app: &mut Billing) -> minikafka_client::Result<()> {
    let order = app.next_order().await?;
    app.commit().await?;
    app.write_invoice(&order).await
}

#[tokio::test]
async fn committing_before_processing_bills_the_order_if_nothing_fails() -> Outcome {
    bill_an_order(&Cluster::builder().start().await?, commit_before_the_work).await
}

#[tokio::test]
#[should_panic(expected = "order 7 has no invoice")]
async fn committing_before_processing_loses_the_order_if_the_invoice_fails() {
    an_invoice_fails(commit_before_the_work).await.unwrap();
}
