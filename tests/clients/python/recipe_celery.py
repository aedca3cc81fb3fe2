"""Sends and runs tasks with the recipe for Celery; ../README.md describes the protocol."""

import json
import time
from typing import Any

from celery import Celery

from steps import DELIVERY_TIMEOUT_S, PAUSE_S, load_recipe, run_steps, supervised_worker

app: Celery = load_recipe()["app"]


@app.task(name="echo")
def echo(number: int) -> int:
    return number


def write(number: int) -> None:
    echo.apply_async((number,), queue="unserved", task_id=str(number), ignore_result=True)


def run_job(number: int) -> object:
    """Polls for the result, as the manual advises."""
    result, deadline = echo.delay(number), time.monotonic() + DELIVERY_TIMEOUT_S
    while not result.ready() and time.monotonic() < deadline:
        time.sleep(PAUSE_S)
    return result.result


def read_all() -> list[int]:
    backend: Any = app.backend
    return [int(json.loads(message)["headers"]["id"]) for message in backend.client.lrange("unserved", 0, -1)]


if __name__ == "__main__":
    with supervised_worker("-m", "celery", "--quiet", "--app", "recipe_celery", "worker", "--concurrency", "1"):
        run_steps(write, read_all, run_job)
