//! The connections to one node, and its answers so far.

use std::fmt::Debug;
use std::io::{Read, Write};
use std::net::TcpStream;
use std::time::Duration;

use bytes::{Buf, BufMut, Bytes, BytesMut};
use protocol::request::{RequestHeader, parse_response_header};
use protocol::{Decodable, Encodable, Request, StrBytes};

use super::normal::Normal;
use crate::node::{Node, WAIT_TIMEOUT};
use crate::wait::within;

/// The longest wait for an answer.
const LIMIT: Duration = Duration::from_secs(5);

/// The answer to one request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ParityAnswer {
    /// The API, the version, and a description of the request.
    pub label: String,
    /// The answer in comparable form. `closed` or `silence` if there was none.
    pub text: String,
}

/// A node that gets the requests. Each lane is a connection; [`ParitySession::ask`] uses lane 0. A closed lane
/// connects again at its next use.
pub(crate) struct ParitySession {
    addresses: [String; 2],
    lanes: Vec<Option<TcpStream>>,
    normal: Normal,
    answers: Vec<ParityAnswer>,
    correlation_id: i32,
}

/// The lane to the controller's listener. All other lanes go to the broker's listener.
pub(crate) const CONTROLLER: usize = 3;

impl ParitySession {
    pub(crate) fn new(node: &Node) -> ParitySession {
        let directory = node.data().parent().expect("the data lies in the node's directory").to_path_buf();
        let properties = std::fs::read_to_string(directory.join("server.properties"))
            .expect("the node's properties can be read");
        let (_, controller) = properties.split_once(",CONTROLLER://").expect("the controller listens");
        let controller = controller.lines().next().unwrap_or_default().to_owned();
        let broker = node.bootstrap();
        let port = |address: &str| address.rsplit(':').next().unwrap_or_default().to_owned();
        let fixed = vec![
            (node.data().display().to_string(), "<data>".to_owned()),
            (format!("port: {}", port(&broker)), "port: <broker>".to_owned()),
            (format!("port: {}", port(&controller)), "port: <controller>".to_owned()),
            (format!("://127.0.0.1:{}", port(&broker)), "://<broker>".to_owned()),
            (format!("127.0.0.1:{}", port(&controller)), "<controller>".to_owned()),
        ];
        ParitySession {
            addresses: [broker, controller],
            lanes: (0..=CONTROLLER).map(|_| None).collect(),
            normal: Normal::new(fixed),
            answers: Vec::new(),
            correlation_id: 0,
        }
    }

    /// Gives an id a name. The name replaces the id in all later answers.
    pub(crate) fn name_id(&mut self, id: uuid::Uuid, name: &str) {
        self.normal.name(id, name);
    }

    pub(crate) fn into_answers(self) -> Vec<ParityAnswer> {
        self.answers
    }

    /// Sends a request on lane 0 and notes the answer.
    pub(crate) fn ask<R>(&mut self, version: i16, label: &str, request: &R) -> Option<R::Response>
    where
        R: Request + Encodable,
        R::Response: Decodable + Debug,
    {
        self.ask_with(version, label, request, |_| {})
    }

    /// Like [`ParitySession::ask`], but first calls `tidy`, which may sort lists without an order, or remove
    /// fields that are not compared.
    pub(crate) fn ask_with<R>(
        &mut self,
        version: i16,
        label: &str,
        request: &R,
        tidy: impl FnOnce(&mut R::Response),
    ) -> Option<R::Response>
    where
        R: Request + Encodable,
        R::Response: Decodable + Debug,
    {
        self.send(0, version, request);
        self.receive::<R>(0, version, label, tidy)
    }

    /// Sends a request on lane 0 until the answer is good enough to continue. Notes nothing.
    pub(crate) fn until<R>(
        &mut self,
        version: i16,
        request: &R,
        good: impl Fn(&R::Response) -> bool,
    ) -> R::Response
    where
        R: Request + Encodable,
        R::Response: Decodable + Debug,
    {
        let wait = within(WAIT_TIMEOUT).every(Duration::from_millis(20));
        wait.until_ok(&format!("{} v{version} gets the needed response", api::<R>()), || {
            self.send(0, version, request);
            match self.read::<R>(0, version) {
                Ok(answer) if good(&answer) => Ok(answer),
                other => Err(format!("{other:?}")),
            }
        })
    }

    /// Sends a request. [`ParitySession::receive`] reads its answer.
    pub(crate) fn send<R: Request + Encodable>(&mut self, lane: usize, version: i16, request: &R) {
        let mut body = BytesMut::new();
        request
            .encode(&mut body, version)
            .unwrap_or_else(|e| panic!("{} v{version} cannot be sent: {e}", api::<R>()));
        self.send_body(lane, R::KEY, version, &body);
    }

