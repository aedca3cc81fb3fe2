//! Builds the syntax tree by recursive descent. This file moves through the tokens.

mod expressions;
mod statements;

use super::lexer::{Lexer, Symbol, Token};
use super::scopes::Scopes;
use super::tree::{Function, Varargs};
use super::{Result, SyntaxError};
use crate::machine::{StringRef, Strings};

/// The deepest nesting of blocks and expressions, as in Lua.
const LEVELS_MAX: usize = 200;

struct Parser<'a> {
    lexer: Lexer<'a>,
    /// The first token that is not part of the tree.
    token: Token,
    /// The token after that, if the lexer has read it.
    peeked: Option<Token>,
    /// The line of the token before `token`.
    line: u32,
    scopes: Scopes,
    levels: usize,
}

/// Returns a chunk as a function, and adds its names and strings to `strings`.
pub(super) fn parse(source: &[u8], strings: &mut Strings) -> Result<Function> {
    let mut lexer = Lexer::new(source, strings);
    let token = lexer.next()?;
    let mut parser = Parser { lexer, token, peeked: None, line: 1, scopes: Scopes::default(), levels: 0 };
    parser.scopes.begin_function(0, Varargs::OfChunk);
    let body = parser.statements()?;
    parser.expect(Symbol::Eof)?;
    Ok(Function { parameters: vec![], varargs: Varargs::OfChunk, upvalues: vec![], body, first_line: 0, last_line: 0 })
}

impl Parser<'_> {
    fn advance(&mut self) -> Result {
        self.line = self.lexer.line;
        self.token = self.peeked.take().map_or_else(|| self.lexer.next(), Ok)?;
        Ok(())
    }

    fn peek(&mut self) -> Result<Token> {
        Ok(*self.peeked.insert(self.lexer.next()?))
    }

    fn symbol(&self) -> Option<Symbol> {
        if let Token::Symbol(symbol) = self.token { Some(symbol) } else { None }
    }

    fn is_at(&self, symbol: Symbol) -> bool {
        self.symbol() == Some(symbol)
    }

    /// Skips an optional symbol. Returns whether it was there.
    fn accept(&mut self, symbol: Symbol) -> Result<bool> {
        if self.is_at(symbol) { self.advance().map(|()| true) } else { Ok(false) }
    }

    fn expect(&mut self, symbol: Symbol) -> Result {
        if self.is_at(symbol) { self.advance() } else { Err(self.error(&format!("'{}' expected", symbol.text()))) }
    }

    /// Expects the counterpart of a symbol in this line.
    fn expect_closing(&mut self, closing: Symbol, opening: Symbol, line: u32) -> Result {
        if self.is_at(closing) || line == self.lexer.line {
            return self.expect(closing);
        }
        Err(self.error(&format!("'{}' expected (to close '{}' at line {line})", closing.text(), opening.text())))
    }

    fn name(&mut self) -> Result<StringRef> {
        let Token::Name(name) = self.token else { return Err(self.error("'<name>' expected")) };
        self.advance().map(|()| name)
    }

    /// Reads the name of one more local variable into a list that is not declared yet.
    fn add_name(&mut self, names: &mut Vec<StringRef>) -> Result {
        names.push(self.name()?);
        self.check_room(names)
    }

    fn check_room(&mut self, names: &[StringRef]) -> Result {
        self.scopes.function().check_room(names.len(), self.lexer.line)
    }

    fn error(&self, problem: &str) -> Box<SyntaxError> {
        self.lexer.error_at(self.token, problem)
    }

    /// Every recursion of the parser passes through here.
    #[inline(always)]
    fn nested<T>(&mut self, parse: impl FnOnce(&mut Self) -> Result<T>) -> Result<T> {
        if self.levels == LEVELS_MAX {
            return Err(SyntaxError::new(self.lexer.line, "chunk has too many syntax levels"));
        }
        self.levels += 1;
        let parsed = parse(self);
        self.levels -= 1;
        parsed
    }
}
