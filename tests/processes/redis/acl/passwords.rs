//! A rotation under load, and where no password may show.

use super::{acl, boss, connect, create_boss, fails, field, items, log_in, ok, text};
use crate::OUTBOARD;
use crate::redis::engine::run;
use crate::redis::{THREADS, finding, on_threads};
use outboard_tests::{Cluster, Redis, Reply, wait_for};
use std::net::SocketAddr;
use std::path::Path;
use std::sync::RwLock;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

/// Clients that log in again and again, with the password that their configuration has.
#[derive(Default)]
struct Application {
    password: RwLock<String>,
    logins: AtomicU64,
    is_over: AtomicBool,
}

/// Ends the clients, also after a panic.
struct Stop<'a>(&'a Application);

impl Drop for Stop<'_> {
    fn drop(&mut self) {
        self.0.is_over.store(true, Ordering::Relaxed);
    }
}

impl Application {
    /// Returns the replies that refuse a login. A node that is down gives none.
    fn run(&self, node: SocketAddr) -> Vec<Reply> {
        let mut refusals = Vec::new();
        while !self.is_over.load(Ordering::Relaxed) {
            let password = self.password.read().expect("nobody panics");
            if let Ok(mut client) = Redis::connect(node)
                && let Ok(reply) = client.try_call(["AUTH", "app", &password])
            {
                drop(password);
                let written = client.try_call(["INCR", "app:logins"]).ok();
                let is_refusal =
                    |reply: &Reply| ["WRONGPASS", "NOAUTH", "NOPERM"].iter().any(|it| reply.is_error_of(it));
                refusals.extend([reply].into_iter().filter(Reply::is_error).chain(written.filter(is_refusal)));
                self.logins.fetch_add(1, Ordering::Relaxed);
            } else {
                drop(password);
            }
            std::thread::sleep(std::time::Duration::from_millis(2));
        }
        refusals
    }

    fn work_a_while(&self) {
        let enough = self.logins.load(Ordering::Relaxed) + 30;
        wait_for("more logins", || (self.logins.load(Ordering::Relaxed) >= enough).then_some(()));
    }
}

/// Changes the user through a node, again if there was no leader.
fn change(cluster: &Cluster, node: usize, rule: &str) {
    wait_for("a change of the user", || {
        let reply = run(&mut boss(cluster, node), &format!("ACL SETUSER app {rule}"));
        (reply == Reply::ok() || matches!(&reply, Reply::Error(text) if text.contains("does not exist"))).then_some(())
    });
}

#[test]
fn a_password_is_rotated_under_load_through_killed_leaders_without_a_failed_login() {
    let cluster = Cluster::create(OUTBOARD, 3).with_redis().with_arguments(THREADS);
    let mut cluster = cluster.with_arguments(["--redis-require-login"]).started();
    create_boss(&cluster);
    change(&cluster, 1, "on >password-0 ~app:* +@all -@dangerous");
    let mut oldest = log_in(&cluster, 1, "app", "password-0").expect("it is right");
    change(&cluster, 2, ">unused <password-0 >password-0 <unused");
    assert_eq!(run(&mut oldest, "ACL WHOAMI"), Reply::bulk("app"));

    let application = Application { password: RwLock::new("password-0".into()), ..Application::default() };
    let nodes = [1, 2, 3].map(|node| cluster.redis(node));
    std::thread::scope(|scope| {
        let (application, stop) = (&application, Stop(&application));
        let clients = nodes.map(|node| scope.spawn(move || application.run(node)));
        // The leader dies before the new password, right after it, and right after the old one is removed.
        for round in 0..3 {
            let (old, new) = (format!("password-{round}"), format!("password-{}", round + 1));
            let leader = cluster.leader();
            let other = leader % 3 + 1;
            let kill_in = |cluster: &mut Cluster, when| (round == when).then(|| cluster.kill(leader));
            kill_in(&mut cluster, 0);
            change(&cluster, if round == 0 { other } else { leader }, &format!(">{new}"));
            kill_in(&mut cluster, 1);
            new.clone_into(&mut application.password.write().expect("nobody panics"));
            application.work_a_while();
            change(&cluster, other, &format!("<{old}"));
            kill_in(&mut cluster, 2);
            cluster.start_node(leader);
            application.work_a_while();
            cluster.caught_up();
            assert!(cluster.all().into_iter().all(|node| log_in(&cluster, node, "app", &old).is_none()), "{old}");
        }
        drop(stop);
        assert_eq!(clients.map(|client| client.join().expect("it does not panic")).concat(), []);
    });
    fails(&mut connect(&cluster, 1), "GET app:logins", "NOAUTH");
}

