//! Blocks, loops and the other statements.
//!
//! Every way out of a block closes the upvalues of its variables, so each round of a loop has
//! variables of its own. A return does that by itself.

use super::Generator;
use super::values::Count;
use crate::compiler::Result;
use crate::compiler::assembler::Label;
use crate::compiler::tree::{Block, Expression, For, LOOP_STATE, Statement};
use crate::machine::{StringRef, op};

impl Generator<'_> {
    pub(super) fn statements(&mut self, statements: &[(u32, Statement)]) -> Result {
        for (line, statement) in statements {
            self.code.line = *line;
            self.statement(statement)?;
            self.top = self.active.len();
        }
        Ok(())
    }

    fn statement(&mut self, statement: &Statement) -> Result {
        match statement {
            Statement::Local(names, values) => {
                self.push_exactly(values, names.len())?;
                self.declare(names)
            }
            Statement::LocalFunction(name, function) => {
                self.closure(function, self.top)?;
                self.declare(&[*name])
            }
            Statement::Assign { targets, values, line } => self.assign(targets, values, *line),
            Statement::Call(call) => self.call(call, op::CALL, Count::Exactly(0)),
            Statement::Do(block) => self.block(&[], block),
            Statement::If(arms, otherwise) => self.conditional(arms, otherwise.as_ref()),
            Statement::While(condition, body) => self.in_loop(|this, end| this.while_loop(condition, body, end)),
            Statement::Repeat(body, condition) => self.in_loop(|this, _| this.repeat_loop(body, condition)),
            Statement::NumericFor(parts) => self.in_loop(|this, _| this.numeric_for(parts)),
            Statement::GenericFor(parts) => self.in_loop(|this, _| this.generic_for(parts)),
            Statement::Break(captured) => {
                if let Some(first) = captured {
                    self.code.emit(op::CLOSE, *first, 0, 0);
                }
                self.code.jump(*self.loop_ends.last().expect("the parser has found a loop"));
                Ok(())
            }
            Statement::Return(values) => self.leave_function(values),
        }
    }

    /// A block that begins with these variables.
    fn block(&mut self, names: &[StringRef], block: &Block) -> Result {
        let first = self.active.len();
        self.declare(names)?;
        self.statements(&block.statements)?;
        self.end_variables(first);
        if block.is_captured {
            self.code.emit(op::CLOSE, first, 0, 0);
        }
        Ok(())
    }

    fn conditional(&mut self, arms: &[(Expression, Block)], otherwise: Option<&Block>) -> Result {
        let end = self.code.label();
        for (at, (condition, block)) in arms.iter().enumerate() {
            let next = self.code.label();
            self.jump_if(condition, false, next)?;
            self.block(&[], block)?;
            if at + 1 < arms.len() || otherwise.is_some() {
                self.code.jump(end);
            }
            self.code.bind(next);
        }
        if let Some(block) = otherwise {
            self.block(&[], block)?;
        }
        self.code.bind(end);
        Ok(())
    }

    /// Gives a loop the label of its end, and frees its variables there.
    fn in_loop(&mut self, generate: impl FnOnce(&mut Self, Label) -> Result) -> Result {
        let (first, end) = (self.top, self.code.label());
        self.loop_ends.push(end);
        generate(self, end)?;
        self.loop_ends.pop();
        self.end_variables(first);
        self.code.bind(end);
        Ok(())
    }

    fn while_loop(&mut self, condition: &Expression, body: &Block, end: Label) -> Result {
        let start = self.code.label_here();
        self.jump_if(condition, false, end)?;
        self.block(&[], body)?;
        self.code.jump(start);
        Ok(())
    }

    /// The condition belongs to the block, so the upvalues are closed after it, on both ways.
    fn repeat_loop(&mut self, body: &Block, condition: &Expression) -> Result {
        let (first, start) = (self.top, self.code.label_here());
        self.statements(&body.statements)?;
        if !body.is_captured {
            return self.jump_if(condition, false, start);
        }
        let (again, end) = (self.code.label(), self.code.label());
        self.jump_if(condition, false, again)?;
        for (destination, next) in [(end, again), (start, end)] {
            self.code.emit(op::CLOSE, first, 0, 0);
            self.code.jump(destination);
            self.code.bind(next);
        }
        Ok(())
    }

    fn numeric_for(&mut self, parts: &For) -> Result {
        let (state, step) = (self.top, self.code.label());
        self.push_each(&parts.values)?;
        self.code.line = parts.line;
        self.code.emit_with_label(op::FOR_PREPARE, state, step);
        let body = self.for_body(parts, step)?;
        self.code.emit_with_label(op::FOR_LOOP, state, body);
        Ok(())
    }

    fn generic_for(&mut self, parts: &For) -> Result {
        let (state, step) = (self.top, self.code.label());
        self.push_exactly(&parts.values, LOOP_STATE)?;
        // The machine calls the iterator with a copy of the state.
        self.set_top(state + 2 * LOOP_STATE)?;
        self.code.jump(step);
        let body = self.for_body(parts, step)?;
        self.code.emit(op::ITERATE, state, 0, parts.names.len() - LOOP_STATE);
        self.code.jump(body);
        Ok(())
    }

    /// Returns the start of the body, and binds `step` to its end.
    fn for_body(&mut self, parts: &For, step: Label) -> Result<Label> {
        let start = self.code.label_here();
        self.declare(&parts.names[..LOOP_STATE])?;
        self.block(&parts.names[LOOP_STATE..], &parts.body)?;
        self.code.bind(step);
        self.code.line = parts.line;
        Ok(start)
    }

    fn leave_function(&mut self, values: &[Expression]) -> Result {
        let base = self.top;
        let (first, count) = match values {
            [] => (0, Count::Exactly(0)),
            // The return after a tail call passes on the results of a library function.
            [call] if call.is_call() => self.call(call, op::TAIL_CALL, Count::Open).map(|()| (base, Count::Open))?,
            [value] if !value.is_open() => (self.register(value)?, Count::Exactly(1)),
            _ => (base, self.push_all(values, base)?),
        };
        self.code.emit(op::RETURN, first, count.encoded(), 0);
        Ok(())
    }
}
