//! Drives a RawNode. All of it happens in `run`; whatever comes from elsewhere comes as an event.

use crate::control::{self, Order};
use crate::journal::Journal;
use crate::link::{Asker, Links};
use crate::machine::{Command, Machine};
use crate::requests::{Batch, Requests, Whom};
use crate::{envelope, Options};
use protobuf::Message as _;
use raft::eraftpb::{ConfChange, ConfChangeV2, ConfState, Entry, EntryType, Message, MessageType, Snapshot};
use raft::{Config, RawNode, ReadOnlyOption, SnapshotStatus, StateRole, Storage};
use std::sync::mpsc::{Receiver, RecvTimeoutError};
use std::time::Instant;

pub enum Event {
    Received(Box<Message>),
    /// A message was not carried: raft may repeat it.
    Lost { to: u64, is_snapshot: bool },
    SnapshotSent { to: u64 },
    /// A quorate node wants to have something proposed.
    Asked(Vec<u8>, Asker),
    Ordered(Order),
}

impl Event {
    pub fn lost(message: &Message) -> Event {
        Event::Lost { to: message.to, is_snapshot: message.get_msg_type() == MessageType::MsgSnapshot }
    }
}

pub struct Node {
    options: Options,
    pub raw: RawNode<Journal>,
    pub machine: Machine,
    pub links: Links,
    pub requests: Requests,
    pub conf_state: ConfState,
    pub applied: u64,
    // What was seen: memberships that were joint, and snapshots that were installed.
    pub joints: u64,
    pub installed: u64,
}

