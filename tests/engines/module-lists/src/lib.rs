//! The engines of the SDK's tests of modules in one component. A test chooses one by replacing
//! [`CHOICE`] in the component.

#[allow(dead_code, reason = "only native tests use some of the modules")]
#[path = "../../../../sdk/tests/modules/engines.rs"]
mod engines;

use engines::with_list;
use outboard_sdk::bindings::exports::outboard::engine::{commands, conversion};
use outboard_sdk::bindings::outboard::engine::types::{Change, Context, Layout, Manifest, Moment};
use std::hint::black_box;

/// The end of this text is the name of a list.
static CHOICE: [u8; 32] = *b"the chosen list: l000           ";

macro_rules! call {
    ($engine:path, $interface:ident::$function:ident $arguments:tt) => {
        <$engine as $interface::Guest>::$function $arguments
    };
}

macro_rules! chosen {
    ($($call:tt)*) => {
        with_list!(str::from_utf8(&black_box(&CHOICE)[17..]).unwrap_or_default().trim_end(), call, $($call)*)
    };
}

/// The engine that [`CHOICE`] names.
pub struct Chosen;

outboard_sdk::export!(Chosen);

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
