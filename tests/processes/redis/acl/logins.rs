//! Right and wrong passwords from one address, as behind a proxy.

use super::{boss, connect, create_boss, log_in, ok};
use crate::redis::engine::cluster;
use outboard_tests::{Cluster, Reply, wait_for};
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::{Duration, Instant};

const CLIENTS: usize = 20;
const USERS: usize = 8;
/// Time for the right passwords, which take a fraction of a second.
const PATIENCE: Duration = Duration::from_secs(20);

/// Logs in with right passwords that the node has not checked yet, while other clients send wrong
/// ones. Returns how many of those have got their answers meanwhile.
fn log_in_beside(cluster: &Cluster, wrong: impl Fn(usize) -> [String; 2] + Sync) -> usize {
    create_boss(cluster);
    let mut boss = boss(cluster, 1);
    (0..USERS).for_each(|user| ok(&mut boss, &format!("ACL SETUSER u{user} on >right +@all")));
    let (attempts, answers, is_over) = (AtomicUsize::new(0), AtomicUsize::new(0), AtomicBool::new(false));
    std::thread::scope(|scope| {
        for _ in 0..CLIENTS {
            scope.spawn(|| {
                while !is_over.load(Ordering::Relaxed) {
                    let [name, password] = wrong(attempts.fetch_add(1, Ordering::Relaxed));
                    // The test ends by closing the connections.
                    let Ok(reply) = connect(cluster, 1).try_call(["AUTH", &name, &password]) else { continue };
                    assert_ne!(reply, Reply::ok());
                    answers.fetch_add(1, Ordering::Relaxed);
                }
            });
        }
        wait_for("wrong passwords", || (answers.load(Ordering::Relaxed) >= 5).then_some(()));
        let before = answers.load(Ordering::Relaxed);
        let deadline = Instant::now() + PATIENCE;
        let is_in_time =
            move |user| log_in(cluster, 1, &format!("u{user}"), "right").is_some() && Instant::now() < deadline;
        let logins = scope.spawn(move || (0..USERS).all(is_in_time));
        let (logins, meanwhile) = (logins.join(), answers.load(Ordering::Relaxed) - before);
        is_over.store(true, Ordering::Relaxed);
        wait_for("the end of the clients", || {
            boss.call(["CLIENT", "KILL", "TYPE", "normal"]);
            (super::text(&boss.call(["CLIENT", "LIST"])).lines().count() == 1).then_some(())
        });
        assert!(logins.is_ok_and(|all| all), "the right passwords have waited for the wrong ones");
        meanwhile
    })
}

#[test]
fn right_passwords_overtake_clients_that_retry_an_old_one() {
    let cluster = cluster(1);
    log_in_beside(&cluster, |_| ["u0".into(), "old".into()]);
}

#[test]
fn right_passwords_overtake_guesses_which_stay_slow() {
    let cluster = cluster(1);
    let guesses = log_in_beside(&cluster, |attempt| ["boss".into(), format!("guess-{attempt}")]);
    assert!(guesses <= 2 * USERS, "{guesses} guesses were checked");
}
