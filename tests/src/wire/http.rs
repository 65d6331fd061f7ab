//! A minimal HTTP client that opens a connection for each request.

use std::collections::BTreeMap;
use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::TcpStream;

use serde_json::Value;

use crate::node::WAIT_TIMEOUT;

/// An HTTP response.
#[derive(Debug, Clone)]
pub struct Response {
    /// The status code, such as 200.
    pub status: u16,
    /// The headers, with names in lower case.
    pub headers: BTreeMap<String, String>,
    /// The body.
    pub body: String,
}

/// Sends bytes without any change, and reads until the server closes the connection.
pub fn exchange(address: &str, request: &[u8]) -> io::Result<Response> {
    let (mut response, mut rest) = send(address, request)?;
    rest.read_to_string(&mut response.body)?;
    Ok(response)
}

/// Sends JSON, or no body for `Null`. Returns the status and the body, which is a string if it is not JSON.
pub(crate) fn call(address: &str, method: &str, path: &str, body: &Value) -> io::Result<(u16, Value)> {
    let response = exchange(address, json_request(method, path, body).as_bytes())?;
    Ok((response.status, serde_json::from_str(&response.body).unwrap_or(Value::String(response.body))))
}

/// Like [`call`], for a server that may leave the connection open. Reads `Content-Length` bytes of JSON.
pub(crate) fn call_by_length(address: &str, method: &str, path: &str, body: &Value) -> io::Result<Value> {
    let (response, rest) = send(address, json_request(method, path, body).as_bytes())?;
    let length = response.headers.get("content-length").and_then(|length| length.parse().ok());
    let length = length.ok_or_else(|| io::Error::other(format!("no Content-Length: {response:?}")))?;
    Ok(serde_json::from_reader(rest.take(length))?)
}

fn json_request(method: &str, path: &str, body: &Value) -> String {
    let body = if body.is_null() { String::new() } else { body.to_string() };
    format!(
        "{method} {path} HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\nContent-Type: application/json\r\n\
         Content-Length: {}\r\n\r\n{body}",
        body.len()
    )
}

/// Returns the response without its body, and the stream from which to read the body.
fn send(address: &str, request: &[u8]) -> io::Result<(Response, BufReader<TcpStream>)> {
    let mut stream = TcpStream::connect(address)?;
    stream.set_read_timeout(Some(WAIT_TIMEOUT))?;
    stream.write_all(request)?;

    let (mut reader, mut head) = (BufReader::new(stream), String::new());
    while !head.ends_with("\r\n\r\n") && reader.read_line(&mut head)? > 0 {}
    let response =
        parse_head(&head).ok_or_else(|| io::Error::other(format!("no HTTP response: {head:?}")))?;
    Ok((response, reader))
}

fn parse_head(head: &str) -> Option<Response> {
    let mut lines = head.strip_suffix("\r\n\r\n")?.split("\r\n");
    let status = lines.next()?.strip_prefix("HTTP/1.")?.split(' ').nth(1)?.parse().ok()?;
    let headers =
        lines.map(|line| line.split_once(':').map(|(n, v)| (n.to_lowercase(), v.trim().to_owned())));
    Some(Response { status, headers: headers.collect::<Option<_>>()?, body: String::new() })
}
