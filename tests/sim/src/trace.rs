//! Records a run as a hash, which must be equal for two runs of the same seed, and optionally as
//! text.
//!
//! Text is only formatted on request: a failing seed is run again, which repeats the same run.

use std::collections::VecDeque;

/// Number of lines that are kept, from the end of the trace.
const LINES_MAX: usize = 200_000;

/// The trace of one run.
#[derive(Debug)]
pub struct Trace {
    hash: u64,
    notes: u64,
    lines: Option<VecDeque<String>>,
}

impl Trace {
    /// Creates an empty trace; with `record_text`, it keeps the last lines.
    pub fn new(record_text: bool) -> Trace {
        Trace { hash: 0x9ae1_6a3b_2f90_404f, notes: 0, lines: record_text.then(VecDeque::new) }
    }

    /// Adds a step and its parameters to the hash.
    pub fn note(&mut self, values: &[u64]) {
        self.notes += 1;
        for value in values {
            self.hash = (self.hash ^ value).wrapping_mul(0xff51_afd7_ed55_8ccd).rotate_left(29);
        }
    }

    /// Adds bytes to the hash.
    pub fn bytes(&mut self, bytes: &[u8]) {
        let (chunks, rest) = bytes.as_chunks();
        for chunk in chunks {
            self.note(&[u64::from_le_bytes(*chunk)]);
        }
        let rest = rest.iter().fold(bytes.len() as u64, |value, byte| (value << 8) | u64::from(*byte));
        self.note(&[rest]);
    }

    /// Adds a line of text, which is only formatted if text is recorded.
    pub fn line(&mut self, now_us: u64, line: impl FnOnce() -> String) {
        if let Some(lines) = &mut self.lines {
            if lines.len() == LINES_MAX {
                lines.pop_front();
            }
            lines.push_back(format!("{:>12.6}  {}", now_us as f64 / 1e6, line()));
        }
    }

    /// Returns whether text is recorded.
    pub fn is_recording(&self) -> bool {
        self.lines.is_some()
    }

    /// Returns the hash of the whole trace.
    pub fn hash(&self) -> u64 {
        self.hash ^ self.notes
    }

    /// Returns the last lines.
    pub fn into_lines(self) -> Vec<String> {
        self.lines.unwrap_or_default().into()
    }
}
