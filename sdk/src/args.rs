//! Types for the parameters of a command.
//!
//! The types of the parameters define which arguments a command accepts. The SDK derives the rest
//! from them: how many arguments there are, which of them are keys, and the errors for wrong ones.
//!
//! | Parameter                     | Arguments                                         |
//! |-------------------------------|---------------------------------------------------|
//! | [`Key`]                       | one, any bytes; the host knows that it is a key   |
//! | [`Value`], `Vec<u8>`, `&[u8]` | one, any bytes                                    |
//! | integers but `u8`, and `f64`  | one, a number in the notation of Redis            |
//! | `String`, `&str`              | one, UTF-8                                        |
//! | `(A, B)`                      | those of `A`, then those of `B`                   |
//! | `Option<T>`                   | those of `T`, or none; last parameter             |
//! | `Vec<T>`                      | those of `T`, any number of times; last parameter |
//! | [`OneOrMore<T>`]                   | those of `T`, at least once; last parameter       |
//!
//! For options such as `EX 10 NX`, use [`#[derive(Options)]`](macro@crate::Options). For another
//! grammar, implement [`FromArgs`] for a type of your own. [`Args::keyword`] takes the name of an
//! option, and [`Args::option`] its value:
//!
//! ```
//! use outboard_sdk::{Args, Error, FromArgs, Result, ArgumentSpec};
//!
//! /// `[LIMIT n] [REV]`
//! #[derive(Default)]
//! struct Options { limit: Option<i64>, reverse: bool }
//!
//! impl FromArgs for Options {
//!     const SPEC: ArgumentSpec = ArgumentSpec::OPTIONS;
//!     fn from_args(args: &mut Args) -> Result<Options> {
//!         let mut options = Options::default();
//!         while let Some(word) = args.keyword() {
//!             match word.as_slice() {
//!                 b"LIMIT" => options.limit = Some(args.option()?),
//!                 b"REV" => options.reverse = true,
//!                 _ => return Err(Error::SYNTAX),
//!             }
//!         }
//!         Ok(options)
//!     }
//! }
//! ```

use std::ops::Deref;

use crate::error::{Error, Result, until_zero};
use crate::shape::ArgumentSpec;

#[allow(deprecated, reason = "for programs of release cf07655")]
pub use crate::deprecated::Many;

/// A type that can be a parameter of a command.
pub trait FromArgs: Sized {
    /// How many arguments the parameter takes, and which of them are keys. Every implementation
    /// defines this; the default serves those that define `SHAPE` instead.
    #[allow(deprecated, reason = "for programs of release cf07655")]
    const SPEC: ArgumentSpec = Self::SHAPE;

    /// The same as `SPEC`.
    #[deprecated(note = "use `SPEC`")]
    const SHAPE: ArgumentSpec = Self::SPEC;

    /// What a last parameter of this type adds to the command's help, such as `[DELAY ms]`.
    const USAGE: &'static str = "";

    /// Takes the parameter's arguments from the front of the remaining ones.
    fn from_args(args: &mut Args) -> Result<Self>;
}

/// The arguments that no parameter has taken yet.
pub struct Args {
    command: &'static str,
    rest: std::vec::IntoIter<Vec<u8>>,
}

impl Args {
    /// Creates the list of arguments that follow the command's name.
    pub fn new(command: &'static str, rest: std::vec::IntoIter<Vec<u8>>) -> Args {
        Args { command, rest }
    }

