//! The cursors of FT.AGGREGATE, whose reads commit a write.

use super::acl::{create_boss, log_in};
use super::engine::run;
use super::finding::items;
use crate::OUTBOARD;
use crate::disks::occupy;
use outboard_tests::{Cluster, Redis, Reply, Tmpfs, wait_for};

const DOCUMENTS: usize = 300;
const PAGE_ROWS: usize = 3;
/// The number of reads in the pipeline during which the leader is killed.
const PIPELINED: usize = 60;

/// Adds the numbers of a page, and returns its cursor.
#[track_caller]
fn take_page(reply: Reply, numbers: &mut Vec<Reply>) -> i64 {
    let [rows, Reply::Integer(cursor)] = &items(reply)[..] else { panic!("no page") };
    for row in items(rows.clone()).split_off(1) {
        numbers.extend(items(row).pop());
    }
    *cursor
}

fn read_to_end(client: &mut Redis, mut cursor: i64, numbers: &mut Vec<Reply>) {
    while cursor != 0 {
        cursor = take_page(run(client, &format!("FT.CURSOR READ docs {cursor} COUNT 50")), numbers);
    }
}

#[test]
fn a_user_that_may_only_read_gets_each_row_once_while_the_leader_is_killed() {
    let mut cluster = Cluster::create(OUTBOARD, 3).with_engine(crate::redis_stack()).with_redis().started();
    create_boss(&cluster);
    let leader = cluster.leader();
    let follower = leader % 3 + 1;
    let mut boss = wait_for("the user", || log_in(&cluster, follower, "boss", "boss-secret"));
    let fill = format!("for n = 1, {DOCUMENTS} do redis.call('HSET', 'doc:' .. n, 'n', n) end");
    assert_eq!(run(&mut boss, "FT.CREATE docs PREFIX 1 doc: SCHEMA n NUMERIC"), Reply::ok());
    assert_eq!(boss.call(["EVAL", &fill, "0"]), Reply::Nil);
    assert_eq!(run(&mut boss, "ACL SETUSER ana on >p %R~doc* +@read +echo"), Reply::ok());
    assert_eq!(run(&mut boss, "ACL SETUSER ben on >p %R~docs +@read"), Reply::ok());
    let mut ana = wait_for("the user", || log_in(&cluster, follower, "ana", "p"));

    let mut streamed = Vec::new();
    let mut sorted = Vec::new();
    let aggregate = |steps: &str| format!("FT.AGGREGATE docs * {steps} WITHCURSOR COUNT {PAGE_ROWS}");
    let first_id = take_page(run(&mut ana, &aggregate("LOAD 1 n")), &mut streamed);
    let sorted_id = take_page(run(&mut ana, &aggregate("SORTBY 2 @n DESC MAX 999")), &mut sorted);
    assert!(run(&mut ana, "HOUSEKEEPING.FT.CURSOR-SWEEP docs").is_error_of("NOPERM"));
    assert_eq!(items(run(&mut boss, "COMMAND LIST FILTERBY PATTERN housekeeping*")), []);
    assert_ne!(run(&mut boss, &format!("ACL DRYRUN ben FT.CURSOR READ docs {first_id}")), Reply::ok());
    assert_eq!(run(&mut boss, &format!("ACL DRYRUN ana FT.CURSOR READ docs {first_id}")), Reply::ok());

    // The program moves the same cursor over the native protocol.
    let page = cluster.run(["call", "FT.CURSOR", "READ", "docs", &first_id.to_string()]).ok();
    assert!(page.text().contains("n => 4") && page.text().contains("n => 6"), "{page}");
    streamed.extend(["4", "5", "6"].map(Reply::bulk));

    let pipeline: String =
        (0..PIPELINED).map(|at| format!("FT.CURSOR READ docs {first_id}\r\nECHO {at}\r\n")).collect();
    ana.send(pipeline.as_bytes()).expect("it is sent");
    for at in 0..PIPELINED {
        if at == 2 {
            cluster.kill(leader);
        }
        let reply = ana.reply().expect("a reply");
        // Such a read has not moved the cursor.
        if !reply.is_error_of("TRYAGAIN") {
            take_page(reply, &mut streamed);
        }
        assert_eq!(ana.reply().expect("a reply"), Reply::bulk(at.to_string()));
    }
    wait_for("a new leader", || (run(&mut boss, "SET other 1") == Reply::ok()).then_some(()));

    read_to_end(&mut ana, first_id, &mut streamed);
    let mut elsewhere = wait_for("the user", || log_in(&cluster, follower % 3 + 1, "ana", "p"));
    read_to_end(&mut elsewhere, sorted_id, &mut sorted);
    let numbers = (1..=DOCUMENTS).map(|number| Reply::bulk(number.to_string()));
    assert_eq!(streamed, Vec::from_iter(numbers.clone()));
    assert_eq!(sorted, Vec::from_iter(numbers.rev()));
    let after_the_end = run(&mut ana, &format!("FT.CURSOR READ docs {first_id}"));
    assert_eq!(after_the_end, Reply::Error(format!("Cursor not found, id: {first_id}")));
}

