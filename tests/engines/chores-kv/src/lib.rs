//! The commands of `chores` as an extension of an extension of `kv`. All three have housekeeping,
//! and the one in the middle has a trigger.

#[path = "../../chores/src/work.rs"]
mod work;

outboard_sdk::engine! { name: "chores", version: "0.1.0", extends: middle::ENGINE, commands: work::COMMANDS }

/// The engine between the two.
pub mod middle {
    use outboard_sdk::triggers::{self, Change, Watch};
    use outboard_sdk::{Result, Store, Value, View, command, indexed};

    outboard_sdk::engine! {
        name: "middle",
        version: "0.1.0",
        extends: kv_commands::ENGINE,
        commands: [litter, littered, housekeeping, housekeeping_due, tally, tallied, jinx],
        on_change: { watches => note },
        library: true,
    }

    /// The watched keys that exist.
    const KEYS: u32 = indexed(1);
    /// The key for which the trigger panics, and the number of its resets.
    const NOTES: u32 = 2;

    fn note(store: &mut Store, change: &Change) -> Result<()> {
        if !change.event.is_about_key() {
            store.clear(KEYS);
            let resets = store.get(NOTES, b"resets").map_or(0, |count| count[0]);
            store.put(NOTES, b"resets", &[resets + 1]);
        } else if kv_commands::ENGINE.read(store, ("EXISTS", change.key))? {
            store.put(KEYS, change.key, b"");
        } else {
            store.delete(KEYS, change.key);
        }
        assert!(store.get(NOTES, b"jinxed").is_none_or(|key| key != change.key), "the key is jinxed");
        Ok(())
    }

    /// TALLY prefix -- counts the keys with a prefix from now on.
    #[command(write)]
    fn tally(store: &mut Store, prefix: Value) -> Result<()> {
        triggers::add(store, Watch::new("tally", [&*prefix]))
    }

    /// TALLIED -- the numbers of keys, resets and failed calls; nil during a catch-up.
    #[command(read)]
    fn tallied(store: &View) -> Result<Option<String>> {
        let status = triggers::status(store, "tally").filter(|status| !status.is_catching_up());
        let resets = store.get(NOTES, b"resets").map_or(0, |count| count[0]);
        Ok(status.map(|status| format!("keys={} resets={resets} failed={}", store.count(KEYS), status.failed)))
    }

    /// JINX key -- lets the trigger panic for this key only.
    #[command(write)]
    fn jinx(store: &mut Store, key: Value) -> Result<()> {
        store.put(NOTES, b"jinxed", &key);
        Ok(())
    }

    /// LITTER -- leaves work for the housekeeping of this engine.
    #[command(write)]
    fn litter(store: &mut Store) -> Result<()> {
        store.put(0, b"", b"");
        Ok(())
    }

    /// LITTERED -- 1 until that work is done.
    #[command(read)]
    fn littered(store: &View) -> Result<i64> {
        Ok(store.get(0, b"").is_some().into())
    }

    /// HOUSEKEEPING -- does it.
    #[command(write)]
    fn housekeeping(store: &mut Store) -> Result<Option<u64>> {
        store.delete(0, b"");
        Ok(None)
    }

    /// HOUSEKEEPING-DUE -- 0 if there is work, or nil.
    #[command(read, name = "HOUSEKEEPING-DUE")]
    fn housekeeping_due(store: &View) -> Result<Option<u64>> {
        Ok(store.get(0, b"").map(|_| 0))
    }
}
