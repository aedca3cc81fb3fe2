//! The codes of vectors in a column. `estimator` derives lower bounds of distances from them.
//!
//! A vector and a query are each the field's *center* plus a *residual*, for COSINE after they are
//! scaled to the norm 1. A distance is then a part of the query, plus an *offset* of the vector,
//! minus the product of the residuals (twice, for L2). Only that product is estimated, from one of:
//!
//! - A byte for each number. The *spread* is the norm of the rounding error, so the bounds are sure.
//! - The same with half a byte. The bounds are wider, and the codes are read twice as fast.
//! - The [signs](super::signs) of the residual. The spread is its norm, and the bounds are probable.
//!
//! A code has the offset, a scale and the spread as `f32`, and then those bits. If they are not
//! numbers, the code says nothing. A poor center widens the bounds, but does not falsify them.

use super::rotation::rotated;
use super::signs::{scale, signs};
use super::{Element, Metric, Space, Target};

pub(super) const HEADER_BYTES: usize = 12;
/// The byte that stands for 0, which is also the highest magnitude.
pub(super) const ZERO: u8 = 127;
/// The half byte that would stand for 0. No number is stored as 0, which leaves as many on each side.
pub(super) const NIBBLE_ZERO: f64 = 7.5;
/// The step that gives half bytes the least error if the numbers are normally distributed, in standard
/// deviations.
const NIBBLE_STEP: f64 = 0.335;
/// Shorter vectors have no column of half bytes, because a page has many of their bytes.
const NIBBLES_MIN: u16 = 256;
/// A smaller number of a residual counts as 0, so that the norm of the others can be computed. The
/// error is far below any spread. Only FLOAT64 has such numbers.
const NEGLIGIBLE: f64 = 1e-100;

/// What a code has for each number.
#[derive(Copy, Clone)]
pub(crate) enum Grain {
    /// It has this many signs.
    Signs(usize),
    Nibbles,
    Bytes,
}

pub(super) fn dot(one: &[f64], other: &[f64]) -> f64 {
    one.iter().zip(other).map(|(one, other)| one * other).sum()
}

fn largest(numbers: &[f64]) -> f64 {
    numbers.iter().fold(0.0, |largest, it| if it.abs() > largest { it.abs() } else { largest })
}

/// Rounds numbers to multiples of a step, of which the largest has `highest`. Returns the multiples,
/// the step, and the norm of the error.
pub(super) fn quantized(numbers: &[f64], highest: f64) -> (Vec<i16>, f64, f64) {
    let step = f64::from(((largest(numbers) / highest) as f32).max(f32::MIN_POSITIVE));
    let multiples: Vec<i16> = numbers.iter().map(|number| (number / step + 0.5_f64.copysign(*number)) as i16).collect();
    let errors: Vec<f64> = numbers.iter().zip(&multiples).map(|(number, it)| number - step * f64::from(*it)).collect();
    (multiples, step, dot(&errors, &errors).sqrt())
}

/// Rounds numbers to sixteen values. Returns their half bytes, the step, and the norm of the error.
fn nibbles(numbers: &[f64], norm: f64) -> (Vec<u8>, f64, f64) {
    let with_step = |step: f64| {
        let step = f64::from((step as f32).max(f32::MIN_POSITIVE));
        let per_step = step.recip();
        let digits: Vec<u8> = numbers.iter().map(|it| ((it * per_step + NIBBLE_ZERO + 0.5) as u8).min(15)).collect();
        let errors = numbers.iter().zip(&digits).map(|(number, it)| number - step * (f64::from(*it) - NIBBLE_ZERO));
        let error = errors.map(|error| error * error).sum::<f64>().sqrt();
        (digits, step, error)
    };
    let mut best = with_step(NIBBLE_STEP * norm / (numbers.len() as f64).sqrt());
    // That step cuts off the largest numbers, which is worse if a few have most of the norm.
    if best.2 > norm / 8.0 {
        best =
            std::cmp::min_by(best, with_step(largest(numbers) / NIBBLE_ZERO), |one, other| one.2.total_cmp(&other.2));
    }
    (best.0.chunks(2).map(|pair| pair.iter().rfold(0, |byte, digit| byte << 4 | digit)).collect(), best.1, best.2)
}

