//! A small `curl`: scripts wait for a schema registry with it, and post connectors. The exit codes are those
//! of curl.

use std::ffi::OsString;
use std::fs;
use std::io::{self, Read, Write};
use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

use clap::Parser;

use super::http::{Request, Response, Tls, Url, basic_login, header};
use super::{connect, seconds};

const NO_CONNECTION: u8 = 7;
const HTTP_ERROR: u8 = 22;
const CANNOT_WRITE: u8 = 23;
const CANNOT_READ: u8 = 26;
const TIMED_OUT: u8 = 28;
const TOO_MANY_REDIRECTS: u8 = 47;
const NO_RESPONSE: u8 = 56;
const NOT_SUPPORTED: u8 = 2;

/// An exit code with its reason.
type Failure = (u8, String);

/// Send HTTP requests. This image supports only the curl options below
#[derive(Debug, Parser)]
#[command(name = "curl", args_override_self = true)]
struct Curl {
    /// Do not print errors
    #[arg(short, long)]
    silent: bool,
    /// Print errors even with -s
    #[arg(short = 'S', long)]
    show_error: bool,
    /// Fail if the status is 400 or more
    #[arg(short, long)]
    fail: bool,
    /// Include the response headers in the output
    #[arg(short, long)]
    include: bool,
    /// Fetch only the headers
    #[arg(short = 'I', long)]
    head: bool,
    /// Follow redirects
    #[arg(short = 'L', long)]
    location: bool,
    /// Ignored, as are -a, -l and --tlsv1.2
    #[arg(short, long, short_aliases = ['a', 'l'], alias = "tlsv1.2")]
    verbose: bool,
    #[command(flatten)]
    tls: Tls,
    /// Request method
    #[arg(short = 'X', long)]
    request: Option<String>,
    /// Request header; can be repeated
    #[arg(short = 'H', long)]
    header: Vec<String>,
    /// Request body, @FILE (newlines removed) or @- for standard input; can be repeated
    #[arg(short, long, allow_hyphen_values = true)]
    data: Vec<String>,
    /// Request body, or @FILE to send a file unchanged
    #[arg(long, conflicts_with = "data")]
    data_binary: Option<String>,
    /// Request body, in which @ has no special meaning
    #[arg(long, conflicts_with_all = ["data", "data_binary"])]
    data_raw: Option<String>,
    /// Credentials for basic authentication
    #[arg(short, long, value_name = "USER:PASSWORD")]
    user: Option<String>,
    /// Write the response to this file
    #[arg(short, long)]
    output: Option<PathBuf>,
    /// Print this text afterwards, replacing %{http_code} with the status
    #[arg(short, long)]
    write_out: Option<String>,
    /// Timeout for connecting and for the response
    #[arg(short, long, value_parser = seconds)]
    max_time: Option<Duration>,
    /// Timeout for connecting
    #[arg(long, value_parser = seconds)]
    connect_timeout: Option<Duration>,
    /// http://HOST:PORT/PATH, or with https; the last one decides the exit code
    #[arg(value_parser = Url::parse, required = true)]
    urls: Vec<Url>,
}

/// Runs the program.
pub fn run(args: Vec<OsString>) -> ExitCode {
    let mut curl = Curl::parse_from(args);
    let format = curl.write_out.as_deref().unwrap_or_default().replace("%{response_code}", "%{http_code}");
    if let Some(at) = format.replace("%{http_code}", "").find("%{") {
        let rest = &format.replace("%{http_code}", "")[at..];
        eprintln!("curl: -w {rest}: this image supports only %{{http_code}}");
        return ExitCode::from(NOT_SUPPORTED);
    }

    let body = curl.body();
    let mut code = ExitCode::SUCCESS;
    for url in &curl.urls {
        code = curl.report(body.clone().and_then(|body| curl.follow(url, body.as_deref())), &format);
        // As in curl, -o applies only to the first URL.
        curl.output = None;
    }
    code
}

