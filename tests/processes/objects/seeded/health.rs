//! If `status` says healthy, the newest moment can be restored.
//!
//! The archive loses or withholds objects, its store fills, its keys change and its writers stop. Whenever the cluster
//! says healthy, the archive is restored with the present key alone. The result must equal the model at
//! a moment that is at most the maximum lag old. A loss that is younger than that may be unnoticed.

use super::Run;
use crate::OUTBOARD;
use crate::archives::nodes::writer_of;
use crate::encryption::{ANA, BEN, Key};
use crate::objects::faults::{Fault, Operation};
use crate::objects::seaweed::{names, variables};
use crate::objects::site::{ARCHIVE, PREFIX, Site, number};
use outboard_objects::Store;
use outboard_sim::random::Random;
use outboard_tests::{Cluster, Running, wait_for};
use std::time::{Duration, Instant};

const MAX_LAG: Duration = Duration::from_secs(6);

#[derive(Clone, Copy, Debug)]
enum Harm {
    LostSegment,
    LostBase,
    ColdBase,
    LostHeads,
    ChangedObject,
    EmptiedPrefix,
    FullStore,
    OtherKey,
    KilledWriter,
    SuspendedWriter,
}

const HARMS: [Harm; 10] = [
    Harm::LostSegment,
    Harm::LostBase,
    Harm::ColdBase,
    Harm::LostHeads,
    Harm::ChangedObject,
    Harm::EmptiedPrefix,
    Harm::FullStore,
    Harm::OtherKey,
    Harm::KilledWriter,
    Harm::SuspendedWriter,
];

enum Writers {
    Follower(Option<Running>),
    /// The learners 2 and 3, so that the voter acknowledges every write.
    Nodes,
}

struct Trial {
    run: Run,
    writers: Writers,
    key: &'static Key,
    /// When each moment of the run was acknowledged.
    written: Vec<Instant>,
    harmed: Instant,
    restores: usize,
}

impl Trial {
    fn start(seed: u64, writers: Writers) -> Trial {
        let site = Site::plain();
        let mut cluster = Cluster::create(OUTBOARD, 1).with_engine("kv-basic").with_redis().started();
        match writers {
            Writers::Follower(_) => site.join(&cluster, "backup"),
            Writers::Nodes => assert_eq!([cluster.add_learner(), cluster.add_learner()], [2, 3]),
        }
        cluster.start_all();
        let run =
            Run { site, client: cluster.redis_client(1), cluster, random: Random::new(seed), moments: Vec::new() };
        let mut trial = Trial { run, writers, key: &ANA, written: Vec::new(), harmed: Instant::now(), restores: 0 };
        trial.restart_writers();
        wait_for("a base", || names(&trial.run.site.store.bucket(PREFIX)).into_iter().find(|it| it.ends_with(".base")));
        trial
    }

    fn restart_writers(&mut self) {
        let Run { site, cluster, .. } = &mut self.run;
        let lag = format!("{}s", MAX_LAG.as_secs());
        if let Writers::Follower(follower) = &mut self.writers {
            let line = ["-c", &site.path("backup.toml"), "backup", "follow", ARCHIVE, "--encrypt-to", self.key.public];
            *follower = Some(site.program.with_variables(&[("OUTBOARD_BACKUP_MAX_LAG", &lag)]).spawn(line));
            return;
        }
        let endpoint = format!("http://{}", site.proxy.address);
        let settings = [
            ("OUTBOARD_ARCHIVE", ARCHIVE),
            ("OUTBOARD_ARCHIVE_ENCRYPT_TO", self.key.public),
            ("OUTBOARD_ARCHIVE_MAX_LAG", &lag),
        ];
        for node in [2, 3] {
            let all = variables(&endpoint).into_iter().chain(settings);
            cluster.set_environment(node, all.map(|(name, value)| (name.to_owned(), value.to_owned())).collect());
            cluster.kill(node);
            cluster.start_node(node);
        }
    }

    fn harm(&mut self, harm: Harm) {
        println!("{harm:?}");
        let bucket = self.run.site.store.bucket(PREFIX);
        let all = names(&bucket);
        let named = |part: &str| Vec::from_iter(all.iter().filter(|name| name.contains(part)).cloned());
        // Names sort by their indexes, so the newest moment needs the files from the last base on.
        let needed = &all[all.iter().rposition(|name| name.ends_with(".base")).unwrap_or(0)..];
        let any_needed = (!needed.is_empty()).then(|| self.run.random.pick(needed));
        let harmed = match harm {
            Harm::LostSegment => bucket.delete(named(".log").pop().as_slice()),
            Harm::LostBase => bucket.delete(named(".base").pop().as_slice()),
            Harm::LostHeads => bucket.delete(&named("head")),
            Harm::ChangedObject => any_needed.map_or(Ok(()), |name| bucket.put(name, b"something else")),
            Harm::EmptiedPrefix => bucket.delete(&all),
            Harm::OtherKey => {
                self.key = if self.key.public == ANA.public { &BEN } else { &ANA };
                self.restart_writers();
                Ok(())
            }
            Harm::ColdBase => return self.withhold_base(),
            Harm::FullStore => return self.fill_store(),
            Harm::KilledWriter | Harm::SuspendedWriter => return self.stop_writer(matches!(harm, Harm::KilledWriter)),
        };
        harmed.expect("the store works");
        self.harmed = Instant::now();
    }

