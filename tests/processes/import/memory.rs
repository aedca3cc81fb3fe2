//! An import takes at most 200 MiB of memory if no value has more than 17 MiB, and a bounded amount
//! whatever its input is. Where only the reading matters, a dry run spares the time for the writes.

use super::rdb::{file, key, length, string};
use super::redis_server::{NO_SNAPSHOT, Source};
use super::{gzip, save};
use crate::OUTBOARD;
use outboard_tests::{Cluster, CommandResult, TEST_TIMEOUT};
use std::time::{Duration, Instant};

const RESIDENT_KIB_MAX: u64 = 200 << 10;
/// The same for an input with longer values, which a cluster may accept.
const RESIDENT_KIB_MAX_IF_LONG: u64 = 1_300 << 10;
const MIB: usize = 1 << 20;

/// Runs an import, and checks the peak of its memory.
#[track_caller]
pub(super) fn import(cluster: &Cluster, arguments: &[&str]) -> CommandResult {
    import_within(RESIDENT_KIB_MAX, cluster, arguments)
}

#[track_caller]
fn import_within(kib_max: u64, cluster: &Cluster, arguments: &[&str]) -> CommandResult {
    let mut import = cluster.spawn(["import", "-o", "json"].iter().chain(arguments));
    let (mut peak_kib, deadline) = (0, Instant::now() + 3 * TEST_TIMEOUT);
    while import.is_running() && Instant::now() < deadline {
        // A process that is ending has no such line.
        let status = std::fs::read_to_string(format!("/proc/{}/status", import.pid())).unwrap_or_default();
        let kib =
            status.lines().find_map(|line| line.strip_prefix("VmHWM:")?.trim_end_matches("kB").trim().parse().ok());
        peak_kib = kib.unwrap_or(peak_kib);
        std::thread::sleep(Duration::from_millis(5));
    }
    assert!((1..=kib_max).contains(&peak_kib), "{arguments:?} took {peak_kib} KiB");
    import.finish()
}

#[track_caller]
fn check(cluster: &Cluster, name: &str, content: &[u8]) -> CommandResult {
    import(cluster, &[&save(cluster, name, content), "--dry-run"])
}

#[track_caller]
fn check_long(cluster: &Cluster, name: &str, content: &[u8]) -> CommandResult {
    import_within(RESIDENT_KIB_MAX_IF_LONG, cluster, &[&save(cluster, name, content), "--dry-run"])
}

#[test]
fn four_hundred_values_of_a_mebibyte_are_written() {
    let cluster = Cluster::start(OUTBOARD, 1);
    let value = gzip(&string(vec![b'v'; MIB]));
    let records = (0..400).flat_map(|number| [gzip(&key(0, &format!("k{number}"), &[])), value.clone()]);
    let content = [gzip(b"REDIS0004\xfe\0"), records.flatten().collect(), gzip(b"\xff")].concat();
    let imported = import(&cluster, &[&save(&cluster, "large.gz", &content), "--pipeline", "8192"]).ok();
    assert_eq!(imported.document()["records"], 400);
    assert_eq!(cluster.run(["call", "STRLEN", "k399"]).ok().text(), MIB.to_string());
}

#[test]
fn json_of_any_shape_is_read() {
    let cluster = Cluster::create(OUTBOARD, 1);
    let elements = r#"{"utf8":"abcdefghijklmnopqr"},"#.repeat(MIB / 2);
    let line = format!(r#"{{"$type":"list","key":"l","elements":[{elements}"x"]}}"#);
    assert_eq!(check(&cluster, "line", line.as_bytes()).ok().document()["bytes"], 9 * MIB + 2);
    let nested = format!(r#"{{"key":"k","value":[{}0]}}"#, r#"{"":0},"#.repeat(2 * MIB));
    check(&cluster, "nested", nested.as_bytes()).assert_exit(1).assert_stderr(["too many items"]);
    let item = format!(r#"{{"key":"YQ==","create_revision":2,"mod_revision":2,"value":"{}"}},"#, "QUFB".repeat(250));
    let etcd = format!(r#"{{"header":{{}},"kvs":[{}]}}"#, item.repeat(48_000));
    assert_eq!(check(&cluster, "etcd", etcd.as_bytes()).ok().document()["records"], 48_000);
    let longest = format!(r#"{{"key":"k","value":"\n{}"}}"#, "x".repeat(47 * MIB));
    assert_eq!(check_long(&cluster, "longest", longest.as_bytes()).ok().document()["bytes"], 47 * MIB + 2);
    let escaped = format!(r#"{{"key":"k","value":"{}"}}"#, r#"\u0000\"\\"#.repeat(4 * MIB));
    assert_eq!(check(&cluster, "escaped", escaped.as_bytes()).ok().document()["bytes"], 12 * MIB + 1);
    let name = "k".repeat(60_000);
    let open = |number| format!(r#"{{"$type":"set","key":"{name}{number}","more":true,"elements":[]}}"#);
    let open: String = (0..100).map(open).collect();
    check(&cluster, "open", open.as_bytes()).assert_exit(1).assert_stderr(["too many keys wait"]);
}

#[test]
fn what_expands_without_end_is_refused_or_read_in_parts() {
    let cluster = Cluster::create(OUTBOARD, 1);
    let bomb = |start: &[u8]| [gzip(start), gzip(&vec![b'x'; MIB]).repeat(1_400)].concat();
    check_long(&cluster, "a.gz", &bomb(b"k\t")).assert_exit(1).assert_stderr(["too long"]);
    check_long(&cluster, "a.csv.gz", &bomb(b"key,value\nk,\"")).assert_exit(1).assert_stderr(["never closed"]);
    check_long(&cluster, "a.gz", &bomb(b"{\"key\":\"")).assert_exit(1).assert_stderr(["ends too early"]);
    // Each reference repeats one byte 264 times.
    let compressed = [&b"\0x"[..], &b"\xe0\xff\0".repeat(MIB)].concat();
    let value = [vec![0xc3], length(compressed.len() as u64), length(264 * MIB as u64 + 1), compressed].concat();
    let snapshot = file("REDIS0011", &[key(0, "string", &[&value]), key(1, "list", &[b"\x01", &value])]);
    let checked = check(&cluster, "a.rdb", &snapshot).assert_exit(1).assert_stderr(["list: an element is longer"]);
    assert!(checked.document()["bytes"].as_u64() > Some(264 << 20));
}

#[test]
#[ignore = "needs outside programs"]
fn outside_a_collection_with_large_elements_is_read_from_a_server_and_from_its_snapshot() {
    let mut server = Source::any(&NO_SNAPSHOT);
    let cluster = Cluster::create(OUTBOARD, 1);
    let push = format!("RPUSH queue {}", "x".repeat(MIB));
    (0..250).for_each(|_| server.run(&push));
    for result in [import(&cluster, &["--from", &server.url(), "--dry-run"]), check(&cluster, "a", &server.snapshot())]
    {
        assert_eq!(result.ok().document()["bytes"], 250 * MIB + "queue".len());
    }
}
