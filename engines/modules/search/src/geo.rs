//! The values of GEO fields, and circles around a place.
//!
//! As in Redis, a place stands for its cell in a grid of 2^26 columns and rows. The value of its term
//! alternates between the bits of the two, so the places in a cell of a coarser grid form a span.

use outboard_sdk::{Result, Set};

use crate::number;
use crate::term::{self, Role, Span, term};

const BITS: u32 = 26;
/// The highest longitude and latitude, in degrees.
const LIMITS: [f64; 2] = [180.0, 85.051_128_78];
const EARTH_RADIUS_M: f64 = 6_372_797.560_856;
const UNITS_M: [(&str, f64); 4] = [("m", 1.0), ("km", 1000.0), ("mi", 1609.34), ("ft", 0.3048)];

/// A longitude and a latitude, in degrees.
#[derive(Copy, Clone)]
pub(crate) struct Place(pub(crate) [f64; 2]);

/// Returns a column (axis 0) or a row (axis 1), which may lie outside the grid.
fn line(axis: usize, degrees: f64) -> i64 {
    ((degrees + LIMITS[axis]) / (2.0 * LIMITS[axis]) * f64::from(1 << BITS)).floor() as i64
}

fn interleaved([column, row]: [i64; 2]) -> u64 {
    (0..BITS).rfold(0, |cell, bit| cell << 2 | (column >> bit & 1) << 1 | row >> bit & 1) as u64
}

impl Place {
    /// Parses `longitude,latitude`.
    pub(crate) fn parse(text: &[u8]) -> Option<Place> {
        let middle = text.iter().position(|byte| b", ".contains(byte))?;
        Some(Place([number::float(&text[..middle])?, number::float(&text[middle + 1..])?]))
    }

    pub(crate) fn is_in_grid(&self) -> bool {
        (0..2).all(|axis| self.0[axis].abs() <= LIMITS[axis])
    }

    pub(crate) fn value(self) -> [u8; 8] {
        interleaved([0, 1].map(|axis| line(axis, self.0[axis]).min((1 << BITS) - 1))).to_be_bytes()
    }

    /// The middle of a term's cell.
    fn of_term(term: &[u8]) -> Place {
        let cell = u64::from_be_bytes(*term::value_of(term).first_chunk().expect("a place has eight bytes"));
        Place([0, 1].map(|axis| {
            let line = (0..BITS as usize).rfold(0, |line, bit| line << 1 | cell >> (2 * bit + 1 - axis) & 1);
            ((2 * line + 1) as f64 / f64::from(1 << BITS) - 1.0) * LIMITS[axis]
        }))
    }

    /// The distance along a great circle.
    pub(crate) fn distance_m(self, other: Place) -> f64 {
        let [from, to] = [self, other].map(|place| place.0.map(f64::to_radians));
        let haversine = |axis: usize| ((to[axis] - from[axis]) / 2.0).sin().powi(2);
        2.0 * EARTH_RADIUS_M * (haversine(1) + from[1].cos() * to[1].cos() * haversine(0)).sqrt().min(1.0).asin()
    }
}

#[derive(Copy, Clone)]
pub(crate) struct Circle {
    center: Place,
    radius_m: f64,
}

impl Circle {
    pub(crate) fn new([longitude, latitude, radius]: [f64; 3], unit: &[u8]) -> Result<Circle> {
        let unit = UNITS_M.into_iter().find(|(name, _)| unit.eq_ignore_ascii_case(name.as_bytes()));
        let (_, unit_m) = unit.ok_or("ERR Invalid GeoFilter unit; use m, km, mi or ft")?;
        match (longitude.abs() <= 180.0 && latitude.abs() <= 90.0, radius > 0.0) {
            (false, _) => Err("ERR Invalid GeoFilter lat/lon; the longitude comes first".into()),
            (true, false) => Err("ERR Invalid GeoFilter radius; it must be above 0".into()),
            (true, true) => Ok(Circle { center: Place([longitude, latitude]), radius_m: radius * unit_m }),
        }
    }

    pub(crate) fn contains(&self, term: &[u8]) -> bool {
        self.center.distance_m(Place::of_term(term)) <= self.radius_m
    }

    /// Returns the spans of up to nine cells that cover the circle.
    pub(crate) fn spans(&self, attribute: usize) -> Vec<Span> {
        let (Place(center), angle) = (self.center, (self.radius_m + 1.0) / EARTH_RADIUS_M);
        let north = angle.to_degrees().min(180.0);
        let has_pole = center[1].abs() + north >= 90.0;
        let east =
            if has_pole { 180.0 } else { (angle.sin() / center[1].to_radians().cos()).min(1.0).asin().to_degrees() };
        // Columns wrap around, because only their lowest bits count.
        let columns = [-east, east].map(|reach| line(0, center[0] + reach));
        let rows = [-north, north].map(|reach| line(1, center[1] + reach).clamp(0, (1 << BITS) - 1));
        let is_coarse =
            |shift: &u32| [columns, rows].iter().all(|[first, last]| (last >> shift) - (first >> shift) < 3);
        let shift = (0..BITS).find(is_coarse).unwrap_or(BITS);
        let lines = |[first, last]: [i64; 2]| (first >> shift..=last >> shift).map(move |line| line << shift);
        let cells: Set<u64> =
            lines(columns).flat_map(|column| lines(rows).map(move |row| interleaved([column, row]))).collect();
        let at = |cell: u64| term(attribute, Role::Value, &cell.to_be_bytes());
        cells.into_iter().map(|cell| Span { start: at(cell), end: at(cell + (1 << (2 * shift))) }).collect()
    }
}
