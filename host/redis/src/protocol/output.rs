//! The replies to a client that have not been written to its socket yet.

use super::transport::Transport;
use bytes::{Buf, Bytes};
use outboard_resp::convert_part;
use outboard_wire::limits::redis::REPLY_BYTES_COPIED;
use std::collections::VecDeque;
use std::io::{self, ErrorKind, IoSlice};

/// Buffer capacity that an idle connection keeps for its next reply, in bytes.
const TAIL_BYTES_KEPT: usize = 512;
/// Size from which further small replies go into a new buffer, in bytes.
const TAIL_BYTES_MAX: usize = 60 << 10;
/// Maximum number of buffers in one vectored write.
const SLICES_MAX: usize = 64;
/// Memory for a shared message in addition to its bytes, in bytes.
const SHARED_OVERHEAD: usize = 256;

/// Replies that the socket has not accepted yet. Small ones are collected in a buffer; large ones
/// are kept without a copy.
#[derive(Debug, Default)]
pub(crate) struct Output {
    /// Precedes `tail`.
    whole: VecDeque<Piece>,
    tail: Vec<u8>,
    /// Number of bytes of `tail` that have been written; 0 while `whole` is not empty.
    written: usize,
    /// Size of `whole`, in bytes.
    whole_bytes: usize,
    /// Size of the shared pieces, in bytes, and their number.
    shared_bytes: usize,
    shared_count: usize,
}

/// A large reply, or a part of one.
#[derive(Debug)]
enum Piece {
    Ready(Bytes),
    /// Bytes that other connections write too.
    Shared(Bytes),
    /// A RESP3 value for a RESP2 client. It is converted in parts, when the socket accepts them.
    Resp3(Bytes),
}

impl Output {
    /// Returns the buffer to which small replies are appended.
    pub(crate) fn small(&mut self) -> &mut Vec<u8> {
        // A buffer is freed only as a whole, and a client may never catch up with its end.
        if self.tail.len() >= TAIL_BYTES_MAX {
            self.end_tail();
        }
        &mut self.tail
    }

    /// Appends a reply without copying it.
    pub(crate) fn large(&mut self, bytes: Bytes) {
        self.push(Piece::Ready(bytes));
    }

    /// Like [`Output::large`], for bytes that do not count as the memory of this connection.
    pub(crate) fn shared(&mut self, bytes: Bytes) {
        self.tail.shrink_to_fit();
        self.shared_bytes += bytes.len();
        self.shared_count += 1;
        self.push(Piece::Shared(bytes));
    }

    /// Like [`Output::large`], for a RESP3 value that has to be converted to RESP2.
    pub(crate) fn large_resp3(&mut self, bytes: Bytes) {
        self.push(Piece::Resp3(bytes));
    }

    fn push(&mut self, piece: Piece) {
        self.end_tail();
        self.whole_bytes += piece.bytes().len();
        self.whole.push_back(piece);
    }

    fn end_tail(&mut self) {
        if !self.tail.is_empty() {
            let mut tail = Bytes::from(std::mem::take(&mut self.tail));
            if self.whole.is_empty() {
                tail.advance(std::mem::take(&mut self.written));
            }
            self.whole_bytes += tail.len();
            self.whole.push_back(Piece::Ready(tail));
        }
    }

    /// Returns the number of bytes that have not been written.
    pub(crate) fn bytes(&self) -> usize {
        self.whole_bytes + self.tail.len() - self.written
    }

    /// Returns the memory that only this output uses, in bytes.
    pub(crate) fn own_bytes(&self) -> usize {
        self.bytes() - self.shared_bytes + self.shared_count * SHARED_OVERHEAD
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.bytes() == 0
    }

    /// Writes until the socket accepts no more or about `bytes_max` bytes are written. Returns the
    /// number of bytes written.
    pub(crate) fn write_to(&mut self, transport: &mut Transport, bytes_max: usize) -> io::Result<usize> {
        let mut written = 0;
        while !self.is_empty() && written < bytes_max {
            self.convert_first();
            let result = match self.whole.front() {
                None => transport.write(&[IoSlice::new(&self.tail[self.written..])]),
                Some(_) => transport.write(&self.slices()),
            };
            match result {
                Ok(0) => return Err(ErrorKind::WriteZero.into()),
                Ok(count) => {
                    written += count;
                    self.advance(count);
                }
                Err(error) if error.kind() == ErrorKind::WouldBlock => break,
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                Err(error) => return Err(error),
            }
        }
        Ok(written)
    }

    /// Converts the beginning of the first reply, if necessary, so that it can be written.
    fn convert_first(&mut self) {
        if let Some(Piece::Resp3(rest)) = self.whole.front_mut() {
            let before = rest.len();
            let part = convert_part(rest, REPLY_BYTES_COPIED);
            self.whole_bytes = self.whole_bytes + part.len() + rest.len() - before;
            if rest.is_empty() {
                self.whole.pop_front();
            }
            self.whole.push_front(Piece::Ready(part));
        }
    }