#[test]
fn changes_of_one_user_on_all_nodes_at_once_are_all_kept() {
    let cluster = on_threads(3);
    create_boss(&cluster);
    std::thread::scope(|scope| {
        for (node, mut client) in [1, 2, 3].map(|node| (node, boss(&cluster, node))) {
            scope.spawn(move || {
                ok(&mut client, &format!("ACL SETUSER app on >password-{node}"));
                (0..10).for_each(|step| ok(&mut client, &format!("ACL SETUSER app ~{node}:{step}")));
            });
        }
    });
    let user = run(&mut boss(&cluster, 1), "ACL GETUSER app");
    assert_eq!((text(&field(&user, "keys")).split(' ').count(), items(field(&user, "passwords")).len()), (30, 3));
    assert!((1..=3).all(|node| log_in(&cluster, node % 3 + 1, "app", &format!("password-{node}")).is_some()));
}

#[test]
fn no_password_or_digest_is_stored_logged_or_shown_and_a_backup_restores_the_users() {
    const PASSWORD: &str = "correct-horse";
    /// The SHA-256 digests of that password, and of "hello".
    const DIGESTS: [&str; 2] = [
        "9dca666eb54730714630d1519264a7bf1eeaad00b8f2edc90d3ecbfad928d163",
        "2cf24dba5fb0a30e26e83b2ac5b9e29e1b161e5c1fa7425e73043362938b9824",
    ];
    let mut cluster = Cluster::start_with_redis(OUTBOARD, 1);
    create_boss(&cluster);
    let [mut client, mut monitor] = [(); 2].map(|()| boss(&cluster, 1));
    ok(&mut client, "CONFIG SET slowlog-log-slower-than 0");
    ok(&mut monitor, "MONITOR");
    let mut shown = Vec::new();
    for line in [
        format!("ACL SETUSER app on >{PASSWORD} #{} ~* +@all", DIGESTS[1]),
        format!("ACL SETUSER app {PASSWORD}"),
        format!("ACL SETUSER app <{PASSWORD}-2"),
        format!("ACL SETUSER app #{PASSWORD}"),
        format!("ACL DRYRUN app AUTH {PASSWORD}"),
        format!("AUTH {PASSWORD} app"),
        "ACL SETUSER default off".to_owned(),
        "SET k last-command".to_owned(),
    ] {
        shown.push(run(&mut client, &line));
    }
    while !format!("{:?}", shown.last()).contains("last-command") {
        shown.push(monitor.reply().expect("the monitor gets lines"));
    }
    shown.extend(["SLOWLOG GET 100", "ACL LOG", "ACL LIST", "ACL GETUSER app"].map(|line| run(&mut client, line)));
    let backup = cluster.folder().join("all.backup");
    cluster.run(["backup".as_ref(), "save".as_ref(), backup.as_os_str()]).ok();
    cluster.kill(1);
    let mut everything = (finding::text(&Reply::Array(shown)) + &cluster.log(1)).into_bytes();
    [&backup, &cluster.dir(1).join("log"), &cluster.dir(1).join("tables")]
        .iter()
        .for_each(|it| read(it, &mut everything));
    let everything = String::from_utf8_lossy(&everything);
    assert!(everything.contains("$argon2id$"));
    for secret in [PASSWORD, "boss-secret"].iter().chain(&DIGESTS) {
        assert!(!everything.contains(secret), "{secret}");
    }

    let restored = crate::fixtures::restore(&backup);
    assert!([PASSWORD, "hello"].iter().all(|password| log_in(&restored, 1, "app", password).is_some()));
    fails(&mut connect(&restored, 1), "GET k", "NOAUTH");
    acl(&restored, &format!("setuser app !{}", DIGESTS[0]), "").ok();
    assert_eq!([PASSWORD, "hello"].map(|password| log_in(&restored, 1, "app", password).is_some()), [false, true]);
}

/// Appends a file, or all files in a folder, without their zeros.
pub(super) fn read(path: &Path, into: &mut Vec<u8>) {
    if let Ok(entries) = std::fs::read_dir(path) {
        entries.for_each(|entry| read(&entry.expect("the folder can be read").path(), into));
    } else {
        let bytes = std::fs::read(path).expect("the file can be read");
        into.extend(bytes.chunks(4_096).filter(|page| *page != [0; 4_096]).flatten());
    }
}
