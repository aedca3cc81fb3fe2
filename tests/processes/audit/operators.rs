//! What operators do.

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
    // The backup has the trail up to its own start.
    let restore = restored.iter().position(|record| record["action"] == "backup restore").expect("it is recorded");
    assert_eq!(restored[restore]["details"][0], before[0]["cluster"]);
    assert!(restored[..restore].iter().any(|record| record["action"] == "export"));
    assert!(restored[..restore].iter().map(summary).eq(before[..restore].iter().map(summary)));
}
