//! The target for the compiler of Lua. It runs nothing, so unlike `lua` it takes every source.

use outboard_lua::bytecode::{self, Constants};
use outboard_lua::{Strings, compile};

/// Compiles a chunk. Its bytecode must survive decoding, and a comment must change nothing.
pub fn chunk(source: &[u8]) -> bool {
    let outcome = |source: &[u8]| compile(source).map_err(|error| error.message(b"=chunk"));
    let compiled = outcome(source);
    assert_eq!(compiled, outcome(&[b"--[[ ]]", source].concat()), "a comment has changed the outcome");
    let Ok(compiled) = compiled else { return false };
    let mut strings = Strings::new();
    let main = bytecode::decode(&mut strings, &compiled, "=chunk", Constants::Fixed);
    assert_eq!(bytecode::encode(&[&main], &strings), compiled, "decoding has changed the bytecode");
    true
}
