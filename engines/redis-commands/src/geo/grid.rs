//! Points on the earth, and the grids of cells that give them their scores.
//!
//! The grid of level `n` has 2^n columns and 2^n rows. The number of a cell alternates between the
//! bits of its column and its row, so the cells within a coarser one have consecutive numbers. A
//! point's score is the number of its cell at level 26.

use std::ops::Range;

const FINEST_LEVEL: u32 = 26;
const LONGITUDE_MAX: f64 = 180.0;
/// The limit of the Web Mercator projection.
const LATITUDE_MAX: f64 = 85.051_128_78;
const EARTH_RADIUS_M: f64 = 6_372_797.560_856;
/// Half the length of the equator in that projection.
const HALF_EQUATOR_M: f64 = 20_037_726.37;

/// A place, in degrees.
#[derive(Copy, Clone)]
pub(super) struct Point {
    pub(super) longitude: f64,
    pub(super) latitude: f64,
}

impl Point {
    pub(super) fn is_valid(self) -> bool {
        self.longitude.abs() <= LONGITUDE_MAX && self.latitude.abs() <= LATITUDE_MAX
    }

    /// The center of the cell with this score.
    pub(super) fn from_score(score: f64) -> Point {
        // ZADD may have stored any score. A negative one wraps around, as in Redis on x86.
        let number = if score < 0.0 { score as i64 as u64 } else { score as u64 };
        let (low, high) =
            Cell { level: FINEST_LEVEL, column: even_bits(number >> 1), row: even_bits(number) }.corners();
        Point {
            longitude: ((low.longitude + high.longitude) / 2.0).clamp(-LONGITUDE_MAX, LONGITUDE_MAX),
            latitude: ((low.latitude + high.latitude) / 2.0).clamp(-LATITUDE_MAX, LATITUDE_MAX),
        }
    }

    pub(super) fn score(self) -> f64 {
        Cell::around(self, FINEST_LEVEL, LATITUDE_MAX).number() as f64
    }

    /// The standard geohash, whose grid reaches the poles. Its last character is always 0.
    pub(super) fn geohash(self) -> [u8; 11] {
        const DIGITS: &[u8; 32] = b"0123456789bcdefghjkmnpqrstuvwxyz";
        let bits = Cell::around(self, FINEST_LEVEL, 90.0).number() >> 2 << 5;
        std::array::from_fn(|place| DIGITS[(bits >> (50 - 5 * place)) as usize % 32])
    }

    /// The distance along a great circle, by the haversine formula.
    pub(super) fn distance_m(self, other: Point) -> f64 {
        let east = ((other.longitude.to_radians() - self.longitude.to_radians()) / 2.0).sin();
        if east == 0.0 {
            return self.north_south_distance_m(other);
        }
        let (from, to) = (self.latitude.to_radians(), other.latitude.to_radians());
        let north = ((to - from) / 2.0).sin();
        2.0 * EARTH_RADIUS_M * (north * north + from.cos() * to.cos() * east * east).sqrt().min(1.0).asin()
    }

    fn north_south_distance_m(self, other: Point) -> f64 {
        EARTH_RADIUS_M * (other.latitude.to_radians() - self.latitude.to_radians()).abs()
    }
}

#[derive(Copy, Clone)]
struct Cell {
    level: u32,
    column: u32,
    row: u32,
}

impl Cell {
    fn around(point: Point, level: u32, latitude_max: f64) -> Cell {
        let index = |degrees: f64, max: f64| ((degrees + max) / (2.0 * max) * f64::from(1u32 << level)) as u32;
        Cell { level, column: index(point.longitude, LONGITUDE_MAX), row: index(point.latitude, latitude_max) }
    }

    fn number(self) -> u64 {
        spread(self.column) << 1 | spread(self.row)
    }

    /// Its south-west and north-east corners.
    fn corners(self) -> (Point, Point) {
        let degrees = |index: f64, max: f64| index / f64::from(1u32 << self.level) * (2.0 * max) - max;
        let corner = |offset: f64| Point {
            longitude: degrees(f64::from(self.column) + offset, LONGITUDE_MAX),
            latitude: degrees(f64::from(self.row) + offset, LATITUDE_MAX),
        };
        (corner(0.0), corner(1.0))
    }

    /// A neighbor. The grid wraps around at its edges.
    fn moved(self, east: i32, north: i32) -> Cell {
        let shift =
            |index: u32, by: i32| if by == 0 { index } else { index.wrapping_add_signed(by) % (1 << self.level) };
        Cell { level: self.level, column: shift(self.column, east), row: shift(self.row, north) }
    }

    fn scores(self) -> Range<u64> {
        let shift = 2 * (FINEST_LEVEL - self.level);
        self.number() << shift..(self.number() + 1) << shift
    }
}

/// The masks of groups of 1, 2, 4, 8, 16 and 32 bits, with gaps of the same width between them.
const GROUPS: [u64; 6] =
    [u64::MAX / 3, u64::MAX / 5, u64::MAX / 17, u64::MAX / 257, u64::MAX / 65_537, u32::MAX as u64];

