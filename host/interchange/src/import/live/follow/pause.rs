//! Pauses the writers of the source. Its readers go on.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use crate::import::live::access::Access;
use crate::import::live::server::{Server, Value};
use crate::import::progress::Progress;

fn command(duration: Duration) -> [String; 4] {
    ["CLIENT".to_owned(), "PAUSE".to_owned(), duration.as_millis().to_string(), "WRITE".to_owned()]
}

/// Returns the error with which a server refuses a pause. This delays no writer.
pub(super) fn refusal(server: &mut Server) -> io::Result<Option<String>> {
    let reply = server.ask(command(Duration::ZERO))?;
    Ok(if let Value::Error(why) = reply { Some(why) } else { None })
}

/// A pause that ends when this is dropped. If the process is killed, it ends by itself, after the
/// timeout of the source.
///
/// The methods block, so that no command of a cancelled task can arrive after the end of the pause.
pub(super) struct Pause<'a> {
    server: Server,
    access: &'a Access,
    progress: &'a Arc<dyn Progress>,
    is_kept: bool,
}

impl<'a> Pause<'a> {
    pub(super) fn begin(access: &'a Access, progress: &'a Arc<dyn Progress>) -> io::Result<Pause<'a>> {
        let mut pause = Pause { server: access.connect(&access.url.address)?, access, progress, is_kept: false };
        pause.extend(access.timeout).map(|()| pause)
    }

    pub(super) fn extend(&mut self, duration: Duration) -> io::Result<()> {
        self.server.call(command(duration)).map(drop)
    }

    /// Lets the pause outlast the process.
    pub(super) fn keep(mut self) {
        self.is_kept = true;
    }
}

impl Drop for Pause<'_> {
    fn drop(&mut self) {
        if self.is_kept {
            return;
        }
        let (address, resume) = (&self.access.url.address, ["CLIENT", "UNPAUSE"]);
        match self.server.call(resume).or_else(|_| self.access.connect(address)?.call(resume)) {
            Ok(_) => self.progress.on_note(&format!("the writers of {address} go on; do not move your clients")),
            Err(error) => self.progress.on_missing(&format!(
                "the writers of {address} may still be paused; send it CLIENT UNPAUSE: {}",
                self.access.describe(&error)
            )),
        }
    }
}
