//! A complete small node on the crate raft, which joins a cluster of quorate nodes: `npm run interop`.
//!
//! It keeps its log on disk, carries messages over the framed socket of ../../framing.ts, and does what it is told on its
//! standard input, a line of JSON each: control.rs. What is committed is quorate's own envelope around a command: envelope.rs.

mod control;
mod envelope;
mod journal;
mod link;
mod machine;
mod node;
mod requests;

use std::{net::TcpListener, path::Path, sync::mpsc, thread, time::Duration};

pub struct Options {
    pub id: u64,
    pub listen: String,
    pub data: String,
    /// The first voters; none for a node that is to be added.
    pub voters: Vec<u64>,
    pub tick: Duration,
    pub heartbeat: usize,
    pub election: usize,
}

fn main() {
    let options = read_options();
    let path = Path::new(&options.data).join(format!("node-{}.journal", options.id));
    let mut journal = journal::Journal::open(&path).expect("a journal");
    if !options.voters.is_empty() {
        journal.bootstrap(&options.voters).expect("a journal that can be written");
    }
    let listener = TcpListener::bind(&options.listen).expect("an address to listen at");
    let port = listener.local_addr().expect("an address").port();
    let (events, inbox) = mpsc::channel();
    let links = link::Links::new(options.id, events.clone());
    let for_links = events.clone();
    thread::spawn(move || link::accept(&listener, &for_links));
    thread::spawn(move || control::read(&events));
    let mut node = node::Node::new(options, journal, links);
    control::say(&serde_json::json!({ "listening": port }));
    node.run(&inbox);
}

/// `--name=value`, as often as wanted.
fn read_options() -> Options {
    let words: Vec<String> = std::env::args().skip(1).collect();
    let value = |name: &str, usual: &str| -> String {
        let mut found = words.iter().filter_map(|word| word.strip_prefix(name)?.strip_prefix('='));
        found.next().unwrap_or(usual).to_owned()
    };
    let number = |name: &str, usual: &str| -> u64 { value(name, usual).parse().expect(name) };
    Options {
        id: number("--id", "0"),
        listen: value("--listen", "127.0.0.1:0"),
        data: value("--data", "."),
        voters: value("--voters", "").split(',').filter(|id| !id.is_empty()).map(|id| id.parse().expect("an id")).collect(),
        tick: Duration::from_millis(number("--tick-ms", "20")),
        heartbeat: number("--heartbeat", "5") as usize,
        election: number("--election", "25") as usize,
    }
}
