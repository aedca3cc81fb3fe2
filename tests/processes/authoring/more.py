"""Commands that use what the template does not."""

import random

from outboard import OK, Engine, Rejected, Reply, Store, View

engine = Engine.current


@engine.write
def fill(store: Store, count: int) -> Reply:
    """FILL count -- writes random values, and then fails if there are none."""
    for key in range(count):
        store.put(1, b"key %d" % key, b"%r" % random.random())
    store.put(1, b"time", b"%d" % store.now_ms)
    if count == 0:
        raise Rejected("ERR nothing\nto fill")
    print("filled", count)
    return OK


@engine.read
def distinct(store: View) -> int:
    """DISTINCT -- the number of different values."""
    return len({value for _, value in store.scan(1, b"key", b"kez")})


@engine.read
def stamped(store: View) -> bool:
    """STAMPED -- whether FILL has run."""
    return store.get(1, b"time") is not None


@engine.read
def kinds(store: View, text: str) -> Reply:
    """KINDS text -- a reply of each kind."""
    return [text, None, True, 1.5, {"field": -1}]


@engine.read
def who(store: View) -> str | None:
    """WHO -- the caller."""
    return store.caller()


@engine.write
def broken(store: Store) -> int:
    """BROKEN -- throws."""
    return 1 // 0
