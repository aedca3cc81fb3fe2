//! MODULE: shows the modules of the running engine. They come and go with an upgrade of the engine.

use super::fields;
use crate::commands::context::call::Call;
use crate::commands::engine::catalog::Commands;
use bytes::Bytes;
use outboard_resp::Writer;

/// Answers MODULE LIST.
pub(crate) fn list(call: &mut Call<'_>, _: &[Bytes], writer: &mut Writer<'_>) {
    write_list(call.commands, writer);
}

/// Writes the modules as MODULE LIST and HELLO have them. A module has no file and no arguments.
pub(super) fn write_list(commands: &Commands, writer: &mut Writer<'_>) {
    writer.array(commands.modules().len());
    for module in commands.modules() {
        writer.map(4);
        fields::texts(writer, &[("name", &module.listed_name)]);
        fields::numbers(writer, &[("ver", module.listed_version.into())]);
        fields::texts(writer, &[("path", "")]);
        writer.bulk("args");
        writer.array(0);
    }
}

/// Answers MODULE LOAD, LOADEX and UNLOAD.
pub(crate) fn refuse(_: &mut Call<'_>, _: &[Bytes], writer: &mut Writer<'_>) {
    writer.error(
        "ERR modules are part of the engine, which all nodes change together. Edit the list `modules` of your engine, \
         and run: outboard engine build && outboard engine upgrade target/engine.wasm",
    );
}
