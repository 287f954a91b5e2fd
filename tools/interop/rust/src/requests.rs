//! What somebody waits for: commands until they are applied, reads until they may be answered.

use crate::control;
use crate::envelope;
use crate::link::Asker;
use raft::ReadState;
use std::cell::RefCell;
use std::collections::HashMap;
use std::rc::Rc;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

/// How long a request waits here. Whoever asked asks again.
const PATIENCE: Duration = Duration::from_secs(2);

/// Who has asked.
pub enum Whom {
    /// Somebody at the standard input, by the number of the order.
    Order(u64),
    /// A quorate node, that has asked for several at once: this is the so-manieth of them.
    Peer(Batch, usize),
}

/// What a quorate node has asked for at once. It is answered when it is known what came of all of it.
#[derive(Clone)]
pub struct Batch(Rc<RefCell<Parts>>);

struct Parts {
    asker: Asker,
    parts: Vec<Vec<u8>>,
    left: usize,
}

impl Batch {
    pub fn new(asker: Asker, count: usize) -> Batch {
        Batch(Rc::new(RefCell::new(Parts { asker, parts: vec![Vec::new(); count], left: count })))
    }

    pub fn end(&self, at: usize, part: Vec<u8>) {
        let mut all = self.0.borrow_mut();
        all.parts[at] = part;
        all.left -= 1;
        if all.left == 0 {
            all.asker.answer(&all.parts.concat());
        }
    }
}

struct Read {
    deadline: Instant,
    number: u64,
    key: String,
    /// What has to be applied first, as soon as the leader has said so.
    index: Option<u64>,
}

pub struct Requests {
    proposals: HashMap<String, (Instant, Whom)>,
    reads: HashMap<Vec<u8>, Read>,
    /// Tells the reads of this life from those of an earlier one.
    nonce: u64,
    count: u64,
}

impl Requests {
    pub fn new() -> Requests {
        let nonce = SystemTime::now().duration_since(UNIX_EPOCH).expect("a clock").as_nanos() as u64;
        Requests { proposals: HashMap::new(), reads: HashMap::new(), nonce, count: 0 }
    }

    pub fn proposed(&mut self, id: String, whom: Whom) {
        self.proposals.insert(id, (Instant::now() + PATIENCE, whom));
    }

    pub fn applied(&mut self, id: &str, index: u64, term: u64, count: u64) {
        match self.proposals.remove(id) {
            Some((_, Whom::Order(number))) => control::done(number, &count),
            Some((_, Whom::Peer(batch, at))) => {
                batch.end(at, envelope::answered(index, term, count.to_string().as_bytes()));
            }
            None => {}
        }
    }

    /// A read to ask raft about, by the context that is returned.
    pub fn read(&mut self, number: u64, key: String) -> Vec<u8> {
        self.count += 1;
        let context = [self.nonce.to_be_bytes(), self.count.to_be_bytes()].concat();
        self.reads.insert(context.clone(), Read { deadline: Instant::now() + PATIENCE, number, key, index: None });
        context
    }

    pub fn confirmed(&mut self, states: &[ReadState]) {
        for state in states {
            if let Some(read) = self.reads.get_mut(&state.request_ctx) {
                read.index = Some(state.index);
            }
        }
    }

    /// Answers the reads that what is applied is enough for.
    pub fn reached(&mut self, applied: u64, value_of: impl Fn(&str) -> String) {
        self.reads.retain(|_, read| {
            let is_done = read.index.is_some_and(|index| index <= applied);
            if is_done {
                control::done(read.number, &value_of(&read.key));
            }
            !is_done
        });
    }

    pub fn expire(&mut self) {
        let now = Instant::now();
        self.proposals.retain(|_, (deadline, whom)| {
            if *deadline < now {
                fail(whom, "it was not applied in time");
            }
            *deadline >= now
        });
        self.reads.retain(|_, read| {
            if read.deadline < now {
                control::failed(read.number, "no leader has confirmed the read in time");
            }
            read.deadline >= now
        });
    }
}

fn fail(whom: &Whom, why: &str) {
    match whom {
        Whom::Order(number) => control::failed(*number, why),
        Whom::Peer(batch, at) => batch.end(*at, envelope::unknown(why)),
    }
}
