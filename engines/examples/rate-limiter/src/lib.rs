//! A rate limiter for the default engine: `redis` with the commands of RATE.
//!
//! ```text
//! RATE DEFINE login 5 60000    five requests a minute, all at once or spread out
//! RATE TAKE login user:42      1) 1 if it is allowed  2) requests left  3) milliseconds to wait
//! ```
//!
//! The rules are in a table of this engine, so FLUSHALL keeps them. The state of a client is a key
//! of `redis`: it expires by itself, belongs to the selected database, and DEL resets it. The key
//! holds the time at which the client's allowance is full again (the generic cell rate algorithm).

use outboard_sdk::{Error, Key, Result, Store, Table, TableValue, Value, View, command};
use redis_commands as redis;

outboard_sdk::engine! {
    name: "rate-limiter",
    version: "0.1.0",
    extends: redis::ENGINE,
    tables: {
        /// Name -> rule.
        RULES: Table<Rule> = 0,
    },
    commands: [define, show, remove, take],
}

const NO_RULE: Error = Error::constant("ERR no such rule; create it with RATE DEFINE");
const NS_PER_MS: u64 = 1_000_000;

struct Rule {
    requests: u32,
    period_ms: u32,
}

impl TableValue for Rule {
    fn pack(&self) -> Vec<u8> {
        (u64::from(self.requests) << 32 | u64::from(self.period_ms)).pack()
    }

    fn unpack(bytes: Vec<u8>) -> Option<Rule> {
        u64::unpack(bytes).map(|both| Rule { requests: (both >> 32) as u32, period_ms: both as u32 })
    }
}

/// RATE DEFINE rule requests milliseconds -- allows each client that many requests in that time.
#[command(write, name = "RATE|DEFINE")]
fn define(store: &mut Store, rule: Value, requests: u32, period_ms: u32) -> Result<()> {
    if requests == 0 || u64::from(requests) > 1000 * u64::from(period_ms) {
        return Err("ERR a rule allows at least one request, and at most 1,000 per millisecond".into());
    }
    RULES.put(store, &rule, &Rule { requests, period_ms });
    Ok(())
}

/// RATE SHOW rule -- its requests and milliseconds, or nil.
#[command(read, name = "RATE|SHOW")]
fn show(store: &View, rule: Value) -> Result<Option<(u32, u32)>> {
    Ok(RULES.get(store, &rule)?.map(|rule| (rule.requests, rule.period_ms)))
}

/// RATE REMOVE rule -- removes a rule, and returns 1 if it existed.
#[command(write, frees, name = "RATE|REMOVE")]
fn remove(store: &mut Store, rule: Value) -> Result<u32> {
    Ok(RULES.delete(store, &rule).into())
}

/// RATE TAKE rule key [requests] -- counts requests if the rule allows them. Returns 1 or 0, the
/// requests that are left, and the milliseconds until a refused call can succeed.
#[command(write, name = "RATE|TAKE")]
fn take(store: &mut Store, rule: Value, key: Key, requests: Option<u32>) -> Result<(u32, u64, u64)> {
    let rule = RULES.get(store, &rule)?.ok_or(NO_RULE)?;
    let requests = requests.unwrap_or(1);
    if !(1..=rule.requests).contains(&requests) {
        return Err(format!("ERR the rule allows 1 to {} requests at once", rule.requests).into());
    }
    let interval_ns = u64::from(rule.period_ms) * NS_PER_MS / u64::from(rule.requests);
    let allowance_ns = interval_ns * u64::from(rule.requests);
    let now_ns = store.now_ms() * NS_PER_MS;
    let full_at_ns: u64 = redis::get(store, &key)?.unwrap_or(0);
    let used_ns = full_at_ns.saturating_sub(now_ns);
    let wanted_ns = used_ns.saturating_add(interval_ns * u64::from(requests));
    let left = |used_ns| allowance_ns.saturating_sub(used_ns) / interval_ns;
    if wanted_ns > allowance_ns {
        return Ok((0, left(used_ns), (wanted_ns - allowance_ns).div_ceil(NS_PER_MS)));
    }
    redis::set_px(store, &key, now_ns + wanted_ns, wanted_ns.div_ceil(NS_PER_MS))?;
    Ok((1, left(wanted_ns), 0))
}
