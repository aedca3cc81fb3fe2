//! The formats of `--output`.

use clap::ValueEnum;

/// An output format.
#[derive(Copy, Clone, Eq, PartialEq, Debug, ValueEnum)]
pub(crate) enum Format {
    /// Readable text
    Text,
    /// One JSON document, or one line for each item of a stream
    Json,
    /// JSON with each document on one line
    Jsonl,
    /// Unchanged bytes, with nothing added
    Raw,
}

impl Format {
    pub(crate) fn is_json(self) -> bool {
        matches!(self, Format::Json | Format::Jsonl)
    }
}
