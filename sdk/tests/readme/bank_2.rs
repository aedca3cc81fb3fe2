//! The example in `host/docs/engines/conversions.md`.

use outboard_sdk::{Converted, Pieces, Result, Row, Rows, Store, View, command};

outboard_sdk::engine! {
    name: "bank", version: "0.2.0", layout: "bank/2",
    tables: {
        /// In both layouts. No rule names it, so it is copied.
        ENTRIES: Rows<Entry> = 1,
        BALANCES: Rows<Balance> = 2,
        NAMES: Rows<Name> = 3,
        LAST_BOOKED: Rows<LastBooked> = 4,
    },
    converts: ["bank/1" => {
        forward: { ACCOUNTS => rows(split_account) },
        back: { [BALANCES, NAMES] => merge(ACCOUNTS, merge_account), LAST_BOOKED => dropped },
    }],
    commands: [open, book, account],
}

/// Only `bank/1` has this table, so a number stands for it.
const ACCOUNTS: u32 = 0;

fn split_account(Account { id, name, balance }: Account, converted: &mut Converted) -> Result<()> {
    converted.put_row(BALANCES, &Balance { id, balance })?;
    converted.put_row(NAMES, &Name { id, name })
}

fn merge_account(pieces: &Pieces, converted: &mut Converted) -> Result<()> {
    let balance = pieces.row(BALANCES)?.map_or(0, |row| row.balance);
    let name = pieces.row(NAMES)?.map(|row| row.name).unwrap_or_default();
    converted.put_row(ACCOUNTS, &Account { id: pieces.typed_key()?, name, balance })
}

#[derive(Row)]
struct Account {
    #[key]
    id: u64,
    #[index]
    name: String,
    balance: i64,
}

#[derive(Row)]
struct Entry {
    #[key]
    account: u64,
    #[key]
    index: u64,
    amount: i64,
}

#[derive(Row)]
struct Balance {
    #[key]
    id: u64,
    balance: i64,
}

#[derive(Row)]
struct Name {
    #[key]
    id: u64,
    #[index]
    name: String,
}

#[derive(Row)]
struct LastBooked {
    #[key]
    id: u64,
    #[index]
    time_ms: u64,
}

/// OPEN account name -- names an account.
#[command(write)]
fn open(store: &mut Store, id: u64, name: String) -> Result<()> {
    NAMES.put(store, &Name { id, name })
}

/// BOOK account amount -- adds an entry and returns the new balance.
#[command(write)]
fn book(store: &mut Store, id: u64, amount: i64) -> Result<i64> {
    let balance = BALANCES.get(store, id).map_or(0, |row| row.balance) + amount;
    BALANCES.put(store, &Balance { id, balance })?;
    ENTRIES.put(store, &Entry { account: id, index: store.moment().index, amount })?;
    LAST_BOOKED.put(store, &LastBooked { id, time_ms: store.now_ms() })?;
    Ok(balance)
}

/// ACCOUNT account -- describes an account.
#[command(read)]
fn account(store: &View, id: u64) -> Result<String> {
    let name = NAMES.get(store, id).map(|row| row.name).unwrap_or_default();
    let balance = BALANCES.get(store, id).map_or(0, |row| row.balance);
    Ok(format!("{name}: {balance} after {} entries", ENTRIES.range(store, id).count()))
}
