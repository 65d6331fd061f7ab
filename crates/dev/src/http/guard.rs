//! Access control: who may read and who may modify the cluster through the control API.
//!
//! | | read | modify |
//! |---|---|---|
//! | this machine | yes | unless `--steer off` |
//! | another machine | yes | with `--steer all` |
//! | anybody, if the cluster has TLS, SASL or an authorizer | only with permission to modify | as above, but only if `--steer` is set explicitly |
//! | a cross-origin web page | no | no |

use hyper::header::{CONTENT_TYPE, HOST, HeaderName, ORIGIN};
use hyper::http::request::Parts;
use hyper::http::uri::Authority;
use hyper::{HeaderMap, Version};

use crate::cluster::route::JSON;
use crate::cluster::{Setup, Steer};
use crate::problem::Problem;

fn text<'a>(headers: &'a HeaderMap, name: &HeaderName) -> Option<&'a str> {
    headers.get(name).map(|value| value.to_str().unwrap_or_default())
}

/// Validates the Host header. If the request target is an absolute URL, its host replaces the header (RFC
/// 9112, section 3.2).
pub(super) fn normalize_host(head: &mut Parts) -> Result<(), Problem> {
    // The check is lenient, because some clients omit the brackets of an IPv6 address.
    let is_host = |host: &[u8]| host.iter().all(|byte| byte.is_ascii_graphic() && !b"@/".contains(byte));
    let target = head.uri.authority().map(Authority::as_str);
    let mut hosts = head.headers.get_all(HOST).iter();
    let is_valid = match (hosts.next(), hosts.next()) {
        (None, _) => head.version < Version::HTTP_11,
        (Some(host), second) => second.is_none() && is_host(host.as_bytes()),
    };
    if !is_valid || !target.is_none_or(|host| is_host(host.as_bytes())) {
        return Err(Problem::new(400, "the request must have exactly one valid Host header"));
    }
    if let Some(host) = target.and_then(|host| host.parse().ok()) {
        head.headers.insert(HOST, host);
    }
    Ok(())
}

/// Rejects requests that a browser sends on behalf of another site. The Host header is checked too, because
/// that site could point its own domain name at this address (DNS rebinding).
pub(super) fn check_origin(headers: &HeaderMap, is_own_host: impl Fn(&str) -> bool) -> Result<(), Problem> {
    let host = text(headers, &HOST).unwrap_or_default();
    if !is_own_host(host) {
        return Err(Problem::new(
            403,
            "the Host header must be an IP address or a name without dots, such as localhost",
        ));
    }
    let is_own = |origin: &str| origin.split_once("://").is_some_and(|(_, at)| at.eq_ignore_ascii_case(host));
    match text(headers, &ORIGIN).is_none_or(is_own) {
        true => Ok(()),
        false => Err(Problem::new(403, "the control API does not accept cross-origin requests")),
    }
}

pub(super) fn check_access(setup: &Setup, is_local: bool, is_write: bool) -> Result<(), Problem> {
    let why = match setup.steer {
        _ if !is_write && !setup.is_protected => return Ok(()),
        None if setup.is_protected => {
            "the control API is disabled because it would bypass the cluster's TLS, SASL or authorizer. Enable it with --steer loopback"
        }
        Some(Steer::Off) => "this request is not allowed with --steer off",
        None | Some(Steer::Loopback) if !is_local => {
            "this request came from another machine, which requires --steer all"
        }
        None | Some(Steer::Loopback | Steer::All) => return Ok(()),
    };
    Err(Problem::new(403, why))
}

/// Checks access to the Schema Registry. Writes need only read permission: without TLS, SASL or an
/// authorizer, anyone who can reach the port could write to the registry's topic anyway.
pub(super) fn check_registry_access(setup: &Setup, is_local: bool) -> Result<(), Problem> {
    check_access(setup, is_local, false).map_err(|_| {
        let remedy = if is_local { "--steer loopback" } else { "--steer all" };
        Problem::new(403, format!("the Schema Registry would bypass the cluster's TLS, SASL or authorizer, so it requires {remedy}"))
    })
}

/// Checks whether a client without read permission may use the dashboard anyway. The dashboard then reads the
/// cluster through a Kafka client without credentials.
///
/// This is allowed only for local clients. The dashboard's Kafka client connects from this machine, so ACLs
/// may allow it more than a remote client, and it can reach listeners that other machines cannot.
pub(super) fn check_client_view(is_local: bool) -> Result<(), Problem> {
    let why =
        "the cluster uses TLS, SASL or an authorizer, so access from another machine requires --steer all";
    if is_local { Ok(()) } else { Err(Problem::new(403, why)) }
}

/// Requires a JSON content type, which an HTML form on another site cannot send.
pub(super) fn check_content_type(headers: &HeaderMap) -> Result<(), Problem> {
    let content_type = text(headers, &CONTENT_TYPE).and_then(|content_type| content_type.split(';').next());
    match content_type.is_some_and(|content_type| content_type.trim().eq_ignore_ascii_case(JSON)) {
        true => Ok(()),
        false => Err(Problem::new(415, format!("send the header Content-Type: {JSON}"))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The settings that matter are the `--steer` option and whether the cluster is secured.
    #[test]
    fn control_api_access_depends_on_the_settings_and_the_client_address() {
        // The expected results are for: local read, local write, remote read, remote write.
        for (steer, is_protected, allowed) in [
            (None, false, [true, true, true, false]),
            (Some(Steer::Off), false, [true, false, true, false]),
            (Some(Steer::All), false, [true; 4]),
            (None, true, [false; 4]),
            (Some(Steer::Off), true, [false; 4]),
            (Some(Steer::Loopback), true, [true, true, false, false]),
            (Some(Steer::All), true, [true; 4]),
        ] {
            let setup = Setup { steer, is_protected, ..Setup::default() };
            let cases = [(true, false), (true, true), (false, false), (false, true)];
            assert_eq!(
                cases.map(|(is_local, is_write)| check_access(&setup, is_local, is_write).is_ok()),
                allowed,
                "{steer:?}"
            );
        }
    }
}
