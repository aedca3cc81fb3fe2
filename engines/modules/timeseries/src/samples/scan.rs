//! Reads the samples of a span of time, one chunk at a time and in either direction.

use std::borrow::Cow;

use outboard_sdk::{Pair, Result};
use redis_commands::key_types::{Parts, PartsMut};

use super::{Chunk, DAMAGED, Sample, Samples, TIME_MAX};

#[derive(Copy, Clone, Eq, PartialEq)]
pub(crate) enum Direction {
    Forward,
    Backward,
}

impl Direction {
    pub(crate) fn reversed(self) -> Direction {
        match self {
            Direction::Forward => Direction::Backward,
            Direction::Backward => Direction::Forward,
        }
    }
}

/// The times from `from_ms` to `to_ms`, including both. It is empty if `from_ms` is greater.
#[derive(Copy, Clone)]
pub(crate) struct Span {
    pub(crate) from_ms: u64,
    pub(crate) to_ms: u64,
}

impl Span {
    pub(crate) const ALL: Span = Span::since(0);
    const EMPTY: Span = Span { from_ms: 1, to_ms: 0 };

    pub(crate) const fn since(from_ms: u64) -> Span {
        Span { from_ms, to_ms: TIME_MAX }
    }

    pub(crate) fn at(time_ms: u64) -> Span {
        Span { from_ms: time_ms, to_ms: time_ms }
    }

    pub(crate) fn before(time_ms: u64) -> Span {
        time_ms.checked_sub(1).map_or(Span::EMPTY, |to_ms| Span { from_ms: 0, to_ms })
    }

    pub(crate) fn after(time_ms: u64) -> Span {
        Span::since(time_ms.saturating_add(1))
    }

    /// The times that follow a time in a direction.
    pub(crate) fn beyond(time_ms: u64, direction: Direction) -> Span {
        match direction {
            Direction::Forward => Span::after(time_ms),
            Direction::Backward => Span::before(time_ms),
        }
    }

    pub(crate) fn is_empty(self) -> bool {
        self.from_ms > self.to_ms
    }

    pub(crate) fn contains(self, time_ms: u64) -> bool {
        self.from_ms <= time_ms && time_ms <= self.to_ms
    }

    /// The times that are in both spans.
    pub(crate) fn within(self, other: Span) -> Span {
        Span { from_ms: self.from_ms.max(other.from_ms), to_ms: self.to_ms.min(other.to_ms) }
    }
}

type Records<'a> = Box<dyn Iterator<Item = Pair> + 'a>;

/// The parts of a key, as a read or a write sees them.
pub(crate) trait Sealed {
    /// The parts with `start <= name < end`.
    fn records(&self, start: &[u8], end: &[u8], direction: Direction) -> Records<'_>;
}

impl Sealed for Parts<'_> {
    fn records(&self, start: &[u8], end: &[u8], direction: Direction) -> Records<'_> {
        match direction {
            Direction::Forward => Box::new(self.range(start, Some(end))),
            Direction::Backward => Box::new(self.range_reverse(start, Some(end))),
        }
    }
}

impl Sealed for PartsMut<'_> {
    fn records(&self, start: &[u8], end: &[u8], direction: Direction) -> Records<'_> {
        match direction {
            Direction::Forward => Box::new(self.range(start, Some(end))),
            Direction::Backward => Box::new(self.range_reverse(start, Some(end))),
        }
    }
}

/// The sealed chunks that begin in a span.
pub(super) fn beginning_in(
    parts: &dyn Sealed,
    span: Span,
    direction: Direction,
) -> impl Iterator<Item = Result<Chunk>> {
    let end_ms = span.to_ms.saturating_add(1).max(span.from_ms);
    let records = parts.records(&span.from_ms.to_be_bytes(), &end_ms.to_be_bytes(), direction);
    records.map(|(name, bytes)| Chunk::from_part(&name, &bytes))
}

/// The last sealed chunk that begins at or before a time.
pub(super) fn sealed_at(parts: &dyn Sealed, time_ms: u64) -> Result<Option<Chunk>> {
    beginning_in(parts, Span { from_ms: 0, to_ms: time_ms }, Direction::Backward).next().transpose()
}

