//! Reloads keystores and truststores when their files change, and warns about certificates that are about to
//! expire. Nodes, the Schema Registry and the dashboard all use this.
//!
//! The watcher compares file contents instead of modification times, because Kubernetes updates a mounted
//! Secret by switching a symlink. If new files are unusable, for example because only the key has been
//! written so far, the next check tries again.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use metadata::config::{BrokerConfig, Layers, StaticConfig};
use net::tasks::Tasks;
use net::tls::{now_seconds, read_small_file};
use settings::providers;

use super::renewal::{Properties, Renewable};

/// The property with the time between two checks of the files.
pub(crate) const INTERVAL_KEY: &str = "certificate.reload.interval.ms";
/// The time between two checks of the validity periods, if the files are not checked.
const IDLE_INTERVAL: Duration = Duration::from_secs(60);
/// The time after which a warning or an error that still applies is logged again.
const REMINDER_SECONDS: i64 = 24 * 60 * 60;

/// Watches the files that `ssl.*` properties name, directly or through a config provider.
pub(crate) struct CertificateWatcher {
    /// `None` if reloading is disabled.
    interval: Option<Duration>,
    /// The TLS properties that have placeholders, and the providers that resolve them.
    unresolved: Properties,
    loaded: Contents,
    warnings: Reminders,
    errors: Reminders,
}

#[derive(PartialEq)]
struct Contents {
    properties: Properties,
    files: Vec<Option<Vec<u8>>>,
}

impl Contents {
    fn read(mut properties: Properties, other_paths: &BTreeSet<String>) -> Self {
        properties.retain(|key, _| key.contains("ssl."));
        let paths = properties.iter().filter(|(key, _)| key.ends_with(".location"));
        let paths = paths.map(|(_, path)| path).chain(other_paths);
        let files = paths.map(|path| read_small_file(path.trim()).ok()).collect();
        Self { properties, files }
    }
}

/// The messages that apply at present, each with the time when it was last logged.
#[derive(Default)]
struct Reminders(BTreeMap<String, i64>);

impl Reminders {
    /// Returns those of the `current` messages that are new or due again.
    fn due(&mut self, current: BTreeSet<String>, now: i64) -> Vec<String> {
        self.0.retain(|message, logged| current.contains(message) && now - *logged < REMINDER_SECONDS);
        let due: Vec<String> = current.into_iter().filter(|message| !self.0.contains_key(message)).collect();
        self.0.extend(due.iter().map(|message| (message.clone(), now)));
        due
    }
}

impl CertificateWatcher {
    /// Reads the files, which must happen before they are loaded, so that no change is missed. `unresolved`
    /// has the properties as they were before their placeholders were resolved.
    ///
    /// # Errors
    ///
    /// The interval is invalid.
    pub(crate) fn of(properties: &Properties, mut unresolved: Properties) -> Result<Self, String> {
        let interval = properties.get_key_value(INTERVAL_KEY).map(|(key, ms)| (key.clone(), ms.clone()));
        let config = StaticConfig::new(interval.into_iter().collect()).map_err(|error| error.to_string())?;
        let interval_ms = BrokerConfig::of(&Layers::of(&config)).certificate_reload_interval_ms;

        unresolved.retain(|key, value| {
            (key.contains("ssl.") && value.contains("${")) || key.starts_with("config.providers")
        });
        Ok(Self {
            interval: (interval_ms > 0).then(|| Duration::from_millis(interval_ms.unsigned_abs())),
            unresolved,
            loaded: Contents::read(properties.clone(), &BTreeSet::new()),
            warnings: Reminders::default(),
            errors: Reminders::default(),
        })
    }

    /// Watches until the current runtime shuts down. Without TLS, there is no task.
    pub(crate) fn start(mut self, users: Vec<Box<dyn Renewable>>) {
        if !users.is_empty() {
            self.warn(&users);
            Tasks::new().spawn(self.run(users));
        }
    }

    async fn run(mut self, mut users: Vec<Box<dyn Renewable>>) {
        loop {
            tokio::time::sleep(self.interval.unwrap_or(IDLE_INTERVAL)).await;
            let check = tokio::task::spawn_blocking(move || {
                let error = self.interval.and_then(|_| self.reload_if_changed(&users).err());
                for error in self.errors.due(error.into_iter().collect(), now_seconds()) {
                    tracing::error!(
                        "The old certificate stays in use, for all listeners and connections: {error}"
                    );
                }
                self.warn(&users);
                (self, users)
            });
            let Ok(returned) = check.await else { return };
            (self, users) = returned;
        }
    }

    fn warn(&mut self, users: &[Box<dyn Renewable>]) {
        let now = now_seconds();
        let mut current = BTreeSet::new();
        for user in users {
            let notices = user.certificates().into_iter().filter_map(|one| one.notice(now));
            current.extend(notices.map(|notice| format!("{}: {notice}", user.name())));
        }

        for warning in self.warnings.due(current, now) {
            tracing::warn!("{warning}");
        }
    }

    fn reload_if_changed(&mut self, users: &[Box<dyn Renewable>]) -> Result<(), String> {
        let mut provided = self.unresolved.clone();
        providers::resolve(&mut provided).map_err(|error| error.to_string())?;
        let properties = self.loaded.properties.clone().into_iter().chain(provided).collect();
        let contents =
            Contents::read(properties, &users.iter().flat_map(|user| user.other_paths()).collect());
        if contents == self.loaded {
            return Ok(());
        }

        // Check all before renewing any. Not every user can tell that a certificate is untrusted, and those
        // that cannot would load it unnoticed.
        for user in users.iter().filter(|user| user.reloads()) {
            user.check(&contents.properties).map_err(|error| format!("{}: {error}", user.name()))?;
        }
        for user in users.iter().filter(|user| user.reloads()) {
            user.renew(&contents.properties).map_err(|error| format!("{}: {error}", user.name()))?;
            tracing::info!("{}: reloaded the keystore and truststore for new connections", user.name());
        }

        // Remember the contents only after a complete renewal, so that the next check retries a failed one.
        self.loaded = contents;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn message_is_logged_when_it_is_new_and_then_once_a_day() {
        let mut reminders = Reminders::default();
        let mut due = |message: &str, now| reminders.due(BTreeSet::from([message.to_owned()]), now).len();
        assert_eq!([due("a", 0), due("a", REMINDER_SECONDS - 1), due("a", REMINDER_SECONDS)], [1, 0, 1]);
        assert_eq!([due("b", REMINDER_SECONDS), due("a", REMINDER_SECONDS)], [1, 1]);
    }
}
