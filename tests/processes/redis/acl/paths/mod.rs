//! A user can do exactly what its rules allow, on every path, and while the rules change.
//!
//! Each trial picks a user, a node, a path and a command. In half of them the user is changed in
//! mid-flight, often while its node is frozen. `model.rs` has the users and commands, and `trial.rs`
//! the paths. `PATHS_SEED` chooses other trials.

mod model;
mod trial;

use super::{MANAGER, boss, create_boss, items, ok};
use crate::redis::callers::user_line;
use crate::redis::engine::run;
use crate::redis::users::start_with_users;
use crate::{OUTBOARD, redis_stack};
use model::{BLPOP, Command, Dice, EVAL, LETTERS, OF_JSON, OF_REDIS, OF_SEARCH, PSUBSCRIBE, Rights, STAMP, SUBSCRIBE};
use outboard_raft::SplitMix64;
use outboard_test_engines::RELAY;
use outboard_tests::{Cluster, Redis, RedisServer, Reply, wait_for};
use std::collections::BTreeSet;
use std::net::SocketAddr;
use trial::{Clients, Moment, Path, Trial, soon};

const FILE_USERS: usize = 10;
const STORED_USERS: usize = 3;
const TRIALS: usize = 500;
const LIBRARY: &str =
    "#!lua name=paths\nredis.register_function('call', function(_, words) return redis.call(unpack(words)) end)";

/// What an engine adds to `redis`.
struct Extras {
    commands: Vec<&'static Command>,
    paths: &'static [Path],
    /// Names for rules, which Redis does not know.
    subjects: &'static [&'static str],
}

#[test]
#[ignore = "needs outside programs"]
fn outside_generated_users_do_what_their_rules_allow_with_an_extension_and_its_timers() {
    let cluster = Cluster::create(OUTBOARD, 3);
    let engine = cluster.engine_file("relay", RELAY);
    let paths = &[Path::Timer, Path::ScriptOfTimer, Path::Extension];
    check(cluster.with_engine(&engine), &Extras { commands: vec![STAMP], paths, subjects: &["after", "stamp"] }, 1);
}

#[test]
#[ignore = "needs outside programs"]
fn outside_generated_users_do_what_their_rules_allow_with_json_and_search() {
    let commands = [OF_JSON, OF_SEARCH, OF_SEARCH].into_iter().flatten().collect();
    let extras = Extras { commands, paths: &[], subjects: &["@module:json", "@module:search", "ft.search"] };
    check(Cluster::create(OUTBOARD, 3).with_engine(redis_stack()), &extras, 2);
}

