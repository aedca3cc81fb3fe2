//! Log lines of engines. This is a program of its own, because `tracing` caches for the whole
//! process whether a line is wanted, and a test without a subscriber would turn the lines off.

#[path = "sandbox/common/mod.rs"]
mod common;

use std::fmt::Debug;
use std::sync::{Arc, Mutex};

use common::component_builder::ComponentBuilder;
use common::{admitted, at, limits, reply, sandbox, transaction, words};
use outboard_sandbox::{Applier, LOG_LINE_BYTES_MAX, Outcome};
use tracing::field::{Field, Visit};
use tracing::span::{Attributes, Id, Record};
use tracing::{Event, Level, Metadata, Subscriber};

const LOG: &str = r#"(import "outboard:engine/log@0.1.0" "write" (func $log (param i32 i32 i32)))"#;
const OK: &str = "(call $ok (i32.const 64) (i32.const 5))";

/// Collects the log lines of engines.
#[derive(Clone, Default)]
struct LogCapture {
    lines: Arc<Mutex<Vec<(Level, String, String)>>>,
    /// The sandbox's own lines about failures.
    failures: Arc<Mutex<Vec<String>>>,
}

impl Subscriber for LogCapture {
    fn enabled(&self, _: &Metadata<'_>) -> bool {
        true
    }
    fn new_span(&self, _: &Attributes<'_>) -> Id {
        Id::from_u64(1)
    }
    fn record(&self, _: &Id, _: &Record<'_>) {}
    fn record_follows_from(&self, _: &Id, _: &Id) {}
    fn event(&self, event: &Event<'_>) {
        if event.metadata().target() == "outboard_sandbox::diagnosis::node_log" {
            let mut text = String::new();
            event.record(&mut |field: &Field, value: &dyn Debug| text += &format!("{field}={value:?} "));
            self.failures.lock().expect("the lock is not poisoned").push(text);
        }
        if event.metadata().target() == "outboard::engine" {
            let mut line = Line::default();
            event.record(&mut line);
            self.lines.lock().expect("the lock is not poisoned").push((
                *event.metadata().level(),
                line.engine,
                line.message,
            ));
        }
    }
    fn enter(&self, _: &Id) {}
    fn exit(&self, _: &Id) {}
}

#[derive(Default)]
struct Line {
    engine: String,
    message: String,
}

impl Visit for Line {
    fn record_str(&mut self, field: &Field, value: &str) {
        if field.name() == "engine" {
            self.engine = value.into();
        }
    }
    fn record_debug(&mut self, field: &Field, value: &dyn Debug) {
        if field.name() == "message" {
            self.message = format!("{value:?}");
        }
    }
}

/// The log lines of the second run of a command.
fn captured(apply: &str) -> (Outcome, Vec<(Level, String, String)>) {
    let capture = LogCapture::default();
    let outcome = tracing::subscriber::with_default(capture.clone(), || {
        let sandbox = sandbox();
        let memory = "(memory (export \"memory\") 4)".into();
        let hand = ComponentBuilder { apply: apply.into(), imports: LOG.into(), memory, ..ComponentBuilder::default() };
        let mut applier = Applier::new(&sandbox, admitted(&sandbox, &hand.build()), 1);
        applier.apply(&mut transaction(), at(1), &words("DO")).expect("no fault of the node");
        capture.lines.lock().expect("the lock is not poisoned").clear();
        applier.apply(&mut transaction(), at(2), &words("DO")).expect("no fault of the node")
    });
    let lines = std::mem::take(&mut *capture.lines.lock().expect("the lock is not poisoned"));
    (outcome, lines)
}

#[test]
fn a_line_arrives_with_its_level_and_the_engine_s_name() {
    for (number, level) in [Level::TRACE, Level::DEBUG, Level::INFO, Level::WARN, Level::ERROR].into_iter().enumerate()
    {
        let (outcome, lines) = captured(&format!("(call $log (i32.const {number}) (i32.const 64) (i32.const 3)) {OK}"));
        assert_eq!(outcome, reply("+OK\r\n"));
        assert_eq!(lines, [(level, "by-hand".to_owned(), "+OK".to_owned())]);
    }
}

#[test]
fn a_long_line_is_cut_between_two_characters() {
    // Fill the memory from address 70,000 with three-byte characters, up to more than the limit.
    let fill = "(loop (i32.store (i32.add (i32.const 70000) (local.get $n)) (i32.const 0x00ac82e2))
        (br_if 0 (i32.lt_u (local.tee $n (i32.add (local.get $n) (i32.const 3))) (i32.const 9000))))";
    let (_, lines) = captured(&format!("{fill} (call $log (i32.const 2) (i32.const 70000) (i32.const 9000)) {OK}"));
    assert_eq!(LOG_LINE_BYTES_MAX / 3 * 3, 4095);
    assert_eq!(lines, [(Level::INFO, "by-hand".to_owned(), "\u{20ac}".repeat(LOG_LINE_BYTES_MAX / 3))]);
}

