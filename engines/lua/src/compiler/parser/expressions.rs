//! Parses expressions, among them constructors and functions.

use super::Parser;
use crate::compiler::Result;
use crate::compiler::lexer::{Symbol, Token};
use crate::compiler::operators::{self, Binary, Precedence};
use crate::compiler::tree::{Expression, Field, Function, Kind, Suffix, Varargs};
use crate::machine::{StringRef, Val};

impl Parser<'_> {
    pub(super) fn expression(&mut self) -> Result<Expression> {
        self.operation(Precedence::Or)
    }

    /// At least one expression, with commas in between.
    pub(super) fn expressions(&mut self) -> Result<Vec<Expression>> {
        let (mut list, mut goes_on) = (Vec::new(), true);
        while goes_on {
            let mut expression = self.expression()?;
            goes_on = self.accept(Symbol::Comma)?;
            expression.read_in(self.line);
            list.push(expression);
        }
        Ok(list)
    }

    /// An expression up to the first operator that binds less tightly than `loosest`.
    fn operation(&mut self, loosest: Precedence) -> Result<Expression> {
        self.nested(|parser| {
            let mut left = parser.operand()?;
            while let Some((operator, precedence)) = parser.symbol().and_then(Binary::of)
                && precedence >= loosest
            {
                parser.advance()?;
                left.read_in(parser.line);
                let right = parser.operation(precedence.of_right_operand())?;
                left = operator.apply(left, right, parser.line);
            }
            Ok(left)
        })
    }

    fn operand(&mut self) -> Result<Expression> {
        let value = match self.token {
            Token::Number(number) => Val::Num(number),
            Token::Text(text) => Val::Str(text),
            Token::Symbol(Symbol::Nil) => Val::Nil,
            Token::Symbol(truth @ (Symbol::True | Symbol::False)) => Val::Bool(truth == Symbol::True),
            Token::Symbol(Symbol::Dots) => return self.dots(),
            Token::Symbol(Symbol::OpenBrace) => return self.table(),
            Token::Symbol(Symbol::Function) => {
                self.advance()?;
                return Ok(Kind::Function(self.function(Vec::new(), self.lexer.line)?).into());
            }
            Token::Symbol(symbol @ (Symbol::Not | Symbol::Minus | Symbol::Hash)) => {
                self.advance()?;
                let operand = self.operation(Precedence::Power)?;
                return Ok(operators::unary(symbol, operand, self.line));
            }
            _ => return self.path(),
        };
        self.advance().map(|()| Expression::constant(value))
    }

    fn dots(&mut self) -> Result<Expression> {
        match &mut self.scopes.function().varargs {
            Varargs::Dropped => return Err(self.error("cannot use '...' outside a vararg function")),
            varargs @ Varargs::Table => *varargs = Varargs::Dots,
            Varargs::Dots | Varargs::OfChunk => {}
        }
        self.advance().map(|()| Kind::Dots.into())
    }

    pub(super) fn variable(&mut self) -> Result<Expression> {
        let name = self.name()?;
        let variable = self.scopes.resolve(name, self.lexer.line)?;
        Ok(variable.map_or(Kind::Global { name, line: self.line }, Kind::Variable).into())
    }

    /// A variable or an expression in parentheses, with any number of suffixes.
    pub(super) fn path(&mut self) -> Result<Expression> {
        let mut path = match self.token {
            Token::Name(_) => self.variable()?,
            Token::Symbol(Symbol::OpenParen) => self.enclosed()?,
            _ => return Err(self.error("unexpected symbol")),
        };
        loop {
            let suffix = match self.token {
                Token::Symbol(Symbol::Dot) => self.named_index()?,
                Token::Symbol(Symbol::OpenBracket) => Suffix::Index { key: self.key()?, line: self.line },
                Token::Symbol(Symbol::OpenParen | Symbol::OpenBrace) | Token::Text(_) => self.call(None)?,
                Token::Symbol(Symbol::Colon) => {
                    self.advance()?;
                    let name = self.name()?;
                    path.read_in(self.line);
                    self.call(Some((name, self.line)))?
                }
                _ => return Ok(path),
            };
            path = path.with_suffix(suffix);
        }
    }

    fn enclosed(&mut self) -> Result<Expression> {
        self.advance()?;
        let (line, mut inner) = (self.line, self.expression()?);
        self.expect_closing(Symbol::CloseParen, Symbol::OpenParen, line)?;
        inner.read_in(self.line);
        Ok(Expression { is_enclosed: true, ..inner })
    }

    /// A name after a dot or a colon.
    pub(super) fn named_index(&mut self) -> Result<Suffix> {
        self.advance()?;
        Ok(Suffix::Index { key: Expression::constant(Val::Str(self.name()?)), line: self.line })
    }

    /// An expression in square brackets.
    fn key(&mut self) -> Result<Expression> {
        self.advance()?;
        let key = self.expression()?;
        self.expect(Symbol::CloseBracket).map(|()| key)
    }

    fn call(&mut self, method: Option<(StringRef, u32)>) -> Result<Suffix> {
        let line = self.lexer.line;
        let arguments = match self.token {
            Token::Text(_) | Token::Symbol(Symbol::OpenBrace) => vec![self.operand()?],
            Token::Symbol(Symbol::OpenParen) if line != self.line => {
                return Err(self.error("ambiguous syntax (function call x new statement)"));
            }
            Token::Symbol(Symbol::OpenParen) => {
                self.advance()?;
                let mut arguments = if self.is_at(Symbol::CloseParen) { Vec::new() } else { self.expressions()? };
                self.expect_closing(Symbol::CloseParen, Symbol::OpenParen, line)?;
                if let Some(last) = arguments.last_mut() {
                    last.read_in(self.line);
                }
                arguments
            }
            _ => return Err(self.error("function arguments expected")),
        };
        Ok(Suffix::Call { method, arguments, line })
    }

    fn table(&mut self) -> Result<Expression> {
        self.advance()?;
        let (line, mut fields) = (self.line, Vec::new());
        let mut has_ended = self.accept(Symbol::CloseBrace)?;
        while !has_ended {
            let mut field = self.field()?;
            let is_separated = self.accept(Symbol::Comma)? || self.accept(Symbol::Semicolon)?;
            has_ended = !is_separated || self.is_at(Symbol::CloseBrace);
            if has_ended {
                self.expect_closing(Symbol::CloseBrace, Symbol::OpenBrace, line)?;
            }
            if let Field::Element(element) = &mut field {
                element.read_in(self.line);
            }
            fields.push(field);
        }
        Ok(Kind::Table(fields).into())
    }

    fn field(&mut self) -> Result<Field> {
        let key = if self.is_at(Symbol::OpenBracket) {
            self.key()?
        } else if matches!(self.token, Token::Name(_)) && matches!(self.peek()?, Token::Symbol(Symbol::Assign)) {
            Expression::constant(Val::Str(self.name()?))
        } else {
            return self.expression().map(Field::Element);
        };
        self.expect(Symbol::Assign)?;
        Ok(Field::Keyed { key, value: self.expression()?, line: self.line })
    }

    /// A function from its list of parameters on, which continues the given one.
    pub(super) fn function(&mut self, mut parameters: Vec<StringRef>, first_line: u32) -> Result<Box<Function>> {
        self.scopes.begin_function(first_line, Varargs::Dropped);
        self.expect(Symbol::OpenParen)?;
        if !self.is_at(Symbol::CloseParen) {
            self.parameters(&mut parameters)?;
        }
        self.expect(Symbol::CloseParen)?;
        self.scopes.declare(&parameters);
        let body = self.statements()?;
        self.expect_closing(Symbol::End, Symbol::Function, first_line)?;
        let scope = self.scopes.end_function();
        let (varargs, upvalues) = (scope.varargs, scope.upvalues);
        Ok(Box::new(Function { parameters, varargs, upvalues, body, first_line, last_line: self.line }))
    }

    fn parameters(&mut self, names: &mut Vec<StringRef>) -> Result {
        while let Token::Name(_) = self.token {
            self.add_name(names)?;
            if !self.accept(Symbol::Comma)? {
                return Ok(());
            }
        }
        if !self.accept(Symbol::Dots)? {
            return Err(self.error("<name> or '...' expected"));
        }
        self.scopes.function().varargs = Varargs::Table;
        names.push(self.lexer.strings.intern(b"arg"));
        self.check_room(names)
    }
}
