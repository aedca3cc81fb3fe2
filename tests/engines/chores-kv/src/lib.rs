//! The commands of `chores` as an extension of an extension of `kv`. All three have housekeeping.

#[path = "../../chores/src/work.rs"]
mod work;

outboard_sdk::engine! { name: "chores", version: "0.1.0", extends: middle::ENGINE, commands: work::COMMANDS }

/// The engine between the two.
pub mod middle {
    use outboard_sdk::{Result, Store, View, command};

    outboard_sdk::engine! {
        name: "middle",
        version: "0.1.0",
        extends: kv_commands::ENGINE,
        commands: [litter, littered, housekeeping, housekeeping_due],
        library: true,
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
