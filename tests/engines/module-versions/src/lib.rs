//! Engines on `redis` with versions of three modules, in one component. A test chooses one by
//! replacing [`CHOICE`] in the component.

#![allow(dead_code, unreachable_pub, reason = "each module and each engine would be a crate of its own")]

mod cities;
mod faulty;
mod points;
mod totals;
mod towns;

use outboard_sdk::bindings::exports::outboard::engine::{commands, conversion};
use outboard_sdk::bindings::outboard::engine::types::{Change, Context, Layout, Manifest, Moment};
use outboard_sdk::guest::optional;
use std::hint::black_box;

/// It ends with `v` and the versions of `totals`, `cities` and `points`, of which 0 means none.
static CHOICE: [u8; 25] = *b"the chosen versions: v111";

/// Declares the engines, and `chosen!`, which calls a function of the chosen one.
macro_rules! engines {
    ($d:tt $($name:ident: [$($module:ident::$version:ident),*])*) => {
        $(mod $name {
            outboard_sdk::engine! {
                name: "app", version: "1.0.0", extends: redis_commands::ENGINE, library: true,
                modules: [$(crate::$module::$version::MODULE),*],
            }
        })*

        macro_rules! chosen {
            ($d interface:ident::$d function:ident $d arguments:tt) => {
                match str::from_utf8(&black_box(&CHOICE)[21..]) {
                    $(Ok(stringify!($name)) => <$name::ENGINE as $d interface::Guest>::$d function $d arguments,)*
                    _ => panic!("there is no such engine"),
                }
            };
        }
    };
}

engines! { $
    v111: [totals::v1, cities::v1, points::v1]
    v221: [totals::v2, cities::v2, points::v1]
    v331: [totals::v3, cities::v3, points::v1]
    v141: [totals::v1, cities::v4, points::v1]
    v151: [totals::v1, cities::v5, points::v1]
    v161: [totals::v1, towns::v6, points::v1]
    v171: [totals::v1, towns::v7, points::v1]
    v181: [totals::v1, cities::v8, points::v1]
    v191: [totals::v1, cities::v9, points::v1]
    v112: [totals::v1, cities::v1, points::v2]
    v213: [totals::v2, cities::v1, points::v3]
    v124: [totals::v1, cities::v2, points::v4]
    v115: [totals::v1, cities::v1, points::v5]
    v116: [totals::v1, cities::v1, points::v6]
    v347: [totals::v3, cities::v4, points::v7]
    v038: [cities::v3, points::v8]
    v202: [totals::v2, points::v2]
    v119: [totals::v1, cities::v1, points::v9]
    skew: [totals::v1, cities::v1, points::skewed]
    old1: [totals::v1, cities::v1, points::released_v1]
    old2: [totals::v1, cities::v1, points::released_v2]
    v001: [points::v1]
    v009: [points::v9]
    v020: [cities::v2]
    v060: [towns::v6]
    v100: [totals::v1]
    both: [faulty::ping, faulty::pong]
    ping: [faulty::ping]
    slip: [faulty::careless]
}

/// The engine that [`CHOICE`] names.
pub struct Chosen;

outboard_sdk::export!(Chosen);

impl optional::Guest for Chosen {
    const OFFERS: optional::Offers = <v111::ENGINE as optional::Guest>::OFFERS;

    fn definition() -> &'static optional::Definition {
        chosen!(optional::definition())
    }
}

impl commands::Guest for Chosen {
    fn describe() -> Manifest {
        chosen!(commands::describe())
    }

    fn describe_tables() -> String {
        chosen!(commands::describe_tables())
    }

    fn open() {
        chosen!(commands::open());
    }

    fn apply(at: Moment, context: Context, command: Vec<u8>) -> Result<Vec<u8>, String> {
        chosen!(commands::apply(at, context, command))
    }

    fn query(at: Moment, context: Context, command: Vec<u8>) -> Result<Vec<u8>, String> {
        chosen!(commands::query(at, context, command))
    }
}

impl conversion::Guest for Chosen {
    fn convert(source: Layout, target: Layout, changes: Vec<Change>) -> Result<(), String> {
        chosen!(conversion::convert(source, target, changes))
    }

    fn records(_: Option<(u32, Vec<u8>)>, _: u32) -> Vec<Change> {
        Vec::new()
    }

    fn exceptions(source: Layout, target: Layout) -> Vec<conversion::Exception> {
        chosen!(conversion::exceptions(source, target))
    }
}