type Chunks<'a> = Box<dyn Iterator<Item = Result<Cow<'a, Chunk>>> + 'a>;

impl Samples {
    /// The chunks that may have samples in a span. Nothing is looked up before it is needed.
    pub(crate) fn chunks<'a>(&'a self, parts: &'a dyn Sealed, span: Span, direction: Direction) -> Chunks<'a> {
        let tail = (self.tail.first_ms() <= span.to_ms && !span.is_empty()).then_some(Ok(Cow::Borrowed(&self.tail)));
        if self.sealed_chunks == 0 || span.from_ms >= self.tail.first_ms() || span.is_empty() {
            return Box::new(tail.into_iter());
        }
        if direction == Direction::Backward {
            let sealed = std::iter::once_with(move || beginning_in(parts, Span { from_ms: 0, ..span }, direction));
            let needed =
                sealed.flatten().take_while(move |it| !it.as_ref().is_ok_and(|it| it.last_ms() < span.from_ms));
            return Box::new(tail.into_iter().chain(needed.map(|chunk| chunk.map(Cow::Owned))));
        }
        // The span may begin inside a chunk, unless it begins before the end of the oldest chunk.
        let (first, rest) = if span.from_ms <= self.oldest_end_ms {
            (None, Span { from_ms: 0, ..span })
        } else {
            (sealed_at(parts, span.from_ms).transpose(), Span::after(span.from_ms).within(span))
        };
        let sealed = first.into_iter().chain(beginning_in(parts, rest, direction));
        Box::new(sealed.map(|chunk| chunk.map(Cow::Owned)).chain(tail))
    }

    /// Counts the samples before a time. It decodes only the chunk that contains this time.
    pub(crate) fn count_before(&self, parts: &dyn Sealed, time_ms: u64) -> Result<u64> {
        let mut count = 0;
        for chunk in self.chunks(parts, Span::before(time_ms), Direction::Forward) {
            let chunk = chunk?;
            if chunk.last_ms() < time_ms {
                count += chunk.count();
            } else {
                let mut samples = Vec::new();
                chunk.decode(Span::before(time_ms), &mut samples)?;
                count += samples.len() as u64;
            }
        }
        Ok(count)
    }

    /// Reads the samples in a span, including hidden ones.
    pub(crate) fn scan<'a>(&'a self, parts: &'a dyn Sealed, span: Span, direction: Direction) -> Scan<'a> {
        Scan { chunks: self.chunks(parts, span, direction), span, direction, previous: None }
    }
}

/// Yields samples in batches, so its memory does not grow with the span.
pub(crate) struct Scan<'a> {
    chunks: Chunks<'a>,
    span: Span,
    direction: Direction,
    /// The times of the previous chunk.
    previous: Option<Span>,
}

impl Scan<'_> {
    /// Replaces the content of `batch` with the next samples. It is empty only at the end.
    pub(crate) fn next_batch(&mut self, batch: &mut Vec<Sample>) -> Result<()> {
        while let Some(chunk) = self.chunks.next().transpose()? {
            if chunk.count() == 0 || chunk.last_ms() < self.span.from_ms {
                continue;
            }
            self.check_order(&chunk)?;
            chunk.decode(self.span, batch)?;
            if self.direction == Direction::Backward {
                batch.reverse();
            }
            if !batch.is_empty() {
                return Ok(());
            }
        }
        batch.clear();
        Ok(())
    }

    /// Returns the first sample that passes a test.
    pub(crate) fn find(mut self, passes: impl Fn(&Sample) -> bool) -> Result<Option<Sample>> {
        let mut batch = Vec::new();
        loop {
            self.next_batch(&mut batch)?;
            let found = batch.iter().copied().find(&passes);
            if found.is_some() || batch.is_empty() {
                return Ok(found);
            }
        }
    }

    fn check_order(&mut self, chunk: &Chunk) -> Result<()> {
        let times = Span { from_ms: chunk.first_ms(), to_ms: chunk.last_ms() };
        let follows = self.previous.replace(times).is_none_or(|previous| match self.direction {
            Direction::Forward => previous.to_ms < times.from_ms,
            Direction::Backward => times.to_ms < previous.from_ms,
        });
        if follows { Ok(()) } else { Err(DAMAGED) }
    }
}