    /// Returns everything that can be written now, in order.
    fn slices(&self) -> Vec<IoSlice<'_>> {
        let ready = self.whole.iter().map_while(|piece| match piece {
            Piece::Ready(bytes) | Piece::Shared(bytes) => Some(IoSlice::new(bytes)),
            Piece::Resp3(_) => None,
        });
        let mut slices: Vec<IoSlice<'_>> = ready.take(SLICES_MAX - 1).collect();
        if slices.len() == self.whole.len() && !self.tail.is_empty() {
            slices.push(IoSlice::new(&self.tail));
        }
        slices
    }

    fn advance(&mut self, mut count: usize) {
        while let Some(piece) = self.whole.front_mut() {
            let is_shared = matches!(piece, Piece::Shared(_));
            let (Piece::Ready(first) | Piece::Shared(first)) = piece else { break };
            let taken = count.min(first.len());
            first.advance(taken);
            self.whole_bytes -= taken;
            self.shared_bytes -= if is_shared { taken } else { 0 };
            count -= taken;
            if !first.is_empty() {
                return;
            }
            self.shared_count -= usize::from(is_shared);
            self.whole.pop_front();
        }
        if self.whole.is_empty() && self.whole.capacity() > SLICES_MAX {
            self.whole = VecDeque::new();
        }
        self.written += count;
        assert!(self.written <= self.tail.len(), "the socket cannot accept more bytes than there were");
        if self.written == self.tail.len() {
            self.written = 0;
            self.tail.clear();
            if self.tail.capacity() > TAIL_BYTES_KEPT {
                self.tail = Vec::new();
            }
        }
    }
}

impl Piece {
    fn bytes(&self) -> &Bytes {
        match self {
            Piece::Ready(bytes) | Piece::Shared(bytes) | Piece::Resp3(bytes) => bytes,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn all(output: &Output) -> Vec<u8> {
        let whole = output.whole.iter().flat_map(|piece| piece.bytes().iter());
        whole.chain(&output.tail[output.written..]).copied().collect()
    }

    #[test]
    fn small_and_large_replies_keep_their_order_however_they_are_written() {
        for step in 1..12 {
            let mut output = Output::default();
            output.small().extend_from_slice(b"ab");
            output.advance(1);
            output.small().extend_from_slice(b"cd");
            output.shared(Bytes::from_static(b"EFGH"));
            output.large(Bytes::from_static(b"I"));
            output.small().extend_from_slice(b"jk");
            let mut left = b"bcdEFGHIjk".to_vec();
            while !left.is_empty() {
                assert_eq!((all(&output), output.bytes()), (left.clone(), left.len()));
                let count = step.min(left.len());
                output.advance(count);
                left.drain(..count);
            }
            assert!(output.is_empty() && output.own_bytes() == 0);
        }
    }

    #[test]
    fn resp3_between_other_replies_is_converted_when_it_is_its_turn() {
        let value = format!("*{}\r\n{}", 30_000, "#t\r\n".repeat(30_000));
        let mut output = Output::default();
        output.small().extend_from_slice(b"+a\r\n");
        output.large_resp3(value.into());
        output.small().extend_from_slice(b"+b\r\n");
        let mut written = Vec::new();
        while !output.is_empty() {
            output.convert_first();
            let part: Vec<u8> = if output.whole.is_empty() {
                output.tail[output.written..].to_vec()
            } else {
                output.slices().iter().flat_map(|slice| slice.to_vec()).collect()
            };
            assert!(part.len() < 40_000, "never all at once");
            output.advance(part.len());
            written.extend(part);
        }
        assert_eq!(written, format!("+a\r\n*30000\r\n{}+b\r\n", ":1\r\n".repeat(30_000)).into_bytes());
    }

    #[test]
    fn what_was_written_is_freed_even_if_the_client_never_catches_up() {
        let mut output = Output::default();
        output.small().extend_from_slice(b"behind");
        for _ in 0..10_000 {
            output.small().extend_from_slice(&[b'x'; 1_000]);
            output.advance(1_000);
            assert!(output.tail.len() <= 2 * TAIL_BYTES_MAX && output.whole.len() <= 1 && output.bytes() == 6);
        }
    }

    #[test]
    fn an_idle_output_keeps_little_room() {
        let mut output = Output::default();
        output.small().extend_from_slice(&[b'x'; 100_000]);
        output.advance(100_000);
        assert_eq!(output.tail.capacity(), 0);
        output.small().extend_from_slice(b"+OK\r\n");
        output.advance(5);
        assert!(output.tail.capacity() <= TAIL_BYTES_KEPT);
    }
}
