//! Settings of a module, which clients read with `CONFIG GET` and change with `CONFIG SET`.
//!
//! ```
//! # mod shop {
//! #     use outboard_sdk::{Result, View, command};
//! #     outboard_sdk::engine! { name: "shop", version: "0.1.0", layout: "shop/1", commands: [hours] }
//! #     /// HOURS -- the opening hours.
//! #     #[command(read)]
//! #     fn hours(_: &View) -> Result<u32> { Ok(8) }
//! # }
//! use outboard_sdk::{Result, Setting, View, command};
//!
//! outboard_sdk::module! {
//!     name: "tax", version: "0.1.0", extends: shop::ENGINE,
//!     settings: [PERCENT], commands: [tax],
//! }
//!
//! const PERCENT: Setting<u8> = Setting::new("tax-percent", "20", |text| {
//!     text.parse().map_err(|_| "ERR argument must be between 0 and 255 inclusive".into())
//! });
//!
//! /// TAX price -- the tax on a price.
//! #[command(read)]
//! fn tax(view: &View, price: u32) -> Result<u64> {
//!     Ok(u64::from(price) * u64::from(PERCENT.get(view)) / 100)
//! }
//! # fn main() {
//! outboard_sdk::testing::run_script(&ENGINE, "
//!     TAX 200                  => (integer) 40
//!     CONFIG SET tax-percent 7 => OK
//!     TAX 200                  => (integer) 14
//! ");
//! # }
//! ```
//!
//! A change goes through the log, so a setting has the same value on all nodes and in all databases.
//! The value stays during `FLUSHALL`, upgrades and rollbacks, and while the module is removed.
//! Backups have it, and exports do not.
//!
//! If a version of the module refuses the text that another version has stored, it uses its default.
//! The text stays, so it counts again after a rollback.
//!
//! A function that [derives](crate::triggers) a table cannot read a setting, because its rows would
//! become stale.
//!
//! An engine has each name only once:
//!
//! ```compile_fail,E0080
//! # mod shop {
//! #     use outboard_sdk::{Result, View, command};
//! #     outboard_sdk::engine! { name: "shop", version: "0.1.0", layout: "shop/1", commands: [hours] }
//! #     /// HOURS -- the opening hours.
//! #     #[command(read)]
//! #     fn hours(_: &View) -> Result<u32> { Ok(8) }
//! # }
//! # use outboard_sdk::Setting;
//! const CURRENCY: Setting<String> = Setting::new("shop-currency", "EUR", |text| Ok(text.to_owned()));
//! mod tax {
//!     use super::{CURRENCY, shop};
//!     outboard_sdk::module! { name: "tax", version: "0.1.0", extends: shop::ENGINE, settings: [CURRENCY] }
//! }
//! outboard_sdk::engine! {
//!     name: "store", version: "0.1.0", extends: shop::ENGINE, modules: [tax::MODULE], settings: [CURRENCY],
//! }
//! # fn main() {}
//! ```

pub(crate) mod commands;
#[doc(hidden)]
pub mod declared;

use crate::error::Result;
use crate::extension::Scope;
use crate::store::{ReadAccess, View};

/// Has a record for each setting that has been set: its name and its text. All modules share this
/// table, which lies among the SDK's own tables of the base.
pub(crate) const TABLE: u32 = 999_999_930;

/// Maximum length of a name, in bytes. It becomes a part of a command's name in the manifest.
const NAME_BYTES_MAX: usize = 40;

/// A value that `CONFIG SET` changes for the whole cluster. List it in `settings` of the
/// [`module!`](crate::module): see [`settings`](self).
pub struct Setting<T> {
    name: &'static str,
    default: &'static str,
    parse: fn(&str) -> Result<T>,
}

impl<T> Setting<T> {
    /// Defines a setting. `parse` gets the default, or a text of up to 4,000 bytes from a client.
    /// Its error becomes the reason in the reply to `CONFIG SET`. An engine does not start if
    /// `parse` refuses the default.
    ///
    /// The name has up to 40 lowercase letters, digits, dashes and dots. Begin it with the module's
    /// prefix, because a setting of the node takes precedence.
    ///
    /// ```compile_fail,E0080
    /// # use outboard_sdk::Setting;
    /// const CURRENCY: Setting<String> = Setting::new("Shop currency", "EUR", |text| Ok(text.to_owned()));
    /// ```
    pub const fn new(name: &'static str, default: &'static str, parse: fn(&str) -> Result<T>) -> Setting<T> {
        assert!(
            is_name(name.as_bytes()),
            "a setting's name is up to 40 lowercase letters, digits, dashes and dots, and begins with a letter"
        );
        Setting { name, default, parse }
    }

    /// The name for `CONFIG GET` and `CONFIG SET`.
    pub const fn name(&self) -> &'static str {
        self.name
    }

    /// Returns the current value. It takes one lookup.
    pub fn get(&self, store: &impl ReadAccess) -> T {
        let chosen = stored(store.view(), self.name).and_then(|text| (self.parse)(&text).ok());
        chosen.unwrap_or_else(|| (self.parse)(self.default).expect("a setting accepts its default"))
    }
}

/// Returns the text that `CONFIG SET` has stored, whichever part of the engine asks.
fn stored(view: View<'_>, name: &str) -> Option<String> {
    String::from_utf8(view.within(Scope::default()).get(TABLE, name.as_bytes())?).ok()
}

const fn is_name(name: &[u8]) -> bool {
    let mut rest = name;
    while let [b'a'..=b'z' | b'0'..=b'9' | b'-' | b'.', others @ ..] = rest {
        rest = others;
    }
    rest.is_empty() && matches!(name, [b'a'..=b'z', ..]) && name.len() <= NAME_BYTES_MAX
}
