//! Why a script may not write. While the node of its client refuses writes, it passes the script to a
//! hook of `limits`, whose last word then is a [`Refusal`].

use std::cell::RefCell;

use outboard_sdk::{Command, Error};

thread_local! {
    static CURRENT: RefCell<Option<Refusal>> = const { RefCell::new(None) };
}

/// Removes the refusal, also after a panic in a native test.
struct Reset;

impl Drop for Reset {
    fn drop(&mut self) {
        CURRENT.take();
    }
}

/// Runs a command with the refusal that ends a text, if one does.
pub(crate) fn during<T>(text: &[u8], run: impl FnOnce() -> T) -> T {
    let _reset = Reset;
    CURRENT.set(match text.rsplit(|byte| *byte == b' ').next().unwrap_or_default() {
        b"!@noreplicas" => Some(Refusal::NoReplicas),
        last => last.strip_prefix(b"!@oom=").map(|allowed| Refusal::Oom(allowed.to_vec())),
    });
    run()
}

/// Why the node of the client refuses writes. It is part of the log entry, so all nodes agree.
#[derive(Clone)]
pub(super) enum Refusal {
    /// `!@noreplicas`
    NoReplicas,
    /// `!@oom=DEL,LPOP`, with the names of the writes that add no data.
    Oom(Vec<u8>),
}

impl Refusal {
    /// Returns that of the running command.
    #[inline]
    pub(super) fn current() -> Option<Refusal> {
        CURRENT.with_borrow(Clone::clone)
    }

    pub(super) fn spares(&self, command: &Command) -> bool {
        let Refusal::Oom(allowed) = self else { return false };
        allowed.split(|byte| *byte == b',').any(|name| name == command.name.as_bytes())
    }

    pub(super) fn error(&self) -> Error {
        Error::constant(match self {
            Refusal::NoReplicas => {
                "NOREPLICAS Not enough good replicas to write. Start the nodes that are down, or lower \
                 min-replicas-to-write with CONFIG SET."
            }
            Refusal::Oom(_) => {
                "OOM command not allowed when used memory > 'maxmemory'. Delete data, or raise maxmemory with \
                 CONFIG SET."
            }
        })
    }
}
