"""The arguments and the steps of a run, as ../README.md describes them for the queues."""

import math
import sys
from collections.abc import Iterator


def url() -> str:
    """Returns the server's URL."""
    if len(sys.argv) < 2:
        sys.exit(f"usage: {sys.argv[0]} PORT [DATABASE [STEPS [hold]]]")
    return f"redis://127.0.0.1:{int(sys.argv[1])}/{int(sys.argv[2]) if len(sys.argv) > 2 else 0}"


def steps() -> Iterator[int]:
    """Yields the numbers of the steps and prints the progress. With `hold`, the last quarter waits for a line."""
    count = int(sys.argv[3]) if len(sys.argv) > 3 else 100
    for number in range(count):
        if sys.argv[4:] == ["hold"] and number == count - count // 4:
            sys.stdin.readline()
        yield number
        print("progress", number + 1, flush=True)


def expect(found: object, expected: object, label: str) -> None:
    """Compares the actual value with the expected one."""
    if found != expected:
        raise AssertionError(f"{label}: expected {expected!r}, got {found!r}")


def expect_close(found: float | str | None, expected: float, label: str) -> None:
    """Compares numbers that the server computes with 32 bits."""
    if found is None or not math.isclose(float(found), expected, abs_tol=1e-4):
        raise AssertionError(f"{label}: expected about {expected!r}, got {found!r}")
