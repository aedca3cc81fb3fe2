//! Runs commands on `kv` natively.

use kv::ENGINE;
use outboard_sdk::ReadTables;
use outboard_sdk::testing::TestEngine;

use crate::redis::resp::{self, Value};
use crate::redis::sequence::Command;

/// The table of expiries (see `engines/kv-commands/src/record.rs`).
const EXPIRY: u32 = 2;

pub(crate) struct Native {
    engine: TestEngine,
}

impl Native {
    pub(crate) fn new() -> Native {
        Native { engine: TestEngine::new(&ENGINE) }
    }

    /// Sets the clock, which can't go back.
    pub(crate) fn set_clock(&mut self, ms: i64) {
        let ms = u64::try_from(ms).expect("this machine's clock is set to a time after 1970");
        let by = ms.checked_sub(self.engine.now_ms()).expect("this machine's clock is set and does not go back");
        self.engine.advance_ms(by);
    }

    /// Runs a command and returns its reply in RESP3.
    pub(crate) fn answer(&mut self, command: &[impl AsRef<[u8]>]) -> Value {
        match self.engine.call(command) {
            Ok(notation) => {
                let mut rest = notation.as_slice();
                let value = resp::read(&mut rest).expect("an engine answers in RESP3");
                assert!(rest.is_empty(), "an engine answers with one value");
                value
            }
            Err(text) => Value::Error(text.into_bytes()),
        }
    }

    /// Runs SCAN until its end. Returns all keys, or the error.
    pub(crate) fn answer_whole_scan(&mut self, command: &Command) -> Value {
        let mut command = command.clone();
        let mut found = Vec::new();
        loop {
            let answer = self.answer(&command);
            let Value::Array(mut page) = answer else { return answer };
            let (Some(Value::Array(keys)), Some(Value::Bulk(cursor))) = (page.pop(), page.pop()) else {
                panic!("a page of SCAN is a cursor and keys");
            };
            found.extend(keys);
            if cursor == b"0" {
                return Value::Array(found);
            }
            command[1] = cursor;
        }
    }

    /// Returns all live keys.
    pub(crate) fn live_keys(&mut self) -> Vec<Value> {
        let answer = self.answer(&["KEYS", "*"]);
        let Value::Array(keys) = answer else { panic!("KEYS * answered {answer:?}") };
        keys
    }

    /// Whether a key expires in this range of milliseconds. The end is excluded.
    pub(crate) fn has_ends_between(&self, from_ms: i64, to_ms: i64) -> bool {
        let bytes = |ms: i64| u64::try_from(ms).unwrap_or(0).to_be_bytes();
        !self.engine.tables().scan(EXPIRY, &bytes(from_ms), Some(&bytes(to_ms)), 1, false).is_empty()
    }

    /// Returns the number of expiries that have passed.
    pub(crate) fn over(&mut self) -> usize {
        let now = self.engine.now_ms().to_be_bytes();
        self.engine.tables().scan(EXPIRY, b"", Some(&now), u32::MAX, false).len()
    }
}
