//! The codes of vectors, and the lower bounds of distances that follow from them.
//!
//! A vector and a query are each the field's *center* plus a *residual*, for COSINE after they are
//! scaled to the norm 1. A distance is then a part of the query, plus an *offset* of the vector,
//! minus the product of the residuals (twice, for L2). Only that product is estimated, from one of:
//!
//! - A byte for each number. The *spread* is the norm of the rounding error, so the bounds are sure.
//! - The [signs](super::signs) of the residual. The spread is its norm, and the bounds are probable.
//!
//! A code has the offset, a scale and the spread as `f32`, and then the bytes or signs. If they are
//! not numbers, the code says nothing. A poor center widens the bounds, but does not falsify them.

use std::f64::consts::PI;

use super::kernels::{self, Factors, Lanes};
use super::rotation::{NORM, rotated};
use super::signs::{DEVIATION, Products, scaled, signs};
use super::{Element, Metric, Space, Target};

const HEADER_BYTES: usize = 12;
/// The highest factor of a query. With it, the product of the longest vectors fits into `i32`.
const FACTOR_MAX: f64 = 4095.0;
/// The byte that stands for 0, which is also the highest magnitude.
const ZERO: u8 = 127;
/// The relative error of numbers that are stored as `f32`, with room to spare.
const ROUNDING: f64 = 1e-6;
/// A smaller number of a residual counts as 0, so that the norm of the others can be computed. The
/// error is far below any spread. Only FLOAT64 has such numbers.
const NEGLIGIBLE: f64 = 1e-100;
/// How much a Hamming distance may exceed the expected one, in roots of the number of signs: a
/// constant part, and a part for each standard deviation that the bounds cover.
const HAMMING_SLACK: [f64; 2] = [0.4, 0.35];

fn dot(one: &[f64], other: &[f64]) -> f64 {
    one.iter().zip(other).map(|(one, other)| one * other).sum()
}

/// Rounds numbers to multiples of a step, of which the largest has `highest`. Returns the multiples,
/// the step, and the norm of the error.
fn quantized(numbers: &[f64], highest: f64) -> (Vec<i16>, f64, f64) {
    let largest = numbers.iter().fold(0.0, |largest, it| if it.abs() > largest { it.abs() } else { largest });
    let step = f64::from(((largest / highest) as f32).max(f32::MIN_POSITIVE));
    let multiples: Vec<i16> = numbers.iter().map(|number| (number / step + 0.5_f64.copysign(*number)) as i16).collect();
    let errors: Vec<f64> = numbers.iter().zip(&multiples).map(|(number, it)| number - step * f64::from(*it)).collect();
    (multiples, step, dot(&errors, &errors).sqrt())
}

impl Space {
    pub(crate) fn code_bytes(self) -> usize {
        HEADER_BYTES + self.sign_count().map_or(usize::from(self.dimensions).next_multiple_of(16), |count| count / 8)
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
    pub(crate) fn code(self, vectors: &[u8], center: &[u8]) -> Vec<u8> {
        let (center, residual) = Target::new(self, &vectors[..self.vector_bytes()]).split(center);
        let square = dot(&residual, &residual);
        let (offset, factor) = if self.metric == Metric::L2 { (square, 2.0) } else { (-dot(&center, &residual), 1.0) };
        let (body, scale, spread) = if let Some(count) = self.sign_count() {
            let (numbers, scale) = scaled(&residual, square.sqrt(), count);
            (signs(&numbers), scale, square.sqrt())
        } else {
            let (multiples, step, error) = quantized(&residual, ZERO.into());
            (multiples.into_iter().map(|multiple| (multiple + i16::from(ZERO)) as u8).collect(), step, error)
        };
        let mut header = [offset as f32, (factor * scale) as f32, ((factor * spread) as f32).next_up()];
        if vectors.len() > self.vector_bytes() || !header.iter().all(|number| number.is_finite()) {
            header = [f32::from_bits(0x7fc0_0000); 3];
        }
        let mut code = [header.map(f32::to_le_bytes).as_flattened(), &body].concat();
        code.resize(self.code_bytes(), ZERO);
        code
    }
}

impl Target {
    /// Returns the numbers of the center, which are 0 if it is empty, and those of the residual.
    fn split(&self, center: &[u8]) -> (Vec<f64>, Vec<f64>) {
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

/// A query that is prepared for codes.
pub(crate) struct Estimator {
    /// The query's part of each distance.
    base: f64,
    /// What rounding can add to the error of any code.
    slack: f64,
    /// The norm of the query's residual.
    norm: f64,
    /// The value of 1 in the integers that stand for that residual.
    step: f64,
    method: Method,
}

enum Method {
    /// `of_zeros` is the product with a code of zeros, and `error` the most that the rounding of the
    /// factors can change a product.
    Bytes {
        factors: Vec<Factors>,
        of_zeros: i32,
        error: f64,
    },
    Signs(Signs),
    /// The query is too long for the arithmetic of codes, so any vector can be near.
    Unbounded {
        cell_bytes: usize,
    },
}

struct Signs {
    own: Vec<Lanes>,
    /// For each Hamming distance, the highest probable product with a residual of the norm 1.
    highest: Vec<f32>,
    products: Products,
    /// The highest probable error of a cosine.
    error: f64,
}

impl Signs {
    fn new(numbers: &[i32], norm: f64, deviations: f64) -> Signs {
        let count = numbers.len() as f64;
        let slack = (HAMMING_SLACK[0] + HAMMING_SLACK[1] * deviations) * count.sqrt();
        let highest = |distance| (norm * (PI * (distance as f64 - slack).max(0.0) / count).cos()) as f32;
        Signs {
            own: signs(numbers).as_chunks().0.to_vec(),
            highest: (0..=numbers.len()).map(highest).collect(),
            products: Products::new(numbers),
            error: deviations * DEVIATION / count.sqrt(),
        }
    }

    /// Takes cells until the Hamming distance of one is low enough. Most time of a search is spent
    /// here, so the usual sizes of embeddings have loops of their own.
    fn next_close<'p>(&self, page: &mut &'p [u8], reach: f32) -> Option<Cell<'p>> {
        *page = match self.own.len() {
            3 => self.skip_distant::<3>(page, reach),
            6 => self.skip_distant::<6>(page, reach),
            8 => self.skip_distant::<8>(page, reach),
            12 => self.skip_distant::<12>(page, reach),
            _ => self.skip_distant::<0>(page, reach),
        };
        take_cell(page, self.own.len())
    }

