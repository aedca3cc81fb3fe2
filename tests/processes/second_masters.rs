//! A machine that has lost its data directory never becomes a second master, and one command replaces
//! its node. `recovery.rs` has the old nodes after a recovery.

use crate::OUTBOARD;
use outboard_tests::{
    Cluster, CommandResult, Program, Redis, Reply, Running, free_addresses, temp_dir, wait_for, write_file,
};
use std::collections::BTreeSet;
use std::fs;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Mutex};
use std::thread::JoinHandle;

/// Machines that always start their node with the same line, as a service manager does.
struct Machines {
    program: Program,
    addresses: Vec<SocketAddr>,
    redis: Vec<SocketAddr>,
    folder: tempfile::TempDir,
}

impl Machines {
    fn new(addresses: Vec<SocketAddr>) -> Machines {
        let folder = temp_dir();
        let redis = free_addresses(addresses.len());
        Machines { program: Program::new(OUTBOARD, folder.path()), addresses, redis, folder }
    }

    fn path(&self, name: &str) -> String {
        self.folder.path().join(name).display().to_string()
    }

    fn dir(&self, n: usize) -> String {
        self.path(&format!("data-{n}"))
    }

    fn start(&self, n: usize, flags: &[&str]) -> Running {
        let (listen, redis) = (self.addresses[n - 1].to_string(), self.redis[n - 1].to_string());
        let line = ["start", "--data-dir", &self.dir(n), "--listen", &listen, "--redis", &redis, "--http", "off"];
        self.program.spawn(line.iter().chain(flags))
    }

    /// Runs a command as the admin of the cluster that this machine has founded.
    fn run_at(&self, n: usize, line: &[&str]) -> CommandResult {
        self.program.run(["-c", &format!("{}/admin.toml", self.dir(n))].iter().chain(line))
    }

    fn wait_until_serving(&self, n: usize) {
        wait_for("a Redis listener", || {
            Redis::connect(self.redis[n - 1]).ok()?.try_call(["SET", "k", "v"]).ok().filter(|it| *it == Reply::ok())
        });
    }

    fn wait_for_three_voters(&self) {
        wait_for("three healthy voters", || {
            let status = self.program.run(["status", "-o", "json", "--timeout", "5s"]);
            let nodes = (status.code == Some(0)).then(|| status.document())?["nodes"].as_array()?.clone();
            (nodes.len() == 3 && nodes.iter().all(|node| node["voter"] == true)).then_some(())
        });
    }
}

fn wait_for_log(node: &Running, text: &str) {
    wait_for(text, || node.stderr_text().contains(text).then_some(()));
}

/// One client for each address. All try to take the newest lock and the first, and none is released.
#[derive(Default)]
pub(crate) struct Locks {
    next: AtomicU64,
    held: Mutex<BTreeSet<u64>>,
    is_over: AtomicBool,
}

impl Locks {
    pub(crate) fn compete(self: Arc<Locks>, address: SocketAddr) -> JoinHandle<()> {
        let take = |locks: &Locks, redis: &mut Redis, number: u64| {
            let reply = redis.try_call(["SET", &format!("lock:{number}"), "mine", "NX"]).ok()?;
            let is_first = reply != Reply::ok() || locks.held.lock().expect("no client has failed").insert(number);
            assert!(is_first, "two clients hold lock {number}");
            locks.next.fetch_max(number + u64::from(!reply.is_error()), Relaxed);
            Some(())
        };
        std::thread::spawn(move || {
            while !self.is_over.load(Relaxed) {
                if let Ok(mut redis) = Redis::connect(address) {
                    take(&self, &mut redis, 0).and_then(|()| take(&self, &mut redis, self.next.load(Relaxed)));
                }
                std::thread::sleep(std::time::Duration::from_millis(20));
            }
        })
    }

    /// Ends the clients, and returns the locks that they hold.
    pub(crate) fn finish(&self, clients: Vec<JoinHandle<()>>) -> BTreeSet<u64> {
        self.is_over.store(true, Relaxed);
        clients.into_iter().for_each(|client| client.join().expect("no lock was granted twice"));
        self.held.lock().expect("no client has failed").clone()
    }

    pub(crate) fn wait_for_more(&self) {
        let wanted = self.next.load(Relaxed) + 10;
        wait_for("more locks", || (self.next.load(Relaxed) >= wanted).then_some(()));
    }
}

