//! Parses what clients send, arrays of bulk strings or inline commands, to find where a request
//! ends.
//!
//! The parser works on bytes that the caller keeps. It remembers its position and returns the
//! ranges of the arguments; it copies nothing and allocates nothing for a length that is only
//! announced. The bytes must always begin where the request begins, and may only grow until the
//! parser returns a step that consumes them, such as [`Step::Command`].
//!
//! A request that is well-formed but too large is skipped to its end ([`Step::Skip`]) and then
//! refused, so that the connection stays open. A request that cannot be skipped is a
//! [`ProtocolError`], which ends the connection.
//!
//! Tests are in `input.rs`: they split streams at every position and check properties.
//! `fuzz_requests` is the entry point for a fuzzer.

use outboard_wire::entry_limits::{Oversize, RequestLimits};
use outboard_wire::limits::ARGUMENTS_MAX;
use outboard_wire::limits::redis::{
    INLINE_BYTES_MAX, LOGIN_ARGUMENTS_MAX, LOGIN_REQUEST_BYTES_MAX, READ_BYTES, SKIPPED_ARGUMENT_BYTES_MAX,
    SKIPPED_ARGUMENTS_MAX,
};
use std::ops::Range;

/// Maximum capacity for argument ranges that a parser keeps between two commands.
const RANGES_KEPT: usize = 16;
/// What an argument's length line and range take, in bytes. It counts as a part of a command with
/// very many arguments, so that every accepted command fits into the memory for requests.
const ARGUMENT_OVERHEAD: usize = 24;

/// The result of one parser step.
#[derive(Clone, Eq, PartialEq, Debug)]
pub(crate) enum Step {
    /// The request needs at least `missing` more bytes.
    Incomplete { missing: usize },
    /// A complete array. [`Parser::ranges`] returns its arguments.
    Command { consumed: usize },
    /// A complete inline command; `line` excludes the line end.
    Inline { line: Range<usize>, consumed: usize },
    /// An empty array, which is no command and gets no reply.
    Nothing { consumed: usize },
    /// A part of a request that will be refused.
    Skip { consumed: usize },
    /// The end of a refused request.
    Refused { consumed: usize, why: TooLarge },
}

/// Why a well-formed request is refused.
#[derive(Copy, Clone, Eq, PartialEq, Debug)]
pub(crate) enum TooLarge {
    /// It exceeds a limit of the cluster.
    Limit(Oversize),
    /// This node has no memory for it now.
    NoMemory,
}

/// How large the next request of a connection may be.
#[derive(Copy, Clone, Debug)]
pub(crate) struct Bounds {
    pub(crate) logged_in: bool,
    pub(crate) value_bytes: usize,
    pub(crate) arguments: usize,
    pub(crate) command_bytes: usize,
    /// Size of the transaction that the request may become a part of, in bytes.
    pub(crate) queued_bytes: usize,
}

impl Bounds {
    /// For a request that has been accepted before.
    pub(crate) const NONE: Bounds = Bounds {
        logged_in: true,
        value_bytes: usize::MAX,
        arguments: usize::MAX,
        command_bytes: usize::MAX,
        queued_bytes: 0,
    };

    /// For a connection without a transaction.
    pub(crate) fn new(limits: &RequestLimits, logged_in: bool) -> Bounds {
        Bounds {
            logged_in,
            value_bytes: limits.value_bytes(),
            arguments: limits.arguments(),
            command_bytes: limits.command_bytes(),
            queued_bytes: 0,
        }
    }
}

/// Why the rest of the stream cannot be parsed.
#[derive(Copy, Clone, Eq, PartialEq, Debug)]
pub(crate) enum ProtocolError {
    CountLineTooLong,
    Count,
    CountBeforeLogin,
    LengthLineTooLong,
    Length,
    LengthBeforeLogin,
    NoBulk(u8),
    InlineTooLong,
    Quotes,
}

