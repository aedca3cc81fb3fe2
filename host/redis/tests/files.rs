//! Tests the listener in a process that starts with a low limit on open files. This is a separate
//! test binary, because the limit applies to the whole process.

#[path = "redis/fake.rs"]
#[allow(dead_code, clippy::wildcard_enum_match_arm)]
mod fake;

use outboard_redis::{Options, serve};
use outboard_test_support::skip;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use std::io::{Read, Write};
use std::net::TcpStream;

const FILES: u64 = 128;
/// Each client takes two files in this process: its own socket and that of the listener.
const CLIENTS: usize = 200;

#[test]
fn a_shell_that_allows_few_open_files_does_not_bound_the_connections() {
    let Rlimit { maximum, .. } = getrlimit(Resource::Nofile);
    if maximum.is_some_and(|files| files < 3 * CLIENTS as u64) {
        return skip(&format!("a hard limit on open files above {maximum:?} (ulimit -Hn)"));
    }
    setrlimit(Resource::Nofile, Rlimit { current: Some(FILES), maximum }).expect("lowering a limit is always allowed");
    let (tell, told) = std::sync::mpsc::channel();
    std::thread::spawn(move || {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime");
        runtime.block_on(async {
            let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.expect("a free port");
            tell.send(listener.local_addr().expect("the listener is bound")).expect("the test is waiting");
            match serve(listener, Options::default(), fake::Fake::start(fake::Order::AsTheyCome)).await {}
        });
    });
    let address = told.recv().expect("the listener has started");
    let mut clients = Vec::new();
    for number in 0..CLIENTS {
        let mut client = TcpStream::connect(address).unwrap_or_else(|error| panic!("client {number}: {error}"));
        client.write_all(b"PING\r\n").expect("the listener reads");
        client.read_exact(&mut [0; 7]).expect("the listener replies");
        clients.push(client);
    }
}
