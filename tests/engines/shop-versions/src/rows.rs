//! The rows of the shop's versions, and how its commands fill and show any table.

use outboard_sdk::{Converted, Counter, Field, Pieces, Result, Row, Rows, Store, Table, TableValue, View};

#[derive(Field, Debug)]
pub(crate) enum State {
    New,
}

#[derive(Field, Debug)]
pub(crate) enum MoreStates {
    New,
    Refunded,
}

#[derive(Row)]
pub(crate) struct Order {
    #[key]
    id: u64,
    total: i32,
    state: State,
}

#[derive(Row)]
pub(crate) struct Extended {
    #[key]
    id: u64,
    note: Option<String>,
    #[index]
    total: i32,
    state: MoreStates,
    #[added(default = 3)]
    priority: u8,
}

#[derive(Row)]
pub(crate) struct Noted {
    #[key]
    id: u64,
    total: i32,
    state: State,
    #[index]
    note: Option<String>,
}

#[derive(Row)]
pub(crate) struct Unique {
    #[key]
    id: u64,
    #[unique]
    total: i32,
    state: State,
}

#[derive(Row)]
pub(crate) struct Without {
    #[key]
    id: u64,
    total: i32,
}

#[derive(Row)]
pub(crate) struct Wide {
    #[key]
    id: u64,
    total: i64,
    state: State,
}

pub(crate) fn widen(Order { id, total, state }: Order) -> Wide {
    Wide { id, total: total.into(), state }
}

/// The mistake: a large total wraps around.
pub(crate) fn narrow(Wide { id, total, state }: Wide) -> Order {
    Order { id, total: total as i32, state }
}

#[derive(Field)]
pub(crate) enum RelabeledState {
    #[renamed_from("New")]
    Fresh,
}

#[derive(Row)]
pub(crate) struct Relabeled {
    #[key]
    id: u64,
    state: RelabeledState,
    #[renamed_from("total")]
    #[index]
    amount: i32,
}

/// The mistake: nothing says that `amount` is `total`.
#[derive(Row)]
pub(crate) struct Mislabeled {
    #[key]
    id: u64,
    amount: i32,
    state: State,
}

#[derive(Field)]
pub(crate) struct Bill {
    amount: i64,
    paid: i64,
}

#[derive(Row)]
pub(crate) struct Billed {
    #[key]
    id: u64,
    bill: Bill,
}

pub(crate) fn bill(Order { id, total, .. }: Order) -> Billed {
    Billed { id, bill: Bill { amount: total.into(), paid: 0 } }
}

/// The mistake: a large amount stops at the limit.
pub(crate) fn unbill(Billed { id, bill }: Billed) -> Order {
    Order { id, total: bill.amount.min(i32::MAX.into()) as i32, state: State::New }
}

#[derive(Row)]
pub(crate) struct Bare {
    #[key]
    id: u64,
    state: State,
}

#[derive(Row)]
pub(crate) struct Sum {
    #[key]
    id: u64,
    cents: i64,
    paid: i64,
}

pub(crate) fn strip(Order { id, state, .. }: Order) -> Bare {
    Bare { id, state }
}

pub(crate) fn divide(Order { id, total, state }: Order, converted: &mut Converted) -> Result<()> {
    converted.put_row(4, &Sum { id, cents: total.into(), paid: 0 })?;
    converted.put_row(0, &Bare { id, state })
}

/// The mistake of [`narrow`].
pub(crate) fn join(pieces: &Pieces, converted: &mut Converted) -> Result<()> {
    let total = pieces.row::<Sum>(4)?.map_or(0, |sum| sum.cents as i32);
    converted.put_row(0, &Order { id: pieces.typed_key()?, total, state: State::New })
}

pub(crate) trait Sample {
    fn add(&self, store: &mut Store, id: u64, number: i64) -> Result<()>;
    fn show(&self, view: &View) -> String;
}

macro_rules! samples {
    ($($row:ident |$id:ident, $number:ident| $made:tt |$table:ident, $view:ident| $listed:expr, |$it:ident| $shown:expr;)*) => {$(
        impl Sample for Rows<$row> {
            fn add(&self, store: &mut Store, $id: u64, $number: i64) -> Result<()> {
                self.insert(store, &$row $made)
            }

            fn show(&self, $view: &View) -> String {
                let $table = self;
                $listed.map(|$it| format!("{}:{}", $it.id, $shown)).collect::<Vec<_>>().join(",")
            }
        }
    )*};
}

samples! {
    Order |id, total| { id, total: total as i32, state: State::New } |rows, view| rows.range(view, ..), |it| it.total;
    Without |id, total| { id, total: total as i32 } |rows, view| rows.range(view, ..), |it| it.total;
    Wide |id, total| { id, total, state: State::New } |rows, view| rows.range(view, ..), |it| it.total;
    Relabeled |id, total| { id, amount: total as i32, state: RelabeledState::Fresh }
        |rows, view| rows.by_amount(view, ..), |it| it.amount;
    Mislabeled |id, total| { id, amount: total as i32, state: State::New } |rows, view| rows.range(view, ..), |it| it.amount;
    Billed |id, amount| { id, bill: Bill { amount, paid: amount % 10 } } |rows, view| rows.range(view, ..), |it| it.bill.amount;
    Bare |id, _total| { id, state: State::New } |rows, view| rows.range(view, ..), |it| "-";
    Sum |id, cents| { id, cents, paid: cents % 10 } |rows, view| rows.range(view, ..), |it| it.cents;
    Unique |id, total| { id, total: total as i32, state: State::New } |rows, view| rows.by_total(view, ..), |it| it.total;
    Noted |id, total| { id, total: total as i32, state: State::New, note: Some("new".to_owned()) }
        |rows, view| rows.by_note(view, ..), |it| it.note.as_deref().unwrap_or("-");
    Extended |id, total| {
        id,
        note: Some("new".to_owned()),
        total: total as i32,
        state: if total < 0 { MoreStates::Refunded } else { MoreStates::New },
        priority: 1,
    } |rows, view| rows.by_total(view, ..), |it| format!("{}/{}/{}", it.total, it.note.as_deref().unwrap_or("-"), it.priority);
}

impl Sample for Counter {
    fn add(&self, _: &mut Store, _: u64, _: i64) -> Result<()> {
        Ok(())
    }

    fn show(&self, view: &View) -> String {
        self.last(view).to_string()
    }
}

impl<T: TableValue + TryFrom<i64> + ToString> Sample for Table<T> {
    fn add(&self, store: &mut Store, _: u64, number: i64) -> Result<()> {
        self.put(store, b"ana", &T::try_from(number).map_err(|_| "ERR out of range")?);
        Ok(())
    }

    fn show(&self, view: &View) -> String {
        self.get(view, b"ana").ok().flatten().map(|value| value.to_string()).unwrap_or_default()
    }
}
