//! Loads the JWKS that verifies OAUTHBEARER tokens, from a file or a server.
//!
//! Invariants: authentication never waits for the server, and uses the latest key set, even if that is empty.
//! Old keys stay in use only while the server returns no valid set.

use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, SystemTime};
use std::{fs, io, thread};

use net::client::Backoff;
use net::http::Endpoint;
use net::tls::read_small_file;
use security::sasl::{KeySet, KeySource};
use tokio::sync::Notify;
use tokio::time::Instant;
use tokio_util::sync::{CancellationToken, DropGuard};

/// The minimum interval between refreshes. A token with an unknown key id triggers a refresh, so without this
/// limit, unauthenticated clients could flood the JWKS endpoint.
const MIN_REFRESH_INTERVAL: Duration = Duration::from_secs(10);

/// The error for an empty key set. It fails the startup, because no client could authenticate.
const NO_KEY: &str = "the JWKS contains no usable key";

/// A JWKS file, which is reloaded when it changes. While it cannot be read, all signed tokens are rejected.
pub(super) struct KeyFile {
    path: String,
    known: Mutex<LoadedKeys>,
}

#[derive(Default)]
struct LoadedKeys {
    /// The modification time and size of the file when it was last read.
    stamp: Option<(SystemTime, u64)>,
    keys: Arc<KeySet>,
    /// Why the file provides no keys. `None` if it provides some.
    problem: Option<String>,
}

impl KeyFile {
    pub(super) fn open(path: String) -> Result<Self, String> {
        let mut known = LoadedKeys::default();
        known.renew(&path);
        match known.problem {
            Some(problem) => Err(format!("{path}: {problem}")),
            None => Ok(Self { path, known: Mutex::new(known) }),
        }
    }
}

impl LoadedKeys {
    /// Rereads the file if it has changed. Returns whether `problem` has changed.
    fn renew(&mut self, path: &str) -> bool {
        let stamp = fs::metadata(path).and_then(|found| Ok((found.modified()?, found.len()))).ok();
        if stamp.is_some() && stamp == self.stamp {
            return false;
        }
        let bytes = read_small_file(path).map_err(|error| error.to_string());
        // After a read error, retry even if the file does not change, because errors such as too many open
        // files are transient.
        self.stamp = stamp.filter(|_| bytes.is_ok());
        let (keys, problem) =
            match bytes.and_then(|bytes| KeySet::parse(&bytes).map_err(|error| error.to_string())) {
                Ok(keys) if keys.is_empty() => (keys, Some(NO_KEY.to_owned())),
                Ok(keys) => (keys, None),
                Err(error) => (KeySet::default(), Some(error)),
            };
        self.keys = Arc::new(keys);
        std::mem::replace(&mut self.problem, problem) != self.problem
    }
}

impl KeySource for KeyFile {
    fn keys(&self) -> Arc<KeySet> {
        let mut known = self.known.lock().unwrap_or_else(PoisonError::into_inner);
        if known.renew(&self.path)
            && let Some(problem) = &known.problem
        {
            tracing::warn!("All signed tokens are refused: {}: {problem}", self.path);
        }
        known.keys.clone()
    }
}

/// A JWKS endpoint, which a dedicated thread polls.
pub(super) struct KeyServer {
    shared: Arc<Shared>,
    _running: DropGuard,
}

struct Shared {
    known: Mutex<Arc<KeySet>>,
    /// Notified when a token has an unknown key id.
    missing: Notify,
}

impl KeySource for KeyServer {
    fn keys(&self) -> Arc<KeySet> {
        self.shared.known.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    fn lacks(&self, _id: &str) {
        self.shared.missing.notify_one();
    }
}

/// The state of the polling thread.
struct JwksFetcher {
    endpoint: Endpoint,
    refresh: Duration,
    backoff: Backoff,
}

impl KeyServer {
    /// Fetches the keys, and starts refreshing them at the interval `refresh`. Blocks until the first fetch
    /// has finished.
    pub(super) fn open(endpoint: Endpoint, refresh: Duration, backoff: Backoff) -> Result<Self, String> {
        let shared = Arc::new(Shared { known: Mutex::default(), missing: Notify::new() });
        let running = CancellationToken::new();
        let (first, begun): (SyncSender<_>, Receiver<Result<(), String>>) = sync_channel(1);
        let fetcher = JwksFetcher { endpoint, refresh, backoff };

        // Retry the first fetch only for a limited time, so that an unreachable endpoint fails the startup.
        let (thread_shared, stop) = (shared.clone(), running.clone());
        let started = thread::Builder::new().name("token-keys".to_owned()).spawn(move || {
            let work = async {
                let got = fetcher.get(&thread_shared, Some(fetcher.backoff.max())).await;
                let is_usable = got.is_ok();
                // Ignore a send error: the node may have abandoned its startup.
                let _ = first.send(got);
                if is_usable {
                    fetcher.refresh_forever(&thread_shared).await;
                }
            };
            if let Ok(runtime) = runtime() {
                runtime.block_on(stop.run_until_cancelled(work));
            }
        });

        started.map_err(|error| error.to_string())?;
        begun.recv().map_err(|_| "cannot start the thread that fetches the JWKS".to_owned())??;
        Ok(Self { shared, _running: running.drop_guard() })
    }
}

fn runtime() -> io::Result<tokio::runtime::Runtime> {
    tokio::runtime::Builder::new_current_thread().enable_all().build()
}

impl JwksFetcher {
    /// Fetches and stores the keys, retrying until `timeout`. Only the first fetch has a timeout. A refresh
    /// retries forever.
    async fn get(&self, shared: &Shared, timeout: Option<Duration>) -> Result<(), String> {
        let begun = Instant::now();
        let mut backoff = self.backoff.clone();
        let mut failures = 0;
        loop {
            let response = self.endpoint.get().await.map_err(|error| error.to_string());
            let error = match response
                .and_then(|response| KeySet::parse(&response).map_err(|error| error.to_string()))
            {
                // An empty set is an error at startup. On a refresh it is accepted, so that revoked keys stop
                // working.
                Ok(keys) if keys.is_empty() && timeout.is_some() => NO_KEY.to_owned(),
                Ok(keys) => {
                    let mut known = shared.known.lock().unwrap_or_else(PoisonError::into_inner);
                    if keys.is_empty() && !known.is_empty() {
                        tracing::warn!("All signed tokens are refused: {:?}: {NO_KEY}", self.endpoint);
                    }
                    *known = Arc::new(keys);
                    return Ok(());
                }
                Err(error) => error,
            };

            // Back off, unless the timeout would expire first. Warn only once for each outage.
            failures += 1;
            let pause = backoff.pause_without_jitter();
            if timeout.is_some_and(|timeout| begun.elapsed() + pause >= timeout) {
                return Err(error);
            }
            if failures == 1 && timeout.is_none() {
                tracing::warn!("Cannot refresh the JWKS, so the previous keys stay in use: {error}");
            }
            tokio::time::sleep(pause).await;
        }
    }