    /// The store lists the base as before, but does not deliver it.
    fn withhold_base(&mut self) {
        self.await_restore();
        let names = names(&self.run.site.store.bucket(PREFIX));
        let base = names.into_iter().rfind(|name| name.ends_with(".base")).expect("the restore had a base");
        self.run.site.proxy.set(move |operation, request| {
            (operation == Operation::Get && request.head.contains(&base))
                .then_some(Fault::Refuse(403, "InvalidObjectState"))
        });
        self.harmed = Instant::now();
        self.await_restore();
        self.run.site.proxy.set(|_, _| None);
    }

    fn await_restore(&mut self) {
        wait_for("the archive to heal", || self.observe().then_some(()));
    }

    fn fill_store(&mut self) {
        let refusal = |operation| {
            matches!(operation, Operation::Put | Operation::Part).then_some(Fault::Refuse(403, "QuotaExceeded"))
        };
        self.run.site.proxy.set(move |operation, _| refusal(operation));
        self.observe_a_while();
        self.run.site.proxy.set(|_, _| None);
    }

    fn stop_writer(&mut self, is_killed: bool) {
        let node =
            matches!(self.writers, Writers::Nodes).then(|| writer_of(&self.run.cluster.status().0["archives"][0]));
        let signal = |trial: &Trial, name: &str| match (&trial.writers, node) {
            (Writers::Follower(Some(follower)), _) => follower.signal(name),
            (_, Some(node)) if name == "STOP" => trial.run.cluster.freeze(node),
            (_, Some(node)) => trial.run.cluster.thaw(node),
            (_, None) => unreachable!("somebody writes"),
        };
        signal(self, "STOP");
        self.observe_a_while();
        if is_killed { self.restart_writers() } else { signal(self, "CONT") }
    }

    /// Observes until the maximum lag has passed.
    fn observe_a_while(&mut self) {
        let began = Instant::now();
        while began.elapsed() < MAX_LAG + Duration::from_secs(1) {
            self.observe();
        }
        self.observe();
    }

    /// Writes, and restores if the cluster says healthy. Returns whether it has restored.
    fn observe(&mut self) -> bool {
        self.run.write();
        let asked = Instant::now();
        self.written.push(asked);
        let status = self.run.cluster.status();
        // A stopped node degrades the cluster in any case, and its archive must go on.
        let is_healthy = status.health() == "healthy" || status.0["archives"][0]["healthy"] == true;
        if !is_healthy || asked - self.harmed <= MAX_LAG {
            std::thread::sleep(Duration::from_millis(200));
            return false;
        }
        let key = self.key.file(self.run.cluster.folder());
        let (restored, exported) = self.run.site.revive_with(&["--identity", &key], outboard_embedded::KV_BASIC);
        let records = super::records_of(&exported);
        // The archive can end between two moments, and then has some of the later moment's writes.
        let moments = &self.run.moments;
        let reached = moments.partition_point(|moment| moment.index <= number(&restored["index"]));
        assert!(reached >= self.written.partition_point(|at| *at + MAX_LAG < asked), "{restored} is old: {}", status.0);
        let before = reached.checked_sub(1).map(|place| &moments[place].records);
        let after = moments.get(reached).map(|moment| &moment.records).or(before).expect("a moment");
        assert!(records.keys().all(|key| after.contains_key(key)));
        let mut unchanged = before.into_iter().flatten().filter(|(key, value)| after[*key] == **value);
        assert!(unchanged.all(|(key, value)| records.get(key) == Some(value)), "{restored}");
        self.restores += 1;
        true
    }
}

/// Does each harm once, in a random order, and often before the last one has healed.
fn run(seed: u64, writers: Writers) {
    let mut trial = Trial::start(seed, writers);
    let mut harms = Vec::from(HARMS);
    while !harms.is_empty() {
        let harm = harms.swap_remove(trial.run.random.below(harms.len() as u64) as usize);
        trial.observe();
        trial.harm(harm);
        if harms.is_empty() || trial.run.random.percent(60) {
            trial.await_restore();
        }
    }
    println!("{} restores", trial.restores);
}

#[test]
#[ignore = "needs outside programs"]
fn outside_the_archive_of_a_follower_is_restored_whenever_the_cluster_is_healthy() {
    run(1, Writers::Follower(None));
}

#[test]
#[ignore = "needs outside programs"]
fn outside_the_archive_of_the_nodes_is_restored_whenever_the_cluster_is_healthy() {
    run(2, Writers::Nodes);
}

#[test]
#[ignore = "a long run"]
fn further_archives_are_restored_whenever_the_cluster_is_healthy_manually() {
    for seed in super::further_seeds() {
        run(seed, if seed % 2 == 0 { Writers::Nodes } else { Writers::Follower(None) });
    }
}
