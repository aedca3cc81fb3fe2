//! The commands of an engine that Redis clients cannot reach, because the listener answers them.

use crate::hint;
use std::collections::BTreeSet;

/// Prints and returns a warning for each such command, or first word of subcommands.
pub(super) fn warn<'a>(commands: impl IntoIterator<Item = &'a String>) -> Vec<String> {
    let words: BTreeSet<&str> = commands.into_iter().filter_map(|name| name.split('|').next()).collect();
    let warning = |word| {
        format!(
            "Redis clients cannot call the engine's {word}, because the Redis listener answers {word} itself; rename \
             the command, or use it only with `outboard call` and other native clients"
        )
    };
    let warnings: Vec<String> =
        words.into_iter().filter(|word| outboard_redis::is_answered_by_listener(word)).map(warning).collect();
    warnings.iter().for_each(|warning| hint::say(&format!("WARNING: {warning}")));
    warnings
}