impl Curl {
    fn report(&self, response: Result<Response, Failure>, format: &str) -> ExitCode {
        let status = response.as_ref().map_or(0, |response| response.status);
        let done = response.and_then(|response| self.print(&response));
        let end = format.replace("%{http_code}", &format!("{status:03}")).replace("\\n", "\n");
        // The reader of a pipe may have what it needs already.
        let _ = io::stdout().write_all(end.as_bytes());

        let Err((code, why)) = done else { return ExitCode::SUCCESS };
        if !self.silent || self.show_error {
            eprintln!("curl: ({code}) {why}");
        }
        ExitCode::from(code)
    }

    fn body(&self) -> Result<Option<Vec<u8>>, Failure> {
        let read = |text: &str, keeps_line_ends: bool| {
            let Some(path) = text.strip_prefix('@') else { return Ok(text.as_bytes().to_vec()) };
            let mut input = Vec::new();
            let read =
                if path == "-" { io::stdin().read_to_end(&mut input).map(|_| input) } else { fs::read(path) };
            let mut bytes = read.map_err(|e| (CANNOT_READ, format!("{path}: {e}")))?;
            bytes.retain(|byte| keeps_line_ends || !b"\r\n".contains(byte));
            Ok(bytes)
        };
        let parts = self.data.iter().map(|text| read(text, false));
        let parts = parts.chain(self.data_binary.iter().map(|text| read(text, true)));
        let mut parts = parts.collect::<Result<Vec<_>, Failure>>()?;
        parts.extend(self.data_raw.clone().map(String::into_bytes));
        Ok((!parts.is_empty()).then(|| parts.join(&b'&')))
    }

    /// Sends the request, and follows its redirects.
    fn follow(&self, first: &Url, mut body: Option<&[u8]>) -> Result<Response, Failure> {
        let mut url = first.clone();
        for _ in 0..50 {
            let response = self.send(&url, first, body)?;
            let is_followed = self.location && response.status / 100 == 3;
            let Some(next) = header(&response.head, "Location").filter(|_| is_followed) else {
                return Ok(response);
            };
            if next.starts_with('/') {
                url.path = next.to_owned();
            } else {
                url = Url::parse(next).map_err(|why| (NOT_SUPPORTED, format!("{next}: {why}")))?;
            }
            body = body.filter(|_| response.status >= 307);
        }
        Err((TOO_MANY_REDIRECTS, "Too many redirects".to_owned()))
    }

    fn send(&self, url: &Url, first: &Url, body: Option<&[u8]>) -> Result<Response, Failure> {
        let failed = |code: u8, e: io::Error| {
            let is_late = matches!(e.kind(), io::ErrorKind::TimedOut | io::ErrorKind::WouldBlock);
            (if is_late { TIMED_OUT } else { code }, format!("{} port {}: {e}", url.host, url.port))
        };

        let limit = self.max_time.filter(|limit| !limit.is_zero());
        let connect_timeout = self.connect_timeout.filter(|limit| !limit.is_zero()).or(limit);
        let stream = connect(&url.host, url.port, connect_timeout.unwrap_or(Duration::from_secs(300)));

        let method = match (&self.request, self.head, body) {
            (Some(method), ..) => method,
            (None, true, _) => "HEAD",
            (None, false, Some(_)) => "POST",
            (None, false, None) => "GET",
        };

        let mut headers = self.header.clone();
        headers.extend(self.user.as_deref().map(basic_login));
        // A login is only for the server that the user has named.
        if (url.is_https, &url.host, url.port) != (first.is_https, &first.host, first.port) {
            headers.retain(|line| header(line, "Authorization").or(header(line, "Cookie")).is_none());
        }

        let request = Request { method, url, headers, body };
        request
            .send(stream.map_err(|e| failed(NO_CONNECTION, e))?, &self.tls, limit)
            .map_err(|e| failed(NO_RESPONSE, e))
    }

    fn print(&self, response: &Response) -> Result<(), Failure> {
        if self.fail && response.status >= 400 {
            return Err((HTTP_ERROR, format!("The requested URL returned error: {}", response.status)));
        }
        let head = if self.include || self.head { response.head.as_bytes() } else { b"" };
        let text = [head, &response.body].concat();
        let written = match self.output.as_ref().filter(|path| path.as_os_str() != "-") {
            Some(path) => fs::write(path, text),
            None => io::stdout().write_all(&text),
        };
        written.map_err(|e| (CANNOT_WRITE, format!("Cannot write the response: {e}")))
    }
}
