//! Encodes values in both protocol versions.

/// The protocol version that a client uses.
#[derive(Copy, Clone, Eq, PartialEq, Debug, Default)]
pub enum Protocol {
    /// RESP2, the default.
    #[default]
    Resp2,
    /// RESP3, chosen with HELLO 3.
    Resp3,
}

impl Protocol {
    /// The number by which HELLO selects the version.
    pub fn number(self) -> i64 {
        match self {
            Protocol::Resp2 => 2,
            Protocol::Resp3 => 3,
        }
    }
}

/// Writes replies in the client's protocol version.
pub struct Writer<'a> {
    out: &'a mut Vec<u8>,
    protocol: Protocol,
}

impl<'a> Writer<'a> {
    /// Creates a writer that appends to `out`.
    pub fn new(out: &'a mut Vec<u8>, protocol: Protocol) -> Writer<'a> {
        Writer { out, protocol }
    }

    /// Writes the simple string `OK`.
    pub fn ok(&mut self) {
        self.out.extend_from_slice(b"+OK\r\n");
    }

    /// Writes a simple string.
    pub fn simple(&mut self, text: &str) {
        self.line(b'+', text.as_bytes());
    }

    /// Writes an error. The text begins with the error code, usually `ERR`.
    pub fn error(&mut self, text: impl AsRef<[u8]>) {
        self.line(b'-', text.as_ref());
    }

    /// Writes an integer.
    pub fn integer(&mut self, number: i64) {
        self.head(b':', number);
    }

    /// Writes a string of any bytes.
    pub fn bulk(&mut self, bytes: impl AsRef<[u8]>) {
        let bytes = bytes.as_ref();
        self.head(b'$', length(bytes.len()));
        self.out.extend_from_slice(bytes);
        self.out.extend_from_slice(b"\r\n");
    }

    /// Writes the header of a push message with `count` elements, which is an array in RESP2.
    pub fn push(&mut self, count: usize) {
        self.head(if self.protocol == Protocol::Resp3 { b'>' } else { b'*' }, length(count));
    }

    /// Writes text for people, which `redis-cli` shows with its line breaks.
    pub fn text(&mut self, text: &str) {
        self.text_head(text.len());
        self.out.extend_from_slice(text.as_bytes());
        self.out.extend_from_slice(b"\r\n");
    }

    /// Writes the header of a text. `bytes` bytes and a line end must follow.
    pub fn text_head(&mut self, bytes: usize) {
        match self.protocol {
            Protocol::Resp2 => self.head(b'$', length(bytes)),
            Protocol::Resp3 => {
                self.head(b'=', length(bytes + 4));
                self.out.extend_from_slice(b"txt:");
            }
        }
    }

    /// Writes nil.
    pub fn nil(&mut self) {
        self.out.extend_from_slice(match self.protocol {
            Protocol::Resp2 => b"$-1\r\n",
            Protocol::Resp3 => b"_\r\n",
        });
    }

    /// Writes nil in place of an array.
    pub fn nil_array(&mut self) {
        self.out.extend_from_slice(match self.protocol {
            Protocol::Resp2 => b"*-1\r\n",
            Protocol::Resp3 => b"_\r\n",
        });
    }

    /// Writes the header of an array with `count` elements.
    pub fn array(&mut self, count: usize) {
        self.head(b'*', length(count));
    }

    /// Writes the header of a set with `count` elements.
    pub fn set(&mut self, count: usize) {
        self.head(if self.protocol == Protocol::Resp3 { b'~' } else { b'*' }, length(count));
    }

    /// Writes the header of a map with this many pairs.
    pub fn map(&mut self, pairs: usize) {
        match self.protocol {
            Protocol::Resp2 => self.head(b'*', length(2 * pairs)),
            Protocol::Resp3 => self.head(b'%', length(pairs)),
        }
    }

    /// Appends replies that are already encoded in the client's protocol version.
    pub fn raw(&mut self, replies: &[u8]) {
        self.out.extend_from_slice(replies);
    }

    /// Writes a simple string or an error, replacing line breaks by spaces.
    fn line(&mut self, kind: u8, text: &[u8]) {
        self.out.push(kind);
        let end = text.iter().rposition(|byte| !matches!(byte, b'\r' | b'\n')).map_or(0, |last| last + 1);
        let text = &text[..end];
        self.out.extend(text.iter().map(|byte| if matches!(byte, b'\r' | b'\n') { b' ' } else { *byte }));
        self.out.extend_from_slice(b"\r\n");
    }

    fn head(&mut self, kind: u8, number: i64) {
        self.out.push(kind);
        push_integer(self.out, number);
        self.out.extend_from_slice(b"\r\n");
    }
}

pub(crate) fn length(count: usize) -> i64 {
    i64::try_from(count).expect("the length of data in memory fits into an i64")
}

pub(crate) fn push_integer(out: &mut Vec<u8>, number: i64) {
    if let 0..=9 = number {
        out.push(b'0' + number as u8);
    } else {
        use std::io::Write;
        write!(out, "{number}").expect("writing to a vector does not fail");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_writer_speaks_both_versions() {
        let written = |protocol| {
            let mut out = Vec::new();
            let mut writer = Writer::new(&mut out, protocol);
            writer.map(1);
            writer.simple("k");
            writer.set(3);
            writer.nil();
            writer.nil_array();
            writer.text("a\nb");
            writer.error("ERR a\r\nb \r\n");
            writer.integer(-10);
            writer.raw(b":1\r\n");
            String::from_utf8(out).expect("text")
        };
        assert_eq!(
            written(Protocol::Resp2),
            "*2\r\n+k\r\n*3\r\n$-1\r\n*-1\r\n$3\r\na\nb\r\n-ERR a  b \r\n:-10\r\n:1\r\n"
        );
        assert_eq!(
            written(Protocol::Resp3),
            "%1\r\n+k\r\n~3\r\n_\r\n_\r\n=7\r\ntxt:a\nb\r\n-ERR a  b \r\n:-10\r\n:1\r\n"
        );
    }
}
