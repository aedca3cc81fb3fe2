//! The memory of what may last for any time: subscriptions, blocked commands, and requests that are
//! never completed.

use crate::by_hand::{self, until};
use crate::fake::{Fake, Order};
use crate::harness::{Server, array};
use crate::threads::number;
use outboard_redis::Options;
use outboard_redis::limits::{READ_BYTES, UNFINISHED_MEMORY_WAIT_TIMEOUT};
use outboard_wire::client::{RequestBody, Response};

fn server(options: Options) -> Server {
    Server::start(Fake::start(Order::AsTheyCome), options)
}

#[test]
fn subscriptions_beyond_the_budget_are_refused_and_take_no_memory_from_requests() {
    let (request_bytes_max, subscription_bytes_max) = (4 << 20, 1 << 20);
    let server = server(Options { request_bytes_max, subscription_bytes_max, ..Options::default() });
    let mut client = server.client();
    let mut subscribers: Vec<_> = (0..100).map(|_| server.client()).collect();
    let mut accepted = 0;
    for (number, subscriber) in subscribers.iter_mut().enumerate() {
        let names: Vec<String> = (0..160).map(|channel| format!("{number}/{channel}")).collect();
        let first = subscriber.ask(&format!("SUBSCRIBE {}", names.join(" ")));
        if first.starts_with('*') {
            (1..160).for_each(|_| assert!(subscriber.text().contains("subscribe")));
            accepted += 160;
        } else {
            assert!(first.starts_with("-ERR this node has no memory for more subscriptions"), "{first}");
        }
    }
    assert!((160..16_000).contains(&accepted));
    assert_eq!(number(&mut client, "stats", "pubsub_channels"), accepted, "a refused command subscribes to nothing");
    assert!(number(&mut client, "memory", "used_memory_clients") <= subscription_bytes_max);
    client.send(array(&[b"SET", b"k", &vec![b'x'; 1 << 20]]));
    assert_eq!(client.text(), "+OK\r\n");
    drop(subscribers);
    until(|| number(&mut client, "memory", "used_memory_clients") == 0);
}

#[test]
fn a_pattern_that_is_too_long_to_be_matched_is_refused() {
    let server = server(Options::default());
    let mut client = server.client();
    for start in ["PSUBSCRIBE a*", "PUBSUB CHANNELS", "CONFIG GET", "CLIENT TRACKING ON BCAST PREFIX"] {
        let error = client.ask(&format!("{start} {}", "a".repeat(257)));
        assert_eq!(error, "-ERR a pattern or prefix is longer than 256 bytes\r\n");
    }
    assert_eq!(client.ask("PUBSUB NUMPAT"), ":0\r\n");
}

#[test]
fn many_channels_are_listed_in_steps_and_not_inside_a_transaction() {
    let server = server(Options::default());
    let [mut subscriber, mut client] = [(); 2].map(|()| server.client());
    for number in 0..40 {
        subscriber.send(array(&[b"SUBSCRIBE", format!("{}{number}", "c".repeat(100_000)).as_bytes()]));
        subscriber.reply();
    }
    assert!(client.ask("PUBSUB CHANNELS c*7").starts_with("*4\r\n"));
    let replies = ["MULTI", "PUBSUB CHANNELS", "PUBSUB CHANNELS d*", "EXEC"].map(|line| client.ask(line));
    assert_eq!(replies[3], "*2\r\n-ERR there are too many channels to list them inside a transaction\r\n*0\r\n");
}

#[test]
#[ignore = "slow"]
fn blocked_commands_and_what_waits_behind_them_leave_memory_for_others() {
    let server = by_hand::server(Options { request_bytes_max: 2 << 20, ..Options::default() });
    let mut client = server.client();
    let large = array(&[b"XREAD", &vec![b'k'; 100_000]]);
    let mut waiters: Vec<_> = (0..5).map(|_| server.client()).collect();
    let mut held = Vec::new();
    for waiter in &mut waiters[..4] {
        waiter.send(&large);
        held.push(server.fake.next());
    }
    waiters[4].send(&large);
    assert!(waiters[4].text().starts_with("-ERR this node has no memory for another blocking command"));

    let mut crowd: Vec<_> = (0..40).map(|_| server.client()).collect();
    for waiter in &mut crowd {
        waiter.send(["XREAD k\r\n", &"PING\r\n".repeat(10_000)].concat());
    }
    held.extend((0..40).map(|_| server.fake.next()));
    let mut sender = client.get_ref().try_clone().expect("a socket");
    std::thread::spawn(move || std::io::Write::write_all(&mut sender, &array(&[b"SET", b"k", &vec![b'x'; 500_000]])));
    assert!(matches!(server.answer(by_hand::reply("+OK\r\n")), RequestBody::Command(_)));
    assert_eq!(client.text(), "+OK\r\n");
    held.into_iter().for_each(|request| (request.reply)(Response::Reply(":7\r\n".into())));
    let mut refused = 0;
    for waiter in &mut crowd {
        assert_eq!(waiter.text(), ":7\r\n");
        refused += (0..10_000).filter(|_| waiter.text() != "+PONG\r\n").count();
    }
    assert!(refused > 0, "some have given way, and each command has a reply");
}

#[test]
#[ignore = "slow"]
fn a_complete_command_is_served_before_a_crowd_of_half_sent_ones() {
    // Each has announced more than it sends: one argument, or the second of two.
    for (announced, sent) in
        [(&[19_000][..], 10_000), (&[60_000], 50_000), (&[1 << 20], 2_000), (&[9_000, 1 << 20], 70_000)]
    {
        let server = server(Options { request_bytes_max: 2 << 20, ..Options::default() });
        let values: Vec<Vec<u8>> = announced.iter().map(|bytes| vec![b'x'; *bytes]).collect();
        let words: Vec<&[u8]> = [&b"DEL"[..]].into_iter().chain(values.iter().map(Vec::as_slice)).collect();
        let half = &array(&words)[..sent];
        let mut crowd: Vec<_> = (0..300).map(|_| server.client()).collect();
        crowd.iter_mut().for_each(|client| client.send(half));
        let mut client = server.client();
        for bytes in [20_000, 300_000] {
            let began = std::time::Instant::now();
            let attempt = |_| {
                client.send(array(&[b"SET", b"k", &vec![b'x'; bytes]]));
                client.text()
            };
            // On a slow machine, a long command waits so long that it has to give way to short ones.
            let attempts = if bytes > READ_BYTES { 5 } else { 1 };
            let answer = (0..attempts).map(attempt).find(|answer| !answer.starts_with("-TRYAGAIN "));
            assert_eq!(answer.as_deref(), Some("+OK\r\n"), "{announced:?} {bytes}");
            let has_waited_for_crowd = began.elapsed() >= UNFINISHED_MEMORY_WAIT_TIMEOUT;
            assert!(bytes > READ_BYTES || !has_waited_for_crowd, "{announced:?}");
        }
    }
}

#[test]
fn half_sent_commands_give_way_to_one_that_needs_more_than_half_of_the_memory() {
    let server = server(Options { request_bytes_max: 2 << 20, ..Options::default() });
    let half = &array(&[b"DEL", &[b'x'; 61_000]])[..60_000];
    let mut crowd: Vec<_> = (0..12).map(|_| server.client()).collect();
    crowd.iter_mut().for_each(|client| client.send(half));
    let mut client = server.client();
    until(|| number(&mut client, "memory", "used_memory_clients") > 700_000);
    client.send(array(&[b"SET", b"k", &vec![b'x'; 1 << 20]]));
    assert_eq!(client.text(), "+OK\r\n");
}
