//! Log entries of format level 0: those of the first release, which had no format levels.
//!
//! Such an entry is the byte 1, the time, and the command. An entry of level 1 begins with the same
//! byte, but continues with the number of its command, which is below 128. The time is a varint of
//! several bytes, so its first byte is at least 128. A log can therefore have entries of both
//! kinds, and is never rewritten.

use crate::access::AccessCommand;
use crate::codec::{self, Blob, CodecError};
use crate::command::{Command, EngineReadiness, EngineRecordV1, Owner, RequestId, TimestampedCommand, Upgrade};
use serde::Deserialize;

/// The owner of the sessions and watchers of level 0, which belong to nobody. No client has this
/// name.
pub const NO_OWNER: Owner = Owner::Client(String::new());

#[derive(Deserialize)]
struct Entry<'a> {
    time_ms: u64,
    #[serde(borrow)]
    command: StoredCommand<'a>,
}

/// The order of the variants is the stored format.
#[derive(Deserialize)]
enum StoredCommand<'a> {
    Engine(#[serde(borrow)] Vec<Blob<'a>>),
    InitEngine(EngineRecordV1),
    EngineStage(EngineRecordV1),
    EngineReadiness(EngineReadiness),
    Upgrade(Upgrade),
    SessionCommand(RequestId, #[serde(borrow)] Vec<Blob<'a>>),
    Transaction(#[serde(borrow)] Vec<Vec<Blob<'a>>>, Option<u64>, Option<RequestId>),
    Watch(Option<u64>, #[serde(borrow)] Vec<Blob<'a>>),
    Unwatch(u64),
    SessionOpen,
    SessionClose(u64),
    Access(AccessCommand),
}

/// Whether an entry has level 0.
pub(crate) fn is_entry(payload: &[u8]) -> bool {
    matches!(payload, [1, 0x80..=0xff, ..])
}

/// Whether an entry of level 0 sets the first engine or switches to another.
pub(crate) fn is_engine_change(payload: &[u8]) -> bool {
    let after_time = payload.iter().skip(1).skip_while(|byte| **byte >= 0x80).nth(1);
    matches!(after_time, Some(1 | 4))
}

/// Decodes an entry of level 0 without copying its arguments.
pub(crate) fn decode(payload: &[u8]) -> Result<TimestampedCommand<'_>, CodecError> {
    let (_, body) = payload.split_first().ok_or(CodecError::Empty)?;
    let Entry { time_ms, command } = codec::decode_body(body)?;
    let owner = NO_OWNER;
    let command = match command {
        StoredCommand::Engine(arguments) => Command::Engine(arguments),
        StoredCommand::InitEngine(engine) => Command::InitEngine(engine.into()),
        StoredCommand::EngineStage(engine) => Command::EngineStage(engine.into()),
        StoredCommand::EngineReadiness(readiness) => Command::EngineReadiness(readiness),
        StoredCommand::Upgrade(upgrade) => Command::Upgrade(upgrade),
        StoredCommand::SessionCommand(id, arguments) => Command::SessionCommand { id, owner, arguments },
        StoredCommand::Transaction(commands, watcher, id) => Command::Transaction { commands, watcher, id, owner },
        StoredCommand::Watch(watcher, keys) => Command::Watch { watcher, owner, keys },
        StoredCommand::Unwatch(watcher) => Command::Unwatch { watcher, owner },
        StoredCommand::SessionOpen => Command::SessionOpen { owner },
        StoredCommand::SessionClose(session) => Command::SessionClose { session, owner },
        StoredCommand::Access(command) => Command::Access(command),
    };
    Ok(TimestampedCommand { command, time_ms, behind_ms: 0, order: None, expected_kilofuel: 0, claim: &[] })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The beginning of an entry with the time 1,700,000,000,000.
    const BEGIN: [u8; 7] = [1, 0x80, 0xd0, 0x95, 0xff, 0xbc, 0x31];

    #[test]
    fn an_entry_of_level_0_is_told_from_one_of_level_1() {
        let old = [&BEGIN[..], &[5, 9, 2, 1, 1, 3], b"DEL"].concat();
        let id = RequestId { session: 9, sequence: 2, acked_below: 1 };
        let command = Command::SessionCommand { id, owner: NO_OWNER, arguments: vec![Blob(b"DEL")] };
        let expected = TimestampedCommand {
            command,
            time_ms: 1_700_000_000_000,
            behind_ms: 0,
            order: None,
            expected_kilofuel: 0,
            claim: &[],
        };
        for (payload, level) in [(&old[..], 0), (&expected.to_payload(1)[..], 1)] {
            assert_eq!(TimestampedCommand::decode(payload).as_ref(), Ok(&expected));
            assert_eq!(TimestampedCommand::level_of(payload), level);
            assert!(!TimestampedCommand::is_engine_change(payload));
        }
        assert!((0..old.len()).all(|cut| TimestampedCommand::decode(&old[..cut]).is_err()));
        assert!(TimestampedCommand::is_engine_change(&[&BEGIN[..], &[4], &[7; 64]].concat()));
    }
}
