//! Versions of a module with the key type `item`. Each stores what it can of an [`Item`].

use std::collections::BTreeMap;

use outboard_sdk::extension::key_types::Definition;
use outboard_sdk::{Field, Set, View};
use redis_commands::{KeyType, OldEncoding};

/// The fields of a value by name. They are `count`, `state`, `tags`, and in some versions `note`
/// and `limit`. A tag is a number, which some versions follow with `/` and a weight.
pub type Item = BTreeMap<String, String>;

/// Reads `count=1 state=Open`.
pub fn item(text: &str) -> Item {
    let pairs = text.split_whitespace().map(|pair| pair.split_once('=').expect("a name and a value"));
    pairs.map(|(name, value)| (name.to_owned(), value.to_owned())).collect()
}

pub fn text(item: &Item) -> String {
    item.iter().map(|(name, value)| format!("{name}={value}")).collect::<Vec<_>>().join(" ")
}

/// A field as a test writes it.
trait Text {
    fn read(text: &str) -> Self;
    fn show(&self) -> String;
}

macro_rules! numbers {
    ($($number:ty)*) => {$(
        impl Text for $number {
            fn read(text: &str) -> $number {
                text.parse().unwrap_or_default()
            }

            fn show(&self) -> String {
                self.to_string()
            }
        }
    )*};
}
numbers!(u32 u64);

impl Text for Option<String> {
    fn read(text: &str) -> Option<String> {
        // A long note is written as its length.
        let long = text.parse().ok().map(|length| "x".repeat(length));
        long.or_else(|| Some(text.to_owned()).filter(|text| !text.is_empty()))
    }

    fn show(&self) -> String {
        self.as_ref().map_or(String::new(), |text| if text.len() > 99 { text.len().to_string() } else { text.clone() })
    }
}

impl<T: Text + Ord> Text for Set<T> {
    fn read(text: &str) -> Set<T> {
        text.split_terminator(',').map(T::read).collect()
    }

    fn show(&self) -> String {
        let sorted: Set<String> = self.iter().map(T::show).collect();
        Vec::from_iter(sorted).join(",")
    }
}

macro_rules! states {
    ($($name:ident { $($variant:ident),* })*) => {$(
        #[derive(Field, Debug)]
        pub enum $name {
            $($variant),*
        }

        impl Text for $name {
            fn read(text: &str) -> $name {
                [$($name::$variant),*].into_iter().find(|it| it.show() == text).unwrap_or($name::Open)
            }

            fn show(&self) -> String {
                format!("{self:?}")
            }
        }
    )*};
}
states!(TwoStates { Open, Held } ThreeStates { Open, Held, Gone });

#[derive(Field, PartialEq, Eq, PartialOrd, Ord)]
pub struct Tag {
    number: u32,
}

#[derive(Field, PartialEq, Eq, PartialOrd, Ord)]
pub struct WeightedTag {
    weight: Option<u32>,
    number: u32,
}

impl Text for Tag {
    fn read(text: &str) -> Tag {
        Tag { number: Text::read(text) }
    }

    fn show(&self) -> String {
        self.number.show()
    }
}

impl Text for WeightedTag {
    fn read(text: &str) -> WeightedTag {
        let (number, weight) = text.split_once('/').unwrap_or((text, ""));
        WeightedTag { number: Text::read(number), weight: weight.parse().ok() }
    }

    fn show(&self) -> String {
        self.weight.map_or(self.number.show(), |weight| format!("{}/{weight}", self.number))
    }
}

