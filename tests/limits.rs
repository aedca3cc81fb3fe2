//! The tables of `host/docs/reference/limits.md` against the module that defines the limits,
//! `host/wire/src/limits.rs`.

use outboard_test_support::{assert_generated, read, table};
use outboard_wire::entry_limits::{self, EntryLimits};
use outboard_wire::limits::MemoryBudget;

const LIMITS: &str = "host/wire/src/limits.rs";

/// The files in which the embedded engines limit the keys of clients.
const KEY_LIMITS: [&str; 3] = [
    "engines/redis-commands/src/keyspace/layout.rs",
    "engines/kv-commands/src/record.rs",
    "engines/kv-basic/src/lib.rs",
];

/// The limits that users meet: what is limited, the constant, and what happens beyond it.
const FOR_USERS: [(&str, &str, &str); 10] = [
    (
        "a value or another argument with `redis`, once an admin [allows it](#long-values)",
        "RAISED_VALUE_BYTES_MAX",
        "refused",
    ),
    ("the same with an engine that does not declare long arguments, such as `kv`", "VALUE_BYTES_MAX", "refused"),
    ("the keys that a connection watches", "WATCHER_KEYS_MAX", "refused"),
    ("the keys of a blocking command", "WAIT_KEYS_MAX", "refused"),
    ("the idle time between WATCH and EXEC", "WATCHER_AGE_MS_MAX", "EXEC fails, as if a key had changed"),
    (
        "Redis connections to a node, without `--redis-maxclients`",
        "redis::CONNECTIONS_MAX",
        "refused, or replaces an unauthenticated one",
    ),
    ("other connections of clients to a node", "CLIENT_CONNECTIONS_MAX", "the busiest client loses a connection"),
    ("the nodes of a cluster", "MEMBERS_MAX", "refused"),
    ("the validity of a join token", "TOKEN_TTL_MS_MAX", "refused"),
    ("the file of an engine", "COMPONENT_BYTES_MAX", "refused"),
];

#[test]
fn the_reference_has_the_limits_and_the_parts_of_the_memory_budget() {
    assert_generated("limits.md", "settings", &settings_table());
    assert_generated("limits.md", "limits", &users_table());
    assert_generated("limits.md", "memory", &memory_table());
}

fn users_table() -> String {
    let value_in = |limits: &[Limit], name: &str| {
        limits.iter().find(|limit| limit.name == name).and_then(|limit| limit.value.clone()).expect(name)
    };
    let [key, others @ ..] = KEY_LIMITS.map(|file| {
        let source = read(file).replace("pub(crate) ", "").replace("\nconst ", "\npub const ");
        value_in(&limits(&source), "KEY_BYTES_MAX")
    });
    assert!(others.iter().all(|other| *other == key), "the embedded engines accept the same keys");
    let limits = limits(&read(LIMITS));
    let rows = FOR_USERS.map(|(what, name, beyond)| [what.into(), value_in(&limits, name), beyond.into()]);
    table(["what", "at most", "beyond that"], [["a key".into(), key, "refused".into()]].into_iter().chain(rows))
}

fn settings_table() -> String {
    use entry_limits::Limit::{Arguments, Command, Fuel, Memory, Replies, Writes};
    let limits = [
        (Fuel, "its CPU work"),
        (Arguments, "the number of its arguments, or of its commands"),
        (Command, "the size of its arguments, and of the messages that it publishes"),
        (Writes, "the keys and values that it writes, and 64 bytes for each record"),
        (Replies, "the size of its replies"),
        (Memory, "the memory of the engine, such as a script's tables"),
    ];
    let rows = limits.map(|(limit, what)| {
        let values = [EntryLimits::default().get(limit), EntryLimits::fitting(0).get(limit), *limit.range().end()];
        let [usual, small, highest] = values.map(|value| limit.show(value));
        let small = if small == usual { "the same".into() } else { small };
        [format!("`{limit}`"), what.into(), usual, small, highest]
    });
    table(["limit", "of one command or transaction", "default", "with `--memory 512MiB`", "highest"], rows)
}

