//! The engine `redis-stack`, which the program finds beside itself.

use crate::OUTBOARD;
use outboard_tests::{Cluster, Program, Reply, temp_dir};
use std::fs::File;
use std::path::Path;
use std::process::{Command, Stdio};

/// Builds `redis-stack` unless the program has it already, and returns its name.
pub(crate) fn redis_stack() -> &'static str {
    let lock = File::create(Path::new(env!("CARGO_TARGET_TMPDIR")).join("redis-stack.lock"));
    let lock = lock.expect("the target directory is writable");
    lock.lock().expect("the file can be locked");
    // Cargo needs the real home directory.
    let run = |arguments: &[&str]| {
        Command::new(OUTBOARD).args(arguments).stdout(Stdio::null()).output().expect("the program starts")
    };
    if !run(&["engine", "extract", "redis-stack", "-"]).status.success() {
        let built = run(&["engine", "build", "redis-stack"]);
        assert!(built.status.success(), "{}", String::from_utf8_lossy(&built.stderr));
    }
    "redis-stack"
}

/// Returns the path of a copy of the program that has nothing beside it.
fn lone_program(prefix: &Path) -> String {
    let program = prefix.join("bin/outboard");
    std::fs::create_dir(prefix.join("bin")).expect("the folder is writable");
    std::fs::hard_link(OUTBOARD, &program).expect("both are in the target directory");
    program.display().to_string()
}

#[test]
fn the_command_in_the_error_installs_the_modules_and_a_node_restarts_without_their_file() {
    const ADVICE: &str = "outboard engine upgrade redis-stack";
    let stack = redis_stack();
    let mut cluster = Cluster::create(OUTBOARD, 1).with_engine("redis").with_redis().started();
    let mut client = cluster.redis_client(1);
    let error = |reply| if let Reply::Error(text) = reply { text } else { panic!("{reply:?} is no error") };
    assert_eq!(client.call(["HSET", "user:1", "name", "Ana"]), Reply::Integer(1));
    let script = error(client.call(["EVAL", "return redis.call('JSON.GET', 'a')", "0"]));
    assert!(script.starts_with("ERR Unknown Redis command called from script") && script.contains(ADVICE), "{script}");
    assert_eq!(client.call(["MULTI"]), Reply::ok());
    for name in ["JSON.SET", "ft.search", "BF.ADD", "ts.add"] {
        let text = error(client.call([name, "a", "$", "1"]));
        assert!(text.starts_with(&format!("ERR unknown command '{name}'")) && text.contains(ADVICE), "{text}");
        cluster.run(["call", name, "a", "$", "1"]).assert_exit(7).assert_stderr([ADVICE]);
    }
    assert!(client.call(["EXEC"]).is_error_of("EXECABORT"));

    let upgraded = cluster.run(["engine", "upgrade", stack, "--trial", "0s"]).ok();
    assert!(!upgraded.stderr.contains("converted"), "{upgraded}");
    assert_eq!(client.call(["JSON.SET", "a", "$", "[1]"]), Reply::ok());
    assert!(!error(client.call(["JSON.NOSUCH"])).contains(ADVICE));
    assert!(!error(client.call(["EVAL", "return redis.call('JSON.NOSUCH')", "0"])).contains(ADVICE));

    let prefix = tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).expect("the target directory is writable");
    let lone = lone_program(prefix.path());
    cluster.kill(1);
    cluster.set_program(1, &lone);
    let cluster = cluster.with_engine(stack).started();
    assert!(cluster.log(1).contains("redis-stack is not built"), "{}", cluster.log(1));
    let mut client = cluster.redis_client(1);
    assert_eq!(client.call(["JSON.GET", "a"]), Reply::bulk("[1]"));
    assert_eq!(client.call(["HGET", "user:1", "name"]), Reply::bulk("Ana"));

    // A new cluster does not start with another engine instead.
    let home = temp_dir();
    let data = home.path().join("n1").display().to_string();
    let start = ["start", "--data-dir", &data, "--listen", "127.0.0.1:0", "--http", "off", "--engine", stack];
    for arguments in [&start[..], &["demo", "--engine", stack], &["engine", "inspect", stack]] {
        let refused = Program::new(&lone, home.path()).run(arguments);
        refused.assert_exit(2).assert_stderr(["outboard engine build redis-stack"]);
    }
    assert!(!Path::new(&data).exists());
}
