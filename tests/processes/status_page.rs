//! What the status page and `outboard top` show about the data, the backups and the clients.

use crate::OUTBOARD;
use crate::monitoring::{get, with_pages};
use crate::redis::engine::run;
use outboard_client::{Client, Context, LogOffer, Options};
use outboard_tests::{Cluster, Redis, require_program, runtime, temp_dir, utf8, wait_for};
use outboard_wire::bulk::LogPoint;
use serde_json::{Value, json};
use std::cell::Cell;
use std::net::SocketAddr;
use std::process::Command;

/// Waits until the data of a page meets a condition.
fn view(page: SocketAddr, what: &str, is_met: impl Fn(&Value) -> bool) -> Value {
    wait_for(what, || serde_json::from_str(&get(page, "/status")?.1).ok().filter(&is_met))
}

fn archive_time_s(page: SocketAddr) -> Option<f64> {
    get(page, "/metrics")?.1.lines().find_map(|line| line.strip_prefix("outboard_archive_time_seconds ")?.parse().ok())
}

/// Starts three nodes that n1 leads. A client of n2 puts the word `canary` wherever it can.
fn used_cluster() -> (Cluster, Vec<SocketAddr>, Redis) {
    let (cluster, pages) = with_pages(Cluster::create(OUTBOARD, 3).with_engine("redis").with_redis());
    cluster.make_leader(1);
    let mut client = cluster.redis_client(2);
    let good = "CONFIG SET slowlog-log-slower-than 0 maxmemory 1gb,CLIENT SETNAME canary,MSET canary canary b 2,\
                SELECT 3,SET canary 1,SET canary 2,OBJECT ENCODING canary";
    good.split(',').for_each(|line| assert!(!run(&mut client, line).is_error(), "{line}"));
    let bad = "CANARY,OBJECT canary,LATENCY canary,AUTH canary canary,LPUSH canary 1";
    bad.split(',').for_each(|line| assert!(run(&mut client, line).is_error(), "{line}"));
    assert!(client.call(["EVAL", "return redis.error_reply('CANARY canary')", "0"]).is_error_of("CANARY"));
    view(pages[1], "the last command", |view| view["data"]["keys"] == 3 && view["errors"]["total"] == 6);
    (cluster, pages, client)
}

#[test]
fn a_follower_shows_the_data_and_its_own_commands_but_no_text_of_a_client() {
    let (mut cluster, pages, client) = used_cluster();
    let top = cluster.run(["top", &pages[1].to_string(), "-o", "json"]).ok();
    let (shown, address) = (top.document(), client.socket().local_addr().expect("it is connected"));
    assert!(!top.text().to_lowercase().contains("canary") && !top.text().contains(&address.to_string()), "{top}");
    let row = |group: &str, field: &str, name: &str| {
        let mut rows = shown[group]["list"].as_array().into_iter().flatten();
        rows.find(|row| row[field] == name).unwrap_or_else(|| panic!("{group} lacks {name}: {shown}"))
    };
    for group in ["commands", "slow_commands"] {
        assert_eq!(["SET", "OBJECT ENCODING"].map(|name| &row(group, "name", name)["calls"]), [2, 1]);
    }
    assert_eq!(["ERR", "WRONGTYPE", "other"].map(|code| &row("errors", "code", code)["count"]), [3, 1, 1]);
    assert!(shown["clients"]["connected"] == 1 && shown["data"]["bytes_max"] == 1 << 30, "{shown}");
    assert!(shown["data"]["bytes"].as_u64() > Some(0) && shown["memory"]["bytes"].as_u64() > Some(0), "{shown}");

    let leader = view(pages[0], "the leader's keys", |view| view["data"]["keys"] == 3 && view["commands"].is_object());
    assert_eq!(leader["commands"]["list"], json!([]), "the leader has no clients");
    view(pages[2], "the keys of n3", |view| view["data"]["keys"] == 3);
    let (_, metrics) = get(pages[2], "/metrics").expect("it responds");
    assert!(metrics.contains("outboard_read_duration_seconds_count 0\n"), "counting the keys is no read of a client");
    cluster.kill(1);
    cluster.kill(3);
    view(pages[1], "the keys without a leader", |view| view["leader"].is_null() && view["data"]["keys"] == 3);
}

#[test]
fn what_a_node_does_not_measure_is_left_out() {
    let (_cluster, pages) = with_pages(Cluster::create(OUTBOARD, 1).with_engine("kv-basic"));
    let shown = view(pages[0], "the size of the data", |view| view["data"]["bytes"].is_u64());
    for figure in "/data/keys /data/bytes_max /backup /archive /clients /commands /slow_commands".split(' ') {
        assert_eq!(shown.pointer(figure), None, "{figure}");
    }
}

