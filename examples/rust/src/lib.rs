//! Billing: reads orders, and writes an invoice for each.

use std::collections::HashSet;

use minikafka_client::{Client, Consumer, Producer, Received, Record, Result};

/// One run of the application. After an error it is stopped, and a new one goes on at the last commit.
pub struct Billing {
    orders: Consumer,
    invoices: Producer,
    /// Kafka delivers an order again if its commit fails. A real service keeps this set in its database.
    billed: HashSet<Vec<u8>>,
}

impl Billing {
    /// Joins the group `billing`.
    pub fn start(bootstrap: &str) -> Result<Self> {
        let client = Client::builder()
            .bootstrap_servers(bootstrap)
            .group_id("billing")
            .enable_auto_commit(false)
            .build()?;
        let mut orders = client.consumer()?;
        orders.subscribe(["orders"])?;
        Ok(Self { orders, invoices: client.producer()?, billed: HashSet::new() })
    }

    /// Bills the next order. The commit comes last: an order whose invoice has failed must be read again.
    pub async fn bill(&mut self) -> Result<()> {
        let order = self.next_order().await?;
        self.write_invoice(&order).await?;
        self.commit().await
    }

    /// Waits for an order.
    pub async fn next_order(&mut self) -> Result<Received> {
        self.orders.recv().await
    }

    /// Writes the invoice, and waits until Kafka has it.
    pub async fn write_invoice(&mut self, order: &Received) -> Result<()> {
        let number = order.value.as_deref().unwrap_or_default();
        if !self.billed.contains(number) {
            self.invoices.send(Record::to("invoices").value(number)).await?.await?;
            self.billed.insert(number.to_vec());
        }
        Ok(())
    }

    /// Tells Kafka that the orders so far are done.
    pub async fn commit(&mut self) -> Result<()> {
        self.orders.commit().await
    }

    /// Leaves the group, and starts again with new clients.
    pub async fn restart(self, bootstrap: &str) -> Result<Self> {
        self.orders.close().await?;
        Ok(Self { billed: self.billed, ..Self::start(bootstrap)? })
    }
}
