//! The control protocol: one JSON request per line on stdin, and a response with the same id on stdout.

use crate::node::{Event, Node};
use raft::eraftpb::{ConfChangeSingle, ConfChangeType, ConfChangeV2};
use raft::{StateRole, Storage};
use serde::{Deserialize, Serialize};
use serde_json::{json, Value};
use std::collections::HashMap;
use std::io::BufRead;
use std::sync::mpsc::Sender;

#[derive(Deserialize)]
pub struct ControlRequest {
    id: u64,
    op: String,
    #[serde(default)]
    addresses: HashMap<u64, String>,
    #[serde(default)]
    command: String,
    #[serde(default)]
    key: String,
    #[serde(default)]
    to: u64,
    #[serde(default)]
    changes: Vec<Change>,
}

#[derive(Deserialize)]
struct Change {
    r#type: String,
    node: u64,
}

/// Passes requests to the event loop. Exits the process at end of input, so the node never outlives its parent.
pub fn read(events: &Sender<Event>) {
    for line in std::io::stdin().lock().lines() {
        let request = serde_json::from_str(&line.expect("failed to read stdin")).expect("invalid control request");
        let _ = events.send(Event::Control(request));
    }
    std::process::exit(0);
}

pub fn print_json(value: &Value) {
    println!("{value}");
}

pub fn respond(id: u64, result: &impl Serialize) {
    print_json(&json!({ "id": id, "result": result }));
}

pub fn respond_error(id: u64, message: &str) {
    print_json(&json!({ "id": id, "error": message }));
}

pub fn handle(node: &mut Node, request: ControlRequest) {
    let id = request.id;
    match request.op.as_str() {
        "peers" => {
            node.transport.set_addresses(request.addresses);
            respond(id, &true);
        }
        "status" => respond(id, &status(node)),
        "dump" => respond(id, &node.machine.dump()),
        "propose" => {
            if let Err(message) = node.propose(request.command.as_bytes(), id) {
                respond_error(id, &message);
            }
        }
        "read" => {
            let context = node.requests.read(id, request.key);
            node.raw.read_index(context);
        }
        "transfer" => {
            node.raw.transfer_leader(request.to);
            respond(id, &true);
        }
        "change" => match change(&request.changes).map(|change| node.raw.propose_conf_change(Vec::new(), change)) {
            Ok(Ok(())) => respond(id, &true),
            Ok(Err(error)) => respond_error(id, &error.to_string()),
            Err(message) => respond_error(id, &message),
        },
        "snapshot" => respond(id, &node.take_snapshot()),
        other => respond_error(id, &format!("unknown operation: {other}")),
    }
}

fn change(changes: &[Change]) -> Result<ConfChangeV2, String> {
    let mut result = ConfChangeV2::default();
    for Change { r#type, node } in changes {
        let mut single = ConfChangeSingle { node_id: *node, ..ConfChangeSingle::default() };
        single.set_change_type(match r#type.as_str() {
            "AddNode" => ConfChangeType::AddNode,
            "RemoveNode" => ConfChangeType::RemoveNode,
            "AddLearnerNode" => ConfChangeType::AddLearnerNode,
            other => return Err(format!("unknown change type: {other}")),
        });
        result.mut_changes().push(single);
    }
    Ok(result)
}

fn status(node: &Node) -> Value {
    let raft = &node.raw.raft;
    let state = &node.conf_state;
    json!({
        "role": match raft.state {
            StateRole::Leader => "leader",
            StateRole::Follower => "follower",
            StateRole::Candidate => "candidate",
            StateRole::PreCandidate => "pre-candidate",
        },
        "term": raft.term,
        "leader": raft.leader_id,
        "commit": raft.raft_log.committed,
        "applied": node.applied,
        "firstIndex": node.raw.store().first_index().expect("failed to read the log bounds"),
        "lastIndex": node.raw.store().last_index().expect("failed to read the log bounds"),
        "confState": {
            "voters": state.get_voters(),
            "votersOutgoing": state.get_voters_outgoing(),
            "learners": state.get_learners(),
            "learnersNext": state.get_learners_next(),
            "autoLeave": state.auto_leave,
        },
        "jointConfigs": node.joint_configs,
        "snapshotsInstalled": node.snapshots_installed,
        "machine": { "count": node.machine.count, "checksum": node.machine.checksum },
    })
}
