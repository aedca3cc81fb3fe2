//! One call of a library's function, in an interpreter that stays until its changes are dealt with.

use outboard_lua::{Changes, Image, Lua, Member, Records, Renumbering, Restored, Val};
use outboard_sdk::Result;

use super::loaded::{Form, Loaded, Start};
use super::{Bytecode, Ending, array_of, finish, interpret, redis, registration};
use crate::scripts::Inputs;
use crate::scripts::caller::Caller;

/// Where a call finds its function.
pub(in crate::scripts) struct Callee<'a> {
    pub(in crate::scripts) name: &'a [u8],
    pub(in crate::scripts) program: Bytecode<'a>,
    /// Its number in the program's image.
    pub(in crate::scripts) object: u32,
    /// What earlier calls have made of that image.
    pub(in crate::scripts) changes: &'a [u8],
    /// Opens the fields that those changes keep apart.
    pub(in crate::scripts) records: &'a dyn Fn() -> Box<dyn Records>,
}

/// A call that has ended.
pub(in crate::scripts) struct Call<'a> {
    lua: &'a Lua,
    image: &'a Image,
    restored: Restored,
    /// The tables of the keys and of the other arguments.
    arguments: [Val; 2],
}

/// Runs a function in a new interpreter, and then `conclude`. After an `Err`, none of its writes
/// may be kept.
pub(in crate::scripts) fn call(
    callee: Callee,
    inputs: Inputs,
    caller: Caller,
    conclude: &mut dyn FnMut(Call, &Ending) -> Result<()>,
) -> Result<Ending> {
    let Callee { name, program, object, changes, records } = callee;
    interpret(Loaded::get(program, Form::Program), caller, |lua, start| {
        let Start::Image(image) = start else { unreachable!("a program has an image") };
        let redis = Member::Library(redis::LIBRARY_OF_FUNCTIONS).create(lua);
        lua.set_field(lua.globals, "redis", redis);
        let restored = image.restore(lua, object, changes, records, registration::BUILTINS);

        let mut words = inputs.words.into_iter();
        let arguments = [array_of(lua, words.by_ref().take(inputs.key_count)), array_of(lua, words)];

        let ending = finish(lua, name, restored.function, &arguments)?;
        if restored.may_have_changed(lua) {
            conclude(Call { lua, image, restored, arguments }, &ending)?;
        }
        Ok(ending)
    })
}

impl Call<'_> {
    /// What this call and the earlier ones have made of the library's variables.
    pub(in crate::scripts) fn changes(&self, renumbering: Option<&Renumbering>) -> Changes {
        // A library that was made from scripts passes the arguments to their code in these
        // variables.
        let of_this_call = [("KEYS", self.arguments[0]), ("ARGV", self.arguments[1])];
        self.lua.capture_changes(self.image, &self.restored, &of_this_call, renumbering)
    }
}
