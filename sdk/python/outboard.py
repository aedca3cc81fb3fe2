"""Engines for Outboard, written as typed Python functions.

A command must depend on nothing but its arguments, the tables and the log's time. Nodes replace their
instances at different moments, so keep no data in global variables, and don't rely on `id` or on the
order of a `set` of objects. There are no files and no clock, so import every module at the top.
`random` is seeded anew for each command, and `print` writes to the node's log.
"""

import inspect
import io
import re
import struct
import sys
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from enum import Enum
from typing import ClassVar, Literal, NewType, get_type_hints

from componentize_py_types import Err
from wit_world import exports
from wit_world.exports import conversion
from wit_world.imports import callers, changes, log, returns, tables, types

Key = NewType("Key", bytes)
"""An argument that is a key. Keys come before all other arguments."""


class Status(Enum):
    """The reply of a command that has nothing to tell."""

    OK = "OK"


OK = Status.OK

type Reply = Status | int | float | str | bytes | Sequence[Reply] | Mapping[str, Reply] | Mapping[bytes, Reply] | None

_PAGE_RECORDS = 64
_INTEGERS = range(-(2**63), 2**63)
_INTEGER = re.compile(rb"0|-?[1-9][0-9]{0,18}")


class Rejected(Exception):
    """Ends a command with an error and discards its writes. The text begins with a word like `ERR`."""


class View:
    """The tables, for reading. A table is an ordered map from bytes to bytes, identified by a number."""

    def __init__(self, now_ms: int) -> None:
        self.now_ms = now_ms
        """The time of the log, in milliseconds since 1970."""

    def caller(self) -> str | None:
        """Returns `user:NAME` for a Redis user, `client:NAME` for a native client, and `None` for a node itself."""
        caller = callers.current()
        if caller is None:
            return None
        return f"{'user' if isinstance(caller, callers.Caller_User) else 'client'}:{caller.value}"

    def get(self, table: int, key: bytes) -> bytes | None:
        """Returns the value of a key."""
        return tables.get(table, key)

    def scan(self, table: int, start: bytes = b"", end: bytes | None = None) -> Iterator[tuple[bytes, bytes]]:
        """Yields the keys with `start <= key < end` in their order, each with its value."""
        while page := _unpack(tables.scan(table, start, end, _PAGE_RECORDS, False)):
            yield from zip(page[::2], page[1::2], strict=True)
            start = page[-2] + b"\0"


class Store(View):
    """The tables, for reading and writing."""

    def put(self, table: int, key: bytes, value: bytes) -> None:
        """Sets the value of a key."""
        tables.put(table, key, value)

    def delete(self, table: int, key: bytes) -> bool:
        """Removes a key, and returns whether it existed."""
        return tables.delete(table, key)

    def publish(self, channel: bytes, text: bytes) -> None:
        """Sends a message to the subscribers of a channel."""
        changes.publish(channel, text)

    def return_if_undelivered(self, key: bytes, *command: bytes) -> None:
        """Declares the write that puts back what this command hands out. It runs if the reply may be lost."""
        returns.declare(0, key, b"".join(struct.pack("<I", len(word)) + word for word in command))

    def cancel_returns(self, key: bytes) -> None:
        """Drops the returns of earlier commands for a key that this command deletes."""
        returns.cancel(0, key)


@dataclass
class _Command:
    spec: types.CommandSpec
    function: Callable[..., Reply]
    parsers: list[Callable[[bytes], object]]


class Engine:
    """The commands of an engine. `layout` names the format of its tables, such as `visits/1`.

    The name of a function is the name of its command, and the first line of its docstring is the help.
    Its parameters after the store are `Key`, `bytes`, `str` or `int`. Those with a default are optional,
    and `*rest` is repeated.
    """

    current: ClassVar[Engine]

    def __init__(self, name: str, version: str, layout: str, reads: Sequence[str] = ()) -> None:
        self.commands: dict[bytes, _Command] = {}
        self.description = ""
        layouts = [_layout(other) for other in reads]
        self.manifest = types.Manifest(name, version, _layout(layout), layouts, [], None, False, 1, False, False, [])
        Engine.current = self

    def read[F: Callable[..., Reply]](self, function: F) -> F:
        """Adds a command whose first parameter is a `View`."""
        self._add(function, writes=False)
        return function

    def write[F: Callable[..., Reply]](self, function: F) -> F:
        """Adds a command whose first parameter is a `Store`."""
        self._add(function, writes=True)
        return function

    def declare(self, kind: Literal["frees", "takes"], *writes: Callable[..., Reply]) -> None:
        """Declares the kind of some commands. Both kinds run above `maxmemory`."""
        self.description += "".join(f"{kind} {function.__name__.upper()}\n" for function in writes)

    def _add(self, function: Callable[..., Reply], writes: bool) -> None:
        name = function.__name__.upper()
        parameters = list(inspect.signature(function).parameters.values())[1:]
        hints = get_type_hints(function)
        kinds = [hints.get(parameter.name) for parameter in parameters]
        for parameter, kind in zip(parameters, kinds, strict=True):
            if kind not in _PARSERS or parameter.kind in (parameter.KEYWORD_ONLY, parameter.VAR_KEYWORD):
                raise TypeError(f"{parameter.name} of {name} must be a positional Key, bytes, str or int")
        keys = kinds.count(Key)
        if Key in kinds[keys:]:
            raise TypeError(f"the keys of {name} must come before its other arguments")
        single = [parameter for parameter in parameters if parameter.kind is not parameter.VAR_POSITIONAL]
        least = sum(parameter.default is parameter.empty for parameter in single)
        most = len(single) if single == parameters else None
        last_key = -1 if keys > len(single) else keys
        positions = types.KeyPositions(1, last_key, 1) if keys else types.KeyPositions(0, 0, 0)
        summary = (inspect.getdoc(function) or name).splitlines()[0]
        spec = types.CommandSpec(name, summary, writes, False, least, most, positions)
        self.manifest.commands.append(spec)
        self.commands[name.encode()] = _Command(spec, function, [_PARSERS[kind] for kind in kinds])


