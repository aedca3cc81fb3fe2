//! Changes of modules with triggers and key types. `tests/engines/module-versions` has the engines.

mod derived;
mod key_types;
mod own_engines;
mod triggers;

use crate::OUTBOARD;
use crate::redis::finding::text;
use outboard_test_engines::module_versions;
use outboard_tests::{Cluster, CommandResult, Redis, wait_for};
use std::sync::atomic::{AtomicBool, Ordering};

/// A cluster with one of these engines, and a client of its first node.
pub(crate) struct App {
    pub(crate) cluster: Cluster,
    pub(crate) redis: Redis,
}

impl App {
    pub(super) fn start(versions: &str) -> App {
        App::with_engine(Cluster::create(OUTBOARD, 1), &module_versions(versions))
    }

    pub(crate) fn with_engine(cluster: Cluster, engine: &[u8]) -> App {
        let file = cluster.engine_file("first", engine);
        App::on(cluster.with_redis().with_engine(&file).started())
    }

    pub(crate) fn on(cluster: Cluster) -> App {
        App { redis: cluster.redis_client(1), cluster }
    }

    /// Runs the program with these words.
    pub(crate) fn run(&self, line: &str) -> CommandResult {
        self.cluster.run(line.split_whitespace())
    }

    /// The words of an upgrade, which may remove any module.
    pub(super) fn upgrade_line(&self, versions: &str) -> String {
        let file = self.cluster.engine_file(versions, &module_versions(versions));
        format!("engine upgrade {file} --allow-removed TOTAL,SIZES,BUY,SETTLE,PLACE,POINT")
    }

    pub(crate) fn upgrade(&self, versions: &str, flags: &str) -> CommandResult {
        self.run(&format!("{} --trial 0s {flags}", self.upgrade_line(versions)))
    }

    /// Sends commands with semicolons between them, and returns the last reply.
    pub(crate) fn call(&mut self, lines: &str) -> String {
        lines.split("; ").fold(String::new(), |_, line| text(&self.redis.call(line.split(' '))))
    }

    /// Repeats a read for as long as it says that it is behind.
    pub(crate) fn settled(&mut self, line: &str) -> String {
        wait_for(line, || Some(self.call(line)).filter(|reply| !reply.starts_with("TRYAGAIN")))
    }

    /// Runs the program while a client repeats commands, in which `#` counts the rounds.
    fn run_under_load(&mut self, line: &str, load: &str) -> CommandResult {
        let (mut client, is_done) = (self.cluster.redis_client(1), AtomicBool::new(false));
        std::thread::scope(|scope| {
            scope.spawn(|| {
                for round in (1..).take_while(|_| !is_done.load(Ordering::Relaxed)) {
                    load.replace('#', &round.to_string()).split("; ").for_each(|it| drop(client.call(it.split(' '))));
                }
            });
            let result = self.run(line);
            is_done.store(true, Ordering::Relaxed);
            result
        })
    }

    pub(super) fn import(&self, lines: &str) -> CommandResult {
        self.cluster.run_with_input(["import", "-", "--format", "jsonl"], lines.as_bytes())
    }
}
