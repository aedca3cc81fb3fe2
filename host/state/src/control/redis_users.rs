//! The users of the Redis listeners. [`outboard_wire::redis_users`] describes them.

use super::{damaged, decode_record, encode_record, put_record, read_all};
use outboard_store::{StoreError, Table, Transaction, View};
use outboard_wire::client::Response;
use outboard_wire::limits::redis::{STORED_USERS_BYTES_MAX, USERS_MAX};
use outboard_wire::redis_users::{RedisUsers, UserChange};
use std::sync::Arc;

pub(super) const USERS: Table = Table::control(11);
/// The key of the revision. No user has this name.
const REVISION: &[u8] = b"";
const WHAT: &str = "list of Redis users";

pub(super) fn load(view: &dyn View) -> Result<RedisUsers, StoreError> {
    let mut users = RedisUsers::default();
    for (key, value) in read_all(view, USERS)? {
        if key == REVISION {
            users.revision = decode_record(WHAT, &value)?;
        } else {
            let name = String::from_utf8(key.into()).map_err(|_| damaged(WHAT))?;
            users.definitions.insert(name, decode_record(WHAT, &value)?);
        }
    }
    Ok(users)
}

/// Applies a change, and returns the response to it.
pub fn change(users: &mut Arc<RedisUsers>, change: &UserChange, txn: &mut Transaction) -> Result<Response, StoreError> {
    if !change.is_well_formed() {
        return Ok(Response::Invalid("the change of Redis users is too large".into()));
    }
    match change {
        UserChange::Set { name, before, after } => {
            let current = users.definitions.get(name);
            if current == Some(after) {
                return Ok(Response::Done);
            }
            if current != before.as_ref() {
                return Ok(Response::WatchFailed);
            }
            if !has_room(users, name, after) {
                return Ok(Response::Rejected(format!(
                    "ERR a cluster stores at most {USERS_MAX} users, and {STORED_USERS_BYTES_MAX} bytes for them; \
                     delete some with ACL DELUSER"
                )));
            }
            put_record(txn, USERS, name.as_bytes(), encode_record(after))?;
            Arc::make_mut(users).definitions.insert(name.clone(), after.clone());
        }
        UserChange::Delete { names } => {
            if !names.iter().any(|name| users.definitions.contains_key(name)) {
                return Ok(Response::Done);
            }
            for name in names {
                if Arc::make_mut(users).definitions.remove(name).is_some() {
                    txn.delete(USERS, name.as_bytes())?;
                }
            }
        }
    }
    Arc::make_mut(users).revision += 1;
    put_record(txn, USERS, REVISION, encode_record(&users.revision))?;
    Ok(Response::Done)
}

/// Writes the users of a backup into the tables of a new cluster.
pub fn restore<'a>(
    definitions: impl IntoIterator<Item = (&'a String, &'a String)>,
    txn: &mut Transaction,
) -> Result<(), StoreError> {
    for (name, definition) in definitions {
        put_record(txn, USERS, name.as_bytes(), encode_record(definition))?;
        put_record(txn, USERS, REVISION, encode_record(&1_u64))?;
    }
    Ok(())
}

fn has_room(users: &RedisUsers, name: &str, definition: &str) -> bool {
    let others = users.definitions.iter().filter(|(other, _)| *other != name);
    let (count, bytes) = others.fold((0, 0), |(count, bytes), it| (count + 1, bytes + it.0.len() + it.1.len()));
    count < USERS_MAX && bytes + name.len() + definition.len() <= STORED_USERS_BYTES_MAX
}

#[cfg(test)]
mod tests {
    use super::*;
    use outboard_store::{MemoryStore, Store};
    use outboard_wire::limits::redis::STORED_USER_BYTES_MAX;

    #[derive(Default)]
    struct Stored {
        store: MemoryStore,
        users: Arc<RedisUsers>,
        applied: u64,
    }

    impl Stored {
        fn apply(&mut self, what: UserChange) -> Response {
            let mut txn = Transaction::new(self.store.view());
            let response = change(&mut self.users, &what, &mut txn).expect("memory");
            txn.commit_command();
            self.applied += 1;
            self.store.commit(txn.into_batch(self.applied)).expect("memory");
            response
        }

        fn set(&mut self, name: &str, before: Option<&str>, after: &str) -> Response {
            self.apply(UserChange::Set { name: name.into(), before: before.map(Into::into), after: after.into() })
        }
    }

    #[test]
    fn a_change_needs_the_definition_that_its_sender_has_read_and_can_be_repeated() {
        let mut stored = Stored::default();
        assert_eq!([stored.set("ana", None, "a"), stored.set("ana", None, "a")], [Response::Done, Response::Done]);
        assert_eq!(stored.set("ana", None, "b"), Response::WatchFailed);
        assert_eq!(stored.set("bob", Some("a"), "b"), Response::WatchFailed);
        assert_eq!([stored.set("ana", Some("a"), "b"), stored.set("bob", None, "c")], [Response::Done, Response::Done]);
        for _ in 0..2 {
            assert_eq!(stored.apply(UserChange::Delete { names: vec!["bob".into(), "eve".into()] }), Response::Done);
        }
        let expected = RedisUsers { revision: 4, definitions: [("ana".into(), "b".into())].into() };
        assert_eq!([&*stored.users, &load(&*stored.store.view()).expect("sound")], [&expected; 2]);
    }

    #[test]
    fn the_users_have_a_bounded_size_but_one_can_always_shrink() {
        let mut stored = Stored::default();
        let long = "x".repeat(STORED_USER_BYTES_MAX - 8);
        assert!(matches!(stored.set("too-long-a-name", None, &long), Response::Invalid(_)));
        assert!(matches!(stored.set("", None, "a"), Response::Invalid(_)));
        let refused = (0..).find(|user| stored.set(&format!("{user:08}"), None, &long) != Response::Done);
        assert_eq!(refused, Some(STORED_USERS_BYTES_MAX / STORED_USER_BYTES_MAX));
        assert_eq!(stored.set("00000000", Some(&long), "short"), Response::Done);
    }
}
