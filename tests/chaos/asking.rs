//! Recognises in a connection's bytes that a replica asks the server to end a session.

/// Only this request of a replica contains these words.
const TERMINATE: &[u8] = b"pg_terminate_backend";
/// The start of the server's message `BackendKeyData`. The session's process id follows.
const KEY_DATA: &[u8] = b"K\0\0\0\x0c";
/// The length of an integer parameter, which precedes its value.
const INTEGER: [u8; 4] = [0, 0, 0, 4];

fn find(bytes: &[u8], part: &[u8]) -> Option<usize> {
    bytes.windows(part.len()).position(|window| window == part)
}

/// Whether a client's bytes run a prepared statement with parameters. Statements without any only prepare a call.
pub fn is_call(bytes: &[u8]) -> bool {
    let count = |bytes: &[u8]| bytes.first_chunk().map(|count| usize::from(u16::from_be_bytes(*count)));
    // The message `Bind` has a letter, four bytes of length, two names, and counted lists of formats and parameters.
    let parameters = || {
        let lists = bytes.strip_prefix(b"B")?.get(4..)?.splitn(3, |byte| *byte == 0).nth(2)?;
        count(lists.get(2 + 2 * count(lists)?..)?)
    };
    parameters().is_some_and(|count| count > 0)
}

/// Finds the session's process id in a server's first bytes.
pub fn backend(bytes: &[u8]) -> Option<i32> {
    let id = bytes.get(find(bytes, KEY_DATA)? + KEY_DATA.len()..)?;
    id.first_chunk().copied().map(i32::from_be_bytes)
}

/// Replaces the process id `old` in a call's parameters. Returns whether the call had it.
pub fn renumber(call: &mut [u8], old: i32, new: i32) -> bool {
    let Some(at) = find(call, &[INTEGER, old.to_be_bytes()].concat()) else { return false };
    call[at + INTEGER.len()..][..4].copy_from_slice(&new.to_be_bytes());
    true
}

/// Follows the requests of one connection.
#[derive(Default)]
pub struct Asking {
    /// The name of the prepared statement that ends a session, with its final zero.
    statement: Option<Vec<u8>>,
}

impl Asking {
    /// Whether these bytes make the server run that statement.
    pub fn is_in(&mut self, bytes: &[u8]) -> bool {
        // The message `Parse` has a letter, four bytes of length, the statement's name and its text.
        if bytes.starts_with(b"P") && find(bytes, TERMINATE).is_some() {
            self.statement = bytes[5..].split_inclusive(|byte| *byte == 0).next().map(<[u8]>::to_vec);
        }
        is_call(bytes) && self.statement.as_ref().is_some_and(|name| find(bytes, name).is_some())
    }
}
