//! The library `math`.

use std::f64::consts::PI;
use std::ops::Rem;

use crate::api::{Lua, Outcome, Val, failure};
use crate::machine::Member::{Function, Number};
use crate::machine::Members;
use crate::numbers;

/// The members of the library.
pub const LIBRARY: Members = &[
    ("floor", Function(|lua| unary(lua, f64::floor))),
    ("ceil", Function(|lua| unary(lua, f64::ceil))),
    ("min", Function(|lua| extreme(lua, f64::lt))),
    ("max", Function(|lua| extreme(lua, f64::gt))),
    ("abs", Function(|lua| unary(lua, f64::abs))),
    ("acos", Function(|lua| unary(lua, f64::acos))),
    ("asin", Function(|lua| unary(lua, f64::asin))),
    ("atan", Function(|lua| unary(lua, f64::atan))),
    ("atan2", Function(|lua| binary(lua, f64::atan2))),
    ("cos", Function(|lua| unary(lua, f64::cos))),
    ("cosh", Function(|lua| unary(lua, f64::cosh))),
    ("deg", Function(|lua| unary(lua, |angle| angle / (PI / 180.0)))),
    ("exp", Function(|lua| unary(lua, f64::exp))),
    ("fmod", Function(|lua| binary(lua, Rem::rem))),
    ("frexp", Function(split_exponent)),
    ("huge", Number(f64::INFINITY)),
    ("ldexp", Function(scale)),
    ("log", Function(|lua| unary(lua, f64::ln))),
    ("log10", Function(|lua| unary(lua, f64::log10))),
    ("mod", Function(|lua| binary(lua, Rem::rem))),
    ("modf", Function(split_fraction)),
    ("pi", Number(PI)),
    ("pow", Function(|lua| binary(lua, f64::powf))),
    ("rad", Function(|lua| unary(lua, |angle| angle * (PI / 180.0)))),
    ("random", Function(random)),
    ("randomseed", Function(random_seed)),
    ("sin", Function(|lua| unary(lua, f64::sin))),
    ("sinh", Function(|lua| unary(lua, f64::sinh))),
    ("sqrt", Function(|lua| unary(lua, f64::sqrt))),
    ("tan", Function(|lua| unary(lua, f64::tan))),
    ("tanh", Function(|lua| unary(lua, f64::tanh))),
];

fn unary(lua: &mut Lua, function: fn(f64) -> f64) -> Outcome {
    lua.give(Val::Num(function(lua.number_at(1)?)))
}

fn binary(lua: &mut Lua, function: fn(f64, f64) -> f64) -> Outcome {
    lua.give(Val::Num(function(lua.number_at(1)?, lua.number_at(2)?)))
}

fn extreme(lua: &mut Lua, surpasses: fn(&f64, &f64) -> bool) -> Outcome {
    let mut extreme = lua.number_at(1)?;
    for n in 2..=lua.argument_count() {
        let number = lua.number_at(n)?;
        if surpasses(&number, &extreme) {
            extreme = number;
        }
    }
    lua.give(Val::Num(extreme))
}

fn split_fraction(lua: &mut Lua) -> Outcome {
    let number = lua.number_at(1)?;
    let fraction = if number.is_infinite() { 0.0 } else { number.fract() };
    lua.give_all(&[number.trunc(), fraction.copysign(number)].map(|part| Val::Num(part).into()))
}

fn split_exponent(lua: &mut Lua) -> Outcome {
    let (fraction, exponent) = numbers::split_exponent(lua.number_at(1)?);
    lua.give_all(&[fraction, exponent.into()].map(|part| Val::Num(part).into()))
}

fn scale(lua: &mut Lua) -> Outcome {
    lua.give(Val::Num(numbers::scale(lua.number_at(1)?, lua.integer_at(2)? as i32)))
}

/// Sets the state of the generator, which is `lrand48` of POSIX.
#[inline]
pub fn seed(lua: &mut Lua, state: u64) {
    lua.random = state & ((1 << 48) - 1);
}

fn random_seed(lua: &mut Lua) -> Outcome {
    seed(lua, (lua.integer_at(1)? as u64) << 16 | 0x330e);
    Ok(0)
}

fn random(lua: &mut Lua) -> Outcome {
    seed(lua, lua.random.wrapping_mul(0x5_deec_e66d).wrapping_add(11));
    let fraction = f64::from((lua.random >> 17) as i32 % i32::MAX) / f64::from(i32::MAX);
    let bound = |n| lua.integer_at(n).map(|bound| f64::from(bound as i32));
    let (low, high) = match lua.argument_count() {
        0 => return lua.give(Val::Num(fraction)),
        1 => (1.0, bound(1)?),
        2 => (bound(1)?, bound(2)?),
        _ => return Err(failure("wrong number of arguments")),
    };
    if low > high {
        return Err(lua.arg_error(lua.argument_count(), "interval is empty"));
    }
    lua.give(Val::Num((fraction * (high - low + 1.0)).floor() + low))
}
