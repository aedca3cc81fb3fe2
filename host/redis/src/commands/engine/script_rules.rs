//! Translates the rights of a user into the rules that the engine enforces in its scripts.

use super::catalog::Commands;
use crate::access::categories::Categories;
use crate::access::rules::Described;
use crate::access::user::Rights;
use bytes::Bytes;

/// The commands of the listener that the engine `redis` answers by itself in a script.
const CALLABLE: &str = "publish spublish time select ping echo wait info lastsave cluster asking readonly readwrite";

/// Returns whether the scripts of a user are limited to certain commands.
#[inline]
pub(crate) fn are_needed(rights: &Rights) -> bool {
    !rights.rules.allow_all() || rights.hide_names() && !rights.let_scripts_publish()
}

/// Returns the user's own rules, and one more for each command that the engine would get wrong.
pub(crate) fn translate(rights: &Rights, commands: &Commands) -> Bytes {
    let of_listener = CALLABLE.split(' ').map(|name| {
        let classes = if name.ends_with("publish") { Categories::PUBSUB } else { Categories::CONNECTION };
        Described { name, categories: Categories::of_command(name).expect("Redis has it"), classes, module: None }
    });
    let of_engine = commands.all_described().filter(|command| !command.classes.overlaps(Categories::SCRIPTING));
    let mut text = rights.rules.to_string();
    for command in of_engine.chain(of_listener) {
        let lacks_channels = command.classes == Categories::PUBSUB && !rights.let_scripts_publish();
        let is_allowed = rights.rules.allow(&command) && !lacks_channels;
        if is_allowed != rights.rules.allow_by_class(&command) {
            text += if is_allowed { " +" } else { " -" };
            text += &command.name.to_ascii_lowercase();
        }
    }
    text.into()
}
