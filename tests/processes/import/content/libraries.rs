//! One database is followed into a cluster that has the libraries of other applications.

use super::super::follow::{follow, switch, wait_for_text};
use super::super::redis_server::Source;
use super::newer_programs;
use super::view::{facts, items};
use crate::redis::engine::{cluster, run as call};
use outboard_tests::{Redis, RedisServer, Reply, wait_for};

/// Loads a library with one function of the same name.
fn load(client: &mut Redis, name: &str, result: i64) {
    let code = format!("#!lua name={name}\nredis.register_function('{name}', function() return {result} end)");
    assert_eq!(client.call(["FUNCTION", "LOAD", "REPLACE", &code]), Reply::bulk(name));
}

/// Waits until the cluster has all writes of the source, and returns the names of its libraries.
fn names(server: &mut Source, client: &mut Redis) -> String {
    let count = super::view::text(&call(&mut server.client, "INCR step"));
    wait_for("the write", || (call(client, "GET step") == Reply::bulk(&count)).then_some(()));
    let name = |library: &Reply| facts(library, &["library_name"]).replace("library_name=", "");
    let mut names: Vec<String> = items(call(client, "FUNCTION LIST")).iter().map(name).collect();
    names.sort_unstable();
    names.join(" ")
}

#[test]
#[ignore = "needs outside programs"]
fn outside_a_source_removes_and_replaces_only_its_own_libraries() {
    let cluster = cluster(1);
    for program in [RedisServer::programs(), newer_programs().to_vec()].concat() {
        let mut server = Source::start(&program, &["--enable-debug-command", "yes"]);
        let (url, mut client) = (format!("{}/0", server.url()), cluster.redis_client(1));
        for line in ["FLUSHALL", "FUNCTION FLUSH", "SELECT 2"] {
            assert_eq!(call(&mut client, line), Reply::ok());
        }
        load(&mut client, "other", 1);
        load(&mut client, "shared", 1);
        ["a", "b", "shared"].into_iter().for_each(|name| load(&mut server.client, name, 1));
        let Reply::Bulk(dump) = call(&mut server.client, "FUNCTION DUMP") else { panic!("a dump is a string") };
        let mut import = follow(&cluster, &url, &["--database", "2"]);
        assert_eq!(names(&mut server, &mut client), "a b other shared");

        load(&mut client, "newer", 1);
        load(&mut server.client, "c", 1);
        server.run("FUNCTION DELETE a; FUNCTION DELETE shared");
        assert_eq!(names(&mut server, &mut client), "b c newer other shared");
        assert_eq!(server.client.call([b"FUNCTION".as_slice(), b"RESTORE", &dump, b"FLUSH"]), Reply::ok());
        assert_eq!(names(&mut server, &mut client), "a b newer other shared");
        server.run("MULTI; DEBUG CHANGE-REPL-ID; CLIENT KILL TYPE replica; FUNCTION DELETE b; EXEC");
        wait_for_text(&mut import, "import_following", 2);
        assert_eq!(names(&mut server, &mut client), "a newer other shared");
        server.run("FUNCTION FLUSH");
        assert_eq!(names(&mut server, &mut client), "newer other shared");

        load(&mut server.client, "other", 2);
        import.signal("USR1");
        import.finish().assert_exit(1).assert_stderr(["the function library other", "FUNCTION DELETE other"]);
        assert_eq!(call(&mut client, "FCALL other 0"), Reply::Integer(1));

        // Every further attempt needs --replace, which is no consent to replacing a library.
        server.run("CLIENT UNPAUSE");
        load(&mut server.client, "shared", 1);
        let import = follow(&cluster, &url, &["--database", "2", "--replace"]);
        server.run("FUNCTION FLUSH");
        assert_eq!(names(&mut server, &mut client), "newer other shared");
        import.signal("USR1");
        let result = import.finish().assert_exit(1).assert_stderr(["FUNCTION DELETE other"]);
        assert!(!result.stderr.contains("library shared"), "{result}");
        assert_eq!(call(&mut client, "FCALL other 0"), Reply::Integer(1));

        server.run("CLIENT UNPAUSE");
        load(&mut server.client, "other", 2);
        assert_eq!(call(&mut client, "FUNCTION DELETE other"), Reply::ok());
        let import = follow(&cluster, &url, &["--database", "2", "--replace"]);
        assert_eq!(call(&mut client, "FCALL other 0"), Reply::Integer(2));
        server.run("FUNCTION FLUSH ASYNC");
        assert_eq!(names(&mut server, &mut client), "newer shared");
        switch(import);
    }
}
