//! Merges layers of records into one sequence: the writes of a command, those of a batch, the write
//! buffers, and the sorted files.

use std::{cmp::Ordering, iter::Peekable};

use bytes::Bytes;

use crate::{StoreError, writes::Write};

/// A record of one layer: a key, and its value or deletion.
pub(crate) type Step = Result<(Bytes, Write), StoreError>;

/// Turns a record of a layer without deletions into a step.
pub(crate) fn stored(record: Result<(Bytes, Bytes), StoreError>) -> Step {
    record.map(|(key, value)| (key, Some(value)))
}

/// Removes deletions from the sequence, and counts them.
pub(crate) fn live(
    steps: impl Iterator<Item = Step>,
    deletions: &mut usize,
) -> impl Iterator<Item = Result<(Bytes, Bytes), StoreError>> {
    steps.filter_map(|step| match step {
        Ok((key, Some(value))) => Some(Ok((key, value))),
        Ok((_, None)) => {
            *deletions += 1;
            None
        }
        Err(error) => Some(Err(error)),
    })
}

/// Merges two layers that are sorted in the same order. If both contain a key, the upper layer
/// wins.
pub(crate) struct Merge<U: Iterator, L: Iterator> {
    upper: Peekable<U>,
    lower: Peekable<L>,
    /// The result of comparing a key with a later one: `Less` when iterating forward, `Greater` in
    /// reverse.
    ahead: Ordering,
}

impl<U: Iterator<Item = Step>, L: Iterator<Item = Step>> Merge<U, L> {
    pub(crate) fn new(upper: U, lower: L, ahead: Ordering) -> Self {
        Merge { upper: upper.peekable(), lower: lower.peekable(), ahead }
    }
}

impl<U: Iterator<Item = Step>, L: Iterator<Item = Step>> Iterator for Merge<U, L> {
    type Item = Step;

    fn next(&mut self) -> Option<Step> {
        let (Some(Ok((upper, _))), Some(Ok((lower, _)))) = (self.upper.peek(), self.lower.peek()) else {
            // One layer has ended or failed. An error must be returned before further records of
            // the other layer.
            return match self.lower.peek() {
                Some(Err(_)) => self.lower.next(),
                Some(Ok(_)) | None => self.upper.next().or_else(|| self.lower.next()),
            };
        };
        match upper.cmp(lower) {
            Ordering::Equal => {
                self.lower.next();
                self.upper.next()
            }
            order if order == self.ahead => self.upper.next(),
            Ordering::Less | Ordering::Greater => self.lower.next(),
        }
    }
}
