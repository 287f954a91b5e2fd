//! RaftNode's encodings of entries, snapshots and requests. See docs/reference/interop.md.

use serde::Deserialize;
use serde_json::json;

const COMMAND_KIND: u8 = 0;

// These kinds mark internal RaftNode entries, which other implementations skip.
const ADMIT_KIND: u8 = 4;
const REQUEST_CHECKSUMS_KIND: u8 = 6;
const REPORT_CHECKSUM_KIND: u8 = 7;

const TIMESTAMP_SIZE: usize = 6;

const SNAPSHOT_MAGIC: [u8; 3] = *b"qs\x03";

/// Encodes a command without a timestamp, a proposer tag or a client session.
pub fn encode_command(command: &[u8]) -> Vec<u8> {
    [[0; TIMESTAMP_SIZE].as_slice(), &[0, 0, COMMAND_KIND], command].concat()
}

/// Returns the command in an entry, or `None` if the entry must be skipped.
pub fn decode_entry(mut data: &[u8]) -> Result<Option<&[u8]>, String> {
    // A new leader's entry is empty.
    if data.is_empty() {
        return Ok(None);
    }
    data = data.get(TIMESTAMP_SIZE..).ok_or("truncated entry")?;
    // Skip the proposer's tag: its incarnation and proposal number.
    read_uvarint(&mut data)?;
    read_uvarint(&mut data)?;
    match data {
        [COMMAND_KIND, command @ ..] => Ok(Some(command)),
        [ADMIT_KIND | REQUEST_CHECKSUMS_KIND | REPORT_CHECKSUM_KIND, ..] => Ok(None),
        _ => Err("unsupported entry kind: client sessions and idempotency keys are not implemented".into()),
    }
}

/// Writes an empty header, because this node does not track RaftNode's own state.
pub fn encode_snapshot(body: &[u8]) -> Vec<u8> {
    [&SNAPSHOT_MAGIC, [0; 4].as_slice(), body].concat()
}

/// Returns the state machine data.
pub fn decode_snapshot(data: &[u8]) -> Result<&[u8], String> {
    let rest = data.strip_prefix(&SNAPSHOT_MAGIC).ok_or("not a version 3 RaftNode snapshot")?;
    let (length, rest) = rest.split_first_chunk::<4>().ok_or("truncated snapshot header")?;
    Ok(rest.get(u32::from_be_bytes(*length) as usize..).ok_or("truncated snapshot header")?)
}

#[derive(Deserialize)]
#[serde(tag = "type", rename_all = "camelCase")]
enum RequestHeader {
    Propose { term: u64 },
}

/// Returns the term and the entries of a propose request, or `None` for any other request.
pub fn decode_propose(mut request: &[u8]) -> Option<(u64, Vec<&[u8]>)> {
    let RequestHeader::Propose { term } = serde_json::from_slice(read_bytes(&mut request)?).ok()?;
    let mut entries = vec![read_bytes(&mut request)?];
    while !request.is_empty() {
        entries.push(read_bytes(&mut request)?);
    }
    Some((term, entries))
}

/// Encodes the response to a propose request whose first entry was appended at `index`.
pub fn encode_appended(index: u64) -> Vec<u8> {
    json!({ "value": index }).to_string().into_bytes()
}

/// Encodes the response to a request that had no effect.
pub fn encode_refusal(reason: &str, message: &str) -> Vec<u8> {
    json!({ "error": { "reason": reason, "message": message } }).to_string().into_bytes()
}

fn read_bytes<'a>(bytes: &mut &'a [u8]) -> Option<&'a [u8]> {
    let length = read_uvarint(bytes).ok()? as usize;
    let (value, rest) = bytes.split_at_checked(length)?;
    *bytes = rest;
    Some(value)
}

fn read_uvarint(bytes: &mut &[u8]) -> Result<u64, String> {
    let mut value = 0;
    for shift in (0..63).step_by(7) {
        let (byte, rest) = bytes.split_first().ok_or("truncated varint")?;
        *bytes = rest;
        value |= u64::from(byte & 127) << shift;
        if *byte < 128 {
            return Ok(value);
        }
    }
    Err("varint exceeds 63 bits".into())
}
