//! A client whose own node survives gets the reply to its pop, however large, when the leader dies.
//! With 3,000 elements and six kills for each way to pop:
//!
//! ```text
//! cargo test --release -p outboard --test processes -- --ignored --nocapture redis::pops
//! ```

#![allow(clippy::print_stdout, reason = "the long test prints its progress")]

use super::engine::{self, fields};
use super::programs::follower_of;
use outboard_tests::{Cluster, Redis, Reply, TEST_TIMEOUT, command, wait_for};
use std::ops::Range;
use std::sync::mpsc::{Sender, channel};

/// Their replies together are larger than what a session keeps.
const WORKERS: usize = 100;
const ELEMENT_BYTES: usize = 20_000;
/// One element in this many is large.
const LARGE_EVERY: usize = 100;
const LARGE_BYTES: usize = 3 << 20;
/// Number of elements that one command pushes.
const BATCH: usize = 50;
/// The element that ends a worker.
const END: &str = "end";

#[derive(Clone, Copy, PartialEq, Debug)]
enum Pop {
    Blocking,
    Plain,
    Script,
    Transaction,
}

#[test]
fn brpop_loses_no_element_when_the_leader_is_killed() {
    test_pops(&[Pop::Blocking], 2, 300);
}

#[test]
fn lpop_a_script_and_a_transaction_lose_no_element_when_the_leader_is_killed() {
    test_pops(&[Pop::Plain, Pop::Script, Pop::Transaction], 1, 300);
}

#[test]
#[ignore = "takes minutes"]
fn none_of_3_000_elements_is_lost_in_six_kills_manually() {
    test_pops(&[Pop::Blocking, Pop::Plain, Pop::Script, Pop::Transaction], 6, 500);
}

fn test_pops(pops: &[Pop], kills: usize, elements_per_kill: usize) {
    let mut cluster = engine::cluster(3);
    let survivor = follower_of(cluster.leader());
    for &pop in pops {
        for kill in 0..kills {
            let numbers = kill * elements_per_kill..(kill + 1) * elements_per_kill;
            let (mut arrived, mut errors) = (Vec::new(), Vec::new());
            for outcome in pop_during_a_kill(&mut cluster, survivor, pop, numbers.clone()) {
                match outcome {
                    Ok(number) => arrived.push(number),
                    Err(error) => errors.push(error),
                }
            }
            assert!(errors.is_empty(), "{pop:?}: {} pops have failed, the first with {}", errors.len(), errors[0]);
            arrived.sort_unstable();
            assert_eq!(arrived, numbers.collect::<Vec<_>>(), "{pop:?}: each element arrives once");
        }
        println!("{pop:?}: {} elements have arrived once, through {kills} kills", kills * elements_per_kill);
    }
    assert_eq!(cluster.redis_client(survivor).call(["EXISTS", "jobs"]), Reply::Integer(0));
    cluster.settled();
}

/// Pushes and pops these elements through `survivor`. Kills the leader when a third of them have
/// arrived, and restarts it at the end. Returns the number or the error of each pop.
fn pop_during_a_kill(
    cluster: &mut Cluster,
    survivor: usize,
    pop: Pop,
    numbers: Range<usize>,
) -> Vec<Result<usize, String>> {
    // The survivor may have won the last election.
    let mut leader = cluster.leader();
    if leader == survivor {
        leader = follower_of(survivor);
        cluster.make_leader(leader);
    }
    let mut producer = cluster.redis_client(survivor);
    let workers: Vec<Redis> = (0..WORKERS).map(|_| cluster.redis_client(survivor)).collect();
    let third = numbers.len() / 3;
    // All elements appear at once, so that every worker has a pop in flight when the leader dies.
    stage(&mut producer, pop, numbers.map(element).chain(std::iter::repeat_n(END.to_owned(), WORKERS)));
    let (sender, popped) = channel();
    // These threads are not scoped, so that a failing test does not wait for blocked workers.
    let spawn = |(worker, sender)| std::thread::spawn(move || work(worker, pop, &sender));
    let start = || workers.into_iter().zip(std::iter::repeat_n(sender, WORKERS)).map(spawn).collect::<Vec<_>>();
    let release = |producer: &mut Redis| assert_eq!(producer.call(["RENAME", "staged", "jobs"]), Reply::ok());
    let threads = if pop == Pop::Blocking {
        let threads = start();
        let mut blocked = || fields(&mut producer, "clients")["blocked_clients"] == WORKERS.to_string();
        wait_for("all workers to wait", || blocked().then_some(()));
        release(&mut producer);
        threads
    } else {
        release(&mut producer);
        start()
    };
    let mut outcomes: Vec<_> = (0..third).map(|_| popped.recv_timeout(TEST_TIMEOUT).expect("a pop")).collect();
    cluster.kill(leader);
    threads.into_iter().for_each(|thread| thread.join().expect("the worker ends"));
    outcomes.extend(popped);
    cluster.start_node(leader);
    cluster.redis_client(leader);
    outcomes
}

fn element(number: usize) -> String {
    let bytes = if number % LARGE_EVERY == LARGE_EVERY / 2 { LARGE_BYTES } else { ELEMENT_BYTES };
    format!("{number:09} ").repeat(bytes / 10)
}

/// Pushes elements to the list `staged`, at the end from which `pop` does not take.
fn stage(producer: &mut Redis, pop: Pop, elements: impl Iterator<Item = String>) {
    let push = if pop == Pop::Blocking { "LPUSH" } else { "RPUSH" };
    for batch in elements.collect::<Vec<_>>().chunks(BATCH) {
        let words = || [push, "staged"].into_iter().chain(batch.iter().map(String::as_str));
        let reply = until_executed(|| producer.call(words()));
        assert!(matches!(reply, Reply::Integer(_)), "{reply:?}");
    }
}

/// Repeats a command while its error says that nothing was changed.
fn until_executed(mut call: impl FnMut() -> Reply) -> Reply {
    let is_refused = |reply: &Reply| reply.is_error_of("TRYAGAIN") || reply.is_error_of("CLUSTERDOWN");
    wait_for("a command to be executed", || Some(call()).filter(|reply| !is_refused(reply)))
}

/// Pops until [`END`] or an error arrives.
fn work(mut worker: Redis, pop: Pop, popped: &Sender<Result<usize, String>>) {
    loop {
        let mut reply = until_executed(|| pop.call(&mut worker));
        if let Reply::Array(parts) = &mut reply {
            reply = parts.pop().expect("the last part is the element");
        }
        let Reply::Bulk(bytes) = reply else {
            return popped.send(Err(format!("{reply:?}"))).expect("the test is running");
        };
        if bytes == END.as_bytes() {
            return;
        }
        let number = String::from_utf8_lossy(&bytes[..9]).parse().expect("an element begins with its number");
        assert!(bytes == element(number).as_bytes(), "element {number} is damaged");
        popped.send(Ok(number)).expect("the test is running");
    }
}

impl Pop {
    fn call(self, worker: &mut Redis) -> Reply {
        match self {
            Pop::Blocking => worker.call(["BRPOP", "jobs", "0"]),
            Pop::Plain => worker.call(["LPOP", "jobs"]),
            Pop::Script => worker.call(["EVAL", "return redis.call('lpop', KEYS[1])", "1", "jobs"]),
            Pop::Transaction => {
                let request = [command(["MULTI"]), command(["LPOP", "jobs"]), command(["EXEC"])].concat();
                worker.send(&request).expect("the node is reachable");
                let [_, _, executed] = [(); 3].map(|()| worker.reply().expect("a reply"));
                executed
            }
        }
    }
}
