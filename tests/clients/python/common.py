"""What the programs share: their arguments, checks, worker processes and the course of a run."""

import os
import signal
import subprocess
import sys
import time
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from pathlib import Path

import redis

# A program gives up if what it waits for does not happen within this time.
TIMEOUT_S = 100
# A full disk refuses a producer before it has added this many jobs of 10 KB.
FULL_DISK_WRITES_MAX = 2_000
# Runs a command, and kills its process group when stdin ends. So no worker outlives the program,
# even if the program is killed.
GUARD = 'exec 3<&0; (read _ <&3; kill -KILL 0) & exec "$@" </dev/null'


def argument(position: int, default: int) -> int:
    """Returns a number from the command line."""
    return int(sys.argv[position]) if len(sys.argv) > position else default


def url() -> str:
    """Returns the server's URL. Workers get it from the environment."""
    if "PROGRAM_URL" not in os.environ:
        if len(sys.argv) < 2:
            sys.exit(f"usage: {sys.argv[0]} PORT [DATABASE [JOBS [hold]]]")
        return f"redis://127.0.0.1:{int(sys.argv[1])}/{argument(2, 0)}"
    return os.environ["PROGRAM_URL"]


def expect(found: object, expected: object, label: str) -> None:
    """Compares the actual value with the expected one."""
    if found != expected:
        raise AssertionError(f"{label}: expected {expected!r}, got {found!r}")


def expect_disk_full(write: Callable[[], object]) -> None:
    """Repeats a write until it is refused because a disk is full."""
    try:
        for _ in range(FULL_DISK_WRITES_MAX):
            write()
    except Exception as error:
        if "DISKFULL" not in str(error):
            raise
    else:
        raise AssertionError("a producer is never refused on a full disk")


def wait_for(what: str, condition: Callable[[], object]) -> None:
    """Polls until the condition holds."""
    deadline = time.monotonic() + TIMEOUT_S
    while not condition():
        if time.monotonic() > deadline:
            raise TimeoutError(f"timed out waiting for {what}")
        time.sleep(0.05)


def start_guarded(*command: str, **environment: str) -> subprocess.Popen[bytes]:
    """Starts a command that is killed, with its children, at the end of the `with` block."""
    return subprocess.Popen(
        ["sh", "-c", GUARD, "sh", *command],
        cwd=Path(__file__).parent,
        env={**os.environ, **environment},
        stdin=subprocess.PIPE,
        stdout=sys.stderr,
        start_new_session=True,
    )


@contextmanager
def worker(*arguments: str) -> Iterator[None]:
    """Runs `python ARGUMENTS`. At the end it gets SIGTERM, and must exit with code 0."""
    with start_guarded(sys.executable, *arguments, PROGRAM_URL=url()) as process:
        yield
        expect(process.poll(), None, "the worker's exit code before it is stopped")
        process.send_signal(signal.SIGTERM)
        expect(process.wait(TIMEOUT_S), 0, "the worker's exit code")


def is_delayed(number: int) -> bool:
    """Returns whether a job is scheduled for later."""
    return number % 10 == 3


def attempts_needed(number: int) -> int:
    """Returns 2 for a job that fails once, and otherwise 1."""
    return 2 if number % 20 == 7 else 1


class PlannedFailure(Exception):
    """Makes the queue retry a job."""


def perform(client: redis.Redis, number: int) -> int:
    """Does the work of a job: counts the attempt and the completion, and returns a square."""
    if client.hincrby("attempts", str(number), 1) < attempts_needed(number):
        raise PlannedFailure
    client.hincrby("completed", str(number), 1)
    return number * number


def run_jobs(client: redis.Redis, enqueue: Callable[[int], None]) -> int:
    """Enqueues the jobs, checks that each of them completes once, and returns their number."""
    jobs = argument(3, 1_000)
    held = jobs - jobs // 4 if sys.argv[4:] == ["hold"] else None
    completed = 0

    def advanced() -> bool:
        nonlocal completed
        before, completed = completed, client.hlen("completed")
        if completed != before:
            print("progress", completed, flush=True)
        return completed != before

    def complete(count: int) -> None:
        while completed < count:
            wait_for(f"more than {completed} completed jobs", advanced)

    for number in range(jobs):
        if number == held:
            complete(jobs // 4)
            sys.stdin.readline()
        enqueue(number)
        if number % 25 == 0:
            advanced()
    complete(jobs)
    attempts, completions = client.hgetall("attempts"), client.hgetall("completed")
    for number in range(jobs):
        expect(int(completions[b"%d" % number]), 1, f"completions of job {number}")
        expect(int(attempts[b"%d" % number]), attempts_needed(number), f"attempts of job {number}")
    return jobs


def run_scenario(scenarios: Mapping[str, Callable[[int], float]]) -> None:
    """Runs the scenario of the command line. It takes a size, and returns the seconds of its decisive step."""
    if len(sys.argv) != 5 or sys.argv[4] not in scenarios:
        sys.exit(f"usage: {sys.argv[0]} PORT DATABASE SIZE {'|'.join(scenarios)}")
    print(f"verified in {scenarios[sys.argv[4]](int(sys.argv[3])):.3f} s")


def timed(step: Callable[[], object]) -> float:
    """Runs a step, and returns its seconds."""
    began = time.monotonic()
    step()
    return time.monotonic() - began
