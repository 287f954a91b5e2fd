//! Sends messages over one outbound connection per peer and serves inbound connections.
//!
//! The frame format is defined in ../../framing.ts.

use crate::node::Event;
use protobuf::Message as _;
use raft::eraftpb::{Message, MessageType};
use std::collections::HashMap;
use std::io::{self, Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::sync::mpsc::{self, Receiver, Sender, SyncSender};
use std::sync::{Arc, Mutex};
use std::{thread, time::Duration};

const HELLO: u8 = 1;
const MESSAGE: u8 = 2;
const REQUEST: u8 = 3;
const RESPONSE: u8 = 4;

const MAX_FRAME_BYTES: usize = 64 << 20;

type Addresses = Arc<Mutex<HashMap<u64, String>>>;

pub struct Transport {
    id: u64,
    events: Sender<Event>,
    addresses: Addresses,
    peers: HashMap<u64, SyncSender<Message>>,
}

impl Transport {
    pub fn new(id: u64, events: Sender<Event>) -> Transport {
        Transport { id, events, addresses: Addresses::default(), peers: HashMap::new() }
    }

    pub fn set_addresses(&self, addresses: HashMap<u64, String>) {
        self.addresses.lock().expect("mutex poisoned").extend(addresses);
    }

    /// Queues a message without blocking. If the queue is full, drops it and reports the peer as unreachable.
    pub fn send(&mut self, message: Message) {
        let to = message.to;
        let Transport { id, events, addresses, .. } = self;
        let queue = self.peers.entry(to).or_insert_with(|| {
            let (queue, messages) = mpsc::sync_channel(4096);
            let sender = PeerSender { id: *id, to, events: events.clone(), addresses: addresses.clone() };
            thread::spawn(move || sender.run(&messages));
            queue
        });
        if let Err(mpsc::TrySendError::Full(message)) = queue.try_send(message) {
            let _ = self.events.send(Event::dropped(&message));
        }
    }
}

struct PeerSender {
    id: u64,
    to: u64,
    events: Sender<Event>,
    addresses: Addresses,
}

impl PeerSender {
    /// Writes the queued messages and reconnects after an error.
    fn run(&self, messages: &Receiver<Message>) {
        let mut connection: Option<TcpStream> = None;
        for message in messages {
            if connection.is_none() {
                connection = self.dial().ok();
            }
            let bytes = message.write_to_bytes().expect("failed to encode message");
            let is_written = connection.as_mut().is_some_and(|stream| write_frame(stream, MESSAGE, &bytes).is_ok());
            if !is_written {
                connection = None;
                let _ = self.events.send(Event::dropped(&message));
                // Back off before the next attempt.
                thread::sleep(Duration::from_millis(20));
            } else if message.get_msg_type() == MessageType::MsgSnapshot {
                let _ = self.events.send(Event::SnapshotSent { to: self.to });
            }
        }
    }

    fn dial(&self) -> io::Result<TcpStream> {
        let address = self.addresses.lock().expect("mutex poisoned").get(&self.to).cloned();
        let address: SocketAddr = address.unwrap_or_default().parse().map_err(io::Error::other)?;
        let mut connection = TcpStream::connect_timeout(&address, Duration::from_secs(1))?;
        connection.set_nodelay(true)?;
        write_frame(&mut connection, HELLO, &self.id.to_be_bytes())?;
        // The peer sends nothing on this connection. Read only to detect that it closed.
        let mut reader = connection.try_clone()?;
        thread::spawn(move || {
            let _ = io::copy(&mut reader, &mut io::sink());
            let _ = reader.shutdown(std::net::Shutdown::Both);
        });
        Ok(connection)
    }
}

/// Sends the response to one request.
pub struct Responder {
    connection: Arc<Mutex<TcpStream>>,
    request_id: [u8; 4],
}

impl Responder {
    pub fn respond(&self, response: &[u8]) {
        let mut connection = self.connection.lock().expect("mutex poisoned");
        let _ = write_frame(&mut connection, RESPONSE, &[&self.request_id, response].concat());
    }
}

pub fn accept(listener: &TcpListener, events: &Sender<Event>) {
    for connection in listener.incoming() {
        let (connection, events) = (connection.expect("accept failed"), events.clone());
        thread::spawn(move || {
            let _ = serve(&connection, &events);
            let _ = connection.shutdown(std::net::Shutdown::Both);
        });
    }
}

/// Reads a hello frame, then messages and requests. Responses use the same connection.
fn serve(connection: &TcpStream, events: &Sender<Event>) -> io::Result<()> {
    let mut reader = io::BufReader::new(connection.try_clone()?);
    let writer = Arc::new(Mutex::new(connection.try_clone()?));
    let (kind, hello) = read_frame(&mut reader)?;
    if kind != HELLO || hello.len() != 8 {
        return Err(io::Error::other("expected a hello frame"));
    }
    loop {
        let (kind, body) = read_frame(&mut reader)?;
        let event = match (kind, body.split_first_chunk::<4>()) {
            (MESSAGE, _) => Event::Received(Box::new(Message::parse_from_bytes(&body)?)),
            (REQUEST, Some((request_id, request))) => {
                Event::Request(request.to_vec(), Responder { connection: writer.clone(), request_id: *request_id })
            }
            _ => return Err(io::Error::other("unknown frame kind")),
        };
        if events.send(event).is_err() {
            return Ok(());
        }
    }
}

fn write_frame(to: &mut TcpStream, kind: u8, body: &[u8]) -> io::Result<()> {
    let length = (1 + body.len() as u32).to_be_bytes();
    to.write_all(&[&length, [kind].as_slice(), body].concat())
}

fn read_frame(from: &mut impl Read) -> io::Result<(u8, Vec<u8>)> {
    let mut header = [0; 5];
    from.read_exact(&mut header)?;
    let length = u32::from_be_bytes([header[0], header[1], header[2], header[3]]) as usize;
    if !(1..=MAX_FRAME_BYTES).contains(&length) {
        return Err(io::Error::other("invalid frame length"));
    }
    let mut body = vec![0; length - 1];
    from.read_exact(&mut body)?;
    Ok((header[4], body))
}
