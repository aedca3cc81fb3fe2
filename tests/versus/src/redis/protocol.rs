//! As much of the Redis protocol as it takes to wait for a server, to fill it and to time it.

use crate::process::wait_for;
use anyhow::{Context, Result, bail, ensure};
use std::io::{Read, Write};
use std::net::TcpStream;
use std::time::Duration;

/// Timeout after which a server counts as stuck.
const REPLY_TIMEOUT: Duration = Duration::from_secs(60);
/// An encoded SET with the value that redis-benchmark uses.
pub(super) const PROBE: &str = "*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$3\r\nVXK\r\n";

/// Divides a command at its spaces.
pub(crate) fn words(command: &str) -> Vec<String> {
    command.split(' ').map(str::to_owned).collect()
}

/// Waits until the server accepts a SET.
pub(crate) fn await_set(port: u16) -> Result<()> {
    await_reply(port, PROBE, "+OK\r\n")
}

/// Repeats a request until its reply begins as expected.
pub(super) fn await_reply(port: u16, request: &str, reply: &str) -> Result<()> {
    wait_for("the server to accept a write", || Ok(replies(port, request, reply).unwrap_or(false)))
}

/// Returns whether the reply to a request begins as expected.
pub(crate) fn replies(port: u16, request: &str, expected: &str) -> std::io::Result<bool> {
    let mut stream = TcpStream::connect(("127.0.0.1", port))?;
    stream.set_read_timeout(Some(Duration::from_secs(1)))?;
    stream.write_all(request.as_bytes())?;
    let mut reply = vec![0; expected.len()];
    stream.read_exact(&mut reply)?;
    Ok(reply == expected.as_bytes())
}

/// Encoded commands.
pub(super) struct Pipeline {
    pub(super) bytes: Vec<u8>,
    commands: usize,
}

impl Pipeline {
    pub(super) fn new(commands: impl Iterator<Item = impl Iterator<Item = impl AsRef<[u8]>> + Clone>) -> Pipeline {
        let (mut bytes, mut count) = (Vec::with_capacity(128), 0);
        for words in commands {
            write!(bytes, "*{}\r\n", words.clone().count()).expect("a vector accepts all bytes");
            for word in words {
                write!(bytes, "${}\r\n", word.as_ref().len()).expect("a vector accepts all bytes");
                bytes.extend_from_slice(word.as_ref());
                bytes.extend_from_slice(b"\r\n");
            }
            count += 1;
        }
        Pipeline { bytes, commands: count }
    }
}

/// A blocking connection that counts the replies which are due. An error or a null reply fails.
pub(crate) struct Connection {
    stream: TcpStream,
    input: Vec<u8>,
    /// Number of bytes of `input` that are complete replies.
    parsed: usize,
    replies_due: usize,
}

impl Connection {
    pub(crate) fn open(port: u16) -> Result<Connection> {
        let stream = TcpStream::connect(("127.0.0.1", port))?;
        stream.set_nodelay(true)?;
        stream.set_read_timeout(Some(REPLY_TIMEOUT))?;
        Ok(Connection { stream, input: Vec::new(), parsed: 0, replies_due: 0 })
    }

    pub(crate) fn stream(&self) -> &TcpStream {
        &self.stream
    }

    /// Sends a command, whose words are separated by spaces, and its wait as one pipeline.
    pub(crate) fn send(&mut self, command: &str, wait: Option<&str>) -> Result<()> {
        self.send_words([command].into_iter().chain(wait).map(|command| command.split(' ')))
    }

    /// Runs commands as one pipeline, and returns their replies.
    pub(crate) fn call(&mut self, commands: &[Vec<impl AsRef<[u8]>>]) -> Result<&[u8]> {
        self.send_words(commands.iter().map(|words| words.iter()))?;
        self.await_replies()?;
        Ok(&self.input)
    }

    /// Sends commands as one pipeline.
    pub(crate) fn send_words(
        &mut self,
        commands: impl Iterator<Item = impl Iterator<Item = impl AsRef<[u8]>> + Clone>,
    ) -> Result<()> {
        self.send_pipeline(&Pipeline::new(commands))
    }

    pub(super) fn send_pipeline(&mut self, pipeline: &Pipeline) -> Result<()> {
        assert!(self.is_answered(), "a connection has one request at a time");
        self.input.clear();
        (self.parsed, self.replies_due) = (0, pipeline.commands);
        Ok(self.stream.write_all(&pipeline.bytes)?)
    }

    pub(crate) fn is_answered(&self) -> bool {
        self.replies_due == 0
    }

    /// What has arrived of the replies to the latest pipeline.
    pub(crate) fn replies(&self) -> &[u8] {
        &self.input
    }

    /// Reads from the socket once.
    pub(crate) fn receive(&mut self) -> Result<()> {
        let mut buffer = [0; 8192];
        let length = self.stream.read(&mut buffer).context("the server has not replied")?;
        ensure!(length > 0, "the server has closed the connection");
        self.input.extend_from_slice(&buffer[..length]);
        while let Some(length) = reply_length(&self.input[self.parsed..])? {
            self.parsed += length;
            self.replies_due = self.replies_due.checked_sub(1).context("the server has sent too many replies")?;
        }
        Ok(())
    }

    pub(crate) fn await_replies(&mut self) -> Result<()> {
        while !self.is_answered() {
            self.receive()?;
        }
        Ok(())
    }

    /// Runs a command that returns a count.
    pub(crate) fn integer(&mut self, command: &str) -> Result<u64> {
        Ok(self.text(command)?.trim_start_matches(':').trim_end().parse()?)
    }

    /// Runs a command, and returns its encoded reply.
    pub(crate) fn text(&mut self, command: &str) -> Result<&str> {
        self.send(command, None)?;
        self.await_replies()?;
        Ok(str::from_utf8(&self.input)?)
    }
}

/// Returns the length of the first reply in bytes, or `None` if it is incomplete.
fn reply_length(input: &[u8]) -> Result<Option<usize>> {
    let Some(end) = input.iter().position(|byte| *byte == b'\n') else { return Ok(None) };
    let line = str::from_utf8(&input[..end])?.trim_end();
    let count = || line[1..].parse::<u32>().with_context(|| format!("the server has found no value: {line}"));
    let mut length = end + 1;
    match input[0] {
        b'+' | b':' => {}
        b'$' => length += count()? as usize + 2,
        b'*' => {
            for _ in 0..count()? {
                let Some(element) = reply_length(&input[length..])? else { return Ok(None) };
                length += element;
            }
        }
        _ => bail!("the server has replied {line}"),
    }
    Ok((length <= input.len()).then_some(length))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_reply_is_complete_with_its_last_byte() -> Result<()> {
        let reply = b"*2\r\n:1\r\n$3\r\na\nb\r\n";
        for length in 0..=reply.len() {
            assert_eq!(reply_length(&reply[..length])?, (length == reply.len()).then_some(length));
        }
        Ok(())
    }

    #[test]
    fn errors_and_nulls_fail() {
        for reply in ["-ERR no\r\n", "$-1\r\n", "*-1\r\n", "\n"] {
            assert!(reply_length(reply.as_bytes()).is_err(), "{reply}");
        }
    }
}
