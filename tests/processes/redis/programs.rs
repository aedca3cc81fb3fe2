//! Runs real job queues, a lock, a rate limiter, PHP's sessions, redis-om, RedisVL and LangGraph on
//! three nodes. The programs are in `tests/clients/`, and the README.md there describes them. Each
//! checks its own results.

use super::engine;
use super::installation::{self, Client};
use outboard_tests::{Cluster, Program, Running, utf8, wait_for};

/// Number of jobs that a queue runs while the leader fails.
const JOBS: u64 = 1_000;
/// Number of jobs for RQ, which starts a process for each of them.
const RQ_JOBS: u64 = 100;
/// Number of steps for the programs that use JSON and search.
const STEPS: u64 = 60;

#[test]
#[ignore = "needs outside programs"]
fn outside_sidekiq_completes_every_job_once_when_the_leader_fails() {
    let ruby = installation::ruby();
    test_leader_failure("redis", &ruby, "sidekiq_queue.rb", 0, JOBS);
}

#[test]
#[ignore = "needs outside programs"]
fn outside_celery_completes_every_job_once_when_the_leader_fails() {
    let python = installation::python();
    test_leader_failure("redis", &python, "celery_queue.py", 1, JOBS);
}

#[test]
#[ignore = "needs outside programs"]
fn outside_bullmq_completes_every_job_once_when_the_leader_fails() {
    let node = installation::node();
    test_leader_failure("redis", &node, "bullmq.mjs", 2, JOBS);
}

#[test]
#[ignore = "needs outside programs"]
fn outside_bullmq_counts_its_workers_after_the_leader_is_transferred() {
    let node = installation::node();
    let cluster = start_cluster("redis");
    let old = cluster.leader();
    let script = node.folder.join("bullmq_workers.mjs");
    let mut program = Program::new(&node.program, cluster.folder())
        .spawn([utf8(&script).to_owned(), cluster.redis(old).port().to_string()]);
    wait_for_progress(&mut program, 1);
    cluster.make_leader(follower_of(old));
    program.type_line("continue");
    verify(&cluster, program);
}

#[test]
#[ignore = "needs outside programs"]
fn outside_redis_om_finds_what_it_has_saved_when_the_leader_fails() {
    let python = installation::python_modules();
    test_leader_failure(crate::redis_stack(), &python, "object_mapper.py", 0, STEPS);
}

#[test]
#[ignore = "needs outside programs"]
fn outside_langgraph_keeps_every_checkpoint_when_the_leader_fails() {
    let python = installation::python_modules();
    test_leader_failure(crate::redis_stack(), &python, "checkpoints.py", 1, STEPS);
}

#[test]
#[ignore = "needs outside programs"]
fn outside_the_semantic_cache_of_redisvl_keeps_every_answer_when_the_leader_fails() {
    let python = installation::python_modules();
    test_leader_failure(crate::redis_stack(), &python, "semantic_cache.py", 0, STEPS);
}

#[test]
#[ignore = "needs outside programs"]
fn outside_the_store_of_langgraph_finds_every_item_when_the_leader_fails() {
    let python = installation::python_modules();
    test_leader_failure(crate::redis_stack(), &python, "memories.py", 0, STEPS);
}

#[test]
#[ignore = "needs outside programs"]
fn outside_llama_index_persists_its_vector_store() {
    let python = installation::llama_index();
    test_program(crate::redis_stack(), &python, "persist.py", 0);
}

#[test]
#[ignore = "needs outside programs"]
fn outside_mem0_finds_its_memories_at_once_after_each_start() {
    let python = installation::mem0();
    test_program(crate::redis_stack(), &python, "restarts.py", 0);
}

#[test]
#[ignore = "needs outside programs"]
fn outside_redisvl_ranks_texts_and_routes_questions() {
    let python = installation::python_modules();
    test_program(crate::redis_stack(), &python, "retrieval.py", 0);
}

#[test]
#[ignore = "needs outside programs"]
fn outside_redis_om_finds_models_by_location_and_by_vector() {
    let python = installation::python_modules();
    test_program(crate::redis_stack(), &python, "nearby.py", 0);
}

#[test]
#[ignore = "needs outside programs"]
fn outside_node_redis_4_parses_the_description_of_an_index() {
    let node = installation::node();
    test_program(crate::redis_stack(), &node, "search_info.mjs", 0);
}

