//! A job queue that shares a cluster, within the key patterns of its user.

use super::callers::{log_in, user_line};
use super::engine::run;
use super::installation;
use super::users::start_with_users;
use crate::OUTBOARD;
use outboard_tests::{Cluster, Program, Reply, wait_for};

pub(crate) fn bulks(words: &[&str]) -> Reply {
    Reply::Array(words.iter().map(Reply::bulk).collect())
}

#[test]
#[ignore = "needs outside programs"]
fn outside_bullmq_works_within_its_prefix() {
    let node = installation::node();
    let cluster = Cluster::create(OUTBOARD, 1).with_engine("redis");
    // The program counts its jobs in two keys of its own.
    let keys = ["--keys", "bull:*", "--keys", "attempts", "--keys", "completed"];
    let users = user_line(&cluster, "default", &keys) + &user_line(&cluster, "b", &["--keys", "b:*"]);
    let cluster = start_with_users(cluster, &users);
    let mut b = log_in(&cluster, 1, "b");
    wait_for("the engine", || (run(&mut b, "GET b:none") == Reply::Nil).then_some(()));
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
