//! Vectors in the sandbox, where the module runs its SIMD kernels instead of those of its own tests.

use crate::OUTBOARD;
use crate::stack::redis_stack;
use outboard_tests::{Cluster, Redis, Reply, command, wait_for};
use std::collections::BTreeMap;
use std::ops::Range;

/// Each size takes another path through the kernels.
const FIELDS: [(&str, usize); 7] =
    [("FLAT", 5), ("FLAT", 150), ("FLAT", 4096), ("HNSW", 200), ("HNSW", 384), ("HNSW", 1536), ("HNSW", 4096)];
const DOCUMENTS: u64 = 300;

fn draw(seed: u64) -> f32 {
    let mixed = seed.wrapping_mul(0x9e37_79b9_7f4a_7c15);
    ((mixed ^ mixed >> 29).wrapping_mul(0xbf58_476d_1ce4_e5b9) >> 54) as f32
}

/// Vectors whose numbers differ by a multiple of 15 are close to each other.
fn vector(number: u64, dimensions: usize) -> impl Iterator<Item = f32> {
    (0..dimensions as u64).map(move |at| draw((number % 15) << 16 | at) + draw((number + 15) << 16 | at))
}

fn blob(number: u64, dimensions: usize) -> Vec<u8> {
    vector(number, dimensions).flat_map(f32::to_le_bytes).collect()
}

fn assert_neighbors(client: &mut Redis, fields: &[(&str, usize)], target: u64, documents: Range<u64>) {
    for &(algorithm, dimensions) in fields {
        let mut nearest: Vec<u64> = documents.clone().collect();
        nearest.sort_by_cached_key(|number| {
            vector(*number, dimensions)
                .zip(vector(target, dimensions))
                .map(|(a, b)| (a - b).powi(2) as u64)
                .sum::<u64>()
        });
        let keys = nearest[..10].iter().map(|number| Reply::bulk(number.to_string()));
        let effort = if algorithm == "HNSW" { "EF_RUNTIME 200" } else { "" };
        let (query, blob) =
            (format!("*=>[KNN 10 @{algorithm}{dimensions} $v {effort} AS d]"), blob(target, dimensions));
        let words = ["FT.SEARCH", "i", &query].into_iter().chain("NOCONTENT SORTBY d DIALECT 2 PARAMS 2 v".split(' '));
        let reply = client.call(words.map(str::as_bytes).chain([&blob[..]]));
        assert_eq!(reply, Reply::Array([Reply::Integer(10)].into_iter().chain(keys).collect()), "{query}");
    }
}

#[test]
fn all_nodes_store_the_same_codes_and_a_new_leader_finds_the_neighbors_at_once() {
    let mut cluster = Cluster::create(OUTBOARD, 3).with_engine(redis_stack()).with_redis().started();
    let leader = cluster.leader();
    let mut client = cluster.redis_client(leader % 3 + 1);
    let fields =
        FIELDS.map(|(name, size)| format!("{name}{size} VECTOR {name} 6 TYPE FLOAT32 DIM {size} DISTANCE_METRIC L2"));
    assert_eq!(client.call(format!("FT.CREATE i SCHEMA {}", fields.join(" ")).split(' ')), Reply::ok());
    for number in 0..DOCUMENTS {
        let pairs =
            FIELDS.into_iter().flat_map(|(name, size)| [format!("{name}{size}").into_bytes(), blob(number, size)]);
        assert_eq!(
            client.call([b"HSET".to_vec(), number.to_string().into()].into_iter().chain(pairs)),
            Reply::Integer(7)
        );
    }
    assert_neighbors(&mut client, &FIELDS, 1_000, 0..DOCUMENTS);
    (0..30).for_each(|number| assert_eq!(client.call(["DEL", &number.to_string()]), Reply::Integer(1)));

    // This also compares what the nodes have written.
    cluster.settled();
    cluster.kill(leader);
    wait_for("a new leader", || (client.call(["EXISTS", "30"]) == Reply::Integer(1)).then_some(()));
    assert_neighbors(&mut client, &FIELDS, 7, 30..DOCUMENTS);
}

#[test]
fn flat_stays_exact_when_it_reads_half_bytes() {
    let cluster = Cluster::create(OUTBOARD, 1).with_engine(redis_stack()).with_redis().started();
    let mut client = cluster.redis_client(1);
    // The codes of this size leave a remainder in each loop.
    let create = "FT.CREATE i SCHEMA FLAT421 VECTOR FLAT 6 TYPE FLOAT32 DIM 421 DISTANCE_METRIC L2";
    assert_eq!(client.call(create.split(' ')), Reply::ok());
    let set = |number: u64| command([&b"HSET"[..], number.to_string().as_bytes(), b"FLAT421", &blob(number, 421)]);
    run_all(&mut client, (0..1_500).map(set));
    (2_000..2_005).for_each(|target| assert_neighbors(&mut client, &[("FLAT", 421)], target, 0..1_500));
}

