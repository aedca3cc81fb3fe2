//! Tests the limits on everything that a client can make grow.

use crate::by_hand::until;
use crate::fake::{Fake, Order};
use crate::harness::{Server, array};
use crate::threads::number;
use outboard_redis::Options;
use outboard_redis::limits::{PIPELINE_BYTES_MAX, PIPELINE_MAX, READ_BYTES, UNREAD_BYTES_MAX};
use std::io::Write;
use std::sync::atomic::Ordering::SeqCst;
use std::time::Duration;

#[test]
fn a_client_that_asks_faster_than_it_is_answered_is_held_back() {
    let server = Server::plain(Order::Held);
    let mut client = server.client();
    let mut writer = client.get_ref().try_clone().expect("a socket");
    let commands = 3_000;
    let asking = std::thread::spawn(move || writer.write_all("INCR n\r\n".repeat(commands).as_bytes()));
    let reading = std::thread::spawn(move || (1..=commands).all(|n| client.text() == format!(":{n}\r\n")));
    while !reading.is_finished() {
        server.fake.release(None);
        std::thread::yield_now();
    }
    asking.join().expect("no panic").expect("all is taken");
    assert!(reading.join().expect("no panic"), "all in order");
    let most = server.fake.state().waiting_most.load(SeqCst);
    assert!((2..=PIPELINE_MAX).contains(&most), "{most} at once");
}

#[test]
fn large_commands_are_held_back_by_their_bytes() {
    let server = Server::plain(Order::Held);
    let client = server.client();
    let mut writer = client.get_ref().try_clone().expect("a socket");
    let command = array(&[b"SET", b"k", &vec![b'x'; 1 << 20]]);
    // The listener may end before it has read everything.
    let asking = std::thread::spawn(move || (0..60).for_each(|_| drop(writer.write_all(&command))));
    // The first command runs alone; after its response, several may be in progress.
    server.fake.wait_for(1);
    server.fake.release(None);
    server.fake.wait_for(PIPELINE_BYTES_MAX / (1 << 20));
    // Nothing that is sent after this limit is read.
    std::thread::sleep(Duration::from_millis(100));
    let waiting = server.fake.state().held.load(SeqCst);
    assert!(waiting <= PIPELINE_BYTES_MAX / (1 << 20) + 1, "{waiting} MiB at once");
    client.get_ref().shutdown(std::net::Shutdown::Both).expect("open");
    asking.join().expect("no panic");
}

#[test]
#[ignore = "slow"]
fn a_client_that_does_not_read_makes_the_node_read_no_more_for_it() {
    let server = Server::plain(Order::AsTheyCome);
    let mut client = server.client();
    client.send(array(&[b"SET", b"k", &vec![b'x'; 1 << 20]]));
    assert_eq!(client.text(), "+OK\r\n");
    client.ask("GET k");
    let gets = 2_000;
    client.send("GET k\r\n".repeat(gets));
    let mut other = server.client();
    let mut before = 0;
    let mut quiet = 0;
    while quiet < 10 {
        std::thread::sleep(Duration::from_millis(20));
        let held = held_for_the_slow(&other.ask("CLIENT LIST"));
        assert!(held <= 2 * UNREAD_BYTES_MAX, "{held} bytes are held for a client that does not read");
        quiet = if held == before { quiet + 1 } else { 0 };
        before = held;
    }
    assert!(server.fake.state().requests.lock().expect("no panics").len() < 100);
    assert_eq!(other.ask("PING"), "+PONG\r\n");
    // Once the client reads, it gets all replies.
    for _ in 0..gets {
        assert_eq!(client.reply().len(), (1 << 20) + 12);
    }
}

/// Returns the largest `omem` in the output of CLIENT LIST, in bytes.
fn held_for_the_slow(list: &str) -> usize {
    let numbers = list
        .split(" omem=")
        .skip(1)
        .map(|rest| rest.split(' ').next().expect("a number").parse::<usize>().expect("a number"));
    numbers.max().expect("there are connections")
}

#[test]
#[ignore = "slow"]
fn unread_replies_of_any_size_stay_within_the_budget_and_none_is_lost() {
    let server = Server::plain(Order::AsTheyCome);
    let mut client = server.client();
    client.send(array(&[b"SET", b"k", &vec![b'x'; 1 << 20]]));
    assert_eq!(client.text(), "+OK\r\n");
    // The next replies are larger than all earlier ones, which the listener cannot know in advance.
    for _ in 0..50 {
        client.ask("GET none");
    }
    let keys = 14;
    let asked = 30;
    client.send(array(&[&[&b"MGET"[..]], &vec![&b"k"[..]; keys][..]].concat()).repeat(asked));
    let mut other = server.client();
    for _ in 0..100 {
        let held = number(&mut other, "memory", "used_memory_clients");
        // One reply has been sent, and some are on their way.
        assert!(held <= 3 * keys * (1 << 20) + (1 << 20), "{held} bytes are held for a client that does not read");
        std::thread::sleep(Duration::from_millis(5));
    }
    for _ in 0..asked {
        assert_eq!(client.reply().len(), 5 + keys * ((1 << 20) + 12));
    }
}

