//! Real Redis servers, from which the tests import.

use outboard_tests::{Redis, RedisServer, Reply};
use std::net::SocketAddr;

/// A server and a connection to it.
pub(super) struct Source {
    pub(super) address: SocketAddr,
    pub(super) client: Redis,
    server: RedisServer,
}

impl Source {
    /// Starts the first installed version.
    pub(super) fn any(settings: &[&str]) -> Source {
        Source::start(&RedisServer::programs()[0], settings)
    }

    pub(super) fn start(program: &str, settings: &[&str]) -> Source {
        let server = RedisServer::start(program, settings);
        let client = Redis::connect(server.address()).expect("the server listens");
        Source { address: server.address(), client, server }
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
        std::fs::read(self.server.folder().join("dump.rdb")).expect("the server has saved its data")
    }
}
