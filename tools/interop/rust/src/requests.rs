//! Tracks pending proposals and reads.

use crate::control;
use crate::envelope;
use crate::transport::Responder;
use raft::ReadState;
use std::cell::RefCell;
use std::collections::HashMap;
use std::rc::Rc;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

const REQUEST_TIMEOUT: Duration = Duration::from_secs(2);

/// The source of a proposal, which receives its outcome.
pub enum Origin {
    /// The control request with this id.
    Control(u64),
    /// The entry at this position in a forwarded batch.
    Peer(Batch, usize),
}

/// The proposals of one forwarded request. The response is sent when each has an outcome.
#[derive(Clone)]
pub struct Batch(Rc<RefCell<BatchState>>);

struct BatchState {
    responder: Responder,
    outcomes: Vec<Vec<u8>>,
    remaining: usize,
}

impl Batch {
    pub fn new(responder: Responder, count: usize) -> Batch {
        Batch(Rc::new(RefCell::new(BatchState { responder, outcomes: vec![Vec::new(); count], remaining: count })))
    }

    pub fn complete(&self, i: usize, outcome: Vec<u8>) {
        let mut state = self.0.borrow_mut();
        state.outcomes[i] = outcome;
        state.remaining -= 1;
        if state.remaining == 0 {
            state.responder.respond(&state.outcomes.concat());
        }
    }
}

struct Read {
    deadline: Instant,
    request_id: u64,
    key: String,
    /// The index to apply before serving the read. `None` until the leader confirms the read.
    index: Option<u64>,
}

pub struct Requests {
    proposals: HashMap<String, (Instant, Origin)>,
    reads: HashMap<Vec<u8>, Read>,
    /// Keeps read contexts unique across restarts.
    nonce: u64,
    count: u64,
}

impl Requests {
    pub fn new() -> Requests {
        let nonce = SystemTime::now().duration_since(UNIX_EPOCH).expect("clock is before 1970").as_nanos() as u64;
        Requests { proposals: HashMap::new(), reads: HashMap::new(), nonce, count: 0 }
    }

    pub fn add_proposal(&mut self, id: String, origin: Origin) {
        self.proposals.insert(id, (Instant::now() + REQUEST_TIMEOUT, origin));
    }

    pub fn resolve(&mut self, id: &str, index: u64, term: u64, count: u64) {
        match self.proposals.remove(id) {
            Some((_, Origin::Control(request_id))) => control::respond(request_id, &count),
            Some((_, Origin::Peer(batch, i))) => {
                batch.complete(i, envelope::encode_applied(index, term, count.to_string().as_bytes()));
            }
            None => {}
        }
    }

    /// Registers a read and returns the context to pass to `read_index`.
    pub fn read(&mut self, request_id: u64, key: String) -> Vec<u8> {
        self.count += 1;
        let context = [self.nonce.to_be_bytes(), self.count.to_be_bytes()].concat();
        self.reads.insert(context.clone(), Read { deadline: Instant::now() + REQUEST_TIMEOUT, request_id, key, index: None });
        context
    }

    pub fn confirm_reads(&mut self, states: &[ReadState]) {
        for state in states {
            if let Some(read) = self.reads.get_mut(&state.request_ctx) {
                read.index = Some(state.index);
            }
        }
    }

    /// Completes the reads whose index has been applied.
    pub fn serve_reads(&mut self, applied: u64, value_of: impl Fn(&str) -> String) {
        self.reads.retain(|_, read| {
            let is_done = read.index.is_some_and(|index| index <= applied);
            if is_done {
                control::respond(read.request_id, &value_of(&read.key));
            }
            !is_done
        });
    }

    pub fn expire(&mut self) {
        let now = Instant::now();
        self.proposals.retain(|_, (deadline, origin)| {
            if *deadline < now {
                fail(origin, "proposal timed out");
            }
            *deadline >= now
        });
        self.reads.retain(|_, read| {
            if read.deadline < now {
                control::respond_error(read.request_id, "read timed out");
            }
            read.deadline >= now
        });
    }
}

fn fail(origin: &Origin, message: &str) {
    match origin {
        Origin::Control(request_id) => control::respond_error(*request_id, message),
        Origin::Peer(batch, i) => batch.complete(*i, envelope::encode_unknown(message)),
    }
}
