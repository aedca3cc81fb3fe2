//! One fixed configuration, in which `--restore-from` names the node's own archive.

use crate::OUTBOARD;
use crate::encryption::ANA;
use outboard_tests::{
    CommandResult, Program, Running, TestFolder, free_addresses, read_bytes, utf8, wait_for, write_file,
};
use serde_json::Value;
use std::fs;
use std::net::SocketAddr;
use std::path::PathBuf;

/// Machines whose nodes always start with the same line. Machine `n` has the node `db-n`.
pub(crate) struct Machines {
    program: Program,
    pub(crate) archive: String,
    flags: Vec<String>,
    /// The port of the node, and the discovery port.
    ports: Vec<[SocketAddr; 2]>,
    folder: TestFolder,
}

impl Machines {
    /// Machines with an encrypted archive in a directory that exists.
    pub(crate) fn new(count: usize) -> Machines {
        let folder = TestFolder::create();
        let (program, archive) = (Program::new(OUTBOARD, folder.path()), folder.path().join("archive"));
        fs::create_dir(&archive).expect("the directory can be created");
        Machines::with_archive(count, folder, program, utf8(&archive))
    }

    pub(crate) fn with_archive(count: usize, folder: TestFolder, program: Program, archive: &str) -> Machines {
        let key = ANA.file(folder.path());
        let flags = [
            ["--archive", archive],
            ["--restore-from", archive],
            ["--archive-encrypt-to", ANA.public],
            ["--restore-identity", &key],
            ["--archive-max-lag", "8s"],
            ["--engine", "kv-basic"],
            ["--http", "off"],
        ];
        let flags = flags.as_flattened().iter().map(|word| (*word).to_owned()).collect();
        let ports = free_addresses(2 * count).as_chunks().0.to_vec();
        Machines { program, archive: archive.to_owned(), flags, ports, folder }
    }

    fn with_peers(mut self) -> Machines {
        let peers: Vec<String> = self.ports.iter().map(|[_, discovery]| discovery.to_string()).collect();
        let secret = self.path("join-secret");
        write_file(&secret, "the secret of the nodes, which is long enough");
        self.flags.extend(["--peers".to_owned(), peers.join(","), "--join-secret".to_owned(), secret]);
        self
    }

    /// Adds `--restore-until` to all later starts.
    pub(crate) fn choose_moment(&mut self, index: u64) {
        self.flags.extend(["--restore-until".to_owned(), index.to_string()]);
    }

    pub(crate) fn path(&self, name: &str) -> String {
        utf8(&self.folder.path().join(name)).to_owned()
    }

    fn dir(&self, n: usize) -> PathBuf {
        self.path(&format!("data-{n}")).into()
    }

    pub(crate) fn start(&self, n: usize) -> Running {
        let [listen, discovery] = self.ports[n].map(|address| address.to_string());
        let (dir, file, name) = (self.dir(n), self.path(&format!("member-{n}")), format!("db-{n}"));
        let mut line = vec!["start", "--data-dir", utf8(&dir), "--cluster-file", &file, "--name", &name];
        line.extend(["--listen", &listen]);
        if self.flags.iter().any(|flag| flag == "--peers") {
            line.extend(["--discovery-listen", &discovery]);
        }
        self.program.spawn(line.into_iter().chain(self.flags.iter().map(String::as_str)))
    }

    /// Runs a command as the administrator of the cluster that a machine has founded.
    fn run(&self, n: usize, line: &str) -> CommandResult {
        self.program.run(["-c", utf8(&self.dir(n).join("admin.toml"))].into_iter().chain(line.split(' ')))
    }

    /// Runs a command of `backup` on the archive.
    fn read(&self, command: &str, flags: &[&str]) -> CommandResult {
        let key = ANA.file(self.folder.path());
        self.program.run(["-o", "json", "backup", command, &self.archive, "--identity", &key].iter().chain(flags))
    }

