//! The input buffer of a connection: bytes that have been received and not yet processed.
//!
//! Most reads go into one buffer that all connections share, and the received bytes are then copied
//! to a buffer of their exact size. A read that fills a good part of the shared buffer keeps that
//! buffer instead, and a command that is larger than the buffer is read directly into its own
//! memory. Arguments are slices of these buffers. A small command in a large buffer is copied
//! first, so that it never keeps much more memory alive than it has bytes.
//!
//! A connection holds at most one read, or one command within its [`Bounds`], whose buffer grows
//! only as bytes arrive. Only a client that does not read its replies also has a backlog.

use super::inline;
use super::request::{Bounds, Parser, ProtocolError, Step, TooLarge};
use super::transport::Transport;
use bytes::{Bytes, BytesMut};
use outboard_wire::entry_limits::RequestLimits;
use outboard_wire::limits::redis::{READ_BYTES, SMALL_BYTES};
use std::collections::VecDeque;
use std::io;
use std::task::{Context, Poll};

/// One request.
#[derive(Debug)]
pub(crate) enum Request {
    /// A command with at least one argument, its name.
    Command(Vec<Bytes>),
    /// An inline line that is the beginning of an HTTP request.
    Http,
    /// A request that was too large and has been skipped.
    Refused(TooLarge),
}

/// The input buffer of one connection.
#[derive(Debug, Default)]
pub(crate) struct InputBuffer {
    parser: Parser,
    /// Received bytes, from the beginning of a request.
    rest: Bytes,
    /// Size of the buffer that `rest` is a part of, in bytes.
    buffer_bytes: usize,
    /// Like `rest`, while a large request is being received. `rest` is then empty.
    large: BytesMut,
    /// Minimum number of bytes that the current request still needs; 0 if it has not been parsed
    /// yet.
    missing: usize,
    /// The bytes of the last command: see [`InputBuffer::last_command`].
    last: Bytes,
    /// Bytes that follow the others, in buffers of [`READ_BYTES`].
    backlog: VecDeque<BytesMut>,
}

impl InputBuffer {
    /// Reads once, about `bytes_max` bytes at most. Returns 0 at the end of the stream.
    pub(crate) fn poll_read(
        &mut self,
        cx: &mut Context<'_>,
        transport: &mut Transport,
        shared: &mut BytesMut,
        bytes_max: usize,
    ) -> Poll<io::Result<usize>> {
        if let Some(bytes) = self.backlog.pop_front() {
            if self.backlog.is_empty() {
                self.backlog = VecDeque::new();
            }
            self.feed(&bytes, shared);
            return Poll::Ready(Ok(bytes.len()));
        }
        if !self.large.is_empty() {
            // Reserve memory for the announced length, but never much more than has arrived,
            // because a client can announce any length.
            let wanted = self.missing.clamp(1, self.large.len());
            if self.large.capacity() - self.large.len() < wanted {
                self.large.reserve(wanted);
            }
            return transport.poll_read(cx, &mut self.large, bytes_max);
        }
        shared.clear();
        shared.reserve(READ_BYTES);
        shared.extend_from_slice(&self.rest);
        let count = std::task::ready!(transport.poll_read(cx, shared, bytes_max))?;
        if count > 0 {
            self.fill(shared);
        }
        Poll::Ready(Ok(count))
    }

    /// Reads once into the backlog, which [`InputBuffer::poll_read`] returns before the socket's
    /// data. Returns 0 at the end of the stream.
    pub(crate) fn poll_read_backlog(
        &mut self,
        cx: &mut Context<'_>,
        transport: &mut Transport,
    ) -> Poll<io::Result<usize>> {
        // A quarter of the buffer has room for the content of a TLS record.
        let last = self.backlog.pop_back_if(|last| last.len() <= READ_BYTES / 4 * 3);
        let mut last = last.unwrap_or_else(|| BytesMut::with_capacity(READ_BYTES));
        let room = READ_BYTES - last.len();
        let count = transport.poll_read(cx, &mut last, room);
        if !last.is_empty() {
            self.backlog.push_back(last);
        }
        count
    }

