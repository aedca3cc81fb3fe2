//! Vectors of all sizes and shapes, against a comparison with each of them.

use outboard_sdk::Random;
use outboard_sdk::testing::TestEngine;

use crate::{call, flat, resp2_engine};

const METRICS: [&str; 3] = ["L2", "IP", "COSINE"];

pub(crate) fn distance(metric: &str, one: &[f64], other: &[f64]) -> f32 {
    let sum = |of: fn(f64, f64) -> f64| one.iter().zip(other).map(|(one, other)| of(*one, *other)).sum::<f64>();
    (match metric {
        "L2" => sum(|a, b| (a - b) * (a - b)),
        "IP" => 1.0 - sum(|a, b| a * b),
        _ => 1.0 - sum(|a, b| a * b) / (sum(|a, _| a * a) * sum(|_, b| b * b)).sqrt().max(f64::MIN_POSITIVE),
    }) as f32
}

pub(crate) fn blob(vector: &[f64]) -> Vec<u8> {
    vector.iter().flat_map(|number| (*number as f32).to_le_bytes()).collect()
}

/// Returns the vector with this number in a data set.
fn vector(shape: &str, dimensions: usize, number: u64) -> Vec<f64> {
    let (mut own, mut cluster) =
        (Random::new(number << 20), Random::new(1 + number % if shape == "clustered" { 30 } else { 3 }));
    let draw = |random: &mut Random| random.below(2_001) as f64 / 1_000.0 - 1.0;
    let element = |_| match shape {
        "clustered" => draw(&mut cluster) + draw(&mut own) / 2.0,
        "nearly equal" => draw(&mut cluster) + draw(&mut own) / 10.0,
        "far from 0" => 100.0 + draw(&mut own),
        "very far from 0" => 1e5 + draw(&mut own),
        "drifting" => number as f64 / 100.0 + draw(&mut own),
        "sparse" => f64::from(own.below(20) == 0) * draw(&mut own),
        "of all magnitudes" => draw(&mut own) * 10_f64.powi(number as i32 % 80 - 42),
        _ => draw(&mut own),
    };
    (0..dimensions).map(element).map(|number| f64::from(number as f32)).collect()
}

fn index(algorithm: &str, metric: &str, vectors: &[Vec<f64>]) -> TestEngine {
    let (mut engine, dimensions) = (resp2_engine(), vectors[0].len());
    engine.run(&format!(
        "FT.CREATE i SCHEMA v VECTOR {algorithm} 6 TYPE FLOAT32 DIM {dimensions} DISTANCE_METRIC {metric}"
    ));
    for (number, vector) in vectors.iter().enumerate() {
        engine.call(&[b"HSET", number.to_string().as_bytes(), b"v", &blob(vector)]).expect("a write");
    }
    engine
}

fn ask(engine: &mut TestEngine, query: &str, target: &[f64]) -> Result<Vec<String>, String> {
    let (options, target) = ("NOCONTENT DIALECT 2 PARAMS 2 v".split(' '), blob(target));
    let words = ["FT.SEARCH", "i", query].into_iter().chain(options).map(str::as_bytes).chain([&target[..]]);
    engine.call(&words.collect::<Vec<_>>()).map(|reply| flat(&reply))
}

/// Returns how many of a hundred results are among the ten nearest, and the fuel of the last search.
fn recall(algorithm: &str, metric: &str, shape: &str, dimensions: usize, count: u64) -> (usize, u64) {
    let all: Vec<_> = (0..count).map(|number| vector(shape, dimensions, number)).collect();
    let (mut engine, mut hits) = (index(algorithm, metric, &all), 0);
    for target in (0..10).map(|number| vector(shape, dimensions, count + 9 * number)) {
        let distances: Vec<f32> = all.iter().map(|vector| distance(metric, &target, vector)).collect();
        let tenth = *distances.clone().select_nth_unstable_by(9, f32::total_cmp).1;
        if (0.0..f32::MAX).contains(&tenth) {
            let within = distances.iter().filter(|distance| **distance <= tenth).count().to_string();
            let found = ask(&mut engine, &format!("@v:[VECTOR_RANGE {tenth:e} $v]"), &target).expect("a reply");
            assert_eq!(found[0], within, "the radius in {metric}, {shape}, {dimensions}");
        }
        let keys = ask(&mut engine, "*=>[KNN 10 @v $v]", &target).expect("a reply").split_off(1);
        assert_eq!(keys.len(), 10);
        hits += keys.iter().filter(|key| distances[key.parse::<usize>().expect("a number")] <= tenth).count();
    }
    (hits, engine.least_fuel())
}

#[test]
fn flat_is_exact() {
    for metric in METRICS {
        for (shape, dimensions) in
            [("even", 1), ("far from 0", 3), ("drifting", 17), ("sparse", 40), ("of all magnitudes", 9)]
        {
            assert_eq!(recall("FLAT", metric, shape, dimensions, 300).0, 100, "{metric}, {shape}");
        }
    }
    assert_eq!(recall("FLAT", "L2", "even", 4096, 20).0, 100);
}

#[test]
fn flat_is_exact_with_coarse_codes() {
    for (metric, shape) in METRICS.into_iter().zip(["clustered", "clustered", "even"]) {
        assert_eq!(recall("FLAT", metric, shape, 261, 1_100).0, 100, "{metric}, {shape}");
    }
}

#[test]
fn hnsw_finds_nearly_all_neighbors_in_any_data() {
    let shapes = [("even", 128), ("far from 0", 130), ("drifting", 128), ("sparse", 384), ("of all magnitudes", 128)];
    for (metric, (shape, dimensions)) in METRICS.into_iter().flat_map(|metric| shapes.map(|shape| (metric, shape))) {
        let (hits, _) = recall("HNSW", metric, shape, dimensions, 400);
        assert!(hits >= 92, "{hits} in {metric}, {shape}");
    }
    assert_eq!(recall("HNSW", "COSINE", "even", 4096, 20).0, 100);
}