    pub(crate) fn command(&self) -> &'static str {
        self.command
    }

    pub(crate) fn remaining(&self) -> &[Vec<u8>] {
        self.rest.as_slice()
    }

    pub(crate) fn duplicate(&self) -> Args {
        Args { command: self.command, rest: self.rest.clone() }
    }

    /// Takes the next argument. If there is none, returns the error for a wrong number of
    /// arguments.
    pub fn take(&mut self) -> Result<Vec<u8>> {
        self.rest.next().ok_or_else(|| Error::wrong_count(self.command))
    }

    /// Takes the next argument as the name of an option, in capitals. Returns `None` if there are
    /// no more arguments. Like Redis, it ignores a zero byte and everything after it.
    pub fn keyword(&mut self) -> Option<Vec<u8>> {
        let mut word = self.rest.next()?;
        word.truncate(until_zero(&word).len());
        word.make_ascii_uppercase();
        Some(word)
    }

    /// Takes the value of an option. If there is none, returns a syntax error.
    pub fn option<T: FromArgs>(&mut self) -> Result<T> {
        if self.is_empty() {
            return Err(Error::SYNTAX);
        }
        T::from_args(self)
    }

    /// Returns the next argument without taking it.
    pub fn peek(&self) -> Option<&[u8]> {
        self.rest.as_slice().first().map(Vec::as_slice)
    }

    /// Number of remaining arguments.
    pub fn len(&self) -> usize {
        self.rest.len()
    }

    /// Whether no arguments remain.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Ends the parsing. Returns a syntax error if arguments remain.
    pub fn finish(&self) -> Result<()> {
        if self.is_empty() { Ok(()) } else { Err(Error::SYNTAX) }
    }
}

