//! `nc HOST PORT`: a TCP client. The exit code is 0 if the port accepts the connection.
//!
//! The old images have three different programs of this name. Like two of them, this one closes its side at
//! the end of the input, and then reads until the server closes.

use std::ffi::OsString;
use std::io::{self, Read, Write};
use std::net::{Shutdown, TcpStream};
use std::process::ExitCode;
use std::time::Duration;

use clap::{ArgAction, Parser};

use super::{connect, seconds};

/// How long a connection may take without `-w`.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);

/// Connect to a TCP port, send standard input and print the response. This image supports only the nc options below
#[derive(Debug, Parser)]
#[command(name = "nc", args_override_self = true)]
struct Nc {
    /// Only connect, and send nothing
    #[arg(short)]
    zero: bool,
    /// Print verbose output
    #[arg(short, long, action = ArgAction::Count)]
    verbose: u8,
    /// Timeout for connecting and for each read
    #[arg(short, long, short_alias = 'i', value_name = "SECONDS", value_parser = seconds)]
    wait: Option<Duration>,
    /// After the input ends, exit once the server has been idle this long
    #[arg(short, value_name = "SECONDS", value_parser = seconds)]
    quit: Option<Duration>,
    /// Ignored, as are -N, -4 and -6
    #[arg(short, short_aliases = ['N', '4', '6'])]
    numeric: bool,
    /// The host
    host: String,
    /// The port
    port: u16,
}

/// Runs the program.
pub fn run(args: Vec<OsString>) -> ExitCode {
    let Nc { zero, verbose, wait, quit, host, port, .. } = Nc::parse_from(args);
    let wait = wait.filter(|wait| !wait.is_zero());
    let done = connect(&host, port, wait.unwrap_or(CONNECT_TIMEOUT)).and_then(|stream| {
        if verbose > 0 {
            // Scripts look for the word of their `nc`.
            eprintln!("{host} {port} open (Connected: succeeded!)");
        }
        if zero { Ok(()) } else { relay(stream, wait, quit) }
    });
    match done {
        Ok(()) => ExitCode::SUCCESS,
        Err(e) => {
            if verbose > 0 || !zero {
                eprintln!("{host} {port} closed: {e}");
            }
            ExitCode::FAILURE
        }
    }
}

fn relay(mut stream: TcpStream, wait: Option<Duration>, quit: Option<Duration>) -> io::Result<()> {
    stream.set_read_timeout(wait)?;
    let mut sending = stream.try_clone()?;
    // Errors of this side mean that the server has closed, which the other side sees too.
    std::thread::spawn(move || {
        let _ = io::copy(&mut io::stdin(), &mut sending);
        let _ = sending.shutdown(Shutdown::Write);
        if let Some(quit) = quit {
            std::thread::sleep(quit);
            let _ = sending.shutdown(Shutdown::Read);
        }
    });
    let (mut buffer, mut output) = ([0; 8192], io::stdout());
    // A server may end with a reset, or stay silent. The port was open all the same.
    while let Ok(length @ 1..) = stream.read(&mut buffer) {
        output.write_all(&buffer[..length])?;
        output.flush()?;
    }
    Ok(())
}
