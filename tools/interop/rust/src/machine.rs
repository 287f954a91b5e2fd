//! The key-value state machine. It must behave exactly like ../../machine.ts.

use crate::envelope;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// Sets a key. `id` matches an applied entry to its pending proposal.
#[derive(Deserialize)]
pub struct Command {
    pub id: String,
    pub key: String,
    pub value: String,
}

pub struct Machine {
    values: BTreeMap<String, String>,
    pub count: u64,
    pub checksum: u32,
}

/// The full state, as stored in a snapshot.
#[derive(Serialize, Deserialize)]
pub struct Dump {
    count: u64,
    checksum: u32,
    values: Vec<(String, String)>,
}

impl Default for Machine {
    fn default() -> Machine {
        Machine { values: BTreeMap::new(), count: 0, checksum: 0x811c_9dc5 }
    }
}

impl Machine {
    /// Returns the command's id and the number of commands applied so far.
    pub fn apply(&mut self, bytes: &[u8]) -> (String, u64) {
        let Command { id, key, value } = serde_json::from_slice(bytes).expect("invalid command");
        self.values.insert(key, value);
        self.count += 1;
        for byte in bytes {
            self.checksum = (self.checksum ^ u32::from(*byte)).wrapping_mul(0x0100_0193);
        }
        (id, self.count)
    }

    pub fn get(&self, key: &str) -> String {
        self.values.get(key).cloned().unwrap_or_default()
    }

    pub fn dump(&self) -> Dump {
        let values = self.values.iter().map(|(key, value)| (key.clone(), value.clone())).collect();
        Dump { count: self.count, checksum: self.checksum, values }
    }

    pub fn snapshot(&self) -> Vec<u8> {
        envelope::encode_snapshot(&serde_json::to_vec(&self.dump()).expect("failed to encode state"))
    }

    pub fn restore(&mut self, data: &[u8]) {
        let body = envelope::decode_snapshot(data).expect("invalid snapshot");
        let Dump { count, checksum, values } = serde_json::from_slice(body).expect("invalid snapshot body");
        *self = Machine { values: values.into_iter().collect(), count, checksum };
    }
}
