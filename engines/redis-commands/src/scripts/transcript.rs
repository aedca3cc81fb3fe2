//! The commands of a call with their replies, so that the call can run again without its effects.

use std::collections::VecDeque;

/// A transcript holds at most this many bytes.
const BYTES_MAX: usize = 4 << 20;
/// What a word or a reply takes beside its bytes.
const OVERHEAD_BYTES: usize = 32;

/// What a call has asked, and the answers of type `A`.
pub(super) struct Transcript<A> {
    commands: VecDeque<(Vec<Vec<u8>>, A)>,
    bytes: usize,
    is_replaying: bool,
    /// Whether it has grown too long, or the second run has asked for something else.
    is_void: bool,
}

impl<A: Clone> Transcript<A> {
    pub(super) fn new() -> Transcript<A> {
        Transcript { commands: VecDeque::new(), bytes: 0, is_replaying: false, is_void: false }
    }

    pub(super) fn is_replaying(&self) -> bool {
        self.is_replaying
    }

    pub(super) fn record(&mut self, words: Vec<Vec<u8>>, answer: &A, answer_bytes: usize) {
        let bytes = words.iter().map(Vec::len).chain([answer_bytes]).map(|length| OVERHEAD_BYTES + length);
        self.bytes = self.bytes.saturating_add(bytes.sum());
        self.is_void |= self.bytes > BYTES_MAX;
        if !self.is_void {
            self.commands.push_back((words, answer.clone()));
        }
    }

    /// Ends the recording. Returns `None` if it lacks a command.
    pub(super) fn into_replay(self) -> Option<Transcript<A>> {
        (!self.is_void).then_some(Transcript { is_replaying: true, ..self })
    }

    /// Returns the next answer, if these words were next.
    pub(super) fn replay(&mut self, words: &[Vec<u8>]) -> Option<A> {
        let next = self.commands.pop_front().filter(|(recorded, _)| recorded == words);
        self.is_void |= next.is_none();
        next.map(|(_, answer)| answer)
    }

    /// Whether the second run has asked exactly what the first one has.
    pub(super) fn is_repeated(&self) -> bool {
        !self.is_void && self.commands.is_empty()
    }
}
