//! The manual's recipes for Sentinel and cluster mode, while the master is killed, stopped or
//! silent. All recipes of a mode run at the same time. The programs are in `tests/clients/`, and
//! the README.md there describes them.

mod filer;

use super::finding::{text, without};
use super::recipes::Language::{Go, LaravelConfig, Node, Php, Python, Ruby};
use super::recipes::{self, Recipe};
use outboard_tests::{Cluster, Running};
use std::time::{Duration, Instant};

/// Number of steps that each program must complete before and after a fault.
const STEPS: usize = 4;
/// The workers of Celery and RQ wait for several of their own timeouts in a row.
const PROGRESS_TIMEOUT: Duration = Duration::from_secs(300);
/// As with the default, an election ends before the recipes' timeouts. These tests tolerate
/// further elections, so they need not run alone.
const ELECTION_TIMEOUT: &str = "--election-timeout=3s";
/// Beginnings of the commands with which the programs write, or wait for jobs.
const DATA_COMMANDS: [&str; 9] = ["sadd", "publish", "lpush", "exec", "eval", "bl", "brpop", "bzpop", "xread"];

/// A way to find the master, with the arguments that the nodes need for it.
struct Mode {
    arguments: &'static [&'static str],
    recipes: &'static [Recipe],
}

const SENTINEL: Mode = Mode {
    arguments: &[ELECTION_TIMEOUT],
    recipes: &[
        Recipe { heading: "go-redis", language: Go, program: "steps.go" },
        Recipe { heading: "Celery", language: Python, program: "recipe_celery.py" },
        Recipe { heading: "Sidekiq", language: Ruby, program: "recipe_sidekiq.rb" },
        Recipe { heading: "redis-py and RQ", language: Python, program: "recipe_rq.py" },
        Recipe { heading: "redis-py and RQ", language: Python, program: "recipe_redis_py.py" },
        Recipe { heading: "ioredis and BullMQ", language: Node("connection"), program: "recipe_bullmq.mjs" },
        Recipe { heading: "ioredis and BullMQ", language: Node("client, subscriber"), program: "recipe_ioredis.mjs" },
        Recipe { heading: "node-redis", language: Node("client"), program: "recipe_node_redis.mjs" },
        Recipe { heading: "Laravel", language: LaravelConfig, program: "recipe_laravel.php" },
    ],
};

const CLUSTER: Mode = Mode {
    arguments: &[ELECTION_TIMEOUT, "--redis-cluster"],
    recipes: &[
        Recipe { heading: "redis-py in cluster mode", language: Python, program: "recipe_redis_py.py" },
        Recipe { heading: "ioredis in cluster mode", language: Node("client"), program: "recipe_ioredis.mjs" },
        Recipe { heading: "Valkey GLIDE", language: Node("withClient"), program: "recipe_glide.mjs" },
        Recipe { heading: "phpredis", language: Php, program: "recipe_phpredis.php" },
        Recipe { heading: "Laravel with phpredis", language: LaravelConfig, program: "recipe_laravel.php" },
    ],
};

#[test]
#[ignore = "needs outside programs"]
fn outside_the_sentinel_recipes_survive_a_killed_master() {
    test_killed_master(&SENTINEL);
}

#[test]
#[ignore = "needs outside programs"]
fn outside_the_sentinel_recipes_survive_a_stopped_master() {
    test_stopped_master(&SENTINEL);
}

#[test]
#[ignore = "needs outside programs"]
fn outside_the_sentinel_recipes_survive_a_silent_master() {
    test_silent_master(&SENTINEL);
}

#[test]
#[ignore = "needs outside programs"]
fn outside_the_cluster_recipes_survive_a_killed_master() {
    test_killed_master(&CLUSTER);
}

#[test]
#[ignore = "needs outside programs"]
fn outside_the_cluster_recipes_survive_a_stopped_master() {
    test_stopped_master(&CLUSTER);
}

#[test]
#[ignore = "needs outside programs"]
fn outside_the_cluster_recipes_survive_a_silent_master() {
    test_silent_master(&CLUSTER);
}

/// Kills the master, and then each other node, so that every client loses its node at least twice.
fn test_killed_master(mode: &Mode) {
    let (mut cluster, mut killed, mut programs) = start(mode);
    cluster.kill(killed);
    programs.wait_for_steps("after the master was killed");
    for next in without(&cluster, killed) {
        cluster.start_node(killed);
        recipes::wait_until_ready(&cluster);
        cluster.kill(next);
        killed = next;
        programs.wait_for_steps("after another node was killed");
    }
    programs.verify();
}

fn test_stopped_master(mode: &Mode) {
    let (mut cluster, master, mut programs) = start(mode);
    assert_eq!(cluster.terminate(master), Some(0));
    programs.wait_for_steps("after the master has stopped");
    programs.verify();
}

fn test_silent_master(mode: &Mode) {
    let (cluster, master, mut programs) = start(mode);
    cluster.freeze(master);
    programs.wait_for_steps("while the master is silent");
    programs.verify();
}

/// Returns a cluster, its master, and programs that all write through the master. The master is
/// also the first node that they ask, which is the hardest case.
fn start(mode: &Mode) -> (Cluster, usize, Programs) {
    // An election on a busy machine can spread the clients over the nodes.
    for _ in 0..3 {
        let cluster = recipes::start_cluster(mode.arguments);
        let master = cluster.leader();
        let spawn =
            |recipe: &Recipe| (recipe.program, recipe.spawn(&cluster, master, &recipe.program.replace('.', "-")));
        let mut programs = Programs(mode.recipes.iter().map(spawn).collect());
        programs.wait_for_steps("before the fault");
        if cluster.leader() == master && cluster.all().into_iter().all(|n| serves_data(&cluster, n) == (n == master)) {
            return (cluster, master, programs);
        }
    }
    panic!("the clients never all used the master");
}

fn serves_data(cluster: &Cluster, n: usize) -> bool {
    let connections = text(&cluster.redis_client(n).call(["CLIENT", "LIST"]));
    // The list covers all nodes.
    let local_address = format!(" laddr={} ", cluster.redis(n));
    let mut own = connections.lines().filter(|line| line.contains(&local_address));
    own.any(|line| DATA_COMMANDS.iter().any(|command| line.contains(&format!(" cmd={command}"))))
}

/// The running programs with their names.
struct Programs(Vec<(&'static str, Running)>);

impl Programs {
    /// Waits until each program has completed further steps. A failure names all that have not.
    fn wait_for_steps(&mut self, when: &str) {
        let steps = |program: &Running| program.stdout_text().matches("progress ").count();
        let mut waiting: Vec<_> = self.0.iter_mut().map(|(name, it)| (*name, steps(it) + STEPS, it)).collect();
        let began = Instant::now();
        while !waiting.is_empty() {
            let names: Vec<_> = waiting.iter().map(|(name, ..)| name).collect();
            assert!(began.elapsed() < PROGRESS_TIMEOUT, "{names:?} make no progress {when}");
            std::thread::sleep(Duration::from_millis(50));
            waiting.retain_mut(|(name, goal, program)| {
                assert!(program.is_running(), "{name} exited {when}");
                steps(program) < *goal
            });
        }
    }

    /// Lets each program check its acknowledged writes.
    fn verify(mut self) {
        for (_, program) in &mut self.0 {
            program.type_line("stop");
        }
        for (_, program) in self.0 {
            let result = program.finish().ok();
            assert!(result.text().lines().any(|line| line.starts_with("verified ")), "{result}");
        }
    }
}
