//! A group in one thread, led by node 1; messages are handed over.

use raft::eraftpb::{Entry, Message};
use raft::storage::MemStorage;
use raft::{Config, RawNode, Ready, StateRole, Storage};

pub struct Load {
    pub nodes: u64,
    pub outstanding: u64,
    pub payload_bytes: usize,
    pub compact_every: u64,
    pub batch_append: bool,
    pub skip_bcast_commit: bool,
}

struct Member {
    raw: RawNode<MemStorage>,
    inbox: Vec<Message>,
    machine: Machine,
}

/// What is applied: up to which index, how many commands, and their bytes.
#[derive(Default)]
struct Machine {
    index: u64,
    commands: u64,
    bytes: u64,
}

pub struct Cluster {
    load: Load,
    members: Vec<Member>,
    proposed: u64,
}

impl Cluster {
    pub fn new(load: Load) -> Cluster {
        let voters: Vec<u64> = (1..=load.nodes).collect();
        let members = voters.iter().map(|id| member(*id, &voters, &load)).collect();
        let mut cluster = Cluster { load, members, proposed: 0 };
        cluster.members[0].raw.campaign().expect("a node that may stand");
        cluster.drain();
        assert!(cluster.members[0].raw.raft.state == StateRole::Leader, "node 1 was not elected");
        cluster
    }

    pub fn committed(&self) -> u64 {
        self.members[0].machine.commands
    }

    /// Keeps the proposals under way until so many more are committed.
    pub fn run(&mut self, entries: u64) {
        let goal = self.committed() + entries;
        while self.committed() < goal {
            while self.proposed - self.committed() < self.load.outstanding {
                let payload = self.payload(self.proposed);
                self.members[0].raw.propose(Vec::new(), payload).expect("a leader that takes it");
                self.proposed += 1;
            }
            self.round();
        }
    }

    /// Goes on until nothing is under way.
    pub fn drain(&mut self) {
        self.settle();
        if self.load.skip_bcast_commit {
            // The last commit travels with a heartbeat.
            self.members[0].raw.tick();
            self.settle();
        }
    }

    fn settle(&mut self) {
        while self.members.iter().any(|member| member.raw.has_ready()) {
            self.round();
        }
    }

    /// A new one for each entry, as a service would make it; it says which one it is.
    pub fn payload(&self, sequence: u64) -> Vec<u8> {
        let mut data = vec![0; self.load.payload_bytes];
        data[..4].copy_from_slice(&(sequence as u32).to_le_bytes());
        data
    }

    pub fn applied(&self) -> Vec<u64> {
        self.members.iter().map(|member| member.machine.commands).collect()
    }

    pub fn bytes(&self) -> Vec<u64> {
        self.members.iter().map(|member| member.machine.bytes).collect()
    }

    /// One Ready for each node, and delivery.
    fn round(&mut self) {
        for at in 0..self.members.len() {
            if self.members[at].raw.has_ready() {
                self.handle(at);
            }
        }
        for member in &mut self.members {
            for message in member.inbox.drain(..) {
                member.raw.step(message).expect("a message that fits");
            }
        }
    }

    fn handle(&mut self, at: usize) {
        let mut ready = self.members[at].raw.ready();
        // A leader writes at the same time as its followers (thesis §10.2.1).
        self.send(ready.take_messages());
        let member = &mut self.members[at];
        member.persist(&ready);
        member.machine.apply(&ready.take_committed_entries());
        self.send(ready.take_persisted_messages());
        let member = &mut self.members[at];
        let mut light = member.raw.advance(ready);
        if let Some(commit) = light.commit_index() {
            member.raw.mut_store().wl().mut_hard_state().set_commit(commit);
        }
        let messages = light.take_messages();
        member.machine.apply(&light.take_committed_entries());
        member.raw.advance_apply();
        member.compact(self.load.compact_every);
        self.send(messages);
    }

    fn send(&mut self, messages: Vec<Message>) {
        for message in messages {
            self.members[message.to as usize - 1].inbox.push(message);
        }
    }
}

fn member(id: u64, voters: &[u64], load: &Load) -> Member {
    let storage = MemStorage::new_with_conf_state((voters.to_vec(), vec![]));
    let config = Config {
        id,
        election_tick: 10,
        heartbeat_tick: 1,
        max_size_per_msg: 1 << 20,
        max_inflight_msgs: 256,
        check_quorum: true,
        pre_vote: true,
        batch_append: load.batch_append,
        skip_bcast_commit: load.skip_bcast_commit,
        ..Config::default()
    };
    let logger = slog::Logger::root(slog::Discard, slog::o!());
    let raw = RawNode::new(&config, storage, &logger).expect("a node");
    Member { raw, inbox: Vec::new(), machine: Machine::default() }
}

impl Member {
    fn persist(&mut self, ready: &Ready) {
        let mut storage = self.raw.mut_store().wl();
        storage.append(ready.entries()).expect("entries that follow the log");
        if let Some(state) = ready.hs() {
            storage.set_hardstate(state.clone());
        }
    }

    fn compact(&mut self, every: u64) {
        let first = self.raw.store().first_index().expect("a first index");
        if self.machine.index >= first + every {
            self.raw.mut_store().wl().compact(self.machine.index).expect("a log that reaches so far");
        }
    }
}

impl Machine {
    fn apply(&mut self, entries: &[Entry]) {
        for entry in entries {
            self.index = entry.index;
            // An entry without data is the one that a leader begins its term with.
            if entry.data.is_empty() {
                continue;
            }
            let sequence = u32::from_le_bytes(entry.data[..4].try_into().expect("four bytes"));
            assert!(sequence == self.commands as u32, "applied command {sequence} in the place of {}", self.commands);
            self.commands += 1;
            self.bytes += entry.data.len() as u64;
        }
    }
}
