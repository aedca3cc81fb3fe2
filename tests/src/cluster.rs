//! A cluster of real node processes, created by `cluster init` in a temporary directory.

mod engines;
mod waiting;

use crate::{CommandResult, Program, Proxy, Redis, Running, TEST_TIMEOUT, free_addresses, program, wait_for};
use outboard_client::{Consistency, Context, Options};
use outboard_test_support::TestFolder;
use std::collections::BTreeMap;
use std::ffi::{OsStr, OsString};
use std::fs::{File, OpenOptions};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::{Child, Stdio};

/// Free disk space that each test node reserves. It is small so that tests also pass on a nearly
/// full disk.
const DISK_RESERVE: &str = "64MiB";

/// Nodes named n1, n2 and so on, numbered from 1. Dropping the cluster kills them.
#[derive(Debug)]
pub struct Cluster {
    program: Program,
    context: PathBuf,
    engine: Option<String>,
    nodes: Vec<Node>,
    /// Proxy between the nodes and their clients; `None` if they connect directly.
    proxy: Option<Proxy>,
    disk_reserve: Option<&'static str>,
    has_default_election_timeout: bool,
    // Must be the last field, so that the directory is deleted after the processes have ended.
    folder: TestFolder,
}

#[derive(Debug)]
struct Node {
    name: String,
    /// Address that other nodes and clients connect to.
    address: SocketAddr,
    /// Address that the node listens on, if it differs from `address`.
    listen: Option<SocketAddr>,
    dir: PathBuf,
    log: PathBuf,
    /// Address on which the node serves Redis clients.
    redis: Option<SocketAddr>,
    /// Additional command-line arguments of the node.
    arguments: Vec<OsString>,
    /// Environment variables of the node.
    environment: Vec<(String, String)>,
    /// The program of the node, if it is not that of the cluster.
    program: Option<Program>,
    process: Option<Child>,
}

impl Node {
    fn new(n: usize, address: SocketAddr, folder: &Path) -> Node {
        Node {
            name: format!("n{n}"),
            address,
            listen: None,
            dir: folder.join(format!("cluster/n{n}")),
            log: folder.join(format!("n{n}.log")),
            redis: None,
            arguments: Vec::new(),
            environment: Vec::new(),
            program: None,
            process: None,
        }
    }
}

impl Cluster {
    /// Creates the data directories of `count` nodes without starting them.
    pub fn create(program: &str, count: usize) -> Cluster {
        Cluster::create_at(program, free_addresses(count), None)
    }

    /// Like [`Cluster::create`], but nodes and clients connect through [`Cluster::proxy`]. It hides
    /// closed ports, so the nodes have the default election timeout.
    pub fn create_behind_proxy(program: &str, count: usize) -> Cluster {
        let listen_addresses = free_addresses(count);
        let proxy = Proxy::start(listen_addresses.clone());
        Cluster::create_at(program, listen_addresses, Some(proxy)).with_default_election_timeout()
    }

    /// Like [`Cluster::create`], behind a proxy that has room for `room` nodes that join later.
    pub fn create_with_room(program: &str, count: usize, room: usize) -> Cluster {
        let listen_addresses = free_addresses(count + room);
        let proxy = Proxy::start(listen_addresses.clone());
        Cluster::create_at(program, listen_addresses[..count].to_vec(), Some(proxy))
    }