    async fn refresh_forever(&self, shared: &Shared) {
        loop {
            let last_fetch = Instant::now();
            // Refresh when the interval has passed or a token has an unknown key id, but not too often.
            let _ = tokio::time::timeout(self.refresh, shared.missing.notified()).await;
            tokio::time::sleep_until(last_fetch + MIN_REFRESH_INTERVAL.min(self.refresh)).await;
            // Without a timeout, this returns only on success.
            let _ = self.get(shared, None).await;
        }
    }
}

#[cfg(test)]
mod tests {
    use std::io::{Read, Write};
    use std::net::TcpListener;

    use net::tls::TlsSettings;

    use super::*;

    const KEYS: &str = r#"{"keys": [{"kty": "OKP", "crv": "Ed25519", "kid": "a", "x": "AAAA"}]}"#;

    const MORE_KEYS: &str =
        r#"{"keys": [{"kty": "RSA", "n": "AAAA", "e": "AQAB"}, {"kty": "RSA", "n": "AAAB", "e": "AQAB"}]}"#;

    /// Answers each request with the next of these bodies.
    fn server(bodies: &'static [&'static str]) -> String {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let url = format!("http://{}/keys", listener.local_addr().unwrap());
        thread::spawn(move || {
            for body in bodies {
                let (mut socket, _) = listener.accept().unwrap();
                let _ = socket.read(&mut [0; 4096]).unwrap();
                write!(socket, "HTTP/1.1 200 OK\r\nContent-Length: {}\r\n\r\n{body}", body.len()).unwrap();
            }
        });
        url
    }

    fn open(url: &str, refresh_ms: u64) -> Result<KeyServer, String> {
        let endpoint = Endpoint::new(url, &TlsSettings::default(), Duration::from_secs(10)).unwrap();
        let backoff = Backoff::new(Duration::from_millis(1), Duration::from_millis(50));
        KeyServer::open(endpoint, Duration::from_millis(refresh_ms), backoff)
    }

    #[test]
    fn jwks_must_load_at_startup_and_is_refreshed_afterwards() {
        let keys = open(&server(&["", KEYS, MORE_KEYS]), 20).unwrap();
        let begun = std::time::Instant::now();
        while keys.keys().len() < 2 {
            assert!(begun.elapsed() < Duration::from_secs(20), "the keys are not renewed");
            thread::yield_now();
        }
        assert!(open(&server(&[]), 20).is_err());
    }

    #[test]
    fn keys_removed_from_the_jwks_endpoint_are_dropped() {
        let keys = open(&server(&[KEYS, r#"{"keys": []}"#]), 20).unwrap();
        let begun = std::time::Instant::now();
        while !keys.keys().is_empty() {
            assert!(begun.elapsed() < Duration::from_secs(20), "the old key stays");
            thread::yield_now();
        }
    }

    #[test]
    fn keys_removed_from_the_jwks_file_are_dropped() {
        let dir = tempfile::tempdir().unwrap();
        let path = format!("{}/keys", dir.path().display());
        fs::write(&path, KEYS).unwrap();
        let file = KeyFile::open(path.clone()).unwrap();
        let only_for_encryption = KEYS.replace(r#""kid""#, r#""use": "enc", "kid""#);
        for withdrawn in [Some(r#"{"keys": []}"#), Some(only_for_encryption.as_str()), Some(""), None] {
            withdrawn.map_or_else(|| fs::remove_file(&path), |text| fs::write(&path, text)).unwrap();
            assert_eq!(file.keys().len(), 0, "{withdrawn:?}");
            assert!(KeyFile::open(path.clone()).is_err(), "{withdrawn:?}");
            fs::write(&path, KEYS).unwrap();
            assert_eq!(file.keys().len(), 1);
        }
    }
}
