//! RaftNode's encodings of entries, snapshots and forwarded requests. See docs/reference/interop.md.

/// A snapshot header with no sessions and no addresses.
pub const EMPTY_HEADER: [u8; 3] = [1, 0, 0];

const SNAPSHOT_MAGIC: [u8; 3] = *b"qs\x01";

/// Marks an internal RaftNode entry that other implementations skip.
pub const SEEN_MEMBERS_KIND: u8 = 4;

/// Encodes a command without a client session.
pub fn encode_command(command: &[u8]) -> Vec<u8> {
    [&[0], command].concat()
}

pub fn decode_command(data: &[u8]) -> Result<&[u8], String> {
    match data {
        [0, command @ ..] => Ok(command),
        _ => Err("unsupported entry kind: client sessions are not implemented".into()),
    }
}

pub fn encode_snapshot(header: &[u8], body: &[u8]) -> Vec<u8> {
    [&SNAPSHOT_MAGIC, (header.len() as u32).to_be_bytes().as_slice(), header, body].concat()
}

/// Returns the header and the state machine data.
pub fn decode_snapshot(data: &[u8]) -> Result<(&[u8], &[u8]), String> {
    let rest = data.strip_prefix(&SNAPSHOT_MAGIC).ok_or("not a version 1 RaftNode snapshot")?;
    let (length, rest) = rest.split_first_chunk::<4>().ok_or("truncated snapshot header")?;
    let length = u32::from_be_bytes(*length) as usize;
    if length > rest.len() {
        return Err("truncated snapshot header".into());
    }
    let (header, body) = rest.split_at(length);
    if !header.starts_with(&[1, 0]) {
        return Err("snapshot contains client sessions, which are not implemented".into());
    }
    Ok((header, body))
}

/// Returns the entries of a forwarded request. Other request kinds are not supported.
pub fn decode_proposals(request: &[u8]) -> Result<Vec<&[u8]>, String> {
    let [0, rest @ ..] = request else {
        return Err("only proposals can be forwarded to this node".into());
    };
    let mut rest = rest;
    let mut entries = Vec::new();
    while !rest.is_empty() {
        let length = read_uvarint(&mut rest)? as usize;
        if length > rest.len() {
            return Err("truncated entry in request".into());
        }
        let (entry, tail) = rest.split_at(length);
        entries.push(entry);
        rest = tail;
    }
    Ok(entries)
}

// A response is the concatenation of one outcome per entry: applied, rejected or unknown.

pub fn encode_applied(index: u64, term: u64, result: &[u8]) -> Vec<u8> {
    let mut outcome = vec![0];
    push_uvarint(&mut outcome, index);
    push_uvarint(&mut outcome, term);
    push_uvarint(&mut outcome, result.len() as u64);
    outcome.extend(result);
    outcome
}

pub fn encode_rejected(reason: &str, message: &str, leader: u64) -> Vec<u8> {
    let mut outcome = vec![3];
    push_string(&mut outcome, reason);
    push_string(&mut outcome, message);
    push_uvarint(&mut outcome, leader);
    outcome
}

pub fn encode_unknown(message: &str) -> Vec<u8> {
    let mut outcome = vec![4];
    push_string(&mut outcome, message);
    outcome
}

fn read_uvarint(bytes: &mut &[u8]) -> Result<u64, String> {
    let mut value = 0;
    for shift in (0..63).step_by(7) {
        let (byte, rest) = bytes.split_first().ok_or("truncated varint in request")?;
        *bytes = rest;
        value |= u64::from(byte & 127) << shift;
        if *byte < 128 {
            return Ok(value);
        }
    }
    Err("varint exceeds 63 bits".into())
}

fn push_uvarint(to: &mut Vec<u8>, value: u64) {
    let mut rest = value;
    while rest >= 128 {
        to.push(rest as u8 | 128);
        rest >>= 7;
    }
    to.push(rest as u8);
}

fn push_string(to: &mut Vec<u8>, text: &str) {
    push_uvarint(to, text.len() as u64);
    to.extend(text.as_bytes());
}
