//! `println!` and its relatives for an engine, which has no stdout. Each call is one line of the
//! engine's [log](crate::log), which `outboard engine logs`, `dev` and `test` show.
//!
//! Within a `#[command]` function, `println!`, `eprintln!`, `print!`, `eprint!` and `dbg!` already
//! mean these macros. Elsewhere, those of the standard library print nothing on a node, so import
//! these instead:
//!
//! ```
//! use outboard_sdk::print::{dbg, println};
//!
//! fn fee(amount: i64) -> i64 {
//!     println!("the fee for {amount}");
//!     dbg!(amount / 100)
//! }
//! # assert_eq!(fee(300), 3);
//! ```

// The macros have other names at the root, where they would be ambiguous after
// `use outboard_sdk::*`.

#[doc(hidden)]
#[macro_export]
macro_rules! __println {
    () => { $crate::log::info("") };
    ($($text:tt)+) => { $crate::log::info(&::std::format!($($text)+)) };
}

#[doc(hidden)]
#[macro_export]
macro_rules! __dbg {
    () => { $crate::__println!("[{}:{}]", ::std::file!(), ::std::line!()) };
    ($value:expr $(,)?) => {
        match $value {
            value => {
                let text = ::std::stringify!($value);
                $crate::__println!("[{}:{}] {} = {:?}", ::std::file!(), ::std::line!(), text, &value);
                value
            }
        }
    };
    ($($value:expr),+ $(,)?) => { ($($crate::__dbg!($value)),+,) };
}

/// Writes an expression, its location and its value to the log, and returns the value.
#[doc(inline)]
pub use __dbg as dbg;
/// Writes a line to the log.
#[doc(inline)]
pub use {__println as eprint, __println as eprintln, __println as print, __println as println};
