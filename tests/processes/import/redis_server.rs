//! Real Redis servers, from which the tests import.

use outboard_tests::{Program, Redis, Reply, Running, free_addresses, is_installed, skip, wait_for};
use std::net::SocketAddr;
use tempfile::TempDir;

/// The installed versions: that on the PATH, and that of `REDIS_SERVER`. Reports a skipped test if
/// there is none.
pub(crate) fn programs() -> Vec<String> {
    let on_path = is_installed("redis-server").then(|| "redis-server".to_owned());
    let programs: Vec<String> = on_path.into_iter().chain(std::env::var("REDIS_SERVER").ok()).collect();
    if programs.is_empty() {
        skip("redis-server (apt-get install redis-server)");
    }
    programs
}

pub(crate) struct RedisServer {
    pub(crate) address: SocketAddr,
    pub(super) client: Redis,
    _process: Running,
    folder: TempDir,
}

impl RedisServer {
    /// Starts the first installed version, if there is one.
    pub(super) fn any(settings: &[&str]) -> Option<RedisServer> {
        programs().first().map(|program| RedisServer::start(program, settings))
    }

    pub(crate) fn start(program: &str, settings: &[&str]) -> RedisServer {
        let (folder, address) = (tempfile::tempdir().expect("a temporary directory"), free_addresses(1)[0]);
        let (port, dir) = (address.port().to_string(), folder.path().display().to_string());
        let usual = ["--port", &port, "--save", "", "--bind", "127.0.0.1", "--dir", &dir];
        let process = Program::new(program, folder.path()).spawn(usual.iter().chain(settings));
        let client = wait_for("redis-server", || Redis::connect(address).ok());
        RedisServer { address, client, _process: process, folder }
    }

    pub(super) fn url(&self) -> String {
        format!("redis://{}", self.address)
    }

    /// Runs commands that are separated by semicolons, and must succeed.
    #[track_caller]
    pub(super) fn run(&mut self, lines: &str) {
        for line in lines.split("; ") {
            let reply = self.client.call(line.split(' '));
            assert!(!reply.is_error(), "{line}: {reply:?}");
        }
    }

    pub(super) fn load_library(&mut self) {
        let library = "#!lua name=shop\nredis.register_function('one', function() return 1 end)";
        assert_eq!(self.client.call(["FUNCTION", "LOAD", library]), Reply::bulk("shop"));
    }

    pub(super) fn snapshot(&mut self) -> Vec<u8> {
        self.run("SAVE");
        std::fs::read(self.folder.path().join("dump.rdb")).expect("the server has saved its data")
    }
}
