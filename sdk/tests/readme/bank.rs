//! The engine that the example in `host/docs/engines/conversions.md` replaces.

use outboard_sdk::{Result, Row, Rows, Store, View, command};

outboard_sdk::engine! {
    name: "bank", version: "0.1.0", layout: "bank/1",
    tables: { ACCOUNTS: Rows<Account> = 0, ENTRIES: Rows<Entry> = 1 },
    commands: [open, book, account],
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

/// OPEN account name -- creates an account.
#[command(write)]
fn open(store: &mut Store, id: u64, name: String) -> Result<()> {
    ACCOUNTS.put(store, &Account { id, name, balance: 0 })
}

/// BOOK account amount -- adds an entry and returns the new balance.
#[command(write)]
fn book(store: &mut Store, id: u64, amount: i64) -> Result<i64> {
    let mut account = ACCOUNTS.get(store, id).ok_or("ERR no such account")?;
    account.balance += amount;
    ACCOUNTS.put(store, &account)?;
    ENTRIES.put(store, &Entry { account: id, index: store.moment().index, amount })?;
    Ok(account.balance)
}

/// ACCOUNT account -- describes an account.
#[command(read)]
fn account(store: &View, id: u64) -> Result<String> {
    let Account { name, balance, .. } = ACCOUNTS.get(store, id).ok_or("ERR no such account")?;
    Ok(format!("{name}: {balance} after {} entries", ENTRIES.range(store, id).count()))
}
