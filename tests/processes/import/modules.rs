//! Keys of modules' types. `engines/redis/tests/redis/key_types/transfer.rs` has random ones.

use super::rdb::{file, key, length, string};
use super::round_trip::fetch;
use super::{save, unmarked};
use crate::redis::engine::{cluster, run};
use outboard_tests::{Reply, read_bytes};
use serde_json::json;

/// A JSON document, and a key with parts whose module no engine here has, as version 0.4.0 exports
/// them.
const EXPORTED: &str = include_str!("../../fixtures/exports/modules-0.4.0.jsonl");

/// The name `ReJSON-RL` with a version, one string, and the end.
fn document(version: u64, saved: &[u8]) -> Vec<u8> {
    [&length(0x45e2_5238_df91_2c00 | version)[..], b"\x05", &string(saved), b"\0"].concat()
}

#[test]
#[ignore = "slow"]
fn json_documents_come_from_an_rdb_file_and_return_to_one_and_other_keys_need_no_module() {
    let cluster = cluster(1);
    let indexes = [&[247][..], &length(0x7edf_e29d_d7b1_d014), b"\x02\x01\x02\x01\x05\x01i\0"].concat();
    let expiry = [&[252][..], &4_102_444_800_000u64.to_le_bytes()].concat();
    let ana = key(7, "user:1", &[&document(3, br#"{ "name": "Ana", "id": 9007199254740993 }"#)]);
    let ben = key(7, "user:2", &[&document(4, b"\xa1\x64name\x63Ben")]);
    let path = save(&cluster, "dump.rdb", &file("REDIS0012", &[indexes, expiry, ana, ben]));
    let import = |path: &str| cluster.run(["import", path, "-o", "json"]);
    let told = ["no module for the type ReJSON-RL", "outboard engine upgrade redis-stack", "FT.CREATE builds them"];
    assert_eq!(import(&path).assert_exit(1).assert_stderr(told).document()["skipped_types"], json!({ "ReJSON-RL": 2 }));
    let lines = save(&cluster, "keys.jsonl", EXPORTED.as_bytes());
    assert_eq!(import(&lines).assert_exit(1).document()["records"], 1);

    cluster.run(["engine", "upgrade", crate::redis_stack(), "--trial", "0", "--timeout", "200s"]).ok();
    let client = &mut cluster.redis_client(1);
    assert_eq!(run(client, "FT.CREATE users ON JSON SCHEMA $.name AS name TAG"), Reply::ok());
    assert_eq!(import(&path).assert_exit(1).assert_stderr(["FT.CREATE builds them"]).document()["records"], 2);
    let found = Reply::Array(vec![Reply::Integer(1), Reply::Bulk(b"user:2".into())]);
    assert_eq!(run(client, "FT.SEARCH users @name:{Ben} NOCONTENT"), found);
    assert_eq!(cluster.run(["get", "user:2"]).ok().text(), r#"{"name":"Ben"}"#);
    run(client, "DEL user:2");
    run(client, "FT.DROPINDEX users");
    let export = || unmarked(cluster.run(["export", "-", "--database", "0"]).ok().text());
    assert_eq!(export(), EXPORTED.trim_end());

    let before = read_bytes(&path);
    let refused = cluster.run(["export", &path, "--format", "rdb"]).assert_exit(1);
    refused.assert_stderr(["OB1014", "1 key of type bag", "--allow-loss types"]);
    assert!(read_bytes(&path) == before);
    assert!(fetch(&mut cluster.redis_client(1)).is_err_and(|error| error.contains("would lack keys of modules")));
    let exported = cluster.run(["export", &path, "--format", "rdb", "-o", "json", "--allow-loss", "types"]).ok();
    assert_eq!(exported.assert_stderr(["left out: 1 key of type bag"]).document()["records"], 1);
    let text = br#"{"name":"Ana","id":9007199254740993}"#;
    assert!(read_bytes(&path).windows(document(3, text).len()).any(|bytes| bytes == document(3, text)));
    run(client, "DEL user:1");
    import(&path).ok();
    assert_eq!(export(), EXPORTED.trim_end());
}

#[test]
#[ignore = "slow"]
fn long_filters_series_and_documents_go_to_an_rdb_file_and_come_back_in_pieces() {
    let cluster = cluster(1);
    cluster.run(["engine", "upgrade", crate::redis_stack(), "--trial", "0", "--timeout", "200s"]).ok();
    let client = &mut cluster.redis_client(1);
    let long_document = format!("JSON.SET document $ [{}1]", "123456,".repeat(100_000));
    let rule = "TS.CREATERULE series sums AGGREGATION sum 10";
    for line in ["BF.RESERVE filter 0.001 2000000", "TS.CREATE series", "TS.CREATE sums", rule, &long_document] {
        assert_eq!(run(client, line), Reply::ok());
    }
    run(client, "BF.MADD filter a b c");
    run(client, "TS.MADD series 1 5 series 2 7");
    let path = save(&cluster, "dump.rdb", b"");
    let export = || {
        let exported = cluster.run(["export", &path, "--format", "rdb", "-o", "json"]).ok();
        assert_eq!((&exported.document()["records"], &exported.document()["left_out"]), (&json!(4), &json!([])));
        read_bytes(&path)
    };
    let first = export();
    assert!(first.len() > 4_000_000);
    assert!(fetch(&mut cluster.redis_client(1)).is_ok_and(|file| file == first));
    run(client, "FLUSHALL");
    assert_eq!(cluster.run(["import", &path, "-o", "json"]).ok().document()["records"], 4);
    assert!(export() == first);
    assert_eq!(run(client, "BF.MEXISTS filter a d"), Reply::Array(vec![Reply::Integer(1), Reply::Integer(0)]));
    // The rule has kept its open bucket.
    run(client, "TS.ADD series 10 1");
    let sums = run(client, "TS.RANGE sums - + FILTER_BY_VALUE 12 12");
    assert!(matches!(&sums, Reply::Array(samples) if samples.len() == 1), "{sums:?}");

    let cuckoo = [&length(0x3016_e5a2_8982_1404)[..], b"\x02\x01\0"].concat();
    let path = save(&cluster, "cuckoo.rdb", &file("REDIS0012", &[key(7, "seen", &[&cuckoo])]));
    cluster.run(["import", &path]).assert_exit(1).assert_stderr(["seen, which has the type MBbloomCF (cuckoo filter)"]);
}
