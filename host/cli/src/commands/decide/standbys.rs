//! How much the loss of the voters' region would lose.

use crate::units;
use outboard_wire::limits::http::BEHIND_MS_MAX;
use outboard_wire::standby::StandbyReport;
use std::time::Duration;

/// The line of `status` about the standbys, if there are any.
pub(crate) fn summary(report: &StandbyReport) -> Option<String> {
    let names: Vec<&str> = report.standbys().map(|member| member.name.as_str()).collect();
    let loss = match report.lag_ms() {
        Some(0) => "a promotion would lose nothing".to_owned(),
        Some(lag_ms) => format!("a promotion would lose the last {}", units::short(Duration::from_millis(lag_ms))),
        None => "what a promotion would lose is unknown".to_owned(),
    };
    (!names.is_empty()).then(|| format!("standby {}   {loss}", names.join(", ")))
}

/// Says so if even the best standby lags as far as makes any member unhealthy.
pub(crate) fn alarm(report: &StandbyReport) -> Option<String> {
    let lag_ms = report.lag_ms().filter(|lag_ms| *lag_ms >= BEHIND_MS_MAX)?;
    Some(format!("no standby has the writes of the last {}", units::age(lag_ms)))
}
