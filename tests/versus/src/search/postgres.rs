//! As much of PostgreSQL's protocol as it takes to run prepared statements with binary parameters.

use anyhow::{Result, bail};
use std::io::{BufReader, Read, Write};
use std::net::TcpStream;

/// A connection of the user `postgres`, without a password. Queries must have one column, which
/// is returned as text.
pub(super) struct Connection(BufReader<TcpStream>);

impl Connection {
    pub(super) fn open(port: u16) -> Result<Connection> {
        let stream = TcpStream::connect(("127.0.0.1", port))?;
        stream.set_nodelay(true)?;
        let mut connection = Connection(BufReader::new(stream));
        // The first message has no type, and begins with the version 3.0.
        connection.call(&message(b"", b"\0\x03\0\0user\0postgres\0\0"))?;
        Ok(connection)
    }

    pub(super) fn run(&mut self, sql: &str) -> Result<Vec<String>> {
        self.call(&message(b"Q", format!("{sql}\0").as_bytes()))
    }

    /// Runs a prepared statement for each list of parameters, in one pipeline and one transaction.
    pub(super) fn execute<const N: usize>(
        &mut self,
        statement: &str,
        lists: impl IntoIterator<Item = [Vec<u8>; N]>,
    ) -> Result<Vec<String>> {
        const ALL_BINARY: [u8; 4] = [0, 1, 0, 1];
        const ALL_TEXT: [u8; 2] = [0, 0];
        let mut output = Vec::new();
        for parameters in lists {
            let mut bind = [format!("\0{statement}\0").as_bytes(), &ALL_BINARY, &(N as u16).to_be_bytes()].concat();
            for parameter in parameters {
                bind.extend((parameter.len() as u32).to_be_bytes());
                bind.extend(parameter);
            }
            bind.extend(ALL_TEXT);
            output.extend(message(b"B", &bind));
            // Executes the unnamed portal without a limit of rows.
            output.extend(message(b"E", &[0; 5]));
        }
        output.extend(message(b"S", &[]));
        self.call(&output)
    }

    /// Sends messages, and reads until the server is ready again.
    fn call(&mut self, messages: &[u8]) -> Result<Vec<String>> {
        self.0.get_mut().write_all(messages)?;
        let mut rows = Vec::new();
        loop {
            let mut head = [0; 5];
            self.0.read_exact(&mut head)?;
            let [kind, length @ ..] = head;
            let mut body = vec![0; u32::from_be_bytes(length) as usize - 4];
            self.0.read_exact(&mut body)?;
            match kind {
                // The number of columns and the length precede the value.
                b'D' => rows.push(String::from_utf8(body.split_off(6))?),
                b'E' => bail!("PostgreSQL has replied {}", String::from_utf8_lossy(&body).replace('\0', " ")),
                b'Z' => return Ok(rows),
                _ => {}
            }
        }
    }
}

fn message(kind: &[u8], body: &[u8]) -> Vec<u8> {
    [kind, &(body.len() as u32 + 4).to_be_bytes(), body].concat()
}
