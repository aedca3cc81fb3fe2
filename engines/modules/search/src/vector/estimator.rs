//! The lower bounds of distances that follow from the [codes](super::codes) in a column.

use std::f64::consts::PI;

use super::codes::{Grain, HEADER_BYTES, NIBBLE_ZERO, ZERO, dot, quantized};
use super::kernels::{self, Factors, Lanes};
use super::rotation::rotated;
use super::signs::{DEVIATION, Products, signs};
use super::weights::Weights;
use super::{Metric, Target};

/// The highest factor of a query. With it, the product of the longest vectors fits into `i32`.
const FACTOR_MAX: f64 = 4095.0;
/// The relative error of numbers that are stored as `f32`, with room to spare.
const ROUNDING: f64 = 1e-6;
/// How much a Hamming distance may exceed the expected one, in roots of the number of signs: a
/// constant part, and a part for each standard deviation that the bounds cover.
const HAMMING_SLACK: [f64; 2] = [0.4, 0.35];

/// A query that is prepared for codes.
pub(crate) struct Estimator {
    /// The query's part of each distance.
    base: f64,
    /// What rounding can add to the error of any code.
    slack: f64,
    /// The norm of the query's residual.
    norm: f64,
    /// The value of 1 in the factors for bytes or half bytes.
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
    /// `of_zeros` is the product with digits that stand for 0.
    Nibbles {
        weights: Weights<4>,
        of_zeros: f64,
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
            products: Products::new(numbers, norm),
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
    pub(crate) fn new(target: &Target, grain: Grain, center: &[u8], deviations: f64) -> Estimator {
        let (center, residual) = target.split(center);
        let (square, of_center) = (dot(&residual, &residual), dot(&center, &center));
        let base = if target.space.metric == Metric::L2 { square } else { 1.0 - of_center - dot(&center, &residual) };
        let norm = square.sqrt();
        // The most that the rounding of the factors changes a product with numbers up to `highest`.
        let widened = |error: f64, highest: f64| (error + ROUNDING * norm) * highest * (residual.len() as f64).sqrt();
        let (step, method) = match grain {
            _ if norm > f64::from(f32::MAX) => {
                (0.0, Method::Unbounded { cell_bytes: 1 + target.space.code_bytes(grain) })
            }
            Grain::Signs(count) => (0.0, Method::Signs(Signs::new(&rotated(&residual, norm, count), norm, deviations))),
            Grain::Nibbles => {
                let (mut multiples, step, error) = quantized(&residual, Weights::<4>::FACTOR_MAX.into());
                multiples.resize(multiples.len().next_multiple_of(32), 0);
                let of_zeros = NIBBLE_ZERO * multiples.iter().copied().map(f64::from).sum::<f64>();
                (
                    step,
                    Method::Nibbles { weights: Weights::new(&multiples), of_zeros, error: widened(error, NIBBLE_ZERO) },
                )
            }
            Grain::Bytes => {
                let (multiples, step, error) = quantized(&residual, FACTOR_MAX);
                let mut factors = vec![Factors::default(); multiples.len().div_ceil(16)];
                for (at, multiple) in multiples.iter().enumerate() {
                    factors[at / 16][at % 2].as_chunks_mut().0[at % 16 / 2] = multiple.to_le_bytes();
                }
                let of_zeros = kernels::product(&factors, &vec![[ZERO; 16]; factors.len()]);
                (step, Method::Bytes { factors, of_zeros, error: widened(error, ZERO.into()) })
            }
        };
        let slack = ROUNDING * (base.abs() + ROUNDING * of_center) + f64::from(f32::MIN_POSITIVE);
        Estimator { base, slack, norm, step, method }
    }

    #[inline]
    fn sure_bound(&self, header: [f32; 3], product: f64, error: f64) -> f64 {
        let [offset, scale, spread] = header.map(f64::from);
        offset - scale * (self.step * product + error) - self.norm * spread - ROUNDING * offset.abs()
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
                    let product = kernels::product(factors, body).wrapping_sub(*of_zeros);
                    offer(first, self.sure_bound(header, product.into(), *error));
                }
            }
            Method::Nibbles { weights, of_zeros, error } => {
                while let Some((first, header, body)) = take_cell(&mut page, weights.registers()) {
                    offer(first, self.sure_bound(header, f64::from(weights.with(body)) - of_zeros, *error));
                }
            }
            Method::Signs(signs) => {
                while let Some((first, header, body)) = signs.next_close(&mut page, reach as f32) {
                    let [offset, scale, spread] = header.map(f64::from);
                    let product = scale * signs.products.step * f64::from(signs.products.with(body));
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
