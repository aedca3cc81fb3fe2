//! The definitions of search indexes, through files, from servers, and during a live migration.

use super::follow::follow;
use super::redis_server::Source;
use super::round_trip::fetch;
use super::{import, save, unmarked};
use crate::redis::engine::{cluster, cluster_of, run};
use crate::redis_stack;
use outboard_tests::{Cluster, Reply, read_bytes};
use serde_json::json;

const EXPORTED: &str = include_str!("../../fixtures/exports/search-0.5.0.jsonl");
/// Commands, and the snapshot that RediSearch has saved after them. The first creates `homes`.
const COMMANDS: &str = include_str!("../../fixtures/exports/redisearch-2.10.txt");
const SNAPSHOT: &[u8] = include_bytes!("../../fixtures/exports/redisearch-2.10.rdb");
const CREATE_USERS: &str = "FT.CREATE users ON JSON PREFIX 1 user: SCHEMA $.name AS name TAG";

fn export(cluster: &Cluster, flags: &[&str]) -> String {
    unmarked(cluster.run(["export", "-"].iter().chain(flags)).ok().text())
}

fn line(text: &str, number: usize) -> &str {
    text.lines().nth(number).expect("the fixture has the line")
}

#[track_caller]
fn assert_finds_the_home(cluster: &Cluster) {
    let found = run(&mut cluster.redis_client(1), "FT.SEARCH homes @city:{Rome} NOCONTENT");
    assert_eq!(found, Reply::Array(vec![Reply::Integer(1), Reply::bulk("h:1")]));
}

