//! Places and vectors, their distances, and the check of KNN. The bytes of a vector are ASCII.

use outboard_sdk::Random;

use super::World;
use super::queries::{Document, pick};
use super::searches::Scan;

/// The vectors of queries.
pub(super) const TARGETS: [&str; 2] = ["abc>def?ghi=jkl?mno>", "aaa?aaa=aaa?aaa>aaa="];

/// Some vectors have the wrong size, and some are equal.
pub(super) fn vector(random: &mut Random) -> String {
    let dimensions = match random.below(40) {
        0 => 4,
        1 | 2 => return TARGETS[1].to_owned(),
        _ => 5,
    };
    (0..dimensions)
        .map(|_| format!("aa{}{}", char::from(32 + random.below(95) as u8), pick(random, &["=", ">", "?"])))
        .collect()
}

pub(super) fn numbers(vector: &str) -> Vec<f64> {
    vector.as_bytes().as_chunks().0.iter().map(|bytes| f32::from_le_bytes(*bytes).into()).collect()
}

pub(super) fn text_of(numbers: impl Iterator<Item = f64>) -> String {
    numbers.flat_map(|number| (number as f32).to_le_bytes()).map(char::from).collect()
}

pub(super) fn distance(metric: &str, one: &str, other: &str) -> f32 {
    crate::vectors::distance(metric, &numbers(one), &numbers(other))
}

/// Many places are near the date line and the poles.
pub(super) fn center(random: &mut Random) -> String {
    let [east, north] = [[-180, -1, 178], [-85, -1, 83]].map(|starts| pick(random, &starts) + random.below(3) as i32);
    format!("{east},{north}")
}

pub(super) fn place(random: &mut Random) -> String {
    if random.below(40) == 0 { "0,89".to_owned() } else { center(random) }
}

/// It goes by the chord between the two places.
pub(super) fn kilometers(one: &str, other: &str) -> f64 {
    let [one, other] = [one, other].map(|place| {
        let angles: Vec<f64> = place.split(',').map(|it| it.parse::<f64>().expect("degrees").to_radians()).collect();
        [angles[0].cos() * angles[1].cos(), angles[0].sin() * angles[1].cos(), angles[1].sin()]
    });
    2.0 * 6_372.797_56 * (f64::from(crate::vectors::distance("L2", &one, &other)).sqrt() / 2.0).asin()
}

pub(super) fn fits(document: &Document) -> bool {
    let values = |field: &str| document.get(field).into_iter().flatten();
    values("v").all(|vector| vector.len() == 20) && values("p").all(|place| place != "0,89")
}

impl World {
    pub(super) fn compare_nearest(&mut self, scan: &Scan) {
        let (filter, count, target) =
            (self.query(scan), pick(&mut self.random, &[0, 1, 10, 10, 9999]), self.random.below(2));
        let of = |vector: &String| distance(self.metric, TARGETS[target as usize], vector);
        let measured = |(key, document): &(String, Document)| {
            Some((key.clone(), document.get("v")?.iter().map(of).reduce(f32::min)?))
        };
        let mut expected: Vec<(String, f32)> = scan.matches(&filter).into_iter().filter_map(measured).collect();
        expected.sort_by(|one, other| one.1.total_cmp(&other.1));
        expected.truncate(count);

        let query = format!("({})=>[KNN {count} @v ${target} AS d]", filter.text());
        let reply = self.ask("FT.SEARCH", scan, &query, "SORTBY d RETURN 1 d LIMIT 0 9999 DIALECT 2");
        let found: Vec<(String, f32)> =
            reply[1..].chunks(3).map(|it| (it[0].clone(), it[2].parse().expect("a distance"))).collect();
        assert_eq!((&reply[0], &found), (&expected.len().to_string(), &expected), "{} {query:.300}", scan.index);
        let rows = self.ask("FT.AGGREGATE", scan, &query, "LOAD 1 __key DIALECT 2");
        assert!(rows[1..].chunks(4).map(|row| &row[3]).eq(expected.iter().map(|it| &it.0)), "{query:.300}");
        if found.len() == 10 {
            self.note("ten neighbors");
        }
    }
}
