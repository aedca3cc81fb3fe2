//! Runs redis-cli and redis-benchmark.

use crate::{CommandResult, Program, Running};
use outboard_test_support::{require_program, temp_dir};
use std::ffi::{OsStr, OsString};
use std::net::SocketAddr;
use tempfile::TempDir;

/// The tools, with their own home directory, so that they read no `.redisclirc` and leave no
/// history.
#[derive(Debug)]
pub struct RedisTools {
    home: TempDir,
}

impl RedisTools {
    /// Fails the test if the tools are not installed.
    pub fn find() -> RedisTools {
        require_program("redis-cli", "redis-tools");
        require_program("redis-benchmark", "redis-tools");
        RedisTools { home: temp_dir() }
    }

    /// Runs redis-cli with these arguments.
    pub fn cli<A: AsRef<OsStr>>(&self, at: SocketAddr, arguments: impl IntoIterator<Item = A>) -> CommandResult {
        self.spawn_cli(at, arguments).finish()
    }

    /// Runs redis-cli with these arguments and this input on stdin.
    pub fn cli_with_input<A: AsRef<OsStr>>(
        &self,
        at: SocketAddr,
        arguments: impl IntoIterator<Item = A>,
        input: &[u8],
    ) -> CommandResult {
        self.program("redis-cli").run_with_input(to(at, arguments), input)
    }

    /// Starts redis-cli.
    pub fn spawn_cli<A: AsRef<OsStr>>(&self, at: SocketAddr, arguments: impl IntoIterator<Item = A>) -> Running {
        self.program("redis-cli").spawn(to(at, arguments))
    }

    /// Runs redis-cli in a terminal, types these lines and then Ctrl-D.
    pub fn terminal(&self, at: SocketAddr, lines: &str) -> CommandResult {
        require_program("script", "bsdutils");
        // A dumb terminal keeps cursor movements out of the output.
        let line = format!("exec env TERM=dumb redis-cli -h {} -p {}", at.ip(), at.port());
        self.program("script").run_with_input(["-qefc", &line, "/dev/null"], lines.as_bytes())
    }

    /// Runs redis-benchmark with these arguments.
    pub fn benchmark<A: AsRef<OsStr>>(&self, at: SocketAddr, arguments: impl IntoIterator<Item = A>) -> CommandResult {
        self.program("redis-benchmark").run(to(at, arguments))
    }

    fn program(&self, name: &str) -> Program {
        Program::new(name, self.home.path())
    }
}

fn to<A: AsRef<OsStr>>(at: SocketAddr, arguments: impl IntoIterator<Item = A>) -> Vec<OsString> {
    let address = ["-h".to_owned(), at.ip().to_string(), "-p".to_owned(), at.port().to_string()].map(OsString::from);
    address.into_iter().chain(arguments.into_iter().map(|argument| argument.as_ref().to_owned())).collect()
}
