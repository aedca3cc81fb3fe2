//! A job queue that shares a cluster, within the key patterns of its user.

use super::engine::run;
use super::installation;
use super::users::start_with_users;
use crate::OUTBOARD;
use outboard_tests::{Cluster, Program, Redis, Reply, wait_for};

/// Returns a line of the users file. The password is the name.
fn user_line(cluster: &Cluster, name: &str, patterns: &[&str]) -> String {
    let arguments = ["redis", "user", name].into_iter().chain(patterns.iter().flat_map(|pattern| ["--keys", pattern]));
    format!("{}\n", cluster.program().run_with_input(arguments, name.as_bytes()).ok().text())
}

fn log_in(cluster: &Cluster, n: usize, name: &str) -> Redis {
    let mut client = super::callers::log_in(cluster, n, name);
    wait_for("the engine", || (run(&mut client, &format!("GET {name}:none")) == Reply::Nil).then_some(()));
    client
}

pub(crate) fn bulks(words: &[&str]) -> Reply {
    Reply::Array(words.iter().map(Reply::bulk).collect())
}

#[test]
#[ignore = "needs outside programs"]
fn outside_bullmq_works_within_its_prefix() {
    let node = installation::node();
    let cluster = Cluster::create(OUTBOARD, 1).with_engine("redis");
    // The program counts its jobs in two keys of its own.
    let users =
        user_line(&cluster, "default", &["bull:*", "attempts", "completed"]) + &user_line(&cluster, "b", &["b:*"]);
    let cluster = start_with_users(cluster, &users);
    let mut b = log_in(&cluster, 1, "b");
    let (script, port) = (node.folder.join("bullmq.mjs"), cluster.redis(1).port().to_string());
    let program = Program::new("env", cluster.folder());
    let result = program
        .run([
            "REDIS_PASSWORD=default".as_ref(),
            node.program.as_os_str(),
            script.as_os_str(),
            port.as_ref(),
            "0".as_ref(),
            "100".as_ref(),
        ])
        .ok();
    assert!(result.text().contains("verified 100 jobs"), "{result}");
    assert_eq!(run(&mut b, "KEYS *"), bulks(&[]));
}