#[test]
fn every_node_knows_the_ages_of_the_backup_and_the_archive_whichever_nodes_are_gone() {
    let (mut cluster, pages) = with_pages(Cluster::create(OUTBOARD, 3));
    cluster.make_leader(1);
    cluster.kill(3);
    cluster.run(["backup", "save", utf8(&cluster.folder().join("backup"))]).ok();
    for page in &pages[..2] {
        assert_eq!(view(*page, "the backup", |view| view["backup"]["is_old"] == false).get("archive"), None);
    }
    // n3 has missed the backup, and learns of it from the node that has not sent it.
    let sender = if cluster.dir(1).join("last-backup").exists() { 1 } else { 2 };
    cluster.kill(sender);
    cluster.start_node(3);
    view(pages[2], "the backup on n3", |view| view["backup"]["of"] == "cluster");

    let follower = cluster.spawn(["backup", "follow", utf8(&cluster.folder().join("archive"))]);
    for page in [pages[2 - sender], pages[2]] {
        let first = wait_for("the archive", || archive_time_s(page));
        wait_for("the archive of an idle cluster to advance", || archive_time_s(page).filter(|it| *it > first + 2.0));
    }
    follower.interrupt();
    follower.finish();
    view(pages[2], "the archive to age", |view| view["archive"]["age_ms"].as_u64() > Some(5_000));
    let file = cluster.dir(3).join("backup-times");
    wait_for("n3 to save both times", || std::fs::read_to_string(&file).ok().filter(|text| text.len() > 20));
    assert_eq!(cluster.terminate(3), Some(0));
    cluster.kill(3 - sender);
    cluster.start_node(3);
    view(pages[2], "both ages on a lone node", |view| view["backup"].is_object() && view["archive"].is_object());
}

#[test]
fn an_archive_is_as_old_as_what_its_follower_has_stored_and_not_what_it_has_received() {
    let (cluster, pages) = with_pages(Cluster::create(OUTBOARD, 1));
    cluster.run(["put", "k", "v"]).ok();
    let stored = Cell::new(LogPoint { index: 1, term: 1, time_ms: 5_000 });
    let context = Context::new(vec![cluster.address(1).to_string()], cluster.client_context().credentials);
    runtime().block_on(async {
        let options = Options { pinned: true, ..cluster.client_options() };
        let client = Client::connect_with(&context, options).await.expect("the node is up");
        let Ok(LogOffer::Entries(mut log)) = client.log_after(None).await else { panic!("the node sends its log") };
        let check = async {
            // An idle node sends a piece every second.
            for _ in 0..7 {
                log.next().await.expect("the node is up");
            }
            assert_eq!(archive_time_s(pages[0]), Some(5.0));
            for _ in 0..60 {
                let shown = view(pages[0], "the archive", |view| view["archive"].is_object());
                if shown["archive"]["is_old"] == false {
                    return;
                }
                let index = shown["members"][0]["status"]["applied"].as_u64().expect("an index");
                stored.set(LogPoint { index, ..stored.get() });
                log.next().await.expect("the node is up");
            }
            panic!("an archive with the newest entry is current, however old that entry is");
        };
        tokio::select! {
            never = client.report_archived(|| Some(stored.get())) => match never {},
            () = check => {}
        }
    });
}

#[test]
#[ignore = "needs outside programs"]
fn outside_a_browser_shows_the_data_of_a_real_cluster_and_no_text_of_a_client() {
    require_program("chromium", "chromium");
    let (cluster, pages, _client) = used_cluster();
    let _follower = cluster.spawn(["backup", "follow", utf8(&cluster.folder().join("archive"))]);
    view(pages[1], "both ages", |view| view["backup"].is_object() && view["archive"].is_object());
    // The node leaves the keys out if a busy machine delays their count.
    let page = wait_for("a page with the keys", || {
        let profile = temp_dir();
        let output = Command::new("chromium")
            .args(["--headless", "--no-sandbox", "--disable-gpu", "--no-first-run", "--disable-background-networking"])
            .args(["--disable-component-update", "--disable-sync", "--virtual-time-budget=3000", "--dump-dom"])
            .args([format!("--user-data-dir={}", profile.path().display()), format!("http://{}/", pages[1])])
            .output();
        String::from_utf8(output.expect("the browser runs").stdout).ok().filter(|page| page.contains(">Keys<"))
    });
    let (_, main) = page.split_once("<main>").expect("the page has this element");
    let (main, _) = main.split_once("</main>").expect("the element ends");
    let text = Vec::from_iter(main.split(['<', '>']).step_by(2).flat_map(str::split_whitespace)).join(" ");
    let expected = "of 1.0 GiB|Keys 3 in the copy on n2|ago taken|behind reaches|This node, n2 Memory|Redis clients 1|\
                    Errors 6|WRONGTYPE 1|Commands by time|Slow commands|OBJECT ENCODING 1|As seen by n2";
    expected.split('|').for_each(|part| assert!(text.contains(part), "{part} is not in {text}"));
    assert!(!page.to_lowercase().contains("canary") && !text.contains("NaN") && !text.contains("undefined"), "{text}");
}
