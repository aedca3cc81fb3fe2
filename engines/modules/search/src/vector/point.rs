//! Points: the form in which partitions compare vectors. Between points, only the Euclidean distance
//! counts. It orders vectors of the norm 1 as COSINE and IP do.
//!
//! Every sum has a fixed order and stays finite, so all nodes compute the same bits.

use super::rotation::{NORM, rotate};
use super::{Metric, Space, Target};

/// A longer vector is no point, because the squares of its distances could overflow `f32`.
const SQUARED_NORM_MAX: f64 = 1e30;
/// A shorter point has only zeros as its rotated numbers, because some of its squares have vanished.
const NORM_MIN: f64 = 1e-18;
/// With IP, a vector is a point only if its squared norm is this close to 1. The products with
/// longer ones can be the highest from anywhere.
const UNIT_TOLERANCE: f64 = 0.05;
const LANES: usize = 16;

/// Its numbers are padded with zeros to a multiple of [`LANES`].
#[derive(Clone)]
pub(crate) struct Point(Vec<f32>);

impl Space {
    /// Returns the point for the vectors of a document. A *stray* document has none.
    pub(crate) fn point(self, vectors: &[u8]) -> Option<Point> {
        let target = (vectors.len() == self.vector_bytes()).then(|| Target::new(self, vectors))?;
        match self.metric {
            Metric::L2 | Metric::Cosine => target.point(),
            Metric::InnerProduct => ((target.squared_norm - 1.0).abs() <= UNIT_TOLERANCE).then(|| target.scaled(1.0)),
        }
    }

    /// Returns the point for the center of a column.
    pub(crate) fn center_point(self, center: &[u8]) -> Point {
        let mut point = Point::decode(center);
        point.0.resize(self.point_bytes() / size_of::<f32>(), 0.0);
        point
    }

    pub(crate) fn point_bytes(self) -> usize {
        usize::from(self.dimensions).next_multiple_of(LANES) * size_of::<f32>()
    }
}

impl Target {
    /// Returns the point from which a search for this vector starts.
    pub(crate) fn point(&self) -> Option<Point> {
        match self.space.metric {
            Metric::L2 => (self.squared_norm <= SQUARED_NORM_MAX).then(|| self.scaled(1.0)),
            Metric::InnerProduct | Metric::Cosine => {
                self.squared_norm.is_normal().then(|| self.scaled(self.squared_norm.sqrt().recip()))
            }
        }
    }

    fn scaled(&self, scale: f64) -> Point {
        let mut numbers: Vec<f32> = self.numbers.iter().map(|number| (scale * number) as f32).collect();
        numbers.resize(numbers.len().next_multiple_of(LANES), 0.0);
        Point(numbers)
    }
}

/// Rounds a number of at most 2^22 without a conversion, which is slow in Wasm. The sum has it in its
/// last bits.
#[inline(always)]
fn whole(number: f32) -> i32 {
    const SHIFT: f32 = (3 << 22) as f32;
    (number + SHIFT).to_bits().wrapping_sub(SHIFT.to_bits()) as i32
}

impl Point {
    pub(crate) fn decode(bytes: &[u8]) -> Point {
        Point(bytes.as_chunks().0.iter().map(|bytes| f32::from_le_bytes(*bytes)).collect())
    }

    pub(crate) fn encode(&self) -> Vec<u8> {
        self.0.iter().map(|number| number.to_le_bytes()).collect::<Vec<_>>().into_flattened()
    }

    /// Returns its rotated numbers, and its norm.
    pub(super) fn rotated(&self, length: usize) -> (Vec<i32>, f64) {
        let norm = self.dot(self).sqrt();
        let scale = if norm < NORM_MIN { 0.0 } else { (NORM / norm) as f32 };
        (rotate(self.rounded(scale), length), norm)
    }

    #[cfg_attr(target_family = "wasm", target_feature(enable = "simd128"))]
    fn rounded(&self, scale: f32) -> Vec<i32> {
        self.0.iter().map(|number| whole(number * scale)).collect()
    }

    pub(super) fn dot(&self, other: &Point) -> f64 {
        self.sum(other, |own, other| own * other)
    }

    pub(crate) fn squared_distance(&self, other: &Point) -> f64 {
        self.sum(other, |own, other| (own - other) * (own - other))
    }

    pub(super) fn minus(&self, other: &Point) -> Point {
        let mut difference = self.clone();
        difference.add(other, -1.0);
        difference
    }

    /// Returns the sum of at least one point, each times its weight.
    pub(super) fn weighted<'p>(mut points: impl Iterator<Item = (&'p Point, f32)>) -> Point {
        let (first, weight) = points.next().expect("a sum has a term");
        let mut sum = Point(first.0.iter().map(|number| weight * number).collect());
        points.for_each(|(point, weight)| sum.add(point, weight));
        sum
    }

    #[cfg_attr(target_family = "wasm", target_feature(enable = "simd128"))]
    fn add(&mut self, other: &Point, weight: f32) {
        for (own, other) in self.0.as_chunks_mut::<LANES>().0.iter_mut().zip(other.0.as_chunks::<LANES>().0) {
            *own = std::array::from_fn(|lane| own[lane] + weight * other[lane]);
        }
    }

    #[inline(never)]
    #[cfg_attr(target_family = "wasm", target_feature(enable = "simd128"))]
    fn sum(&self, other: &Point, of: impl Fn(f32, f32) -> f32) -> f64 {
        let mut sums = [0.0; LANES];
        for (own, other) in self.0.as_chunks::<LANES>().0.iter().zip(other.0.as_chunks::<LANES>().0) {
            sums = std::array::from_fn(|lane| sums[lane] + of(own[lane], other[lane]));
        }
        sums.into_iter().map(f64::from).sum()
    }
}
