//! What operators do, and what they are refused.

use super::{expect, records, summary};
use crate::OUTBOARD;
use outboard_tests::{Cluster, utf8};

#[test]
fn changes_and_copies_are_recorded_and_outlive_the_node_that_has_received_them() {
    let mut cluster = Cluster::start_with(OUTBOARD, 3, "kv-basic");
    assert!(records(&cluster).is_empty());
    cluster.make_leader(1);
    let (backup, follower) = (cluster.folder().join("saved"), cluster.address(3));
    for (line, record) in [
        ("engine upgrade kv --trial 0s", "engine push kv *: ok"),
        ("engine status", "engine upgrade kv *: ok"),
        ("call FLUSHALL", "FLUSHALL: ok"),
        ("engine rollback", "engine rollback kv-basic *: ok"),
        ("limits set arguments 100000", "limits set arguments 100000: ok"),
        ("limits reset arguments", "limits reset arguments: ok"),
        ("token create --client backup", "token create t-* backup: ok"),
        ("client role nobody reader", "client role nobody reader: failed"),
        ("export -", "export: ok"),
        (&format!("backup save {}", utf8(&backup)), "backup save: ok"),
    ] {
        let result = cluster.run(format!("{line} --endpoint {follower}").split(' '));
        assert_eq!(result.code == Some(0), record.ends_with("ok"), "{result}");
        let record = expect(&cluster, &format!("client admin: {record}"));
        assert!(
            record["from"].as_str().is_some_and(|from| from.starts_with("127.")) && record["node"] == "n3",
            "{record}"
        );
    }
    let before = records(&cluster);
    cluster.kill(3);
    cluster.run(["member", "remove", "n3", "--dry-run"]).ok();
    cluster.run(["member", "remove", "n3"]).ok();
    expect(&cluster, "membership n3 removed: ok");
    cluster.kill_all();
    [1, 2].into_iter().for_each(|node| cluster.start_node(node));
    let mut after = records(&cluster);
    let removal = Vec::from_iter(after.split_off(before.len()).iter().map(summary));
    assert_eq!(removal, ["client admin: member remove n3: started", "cluster: membership n3 removed: ok"]);
    assert_eq!(after, before);

    let restored = records(&crate::fixtures::restore(&backup));
    assert_eq!((&restored[0]["action"], &restored[0]["details"][0]), (&"backup restore".into(), &before[0]["cluster"]));
}

#[test]
fn the_life_of_a_client_is_recorded_with_what_it_was_refused() {
    let cluster = Cluster::start_with(OUTBOARD, 1, "kv");
    let (token, context) = (cluster.folder().join("token"), cluster.folder().join("ana.toml"));
    let created = cluster.run(["token", "create", "--client", "reader"]).ok();
    std::fs::write(&token, created.text()).expect("a file");
    let id = expect(&cluster, "client admin: token create t-* reader: ok")["details"][0].take();
    let id = id.as_str().expect("a text");
    let ana = |line: &str| cluster.program().run(["--context", utf8(&context)].into_iter().chain(line.split(' ')));
    let join = format!("join {} --token-file {} --name ana", cluster.address(1), utf8(&token));
    ana(&join).ok();
    expect(&cluster, &format!("token {id}: join client ana: ok"));
    for (line, action) in [
        ("call FLUSHALL", "FLUSHALL"),
        ("client role ana admin", "client role ana admin"),
        ("backup save -", "backup save"),
        ("engine push kv-basic", "engine push"),
        ("trigger rebuild search", "trigger rebuild search"),
        ("redis acl setuser mine on", "acl"),
    ] {
        ana(line).assert_stderr(["may not"]);
        expect(&cluster, &format!("client ana: {action}: denied"));
    }
    ana("audit").assert_stderr(["may not read the audit trail"]);
    for line in ["client role ana writer", "client revoke ana", &format!("token revoke {id}")] {
        cluster.run(line.split(' ')).ok();
        expect(&cluster, &format!("client admin: {line}: ok"));
    }
    ana("status").assert_stderr(["revoked"]);
    expect(&cluster, "client ana: login revoked-certificate: denied");
    std::fs::remove_file(&context).expect("it exists");
    ana(&join).assert_stderr(["unknown token"]);
    expect(&cluster, "unknown: login token: denied");
}

#[test]
fn the_trail_begins_when_the_last_member_is_upgraded() {
    let mut cluster = Cluster::create(OUTBOARD, 2).with_engine("kv");
    cluster.set_environment(2, vec![("TEST_FORMAT_LEVEL".into(), "6".into())]);
    cluster.start_all();
    cluster.run(["call", "FLUSHALL"]).ok();
    cluster.run(["token", "create"]).ok();
    cluster.run(["audit"]).assert_exit(2).assert_stderr(["no audit trail yet", "upgrade all members"]);
    cluster.terminate(2);
    cluster.set_environment(2, Vec::new());
    cluster.start_node(2);
    assert!(records(&cluster).is_empty());
    cluster.run(["call", "FLUSHALL"]).ok();
    assert_eq!(expect(&cluster, "client admin: FLUSHALL: ok")["number"], 1);
}
