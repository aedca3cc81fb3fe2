//! An archive is written under random faults of the store and of its followers, and then damaged.
//! Whatever it restores must equal a model of the acknowledged writes.
//!
//! The seed selects the writes and the faults. Their timing differs from run to run.
#![allow(clippy::print_stdout, reason = "a failed test shows its seed and its steps")]

mod health;

use super::faults::{Fault, Operation, transient};
use super::seaweed::{download, names};
use super::site::{ARCHIVE, PREFIX, Site, number, wait_for_word};
use crate::OUTBOARD;
use outboard_objects::Store;
use outboard_sim::random::Random;
use outboard_tests::{Cluster, Redis, Reply, Running, wait_for};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::path::Path;

const KEEP_MS: u64 = 8_000;

/// A state of the cluster between two writes.
struct Moment {
    index: u64,
    records: BTreeMap<String, String>,
}

struct Run {
    site: Site,
    cluster: Cluster,
    client: Redis,
    random: Random,
    moments: Vec<Moment>,
}

#[derive(Clone, Copy, Debug)]
enum Mishap {
    Killed,
    /// The follower wakes up after another has taken its place.
    Suspended,
    /// A second follower starts beside the first.
    Doubled,
}

impl Run {
    fn start(site: Site, seed: u64) -> Run {
        // Each restore compiles the engine, and this is the smallest.
        let cluster = Cluster::create(OUTBOARD, 1).with_engine("kv-basic").with_redis().started();
        site.join(&cluster, "backup");
        let mut faults = Random::of(seed, "faults");
        site.proxy.set(move |operation, _| match faults.below(100) {
            0..20 => Some(transient(&mut faults, operation)),
            20..25 if operation == Operation::Put => Some(Fault::Late(faults.below(2_000))),
            _ => None,
        });
        Run { site, client: cluster.redis_client(1), cluster, random: Random::new(seed), moments: Vec::new() }
    }

    /// Writes new keys, which reveal a lost entry, and old keys, which reveal a wrong order.
    fn write(&mut self) {
        let mut records = self.moments.last().map_or(BTreeMap::new(), |moment| moment.records.clone());
        for _ in 0..self.random.between(1, 8) {
            for key in [self.random.below(30), self.random.number()] {
                let (key, value) = (format!("key-{key}"), self.random.number().to_string());
                assert_eq!(self.client.call(["SET", &key, &value]), Reply::ok());
                records.insert(key, value);
            }
        }
        self.moments.push(Moment { index: self.cluster.status().commit(), records });
    }

    fn write_a_while(&mut self) {
        let count = self.moments.len() + self.random.between(3, 20) as usize;
        self.write_until("writes", |run| run.moments.len() >= count);
    }

    fn write_until(&mut self, what: &str, mut is_done: impl FnMut(&Run) -> bool) {
        wait_for(what, || {
            self.write();
            is_done(self).then_some(())
        });
    }

    fn follow(&mut self) -> Running {
        let mut follower =
            self.site.write(&["follow", ARCHIVE, "--keep", &format!("{KEEP_MS}ms"), "--base-every", "4s"]);
        self.write();
        wait_for_word(&mut follower, "following");
        follower
    }

    /// Writes the archive until retention has deleted its first base.
    fn archive(&mut self, mishaps: usize) {
        let (bucket, mut follower, mut rivals) = (self.site.store.bucket(PREFIX), self.follow(), Vec::new());
        let first_base = wait_for("a base", || names(&bucket).into_iter().find(|name| name.ends_with(".base")));
        let all = [Mishap::Killed, Mishap::Suspended, Mishap::Doubled];
        for mishap in all.into_iter().cycle().skip(self.random.below(3) as usize).take(mishaps) {
            self.write_a_while();
            assert!(follower.is_running(), "the newest follower has ended");
            match mishap {
                Mishap::Killed => follower.signal("KILL"),
                Mishap::Suspended => follower.signal("STOP"),
                Mishap::Doubled => {}
            }
            let rival = std::mem::replace(&mut follower, self.follow());
            self.write_a_while();
            rival.signal("CONT");
            rivals.push(rival);
        }
        // No late write may replace the last head, which proves where the log ends.
        self.site.proxy.disturb(self.random.number(), 20);
        self.write_until("retention", |run| {
            !run.site.proxy.has_late_requests() && !names(&bucket).contains(&first_base)
        });
        self.write();
        self.site.wait_for_entry(self.moments.last().expect("a moment").index);
        for rival in rivals {
            rival.signal("KILL");
            let result = rival.finish();
            assert_eq!(result.code, None, "a displaced follower stands by: {result}");
        }
        follower.signal("TERM");
        follower.finish().ok();
        assert_eq!(bucket.unfinished(), Ok(Vec::new()));
    }

    /// Restores moments through the faults, and returns their indexes and content hashes.
    fn check_intact(&mut self) -> [(u64, Value); 5] {
        let verified = self.site.read(&["verify", ARCHIVE, "--allow-stale"]).ok().document();
        let [span] = &verified["spans"].as_array().expect("a list")[..] else { panic!("{verified}") };
        assert_eq!(verified["flaws"], json!([]));
        assert!(number(&span["last"]["time_ms"]) - number(&span["first"]["time_ms"]) >= KEEP_MS, "{verified}");
        self.moments.retain(|moment| moment.index >= number(&span["first"]["index"]));
        let newest = self.moments.last().expect("a moment");
        let mut any = || self.random.pick(&self.moments);
        [&self.moments[0], any(), any(), any(), newest].map(|moment| {
            let (content, exported) = self.site.revive(moment.index, outboard_embedded::KV_BASIC);
            assert!(moment.records == records_of(&exported), "entry {}", moment.index);
            (moment.index, content)
        })
    }

