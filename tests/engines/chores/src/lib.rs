//! An engine with timers, and with housekeeping that fails on command.

mod work;

outboard_sdk::engine! { name: "chores", version: "0.1.0", layout: "chores/1", databases: 2, commands: work::COMMANDS }
