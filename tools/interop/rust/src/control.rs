//! Orders on the standard input, a line of JSON each, and answers with the same number on the standard output.

use crate::envelope;
use crate::node::{Event, Node};
use crate::requests::Whom;
use raft::eraftpb::{ConfChangeSingle, ConfChangeType, ConfChangeV2};
use raft::{StateRole, Storage};
use serde::{Deserialize, Serialize};
use serde_json::{json, Value};
use std::collections::HashMap;
use std::io::BufRead;
use std::sync::mpsc::Sender;

#[derive(Deserialize)]
pub struct Order {
    number: u64,
    r#do: String,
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

/// Ends the process when its input ends: nobody is left to tell it anything.
pub fn read(events: &Sender<Event>) {
    for line in std::io::stdin().lock().lines() {
        let order = serde_json::from_str(&line.expect("a line")).expect("an order");
        let _ = events.send(Event::Ordered(order));
    }
    std::process::exit(0);
}

pub fn say(what: &Value) {
    println!("{what}");
}

pub fn done(number: u64, result: &impl Serialize) {
    say(&json!({ "number": number, "result": result }));
}

pub fn failed(number: u64, why: &str) {
    say(&json!({ "number": number, "error": why }));
}

pub fn obey(node: &mut Node, order: Order) {
    let number = order.number;
    match order.r#do.as_str() {
        "peers" => {
            node.links.set_addresses(order.addresses);
            done(number, &true);
        }
        "status" => done(number, &status(node)),
        "image" => done(number, &node.machine.image()),
        "propose" => {
            let sealed = envelope::seal_command(order.command.as_bytes());
            if let Err((why, _)) = node.propose(&sealed, Whom::Order(number)) {
                failed(number, &why);
            }
        }
        "read" => {
            let context = node.requests.read(number, order.key);
            node.raw.read_index(context);
        }
        "transfer" => {
            node.raw.transfer_leader(order.to);
            done(number, &true);
        }
        "change" => match change(&order.changes).map(|change| node.raw.propose_conf_change(Vec::new(), change)) {
            Ok(Ok(())) => done(number, &true),
            Ok(Err(error)) => failed(number, &error.to_string()),
            Err(why) => failed(number, &why),
        },
        "snapshot" => done(number, &node.take_snapshot()),
        other => failed(number, &format!("there is no such order: {other}")),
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
            other => return Err(format!("there is no such change: {other}")),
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
        "firstIndex": node.raw.store().first_index().expect("an index"),
        "lastIndex": node.raw.store().last_index().expect("an index"),
        "confState": {
            "voters": state.get_voters(),
            "votersOutgoing": state.get_voters_outgoing(),
            "learners": state.get_learners(),
            "learnersNext": state.get_learners_next(),
            "autoLeave": state.auto_leave,
        },
        "joints": node.joints,
        "installed": node.installed,
        "machine": { "count": node.machine.count, "digest": node.machine.digest },
    })
}
