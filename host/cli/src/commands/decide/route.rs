//! How the tables get from one engine to another. From `redis` to an engine that can follow only
//! `kv`, that takes a detour of two changes: to `kv`, and from there to the new engine.

use outboard_wire::command::{Conversion, EngineRecord, Layout};
use std::collections::BTreeSet;

/// The embedded engine in the middle of a detour.
pub(crate) const VIA: &str = "kv";
pub(crate) const ONLY_STRINGS: &str = "this change works only if all keys are strings in database 0";

/// Whether `old` is `redis`, or another engine with its layout, and the way to `new` leads to that
/// of `kv`. The change then fails at the first key that is not a string of database 0.
pub(crate) fn keeps_only_strings(old: &EngineRecord, new: &EngineRecord) -> bool {
    old.layout == Layout::new("redis", 1) && (new.layout == Layout::new(VIA, 1) || needs_detour(old, new))
}

/// Whether `new` can follow `old` only by way of `kv`.
pub(crate) fn needs_detour(old: &EngineRecord, new: &EngineRecord) -> bool {
    // Only layouts and conversions matter here, so the engine need not be compiled.
    let via = EngineRecord { layout: Layout::new(VIA, 1), reads: Vec::new(), converts: Vec::new(), ..old.clone() };
    let can_follow = |old: &EngineRecord, new: &EngineRecord| new.can_use(&old.layout) || converts(old, new);
    old.layout == Layout::new("redis", 1) && !can_follow(old, new) && can_follow(old, &via) && can_follow(&via, new)
}

/// Whether one of two engines can convert the tables of the first for the second.
pub(super) fn converts(source: &EngineRecord, target: &EngineRecord) -> bool {
    let conversion = Conversion { source: source.published_layout().clone(), target: target.layout.clone() };
    source.publishes_as(&target.layout) || [source, target].iter().any(|engine| engine.converts.contains(&conversion))
}

/// What one change would do with the tables.
pub(crate) struct Effect {
    pub(crate) converts: bool,
    pub(crate) has_way_back: bool,
}

/// `layouts` are those of which the tables may have records.
pub(super) fn effect(old: &EngineRecord, new: &EngineRecord, layouts: &BTreeSet<Layout>) -> Result<Effect, String> {
    let (from, to) = (old.on(layouts.clone()), new.on(new.layouts_after_conversion(layouts)));
    let has_base = layouts.iter().all(|layout| new.can_use(&layout.base()));
    let left = Some(old.layout_for(layouts, new)).filter(|layout| *layout != old.published_layout());
    let old = &EngineRecord { layout: left.unwrap_or(&old.layout).clone(), ..old.clone() };
    match (layouts.iter().find(|layout| !new.can_use(layout)), old.can_use(&new.layout)) {
        _ if old.digest == new.digest => Err(format!("{} is already running", new.title())),
        (None, true) => Ok(Effect { converts: false, has_way_back: true }),
        (_, _) if converts(old, new) => Ok(Effect { converts: true, has_way_back: converts(new, old) }),
        (_, _) if has_base && from.extension_conversion(&to).is_some() => {
            Ok(Effect { converts: true, has_way_back: to.extension_conversion(&from).is_some() })
        }
        (Some(_), _) if has_base && let Some(why) = from.too_many_changes(&to) => Err(why),
        (None, false) => Ok(Effect { converts: false, has_way_back: false }),
        (Some(layout), _) => Err(format!("{} can neither read nor convert the layout {layout}", new.title())),
    }
}
