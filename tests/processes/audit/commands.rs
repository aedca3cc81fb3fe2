//! The commands of Redis clients.

use super::{expect, records, summary};
use crate::redis::acl::{boss, create_boss, log_in, ok};
use crate::redis::engine::{cluster, cluster_of, run};
use crate::redis_stack;
use outboard_raft::SplitMix64;
use outboard_tests::{Reply, wait_for};
use std::collections::BTreeMap;

const LIBRARY: &str =
    "#!lua name=calls\nredis.register_function('call', function(_, words) return redis.call(unpack(words)) end)";
const SCRIPT: &str = "return redis.call(unpack(ARGV))";

#[test]
fn the_trail_has_what_generated_users_have_done_by_any_way_and_on_any_node() {
    let (mut cluster, mut random) = (cluster_of(redis_stack(), 3), SplitMix64::new(72));
    let mut pick = |count: usize| random.below(count as u64) as usize;
    create_boss(&cluster);
    let forbidden = [0; 4].map(|_| ["flushall", "flushdb", "swapdb", "ft.dropindex"][pick(4)]);
    for (user, command) in forbidden.iter().enumerate() {
        ok(&mut boss(&cluster, 1), &format!("ACL SETUSER u{user} on >secret ~* +@all -{command}"));
    }
    assert_eq!(boss(&cluster, 1).call(["FUNCTION", "LOAD", LIBRARY]), Reply::bulk("calls"));
    let before = records(&cluster).len();
    let (mut expected, mut denied, mut nodes) = (Vec::new(), BTreeMap::new(), cluster.all());
    for round in 0..6 {
        let node = nodes[pick(nodes.len())];
        let mut client = log_in(&cluster, node, "u0", "secret").expect("the password is right");
        let from = client.socket().local_addr().expect("an address").to_string();
        for step in 0..40 {
            let (user, kind) = (pick(4), pick(7));
            let database = if kind == 3 { 0 } else { pick(16) };
            let (line, what, is_valid) = match kind {
                0 => ("flushall async".to_owned(), "FLUSHALL".to_owned(), true),
                1 => ("FlushDB".to_owned(), format!("FLUSHDB @{database}"), true),
                2 => (format!("SWAPDB 3 {}", step % 8 + 1), format!("SWAPDB 3 {}", step % 8 + 1), true),
                3 => (format!("FT.DROPINDEX i{round}-{step}"), format!("FT.DROPINDEX i{round}-{step} @0"), true),
                4 => ("SWAPDB 1 secret".to_owned(), "SWAPDB 1".to_owned(), false),
                _ => ("SET secret secret".to_owned(), String::new(), true),
            };
            ok(&mut client, &format!("AUTH u{user} secret"));
            ok(&mut client, &format!("SELECT {database}"));
            if kind == 3 {
                ok(&mut client, &format!("FT.CREATE i{round}-{step} SCHEMA t TAG"));
            }
            let script = [None, None, Some(["EVAL", SCRIPT, "0"]), Some(["FCALL", "call", "0"])][pick(4)];
            let is_queued = pick(3) == 0 && run(&mut client, "MULTI") == Reply::ok();
            client.call(script.into_iter().flatten().chain(line.split(' ')));
            is_queued.then(|| run(&mut client, "EXEC"));
            let end = match (script, line.to_lowercase().starts_with(forbidden[user]), is_valid) {
                _ if what.is_empty() => continue,
                (Some([name, ..]), false, true) => format!(" in {name}: ok"),
                (Some(_), ..) => continue,
                (None, false, true) => ": ok".to_owned(),
                (None, false, false) => ": failed".to_owned(),
                (None, true, _) => {
                    *denied.entry(format!("user u{user}: {what}: denied")).or_default() += 1;
                    continue;
                }
            };
            expected.push((format!("user u{user}: {what}{end}"), from.clone().into(), format!("n{node}").into()));
        }
        wait_for("the denials", || {
            let mut found = BTreeMap::<_, u64>::new();
            for record in records(&cluster).iter().filter(|record| record["result"] == "denied") {
                *found.entry(summary(record)).or_default() += record["count"].as_u64()?;
            }
            (found == denied).then_some(())
        });
        if round == 3 {
            cluster.kill(nodes.remove(cluster.leader() - 1));
        }
    }
    let found = records(&cluster).into_iter().skip(before).filter(|record| record["result"] != "denied");
    assert_eq!(Vec::from_iter(found.map(|mut it| (summary(&it), it["from"].take(), it["node"].take()))), expected);
    assert!(expected.len() > 80 && denied.len() > 5);
}

#[test]
fn a_record_has_no_secret_and_its_text_stays_text() {
    let cluster = cluster(1);
    create_boss(&cluster);
    let mut client = boss(&cluster, 1);
    for (line, record) in [
        ("ACL SETUSER app on >secret ~a* +get", "acl setuser app on passwords-changed -@all +get ~a*: ok"),
        ("ACL SETUSER app off", "acl setuser app off -@all +get ~a*: ok"),
        ("ACL SETUSER secret secret", "acl setuser: failed"),
        ("ACL DELUSER app secret", "acl deluser app: ok"),
        ("CONFIG SET maxmemory 1gb hash-max-listpack-entries 7", "CONFIG SET maxmemory: ok"),
        ("PING", "CONFIG SET hash-max-listpack-entries: ok"),
        ("CONFIG SET secret secret maxmemory secret", "CONFIG SET maxmemory: failed"),
        ("FUNCTION LOAD secret", "FUNCTION LOAD: failed"),
        ("FUNCTION RESTORE secret", "FUNCTION RESTORE: failed"),
        ("FUNCTION FLUSH", "FUNCTION FLUSH: ok"),
        ("SCRIPT FLUSH", "SCRIPT FLUSH: ok"),
    ] {
        run(&mut client, line);
        expect(&cluster, &format!("user boss: {record}"));
    }
    client.call(["FUNCTION", "LOAD", "REPLACE", &format!("{LIBRARY} -- secret")]);
    expect(&cluster, "user boss: FUNCTION LOAD calls: ok");
    for (line, name) in [("AUTH boss secret", " boss"), ("HELLO 3 AUTH secret boss", "")] {
        run(&mut client, line);
        expect(&cluster, &format!("unknown: login user{name}: denied"));
    }
    let forged = "x\"}\n{\"who\":\"root\"}\r\u{2028}\u{85}\u{202e}\x1b[2J  user root  FLUSHALL";
    client.call(["FUNCTION", "DELETE", forged]);
    assert_eq!(expect(&cluster, "FUNCTION DELETE *: failed")["details"][0], forged);

    let (listed, count) = (cluster.run(["audit"]).ok(), records(&cluster).len());
    let file = super::files::complete(&cluster, &cluster.dir(1).join("audit.jsonl"));
    for (text, lines) in [(listed.text(), count + 1), (&file, count)] {
        assert!(text.bytes().all(|byte| byte == b'\n' || (b' '..=b'~').contains(&byte)), "{text}");
        assert!(text.lines().count() == lines && !text.contains("secret") && !text.contains("argon"), "{text}");
    }
    let selected = |flags: &str| cluster.run(format!("audit -o jsonl {flags}").split(' ')).ok().documents().len();
    let flags = ["--since 1h", "--until 1h", "--since 2099-01-01T00:00:00Z", "--who admin", "--action function"];
    assert_eq!(flags.map(selected), [count, 0, 0, 1, 5]);
}
