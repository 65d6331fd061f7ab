//! Parses `http:` and `https:` URLs, and resolves redirects against them (RFC 3986, section 5.2).

use std::fmt;

use hyper::Uri;

/// The parts of a URL. `Debug` shows only the host and port, because the rest may contain a secret.
#[derive(Clone)]
pub(super) struct Location {
    pub(super) has_tls: bool,
    pub(super) host: String,
    pub(super) port: u16,
    /// The host and port as written, without any user name and password.
    pub(super) authority: String,
    /// The path and the query.
    pub(super) target: String,
}

impl fmt::Debug for Location {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.host, self.port)
    }
}

impl Location {
    pub(super) fn parse(url: &str) -> Option<Self> {
        let uri: Uri = url.trim().parse().ok()?;
        let has_tls = match uri.scheme_str()? {
            "http" => false,
            "https" => true,
            _ => return None,
        };
        Some(Self {
            has_tls,
            host: uri.host()?.trim_matches(['[', ']']).to_owned(),
            port: uri.port_u16().unwrap_or(if has_tls { 443 } else { 80 }),
            authority: uri.authority()?.as_str().rsplit('@').next()?.to_owned(),
            target: uri
                .query()
                .map_or_else(|| uri.path().to_owned(), |query| format!("{}?{query}", uri.path())),
        })
    }

    /// Returns whether scheme, host and port are the same.
    pub(super) fn has_origin_of(&self, other: &Self) -> bool {
        (self.has_tls, self.port) == (other.has_tls, other.port)
            && self.host.eq_ignore_ascii_case(&other.host)
    }

    /// Resolves a `Location` header against this URL. The error says why the redirect is not followed.
    pub(super) fn redirected(&self, reference: &str) -> Result<Self, &'static str> {
        let (scheme, authority) = (if self.has_tls { "https:" } else { "http:" }, &self.authority);
        let path = self.target.split('?').next().unwrap_or_default();
        let has_scheme = reference.split(['/', '?', '#']).next().is_some_and(|first| first.contains(':'));
        let url = match reference.as_bytes() {
            _ if has_scheme => reference.to_owned(),
            [b'/', b'/', ..] => format!("{scheme}{reference}"),
            [b'/', ..] => format!("{scheme}//{authority}{reference}"),
            [b'?', ..] => format!("{scheme}//{authority}{path}{reference}"),
            _ => format!("{scheme}//{authority}{}", beside(path, reference)),
        };

        match Self::parse(&url) {
            None => Err("redirects to a location that is not an http: or https: URL"),
            Some(next) if self.has_tls && !next.has_tls => {
                Err("redirects from https: to http:, which is not followed")
            }
            Some(next) => Ok(next),
        }
    }
}

/// Resolves `relative` against the directory of `path`.
fn beside(path: &str, mut relative: &str) -> String {
    fn parent(path: &str) -> &str {
        path.rsplit_once('/').map_or("", |(parent, _)| parent)
    }
    let mut dir = parent(path);
    while let Some((step @ ("." | ".."), rest)) = relative.split_once('/') {
        (dir, relative) = (if step == ".." { parent(dir) } else { dir }, rest);
    }
    format!("{dir}/{relative}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn redirect_location_is_resolved_against_the_request_url() {
        let base = Location::parse("https://ann:secret@a/b/c/d?q").unwrap();
        for (reference, expected, is_same_origin) in [
            ("e?x=a:b", "a/b/c/e?x=a:b", true),
            ("./../e#f", "a/b/e", true),
            ("../../../e", "a/e", true),
            ("?y", "a/b/c/d?y", true),
            ("/e", "a/e", true),
            ("https://A:443?y", "A:443/?y", true),
            ("https://a:444/e", "a:444/e", false),
            ("//other/e", "other/e", false),
            ("https://a@other/e", "other/e", false),
        ] {
            let next = base.redirected(reference).unwrap();
            assert_eq!(format!("{}{}", next.authority, next.target), expected);
            assert_eq!(next.has_origin_of(&base), is_same_origin, "{reference}");
        }
    }

    #[test]
    fn redirect_from_https_to_http_is_rejected() {
        let [plain, secure] = ["http://a:1/", "https://a:1/"].map(|url| Location::parse(url).unwrap());
        assert!(secure.redirected("http://a:1/").unwrap_err().contains("from https: to http:"));
        assert!(secure.redirected("file:/keys").unwrap_err().contains("not an http: or https: URL"));
        assert!(!plain.redirected("https://a:1/").unwrap().has_origin_of(&plain));
    }
}
