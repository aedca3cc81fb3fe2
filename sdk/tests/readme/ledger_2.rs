use outboard_sdk::{Converted, Key, Pieces, Record, Result, Store, Table, View, command};

outboard_sdk::engine! {
    name: "ledger",
    version: "0.2.0",
    layout: "ledger/2",
    converts: ["ledger/1" => {
        forward: { ACCOUNTS => split_account },
        back: { [BALANCES, NAMES] => merge(ACCOUNTS, merge_account), LAST_BOOKED => dropped },
    }],
    commands: [open, book, account],
}

/// Only in `ledger/1`: account -> its balance (8 bytes), then its name.
const ACCOUNTS: u32 = 0;
/// In both layouts: account and log index -> amount. No rule names it, so it is copied.
const ENTRIES: Table<i64> = Table::new(1);
/// Only in `ledger/2`: account -> its balance, its name, and the time of its last entry.
const BALANCES: Table<i64> = Table::new(2);
const NAMES: Table<String> = Table::new(3);
const LAST_BOOKED: Table<u64> = Table::new(4);

fn split_account(account: Record, converted: &mut Converted) -> Result<()> {
    let (balance, name) = account.value.split_at(8);
    converted.put(BALANCES.number(), account.key.clone(), balance);
    converted.put(NAMES.number(), account.key, name);
    Ok(())
}

fn merge_account(pieces: &Pieces, converted: &mut Converted) -> Result<()> {
    let balance = pieces.get(&BALANCES)?.unwrap_or(0);
    let name = pieces.get(&NAMES)?.unwrap_or_default();
    converted.put(ACCOUNTS, pieces.key(), [&balance.to_le_bytes(), name.as_bytes()].concat());
    Ok(())
}

/// BOOK account amount -- adds an entry and returns the new balance.
#[command(write)]
fn book(store: &mut Store, account: Key, amount: i64) -> Result<i64> {
    let balance = BALANCES.get(store, &account)?.unwrap_or(0) + amount;
    BALANCES.put(store, &account, &balance);
    ENTRIES.put(store, &[&account[..], b"/", &store.moment().index.to_be_bytes()].concat(), &amount);
    LAST_BOOKED.put(store, &account, &store.now_ms());
    Ok(balance)
}

/// OPEN account name -- names an account.
#[command(write)]
fn open(store: &mut Store, account: Key, name: String) -> Result<()> {
    NAMES.put(store, &account, &name);
    Ok(())
}

/// ACCOUNT account -- describes an account.
#[command(read)]
fn account(store: &View, key: Key) -> Result<String> {
    let (name, balance) = (NAMES.get(store, &key)?.unwrap_or_default(), BALANCES.get(store, &key)?.unwrap_or(0));
    let entries = store.prefixed(ENTRIES.number(), &[&key[..], b"/"].concat()).count();
    Ok(format!("{name}: {balance} after {entries} entries"))
}