    fn create_at(program: &str, listen_addresses: Vec<SocketAddr>, proxy: Option<Proxy>) -> Cluster {
        assert!(!listen_addresses.is_empty(), "there are no free ports");
        let folder = TestFolder::create();
        let program = Program::new(program, folder.path());
        let out = folder.path().join("cluster");
        let address = |n: usize| proxy.as_ref().map_or(listen_addresses[n - 1], |proxy| proxy.proxy_address(n));
        let plan: Vec<String> = (1..=listen_addresses.len()).map(|n| format!("n{n}={}", address(n))).collect();
        let out_text = out.to_str().expect("the path is valid UTF-8");
        program.run(["cluster", "init", "--nodes", &plan.join(","), "--out", out_text]).ok();
        let node = |n| Node {
            listen: proxy.is_some().then(|| listen_addresses[n - 1]),
            ..Node::new(n, address(n), folder.path())
        };
        let nodes = (1..=listen_addresses.len()).map(node).collect();
        Cluster {
            program,
            context: out.join("admin.toml"),
            engine: None,
            nodes,
            proxy,
            disk_reserve: Some(DISK_RESERVE),
            // Measurements are about the default settings.
            has_default_election_timeout: std::thread::current().name().is_some_and(|test| test.ends_with("_manually")),
            folder,
        }
    }

    /// Creates a cluster, starts all nodes and waits until they have formed it.
    pub fn start(program: &str, count: usize) -> Cluster {
        Cluster::create(program, count).started()
    }

    /// Like [`Cluster::start`], with `engine` as the first engine.
    pub fn start_with(program: &str, count: usize, engine: &str) -> Cluster {
        Cluster::create(program, count).with_engine(engine).started()
    }

    /// Selects the first engine.
    pub fn with_engine(mut self, engine: &str) -> Cluster {
        self.engine = Some(engine.to_owned());
        self
    }

    /// Like [`Cluster::start`], and every node also serves Redis clients.
    pub fn start_with_redis(program: &str, count: usize) -> Cluster {
        Cluster::create(program, count).with_redis().started()
    }

    /// Makes every node serve Redis clients, each on its own port.
    pub fn with_redis(mut self) -> Cluster {
        let addresses = free_addresses(self.nodes.len());
        assert_eq!(addresses.len(), self.nodes.len(), "there are not enough free ports");
        for (node, address) in self.nodes.iter_mut().zip(addresses) {
            node.redis = Some(address);
        }
        self
    }

    /// Makes all nodes use the default disk reserve.
    pub fn with_default_disk_reserve(mut self) -> Cluster {
        self.disk_reserve = None;
        self
    }

    /// For a test in which the nodes have to notice that another one is silent, or which checks that
    /// a leader stays. A busy machine can then cause an election, so `tests/nextest.toml` must let
    /// the test run alone.
    pub fn with_default_election_timeout(mut self) -> Cluster {
        let group = std::env::var("NEXTEST_TEST_GROUP");
        assert!(!group.is_ok_and(|group| group != "alone"), "add this test to `alone` in tests/nextest.toml");
        self.has_default_election_timeout = true;
        self
    }

    /// Adds command-line arguments to all nodes.
    pub fn with_arguments<A: AsRef<OsStr>>(mut self, arguments: impl IntoIterator<Item = A>) -> Cluster {
        let arguments: Vec<OsString> = arguments.into_iter().map(|argument| argument.as_ref().to_owned()).collect();
        for node in &mut self.nodes {
            node.arguments.extend_from_slice(&arguments);
        }
        self
    }

    /// Replaces the environment variables of a node from its next start on.
    pub fn set_environment(&mut self, n: usize, environment: Vec<(String, String)>) {
        self.node_mut(n).environment = environment;
    }

    /// Makes a node run another program from its next start on. Clients keep using the cluster's.
    pub fn set_program(&mut self, n: usize, program: &str) {
        self.node_mut(n).program = Some(Program::new(program, self.folder.path()));
    }

    /// Chooses the address and the directory of a node that has yet to join, and returns its number.
    pub fn add_vacant_node(&mut self) -> usize {
        let n = self.nodes.len() + 1;
        let proxied = self.proxy.as_ref().and_then(|proxy| Some((proxy.listen_address(n)?, proxy.proxy_address(n))));
        let address = proxied.map_or_else(|| free_addresses(1)[0], |(_, address)| address);
        let listen = proxied.map(|(listen, _)| listen);
        self.nodes.push(Node { listen, ..Node::new(n, address, self.folder.path()) });
        n
    }

