//! Runs a profile's `credential_process` with the shell.
//!
//! The command and both of its outputs may hold secrets, so no error and no log quotes them.

use super::keys::{Keys, MAX_ANSWER_BYTES, json, missing};
use crate::error::Error;
use rustix::process::{Pid, Signal, kill_process_group};
use std::io::{self, Read};
use std::os::unix::process::CommandExt;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

const LONGEST_RUN: Duration = Duration::from_secs(60);
const POLL: Duration = Duration::from_millis(10);

pub(super) fn run(command: &str, timeout: Duration) -> Result<Keys, Error> {
    let output = output(command, timeout.min(LONGEST_RUN)).map_err(|error| missing(error.to_string()));
    output.and_then(|output| parse(&output)).map_err(|error| {
        let advice = "run the command as the same user to see its errors; it must not ask for input";
        error.context("the profile's credential_process has failed").advise(advice)
    })
}

fn parse(output: &[u8]) -> Result<Keys, Error> {
    let document = json(output)?;
    if document["Version"] != 1 {
        return Err(missing("the answer's Version is not 1"));
    }
    Keys::read(|name| document[name].as_str())
}

fn output(command: &str, timeout: Duration) -> io::Result<Vec<u8>> {
    // Other users can see the arguments of the shell, but not its variables.
    let mut child = Command::new("/bin/sh")
        .args(["-c", "eval \"$CREDENTIAL_PROCESS\""])
        .env("CREDENTIAL_PROCESS", command)
        .stdin(Stdio::null())
        .stdout(Stdio::piped())
        .stderr(Stdio::null())
        .process_group(0)
        .spawn()?;
    let output = collect(&mut child, timeout);
    if child.try_wait()?.is_none() {
        // The group includes the shell's children, which would pile up with each attempt.
        kill_process_group(Pid::from_child(&child), Signal::KILL)?;
        child.wait()?;
    }
    output
}

/// Reads until the child exits. The pipe may stay open longer, if the child has started an agent.
fn collect(child: &mut Child, timeout: Duration) -> io::Result<Vec<u8>> {
    let pipe = child.stdout.take().expect("the output is a pipe");
    rustix::io::ioctl_fionbio(&pipe, true)?;
    let mut pipe = pipe.take(MAX_ANSWER_BYTES);
    let mut output = Vec::new();
    let start = Instant::now();
    loop {
        let status = child.try_wait()?;
        if let Err(error) = pipe.read_to_end(&mut output)
            && error.kind() != io::ErrorKind::WouldBlock
        {
            return Err(error);
        }
        match status {
            _ if pipe.limit() == 0 => return Err(io::Error::other("it prints too much")),
            Some(status) if status.success() => return Ok(output),
            Some(status) => return Err(io::Error::other(status.to_string())),
            None if start.elapsed() < timeout => std::thread::sleep(POLL),
            None => return Err(io::Error::other(format!("it has not finished within {} s", timeout.as_secs()))),
        }
    }
}
