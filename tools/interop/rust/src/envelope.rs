//! The bytes of quorate's driver, docs/reference/interop.md: what stands before a command, before a snapshot, and around a question.

/// No sessions (a list of one byte, the number 0) and no addresses.
pub const EMPTY_HEADER: [u8; 3] = [1, 0, 0];

const PREFIX: [u8; 3] = *b"qs\x01";

/// The kind of an entry of quorate's driver that is no command: the members that have taken part.
pub const PARTICIPANTS: u8 = 4;

/// Marks a command that belongs to no client session.
pub fn seal_command(command: &[u8]) -> Vec<u8> {
    [&[0], command].concat()
}

pub fn open_command(data: &[u8]) -> Result<&[u8], String> {
    match data {
        [0, command @ ..] => Ok(command),
        _ => Err("an entry that is no plain command: this program keeps no client sessions".into()),
    }
}

pub fn seal_snapshot(header: &[u8], body: &[u8]) -> Vec<u8> {
    [&PREFIX, (header.len() as u32).to_be_bytes().as_slice(), header, body].concat()
}

/// The header and the state machine's own bytes.
pub fn open_snapshot(data: &[u8]) -> Result<(&[u8], &[u8]), String> {
    let rest = data.strip_prefix(&PREFIX).ok_or("a snapshot that is not of quorate's driver, version 1")?;
    let (length, rest) = rest.split_first_chunk::<4>().ok_or("a snapshot that ends within its header")?;
    let length = u32::from_be_bytes(*length) as usize;
    if length > rest.len() {
        return Err("a snapshot that ends within its header".into());
    }
    let (header, body) = rest.split_at(length);
    if !header.starts_with(&[1, 0]) {
        return Err("a snapshot with client sessions, of which this program keeps none".into());
    }
    Ok((header, body))
}

/// The entries that a quorate node wants to have proposed. Everything else it has to ask of another node.
pub fn open_question(question: &[u8]) -> Result<Vec<&[u8]>, String> {
    let [0, rest @ ..] = question else {
        return Err("this node only takes proposals for others".into());
    };
    let mut rest = rest;
    let mut entries = Vec::new();
    while !rest.is_empty() {
        let length = take_number(&mut rest)? as usize;
        if length > rest.len() {
            return Err("a question that ends within an entry".into());
        }
        let (entry, behind) = rest.split_at(length);
        entries.push(entry);
        rest = behind;
    }
    Ok(entries)
}

// What came of an entry: the answer to a question has as many of them as there were entries, one behind the other.

pub fn answered(index: u64, term: u64, result: &[u8]) -> Vec<u8> {
    let mut part = vec![0];
    push_number(&mut part, index);
    push_number(&mut part, term);
    push_number(&mut part, result.len() as u64);
    part.extend(result);
    part
}

pub fn refused(reason: &str, why: &str, leader: u64) -> Vec<u8> {
    let mut part = vec![3];
    push_text(&mut part, reason);
    push_text(&mut part, why);
    push_number(&mut part, leader);
    part
}

pub fn unknown(why: &str) -> Vec<u8> {
    let mut part = vec![4];
    push_text(&mut part, why);
    part
}

/// The whole answer to a question about anything else than entries.
pub fn refused_question(reason: &str, why: &str) -> Vec<u8> {
    let mut answer = vec![3];
    push_text(&mut answer, reason);
    push_text(&mut answer, why);
    answer.push(0);
    answer
}

fn take_number(bytes: &mut &[u8]) -> Result<u64, String> {
    let mut value = 0;
    for shift in (0..63).step_by(7) {
        let (byte, rest) = bytes.split_first().ok_or("a question that ends within a number")?;
        *bytes = rest;
        value |= u64::from(byte & 127) << shift;
        if *byte < 128 {
            return Ok(value);
        }
    }
    Err("a number of more than 63 bits".into())
}

fn push_number(to: &mut Vec<u8>, value: u64) {
    let mut rest = value;
    while rest >= 128 {
        to.push(rest as u8 | 128);
        rest >>= 7;
    }
    to.push(rest as u8);
}

fn push_text(to: &mut Vec<u8>, text: &str) {
    push_number(to, text.len() as u64);
    to.extend(text.as_bytes());
}
