//! A node that is starting, or loading its log.

use crate::fake::{Fake, Order};
use crate::harness::Server;
use crate::security::HASH;
use crate::sentinel::{client, server};
use outboard_redis::{Options, Users};
use outboard_wire::listeners::Port;
use std::sync::atomic::Ordering::SeqCst;

const OK: &str = "+OK\r\n";
const PONG: &str = "+PONG\r\n";

/// Returns a listener whose node has opened nothing yet.
fn starting(options: Options) -> Server {
    let fake = Fake::start(Order::AsTheyCome);
    fake.set_engine(false);
    fake.state().is_starting.store(true, SeqCst);
    fake.state().is_loading.store(true, SeqCst);
    Server::on_ports(fake, options, 3, &[Port::Sentinel])
}

fn finish_start(server: &Server) {
    server.fake.set_engine(true);
    server.fake.state().is_loading.store(false, SeqCst);
    server.fake.state().is_starting.store(false, SeqCst);
}

#[test]
fn ping_and_info_say_that_a_node_is_loading_but_its_sentinel_port_does_not() {
    let server = server(Options::default());
    let mut redis = server.client();
    server.fake.state().is_loading.store(true, SeqCst);
    redis.send("PING\r\nPING hello\r\nINFO persistence\r\n");
    assert!(redis.text().starts_with("-LOADING ") && redis.text().starts_with("-LOADING "));
    assert!(redis.text().contains("\nloading:1\r\n"));
    assert_eq!(client(&server, Port::Sentinel).ask("PING"), PONG);
    server.fake.state().is_loading.store(false, SeqCst);
    assert_eq!(redis.ask("PING"), PONG);
    assert!(redis.ask("INFO persistence").contains("\nloading:0\r\n"));
}

#[test]
fn a_starting_node_answers_handshakes_and_lets_other_commands_wait_in_their_order() {
    let server = starting(Options::default());
    let mut clients = [(); 4].map(|()| server.client());
    for (number, redis) in clients.iter_mut().enumerate() {
        assert!(redis.ask("HELLO 2").contains("7.4.0"));
        assert_eq!(redis.ask("CLIENT SETINFO lib-name test"), OK);
        assert!(redis.ask("INFO").contains("\nloading:1\r\n"));
        redis.send(format!("PING\r\nSET k{number} v\r\nPING\r\nGET k{number}\r\nNOSUCH\r\n"));
        assert!(redis.text().starts_with("-LOADING "));
    }
    assert_eq!(client(&server, Port::Sentinel).ask("PING"), "", "its client asks the next Sentinel");
    assert!(server.fake.state().requests.lock().expect("no panics").is_empty());
    finish_start(&server);
    for mut redis in clients {
        assert_eq!([redis.text(), redis.text(), redis.text()], [OK, PONG, "$1\r\nv\r\n"]);
        assert!(redis.text().starts_with("-ERR unknown command"));
    }
}

#[test]
fn a_user_of_the_file_logs_in_while_the_node_starts() {
    let users = Users::parse(&format!("ana {HASH}")).expect("well-formed");
    let server = starting(Options { users, ..Options::default() });
    for login in ["AUTH ana secret", "HELLO 3 AUTH ana secret"] {
        let mut redis = server.client();
        assert!(redis.ask("PING").starts_with("-NOAUTH "));
        assert!(!redis.ask(login).starts_with('-'));
        assert!(redis.ask("PING").starts_with("-LOADING "));
    }
    let mut stranger = server.client();
    stranger.send("AUTH bob secret\r\nGET k\r\n");
    finish_start(&server);
    assert!(stranger.text().starts_with("-WRONGPASS ") && stranger.text().starts_with("-NOAUTH "));
}

#[test]
fn a_node_without_an_engine_does_not_know_its_databases() {
    let server = Server::plain(Order::AsTheyCome);
    server.fake.set_engine(false);
    let mut redis = server.client();
    assert_eq!(redis.ask("SELECT 0"), OK);
    assert!(redis.ask("SELECT 3").starts_with("-LOADING "));
}
