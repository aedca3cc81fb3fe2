//! The text of an element in a queue. The engine appends the log indexes of each take that was undone
//! and of its return, as in `17/40-55`. So the ledger also learns of takes that no client has seen.

/// The number of an element.
pub(super) type Element = usize;

#[derive(Debug)]
pub(super) struct Word {
    pub(super) element: Element,
    /// The log indexes of each earlier take, and of the return that has undone it.
    pub(super) undone: Vec<(u64, u64)>,
}

impl Word {
    pub(super) fn parse(text: &str) -> Option<Word> {
        let mut parts = text.split('/');
        let element = parts.next()?.parse().ok()?;
        let indexes = |part: &str| {
            let (taken_at, returned_at) = part.split_once('-')?;
            Some((taken_at.parse().ok()?, returned_at.parse().ok()?))
        };
        Some(Word { element, undone: parts.map(indexes).collect::<Option<_>>()? })
    }

    /// Parses the reply to a waiting command: a word and the log index of the command.
    pub(super) fn with_index(text: &str) -> Option<(Word, u64)> {
        let (word, index) = text.split_once(' ')?;
        Some((Word::parse(word)?, index.parse().ok()?))
    }
}
