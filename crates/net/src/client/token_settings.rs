//! The settings that all sources of OAUTHBEARER tokens share.

use std::time::Duration;

use crate::Lookup;

/// The property with the URL of the token endpoint.
pub(super) const URL: &str = "sasl.oauthbearer.token.endpoint.url";
/// The request timeout if none is configured.
pub(super) const DEFAULT_REQUEST_TIMEOUT: Duration = Duration::from_secs(10);

pub(super) fn number<T: std::str::FromStr>(get: Lookup<'_>, key: &str, default: T) -> Result<T, String> {
    let text = get(key).filter(|text| !text.trim().is_empty());
    text.map_or(Ok(default), |text| text.trim().parse().map_err(|_| format!("{key}: {text} is not a number")))
}