#[test]
fn lines_over_the_limit_are_dropped_and_the_next_command_may_write_again() {
    let apply = format!(
        "(loop (call $log (i32.const 2) (i32.const 64) (i32.const 3))
            (br_if 0 (i32.lt_u (local.tee $n (i32.add (local.get $n) (i32.const 1))) (i32.const 1000)))) {OK}"
    );
    let (outcome, lines) = captured(&apply);
    assert_eq!(outcome, reply("+OK\r\n"));
    assert_eq!(lines.len(), limits().log_lines_max as usize);
}

#[test]
fn the_message_of_a_panic_is_not_dropped() {
    let apply = "(loop (call $log (i32.const 2) (i32.const 64) (i32.const 3))
            (br_if 0 (i32.lt_u (local.tee $n (i32.add (local.get $n) (i32.const 1))) (i32.const 1000))))
        (call $log (i32.const 4) (i32.const 65) (i32.const 2)) unreachable";
    assert_eq!(captured(apply).1.last(), Some(&(Level::ERROR, "by-hand".to_owned(), "OK".to_owned())));
}

#[test]
fn a_line_that_is_no_text_or_lies_outside_of_memory_ends_the_guest() {
    for line in [
        "(i32.store8 (i32.const 300) (i32.const 0xff)) (call $log (i32.const 2) (i32.const 300) (i32.const 1))",
        "(call $log (i32.const 2) (i32.const -1) (i32.const 10))",
        "(call $log (i32.const 5) (i32.const 64) (i32.const 1))",
    ] {
        assert!(matches!(captured(&format!("{line} {OK}")).0, Outcome::Failed(_)), "{line}");
    }
}

#[test]
fn repeated_failures_have_one_line_each_with_their_functions_and_without_data() {
    let capture = LogCapture::default();
    tracing::subscriber::with_default(capture.clone(), || {
        let sandbox = sandbox();
        let mut applier = Applier::new(&sandbox, admitted(&sandbox, outboard_test_engines::CHAOS), 1);
        let lines = ["MISTAKE remove secret", "REJECT secret ERR", "TRAP secret"].repeat(15);
        for (index, line) in (1..).zip(lines.into_iter().chain(["WORK 99999999999 0"])) {
            applier.apply(&mut transaction(), at(index), &words(line)).expect("no fault of the node");
            sandbox.engine_log().add_entry([applier.take_messages()]);
        }
        // Its caller lets this command run again with more fuel, so it has not failed.
        applier.apply(&mut transaction(), at(200), &words("SPIN secret")).expect("no fault of the node");
    });
    let failures = capture.failures.lock().expect("the lock is not poisoned");
    let [remove, panic, fuel] = &failures[..] else { panic!("{failures:#?}") };
    assert!(remove.contains("the engine trapped: `remove` of a key") && remove.contains("at chaos::mistakes::make;"));
    assert!(panic.contains("it panicked") && panic.contains("call=\"TRAP\""), "{panic}");
    assert!(fuel.contains("at chaos::mistakes::compute") && fuel.contains("omitted=28"), "{fuel}");
    assert!(!failures.concat().contains("secret"));
}
