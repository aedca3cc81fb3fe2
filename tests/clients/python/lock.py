"""Tests redis-py's lock in RESP2 and RESP3."""

from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor

import redis
from redis.exceptions import LockNotOwnedError

from common import TIMEOUT_S, expect, url, wait_for

THREADS = 4
ROUNDS = 25


def expect_not_owned(action: Callable[[], object]) -> None:
    try:
        action()
    except LockNotOwnedError:
        return
    raise AssertionError("a former owner changed the lock")


def ownership(client: redis.Redis) -> None:
    """Only the owner extends and releases a lock, and an expired lock has no owner."""
    first, second = client.lock("lock", timeout=1_000), client.lock("lock", timeout=1_000)
    expect(first.acquire(blocking=False), True, "acquiring a free lock")
    expect(second.acquire(blocking=False), False, "acquiring a held lock")
    expect((first.owned(), second.owned(), second.locked()), (True, False, True), "the state of the lock")
    first.extend(1_000)
    expect(1_000 < client.ttl("lock") <= 2_000, True, "the lock lasts longer after extend")
    first.reacquire()
    expect(0 < client.ttl("lock") <= 1_000, True, "the lock has its first timeout after reacquire")
    first.extend(0.05, replace_ttl=True)
    wait_for("the lock to expire", lambda: second.acquire(blocking=False))
    expect_not_owned(lambda: first.extend(1))
    expect_not_owned(first.release)
    expect(second.owned(), True, "the new owner keeps the lock")
    second.release()
    expect(second.locked(), False, "locked after release")


def exclusion(client: redis.Redis) -> None:
    """Threads increment a counter with GET and SET, which loses updates without the lock."""

    def increment(_: int) -> None:
        with client.lock("lock", timeout=TIMEOUT_S, sleep=0.005, blocking_timeout=TIMEOUT_S):
            client.set("counter", int(client.get("counter") or 0) + 1)

    client.delete("counter")
    with ThreadPoolExecutor(THREADS) as pool:
        list(pool.map(increment, range(THREADS * ROUNDS)))
    expect(client.get("counter"), b"%d" % (THREADS * ROUNDS), "the counter")


def main() -> None:
    for protocol in (2, 3):
        client = redis.Redis.from_url(url(), protocol=protocol)
        ownership(client)
        exclusion(client)
    print(f"verified {2 * THREADS * ROUNDS} increments under a lock")


if __name__ == "__main__":
    main()
