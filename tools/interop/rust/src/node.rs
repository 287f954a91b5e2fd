//! Drives a RawNode from the event loop in `run`. Other threads communicate with it by sending an `Event`.

use crate::control::{self, ControlRequest};
use crate::machine::{Command, Machine};
use crate::requests::Requests;
use crate::transport::{Responder, Transport};
use crate::wal::Wal;
use crate::{envelope, Options};
use protobuf::Message as _;
use raft::eraftpb::{ConfChange, ConfChangeV2, ConfState, Entry, EntryType, Message, MessageType, Snapshot};
use raft::{Config, RawNode, ReadOnlyOption, SnapshotStatus, StateRole, Storage};
use std::sync::mpsc::{Receiver, RecvTimeoutError};
use std::time::Instant;

pub enum Event {
    Received(Box<Message>),
    /// The transport dropped a message.
    Dropped { to: u64, is_snapshot: bool },
    SnapshotSent { to: u64 },
    /// A quorate follower forwarded a request.
    Request(Vec<u8>, Responder),
    Control(ControlRequest),
}

impl Event {
    pub fn dropped(message: &Message) -> Event {
        Event::Dropped { to: message.to, is_snapshot: message.get_msg_type() == MessageType::MsgSnapshot }
    }
}

pub struct Node {
    options: Options,
    pub raw: RawNode<Wal>,
    pub machine: Machine,
    pub transport: Transport,
    pub requests: Requests,
    pub conf_state: ConfState,
    pub applied: u64,
    // Counters reported in the status.
    pub joint_configs: u64,
    pub snapshots_installed: u64,
}

impl Node {
    pub fn new(options: Options, wal: Wal, transport: Transport) -> Node {
        let snapshot = wal.latest_snapshot().clone();
        let config = Config {
            id: options.id,
            election_tick: options.election,
            heartbeat_tick: options.heartbeat,
            applied: snapshot.get_metadata().index,
            max_size_per_msg: 1 << 20,
            max_inflight_msgs: 256,
            // These match quorate's defaults. See docs/reference/interop.md.
            check_quorum: true,
            pre_vote: true,
            read_only_option: ReadOnlyOption::Safe,
            ..Config::default()
        };
        let logger = slog::Logger::root(slog::Discard, slog::o!());
        let raw = RawNode::new(&config, wal, &logger).expect("failed to create RawNode");
        let mut node = Node {
            options,
            raw,
            machine: Machine::default(),
            transport,
            requests: Requests::new(),
            conf_state: ConfState::default(),
            applied: 0,
            joint_configs: 0,
            snapshots_installed: 0,
        };
        if snapshot.get_metadata().index > 0 {
            node.restore(&snapshot);
        }
        node
    }

    pub fn run(&mut self, events: &Receiver<Event>) {
        let mut next_tick = Instant::now() + self.options.tick;
        loop {
            match events.recv_timeout(next_tick.saturating_duration_since(Instant::now())) {
                Ok(event) => self.handle_event(event),
                Err(RecvTimeoutError::Timeout) => {}
                Err(RecvTimeoutError::Disconnected) => return,
            }
            if Instant::now() >= next_tick {
                next_tick = Instant::now() + self.options.tick;
                self.raw.tick();
                self.requests.expire();
            }
            while self.raw.has_ready() {
                self.handle_ready();
            }
            self.snapshot_if_members_added();
        }
    }

    /// Keeps the snapshot usable for new members: a node rejects a snapshot whose configuration omits it.
    fn snapshot_if_members_added(&mut self) {
        let known = self.raw.store().latest_snapshot().get_metadata().get_conf_state();
        let mut members = self.conf_state.get_voters().iter().chain(self.conf_state.get_learners());
        if members.any(|id| !known.get_voters().contains(id) && !known.get_learners().contains(id)) {
            self.take_snapshot();
        }
    }

    fn handle_event(&mut self, event: Event) {
        match event {
            // Step errors, such as a response from a removed peer, are safe to ignore.
            Event::Received(message) => drop(self.raw.step(*message)),
            Event::Dropped { to, is_snapshot } => {
                self.raw.report_unreachable(to);
                if is_snapshot {
                    self.raw.report_snapshot(to, SnapshotStatus::Failure);
                }
            }
            Event::SnapshotSent { to } => self.raw.report_snapshot(to, SnapshotStatus::Finish),
            Event::Request(request, responder) => responder.respond(&self.handle_request(&request)),
            Event::Control(request) => control::handle(self, request),
        }
    }

