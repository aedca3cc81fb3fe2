//! Compiled functions and their instructions.

use std::cell::Cell;
use std::rc::Rc;

use super::value::Word;

/// A compiled function.
#[derive(Default)]
pub struct Prototype {
    pub(crate) code: Vec<u32>,
    pub(crate) constants: Vec<Word>,
    /// The functions that it defines.
    pub(crate) inner: Vec<Rc<Prototype>>,
    pub(crate) upvalue_count: u8,
    pub(crate) parameter_count: u8,
    /// The flags of [`vararg`].
    pub(crate) vararg_flags: u8,
    pub(crate) register_count: u8,
    /// The name of its chunk.
    pub(crate) source: Rc<str>,
    pub(crate) first_line: u32,
    pub(crate) last_line: u32,
    /// The line of each instruction.
    pub(crate) lines: Vec<u32>,
    pub(crate) locals: Vec<Local>,
    pub(crate) upvalue_names: Vec<String>,
    /// Collections up to the one with this number need not mark the constants.
    pub(crate) marked_until: Cell<u32>,
}

/// A local variable, and the instructions in which it exists.
pub(crate) struct Local {
    pub(crate) name: String,
    pub(crate) start_pc: u32,
    pub(crate) end_pc: u32,
}

/// The flags for the arguments after the named ones.
pub(crate) mod vararg {
    /// The function has the local variable `arg`.
    pub(crate) const HAS_ARG: u8 = 1;
    pub(crate) const ACCEPTED: u8 = 2;
    pub(crate) const NEEDS_TABLE: u8 = 4;
}

impl Prototype {
    pub(crate) fn is_vararg(&self) -> bool {
        self.vararg_flags & vararg::ACCEPTED != 0
    }

    /// Whether further arguments are in the table `arg`, because the function never uses `...`.
    pub(crate) fn needs_arg_table(&self) -> bool {
        self.vararg_flags & vararg::NEEDS_TABLE != 0
    }

    /// The size without the inner functions.
    pub(crate) fn bytes(&self) -> usize {
        128 + 8 * (self.code.len() + self.constants.len()) + 32 * (self.locals.len() + self.upvalue_names.len())
    }

    /// The size with the inner functions.
    pub(crate) fn total_bytes(&self) -> usize {
        self.bytes() + self.inner.iter().map(|inner| inner.total_bytes()).sum::<usize>()
    }
}

/// An operation in 6 bits, and the operands A, C and B in 8, 9 and 9 bits.
#[derive(Copy, Clone)]
pub(crate) struct Instruction(pub(crate) u32);

/// An operand B or C from this number on is a constant, and not a register.
pub(crate) const FIRST_CONSTANT: usize = 256;

/// The largest operand B or C, and the largest of both as one number.
pub(crate) const OPERAND_MAX: usize = (1 << 9) - 1;
pub(crate) const WIDE_OPERAND_MAX: usize = (1 << 18) - 1;

/// The operand of a jump to the next instruction.
const JUMP_BIAS: usize = WIDE_OPERAND_MAX / 2;

/// A constructor sets this many elements with one instruction.
pub(crate) const LIST_BATCH: usize = 50;

/// Decodes a size that has five bits of exponent and three of mantissa.
pub(crate) fn size_hint(encoded: usize) -> usize {
    if encoded < 8 { encoded } else { (encoded & 7 | 8) << ((encoded >> 3) - 1) }
}

impl Instruction {
    pub(crate) fn new(operation: u32, a: usize, b: usize, c: usize) -> Instruction {
        assert!(c <= OPERAND_MAX, "an operand fits its bits");
        Instruction::wide(operation, a, b << 9 | c)
    }

    /// An instruction with B and C as one number.
    pub(crate) fn wide(operation: u32, a: usize, bx: usize) -> Instruction {
        assert!(a < FIRST_CONSTANT && bx <= WIDE_OPERAND_MAX, "an operand fits its bits");
        Instruction(operation | (a << 6 | bx << 14) as u32)
    }

    /// The jump with another [target](Instruction::target), unless that is too far away.
    pub(crate) fn with_target(self, next_pc: usize, target: usize) -> Option<Instruction> {
        let is_near = target.abs_diff(next_pc) <= JUMP_BIAS;
        is_near.then(|| Instruction::wide(self.operation(), self.a(), JUMP_BIAS + target - next_pc))
    }

    #[inline(always)]
    pub(crate) fn operation(self) -> u32 {
        self.0 & 63
    }

    #[inline(always)]
    pub(crate) fn a(self) -> usize {
        (self.0 >> 6 & 255) as usize
    }

    #[inline(always)]
    pub(crate) fn b(self) -> usize {
        (self.0 >> 23) as usize
    }

    #[inline(always)]
    pub(crate) fn c(self) -> usize {
        (self.0 >> 14 & 511) as usize
    }

    /// B and C as one number.
    #[inline(always)]
    pub(crate) fn bx(self) -> usize {
        (self.0 >> 14) as usize
    }

    /// Where a jump leads, given the position of the next instruction.
    #[inline(always)]
    pub(crate) fn target(self, next_pc: usize) -> usize {
        next_pc.wrapping_add(self.bx()).wrapping_sub(JUMP_BIAS)
    }
}

/// The operations of Lua 5.1.
pub(crate) mod op {
    pub(crate) const MOVE: u32 = 0;
    pub(crate) const LOAD_CONSTANT: u32 = 1;
    pub(crate) const LOAD_BOOL: u32 = 2;
    pub(crate) const LOAD_NIL: u32 = 3;
    pub(crate) const GET_UPVALUE: u32 = 4;
    pub(crate) const GET_GLOBAL: u32 = 5;
    pub(crate) const GET_TABLE: u32 = 6;
    pub(crate) const SET_GLOBAL: u32 = 7;
    pub(crate) const SET_UPVALUE: u32 = 8;
    pub(crate) const SET_TABLE: u32 = 9;
    pub(crate) const NEW_TABLE: u32 = 10;
    pub(crate) const GET_METHOD: u32 = 11;
    pub(crate) const ADD: u32 = 12;
    pub(crate) const SUBTRACT: u32 = 13;
    pub(crate) const MULTIPLY: u32 = 14;
    pub(crate) const DIVIDE: u32 = 15;
    pub(crate) const MODULO: u32 = 16;
    pub(crate) const POWER: u32 = 17;
    pub(crate) const NEGATE: u32 = 18;
    pub(crate) const NOT: u32 = 19;
    pub(crate) const LENGTH: u32 = 20;
    pub(crate) const CONCAT: u32 = 21;
    pub(crate) const JUMP: u32 = 22;
    pub(crate) const EQUAL: u32 = 23;
    pub(crate) const LESS: u32 = 24;
    pub(crate) const LESS_OR_EQUAL: u32 = 25;
    pub(crate) const TEST: u32 = 26;
    pub(crate) const TEST_AND_SET: u32 = 27;
    pub(crate) const CALL: u32 = 28;
    pub(crate) const TAIL_CALL: u32 = 29;
    pub(crate) const RETURN: u32 = 30;
    pub(crate) const FOR_LOOP: u32 = 31;
    pub(crate) const FOR_PREPARE: u32 = 32;
    pub(crate) const ITERATE: u32 = 33;
    pub(crate) const SET_LIST: u32 = 34;
    pub(crate) const CLOSE: u32 = 35;
    pub(crate) const CLOSURE: u32 = 36;
    pub(crate) const VARARG: u32 = 37;
}
