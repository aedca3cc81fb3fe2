//! The expressions of APPLY and FILTER.

use outboard_sdk::{Error, Result};

use super::columns::Columns;
use super::functions::{self, Function};
use super::value::{Value, with_sign_of_nan};
use super::{Row, TOO_LARGE, VALUE_BYTES_MAX};
use crate::{number, text};

/// Bounds the recursion over an expression, which must not depend on the stack of a node.
const DEPTH_MAX: u32 = 64;
/// Maximum length of an expression, in bytes.
const BYTES_MAX: usize = 256 << 10;

/// The operators by precedence, as in RediSearch 2.10. All of them associate to the left.
const LEVELS: [&[&str]; 4] = [&["&&", "||"], &["==", "!=", "<=", ">=", "<", ">"], &["+", "-"], &["*", "/", "%", "^"]];

pub(super) enum Expression {
    Constant(Value),
    /// The position of a column, and its name for an error.
    Property(usize, String),
    Exists(Box<Expression>),
    Not(Box<Expression>),
    Call(Function, Vec<Expression>),
    /// A first operand, and operators of one level with their right operands.
    Chain(Box<Expression>, Vec<(&'static str, Expression)>),
}

impl Expression {
    pub(super) fn parse(text: &[u8], columns: &mut Columns<'_>) -> Result<Expression> {
        if text.len() > BYTES_MAX {
            return Err("ERR an expression has at most 256 KiB; put long lists of values into the query".into());
        }
        let mut parser = Parser { text, rest: text, columns, depth: 0 };
        let expression = parser.chain(0)?;
        if parser.rest.is_empty() { Ok(expression) } else { Err(parser.syntax_error()) }
    }

    /// Returns `None` if the expression is only a property, and the row lacks it.
    pub(super) fn optional(&self, row: &Row) -> Result<Option<Value>> {
        if let Expression::Property(column, _) = self {
            Ok(row.get(*column).cloned())
        } else {
            self.value(row).map(Some)
        }
    }

    pub(super) fn value(&self, row: &Row) -> Result<Value> {
        match self {
            Expression::Constant(value) => Ok(value.clone()),
            Expression::Property(column, name) => row.get(*column).cloned().ok_or_else(|| {
                format!("ERR Could not find the value for `{name}` in a row; test it with exists(@{name}) first").into()
            }),
            Expression::Exists(inner) => Ok(Value::of_truth(inner.optional(row)?.is_some_and(|it| it != Value::Null))),
            Expression::Not(inner) => Ok(Value::of_truth(!inner.value(row)?.is_true())),
            Expression::Call(function, arguments) => {
                let mut bytes = 0;
                let mut counted = |value: Value| {
                    bytes += value.bytes();
                    if bytes > VALUE_BYTES_MAX { Err(TOO_LARGE) } else { Ok(value) }
                };
                function(&arguments.iter().map(|it| counted(it.value(row)?)).collect::<Result<Vec<_>>>()?)
            }
            Expression::Chain(first, rest) => {
                rest.iter().try_fold(first.value(row)?, |left, (operator, right)| operate(&left, operator, right, row))
            }
        }
    }
}

fn operate(left: &Value, operator: &str, right: &Expression, row: &Row) -> Result<Value> {
    let order = || right.value(row).map(|right| left.compare(&right));
    Ok(Value::of_truth(match operator {
        "&&" => left.is_true() && right.value(row)?.is_true(),
        "||" => left.is_true() || right.value(row)?.is_true(),
        "==" | "!=" => order()?.is_ok_and(|order| order.is_eq()) == (operator == "=="),
        "<" => order()??.is_lt(),
        "<=" => order()??.is_le(),
        ">" => order()??.is_gt(),
        ">=" => order()??.is_ge(),
        _ => return Ok(Value::Number(calculate(left.number()?, operator, right.value(row)?.number()?))),
    }))
}

fn calculate(left: f64, operator: &str, right: f64) -> f64 {
    let result = match operator {
        "+" => left + right,
        "-" => left - right,
        "*" => left * right,
        "/" if right == 0.0 => return f64::NAN,
        "/" => left / right,
        "%" => left.trunc() % right.trunc(),
        _ => left.powf(right),
    };
    with_sign_of_nan(result, &[left, right])
}

struct Parser<'p, 'a> {
    text: &'p [u8],
    rest: &'p [u8],
    columns: &'p mut Columns<'a>,
    depth: u32,
}

impl<'p> Parser<'p, '_> {
    fn take(&mut self, token: &str) -> bool {
        self.rest = self.rest.trim_ascii_start();
        self.rest.strip_prefix(token.as_bytes()).map(|rest| self.rest = rest).is_some()
    }

    fn expect(&mut self, token: &str) -> Result<()> {
        if self.take(token) { Ok(()) } else { Err(self.syntax_error()) }
    }

    fn syntax_error(&self) -> Error {
        let (offset, near) = (self.text.len() - self.rest.len(), &self.rest[..self.rest.len().min(20)]);
        format!("Syntax error at offset {offset} near '{}'", Error::quote(near)).into()
    }

    fn chain(&mut self, level: usize) -> Result<Expression> {
        let Some(operators) = LEVELS.get(level) else { return self.operand() };
        let (first, mut rest) = (self.chain(level + 1)?, Vec::new());
        while let Some(&operator) = operators.iter().find(|operator| self.take(operator)) {
            if let (Some((earlier @ "||", _)), "&&") | (Some((earlier, _)), "^") = (rest.last(), operator) {
                let reason = format!("versions of RediSearch disagree about `{operator}` after `{earlier}`");
                return Err(format!("{}: {reason}; add parentheses", self.syntax_error().text()).into());
            }
            rest.push((operator, self.chain(level + 1)?));
        }
        Ok(if rest.is_empty() { first } else { Expression::Chain(Box::new(first), rest) })
    }

    fn operand(&mut self) -> Result<Expression> {
        self.depth += 1;
        if self.depth > DEPTH_MAX {
            return Err(format!("ERR an expression has at most {DEPTH_MAX} levels; divide it with APPLY").into());
        }
        let operand = if self.take("(") {
            let inner = self.chain(0)?;
            self.expect(")").map(|()| inner)?
        } else if self.take("!") {
            Expression::Not(Box::new(self.chain(1)?))
        } else if self.take("@") {
            let name = text::take_word(&mut self.rest);
            Expression::Property(self.columns.read(&name)?, Error::quote(&name))
        } else if let [quote @ (b'"' | b'\''), rest @ ..] = self.rest {
            let length = text::unescaped_position(rest, &[*quote]).ok_or_else(|| self.syntax_error())?;
            self.rest = &rest[length + 1..];
            Expression::Constant(Value::text(text::unescape(&rest[..length])))
        } else if self.rest.first().is_some_and(u8::is_ascii_alphabetic) && !self.rest.starts_with(b"inf") {
            self.call()?
        } else {
            Expression::Constant(Value::Number(self.number()?))
        };
        self.depth -= 1;
        Ok(operand)
    }

    fn number(&mut self) -> Result<f64> {
        let sign = if self.take("-") { -1.0 } else { 1.0 };
        let rest: &'p [u8] = self.rest.trim_ascii_start();
        let belongs = |at: &usize| match rest[*at] {
            b'+' | b'-' => *at == 0 || rest[at - 1].eq_ignore_ascii_case(&b'e'),
            byte => byte.is_ascii_alphanumeric() || byte == b'.',
        };
        let (digits, rest) = rest.split_at((0..rest.len()).take_while(belongs).count());
        let number = number::float(digits).ok_or_else(|| self.syntax_error())?;
        self.rest = rest;
        Ok(sign * number)
    }

    fn call(&mut self) -> Result<Expression> {
        let (name, mut arguments) = (Error::quote(&text::take_word(&mut self.rest)).to_ascii_lowercase(), Vec::new());
        if name == "null" {
            return Ok(Expression::Constant(Value::Null));
        }
        if !self.take("(") {
            return Err(
                format!("ERR Unknown symbol '{name}'; write @ before a property, and quotes around text").into()
            );
        }
        if name == "exists" {
            let inner = self.chain(0)?;
            return self.expect(")").map(|()| Expression::Exists(Box::new(inner)));
        }
        while !self.take(")") {
            if !arguments.is_empty() {
                self.expect(",")?;
            }
            arguments.push(self.chain(0)?);
        }
        Ok(Expression::Call(functions::named(&name, arguments.len())?, arguments))
    }
}
