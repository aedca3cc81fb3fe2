//! Machines on an Ethernet of their own. Each is a network namespace and a mount namespace, which
//! end with the test. Nothing leads from there to the real network or to a name server.

use super::{read, utf8, write};
use crate::OUTBOARD;
use outboard_tests::{CommandResult, Program, Running, is_installed, require, temp_dir, wait_for};
use rustix::thread::{LinkNameSpaceType, move_into_link_name_space};
use std::fs::File;
use std::os::fd::AsFd;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU8, Ordering};
use tempfile::TempDir;

/// The settings of every node in these tests.
pub(super) const SETTINGS: [&str; 3] = ["OUTBOARD_ENGINE=kv", "OUTBOARD_DISK_RESERVE=0", "OUTBOARD_TIMEOUT=60s"];

pub(super) struct Network {
    /// Has the bridge. Tests use it as a machine for clients.
    pub(super) hub: Machine,
    last_number: AtomicU8,
    folder: TempDir,
}

impl Network {
    /// Fails the test if namespaces or one of these programs are missing.
    pub(super) fn create(programs: &[&str]) -> Network {
        let folder = temp_dir();
        let trial = "unshare --net --mount ip link add name hub type bridge";
        let has_namespaces = Program::new("sh", folder.path()).run(["-c", trial]).code == Some(0);
        require(has_namespaces, "root, unshare and ip (apt-get install iproute2)");
        for program in programs {
            require(is_installed(program), &format!("{program} (apt-get install curl dpkg redis-server)"));
        }
        write(folder.path().join("nsswitch.conf"), "passwd: files\ngroup: files\nhosts: files\n");
        write(folder.path().join("hosts"), "127.0.0.1 localhost\n");
        let hub = Machine::create(folder.path(), 1);
        // Otherwise a bridge takes the lowest address of its ports, and each change of that address
        // cuts the hub off until the other machines ask for it again.
        hub.sh("ip link add name eth0 address 02:00:00:00:00:01 type bridge");
        hub.configure();
        Network { hub, last_number: AtomicU8::new(1), folder }
    }

    /// Connects a machine with a new address.
    pub(super) fn machine(&self) -> Machine {
        let number = self.last_number.fetch_add(1, Ordering::Relaxed) + 1;
        assert!(number < u8::MAX, "the network has no address left");
        let machine = Machine::create(self.folder.path(), number);
        let pid = machine.holder.pid();
        self.hub.sh(&format!(
            "ip link add name port{number} type veth peer name eth0 netns {pid}
            ip link set port{number} master eth0 up"
        ));
        machine.configure();
        machine
    }

    /// Replaces the names that all machines know, given as lines of `/etc/hosts`.
    pub(super) fn set_names(&self, lines: impl IntoIterator<Item = String>) {
        let hosts = lines.into_iter().fold("127.0.0.1 localhost\n".to_owned(), |hosts, line| hosts + &line + "\n");
        let old = read(self.path("hosts"));
        // The file is mounted, so it cannot be replaced. Truncating it would hide all names for a
        // moment, so empty lines cover the rest of the old text.
        let hosts = format!("{hosts:\n<0$}", old.len());
        if hosts != old {
            let file = File::options().write(true).open(self.path("hosts")).expect("the file exists");
            file.write_all_at(hosts.as_bytes(), 0).expect("the file is writable");
        }
    }

    /// Returns a path that is the same on all machines.
    pub(super) fn path(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }
}

pub(super) struct Machine {
    /// Keeps the namespaces until its stdin is closed.
    holder: Running,
    number: u8,
    home: PathBuf,
}

impl Machine {
    fn create(folder: &Path, number: u8) -> Machine {
        let home = folder.join(format!("machine-{number}"));
        std::fs::create_dir(&home).expect("the directory can be created");
        let script =
            "for file in hosts nsswitch.conf; do mount --bind \"$0/$file\" /etc/$file; done; echo ready; exec cat";
        let holder = Program::new("unshare", &home).spawn(["--net", "--mount", "sh", "-ec", script, utf8(folder)]);
        wait_for("the namespaces", || holder.stdout_text().contains("ready").then_some(()));
        Machine { holder, number, home }
    }