#[test]
fn each_node_in_turn_loses_its_disk_and_is_replaced_and_no_lock_is_granted_twice() {
    let machines = Machines::new(free_addresses(3));
    let (seed, token) = (machines.addresses[0].to_string(), machines.path("token"));
    let start = |n: usize| {
        let (file, name) = (machines.path(&format!("member-{n}/cluster")), format!("n{n}"));
        let flags = ["--cluster-file", &file, "--name", &name, "--join", &seed, "--token-file", &token];
        machines.start(n, if n == 1 { &flags[..4] } else { &flags })
    };
    let run = |line: &[&str]| machines.program.run(line);
    let mut nodes = vec![start(1)];
    machines.wait_until_serving(1);
    write_file(&token, run(&["token", "create", "--uses", "9"]).ok().text());
    nodes.extend([start(2), start(3)]);
    machines.wait_for_three_voters();
    run(&["member", "list"]).ok();
    run(&["member", "replace", "n2"]).assert_exit(4).assert_stderr(["n2 is running"]);

    let locks = Arc::new(Locks::default());
    let clients: Vec<_> = machines.redis.iter().map(|address| locks.clone().compete(*address)).collect();
    locks.wait_for_more();
    for n in 1..=3 {
        let (name, dir) = (format!("n{n}"), machines.dir(n));
        drop(nodes.remove(0));
        fs::remove_dir_all(&dir).expect("the directory exists");
        start(n).finish().assert_exit(6).assert_stderr(["outboard member replace"]);
        locks.wait_for_more();
        if n < 3 {
            // The mount point of a new disk.
            fs::create_dir_all(format!("{dir}/tables/lost+found")).expect("writable");
            run(&["member", "replace", &name, "--out", &dir]).ok();
        } else {
            run(&["member", "replace", &name, "--dry-run"]).ok();
            run(&["status"]).assert_exit(10).assert_stderr(["outboard member replace n3"]);
            let replaced = run(&["member", "replace", &name]).ok().assert_stderr(["outboard join", "--name n3"]);
            write_file(&token, replaced.text());
        }
        nodes.push(start(n));
        machines.wait_for_three_voters();
        locks.wait_for_more();
    }
    let held = locks.finish(clients);
    let mut redis = Redis::connect(machines.redis[0]).expect("the node serves");
    assert!(held.iter().all(|number| redis.call(["EXISTS", &format!("lock:{number}")]) == Reply::Integer(1)));

    // The nodes have the numbers 4 to 6 now.
    let logs: String = nodes.iter().map(Running::stderr_text).collect();
    assert!(logs.contains("listening node=n3") && logs.contains("leader=n"), "{logs}");
    assert!(!["=n4", "=n5", "=n6"].iter().any(|number| logs.contains(number)), "{logs}");
}

#[test]
fn the_call_of_another_cluster_stops_only_a_node_whose_own_is_new_and_never_had_another_member() {
    let mut old = Cluster::create(OUTBOARD, 5);
    let machines = Machines::new((1..=4).map(|n| old.address(n)).collect());
    let [new, aged, grown] = [1, 2, 3].map(|n| machines.start(n, &[]));
    (1..=3).for_each(|n| machines.wait_until_serving(n));
    drop(aged);
    write_file(format!("{}/founded", machines.dir(2)), "1700000000");
    let aged = machines.start(2, &[]);
    let learner = format!("gone={}", free_addresses(1)[0]);
    machines.run_at(3, &["member", "add", &learner, "--learner", "--out", &machines.path("gone")]).ok();
    machines.run_at(3, &["member", "remove", "gone"]).ok();
    let (backup, address) = (machines.path("backup"), machines.addresses[3].to_string());
    machines.run_at(3, &["backup", "save", &backup]).ok();
    machines.program.run(["backup", "restore", &backup, "--data-dir", &machines.dir(4), "--listen", &address]).ok();

    old.start_node(5);
    let cluster = old.client_context().cluster.to_string();
    for stopped in [new, machines.start(4, &[])] {
        stopped.finish().assert_exit(6).assert_stderr(["OB6006", &cluster, "outboard member replace"]);
    }
    for (n, node) in [(2, &aged), (3, &grown)] {
        wait_for_log(node, "another cluster calls this address");
        machines.wait_until_serving(n);
    }

    // It stays stopped without further calls, until the operator decides for it.
    old.kill(5);
    machines.start(1, &[]).finish().assert_exit(6).assert_stderr(["OB6006", "fenced"]);
    fs::remove_file(format!("{}/fenced", machines.dir(1))).expect("the file exists");
    old.start_node(5);
    let chosen = machines.start(1, &[]);
    wait_for_log(&chosen, "another cluster calls this address");
    assert_eq!(machines.run_at(1, &["get", "k"]).ok().text(), "v");
}

#[test]
fn a_running_node_starts_a_cluster_file_and_a_restored_backup_does_not_take_its_place_by_itself() {
    let cluster = Cluster::start(OUTBOARD, 1);
    let machines = Machines::new(vec![cluster.address(1)]);
    let (backup, file) = (machines.path("backup"), machines.path("cluster"));
    cluster.run(["backup", "save", &backup]).ok();
    let mut cluster = cluster.with_arguments(["--cluster-file", &file]);
    cluster.kill(1);
    cluster.start_node(1);
    wait_for("the file", || fs::exists(&file).expect("readable").then_some(()));
    cluster.kill(1);
    // A file that cannot be read does not keep a node with data from serving.
    let kept = machines.path("kept");
    fs::rename(&file, &kept).and_then(|()| fs::create_dir(&file)).expect("writable");
    cluster.start_node(1);
    cluster.run(["put", "k", "v"]).ok();
    cluster.kill(1);
    machines.start(1, &["--cluster-file", &file]).finish().assert_exit(1).assert_stderr(["OB1002"]);
    fs::remove_dir(&file).and_then(|()| fs::rename(&kept, &file)).expect("writable");

    let address = machines.addresses[0].to_string();
    machines.program.run(["backup", "restore", &backup, "--data-dir", &machines.dir(1), "--listen", &address]).ok();
    let start = || machines.start(1, &["--cluster-file", &file]);
    start().finish().assert_exit(6).assert_stderr(["OB6006", &format!("delete {file}")]);
    fs::remove_file(&file).expect("the file exists");
    let _restored = start();
    machines.wait_until_serving(1);
}
