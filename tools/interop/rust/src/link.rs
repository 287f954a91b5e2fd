//! Carries messages: over a connection of its own to each peer, and from whoever connects.
//!
//! A frame is its length in four bytes, its kind, and what it holds; ../../framing.ts is the same.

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
const QUESTION: u8 = 3;
const ANSWER: u8 = 4;

const LONGEST_FRAME: usize = 64 << 20;

type Addresses = Arc<Mutex<HashMap<u64, String>>>;

pub struct Links {
    id: u64,
    events: Sender<Event>,
    addresses: Addresses,
    peers: HashMap<u64, SyncSender<Message>>,
}

impl Links {
    pub fn new(id: u64, events: Sender<Event>) -> Links {
        Links { id, events, addresses: Addresses::default(), peers: HashMap::new() }
    }

    pub fn set_addresses(&self, addresses: HashMap<u64, String>) {
        self.addresses.lock().expect("a lock").extend(addresses);
    }

    /// Never waits: what does not fit into the queue is lost, and raft is told.
    pub fn send(&mut self, message: Message) {
        let to = message.to;
        let Links { id, events, addresses, .. } = self;
        let queue = self.peers.entry(to).or_insert_with(|| {
            let (queue, messages) = mpsc::sync_channel(4096);
            let carrier = Carrier { id: *id, to, events: events.clone(), addresses: addresses.clone() };
            thread::spawn(move || carrier.carry(&messages));
            queue
        });
        if let Err(mpsc::TrySendError::Full(message)) = queue.try_send(message) {
            let _ = self.events.send(Event::lost(&message));
        }
    }
}

/// Carries messages to one peer.
struct Carrier {
    id: u64,
    to: u64,
    events: Sender<Event>,
    addresses: Addresses,
}

impl Carrier {
    /// Writes what is queued, and connects again when that fails.
    fn carry(&self, messages: &Receiver<Message>) {
        let mut connection: Option<TcpStream> = None;
        for message in messages {
            if connection.is_none() {
                connection = self.dial().ok();
            }
            let bytes = message.write_to_bytes().expect("bytes");
            let is_written = connection.as_mut().is_some_and(|one| write_frame(one, MESSAGE, &bytes).is_ok());
            if !is_written {
                connection = None;
                let _ = self.events.send(Event::lost(&message));
                // Not at once again: whatever else is queued by then is lost as well.
                thread::sleep(Duration::from_millis(20));
            } else if message.get_msg_type() == MessageType::MsgSnapshot {
                let _ = self.events.send(Event::SnapshotSent { to: self.to });
            }
        }
    }

    fn dial(&self) -> io::Result<TcpStream> {
        let address = self.addresses.lock().expect("a lock").get(&self.to).cloned();
        let address: SocketAddr = address.unwrap_or_default().parse().map_err(io::Error::other)?;
        let mut connection = TcpStream::connect_timeout(&address, Duration::from_secs(1))?;
        connection.set_nodelay(true)?;
        write_frame(&mut connection, HELLO, &self.id.to_be_bytes())?;
        // Nothing comes back over it, except its end: what is written then goes nowhere.
        let mut end = connection.try_clone()?;
        thread::spawn(move || {
            let _ = io::copy(&mut end, &mut io::sink());
            let _ = end.shutdown(std::net::Shutdown::Both);
        });
        Ok(connection)
    }
}

/// Where an answer goes back to.
pub struct Asker {
    connection: Arc<Mutex<TcpStream>>,
    number: [u8; 4],
}

impl Asker {
    pub fn answer(&self, answer: &[u8]) {
        let mut connection = self.connection.lock().expect("a lock");
        let _ = write_frame(&mut connection, ANSWER, &[&self.number, answer].concat());
    }
}

pub fn accept(listener: &TcpListener, events: &Sender<Event>) {
    for connection in listener.incoming() {
        let (connection, events) = (connection.expect("a connection"), events.clone());
        thread::spawn(move || {
            let _ = serve(&connection, &events);
            let _ = connection.shutdown(std::net::Shutdown::Both);
        });
    }
}

/// Reads one connection: a hello, then messages and questions. Answers go back over the same connection.
fn serve(connection: &TcpStream, events: &Sender<Event>) -> io::Result<()> {
    let mut reader = io::BufReader::new(connection.try_clone()?);
    let writer = Arc::new(Mutex::new(connection.try_clone()?));
    let (kind, hello) = read_frame(&mut reader)?;
    if kind != HELLO || hello.len() != 8 {
        return Err(io::Error::other("no hello"));
    }
    loop {
        let (kind, body) = read_frame(&mut reader)?;
        let event = match (kind, body.split_first_chunk::<4>()) {
            (MESSAGE, _) => Event::Received(Box::new(Message::parse_from_bytes(&body)?)),
            (QUESTION, Some((number, question))) => {
                Event::Asked(question.to_vec(), Asker { connection: writer.clone(), number: *number })
            }
            _ => return Err(io::Error::other("a frame of an unknown kind")),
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
    let mut head = [0; 5];
    from.read_exact(&mut head)?;
    let length = u32::from_be_bytes([head[0], head[1], head[2], head[3]]) as usize;
    if !(1..=LONGEST_FRAME).contains(&length) {
        return Err(io::Error::other("a frame of an impossible length"));
    }
    let mut body = vec![0; length - 1];
    from.read_exact(&mut body)?;
    Ok((head[4], body))
}
