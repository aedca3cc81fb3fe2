//! The four types of vectors, against a model that shares no code with the module.
//! `SEEDS=100` runs more seeds.

use outboard_sdk::testing::TestEngine;
use outboard_sdk::{Map, Random};

use crate::stored::records;
use crate::{call, earlier_layouts, flat, resp2_engine};

const TYPES: [&str; 4] = ["FLOAT16", "BFLOAT16", "FLOAT32", "FLOAT64"];
const METRICS: [&str; 3] = ["L2", "IP", "COSINE"];

/// A type of numbers, as IEEE 754 defines it.
struct Format {
    name: &'static str,
    /// For a type of 16 bits, the value of each pattern from 0 to that of the infinity. The latter
    /// has the value that it would have with more exponents.
    ladder: Vec<f64>,
}

impl Format {
    fn new(name: &'static str) -> Format {
        let (steps, bias) = match name {
            "FLOAT16" => (1024, 15),
            "BFLOAT16" => (128, 127),
            _ => return Format { name, ladder: Vec::new() },
        };
        let value = |bits: i32| {
            let fraction = f64::from(bits % steps) / f64::from(steps);
            match bits / steps {
                0 => fraction * 2_f64.powi(1 - bias),
                exponent => (1.0 + fraction) * 2_f64.powi(exponent - bias),
            }
        };
        Format { name, ladder: (0..=(2 * bias + 1) * steps).map(value).collect() }
    }

    /// Returns the rounded number and its bytes, unless it is out of range.
    fn round(&self, number: f64) -> Option<(f64, Vec<u8>)> {
        let single = number as f32;
        match self.name {
            "FLOAT64" => return Some((number, number.to_le_bytes().to_vec())),
            "FLOAT32" => return single.is_finite().then(|| (single.into(), single.to_le_bytes().to_vec())),
            _ => {}
        }
        let magnitude = f64::from(single.abs());
        let below = self.ladder.partition_point(|value| *value <= magnitude) - 1;
        let middle = (self.ladder[below] + self.ladder.get(below + 1)?) / 2.0;
        let tie_goes_up = self.name == "FLOAT16" || below % 2 == 1;
        let bits = below + usize::from(magnitude > middle || (magnitude == middle && tie_goes_up));
        let sign = if number < 0.0 { 0x8000 } else { 0 };
        let bytes = (sign + bits as u16).to_le_bytes().to_vec();
        (bits + 1 < self.ladder.len()).then(|| (self.ladder[bits].copysign(number), bytes))
    }

    fn vector(&self, numbers: &[f64]) -> Option<Vector> {
        let mut vector = Vector::default();
        for number in numbers {
            let (rounded, bytes) = self.round(*number)?;
            vector.numbers.push(rounded);
            vector.blob.extend(bytes);
        }
        Some(vector)
    }

    /// The powers of ten at which vectors are drawn. The last can be out of range.
    fn exponents(&self) -> &'static [i32] {
        match self.name {
            "FLOAT16" => &[0, -6, -3, 2, 5],
            "FLOAT64" => &[0, -305, -170, -160, -60, -42, 20, 39, 60, 150],
            _ => &[0, -40, -10, 15, 39],
        }
    }

    fn distance(&self, metric: &str, one: &[f64], other: &[f64]) -> f64 {
        let dot = |one: &[f64], other: &[f64]| one.iter().zip(other).map(|(a, b)| a * b).sum::<f64>();
        let unit = |vector: &[f64]| {
            let norm = vector.iter().fold(0.0_f64, |norm, number| norm.hypot(*number));
            vector.iter().map(|number| if norm > 0.0 { number / norm } else { 0.0 }).collect::<Vec<_>>()
        };
        let distance = match metric {
            "L2" => one.iter().zip(other).map(|(a, b)| (a - b) * (a - b)).sum(),
            "IP" => 1.0 - dot(one, other),
            _ => 1.0 - dot(&unit(one), &unit(other)),
        };
        if self.name == "FLOAT64" { distance } else { f64::from(distance as f32) }
    }
}