    /// Waits for a healthy cluster of this many voters whose archive has all writes. Returns its status.
    fn archived(&self, n: usize, voters: usize) -> Value {
        let status = wait_for("a healthy cluster", || {
            let result = self.run(n, "status -o json --timeout 5s");
            let status = (result.code == Some(0)).then(|| result.document())?;
            (status["nodes"].as_array()?.len() == voters && status["archives"][0].is_object()).then_some(status)
        });
        wait_for("the archive", || {
            let listed = self.run(n, "backup list -o json").ok().document();
            (listed["archives"][0]["last"]["index"].as_u64() >= status["commit"].as_u64()).then_some(())
        });
        status
    }

    /// Checks the value of the key `story`, appends a word, and waits for the archive. Returns an index at
    /// which the key has its new value.
    pub(crate) fn continue_story(&self, n: usize, voters: usize, before: &str, word: &str) -> u64 {
        self.archived(n, voters);
        assert_eq!(self.run(n, "get story").text(), before);
        self.run(n, &format!("put story {before}{word}")).ok();
        self.archived(n, voters)["commit"].as_u64().expect("an index")
    }

    /// Deletes the data directory of a machine. Its cluster file stays.
    pub(crate) fn lose_disk(&self, n: usize) {
        fs::remove_dir_all(self.dir(n)).expect("the directory exists");
    }

    /// Restores a moment beside the cluster, and returns the value of the key `story`.
    pub(crate) fn story_at(&self, until: &str) -> String {
        let (dir, listen) = (self.path("past"), free_addresses(1)[0].to_string());
        self.read("restore", &["--until", until, "--data-dir", &dir, "--listen", &listen]).ok();

        outboard_test_engines::add_compiled(dir.as_ref(), outboard_embedded::KV_BASIC);
        let node = self.program.spawn(["start", "--data-dir", &dir, "--http", "off", "--engine", "kv-basic"]);
        let get = ["-c", &format!("{dir}/admin.toml"), "get", "story"];
        let story = self.program.run(get).ok().text().to_owned();
        drop(node);
        fs::remove_dir_all(dir).expect("the directory can be deleted");
        story
    }
}

fn wait_for_log(node: &Running, text: &str) {
    wait_for(text, || node.stderr_text().contains(text).then_some(()));
}

#[test]
#[ignore = "slow"]
fn slow_one_line_creates_a_cluster_and_restores_it_after_each_loss_and_all_moments_stay() {
    let mut machines = Machines::new(1);
    let node = machines.start(0);
    let first = machines.continue_story(0, 1, "", "a");
    machines.continue_story(0, 1, "a", "-mistake");
    let time_ms =
        machines.read("log", &["--command", "set"]).ok().documents().last().expect("a write")["time_ms"].clone();
    drop(node);

    // The chosen moment stays in the configuration.
    machines.choose_moment(first);
    machines.lose_disk(0);
    let node = machines.start(0);
    machines.continue_story(0, 1, "a", "b");
    drop(node);

    // A restart keeps the cluster, and its archive.
    let node = machines.start(0);
    let second = machines.continue_story(0, 1, "ab", "c");
    drop(node);

    machines.lose_disk(0);
    let node = machines.start(0);
    machines.continue_story(0, 1, "abc", "d");
    assert!(node.stderr_text().contains("so now the newest moment is restored"), "{}", node.stderr_text());

    let verified = machines.read("verify", &[]).ok().document();
    assert_eq!(verified["spans"].as_array().map(Vec::len), Some(3), "{verified}");
    assert_eq!(machines.read("log", &["--command", "set"]).ok().documents().len(), 5);
    assert_eq!(machines.story_at(&second.to_string()), "abc");

    let time = std::time::UNIX_EPOCH + std::time::Duration::from_millis(time_ms.as_u64().expect("a time"));
    assert_eq!(machines.story_at(&humantime::format_rfc3339_millis(time).to_string()), "a-mistake");

    let between = (verified["spans"][0]["last"]["index"].as_u64().expect("an index") + 1).to_string();
    let refused = machines.read("restore", &["--until", &between, "--data-dir", &machines.path("past")]);
    refused.assert_exit(2).assert_stderr(["the next begins later"]);
}

