//! Builds replies piece by piece.

use outboard_sdk::{Protocol, ReadAccess, Reply, reply};

use crate::numbers::format_double;

/// A buffer of a long reply holds this many bytes, or one longer string.
const BUFFER_BYTES: usize = 256 << 10;
/// It has this much more room for the headers and numbers that follow its last string.
const BUFFER_SPARE_BYTES: usize = 1 << 10;

/// A reply in the making. It has the types of RESP3, which the node translates for RESP2. Only the
/// methods that say so depend on the client's protocol.
pub(crate) struct Output {
    /// What precedes `bytes`. A buffer that doubles would need up to three times the memory.
    full: Vec<Vec<u8>>,
    bytes: Vec<u8>,
    protocol: Protocol,
}

impl Output {
    pub(crate) fn new(store: &impl ReadAccess) -> Output {
        Output { full: Vec::new(), bytes: Vec::with_capacity(256), protocol: store.view().context().protocol }
    }

    pub(crate) fn is_resp2(&self) -> bool {
        self.protocol == Protocol::Resp2
    }

    /// Appends any value that a command can return.
    pub(crate) fn value(&mut self, value: impl Reply) -> &mut Output {
        value.write(&mut self.bytes);
        self
    }

    pub(crate) fn bulk(&mut self, bytes: impl AsRef<[u8]>) -> &mut Output {
        let needed = bytes.as_ref().len() + reply::FRAME_BYTES_MAX;
        if self.bytes.len() + needed > BUFFER_BYTES {
            self.begin_buffer(needed.max(BUFFER_BYTES) + BUFFER_SPARE_BYTES);
        }
        reply::write_bytes(&mut self.bytes, bytes.as_ref());
        self
    }

    /// Appends another reply, and copies at most its last buffer.
    pub(crate) fn append(&mut self, mut other: Output) -> &mut Output {
        if other.full.is_empty() {
            return self.raw(&other.bytes);
        }
        self.full.push(std::mem::replace(&mut self.bytes, other.bytes));
        self.full.append(&mut other.full);
        self
    }

    #[cold]
    fn begin_buffer(&mut self, capacity: usize) {
        let mut full = std::mem::replace(&mut self.bytes, Vec::with_capacity(capacity));
        full.shrink_to_fit();
        self.full.push(full);
    }

    /// The length of the reply so far, in bytes.
    pub(crate) fn len(&self) -> usize {
        self.full.iter().map(Vec::len).sum::<usize>() + self.bytes.len()
    }

    pub(crate) fn double(&mut self, number: f64) -> &mut Output {
        self.raw(b",").raw(format_double(number).as_bytes()).raw(b"\r\n")
    }

    pub(crate) fn nil(&mut self) -> &mut Output {
        self.raw(b"_\r\n")
    }

    /// Appends nil in the place of an array, which RESP2 distinguishes.
    pub(crate) fn nil_array(&mut self) -> &mut Output {
        if self.is_resp2() { self.raw(b"*-1\r\n") } else { self.nil() }
    }

    pub(crate) fn array(&mut self, elements: usize) -> &mut Output {
        reply::write_array_header(&mut self.bytes, elements);
        self
    }

    pub(crate) fn map(&mut self, pairs: usize) -> &mut Output {
        reply::write_map_header(&mut self.bytes, pairs);
        self
    }

    pub(crate) fn set(&mut self, elements: usize) -> &mut Output {
        reply::write_set_header(&mut self.bytes, elements);
        self
    }

    /// Begins an array of pairs, each of which begins with [`Output::pair`]. It is flat in RESP2.
    pub(crate) fn pairs(&mut self, pairs: usize) -> &mut Output {
        self.array(if self.is_resp2() { 2 * pairs } else { pairs })
    }

    pub(crate) fn pair(&mut self) -> &mut Output {
        if self.is_resp2() { self } else { self.array(2) }
    }

    /// Appends encoded bytes.
    pub(crate) fn raw(&mut self, bytes: &[u8]) -> &mut Output {
        self.bytes.extend_from_slice(bytes);
        self
    }

    /// Ends a chain of calls.
    pub(crate) fn done(&mut self) -> Output {
        Output { full: std::mem::take(&mut self.full), bytes: std::mem::take(&mut self.bytes), protocol: self.protocol }
    }
}

impl Reply for Output {
    fn write(&self, out: &mut Vec<u8>) {
        self.full.iter().for_each(|full| out.extend_from_slice(full));
        out.extend_from_slice(&self.bytes);
    }

    fn bytes_hint(&self) -> usize {
        self.len()
    }
}
