//! HTTP requests for `curl` and `cub`, with curl's URL syntax and default headers.

use std::io;
use std::net::TcpStream;
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use hyper::body::Bytes;
use hyper::header::HeaderName;
use net::tasks::block_on;
use net::tls::{TlsClient, TlsSettings};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

const MAX_RESPONSE_BYTES: usize = 64 << 20;

/// The parts of a URL.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Url {
    pub(super) is_https: bool,
    /// `user:password`.
    pub(super) login: Option<String>,
    pub(super) host: String,
    pub(super) port: u16,
    pub(super) path: String,
}

impl Url {
    pub(super) fn parse(text: &str) -> Result<Self, String> {
        let with_scheme = if text.contains("://") { text.to_owned() } else { format!("http://{text}") };
        let url = url::Url::parse(&with_scheme).map_err(|error| format!("the URL is not valid: {error}"))?;
        let (scheme @ ("http" | "https"), Some(port)) = (url.scheme(), url.port_or_known_default()) else {
            return Err(format!("{} is not supported in this image; use http or https", url.scheme()));
        };

        let login = &url[url::Position::BeforeUsername..url::Position::AfterPassword];
        let login = percent_encoding::percent_decode_str(login).decode_utf8_lossy().into_owned();
        Ok(Self {
            is_https: scheme == "https",
            login: Some(login).filter(|login| !login.is_empty()),
            host: url.host_str().unwrap_or_default().to_owned(),
            port,
            path: url[url::Position::BeforePath..url::Position::AfterQuery].to_owned(),
        })
    }
}

/// The options for HTTPS.
#[derive(Debug, Default, clap::Args)]
pub(super) struct Tls {
    /// Do not check the server's certificate
    #[arg(short = 'k', long, aliases = ["ignore_cert", "ignore-cert"])]
    insecure: bool,
    /// PEM file with the CA certificates to trust
    #[arg(long, value_name = "FILE")]
    cacert: Option<String>,
    /// PEM file with the client certificate
    #[arg(long, value_name = "FILE")]
    cert: Option<String>,
    /// PEM file with the key of the client certificate
    #[arg(long, value_name = "FILE", requires = "cert")]
    key: Option<String>,
}

impl Tls {
    fn client(&self) -> Result<TlsClient, String> {
        let read = |path: &String| text::read(path).map_err(|error| format!("{path}: {error}"));
        let chain = self.cert.as_ref().map(read).transpose()?;
        let key = self.key.as_ref().or(self.cert.as_ref()).map(read).transpose()?;

        let settings = TlsSettings::read(&|name| match name {
            "ssl.keystore.type" | "ssl.truststore.type" => Some("PEM".to_owned()),
            "ssl.keystore.certificate.chain" => chain.clone(),
            "ssl.keystore.key" => key.clone(),
            "ssl.truststore.location" => self.cacert.clone(),
            _ => None,
        })?;
        TlsClient::new(&if self.insecure { settings.accepting_any_server() } else { settings })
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
    pub(super) body: Bytes,
}

/// The header for `user:password`.
pub(super) fn basic_login(login: &str) -> String {
    format!("Authorization: Basic {}", STANDARD.encode(login))
}

impl Request<'_> {
    /// Sends the request, and waits at most `timeout` for the whole response.
    pub(super) fn send(
        &self,
        stream: TcpStream,
        tls: &Tls,
        timeout: Option<Duration>,
    ) -> io::Result<Response> {
        let request = self.build().map_err(io::Error::other)?;
        stream.set_nonblocking(true)?;

        let response = async {
            let stream = tokio::net::TcpStream::from_std(stream)?;
            if !self.url.is_https {
                return exchange(stream, request).await;
            }
            let client = tls.client().map_err(io::Error::other)?;
            exchange(client.connect(self.url.host.trim_matches(['[', ']']), stream).await?, request).await
        };
        block_on(async { tokio::time::timeout(timeout.unwrap_or(Duration::MAX), response).await? })?
    }

