//! Compares the log's time with the clocks of the voters.

use outboard_client::LogTime;

/// The warning of `status`, if the log's time is too far ahead.
pub(crate) fn warning(time: Option<LogTime>) -> Option<String> {
    Some(format!(
        "{}, so keys with a fixed expiry time expire too early; if the clocks are right, run: outboard time step-back",
        comparison(time.filter(LogTime::needs_step)?)
    ))
}

pub(crate) fn comparison(time: LogTime) -> String {
    match time.log_ms.abs_diff(time.real_ms) {
        ..=1_000 => "the log's time agrees with the voters' clocks".to_owned(),
        ms if time.is_ahead() => format!("the log's time is {} ahead of the voters' clocks", span(ms)),
        ms => format!("the log's time is {} behind the voters' clocks", span(ms)),
    }
}

/// Formats milliseconds to the nearest second, such as `1d 2h 5s`.
pub(crate) fn span(milliseconds: u64) -> String {
    let seconds = milliseconds.saturating_add(500) / 1_000;
    let parts = [(seconds / 86_400, 'd'), (seconds / 3_600 % 24, 'h'), (seconds / 60 % 60, 'm'), (seconds % 60, 's')];
    let parts = parts.into_iter().filter(|(count, _)| *count > 0).map(|(count, unit)| format!("{count}{unit}"));
    parts.collect::<Vec<_>>().join(" ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_large_lead_gets_a_warning_and_it_names_the_command() {
        let warned = |log_ms| warning(Some(LogTime { log_ms, real_ms: 100_000 }));
        assert_eq!((warned(0), warned(105_000), warning(None)), (None, None, None));
        let text = warned(100_000 + 93_604_700).expect("a day is too much");
        assert!(text.contains("is 1d 2h 5s ahead") && text.ends_with("outboard time step-back"), "{text}");
    }
}
