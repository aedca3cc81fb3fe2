//! go-redis 9 while the master is killed or silent. Debian does not package that version, so these
//! tests use SeaweedFS's filer, which contains it. The filer has fixed options, with which go-redis
//! never leaves a Sentinel that hangs.

use super::{ELECTION_TIMEOUT, STEPS};
use crate::redis::finding::without;
use crate::redis::recipes;
use outboard_tests::{Cluster, Program, Running, free_addresses, require, root, utf8, wait_for, write_file};
use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

/// What go-redis logs before the address of a Sentinel that it has chosen.
const SELECTED: &str = "sentinel: selected addr=";
/// Longer than the time after an election in which the master lets go-redis keep its Sentinel.
const SETTLING_TIME: Duration = Duration::from_secs(4);

#[test]
#[ignore = "needs outside programs"]
fn outside_go_redis_9_survives_a_killed_master_that_was_its_sentinel() {
    test_fault(Cluster::kill);
}

#[test]
#[ignore = "needs outside programs"]
fn outside_go_redis_9_survives_a_silent_master_that_was_its_sentinel() {
    test_fault(|cluster, master| cluster.freeze(master));
}

fn test_fault(fail: fn(&mut Cluster, usize)) {
    let mut cluster = recipes::start_cluster(&[ELECTION_TIMEOUT, "--redis-sentinel-refer"]);
    let mut filer = Filer::start(&cluster);
    filer.write("at the start");
    let master = elect_sentinel(&cluster, &mut filer);
    let sentinel = filer.sentinel(&cluster);

    fail(&mut cluster, master);
    filer.write("after the master has failed");
    filer.verify();
    // On loopback, a killed node refuses connections at once. A lost machine does not, and then
    // go-redis survives only because it has left that node's Sentinel.
    assert_ne!(sentinel, master, "go-redis has stayed with the master's Sentinel");
}

/// Makes the node whose Sentinel the filer uses the leader, and returns that node.
fn elect_sentinel(cluster: &Cluster, filer: &mut Filer) -> usize {
    let mut master = cluster.leader();
    // On a busy machine, the master's referral can end before go-redis has asked the other nodes.
    for _ in 0..3 {
        // The master refers a host again only after another election.
        if filer.sentinel(cluster) == master {
            cluster.make_leader(without(cluster, master)[0]);
            filer.write("after a transfer");
        }
        master = filer.sentinel(cluster);
        cluster.make_leader(master);
        recipes::wait_until_ready(cluster);
        filer.write("after a transfer to its Sentinel");
        // go-redis asks its Sentinel only when it opens a connection.
        std::thread::sleep(SETTLING_TIME);
        assert!(!cluster.redis_client(master).call(["CLIENT", "KILL", "TYPE", "normal"]).is_error());
        filer.write("on a new connection");
        if filer.sentinel(cluster) != master {
            break;
        }
    }
    master
}

/// A SeaweedFS server that stores its directories in the cluster. It runs until this is dropped.
struct Filer {
    server: Running,
    curl: Program,
    address: SocketAddr,
    /// The server has no flag that moves these files into its folder.
    sockets: Vec<String>,
    attempts: usize,
    /// The URLs of the directories whose creation the filer has acknowledged.
    acknowledged: Vec<String>,
}

impl Filer {
    /// Starts the server, with all nodes as its Sentinels.
    fn start(cluster: &Cluster) -> Filer {
        let path = std::env::var_os("SEAWEEDFS").map_or(root().join("target/tmp/seaweedfs/bin/weed"), PathBuf::from);
        require(path.exists(), "SeaweedFS's program weed in SEAWEEDFS (conda-forge has seaweedfs)");
        let home = cluster.folder().join("seaweedfs");
        let dir = utf8(&home);
        let sentinels: Vec<String> = cluster.all().into_iter().map(|n| cluster.redis(n).to_string()).collect();
        let store = format!("[redis2_sentinel]\nenabled = true\naddresses = {sentinels:?}\nmasterName = 'mymaster'\n");
        std::fs::create_dir_all(home.join(".seaweedfs")).expect("the test's folder is writable");
        write_file(home.join(".seaweedfs/filer.toml"), store);

        let fixed = "-logtostderr server -filer -ip=127.0.0.1 -ip.bind=127.0.0.1 -master.telemetry=false \
                     -master.peers=none -volume.minFreeSpace=0";
        let mut arguments: Vec<String> = fixed.split(' ').map(str::to_owned).collect();
        arguments.extend([format!("-dir={dir}"), format!("-filer.localSocket={dir}/filer.socket")]);
        let addresses = free_addresses(6);
        let mut sockets = Vec::new();
        for (part, pair) in ["filer", "master", "volume"].iter().zip(addresses.chunks(2)) {
            let grpc = pair[1].port();
            arguments.extend([format!("-{part}.port={}", pair[0].port()), format!("-{part}.port.grpc={grpc}")]);
            sockets.push(format!("/tmp/seaweedfs-{part}-grpc-{grpc}.sock"));
        }
        // An empty SENTRY_DSN keeps crash reports on this machine.
        let server = Program::new(path, dir).with_variables(&[("SENTRY_DSN", "")]).spawn(arguments);
        let curl = Program::new("curl", dir);
        Filer { server, curl, address: addresses[0], sockets, attempts: 0, acknowledged: Vec::new() }
    }

    /// Returns the node whose Sentinel go-redis uses.
    fn sentinel(&self, cluster: &Cluster) -> usize {
        let log = self.server.stderr_text();
        let (_, selected) = log.rsplit_once(SELECTED).expect("go-redis has logged its Sentinel");
        let is_selected = |n: &usize| selected.starts_with(&format!("{} ", cluster.redis(*n)));
        cluster.all().into_iter().find(is_selected).expect("the Sentinel is a node")
    }

    /// Creates directories until the filer has acknowledged some more.
    fn write(&mut self, when: &str) {
        let goal = self.acknowledged.len() + STEPS;
        wait_for(&format!("the filer to write {when}"), || {
            assert!(self.server.is_running(), "the filer exited {when}");
            self.attempts += 1;
            let url = format!("http://{}/steps/{}/", self.address, self.attempts);
            if self.request("POST", &url) == "201" {
                self.acknowledged.push(url);
            }
            (self.acknowledged.len() == goal).then_some(())
        });
    }

    /// Checks that every acknowledged directory exists.
    fn verify(&self) {
        for url in &self.acknowledged {
            assert_eq!(self.request("GET", url), "200", "{url} is missing");
        }
    }

    /// Returns the HTTP status, which is `000` if the filer does not answer.
    fn request(&self, method: &str, url: &str) -> String {
        let flags = "--silent --noproxy * --max-time 30 --output /dev/null --write-out %{http_code} --request";
        self.curl.run(flags.split(' ').chain([method, url])).text().to_owned()
    }
}

impl Drop for Filer {
    fn drop(&mut self) {
        for socket in &self.sockets {
            // Other versions of the server do not create it.
            std::fs::remove_file(socket).ok();
        }
    }
}
