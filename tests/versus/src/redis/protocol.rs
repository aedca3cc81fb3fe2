//! As much of the Redis protocol as it takes to wait for a server and to fill it.

use anyhow::{Result, ensure};
use std::io::{Read, Write};
use std::net::TcpStream;
use std::time::{Duration, Instant};

const START_TIMEOUT: Duration = Duration::from_secs(60);

/// Encodes a SET with the value that redis-benchmark uses.
pub(super) fn set(key: &str) -> String {
    format!("*3\r\n$3\r\nSET\r\n${}\r\n{key}\r\n$3\r\nVXK\r\n", key.len())
}

/// Waits until the server accepts a SET.
pub(super) fn await_set(port: u16) -> Result<()> {
    await_reply(port, &set("k"), "+OK\r\n")
}

/// Repeats a request until its reply begins as expected.
pub(super) fn await_reply(port: u16, request: &str, reply: &str) -> Result<()> {
    let deadline = Instant::now() + START_TIMEOUT;
    while !replies(port, request, reply).unwrap_or(false) {
        ensure!(Instant::now() < deadline, "it accepted no write within {START_TIMEOUT:?}");
        std::thread::sleep(Duration::from_millis(20));
    }
    Ok(())
}

/// Returns whether the reply to a request begins as expected.
pub(super) fn replies(port: u16, request: &str, expected: &str) -> std::io::Result<bool> {
    let mut stream = TcpStream::connect(("127.0.0.1", port))?;
    stream.set_read_timeout(Some(Duration::from_secs(1)))?;
    stream.write_all(request.as_bytes())?;
    let mut reply = vec![0; expected.len()];
    stream.read_exact(&mut reply)?;
    Ok(reply == expected.as_bytes())
}
