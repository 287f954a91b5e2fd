//! Drives a group on the crate raft for `npm run bench:peers`: a word and numbers a line on its standard input, and a line of
//! JSON each on its standard output (../../answers.ts).

mod cluster;

use cluster::{Cluster, Load};
use cpu_time::ProcessTime;
use serde_json::{json, Value};
use std::io::{stdin, BufRead, Write};
use std::time::{Duration, Instant};

/// Entries between two looks at the clock.
const CHUNK: u64 = 500;

/// Bytes that were allocated so far, where they are counted.
pub type Allocated = fn() -> u64;

pub fn serve(allocated: Option<Allocated>) {
    say(&json!({ "peer": "raft-rs", "version": version_of("raft"), "runtime": "Rust, release" }));
    let has = |flag: &str| std::env::args().any(|word| word == flag);
    let mut group: Option<Cluster> = None;
    for line in stdin().lock().lines() {
        let line = line.expect("a line");
        let mut words = line.split(' ');
        let word = words.next().unwrap_or_default();
        let numbers: Vec<u64> = words.map(|number| number.parse().expect("a number")).collect();
        if word == "load" {
            let load = Load {
                nodes: numbers[0],
                outstanding: numbers[1],
                payload_bytes: numbers[2] as usize,
                compact_every: numbers[3],
                batch_append: has("--batch-append"),
                skip_bcast_commit: has("--skip-bcast-commit"),
            };
            group = Some(Cluster::new(load));
            say(&json!({ "nodes": numbers[0] }));
            continue;
        }
        let group = group.as_mut().expect("a load before anything else");
        match word {
            "run" => say(&run_for(group, Duration::from_millis(numbers[0]))),
            "allocation" => say(&allocation(group, numbers[0], allocated.expect("the program that counts"))),
            _ => panic!("no such word: {word}"),
        }
    }
}

/// Goes on for some time of the processor.
fn run_for(group: &mut Cluster, time: Duration) -> Value {
    let before = group.committed();
    let (cpu, wall) = (ProcessTime::now(), Instant::now());
    while cpu.elapsed() < time {
        group.run(CHUNK);
    }
    group.drain();
    let (cpu, wall) = (cpu.elapsed(), wall.elapsed());
    json!({
        "entries": group.committed() - before,
        "wallMicros": wall.as_micros() as u64,
        "cpuMicros": cpu.as_micros() as u64,
        "applied": group.applied(),
        "payloadBytes": group.bytes(),
    })
}

/// What is allocated for an entry over all nodes, its payload aside.
fn allocation(group: &mut Cluster, entries: u64, allocated: Allocated) -> Value {
    let mut payloads = Vec::with_capacity(entries as usize);
    let before = allocated();
    for sequence in 0..entries {
        payloads.push(group.payload(sequence));
    }
    let payload = (allocated() - before) as f64 / entries as f64;
    drop(std::hint::black_box(payloads));
    group.drain();
    let (start, committed) = (allocated(), group.committed());
    group.run(entries);
    group.drain();
    let all = (allocated() - start) as f64 / (group.committed() - committed) as f64;
    json!({ "bytesPerEntry": all - payload, "applied": group.applied(), "payloadBytes": group.bytes() })
}

/// As the lock file has it.
fn version_of(package: &str) -> &'static str {
    let lock = include_str!("../Cargo.lock");
    let name = format!("name = \"{package}\"\nversion = \"");
    let at = lock.find(&name).expect("a package that is locked") + name.len();
    lock[at..].split('"').next().expect("a version")
}

fn say(answer: &Value) {
    let mut out = std::io::stdout().lock();
    writeln!(out, "{answer}").expect("somebody who listens");
    out.flush().expect("somebody who listens");
}