def _layout(text: str) -> types.Layout:
    name, _, number = text.partition("/")
    if not number.isdecimal():
        raise ValueError(f"the layout {text!r} must be a name and a number, such as 'visits/1'")
    return types.Layout(name, int(number))


def _integer(word: bytes) -> int:
    if not _INTEGER.fullmatch(word) or int(word) not in _INTEGERS:
        raise Rejected("ERR value is not an integer or out of range")
    return int(word)


def _text(word: bytes) -> str:
    try:
        return word.decode()
    except UnicodeDecodeError:
        raise Rejected("ERR value is not valid UTF-8") from None


_PARSERS: dict[object, Callable[[bytes], object]] = {Key: bytes, bytes: bytes, str: _text, int: _integer}


def _unpack(packed: bytes) -> list[bytes]:
    words, at = [], 0
    while at < len(packed):
        (length,) = struct.unpack_from("<I", packed, at)
        at += 4 + length
        words.append(packed[at - length : at])
    return words


def _encode(reply: Reply) -> bytes:
    if reply is None:
        return b"_\r\n"
    if isinstance(reply, Status):
        return b"+OK\r\n"
    if isinstance(reply, int):
        if not _INTEGERS.start <= reply < _INTEGERS.stop:
            raise OverflowError("an integer in a reply must fit into 64 bits")
        return b":%d\r\n" % reply
    if isinstance(reply, float):
        return b",%r\r\n" % reply
    if isinstance(reply, str):
        return _encode(reply.encode())
    if isinstance(reply, bytes):
        return b"$%d\r\n%b\r\n" % (len(reply), reply)
    if isinstance(reply, Mapping):
        return b"%%%d\r\n" % len(reply) + b"".join(_encode(key) + _encode(value) for key, value in reply.items())
    return b"*%d\r\n" % len(reply) + b"".join(map(_encode, reply))


def _call(view: View, words: list[bytes]) -> Reply:
    name, *arguments = words
    command = Engine.current.commands.get(name.upper())
    if command is None:
        raise Rejected(f"ERR unknown command '{name[:128].decode(errors='replace')}'")
    spec, parsers = command.spec, command.parsers
    if len(arguments) < spec.arguments_min or (spec.arguments_max is not None and len(arguments) > spec.arguments_max):
        raise Rejected(f"ERR wrong number of arguments for '{spec.name.lower()}' command")
    return command.function(view, *(parsers[min(at, len(parsers) - 1)](word) for at, word in enumerate(arguments)))


def _run(view: View, seed: int, command: bytes) -> bytes:
    if random := sys.modules.get("random"):
        random.seed(seed)
    try:
        return _encode(_call(view, _unpack(command)))
    except Rejected as rejection:
        raise Err(" ".join(str(rejection).splitlines())) from None
    except Exception as error:
        # The node shows the last error in the log as the reason for the trap that follows.
        log.write(log.Level.ERROR, f"{type(error).__name__} at {_origin(error)}: {error}")
        raise


def _origin(error: Exception) -> str:
    """Returns the innermost line that an error has passed, preferably outside of this file."""
    origin, trace = "", error.__traceback__
    while trace is not None:
        file = trace.tb_frame.f_code.co_filename
        if file != __file__ or not origin:
            origin = f"{file.rpartition('/')[2]}:{trace.tb_lineno}"
        trace = trace.tb_next
    return origin


class _Log(io.StringIO):
    """Writes each complete line to the node's log."""

    def write(self, text: str) -> int:
        *lines, rest = (self.getvalue() + text).split("\n")
        for line in lines:
            log.write(log.Level.INFO, line)
        self.seek(0)
        self.truncate()
        super().write(rest)
        return len(text)


class Commands(exports.Commands):
    """The export `commands` of the contract."""

    def describe(self) -> types.Manifest:
        return Engine.current.manifest

    def describe_tables(self) -> str:
        return Engine.current.description

    def open(self) -> None:
        sys.stdout = _Log()

    def apply(self, at: types.Moment, context: types.Context, command: bytes) -> bytes:
        return _run(Store(at.time_ms), at.seed, command)

    def query(self, at: types.Moment, context: types.Context, command: bytes) -> bytes:
        return _run(View(at.time_ms), at.seed, command)


class Conversion(exports.Conversion):
    """The export `conversion` of the contract, for an engine that converts and publishes no layout."""

    def convert(self, source: types.Layout, target: types.Layout, changes: list[types.Change]) -> None:
        raise Err("this engine converts no tables")

    def records(self, after: tuple[int, bytes] | None, limit: int) -> list[types.Change]:
        return []

    def exceptions(self, source: types.Layout, target: types.Layout) -> list[conversion.Exception]:
        return []
