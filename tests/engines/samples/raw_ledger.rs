//! `engines/examples/ledger` on raw tables, written for low fuel: it reads and writes no record that
//! it can do without, and decodes only what it needs.

use outboard_sdk::reply::{Encoded, write_array_header, write_bytes};
use outboard_sdk::{Args, ArgumentSpec, Error, FromArgs, Key, Reply, Result, Store, View, command};

outboard_sdk::engine! {
    name: "raw-ledger", version: "1.0.0", layout: "raw-ledger/1",
    commands: [open, transfer, account, accounts, payments],
}

/// Name -> balance (8 bytes), overdraft (4), owner.
const ACCOUNTS: u32 = 0;
/// Length of the owner (2), owner, name -> nothing.
const BY_OWNER: u32 = 1;
/// Id -> amount (4), lengths of payer and payee (2 each), both, and 1 and the reference if any.
const TRANSFERS: u32 = 2;
/// Length of the payer (2), payer, id -> nothing.
const BY_PAYER: u32 = 3;
/// Reference -> id.
const REFERENCES: u32 = 4;
const LAST_ID: u32 = 5;

const NO_ACCOUNT: Error = Error::constant("ERR no such account");
const PAGE_ROWS: u32 = 20;

struct Overdraft(u32);

impl FromArgs for Overdraft {
    const SPEC: ArgumentSpec = ArgumentSpec::OPTIONS;

    fn from_args(args: &mut Args) -> Result<Overdraft> {
        match args.keyword().as_deref() {
            None => Ok(Overdraft(0)),
            Some(b"OVERDRAFT") => args.option().map(Overdraft),
            Some(_) => Err(Error::SYNTAX),
        }
    }
}

fn at<const N: usize>(bytes: &[u8], start: usize) -> [u8; N] {
    *bytes[start..].first_chunk().expect("a complete record")
}

fn length(bytes: &[u8]) -> [u8; 2] {
    (bytes.len() as u16).to_le_bytes()
}

fn entry(first: &[u8], second: &[u8]) -> Vec<u8> {
    [&length(first), first, second].concat()
}

/// OPEN account owner [OVERDRAFT amount] -- opens an account.
#[command(write)]
fn open(store: &mut Store, name: Key, owner: String, overdraft: Overdraft) -> Result<()> {
    if store.get(ACCOUNTS, &name).is_some() {
        return Err("EXISTS another account has this name".into());
    }
    store.put(ACCOUNTS, &name, &[&[0; 8][..], &overdraft.0.to_le_bytes(), owner.as_bytes()].concat());
    store.put(BY_OWNER, &entry(owner.as_bytes(), &name), b"");
    Ok(())
}

/// TRANSFER payer payee amount [reference] -- moves money.
#[command(write)]
fn transfer(store: &mut Store, payer: Key, payee: Key, amount: u32, reference: Option<String>) -> Result<u64> {
    book(store, &payer, -i64::from(amount))?;
    book(store, &payee, i64::from(amount))?;
    let id = store.get(LAST_ID, b"").map_or(0, |last| u64::from_be_bytes(at(&last, 0))) + 1;
    let key = id.to_be_bytes();
    store.put(LAST_ID, b"", &key);
    let (flag, text) = reference.as_ref().map_or((&[][..], &[][..]), |text| (&[1], text.as_bytes()));
    if reference.is_some() {
        if store.get(REFERENCES, text).is_some() {
            return Err("EXISTS another transfer has this reference".into());
        }
        store.put(REFERENCES, text, &key);
    }
    let value = [&amount.to_le_bytes()[..], &length(&payer), &length(&payee), &payer, &payee, flag, text].concat();
    store.put(TRANSFERS, &key, &value);
    store.put(BY_PAYER, &entry(&payer, &key), b"");
    Ok(id)
}

fn book(store: &mut Store, name: &[u8], amount: i64) -> Result<()> {
    let mut account = store.get(ACCOUNTS, name).ok_or(NO_ACCOUNT)?;
    let balance = i64::from_le_bytes(at(&account, 0)).checked_add(amount).ok_or(Error::OVERFLOW)?;
    if balance < -i64::from(u32::from_le_bytes(at(&account, 8))) {
        return Err("FUNDS the balance is too low".into());
    }
    account[..8].copy_from_slice(&balance.to_le_bytes());
    store.put(ACCOUNTS, name, &account);
    Ok(())
}

fn write_account(store: &View, name: &[u8], out: &mut Vec<u8>) -> Result<()> {
    let account = store.get(ACCOUNTS, name).ok_or(NO_ACCOUNT)?;
    out.extend_from_slice(b"%4\r\n$4\r\nname\r\n");
    write_bytes(out, name);
    out.extend_from_slice(b"$5\r\nowner\r\n");
    write_bytes(out, &account[12..]);
    out.extend_from_slice(b"$7\r\nbalance\r\n");
    i64::from_le_bytes(at(&account, 0)).write(out);
    out.extend_from_slice(b"$9\r\noverdraft\r\n");
    u32::from_le_bytes(at(&account, 8)).write(out);
    Ok(())
}

/// ACCOUNT account -- describes an account.
#[command(read)]
fn account(store: &View, name: Key) -> Result<Encoded> {
    let mut out = Vec::with_capacity(128);
    write_account(store, &name, &mut out)?;
    Ok(Encoded(out))
}

/// ACCOUNTS owner [first] -- up to 20 accounts of an owner, by name.
#[command(read)]
fn accounts(store: &View, owner: &str, first: Option<Key>) -> Result<Encoded> {
    let start = entry(owner.as_bytes(), &first.unwrap_or_default());
    let mut end = start[..2 + owner.len()].to_vec();
    // UTF-8 has no byte 255.
    end[1 + owner.len()] += 1;
    let page = store.scan(BY_OWNER, &start, Some(&end), PAGE_ROWS);
    let mut out = Vec::with_capacity(128 * page.len() + 8);
    write_array_header(&mut out, page.len());
    for (key, _) in &page {
        write_account(store, &key[end.len()..], &mut out)?;
    }
    Ok(Encoded(out))
}

/// PAYMENTS account [before] -- the last 20 transfers from an account, or those before an id.
#[command(read)]
fn payments(store: &View, payer: Key, before: Option<u64>) -> Result<Encoded> {
    let end = entry(&payer, &before.unwrap_or(u64::MAX).to_be_bytes());
    let start = &end[..2 + payer.len()];
    let page = store.scan_reverse(BY_PAYER, start, Some(&end), PAGE_ROWS);
    let mut out = Vec::with_capacity(160 * page.len() + 8);
    write_array_header(&mut out, page.len());
    for (key, _) in &page {
        let transfer = store.get(TRANSFERS, &key[start.len()..]).expect("an entry has a transfer");
        let (payee, rest) = transfer[8 + payer.len()..].split_at(u16::from_le_bytes(at(&transfer, 6)).into());
        out.extend_from_slice(b"%5\r\n$2\r\nid\r\n");
        u64::from_be_bytes(at(key, start.len())).write(&mut out);
        out.extend_from_slice(b"$5\r\npayer\r\n");
        write_bytes(&mut out, &payer);
        out.extend_from_slice(b"$5\r\npayee\r\n");
        write_bytes(&mut out, payee);
        out.extend_from_slice(b"$6\r\namount\r\n");
        u32::from_le_bytes(at(&transfer, 0)).write(&mut out);
        out.extend_from_slice(b"$9\r\nreference\r\n");
        rest.get(1..).write(&mut out);
    }
    Ok(Encoded(out))
}
