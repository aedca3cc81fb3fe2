//! What `status` and a switch of the engine say about the triggers of modules. They have one line for
//! all watches of a trigger.

use crate::units;
use outboard_client::{TriggerCheck, TriggerReport};

/// The triggers that fail in the background.
pub(crate) fn failures(all: &[TriggerReport]) -> Vec<String> {
    let describe = |(title, watches): (String, &[TriggerReport])| {
        let failed = Some(watches.iter().map(|it| it.failed).fold(0, u64::saturating_add)).filter(|it| *it > 0)?;
        let reason = watches.iter().find_map(reason).map(|reason| format!(" ({reason})")).unwrap_or_default();
        let advice = "the leader keeps trying; correct or delete the keys, or upgrade or roll back the module";
        Some(format!("{title} fails for {}{reason}; {advice}", units::plural(failed, "key")))
    };
    by_trigger(all).filter_map(describe).collect()
}

/// The triggers that are catching up.
pub(crate) fn progress(all: &[TriggerReport]) -> Vec<String> {
    let describe = |(title, watches): (String, &[TriggerReport])| {
        let scanned = watches.iter().filter(|it| it.is_catching_up).map(|it| it.scanned).reduce(u64::saturating_add)?;
        Some(format!("{title} is catching up: {} so far", units::plural(scanned, "key")))
    };
    by_trigger(all).filter_map(describe).collect()
}

/// What an operator should know about a trigger after a switch of the engine.
pub(crate) fn after_switch(TriggerCheck { module, name, is_checking, cause }: &TriggerCheck) -> Option<String> {
    let state = match cause.as_deref() {
        Some("") => "is rebuilt".to_owned(),
        Some(cause) => format!("is rebuilt, because {}", cause.replace(char::is_control, " ")),
        None if *is_checking => "still compares its tables with the keys, and is rebuilt if they differ".to_owned(),
        None => return None,
    };
    Some(format!("the trigger {name} of {module} {state}; to follow it: outboard trigger list"))
}

/// Why a trigger fails, on one line. The text can quote any key or value.
pub(crate) fn reason(trigger: &TriggerReport) -> Option<String> {
    trigger.error.as_ref().map(|error| error.replace(char::is_control, " "))
}

fn by_trigger(all: &[TriggerReport]) -> impl Iterator<Item = (String, &[TriggerReport])> {
    let groups = all.chunk_by(|one, other| (&one.module, &one.name) == (&other.module, &other.name));
    groups.map(|watches| (format!("the trigger {} of {}", watches[0].name, watches[0].module), watches))
}
