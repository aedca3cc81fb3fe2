"""What the programs that count lost jobs share; ../README.md describes the protocol."""

import itertools
import os
import sys
import time
from collections.abc import Callable, Iterable, Iterator
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path

from common import PlannedFailure, attempts_needed, wait_for
from steps import PAUSE_S, supervised_worker

# The time after which a delayed or a failed job is due.
DELAY_S = 1
# A child takes this long, so that children come faster than they go.
CHILD_S = 0.5
# A producer goes on after this many errors.
FLOODS = 20


def ledger_file(suffix: str) -> Path:
    """Returns the path of a file beside the recipe."""
    return Path(os.environ["RECIPE_FILE"]).with_suffix(suffix)


def record(event: str, number: int) -> None:
    """Appends a line to the ledger."""
    with ledger_file(".ledger").open("a") as ledger:
        ledger.write(f"{event} {number}\n")


@contextmanager
def holding(numbers: Iterable[int]) -> Iterator[None]:
    """Surrounds a step of the library that drops these jobs if it fails."""
    try:
        yield
    except Exception:
        for number in numbers:
            record("dropped", number)
        raise


def perform(number: int) -> int:
    """Does the work of a job. Some jobs fail at their first attempt."""
    failure = ledger_file(f".failed-{number}")
    if attempts_needed(number) > 1 and not failure.exists():
        failure.touch()
        raise PlannedFailure

    record("completed", number)
    return number


def perform_child() -> None:
    """Does the work of a child, which the ledger does not count."""
    time.sleep(CHILD_S)


def flood(enqueue_child: Callable[[], object]) -> None:
    """Adds children until that fails."""
    with suppress(Exception):
        while True:
            enqueue_child()


def meet_flood(number: int, enqueue_child: Callable[[], object]) -> None:
    """Lets the first attempt of a job fail after a flood, if `parents` or `bystanders` has asked for that."""
    failure = ledger_file(f".failed-{number}")
    is_parent = ledger_file(".parents").exists()
    if failure.exists() or not (is_parent or ledger_file(".bystanders").exists()):
        return

    failure.touch()
    record("held", number)
    if is_parent:
        flood(enqueue_child)
    else:
        wait_for("the flood", ledger_file(".flooded").exists)
    record("failed", number)
    raise PlannedFailure


def add(enqueue: Callable[[int], object], numbers: Iterator[int]) -> None:
    """Adds one job. Each attempt has a new number, because a failed attempt may have taken effect."""
    for number in numbers:
        try:
            enqueue(number)
        except Exception as error:
            print(repr(error), file=sys.stderr)
            time.sleep(PAUSE_S)
        else:
            record("added", number)
            return


def serve(
    enqueue: Callable[[int], object],
    workers: list[list[str]],
    read_stored: Callable[[], Iterable[int]],
    enqueue_child: Callable[[], object] | None = None,
) -> None:
    """Runs the commands on stdin, and then records the stored jobs. `workers` has arguments for `python`."""
    numbers = itertools.count()
    with ExitStack() as running:
        for line in sys.stdin:
            match line.split():
                case ["add", count]:
                    for _ in range(int(count)):
                        add(enqueue, numbers)
                case ["parents" | "bystanders" as role]:
                    ledger_file(f".{role}").touch()
                case ["flood"] if enqueue_child:
                    for _ in range(FLOODS):
                        flood(enqueue_child)
                    ledger_file(".flooded").touch()
                case ["work"]:
                    for arguments in workers:
                        running.enter_context(supervised_worker(*arguments))
                case _:
                    sys.exit(f"unknown command {line!r}")

        for number in read_stored():
            record("stored", number)
