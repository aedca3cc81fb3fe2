//! Reads the libraries of functions of a server.

use std::io;

use super::server::{Head, Server, Value};
use crate::import::collector::TooLong;
use crate::import::library;
use crate::import::sink::Sink;

pub(super) fn read(server: &mut Server, sink: &Sink) -> io::Result<()> {
    server.send(["FUNCTION", "LIST", "WITHCODE"]);
    match server.begin()? {
        Head::Array(count) => {
            for _ in 0..count {
                let code = server.receive()?.field("library_code").and_then(Value::to_word);
                library::offer(sink, 0, code.ok_or(TooLong));
            }
        }
        // Servers before version 7 have no functions, and `unseen` reports a denial.
        Head::Whole(_) => {}
    }
    Ok(())
}
