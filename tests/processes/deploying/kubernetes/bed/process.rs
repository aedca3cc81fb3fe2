//! The main process of a container. It has the process ID 1 there, so that it ignores every signal
//! that it does not handle, and so that its children end with it.

use crate::deploying::container::Container;
use crate::deploying::write;
use outboard_tests::{Running, utf8};
use rustix::process::{Pid, Signal, kill_process};
use std::path::{Path, PathBuf};

/// Dropping it kills the process.
pub(super) struct Process {
    /// `unshare`, which waits for the process and ends in the same way. It is `None` after that.
    parent: Option<Running>,
    /// The script for `kubectl exec`, which exists only while the process runs.
    exec: PathBuf,
    is_killed: bool,
}

impl Process {
    /// Starts a command, and appends its output to `log`.
    pub(super) fn start(container: &Container, command: Vec<String>, log: &Path, exec: PathBuf) -> Process {
        let script = "exec unshare --pid --fork --mount-proc=root/proc \"$@\" >>\"$0\" 2>&1 </dev/null";
        let shell = ["sh", "-c", script, utf8(log)].map(str::to_owned);
        let parent = container.machine.spawn(shell.into_iter().chain(container.prefix()).chain(command));
        let enter = [container.machine.prefix(), container.prefix()].concat().join("' '");
        let partial = exec.with_extension("partial");
        write(&partial, &format!("exec '{enter}' \"$@\""));
        std::fs::rename(partial, &exec).expect("the file can be renamed");
        Process { parent: Some(parent), exec, is_killed: false }
    }

    /// Does nothing if the process has not begun yet, or has ended.
    pub(super) fn signal(&mut self, signal: Signal) {
        let Some(parent) = self.parent.as_ref().map(Running::pid) else { return };
        let children = std::fs::read_to_string(format!("/proc/{parent}/task/{parent}/children"));
        if let Some(child) = children.ok().and_then(|child| Pid::from_raw(child.trim().parse().ok()?)) {
            self.is_killed |= kill_process(child, signal).is_ok() && signal == Signal::KILL;
        }
    }

    /// Returns the exit code once, when the process has ended.
    pub(super) fn poll_exit(&mut self) -> Option<i32> {
        let parent = self.parent.take_if(|parent| !parent.is_running())?;
        // `unshare` cannot pass SIGKILL on, and exits with code 1 instead.
        Some(parent.finish().code.filter(|_| !self.is_killed).unwrap_or(137))
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        // After a forced deletion, a newer pod of this name may have removed it.
        std::fs::remove_file(&self.exec).ok();
        while self.parent.is_some() && self.poll_exit().is_none() {
            self.signal(Signal::KILL);
            std::thread::sleep(std::time::Duration::from_millis(5));
        }
    }
}
