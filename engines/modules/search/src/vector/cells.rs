//! The cells of a partition, and the distances that follow from them.
//!
//! A member is the partition's centroid plus a residual. Its squared distance from a query is that of
//! the centroid, plus the square of the residual, minus twice the product of the residual with the
//! way from the centroid to the query. That product is estimated from the [signs](super::signs) of
//! the residual. The centroid's part of it is known when the cell is written, and goes into the
//! *offset*. So a query is prepared once for all partitions.
//!
//! A cell has the member's number in 8 bytes, the offset, a scale and the residual's norm as `f32`,
//! and then the signs.

use super::point::Point;
use super::rotation::NORM;
use super::signs::{self, DEVIATION, Products};
use super::{Metric, Space, Target};

const HEADER_BYTES: usize = 20;
/// The relative error of a point, of its factors and of sums in `f32`, with room to spare.
const ROUNDING: f64 = 1e-5;
/// The error of a distance between points that are too short for `f32`.
const UNDERFLOW: f64 = 1e-29;
/// Rounding makes the bounds useless for a query that is this many times as far from 0 as from the data.
const REMOTENESS_MAX: f64 = 1_000.0;

impl Space {
    fn cell_signs(self) -> usize {
        self.sign_count().expect("only a field with signs has partitions")
    }

    pub(crate) fn cell_bytes(self) -> usize {
        HEADER_BYTES + self.cell_signs() / 8
    }
}

/// Returns the number of the member in a cell.
pub(crate) fn member_of(cell: &[u8]) -> u64 {
    u64::from_le_bytes(*cell.first_chunk().expect("a cell begins with a number"))
}

/// Returns the norm of the residual in a cell.
pub(crate) fn residual_of(cell: &[u8]) -> f64 {
    f32::from_le_bytes(cell.as_chunks().0[4]).into()
}

/// Writes the cells of one partition.
pub(crate) struct Coder<'a> {
    centroid: &'a Point,
    rotated: Vec<i32>,
    /// The value of 1 in the rotated centroid.
    step: f64,
    /// Whether the members are documents of IP, which do not have exactly the norm 1.
    corrects_norm: bool,
}

impl<'a> Coder<'a> {
    pub(crate) fn new(space: Space, centroid: &'a Point, has_documents: bool) -> Coder<'a> {
        let (rotated, norm) = centroid.rotated(space.cell_signs());
        let corrects_norm = has_documents && space.metric == Metric::InnerProduct;
        Coder { centroid, rotated, step: norm / NORM, corrects_norm }
    }

    #[cfg_attr(target_family = "wasm", target_feature(enable = "simd128"))]
    pub(crate) fn cell(&self, member: u64, point: &Point) -> Vec<u8> {
        let (numbers, norm) = point.minus(self.centroid).rotated(self.rotated.len());
        let scale = signs::scale(&numbers, norm);
        let signed = |(own, centroid): (&i32, &i32)| if *own > 0 { *centroid } else { centroid.wrapping_neg() };
        let of_centroid =
            self.step * f64::from(numbers.iter().zip(&self.rotated).map(signed).fold(0, i32::wrapping_add));
        let correction = if self.corrects_norm { 1.0 - point.dot(point) } else { 0.0 };
        let header = [(1.0 - ROUNDING) * norm * norm + 2.0 * scale * of_centroid + correction, 2.0 * scale, norm];
        let header = header.map(|number| (number as f32).to_le_bytes());
        [&member.to_le_bytes(), header.as_flattened(), &signs::signs(&numbers)].concat()
    }
}

/// A point that is prepared for cells.
pub(crate) struct Gauge {
    point: Point,
    norm: f64,
    products: Products,
    sign_count: usize,
}

impl Gauge {
    pub(crate) fn new(space: Space, point: Point) -> Gauge {
        let (numbers, norm) = point.rotated(space.cell_signs());
        Gauge { point, norm, products: Products::new(&numbers, norm), sign_count: numbers.len() }
    }

    /// Whether cells can tell the points around this center apart.
    pub(crate) fn resolves(&self, center: &Point) -> bool {
        self.norm <= REMOTENESS_MAX * self.point.squared_distance(center).sqrt()
    }

    /// Passes on the members whose squared distances can be within `limit`, each with a bound that
    /// lies this many standard deviations below its estimate.
    pub(crate) fn scan(
        &self,
        centroid: &Point,
        cells: &[u8],
        deviations: f64,
        limit: f64,
        found: &mut Vec<(u64, f64)>,
    ) {
        let square = self.point.squared_distance(centroid);
        // The centroid is no longer than the point plus the way to it.
        let rounding = ROUNDING * (2.0 * self.norm + square.sqrt());
        let base = square - rounding * (square.sqrt() + rounding) - UNDERFLOW;
        let error = 2.0 * (deviations * DEVIATION * (square / self.sign_count as f64).sqrt() + rounding);
        let (first, reach) = (found.len(), ((limit - base) as f32).next_up());
        self.pick(cells, [self.products.step as f32, error as f32, reach], found);
        found[first..].iter_mut().for_each(|(_, low)| *low += base);
    }

    /// Most time of a search is spent here. In a function of its own, the compiler of a node cannot
    /// move the computation of the arguments into the loop.
    #[inline(never)]
    #[cfg_attr(target_family = "wasm", target_feature(enable = "simd128"))]
    fn pick(&self, mut cells: &[u8], [step, error, reach]: [f32; 3], found: &mut Vec<(u64, f64)>) {
        let cell_bytes = HEADER_BYTES + self.sign_count / 8;
        while let Some((header, signs)) =
            cells.split_off(..cell_bytes).and_then(<[u8]>::split_first_chunk::<HEADER_BYTES>)
        {
            let [offset, scale, norm] = [2, 3, 4].map(|at| f32::from_le_bytes(header.as_chunks().0[at]));
            let low = offset - error * norm - scale * step * self.products.with(signs.as_chunks().0) as f32;
            if low <= reach {
                found.push((member_of(header), low.into()));
            }
        }
    }
}

/// Converts between the distances of a metric and the squared distances of points, so that rounding
/// loses no document.
#[derive(Copy, Clone)]
pub(crate) struct Conversion {
    constant: f64,
    factor: f64,
}

impl Conversion {
    pub(crate) fn new(target: &Target) -> Conversion {
        let norm = if target.space.metric == Metric::Cosine { 1.0 } else { target.squared_norm.sqrt() };
        match target.space.metric {
            Metric::L2 => Conversion { constant: 0.0, factor: 1.0 },
            Metric::Cosine => Conversion { constant: -1e-12, factor: 0.5 },
            Metric::InnerProduct => Conversion { constant: 1.0 - norm - ROUNDING * (1.0 + norm), factor: norm / 2.0 },
        }
    }

    pub(crate) fn distance(self, square: f64) -> f64 {
        self.constant + self.factor * square
    }

    pub(crate) fn square(self, distance: f64) -> f64 {
        (distance - self.constant) / self.factor
    }
}
