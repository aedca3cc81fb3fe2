//! The program `outboard`: the node and the client behind one command line.
//!
//! All commands follow these rules:
//!
//! - stdout carries only data. Everything else goes to stderr.
//! - Every error has a stable code (`OB4001`), a message and, where possible, the next command to
//!   run. The exit code follows from the first digit of the error code.
//! - `-o json` works with every command.
//! - Secrets are not printed, except for a new token.
//!
//! Start with `program/args.rs`, which lists the commands. Each module uses only those below it in
//! this table.
//!
//! | module | job |
//! | --- | --- |
//! | `main` | the binary, with its allocator |
//! | `program` | parses the command line, runs the command, and returns its exit code |
//! | `commands` | one module for each command, with its own flags |
//! | `node` | the settings, the data directory and the listeners of a node in this process |
//! | `component` | finds the file of an engine, and checks it as a node does |
//! | `remote` | reaches a cluster: contexts, clients, joining with a token, downloads |
//! | `input` | the global flags, keys and values, addresses, paths, and questions to the user |
//! | `output` | data in four formats, tables, progress bars, files that appear whole, and errors |
//! | `error` | the error of all commands, the codes, and their explanations |
//! | `logging` | the log, as text or JSON |
//! | `hint` | lines on stderr that `--quiet` disables |
//! | `terminal` | escapes control characters |
//! | `units` | parses and formats times and sizes |
//! | `did_you_mean` | finds the valid word that is nearest to a misspelled one |
//!
//! [`outboard_interchange`] has the formats of `import` and `export`, and reads the text of users
//! in any common encoding.
//!
//! This crate contains no logic that the replicated state depends on. Unit tests are in each file;
//! tests with real processes are in `tests/processes`.

#![allow(clippy::print_stderr, reason = "hints and errors go to stderr here, and only here")]

mod commands;
mod component;
mod did_you_mean;
mod error;
mod hint;
mod input;
mod logging;
mod node;
mod output;
mod program;
mod remote;
mod terminal;
mod units;

pub use program::main;
