"""Tests redis-py with the nodes on the command line; ../README.md describes the test."""

import itertools
import sys
import threading
import time
from collections.abc import Callable

import redis
from redis.backoff import ExponentialBackoff, NoBackoff
from redis.exceptions import (
    BusyLoadingError,
    ClusterDownError,
    ConnectionError,
    ExecAbortError,
    RedisError,
    ResponseError,
    TimeoutError,
    TryAgainError,
    WatchError,
)
from redis.retry import Retry

WORKERS = 6
# A running node responds within its own limit of 5 s.
TIMEOUT_S = 10
# Longer than any failover: a worker without success for this time gives up.
RETRY_TIMEOUT_S = 120

TEMPORARY_ERRORS: list[type[Exception]] = [
    ConnectionError,
    TimeoutError,
    BusyLoadingError,
    ClusterDownError,
    TryAgainError,
]


def retrying(address: str, protocol: int) -> redis.Redis:
    """Creates a client that retries commands, for idempotent commands."""
    host, port = address.rsplit(":", 1)
    return redis.Redis(
        host=host,
        port=int(port),
        protocol=protocol,
        socket_timeout=TIMEOUT_S,
        socket_connect_timeout=TIMEOUT_S,
        retry=Retry(ExponentialBackoff(base=0.02, cap=0.5), retries=3),
        retry_on_error=TEMPORARY_ERRORS,
    )


def non_retrying(address: str, protocol: int) -> redis.Redis:
    """Creates a client that retries nothing."""
    host, port = address.rsplit(":", 1)
    return redis.Redis(
        host=host,
        port=int(port),
        protocol=protocol,
        socket_timeout=TIMEOUT_S,
        socket_connect_timeout=TIMEOUT_S,
        retry=Retry(NoBackoff(), retries=0),
    )


def expect(found: object, expected: object, label: str) -> None:
    """Compares the actual value with the expected one."""
    if found != expected:
        raise AssertionError(f"{label}: expected {expected!r}, got {found!r}")


def expect_error(
    kind: type[Exception] | tuple[type[Exception], ...], request: Callable[[], object], text: str = ""
) -> None:
    """Checks that a request fails with an error of this kind that contains a text."""
    try:
        reply = request()
    except kind as error:
        if text not in str(error):
            raise AssertionError(f"expected an error with {text!r}, got {error}") from error
    else:
        raise AssertionError(f"expected an error with {text!r}, got {reply!r}")


def basics(one: redis.Redis, other: redis.Redis, prefix: str) -> None:
    """Runs commands through `one` and checks the results through `other`."""

    def key(name: str) -> str:
        return f"{prefix}/{name}"

    expect(one.ping(), True, "PING")
    expect(one.echo("here"), b"here", "ECHO")
    binary = bytes(range(256)) * 2_800
    expect(one.set(key("binary"), binary), True, "SET")
    expect(other.get(key("binary")), binary, "GET of a binary value of 700 KB")
    expect(other.get(key("none")), None, "GET of a missing key")
    expect(one.mset({key("a"): "1", key("b"): "two"}), True, "MSET")
    expect(other.mget(key("a"), key("b"), key("none")), [b"1", b"two", None], "MGET")
    expect(one.incr(key("a")), 2, "INCR")
    expect(one.decrby(key("a"), 12), -10, "DECRBY")
    expect_error(ResponseError, lambda: one.incr(key("b")), "value is not an integer or out of range")
    expect_error(ResponseError, lambda: one.execute_command("NOSUCH", "x"), "unknown command 'NOSUCH'")
    expect(one.append(key("b"), "+"), 4, "APPEND")
    expect(other.strlen(key("b")), 4, "STRLEN")
    expect(one.set(key("b"), "x", nx=True), None, "SET NX")
    expect(one.set(key("b"), "y", xx=True, get=True), b"two+", "SET XX GET")
    expect(one.set(key("passing"), "x", ex=1_000), True, "SET EX")
    expect(other.ttl(key("passing")) in (999, 1_000), True, "TTL")
    expect(one.persist(key("passing")), True, "PERSIST")
    expect(other.ttl(key("passing")), -1, "TTL after PERSIST")
    expect(other.type(key("b")), b"string", "TYPE")
    expect(one.getdel(key("passing")), b"x", "GETDEL")
    expect(other.exists(key("passing"), key("a")), 1, "EXISTS")
    expected = sorted(key(name).encode() for name in ["a", "b", "binary"])
    expect(sorted(other.scan_iter(match=f"{prefix}/*", count=2)), expected, "SCAN")
    expect(one.dbsize() >= 3, True, "DBSIZE")
    expect(one.delete(key("a"), key("b"), key("binary"), key("none")), 3, "DEL")
    expect(other.keys(f"{prefix}/*"), [], "KEYS")
    expect(one.info()["loading"], 0, "INFO")
    expect(one.config_get("appendonly"), {"appendonly": "yes"}, "CONFIG GET")
    expect(len(one.time()), 2, "TIME")


