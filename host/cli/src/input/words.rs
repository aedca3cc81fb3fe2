//! Parses switches and the items of lists.

use clap::ValueEnum;
use std::str::FromStr;

/// Parses the value of a switch in a variable or a file. An empty variable is off.
pub(crate) fn switch(text: &str) -> Result<bool, String> {
    match text.trim().to_lowercase().as_str() {
        "true" | "yes" | "on" | "1" => Ok(true),
        "false" | "no" | "off" | "0" | "" => Ok(false),
        _ => Err("expected true or false".to_owned()),
    }
}

/// Parses an item of a list, without the spaces around its commas.
pub(crate) fn item<T: FromStr>(text: &str) -> Result<T, T::Err> {
    text.trim().parse()
}

/// The word with which the command line names a choice.
pub(crate) fn name_of(choice: &impl ValueEnum) -> String {
    choice.to_possible_value().expect("no choice is hidden").get_name().to_owned()
}
