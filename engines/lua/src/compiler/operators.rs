//! The precedence of operators, and the tree of each operation. Constant operations are computed.

use super::lexer::Symbol;
use super::tree::{Chain, Expression, Kind, Link, Relation};
use crate::machine::{Val, calculate, op};

/// How tightly an operator binds, from the loosest on.
#[derive(Copy, Clone, Eq, PartialEq, Ord, PartialOrd)]
pub(super) enum Precedence {
    Or,
    And,
    Comparison,
    Concat,
    Sum,
    Product,
    /// Only `^` binds more tightly than the unary operators.
    Power,
}

impl Precedence {
    /// The loosest operator within the right operand. `..` and `^` group from the right.
    pub(super) fn of_right_operand(self) -> Precedence {
        match self {
            Precedence::Or => Precedence::And,
            Precedence::And => Precedence::Comparison,
            Precedence::Comparison | Precedence::Concat => Precedence::Concat,
            Precedence::Sum => Precedence::Product,
            Precedence::Product | Precedence::Power => Precedence::Power,
        }
    }
}

#[derive(Copy, Clone)]
pub(super) enum Binary {
    Logical { stops_at: bool },
    Comparison(Relation),
    Concat,
    Arithmetic(u32),
}

impl Binary {
    pub(super) fn of(symbol: Symbol) -> Option<(Binary, Precedence)> {
        let comparison = |relation| (Binary::Comparison(relation), Precedence::Comparison);
        Some(match symbol {
            Symbol::Or => (Binary::Logical { stops_at: true }, Precedence::Or),
            Symbol::And => (Binary::Logical { stops_at: false }, Precedence::And),
            Symbol::Equal => comparison(Relation::Equal),
            Symbol::Unequal => comparison(Relation::Unequal),
            Symbol::Less => comparison(Relation::Less),
            Symbol::LessOrEqual => comparison(Relation::LessOrEqual),
            Symbol::Greater => comparison(Relation::Greater),
            Symbol::GreaterOrEqual => comparison(Relation::GreaterOrEqual),
            Symbol::Concat => (Binary::Concat, Precedence::Concat),
            Symbol::Plus => (Binary::Arithmetic(op::ADD), Precedence::Sum),
            Symbol::Minus => (Binary::Arithmetic(op::SUBTRACT), Precedence::Sum),
            Symbol::Star => (Binary::Arithmetic(op::MULTIPLY), Precedence::Product),
            Symbol::Slash => (Binary::Arithmetic(op::DIVIDE), Precedence::Product),
            Symbol::Percent => (Binary::Arithmetic(op::MODULO), Precedence::Product),
            Symbol::Caret => (Binary::Arithmetic(op::POWER), Precedence::Power),
            _ => return None,
        })
    }

    /// Returns the operation. It continues the list of an operand of its own kind.
    #[inline(never)]
    pub(super) fn apply(self, mut left: Expression, mut right: Expression, line: u32) -> Expression {
        match (self, &mut left.kind) {
            (Binary::Logical { stops_at }, Kind::Constant(value)) if value.is_truthy() != stops_at => {
                return Expression { is_enclosed: true, ..right };
            }
            (Binary::Logical { stops_at }, Kind::Logical { stops_at: own, operands }) if stops_at == *own => {
                operands.push(right);
            }
            (Binary::Logical { stops_at }, _) => return Kind::Logical { stops_at, operands: vec![left, right] }.into(),
            (Binary::Comparison(operator), Kind::Comparison(chain)) => {
                chain.links.push(Link { operator, operand: right, line });
            }
            (Binary::Comparison(operator), _) => return Kind::Comparison(chain(left, operator, right, line)).into(),
            (Binary::Arithmetic(operator), Kind::Arithmetic(chain)) => {
                chain.links.push(Link { operator, operand: right, line });
            }
            (Binary::Arithmetic(operator), _) => {
                return folded(operator, &left, &right)
                    .unwrap_or_else(|| Kind::Arithmetic(chain(left, operator, right, line)).into());
            }
            (Binary::Concat, _) => {
                let Kind::Concat { operands, .. } = &mut right.kind else {
                    return Kind::Concat { operands: vec![left, right], line }.into();
                };
                operands.insert(0, left);
                return right;
            }
        }
        left
    }
}

fn chain<O>(left: Expression, operator: O, operand: Expression, line: u32) -> Chain<O> {
    Chain { first: Box::new(left), links: vec![Link { operator, operand, line }] }
}

/// The result for two numbers. NaN and divisions by zero are left to the machine.
fn folded(operation: u32, left: &Expression, right: &Expression) -> Option<Expression> {
    let (left, right) = (left.number()?, right.number()?);
    let result = calculate(operation, left, right);
    let is_left = result.is_nan() || operation == op::DIVIDE && right == 0.0;
    (!is_left).then(|| Expression::constant(Val::Num(result)))
}

/// Returns the operation `not`, `-` or `#`.
#[inline(never)]
pub(super) fn unary(symbol: Symbol, mut operand: Expression, line: u32) -> Expression {
    match (symbol, &operand.kind) {
        (Symbol::Not, Kind::Constant(value)) => Expression::constant(Val::Bool(!value.is_truthy())),
        (Symbol::Not, _) => {
            reduce_to_truth(&mut operand);
            Kind::Not(Box::new(operand)).into()
        }
        (Symbol::Minus, _) => folded(op::NEGATE, &operand, &operand)
            .unwrap_or_else(|| Kind::Unary { operation: op::NEGATE, operand: Box::new(operand), line }.into()),
        _ => Kind::Unary { operation: op::LENGTH, operand: Box::new(operand), line }.into(),
    }
}

/// Replaces a constant at the end of an expression of which only the truth is needed.
fn reduce_to_truth(expression: &mut Expression) {
    match &mut expression.kind {
        Kind::Constant(value) => *value = Val::Bool(value.is_truthy()).into(),
        Kind::Logical { operands, .. } => reduce_to_truth(operands.last_mut().expect("it has operands")),
        _ => {}
    }
}