fn check(cluster: Cluster, extras: &Extras, seed: u64) {
    let seed = std::env::var("PATHS_SEED").map_or(seed, |seed| seed.parse().expect("the seed is a number"));
    let dice = &mut Dice(SplitMix64::new(seed));
    let mut users: Vec<Rights> =
        (0..FILE_USERS + STORED_USERS).map(|user| Rights::generate(dice, user < FILE_USERS, extras.subjects)).collect();
    let file: String = (0..FILE_USERS).map(|user| file_line(&cluster, user, &users[user])).collect();
    // With one thread, a message reaches all subscribers of a node before the next one does.
    let cluster = start_with_users(cluster.with_arguments(["--redis-threads", "1"]), &file);
    create_boss(&cluster);
    let leader = cluster.leader();
    let server = RedisServer::start(&RedisServer::newer_program(), &[]);
    let (mut ours, mut theirs) = (boss(&cluster, leader), Redis::connect(server.address()).expect("it listens"));
    ok(&mut theirs, &format!("ACL SETUSER boss {MANAGER} >boss-secret"));
    for boss in [&mut ours, &mut theirs] {
        wait_for("the engine", || (!boss.call(["FUNCTION", "LOAD", LIBRARY]).is_error()).then_some(()));
    }
    for (user, rights) in users.iter().enumerate().skip(FILE_USERS) {
        set_user(&mut ours, user, rights, &[], true);
        set_user(&mut theirs, user, rights, extras.subjects, true);
    }
    cluster.caught_up();

    let (mut outcomes, mut subscriber) = (Vec::new(), boss(&cluster, leader));
    run(&mut subscriber, "PSUBSCRIBE *");
    for number in 0..TRIALS {
        let trial = generate(dice, number, extras);
        let user = if dice.below(2) == 0 { dice.below(users.len()) } else { FILE_USERS + dice.below(STORED_USERS) };
        let (before, node) = (users[user].clone(), 1 + dice.below(3));
        // A change makes a stored user of one from the file.
        let changes = dice.below(if before.is_of_file { 60 } else { 2 }) == 0;
        let (is_deleted, lags) =
            (changes && user >= FILE_USERS && dice.below(12) == 0, node != leader && changes && dice.below(3) > 0);
        if changes {
            users[user] = Rights::generate(dice, false, extras.subjects);
        }
        let after = if is_deleted { &Rights::default() } else { &users[user] };
        let case = format!("PATHS_SEED={seed} on n{node}, lags: {lags}\n{trial:?}\nbefore {before:?}\nafter {after:?}");
        let _shown = ShownAtPanic(&case);
        let change = |boss: &mut Redis, unknown| match is_deleted {
            true => assert_eq!(run(boss, &format!("ACL DELUSER u{user}")), Reply::Integer(1)),
            false if changes => set_user(boss, user, after, unknown, false),
            false => {}
        };

        if trial.command.name() != "psubscribe" {
            let dry_run = run(&mut ours, &format!("ACL DRYRUN u{user} {}", trial.line(trial.command.line)));
            // The index of this trial does not exist yet.
            let needs = &trial.command.needs[..trial.command.needs.len() - usize::from(trial.command.is_in("search"))];
            assert_eq!(dry_run == Reply::ok(), before.may_run(trial.command) && before.has(needs, trial.letters()));
        }
        let is_allowed = trial.run(&mut connect(cluster.redis(node), user, &mut ours), |moment, boss| match moment {
            Moment::Begun => {
                lags.then(|| cluster.freeze(node));
                change(boss, &[]);
            }
            Moment::Sent if lags => cluster.thaw(node),
            Moment::Sent => {}
        });
        let expected = trial.is_allowed(&before, after);
        // A follower waits only briefly for wider rights, and a lost name ends a subscription to patterns.
        let may_fail =
            changes && (node != leader && !trial.is_allowed(&before, &before) || trial.command.name() == "psubscribe");
        outcomes.push(Outcome { trial, is_allowed, expected, may_fail, case: case.clone() });

        let is_compared = user >= FILE_USERS
            && !trial.is_of_timer()
            // At EXEC, Redis 8.8 misses that a queued command has lost its keys.
            && !(changes && trial.path == Path::Multi)
            && trial.command.name() != "psubscribe"
            && !extras.commands.iter().any(|own| own.line == trial.command.line);
        if is_compared {
            let intervene = |moment, boss: &mut Redis| {
                if moment == Moment::Begun {
                    change(boss, extras.subjects);
                }
            };
            assert_eq!(trial.run(&mut connect(server.address(), user, &mut theirs), intervene), expected, "in Redis");
        } else if user >= FILE_USERS {
            change(&mut theirs, extras.subjects);
        }
        if is_deleted {
            set_user(&mut ours, user, &users[user], &[], true);
            set_user(&mut theirs, user, &users[user], extras.subjects, true);
        }
        if changes {
            await_nodes(&cluster, &mut ours);
        }
    }
    let seen = judge(outcomes, &mut ours, &mut subscriber);
    assert_eq!(seen.len(), 2 * (6 + extras.paths.len()), "each path must have both outcomes: {seen:?}");
}

/// What a trial has shown so far.
struct Outcome {
    trial: Trial,
    is_allowed: bool,
    expected: bool,
    may_fail: bool,
    case: String,
}

