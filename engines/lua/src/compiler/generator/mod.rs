//! Chooses the instructions for a syntax tree. This file has functions and their registers.
//!
//! Registers form a stack: the local variables, and above them the intermediate values of the
//! current statement. Each expression is told where its result goes: `values` puts it into a
//! register, and `conditions` jumps to a label. So no instruction needs a correction later.

mod assignments;
mod conditions;
mod statements;
mod values;

use super::assembler::{Assembler, Label};
use super::tree::{Function, Register, Varargs, Variable};
use super::{Result, SyntaxError};
use crate::machine::{Local, Prototype, StringRef, Strings, op, vararg};

/// The most registers of a function.
const REGISTERS_MAX: usize = 250;
/// The fewest registers of a function, as in Lua.
const REGISTERS_MIN: usize = 2;

/// Generates one function.
struct Generator<'a> {
    strings: &'a Strings,
    code: Assembler,
    /// The first register that is not in use.
    top: Register,
    register_count: usize,
    /// All variables so far, for error messages.
    locals: Vec<Local>,
    /// For each register with a variable, its index in `locals`.
    active: Vec<usize>,
    /// The end of each loop around the current statement.
    loop_ends: Vec<Label>,
}

pub(super) fn generate(function: &Function, strings: &Strings) -> Result<Prototype> {
    let (code, register_count) = (Assembler::default(), REGISTERS_MIN);
    let mut generator =
        Generator { strings, code, top: 0, register_count, locals: vec![], active: vec![], loop_ends: vec![] };
    generator.declare(&function.parameters)?;
    generator.statements(&function.body)?;
    generator.end_variables(0);
    generator.code.line = generator.code.line.max(function.last_line).max(1);
    generator.code.emit(op::RETURN, 0, 1, 0);
    let vararg_flags = match function.varargs {
        Varargs::Dropped => 0,
        Varargs::OfChunk => vararg::ACCEPTED,
        Varargs::Dots => vararg::ACCEPTED | vararg::HAS_ARG,
        Varargs::Table => vararg::ACCEPTED | vararg::HAS_ARG | vararg::NEEDS_TABLE,
    };
    Ok(Prototype {
        upvalue_count: function.upvalues.len() as u8,
        upvalue_names: function.upvalues.iter().map(|(name, _)| generator.name(*name)).collect(),
        parameter_count: function.parameters.len() as u8 - u8::from(vararg_flags & vararg::HAS_ARG != 0),
        vararg_flags,
        register_count: generator.register_count as u8,
        first_line: function.first_line,
        last_line: function.last_line,
        locals: generator.locals,
        ..generator.code.finish()?
    })
}

impl Generator<'_> {
    fn name(&self, name: StringRef) -> String {
        str::from_utf8(self.strings.get(name)).expect("names are ASCII").to_owned()
    }

    fn too_complex(&self) -> Box<SyntaxError> {
        SyntaxError::new(self.code.line, "function or expression too complex")
    }

    /// Takes the registers below `top` into use, and frees the others.
    fn set_top(&mut self, top: Register) -> Result {
        if top > REGISTERS_MAX {
            return Err(self.too_complex());
        }
        (self.top, self.register_count) = (top, self.register_count.max(top));
        Ok(())
    }

    /// Turns the registers after the last variable into variables.
    fn declare(&mut self, names: &[StringRef]) -> Result {
        for name in names {
            self.active.push(self.locals.len());
            self.locals.push(Local { name: self.name(*name), start_pc: self.code.position() as u32, end_pc: 0 });
        }
        self.set_top(self.active.len())
    }

    /// Frees the variables from this register on.
    fn end_variables(&mut self, first: Register) {
        for local in self.active.drain(first..) {
            self.locals[local].end_pc = self.code.position() as u32;
        }
        self.top = first;
    }

    /// Its frame is large, and must not become part of the frame for every expression.
    #[inline(never)]
    fn closure(&mut self, function: &Function, target: Register) -> Result {
        self.code.line = function.last_line;
        self.code.emit_closure(target, generate(function, self.strings)?)?;
        for (_, variable) in &function.upvalues {
            match *variable {
                Variable::Local(register) => self.code.emit(op::MOVE, 0, register, 0),
                Variable::Upvalue(number) => self.code.emit(op::GET_UPVALUE, 0, number, 0),
            }
        }
        Ok(())
    }
}
