//! The standard library without `io`, `os`, `debug` and `package`, and the common extensions `bit`,
//! `cjson`, `cmsgpack` and `struct`.

pub mod base;
pub mod bit;
pub mod chunks;
pub mod cjson;
pub mod cmsgpack;
pub mod coroutine;
mod format;
pub mod math;
mod patterns;
mod sort;
pub mod string;
pub mod structs;
pub mod table;
