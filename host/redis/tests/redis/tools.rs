//! Runs the tools that come with Redis.

use crate::fake::Order;
use crate::harness::{Server, array};
use outboard_test_support::require_program;
use std::io::Write;
use std::process::{Command, Stdio};

/// Runs a tool against the listener.
fn run(tool: &str, server: &Server, arguments: &[&str], input: &[u8]) -> String {
    require_program(tool, "redis-tools");
    let mut process = Command::new(tool)
        .args(["-p", &server.address.port().to_string()])
        .args(arguments)
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .expect("the tool starts");
    process.stdin.take().expect("piped").write_all(input).expect("the tool reads its input");
    let output = process.wait_with_output().expect("the tool ends");
    let text = [output.stdout, output.stderr].concat();
    let text = String::from_utf8_lossy(&text).into_owned();
    assert!(output.status.success(), "{tool} {arguments:?}: {text}");
    text
}

#[test]
#[ignore = "needs outside programs"]
fn outside_redis_cli_reads_writes_and_scans() {
    let server = Server::plain(Order::AsTheyCome);
    let input = b"set mykey myvalue\nget mykey\nKEYS *\nMULTI\nincr n\nEXEC\nnosuch a\ninfo cluster\n";
    let text = run("redis-cli", &server, &[], input);
    for line in [
        "OK\n",
        "myvalue\n",
        "mykey\n",
        "QUEUED\n",
        "1\n",
        "ERR unknown command 'nosuch', with args beginning with: 'a'",
        "cluster_enabled:0",
    ] {
        assert!(text.contains(line), "{line} in {text}");
    }
    assert_eq!(run("redis-cli", &server, &["-3", "get", "none"], b""), "\n");
    assert_eq!(run("redis-cli", &server, &["--scan"], b""), "mykey\nn\n");
    let text = run("redis-cli", &server, &["--bigkeys", "-i", "0"], b"");
    assert!(text.contains("Sampled 2 keys in the keyspace!") && text.contains("2 strings with 8 bytes"), "{text}");
    let text = run("redis-cli", &server, &["--latency", "--raw"], b"");
    assert_eq!(text.split_whitespace().count(), 4, "{text}");
}

#[test]
#[ignore = "needs outside programs"]
fn outside_redis_cli_pipe_loads_a_stream() {
    let server = Server::plain(Order::AsTheyCome);
    let stream: Vec<u8> = (0..5_000).flat_map(|n| array(&[b"SET", format!("k{n}").as_bytes(), b"v"])).collect();
    let text = run("redis-cli", &server, &["--pipe"], &stream);
    assert!(text.contains("errors: 0, replies: 5000"), "{text}");
    assert_eq!(server.client().ask("DBSIZE"), ":5000\r\n");
}

#[test]
#[ignore = "needs outside programs"]
fn outside_redis_benchmark_runs_with_and_without_a_pipeline() {
    let server = Server::plain(Order::AsTheyCome);
    for pipeline in ["1", "16"] {
        let arguments = ["-t", "ping,set,get,incr,mset", "-n", "2000", "-c", "20", "-q", "-r", "100", "-P", pipeline];
        let text = run("redis-benchmark", &server, &arguments, b"");
        for name in ["PING_INLINE", "PING_MBULK", "SET", "GET", "INCR", "MSET (10 keys)"] {
            assert!(text.contains(&format!("{name}: ")) && !text.contains("Error"), "{text}");
        }
        assert!(!text.contains("WARNING"), "CONFIG GET is answered: {text}");
    }
}

#[test]
#[ignore = "needs outside programs"]
fn outside_redis_cli_shows_hints_from_the_manifest() {
    let server = Server::plain(Order::AsTheyCome);
    let text = run("redis-cli", &server, &[], b"help set\nhelp multi\nhelp client setname\n");
    // Remove the colours.
    let text = text.split('\x1b').map(|part| part.split_once('m').map_or(part, |(_, rest)| rest)).collect::<String>();
    for line in ["SET key value [NX|XX] [EX seconds|PX ms]", "as in Redis.", "MULTI", "CLIENT SETNAME connection-name"]
    {
        assert!(text.contains(line), "{line} in {text}");
    }
}
