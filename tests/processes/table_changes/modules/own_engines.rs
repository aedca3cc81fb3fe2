//! No upgrade between the engines of this project warns without cause.

use super::App;
use crate::OUTBOARD;
use crate::redis::finding::text;
use crate::releases::{built_redis, unpacked};
use crate::stack::redis_stack;
use outboard_tests::Cluster;

/// Scripts and every type of key.
const LOAD: &str = "EVAL return(redis.call('incr','n')) 0; EVAL return(#) 0; FCALL count 0; SET s# # EX 600; \
    HSET h:# city Oslo; HEXPIRE h:# 600 FIELDS 1 city; HSET hash f# #; RPUSH list # #; LPOP list; SADD set m#; \
    ZADD zset # m#; ZPOPMIN none; XADD log MAXLEN 500 * n #; XREADGROUP GROUP g c COUNT 1 STREAMS log >; \
    XAUTOCLAIM log g d 0 0 COUNT 1; PFADD seen #; SETBIT bits # 1; GEOADD map 10 59 p#; DEL s#; HGETALL h:#";
const LIBRARY: &str = "#!lua name=own\nredis.register_function('count', function() return redis.call('incr', 'f') end)";

fn start(engine: &[u8]) -> App {
    let mut app = App::with_engine(Cluster::create(OUTBOARD, 1), engine);
    // The first release of `redis` has no functions.
    app.redis.call(["FUNCTION", "LOAD", LIBRARY]);
    app.call("XGROUP CREATE log g 0 MKSTREAM");
    app
}

#[track_caller]
fn assert_quiet_upgrade(app: &mut App, target: &str, load: &str) {
    let upgraded = app.run_under_load(&format!("engine upgrade {target} --trial 3s -o json"), load).ok();
    let document = upgraded.document();
    assert_eq!(document["warnings"], serde_json::json!([]));
    assert_ne!(document["trial"]["commands"], 0);
    let logged = app.cluster.log(1);
    assert!(!logged.contains("LAYOUT"), "{logged}");
}

#[test]
fn each_released_redis_agrees_with_the_present_one() {
    for release in ["e7a8f6e", "7c94ccb", "7c4f287"] {
        assert_quiet_upgrade(&mut start(&built_redis(release)), "redis", LOAD);
    }
}

#[test]
fn a_released_search_index_is_neither_rebuilt_nor_named_by_number() {
    let mut app = start(&unpacked("7c4f287", "redis-stack.wasm.gz"));
    app.call("FT.CREATE homes PREFIX 1 h: SCHEMA city TAG; FT.CREATE docs ON JSON SCHEMA $.n AS n NUMERIC");
    app.call("HSET h:first city Rome; JSON.SET doc $ {\"n\":0}");
    let scanned = |app: &App| {
        let listed = app.run("trigger list -o json").ok().document()["triggers"].take();
        [0, 1].map(|at| listed[at]["scanned"].as_u64().filter(|_| listed[at]["state"] == "caught_up"))
    };
    let assert_export = |app: &App| {
        let export = app.run("export -").ok();
        assert!(!export.stderr.contains("left out"), "{}", export.stderr);
        for arguments in [
            r#"["ON","HASH","PREFIX","1","h:","SCHEMA","city","TAG"]"#,
            r#"["ON","JSON","SCHEMA","$.n","AS","n","NUMERIC"]"#,
        ] {
            assert!(export.text().contains(arguments), "{export}");
        }
    };
    let before = scanned(&app);
    assert_eq!(before[1], Some(0));
    assert_export(&app);
    let load = format!("{LOAD}; JSON.SET doc $.n #; FT.SEARCH homes @city:{{Rome}}");
    assert_quiet_upgrade(&mut app, redis_stack(), &load);
    assert_eq!(scanned(&app), before);
    assert_export(&app);
    app.run("engine rollback --strict").ok();
    assert_eq!(scanned(&app), before);

    app.run("trigger rebuild search homes").ok();
    assert_eq!(app.settled("FT.SEARCH homes @city:{Rome} NOCONTENT"), "1 h:first");
    assert!(scanned(&app)[0] == before[0] && scanned(&app)[1] > Some(0));

    let removal = "redis --allow-removed FT.CREATE,FT.SEARCH,JSON.SET";
    let planned = app.run(&format!("engine upgrade {removal} --dry-run")).ok();
    assert!(planned.text().contains("1 key of the type ReJSON-RL (\"doc\" in database 0) would stay"), "{planned}");
    assert_quiet_upgrade(&mut app, removal, LOAD);
    assert_quiet_upgrade(&mut app, redis_stack(), LOAD);
}

#[test]
fn a_released_search_index_answers_through_an_upgrade_and_only_a_new_index_ends_the_way_back() {
    const SEARCH: &str = "FT.SEARCH old cat NOCONTENT LIMIT 0 2";
    let released = unpacked("7c4f287", "redis-stack.wasm.gz");
    let mut app = start(&released);
    app.call("FT.CREATE old PREFIX 1 d: SCHEMA t TEXT; HSET d:long t cats,and,dogs,and,birds; HSET d:short t cat");
    (0..600).for_each(|number| drop(app.call(&format!("HSET d:{number} t cat,dog"))));
    let (upgrade, mut reader) = (format!("engine upgrade {} --trial 0s", redis_stack()), app.cluster.redis_client(1));
    std::thread::scope(|scope| {
        let upgrading = scope.spawn(|| app.run(&upgrade).ok());
        while !upgrading.is_finished() {
            assert_eq!(text(&reader.call(SEARCH.split(' '))), "602 d:long d:short");
            std::thread::sleep(std::time::Duration::from_millis(20));
        }
    });
    assert_eq!(app.call(&format!("DEL d:7; HSET d:8 t fish; {SEARCH}")), "600 d:long d:short");
    assert_eq!(app.call("FT.CREATE old SCHEMA t TEXT"), "Index already exists");
    app.run("engine rollback --strict").ok();
    assert_eq!(app.call(&format!("DEL d:8 d:9; {SEARCH}")), "599 d:long d:short");

    app.run(&upgrade).ok();
    app.call("FT.CREATE new PREFIX 1 d: SCHEMA t TEXT NOSTEM");
    assert_eq!(app.settled("FT.SEARCH new cat NOCONTENT LIMIT 0 1"), "598 d:short");
    app.run("engine rollback").assert_exit(7).assert_stderr(["search/2"]);
    let downgrade = format!("engine upgrade {} --trial 0s", app.cluster.engine_file("released", &released));
    app.run(&downgrade).assert_exit(7).assert_stderr(["search/2"]);
    // An engine without the module is no way around that.
    app.run("engine upgrade redis --trial 0s --allow-removed FT.CREATE,FT.SEARCH").ok();
    app.run(&downgrade).assert_exit(7).assert_stderr(["search/2"]);
    app.run(&upgrade).ok();
    assert_eq!(app.settled("FT.SEARCH new cat NOCONTENT LIMIT 0 1"), "598 d:short");
}