#[test]
fn hnsw_tells_nearly_equal_vectors_apart() {
    assert!(recall("HNSW", "COSINE", "nearly equal", 128, 900).0 >= 95);
    let all: Vec<_> = (0..900).map(|number| vector("nearly equal", 128, number)).collect();
    let mut engine = index("HNSW", "L2", &all);
    for (number, vector) in all.iter().enumerate().skip(880) {
        assert_eq!(ask(&mut engine, "*=>[KNN 1 @v $v]", vector), Ok(vec!["1".to_owned(), number.to_string()]));
    }
}

#[test]
fn a_search_reads_few_of_the_vectors() {
    for algorithm in ["FLAT", "HNSW"] {
        let (hits, fuel) = recall(algorithm, "COSINE", "clustered", 128, 1_500);
        // A lookup costs 6,000 units.
        assert!(hits >= 95 && fuel < 150 * 6_000, "{algorithm}: {hits} for {fuel}");
    }
}

#[test]
fn a_large_common_offset_does_not_slow_down_a_search() {
    let [(_, usual), (hits, fuel)] = ["even", "very far from 0"].map(|shape| recall("HNSW", "L2", shape, 128, 600));
    assert!(hits >= 95 && fuel < 2 * usual, "{hits} for {fuel} instead of {usual}");
}

#[test]
fn a_search_skips_far_partitions_and_no_write_costs_much() {
    let (mut engine, mut dearest) = (index("HNSW", "L2", &[vector("clustered", 128, 0)]), 0);
    for number in 1..8_000 {
        let vector = blob(&vector("clustered", 128, number));
        engine.call(&[b"HSET", number.to_string().as_bytes(), b"v", &vector]).expect("a write");
        dearest = dearest.max(engine.least_fuel());
    }
    let [(few, little), (all, much)] = [1, 100].map(|effort| {
        let query = format!("*=>[KNN 1 @v $v EF_RUNTIME {effort}]");
        (ask(&mut engine, &query, &vector("clustered", 128, 4_000)), engine.least_fuel())
    });
    assert!(few == all && 2 * little < much, "{few:?} for {little}, and {all:?} for {much}");
    // A lookup costs 6,000 units.
    assert!(dearest < 600 * 6_000, "{dearest}");
}

/// Returns the fuel of a search among shifted vectors, after other vectors have come first.
fn fuel_after(algorithm: &str, shift: f64, earlier: &[Vec<f64>], query: &str) -> u64 {
    let shifted = |number| vector("clustered", 128, number).into_iter().map(|it| it + shift).collect::<Vec<_>>();
    let mut engine = index(algorithm, "L2", &[&[shifted(0)], earlier].concat());
    for number in 1..700 {
        engine.call(&[b"HSET", number.to_string().as_bytes(), b"v", &blob(&shifted(number))]).expect("a write");
    }
    ask(&mut engine, query, &shifted(700)).expect("a reply");
    engine.least_fuel()
}

#[test]
fn earlier_vectors_do_not_slow_down_a_search() {
    let (placeholders, others) =
        (vec![vec![0.0; 128]; 128], Vec::from_iter((0..699).map(|it| vector("even", 128, it))));
    // A radius is sought in the column.
    for (algorithm, query) in
        [("FLAT", "*=>[KNN 10 @v $v]"), ("HNSW", "*=>[KNN 10 @v $v]"), ("HNSW", "@v:[VECTOR_RANGE 20 $v]")]
    {
        let clean = fuel_after(algorithm, 0.0, &[], query);
        let used = [&[][..], &placeholders, &others].map(|earlier| fuel_after(algorithm, 30.0, earlier, query));
        assert!(used.iter().all(|fuel| 2 * fuel <= 3 * clean), "{algorithm}, {query}: {clean} and {used:?}");
    }
}

#[test]
fn a_bad_vector_is_no_neighbor_and_an_error_in_a_query() {
    let bad = [vec![1.0], vec![1.0; 4], vec![], vec![1.0, f64::NAN], vec![f64::INFINITY, 1.0]];
    let mut engine = index("HNSW", "L2", &[&[vec![1.0, 2.0]], &bad[..]].concat());
    engine.run("FT.CREATE j ON JSON SCHEMA $.v AS v VECTOR FLAT 6 TYPE FLOAT32 DIM 2 DISTANCE_METRIC IP");
    for value in ["[1,2]", "[1]", "[]", "[1,1e39]", r#"[1,"2"]"#, r#""12345678""#] {
        call(&mut engine, &["JSON.SET", value, "$", &format!(r#"{{"v":{value}}}"#)]);
    }
    // As in RediSearch, NaN and infinities fit the schema.
    for (index, documents, failures) in [("i", 3, 3), ("j", 2, 4)] {
        let info = call(&mut engine, &["FT.INFO", index]).join(" ");
        assert!(info.contains(&format!("num_docs {documents} ")), "{info}");
        assert!(info.contains(&format!("hash_indexing_failures {failures} ")), "{info}");
    }
    assert_eq!(ask(&mut engine, "*=>[KNN 9 @v $v]", &[0.0, 0.0]).expect("a reply"), ["1", "0"]);
    for target in bad {
        let error = ask(&mut engine, "*=>[KNN 1 @v $v]", &target).expect_err("a refusal");
        assert!(error.starts_with("ERR Error parsing vector similarity query"), "{error}");
    }
}
