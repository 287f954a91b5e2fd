//! Tracks pending proposals and reads.

use crate::control;
use raft::ReadState;
use std::collections::HashMap;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

const REQUEST_TIMEOUT: Duration = Duration::from_secs(2);

struct Read {
    deadline: Instant,
    request_id: u64,
    key: String,
    /// The index to apply before serving the read. `None` until the leader confirms the read.
    index: Option<u64>,
}

pub struct Requests {
    /// The deadline and the control request id, by command id.
    proposals: HashMap<String, (Instant, u64)>,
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

    pub fn add_proposal(&mut self, id: String, request_id: u64) {
        self.proposals.insert(id, (Instant::now() + REQUEST_TIMEOUT, request_id));
    }

    pub fn resolve(&mut self, id: &str, count: u64) {
        if let Some((_, request_id)) = self.proposals.remove(id) {
            control::respond(request_id, &count);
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
        self.proposals.retain(|_, (deadline, request_id)| {
            if *deadline < now {
                control::respond_error(*request_id, "proposal timed out");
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
