//! The engine that the example in `sdk/CONVERSIONS.md` replaces.

use outboard_sdk::{Key, Result, Store, Table, TableValue, View, command};

outboard_sdk::engine! { name: "ledger", version: "0.1.0", layout: "ledger/1", commands: [open, book, account] }

/// Account -> its balance (8 bytes), then its name.
const ACCOUNTS: Table<Account> = Table::new(0);
/// Account and log index -> amount.
const ENTRIES: Table<i64> = Table::new(1);

struct Account {
    balance: i64,
    name: String,
}

impl TableValue for Account {
    fn pack(&self) -> Vec<u8> {
        [&self.balance.to_le_bytes(), self.name.as_bytes()].concat()
    }

    fn unpack(bytes: Vec<u8>) -> Option<Account> {
        let (balance, name) = bytes.split_first_chunk()?;
        Some(Account { balance: i64::from_le_bytes(*balance), name: String::unpack(name.to_vec())? })
    }
}

/// OPEN account name -- creates an account.
#[command(write)]
fn open(store: &mut Store, key: Key, name: String) -> Result<()> {
    ACCOUNTS.put(store, &key, &Account { balance: 0, name });
    Ok(())
}

/// BOOK account amount -- adds an entry and returns the new balance.
#[command(write)]
fn book(store: &mut Store, key: Key, amount: i64) -> Result<i64> {
    let mut account = ACCOUNTS.get(store, &key)?.ok_or("ERR no such account")?;
    account.balance += amount;
    ACCOUNTS.put(store, &key, &account);
    ENTRIES.put(store, &[&key[..], b"/", &store.moment().index.to_be_bytes()].concat(), &amount);
    Ok(account.balance)
}

/// ACCOUNT account -- describes an account.
#[command(read)]
fn account(store: &View, key: Key) -> Result<String> {
    let Account { balance, name } = ACCOUNTS.get(store, &key)?.ok_or("ERR no such account")?;
    let entries = store.prefixed(ENTRIES.number(), &[&key[..], b"/"].concat()).count();
    Ok(format!("{name}: {balance} after {entries} entries"))
}
