//! A key type, and the ways in which an author can change it.

use outboard_sdk::extension::key_types::Definition;
use outboard_sdk::{Field, Result, View};
use redis_commands::{KeyType, OldEncoding, rdb};

#[derive(Field)]
struct Flat {
    x: u32,
    y: u32,
}

#[derive(Field)]
struct Deep {
    x: u32,
    y: u32,
    z: u32,
}

#[derive(Field)]
struct Relabeled {
    #[renamed_from("x")]
    east: u32,
    y: u32,
}

#[derive(Field)]
struct Narrow {
    x: u8,
    y: u32,
}

#[derive(Field)]
struct Grown {
    y: u32,
    x: u32,
    z: Option<u32>,
}

/// Like [`Grown`], in a version that stores a wrong `y`.
#[derive(Field)]
struct Skewed {
    y: u32,
    x: u32,
    z: Option<u32>,
}

macro_rules! from {
    ($($source:ident $fields:tt => $target:ident $values:tt)*) => {$(
        impl From<$source> for $target {
            fn from($source $fields: $source) -> $target {
                $target $values
            }
        }
    )*};
}

from! {
    Flat { x, y } => Deep { x, y, z: 0 }
    Deep { x, y, .. } => Flat { x, y }
    Relabeled { east, y } => Deep { x: east, y, z: 0 }
    Deep { x, y, .. } => Relabeled { east: x, y }
    Narrow { x, y } => Deep { x: x.into(), y, z: 0 }
    Deep { x, y, .. } => Narrow { x: x as u8, y }
    Narrow { x, y } => Flat { x: x.into(), y }
    Flat { x, y } => Narrow { x: x as u8, y }
    Grown { x, y, z } => Deep { x, y, z: z.unwrap_or(0) }
    Deep { x, y, z } => Grown { x: lucky(x), y, z: Some(z).filter(|z| *z > 0) }
    Skewed { x, y, z } => Deep { x, y, z: z.unwrap_or(0) }
    Deep { x, y, z } => Skewed { x, y: y + 1, z: Some(z) }
}

/// The fault of version 9, for an automatic rollback.
fn lucky(number: u32) -> u32 {
    assert_ne!(number, 13_131_313);
    number
}

fn save(Flat { x, y }: &Flat, fields: &mut rdb::Writer) {
    [x, y].into_iter().for_each(|number| fields.unsigned((*number).into()));
}

fn forget_z(&Deep { x, y, .. }: &Deep, fields: &mut rdb::Writer) {
    save(&Flat { x, y }, fields);
}

fn load<T: From<Flat>>(_: u16, fields: &mut rdb::Reader) -> Result<T> {
    Ok(Flat { x: fields.unsigned()? as u32, y: fields.unsigned()? as u32 }.into())
}

/// Stands for the release 0.5.0, whose descriptions have no shapes. It follows a type in `key_types`,
/// and removes them.
struct Released;

impl Released {
    const fn names(&self) -> [&'static str; 2] {
        ["no-type"; 2]
    }

    const fn definition(&self) -> Released {
        Released
    }
}

impl Definition for Released {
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
    ($version:ident, $listed:tt, $value:ident, $key_type:expr) => {
        version!($version, "1.0.0", $listed, $value, $key_type);
    };
    ($version:ident, $number:tt, $listed:tt, $value:ident, $key_type:expr) => {
        #[allow(clippy::useless_conversion)]
        pub mod $version {
            use super::*;
            use outboard_sdk::{Key, Store, command};

            const POINT: KeyType<$value> = $key_type;

            outboard_sdk::module! {
                name: "points", version: $number, extends: redis_commands::ENGINE,
                key_types: $listed, commands: [place, point],
            }

            /// PLACE key x y z -- stores as much of a point as this version can.
            #[command(write)]
            fn place(store: &mut Store, key: Key, x: u32, y: u32, z: u32) -> Result<()> {
                POINT.put(store, &key, &Deep { x, y, z }.into(), "place")
            }

            /// POINT key -- its three numbers.
            #[command(read)]
            fn point(store: &View, key: Key) -> Result<Option<String>> {
                Ok(POINT.get(store, &key)?.map(Deep::from).map(|Deep { x, y, z }| format!("{x} {y} {z}")))
            }
        }
    };
}

const FLAT: &[OldEncoding<Deep>] = &[OldEncoding::checked::<Flat>(1)];

version!(v1, [POINT], Flat, KeyType::new("point-one", 1).with_rdb(0, save, load));
version!(v2, [POINT], Deep, KeyType::new("point-one", 2).reading(FLAT).with_rdb(0, forget_z, load));
version!(v3, [POINT], Flat, KeyType::new("spot", 1));
version!(v4, [POINT], Relabeled, KeyType::new("spot", 1).renamed_from("point-one"));
version!(v5, [], Flat, KeyType::new("point-one", 1));
version!(v6, [POINT], Narrow, KeyType::new("point-one", 3).reading(&[OldEncoding::new::<Flat>(1)]));
version!(v7, [POINT], Narrow, KeyType::new("point-one", 3).reading(&[OldEncoding::checked::<Flat>(1)]));
version!(v8, [POINT], Deep, KeyType::new("point-one", 1));
version!(v9, "1.1.0", [POINT], Grown, KeyType::new("point-one", 1));
version!(skewed, [POINT], Skewed, KeyType::new("point-one", 1));
version!(released_v1, [POINT, Released], Flat, KeyType::new("point-one", 1));
version!(released_v2, [POINT, Released], Deep, KeyType::new("point-one", 2).reading(FLAT));