macro_rules! bytes_argument {
    ($(#[$doc:meta])* $name:ident) => {
        $(#[$doc])*
        #[derive(Clone, Eq, PartialEq, Ord, PartialOrd, Hash, Debug, Default)]
        pub struct $name(pub Vec<u8>);

        impl Deref for $name {
            type Target = [u8];
            fn deref(&self) -> &[u8] {
                &self.0
            }
        }
        impl AsRef<[u8]> for $name {
            fn as_ref(&self) -> &[u8] {
                &self.0
            }
        }
        impl From<Vec<u8>> for $name {
            fn from(bytes: Vec<u8>) -> $name {
                $name(bytes)
            }
        }
    };
}

bytes_argument! {
    /// A key, any bytes. The host learns from the manifest which arguments are keys. It rejects a
    /// key that is too long before it reaches the log, and uses the keys to decide which watched
    /// keys have changed.
    Key
}

bytes_argument! {
    /// An argument of any bytes that is not a key.
    Value
}

impl FromArgs for Key {
    const SPEC: ArgumentSpec = ArgumentSpec::KEY;
    fn from_args(args: &mut Args) -> Result<Key> {
        args.take().map(Key)
    }
}

impl FromArgs for Value {
    const SPEC: ArgumentSpec = ArgumentSpec::ONE;
    fn from_args(args: &mut Args) -> Result<Value> {
        args.take().map(Value)
    }
}

impl FromArgs for Vec<u8> {
    const SPEC: ArgumentSpec = ArgumentSpec::ONE;
    fn from_args(args: &mut Args) -> Result<Vec<u8>> {
        args.take()
    }
}

impl FromArgs for String {
    const SPEC: ArgumentSpec = ArgumentSpec::ONE;
    fn from_args(args: &mut Args) -> Result<String> {
        String::from_utf8(args.take()?).map_err(|_| Error::NOT_UTF8)
    }
}

impl FromArgs for i64 {
    const SPEC: ArgumentSpec = ArgumentSpec::ONE;
    fn from_args(args: &mut Args) -> Result<i64> {
        parse_i64(&args.take()?).ok_or(Error::NOT_AN_INTEGER)
    }
}

impl FromArgs for u64 {
    const SPEC: ArgumentSpec = ArgumentSpec::ONE;
    fn from_args(args: &mut Args) -> Result<u64> {
        parse_u64(&args.take()?).ok_or(Error::NOT_AN_INTEGER)
    }
}

// `u8` is no argument, because `Vec<u8>` is one argument and not many.
macro_rules! from_wider_integer {
    ($($type:ty: $wider:ty),*) => {$(
        impl FromArgs for $type {
            const SPEC: ArgumentSpec = ArgumentSpec::ONE;
            fn from_args(args: &mut Args) -> Result<$type> {
                <$wider>::from_args(args)?.try_into().map_err(|_| Error::NOT_AN_INTEGER)
            }
        }
    )*};
}

from_wider_integer!(u16: u64, u32: u64, i8: i64, i16: i64, i32: i64);

impl FromArgs for f64 {
    const SPEC: ArgumentSpec = ArgumentSpec::ONE;
    fn from_args(args: &mut Args) -> Result<f64> {
        let bytes = args.take()?;
        let number = std::str::from_utf8(&bytes).ok().and_then(|text| text.parse::<f64>().ok());
        number.filter(|number| !number.is_nan()).ok_or(Error::NOT_A_FLOAT)
    }
}

impl<T: FromArgs> FromArgs for Option<T> {
    const SPEC: ArgumentSpec = T::SPEC.optional();
    fn from_args(args: &mut Args) -> Result<Option<T>> {
        if args.is_empty() { Ok(None) } else { T::from_args(args).map(Some) }
    }
}

impl<T: FromArgs> FromArgs for Vec<T> {
    const SPEC: ArgumentSpec = T::SPEC.repeated(0);
    fn from_args(args: &mut Args) -> Result<Vec<T>> {
        let mut all = Vec::with_capacity(args.len());
        while !args.is_empty() {
            all.push(T::from_args(args)?);
        }
        Ok(all)
    }
}

/// One or more values of `T`, up to the last argument.
#[derive(Clone, Eq, PartialEq, Debug)]
pub struct OneOrMore<T>(pub Vec<T>);

impl<T> Deref for OneOrMore<T> {
    type Target = [T];
    fn deref(&self) -> &[T] {
        &self.0
    }
}

impl<T> IntoIterator for OneOrMore<T> {
    type Item = T;
    type IntoIter = std::vec::IntoIter<T>;
    fn into_iter(self) -> Self::IntoIter {
        self.0.into_iter()
    }
}

impl<T: FromArgs> FromArgs for OneOrMore<T> {
    const SPEC: ArgumentSpec = T::SPEC.repeated(1);
    fn from_args(args: &mut Args) -> Result<OneOrMore<T>> {
        let all = Vec::<T>::from_args(args)?;
        if all.is_empty() { Err(Error::wrong_count(args.command)) } else { Ok(OneOrMore(all)) }
    }
}

impl<A: FromArgs, B: FromArgs> FromArgs for (A, B) {
    const SPEC: ArgumentSpec = A::SPEC.then(B::SPEC);
    fn from_args(args: &mut Args) -> Result<(A, B)> {
        Ok((A::from_args(args)?, B::from_args(args)?))
    }
}

impl<A: FromArgs, B: FromArgs, C: FromArgs> FromArgs for (A, B, C) {
    const SPEC: ArgumentSpec = A::SPEC.then(B::SPEC).then(C::SPEC);
    fn from_args(args: &mut Args) -> Result<(A, B, C)> {
        Ok((A::from_args(args)?, B::from_args(args)?, C::from_args(args)?))
    }
}

/// Parses an integer as Redis does: digits with an optional minus sign, within 64 bits. A plus
/// sign, leading zeros and spaces are not allowed.
pub fn parse_i64(text: &[u8]) -> Option<i64> {
    match text.strip_prefix(b"-") {
        None => i64::try_from(parse_u64(text)?).ok(),
        Some(digits) => match parse_u64(digits)? {
            0 => None,
            magnitude => 0i64.checked_sub_unsigned(magnitude),
        },
    }
}

/// Parses an integer as [`parse_i64`] does, but without a minus sign.
pub fn parse_u64(text: &[u8]) -> Option<u64> {
    const DIGITS_MAX: usize = 20;
    if text.is_empty() || text.len() > DIGITS_MAX || (text[0] == b'0' && text.len() > 1) {
        return None;
    }
    let digit = |byte: &u8| Some(byte.wrapping_sub(b'0')).filter(|digit| *digit < 10).map(u64::from);
    // In the sandbox, a checked multiplication is a call. Only the last digit can overflow.
    let (start, last) = text.split_at(text.len().min(DIGITS_MAX - 1));
    let number =
        start.iter().try_fold(0u64, |number, byte| Some(number.wrapping_mul(10).wrapping_add(digit(byte)?)))?;
    last.first().map_or(Some(number), |byte| number.checked_mul(10)?.checked_add(digit(byte)?))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse<T: FromArgs>(words: &[&str]) -> Result<T> {
        let words: Vec<Vec<u8>> = words.iter().map(|word| word.as_bytes().to_vec()).collect();
        let mut args = Args::new("CMD", words.into_iter());
        let parsed = T::from_args(&mut args)?;
        args.finish()?;
        Ok(parsed)
    }

    #[test]
    fn a_short_integer_must_be_in_its_range() {
        assert_eq!((parse::<u16>(&["65535"]).ok(), parse::<u16>(&["65536"]).ok()), (Some(u16::MAX), None));
        assert_eq!((parse::<i8>(&["-128"]).ok(), parse::<i8>(&["128"]).ok()), (Some(i8::MIN), None));
    }

    #[test]
    fn whole_numbers_are_read_as_redis_reads_them() {
        for (text, number) in
            [("0", 0), ("7", 7), ("-7", -7), ("9223372036854775807", i64::MAX), ("-9223372036854775808", i64::MIN)]
        {
            assert_eq!(parse_i64(text.as_bytes()), Some(number), "{text}");
        }
        for text in [
            "",
            "-",
            "+1",
            "01",
            "-0",
            " 1",
            "1 ",
            "1.0",
            "1e3",
            "9223372036854775808",
            "-9223372036854775809",
            "99999999999999999999999",
        ] {
            assert_eq!(parse_i64(text.as_bytes()), None, "{text:?}");
        }
        assert_eq!(parse_u64(b"18446744073709551615"), Some(u64::MAX));
        assert_eq!(parse_u64(b"18446744073709551616"), None);
    }

    #[test]
    fn a_keyword_is_read_in_any_case_and_up_to_a_zero_byte() {
        let words = [&b"nx"[..], b"Get\0x", b"\0"].map(<[u8]>::to_vec);
        let mut args = Args::new("CMD", Vec::from(words).into_iter());
        let keywords: Vec<Vec<u8>> = std::iter::from_fn(|| args.keyword()).collect();
        assert_eq!(keywords, [&b"NX"[..], b"GET", b""]);
    }

    #[test]
    fn arguments_that_do_not_fit_get_the_words_of_redis() {
        assert_eq!(parse::<i64>(&["x"]), Err(Error::NOT_AN_INTEGER));
        assert_eq!(parse::<u32>(&["4294967296"]), Err(Error::NOT_AN_INTEGER));
        assert_eq!(parse::<f64>(&["nan"]), Err(Error::NOT_A_FLOAT));
        assert_eq!(parse::<f64>(&["2.5"]), Ok(2.5));
        assert_eq!(parse::<(Key, Value)>(&["k"]), Err(Error::wrong_count("cmd")));
        assert_eq!(parse::<Key>(&["k", "left over"]), Err(Error::SYNTAX));
        assert_eq!(parse::<OneOrMore<Key>>(&[]), Err(Error::wrong_count("CMD")));
        assert_eq!(parse::<Vec<(Key, Value)>>(&["k", "v", "k"]), Err(Error::wrong_count("CMD")));
        assert_eq!(parse::<Option<i64>>(&[]), Ok(None));
        assert_eq!(parse::<(Key, Option<i64>)>(&["k", "7"]), Ok((Key(b"k".to_vec()), Some(7))));
    }
}