#[derive(Default)]
struct Vector {
    numbers: Vec<f64>,
    blob: Vec<u8>,
}

/// The indexes `hashes` and `json`, with the same vectors in the keys `h<name>` and `j<name>`.
struct Indexes {
    engine: TestEngine,
    format: Format,
    metric: &'static str,
    /// The vectors that are in range.
    vectors: Map<String, Vec<f64>>,
}

impl Indexes {
    fn new(name: &'static str, algorithm: &str, metric: &'static str, dimensions: usize) -> Indexes {
        let mut engine = resp2_engine();
        let field = format!("VECTOR {algorithm} 6 TYPE {name} DIM {dimensions} DISTANCE_METRIC {metric}");
        assert_eq!(engine.run(&format!("FT.CREATE hashes PREFIX 1 h SCHEMA v {field}")), "OK");
        assert_eq!(engine.run(&format!("FT.CREATE json ON JSON PREFIX 1 j SCHEMA $.v AS v {field}")), "OK");
        Indexes { engine, format: Format::new(name), metric, vectors: Map::new() }
    }

    /// The JSON document gets the numbers as they are, and the hash gets them rounded by the model.
    fn put(&mut self, name: &str, numbers: &[f64]) {
        call(&mut self.engine, &["JSON.SET", &format!("j{name}"), "$", &format!(r#"{{"v":{numbers:?}}}"#)]);
        let vector = self.format.vector(numbers);
        let blob = vector.as_ref().map_or(&b"?"[..], |vector| &vector.blob);
        self.engine.call(&[b"HSET", format!("h{name}").as_bytes(), b"v", blob]).expect("a write");
        match vector {
            Some(vector) => self.vectors.insert(name.to_owned(), vector.numbers),
            None => self.vectors.remove(name),
        };
    }

    fn remove(&mut self, name: &str) {
        call(&mut self.engine, &["DEL", &format!("h{name}"), &format!("j{name}")]);
        self.vectors.remove(name);
    }

    fn ask(&mut self, index: &str, query: &str, options: &str, blob: &[u8]) -> Result<Vec<String>, String> {
        let options = options.split(' ').chain("LIMIT 0 9999 DIALECT 2 PARAMS 2 v".split(' '));
        let words = ["FT.SEARCH", index, query].into_iter().chain(options).map(str::as_bytes).chain([blob]);
        self.engine.call(&words.collect::<Vec<_>>()).map(|reply| flat(&reply))
    }

    /// Returns the name and the distance of each result, the nearest first.
    fn search(&mut self, index: &str, query: &str, target: &Vector) -> Vec<(String, f64)> {
        let reply = self.ask(index, query, "SORTBY d WITHSORTKEYS NOCONTENT", &target.blob).expect("a reply");
        let result = |parts: &[String]| (parts[0][1..].to_owned(), parts[1][1..].parse().expect("a distance"));
        reply[1..].chunks(2).map(result).collect()
    }

    /// The order of the additions changes the last digits of a distance.
    fn is_close(&self, one: f64, other: f64) -> bool {
        let precision = if self.format.name == "FLOAT64" { 1e-11 } else { 2e-7 };
        let floor = if self.metric == "L2" { f64::MIN_POSITIVE } else { 1e-13 };
        one == other || (one - other).abs() <= precision * one.abs().min(other.abs()) + floor
    }

    /// Checks the distances and a radius. Returns how many of ten results are among the ten nearest.
    fn compare(&mut self, index: &str, target: &Vector) -> usize {
        let case = format!("{index} of {} with {}", self.format.name, self.metric);
        let measure = |numbers: &Vec<f64>| self.format.distance(self.metric, &target.numbers, numbers);
        let distances: Map<String, f64> = self.vectors.iter().map(|(name, it)| (name.clone(), measure(it))).collect();
        let mut sorted: Vec<f64> = distances.values().copied().collect();
        sorted.sort_by(f64::total_cmp);
        let tenth = sorted[9];

        let nearest = self.search(index, "*=>[KNN 10 @v $v AS d]", target);
        assert_eq!(nearest.len(), 10, "{case}");
        for (name, found) in &nearest {
            assert!(self.is_close(*found, distances[name]), "{case}: {found:e} for {:e}", distances[name]);
        }
        if (0.0..f64::MAX).contains(&tenth) {
            let query = format!("@v:[VECTOR_RANGE {tenth:e} $v]=>{{$YIELD_DISTANCE_AS: d}}");
            let within: Map<String, f64> = self.search(index, &query, target).into_iter().collect();
            for (name, distance) in distances.iter().filter(|(_, distance)| !self.is_close(**distance, tenth)) {
                assert_eq!(within.contains_key(name), *distance < tenth, "{case}: {distance:e} and {tenth:e}");
            }
        }
        nearest.iter().filter(|(_, found)| *found <= tenth || self.is_close(*found, tenth)).count()
    }
}

/// Changes and searches documents. Returns how many of a hundred results are right.
fn recall(indexes: &mut Indexes, dimensions: usize, random: &mut Random) -> usize {
    // Most vectors have the same magnitude, which decides the center.
    let exponents = indexes.format.exponents();
    let usual = exponents[random.below(exponents.len() as u64 - 1) as usize];
    let draw = |random: &mut Random| -> Vec<f64> {
        let exponent =
            if random.below(4) == 0 { exponents[random.below(exponents.len() as u64) as usize] } else { usual };
        let number = |_| format!("{}e{}", random.below(2_001) as i64 - 900, exponent - 3).parse().expect("a number");
        (0..dimensions).map(number).collect()
    };

    let mut hits = 0;
    for _ in 0..5 {
        for _ in 0..60 {
            let name = random.below(400).to_string();
            if random.below(8) == 0 {
                indexes.remove(&name);
            } else {
                indexes.put(&name, &draw(random));
            }
        }
        for index in ["hashes", "json"] {
            let target = std::iter::repeat_with(|| indexes.format.vector(&draw(random))).flatten().next();
            let target = target.expect("some vector is in range");
            let all = indexes.ask(index, "*=>[KNN 9999 @v $v]", "NOCONTENT", &target.blob).expect("a reply");
            assert_eq!(all[0], indexes.vectors.len().to_string(), "{index} of {}", indexes.format.name);
            hits += indexes.compare(index, &target);
        }
    }
    hits
}

#[test]
fn searches_of_every_type_equal_a_scan() {
    for seed in 0..std::env::var("SEEDS").map_or(1, |seeds| seeds.parse().expect("a number")) {
        let mut random = Random::new(seed);
        for (name, metric) in TYPES.into_iter().flat_map(|name| METRICS.map(|metric| (name, metric))) {
            // Only doubles go beyond the range of the codes, so they get more runs.
            for _ in 0..if name == "FLOAT64" { 5 } else { 1 } {
                let dimensions = 2 + random.below(18) as usize;
                let hits = recall(&mut Indexes::new(name, "FLAT", metric, dimensions), dimensions, &mut random);
                assert_eq!(hits, 100, "seed {seed}: FLAT of {name} with {metric}");
            }
            let hits = recall(&mut Indexes::new(name, "HNSW", metric, 128), 128, &mut random);
            assert!(hits >= 95, "seed {seed}: {hits} in HNSW of {name} with {metric}");
        }
    }
}

#[test]
fn json_numbers_are_rounded_as_in_redisearch() {
    for name in ["FLOAT16", "BFLOAT16"] {
        let mut indexes = Indexes::new(name, "FLAT", "L2", 1);
        let ladder = indexes.format.ladder.clone();
        // These include the smallest and largest numbers, and those around each power of two.
        for bits in (0..ladder.len() - 1).filter(|bits| [0, 1, 1023].contains(&(bits % 1024))) {
            let middle = ((ladder[bits] + ladder[bits + 1]) / 2.0) as f32;
            for number in [middle.next_down(), middle, -middle, middle.next_up()] {
                indexes.put("", &[number.into()]);
                // The stored bytes tell apart what a rounded distance would not.
                let records = records(&indexes.engine);
                let vectors: Vec<&str> = records.iter().filter_map(|record| stored_vector(record)).collect();
                match indexes.format.round(number.into()) {
                    Some((_, bytes)) => {
                        let expected = format!("{:02x}{:02x}", bytes[0], bytes[1]);
                        assert_eq!(vectors, [&expected, &expected], "{number:e} as {name}");
                    }
                    None => assert_eq!(vectors, [""; 0], "{number:e} as {name}"),
                }
            }
        }
    }
}

/// Returns the value of a record that holds vectors.
fn stored_vector(record: &str) -> Option<&str> {
    let (_, rest) = record.split_once(' ')?;
    Some(rest.strip_prefix("09")?.split_once('=')?.1)
}

#[test]
fn only_doubles_have_distances_with_double_precision() {
    for (name, expected) in TYPES.into_iter().zip(["0.00999511778355", "0.0100195407867", "0.0100000007078", "0.01"]) {
        let mut indexes = Indexes::new(name, "FLAT", "L2", 1);
        indexes.put("", &[0.1]);
        let zero = indexes.format.vector(&[0.0]).expect("it is in range").blob;
        let reply = indexes.ask("json", "*=>[KNN 1 @v $v AS d]", "RETURN 1 d", &zero).expect("a reply");
        assert_eq!(reply[3], expected, "{name}");
    }
}

#[test]
fn doubles_are_ordered_by_their_last_bits() {
    for base in [1.0, 1e60, 1e-60] {
        let mut indexes = Indexes::new("FLOAT64", "FLAT", "L2", 1);
        let number = |steps: u64| f64::from_bits(f64::to_bits(base) + steps);
        for steps in (1..=200).rev() {
            indexes.put(&steps.to_string(), &[number(steps)]);
        }
        let target = indexes.format.vector(&[base]).expect("it is in range");
        for index in ["hashes", "json"] {
            let nearest = indexes.search(index, "*=>[KNN 3 @v $v AS d]", &target);
            assert!(nearest.iter().map(|(name, _)| name).eq(["1", "2", "3"]), "{index}: {nearest:?}");
            let query = format!("@v:[VECTOR_RANGE {:e} $v]=>{{$YIELD_DISTANCE_AS: d}}", nearest[1].1);
            assert_eq!(indexes.search(index, &query, &target), nearest[..2]);
        }
    }
}

#[test]
fn hnsw_finds_doubles_whose_norms_are_beyond_its_codes() {
    let mut indexes = Indexes::new("FLOAT64", "HNSW", "IP", 128);
    let put = |indexes: &mut Indexes, name: &str, number: f64| {
        let blob = number.to_le_bytes().repeat(128);
        indexes.engine.call(&[b"HSET", format!("h{name}").as_bytes(), b"v", &blob]).expect("a write");
    };
    // The squares of these vanish. They leave the center at 0.
    for number in 0..128 {
        put(&mut indexes, &number.to_string(), 1e-170);
    }
    let tiny = indexes.format.vector(&[1e-170; 128]).expect("it is in range");
    assert_eq!(indexes.search("hashes", "*=>[KNN 1 @v $v AS d]", &tiny), [("0".to_owned(), 1.0)]);

    // All point away from the query, and the nearest comes when the scan has a limit.
    for number in 0..600 {
        put(&mut indexes, &number.to_string(), f64::from(number - 600) * 1e-30);
    }
    let huge = indexes.format.vector(&[1e60; 128]).expect("it is in range");
    assert_eq!(indexes.search("hashes", "*=>[KNN 1 @v $v AS d]", &huge)[0].0, "599");
}

#[test]
fn a_distance_beyond_the_range_of_doubles_is_infinite() {
    for (metric, expected) in [("L2", f64::INFINITY), ("IP", f64::INFINITY), ("COSINE", 1.0)] {
        let mut indexes = Indexes::new("FLOAT64", "FLAT", metric, 2);
        indexes.put("", &[f64::MAX, -f64::MAX]);
        let target = indexes.format.vector(&[f64::MAX, f64::MAX]).expect("it is in range");
        assert_eq!(indexes.search("hashes", "*=>[KNN 1 @v $v AS d]", &target), [(String::new(), expected)]);
    }
}

#[test]
fn each_type_has_its_name_its_size_and_its_infinities() {
    let infinities: [&[u8]; 4] = [b"\0\x7c", b"\x80\x7f", &f32::INFINITY.to_le_bytes(), &f64::INFINITY.to_le_bytes()];
    for (name, infinity) in TYPES.into_iter().zip(infinities) {
        let mut indexes = Indexes::new(name, "HNSW", "IP", 1);
        let size = infinity.len();
        let faults = [
            (infinity.to_vec(), "NaN or an infinity".to_owned(), 1),
            (vec![0xff; size], "NaN or an infinity".to_owned(), 1),
            (vec![0; 3], format!("blob size (3) does not match index's expected size ({size})"), 0),
        ];
        for (blob, fault, documents) in faults {
            let error = indexes.ask("hashes", "*=>[KNN 1 @v $v]", "NOCONTENT", &blob).expect_err("a refusal");
            assert!(error.contains(&fault), "{error}");
            indexes.engine.call(&[&b"HSET"[..], b"h", b"v", &blob]).expect("a write");
            let info = call(&mut indexes.engine, &["FT.INFO", "hashes"]).join(" ");
            assert!(info.contains(&format!("data_type {name} dim 1")), "{info}");
            assert!(info.contains(&format!("num_docs {documents} ")), "{info}");
            assert_eq!(info.contains(&fault), documents == 0, "{info}");
        }
    }
}

/// Never change `search-3-elements.txt`: a module that writes other records has a new layout.
#[test]
fn the_types_of_numbers_are_stored_in_the_third_layout() {
    let mut engine = resp2_engine();
    let fields = "$.v AS a VECTOR FLAT 6 TYPE FLOAT32 DIM 3 DISTANCE_METRIC IP \
                  $.v AS b VECTOR FLAT 6 TYPE FLOAT16 DIM 3 DISTANCE_METRIC L2 \
                  $.v AS c VECTOR HNSW 6 TYPE BFLOAT16 DIM 3 DISTANCE_METRIC IP \
                  $.v AS d VECTOR FLAT 6 TYPE FLOAT64 DIM 3 DISTANCE_METRIC COSINE";
    assert_eq!(engine.run(&format!("FT.CREATE v ON JSON SCHEMA {fields}")), "OK");
    earlier_layouts::fix_centers(&mut engine, "v", 3);
    // These fix the centers.
    for number in 1..=130 {
        call(&mut engine, &["JSON.SET", &format!("j{number}"), "$", &format!(r#"{{"v":[0.1,-{number},1e-6]}}"#)]);
    }
    engine.run(".repeat 129 DEL j{n}");
    // The definition, the codes, the vectors and the centers depend on the type.
    let is_typed =
        |record: &String| record.starts_with("0 ") || [" 08", " 09", " 0a"].iter().any(|it| record.contains(it));
    let found: Vec<String> = records(&engine).into_iter().filter(is_typed).collect();
    assert_eq!(found.join("\n"), include_str!("search-3-elements.txt").trim_end());
}
