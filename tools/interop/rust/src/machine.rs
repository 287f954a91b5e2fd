//! The replicated state, the same as in ../../machine.ts: values, how many commands were applied, and a checksum of all of them
//! in their order.

use crate::envelope;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// A value under a key. The id tells whose it is.
#[derive(Deserialize)]
pub struct Command {
    pub id: String,
    pub set: String,
    pub to: String,
}

pub struct Machine {
    values: BTreeMap<String, String>,
    pub count: u64,
    pub digest: u32,
    /// What quorate's driver has put before its snapshot, to be put there again.
    header: Vec<u8>,
}

/// The machine as it stands in a snapshot.
#[derive(Serialize, Deserialize)]
pub struct Image {
    count: u64,
    digest: u32,
    values: Vec<(String, String)>,
}

impl Default for Machine {
    fn default() -> Machine {
        Machine { values: BTreeMap::new(), count: 0, digest: 0x811c_9dc5, header: envelope::EMPTY_HEADER.to_vec() }
    }
}

impl Machine {
    /// Answers whose command it was, and how many there have been.
    pub fn apply(&mut self, bytes: &[u8]) -> (String, u64) {
        let Command { id, set, to } = serde_json::from_slice(bytes).expect("a command");
        self.values.insert(set, to);
        self.count += 1;
        for byte in bytes {
            self.digest = (self.digest ^ u32::from(*byte)).wrapping_mul(0x0100_0193);
        }
        (id, self.count)
    }

    pub fn get(&self, key: &str) -> String {
        self.values.get(key).cloned().unwrap_or_default()
    }

    pub fn image(&self) -> Image {
        let values = self.values.iter().map(|(key, value)| (key.clone(), value.clone())).collect();
        Image { count: self.count, digest: self.digest, values }
    }

    pub fn snapshot(&self) -> Vec<u8> {
        envelope::seal_snapshot(&self.header, &serde_json::to_vec(&self.image()).expect("JSON"))
    }

    pub fn restore(&mut self, data: &[u8]) {
        let (header, body) = envelope::open_snapshot(data).expect("a snapshot");
        let Image { count, digest, values } = serde_json::from_slice(body).expect("a snapshot's JSON");
        *self = Machine { values: values.into_iter().collect(), count, digest, header: header.to_vec() };
    }
}