    pub(crate) fn has_backlog(&self) -> bool {
        !self.backlog.is_empty()
    }

    /// Adds these bytes as if they had been read.
    pub(crate) fn feed(&mut self, bytes: &[u8], shared: &mut BytesMut) {
        if self.large.is_empty() {
            shared.clear();
            shared.extend_from_slice(&self.rest);
            shared.extend_from_slice(bytes);
            self.fill(shared);
        } else {
            self.large.extend_from_slice(bytes);
        }
    }

    fn fill(&mut self, shared: &mut BytesMut) {
        if shared.len() >= READ_BYTES / 4 {
            self.rest = shared.split().freeze();
            self.buffer_bytes = READ_BYTES.max(self.rest.len());
            *shared = BytesMut::with_capacity(READ_BYTES);
        } else {
            self.rest = Bytes::copy_from_slice(shared);
            self.buffer_bytes = self.rest.len();
        }
    }

    /// Returns the next request, or `None` if it is not complete yet.
    pub(crate) fn next(&mut self, bounds: &Bounds) -> Result<Option<Request>, ProtocolError> {
        loop {
            let bytes: &[u8] = if self.large.is_empty() { &self.rest } else { &self.large };
            if bytes.is_empty() {
                self.rest = Bytes::new();
                return Ok(None);
            }
            match self.parser.step(bytes, bounds)? {
                Step::Incomplete { missing } => {
                    self.wait_for(missing);
                    return Ok(None);
                }
                Step::Command { consumed } => {
                    let frame = self.take(consumed);
                    // The spare element is for a context word.
                    let mut arguments = Vec::with_capacity(self.parser.ranges().len() + 1);
                    arguments.extend(self.parser.ranges().iter().map(|range| frame.slice(range.clone())));
                    self.last = frame;
                    return Ok(Some(Request::Command(arguments)));
                }
                Step::Inline { line, consumed } => {
                    let frame = self.take(consumed);
                    let line = &frame[line];
                    if super::http::is_request(line) {
                        return Ok(Some(Request::Http));
                    }
                    let words = inline::split(line)?;
                    if !words.is_empty() {
                        self.last = frame;
                        return Ok(Some(Request::Command(words)));
                    }
                }
                Step::Nothing { consumed } | Step::Skip { consumed } => drop(self.take(consumed)),
                Step::Refused { consumed, why } => {
                    drop(self.take(consumed));
                    return Ok(Some(Request::Refused(why)));
                }
            }
        }
    }

    /// Takes the bytes of the last command. [`parse`] turns them into the same command again.
    pub(crate) fn last_command(&mut self) -> Bytes {
        std::mem::take(&mut self.last)
    }

    /// Returns the bytes that have not been processed.
    pub(crate) fn unused(&self) -> &[u8] {
        if self.large.is_empty() { &self.rest } else { &self.large }
    }

    /// Returns whether a request has begun and is not complete.
    pub(crate) fn is_half(&self) -> bool {
        self.missing > 0 && !self.unused().is_empty()
    }

    /// Returns the size of the held data, in bytes.
    pub(crate) fn held_bytes(&self) -> usize {
        self.rest.len() + self.large.len() + self.parser.held_bytes() + self.backlog.len() * READ_BYTES
    }

    /// Returns how many bytes the current request is known to need, in addition to those received.
    pub(crate) fn missing(&self) -> usize {
        self.missing
    }

    /// Drops the received part of an incomplete request, which is refused once its end has arrived.
    /// Returns false if its end cannot be determined.
    pub(crate) fn discard_request(&mut self) -> bool {
        self.is_half() && self.parser.give_up() && matches!(self.next(&Bounds::NONE), Ok(None))
    }

    /// Drops all received bytes.
    pub(crate) fn clear(&mut self) {
        *self = InputBuffer::default();
    }

