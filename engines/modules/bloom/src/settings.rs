//! The parameters of a new filter: their ranges, and the settings that hold their defaults.

use std::ops::RangeInclusive;

use outboard_sdk::args::parse_i64;
use outboard_sdk::{Error, Result, Setting};

pub(crate) const ERROR_RATE: Setting<f64> = Setting::new("bf-error-rate", "0.01", error_rate_setting);
pub(crate) const CAPACITY: Setting<u32> = Setting::new("bf-initial-size", "100", capacity_setting);
pub(crate) const EXPANSION: Setting<u32> = Setting::new("bf-expansion-factor", "2", expansion_setting);

/// A higher error rate counts as this one.
const ERROR_RATE_MAX: f64 = 0.25;

type Parsed<T> = std::result::Result<T, Invalid>;

/// Why a text is not a valid parameter. Each command has its own words for that.
pub(crate) enum Invalid {
    NotANumber,
    /// It holds the range, as an error shows it.
    OutOfRange(String),
}

impl Invalid {
    fn of_setting(self, name: &str) -> Error {
        Error::new(match self {
            Invalid::NotANumber => format!("ERR Invalid value for `{name}`"),
            Invalid::OutOfRange(range) => format!("ERR Value for `{name}` must be in the range {range}"),
        })
    }
}

pub(crate) fn parse_error_rate(text: &[u8]) -> Parsed<f64> {
    let number = str::from_utf8(text).ok().and_then(|text| text.parse::<f64>().ok());
    let rate = number.filter(|number| !number.is_nan()).ok_or(Invalid::NotANumber)?;
    if rate <= 0.0 || rate >= 1.0 {
        return Err(Invalid::OutOfRange("(0.000000, 1.000000)".to_owned()));
    }
    Ok(rate.min(ERROR_RATE_MAX))
}

pub(crate) fn parse_capacity(text: &[u8]) -> Parsed<u32> {
    parse_within(text, 1..=1 << 30)
}

/// Parses the factor by which each layer holds more items than the one before. 0 means that the
/// filter does not scale.
pub(crate) fn parse_expansion(text: &[u8]) -> Parsed<u32> {
    parse_within(text, 0..=32_768)
}

fn parse_within(text: &[u8], range: RangeInclusive<u32>) -> Parsed<u32> {
    let number = parse_i64(text).ok_or(Invalid::NotANumber)?;
    let within = u32::try_from(number).ok().filter(|number| range.contains(number));
    within.ok_or_else(|| Invalid::OutOfRange(format!("[{}, {}]", range.start(), range.end())))
}

fn error_rate_setting(text: &str) -> Result<f64> {
    parse_error_rate(text.as_bytes()).map_err(|invalid| invalid.of_setting("bf-error-rate"))
}

fn capacity_setting(text: &str) -> Result<u32> {
    parse_capacity(text.as_bytes()).map_err(|invalid| invalid.of_setting("bf-initial-size"))
}

fn expansion_setting(text: &str) -> Result<u32> {
    parse_expansion(text.as_bytes()).map_err(|invalid| invalid.of_setting("bf-expansion-factor"))
}
