//! Applications that reach a cluster through its Service, with the password and the CA of Secrets.

use super::bed::Kubernetes;
use crate::deploying::{utf8, write};
use outboard_tests::{CommandResult, Running, root, wait_for};
use std::path::PathBuf;
use std::time::Duration;

const SERVICE: &str = "outboard-redis.shop.svc";

pub(super) struct Clients<'a> {
    kubernetes: &'a Kubernetes,
    pub(super) password: String,
    ca_file: PathBuf,
}

impl<'a> Clients<'a> {
    pub(super) fn new(kubernetes: &'a Kubernetes, password_secret: &str, tls_secret: &str) -> Clients<'a> {
        let password = kubernetes.content(&format!("secrets/{password_secret}"))["password"].clone();
        let ca_file = kubernetes.network().hub.home().join("ca.crt");
        write(&ca_file, &kubernetes.content(&format!("secrets/{tls_secret}"))["ca.crt"]);
        Clients { kubernetes, password, ca_file }
    }

    fn run(&self, line: &str) -> CommandResult {
        self.kubernetes.network().hub.spawn(line.split(' ')).finish()
    }

    /// Runs redis-cli until it reaches a node, and returns the reply. `line` may begin with flags.
    pub(super) fn redis(&self, line: &str) -> String {
        let line = format!("env REDISCLI_AUTH={} redis-cli --tls --cacert ca.crt -h {SERVICE} {line}", self.password);
        wait_for("a reply", || Some(self.run(&line)).filter(|result| result.code == Some(0))).text().to_owned()
    }

    /// Returns the certificate of a host, which must be valid for that name.
    pub(super) fn certificate(&self, host: &str) -> String {
        let flags = format!("-CAfile ca.crt -x509_strict -verify_return_error -verify_hostname {host}");
        let shown = self.run(&format!("openssl s_client {flags} -connect {host}:6379")).ok();
        let lines = shown.text().lines().skip_while(|line| !line.contains("BEGIN CERTIFICATE")).skip(1);
        lines.take_while(|line| !line.contains("END CERTIFICATE")).collect::<Vec<_>>().join("\n")
    }

    /// Checks that clients need TLS and the password, and that the certificate has all names.
    pub(super) fn assert_protected(&self) {
        assert_eq!(self.redis("ping"), "PONG");
        let anonymous = self.run(&format!("redis-cli --tls --cacert ca.crt -h {SERVICE} ping"));
        assert!(anonymous.text().starts_with("NOAUTH"), "{anonymous}");
        let plaintext = self.run(&format!("env REDISCLI_AUTH={} redis-cli -h {SERVICE} ping", self.password));
        assert!(!plaintext.text().contains("PONG") && !plaintext.text().contains("NOAUTH"), "{plaintext}");
        for host in ["outboard-redis", SERVICE, "outboard-0.outboard.shop.svc"] {
            self.certificate(host);
        }
    }

    /// Waits until Sentinel names a pod as the master, and the other pods as Sentinels.
    pub(super) fn wait_for_sentinels(&self, nodes: usize) {
        wait_for("Sentinel to name a pod", || {
            self.redis("sentinel get-master-addr-by-name mymaster").ends_with(".outboard.shop.svc\n6379").then_some(())
        });
        wait_for("the Sentinel ports of the other pods", || {
            let listed = self.redis("-p 26379 sentinel sentinels mymaster");
            (listed.matches(".outboard.shop.svc\nport\n26379\n").count() == nodes - 1).then_some(())
        });
    }

    /// Starts a producer and a consumer, and waits for their first jobs.
    pub(super) fn start_queue(&self) -> Queue {
        let script = root().join("tests/processes/deploying/kubernetes/jobs.py");
        let words = ["/usr/bin/python3", utf8(&script), SERVICE, utf8(&self.ca_file), &self.password];
        let queue = Queue { process: self.kubernetes.network().hub.spawn(words), forgiven: 0 };
        queue.wait_for_more(10);
        queue
    }
}

/// The process of `jobs.py`, which handles up to 20 jobs a second.
pub(super) struct Queue {
    process: Running,
    /// The number of errors so far that an outage explains.
    forgiven: usize,
}

impl Queue {
    fn lines(&self, prefix: &str) -> Vec<String> {
        self.process.stdout_text().lines().filter(|line| line.starts_with(prefix)).map(str::to_owned).collect()
    }

    pub(super) fn wait_for_more(&self, jobs: usize) {
        let goal = self.lines("done").len() + jobs;
        wait_for("the queue", || (self.lines("done").len() >= goal).then_some(()));
    }

    /// Checks that the queue works, and that no command has had an error reply or timed out.
    #[track_caller]
    pub(super) fn assert_no_errors(&self) {
        self.wait_for_more(10);
        assert_eq!(self.lines("error")[self.forgiven..], [""; 0]);
    }

    /// Returns the longest time that the producer has needed for a job, if that was above 0.1 s.
    pub(super) fn longest_pause(&self) -> Option<Duration> {
        let parse = |line: &String| Duration::from_secs_f64(line["slow: ".len()..].parse().expect("seconds"));
        self.lines("slow: ").iter().map(parse).max()
    }

    /// Waits until the queue works again after an outage, and accepts the errors until then.
    pub(super) fn forgive_errors(&mut self) {
        // The consumer may find jobs while the producer still waits, but not this many.
        self.wait_for_more(40);
        self.forgiven = self.lines("error").len();
    }

    /// Stops the producer, and checks that the cluster records every acknowledged job as done.
    #[track_caller]
    pub(super) fn finish(self) {
        self.assert_no_errors();
        let result = self.process.finish().ok();
        assert_eq!(result.text().lines().last(), Some("lost: []"));
    }
}
