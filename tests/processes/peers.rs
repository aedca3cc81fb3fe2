//! Nodes with `--peers` replace their lost members by themselves, and never create a second
//! cluster. `deploying/kubernetes` has the same nodes under the Helm chart.

use crate::OUTBOARD;
use crate::second_masters::Locks;
use outboard_raft::SplitMix64;
use outboard_tests::{
    CommandResult, Program, Redis, Reply, Running, copy_folder, free_addresses, temp_dir, wait_for, write_file,
};
use std::collections::BTreeMap;
use std::fs;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

/// Machines that always start their node with the same line. Machine `n` has the node `db-n`.
struct Machines {
    nodes: BTreeMap<usize, Running>,
    /// The node's port, the discovery port and the Redis port of each machine, and of a spare one.
    ports: Vec<Vec<SocketAddr>>,
    program: Program,
    folder: tempfile::TempDir,
}

impl Machines {
    /// The first node creates the cluster, because it starts once without peers.
    fn with_cluster(count: usize) -> Machines {
        let mut machines = Machines::new(count);
        (1..count).for_each(|n| machines.start(n));
        (1..count).for_each(|n| machines.wait_for_log(n, "no peer belongs to a cluster yet"));
        machines.found();
        machines.wait_for_voters(count);
        machines
    }

    fn new(count: usize) -> Machines {
        let folder = temp_dir();
        let ports = free_addresses(3 * (count + 1)).chunks(3).map(<[_]>::to_vec).collect();
        let machines =
            Machines { nodes: BTreeMap::new(), ports, program: Program::new(OUTBOARD, folder.path()), folder };
        write_file(machines.path("join"), "the secret of the nodes, which is long enough\r\n");
        write_file(machines.path("admin"), "the secret of the Jobs, which is long enough");
        machines
    }

    fn found(&mut self) {
        self.nodes.insert(0, self.spawn(0, &["--name", "db-0", "--join-secret", &self.path("join")]));
    }

    fn path(&self, name: &str) -> String {
        self.folder.path().join(name).display().to_string()
    }

    fn dir(&self, n: usize) -> PathBuf {
        self.path(&format!("data-{n}")).into()
    }

    fn peers(&self) -> String {
        self.ports
            .split_last()
            .expect("a spare")
            .1
            .iter()
            .map(|ports| ports[1].to_string())
            .collect::<Vec<_>>()
            .join(", ")
    }

    fn spawn(&self, n: usize, flags: &[&str]) -> Running {
        let [listen, discovery, redis] = [0, 1, 2].map(|port| self.ports[n][port].to_string());
        let (dir, file) = (self.path(&format!("data-{n}")), self.path(&format!("member-{n}")));
        let places = ["--data-dir", &dir, "--cluster-file", &file, "--engine", "kv", "--http", "off"];
        let ports = ["--listen", &listen, "--discovery-listen", &discovery, "--redis", &redis];
        self.program.spawn(["start"].iter().chain(&places).chain(&ports).chain(flags))
    }

    fn spawn_as(&self, n: usize, name: &str, secret: &str) -> Running {
        let (peers, join, admin) = (self.peers(), self.path(secret), self.path("admin"));
        self.spawn(n, &["--name", name, "--peers", &peers, "--join-secret", &join, "--admin-secret", &admin])
    }

    /// Kills the node first, if it runs.
    fn start(&mut self, n: usize) {
        self.nodes.remove(&n);
        self.nodes.insert(n, self.spawn_as(n, &format!("db-{n}"), "join"));
    }

    fn lose_disk(&mut self, n: usize) {
        self.nodes.remove(&n);
        fs::remove_dir_all(self.dir(n)).expect("the directory exists");
    }

    /// Takes a snapshot of a machine, which runs on afterwards. Returns `None` if it has no node yet.
    fn take_copy(&mut self, n: usize, number: usize) -> Option<PathBuf> {
        self.nodes.remove(&n);
        let copy = self.dir(n).join("node.toml").exists().then(|| PathBuf::from(self.path(&format!("copy-{number}"))));
        copy.iter().for_each(|copy| copy_folder(&self.dir(n), copy));
        self.start(n);
        copy
    }

    /// Without the admin secret, a removed node does not wait for an order to join again.
    fn start_without_jobs(&mut self, n: usize) {
        let (name, peers, join) = (format!("db-{n}"), self.peers(), self.path("join"));
        self.nodes.insert(n, self.spawn(n, &["--name", &name, "--peers", &peers, "--join-secret", &join]));
    }

    fn run(&self, line: &str) -> CommandResult {
        let endpoints: Vec<String> = self.nodes.keys().map(|n| self.ports[*n][0].to_string()).collect();
        self.program.run(line.split(' ').chain(["-e", &endpoints.join(",")]))
    }

    fn wait_for_voters(&self, count: usize) {
        wait_for("healthy voters", || self.has_voters(count).then_some(()));
    }

