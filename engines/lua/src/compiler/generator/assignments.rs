//! Assignments. As in Lua, they compute the tables and keys of their targets and then their values
//! from left to right, and store the values from right to left.

use super::values::Operand;
use super::{Generator, REGISTERS_MAX};
use crate::compiler::Result;
use crate::compiler::tree::{Expression, Register, Target, Variable};
use crate::machine::{StringRef, Val, op};

/// A target whose parts are computed.
#[derive(Copy, Clone)]
enum Destination {
    Variable(Variable),
    Global(StringRef),
    /// The table and the key.
    Field([Operand; 2]),
}

impl Generator<'_> {
    pub(super) fn assign(&mut self, targets: &[Target], values: &[Expression], line: u32) -> Result {
        // Each target can need a register for its value.
        if targets.len() > REGISTERS_MAX {
            return Err(self.too_complex());
        }
        let mut destinations = Vec::with_capacity(targets.len());
        for target in targets {
            if let Target::Variable(Variable::Local(local)) = target {
                self.preserve(*local, &mut destinations)?;
            }
            destinations.push(match target {
                Target::Variable(variable) => Destination::Variable(*variable),
                Target::Global(name) => Destination::Global(*name),
                Target::Field { table, key } => Destination::Field([self.register(table)?, self.operand(key)?]),
            });
        }
        let first = self.top;
        match values {
            // The last value is stored first, so it need not wait in a register of its own.
            [others @ .., last] if values.len() == targets.len() => {
                self.push_each(others)?;
                let destination = destinations.pop().expect("each value has a target");
                let value = match destination {
                    Destination::Variable(Variable::Local(local)) => self.compute(last, local).map(|()| local)?,
                    Destination::Variable(Variable::Upvalue(_)) | Destination::Global(_) => self.register(last)?,
                    Destination::Field(_) => self.operand(last)?,
                };
                self.store(destination, value, line)?;
            }
            _ => self.push_exactly(values, targets.len())?,
        }
        destinations
            .iter()
            .enumerate()
            .rev()
            .try_for_each(|(at, destination)| self.store(*destination, first + at, line))
    }

    /// Gives earlier targets a copy of a variable that changes before them, as in `t[i], i = 1, 2`.
    fn preserve(&mut self, local: Register, earlier: &mut [Destination]) -> Result {
        let copy = self.top;
        for destination in earlier {
            if let Destination::Field(parts) = destination
                && parts.contains(&local)
            {
                *parts = parts.map(|part| if part == local { copy } else { part });
                self.set_top(copy + 1)?;
            }
        }
        if self.top > copy {
            self.code.copy(local, copy);
        }
        Ok(())
    }

    /// Only a field takes a constant as its value.
    fn store(&mut self, destination: Destination, value: Operand, line: u32) -> Result {
        self.code.line = line;
        match destination {
            Destination::Variable(Variable::Local(local)) => self.code.copy(value, local),
            Destination::Variable(Variable::Upvalue(number)) => self.code.emit(op::SET_UPVALUE, value, number, 0),
            Destination::Global(name) => self.code.emit_with_constant(op::SET_GLOBAL, value, Val::Str(name))?,
            Destination::Field([table, key]) => self.code.emit(op::SET_TABLE, table, key, value),
        }
        Ok(())
    }
}
