//! The rules that a user needs to fetch an RDB file.

use super::callers::{log_in, user_line};
use super::users::start_with_users;
use crate::OUTBOARD;
use crate::import::round_trip::fetch;
use outboard_tests::Cluster;

#[test]
fn only_a_user_that_may_read_everything_gets_an_rdb_file() {
    let users: [(&str, &[&str]); 4] = [
        ("shop", &["--keys", "shop:*"]),
        ("app", &["--commands", "@read"]),
        ("blind", &["--commands", "@admin"]),
        ("backup", &["--role", "reader", "--commands", "@read,sync"]),
    ];
    let cluster = Cluster::create(OUTBOARD, 1).with_engine("redis");
    let file: String = users.iter().map(|(name, flags)| user_line(&cluster, name, flags)).collect();
    let cluster = start_with_users(cluster, &file);
    cluster.settled();
    for (name, _) in users {
        let mut client = log_in(&cluster, 1, name);
        if name == "backup" {
            assert!(fetch(&mut client).expect("it may").starts_with(b"REDIS0011"));
        } else {
            assert!(fetch(&mut client).is_err_and(|error| error.starts_with("-NOPERM")), "{name}");
        }
    }
}
