//! The syntax tree. Its variables are resolved, and whatever can fail at run time has its line.
//!
//! Whatever the source can repeat without nesting is a list here.

use crate::machine::{StringRef, Word};

/// The number of a register. The local variables of a function have the first ones.
pub(super) type Register = usize;

pub(super) struct Function {
    /// With `self`, and with `arg` after all others.
    pub(super) parameters: Vec<StringRef>,
    pub(super) varargs: Varargs,
    pub(super) upvalues: Vec<(StringRef, Variable)>,
    pub(super) body: Vec<(u32, Statement)>,
    pub(super) first_line: u32,
    pub(super) last_line: u32,
}

/// What a function does with further arguments.
#[derive(Copy, Clone, Eq, PartialEq)]
pub(super) enum Varargs {
    Dropped,
    /// They are in the table `arg`, because the body never uses `...`.
    Table,
    /// They are in `...`, and `arg` is nil.
    Dots,
    /// They are in the `...` of a chunk, which has no variable `arg`.
    OfChunk,
}

/// Where a function finds a variable that is no global.
#[derive(Copy, Clone)]
pub(super) enum Variable {
    Local(Register),
    Upvalue(usize),
}

pub(super) struct Block {
    /// Each with its first line.
    pub(super) statements: Vec<(u32, Statement)>,
    /// Whether a closure uses one of the block's variables.
    pub(super) is_captured: bool,
}

pub(super) enum Statement {
    Local(Vec<StringRef>, Vec<Expression>),
    LocalFunction(StringRef, Box<Function>),
    Assign {
        targets: Vec<Target>,
        values: Vec<Expression>,
        line: u32,
    },
    Call(Expression),
    Do(Block),
    If(Vec<(Expression, Block)>, Option<Block>),
    While(Expression, Block),
    Repeat(Block, Expression),
    NumericFor(Box<For>),
    GenericFor(Box<For>),
    /// With the first register of the loop's body, if a closure uses a variable that ends here.
    Break(Option<Register>),
    Return(Vec<Expression>),
}

pub(super) struct For {
    /// The [`LOOP_STATE`] hidden variables, and then those of the body.
    pub(super) names: Vec<StringRef>,
    pub(super) values: Vec<Expression>,
    pub(super) body: Block,
    pub(super) line: u32,
}

/// The number of hidden variables in which a `for` keeps its state.
pub(super) const LOOP_STATE: usize = 3;

/// What an assignment changes.
pub(super) enum Target {
    Variable(Variable),
    Global(StringRef),
    Field { table: Expression, key: Expression },
}

pub(super) struct Expression {
    pub(super) kind: Kind,
    /// Whether it stands in parentheses, or is all that is left of an operation. Then it has
    /// exactly one value, and is neither a target nor a statement.
    pub(super) is_enclosed: bool,
}

pub(super) enum Kind {
    Constant(Word),
    Dots,
    Variable(Variable),
    Global {
        name: StringRef,
        line: u32,
    },
    Function(Box<Function>),
    Table(Vec<Field>),
    /// Such as `a.b[c]:d()`, with at least one suffix.
    Path(Box<Expression>, Vec<Suffix>),
    Not(Box<Expression>),
    Unary {
        operation: u32,
        operand: Box<Expression>,
        line: u32,
    },
    Arithmetic(Chain<u32>),
    Comparison(Chain<Relation>),
    Concat {
        operands: Vec<Expression>,
        line: u32,
    },
    /// The first operand whose truth is `stops_at`, or else the last: `or` stops at true.
    Logical {
        stops_at: bool,
        operands: Vec<Expression>,
    },
}

/// At least one operation, from left to right.
pub(super) struct Chain<O> {
    pub(super) first: Box<Expression>,
    pub(super) links: Vec<Link<O>>,
}

pub(super) struct Link<O> {
    pub(super) operator: O,
    pub(super) operand: Expression,
    pub(super) line: u32,
}

#[derive(Copy, Clone)]
pub(super) enum Relation {
    Equal,
    Unequal,
    Less,
    LessOrEqual,
    Greater,
    GreaterOrEqual,
}

pub(super) enum Suffix {
    Index {
        key: Expression,
        line: u32,
    },
    /// A method has its name and the line of that name.
    Call {
        method: Option<(StringRef, u32)>,
        arguments: Vec<Expression>,
        line: u32,
    },
}

pub(super) enum Field {
    Element(Expression),
    Keyed { key: Expression, value: Expression, line: u32 },
}

impl From<Kind> for Expression {
    fn from(kind: Kind) -> Expression {
        Expression { kind, is_enclosed: false }
    }
}

impl Expression {
    pub(super) fn constant(value: impl Into<Word>) -> Expression {
        Kind::Constant(value.into()).into()
    }

    pub(super) fn number(&self) -> Option<f64> {
        if let Kind::Constant(value) = self.kind { value.val().as_number() } else { None }
    }

    pub(super) fn is_call(&self) -> bool {
        !self.is_enclosed && matches!(&self.kind, Kind::Path(_, path) if matches!(path[..], [.., Suffix::Call { .. }]))
    }

    /// Whether it has any number of values at the end of a list.
    pub(super) fn is_open(&self) -> bool {
        self.is_call() || !self.is_enclosed && matches!(self.kind, Kind::Dots)
    }

    pub(super) fn with_suffix(mut self, suffix: Suffix) -> Expression {
        let Kind::Path(_, suffixes) = &mut self.kind else { return Kind::Path(Box::new(self), vec![suffix]).into() };
        suffixes.push(suffix);
        self.kind.into()
    }

    /// Moves the read of a global or a field to a later line. Lua reports its failure in the line
    /// of the operator, comma or closing bracket that follows it.
    pub(super) fn read_in(&mut self, later: u32) {
        match &mut self.kind {
            _ if self.is_enclosed => {}
            Kind::Global { line, .. } => *line = later,
            Kind::Path(_, suffixes) => {
                if let [.., Suffix::Index { line, .. }] = &mut suffixes[..] {
                    *line = later;
                }
            }
            _ => {}
        }
    }

    /// Returns `None` if nothing can be assigned to the expression.
    pub(super) fn into_target(self) -> Option<Target> {
        match self.kind {
            _ if self.is_enclosed => None,
            Kind::Variable(variable) => Some(Target::Variable(variable)),
            Kind::Global { name, .. } => Some(Target::Global(name)),
            Kind::Path(first, mut suffixes) => {
                let Suffix::Index { key, .. } = suffixes.pop()? else { return None };
                let table = if suffixes.is_empty() { *first } else { Kind::Path(first, suffixes).into() };
                Some(Target::Field { table, key })
            }
            _ => None,
        }
    }
}