    fn handle_ready(&mut self) {
        let mut ready = self.raw.ready();
        // A leader sends before it persists (thesis §10.2.1). Other messages must wait for the write.
        self.send(ready.take_messages());
        let snapshot = Some(ready.snapshot().clone()).filter(|snapshot| snapshot.get_metadata().index > 0);
        let written = self.raw.mut_store().write(ready.hs(), ready.entries(), snapshot.as_ref());
        written.expect("WAL write failed");
        self.send(ready.take_persisted_messages());
        if let Some(snapshot) = snapshot {
            self.restore(&snapshot);
            self.snapshots_installed += 1;
        }
        self.apply(&ready.take_committed_entries());
        self.requests.confirm_reads(&ready.take_read_states());
        let mut light = self.raw.advance_append(ready);
        if let Some(index) = light.commit_index() {
            self.raw.mut_store().commit(index);
        }
        self.send(light.take_messages());
        self.apply(&light.take_committed_entries());
        self.raw.advance_apply();
        self.requests.serve_reads(self.applied, |key| self.machine.get(key));
    }

    fn send(&mut self, messages: Vec<Message>) {
        for message in messages {
            self.transport.send(message);
        }
    }

    fn restore(&mut self, snapshot: &Snapshot) {
        self.conf_state = snapshot.get_metadata().get_conf_state().clone();
        self.applied = snapshot.get_metadata().index;
        self.machine.restore(snapshot.get_data());
    }

    fn apply(&mut self, entries: &[Entry]) {
        for entry in entries {
            match entry.get_entry_type() {
                EntryType::EntryNormal => {
                    if let Some(command) = envelope::decode_entry(&entry.data).expect("invalid entry") {
                        let (id, count) = self.machine.apply(command);
                        self.requests.resolve(&id, count);
                    }
                }
                EntryType::EntryConfChange => {
                    let change = ConfChange::parse_from_bytes(&entry.data).expect("malformed conf change");
                    let state = self.raw.apply_conf_change(&change).expect("failed to apply conf change");
                    self.set_conf_state(state);
                }
                EntryType::EntryConfChangeV2 => {
                    let change = ConfChangeV2::parse_from_bytes(&entry.data).expect("malformed conf change");
                    let state = self.raw.apply_conf_change(&change).expect("failed to apply conf change");
                    self.set_conf_state(state);
                }
            }
            self.applied = entry.index;
        }
    }

    fn set_conf_state(&mut self, state: ConfState) {
        if !state.get_voters_outgoing().is_empty() {
            self.joint_configs += 1;
        }
        self.conf_state = state;
    }

    /// Snapshots the applied state, compacts the log and returns the snapshot index.
    pub fn take_snapshot(&mut self) -> u64 {
        let latest_snapshot = self.raw.store().latest_snapshot().get_metadata().index;
        if latest_snapshot >= self.applied {
            return latest_snapshot;
        }
        let mut snapshot = Snapshot::default();
        snapshot.set_data(self.machine.snapshot().into());
        snapshot.mut_metadata().index = self.applied;
        snapshot.mut_metadata().term = self.raw.store().term(self.applied).expect("applied entry is missing");
        snapshot.mut_metadata().set_conf_state(self.conf_state.clone());
        self.raw.mut_store().write_snapshot(snapshot).expect("WAL write failed");
        self.applied
    }

    /// Submits a command for a control request. On a follower, raft forwards it to the leader.
    pub fn propose(&mut self, bytes: &[u8], request_id: u64) -> Result<(), String> {
        let command: Command = serde_json::from_slice(bytes).map_err(|error| error.to_string())?;
        self.raw.propose(Vec::new(), envelope::encode_command(bytes)).map_err(|error| error.to_string())?;
        self.requests.add_proposal(command.id, request_id);
        Ok(())
    }

    /// Appends the entries that a quorate follower forwarded, and refuses all other requests.
    fn handle_request(&mut self, request: &[u8]) -> Vec<u8> {
        let Some((term, entries)) = envelope::decode_propose(request) else {
            return envelope::encode_refusal("invalid-conf-change", "this node serves only propose requests");
        };
        // The follower submits the entries again once it applies a later term, so no other term may append them.
        if self.raw.raft.state != StateRole::Leader || self.raw.raft.term != term {
            return envelope::encode_refusal("not-leader", &format!("this node is not the leader of term {term}"));
        }
        // One message appends either all entries or none.
        let mut message = Message { from: self.options.id, ..Message::default() };
        message.set_msg_type(MessageType::MsgPropose);
        message.entries = entries.iter().map(|data| Entry { data: data.to_vec().into(), ..Entry::default() }).collect();
        let index = self.raw.raft.raft_log.last_index() + 1;
        match self.raw.step(message) {
            Ok(()) => envelope::encode_appended(index),
            Err(error) => envelope::encode_refusal("no-leader", &error.to_string()),
        }
    }
}
