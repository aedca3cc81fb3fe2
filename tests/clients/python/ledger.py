"""What the programs that count lost jobs share; ../README.md describes the protocol."""

import itertools
import os
import sys
import time
from collections.abc import Callable, Iterable, Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path

from common import PlannedFailure, attempts_needed
from steps import PAUSE_S, supervised_worker

# The time after which a delayed or a failed job is due.
DELAY_S = 1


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


def serve(enqueue: Callable[[int], object], workers: list[list[str]], read_stored: Callable[[], Iterable[int]]) -> None:
    """Runs the commands on stdin, and then records the stored jobs. `workers` has arguments for `python`."""
    numbers = itertools.count()
    with ExitStack() as running:
        for line in sys.stdin:
            match line.split():
                case ["add", count]:
                    for _ in range(int(count)):
                        add(enqueue, numbers)
                case ["work"]:
                    for arguments in workers:
                        running.enter_context(supervised_worker(*arguments))
                case _:
                    sys.exit(f"unknown command {line!r}")

        for number in read_stored():
            record("stored", number)