#[test]
fn a_native_client_that_cannot_write_gets_all_rows_in_one_page() {
    let cluster = Cluster::start_with(OUTBOARD, 1, crate::redis_stack());
    for line in ["FT.CREATE docs SCHEMA n NUMERIC", "HSET a n 1", "HSET b n 2"] {
        cluster.run(["call"].into_iter().chain(line.split(' '))).ok();
    }
    let token = cluster.run(["token", "create", "--client", "reader"]).ok().text().to_owned();
    cluster.program().run(["join", &cluster.address(1).to_string(), &token, "-c", "reader"]).ok();

    let page = cluster.program().run("-c reader call FT.AGGREGATE docs * LOAD 1 n WITHCURSOR COUNT 1".split(' ')).ok();
    assert!(page.text().contains("n => 1") && page.text().contains("n => 2"), "{page}");
}

#[test]
fn a_search_with_a_cursor_works_on_a_full_disk() {
    let mut cluster = Cluster::create(OUTBOARD, 1).with_engine(crate::redis_stack()).with_redis().started();
    let mut client = cluster.redis_client(1);
    let fill = format!("for n = 1, {DOCUMENTS} do redis.call('HSET', 'doc:' .. n, 'n', n) end");
    assert_eq!(run(&mut client, "FT.CREATE docs PREFIX 1 doc: SCHEMA n NUMERIC"), Reply::ok());
    assert_eq!(client.call(["EVAL", &fill, "0"]), Reply::Nil);
    cluster.terminate(1);
    cluster = cluster.with_arguments(["--disk-reserve", "1000000GiB"]);
    cluster.start_all();
    cluster.wait_for_log(1, "writes can still add this much data");

    let (mut client, mut numbers) = (cluster.redis_client(1), Vec::new());
    let aggregate = format!("FT.AGGREGATE docs * SORTBY 2 @n ASC MAX 999 WITHCURSOR COUNT {PAGE_ROWS}");
    let cursor = take_page(run(&mut client, &aggregate), &mut numbers);
    read_to_end(&mut client, cursor, &mut numbers);
    assert_eq!(numbers, Vec::from_iter((1..=DOCUMENTS).map(|n| Reply::bulk(n.to_string()))));
}

#[test]
#[ignore = "needs outside programs"]
fn outside_cursors_work_on_a_full_disk_however_much_they_would_store() {
    let mut cluster = Cluster::create(OUTBOARD, 1).with_engine(crate::redis_stack()).with_redis();
    let disk = Tmpfs::mount(&cluster.folder().join("disk"), 512);
    cluster.move_dir(1, &disk.path().join("n1"));
    cluster.start_all();
    let mut client = cluster.redis_client(1);
    let fill = format!("for n = 1, {DOCUMENTS} do redis.call('HSET', 'doc:' .. n, 'n', n, 'pad', ARGV[1]) end");
    assert_eq!(run(&mut client, "FT.CREATE docs PREFIX 1 doc: SCHEMA n NUMERIC"), Reply::ok());
    assert_eq!(client.call(["EVAL", &fill, "0", &"p".repeat(1_500)]), Reply::Nil);
    occupy(&disk);
    cluster.wait_for_log(1, "writes can still add this much data");

    // The rows that these cursors would keep are several times the room of reads.
    let steps = format!("LOAD 2 pad n GROUPBY 2 @pad @n SORTBY 1 @n MAX 999 WITHCURSOR COUNT {PAGE_ROWS}");
    let open = |client: &mut Redis, options: &str| {
        let mut numbers = Vec::new();
        let cursor = take_page(run(client, &format!("FT.AGGREGATE docs * {steps}{options}")), &mut numbers);
        (cursor, numbers)
    };
    let mut cursors = Vec::from_iter((0..40).map(|_| open(&mut client, "")));
    assert!(cursors.iter().all(|(_, numbers)| numbers.len() == PAGE_ROWS));
    let native = format!("call FT.AGGREGATE docs * {}", steps.replace('@', "@@"));
    assert_eq!(cluster.run(native.split(' ')).ok().text().matches("n => ").count(), PAGE_ROWS);

    // Such a request cannot be stored, so all its rows come at once.
    cursors.push(open(&mut client, &format!(" PARAMS 2 unused {}", "u".repeat(900_000))));

    let expected = Vec::from_iter((1..=DOCUMENTS).map(|n| Reply::bulk(n.to_string())));
    for (cursor, mut numbers) in cursors.into_iter().rev().step_by(8) {
        read_to_end(&mut client, cursor, &mut numbers);
        assert_eq!(numbers, expected);
    }
}
