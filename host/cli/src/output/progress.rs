//! Progress bars. They are hidden with `--quiet`, and if stderr is not a terminal.

use crate::hint;
use indicatif::{ProgressBar, ProgressStyle};
use std::path::Path;

/// A bar up to `length`, or a spinner without one.
pub(crate) fn bar(length: Option<u64>) -> ProgressBar {
    if hint::is_quiet() {
        ProgressBar::hidden()
    } else {
        length.map_or_else(ProgressBar::new_spinner, ProgressBar::new)
    }
}

pub(crate) fn style(template: &str) -> ProgressStyle {
    ProgressStyle::with_template(template).expect("the template is a constant that indicatif knows")
}

/// A bar for the bytes of a transfer. It has an end if the source is a regular file.
pub(crate) fn transfer(what: &str, source: Option<&Path>) -> ProgressBar {
    let length = source.and_then(|file| file.metadata().ok()).filter(|file| file.is_file()).map(|file| file.len());
    let template = match length {
        Some(_) => "{wide_bar} {bytes}/{total_bytes} {binary_bytes_per_sec} {eta}",
        None => "{spinner} {bytes} {binary_bytes_per_sec} {elapsed}",
    };
    bar(length).with_style(style(&format!("{what} {template}")))
}