    /// Sends a request with any body.
    pub(crate) fn send_body(&mut self, lane: usize, key: i16, version: i16, body: &[u8]) {
        self.correlation_id += 1;
        let mut frame = BytesMut::new();
        RequestHeader::put(key, version, self.correlation_id, Some("parity"), &mut frame);
        frame.extend_from_slice(body);
        self.send_frame(lane, &frame);
    }

    /// Sends a frame and its size.
    pub(crate) fn send_frame(&mut self, lane: usize, frame: &[u8]) {
        let mut bytes = BytesMut::new();
        bytes.put_i32(frame.len() as i32);
        bytes.extend_from_slice(frame);
        self.send_bytes(lane, &bytes);
    }

    /// Sends bytes without any change.
    pub(crate) fn send_bytes(&mut self, lane: usize, bytes: &[u8]) {
        if self.lanes[lane].is_none() {
            let address = &self.addresses[usize::from(lane == CONTROLLER)];
            let stream = TcpStream::connect(address).expect("the node accepts");
            stream.set_read_timeout(Some(LIMIT)).expect("a timeout can be set");
            stream.set_nodelay(true).expect("an option can be set");
            self.lanes[lane] = Some(stream);
        }
        if let Some(stream) = &mut self.lanes[lane] {
            // If the node has closed the connection, the read of the answer will notice it.
            let _ = stream.write_all(bytes);
        }
    }

    /// Reads the answer to the lane's oldest open request, and notes it.
    pub(crate) fn receive<R>(
        &mut self,
        lane: usize,
        version: i16,
        label: &str,
        tidy: impl FnOnce(&mut R::Response),
    ) -> Option<R::Response>
    where
        R: Request,
        R::Response: Decodable + Debug,
    {
        let mut answer = self.read::<R>(lane, version);
        if let Ok(answer) = &mut answer {
            tidy(answer);
        }
        let text = match &answer {
            Ok(answer) => format!("{answer:?}"),
            Err(why) => why.clone(),
        };
        self.note(format!("{} v{version} {label}", api::<R>()), &text);
        answer.ok()
    }

    /// Notes a text that is not the answer to a generated request.
    pub(crate) fn note(&mut self, label: String, text: &str) {
        let text = self.normal.text(text);
        if text == "silence" || std::env::var_os("PARITY_TRACE").is_some() {
            println!("{label}: {} characters", text.len());
        }
        assert!(self.answers.iter().all(|a| a.label != label), "{label} is used twice");
        self.answers.push(ParityAnswer { label, text });
    }

    fn read<R>(&mut self, lane: usize, version: i16) -> Result<R::Response, String>
    where
        R: Request,
        R::Response: Decodable,
    {
        let frame = self.read_frame(lane)?;
        let (_, start) =
            parse_response_header(R::KEY, version, &frame).map_err(|_| "bad header".to_owned())?;
        let mut body = frame.slice(start..);
        let answer = R::Response::decode(&mut body, version).map_err(|e| format!("undecodable: {e}"))?;
        if body.has_remaining() {
            return Err(format!("{} bytes too many", body.remaining()));
        }
        Ok(answer)
    }

    /// The next frame of a lane, or the reason why there is none.
    pub(crate) fn read_frame(&mut self, lane: usize) -> Result<Bytes, String> {
        let result = self.try_read_frame(lane);
        if result.is_err() {
            self.lanes[lane] = None;
        }
        result.map_err(|e| {
            use std::io::ErrorKind::{TimedOut, WouldBlock};
            if matches!(e.kind(), TimedOut | WouldBlock) { "silence".to_owned() } else { "closed".to_owned() }
        })
    }

    fn try_read_frame(&mut self, lane: usize) -> std::io::Result<Bytes> {
        let Some(stream) = &mut self.lanes[lane] else { return Err(std::io::ErrorKind::NotConnected.into()) };
        let mut size = [0; 4];
        stream.read_exact(&mut size)?;
        let mut frame = vec![0; u32::from_be_bytes(size) as usize];
        stream.read_exact(&mut frame)?;
        Ok(Bytes::from(frame))
    }
}

/// The name of the API.
fn api<R>() -> &'static str {
    let path = std::any::type_name::<R>();
    path.rsplit("::").next().unwrap_or(path).trim_end_matches("Request")
}

/// Converts text for a message.
pub(crate) fn s(text: &str) -> StrBytes {
    StrBytes::from_string(text.to_owned())
}