    /// Enrols a learner without starting it, and returns its number.
    pub fn add_learner(&mut self) -> usize {
        let n = self.add_vacant_node();
        let member = format!("n{n}={}", self.address(n));
        self.run(["member", "add", &member, "--learner", "--out", crate::utf8(self.dir(n))]).ok();
        n
    }

    /// Returns the numbers of all nodes.
    pub fn all(&self) -> Vec<usize> {
        (1..=self.nodes.len()).collect()
    }

    /// Starts every node that is not running.
    pub fn start_all(&mut self) {
        for n in self.all() {
            if self.nodes[n - 1].process.is_none() {
                self.start_node(n);
            }
        }
    }

    /// Starts a node with the cluster's engine and redirects its output to its log file.
    pub fn start_node(&mut self, n: usize) {
        self.add_compiled_first_engine(n);
        let mut command = self.node(n).program.as_ref().unwrap_or(&self.program).node_command();
        command.arg("start").arg("--data-dir").arg(&self.node(n).dir);
        if self.has_default_election_timeout {
            command.env_remove(program::ELECTION_TIMEOUT_VARIABLE);
        }
        if let Some(engine) = &self.engine {
            command.args(["--engine", engine]);
        }
        if let Some(redis) = self.node(n).redis {
            command.arg("--redis").arg(redis.to_string());
        }
        if let Some(listen) = self.node(n).listen {
            command.arg("--listen").arg(listen.to_string());
            // Without this flag, the node would tell the cluster to bypass the proxy.
            if self.node(n).address != listen {
                command.arg("--advertise").arg(self.node(n).address.to_string());
            }
        }
        if let Some(reserve) = self.disk_reserve {
            command.env("OUTBOARD_DISK_RESERVE", reserve);
        }
        // Tests that use the status page choose its address by an argument.
        command.env("OUTBOARD_HTTP", "off");
        command.args(&self.node(n).arguments).envs(self.node(n).environment.iter().cloned());
        let log = append(&self.node(n).log);
        command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(log);
        let node = self.node_mut(n);
        assert!(node.process.is_none(), "{} is already running", node.name);
        node.process = Some(command.spawn().expect("the node can be started"));
    }

    /// Makes a stopped node listen on another address from its next start on. `None` omits the
    /// flag, so that the node uses the address that it has stored.
    pub fn set_listen(&mut self, n: usize, listen: Option<SocketAddr>) {
        let node = self.node_mut(n);
        node.listen = listen;
        node.address = listen.unwrap_or(node.address);
    }

    /// Makes a node serve Redis clients on another address from its next start on, or not at all.
    pub fn set_redis(&mut self, n: usize, redis: Option<SocketAddr>) {
        self.node_mut(n).redis = redis;
    }

    /// Runs `start` for a node that is expected to fail, and returns the result.
    pub fn try_start(&self, n: usize) -> CommandResult {
        self.try_start_with::<&str>(n, [])
    }

    /// Like [`Cluster::try_start`], with additional arguments.
    pub fn try_start_with<A: AsRef<OsStr>>(&self, n: usize, arguments: impl IntoIterator<Item = A>) -> CommandResult {
        let start = [OsStr::new("start"), OsStr::new("--data-dir"), self.node(n).dir.as_os_str()].map(OsStr::to_owned);
        self.program.run(start.into_iter().chain(arguments.into_iter().map(|argument| argument.as_ref().to_owned())))
    }

    /// Kills a node with SIGKILL.
    pub fn kill(&mut self, n: usize) {
        let mut process = self.node_mut(n).process.take().expect("the node is running");
        process.kill().expect("the process can be killed");
        process.wait().expect("the process can be waited for");
    }

    /// Kills all running nodes at once with SIGKILL.
    pub fn kill_all(&mut self) {
        let mut processes: Vec<Child> = self.nodes.iter_mut().filter_map(|node| node.process.take()).collect();
        for process in &mut processes {
            process.kill().expect("the process can be killed");
        }
        for mut process in processes {
            process.wait().expect("the process can be waited for");
        }
    }