#[test]
fn indexes_travel_in_json_and_from_a_server_and_are_printed_where_they_cannot() {
    let (stack, plain) = (cluster_of(redis_stack(), 1), cluster(1));
    for _ in 0..2 {
        assert_eq!(import(&stack, EXPORTED).ok().document()["search_indexes"], 2);
        assert_finds_the_home(&stack);
        assert_eq!(export(&stack, &[]), EXPORTED.trim_end());
    }
    assert_eq!(export(&stack, &["--database", "3"]), line(EXPORTED, 1));
    assert_eq!(export(&stack, &["--prefix", "user"]), line(EXPORTED, 1));
    let (path, homes) = (save(&stack, "out", b""), line(COMMANDS, 0));
    let printed = |flags: &[&str]| stack.run(["export", &path, "-o", "json"].iter().chain(flags));
    let both = json!(["SELECT 0", homes, "SELECT 3", CREATE_USERS]);
    assert_eq!(
        printed(&["--prefix", "h:"]).ok().assert_stderr([homes]).document()["index_commands"],
        json!(["SELECT 0", homes])
    );
    let before = read_bytes(&path);
    printed(&["--format", "rdb"]).assert_exit(1).assert_stderr(["the search index users", "--allow-loss indexes"]);
    assert!(read_bytes(&path) == before);
    assert!(fetch(&mut stack.redis_client(1)).is_err_and(|error| error.contains("would lack the search indexes")));
    let allowed = printed(&["--format", "rdb", "--allow-loss", "indexes"]).ok().assert_stderr([homes]).document();
    assert_eq!((&allowed["index_commands"], &allowed["losses"]), (&both, &json!(["indexes"])));

    let url = format!("redis://{}", stack.redis(1));
    let refused = plain.run(["import", "--from", &url, "-o", "json"]).assert_exit(1);
    assert_eq!(refused.assert_stderr(["engine upgrade redis-stack", homes]).document()["index_commands"], both);
    stack.run(["import", "--from", &format!("{url}/3"), "--database", "5"]).ok();
    assert_eq!(export(&stack, &["--database", "5"]), line(EXPORTED, 1).replace(":3", ":5"));

    let before = export(&stack, &[]);
    import(&stack, EXPORTED.replace(r#""ON","JSON""#, r#""score","1.0","on","json""#)).ok();
    let other = import(&stack, EXPORTED.replace("$.name", "$.nick")).assert_exit(1);
    other.assert_stderr(["users in database 3", "another definition", &CREATE_USERS.replace("$.name", "$.nick")]);
    assert_eq!(export(&stack, &[]), before);

    run(&mut stack.redis_client(1), "FLUSHALL");
    import(&stack, SNAPSHOT).assert_exit(1).assert_stderr(["the synonyms of the search index odd", line(COMMANDS, 1)]);
    assert_finds_the_home(&stack);
}

#[test]
fn a_vector_field_keeps_its_type_through_an_export() {
    let cluster = cluster_of(redis_stack(), 1);
    let client = &mut cluster.redis_client(1);
    let types = ["FLOAT16", "BFLOAT16", "FLOAT64"];
    for name in types {
        let command = format!("FT.CREATE {name} SCHEMA v VECTOR FLAT 6 TYPE {name} DIM 2 DISTANCE_METRIC L2");
        assert_eq!(run(client, &command), Reply::ok());
    }
    let exported = export(&cluster, &[]);
    assert!(types.iter().all(|name| exported.contains(&format!(r#""TYPE","{name}""#))), "{exported}");

    run(client, "FLUSHALL");
    import(&cluster, &exported).ok();
    assert_eq!(export(&cluster, &[]), exported);
}

#[test]
fn an_export_has_the_language_of_an_index_and_nothing_of_its_cursors() {
    let cluster = cluster_of(redis_stack(), 1);
    let client = &mut cluster.redis_client(1);
    for command in ["FT.CREATE i LANGUAGE french SCHEMA t TEXT", "HSET a t cheval", "HSET b t chevaux"] {
        assert!(!run(client, command).is_error(), "{command}");
    }
    let exported = export(&cluster, &[]);
    assert!(exported.contains(r#""LANGUAGE","french""#), "{exported}");

    assert!(!run(client, "FT.AGGREGATE i * WITHCURSOR COUNT 1").is_error());
    assert_eq!(export(&cluster, &[]), exported);
    run(client, "FLUSHALL");
    import(&cluster, &exported).ok();
    assert_eq!(run(client, "FT.SEARCH i cheval LIMIT 0 0"), Reply::Array(vec![Reply::Integer(2)]));
}

#[test]
fn vectors_and_aliases_come_along_and_an_alias_of_another_index_stays() {
    let cluster = cluster_of(redis_stack(), 1);
    let (client, path) = (&mut cluster.redis_client(1), save(&cluster, "out", b""));
    assert_eq!(import(&cluster, SNAPSHOT).assert_exit(1).document()["search_indexes"], 2);
    let exported = export(&cluster, &[]);
    run(client, "FLUSHALL");
    for _ in 0..2 {
        import(&cluster, &exported).ok();
    }
    let printed = cluster.run(["export", &path, "--format", "rdb", "-o", "json", "--allow-loss", "indexes"]);
    let printed = printed.ok().document();
    let [homes, vectors, alias] = [0, 2, 3].map(|number| line(COMMANDS, number));
    assert_eq!(printed["index_commands"], json!(["SELECT 0", homes, "SELECT 0", vectors, alias]));
    assert_eq!(printed["left_out"].as_array().map(Vec::len), Some(2));

    assert_eq!(run(client, "FT.ALIASUPDATE near homes"), Reply::ok());
    let before = export(&cluster, &[]);
    assert_eq!(import(&cluster, &exported).assert_exit(1).document()["index_commands"], json!(["SELECT 0", alias]));
    assert_eq!(export(&cluster, &[]), before);
}

#[test]
fn every_index_that_is_left_out_has_its_commands_and_invalid_lines_are_refused() {
    let cluster = cluster(1);
    let index = |n| json!({ "$type": "search_index", "name": format!("i{n}"), "arguments": ["SCHEMA", "t", "TAG"] });
    // A repeated index, as from each shard of a cluster, is named once.
    let many = import(&cluster, (0..60).map(|n| index(n % 30).to_string()).collect::<String>()).assert_exit(1);
    assert_eq!(many.stderr.matches("SCHEMA t TAG").count(), 30);
    import(&cluster, SNAPSHOT).assert_exit(1).assert_stderr([0, 1, 2, 3].map(|number| line(COMMANDS, number)));
    for field in ["name", "arguments", "aliases", "database"] {
        let mut invalid = index(0);
        invalid[field] = json!([[]]);
        let refused = import(&cluster, invalid.to_string()).assert_exit(1).assert_stderr([field]);
        assert_eq!(refused.document()["refused"], 1);
    }
}

#[test]
#[ignore = "needs outside programs"]
fn outside_a_move_follows_the_changes_of_indexes_and_prints_those_that_the_cluster_refuses() {
    let cluster = cluster_of(redis_stack(), 1);
    let client = &mut cluster.redis_client(1);
    // Under these names, a server without RediSearch replicates what RediSearch does.
    let renamed = "--rename-command LPUSH FT._CREATEIFNX --rename-command UNLINK FT._DROPINDEXIFX \
        --rename-command SADD UNHEARD";
    let mut source = Source::any(&renamed.split(' ').collect::<Vec<_>>());
    run(client, CREATE_USERS);
    let import = follow(&cluster, &source.url(), &[]);
    for name in ["same", "other"] {
        assert_eq!(run(client, &format!("FT.CREATE {name} SCHEMA t TAG")), Reply::ok());
    }
    source.run("FT._CREATEIFNX same SCHEMA t TAG SEPARATOR ,; FT._CREATEIFNX other SCHEMA t TEXT");
    source.run("FT._CREATEIFNX odd SCHEMA t GEOSHAPE; FT._DROPINDEXIFX odd _FORCEKEEPDOCS");
    source.run("MULTI; UNHEARD k v; FT._CREATEIFNX homes SCHEMA city TAG; HSET h:1 city Rome; EXEC");
    source.run("DEL same other homes");
    import.signal("USR1");
    let result = import.finish().assert_exit(1).assert_stderr(["replaced the search index users", CREATE_USERS]);
    let commands = json!(["SELECT 0", "FT.CREATE other SCHEMA t TEXT", "SELECT 0", "FT.CREATE odd SCHEMA t GEOSHAPE"]);
    assert_eq!(result.documents().pop().expect("there is a summary")["index_commands"], commands);
    assert_finds_the_home(&cluster);
}

#[test]
#[ignore = "needs outside programs"]
fn outside_a_move_that_removes_an_index_of_the_cluster_needs_a_flag() {
    let (cluster, mut source) = (cluster_of(redis_stack(), 1), Source::any(&[]));
    for (flag, exit) in [("--quiet", 1), ("--replace", 0), ("--allow-loss=indexes", 0)] {
        assert_eq!(run(&mut cluster.redis_client(1), CREATE_USERS), Reply::ok());
        let moved = cluster.run(["import", "--from", &source.url(), "--follow", "--switch", flag]);
        moved.assert_exit(exit).assert_stderr([CREATE_USERS]);
        source.run("CLIENT UNPAUSE");
    }
}
