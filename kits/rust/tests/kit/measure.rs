//! The suite of `tasks.sh measure`.

use std::time::{Duration, Instant};

use minikafka_kit::{Cluster, Result};

#[tokio::test]
#[ignore = "a measurement"]
async fn measure_the_cost_of_starting_a_cluster_for_each_test() -> Result<()> {
    let count: u32 = std::env::var("KIT_TESTS").map_or(200, |count| count.parse().unwrap());
    let (began, mut work) = (Instant::now(), Duration::ZERO);
    for _ in 0..count {
        let kafka = Cluster::builder().start().await?;
        let ready = Instant::now();
        kafka.topic("orders").await?;
        crate::round_trip(kafka.settings()).await;
        work += ready.elapsed();
    }
    let whole = began.elapsed();
    println!("rust: {count} tests in {whole:.2?}; the kit adds {:.1?} to each", (whole - work) / count);
    Ok(())
}
