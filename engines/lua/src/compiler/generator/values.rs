//! Puts the values of expressions into registers.

use super::Generator;
use crate::compiler::Result;
use crate::compiler::tree::{Chain, Expression, Field, Kind, Register, Suffix, Variable};
use crate::machine::{FIRST_CONSTANT, LIST_BATCH, OPERAND_MAX, StringRef, Val, Word, op, size_hint};

/// A register, or from [`FIRST_CONSTANT`] on a constant.
pub(super) type Operand = usize;

/// A number of values in consecutive registers.
#[derive(Copy, Clone)]
pub(super) enum Count {
    Exactly(usize),
    /// Only the running function knows where they end.
    Open,
}

impl Count {
    pub(super) fn encoded(self) -> usize {
        match self {
            Count::Exactly(count) => count + 1,
            Count::Open => 0,
        }
    }
}

impl Generator<'_> {
    /// Computes one value. The target is `top`, or a variable, which the expression may use: that
    /// is written only by the last instruction that runs. `top` stays as it is.
    pub(super) fn compute(&mut self, expression: &Expression, target: Register) -> Result {
        let base = self.top;
        match &expression.kind {
            Kind::Constant(value) => self.load(*value, target)?,
            Kind::Dots => self.code.emit(op::VARARG, target, Count::Exactly(1).encoded(), 0),
            Kind::Variable(Variable::Local(register)) => self.code.copy(*register, target),
            Kind::Variable(Variable::Upvalue(number)) => self.code.emit(op::GET_UPVALUE, target, *number, 0),
            Kind::Global { name, line } => {
                self.code.line = *line;
                self.code.emit_with_constant(op::GET_GLOBAL, target, Val::Str(*name))?;
            }
            Kind::Function(function) => self.closure(function, target)?,
            Kind::Table(fields) => {
                self.push_table(fields)?;
                self.code.copy(base, target);
            }
            Kind::Path(first, suffixes) => _ = self.path(first, suffixes, target)?,
            Kind::Not(operand) if !matches!(operand.kind, Kind::Comparison(_) | Kind::Logical { .. }) => {
                let operand = self.register(operand)?;
                self.code.emit(op::NOT, target, operand, 0);
            }
            Kind::Not(_) | Kind::Comparison(_) => self.compute_truth(expression, target)?,
            Kind::Logical { stops_at, operands } => self.compute_logical(*stops_at, operands, target)?,
            Kind::Unary { operation, operand, line } => {
                let operand = self.register(operand)?;
                self.code.line = *line;
                self.code.emit(*operation, target, operand, 0);
            }
            Kind::Arithmetic(chain) => self.arithmetic(chain, target)?,
            Kind::Concat { operands, line } => {
                self.push_each(operands)?;
                self.code.line = *line;
                self.code.emit(op::CONCAT, target, base, self.top - 1);
            }
        }
        self.top = base;
        Ok(())
    }

    pub(super) fn load(&mut self, value: Word, target: Register) -> Result {
        match value.val() {
            Val::Nil => self.code.clear(target..target + 1),
            Val::Bool(truth) => self.code.emit(op::LOAD_BOOL, target, truth.into(), 0),
            _ => self.code.emit_with_constant(op::LOAD_CONSTANT, target, value)?,
        }
        Ok(())
    }

    /// Computes one value in a new register.
    fn push(&mut self, expression: &Expression) -> Result<Register> {
        let target = self.top;
        self.compute(expression, target)?;
        self.set_top(target + 1).map(|()| target)
    }

    /// Returns a register with the value. As in Lua, a local variable is not copied, so in
    /// `a + f()` the addition sees what `f` has assigned to `a`.
    pub(super) fn register(&mut self, expression: &Expression) -> Result<Register> {
        if let Kind::Variable(Variable::Local(local)) = expression.kind { Ok(local) } else { self.push(expression) }
    }

    /// Like [`Generator::register`], but the first constants of a function need no register.
    pub(super) fn operand(&mut self, expression: &Expression) -> Result<Operand> {
        if let Kind::Constant(value) = expression.kind
            && let operand @ ..=OPERAND_MAX = FIRST_CONSTANT + self.code.constant(value)
        {
            return Ok(operand);
        }
        self.register(expression)
    }

    /// Pushes one value of each expression.
    pub(super) fn push_each(&mut self, list: &[Expression]) -> Result {
        list.iter().try_for_each(|expression| self.push(expression).map(drop))
    }

    /// Pushes all values of a list. Returns how many there are from the register `first` on.
    pub(super) fn push_all(&mut self, list: &[Expression], first: Register) -> Result<Count> {
        let (single, open) = split_open(list);
        self.push_each(single)?;
        let Some(open) = open else { return Ok(Count::Exactly(self.top - first)) };
        self.push_open(open, Count::Open).map(|()| Count::Open)
    }

    /// Computes a whole list, and keeps this many values. Missing ones are nil.
    pub(super) fn push_exactly(&mut self, list: &[Expression], count: usize) -> Result {
        let (end, (single, open)) = (self.top + count, split_open(list));
        self.push_each(single)?;
        match open {
            Some(open) => self.push_open(open, Count::Exactly(end.saturating_sub(self.top)))?,
            None if self.top < end => self.code.clear(self.top..end),
            None => {}
        }
        self.set_top(end)
    }

    /// Puts the values of a call or of `...` into the registers from `top` on, and takes the first
    /// of those into use.
    pub(super) fn push_open(&mut self, open: &Expression, count: Count) -> Result {
        let base = self.top;
        match open.kind {
            Kind::Dots => self.code.emit(op::VARARG, base, count.encoded(), 0),
            _ => self.call(open, op::CALL, count)?,
        }
        self.set_top(base + 1)
    }

    /// Makes a call whose results begin at `top`.
    pub(super) fn call(&mut self, call: &Expression, operation: u32, results: Count) -> Result {
        let Kind::Path(first, suffixes) = &call.kind else { unreachable!("a call is a path") };
        let [before @ .., Suffix::Call { method, arguments, line }] = &suffixes[..] else {
            unreachable!("a call ends with arguments")
        };
        let base = self.top;
        let callee = self.path(first, before, base)?;
        let count = self.prepare_call(base, callee, *method, arguments)?;
        self.code.line = *line;
        self.code.emit(operation, base, count.encoded(), results.encoded());
        Ok(())
    }

    /// Returns the register with the value of a path, which is the target if there is a suffix.
    #[inline(never)]
    fn path(&mut self, first: &Expression, suffixes: &[Suffix], target: Register) -> Result<Register> {
        let base = self.top;
        let mut object = self.register(first)?;
        for (at, suffix) in suffixes.iter().enumerate() {
            let result = if at + 1 == suffixes.len() { target } else { base };
            match suffix {
                Suffix::Index { key, line } => {
                    let key = self.operand(key)?;
                    self.code.line = *line;
                    self.code.emit(op::GET_TABLE, result, object, key);
                }
                Suffix::Call { method, arguments, line } => {
                    let count = self.prepare_call(base, object, *method, arguments)?;
                    self.code.line = *line;
                    self.code.emit(op::CALL, base, count.encoded(), Count::Exactly(1).encoded());
                    self.code.copy(base, result);
                }
            }
            object = result;
            self.set_top(base.max(result + 1))?;
        }
        Ok(object)
    }

    /// Puts the callee or its method into `base`, and the arguments above. Returns their number.
    fn prepare_call(
        &mut self,
        base: Register,
        callee: Register,
        method: Option<(StringRef, u32)>,
        arguments: &[Expression],
    ) -> Result<Count> {
        if let Some((name, line)) = method {
            self.set_top(base + 2)?;
            let name = self.operand(&Expression::constant(Val::Str(name)))?;
            self.code.line = line;
            self.code.emit(op::GET_METHOD, base, callee, name);
        } else {
            self.code.copy(callee, base);
        }
        self.set_top(base + 1 + usize::from(method.is_some()))?;
        self.push_all(arguments, base + 1)
    }

    #[inline(never)]
    fn arithmetic(&mut self, Chain { first, links }: &Chain<u32>, target: Register) -> Result {
        let base = self.top;
        // A number waits for the other operand, so that it occupies no register meanwhile.
        let mut computed = if first.number().is_some() { None } else { Some(self.operand(first)?) };
        for (at, link) in links.iter().enumerate() {
            let right = self.operand(&link.operand)?;
            let left = computed.map_or_else(|| self.operand(first), Ok)?;
            let result = if at + 1 == links.len() { target } else { base };
            self.code.line = link.line;
            self.code.emit(link.operator, result, left, right);
            computed = Some(result);
            self.set_top(base.max(result + 1))?;
        }
        Ok(())
    }

    /// Elements wait in registers until a batch is full, so they replace earlier fields with the
    /// same keys, and later fields of their batch.
    #[inline(never)]
    fn push_table(&mut self, fields: &[Field]) -> Result {
        let (fields, open) = match fields {
            [fields @ .., Field::Element(last)] if last.is_open() => (fields, Some(last)),
            _ => (fields, None),
        };
        let elements = fields.iter().filter(|field| matches!(field, Field::Element(_))).count();
        let hint = |count| (0..=OPERAND_MAX).find(|hint| size_hint(*hint) >= count).expect("hints exceed the memory");
        let (table, mut batch) = (self.top, 1);
        self.code.emit(op::NEW_TABLE, table, hint(elements), hint(fields.len() - elements));
        self.set_top(table + 1)?;
        for field in fields {
            match field {
                Field::Element(element) => {
                    if self.push(element)? == table + LIST_BATCH {
                        self.store_batch(table, LIST_BATCH, batch);
                        batch += 1;
                    }
                }
                Field::Keyed { key, value, line } => {
                    let (top, key, value) = (self.top, self.operand(key)?, self.operand(value)?);
                    self.code.line = *line;
                    self.code.emit(op::SET_TABLE, table, key, value);
                    self.top = top;
                }
            }
        }
        if let Some(open) = open {
            self.push_open(open, Count::Open)?;
            self.store_batch(table, Count::Open.encoded(), batch);
        } else if self.top > table + 1 {
            self.store_batch(table, self.top - table - 1, batch);
        }
        Ok(())
    }

    /// Moves the values above a table into it. Batches count from 1.
    fn store_batch(&mut self, table: Register, count: usize, batch: usize) {
        if batch <= OPERAND_MAX {
            self.code.emit(op::SET_LIST, table, count, batch);
        } else {
            self.code.emit(op::SET_LIST, table, count, 0);
            self.code.emit_word(batch as u32);
        }
        self.top = table + 1;
    }
}

/// Separates the last expression of a list if it has any number of values.
fn split_open(list: &[Expression]) -> (&[Expression], Option<&Expression>) {
    match list {
        [single @ .., last] if last.is_open() => (single, Some(last)),
        _ => (list, None),
    }
}