/// Waits for the timers, and compares all outcomes with the model. Returns those that have occurred.
fn judge(outcomes: Vec<Outcome>, boss: &mut Redis, subscriber: &mut Redis) -> BTreeSet<(Path, bool)> {
    let mut channels = Vec::new();
    if outcomes.iter().any(|outcome| outcome.trial.is_of_timer()) {
        // Timers run in the order of their times.
        ok(boss, &format!("AFTER end 1 {} PUBLISH end x", EVAL.line));
        while channels.last() != Some(&Reply::bulk("end")) {
            channels.push(items(subscriber.reply().expect("a message")).remove(2));
        }
    }
    let judge = |Outcome { trial, is_allowed: is_accepted, expected, may_fail, case }| {
        let is_allowed = if trial.is_of_timer() { trial.has_run(boss, &channels) } else { is_accepted };
        assert!(is_accepted || !is_allowed, "a refused timer has run: {case}");
        assert!(is_allowed == expected || may_fail && !is_allowed, "the model expects {expected}: {case}");
        (trial.path, is_allowed)
    };
    outcomes.into_iter().map(judge).collect()
}

fn generate(dice: &mut Dice, number: usize, extras: &Extras) -> Trial {
    let paths = [Path::Direct, Path::Multi, Path::Script, Path::Function, Path::Waiting, Path::Subscription];
    let path = dice.pick(&[&paths, extras.paths].concat());
    let mut commands: Vec<&Command> = OF_REDIS.iter().chain(extras.commands.iter().copied()).collect();
    match path {
        Path::Waiting => commands = vec![BLPOP],
        Path::Subscription => commands = vec![SUBSCRIBE, SUBSCRIBE, PSUBSCRIBE],
        // A timer has no reply and no caller.
        Path::ScriptOfTimer => commands = OF_REDIS.iter().filter(|command| command.has_effect()).collect(),
        Path::Timer | Path::Extension => commands = OF_REDIS.iter().filter(|command| command.is_in("write")).collect(),
        Path::Direct | Path::Multi | Path::Script | Path::Function => {}
    }
    Trial { number, path, command: dice.pick(&commands), letters: [(); 3].map(|()| dice.pick(&LETTERS)) }
}

fn file_line(cluster: &Cluster, user: usize, rights: &Rights) -> String {
    let rules = rights.rules.join(",");
    let mut flags = vec!["--commands", &rules, "--role", if rights.is_reader { "reader" } else { "writer" }];
    flags.extend(rights.keys.iter().flat_map(|rule| ["--keys", rule.trim_start_matches('~')]));
    flags.extend(rights.channels.iter().flat_map(|rule| ["--channels", &rule[1..]]));
    user_line(cluster, &format!("u{user}"), &flags)
}

/// Gives a user these rights, without the rules about `unknown` names. The password is the name.
fn set_user(boss: &mut Redis, user: usize, rights: &Rights, unknown: &[&str], is_new: bool) {
    let rules = rights.rules.iter().filter(|rule| !unknown.contains(&&rule[1..]));
    let words = rights.keys.iter().chain(&rights.channels).chain(rules).map(|word| format!(" {word}"));
    let login = if is_new { format!("on >u{user}") } else { "on".to_owned() };
    ok(boss, &format!("ACL SETUSER u{user} {login} resetkeys resetchannels{}", words.collect::<String>()));
}

fn connect(address: SocketAddr, user: usize, boss: &mut Redis) -> Clients<'_> {
    let [user, neighbour] = [format!("AUTH u{user} u{user}"), "AUTH boss boss-secret".to_owned()].map(|login| {
        let mut client = Redis::connect(address).expect("it listens");
        wait_for("a login", || (run(&mut client, &login) == Reply::ok()).then_some(()));
        client
    });
    Clients { user, boss, neighbour }
}

/// Waits until every node has applied all earlier writes, so that the next trial begins without a lag.
fn await_nodes(cluster: &Cluster, leader: &mut Redis) {
    let Reply::Integer(marker) = run(leader, "INCR marker") else { panic!("INCR returns a number") };
    for mut client in cluster.all().into_iter().map(|node| boss(cluster, node)) {
        ok(&mut client, "READONLY");
        soon("a node", || (run(&mut client, "GET marker") == Reply::bulk(marker.to_string())).then_some(()));
    }
}

struct ShownAtPanic<'a>(&'a str);

impl Drop for ShownAtPanic<'_> {
    #[expect(clippy::print_stderr, reason = "a failure has to name its trial")]
    fn drop(&mut self) {
        if std::thread::panicking() {
            eprintln!("{}", self.0);
        }
    }
}
