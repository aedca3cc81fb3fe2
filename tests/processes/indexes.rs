//! Upgrading, dropping and altering search indexes in a cluster. The module's own tests compare the details with
//! a model.

use crate::OUTBOARD;
use crate::redis::engine::run;
use crate::releases::unpacked;
use crate::stack::redis_stack;
use outboard_tests::{Cluster, Redis, Reply, wait_for};

const DOCUMENTS: i64 = 12_000;
const CREATE: &str = "FT.CREATE docs PREFIX 1 doc: SCHEMA genre TAG";

fn fill(client: &mut Redis) {
    const SCRIPT: &str = "for n = ARGV[1] + 1, ARGV[1] + 1000 do redis.call('HSET', 'doc:' .. n, 'genre', 'a') end";
    for first in (0..DOCUMENTS).step_by(1_000) {
        assert_eq!(client.call(["EVAL", SCRIPT, "0", &first.to_string()]), Reply::Nil);
    }
}

/// Runs commands in a transaction, where no search can wait for its index. Returns the last reply.
fn at_once(client: &mut Redis, lines: &[&str]) -> Reply {
    assert_eq!(run(client, "MULTI"), Reply::ok());
    for line in lines {
        assert!(!run(client, line).is_error(), "{line}");
    }
    let reply = run(client, "EXEC");
    let Reply::Array(mut replies) = reply else { panic!("{reply:?} from {lines:?}") };
    replies.pop().expect("a reply for each command")
}

fn count(documents: i64) -> Reply {
    Reply::Array(vec![Reply::Integer(documents)])
}

#[test]
fn a_document_that_a_release_has_left_out_is_found_after_the_upgrade() {
    let cluster = Cluster::create(OUTBOARD, 1).with_redis();
    let released = cluster.engine_file("released", &unpacked("bc655f1f", "redis-stack.wasm.gz"));
    let cluster = cluster.with_engine(&released).started();
    let mut client = cluster.redis_client(1);
    let vectors = "$.v[*] AS v VECTOR HNSW 6 TYPE FLOAT32 DIM 1536 DISTANCE_METRIC L2";
    assert_eq!(run(&mut client, &format!("FT.CREATE i ON JSON SCHEMA $.t AS t TEXT {vectors}")), Reply::ok());

    let chunks: Vec<Vec<u32>> = (0..180).map(|number| vec![number; 1_536]).collect();
    let document = format!(r#"{{"t":"Ines","v":{chunks:?}}}"#);
    assert_eq!(client.call(["JSON.SET", "doc", "$", &document]), Reply::ok());
    assert_eq!(run(&mut client, "FT.SEARCH i * LIMIT 0 0"), count(0));

    cluster.run(["engine", "upgrade", redis_stack(), "--trial", "0s"]).ok();
    let last = 179_f32.to_le_bytes().repeat(1_536);
    let search = "FT.SEARCH|i|@v:[VECTOR_RANGE 0 $v]|LIMIT|0|0|DIALECT|2|PARAMS|2|v";
    let search: Vec<&[u8]> = search.split('|').map(str::as_bytes).chain([&last[..]]).collect();
    let first_answer = wait_for("an answer", || Some(client.call(&search)).filter(|reply| !reply.is_error()));
    assert_eq!(first_answer, count(1));
    assert_eq!(run(&mut client, "FT.SEARCH i %%Diane%% LIMIT 0 0"), count(0));

    // A document beyond a limit is refused.
    let words: String = (0..66_000).map(|number| format!("w{number} ")).collect();
    assert!(client.call(["JSON.SET", "doc", "$.t", &format!(r#""{words}""#)]).is_error());
    assert_eq!(run(&mut client, "FT.SEARCH i Ines LIMIT 0 0"), count(1));
}

#[test]
fn a_released_index_is_recreated_altered_and_deleted_without_a_pause_and_through_a_failover() {
    let cluster = Cluster::create(OUTBOARD, 3).with_redis();
    let released = cluster.engine_file("released", &unpacked("2fe0645b", "redis-stack.wasm.gz"));
    let mut cluster = cluster.with_engine(&released).started();
    let leader = cluster.leader();
    let mut client = cluster.redis_client(leader % 3 + 1);
    assert_eq!(run(&mut client, CREATE), Reply::ok());
    assert_eq!(run(&mut client, "FT.CREATE other SCHEMA genre TAG"), Reply::ok());
    fill(&mut client);
    cluster.run(["engine", "upgrade", redis_stack(), "--trial", "0s"]).ok();

    let search = "FT.SEARCH docs @genre:{a} LIMIT 0 0";
    assert_eq!(run(&mut client, "FT.DROPINDEX docs"), Reply::ok());
    assert_eq!(run(&mut client, "DEL doc:1"), Reply::Integer(1));
    assert_eq!(at_once(&mut client, &[CREATE, search]), count(DOCUMENTS - 1));
    assert_eq!(at_once(&mut client, &["FT.ALTER docs SCHEMA ADD year NUMERIC", search]), count(DOCUMENTS - 1));

    // A transaction that has read a document must not commit once it is deleted.
    let mut watcher = cluster.redis_client(leader % 3 + 1);
    assert_eq!(run(&mut watcher, "WATCH doc:9999"), Reply::ok());
    wait_for("the new field", || (run(&mut client, "FT.SEARCH docs @year:[0,1]") == count(0)).then_some(()));
    let deletion = ["FT.DROPINDEX docs DD", "HSET doc:9998 genre b", "FT.SEARCH other * LIMIT 0 0"];
    assert_eq!(at_once(&mut client, &deletion), count(1));
    assert_eq!(run(&mut watcher, "MULTI"), Reply::ok());
    run(&mut watcher, "SET copy stale");
    assert_eq!(run(&mut watcher, "EXEC"), Reply::Nil);

    cluster.kill(leader);
    let assert_one_is_left = |client: &mut Redis| {
        assert_eq!(run(client, "KEYS *"), Reply::Array(vec![Reply::bulk("doc:9998")]));
        assert_eq!(run(client, "DBSIZE"), Reply::Integer(1));
    };
    wait_for("a new leader", || (run(&mut client, "EXISTS doc:9998 doc:9999") == Reply::Integer(1)).then_some(()));
    assert_one_is_left(&mut client);
    cluster.start_node(leader);

    // The cluster takes an engine without the module once the keys are removed.
    let removal = "engine upgrade redis --trial 0s --allow-removed FT.CREATE,FT.SEARCH,FT.ALTER,FT.DROPINDEX";
    wait_for("the end of the deletion", || {
        let upgrade = cluster.run(removal.split(' '));
        assert!(upgrade.code == Some(0) || upgrade.stderr.contains("still deleting keys"), "{upgrade}");
        (upgrade.code == Some(0)).then_some(())
    });
    assert_one_is_left(&mut client);
    // This also compares what the nodes have written.
    cluster.settled();
}