    /// `REGISTERS` is 0 for any size.
    #[inline(never)]
    #[cfg_attr(target_family = "wasm", target_feature(enable = "simd128"))]
    fn skip_distant<'p, const REGISTERS: usize>(&self, mut page: &'p [u8], reach: f32) -> &'p [u8] {
        let (own, mut rest) = (if REGISTERS == 0 { &self.own } else { &self.own[..REGISTERS] }, page);
        while let Some((_, [offset, _, spread], body)) = take_cell(&mut rest, own.len())
            && offset - reach > spread * self.highest[kernels::differing_bits(own, body)]
        {
            page = rest;
        }
        page
    }
}

impl Estimator {
    /// Probable bounds cover this many standard deviations.
    pub(crate) fn new(target: &Target, center: &[u8], deviations: f64) -> Estimator {
        let (center, residual) = target.split(center);
        let (square, of_center) = (dot(&residual, &residual), dot(&center, &center));
        let base = if target.space.metric == Metric::L2 { square } else { 1.0 - of_center - dot(&center, &residual) };
        let norm = square.sqrt();
        let (step, method) = if norm > f64::from(f32::MAX) {
            (0.0, Method::Unbounded { cell_bytes: 1 + target.space.code_bytes() })
        } else if let Some(count) = target.space.sign_count() {
            (norm / NORM, Method::Signs(Signs::new(&rotated(&residual, norm, count), norm, deviations)))
        } else {
            let (multiples, step, error) = quantized(&residual, FACTOR_MAX);
            let mut factors = vec![Factors::default(); multiples.len().div_ceil(16)];
            for (at, multiple) in multiples.iter().enumerate() {
                factors[at / 16][at % 2].as_chunks_mut().0[at % 16 / 2] = multiple.to_le_bytes();
            }
            let of_zeros = kernels::product(&factors, &vec![[ZERO; 16]; factors.len()]);
            let error = (error + ROUNDING * norm) * f64::from(ZERO) * (multiples.len() as f64).sqrt();
            (step, Method::Bytes { factors, of_zeros, error })
        };
        let slack = ROUNDING * (base.abs() + ROUNDING * of_center) + f64::from(f32::MIN_POSITIVE);
        Estimator { base, slack, norm, step, method }
    }

    /// Passes on the cells of a page whose distances can be within `limit`, each as its first byte
    /// and a lower bound.
    #[cfg_attr(target_family = "wasm", target_feature(enable = "simd128"))]
    pub(crate) fn scan(&self, mut page: &[u8], limit: f64, found: &mut Vec<(u8, f64)>) {
        let reach = limit - self.base + self.slack;
        let mut offer = |first, low: f64| {
            if low <= reach || low.is_nan() {
                found.push((first, (self.base + low - self.slack).max(f64::NEG_INFINITY)));
            }
        };
        match &self.method {
            Method::Unbounded { cell_bytes } => {
                for cell in page.chunks_exact(*cell_bytes) {
                    offer(cell[0], f64::NAN);
                }
            }
            Method::Bytes { factors, of_zeros, error } => {
                while let Some((first, header, body)) = take_cell(&mut page, factors.len()) {
                    let [offset, scale, spread] = header.map(f64::from);
                    let product = self.step * f64::from(kernels::product(factors, body).wrapping_sub(*of_zeros));
                    let error = self.norm * spread + error * scale + ROUNDING * offset.abs();
                    offer(first, offset - scale * product - error);
                }
            }
            Method::Signs(signs) => {
                while let Some((first, header, body)) = signs.next_close(&mut page, reach as f32) {
                    let [offset, scale, spread] = header.map(f64::from);
                    let product = scale * self.step * f64::from(signs.products.with(body));
                    // The error shrinks with the sine of the angle between the residuals.
                    let norms = self.norm * spread;
                    let across = (norms * norms - product * product).abs().sqrt() + signs.error * product.abs();
                    offer(first, offset - product - signs.error * across - ROUNDING * offset.abs());
                }
            }
        }
    }
}

/// The first byte of a cell, the header of its code, and the rest.
type Cell<'p> = (u8, [f32; 3], &'p [Lanes]);

#[inline(always)]
fn take_cell<'p>(page: &mut &'p [u8], registers: usize) -> Option<Cell<'p>> {
    let cell = page.split_off(..1 + HEADER_BYTES + registers * size_of::<Lanes>())?;
    let ([first, header @ ..], body) = cell.split_first_chunk::<{ 1 + HEADER_BYTES }>()?;
    Some((*first, std::array::from_fn(|at| f32::from_le_bytes(header.as_chunks().0[at])), body.as_chunks().0))
}