impl Node {
    pub fn new(options: Options, journal: Journal, links: Links) -> Node {
        let snapshot = journal.newest().clone();
        let config = Config {
            id: options.id,
            election_tick: options.election,
            heartbeat_tick: options.heartbeat,
            applied: snapshot.get_metadata().index,
            max_size_per_msg: 1 << 20,
            max_inflight_msgs: 256,
            // As quorate has it: see docs/reference/interop.md.
            check_quorum: true,
            pre_vote: true,
            read_only_option: ReadOnlyOption::Safe,
            ..Config::default()
        };
        let logger = slog::Logger::root(slog::Discard, slog::o!());
        let raw = RawNode::new(&config, journal, &logger).expect("a node");
        let mut node = Node {
            options,
            raw,
            machine: Machine::default(),
            links,
            requests: Requests::new(),
            conf_state: ConfState::default(),
            applied: 0,
            joints: 0,
            installed: 0,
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
                Ok(event) => self.take(event),
                Err(RecvTimeoutError::Timeout) => {}
                Err(RecvTimeoutError::Disconnected) => return,
            }
            if Instant::now() >= next_tick {
                next_tick = Instant::now() + self.options.tick;
                self.raw.tick();
                self.requests.expire();
            }
            while self.raw.has_ready() {
                self.handle();
            }
            self.include_new_members();
        }
    }

    /// Makes a snapshot when somebody has joined since the last one: a new member takes none that it is not in.
    fn include_new_members(&mut self) {
        let known = self.raw.store().newest().get_metadata().get_conf_state();
        let mut members = self.conf_state.get_voters().iter().chain(self.conf_state.get_learners());
        if members.any(|id| !known.get_voters().contains(id) && !known.get_learners().contains(id)) {
            self.take_snapshot();
        }
    }

    fn take(&mut self, event: Event) {
        match event {
            // What raft refuses is late, or of somebody who is no member.
            Event::Received(message) => drop(self.raw.step(*message)),
            Event::Lost { to, is_snapshot } => {
                self.raw.report_unreachable(to);
                if is_snapshot {
                    self.raw.report_snapshot(to, SnapshotStatus::Failure);
                }
            }
            Event::SnapshotSent { to } => self.raw.report_snapshot(to, SnapshotStatus::Finish),
            Event::Asked(question, asker) => self.answer(&question, asker),
            Event::Ordered(order) => control::obey(self, order),
        }
    }

    fn handle(&mut self) {
        let mut ready = self.raw.ready();
        // A leader writes at the same time as its followers; what everybody else says rests on what is written (thesis §10.2.1).
        self.send(ready.take_messages());
        let snapshot = Some(ready.snapshot().clone()).filter(|one| one.get_metadata().index > 0);
        let written = self.raw.mut_store().write(ready.hs(), ready.entries(), snapshot.as_ref());
        written.expect("a journal that can be written");
        self.send(ready.take_persisted_messages());
        if let Some(snapshot) = snapshot {
            self.restore(&snapshot);
            self.installed += 1;
        }
        self.apply(&ready.take_committed_entries());
        self.requests.confirmed(&ready.take_read_states());
        let mut light = self.raw.advance_append(ready);
        if let Some(index) = light.commit_index() {
            self.raw.mut_store().commit(index);
        }
        self.send(light.take_messages());
        self.apply(&light.take_committed_entries());
        self.raw.advance_apply();
        self.requests.reached(self.applied, |key| self.machine.get(key));
    }

    fn send(&mut self, messages: Vec<Message>) {
        for message in messages {
            self.links.send(message);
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
                // An entry without data is the one that a leader begins its term with.
                EntryType::EntryNormal if entry.data.is_empty() => {}
                // Who takes part is for quorate's own nodes.
                EntryType::EntryNormal if entry.data[0] == envelope::PARTICIPANTS => {}
                EntryType::EntryNormal => {
                    let (id, count) = self.machine.apply(envelope::open_command(&entry.data).expect("a command"));
                    self.requests.applied(&id, entry.index, entry.term, count);
                }
                EntryType::EntryConfChange => {
                    let change = ConfChange::parse_from_bytes(&entry.data).expect("a change");
                    let state = self.raw.apply_conf_change(&change).expect("a change that is possible");
                    self.changed(state);
                }
                EntryType::EntryConfChangeV2 => {
                    let change = ConfChangeV2::parse_from_bytes(&entry.data).expect("a change");
                    let state = self.raw.apply_conf_change(&change).expect("a change that is possible");
                    self.changed(state);
                }
            }
            self.applied = entry.index;
        }
    }

    fn changed(&mut self, state: ConfState) {
        if !state.get_voters_outgoing().is_empty() {
            self.joints += 1;
        }
        self.conf_state = state;
    }

    /// Makes a snapshot of what is applied, and gives up the log before it.
    pub fn take_snapshot(&mut self) -> u64 {
        let newest = self.raw.store().newest().get_metadata().index;
        if newest >= self.applied {
            return newest;
        }
        let mut snapshot = Snapshot::default();
        snapshot.set_data(self.machine.snapshot().into());
        snapshot.mut_metadata().index = self.applied;
        snapshot.mut_metadata().term = self.raw.store().term(self.applied).expect("a term");
        snapshot.mut_metadata().set_conf_state(self.conf_state.clone());
        self.raw.mut_store().write_snapshot(snapshot).expect("a journal that can be written");
        self.applied
    }

    /// Hands a sealed command to raft, which passes it on if another node leads.
    pub fn propose(&mut self, sealed: &[u8], whom: Whom) -> Result<(), (String, Whom)> {
        let command = envelope::open_command(sealed)
            .and_then(|bytes| serde_json::from_slice::<Command>(bytes).map_err(|error| error.to_string()));
        let id = match command {
            Ok(command) => command.id,
            Err(why) => return Err((why, whom)),
        };
        match self.raw.propose(Vec::new(), sealed.to_vec()) {
            Ok(()) => {
                self.requests.proposed(id, whom);
                Ok(())
            }
            Err(error) => Err((error.to_string(), whom)),
        }
    }

    /// Answers a quorate node that wants this one, as the leader, to propose something.
    fn answer(&mut self, question: &[u8], asker: Asker) {
        let entries = match envelope::open_question(question) {
            Ok(entries) => entries,
            Err(why) => return asker.answer(&envelope::refused_question("invalid-conf-change", &why)),
        };
        let batch = Batch::new(asker, entries.len());
        for (at, sealed) in entries.into_iter().enumerate() {
            let leader = self.raw.raft.leader_id;
            if self.raw.raft.state != StateRole::Leader {
                batch.end(at, envelope::refused("not-leader", "another node leads, or none", leader));
            } else if let Err((why, _)) = self.propose(sealed, Whom::Peer(batch.clone(), at)) {
                batch.end(at, envelope::refused("no-leader", &why, leader));
            }
        }
    }
}
