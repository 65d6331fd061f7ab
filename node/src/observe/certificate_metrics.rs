//! The remaining life of the certificates that a node presents, and of the CAs that they lead to.

use std::collections::BTreeMap;

use broker::{ListenerStores, SourceTls, certificates_by_listener};
use net::tls::now_seconds;

use super::text::{Kind, Text};

/// Writes the families about certificates.
pub(super) fn write(text: &mut Text, listeners: &[ListenerStores], source: Option<&SourceTls>) {
    // Two certificates can have the same labels. The one that expires first is the one to know about.
    let mut samples = BTreeMap::new();
    for (listener, mut certificates) in certificates_by_listener(listeners, source) {
        certificates.sort_by_key(|one| one.lifetime.not_after);
        for one in certificates {
            let key = (listener, one.store.name(), one.lifetime.subject.clone());
            samples.entry(key).or_insert(one.lifetime);
        }
    }
    if samples.is_empty() {
        return;
    }

    let now = now_seconds();
    let help = "Time until a certificate expires, in seconds. Negative if it has expired.";
    let mut remaining = text.family("minikafka_certificate_remaining_seconds", Kind::Gauge, help);
    for ((listener, store, subject), lifetime) in &samples {
        let labels = [("listener", *listener), ("store", store), ("subject", subject)];
        remaining.sample(&labels, lifetime.not_after - now);
    }

    let help = "Length of a certificate's validity period, in seconds.";
    let mut whole = text.family("minikafka_certificate_lifetime_seconds", Kind::Gauge, help);
    for ((listener, store, subject), lifetime) in &samples {
        let labels = [("listener", *listener), ("store", store), ("subject", subject)];
        whole.sample(&labels, lifetime.not_after - lifetime.not_before);
    }
}