/// Returns a vector of 128 numbers from one of 400 topics. Each era has other topics, elsewhere.
fn topical(number: u64, era: u64) -> Vec<f32> {
    let (topic, origin) = (1 << 20 | era << 10 | (number % 400), 1 << 21 | era);
    let own = 1 << 22 | era << 18 | number;
    (0..128).map(|at| 2.0 * draw(origin << 16 | at) + draw(topic << 16 | at) + draw(own << 16 | at) / 2.0).collect()
}

/// Runs commands in pipelines.
fn run_all(client: &mut Redis, commands: impl Iterator<Item = Vec<u8>>) {
    for pipeline in commands.collect::<Vec<_>>().chunks(200) {
        client.send(&pipeline.concat()).expect("a connection");
        for _ in pipeline {
            assert!(matches!(client.reply(), Ok(Reply::Integer(_))));
        }
    }
}

fn write_topical(client: &mut Redis, all: &mut BTreeMap<u64, Vec<f32>>, numbers: Range<u64>, era: u64) {
    let set = |number: u64| {
        all.insert(number, topical(number, era));
        let blob: Vec<u8> = all[&number].iter().flat_map(|it| it.to_le_bytes()).collect();
        command([&b"HSET"[..], number.to_string().as_bytes(), b"n", (number % 7).to_string().as_bytes(), b"v", &blob])
    };
    run_all(client, numbers.map(set));
}

fn assert_recall(client: &mut Redis, all: &BTreeMap<u64, Vec<f32>>, era: u64) {
    let mut hits = [0; 3];
    for target in (100_000..100_020).map(|number| topical(number, era)) {
        let mut nearest: Vec<u64> = all.keys().copied().collect();
        nearest
            .sort_by_cached_key(|it| all[it].iter().zip(&target).map(|(a, b)| (a - b) * (a - b)).sum::<f32>() as u64);
        let blob: Vec<u8> = target.iter().flat_map(|it| it.to_le_bytes()).collect();
        for (hits, (filter, kept)) in hits.iter_mut().zip([("*", 0..7), ("(-@n:{0})", 1..7), ("(@n:{0})", 0..1)]) {
            let query = format!("{filter}=>[KNN 10 @v $v]");
            let words = ["FT.SEARCH", "i", &query].into_iter().chain("NOCONTENT DIALECT 2 PARAMS 2 v".split(' '));
            let Reply::Array(found) = client.call(words.map(str::as_bytes).chain([&blob[..]])) else {
                panic!("{query}")
            };
            let expected = nearest.iter().filter(|number| kept.contains(&(*number % 7))).take(10);
            *hits += expected.filter(|number| found.contains(&Reply::bulk(number.to_string()))).count();
        }
    }
    assert!(hits.iter().all(|hits| *hits >= 190), "{hits:?} of 200 among {}", all.len());
}

/// With this many documents, the tree has three levels, and a search skips most partitions.
#[test]
fn partitions_split_and_merge_alike_on_all_nodes_and_keep_the_recall() {
    let mut cluster = Cluster::create(OUTBOARD, 3).with_engine(redis_stack()).with_redis().started();
    let leader = cluster.leader();
    let (mut client, mut all, follower) = (cluster.redis_client(leader), BTreeMap::new(), leader % 3 + 1);
    let create = "FT.CREATE i SCHEMA n TAG v VECTOR HNSW 6 TYPE FLOAT32 DIM 128 DISTANCE_METRIC L2";
    assert_eq!(client.call(create.split(' ')), Reply::ok());
    write_topical(&mut client, &mut all, 0..20_000, 0);
    cluster.kill(follower);
    write_topical(&mut client, &mut all, 20_000..36_000, 0);
    cluster.start_node(follower);
    assert_recall(&mut client, &all, 0);

    write_topical(&mut client, &mut all, 0..12_000, 1);
    assert_recall(&mut client, &all, 1);
    let deleted = all.extract_if(.., |number, _| number % 9 > 0);
    run_all(&mut client, deleted.map(|(number, _)| command(["DEL", &number.to_string()])));

    // This also compares what the nodes have written.
    cluster.settled();
    cluster.crash_and_restart_all();
    cluster.settled();
    let mut client = cluster.redis_client(follower);
    (0..2).for_each(|era| assert_recall(&mut client, &all, era));
}
