"""The steps that test a recipe of the manual; ../README.md describes the protocol."""

import itertools
import os
import runpy
import select
import subprocess
import sys
from collections.abc import Callable, Iterable
from typing import Any

from common import expect, start_guarded

PAUSE_S = 0.25
# A step fails if its job does not complete within this time.
DELIVERY_TIMEOUT_S = 3


def load_recipe() -> dict[str, Any]:
    """Runs the recipe, and returns its variables. Workers get its path from the environment."""
    return runpy.run_path(os.environ.setdefault("RECIPE_FILE", sys.argv[1]))


def supervised_worker(*arguments: str) -> subprocess.Popen[bytes]:
    """Runs `python ARGUMENTS` again whenever it exits, as the manual asks of a process manager."""
    return start_guarded("sh", "-c", 'while :; do "$@"; done', "sh", sys.executable, "-E", *arguments)


def run_steps(
    write: Callable[[int], object],
    read_all: Callable[[], Iterable[int]],
    run_job: Callable[[int], object] | None = None,
) -> None:
    """Runs steps until stdin ends, and checks the acknowledged writes."""
    numbers, completed = itertools.count(), itertools.count(1)
    acknowledged: set[int] = set()
    while not select.select([sys.stdin], [], [], PAUSE_S)[0]:
        number = next(numbers)
        try:
            write(number)
            acknowledged.add(number)
            if run_job:
                expect(run_job(number), number, "the job's result")
        except Exception as error:
            print(repr(error), file=sys.stderr)
        else:
            print("progress", next(completed), flush=True)
    expect(acknowledged - set(read_all()), set(), "missing writes")
    print("verified", len(acknowledged), "writes")