impl ProtocolError {
    /// Returns the error text of Redis that follows `ERR Protocol error: `.
    pub(crate) fn text(self) -> Vec<u8> {
        let text: &[u8] = match self {
            ProtocolError::CountLineTooLong => b"too big mbulk count string",
            ProtocolError::Count => b"invalid multibulk length",
            ProtocolError::CountBeforeLogin => b"unauthenticated multibulk length",
            ProtocolError::LengthLineTooLong => b"too big bulk count string",
            ProtocolError::Length => b"invalid bulk length",
            ProtocolError::LengthBeforeLogin => b"unauthenticated bulk length",
            ProtocolError::NoBulk(byte) => return [b"expected '$', got '", &[byte][..], b"'"].concat(),
            ProtocolError::InlineTooLong => b"too big inline request",
            ProtocolError::Quotes => b"unbalanced quotes in request",
        };
        text.to_vec()
    }
}

/// The position in the current request.
#[derive(Clone, Debug, Default)]
pub(crate) struct Parser {
    stage: Stage,
    /// Number of bytes of the request that have been parsed.
    at: usize,
    /// Number of bytes that have been searched for a line end.
    searched: usize,
    ranges: Vec<Range<usize>>,
    /// Size of the arguments so far, in bytes.
    argument_bytes: usize,
    refused: Option<TooLarge>,
}

#[derive(Copy, Clone, Debug, Default, Eq, PartialEq)]
enum Stage {
    #[default]
    Start,
    /// Before the length line of an argument.
    Header { arguments_left: usize },
    /// Inside an argument; `bytes_left` includes its line end.
    Argument { arguments_left: usize, bytes_left: usize },
}

impl Parser {
    /// Returns the ranges of the arguments of the last command.
    pub(crate) fn ranges(&self) -> &[Range<usize>] {
        &self.ranges
    }

    /// Returns the memory that the parser itself uses, in bytes. It matters if there are many
    /// arguments.
    pub(crate) fn held_bytes(&self) -> usize {
        if self.ranges.len() > RANGES_KEPT { size_of_val(&*self.ranges) } else { 0 }
    }

    /// Refuses the current request and skips the rest of it. Returns false if the parser does not
    /// know yet how to find its end.
    pub(crate) fn give_up(&mut self) -> bool {
        let can_be_skipped = self.stage != Stage::Start;
        if can_be_skipped {
            self.refuse(TooLarge::NoMemory);
        }
        can_be_skipped
    }

    /// Continues to parse. After a step that consumes bytes, `bytes` must begin after them.
    pub(crate) fn step(&mut self, bytes: &[u8], bounds: &Bounds) -> Result<Step, ProtocolError> {
        let logged_in = bounds.logged_in;
        loop {
            match self.stage {
                Stage::Start => {
                    self.begin();
                    match bytes.first() {
                        None => return Ok(Step::Incomplete { missing: 1 }),
                        Some(b'*') => match self.count(bytes, bounds)? {
                            Some(0) => return Ok(self.done(|consumed| Step::Nothing { consumed })),
                            Some(count) => self.stage = Stage::Header { arguments_left: count },
                            None => return Ok(Step::Incomplete { missing: 1 }),
                        },
                        Some(_) => return self.inline(bytes, logged_in),
                    }
                }
                Stage::Header { arguments_left: 0 } => {
                    return Ok(match self.refused {
                        Some(why) => self.done(|consumed| Step::Refused { consumed, why }),
                        None => self.done(|consumed| Step::Command { consumed }),
                    });
                }
                Stage::Header { arguments_left } => match self.length(bytes, logged_in)? {
                    Some(length) => {
                        self.announce(length, bounds);
                        self.stage = Stage::Argument { arguments_left, bytes_left: length + 2 };
                    }
                    None => return Ok(self.skipped().unwrap_or(Step::Incomplete { missing: 1 })),
                },
                Stage::Argument { arguments_left, bytes_left } => {
                    if let Some(step) = self.argument(bytes, arguments_left, bytes_left)? {
                        return Ok(step);
                    }
                }
            }
        }
    }

