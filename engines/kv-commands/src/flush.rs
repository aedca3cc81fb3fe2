//! FLUSHALL and FLUSHDB, which do the same because there is only one database.
//!
//! A command that exceeds the limits on fuel and written bytes fails as a whole. So one command can
//! remove only a limited number of keys. If there are more, it removes nothing and returns an error
//! that tells the client what to do instead.
//!
//! Two other solutions were rejected. Removing some keys and replying OK would be wrong. A record
//! that marks all older keys as removed would be a new table layout, which `kv-basic` can't read,
//! although a cluster may be rolled back to it.

use outboard_sdk::{Args, ArgumentSpec, Error, FromArgs, Result, Store, command, triggers};

use crate::keyspace::Keyspace;

/// FLUSHALL [ASYNC|SYNC] -- removes all keys; with more than 15,000 keys it removes none and
/// returns an error.
#[command(write, frees)]
pub(crate) fn flushall(store: &mut Store, _when: FlushMode) -> Result<()> {
    flush(store)
}

/// FLUSHDB [ASYNC|SYNC] -- removes all keys; with more than 15,000 keys it removes none and returns
/// an error.
#[command(write, frees)]
pub(crate) fn flushdb(store: &mut Store, _when: FlushMode) -> Result<()> {
    flush(store)
}

fn flush(store: &mut Store<'_>) -> Result<()> {
    Keyspace::open(store).clear()?;
    triggers::flushed(store);
    Ok(())
}

/// The option ASYNC or SYNC, which has no effect. In Redis it selects whether memory is freed in
/// the background. Here the keys are always removed when the command is applied.
pub(crate) struct FlushMode;

impl FromArgs for FlushMode {
    const SPEC: ArgumentSpec = ArgumentSpec::OPTIONS;

    fn from_args(args: &mut Args) -> Result<FlushMode> {
        match (args.keyword().as_deref(), args.is_empty()) {
            (None | Some(b"ASYNC" | b"SYNC"), true) => Ok(FlushMode),
            (_, _) => Err(Error::SYNTAX),
        }
    }
}
