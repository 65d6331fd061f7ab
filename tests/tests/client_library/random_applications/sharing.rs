//! Members of a share group: every record is processed.

use client::Acknowledge;

use super::*;

#[test]
fn each_record_reaches_a_share_consumer() {
    for_each_seed(async |run| {
        run.produce().await;

        let processed = Processed::default();
        let member = |builder, random, stop| member(builder, random, stop, processed.clone());
        let is_done = async || processed.lock().unwrap().len() as u64 == RECORDS;
        run.run_members(&common_faults("ShareGroupHeartbeat", "ShareFetch"), member, is_done).await;
    });
}

async fn member(builder: ClientBuilder, mut random: Random, stop: CancellationToken, processed: Processed) {
    let mut consumer = builder.build().unwrap().share_consumer([INPUT]).unwrap();
    while !stop.is_cancelled() {
        let shared = match timeout(Duration::from_millis(random.between(0, 30)), consumer.recv()).await {
            Ok(Ok(shared)) => shared,
            Ok(Err(error)) => {
                assert_eq!(error.code(), Some(client::ErrorCode::GROUP_AUTHORIZATION_FAILED), "{error}");
                tokio::task::yield_now().await;
                continue;
            }
            Err(_) => continue,
        };

        work(&mut random).await;
        if shared.delivery_count == 1 && random.between(0, 20) == 0 {
            consumer.acknowledge(&shared, Acknowledge::Release);
        } else {
            processed.lock().unwrap().insert(number(&shared.record));
            consumer.acknowledge(&shared, Acknowledge::Accept);
        }
    }

    // The last acknowledgements can meet an injected fault.
    let _ = consumer.close().await;
}
