//! A conversation of a client of cf07655 with a follower, byte for byte.

use super::fixture;
use crate::OUTBOARD;
use bytes::Bytes;
use outboard_client::Context;
use outboard_net::ClientConnection;
use outboard_tests::{Cluster, read, runtime, utf8};
use outboard_wire::client::{Response, ResponseFrame};

/// The request of the fixture for a stale `GET n`.
const STALE_READ: &str = "01a08d06000203474554016e0100";

/// A frame of the fixture. `SESSION` and `WATCHER` stand for the numbers that the node has chosen.
fn frame(text: &str, session: &[u8], watcher: &[u8]) -> Vec<u8> {
    let part = |part: &str| match part {
        "SESSION" => session.to_vec(),
        "WATCHER" => watcher.to_vec(),
        _ => (0..part.len()).step_by(2).map(|at| u8::from_str_radix(&part[at..at + 2], 16).expect("hex")).collect(),
    };
    text.split_whitespace().flat_map(part).collect()
}

/// Removes the version and the optional address of the leader from a response.
fn without_head(response: &[u8]) -> &[u8] {
    match response {
        [1, 0, rest @ ..] => rest,
        [1, 1, _node, length, rest @ ..] => &rest[usize::from(*length)..],
        _ => panic!("not a response of protocol 1: {response:?}"),
    }
}

fn contains(bytes: &[u8], text: &str) -> bool {
    String::from_utf8_lossy(bytes).contains(text)
}

#[test]
fn requests_for_data_are_served_and_others_get_an_error_that_the_old_client_can_read() {
    let cluster = Cluster::start(OUTBOARD, 3);
    cluster.settled();
    let follower = cluster.address(cluster.leader() % 3 + 1);
    let conversation = read(fixture("cf07655", "protocol.txt"));
    let version = cluster.run(["--version"]).ok().text().to_owned();
    let (protocol, level) = (outboard_wire::VERSION, outboard_wire::FORMAT_LEVEL);
    let expected = format!("outboard {} (protocol {protocol}, format level {level})", env!("CARGO_PKG_VERSION"));
    assert_eq!(version, expected);
    runtime().block_on(async {
        let credentials = cluster.client_context().credentials;
        let connection = ClientConnection::connect(follower, &credentials).await.expect("the node is reachable");
        let (mut session, mut watcher) = (Vec::new(), Vec::new());
        for line in conversation.lines().filter(|line| !line.starts_with('#')) {
            let (request, expected) = line.split_once(" => ").expect("a line has a request and a response");
            if request == STALE_READ {
                // The follower answers it from its own state, which may lack the last write.
                cluster.caught_up();
            }
            let response = connection.request(frame(request, &session, &watcher).into()).await.expect("a response");
            let response = without_head(&response);
            if let Some(head) = expected.strip_suffix(" …") {
                assert!(response.starts_with(&frame(head, &[], &[])), "{line}: {response:?}");
                continue;
            }
            if expected == "NOT SERVED" {
                assert!(response[0] == 6 && contains(response, &version), "{line}: {response:?}");
                continue;
            }
            if expected.ends_with("SESSION") {
                session = response[1..].to_vec();
            } else if expected.ends_with("WATCHER") {
                watcher = response[1..].to_vec();
            }
            assert_eq!(response, frame(expected, &session, &watcher), "{line}");
        }

        // The first frame of `engine push`.
        let mut push = connection.open_bulk(Bytes::from_static(&[1, 0, 8, 100])).await.expect("a stream opens");
        let refusal = push.read_frame().await.expect("the stream can be read").expect("a reply");
        assert!(refusal.starts_with(&[1, 4]) && contains(&refusal, &version), "{refusal:?}");

        let response = connection.request(Bytes::from_static(&[99, 0])).await.expect("a response");
        let response = ResponseFrame::decode(&response).expect("it has the current protocol").response;
        let names_both = |why: &str| why.contains(&version) && why.contains("protocol 99");
        assert!(matches!(&response, Response::Invalid(why) if names_both(why)), "{response:?}");
    });
    assert_eq!(cluster.run(["get", "n"]).ok().text(), "2");
}

/// A client of that release opens a session before any command, and readers could do that.
#[test]
fn a_reader_can_run_commands_and_gets_a_real_session_when_it_becomes_a_writer() {
    let cluster = Cluster::start(OUTBOARD, 1);
    cluster.run(["put", "n", "1"]).ok();
    let token = cluster.run(["token", "create", "--client", "reader"]).ok().text().to_owned();
    let (node, path) = (cluster.address(1).to_string(), cluster.folder().join("ana.toml"));
    let context = utf8(&path);
    cluster.program().run(["join", &node, &token, "--name", "ana", "-c", context]).ok();
    let credentials = Context::load_file(&path).expect("`join` has written it").credentials;
    let ask = |request: &str, session: &[u8]| {
        let response = runtime().block_on(async {
            let connection = ClientConnection::connect(cluster.address(1), &credentials).await.expect("it connects");
            connection.request(frame(request, session, &[]).into()).await.expect("a response")
        });
        without_head(&response).to_vec()
    };
    let (open, incr) = ("01a08d060a", "01a08d06000204494e4352016e0001 SESSION 0101");
    let opened = ask(open, &[]);
    assert_eq!(opened[0], 0x11, "the session opens");
    assert_eq!(ask("01a08d06000203474554016e0001 SESSION 0101", &opened[1..]), b"\x00\x07$1\r\n1\r\n");
    assert_eq!(ask(incr, &opened[1..])[0], 0x19, "a write is forbidden");

    cluster.run(["client", "role", "ana", "writer"]).ok();
    assert_eq!(ask(incr, &opened[1..]), [0x12], "the session has expired");
    let opened = ask(open, &[]);
    for _ in 0..2 {
        assert_eq!(ask(incr, &opened[1..]), b"\x00\x04:2\r\n");
    }
}
