//! Who may use a standalone registry: basic authentication and CORS.

use std::collections::BTreeMap;

use hyper::header::{self, HeaderValue};
use hyper::http::request::Parts;
use hyper::{HeaderMap, Method};
use security::jaas::{JaasEntry, JaasFile};

use crate::api::Response;
use crate::http::Users;

pub(crate) const METHOD: &str = "authentication.method";
pub(crate) const REALM: &str = "authentication.realm";
pub(crate) const ROLES: &str = "authentication.roles";
pub(crate) const OPEN_PATHS: &str = "authentication.skip.paths";
pub(crate) const CORS_ORIGINS: &str = "access.control.allow.origin";
pub(crate) const CORS_METHODS: &str = "access.control.allow.methods";
pub(crate) const CORS_HEADERS: &str = "access.control.allow.headers";

/// Jetty 12 has moved the class.
const LOGIN_MODULES: [&str; 2] = [
    "org.eclipse.jetty.jaas.spi.PropertyFileLoginModule",
    "org.eclipse.jetty.security.jaas.spi.PropertyFileLoginModule",
];

pub(crate) struct Access {
    /// `None` if no login is needed.
    users: Option<Users>,
    roles: Vec<String>,
    open_paths: Vec<String>,
    origins: Vec<String>,
    pub(crate) challenge: HeaderValue,
    methods: HeaderValue,
    headers: HeaderValue,
}

impl Access {
    /// `properties` has the defaults.
    pub(crate) fn new(
        properties: &BTreeMap<String, String>,
        jaas: impl Fn() -> Result<JaasFile, String>,
        warnings: &mut Vec<String>,
    ) -> Result<Self, String> {
        let realm = &properties[REALM];
        let users = match &*properties[METHOD].to_uppercase() {
            "" | "NONE" => None,
            "BASIC" => Some(users(realm, jaas()?.get(realm).map_or(&[], Vec::as_slice), warnings)?),
            other => return Err(format!("{METHOD}={other} is not supported. Use BASIC or NONE")),
        };

        let list = |key: &str| {
            properties[key]
                .split(',')
                .map(str::trim)
                .filter(|word| !word.is_empty())
                .map(str::to_owned)
                .collect()
        };
        let value = |key: &str, text: &str| {
            HeaderValue::from_str(text).map_err(|_| format!("{key} has a control character"))
        };
        Ok(Self {
            users,
            roles: list(ROLES),
            open_paths: list(OPEN_PATHS),
            origins: list(CORS_ORIGINS),
            challenge: value(REALM, &format!("Basic realm={realm:?}"))?,
            methods: value(CORS_METHODS, &properties[CORS_METHODS])?,
            headers: value(CORS_HEADERS, &properties[CORS_HEADERS])?,
        })
    }

    /// The response to a request that must not reach the API.
    pub(crate) fn intercept(&self, request: &Parts) -> Option<Response> {
        // A browser sends its preflight request without credentials.
        if request.method == Method::OPTIONS && self.allowed_origin(request).is_some() {
            return Some(Response { status: 200, body: "".into() });
        }

        let path = request.uri.path();
        let is_open = |pattern: &String| match pattern.strip_suffix("/*") {
            Some(prefix) => {
                path.strip_prefix(prefix).is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
            }
            None => path == pattern,
        };
        let users = self.users.as_ref().filter(|_| !self.open_paths.iter().any(is_open))?;

        let Some(roles) = users.authenticate(&request.headers) else {
            return Some(Response::error(401, "Unauthorized"));
        };
        let is_held = |required: &String| {
            required == "**" || roles.iter().any(|role| role == required || required == "*")
        };
        (!self.roles.iter().any(is_held))
            .then(|| Response::error(403, &format!("The user has none of the roles in {ROLES}")))
    }

    /// The CORS headers of the response.
    pub(crate) fn cors(&self, request: &Parts) -> HeaderMap {
        let Some(origin) = self.allowed_origin(request) else { return HeaderMap::new() };
        let mut headers = HeaderMap::from_iter([
            (header::ACCESS_CONTROL_ALLOW_ORIGIN, origin.clone()),
            (header::ACCESS_CONTROL_ALLOW_METHODS, self.methods.clone()),
            (header::ACCESS_CONTROL_ALLOW_HEADERS, self.headers.clone()),
            (header::VARY, HeaderValue::from_static("Origin")),
        ]);

        // With `*`, any site could otherwise use the password that a browser remembers.
        if self.users.is_none() || self.origins.iter().any(|named| named == origin) {
            headers.insert(header::ACCESS_CONTROL_ALLOW_CREDENTIALS, HeaderValue::from_static("true"));
        }
        headers
    }

    fn allowed_origin<'a>(&self, request: &'a Parts) -> Option<&'a HeaderValue> {
        request
            .headers
            .get(header::ORIGIN)
            .filter(|origin| self.origins.iter().any(|allowed| allowed == "*" || allowed == *origin))
    }
}

/// Reads the password file that the realm's JAAS section names.
fn users(realm: &str, section: &[JaasEntry], warnings: &mut Vec<String>) -> Result<Users, String> {
    let path = match section {
        [] => Err(
            "does not exist. Name its file with -Djava.security.auth.login.config in SCHEMA_REGISTRY_OPTS",
        ),
        [only] if LOGIN_MODULES.contains(&&*only.module) => {
            only.option("file").ok_or("needs the option file")
        }
        _ => Err("must have Jetty's PropertyFileLoginModule and nothing else"),
    };
    let path = path.map_err(|why| format!("{METHOD}=BASIC: the JAAS section {realm:?} of {REALM} {why}"))?;

    let bytes = net::tls::read_small_file(path).map_err(|error| format!("{path}: {error}"))?;
    let (users, unusable) =
        Users::from_entries(text::properties::read(&bytes).map_err(|error| format!("{path}: {error}"))?);
    if !unusable.is_empty() {
        warnings
            .push(format!("{path}: {unusable:?} cannot log in. A password must be plain text, OBF: or MD5:"));
    }
    Ok(users)
}
