//! Small programs that health checks and init containers call: `cub`, `dub` and `ub` of Confluent's images,
//! `nc`, `curl` and `getent`.
//!
//! Each has the part of its original that such scripts use. Any other command or option is refused by name.

mod cub;
mod curl;
mod http;
mod nc;

use std::ffi::OsString;
use std::io;
use std::net::{TcpStream, ToSocketAddrs};
use std::process::ExitCode;
use std::time::Duration;

pub use self::cub::run as cub;
pub use self::curl::run as curl;
pub use self::nc::run as nc;

/// `getent hosts NAME`, with which scripts wait for a name. The exit code is 2 if it does not resolve.
pub fn getent(args: Vec<OsString>) -> ExitCode {
    let args: Vec<_> = args.iter().skip(1).map(|word| word.to_string_lossy()).collect();
    let (database, name) = match &args[..] {
        [database, name] if ["hosts", "ahosts", "ahostsv4"].contains(&&**database) => (database, name),
        _ => {
            eprintln!("getent {}: this image supports only `getent hosts NAME`", args.join(" "));
            return ExitCode::FAILURE;
        }
    };
    let addresses = (&**name, 0).to_socket_addrs().into_iter().flatten();
    let found: Vec<_> = addresses.filter(|address| database != "ahostsv4" || address.is_ipv4()).collect();
    found.iter().for_each(|address| println!("{:<15} {name}", address.ip().to_string()));
    if found.is_empty() { ExitCode::from(2) } else { ExitCode::SUCCESS }
}

/// Connects to the first address of a host that accepts.
pub(crate) fn connect(host: &str, port: u16, connect_timeout: Duration) -> io::Result<TcpStream> {
    let mut last = io::Error::from(io::ErrorKind::NotFound);
    for address in (host.trim_matches(['[', ']']), port).to_socket_addrs()? {
        match TcpStream::connect_timeout(&address, connect_timeout) {
            Ok(stream) => return Ok(stream),
            Err(e) => last = e,
        }
    }
    Err(last)
}

/// Reads a time such as `5`, `0.5` or `5s`.
fn seconds(text: &str) -> Result<Duration, String> {
    let number = text.strip_suffix('s').unwrap_or(text).parse().ok();
    let time = number.and_then(|number| Duration::try_from_secs_f64(number).ok());
    time.ok_or_else(|| "expected a number of seconds".to_owned())
}
