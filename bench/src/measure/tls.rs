//! Measures what TLS costs: the same Produce requests on a plain connection, and on one with TLS.
//!
//! The client is one thread that writes a request when an answer comes. Its own encryption takes time too, but only the
//! server's processor time is measured.

use std::io::{self, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::sync::Arc;
use std::time::Instant;

use minikafka_tests::certificates::Authority;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, ServerName};
use rustls::{ClientConfig, ClientConnection, RootCertStore, StreamOwned};

use crate::cell::{SHAPES, now_ms};
use crate::frames::{Frames, KEPT};
use crate::plan::Plan;
use crate::server::{Server, Side};
use crate::topic::Topics;
use crate::turns::{self, Rounds};
use crate::usage::Span;

/// Open requests of the connection.
const IN_FLIGHT: usize = 5;
/// The most bytes of records in each half of a round.
const BYTES: usize = 512 << 20;
/// Requests that are not measured, at the start of a connection.
const WARM: usize = 500;

/// Measures new servers of all sides. The columns are those of [`crate::section::TLS`].
pub fn run(plan: &Plan, sides: &[Side]) -> io::Result<Rounds> {
    let authority = Authority::new();
    let config = Arc::new(trusting(&authority)?);
    let start = |side: &Side| Server::with_tls(*side, &authority);
    let servers: Vec<(Server, SocketAddr)> = sides.iter().map(start).collect::<io::Result<_>>()?;
    for (server, protected) in servers.iter().filter(|(server, _)| server.side.is_jvm()) {
        let warm = Instant::now() + plan.jvm_warm;
        while Instant::now() < warm {
            round(plan, server, *protected, &config)?;
        }
    }
    turns::run(servers.len(), 1, plan.rounds, |side| {
        let (server, protected) = &servers[side];
        round(plan, server, *protected, &config)
    })
}

fn trusting(authority: &Authority) -> io::Result<ClientConfig> {
    let certificate = CertificateDer::from_pem_file(authority.certificate()).map_err(io::Error::other)?;
    let mut roots = RootCertStore::empty();
    roots.add(certificate).map_err(io::Error::other)?;
    let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
    let config = ClientConfig::builder_with_provider(provider).with_safe_default_protocol_versions();
    Ok(config.map_err(io::Error::other)?.with_root_certificates(roots).with_no_client_auth())
}

fn round(
    plan: &Plan,
    server: &Server,
    protected: SocketAddr,
    config: &Arc<ClientConfig>,
) -> io::Result<Vec<f64>> {
    let connect = |address| {
        let socket = TcpStream::connect(address)?;
        socket.set_nodelay(true)?;
        io::Result::Ok(socket)
    };
    let plain = measure(plan, server, connect(server.address())?)?;
    let name = ServerName::try_from("localhost").map_err(io::Error::other)?;
    let tls = ClientConnection::new(config.clone(), name).map_err(io::Error::other)?;
    let tls = measure(plan, server, StreamOwned::new(tls, connect(protected)?))?;
    Ok(vec![tls.cpu_us, tls.cpu_us / plain.cpu_us, tls.wall_us, 1e3 / tls.wall_us, plain.cpu_us, tls.others])
}

/// The times of one request.
struct Cost {
    cpu_us: f64,
    wall_us: f64,
    /// Processors that were busy with other work.
    others: f64,
}

/// Writes batches to a new topic.
fn measure(plan: &Plan, server: &Server, mut stream: impl Read + Write) -> io::Result<Cost> {
    let (batch, _) = SHAPES[1].batch(now_ms());
    let mut topics = Topics::of(server)?;
    let topic = topics.create(1)?;
    let frames = Frames::produce(&topic, 1, &batch, plan.acks);
    let frame = [&frames.heads[0][..], &frames.body].concat();
    let mut answer = Vec::new();
    for _ in 0..IN_FLIGHT {
        stream.write_all(&frame)?;
    }
    let mut exchange = || {
        read_answer(&mut stream, &frames, &mut answer)?;
        stream.write_all(&frame)
    };
    for _ in 0..WARM {
        exchange()?;
    }
    let (span, began, mut count) = (Span::begin(server.pids()), Instant::now(), 0);
    while count < BYTES / batch.len() && began.elapsed() < plan.time {
        exchange()?;
        count += 1;
    }
    let wall = began.elapsed();
    let (used, others) = span.end(wall);
    for _ in 0..IN_FLIGHT {
        read_answer(&mut stream, &frames, &mut answer)?;
    }
    drop(stream);
    topics.delete(&topic)?;
    let each = |seconds: f64| seconds * 1e6 / count as f64;
    Ok(Cost { cpu_us: each(used.cpu.as_secs_f64()), wall_us: each(wall.as_secs_f64()), others })
}

fn read_answer(stream: &mut impl Read, frames: &Frames, answer: &mut Vec<u8>) -> io::Result<()> {
    answer.resize(4, 0);
    stream.read_exact(answer)?;
    let size = u32::from_be_bytes([answer[0], answer[1], answer[2], answer[3]]) as usize;
    answer.resize(4 + size, 0);
    stream.read_exact(&mut answer[4..])?;
    frames.check(answer.len(), &answer[..answer.len().min(KEPT)])
}
