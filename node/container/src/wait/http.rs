//! One HTTP request without TLS, over a blocking socket.

use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::TcpStream;
use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;

/// The most bytes of an answer.
const MAX_ANSWER: u64 = 64 << 20;

/// The parts of an `http://` URL.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Url {
    pub(super) host: String,
    pub(super) port: u16,
    pub(super) path: String,
}

impl Url {
    pub(super) fn parse(text: &str) -> Result<Self, String> {
        let (scheme, rest) = text.split_once("://").unwrap_or(("http", text));
        if scheme != "http" {
            return Err(format!("{scheme} is not supported in this image; use http"));
        }
        let (address, path) = rest.split_at(rest.find(['/', '?']).unwrap_or(rest.len()));
        if address.contains('@') {
            return Err("pass the user and password as options, not in the URL".to_owned());
        }
        let (host, port) =
            address.rsplit_once(':').filter(|_| !address.ends_with(']')).unwrap_or((address, "80"));
        let port = port.parse().map_err(|_| format!("{port} is not a port"))?;
        Ok(Self { host: host.to_owned(), port, path: format!("/{}", path.strip_prefix('/').unwrap_or(path)) })
    }
}

/// A request.
pub(super) struct Request<'a> {
    pub(super) method: &'a str,
    pub(super) url: &'a Url,
    /// Lines such as `Accept: */*`.
    pub(super) headers: Vec<String>,
    pub(super) body: Option<&'a [u8]>,
}

/// A response.
pub(super) struct Response {
    pub(super) status: u16,
    /// The first line, the headers and the empty line.
    pub(super) head: String,
    pub(super) body: Vec<u8>,
}

/// The header for `user:password`.
pub(super) fn basic_login(login: &str) -> String {
    format!("Authorization: Basic {}", STANDARD.encode(login))
}

impl Request<'_> {
    /// Sends the request. `patience` is the longest silence of the server.
    pub(super) fn send(&self, mut stream: TcpStream, patience: Option<Duration>) -> io::Result<Response> {
        stream.set_read_timeout(patience)?;
        stream.set_write_timeout(patience)?;
        let Url { host, port, path } = self.url;
        let mut lines = vec![format!("{} {path} HTTP/1.1", self.method), "Connection: close".to_owned()];
        lines.extend(self.headers.iter().cloned());
        let mut defaults = vec![("Host", format!("{host}:{port}")), ("Accept", "*/*".to_owned())];
        if let Some(body) = self.body {
            defaults.push(("Content-Type", "application/x-www-form-urlencoded".to_owned()));
            defaults.push(("Content-Length", body.len().to_string()));
        }
        defaults.retain(|(name, _)| !self.headers.iter().any(|line| header(line, name).is_some()));
        lines.extend(defaults.iter().map(|(name, value)| format!("{name}: {value}")));
        stream.write_all((lines.join("\r\n") + "\r\n\r\n").as_bytes())?;
        stream.write_all(self.body.unwrap_or_default())?;
        read_response(BufReader::new(stream.take(MAX_ANSWER)), self.method != "HEAD")
    }
}

/// The value of a header with this name.
pub(super) fn header<'a>(lines: &'a str, name: &str) -> Option<&'a str> {
    let mut pairs = lines.lines().filter_map(|line| line.split_once(':'));
    pairs.find(|(found, _)| found.trim().eq_ignore_ascii_case(name)).map(|(_, value)| value.trim())
}

fn read_response(mut from: impl BufRead, has_body: bool) -> io::Result<Response> {
    let broken = || io::Error::other("the response is incomplete, too large, or not HTTP");
    let mut head = String::new();
    while !head.ends_with("\r\n\r\n") {
        if from.read_line(&mut head)? == 0 {
            return Err(broken());
        }
    }
    let status = head.split_whitespace().nth(1).and_then(|code| code.parse().ok()).ok_or_else(broken)?;
    let mut body = Vec::new();
    let mut take = |from: &mut dyn BufRead, length: u64| {
        if from.take(length).read_to_end(&mut body)? as u64 == length { Ok(()) } else { Err(broken()) }
    };
    if !has_body || [204, 304].contains(&status) {
        // The headers describe a body that is not sent.
    } else if header(&head, "Transfer-Encoding").is_some() {
        loop {
            let mut line = String::new();
            from.read_line(&mut line)?;
            let digits = line.split(';').next().unwrap_or_default().trim();
            match u64::from_str_radix(digits, 16).map_err(|_| broken())? {
                0 => break,
                length => take(&mut from, length)?,
            }
            from.read_line(&mut line)?;
        }
    } else if let Some(length) = header(&head, "Content-Length") {
        take(&mut from, length.parse().map_err(|_| broken())?)?;
    } else if from.read_to_end(&mut body)? as u64 + head.len() as u64 >= MAX_ANSWER {
        return Err(broken());
    }
    Ok(Response { status, head, body })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_url_has_defaults() {
        let parts = |text| Url::parse(text).map(|url| format!("{} {} {}", url.host, url.port, url.path));
        assert_eq!(parts("registry:8081").unwrap(), "registry 8081 /");
        assert_eq!(parts("http://[::1]/a?b=c:d").unwrap(), "[::1] 80 /a?b=c:d");
        assert_eq!(parts("https://a").unwrap_err(), "https is not supported in this image; use http");
    }

    #[test]
    fn a_body_ends_in_three_ways() {
        let body = |rest: &str| {
            let answer = format!("HTTP/1.1 200 OK\r\n{rest}");
            read_response(answer.as_bytes(), true).ok().map(|response| response.body)
        };
        assert_eq!(body("\r\nabc").unwrap(), b"abc");
        assert_eq!(body("content-length: 2\r\n\r\nabc").unwrap(), b"ab");
        assert_eq!(
            body("Transfer-Encoding: chunked\r\n\r\n1\r\na\r\n2;x\r\nbc\r\n0\r\n\r\n").unwrap(),
            b"abc"
        );
        assert_eq!(body("Content-Length: 4\r\n\r\nabc"), None);
        assert_eq!(body("Transfer-Encoding: chunked\r\n\r\n1\r\na\r\n"), None);
    }
}
