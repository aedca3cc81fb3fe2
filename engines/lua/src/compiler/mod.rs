//! Compiles source code to bytecode.
//!
//! - `lexer` divides the source into tokens.
//! - `parser` builds a `tree`, with `scopes` for its variables and `operators` for its operations.
//! - `generator` chooses the instructions for the tree, and `assembler` makes functions of them.
//!
//! The compiler follows the reference implementation of Lua 5.1 wherever a script can see the
//! difference: in its limits and messages, in the line of each error, in the moment at which an
//! operand is read, and in the sizes of new tables.
//!
//! Invariant: only the nesting of the source makes the tree deeper, and the parser limits that.
//! So the compiler can recurse over the tree, however long a chain such as `a + b + c` is.

#![allow(clippy::wildcard_enum_match_arm, reason = "the tokens and expressions of Lua 5.1 never change")]

mod assembler;
mod generator;
mod lexer;
mod operators;
mod parser;
mod scopes;
mod tree;

use crate::bytecode;
use crate::machine::{Strings, shown_chunk_name};

/// A syntax error shows at most this many bytes of the name of its chunk.
const CHUNK_NAME_BYTES_MAX: usize = 79;

/// Why source code is invalid.
#[derive(Debug)]
pub struct SyntaxError {
    line: u32,
    /// It can quote any bytes of the source.
    problem: Vec<u8>,
}

/// The box keeps the frames of recursive functions small.
type Result<T = ()> = std::result::Result<T, Box<SyntaxError>>;

impl SyntaxError {
    #[cold]
    fn new(line: u32, problem: impl Into<Vec<u8>>) -> Box<SyntaxError> {
        Box::new(SyntaxError { line, problem: problem.into() })
    }

    /// The message for a chunk with this name, such as `name:1: unexpected symbol near '+'`.
    pub fn message(&self, chunk_name: &[u8]) -> Vec<u8> {
        let name = shown_chunk_name(chunk_name, CHUNK_NAME_BYTES_MAX);
        [&name, format!(":{}: ", self.line).as_bytes(), &self.problem].concat()
    }
}

/// Returns the [`bytecode`] of a chunk. The source is never taken for a binary chunk.
pub fn compile(source: &[u8]) -> Result<Vec<u8>> {
    let mut strings = Strings::new();
    let main = generator::generate(&parser::parse(source, &mut strings)?, &strings)?;
    Ok(bytecode::encode(&[&main], &strings))
}