#[test]
#[ignore = "needs outside programs"]
fn outside_rq_completes_every_job_once() {
    let python = installation::python();
    let cluster = start_cluster("redis");
    let mut queue = spawn(&cluster, follower_of(cluster.leader()), &python, "rq_queue.py", 3, &[&RQ_JOBS.to_string()]);
    wait_for_progress(&mut queue, RQ_JOBS);
    verify(&cluster, queue);
}

#[test]
#[ignore = "needs outside programs"]
fn outside_the_lock_of_redis_py_has_one_owner_at_a_time() {
    let python = installation::python();
    test_program("redis", &python, "lock.py", 0);
}

#[test]
#[ignore = "needs outside programs"]
fn outside_redis_py_keeps_a_cache_and_sends_a_long_pipeline() {
    let python = installation::python();
    test_program("redis", &python, "cache.py", 0);
}

#[test]
#[ignore = "needs outside programs"]
fn outside_a_rate_limiter_admits_exactly_its_limit() {
    let python = installation::python();
    test_program("redis", &python, "rate_limiter.py", 15);
}

#[test]
#[ignore = "needs outside programs"]
fn outside_php_sessions_with_locking_lose_no_update() {
    let php = installation::php();
    test_program("redis", &php, "sessions.php", 1);
}

/// Runs a program through a follower.
fn test_program(engine: &str, client: &Client, script: &str, database: u8) {
    let cluster = start_cluster(engine);
    let program = spawn(&cluster, follower_of(cluster.leader()), client, script, database, &[]);
    verify(&cluster, program);
}

/// Runs a queue through a follower, and kills the leader after a quarter of the jobs.
fn test_leader_failure(engine: &str, client: &Client, script: &str, database: u8, jobs: u64) {
    let mut cluster = start_cluster(engine);
    let leader = cluster.leader();
    // With `hold`, the queue can't finish before the leader is killed.
    let mut queue = spawn(&cluster, follower_of(leader), client, script, database, &[&jobs.to_string(), "hold"]);
    wait_for_progress(&mut queue, jobs / 4);
    cluster.kill(leader);
    queue.type_line("continue");
    wait_for_progress(&mut queue, jobs);
    cluster.start_node(leader);
    verify(&cluster, queue);
}

fn start_cluster(engine: &str) -> Cluster {
    let cluster = engine::cluster_of(engine, 3);
    for n in cluster.all() {
        cluster.redis_client(n);
    }
    cluster
}

pub(super) fn follower_of(leader: usize) -> usize {
    leader % 3 + 1
}

/// Starts a program that connects to node `n`.
fn spawn(cluster: &Cluster, n: usize, client: &Client, script: &str, database: u8, options: &[&str]) -> Running {
    let script = client.folder.join(script);
    let (port, database) = (cluster.redis(n).port().to_string(), database.to_string());
    let mut arguments = vec![utf8(&script), port.as_str(), database.as_str()];
    arguments.extend_from_slice(options);
    Program::new(&client.program, cluster.folder()).spawn(arguments)
}

/// Waits until a queue has completed `jobs`.
pub(super) fn wait_for_progress(queue: &mut Running, jobs: u64) {
    wait_for_count(queue, "progress", jobs);
}

/// Waits until a queue prints `label` with a number of at least `goal`, and returns that number.
/// The timeout applies to each step, not to the whole.
pub(super) fn wait_for_count(queue: &mut Running, label: &str, goal: u64) -> u64 {
    let mut reached = 0;
    while reached < goal {
        reached = wait_for(&format!("more than `{label} {reached}`"), || {
            let is_running = queue.is_running();
            let printed = queue.stdout_text();
            let last = printed.lines().rev().find_map(|line| line.strip_prefix(label)?.trim().parse::<u64>().ok());
            let more = last.filter(|last| *last > reached);
            assert!(
                more.is_some() || is_running,
                "the queue exited after `{label} {reached}`: {}",
                queue.stderr_text()
            );
            more
        });
    }
    reached
}

/// Checks that the program succeeds, and that all nodes have the same state afterwards.
fn verify(cluster: &Cluster, program: Running) {
    let result = program.finish().ok();
    assert!(result.text().lines().any(|line| line.starts_with("verified ")), "{result}");
    cluster.settled();
}
