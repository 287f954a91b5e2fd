//! A single-threaded cluster led by node 1. Messages are moved, not serialized.

use raft::eraftpb::{Entry, Message};
use raft::storage::MemStorage;
use raft::{Config, RawNode, Ready, StateRole, Storage};

pub struct Load {
    pub nodes: u64,
    pub in_flight: u64,
    pub payload_bytes: usize,
    pub compact_every: u64,
    pub batch_append: bool,
    pub skip_bcast_commit: bool,
}

struct Member {
    raw: RawNode<MemStorage>,
    inbox: Vec<Message>,
    machine: StateMachine,
}

/// The applied index, and the number and total size of applied commands.
#[derive(Default)]
struct StateMachine {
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
        cluster.members[0].raw.campaign().expect("campaign failed");
        cluster.drain();
        assert!(cluster.members[0].raw.raft.state == StateRole::Leader, "node 1 was not elected");
        cluster
    }

    pub fn committed(&self) -> u64 {
        self.members[0].machine.commands
    }

    /// Proposes until at least `entries` more entries are committed.
    pub fn run(&mut self, entries: u64) {
        let goal = self.committed() + entries;
        while self.committed() < goal {
            while self.proposed - self.committed() < self.load.in_flight {
                let payload = self.payload(self.proposed);
                self.members[0].raw.propose(Vec::new(), payload).expect("proposal rejected");
                self.proposed += 1;
            }
            self.round();
        }
    }

    /// Runs until every node has applied all proposals.
    pub fn drain(&mut self) {
        self.settle();
        if self.load.skip_bcast_commit {
            // Followers learn the final commit index from a heartbeat.
            self.members[0].raw.tick();
            self.settle();
        }
    }

    fn settle(&mut self) {
        while self.members.iter().any(|member| member.raw.has_ready()) {
            self.round();
        }
    }

    /// Allocates a command that starts with its sequence number.
    fn payload(&self, sequence: u64) -> Vec<u8> {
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

    /// Handles one Ready per node, then delivers the messages.
    fn round(&mut self) {
        for i in 0..self.members.len() {
            if self.members[i].raw.has_ready() {
                self.handle(i);
            }
        }
        for member in &mut self.members {
            for message in member.inbox.drain(..) {
                member.raw.step(message).expect("step failed");
            }
        }
    }

    fn handle(&mut self, i: usize) {
        let mut ready = self.members[i].raw.ready();
        // The leader persists in parallel with its followers (thesis §10.2.1).
        self.send(ready.take_messages());
        let member = &mut self.members[i];
        member.persist(&ready);
        member.machine.apply(&ready.take_committed_entries());
        self.send(ready.take_persisted_messages());
        let member = &mut self.members[i];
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
    let raw = RawNode::new(&config, storage, &logger).expect("cannot create the node");
    Member { raw, inbox: Vec::new(), machine: StateMachine::default() }
}

impl Member {
    fn persist(&mut self, ready: &Ready) {
        let mut storage = self.raw.mut_store().wl();
        storage.append(ready.entries()).expect("append failed");
        if let Some(state) = ready.hs() {
            storage.set_hardstate(state.clone());
        }
    }

    fn compact(&mut self, every: u64) {
        let first = self.raw.store().first_index().expect("cannot read the first index");
        if self.machine.index >= first + every {
            self.raw.mut_store().wl().compact(self.machine.index).expect("compaction failed");
        }
    }
}

impl StateMachine {
    fn apply(&mut self, entries: &[Entry]) {
        for entry in entries {
            self.index = entry.index;
            // Skip the leader's no-op entry.
            if entry.data.is_empty() {
                continue;
            }
            let sequence = u32::from_le_bytes(entry.data[..4].try_into().expect("payload too short"));
            assert!(sequence == self.commands as u32, "expected command {}, got {sequence}", self.commands);
            self.commands += 1;
            self.bytes += entry.data.len() as u64;
        }
    }
}
