//! Descriptions of the tables of an engine: their names, numbers, fields and indexes.
//!
//! An engine exports its [`Description`] as text, and the cluster keeps it with the data. With it,
//! nodes, the command line and the SDK's tests decode rows, and decide with the same code whether
//! another engine would lose or misread them.
//!
//! Nodes use this crate while they apply the log. So a change of what it accepts, refuses or writes
//! needs a new format level.
//!
//! # The text
//!
//! ```text
//! part shop 0
//! rows ORDERS 0 81a3cfc5 #id:u64 customer:string note:option<string> priority:u8=03
//! index by_customer customer
//! unique by_note note?
//! counter ORDER_IDS 1
//! values VISITS 2 i64
//! converts shop/1 shop/2 copies
//! rule 0 keeps id customer
//! ```
//!
//! | line | meaning |
//! | --- | --- |
//! | `part NAME FIRST` | begins the tables of a layout. A base has `FIRST` 0, and an extension the first number of its range. The numbers below count from there |
//! | `commands NAME…` | the commands that an extension adds |
//! | `categories COMMAND NAME…` | the ACL categories of a command. A cluster does not keep this line |
//! | `trigger KEY FUNCTION REVISION TABLE…` | a [`Trigger`] and its derived tables. The short form has `v` and the extension's version as its revision |
//! | `derives START END`, `definitions NAME NUMBER` | tables of the extension that the trigger above derives, and the table that defines its named watches |
//! | `triggers KEY…` | the triggers of an engine of contract 0.5. A cluster does not keep this line |
//! | `keytype NAME ENCODING HASH HOW TYPE` | a [`KeyForm`] that the extension reads: the `current` one first, then those with a `checked` or `unchecked` conversion. `TYPE` can be `raw` |
//! | `keyshape NAME STORED ENCODING SHAPE` | the extension also reads other shapes of that encoding, and converts keys for other engines. It writes the type under the name `STORED`. `SHAPE` is `TYPE` with earlier names and defaults |
//! | `module NAME VERSION LISTED NUMBER` | the extension is a [`Module`], which Redis clients see under the last two words |
//! | `rows NAME NUMBER HASH FIELD…` | `#` marks the fields of the key, and `=` precedes a default, encoded and in hexadecimal |
//! | `index NAME FIELD…`, `unique …` | an index of the rows above. It omits rows in which a field with `?` is none |
//! | `counter NAME NUMBER` | a table that hands out ids |
//! | `values NAME NUMBER TYPE` | keys are bytes, and values are `i64`, `u64`, `u32`, `f64`, `bytes`, `string`, `unit` or `custom` |
//! | `renamed NUMBER OLD NEW` | a field, member or variant in the rows of that table has got another name |
//! | `left` | no engine uses the table above at present |
//! | `converts SOURCE TARGET OTHERS` | a conversion, and what it does with tables that have no rule: `copies` or `other` |
//! | `rule NUMBER ACTION FIELD…` | `copies` the table, `keeps` each row in it, or does something `other`; with the fields of the rows that it takes, if it has a type for them |
//!
//! [`Type`] describes the notation of types, and `outboard_sdk::rows` the stored format.

mod description;
mod difference;
mod encoding;
mod infer;
mod key_form;
mod key_types;
#[doc(hidden)]
pub mod keys;
#[doc(hidden)]
pub mod misuse;
mod module;
mod notes;
mod passage;
mod plan;
mod progress;
mod rename;
mod reshape;
mod sample;
mod text;
mod triggers;
mod types;
mod value;

pub use description::{Action, Converts, Description, Field, Index, Part, Rows, Rule, Shape, Table, ValueType};
pub use description::{INDEX_TABLES, RANGE_TABLES, first_of, range_of};
pub use difference::Spot;
pub use encoding::{Encoding, Record};
pub use key_form::KeyForm;
pub use key_types::{KeyFate, KeyFinding};
pub use module::Module;
pub use passage::{Passage, Route};
pub use plan::{Extension, Finding, Plan, Stock, Upgrade};
pub use progress::WatchProgress;
pub use sample::{Difference, Sample};
pub use text::{DESCRIPTION_BYTES_MAX, Malformed};
pub use triggers::{DERIVED_TABLES, LastSwitch, Trigger, TriggerKind, TriggerRecords};
pub use types::{Member, Type};
pub use value::Value;
