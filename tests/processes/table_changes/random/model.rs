//! All that a cluster has acknowledged, and its comparison with what the cluster has.

use super::declaration::{Carrier, Declaration, Declared, Meaning};
use super::dice::Dice;
use outboard_client::{Client, Reply};
use outboard_tables::{INDEX_TABLES, Record};
use std::collections::BTreeMap;

/// The name under which an operator gives up timers.
pub(super) const TIMERS: &str = "pending-timers";

#[derive(Clone)]
pub(super) struct Model {
    pub(super) running: Declaration,
    /// The rows by the id of their table and their key, also in tables that a rollback has left.
    pub(super) rows: BTreeMap<(u64, u8), Meaning>,
    /// The words of each timer by its name.
    pub(super) timers: BTreeMap<String, Vec<String>>,
}

impl Model {
    /// The same values under another declaration, and what that loses.
    pub(super) fn carried(&self, to: &Declaration, is_rollback: bool) -> (Model, Carrier) {
        let mut carrier = Carrier { is_converted: to.layout != self.running.layout, ..Carrier::default() };
        let mut rows = BTreeMap::new();
        for (place @ (table, _), row) in &self.rows {
            match (self.running.with_id(*table), to.with_id(*table)) {
                (Some(from), same) if same.is_some() || !is_rollback => {
                    let carried = same.and_then(|to| carrier.carry(&from.name, row, &from.kind, &to.kind));
                    carrier.lost.extend(carried.is_none().then(|| from.name.clone()));
                    rows.extend(carried.map(|row| (*place, row)));
                }
                _ => drop(rows.insert(*place, row.clone())),
            }
        }
        carrier.lost.extend(self.timers.values().any(|words| !to.can_run(words)).then(|| TIMERS.to_owned()));
        (Model { running: to.clone(), rows, timers: self.timers.clone() }, carrier)
    }

    /// Writes a row of each table or empties it, and schedules or cancels a timer.
    pub(super) async fn write(&mut self, client: &Client, dice: &mut Dice) {
        for table in &self.running.tables.clone() {
            if dice.one_in(5) {
                self.empty(client, table).await;
                continue;
            }
            let (key, row) = (dice.below(5) as u8, dice.value(&table.kind));
            let records = |row| self.running.records(table, key, row).expect("the row has this type");
            replace(client, self.rows.get(&(table.id, key)).map(records).unwrap_or_default(), records(&row)).await;
            self.rows.insert((table.id, key), row);
        }
        let (name, (command, count)) = (format!("timer{}", dice.below(2)), self.running.timer);
        let mut words: Vec<String> = (0..count).map(|_| dice.below(99).to_string()).collect();
        if dice.one_in(2) {
            words.clear()
        } else {
            words.insert(0, command.to_owned())
        }
        client.command(["LATER".to_owned(), name.clone()].iter().chain(&words)).await.expect("the write succeeds");
        if words.is_empty() {
            self.timers.remove(&name)
        } else {
            self.timers.insert(name, words)
        };
    }

    pub(super) async fn empty(&mut self, client: &Client, table: &Declared) {
        replace(client, self.stored(client, table).await, Vec::new()).await;
        self.rows.retain(|(id, _), _| *id != table.id);
    }

    /// The records that the cluster has in a table and its indexes.
    pub(super) async fn stored(&self, client: &Client, table: &Declared) -> Vec<Record> {
        let mut found = Vec::new();
        for number in [0, INDEX_TABLES].map(|shift| self.running.first() + table.number + shift) {
            let Ok(Reply::Array(words)) = client.command(["LIST", &number.to_string()]).await else { panic!("a list") };
            let bytes = |word: &Reply| if let Reply::Bytes(bytes) = word { bytes.to_vec() } else { panic!("{word:?}") };
            found.extend(words.chunks(2).map(|pair| (number, bytes(&pair[0]), bytes(&pair[1]))));
        }
        found
    }

    pub(super) async fn assert_rows(&self, client: &Client) {
        for table in &self.running.tables {
            let rows = self.rows.iter().filter(|((id, _), _)| *id == table.id);
            let records = |key, row| {
                self.running.records(table, key, row).unwrap_or_else(|| panic!("{} cannot hold {row:?}", table.name))
            };
            let mut expected: Vec<Record> = rows.flat_map(|((_, key), row)| records(*key, row)).collect();
            expected.sort();
            assert_eq!(self.stored(client, table).await, expected, "{}", table.name);
        }
    }
}

async fn replace(client: &Client, old: Vec<Record>, new: Vec<Record>) {
    let removals = old.into_iter().map(|(table, key, _)| vec![b"REMOVE".to_vec(), table.to_string().into(), key]);
    let puts = new.into_iter().map(|(table, key, value)| vec![b"PUT".to_vec(), table.to_string().into(), key, value]);
    let commands: Vec<_> = removals.chain(puts).collect();
    if !commands.is_empty() {
        commands
            .iter()
            .fold(client.transaction(), |all, command| all.command(command))
            .send()
            .await
            .expect("the write succeeds");
    }
}