    fn take(&mut self, consumed: usize) -> Bytes {
        if !self.large.is_empty() {
            self.rest = std::mem::take(&mut self.large).freeze();
            self.buffer_bytes = self.rest.len();
        }
        self.missing = 0;
        let taken = self.rest.split_to(consumed);
        let is_small_part = self.buffer_bytes > SMALL_BYTES && taken.len() < self.buffer_bytes / 4;
        if is_small_part { Bytes::copy_from_slice(&taken) } else { taken }
    }

    /// Keeps an incomplete request in a buffer of its own size, because its client may take any
    /// time to complete it.
    fn wait_for(&mut self, missing: usize) {
        self.missing = missing;
        if self.large.is_empty() && self.rest.len() + missing > READ_BYTES / 2 {
            self.large = BytesMut::from(std::mem::take(&mut self.rest));
        } else if self.large.is_empty() && self.buffer_bytes > self.rest.len() {
            self.rest = Bytes::copy_from_slice(&self.rest);
            self.buffer_bytes = self.rest.len();
        }
    }
}

/// Returns the arguments of a command that was parsed before.
pub(crate) fn parse(command: Bytes) -> Vec<Bytes> {
    let mut input = InputBuffer { buffer_bytes: command.len(), rest: command, ..InputBuffer::default() };
    match input.next(&Bounds::NONE) {
        Ok(Some(Request::Command(arguments))) => arguments,
        other => unreachable!("the bytes of a command parse as a command again, not as {other:?}"),
    }
}

/// Entry point for a fuzzer: reads `bytes` as a client would send them, in pieces whose size the
/// first two bytes choose. Returns the number of requests, or the protocol error. It never panics
/// unless an invariant is broken: the result must not depend on how the stream is split, and the
/// number of requests must be the same if each incomplete one is given up for lack of memory.
pub fn fuzz_requests(bytes: &[u8]) -> Result<usize, String> {
    let (logged_in, piece, stream) = match bytes {
        [first, second, stream @ ..] => (first % 2 == 1, 1 + usize::from(*second), stream),
        _ => (true, 1, bytes),
    };
    let cut = read_all(stream, piece, logged_in);
    assert_eq!(cut, read_all(stream, stream.len().max(1), logged_in), "the result depends on how the stream is split");
    let count = |all: &Result<Vec<_>, ProtocolError>| all.as_ref().map(Vec::len).ok();
    let given_up = read(stream, piece, logged_in, true);
    assert_eq!(count(&cut), count(&given_up), "the parser finds the end of a request that was given up");
    cut.map(|requests| requests.len()).map_err(|error| String::from_utf8_lossy(&error.text()).into_owned())
}

/// Reads all requests of a stream that arrives in pieces of `piece` bytes. The first word of each
/// result tells what kind of request it was.
fn read_all(stream: &[u8], piece: usize, logged_in: bool) -> Result<Vec<Vec<Bytes>>, ProtocolError> {
    read(stream, piece, logged_in, false)
}

/// Like [`read_all`]. With `gives_up`, each request that is incomplete at the end of a piece is
/// given up.
fn read(stream: &[u8], piece: usize, logged_in: bool, gives_up: bool) -> Result<Vec<Vec<Bytes>>, ProtocolError> {
    let mut input = InputBuffer::default();
    let mut shared = BytesMut::new();
    let mut all = Vec::new();
    let limits = RequestLimits::default();
    for piece in stream.chunks(piece) {
        input.feed(piece, &mut shared);
        while let Some(request) = input.next(&Bounds::new(&limits, logged_in))? {
            all.push(match request {
                Request::Command(arguments) => {
                    assert_eq!(parse(input.last_command()), arguments, "a command can be parsed again");
                    arguments
                }
                Request::Http => vec![Bytes::from_static(b"http")],
                Request::Refused(TooLarge::Limit(how)) => vec!["refused".into(), limits.refusal(how).into()],
                Request::Refused(TooLarge::NoMemory) => vec!["given up".into()],
            });
        }
        if gives_up {
            input.discard_request();
        }
    }
    Ok(all)
}

