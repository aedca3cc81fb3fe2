//! Generated programs over the whole syntax of Lua 5.1 have the results that they have in Redis,
//! and mutations of them have the same syntax errors. `REDIS_SEEDS=7..8` repeats one program.

mod generator;

use outboard_test_support::{RedisServer, print_line};

use crate::harness::{self, Dice, Value};
use generator::{Grammar, lay_out};

const PRELUDE: &str = include_str!("prelude.lua");

/// Returns a script that replies with the log of a program.
fn program(grammar: &Grammar, dice: &mut Dice) -> String {
    // An error names a field only if that is among the first 256 constants of its function. Redis
    // also counts the strings that no instruction uses.
    const HIDE_FIELDS: &str =
        "for i = 1, #seen do seen[i] = seen[i]:gsub(\"d '[%w?]*'\", 'd'):gsub(\"to '[%w?]*'\", 'to') end";
    let (rule, ending) = if dice.one_in(8) { ("crowded", HIDE_FIELDS) } else { ("program", "") };
    let body = lay_out(&grammar.generate(rule, dice), dice);
    // The prelude has to know when the collector of Redis runs.
    format!("{PRELUDE}collectgarbage('stop') {body}\ncollectgarbage('restart') {ending} return seen")
}

/// Returns a script that is only compiled, because it may be endless.
fn mutant(grammar: &Grammar, dice: &mut Dice) -> String {
    let mut tokens = grammar.generate("statement", dice);
    grammar.mutate(&mut tokens, dice);
    format!(" {}", lay_out(&tokens, dice))
}

/// Compares the replies to one command for each seed. Returns the share of errors among them.
fn compare(count: u64, command: impl Fn(&Grammar, &mut Dice) -> [String; 3]) -> f64 {
    let (grammar, server) = (Grammar::new(), RedisServer::of_version("7.2", &[]));
    let (mut redis, mut differing, mut errors) = (server.connect(), Vec::new(), 0);
    for (seed, _) in harness::seeds(count) {
        let words = command(&grammar, &mut Dice::new(seed));
        let (ours, theirs) = (harness::ask(&mut harness::engine(), &words), redis.ask(&words));
        errors += u32::from(theirs.is_error());
        if ours != theirs {
            if differing.is_empty() {
                print_line(&words.join(" ").replace('\r', "␍"));
            }
            if differing.len() < 40 {
                print_line(&format!("seed {seed}: {}", difference(&ours, &theirs)));
            }
            differing.push(seed);
        }
        if seed % 100 == 0 {
            redis.ask(&["SCRIPT", "FLUSH"]);
        }
    }
    assert!(differing.is_empty(), "{} scripts differ; the first has the seed {}", differing.len(), differing[0]);
    f64::from(errors) / count as f64
}

fn difference(ours: &Value, theirs: &Value) -> String {
    let first = ours.elements().iter().zip(theirs.elements()).find(|(ours, theirs)| ours != theirs);
    let (ours, theirs) = first.unwrap_or((ours, theirs));
    format!("{ours:?}\n  in Redis: {theirs:?}")
}

fn compare_programs(count: u64) {
    let failed = compare(count, |grammar, dice| ["EVAL_RO".into(), program(grammar, dice), "0".into()]);
    assert!(failed < 0.001, "a share of {failed} of the programs is invalid");
}

fn compare_mutants(count: u64) {
    compare(count, |grammar, dice| ["SCRIPT".into(), "LOAD".into(), mutant(grammar, dice)]);
}

#[test]
#[ignore = "needs outside programs"]
fn outside_programs_have_the_results_that_they_have_in_redis() {
    compare_programs(3_000);
}

#[test]
#[ignore = "needs outside programs"]
fn outside_syntax_errors_have_the_messages_that_they_have_in_redis() {
    compare_mutants(5_000);
}

#[test]
#[ignore = "a long run, which needs redis-server"]
fn compare_200_000_programs_and_syntax_errors_manually() {
    compare_programs(200_000);
    compare_mutants(200_000);
}
