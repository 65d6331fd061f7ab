//! Reads the topics from a consumer's subscription.

use std::collections::BTreeSet;
use std::sync::Arc;

/// Reads the topic names of a `ConsumerProtocolSubscription`. This works for
/// any version, because all versions begin with the fields of version 0.
///
/// `None` if the bytes are not a subscription. The group then counts as subscribed to every topic.
pub(super) fn topics(mut bytes: &[u8]) -> Option<BTreeSet<Arc<str>>> {
    let version = i16::from_be_bytes(take(&mut bytes)?);
    if version < 0 {
        return None;
    }

    let count = u32::try_from(i32::from_be_bytes(take(&mut bytes)?)).ok()?;
    let mut topics = BTreeSet::new();
    for _ in 0..count {
        let length = usize::try_from(i16::from_be_bytes(take(&mut bytes)?)).ok()?;
        let (name, rest) = bytes.split_at_checked(length)?;
        topics.insert(Arc::from(std::str::from_utf8(name).ok()?));
        bytes = rest;
    }
    Some(topics)
}

fn take<const N: usize>(bytes: &mut &[u8]) -> Option<[u8; N]> {
    let (head, rest) = bytes.split_first_chunk::<N>()?;
    *bytes = rest;
    Some(*head)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn bytes(hex: &str) -> Vec<u8> {
        hex::decode(hex).unwrap()
    }

    /// These bytes were sent by the Java client 4.1.2.
    #[test]
    fn reads_the_subscription_of_the_java_client() {
        let sent = bytes("0003000000030006636f646563730005706c61696e000374786effffffff00000000ffffffffffff");
        let found: Vec<Arc<str>> = topics(&sent).unwrap().into_iter().collect();
        assert_eq!(found, ["codecs".into(), "plain".into(), "txn".into()]);
    }

    #[test]
    fn truncated_subscription_is_rejected() {
        let sent = bytes("0003000000030006636f646563730005706c61696e000374786effffffff00000000ffffffffffff");
        for length in 0..26 {
            assert_eq!(topics(&sent[..length]), None, "{length}");
        }
    }
}