#[cfg(test)]
mod tests {
    use super::*;
    use outboard_wire::limits::redis::{INLINE_BYTES_MAX, LOGIN_REQUEST_BYTES_MAX};
    use outboard_wire::limits::{ARGUMENTS_MAX, COMMAND_BYTES_MAX, VALUE_BYTES_MAX};
    use proptest::collection::vec;
    use proptest::prelude::*;

    fn shown(stream: &[u8]) -> Result<Vec<String>, String> {
        let all = read_all(stream, stream.len().max(1), true)
            .map_err(|error| String::from_utf8_lossy(&error.text()).into_owned())?;
        Ok(all
            .iter()
            .map(|words| words.iter().map(|word| word.escape_ascii().to_string()).collect::<Vec<_>>().join(" "))
            .collect())
    }

    fn array(arguments: &[&[u8]]) -> Vec<u8> {
        let mut out = format!("*{}\r\n", arguments.len()).into_bytes();
        for argument in arguments {
            out.extend_from_slice(format!("${}\r\n", argument.len()).as_bytes());
            out.extend_from_slice(argument);
            out.extend_from_slice(b"\r\n");
        }
        out
    }

    /// Returns a stream with every kind of valid request.
    fn mixed_requests() -> Vec<u8> {
        let parts: [&[u8]; 9] = [
            b"*2\r\n$3\r\nGET\r\n$1\r\nk\r\n",
            b"PING\r\n",
            b"\r\n\n",
            b"*0\r\n*-1\r\n",
            b"*1\r\n$0\r\n\r\n",
            b"set k \"a b\\r\\n\"\n",
            b"*3\r\n$3\r\nSET\r\n$2\r\n\r\n\r\n$5\r\n\0*1\r\n\r\n",
            b"GET / HTTP/1.1\r\n",
            b"*1\r\n$4\r\nQUIT\r\n",
        ];
        parts.concat()
    }

    const MIXED_REQUESTS: [&str; 7] =
        ["GET k", "PING", "", "set k a b\\r\\n", "SET \\r\\n \\x00*1\\r\\n", "http", "QUIT"];

    #[test]
    fn all_forms_of_requests_are_parsed() {
        assert_eq!(shown(&mixed_requests()).expect("well-formed"), MIXED_REQUESTS);
    }

    #[test]
    fn a_stream_may_be_split_anywhere() {
        let stream = mixed_requests();
        let whole = read_all(&stream, stream.len(), true);
        for at in 0..=stream.len() {
            let mut input = InputBuffer::default();
            let mut shared = BytesMut::new();
            let mut all = Vec::new();
            for part in [&stream[..at], &stream[at..]] {
                input.feed(part, &mut shared);
                while let Some(request) =
                    input.next(&Bounds::new(&RequestLimits::default(), true)).expect("well-formed")
                {
                    all.push(request);
                }
            }
            assert_eq!(all.len(), MIXED_REQUESTS.len(), "split at {at}");
            assert!(!input.is_half(), "split at {at}");
        }
        for piece in 1..40 {
            assert_eq!(read_all(&stream, piece, true), whole, "in pieces of {piece}");
        }
    }

