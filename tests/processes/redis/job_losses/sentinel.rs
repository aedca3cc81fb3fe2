//! Redis with a replica, and a Sentinel that promotes the replica when the master is killed.

use crate::redis::engine::run;
use crate::redis::finding::text;
use outboard_tests::{Program, Redis, RedisServer, Reply, Running, free_addresses, utf8, wait_for, write_file};
use std::net::SocketAddr;
use std::path::Path;

/// A new replica gets its copy at once.
const SETTINGS: [&str; 2] = ["--repl-diskless-sync-delay", "0"];

pub(super) struct ReplicatedRedis {
    program: String,
    /// The master, and then its replica.
    servers: Vec<RedisServer>,
    sentinel_address: SocketAddr,
    sentinel: Running,
}

impl ReplicatedRedis {
    /// Starts the three processes. The Sentinel keeps its file in `folder`.
    pub(super) fn start(folder: &Path) -> ReplicatedRedis {
        let mut redis = ReplicatedRedis::start_alone(folder, &SETTINGS);
        redis.add_replica();
        redis
    }

    /// Starts the Sentinel, and a master with these settings.
    pub(super) fn start_alone(folder: &Path, settings: &[&str]) -> ReplicatedRedis {
        let program = RedisServer::programs().pop().expect("there is one");
        let master = RedisServer::start(&program, settings);

        let sentinel_address = free_addresses(1)[0];
        let file = folder.join("sentinel.conf");
        let lines = [
            format!("bind 127.0.0.1\nport {}\ndir {}", sentinel_address.port(), folder.display()),
            format!("sentinel monitor mymaster 127.0.0.1 {} 1", master.address().port()),
            "sentinel down-after-milliseconds mymaster 1000\nsentinel failover-timeout mymaster 5000\n".to_owned(),
        ];
        write_file(&file, lines.join("\n"));
        let sentinel = Program::new(&program, folder).spawn([utf8(&file), "--sentinel"]);

        // By default, a Sentinel takes up to ten seconds to find a new replica.
        let mut client = wait_for("the Sentinel", || Redis::connect(sentinel_address).ok());
        assert_eq!(run(&mut client, "SENTINEL DEBUG info-period 200"), Reply::ok());

        ReplicatedRedis { program, servers: vec![master], sentinel_address, sentinel }
    }

    pub(super) fn sentinel(&self) -> SocketAddr {
        self.sentinel_address
    }

    pub(super) fn master(&self) -> Redis {
        Redis::connect(self.servers[0].address()).expect("the master listens")
    }

    /// Kills the master, and returns when its successor has a new replica.
    pub(super) fn fail_over(&mut self) {
        drop(self.servers.remove(0));

        let successor = format!("127.0.0.1 {}", self.servers[0].address().port());
        let mut client = Redis::connect(self.sentinel_address).expect("the Sentinel listens");
        wait_for("the promotion of the replica", || {
            (text(&run(&mut client, "SENTINEL GET-MASTER-ADDR-BY-NAME mymaster")) == successor).then_some(())
        });
        self.add_replica();
    }

    fn add_replica(&mut self) {
        let master = self.servers[0].address();
        let port = master.port().to_string();
        let settings = [&SETTINGS[..], &["--replicaof", "127.0.0.1", &port]].concat();
        let replica = RedisServer::start(&self.program, &settings);

        // For up to a second after the copy, the master sends no writes to the replica.
        let mut client = Redis::connect(master).expect("the master listens");
        assert!(!run(&mut client, "INCR replicas").is_error());
        wait_for("the replica to follow", || (run(&mut client, "WAIT 1 1000") == Reply::Integer(1)).then_some(()));

        let event = format!("+slave slave {}", replica.address());
        wait_for("the Sentinel to find the replica", || self.sentinel.stdout_text().contains(&event).then_some(()));
        self.servers.push(replica);
    }
}
