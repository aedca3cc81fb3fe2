//! The decimal digits of a double, by Loitsch's algorithm Grisu2.
//!
//! Redis prints doubles with it. For about one number in a thousand, its digits are not the
//! shortest ones, which the standard library gives.

/// The powers in [`POWERS`] are 10^-348, 10^-340 and so on.
const FIRST_POWER: i32 = -348;
const POWER_STEP: i32 = 8;

/// Powers of ten, each as a mantissa of 64 bits and an exponent of two.
const POWERS: [(u64, i16); 87] = {
    let mut powers = [(0, 0); 87];
    let mut at = 0;
    while at < powers.len() {
        powers[at] = power_of_ten(FIRST_POWER + POWER_STEP * at as i32);
        at += 1;
    }
    powers
};

const fn power_of_ten(mut power: i32) -> (u64, i16) {
    // 124 bits leave room for a multiplication, and the errors stay far below the 64th bit.
    let (mut mantissa, mut exponent) = (1u128 << 123, -123);
    while power != 0 {
        (mantissa, exponent) = if power > 0 { (mantissa * 10, exponent) } else { (mantissa * 16 / 10, exponent - 4) };
        let excess = 4 - mantissa.leading_zeros();
        (mantissa, exponent) = (mantissa >> excess, exponent + excess as i16);
        power -= power.signum();
    }
    (((mantissa + (1 << 59)) >> 60) as u64, exponent + 60)
}

/// Returns digits and the power of ten of the last one. The number must be positive and finite.
pub(crate) fn digits(number: f64) -> (u64, i32) {
    let (fraction, biased) = (number.to_bits() & ((1 << 52) - 1), (number.to_bits() >> 52) as i32);
    let (mantissa, exponent) = if biased == 0 { (fraction, -1074) } else { (fraction | 1 << 52, biased - 1075) };

    // All numbers between `low` and `high` are rounded to this double.
    let shift = mantissa.leading_zeros();
    let (exact, exponent, half_step) = (mantissa << shift, exponent - shift as i32, 1 << (shift - 1));
    let (low, high) = (exact - if fraction == 0 { half_step / 2 } else { half_step }, exact + half_step);

    // A power of ten scales them so that 32 to 60 bits are behind the point.
    let point_with = |at: usize| -(exponent + i32::from(POWERS[at].1) + 64);
    let estimate = (f64::from(-exponent - 87) * std::f64::consts::LOG10_2) as i32;
    let mut at = ((estimate - FIRST_POWER) / POWER_STEP) as usize;
    while !(32..=60).contains(&point_with(at)) {
        at = if point_with(at) > 60 { at + 1 } else { at - 1 };
    }
    let scale = |mantissa: u64| ((u128::from(mantissa) * u128::from(POWERS[at].0) + (1 << 63)) >> 64) as u64;
    let (low, exact, high) = (scale(low) + 1, scale(exact), scale(high) - 1);
    let (digits, power) = shortest_between(low, exact, high, point_with(at) as u32);
    (digits, power - FIRST_POWER - POWER_STEP * at as i32)
}

/// Takes digits from `high` until they are at least `low`, and then moves the last one towards
/// `exact`. All three have `point` bits behind the point.
fn shortest_between(low: u64, exact: u64, high: u64, point: u32) -> (u64, i32) {
    let (mut width, mut distance, mut rest) = (high - low, high - exact, high);
    let mut power = (high >> point).ilog10() as i32;
    let mut unit = 10u64.pow(power as u32) << point;
    let mut digits = 0;
    loop {
        digits = 10 * digits + rest / unit;
        rest %= unit;
        if rest < width || (rest == width && power >= 0) {
            break;
        }
        if power > 0 {
            unit /= 10;
        } else {
            (rest, width, distance) = (10 * rest, 10 * width, 10 * distance);
        }
        power -= 1;
    }
    while width - rest >= unit && (rest + unit).abs_diff(distance) < rest.abs_diff(distance) {
        digits -= 1;
        rest += unit;
    }
    (digits, power)
}