    fn has_voters(&self, count: usize) -> bool {
        let status = self.run("status -o json --timeout 5s");
        let nodes = (status.code == Some(0)).then(|| status.document()["nodes"].as_array().cloned()).flatten();
        nodes.is_some_and(|nodes| nodes.len() == count && nodes.iter().all(|node| node["voter"] == true))
    }

    fn wait_for_log(&self, n: usize, text: &str) {
        wait_for_log(&self.nodes[&n], text);
    }

    fn redis(&self, n: usize, command: &[&str]) -> Reply {
        wait_for("a reply", || {
            Redis::connect(self.ports[n][2]).ok()?.try_call(command).ok().filter(|it| !it.is_error())
        })
    }

    fn shrink(&self, replicas: usize, secret: &str) -> CommandResult {
        let (replicas, peers, secret) = (replicas.to_string(), self.peers(), self.path(secret));
        let flags = ["--stateful-set", "db", "--replicas", &replicas, "--peers", &peers, "--admin-secret", &secret];
        self.program.run(["kubernetes", "shrink"].iter().chain(&flags))
    }
}

fn wait_for_log(node: &Running, text: &str) {
    wait_for(text, || node.stderr_text().contains(text).then_some(()));
}

/// Each round takes the disks of a minority, and kills any nodes before or while they are replaced.
fn survives_random_losses(seed: u64, count: usize) {
    let (mut machines, mut random) = (Machines::with_cluster(count), SplitMix64::new(seed));
    let mut pick = |below: usize| random.below(below as u64) as usize;
    let mut written = Vec::new();
    for round in 0..3 {
        written.push(format!("key-{round}"));
        assert_eq!(machines.redis(pick(count), &["SET", &written[round], "kept"]), Reply::ok());
        let first = if round == 0 { 0 } else { pick(count) };
        let lost: Vec<usize> = (first..=first + pick(count / 2)).map(|n| n % count).collect();
        lost.iter().for_each(|n| machines.lose_disk(*n));
        lost.iter().for_each(|n| machines.start(*n));
        for _ in 0..pick(3) {
            std::thread::sleep(Duration::from_millis(pick(4_000) as u64));
            let from = pick(count);
            (from..from + 1 + pick(count)).for_each(|n| machines.start(n % count));
        }
        machines.wait_for_voters(count);
        for (n, key) in (0..count).flat_map(|n| written.iter().map(move |key| (n, key))) {
            assert_eq!(machines.redis(n, &["GET", key]), Reply::bulk("kept"), "seed {seed}: {key} at db-{n}");
        }
    }

    let cluster = machines.run("status -o json").ok().document()["cluster"].as_str().expect("an id").to_owned();
    let majority = 0..=count / 2;
    majority.clone().for_each(|n| machines.lose_disk(n));
    majority.clone().for_each(|n| machines.start(n));
    machines.wait_for_log(0, "has lost its majority");
    machines.wait_for_log(0, &format!("recover={cluster}/1"));
    for n in count / 2 + 1..count {
        machines.lose_disk(n);
        machines.start(n);
    }
    (0..count).for_each(|n| machines.wait_for_log(n, &format!("all volumes are empty, but the cluster {cluster}")));
    assert!((0..count).all(|n| !machines.dir(n).join("node.toml").exists()));
    let waiting = machines.nodes.remove(&0).expect("it runs");
    waiting.signal("TERM");
    waiting.finish().ok();
}

/// Copies are taken while the cluster grows from one node, and around each later fault. Each round
/// returns a machine from one of its copies, or takes its disk. Clients compete for locks meanwhile.
fn survives_old_copies(seed: u64, count: usize, rounds: usize) {
    let (mut machines, mut random) = (Machines::new(count), SplitMix64::new(seed));
    let mut pick = |below: usize| random.below(below as u64) as usize;
    let mut copies: Vec<(usize, PathBuf)> = Vec::new();
    let copy = |machines: &mut Machines, copies: &mut Vec<_>, n| {
        copies.extend(machines.take_copy(n, copies.len()).map(|copy| (n, copy)));
    };

    machines.found();
    machines.wait_for_voters(1);
    for n in 1..count {
        copy(&mut machines, &mut copies, 0);
        machines.start(n);
        std::thread::sleep(Duration::from_millis(pick(3_000) as u64));
        copy(&mut machines, &mut copies, pick(n + 1));
    }
    machines.wait_for_voters(count);

    let locks = Arc::new(Locks::default());
    let clients: Vec<_> = (0..count).map(|n| locks.clone().compete(machines.ports[n][2])).collect();
    for round in 0..rounds {
        locks.wait_for_more();
        // The first copy is that of the only voter. It returns as a member, and again after its replacement.
        let (n, old) = copies[if round < 3 { 0 } else { pick(copies.len()) }].clone();
        machines.lose_disk(n);
        if round != 1 && (round < 3 || pick(4) > 0) {
            copy_folder(&old, &machines.dir(n));
        }
        machines.start_without_jobs(n);

        // A service manager starts a node again that has learnt of its removal.
        wait_for("the machine to be a healthy voter", || {
            if !machines.nodes.get_mut(&n).is_some_and(Running::is_running) {
                machines.start_without_jobs(n);
            }
            machines.has_voters(count).then_some(())
        });
        copy(&mut machines, &mut copies, pick(count));
        machines.wait_for_voters(count);
    }

    let held = locks.finish(clients);
    for (n, lock) in (0..count).cycle().zip(held) {
        assert_eq!(machines.redis(n, &["EXISTS", &format!("lock:{lock}")]), Reply::Integer(1), "seed {seed}");
    }
}