    fn configure(&self) {
        let (v4, v6) = (self.ipv4(), self.ipv6());
        self.sh(&format!(
            "ip address add {v4}/24 dev eth0; ip address add {v6}/64 dev eth0 nodad
            ip link set eth0 up; ip link set lo up"
        ));
    }

    pub(super) fn ipv4(&self) -> String {
        format!("198.51.100.{}", self.number)
    }

    pub(super) fn ipv6(&self) -> String {
        format!("2001:db8::{}", self.number)
    }

    /// The home directory, in which commands start.
    pub(super) fn home(&self) -> &Path {
        &self.home
    }

    /// Moves the calling thread into the network of this machine, with the threads and processes
    /// that it starts from now on. They know the machines only by their addresses.
    pub(super) fn enter(&self) -> Entered {
        let origin = File::open("/proc/thread-self/ns/net").expect("a thread has a network namespace");
        move_thread(&File::open(format!("/proc/{}/ns/net", self.holder.pid())).expect("the machine runs"));
        Entered { origin }
    }

    /// The words that run a program on this machine.
    pub(super) fn prefix(&self) -> Vec<String> {
        let (pid, home) = (self.holder.pid().to_string(), utf8(&self.home));
        let enter = ["nsenter", "--target", &pid, "--net", "--mount", "env", "--chdir", home, "RESOLV_MULTI=on"];
        enter.into_iter().chain(SETTINGS).map(str::to_owned).collect()
    }

    pub(super) fn spawn<A: AsRef<str>>(&self, words: impl IntoIterator<Item = A>) -> Running {
        let words = words.into_iter().map(|word| word.as_ref().to_owned());
        Program::new("env", &self.home).spawn(self.prefix().into_iter().chain(words))
    }

    /// Runs a script, which must succeed.
    #[track_caller]
    pub(super) fn sh(&self, script: &str) -> CommandResult {
        self.spawn(["sh", "-ec", script]).finish().ok()
    }

    /// Starts the program with arguments that are separated by spaces.
    pub(super) fn outboard(&self, line: &str) -> Running {
        self.spawn([OUTBOARD].into_iter().chain(line.split(' ')))
    }

    /// Waits until the cluster of a context is healthy and has this many voters.
    pub(super) fn wait_for_voters(&self, context: &str, count: usize) {
        wait_for("a healthy cluster", || {
            (voters(&self.outboard(&format!("-c {context} status -o json --timeout 2s")).finish()) == count)
                .then_some(())
        });
    }
}

/// Returns the thread to its former network when it is dropped.
pub(super) struct Entered {
    origin: File,
}

impl Drop for Entered {
    fn drop(&mut self) {
        move_thread(&self.origin);
    }
}

fn move_thread(namespace: &File) {
    move_into_link_name_space(namespace.as_fd(), Some(LinkNameSpaceType::Network)).expect("root may enter a network");
}

/// Returns the number of voters in the result of `status -o json`; 0 unless the cluster is healthy.
pub(super) fn voters(status: &CommandResult) -> usize {
    if status.code != Some(0) {
        return 0;
    }
    let document = status.document();
    let nodes = document["nodes"].as_array().expect("a status lists nodes");
    nodes.iter().filter(|node| ["leader", "follower"].iter().any(|role| node["status"]["role"] == *role)).count()
}

/// Waits until a program has written this text to stderr.
pub(super) fn wait_for_log(program: &mut Running, text: &str) {
    wait_for(text, || {
        let is_running = program.is_running();
        let log = program.stderr_text();
        assert!(is_running || log.contains(text), "the program has ended without {text:?}: {log}");
        log.contains(text).then_some(())
    });
}