    fn begin(&mut self) {
        self.at = 0;
        self.ranges.clear();
        if self.ranges.capacity() > RANGES_KEPT {
            self.ranges = Vec::new();
        }
        self.argument_bytes = 0;
        self.refused = None;
    }

    /// Completes the request.
    fn done(&mut self, step: impl FnOnce(usize) -> Step) -> Step {
        self.stage = Stage::Start;
        self.searched = 0;
        step(std::mem::take(&mut self.at))
    }

    /// Returns a step that consumes the parsed bytes of a request that will be refused.
    fn skipped(&mut self) -> Option<Step> {
        if self.refused.is_none() || self.at == 0 {
            return None;
        }
        self.searched = self.searched.saturating_sub(self.at);
        Some(Step::Skip { consumed: std::mem::take(&mut self.at) })
    }

    fn refuse(&mut self, why: TooLarge) {
        self.refused.get_or_insert(why);
        self.ranges = Vec::new();
    }

    fn inline(&mut self, bytes: &[u8], logged_in: bool) -> Result<Step, ProtocolError> {
        let Some(end) = find(bytes, self.searched, b'\n') else {
            self.searched = bytes.len();
            if bytes.len() > line_bytes_max(logged_in) {
                return Err(ProtocolError::InlineTooLong);
            }
            return Ok(Step::Incomplete { missing: 1 });
        };
        if end > line_bytes_max(logged_in) {
            return Err(ProtocolError::InlineTooLong);
        }
        self.at = end + 1;
        let line = 0..if end > 0 && bytes[end - 1] == b'\r' { end - 1 } else { end };
        Ok(self.done(|consumed| Step::Inline { line, consumed }))
    }

    /// Parses `*count`. Negative counts are treated as 0.
    fn count(&mut self, bytes: &[u8], bounds: &Bounds) -> Result<Option<usize>, ProtocolError> {
        let logged_in = bounds.logged_in;
        let Some(line) = self.line(bytes, logged_in, ProtocolError::CountLineTooLong)? else { return Ok(None) };
        let count = integer(&bytes[line.start + 1..line.end]).ok_or(ProtocolError::Count)?;
        let count = usize::try_from(count).unwrap_or(0);
        if count > SKIPPED_ARGUMENTS_MAX {
            return Err(ProtocolError::Count);
        }
        if !logged_in && count > LOGIN_ARGUMENTS_MAX {
            return Err(ProtocolError::CountBeforeLogin);
        }
        if count > bounds.arguments {
            self.refuse(TooLarge::Limit(Oversize::Arguments));
        }
        self.argument_bytes = count.saturating_sub(ARGUMENTS_MAX) * ARGUMENT_OVERHEAD;
        Ok(Some(count))
    }

    /// Parses `$length`.
    fn length(&mut self, bytes: &[u8], logged_in: bool) -> Result<Option<usize>, ProtocolError> {
        match bytes.get(self.at) {
            None => return Ok(None),
            Some(b'$') => {}
            // Redis checks the line only when it is complete. Do the same, so that the error comes
            // at the same byte.
            Some(&byte) => {
                return self
                    .line(bytes, logged_in, ProtocolError::LengthLineTooLong)?
                    .map_or(Ok(None), |_| Err(ProtocolError::NoBulk(byte)));
            }
        }
        let Some(line) = self.line(bytes, logged_in, ProtocolError::LengthLineTooLong)? else { return Ok(None) };
        let length = integer(&bytes[line.start + 1..line.end]).and_then(|length| usize::try_from(length).ok());
        let length = length.filter(|length| *length <= SKIPPED_ARGUMENT_BYTES_MAX).ok_or(ProtocolError::Length)?;
        if !logged_in && self.argument_bytes + length > LOGIN_REQUEST_BYTES_MAX {
            return Err(ProtocolError::LengthBeforeLogin);
        }
        Ok(Some(length))
    }

