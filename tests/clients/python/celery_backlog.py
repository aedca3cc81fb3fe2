"""Celery with large messages; ../README.md describes the scenarios, the arguments and the output."""

import zlib
from collections.abc import Callable

import redis
from celery import Celery, chord
from celery.result import AsyncResult

from common import TIMEOUT_S, expect, expect_disk_full, run_scenario, timed, url, wait_for, worker

RESULT_BYTES = 1_000

app = Celery("celery_backlog", broker=url(), backend=url())
client = redis.Redis.from_url(url(), socket_timeout=10)


def text_of(length: int) -> str:
    return ("0123456789" * (length // 10 + 1))[:length]


@app.task(name="checksum")
def checksum(parts: list[str]) -> int:
    return zlib.crc32("".join(parts).encode())


@app.task(name="part")
def part(number: int) -> str:
    return str(number).ljust(RESULT_BYTES, ".")


def complete(send: Callable[[], "AsyncResult[int]"], parts: list[str]) -> float:
    """Starts a worker, sends a task, and checks that its result is the checksum of these parts."""
    with worker("-m", "celery", "--quiet", "--app", "celery_backlog", "worker", "--concurrency", "2"):
        wait_for("the worker to answer a ping", lambda: app.control.ping(limit=1))
        seconds = timed(lambda: expect(send().get(timeout=3 * TIMEOUT_S), checksum(parts), "the result"))
        wait_for("all tasks to be acknowledged", lambda: not client.exists("celery", "unacked", "unacked_index"))
    return seconds


def argument(length: int) -> float:
    """A task has an argument of this many bytes."""
    parts = [text_of(length)]
    return complete(lambda: checksum.delay(parts), parts)


def message(limit: int) -> float:
    """A message is a few bytes shorter than `limit`. The worker stores a longer copy until it acknowledges it."""

    def message_bytes(length: int) -> int:
        checksum.delay([text_of(length)])
        sent = client.rpop("celery")
        assert isinstance(sent, bytes)
        return len(sent)

    # Base64 turns three bytes of the argument into four.
    length = limit // 2 + (limit - 1 - message_bytes(limit // 2)) // 4 * 3
    expect(limit - message_bytes(length) in range(1, 5), True, "the message is just under the limit")
    return argument(length)


def results(count: int) -> float:
    """The last task of a chord gets the results of all others in one message."""
    tasks = chord([part.s(number) for number in range(count)], checksum.s())
    return complete(tasks.delay, [part(number) for number in range(count)])


def enqueue(count: int) -> float:
    """Leaves tasks for `work_off`."""
    return timed(lambda: [part.apply_async((number,), task_id=f"task-{number}") for number in range(count)])


def work_off(count: int) -> float:
    """A worker starts while the disk is full, runs all tasks, and stores their results."""
    tasks = [app.AsyncResult(f"task-{number}") for number in range(count)]
    with worker("-m", "celery", "--quiet", "--app", "celery_backlog", "worker", "--concurrency", "2"):
        seconds = timed(lambda: wait_for("all results", lambda: all(task.ready() for task in tasks)))
        wait_for("all tasks to be acknowledged", lambda: not client.exists("celery", "unacked", "unacked_index"))
    expect([task.result for task in tasks], [part(number) for number in range(count)], "the results")
    expect_disk_full(lambda: checksum.delay([text_of(10_000)]))
    return seconds


if __name__ == "__main__":
    run_scenario({"argument": argument, "message": message, "chord": results, "enqueue": enqueue, "work-off": work_off})
