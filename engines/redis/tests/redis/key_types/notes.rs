//! A module with two key types, whose commands pass every function of `KeyType` on.

use outboard_sdk::{Field, Key, Result, Store, Value, View, command};
use redis_commands::{self as redis, KeyType, Raw};

outboard_sdk::module! {
    name: "notes", version: "0.1.0", extends: redis::ENGINE, key_types: [NOTE, FOLDER], reports_keys: true,
    commands: [set, get, append, remove, exists, file, unfile, list, stray],
}

const NOTE: KeyType<Raw> = KeyType::new("Note-RL_1", 1);
const FOLDER: KeyType<Folder> = KeyType::new("folder", 300);

#[derive(Field, Default)]
struct Folder {
    files: u32,
}

/// NOTE.SET key text -- like SET with KEEPTTL.
#[command(write, name = "NOTE.SET")]
fn set(store: &mut Store, key: Key, text: Value) -> Result<()> {
    NOTE.put(store, &key, &text.0.into(), "set")
}

/// NOTE.GET key -- like GET.
#[command(read, name = "NOTE.GET")]
fn get(store: &View, key: Key) -> Result<Option<Raw>> {
    NOTE.get(store, &key)
}

/// NOTE.APPEND key text [times] -- like APPEND.
#[command(write, name = "NOTE.APPEND")]
fn append(store: &mut Store, key: Key, text: Value, times: Option<u32>) -> Result<u64> {
    let mut entry = NOTE.edit(store, &key)?;
    let mut bytes = entry.value.take().unwrap_or_default().into_vec();
    bytes.extend(text.repeat(times.unwrap_or(1) as usize));
    let length = bytes.len() as u64;
    entry.value = Some(bytes.into());
    entry.save("append").map(|()| length)
}

/// NOTE.DEL key -- like DEL, for a note.
#[command(write, name = "NOTE.DEL")]
fn remove(store: &mut Store, key: Key) -> Result<u32> {
    NOTE.delete(store, &key).map(u32::from)
}

/// NOTE.EXISTS key -- like EXISTS, for a note.
#[command(read, name = "NOTE.EXISTS")]
fn exists(store: &View, key: Key) -> Result<u32> {
    NOTE.exists(store, &key).map(u32::from)
}

/// FILE key name text [name text ...] -- like HSET.
#[command(write)]
fn file(store: &mut Store, key: Key, files: Vec<(Value, Value)>) -> Result<u32> {
    let mut entry = FOLDER.edit(store, &key)?;
    let mut added = 0;
    for (name, text) in files {
        added += u32::from(entry.parts.get(&name).is_none());
        entry.parts.put(&name, text.0);
    }
    let folder = entry.value.get_or_insert_default();
    folder.files += added;
    let all = Vec::from_iter(entry.parts.range(b"", None));
    assert_eq!(all.len(), folder.files as usize);
    assert!(entry.parts.range_reverse(b"", None).eq(all.into_iter().rev()));
    entry.save("hset").map(|()| added)
}

/// UNFILE key name [name ...] -- like HDEL.
#[command(write)]
fn unfile(store: &mut Store, key: Key, names: Vec<Value>) -> Result<u32> {
    let mut entry = FOLDER.edit(store, &key)?;
    names.iter().for_each(|name| entry.parts.remove(name));
    let files = entry.parts.range_reverse(b"", None).count() as u32;
    let removed = entry.value.as_ref().map_or(0, |folder| folder.files) - files;
    if removed > 0 {
        entry.value = (files > 0).then_some(Folder { files });
        entry.save("hdel")?;
    }
    Ok(removed)
}

/// LIST key start [end] -- the names and texts in a range.
#[command(read)]
fn list(store: &View, key: Key, start: Value, end: Option<Value>) -> Result<Vec<(Vec<u8>, Vec<u8>)>> {
    let end = end.as_ref().map(|end| &end[..]);
    let Some((_, parts)) = FOLDER.read(store, &key)? else { return Ok(Vec::new()) };
    let files = Vec::from_iter(parts.range(&start, end));
    assert!(parts.range_reverse(&start, end).eq(files.iter().cloned().rev()));
    Ok(files)
}

/// STRAY key undeclared|write|read -- uses a type that is not among `key_types`.
#[command(write)]
fn stray(store: &mut Store, key: Key, how: String) -> Result<()> {
    let other_fields = KeyType::<i32>::new("folder", 300);
    match how.as_str() {
        "undeclared" => KeyType::new("stray", 1).put(store, &key, &1_u8, ""),
        "write" => other_fields.put(store, &key, &1, ""),
        _ => other_fields.get(store, &key).map(drop),
    }
}