#[test]
#[ignore = "slow"]
fn slow_no_cluster_is_restored_beside_a_live_one_and_one_that_returns_stops() {
    let machines = Machines::new(2);
    let old = machines.start(0);
    machines.continue_story(0, 1, "", "a");

    machines.start(1).finish().assert_exit(6).assert_stderr(["a cluster still writes"]);
    assert!(!machines.dir(1).join("node.toml").exists());

    // Nothing tells a cluster that is switched off from one that is lost.
    drop(old);
    let new = machines.start(1);
    machines.continue_story(1, 1, "a", "-new");
    let refused =
        machines.start(0).finish().assert_exit(6).assert_stderr(["OB6006", "in place of this node's cluster"]);
    assert!(!refused.stderr.contains("listens on"), "{}", refused.stderr);
    let index = machines.continue_story(1, 1, "a-new", "!");
    assert_eq!(machines.read("verify", &[]).ok().document()["flaws"], serde_json::json!([]));
    assert_eq!(machines.story_at(&index.to_string()), "a-new!");

    // The operator decides for the old cluster.
    drop(new);
    let link = refused.stderr.split_once("and delete ").and_then(|(_, rest)| rest.split_once(')')).expect("a link").0;
    fs::remove_file(link).and_then(|()| fs::remove_file(machines.dir(0).join("fenced"))).expect("both exist");
    let _old = machines.start(0);
    machines.continue_story(0, 1, "a", "-old");
}

#[test]
#[ignore = "slow"]
fn slow_no_cluster_serves_on_after_it_was_silent_and_has_been_restored() {
    let machines = Machines::new(3).with_peers();
    let old = [0, 1, 2].map(|n| machines.start(n));
    machines.continue_story(0, 3, "", "a");

    old.iter().for_each(|node| node.signal("STOP"));
    let folder = TestFolder::create();
    let program = Program::new(OUTBOARD, folder.path());
    let elsewhere = Machines::with_archive(1, folder, program, &machines.archive);
    let _new = elsewhere.start(0);
    elsewhere.continue_story(0, 1, "a", "-new");
    old.iter().for_each(|node| node.signal("CONT"));

    for node in old {
        node.finish().assert_exit(6).assert_stderr(["in place of this node's cluster"]);
    }
    elsewhere.continue_story(0, 1, "a-new", "!");
}

#[test]
fn an_archive_that_is_not_there_is_not_taken_for_an_empty_one() {
    let machines = Machines::new(1);
    fs::remove_dir(&machines.archive).expect("the directory is empty");
    machines.start(0).finish().assert_exit(1).assert_stderr(["no cluster is created without its archive"]);

    // The mount point of a shared directory is empty, but the machine remembers its cluster.
    fs::create_dir(&machines.archive).expect("the directory can be created");
    write_file(machines.path("member-0"), "c-0123456789abcdefghjkmnpqrs db-0\n");
    machines.start(0).finish().assert_exit(6).assert_stderr(["does not have the cluster"]);
    assert!(!machines.dir(0).join("node.toml").exists());
}

#[test]
#[ignore = "slow"]
fn slow_peers_create_and_restore_their_cluster_only_when_all_of_them_are_empty() {
    let mut machines = Machines::new(3).with_peers();
    let nodes = [0, 1, 2].map(|n| machines.start(n));
    machines.continue_story(0, 3, "", "a");
    let member = read_bytes(machines.path("member-2"));
    drop(nodes);

    // The third node has the data for all that the others know, even if their list of peers lacks it.
    [0, 1, 2].into_iter().for_each(|n| machines.lose_disk(n));
    let peers = machines.flags.iter().position(|flag| flag == "--peers").expect("it has peers") + 1;
    let short_list = format!("{},{}", machines.ports[0][1], machines.ports[1][1]);
    let all_peers = std::mem::replace(&mut machines.flags[peers], short_list);
    let nodes = [0, 1].map(|n| machines.start(n));
    wait_for_log(&nodes[0], "had 3 voters, and only 2 nodes are known to have lost the data");
    drop(nodes);

    machines.flags[peers] = all_peers;
    let nodes = [0, 1].map(|n| machines.start(n));
    wait_for_log(&nodes[0], "none is restored yet");
    let _third = machines.start(2);
    machines.continue_story(0, 3, "a", "b");
    assert_ne!(read_bytes(machines.path("member-2")), member, "the machine remembers the new cluster");
}