fn memory_table() -> String {
    type Part = (&'static str, fn(MemoryBudget) -> u64, &'static str);
    let parts: [Part; 10] = [
        ("resident records of the tables", MemoryBudget::table_records, "rarely used ones are dropped"),
        ("cached blocks of the tables", MemoryBudget::table_blocks, "rarely used ones are dropped"),
        (
            "each write buffer of the tables",
            MemoryBudget::table_write_buffer,
            "it is written to disk, or borrows from the resident records",
        ),
        (
            "entries of the log",
            MemoryBudget::entries,
            "writes are answered `Overloaded`; followers get older entries from disk",
        ),
        ("replies that clients have not read", MemoryBudget::replies, "the client with the most is disconnected"),
        ("requests in progress", MemoryBudget::requests, "the busiest client waits, or is refused"),
        ("the latest changes, for `watch`", MemoryBudget::changes, "the oldest are dropped"),
        ("subscriptions of Redis clients", MemoryBudget::subscriptions, "new ones are refused"),
        ("keys that Redis clients have cached", MemoryBudget::tracked_keys, "the largest cache is emptied"),
        ("the machine code of one engine", MemoryBudget::machine_code, "the node does not run the engine"),
    ];
    let totals = [512 << 20, 1 << 30, 16 << 30].map(MemoryBudget::new);
    let [small, usual, large] = totals.map(|budget| size(budget.total()));
    let rows = parts.map(|(part, bytes, at_the_limit)| {
        let [small, usual, large] = totals.map(|budget| size(bytes(budget)));
        [part.into(), small, usual, large, at_the_limit.into()]
    });
    table(["`--memory`", &small, &usual, &large, "at the limit"], rows)
}

#[test]
fn every_limit_has_a_value_and_a_description() {
    let limits = limits(&read(LIMITS));
    assert!(limits.len() > 50, "only {} limits were found", limits.len());
    for Limit { name, value, meaning } in limits {
        assert!(value.is_some(), "the value of {name} can't be shown");
        assert!(!meaning.is_empty(), "{name} has no description");
    }
}

#[test]
fn values_are_computed_and_shown_in_their_units() {
    let shown = |name: &str, expression: &str| value(name, "", expression, &[]).expect("a value");
    assert_eq!(shown("KEY_BYTES_MAX", "(64 << 10) - 9"), "65,527 bytes");
    assert_eq!(value("MIN", "A budget, in bytes.", "1 << 20", &[]).as_deref(), Some("1 MiB"));
    assert_eq!(shown("VALUE_BYTES_MAX", "1 << 20"), "1 MiB");
    assert_eq!(shown("ARGUMENTS_MAX", "1 << 16"), "65,536");
    assert_eq!(shown("TOKEN_LASTS_MS_MAX", "30 * 24 * 3_600_000"), "30 days");
    assert_eq!(shown("TURN_TIME", "Duration::from_micros(200)"), "200 µs");
    assert_eq!(shown("SWEEP_EVERY", "Duration::from_millis(500)"), "500 ms");
}

struct Limit {
    name: String,
    value: Option<String>,
    meaning: String,
}

/// Every public constant of the module, with its documentation on one line. Those of a submodule
/// or a type have its name before them.
fn limits(source: &str) -> Vec<Limit> {
    let mut limits = Vec::new();
    let mut numbers = Vec::new();
    let mut meaning = String::new();
    let mut module = String::new();
    for line in source.lines() {
        let text = line.trim();
        if let Some(documentation) = text.strip_prefix("///") {
            meaning.push_str(documentation);
            continue;
        }
        if let Some(name) = text.strip_prefix("pub mod ").or_else(|| line.strip_prefix("impl ")) {
            module = format!("{}::", name.trim_end_matches(" {"));
        } else if line == "}" {
            module.clear();
        }
        let declaration = text.strip_prefix("pub ").unwrap_or(text).strip_prefix("const ");
        if let Some((name, expression)) = declaration.and_then(|rest| rest.split_once(": "))
            && let Some((_, expression)) = expression.trim_end_matches(';').split_once(" = ")
        {
            let shown = value(name, &meaning, expression, &numbers);
            numbers.extend(evaluate(expression, &numbers).map(|number| (name.to_owned(), number)));
            if !text.starts_with("pub ") {
                continue;
            }
            let meaning = meaning.trim().to_owned();
            limits.push(Limit { name: format!("{module}{name}"), value: shown, meaning });
        }
        meaning.clear();
    }
    limits
}