    /// Kills all nodes at once, and starts them again.
    pub fn crash_and_restart_all(&mut self) {
        self.kill_all();
        self.start_all();
    }

    /// Stops a node with SIGTERM and returns its exit code.
    pub fn terminate(&mut self, n: usize) -> Option<i32> {
        self.ask_to_stop(n);
        self.wait_for_end(n)
    }

    /// Sends SIGTERM to a node.
    pub fn ask_to_stop(&self, n: usize) {
        program::signal(self.node(n).process.as_ref().expect("the node is running"), "TERM");
    }

    /// Pauses a node with SIGSTOP.
    pub fn freeze(&self, n: usize) {
        program::signal(self.node(n).process.as_ref().expect("the node is running"), "STOP");
    }

    /// Resumes a paused node with SIGCONT.
    pub fn thaw(&self, n: usize) {
        program::signal(self.node(n).process.as_ref().expect("the node is running"), "CONT");
    }

    /// Sends SIGHUP to a node.
    pub fn hang_up(&self, n: usize) {
        program::signal(self.node(n).process.as_ref().expect("the node is running"), "HUP");
    }

    /// Waits until a node exits by itself and returns its exit code.
    pub fn wait_for_end(&mut self, n: usize) -> Option<i32> {
        let node = self.node_mut(n);
        let mut process = node.process.take().expect("the node is running");
        let status =
            wait_for(&format!("{} to exit", node.name), || process.try_wait().expect("the process can be waited for"));
        status.code()
    }

    /// Returns the process ID of a node.
    pub fn pid(&self, n: usize) -> u32 {
        self.node(n).process.as_ref().expect("the node is running").id()
    }

    /// Runs a command line as the administrator of this cluster.
    #[track_caller]
    pub fn run<A: AsRef<OsStr>>(&self, arguments: impl IntoIterator<Item = A>) -> CommandResult {
        self.program.run(self.with_context(arguments))
    }

    /// Like [`Cluster::run`], with `input` on stdin.
    pub fn run_with_input<A: AsRef<OsStr>>(
        &self,
        arguments: impl IntoIterator<Item = A>,
        input: &[u8],
    ) -> CommandResult {
        self.program.run_with_input(self.with_context(arguments), input)
    }

    /// Starts a command line as the administrator of this cluster.
    pub fn spawn<A: AsRef<OsStr>>(&self, arguments: impl IntoIterator<Item = A>) -> Running {
        self.program.spawn(self.with_context(arguments))
    }

    fn with_context<A: AsRef<OsStr>>(&self, arguments: impl IntoIterator<Item = A>) -> Vec<OsString> {
        let context = [OsStr::new("-c"), self.context.as_os_str()].map(OsStr::to_owned);
        let arguments: Vec<OsString> = arguments.into_iter().map(|argument| argument.as_ref().to_owned()).collect();
        self.add_compiled_target(&arguments);
        context.into_iter().chain(arguments).collect()
    }

    /// Returns all keys and values that one node has in its own tables.
    pub fn records_of(&self, n: usize) -> BTreeMap<String, String> {
        let address = self.address(n).to_string();
        let scan = ["--endpoint", &address, "--consistency", "stale", "--timeout", "60s", "scan", "--values"];
        let result = self.run(scan).ok();
        let record = |line: &str| line.split_once('\t').map(|(key, value)| (key.to_owned(), value.to_owned()));
        result.text().lines().map(|line| record(line).expect("scan prints a key, a tab and a value")).collect()
    }

    /// Asserts that the cluster has all of these keys.
    #[track_caller]
    pub fn assert_has_keys(&self, records: &BTreeMap<String, String>) {
        let keys: Vec<&str> = records.keys().map(String::as_str).collect();
        for keys in keys.chunks(500) {
            let count = self.run(["call", "EXISTS"].iter().chain(keys)).ok();
            assert_eq!(count.text().trim_start_matches("(integer) "), keys.len().to_string(), "writes are missing");
        }
    }