    /// Records that an argument of this length follows.
    fn announce(&mut self, length: usize, bounds: &Bounds) {
        self.argument_bytes += length;
        if length > bounds.value_bytes {
            self.refuse(TooLarge::Limit(Oversize::value(length)));
        } else if self.argument_bytes > bounds.command_bytes {
            self.refuse(TooLarge::Limit(Oversize::Command));
        } else if length > READ_BYTES && self.argument_bytes + bounds.queued_bytes > bounds.command_bytes {
            // It would wait for memory in vain.
            self.refuse(TooLarge::Limit(Oversize::Transaction));
        }
    }

    /// Parses as much of the argument as has arrived. Returns `None` if it is complete.
    fn argument(
        &mut self,
        bytes: &[u8],
        arguments_left: usize,
        bytes_left: usize,
    ) -> Result<Option<Step>, ProtocolError> {
        let there = bytes.len() - self.at;
        if there >= bytes_left {
            let end = self.at + bytes_left;
            // The announced length was wrong; the rest of the argument could be taken for commands.
            if bytes[end - 2..end] != *b"\r\n" {
                return Err(ProtocolError::Length);
            }
            if self.refused.is_none() {
                self.ranges.push(self.at..end - 2);
            }
            self.at = end;
            self.searched = end;
            self.stage = Stage::Header { arguments_left: arguments_left - 1 };
            return Ok(None);
        }
        if self.refused.is_some() {
            // Do not skip the line end, so that it can be checked.
            let walked = there.min(bytes_left.saturating_sub(2));
            self.at += walked;
            self.stage = Stage::Argument { arguments_left, bytes_left: bytes_left - walked };
            if let Some(step) = self.skipped() {
                return Ok(Some(step));
            }
            return Ok(Some(Step::Incomplete { missing: 1 }));
        }
        Ok(Some(Step::Incomplete { missing: bytes_left - there }))
    }

    /// Returns the line that begins here and moves behind it, or returns `None` if its end has not
    /// arrived.
    fn line(
        &mut self,
        bytes: &[u8],
        logged_in: bool,
        too_long: ProtocolError,
    ) -> Result<Option<Range<usize>>, ProtocolError> {
        let start = self.at;
        match find(bytes, self.searched.max(start), b'\n') {
            Some(end) if end - start > line_bytes_max(logged_in) => Err(too_long),
            Some(end) => {
                self.at = end + 1;
                self.searched = self.at;
                // A line that ends without CR keeps its LF, so that it does not parse as a number.
                let line_end = if end > start && bytes[end - 1] == b'\r' { end - 1 } else { end + 1 };
                Ok(Some(start..line_end))
            }
            None if bytes.len() - start > line_bytes_max(logged_in) => Err(too_long),
            None => {
                self.searched = bytes.len();
                Ok(None)
            }
        }
    }
}

fn line_bytes_max(logged_in: bool) -> usize {
    if logged_in { INLINE_BYTES_MAX } else { LOGIN_REQUEST_BYTES_MAX }
}

fn find(bytes: &[u8], from: usize, wanted: u8) -> Option<usize> {
    Some(from + bytes[from..].iter().position(|byte| *byte == wanted)?)
}

/// Parses an integer as strictly as Redis: no plus sign, leading zeros or spaces.
pub(crate) fn integer(text: &[u8]) -> Option<i64> {
    let (sign, digits) = match text {
        b"0" => return Some(0),
        [b'-', digits @ ..] => (-1, digits),
        digits => (1, digits),
    };
    let [b'1'..=b'9', ..] = digits else { return None };
    digits.iter().try_fold(0i64, |number, digit| {
        let digit = digit.is_ascii_digit().then(|| i64::from(digit - b'0'))?;
        number.checked_mul(10)?.checked_add(sign * digit)
    })
}
