//! Stores that are full or slow, or that refuse stale keys. None of it needs an operator.

use super::commands::filled;
use super::faults::{Fault, Operation, noise};
use super::seaweed::{SECRET, names, variables};
use super::site::{ARCHIVE, PREFIX, Site, wait_for_word};
use crate::OUTBOARD;
use crate::archives::health::{QUICK, wait_for_status};
use crate::archives::nodes::{archived, writer_of};
use crate::archives::present;
use outboard_sim::random::Random;
use outboard_tests::{Cluster, MemoryWatch, Reply, wait_for, write_file};
use std::time::{Duration, Instant};

#[test]
#[ignore = "needs outside programs"]
fn outside_retention_frees_a_full_bucket_also_after_a_restart() {
    let mut site = Site::plain();
    site.program = site.program.with_variables(&[QUICK]);
    let cluster = filled(&site, 0);
    let bucket = site.store.bucket(PREFIX);
    let bases = || Vec::from_iter(names(&bucket).into_iter().filter(|name| name.ends_with(".base")));
    let follower = site.write(&["follow", ARCHIVE, "--base-every", "1s"]);
    wait_for("three bases", || cluster.run(["put", "k", "v"]).code.filter(|_| bases().len() >= 3));
    let (oldest, listed) = (bases().remove(0), bucket.clone());
    site.proxy.set(move |operation, _| {
        (operation == Operation::Put && names(&listed).contains(&oldest)).then_some(Fault::Refuse(403, "QuotaExceeded"))
    });
    let status = wait_for_status(&cluster, 10, &["archive s3://backups/jobs  can restore only until", "QuotaExceeded"]);
    assert!(!status.text().to_lowercase().contains("key"), "{status}");
    drop(follower);
    // The second base ages out only while the archive stands still.
    let mut follower = site.write(&["follow", ARCHIVE, "--keep", "8s"]);
    wait_for_word(&mut follower, "following");
    assert!(archived(&cluster)["gap"].is_null());
}

#[test]
#[ignore = "needs outside programs"]
fn outside_a_follower_waits_for_keys_that_are_stale_at_its_start() {
    let mut site = Site::plain();
    let cluster = filled(&site, 0);
    let file = site.path("credentials");
    let keys =
        |id: &str| write_file(&file, format!("[default]\naws_access_key_id={id}\naws_secret_access_key={SECRET}\n"));
    keys("stale");
    let changes = [("AWS_ACCESS_KEY_ID", ""), ("AWS_SECRET_ACCESS_KEY", ""), ("AWS_SHARED_CREDENTIALS_FILE", &file)];
    site.program = site.program.with_variables(&changes);
    site.proxy.set(|_, request| request.head.contains("=stale").then_some(Fault::Refuse(400, "ExpiredToken")));
    let mut follower = site.write(&["follow", ARCHIVE]);
    wait_for_status(&cluster, 10, &["can restore nothing", "ExpiredToken"]);
    keys("writer");
    wait_for_word(&mut follower, "base");
    wait_for_status(&cluster, 0, &[]);
}

#[test]
#[ignore = "needs outside programs"]
fn outside_a_backup_outlasts_a_slow_minute_of_the_store_with_several_parts_in_flight() {
    let site = Site::plain();
    // The buffers between the node and the store hold less.
    let cluster = filled(&site, 96);
    let mut end = None;
    site.proxy.set(move |operation, _| {
        let left =
            || end.get_or_insert_with(|| Instant::now() + Duration::from_secs(75)).duration_since(Instant::now());
        (operation == Operation::Part)
            .then(left)
            .filter(|left| !left.is_zero())
            .map(|it| Fault::Delay(it.as_millis() as u64))
    });
    let saved = site.write(&["save", "s3://backups/slow.obk", "--timeout", "10m"]);
    saved.finish_within(Duration::from_secs(240)).ok();
    assert_eq!((site.proxy.faults(), site.proxy.take_requests()[&Operation::Part]), (5, 13));
    assert_eq!(site.read(&["verify", "s3://backups/slow.obk"]).ok().document()["content"], present(&cluster).1);
}

fn reach_store(cluster: &mut Cluster, node: usize, site: &Site, changes: &[(&str, &str)]) {
    let endpoint = format!("http://{}", site.proxy.address);
    let all = [&variables(&endpoint), changes].concat();
    cluster.set_environment(node, all.iter().map(|&(name, value)| (name.to_owned(), value.to_owned())).collect());
}

#[test]
#[ignore = "needs outside programs"]
fn outside_a_node_that_the_store_refuses_leaves_the_archive_to_another() {
    let site = Site::plain();
    let mut cluster = Cluster::create(OUTBOARD, 3).with_arguments(["--archive", ARCHIVE, "--archive-max-lag", "5s"]);
    for node in cluster.all() {
        reach_store(&mut cluster, node, &site, &[("AWS_ACCESS_KEY_ID", "reader")]);
    }
    cluster.start_all();
    wait_for_status(&cluster, 10, &["can restore nothing", "s3:PutObject"]);
    cluster.terminate(3);
    reach_store(&mut cluster, 3, &site, &[]);
    cluster.start_node(3);
    assert_eq!(writer_of(&archived(&cluster)), 3);
}

#[test]
#[ignore = "needs outside programs"]
fn outside_a_node_takes_more_writes_than_its_memory_while_the_store_hangs_and_archives_them_later() {
    let site = Site::plain();
    let flags = ["--archive", ARCHIVE, "--archive-max-lag", "20s", "--memory", "512MiB", "--timeout", "5s"];
    let mut cluster = Cluster::create(OUTBOARD, 1).with_redis().with_arguments(flags);
    reach_store(&mut cluster, 1, &site, &[]);
    cluster.start_all();
    let first = archived(&cluster);
    let memory = MemoryWatch::start(&cluster);
    site.proxy.set(|_, _| Some(Fault::Stall));
    let mut client = cluster.redis_client(1);
    let value = noise(&mut Random::new(1), 512 << 10);
    for number in 0..1_100 {
        assert_eq!(client.call([b"SET", (number % 40).to_string().as_bytes(), &value]), Reply::ok());
    }
    wait_for_status(&cluster, 10, &["can restore only until"]);
    site.proxy.set(|_, _| None);
    cluster.run(["backup", "base", "--no-wait"]).ok();
    let last = wait_for("the base", || Some(archived(&cluster)).filter(|last| last["base"] != first["base"]));
    let peaks = memory.finish();
    println!("{peaks}");
    assert!(last["first"] == first["first"] && peaks.highest() < 512 << 20, "{last} {peaks}");
}