    /// Damages one object at a time, and repairs it afterwards.
    fn check_damaged(&mut self, checked: &[(u64, Value)], rounds: usize) {
        self.site.proxy.set(|_, _| None);
        let (bucket, dir) = (self.site.store.bucket(PREFIX), self.site.path("damaged"));
        let all = names(&bucket);
        let data: Vec<&String> = all.iter().filter(|name| !name.starts_with("head")).collect();
        for round in 0..rounds {
            let name = if self.random.percent(20) { self.random.pick(&all) } else { *self.random.pick(&data) };
            let intact = download(&bucket, name, 0);
            let at = self.random.below(intact.len() as u64) as usize;
            let put = |bytes: &[u8]| bucket.put(name, bytes);
            let (how, damaged) = match round % 4 {
                0 => ("removed", bucket.delete(std::slice::from_ref(name))),
                1 => ("cut", put(&intact[..at])),
                2 => ("changed", put(&[&intact[..at], &[!intact[at]], &intact[at + 1..]].concat())),
                _ => ("replaced", put(&download(&bucket, self.random.pick(&data).as_str(), 0))),
            };
            damaged.expect("the store works");
            let verified = self.site.read(&["verify", ARCHIVE, "--allow-stale"]);
            let case = format!("{name} is {how} (byte {at}) among {all:#?}: {verified}");
            assert!(matches!(verified.code, Some(0 | 6 | 8)), "{case}");
            let spans = if verified.code == Some(0) { verified.document()["spans"].clone() } else { json!([]) };
            let (any, newest) = (self.random.pick(checked), checked.last().expect("a moment"));
            for ((index, content), until) in [(any, &["--until", &any.0.to_string()][..]), (newest, &[])] {
                let restored = self.site.read(&[&["restore", ARCHIVE, "--data-dir", &dir], until].concat());
                if restored.code == Some(0) {
                    assert_eq!(restored.document()["content"], *content, "{case}{restored}");
                    std::fs::remove_dir_all(&dir).expect("the directory can be deleted");
                    continue;
                }
                let covers =
                    |span: &Value| (number(&span["first"]["index"])..=number(&span["last"]["index"])).contains(index);
                assert!(!spans.as_array().expect("a list").iter().any(covers), "{case}{restored}");
                assert!(matches!(restored.code, Some(2 | 6 | 8)) && !Path::new(&dir).exists(), "{case}{restored}");
            }
            put(&intact).expect("the store works");
        }
    }
}

fn records_of(exported: &[Value]) -> BTreeMap<String, String> {
    let text = |value: &Value| value["utf8"].as_str().expect("text").to_owned();
    exported.iter().map(|line| (text(&line["key"]), text(&line["value"]))).collect()
}

fn further_seeds() -> impl Iterator<Item = u64> {
    let seeds = std::env::var("OBJECTS_SEEDS").unwrap_or_else(|_| "3 4 5 6 7 8".to_owned());
    let seeds: Vec<u64> = seeds.split(' ').map(|seed| seed.parse().expect("a number")).collect();
    seeds.into_iter().inspect(|seed| println!("OBJECTS_SEEDS={seed}"))
}

fn run(site: Site, seed: u64, rounds: usize) {
    let mut run = Run::start(site, seed);
    run.archive(rounds);
    let checked = run.check_intact();
    assert!(run.site.proxy.faults() >= 10);
    run.check_damaged(&checked, rounds);
}

#[test]
#[ignore = "needs outside programs"]
fn outside_a_plain_archive_restores_rightly_after_random_faults() {
    run(Site::plain(), 2, 4);
}

#[test]
#[ignore = "needs outside programs"]
fn outside_an_encrypted_archive_restores_rightly_after_random_faults() {
    run(Site::encrypted(), 1, 4);
}

#[test]
#[ignore = "a long run"]
fn further_archives_restore_rightly_after_random_faults_manually() {
    for seed in further_seeds() {
        run(if seed % 2 == 0 { Site::plain() } else { Site::encrypted() }, seed, 12);
    }
}

#[test]
#[ignore = "a long run"]
fn a_follower_outlasts_an_outage_and_merges_objects_under_faults_manually() {
    let mut run = Run::start(Site::encrypted(), 1);
    let (bucket, mut follower) = (run.site.store.bucket(PREFIX), run.site.write(&["follow", ARCHIVE]));
    wait_for_word(&mut follower, "base");
    // One request gives up after about 15 attempts.
    run.site.proxy.set(|_, _| Some(Fault::Reset));
    let faults = run.site.proxy.faults() + 40;
    run.write_until("the outage", |run| run.site.proxy.faults() >= faults);
    run.site.proxy.disturb(1, 20);
    for count in [20, 40, 60] {
        run.write_until("more objects", |_| names(&bucket).len() >= count);
    }
    run.write_until("a merge", |_| names(&bucket).len() < 40);
    run.site.wait_for_entry(run.moments.last().unwrap().index);
    run.check_intact();
}
