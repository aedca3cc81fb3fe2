//! Vectors in the sandbox, where the module runs its SIMD kernels instead of those of its own tests.

use crate::OUTBOARD;
use crate::stack::redis_stack;
use outboard_tests::{Cluster, Redis, Reply, wait_for};

/// Each size takes another path through the kernels.
const FIELDS: [(&str, usize); 7] =
    [("FLAT", 5), ("FLAT", 150), ("FLAT", 4096), ("HNSW", 200), ("HNSW", 384), ("HNSW", 1536), ("HNSW", 4096)];
const DOCUMENTS: u64 = 300;

/// Vectors whose numbers differ by a multiple of 15 are close to each other.
fn vector(number: u64, dimensions: usize) -> impl Iterator<Item = f32> {
    let draw = |seed: u64| {
        let mixed = seed.wrapping_mul(0x9e37_79b9_7f4a_7c15);
        ((mixed ^ mixed >> 29).wrapping_mul(0xbf58_476d_1ce4_e5b9) >> 54) as f32
    };
    (0..dimensions as u64).map(move |at| draw((number % 15) << 16 | at) + draw((number + 15) << 16 | at))
}

fn blob(number: u64, dimensions: usize) -> Vec<u8> {
    vector(number, dimensions).flat_map(f32::to_le_bytes).collect()
}

fn assert_neighbors(client: &mut Redis, target: u64, documents: std::ops::Range<u64>) {
    for (algorithm, dimensions) in FIELDS {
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
    assert_neighbors(&mut client, 1_000, 0..DOCUMENTS);
    (0..30).for_each(|number| assert_eq!(client.call(["DEL", &number.to_string()]), Reply::Integer(1)));

    // This also compares what the nodes have written.
    cluster.settled();
    cluster.kill(leader);
    wait_for("a new leader", || (client.call(["EXISTS", "30"]) == Reply::Integer(1)).then_some(()));
    assert_neighbors(&mut client, 7, 30..DOCUMENTS);
}
