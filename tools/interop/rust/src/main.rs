//! A minimal raft-rs node that joins a cluster of quorate nodes in `npm run interop`.
//!
//! It persists its log (wal.rs), exchanges messages over TCP (transport.rs), uses RaftNode's entry and snapshot
//! encodings (envelope.rs), and is controlled by JSON lines on stdin (control.rs).

mod control;
mod envelope;
mod machine;
mod node;
mod requests;
mod transport;
mod wal;

use std::{net::TcpListener, path::Path, sync::mpsc, thread, time::Duration};

pub struct Options {
    pub id: u64,
    pub listen: String,
    pub data: String,
    /// The initial voters. Empty to join an existing cluster.
    pub voters: Vec<u64>,
    pub tick: Duration,
    pub heartbeat: usize,
    pub election: usize,
}

fn main() {
    let options = parse_options();
    let path = Path::new(&options.data).join(format!("node-{}.wal", options.id));
    let mut wal = wal::Wal::open(&path).expect("failed to open the WAL");
    if !options.voters.is_empty() {
        wal.bootstrap(&options.voters).expect("WAL write failed");
    }
    let listener = TcpListener::bind(&options.listen).expect("bind failed");
    let port = listener.local_addr().expect("no local address").port();
    let (events, inbox) = mpsc::channel();
    let transport = transport::Transport::new(options.id, events.clone());
    let transport_events = events.clone();
    thread::spawn(move || transport::accept(&listener, &transport_events));
    thread::spawn(move || control::read(&events));
    let mut node = node::Node::new(options, wal, transport);
    control::print_json(&serde_json::json!({ "listening": port }));
    node.run(&inbox);
}

/// Parses arguments of the form `--name=value`.
fn parse_options() -> Options {
    let args: Vec<String> = std::env::args().skip(1).collect();
    let value = |name: &str, default: &str| -> String {
        let mut found = args.iter().filter_map(|arg| arg.strip_prefix(name)?.strip_prefix('='));
        found.next().unwrap_or(default).to_owned()
    };
    let number = |name: &str, default: &str| -> u64 { value(name, default).parse().expect(name) };
    Options {
        id: number("--id", "0"),
        listen: value("--listen", "127.0.0.1:0"),
        data: value("--data", "."),
        voters: value("--voters", "").split(',').filter(|id| !id.is_empty()).map(|id| id.parse().expect("invalid voter id")).collect(),
        tick: Duration::from_millis(number("--tick-ms", "20")),
        heartbeat: number("--heartbeat", "5") as usize,
        election: number("--election", "25") as usize,
    }
}
