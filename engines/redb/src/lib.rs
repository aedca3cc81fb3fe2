//! The commands of `kv` on [redb], an embedded database that knows nothing of Outboard.
//!
//! redb keeps its data in a file. Here, the blocks of this file are records of the node's tables:
//! table 0 has a block of 4 KiB under its number, and table 1 the length of the file. All records
//! of the commands are in one table of redb, under the number of their own table and their key.
//!
//! Each command opens the database anew, so that all nodes write the same blocks. A node that has
//! kept the database open since an earlier command would reuse free blocks in another order than
//! one that has just started.
//!
//! [redb]: https://www.redb.org

mod blocks;
mod records;

outboard_sdk::engine! {
    name: "redb",
    version: "0.3.3",
    layout: "redb/1",
    storage: STORAGE,
    reports_keys: true,
    commands: kv_commands::COMMANDS,
}

const STORAGE: outboard_sdk::Storage = outboard_sdk::Storage {
    layout: outboard_sdk::Layout { name: "kv", number: 1 },
    read: records::read,
    write: records::write,
    list: records::list,
};
