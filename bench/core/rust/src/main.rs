//! The benchmark worker for raft-rs. See ../../protocol.ts for the requests and responses.

mod cluster;

use cluster::{Cluster, Load};
use cpu_time::ProcessTime;
use serde_json::{json, Value};
use std::io::{stdin, BufRead, Write};
use std::time::Duration;

/// Entries to commit between clock reads.
const CHUNK: u64 = 500;

fn main() {
    respond(&json!({ "version": version_of("raft"), "runtime": "Rust, release" }));
    let has_flag = |flag: &str| std::env::args().any(|arg| arg == flag);
    let mut cluster: Option<Cluster> = None;
    for line in stdin().lock().lines() {
        let line = line.expect("cannot read stdin");
        let mut words = line.split(' ');
        let command = words.next().unwrap_or_default();
        let numbers: Vec<u64> = words.map(|number| number.parse().expect("argument is not a number")).collect();
        if command == "load" {
            let load = Load {
                nodes: numbers[0],
                in_flight: numbers[1],
                payload_bytes: numbers[2] as usize,
                compact_every: numbers[3],
                batch_append: has_flag("--batch-append"),
                skip_bcast_commit: has_flag("--skip-bcast-commit"),
            };
            cluster = Some(Cluster::new(load));
            respond(&json!({ "nodes": numbers[0] }));
            continue;
        }
        let cluster = cluster.as_mut().expect("the first request must be load");
        match command {
            "run" => respond(&run_for(cluster, Duration::from_millis(numbers[0]))),
            _ => panic!("unknown request: {command}"),
        }
    }
}

/// Runs the cluster for the specified CPU time.
fn run_for(cluster: &mut Cluster, time: Duration) -> Value {
    let before = cluster.committed();
    let cpu = ProcessTime::now();
    while cpu.elapsed() < time {
        cluster.run(CHUNK);
    }
    cluster.drain();
    let cpu = cpu.elapsed();
    json!({
        "entries": cluster.committed() - before,
        "cpuMicros": cpu.as_micros() as u64,
        "applied": cluster.applied(),
        "payloadBytes": cluster.bytes(),
    })
}

/// Returns the version of `package` from Cargo.lock.
fn version_of(package: &str) -> &'static str {
    let lock = include_str!("../Cargo.lock");
    let name = format!("name = \"{package}\"\nversion = \"");
    let start = lock.find(&name).expect("package not in Cargo.lock") + name.len();
    lock[start..].split('"').next().expect("version not in Cargo.lock")
}

fn respond(response: &Value) {
    let mut out = std::io::stdout().lock();
    writeln!(out, "{response}").expect("cannot write to stdout");
    out.flush().expect("cannot write to stdout");
}