def transactions(one: redis.Redis, other: redis.Redis, prefix: str) -> None:
    """Tests pipelines and transactions."""

    def key(name: str) -> str:
        return f"{prefix}/{name}"

    pipeline = one.pipeline(transaction=False)
    for number in range(500):
        pipeline.set(key(f"p{number}"), number)
    for number in range(500):
        pipeline.get(key(f"p{number}"))
    expect(pipeline.execute(), [True] * 500 + [str(number).encode() for number in range(500)], "a pipeline")
    expect(other.delete(*(key(f"p{number}") for number in range(500))), 500, "DEL of many")
    transaction = one.pipeline()
    transaction.set(key("t"), "text")
    transaction.incr(key("n"))
    transaction.get(key("t"))
    expect(transaction.execute(), [True, 1, b"text"], "a transaction")
    # An error rolls back the whole transaction, a difference from Redis that the manual mentions.
    transaction = one.pipeline()
    transaction.set(key("t"), "other")
    transaction.incr(key("t"))
    transaction.incr(key("n"))
    expect_error((ExecAbortError, ResponseError), transaction.execute)
    expect(other.mget(key("t"), key("n")), [b"text", b"1"], "MGET after a failed transaction")
    with one.pipeline() as watching:
        watching.watch(key("n"))
        now = int(watching.get(key("n")) or 0)
        watching.multi()
        watching.set(key("n"), now + 1)
        expect(watching.execute(), [True], "a transaction with WATCH")
        watching.watch(key("n"))
        other.set(key("n"), "theirs")
        watching.multi()
        watching.set(key("n"), "mine")
        expect_error(WatchError, watching.execute)
    expect(one.get(key("n")), b"theirs", "GET after a transaction with a conflict")
    expect(one.delete(key("t"), key("n")), 2, "DEL")


class Worker(threading.Thread):
    """Writes and increments until it is stopped."""

    def __init__(self, number: int, addresses: list[str], stop: threading.Event) -> None:
        super().__init__(daemon=True)
        self.number = number
        self.addresses = addresses
        self.stop = stop
        self.written = 0
        self.counted = 0
        self.unknown = 0
        self.error: Exception | None = None
        protocol = 2 + number % 2
        self.retrying = [retrying(address, protocol) for address in addresses]
        self.non_retrying = [non_retrying(address, protocol) for address in addresses]
        self.index = number % len(addresses)

    def run(self) -> None:
        try:
            while not self.stop.is_set():
                self.write()
                self.count()
        except Exception as error:  # the main thread reports it
            self.error = error

    def write(self) -> None:
        key = f"written/{self.number}/{self.written}"
        value = f"{self.number} wrote {self.written}"
        deadline = time.monotonic() + RETRY_TIMEOUT_S
        while True:
            try:
                expect(self.retrying[self.index].set(key, value), True, "SET")
                self.written += 1
                return
            except RedisError as error:
                self.move_on(error, deadline)

    def count(self) -> None:
        try:
            value = self.non_retrying[self.index].incr(f"counted/{self.number}")
        except RedisError as error:
            self.unknown += 1
            self.move_on(error, time.monotonic() + RETRY_TIMEOUT_S)
            return
        self.counted += 1
        most = self.counted + self.unknown
        if not self.counted <= value <= most:
            raise AssertionError(f"INCR returned {value}, expected {self.counted} to {most}")

    def move_on(self, error: RedisError, deadline: float) -> None:
        """Switches to the next node, unless the error is permanent."""
        is_temporary = isinstance(error, tuple(TEMPORARY_ERRORS)) or str(error).startswith("UNKNOWN ")
        if not is_temporary or time.monotonic() > deadline:
            raise error
        self.index = (self.index + 1) % len(self.addresses)
        time.sleep(0.02)


def verify(workers: list[Worker], addresses: list[str]) -> None:
    """Checks the data through every reachable node."""
    reachable = 0
    for address in addresses:
        client = retrying(address, 3)
        try:
            client.ping()
        except ConnectionError:
            continue
        reachable += 1
        for worker in workers:
            keys = [f"written/{worker.number}/{number}" for number in range(worker.written)]
            chunks = (client.mget(keys[at : at + 500]) for at in range(0, len(keys), 500))
            values = list(itertools.chain.from_iterable(chunks))
            for number, value in enumerate(values):
                expect(value, f"{worker.number} wrote {number}".encode(), f"written/{worker.number}/{number}")
            total = int(client.get(f"counted/{worker.number}") or 0)
            most = worker.counted + worker.unknown
            if not worker.counted <= total <= most:
                raise AssertionError(f"counted/{worker.number} is {total}, expected {worker.counted} to {most}")
    if reachable < 2:
        raise AssertionError("at least two nodes must be reachable")


def main(addresses: list[str]) -> None:
    for index, address in enumerate(addresses):
        for protocol in (2, 3):
            one = retrying(address, protocol)
            other = retrying(addresses[(index + 1) % len(addresses)], protocol)
            basics(one, other, f"basics/{index}/{protocol}")
            transactions(one, other, f"transactions/{index}/{protocol}")
    print("ready", flush=True)

    stop = threading.Event()
    ended = threading.Event()
    workers = [Worker(number, addresses, stop) for number in range(WORKERS)]

    def report() -> None:
        while not ended.wait(0.1):
            print("acknowledged", sum(worker.written + worker.counted for worker in workers), flush=True)

    for thread in [*workers, threading.Thread(target=report, daemon=True)]:
        thread.start()
    expect(sys.stdin.readline().strip(), "stop", "the line on stdin")
    stop.set()
    for worker in workers:
        worker.join()
        if worker.error:
            raise worker.error
    ended.set()
    verify(workers, addresses)
    written = sum(worker.written for worker in workers)
    counted = sum(worker.counted for worker in workers)
    unknown = sum(worker.unknown for worker in workers)
    print(f"verified {written} writes and {counted} increments ({unknown} unknown)", flush=True)


if __name__ == "__main__":
    main(sys.argv[1:])
