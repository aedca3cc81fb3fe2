//! Changes of consumer groups that a source does not replicate.

use super::super::follow::{follow, switch};
use super::super::redis_server::Source;
use super::eval;
use super::view::assert_equal;
use crate::redis::engine::cluster;
use outboard_tests::Redis;
use std::io::{Read, Write};
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::sync::{Arc, Mutex};
use std::thread;

/// A script that the source runs just before it gets the next CLIENT PAUSE.
type LastWrite = Arc<Mutex<Option<&'static str>>>;

/// Passes connections on to a server, and returns its own address.
fn relay(server: SocketAddr, last_write: LastWrite) -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a port is free");
    let address = listener.local_addr().expect("it has an address");
    thread::spawn(move || {
        for client in listener.incoming().flatten() {
            let Ok(upstream) = TcpStream::connect(server) else { return };
            let [client_copy, upstream_copy] = [&client, &upstream].map(|it| it.try_clone().expect("it can be shared"));
            let last_write = last_write.clone();
            thread::spawn(move || pass_on(upstream_copy, client_copy, |_| {}));
            thread::spawn(move || pass_on(client, upstream, |bytes| before_pause(bytes, server, &last_write)));
        }
    });
    address
}

fn pass_on(mut from: TcpStream, mut to: TcpStream, inspect: impl Fn(&[u8])) {
    let mut buffer = vec![0; 64 << 10];
    to.set_nodelay(true).expect("it is a socket");
    while let Ok(count @ 1..) = from.read(&mut buffer) {
        inspect(&buffer[..count]);
        if to.write_all(&buffer[..count]).is_err() {
            break;
        }
    }
    // The other side may have closed already.
    to.shutdown(Shutdown::Both).ok();
}

fn before_pause(bytes: &[u8], server: SocketAddr, last_write: &LastWrite) {
    if bytes.windows(7).any(|word| word == b"\nPAUSE\r")
        && let Some(script) = last_write.lock().expect("nobody panics").take()
    {
        let reply = Redis::connect(server).expect("it listens").call(["EVAL", script, "0"]);
        assert!(!reply.is_error(), "{reply:?}");
    }
}

#[test]
#[ignore = "needs outside programs"]
fn outside_entries_that_are_read_again_just_before_the_pause_keep_their_counts_in_any_number_of_streams() {
    let (mut server, cluster, last_write) = (Source::any(&[]), cluster(1), LastWrite::default());
    eval(
        &mut server,
        "for s = 0, 300 do \
             for n = 1, s == 0 and 5500 or 1 do call('XADD', 's' .. s, n .. '-1', 'n', n) end \
             call('XGROUP', 'CREATE', 's' .. s, 'g', 0) \
             call('XREADGROUP', 'GROUP', 'g', 'ana', 'STREAMS', 's' .. s, '>') \
         end",
    );
    let import = follow(&cluster, &format!("redis://{}", relay(server.address, last_write.clone())), &[]);

    let read_again = "for s = 0, 300 do redis.call('XREADGROUP', 'GROUP', 'g', 'ana', 'STREAMS', 's' .. s, 0) end";
    *last_write.lock().expect("nobody panics") = Some(read_again);
    let (_, result) = switch(import);
    assert!(last_write.lock().expect("nobody panics").is_none(), "the script has run");
    assert_equal(&mut server.client, &mut cluster.redis_client(1), &result.to_string());
}
