//! Scripts and functions while their node refuses writes.

use crate::harness;

const OOM: &str = "+@all !@oom=DEL,LPOP";
const NO_REPLICAS: &str = "+@all !@noreplicas";

/// Returns the code of the error, or "ran".
fn outcome(rules: &str, flags: Option<&str>, body: &str) -> String {
    let mut engine = harness::engine();
    let shebang = flags.map(|flags| format!("#!lua flags={flags}\n")).unwrap_or_default();
    let script = format!("{shebang}{body}");
    let names = flags.filter(|flags| !flags.is_empty()).map(|flag| format!("'{flag}'")).unwrap_or_default();
    let library = format!(
        "#!lua name=l\nredis.register_function{{function_name='f', callback=function() {body} end, flags={{{names}}}}}"
    );
    engine.call(&["FUNCTION", "LOAD", &library]).expect("the library is valid");
    let mut run = |name: &str, what: &str| {
        // The error of a new script is a reply, so that the script stays stored.
        let error = match engine.call(&["HOUSEKEEPING-RULES", rules, name, what, "0"]) {
            Ok(reply) => reply.strip_prefix(b"-").map(|error| String::from_utf8_lossy(error).into_owned()),
            Err(error) => Some(error),
        };
        let code = error.as_ref().map_or("ran", |error| error.split(' ').next().unwrap_or_default()).to_owned();
        assert!(error.is_none() || engine.run("EXISTS k") == "(integer) 0", "{script}");
        code
    };
    let first = run("EVAL", &script);
    assert_eq!(run("EVAL", &script), first, "{script} when it may be stored");
    assert!(flags.is_none() || run("FCALL", "f") == first, "{script} as a function");
    first
}

#[test]
fn the_flags_and_the_first_write_of_a_script_decide_whether_it_is_refused() {
    let (get, set) = ("redis.call('get', 'k')", "redis.call('set', 'k', 1)");
    let pop_and_set = "redis.call('lpop', 'l') redis.call('set', 'k', 1)";
    let publish_and_set = "redis.call('publish', 'c', 'm') redis.call('set', 'k', 1)";
    let set_twice = "redis.pcall('set', 'k', 1) redis.call('set', 'k', 1)";
    for (flags, body, when_full, without_replicas) in [
        (None, get, "ran", "ran"),
        (None, set, "OOM", "NOREPLICAS"),
        (None, set_twice, "OOM", "NOREPLICAS"),
        (None, publish_and_set, "OOM", "NOREPLICAS"),
        (None, pop_and_set, "ran", "NOREPLICAS"),
        (Some(""), get, "OOM", "NOREPLICAS"),
        (Some("no-writes"), get, "ran", "ran"),
        (Some("allow-oom"), set, "ran", "NOREPLICAS"),
    ] {
        let outcomes = [OOM, NO_REPLICAS, "+@all"].map(|rules| outcome(rules, flags, body));
        assert_eq!(outcomes, [when_full, without_replicas, "ran"], "{flags:?} {body}");
    }
    assert_eq!(outcome("-@all +get !@oom=DEL,LPOP", None, pop_and_set), "ERR", "the user's own rules still count");
}
