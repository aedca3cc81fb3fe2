//! The rows of the shop's versions, and how its commands fill and show any table.

use outboard_sdk::{Counter, Field, Result, Row, Rows, Store, Table, TableValue, View};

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
