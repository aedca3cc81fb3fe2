//! Joins the pieces of a module's value, for an engine that takes its type only as a whole.

use super::sink::{Share, long_value};
use crate::encoding::show;
use crate::piece::Piece;
use outboard_wire::limits::RAISED_VALUE_BYTES_MAX;

/// A value keeps its shares of the source's budget up to this size, in bytes. With all of the
/// budget, it would wait forever for its next piece.
const HELD_BYTES_MAX: usize = 4 << 20;

/// The value that lacks further pieces. A source sends those of one such key in a row.
#[derive(Default)]
pub(super) struct Gathering(Option<Open>);

struct Open {
    /// The latest piece.
    last: Piece,
    /// All fields so far, unless the value was refused.
    fields: Option<Vec<u8>>,
    shares: Vec<Share>,
}

/// What a piece has led to.
pub(super) enum Gathered {
    Nothing,
    /// The whole value. Without shares, it must be written before anything else is read.
    Whole(Piece, Vec<Share>),
    Refused(String),
}

impl Gathering {
    /// Adds a piece of the kind `rdb_value`.
    pub(super) fn add(&mut self, piece: Piece, share: Share) -> Gathered {
        let is_next = |Open { last, .. }: &Open| {
            (last.database, &last.key, last.part + 1) == (piece.database, &piece.key, piece.part)
        };
        let (mut fields, mut shares, mut refusal) = match self.0.take() {
            Some(open) if is_next(&open) => (open.fields, open.shares, None),
            _ if piece.part == 0 => (Some(Vec::new()), Vec::new(), None),
            _ => (None, Vec::new(), Some(format!("{}: its parts do not follow each other", show(&piece.key)))),
        };
        let added = piece.header.last().map_or(&[][..], |word| word);
        if fields.take_if(|fields| fields.len() + added.len() > RAISED_VALUE_BYTES_MAX).is_some() {
            refusal = Some(long_value(&piece.key));
        }
        if let Some(fields) = &mut fields {
            fields.extend_from_slice(added);
        }
        shares.push(share);
        if fields.as_ref().is_none_or(|fields| fields.len() > HELD_BYTES_MAX) {
            shares.clear();
        }
        match fields {
            Some(fields) if !piece.more => {
                let mut whole = Piece { part: 0, ..piece };
                whole.header.pop();
                whole.header.push(fields.into());
                return Gathered::Whole(whole, shares);
            }
            fields => self.0 = piece.more.then_some(Open { last: piece, fields, shares }),
        }
        refusal.map_or(Gathered::Nothing, Gathered::Refused)
    }

    /// Drops a value whose further pieces will not come.
    pub(super) fn abandon(&mut self) {
        self.0 = None;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::import::collector::Scope;
    use crate::import::digest::Digester;
    use crate::import::error::ImportError;
    use crate::import::rdb;
    use crate::import::sink::{Event, Events};
    use crate::piece::RDB_VALUE;
    use crate::types::Types;
    use redis_rdb::module::Field;
    use redis_rdb::{Version, spool_in_memory, write};

    /// The fields of one string of this length.
    fn fields(length: usize) -> Vec<u8> {
        let mut fields = Vec::new();
        Field::String(&b"0123456".repeat(length / 7 + 1)[..length]).append(&mut fields);
        fields
    }

    fn whole(key: usize, fields: Vec<u8>) -> Piece {
        let header = vec!["some-type".into(), "3".into(), fields.into()];
        Piece { header, ..Piece::new(key.to_string().into(), RDB_VALUE, None) }
    }

    /// Reads an RDB file with these keys.
    fn read(keys: &[Piece]) -> Events {
        let mut bytes = Vec::new();
        let mut file = write::File::begin(&mut bytes, Version::REDIS_7_2, &spool_in_memory).unwrap();
        for key in keys {
            let words: Vec<&[u8]> = key.words().map(AsRef::as_ref).collect();
            file.add(0, &key.key, None, write::Piece { kind: write::RDB_VALUE, length: 0, words: &words, more: false })
                .unwrap();
        }
        file.finish().unwrap();
        let scope = Scope { types: Types::All, has_one_database: false, only: None };
        Events::start(move |sink| -> Result<(), ImportError> {
            rdb::read(&mut &bytes[..], scope, sink).unwrap();
            Ok(())
        })
    }

    /// The longest value exceeds the budget of the source, which would wait forever for its shares.
    #[tokio::test]
    async fn the_bounded_pieces_of_a_file_add_up_to_its_values_and_have_their_digests() {
        let lengths = [0, 262_138, 262_139, 900_000, 9 << 20, 5];
        let keys: Vec<Piece> =
            lengths.into_iter().enumerate().map(|(key, length)| whole(key, fields(length))).collect();
        let (mut events, mut gathering, mut digester) = (read(&keys), Gathering::default(), Digester::new(0));
        let mut expected = keys.iter().zip(lengths);
        while let Some(Event::Piece { piece, share, .. }) = events.next().await {
            assert!(piece.header[2].len() <= 256 << 10);
            let digest = digester.add(&piece);
            if let Gathered::Whole(piece, shares) = gathering.add(piece, share) {
                let (key, length) = expected.next().expect("no further key");
                assert!(piece == *key && shares.is_empty() == (length > HELD_BYTES_MAX));
                assert_eq!(digest.map(|it| it.hash), Digester::new(0).add(key).map(|it| it.hash));
                let other = Piece { key: key.key.clone(), ..whole(0, fields(length + 1)) };
                assert_ne!(digest.map(|it| it.hash), Digester::new(0).add(&other).map(|it| it.hash));
            }
        }
        assert!(expected.next().is_none());
    }

    #[tokio::test]
    async fn a_value_that_lacks_a_piece_is_refused_once() {
        let (mut events, mut gathering) = (read(&[whole(0, fields(1_200_000))]), Gathering::default());
        let mut refusals = Vec::new();
        while let Some(Event::Piece { piece, share, .. }) = events.next().await {
            match (piece.part != 1).then(|| gathering.add(piece, share)) {
                Some(Gathered::Whole(..)) => panic!("it has a gap"),
                Some(Gathered::Refused(what)) => refusals.push(what),
                Some(Gathered::Nothing) | None => {}
            }
        }
        assert_eq!(refusals, ["0: its parts do not follow each other"]);
    }
}