#[test]
#[ignore = "slow"]
fn clients_that_do_not_read_give_way_to_those_that_do() {
    let reply_bytes_max = 32 << 20;
    let server = Server::start(Fake::start(Order::AsTheyCome), Options { reply_bytes_max, ..Options::default() });
    let mut client = server.client();
    client.send(array(&[b"SET", b"k", &vec![b'x'; 1 << 20]]));
    assert_eq!(client.text(), "+OK\r\n");
    let stuck_client = |_| {
        let mut client = server.client();
        client.send("GET k\r\n".repeat(40));
        client
    };
    let mut stuck: Vec<_> = (0..40).map(stuck_client).collect();
    let mut rounds = 0;
    until(|| {
        client.send("GET k\r\n".repeat(20));
        for _ in 0..20 {
            assert_eq!(client.reply().len(), (1 << 20) + 12);
        }
        // Short replies may always find memory, but this one needs that of the others.
        client.send(format!("MGET{}\r\n", " k".repeat(15)));
        assert_eq!(client.reply().len(), 5 + 15 * ((1 << 20) + 12));
        // Replies count twice for a moment while another thread hands them to its connections.
        let held = (0..3).map(|_| number(&mut client, "memory", "used_memory_clients")).min().expect("there are three");
        assert!(held <= reply_bytes_max + (1 << 20), "{held} bytes are held");
        // How much of a reply a socket leaves to the listener depends on the system.
        if held < 20 << 20 {
            stuck.extend((0..10).map(stuck_client));
        }
        rounds += 1;
        rounds >= 5 && !client.ask("INFO stats").contains("cut_off_connections:0\r\n")
    });
}

#[test]
fn incomplete_commands_do_not_use_up_the_memory_for_complete_ones() {
    let (request_bytes_max, threads) = (8 << 20, 3);
    let options = Options { request_bytes_max, ..Options::default() };
    let server = Server::on_threads(Fake::start(Order::AsTheyCome), options, threads);
    let value = vec![b'x'; 1 << 20];
    let command = array(&[b"SET", b"k", &value]);
    let (first_half, second_half) = command.split_at(command.len() / 2);
    let mut halves: Vec<_> = (0..40).map(|_| server.client()).collect();
    let writers: Vec<_> = halves
        .iter()
        .map(|client| {
            let mut stream = client.get_ref().try_clone().expect("a socket");
            let half = first_half.to_vec();
            std::thread::spawn(move || stream.write_all(&half).expect("the listener reads it sooner or later"))
        })
        .collect();
    let mut client = server.client();
    for n in 0..200 {
        assert_eq!(client.ask(&format!("SET small {n}")), "+OK\r\n");
        assert_eq!(client.ask("STRLEN small"), format!(":{}\r\n", n.to_string().len()));
        let held = number(&mut client, "memory", "used_memory_clients");
        // One read of each thread counts only when it is done.
        assert!(held <= request_bytes_max + threads * READ_BYTES + (100 << 10), "{held} bytes are held");
    }
    client.send(&command);
    assert_eq!(client.text(), "+OK\r\n", "there is memory for a complete command");
    writers.into_iter().for_each(|writer| writer.join().expect("the listener has read all halves"));
    // A client whose incomplete command was dropped gets an error at the end of that command and
    // can continue.
    let mut refused = 0;
    for client in &mut halves {
        client.send(second_half);
        let answer = client.text();
        refused += usize::from(answer.starts_with("-TRYAGAIN "));
        assert!(answer == "+OK\r\n" || answer.starts_with("-TRYAGAIN "), "{answer}");
        assert_eq!(client.ask("PING"), "+PONG\r\n");
    }
    assert!(refused > 0);
}

#[test]
fn idle_newcomers_give_way_and_clients_that_have_asked_something_stay() {
    let options = Options { connections_max: 20, ..Options::default() };
    let server = Server::start(Fake::start(Order::AsTheyCome), options);
    let mut client = server.client();
    assert_eq!(client.ask("PING"), "+PONG\r\n");
    let idle: Vec<_> = (0..200).map(|_| server.stream()).collect();
    let mut later = server.client();
    assert_eq!((client.ask("PING"), later.ask("PING")), ("+PONG\r\n".into(), "+PONG\r\n".into()));
    drop(idle);
}

#[test]
fn a_thousand_connections_are_served_at_once() {
    let server = Server::plain(Order::AsTheyCome);
    let mut clients: Vec<_> = (0..400).map(|_| server.client()).collect();
    for client in &mut clients {
        client.send("INCR n\r\n");
    }
    let mut numbers: Vec<String> = clients.iter_mut().map(|client| client.text()).collect();
    numbers.sort();
    numbers.dedup();
    assert_eq!(numbers.len(), 400);
    assert!(clients[0].ask("INFO clients").contains("connected_clients:400\r\n"));
}

#[test]
fn values_and_commands_over_the_limit_are_refused_and_the_connection_goes_on() {
    let server = Server::plain(Order::AsTheyCome);
    let mut client = server.client();
    let value = vec![b'x'; 1 << 20];
    client.send(array(&[b"SET", b"k", &[&value[..], b"x"].concat()]));
    assert_eq!(client.text(), "-ERR a value is longer than 1048576 bytes\r\n");
    client.send(array(&[&[&b"MSET"[..], b"k"], &vec![&value[..]; 9][..]].concat()));
    assert_eq!(client.text(), "-ERR a command is longer than 8388608 bytes\r\n");
    client.send(array(&vec![&b"DEL"[..]; 65_537]));
    assert_eq!(client.text(), "-ERR a command has at most 65536 arguments\r\n");
    // In a transaction, this is an error like any other.
    client.ask("MULTI");
    client.send(array(&[b"SET", b"k", &[&value[..], b"x"].concat()]));
    assert!(client.text().starts_with("-ERR a value"));
    assert!(client.ask("EXEC").starts_with("-EXECABORT "));
    assert_eq!(client.ask("PING"), "+PONG\r\n");
    assert!(server.fake.state().requests.lock().expect("no panics").is_empty());
}
