//! The listener on a Unix socket, alone and beside a port.

use crate::OUTBOARD;
use outboard_tests::{Cluster, Program, Reply, free_addresses, temp_dir, utf8, wait_for};
use std::io::{Read, Write};
use std::os::unix::fs::PermissionsExt;
use std::os::unix::net::UnixStream;
use std::path::Path;

/// Sends lines, and returns all replies.
fn talk(socket: &Path, lines: &str) -> String {
    let (mut stream, mut replies) = (wait_for("the socket", || UnixStream::connect(socket).ok()), String::new());
    write!(stream, "{lines}\nQUIT\n").and_then(|()| stream.read_to_string(&mut replies)).expect("the node replies");
    replies
}

fn permissions(socket: &Path) -> u32 {
    socket.metadata().expect("the socket exists").permissions().mode() & 0o777
}

#[test]
fn a_socket_serves_like_the_port_and_its_file_comes_and_goes_with_the_node() {
    let cluster = Cluster::create(OUTBOARD, 1).with_redis();
    let socket = cluster.folder().join("redis.sock");
    let mut cluster = cluster.with_arguments(["--redis", utf8(&socket)]).started();
    assert_eq!(cluster.redis_client(1).call(["SET", "k", "1"]), Reply::ok());
    assert_eq!((talk(&socket, "INCR k").as_str(), permissions(&socket)), (":2\r\n+OK\r\n", 0o700));
    let client = talk(&socket, "CLIENT INFO");
    assert!(client.contains(&format!(" addr={}:0 ", socket.display())) && client.contains(" flags=U "), "{client}");

    // A killed node leaves the file behind.
    cluster.kill(1);
    cluster.set_redis(1, None);
    let mut cluster = cluster.with_arguments(["--redis-unixsocketperm", "770"]).started();
    assert_eq!((talk(&socket, "INCR k").as_str(), permissions(&socket)), (":3\r\n+OK\r\n", 0o770));
    assert_eq!((cluster.terminate(1), socket.exists()), (Some(0), false));

    let _cluster = cluster.with_arguments(["--redis-require-login"]).started();
    assert!(talk(&socket, "INCR k").starts_with("-NOAUTH"));
}

#[test]
fn the_socket_may_be_in_the_empty_directory_of_a_new_node() {
    let (home, dir) = (temp_dir(), temp_dir());
    let (socket, listen) = (dir.path().join("redis.sock"), free_addresses(1)[0].to_string());
    let line = ["start", "--data-dir", utf8(dir.path()), "--listen", &listen, "--redis", utf8(&socket)];
    let _node = Program::new(OUTBOARD, home.path()).spawn(line);
    wait_for("a write", || (talk(&socket, "SET k v") == "+OK\r\n+OK\r\n").then_some(()));
}
