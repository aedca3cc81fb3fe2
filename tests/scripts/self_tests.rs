//! Shows that the runner can fail: each kind of expectation holds when it is right, and only then.

use crate::fault::{Failure, Fault};
use crate::session::Session;
use libtest_mimic::Trial;
use std::path::Path;
use std::time::Duration;

/// The start of a script, a right ending and a wrong one.
type Case = (&'static str, &'static str, &'static str);

const REPLIES: &[Case] = &[
    ("> SET k 12 => ", "+OK", "OK"),
    ("> GET k => ", "12", ":12"),
    ("> GET k => ", "12", "1"),
    ("> GET k => ", "1...", "2..."),
    ("> GET k => ", "...2", "...1"),
    ("> GET k => ", "1...2", "1...3...2"),
    ("> GET k => ", "\"...\"", "'...'"),
    ("> GET k => ", "13 or 12", "13 or nil"),
    ("> GET k => ", "not nil", "not 12"),
    ("> GET k => ", "_", "closed"),
    ("> GET k => 1${=digit}\n> ECHO 2 => ", "${digit}", "1${digit}"),
    ("> GET none => ", "nil", "\"\""),
    ("> STRLEN k => ", ":2", "2"),
    ("> STRLEN k => ", ":1..2", ":3.."),
    ("> STRLEN k => ", ":2..", ":..1"),
    ("> GET => ", "-ERR", "-ER"),
    ("> GET => ", "-\"...wrong number...\"", "-\"wrong number\""),
    ("> GET => ", "-...", "_"),
    ("> GET => ", "-...", "not nil"),
    ("> MGET k none => ", "[12 nil]", "[12]"),
    ("> MGET k none => ", "[12 _]", "[12 nil _]"),
    ("> MGET k none => ", "[... nil]", "[... 12]"),
    ("> MGET k none => ", "unordered[nil 12]", "[nil 12]"),
    ("> MGET k none => ", "unordered[nil ...]", "unordered[nil]"),
    ("> MGET k none => ", "unordered[nil 12]", "unordered[12 12]"),
    ("> MGET k none => ", "[...]", "push[...]"),
    ("> MGET k none none k => ", "{12 nil}", "{12 12}"),
    ("> PING => +PONG\n> GET ", "k", ""),
    ("> ECHO a &\n> ECHO b &\n< a\n< ", "b", "a"),
    ("wait > GET k => ", "12", "13"),
    ("connect a to n1\na> HELLO 3\na> SUBSCRIBE news => ", "push[subscribe ...]", "[subscribe ...]"),
    ("connect a to n1\na> QUIT\na> PING => ", "closed", "_"),
];

const COMMAND_LINES: &[Case] = &[
    ("$ outboard put k - <<< 'a b'\n$ outboard get k => ", "\"a b\"", "a"),
    ("$ outboard get k => ", "a...", "exit 3"),
    ("$ outboard get none", " => exit 3", ""),
    ("$ outboard get none", " => exit 3", " => ''"),
    ("$ outboard gett => exit 2 ", "GET", "get nonsense"),
    ("$ outboard gett\n  exit ", "2", "1"),
    ("$ outboard gett => exit ", "0|2", "0|1"),
    ("$ outboard gett\n  exit 2\n  stderr ", "has gett", "lacks gett"),
    ("$ outboard get k\n  stdout ", "has a b", "has a c"),
    ("$ outboard get k\n  stdout ", "lacks A", "lacks c b"),
    ("$ outboard get k\n  stdout is\n  | ", "a b", "a"),
    ("$ outboard get k -o json\n  json ", ".value.utf8 'a b'", ".value.utf8 a"),
    ("$ outboard get k -o json\n  json ", ".value _", ".nothing _"),
    ("$ outboard get k -o json\n  json ", "{value {utf8 a...}}", "{value {utf8 b...}}"),
    ("$ outboard scan -o jsonl\n  jsonl .*.key.utf8 ", "[k]", "[k k]"),
    ("$ outboard gett -o json => exit 2\n  error .exit ", ":2", ":3"),
    ("$ outboard get k > saved\nfile saved ", "is 'a b'", "is a"),
    ("file ", "nothing absent", "saved absent"),
    ("file ", "saved lacks c", "nothing lacks c"),
    ("log n1 ", "has 'listens on'", "has nonsense"),
    ("spawn job outboard get k\nfinish job => ", "'a b'", "exit 3"),
    ("spawn job outboard get k\noutput job stdout ", "lacks c", "has c"),
];

/// Scripts that are wrong in themselves.
const MISTAKES: &[&str] = &[
    "",
    "$ outboard --version",
    "write a b\nfile a is b\nfrobnicate",
    "write a b\nfile a is b c",
    "write a b\nfile a has",
    "write a b\nfile a is ${unknown}",
    "write a 'b\nfile a is b",
    "write a b => c\nfile a is b",
    "write a b\n  exit 0\nfile a is b",
    "$ outboard --version\n  stdot has outboard",
    "$ outboard --version => outboard ...",
    "$ outboard gett -o json => exit 2\n  error [:2",
    "$ outboard gett -o json => exit 2\n  error _ or {exit}",
    "nobody> PING => +PONG",
];

pub(crate) fn trials() -> Vec<Trial> {
    let tests: [(&str, fn()); 4] = [
        ("wrong_expectations_of_replies_fail", || check_cases(REPLIES)),
        ("wrong_expectations_of_command_lines_fail", || check_cases(COMMAND_LINES)),
        ("mistakes_in_a_script_fail", check_mistakes),
        ("a_failure_names_file_line_expected_and_actual", check_message),
    ];
    let trial = |(name, test): (&str, fn())| {
        Trial::test(format!("runner::{name}"), move || {
            test();
            Ok(())
        })
    };
    tests.into_iter().map(trial).collect()
}

/// Returns a session in which `wait` tries only once.
fn session() -> Session {
    Session::new(None, Duration::ZERO)
}

fn run(session: &mut Session, script: &str) -> Result<(), Failure> {
    session.run_script(Path::new("example.txt"), script)
}

fn check_cases(cases: &[Case]) {
    let mut session = session();
    run(&mut session, "cluster 1\n> PING => +PONG").expect("a node starts");
    for (start, right, wrong) in cases {
        if let Err(failure) = run(&mut session, &format!("{start}{right}")) {
            panic!("{failure}");
        }
        let outcome = run(&mut session, &format!("{start}{wrong}"));
        assert!(matches!(outcome, Err(Failure { fault: Fault::Mismatch { .. }, .. })), "{start}{wrong}: {outcome:?}");
    }
}

fn check_mistakes() {
    for script in MISTAKES {
        let outcome = run(&mut session(), script);
        assert!(matches!(outcome, Err(Failure { fault: Fault::Invalid(_), .. })), "{script}: {outcome:?}");
    }
}

fn check_message() {
    let failure = run(&mut session(), "# A comment.\nwrite a pear\n\nfile a is apple").expect_err("they differ");
    assert_eq!(failure.to_string(), "example.txt:4: file a is apple\nexpected: apple\n  actual: \"pear\"");
}