    fn build(&self) -> hyper::http::Result<hyper::Request<Bytes>> {
        let Url { host, port, path, login, .. } = self.url;
        // curl accepts these characters in a URL, and hyper does not.
        let path = path.replace('"', "%22").replace('<', "%3C").replace('>', "%3E").replace('`', "%60");
        let mut request =
            hyper::Request::builder().method(self.method).uri(path).header("Connection", "close");

        let mut defaults = vec![("Host", format!("{host}:{port}")), ("Accept", "*/*".to_owned())];
        defaults
            .extend(login.iter().map(|login| ("Authorization", format!("Basic {}", STANDARD.encode(login)))));
        if let Some(body) = self.body {
            defaults.push(("Content-Type", "application/x-www-form-urlencoded".to_owned()));
            defaults.push(("Content-Length", body.len().to_string()));
        }

        let lines = self.headers.iter().flat_map(|header| header.lines());
        for (name, value) in lines.filter_map(|line| line.split_once(':')) {
            // For example, quotes that no shell has removed. curl sends such a header, but hyper cannot.
            if HeaderName::from_bytes(name.trim().as_bytes()).is_err() {
                eprintln!("Warning: ignoring the header {name:?}, because its name is invalid");
                continue;
            }
            defaults.retain(|(default, _)| !default.eq_ignore_ascii_case(name.trim()));
            request = request.header(name.trim(), value.trim());
        }

        for (name, value) in defaults {
            request = request.header(name, value);
        }
        request.body(Bytes::copy_from_slice(self.body.unwrap_or_default()))
    }
}

async fn exchange(
    stream: impl AsyncRead + AsyncWrite + Send,
    request: hyper::Request<Bytes>,
) -> io::Result<Response> {
    let ((socket, writer), mut head) = (tokio::io::split(stream), Vec::new());
    let mut stream = tokio::io::join(HeadRecorder { socket, head: &mut head, status_line_start: 0 }, writer);
    let response = net::http::send(&mut stream, request, MAX_RESPONSE_BYTES).await?;

    let head = String::from_utf8_lossy(&head).into_owned();
    Ok(Response { status: response.status().as_u16(), head, body: response.into_body() })
}

/// The value of a header with this name.
pub(super) fn header<'a>(lines: &'a str, name: &str) -> Option<&'a str> {
    let mut pairs = lines.lines().filter_map(|line| line.split_once(':'));
    pairs.find(|(found, _)| found.trim().eq_ignore_ascii_case(name)).map(|(_, value)| value.trim())
}

/// Keeps a copy of the response's head. `curl -i` prints it as it was sent, but hyper converts header names to lower case.
struct HeadRecorder<'a, R> {
    socket: R,
    head: &'a mut Vec<u8>,
    /// Where the latest response starts in `head`. Interim responses, such as `100 Continue`, precede the final one.
    status_line_start: usize,
}

impl<R: AsyncRead + Unpin> AsyncRead for HeadRecorder<'_, R> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let start = buf.filled().len();
        let result = Pin::new(&mut self.socket).poll_read(cx, buf);
        for byte in &buf.filled()[start..] {
            if self.head.ends_with(b"\n\r\n") || self.head.ends_with(b"\n\n") {
                if !self.head[self.status_line_start..].starts_with(b"HTTP/1.1 1") {
                    break;
                }
                self.status_line_start = self.head.len();
            }
            self.head.push(*byte);
        }
        result
    }
}

#[cfg(test)]
mod tests {
    use std::io::Write;
    use std::net::TcpListener;

    use super::*;

    #[test]
    fn unusual_urls_and_headers_that_curl_accepts_are_accepted() {
        let url = Url::parse("host/`a`").unwrap();
        let headers = vec!["\"Accept: a/b\"".to_owned(), "A: b\r\nC: d".to_owned()];
        let request = Request { method: "GET", url: &url, headers, body: None }.build().unwrap();
        assert_eq!(request.uri().path(), "/%60a%60");
        for (name, value) in [("accept", "*/*"), ("a", "b"), ("c", "d")] {
            assert_eq!(request.headers()[name], value);
        }
    }

    #[test]
    fn response_head_includes_both_100_continue_and_the_final_response() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let stream = TcpStream::connect(listener.local_addr().unwrap()).unwrap();
        let (mut server, _) = listener.accept().unwrap();
        let head = "HTTP/1.1 100 Continue\r\n\r\nHTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\n";
        server.write_all(format!("{head}ok").as_bytes()).unwrap();
        let url = Url::parse("host").unwrap();
        let request = Request { method: "GET", url: &url, headers: Vec::new(), body: None };
        let response = request.send(stream, &Tls::default(), Some(Duration::from_secs(30))).unwrap();
        assert_eq!((response.status, response.head.as_str()), (200, head));
        assert_eq!(response.body, "ok");
    }

    #[test]
    fn url_defaults_to_http_port_80_and_the_root_path() {
        let parts = |text| Url::parse(text).map(|url| format!("{} {} {}", url.host, url.port, url.path));
        assert_eq!(parts("registry:8081").unwrap(), "registry 8081 /");
        assert_eq!(parts("http://[::1]/a?b=c:d").unwrap(), "[::1] 80 /a?b=c:d");
        assert_eq!(parts("https://ann:pw@a").unwrap(), "a 443 /");
    }
}
