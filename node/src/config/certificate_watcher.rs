//! `certificate.reload.interval.ms`: reloads the keystores and truststores when their files change.
//!
//! The watcher compares file contents instead of modification times, because Kubernetes updates a mounted
//! Secret by switching a symlink. If new files are unusable, for example because only the key has been
//! written so far, the next check tries again.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use broker::ListenerStores;
use metadata::config::{BrokerConfig, Layers, StaticConfig};
use net::tasks::Tasks;
use net::tls::read_small_file;
use settings::providers;

/// Watches the files that `ssl.*` properties name, directly or through a config provider.
#[derive(Clone)]
pub(crate) struct CertificateWatcher {
    interval: Duration,
    /// The TLS and provider properties, with their placeholders.
    unresolved: BTreeMap<String, String>,
    loaded: Contents,
}

struct Listener {
    stores: ListenerStores,
    /// Whether nodes could connect to each other on this listener at startup. If so, new certificates are
    /// accepted only if nodes can still connect with them.
    joins_nodes: bool,
}

#[derive(Clone, PartialEq)]
struct Contents {
    properties: BTreeMap<String, String>,
    files: Vec<Option<Vec<u8>>>,
}

impl Contents {
    fn read(mut properties: BTreeMap<String, String>) -> Result<Self, String> {
        providers::resolve(&mut properties).map_err(|e| e.to_string())?;
        let paths = properties.iter().filter(|(key, _)| key.ends_with("store.location"));
        let files = paths.map(|(_, path)| read_small_file(path.trim()).ok()).collect();
        Ok(Self { properties, files })
    }
}

impl CertificateWatcher {
    /// Creates the watcher that `config` asks for, if any. `unresolved` has its properties with their
    /// placeholders.
    pub(crate) fn of(
        config: &StaticConfig,
        mut unresolved: BTreeMap<String, String>,
    ) -> Result<Option<Self>, String> {
        let interval_ms = BrokerConfig::of(&Layers::of(config)).certificate_reload_interval_ms;
        let interval = Duration::from_millis(interval_ms.unsigned_abs());
        if interval.is_zero() {
            return Ok(None);
        }

        unresolved.retain(|key, _| key.contains("ssl.") || key.starts_with("config.providers"));
        Ok(Some(Self { interval, loaded: Contents::read(unresolved.clone())?, unresolved }))
    }

    /// Watches until the current runtime shuts down.
    pub(crate) fn start(&self, listeners: &[ListenerStores]) {
        let fixed = StaticConfig::new(self.loaded.properties.clone());
        let watched = listeners.iter().map(|stores| {
            let trusts_itself = |fixed| stores.check_renewal(fixed, true).is_ok();
            let joins_nodes = stores.outgoing.is_some() && fixed.as_ref().is_ok_and(trusts_itself);
            Listener { stores: stores.clone(), joins_nodes }
        });
        Tasks::new().spawn(self.clone().run(watched.collect()));
    }

    async fn run(mut self, listeners: Arc<[Listener]>) {
        loop {
            tokio::time::sleep(self.interval).await;
            let listeners = listeners.clone();
            let check = tokio::task::spawn_blocking(move || {
                if let Err(error) = self.reload_if_changed(&listeners) {
                    tracing::error!("The old certificate stays in use: {error}");
                }
                self
            });
            let Ok(watcher) = check.await else { return };
            self = watcher;
        }
    }

    fn reload_if_changed(&mut self, listeners: &[Listener]) -> Result<(), String> {
        let contents = Contents::read(self.unresolved.clone())?;
        if contents == self.loaded {
            return Ok(());
        }
        let fixed = Arc::new(StaticConfig::new(contents.properties.clone()).map_err(|e| e.to_string())?);

        // Check all listeners before renewing any. Only the check of a listener between nodes includes a
        // trial handshake, which detects an expired or untrusted certificate. The other listeners would load
        // it unnoticed.
        for Listener { stores, joins_nodes } in listeners {
            stores
                .check_renewal(&fixed, *joins_nodes)
                .map_err(|e| format!("listener {}: {e}", stores.name))?;
        }

        // Remember the contents only after a complete renewal, so that the next check retries a failed one.
        if listeners.iter().all(|listener| listener.stores.renew(&fixed)) {
            self.loaded = contents;
        }
        Ok(())
    }
}
