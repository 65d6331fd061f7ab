//! Names the certificate behind a failed handshake, if the cause is its validity period.
//!
//! rustls derives its alert from the verifier's error, and the errors that give `certificate_expired` have no
//! room for a subject. So the verifier leaves the description in a thread-local variable.
//!
//! Invariant: [`explain`] runs directly after the call into rustls that has failed, on the same thread.

use std::cell::Cell;
use std::io;

use rustls::{AlertDescription, CertificateError, Error};
use security::lifetime::Lifetime;

use super::keys::{Keys, Store, now_seconds};

thread_local! {
    static REJECTED: Cell<Option<String>> = const { Cell::new(None) };
}

/// A handshake has failed because a certificate is expired or not yet valid.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub(crate) struct OutOfDate(String);

fn is_about_dates(error: &Error) -> bool {
    matches!(
        error,
        Error::InvalidCertificate(
            CertificateError::Expired
                | CertificateError::ExpiredContext { .. }
                | CertificateError::NotValidYet
                | CertificateError::NotValidYetContext { .. }
        )
    )
}

/// Notes which certificate of the peer's chain the verifier's `error` is about.
pub(super) fn note<'a>(error: &Error, chain: impl Iterator<Item = &'a [u8]>, now: i64) {
    if is_about_dates(error) {
        let invalid = chain.filter_map(Lifetime::of).find(|one| !one.is_valid(now));
        REJECTED.set(invalid.map(|one| format!("the peer's {}", one.describe(now))));
    }
}

/// Converts an error of rustls. `own` has the keys that this side presents.
pub(super) fn explain(error: Error, own: Option<&Keys>) -> io::Error {
    let cause = match &error {
        Error::AlertReceived(alert) => own.and_then(|own| of_own(*alert, own)),
        _ => REJECTED.take().filter(|_| is_about_dates(&error)),
    };
    match cause {
        Some(cause) => io::Error::new(io::ErrorKind::InvalidData, OutOfDate(cause)),
        None => io::Error::new(io::ErrorKind::InvalidData, error),
    }
}

/// Peers differ in the alert that they send for an expired certificate, so any alert leads to this check.
fn of_own(alert: AlertDescription, own: &Keys) -> Option<String> {
    let now = now_seconds();
    let mut presented = own.in_use().into_iter().filter(|one| one.store == Store::Keystore);
    match presented.find(|one| !one.lifetime.is_valid(now)) {
        Some(invalid) => {
            Some(format!("this side's own {} (received fatal alert: {alert:?})", invalid.lifetime.describe(now)))
        }
        None => (alert == AlertDescription::CertificateExpired).then(|| {
            format!(
                "received fatal alert: {alert:?}, although this side's certificate is valid. Check the clocks, and \
                 the CA in the peer's truststore"
            )
        }),
    }
}
