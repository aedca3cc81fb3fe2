//! Parses blocks and statements. The function for a statement begins after its keyword.

use super::Parser;
use crate::compiler::Result;
use crate::compiler::lexer::Symbol;
use crate::compiler::tree::{Block, Expression, For, Kind, LOOP_STATE, Register, Statement};
use crate::machine::{StringRef, Val};

// The hidden variables of loops. Error messages can show their names.
const NUMERIC_STATE: [&str; LOOP_STATE] = ["(for index)", "(for limit)", "(for step)"];
const GENERIC_STATE: [&str; LOOP_STATE] = ["(for generator)", "(for state)", "(for control)"];

impl Parser<'_> {
    /// The statements up to the end of a block. Their variables stay visible.
    pub(super) fn statements(&mut self) -> Result<Vec<(u32, Statement)>> {
        self.nested(|parser| {
            let mut list = Vec::new();
            while !parser.is_at_end() && !matches!(list[..], [.., (_, Statement::Return(_) | Statement::Break(_))]) {
                list.push((parser.lexer.line, parser.statement()?));
                parser.accept(Symbol::Semicolon)?;
            }
            Ok(list)
        })
    }

    fn is_at_end(&self) -> bool {
        matches!(self.symbol(), Some(Symbol::End | Symbol::Else | Symbol::ElseIf | Symbol::Until | Symbol::Eof))
    }

    fn block(&mut self) -> Result<Block> {
        let (first, statements) = (self.scopes.function().next_register(), self.statements()?);
        Ok(self.end_block(first, statements))
    }

    fn end_block(&mut self, first: Register, statements: Vec<(u32, Statement)>) -> Block {
        let is_captured = self.scopes.function().is_captured(first);
        self.scopes.end_variables(first);
        Block { statements, is_captured }
    }

    /// The body of a loop with these variables. They are still visible while `end` parses the rest.
    fn body<T>(&mut self, names: &[StringRef], end: impl FnOnce(&mut Self) -> Result<T>) -> Result<(Block, T)> {
        let first = self.scopes.function().next_register();
        self.scopes.function().loops.push(first);
        self.scopes.declare(names);
        let (statements, end) = (self.statements()?, end(self)?);
        self.scopes.function().loops.pop();
        Ok((self.end_block(first, statements), end))
    }

    fn statement(&mut self) -> Result<Statement> {
        let parse = match self.symbol() {
            Some(Symbol::Local) => Self::declaration,
            Some(Symbol::Function) => Self::definition,
            Some(Symbol::Do) => Self::do_block,
            Some(Symbol::If) => Self::conditional,
            Some(Symbol::While) => Self::while_loop,
            Some(Symbol::Repeat) => Self::repeat_loop,
            Some(Symbol::For) => Self::for_loop,
            Some(Symbol::Break) => Self::leave_loop,
            Some(Symbol::Return) => Self::leave_function,
            _ => return self.call_or_assignment(),
        };
        self.advance()?;
        parse(self)
    }

    fn call_or_assignment(&mut self) -> Result<Statement> {
        let (mut path, mut targets) = (self.path()?, Vec::new());
        if path.is_call() {
            return Ok(Statement::Call(path));
        }
        loop {
            targets.push(path.into_target().ok_or_else(|| self.error("syntax error"))?);
            if !self.accept(Symbol::Comma)? {
                break;
            }
            path = self.path()?;
        }
        self.expect(Symbol::Assign)?;
        Ok(Statement::Assign { targets, values: self.expressions()?, line: self.line })
    }

    fn declaration(&mut self) -> Result<Statement> {
        let (is_function, mut names) = (self.accept(Symbol::Function)?, Vec::new());
        self.add_name(&mut names)?;
        if is_function {
            self.scopes.declare(&names);
            return Ok(Statement::LocalFunction(names[0], self.function(Vec::new(), self.lexer.line)?));
        }
        while self.accept(Symbol::Comma)? {
            self.add_name(&mut names)?;
        }
        let values = if self.accept(Symbol::Assign)? { self.expressions()? } else { Vec::new() };
        self.scopes.declare(&names);
        Ok(Statement::Local(names, values))
    }

    /// `function a.b:c() end` is the assignment `a.b.c = function(self) end`.
    fn definition(&mut self) -> Result<Statement> {
        let (line, mut path, mut parameters) = (self.line, self.variable()?, Vec::new());
        while self.is_at(Symbol::Dot) {
            path = path.with_suffix(self.named_index()?);
        }
        if self.is_at(Symbol::Colon) {
            path = path.with_suffix(self.named_index()?);
            parameters.push(self.lexer.strings.intern(b"self"));
        }
        let targets = vec![path.into_target().expect("it is a variable or a field")];
        Ok(Statement::Assign { targets, values: vec![Kind::Function(self.function(parameters, line)?).into()], line })
    }

    fn do_block(&mut self) -> Result<Statement> {
        let (line, block) = (self.line, self.block()?);
        self.expect_closing(Symbol::End, Symbol::Do, line).map(|()| Statement::Do(block))
    }

    fn conditional(&mut self) -> Result<Statement> {
        let (line, mut arms) = (self.line, Vec::new());
        while arms.is_empty() || self.accept(Symbol::ElseIf)? {
            let condition = self.expression()?;
            self.expect(Symbol::Then)?;
            arms.push((condition, self.block()?));
        }
        let otherwise = if self.accept(Symbol::Else)? { Some(self.block()?) } else { None };
        self.expect_closing(Symbol::End, Symbol::If, line).map(|()| Statement::If(arms, otherwise))
    }

    fn while_loop(&mut self) -> Result<Statement> {
        let (line, condition) = (self.line, self.expression()?);
        self.expect(Symbol::Do)?;
        let (body, ()) = self.body(&[], |parser| parser.expect_closing(Symbol::End, Symbol::While, line))?;
        Ok(Statement::While(condition, body))
    }

    fn repeat_loop(&mut self) -> Result<Statement> {
        let line = self.line;
        let (body, condition) = self.body(&[], |parser| {
            parser.expect_closing(Symbol::Until, Symbol::Repeat, line)?;
            parser.expression()
        })?;
        Ok(Statement::Repeat(body, condition))
    }

    fn for_loop(&mut self) -> Result<Statement> {
        let (first_line, name, is_numeric) = (self.line, self.name()?, self.is_at(Symbol::Assign));
        if !is_numeric && !self.is_at(Symbol::Comma) && !self.is_at(Symbol::In) {
            return Err(self.error("'=' or 'in' expected"));
        }
        let state = if is_numeric { NUMERIC_STATE } else { GENERIC_STATE };
        let mut names = state.map(|name| self.lexer.strings.intern(name.as_bytes())).to_vec();
        names.push(name);
        self.check_room(&names)?;
        let (line, values) = if is_numeric { self.range()? } else { self.iterator(&mut names)? };
        self.expect(Symbol::Do)?;
        let first = self.scopes.function().next_register();
        self.scopes.declare(&names[..LOOP_STATE]);
        let end = |parser: &mut Self| parser.expect_closing(Symbol::End, Symbol::For, first_line);
        let (body, ()) = self.body(&names[LOOP_STATE..], end)?;
        self.scopes.end_variables(first);
        let parts = Box::new(For { names, values, body, line });
        Ok(if is_numeric { Statement::NumericFor(parts) } else { Statement::GenericFor(parts) })
    }

    /// Returns the line for the errors of a numeric `for`, and its start, limit and step.
    fn range(&mut self) -> Result<(u32, Vec<Expression>)> {
        self.expect(Symbol::Assign)?;
        let start = self.expression()?;
        self.expect(Symbol::Comma)?;
        let limit = self.expression()?;
        let step = if self.accept(Symbol::Comma)? { self.expression()? } else { Expression::constant(Val::Num(1.0)) };
        Ok((self.lexer.line, vec![start, limit, step]))
    }

    /// Reads the further names of a generic `for`. Returns the line for its errors, and its values.
    fn iterator(&mut self, names: &mut Vec<StringRef>) -> Result<(u32, Vec<Expression>)> {
        while self.accept(Symbol::Comma)? {
            self.add_name(names)?;
        }
        self.expect(Symbol::In)?;
        Ok((self.lexer.line, self.expressions()?))
    }

    /// A closure further down in the body does not exist yet when the `break` runs.
    fn leave_loop(&mut self) -> Result<Statement> {
        let function = self.scopes.function();
        let Some(&first) = function.loops.last() else { return Err(self.error("no loop to break")) };
        Ok(Statement::Break(function.is_captured(first).then_some(first)))
    }

    fn leave_function(&mut self) -> Result<Statement> {
        let is_empty = self.is_at_end() || self.is_at(Symbol::Semicolon);
        Ok(Statement::Return(if is_empty { Vec::new() } else { self.expressions()? }))
    }
}