#[test]
fn old_copies_of_three_nodes_rejoin_and_grant_no_lock_twice() {
    survives_old_copies(1, 3, 4);
}

#[test]
fn old_copies_rejoin_and_grant_no_lock_twice_with_many_seeds() {
    (2..5).for_each(|seed| survives_old_copies(seed, 3 + 2 * (seed as usize % 2), 8));
}

#[test]
fn three_nodes_replace_lost_members_and_never_create_a_second_cluster() {
    survives_random_losses(1, 3);
}

#[test]
fn five_nodes_replace_lost_members_and_never_create_a_second_cluster() {
    survives_random_losses(2, 5);
}

#[test]
fn the_join_secret_displaces_no_running_member_and_gives_no_rights() {
    let mut machines = Machines::with_cluster(3);
    let members = || {
        let list = machines.run("member list -o json").ok().document();
        list["members"].as_array().expect("a list").iter().map(|member| member["node"].clone()).collect::<Vec<_>>()
    };
    let before = members();
    write_file(machines.path("other"), "another secret, which is also long enough");
    wait_for_log(&machines.spawn_as(3, "db-3", "other"), "has another secret");
    wait_for_log(&machines.spawn_as(3, "db-1", "join"), "the member db-1 is running");
    // With the address of a member, only the leader can tell.
    let (taken, peers, join) = (machines.ports[2][0].to_string(), machines.peers(), machines.path("join"));
    let twin = machines.spawn(3, &["--advertise", &taken, "--peers", &peers, "--join-secret", &join]);
    wait_for_log(&twin, "the member db-2 is running");
    machines.shrink(1, "join").assert_exit(6).assert_stderr(["takes the admin secret"]);
    assert_eq!(members(), before);
    drop(twin);

    write_file(machines.path("short"), "guessable");
    machines.spawn_as(3, "db-3", "short").finish().assert_exit(2).assert_stderr(["fewer than 32 characters"]);
    machines.spawn_as(3, "db-3", "admin").finish().assert_exit(2).assert_stderr(["equals the join secret"]);
    machines.spawn(3, &["--peers", &peers]).finish().assert_exit(2).assert_stderr(["--join-secret"]);

    // Files that are no node are never deleted, and a machine of another cluster stays out.
    fs::create_dir_all(machines.dir(3)).expect("the folder is writable");
    write_file(machines.dir(3).join("notes"), "mine");
    machines.spawn_as(3, "db-3", "join").finish().assert_exit(1).assert_stderr(["is not empty"]);
    machines.lose_disk(3);
    write_file(machines.path("member-3"), "c-00000000000000000000000007 db-3\n");
    machines.start(3);
    machines.wait_for_log(3, "this machine has belonged to c-00000000000000000000000007");
}

#[test]
fn a_cluster_shrinks_to_one_node_and_a_removed_node_joins_again_with_its_old_directory() {
    let mut machines = Machines::with_cluster(3);
    machines.start(0);
    machines.wait_for_voters(3);
    machines.redis(2, &["SET", "key", "before"]);
    machines.shrink(3, "no-such-file").ok();
    machines.shrink(1, "admin").ok();
    for n in [1, 2] {
        machines.nodes.remove(&n).expect("it has run").finish().assert_exit(6);
    }
    machines.redis(0, &["SET", "key", "after"]);

    machines.start(2);
    machines.wait_for_log(2, "it was removed, and joins again with the next release");
    machines.wait_for_voters(1);
    let mark = fs::File::options().write(true).open(machines.dir(2).join("removed")).expect("it exists");
    mark.set_modified(SystemTime::now() - Duration::from_secs(3_600)).expect("it can be changed");
    machines.wait_for_voters(2);
    let (context, own) = (machines.path("data-2/admin.toml"), machines.ports[2][0].to_string());
    let read = wait_for("the admin context of the new node", || {
        let read = machines.program.run(["-c", &context, "get", "key", "--consistency", "follower", "-e", &own]);
        Some(read).filter(|read| read.code == Some(0))
    });
    assert_eq!(read.text(), "after");
}
