//! The library `math`.

use rilua::stdlib::math as rilua_math;

use super::api::{Api, Lua, Outcome, Val, failure};
use super::library::Member::{Function, Number};
use super::library::Members;

pub(super) const LIBRARY: Members = &[
    ("floor", Function(rilua_math::math_floor)),
    ("ceil", Function(rilua_math::math_ceil)),
    ("min", Function(rilua_math::math_min)),
    ("max", Function(rilua_math::math_max)),
    ("abs", Function(rilua_math::math_abs)),
    ("acos", Function(rilua_math::math_acos)),
    ("asin", Function(rilua_math::math_asin)),
    ("atan", Function(rilua_math::math_atan)),
    ("atan2", Function(rilua_math::math_atan2)),
    ("cos", Function(rilua_math::math_cos)),
    ("cosh", Function(rilua_math::math_cosh)),
    ("deg", Function(rilua_math::math_deg)),
    ("exp", Function(rilua_math::math_exp)),
    ("fmod", Function(rilua_math::math_fmod)),
    ("frexp", Function(rilua_math::math_frexp)),
    ("huge", Number(f64::INFINITY)),
    ("ldexp", Function(rilua_math::math_ldexp)),
    ("log", Function(rilua_math::math_log)),
    ("log10", Function(rilua_math::math_log10)),
    ("mod", Function(rilua_math::math_fmod)),
    ("modf", Function(rilua_math::math_modf)),
    ("pi", Number(std::f64::consts::PI)),
    ("pow", Function(rilua_math::math_pow)),
    ("rad", Function(rilua_math::math_rad)),
    ("random", Function(random)),
    ("randomseed", Function(random_seed)),
    ("sin", Function(rilua_math::math_sin)),
    ("sinh", Function(rilua_math::math_sinh)),
    ("sqrt", Function(rilua_math::math_sqrt)),
    ("tan", Function(rilua_math::math_tan)),
    ("tanh", Function(rilua_math::math_tanh)),
];

/// Sets the state of the generator, which is `lrand48` of POSIX as in Redis.
pub(super) fn seed(lua: &mut Lua, state: u64) {
    lua.rng_state = state & ((1 << 48) - 1);
}

fn random_seed(lua: &mut Lua) -> Outcome {
    seed(lua, (lua.integer_at(1)? as u64) << 16 | 0x330e);
    Ok(0)
}

fn random(lua: &mut Lua) -> Outcome {
    seed(lua, lua.rng_state.wrapping_mul(0x5_deec_e66d).wrapping_add(11));
    let fraction = f64::from((lua.rng_state >> 17) as i32 % i32::MAX) / f64::from(i32::MAX);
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
