//! Collects the instructions and constants of one function, and turns labels into distances.

use std::collections::BTreeMap;
use std::ops::Range;
use std::rc::Rc;

use super::tree::Register;
use super::{Result, SyntaxError};
use crate::machine::{Instruction, Prototype, WIDE_OPERAND_MAX, Word, op};

/// A jump skips at most this many further jumps. They can form a circle.
const SHORTCUTS_MAX: usize = 8;

/// The destination of jumps, which may come before or after them.
#[derive(Copy, Clone)]
pub(super) struct Label(usize);

#[derive(Default)]
pub(super) struct Assembler {
    /// The line of the next instructions.
    pub(super) line: u32,
    function: Prototype,
    /// The number of each constant, by its bits.
    constants: BTreeMap<u64, usize>,
    /// The position of each label that is bound.
    labels: Vec<Option<usize>>,
    jumps: Vec<(usize, Label)>,
    /// The registers that the last instruction sets to nil, unless a label follows it.
    cleared: Option<Range<Register>>,
}

impl Assembler {
    /// The position of the next instruction.
    pub(super) fn position(&self) -> usize {
        self.function.code.len()
    }

    pub(super) fn emit(&mut self, operation: u32, a: usize, b: usize, c: usize) {
        self.emit_word(Instruction::new(operation, a, b, c).0);
    }

    pub(super) fn emit_word(&mut self, word: u32) {
        self.function.code.push(word);
        self.function.lines.push(self.line);
        self.cleared = None;
    }

    fn emit_wide(&mut self, operation: u32, a: Register, number: usize) -> Result {
        if number >= WIDE_OPERAND_MAX {
            return Err(SyntaxError::new(self.line, "constant table overflow"));
        }
        self.emit_word(Instruction::wide(operation, a, number).0);
        Ok(())
    }

    pub(super) fn emit_with_constant(&mut self, operation: u32, a: Register, value: impl Into<Word>) -> Result {
        let number = self.constant(value.into());
        self.emit_wide(operation, a, number)
    }

    pub(super) fn emit_closure(&mut self, target: Register, inner: Prototype) -> Result {
        self.function.inner.push(Rc::new(inner));
        self.emit_wide(op::CLOSURE, target, self.function.inner.len() - 1)
    }

    pub(super) fn copy(&mut self, source: Register, target: Register) {
        if source != target {
            self.emit(op::MOVE, target, source, 0);
        }
    }

    /// Sets at least one register to nil.
    pub(super) fn clear(&mut self, mut registers: Range<Register>) {
        if let Some(before) = self.cleared.take_if(|before| before.end == registers.start) {
            self.function.code.pop();
            self.function.lines.pop();
            registers.start = before.start;
        }
        self.emit(op::LOAD_NIL, registers.start, registers.end - 1, 0);
        self.cleared = Some(registers);
    }

    /// Returns the number of a constant. As in Lua 5.1, 0 and -0 are the same constant, so the
    /// first zero of a function decides the sign of all others.
    pub(super) fn constant(&mut self, value: Word) -> usize {
        *self.constants.entry(if value.float() == 0.0 { 0 } else { value.bits() }).or_insert_with(|| {
            self.function.constants.push(value);
            self.function.constants.len() - 1
        })
    }

    pub(super) fn label(&mut self) -> Label {
        self.labels.push(None);
        Label(self.labels.len() - 1)
    }

    /// Lets a label stand for the next instruction.
    pub(super) fn bind(&mut self, label: Label) {
        self.labels[label.0] = Some(self.position());
        self.cleared = None;
    }

    pub(super) fn label_here(&mut self) -> Label {
        let label = self.label();
        self.bind(label);
        label
    }

    pub(super) fn jump(&mut self, label: Label) {
        self.emit_with_label(op::JUMP, 0, label);
    }

    pub(super) fn emit_with_label(&mut self, operation: u32, a: Register, label: Label) {
        self.jumps.push((self.position(), label));
        self.emit(operation, a, 0, 0);
    }

    /// Returns a function that has its code, lines, constants and inner functions.
    pub(super) fn finish(mut self) -> Result<Prototype> {
        let Prototype { code, lines, .. } = &mut self.function;
        for &(at, label) in &self.jumps {
            let jump = Instruction(code[at]).with_target(at + 1, self.labels[label.0].expect("every label is bound"));
            code[at] = jump.ok_or_else(|| SyntaxError::new(lines[at], "control structure too long"))?.0;
        }
        for &(at, _) in self.jumps.iter().rev() {
            for _ in 0..SHORTCUTS_MAX {
                let Some(direct) = shortcut(code, at) else { break };
                code[at] = direct.0;
            }
        }
        Ok(self.function)
    }
}

/// Returns the replacement for a jump that leads to another jump.
fn shortcut(code: &[u32], at: usize) -> Option<Instruction> {
    let jump = Instruction(code[at]);
    let between = jump.target(at + 1);
    let next = Instruction(code[between]);
    let are_jumps = jump.operation() == op::JUMP && next.operation() == op::JUMP;
    are_jumps.then(|| jump.with_target(at + 1, next.target(between + 1)))?
}