type Numbers = [(String, u64)];

fn value(name: &str, meaning: &str, expression: &str, known: &Numbers) -> Option<String> {
    for (unit, micros) in [("from_secs", 1_000_000), ("from_millis", 1_000), ("from_micros", 1)] {
        let inner = expression.strip_prefix(&format!("Duration::{unit}(")).and_then(|rest| rest.strip_suffix(')'));
        if let Some(inner) = inner {
            return evaluate(inner, known).map(|number| time(number * micros));
        }
    }
    let number = evaluate(expression, known)?;
    let words: Vec<&str> = name.split('_').collect();
    Some(match () {
        () if words.contains(&"MS") => time(number * 1_000),
        () if words.contains(&"BYTES") || meaning.contains(", in bytes") => size(number),
        () => thousands(number),
    })
}

/// Sums, products and shifts of numbers and of constants before this one.
fn evaluate(expression: &str, known: &Numbers) -> Option<u64> {
    let expression = expression.trim();
    // The operator with the lowest precedence is applied last.
    for operators in [&["<<"][..], &["+", "-"], &["*", "/"]] {
        let mut depth = 0;
        for at in (0..expression.len()).rev() {
            match expression.as_bytes()[at] {
                b')' => depth += 1,
                b'(' => depth -= 1,
                _ => {}
            }
            let operator = operators.iter().find(|operator| depth == 0 && expression[at..].starts_with(**operator));
            if let Some(operator) = operator.filter(|_| at > 0) {
                let left = &expression[..at];
                let right = &expression[at + operator.len()..];
                let left = evaluate(left, known)?;
                let right = evaluate(right, known)?;
                return match *operator {
                    "<<" => left.checked_shl(u32::try_from(right).ok()?),
                    "+" => left.checked_add(right),
                    "-" => left.checked_sub(right),
                    "*" => left.checked_mul(right),
                    _ => left.checked_div(right),
                };
            }
        }
    }
    if let Some(inner) = expression.strip_prefix('(').and_then(|rest| rest.strip_suffix(')')) {
        return evaluate(inner, known);
    }
    let named = known.iter().rev().find(|(name, _)| expression.rsplit("::").next() == Some(name));
    named.map(|(_, number)| *number).or_else(|| expression.replace('_', "").parse().ok())
}

fn size(bytes: u64) -> String {
    for (unit, shift) in [("GiB", 30), ("MiB", 20), ("KiB", 10)] {
        if bytes > 0 && bytes.is_multiple_of(1 << shift) {
            return format!("{} {unit}", bytes >> shift);
        }
    }
    format!("{} bytes", thousands(bytes))
}

fn time(micros: u64) -> String {
    for (unit, length) in
        [("days", 86_400_000_000), ("h", 3_600_000_000), ("min", 60_000_000), ("s", 1_000_000), ("ms", 1_000)]
    {
        // One day is shown as 24 hours.
        if micros >= length && (unit, micros) != ("days", length) && micros.is_multiple_of(length) {
            return format!("{} {unit}", micros / length);
        }
    }
    format!("{micros} µs")
}

fn thousands(number: u64) -> String {
    let digits = number.to_string();
    let group = |(place, digit): (usize, char)| {
        let separator = (place > 0 && (digits.len() - place).is_multiple_of(3)).then_some(',');
        separator.into_iter().chain([digit])
    };
    digits.chars().enumerate().flat_map(group).collect()
}
