//! Targets for fuzzers. Each returns whether its input was valid, and panics on a fault.

use std::cell::RefCell;

use outboard_sdk::rows::Encoding;
use outboard_sdk::testing::{TestEngine, run_script};
use outboard_sdk::{Args, Field, FromArgs};

use crate::schema::Schema;

const DOCUMENTS: &str = r#"
    FT.CREATE i SCHEMA t TEXT SORTABLE INDEXEMPTY u TEXT NOSTEM g TAG INDEXMISSING n NUMERIC => OK
    FT.ALTER i SCHEMA ADD p GEO v VECTOR HNSW 6 TYPE FLOAT32 DIM 2 DISTANCE_METRIC COSINE => OK
    .repeat 20 HSET d{n} t "the cats run {n}" u "a\\-b c{n}" g "x,y z,{n}" n {n} p {n},3 v abc?def>
    HSET e t "" => (integer) 1
"#;

thread_local! {
    static ENGINE: RefCell<TestEngine> = RefCell::new(run_script(&crate::ENGINE, DOCUMENTS));
}

/// The arguments of FT.CREATE after the name, separated by spaces.
pub fn schema(bytes: &[u8]) -> bool {
    let words: Vec<Vec<u8>> = bytes.split(|byte| *byte == b' ').map(<[u8]>::to_vec).collect();
    let Ok(schema) = Schema::from_args(&mut Args::new("FT.CREATE", words.into_iter())) else { return false };
    let mut stored = Vec::new();
    schema.write(&mut stored, Encoding::Compact);
    assert_eq!(Schema::read(&mut &stored[..], Encoding::Compact), Some(schema), "a schema is read as it was written");
    true
}

/// A query, and further arguments of FT.SEARCH, separated by line breaks. It runs in two dialects.
pub fn query(bytes: &[u8]) -> bool {
    let [first, second] = [b"1", b"2"].map(|dialect| {
        let lines = bytes.split(|byte| *byte == b'\n');
        let words: Vec<&[u8]> =
            [&b"FT.SEARCH"[..], b"i"].into_iter().chain(lines).chain([&b"DIALECT"[..], dialect]).collect();
        ENGINE.with_borrow_mut(|engine| engine.call(&words)).is_ok()
    });
    first || second
}

/// The arguments of FT.HYBRID after the name of the index, separated by spaces.
pub fn hybrid(bytes: &[u8]) -> bool {
    let words: Vec<&[u8]> = [&b"FT.HYBRID"[..], b"i"].into_iter().chain(bytes.split(|byte| *byte == b' ')).collect();
    ENGINE.with_borrow_mut(|engine| engine.call(&words)).is_ok()
}

/// The arguments of FT.AGGREGATE after the name of the index, separated by spaces.
pub fn aggregate(bytes: &[u8]) -> bool {
    let words: Vec<&[u8]> = [&b"FT.AGGREGATE"[..], b"i"].into_iter().chain(bytes.split(|byte| *byte == b' ')).collect();
    ENGINE.with_borrow_mut(|engine| engine.call(&words)).is_ok()
}