impl Space {
    /// The grain of the column that every field has.
    pub(crate) fn grain(self) -> Grain {
        self.sign_count().map_or(Grain::Bytes, Grain::Signs)
    }

    /// The grain of a second column, which rules out most documents of a FLAT field.
    pub(crate) fn coarse_grain(self) -> Option<Grain> {
        (self.is_adaptive && self.hnsw.is_none() && self.dimensions >= NIBBLES_MIN).then_some(Grain::Nibbles)
    }

    pub(crate) fn code_bytes(self, grain: Grain) -> usize {
        let bits = match grain {
            Grain::Signs(count) => count,
            Grain::Nibbles => 4 * usize::from(self.dimensions),
            Grain::Bytes => 8 * usize::from(self.dimensions),
        };
        HEADER_BYTES + bits.next_multiple_of(128) / 8
    }

    /// Returns the center for a sample of vectors. A median is not moved by a few strange ones.
    pub(crate) fn center(self, sample: &[Vec<u8>]) -> Vec<u8> {
        let sample: Vec<Vec<f64>> = sample.iter().map(|vector| Target::new(self, vector).split(&[]).1).collect();
        let median = |dimension| {
            let mut column: Vec<f32> = sample.iter().map(|vector: &Vec<f64>| vector[dimension] as f32).collect();
            let median = *column.select_nth_unstable_by(sample.len() / 2, f32::total_cmp).1;
            // A center has `f32`, whatever the type of the field.
            if median.is_finite() { median } else { 0.0 }
        };
        (0..usize::from(self.dimensions)).flat_map(|dimension: usize| median(dimension).to_le_bytes()).collect()
    }

    /// Returns the median of the squared residuals of a sample.
    pub(crate) fn typical_square(self, sample: &[Vec<u8>], center: &[u8]) -> f64 {
        let residuals = sample.iter().map(|vector| Target::new(self, vector).split(center).1);
        let mut squares: Vec<f64> = residuals.map(|residual| dot(&residual, &residual)).collect();
        *squares.select_nth_unstable_by(sample.len() / 2, f64::total_cmp).1
    }

    /// Returns the code for the vectors of a document. It says nothing if there are several.
    pub(crate) fn code(self, grain: Grain, vectors: &[u8], center: &[u8]) -> Vec<u8> {
        let (center, residual) = Target::new(self, &vectors[..self.vector_bytes()]).split(center);
        let square = dot(&residual, &residual);
        let (offset, factor) = if self.metric == Metric::L2 { (square, 2.0) } else { (-dot(&center, &residual), 1.0) };
        let (body, scale, spread) = match grain {
            Grain::Signs(count) => {
                let numbers = rotated(&residual, square.sqrt(), count);
                (signs(&numbers), scale(&numbers, square.sqrt()), square.sqrt())
            }
            Grain::Nibbles => nibbles(&residual, square.sqrt()),
            Grain::Bytes => {
                let (multiples, step, error) = quantized(&residual, ZERO.into());
                (multiples.into_iter().map(|multiple| (multiple + i16::from(ZERO)) as u8).collect(), step, error)
            }
        };
        let mut header = [offset as f32, (factor * scale) as f32, ((factor * spread) as f32).next_up()];
        if vectors.len() > self.vector_bytes() || !header.iter().all(|number| number.is_finite()) {
            header = [f32::from_bits(0x7fc0_0000); 3];
        }
        let mut code = [header.map(f32::to_le_bytes).as_flattened(), &body].concat();
        code.resize(self.code_bytes(grain), ZERO);
        code
    }
}

impl Target {
    /// Returns the numbers of the center, which are 0 if it is empty, and those of the residual.
    pub(super) fn split(&self, center: &[u8]) -> (Vec<f64>, Vec<f64>) {
        let is_scaled = self.space.metric == Metric::Cosine && self.squared_norm > 0.0;
        let scale = if is_scaled { self.squared_norm.sqrt().recip() } else { 1.0 };
        let mut center = Element::Float32.numbers(center);
        center.resize(self.numbers.len(), 0.0);
        let mut residual: Vec<f64> =
            self.numbers.iter().zip(&center).map(|(number, center)| scale * number - center).collect();
        if self.space.element == Element::Float64 {
            for number in residual.iter_mut().filter(|number| number.abs() < NEGLIGIBLE) {
                *number = 0.0;
            }
        }
        (center, residual)
    }
}
