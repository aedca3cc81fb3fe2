//! The library `bit`: operations on signed integers of 32 bits.

use crate::api::{Lua, Outcome, Val};
use crate::machine::Member::Function;
use crate::machine::Members;

/// The members of the library.
pub const LIBRARY: Members = &[
    ("band", Function(|lua| combine(lua, |one, other| one & other))),
    ("bor", Function(|lua| combine(lua, |one, other| one | other))),
    ("bxor", Function(|lua| combine(lua, |one, other| one ^ other))),
    ("tobit", Function(|lua| give(lua, bits(lua, 1)?))),
    ("bnot", Function(|lua| give(lua, !bits(lua, 1)?))),
    ("bswap", Function(|lua| give(lua, bits(lua, 1)?.swap_bytes()))),
    ("lshift", Function(|lua| shift(lua, u32::wrapping_shl))),
    ("rshift", Function(|lua| shift(lua, u32::wrapping_shr))),
    ("arshift", Function(|lua| shift(lua, |bits, by| (bits as i32).wrapping_shr(by) as u32))),
    ("rol", Function(|lua| shift(lua, u32::rotate_left))),
    ("ror", Function(|lua| shift(lua, u32::rotate_right))),
    ("tohex", Function(to_hex)),
];

/// The lowest bits of an argument, rounded to even. Adding 2^52 + 2^51 moves them to the end of the
/// mantissa; this also gives LuaBitOp's results for larger numbers.
fn bits(lua: &Lua, n: usize) -> Outcome<u32> {
    Ok((lua.number_at(n)? + (3u64 << 51) as f64).to_bits() as u32)
}

fn give(lua: &mut Lua, bits: u32) -> Outcome {
    lua.give(Val::Num(f64::from(bits as i32)))
}

fn combine(lua: &mut Lua, operation: fn(u32, u32) -> u32) -> Outcome {
    let mut result = bits(lua, 1)?;
    for n in (2..=lua.argument_count()).rev() {
        result = operation(result, bits(lua, n)?);
    }
    give(lua, result)
}

fn shift(lua: &mut Lua, operation: fn(u32, u32) -> u32) -> Outcome {
    give(lua, operation(bits(lua, 1)?, bits(lua, 2)?))
}

/// A negative number of digits asks for capitals.
fn to_hex(lua: &mut Lua) -> Outcome {
    let value = bits(lua, 1)?;
    let digits = if lua.argument_count() < 2 { 8 } else { bits(lua, 2)? as i32 };
    let text = if digits < 0 { format!("{value:08X}") } else { format!("{value:08x}") };
    lua.give_string(text[8 - digits.unsigned_abs().min(8) as usize..].into())
}
