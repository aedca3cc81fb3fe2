//! Runs commands on `kv` natively.

use kv::ENGINE;
use outboard_sdk::testing::TestEngine;
use outboard_sdk::{Protocol, ReadTables};
use outboard_test_support::Value;

use crate::redis::sequence::Command;

/// The table of expiries (see `engines/kv-commands/src/record.rs`).
const EXPIRY: u32 = 2;

pub(crate) struct Native {
    engine: TestEngine,
    /// The engine replies in RESP3, and a node converts that for a client of RESP2.
    protocol: Protocol,
}

impl Native {
    pub(crate) fn new(protocol: Protocol) -> Native {
        Native { engine: TestEngine::new(&ENGINE), protocol }
    }

    /// Sets the clock, which can't go back.
    pub(crate) fn set_clock(&mut self, ms: i64) {
        let ms = u64::try_from(ms).expect("this machine's clock is set to a time after 1970");
        let by = ms.checked_sub(self.engine.now_ms()).expect("this machine's clock is set and does not go back");
        self.engine.advance_ms(by);
    }

    /// Runs a command and returns its reply.
    pub(crate) fn answer(&mut self, command: &[impl AsRef<[u8]>]) -> Value {
        match self.engine.call(command) {
            Ok(reply) if self.protocol == Protocol::Resp3 => Value::parse(&reply),
            Ok(reply) => {
                assert!(outboard_resp::is_one_reply(&reply), "the reply is not one value: {}", reply.escape_ascii());
                let mut converted = Vec::new();
                outboard_resp::convert(&reply, &mut converted);
                Value::parse(&converted)
            }
            Err(text) => Value::Line('-', text),
        }
    }

    /// Runs SCAN until its end. Returns all keys, or the error.
    pub(crate) fn answer_whole_scan(&mut self, command: &Command) -> Value {
        let mut command = command.clone();
        let mut found = Vec::new();
        loop {
            let answer = self.answer(&command);
            let Value::Many('*', mut page) = answer else { return answer };
            let (Some(Value::Many('*', keys)), Some(Value::Bulk(cursor))) = (page.pop(), page.pop()) else {
                panic!("a page of SCAN is a cursor and keys");
            };
            found.extend(keys);
            if cursor == b"0" {
                return Value::Many('*', found);
            }
            command[1] = cursor;
        }
    }

    /// Returns all live keys.
    pub(crate) fn live_keys(&mut self) -> Vec<Value> {
        let answer = self.answer(&["KEYS", "*"]);
        let Value::Many('*', keys) = answer else { panic!("KEYS * answered {answer:?}") };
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