/// Declares values. Each field is followed by its name in an [`Item`].
macro_rules! values {
    ($($name:ident { $($(#[$mark:meta])* $field:ident as $shown:literal: $kind:ty),* $(,)? })*) => {$(
        #[derive(Field)]
        pub struct $name {
            $($(#[$mark])* $field: $kind),*
        }

        impl $name {
            fn of(item: &Item) -> $name {
                $name { $($field: Text::read(item.get($shown).map_or("", |text| text))),* }
            }

            fn item(&self) -> Item {
                [$(($shown.to_owned(), self.$field.show())),*].into()
            }
        }
    )*};
}

values! {
    Plain { count as "count": u32, state as "state": TwoStates, tags as "tags": Set<Tag> }
    Reordered { tags as "tags": Set<Tag>, count as "count": u32, state as "state": TwoStates }
    Noted {
        count as "count": u32,
        note as "note": Option<String>,
        state as "state": TwoStates,
        tags as "tags": Set<Tag>,
    }
    Rich {
        #[added(default = 3)] limit as "limit": u32,
        tags as "tags": Set<WeightedTag>,
        #[renamed_from("count")] total as "count": u32,
        state as "state": ThreeStates,
        note as "note": Option<String>,
    }
    Limited {
        count as "count": u32,
        state as "state": TwoStates,
        tags as "tags": Set<Tag>,
        #[added(default = 5)] limit as "limit": u32,
    }
    Careless { count as "count": u32, state as "state": TwoStates, tags as "tags": Set<Tag>, limit as "limit": u32 }
    Stateless { count as "count": u32, tags as "tags": Set<Tag> }
    Wide {
        count as "count": u64,
        state as "state": TwoStates,
        tags as "tags": Set<Tag>,
        note as "note": Option<String>,
    }
}

impl From<Plain> for Wide {
    fn from(Plain { count, state, tags }: Plain) -> Wide {
        Wide { count: count.into(), state, tags, note: None }
    }
}

impl From<Wide> for Plain {
    fn from(Wide { count, state, tags, .. }: Wide) -> Plain {
        Plain { count: count as u32, state, tags }
    }
}

/// Stands for a type of the release 0.5.0, whose description has no shapes. It follows the type in
/// `key_types`, and removes them.
pub struct WithoutShapes;

impl WithoutShapes {
    const fn names(&self) -> [&'static str; 2] {
        ["no-type"; 2]
    }

    const fn definition(&self) -> WithoutShapes {
        WithoutShapes
    }
}

impl Definition for WithoutShapes {
    fn reads(&self, _: u32, _: u32) -> bool {
        false
    }

    fn describe(&self, out: &mut String) {
        *out = out.split_inclusive('\n').filter(|line| !line.starts_with("keyshape")).collect();
    }

    fn refusal(&self, _: &View<'_>) -> Option<String> {
        None
    }
}

macro_rules! version {
    ($module:ident, $value:ident, $key_type:expr $(, $more:ident)?) => {
        pub mod $module {
            use super::*;
            use outboard_sdk::{Key, Result, Store, Value, command};

            const ITEM: KeyType<$value> = $key_type;

            outboard_sdk::module! {
                name: "items", version: "0.1.0", extends: redis_commands::ENGINE,
                key_types: [ITEM $(, $more)?], commands: [save, attach, show],
            }

            /// SAVE key fields -- changes some fields of an item, and keeps its parts.
            #[command(write)]
            fn save(store: &mut Store, key: Key, fields: String) -> Result<()> {
                let mut entry = ITEM.edit(store, &key)?;
                let mut all = entry.value.as_ref().map($value::item).unwrap_or_default();
                all.extend(item(&fields));
                entry.value = Some($value::of(&all));
                entry.save("save")
            }

            /// ATTACH key bytes -- sets the only part of an item.
            #[command(write)]
            fn attach(store: &mut Store, key: Key, bytes: Value) -> Result<()> {
                let mut entry = ITEM.edit(store, &key)?;
                entry.parts.put(b"part", bytes.0);
                entry.save("attach")
            }

            /// SHOW key -- the fields of an item, and its part.
            #[command(read)]
            fn show(store: &View, key: Key) -> Result<Option<String>> {
                let Some((value, parts)) = ITEM.read(store, &key)? else { return Ok(None) };
                let mut all = value.item();
                all.extend(parts.get(b"part").map(|bytes| ("part".to_owned(), bytes.escape_ascii().to_string())));
                Ok(Some(text(&all)))
            }
        }
    };
}

version!(plain, Plain, KeyType::new("item", 1));
version!(reordered, Reordered, KeyType::new("item", 1));
version!(noted, Noted, KeyType::new("item", 1));
version!(rich, Rich, KeyType::new("item", 1));
version!(limited, Limited, KeyType::new("item", 1));
version!(careless, Careless, KeyType::new("item", 1));
version!(stateless, Stateless, KeyType::new("item", 1));
version!(checked, Wide, KeyType::new("item", 2).reading(&[OldEncoding::checked::<Plain>(1)]));
version!(unchecked, Wide, KeyType::new("item", 2).reading(&[OldEncoding::new::<Plain>(1)]));
version!(only_wide, Wide, KeyType::new("item", 2));
version!(released_plain, Plain, KeyType::new("item", 1), WithoutShapes);
version!(released_noted, Noted, KeyType::new("item", 1), WithoutShapes);
