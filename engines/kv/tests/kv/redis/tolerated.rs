//! The intended differences between `kv` and Redis that occur in random sequences. Each has a name
//! and a function that recognizes exactly these differences. (`meant.rs` tests the differences that
//! do not occur in random sequences.)

use outboard_sdk::args::parse_i64;
use outboard_test_support::Value;

use crate::redis::sequence::Command;

/// Two replies that differ, and the state of the keys.
pub(crate) struct Mismatch<'a> {
    pub(crate) command: &'a Command,
    pub(crate) redis: &'a Value,
    pub(crate) engine: &'a Value,
    /// The live keys.
    pub(crate) live: Vec<Value>,
    /// Whether any key has expired in this sequence.
    pub(crate) some_ran_out: bool,
}

/// An intended difference.
pub(crate) struct Tolerance {
    pub(crate) name: &'static str,
    /// Whether the default seeds are certain to show it. Others depend on when Redis removes
    /// expired keys.
    pub(crate) must_occur: bool,
    /// Whether this difference explains the replies.
    explains: fn(&Mismatch) -> bool,
}

pub(crate) const TOLERATED: [Tolerance; 4] = [
    Tolerance {
        name: "RANDOMKEY returns other random keys",
        must_occur: true,
        explains: |scene| {
            let one_of_the_live = |reply: &Value| scene.live.contains(reply);
            scene.is("RANDOMKEY") && one_of_the_live(scene.redis) && one_of_the_live(scene.engine)
        },
    },
    // Redis iterates over its hash table and `kv` in the order of its own hashes. So a cursor that
    // the same side did not return leads to different keys.
    Tolerance {
        name: "SCAN continues elsewhere from a cursor that it never returned",
        must_occur: true,
        explains: |scene| {
            let some_of_the_live = |reply: &Value| {
                matches!(reply, Value::Many('*', _)) && reply.elements().iter().all(|key| scene.live.contains(key))
            };
            let begins = |cursor: &Vec<u8>| !["", "0", "00", "+0", "-0"].iter().any(|zero| cursor == zero.as_bytes());
            scene.is("SCAN")
                && scene.command.get(1).is_some_and(begins)
                && some_of_the_live(scene.redis)
                && some_of_the_live(scene.engine)
        },
    },
    // Both count expired keys until they are removed. Redis does that in the background, `kv` while
    // it writes.
    Tolerance {
        name: "DBSIZE counts expired keys until they are removed",
        must_occur: false,
        explains: |scene| {
            let counts_the_live = |reply: &Value| integer(reply).is_some_and(|count| count >= scene.live.len() as i64);
            scene.is("DBSIZE") && scene.some_ran_out && counts_the_live(scene.redis) && counts_the_live(scene.engine)
        },
    },
    // Redis checks expiry only when it looks up the type, and then treats "none" as the type of the
    // key.
    Tolerance {
        name: "SCAN TYPE none returns no expired keys",
        must_occur: false,
        explains: |scene| {
            let asks_for_none = scene.command.iter().any(|word| word.eq_ignore_ascii_case(b"none"));
            let none = Value::Many('*', Vec::new());
            scene.is("SCAN") && asks_for_none && scene.some_ran_out && !scene.redis.is_error() && *scene.engine == none
        },
    },
];

/// Returns the name of the first tolerance that explains the difference.
pub(crate) fn name(mismatch: &Mismatch) -> Option<&'static str> {
    TOLERATED.iter().find(|tolerance| (tolerance.explains)(mismatch)).map(|tolerance| tolerance.name)
}

impl Mismatch<'_> {
    fn is(&self, name: &str) -> bool {
        self.command[0].eq_ignore_ascii_case(name.as_bytes())
    }
}

fn integer(reply: &Value) -> Option<i64> {
    if let Value::Line(':', digits) = reply { parse_i64(digits.as_bytes()) } else { None }
}