    /// Returns the proxy between the nodes.
    pub fn proxy(&self) -> &Proxy {
        self.proxy.as_ref().expect("the cluster runs behind a proxy")
    }

    /// Returns client options with generous timeouts.
    pub fn client_options(&self) -> Options {
        Options { timeout: TEST_TIMEOUT, consistency: Consistency::Linearizable, pinned: false, sessions: true }
    }

    /// Returns the administrator's credentials and endpoints.
    pub fn client_context(&self) -> Context {
        Context::load_file(&self.context).expect("`cluster init` creates the context file")
    }

    /// Returns the path of the administrator's context file.
    pub fn context(&self) -> &Path {
        &self.context
    }

    /// Returns the address that a node listens on, past the proxy.
    pub fn listen_address(&self, n: usize) -> SocketAddr {
        self.node(n).listen.unwrap_or(self.node(n).address)
    }

    /// Returns the address that others use to reach a node.
    pub fn address(&self, n: usize) -> SocketAddr {
        self.node(n).address
    }

    /// Returns the address on which a node serves Redis clients.
    pub fn redis(&self, n: usize) -> SocketAddr {
        self.node(n).redis.expect("the nodes serve Redis clients")
    }

    /// Connects a Redis client to a node, waiting until the node accepts connections.
    pub fn redis_client(&self, n: usize) -> Redis {
        let mut redis = wait_for("the Redis listener", || Redis::connect(self.redis(n)).ok());
        wait_for("a node with an engine and a leader", || (!redis.call(["GET", ""]).is_error()).then_some(()));
        redis
    }

    /// Returns the data directory of a node.
    pub fn dir(&self, n: usize) -> &Path {
        &self.node(n).dir
    }

    /// Changes the data directory of a node.
    pub fn move_dir(&mut self, n: usize, to: &Path) {
        copy_folder(&self.node(n).dir, to);
        self.node_mut(n).dir = to.to_owned();
    }

    /// Returns everything that a node has logged so far.
    pub fn log(&self, n: usize) -> String {
        std::fs::read_to_string(&self.node(n).log).unwrap_or_default()
    }

    /// Waits until the log of a node contains `text`.
    pub fn wait_for_log(&self, n: usize, text: &str) {
        wait_for(&format!("n{n} to log {text:?}"), || self.log(n).contains(text).then_some(()));
    }

    /// Returns a directory for the test's own files.
    pub fn folder(&self) -> &Path {
        self.folder.path()
    }

    /// Returns the program under test.
    pub fn program(&self) -> &Program {
        &self.program
    }

    fn node(&self, n: usize) -> &Node {
        &self.nodes[n - 1]
    }

    fn node_mut(&mut self, n: usize) -> &mut Node {
        &mut self.nodes[n - 1]
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        for node in &mut self.nodes {
            if let Some(mut process) = node.process.take() {
                outboard_test_support::end_process(&mut process);
            }
        }
        if std::thread::panicking() {
            for n in self.all() {
                program::print_log(&self.node(n).name, &self.log(n));
            }
        }
    }
}

fn append(path: &Path) -> File {
    OpenOptions::new().create(true).append(true).open(path).expect("the log file can be opened")
}

/// Copies a directory with everything in it.
pub fn copy_folder(from: &Path, to: &Path) {
    std::fs::create_dir_all(to).expect("the directory can be created");
    for entry in std::fs::read_dir(from).expect("the directory exists") {
        let entry = entry.expect("the directory can be read");
        let target = to.join(entry.file_name());
        if entry.path().is_dir() {
            copy_folder(&entry.path(), &target);
        } else {
            std::fs::copy(entry.path(), target).expect("the file can be copied");
        }
    }
}
