//! An append-only write-ahead log. Replaying it rebuilds the in-memory state that backs `Storage`.
//!
//! A record is a kind byte, a big-endian u32 length and a protobuf message.

use crate::machine::Machine;
use raft::eraftpb::{ConfState, Entry, HardState, Snapshot};
use raft::{Error, GetEntriesContext, RaftState, Result, Storage, StorageError};
use std::fs::{File, OpenOptions};
use std::io::{self, Read, Seek, SeekFrom, Write};
use std::path::Path;

const HARD_STATE: u8 = 1;
const ENTRY: u8 = 2;
/// Replaces the entire log.
const INSTALLED_SNAPSHOT: u8 = 3;
/// Compacts the log up to the snapshot index.
const LOCAL_SNAPSHOT: u8 = 4;

pub struct Wal {
    file: File,
    pending: Vec<u8>,
    hard_state: HardState,
    snapshot: Snapshot,
    /// The entries after the snapshot index.
    entries: Vec<Entry>,
}

impl Wal {
    pub fn open(path: &Path) -> io::Result<Wal> {
        let file = OpenOptions::new().create(true).truncate(false).read(true).write(true).open(path)?;
        let mut wal = Wal {
            file,
            pending: Vec::new(),
            hard_state: HardState::default(),
            snapshot: Snapshot::default(),
            entries: Vec::new(),
        };
        let mut bytes = Vec::new();
        wal.file.read_to_end(&mut bytes)?;
        let end = wal.replay(&bytes)?;
        // Discard a torn last record. It was never acknowledged.
        wal.file.set_len(end as u64)?;
        wal.file.seek(SeekFrom::Start(end as u64))?;
        Ok(wal)
    }

    /// Loads the records and returns the end offset of the last complete one.
    fn replay(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let mut offset = 0;
        while let Some(header) = bytes.get(offset..offset + 5) {
            let length = u32::from_be_bytes([header[1], header[2], header[3], header[4]]) as usize;
            let Some(body) = bytes.get(offset + 5..offset + 5 + length) else { break };
            match header[0] {
                HARD_STATE => self.hard_state = parse(body)?,
                ENTRY => self.append(parse(body)?),
                INSTALLED_SNAPSHOT => self.install(parse(body)?),
                LOCAL_SNAPSHOT => self.compact(parse(body)?),
                kind => return Err(io::Error::other(format!("unknown record kind {kind}"))),
            }
            offset += 5 + length;
        }
        Ok(offset)
    }

    /// Writes the same initial snapshot and hard state as RaftNode, unless a snapshot already exists.
    pub fn bootstrap(&mut self, voters: &[u64]) -> io::Result<()> {
        if self.snapshot.get_metadata().index > 0 {
            return Ok(());
        }
        let mut first = Snapshot::default();
        first.set_data(Machine::default().snapshot().into());
        first.mut_metadata().index = 1;
        first.mut_metadata().term = 1;
        first.mut_metadata().mut_conf_state().set_voters(voters.to_vec());
        let state = HardState { term: 1, commit: 1, ..HardState::default() };
        self.write(Some(&state), &[], Some(&first))
    }

    /// Persists the snapshot, entries and hard state, then updates the in-memory state.
    pub fn write(&mut self, state: Option<&HardState>, entries: &[Entry], snapshot: Option<&Snapshot>) -> io::Result<()> {
        if let Some(snapshot) = snapshot {
            self.record(INSTALLED_SNAPSHOT, snapshot)?;
        }
        for entry in entries {
            self.record(ENTRY, entry)?;
        }
        if let Some(state) = state {
            self.record(HARD_STATE, state)?;
        }
        self.sync()?;
        if let Some(snapshot) = snapshot {
            self.install(snapshot.clone());
        }
        for entry in entries {
            self.append(entry.clone());
        }
        if let Some(state) = state {
            self.hard_state = state.clone();
        }
        Ok(())
    }

    /// Updates the commit index in memory only.
    pub fn commit(&mut self, index: u64) {
        self.hard_state.commit = index;
    }

    /// Persists a local snapshot and compacts the in-memory log.
    pub fn write_snapshot(&mut self, snapshot: Snapshot) -> io::Result<()> {
        self.record(LOCAL_SNAPSHOT, &snapshot)?;
        self.sync()?;
        self.compact(snapshot);
        Ok(())
    }

    pub fn latest_snapshot(&self) -> &Snapshot {
        &self.snapshot
    }

    fn append(&mut self, entry: Entry) {
        let offset = entry.index - self.snapshot.get_metadata().index - 1;
        self.entries.truncate(offset as usize);
        self.entries.push(entry);
    }

    fn install(&mut self, snapshot: Snapshot) {
        self.snapshot = snapshot;
        self.entries.clear();
    }

    fn compact(&mut self, snapshot: Snapshot) {
        self.entries.drain(..(snapshot.get_metadata().index - self.snapshot.get_metadata().index) as usize);
        self.snapshot = snapshot;
    }

    fn record(&mut self, kind: u8, message: &impl protobuf::Message) -> io::Result<()> {
        let body = message.write_to_bytes()?;
        self.pending.push(kind);
        self.pending.extend((body.len() as u32).to_be_bytes());
        self.pending.extend(body);
        Ok(())
    }

    fn sync(&mut self) -> io::Result<()> {
        if self.pending.is_empty() {
            return Ok(());
        }
        let pending = std::mem::take(&mut self.pending);
        self.file.write_all(&pending)?;
        self.file.sync_data()
    }
}

fn parse<M: protobuf::Message>(body: &[u8]) -> io::Result<M> {
    Ok(M::parse_from_bytes(body)?)
}

impl Storage for Wal {
    fn initial_state(&self) -> Result<RaftState> {
        let conf_state: ConfState = self.snapshot.get_metadata().get_conf_state().clone();
        Ok(RaftState::new(self.hard_state.clone(), conf_state))
    }

    fn entries(&self, low: u64, high: u64, max: impl Into<Option<u64>>, _: GetEntriesContext) -> Result<Vec<Entry>> {
        let first = self.first_index()?;
        if low < first {
            return Err(Error::Store(StorageError::Compacted));
        }
        let mut entries = self.entries[(low - first) as usize..(high - first) as usize].to_vec();
        raft::util::limit_size(&mut entries, max.into());
        Ok(entries)
    }

    fn term(&self, index: u64) -> Result<u64> {
        let metadata = self.snapshot.get_metadata();
        if index == metadata.index {
            return Ok(metadata.term);
        }
        if index < metadata.index {
            return Err(Error::Store(StorageError::Compacted));
        }
        let entry = self.entries.get((index - metadata.index - 1) as usize);
        entry.map(|entry| entry.term).ok_or(Error::Store(StorageError::Unavailable))
    }

    fn first_index(&self) -> Result<u64> {
        Ok(self.snapshot.get_metadata().index + 1)
    }

    fn last_index(&self) -> Result<u64> {
        Ok(self.snapshot.get_metadata().index + self.entries.len() as u64)
    }

    fn snapshot(&self, request_index: u64, _to: u64) -> Result<Snapshot> {
        if self.snapshot.get_metadata().index < request_index {
            return Err(Error::Store(StorageError::SnapshotTemporarilyUnavailable));
        }
        Ok(self.snapshot.clone())
    }
}
