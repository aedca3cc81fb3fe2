//! Checks that the lines of a collection are complete and in order.

use std::collections::HashMap;

use crate::encoding::show;
use crate::import::sink::{Event, Name, Sink, weight};
use crate::piece::Piece;

/// Maximum memory for the keys that are open, in bytes. An export has only one at a time.
const OPEN_BYTES_MAX: usize = 4 << 20;

/// The keys whose last line is still to come, each with the line and the `part` of its latest one.
#[derive(Default)]
pub(super) struct OpenKeys {
    keys: HashMap<Name, (u64, u64)>,
    bytes: usize,
}

impl OpenKeys {
    /// Accepts the first part of a key, or the one after its latest. Reports any other.
    pub(super) fn admit(&mut self, line: u64, piece: &Piece, sink: &Sink) -> bool {
        let name = (piece.database, piece.key.clone());
        let latest = self.keys.remove(&name).map(|(_, part)| part);
        self.bytes -= latest.map_or(0, |_| weight([&piece.key]));
        let why = if piece.part > 0 && latest != Some(piece.part - 1) {
            format!("its part {} was not imported", piece.part - 1)
        } else if piece.more && latest.is_none() && self.bytes > OPEN_BYTES_MAX {
            "too many keys wait for their next part; keep the lines of a key together".to_owned()
        } else {
            if piece.more {
                self.bytes += weight([&piece.key]);
                self.keys.insert(name, (line, piece.part));
            }
            return true;
        };
        incomplete(sink, line, name, &why);
        false
    }

    /// Reports each key that is still open.
    pub(super) fn finish(self, sink: &Sink) {
        let mut open: Vec<_> = self.keys.into_iter().map(|(name, (line, _))| (line, name)).collect();
        open.sort_unstable();
        open.into_iter().for_each(|(line, name)| incomplete(sink, line, name, "its next part is missing"));
    }
}

fn incomplete(sink: &Sink, line: u64, name: Name, why: &str) {
    let what = format!("{} is incomplete: {why}", show(&name.1));
    sink.send(Event::Refused { at: line, what, abandoned: Some(name) });
}