/// Moves bit `n` to bit `2n`.
fn spread(bits: u32) -> u64 {
    (0..5).rev().fold(bits.into(), |bits, round| (bits | bits << (1 << round)) & GROUPS[round])
}

/// Moves bit `2n` to bit `n`.
fn even_bits(bits: u64) -> u32 {
    (0..5).fold(bits & GROUPS[0], |bits, round| (bits | bits >> (1 << round)) & GROUPS[round + 1]) as u32
}

/// The form and size of an area, in the client's unit.
#[derive(Copy, Clone)]
pub(super) enum Shape {
    Circle { radius: f64 },
    Box { width: f64, height: f64 },
}

/// An area in which to search.
pub(super) struct Area {
    pub(super) center: Point,
    pub(super) shape: Shape,
    pub(super) unit_m: f64,
}

impl Area {
    /// Returns the distance of a point from the center, if it is in the area.
    pub(super) fn distance_m(&self, point: Point) -> Option<f64> {
        match self.shape {
            Shape::Circle { radius } => Some(self.center.distance_m(point)).filter(|m| *m <= radius * self.unit_m),
            Shape::Box { width, height } => {
                let abreast = Point { longitude: self.center.longitude, latitude: point.latitude };
                let is_inside = point.north_south_distance_m(self.center) <= height * self.unit_m / 2.0
                    && point.distance_m(abreast) <= width * self.unit_m / 2.0;
                is_inside.then(|| self.center.distance_m(point))
            }
        }
    }

    /// Returns the scores of up to nine cells that cover the area. They are those that Redis
    /// searches, in its order, because that is the order of a reply that is not sorted.
    pub(super) fn scores(&self) -> Vec<Range<u64>> {
        const STEPS: [(i32, i32); 9] = [(0, 0), (0, 1), (0, -1), (1, 0), (-1, 0), (1, 1), (-1, 1), (1, -1), (-1, -1)];
        let (low, high) = self.corners();
        let mut middle = Cell::around(self.center, self.level(), LATITUDE_MAX);
        let (reach_low, reach_high) = (middle.moved(-1, -1).corners().0, middle.moved(1, 1).corners().1);
        let falls_short = reach_high.latitude < high.latitude
            || reach_high.longitude < high.longitude
            || reach_low.latitude > low.latitude
            || reach_low.longitude > low.longitude;
        if falls_short && middle.level > 1 {
            middle = Cell::around(self.center, middle.level - 1, LATITUDE_MAX);
        }
        let (own_low, own_high) = middle.corners();
        let mut all = Vec::new();
        for (east, north) in STEPS {
            let is_beyond_area = (north < 0 && own_low.latitude < low.latitude)
                || (north > 0 && own_high.latitude > high.latitude)
                || (east < 0 && own_low.longitude < low.longitude)
                || (east > 0 && own_high.longitude > high.longitude);
            let scores = middle.moved(east, north).scores();
            if (middle.level == 1 || !is_beyond_area) && !all.contains(&scores) {
                all.push(scores);
            }
        }
        all
    }

    /// Half its width and half its height, in the client's unit.
    fn reach(&self) -> (f64, f64) {
        match self.shape {
            Shape::Circle { radius } => (radius, radius),
            Shape::Box { width, height } => (width / 2.0, height / 2.0),
        }
    }

    /// The south-west and north-east corners of a box around the area.
    fn corners(&self) -> (Point, Point) {
        let (Point { longitude, latitude }, (east, north)) = (self.center, self.reach());
        let north = (self.unit_m * north / EARTH_RADIUS_M).to_degrees();
        // The area spans the most degrees at the edge that is nearer to a pole.
        let edge = if latitude < 0.0 { latitude - north } else { latitude + north };
        let east = (self.unit_m * east / EARTH_RADIUS_M / edge.to_radians().cos()).to_degrees();
        let corner = |sign: f64| Point { longitude: longitude + sign * east, latitude: latitude + sign * north };
        (corner(-1.0), corner(1.0))
    }

    /// The level whose cells are somewhat larger than the area.
    fn level(&self) -> u32 {
        let radius = match (self.shape, self.reach()) {
            (Shape::Circle { radius }, _) => radius,
            (Shape::Box { .. }, (east, north)) => (east * east + north * north).sqrt(),
        };
        if radius == 0.0 {
            return FINEST_LEVEL;
        }
        let is_smaller = |doublings: &u32| radius * self.unit_m * f64::from(1u32 << doublings) < HALF_EQUATOR_M;
        let doublings = (0..30).take_while(is_smaller).count() as u32;
        // Cells get narrower towards the poles.
        let polar = u32::from(self.center.latitude.abs() > 66.0) + u32::from(self.center.latitude.abs() > 80.0);
        doublings.saturating_sub(1 + polar).clamp(1, FINEST_LEVEL)
    }
}