    #[test]
    fn malformed_streams_get_the_error_of_redis() {
        let long = |start: &str| [start.as_bytes(), &[b'1'; INLINE_BYTES_MAX + 1]].concat();
        for (stream, error) in [
            (b"*1\r\n+PING\r\n".to_vec(), "expected '$', got '+'"),
            (b"*1\r\n\xff\r\n".to_vec(), "expected '$', got '\u{fffd}'"),
            (b"*1\r\n\r\n".to_vec(), "expected '$', got '\r'"),
            (b"*abc\r\n".to_vec(), "invalid multibulk length"),
            (b"*\r\n".to_vec(), "invalid multibulk length"),
            (b"*01\r\n".to_vec(), "invalid multibulk length"),
            (b"*+1\r\n".to_vec(), "invalid multibulk length"),
            (b"*1\n".to_vec(), "invalid multibulk length"),
            (b"*1\rx\r\n".to_vec(), "invalid multibulk length"),
            (b"*1000000000\r\n".to_vec(), "invalid multibulk length"),
            (b"*99999999999999999999\r\n".to_vec(), "invalid multibulk length"),
            (b"*1\r\n$-1\r\n".to_vec(), "invalid bulk length"),
            (b"*1\r\n$abc\r\n".to_vec(), "invalid bulk length"),
            (b"*1\r\n$ 4\r\nPING\r\n".to_vec(), "invalid bulk length"),
            (b"*1\r\n$536870913\r\n".to_vec(), "invalid bulk length"),
            (b"*1\r\n$3\r\nPING\r\n".to_vec(), "invalid bulk length"),
            (b"*1\r\n$5\r\nPING\r\n\r\n".to_vec(), "invalid bulk length"),
            (b"\"abc\r\n".to_vec(), "unbalanced quotes in request"),
            (long("*1"), "too big mbulk count string"),
            (long("*1\r\n$1"), "too big bulk count string"),
            (long("a"), "too big inline request"),
        ] {
            let start = stream[..stream.len().min(30)].escape_ascii();
            assert_eq!(shown(&stream), Err(error.to_owned()), "{start}");
            assert_eq!(read_all(&stream, 1_000, true).err(), read_all(&stream, 7, true).err(), "{start}");
        }
    }

    #[test]
    fn before_a_login_only_small_commands_are_read() {
        let large = vec![b'x'; LOGIN_REQUEST_BYTES_MAX + 1];
        let error = |stream: &[u8]| read_all(stream, 100, false).expect_err("too large");
        assert_eq!(error(&array(&[&b"x"[..]; 11])), ProtocolError::CountBeforeLogin);
        assert_eq!(error(&array(&[&large])), ProtocolError::LengthBeforeLogin);
        assert_eq!(error(&array(&[&large[..600], &large[..600]])), ProtocolError::LengthBeforeLogin);
        // The announced length counts, however few bytes have arrived.
        assert_eq!(error(b"*3\r\n$4\r\nAUTH\r\n$60000\r\n"), ProtocolError::LengthBeforeLogin);
        assert_eq!(error(&large), ProtocolError::InlineTooLong);
        assert_eq!(error(&[b"*", &large[..]].concat()), ProtocolError::CountLineTooLong);
        assert_eq!(read_all(&array(&[&b"x"[..]; 10]), 100, false).map(|all| all.len()), Ok(1));
    }

    #[test]
    fn a_command_over_the_limits_is_skipped_and_rejected_and_the_next_one_is_read() {
        let value = vec![b'x'; VALUE_BYTES_MAX];
        let longer = [&value[..], b"x"].concat();
        let eight = [&value[..]; COMMAND_BYTES_MAX / VALUE_BYTES_MAX];
        let nine = [&eight[..], &[&b"x"[..]]].concat();
        for (command, answer) in [
            (array(&[b"SET", b"k", &longer]), "refused ERR a value is longer than 1048576 bytes"),
            (array(&nine), "refused ERR a command is longer than 8388608 bytes"),
            (array(&vec![&b""[..]; ARGUMENTS_MAX + 1]), "refused ERR a command has at most 65536 arguments"),
        ] {
            let stream = [&command[..], b"PING\r\n"].concat();
            assert_eq!(shown(&stream).expect("well-formed"), [answer, "PING"]);
            assert_eq!(read_all(&stream, 60_000, true), read_all(&stream, stream.len(), true));
            // An invalid line end inside a skipped command is still an error.
            let lie = command[..command.len() - 1].to_vec();
            assert!(shown(&[&lie[..], b"x"].concat()).is_err());
        }
        assert_eq!(read_all(&array(&eight), 100_000, true).map(|all| all[0].len()), Ok(8));
    }

