//! Reads the lines of an import ahead on a separate thread, because reading from a pipe can block
//! for any length of time.

use std::io;
use std::thread::{self, JoinHandle};

use super::lines::{LineError, Record};
use tokio::sync::mpsc;

/// Maximum number of lines that are read ahead.
const AHEAD_MAX: usize = 64;

/// The next record, or why a line cannot be used. An error of the source ends the import.
pub(super) type Line = io::Result<Result<Record, LineError>>;

/// Receives the lines from the thread. Dropping it does not stop the thread, because a read can
/// block forever. The thread then ends with the process.
pub(super) struct Reader {
    lines: mpsc::Receiver<Line>,
    thread: Option<JoinHandle<()>>,
}

impl Reader {
    pub(super) fn start(lines: impl Iterator<Item = Line> + Send + 'static) -> Reader {
        let (sender, receiver) = mpsc::channel(AHEAD_MAX);
        let thread = thread::spawn(move || {
            for line in lines {
                if sender.blocking_send(line).is_err() {
                    return;
                }
            }
        });
        Reader { lines: receiver, thread: Some(thread) }
    }

    /// Returns the next line, or `None` at the end of the file. This method is cancel safe.
    pub(super) async fn next(&mut self) -> Option<Line> {
        let line = self.lines.recv().await;
        if line.is_none()
            && let Some(thread) = self.thread.take()
        {
            // The thread has dropped its sender, so joining it does not block. If the thread
            // panicked, this panics as well, so that an incomplete read does not look like the end
            // of the file.
            thread.join().expect("reading lines doesn't panic");
        }
        line
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::commands::import::LineFormat;
    use crate::commands::import::lines::Lines;
    use std::io::{BufReader, Write};

    #[tokio::test]
    async fn a_line_is_returned_before_the_next_one_arrives() {
        let (pipe, mut writer) = io::pipe().expect("a pipe");
        let mut reader = Reader::start(Lines::new(BufReader::new(pipe), LineFormat::Tsv, b'\t'));
        for key in ["a", "b"] {
            // The pipe stays open, but contains no further line.
            writeln!(writer, "{key}\tvalue").expect("a reader is there");
            let record = reader.next().await.expect("a line").expect("readable").expect("a record");
            assert_eq!(record.piece.key, key);
        }
        drop(writer);
        assert!(reader.next().await.is_none());
    }
}