    #[test]
    fn announced_lengths_allocate_no_memory() {
        let mut shared = BytesMut::new();
        for announced in ["*65536\r\n$1048576\r\n", "*1048576\r\n$1\r\na\r\n$1048576\r\n", "*2\r\n$536870912\r\n"] {
            let mut input = InputBuffer::default();
            input.feed(announced.as_bytes(), &mut shared);
            assert!(matches!(input.next(&Bounds::new(&RequestLimits::default(), true)), Ok(None)));
            assert!(input.held_bytes() < 100, "{announced:?} holds {}", input.held_bytes());
        }
        // Skipped bytes are not kept either.
        let mut input = InputBuffer::default();
        input.feed(b"*2\r\n$536870912\r\n", &mut shared);
        for _ in 0..100 {
            input.feed(&[b'x'; 60_000], &mut shared);
            assert!(matches!(input.next(&Bounds::new(&RequestLimits::default(), true)), Ok(None)));
            assert!(input.held_bytes() < 100, "{}", input.held_bytes());
        }
    }

    #[test]
    fn half_a_command_keeps_no_more_than_its_bytes() {
        let mut shared = BytesMut::new();
        let mut input = InputBuffer::default();
        let many = array(&[b"GET", b"k"]).repeat(2_000);
        input.feed(&[&many[..], b"*2\r\n$3\r\nGE"].concat(), &mut shared);
        while let Ok(Some(_)) = input.next(&Bounds::new(&RequestLimits::default(), true)) {}
        assert!(input.is_half());
        assert_eq!(input.held_bytes(), 10);
        assert!(input.rest.is_unique(), "the large buffer is free");
    }

    #[test]
    fn small_commands_do_not_keep_large_buffers_and_large_reads_are_not_copied() {
        let mut shared = BytesMut::with_capacity(READ_BYTES);
        let mut input = InputBuffer::default();
        input.feed(&array(&[b"GET", b"k"]), &mut shared);
        let address = shared.as_ptr();
        assert!(matches!(input.next(&Bounds::new(&RequestLimits::default(), true)), Ok(Some(Request::Command(_)))));
        assert_eq!(shared.as_ptr(), address, "a small read leaves the shared buffer where it is");
        let value = vec![b'x'; READ_BYTES / 2];
        input.feed(&array(&[b"SET", b"k", &value]), &mut shared);
        let Ok(Some(Request::Command(arguments))) = input.next(&Bounds::new(&RequestLimits::default(), true)) else {
            panic!("a whole command")
        };
        let range = address..address.wrapping_add(READ_BYTES);
        assert!(range.contains(&arguments[2].as_ptr()), "a large read stays where it was read to");
    }

    proptest! {
        #[test]
        fn commands_survive_any_cutting(
            commands in vec(vec(vec(any::<u8>(), 0..40), 1..6), 1..8),
            piece in 1..200usize,
        ) {
            let stream: Vec<u8> = commands.iter()
                .flat_map(|command| array(&command.iter().map(Vec::as_slice).collect::<Vec<_>>()))
                .collect();
            let read = read_all(&stream, piece, true).expect("well-formed");
            let sent = commands.into_iter().map(|c| c.into_iter().map(Bytes::from).collect::<Vec<_>>());
            prop_assert_eq!(read, sent.collect::<Vec<_>>());
        }

        #[test]
        fn no_bytes_panic_the_reader(bytes in vec(any::<u8>(), 0..200)) {
            let _ = fuzz_requests(&bytes);
        }

        #[test]
        fn malformed_requests_do_not_panic_the_reader(
            parts in vec(proptest::sample::select(vec![
                "*1\r\n", "*2\r\n", "$3\r\n", "$-1\r\n", "\r\n", "\r", "\n", "GET", "abc", "*", "$", "0", "1", "\"",
                "'", " ", "*70000\r\n", "$2000000\r\n",
            ]), 0..30),
            piece in any::<u8>(),
        ) {
            let _ = fuzz_requests(&[&[1, piece], parts.concat().as_bytes()].concat());
        }
    }
}
