"""Keeps a ledger of Celery's tasks; ../README.md describes the protocol."""

import json
from typing import Any

from celery import Celery, Task
from celery.exceptions import Reject
from kombu.transport.redis import QoS

from common import PlannedFailure, is_delayed
from ledger import DELAY_S, holding, meet_flood, perform, perform_child, record, serve
from steps import load_recipe

app: Celery = load_recipe()["app"]
store_unacknowledged = QoS.append


def numbers_of(headers: list[dict[str, str]]) -> list[int]:
    """Leaves out the children."""
    return [int(header["id"]) for header in headers if header["task"] == "job"]


def append(qos: QoS, message: Any, delivery_tag: Any) -> None:  # noqa: ANN401
    """After its pop, a task is only in the worker's memory until this write succeeds."""
    with holding(numbers_of([message.headers])):
        store_unacknowledged(qos, message, delivery_tag)


QoS.append = append  # type: ignore[method-assign, assignment]
child = app.task(name="child", ignore_result=True)(perform_child)


@app.task(name="job", bind=True)
def job(task: "Task[[int], int]", number: int) -> int:
    try:
        meet_flood(number, child.delay)
        return perform(number)
    except PlannedFailure:
        try:
            raise task.retry(countdown=DELAY_S) from None
        except Reject:
            # Celery has acknowledged the task, and cannot send it again.
            record("dropped", number)
            raise


def enqueue(number: int) -> None:
    job.apply_async((number,), task_id=str(number), countdown=DELAY_S if is_delayed(number) else 0)


def read_stored() -> list[int]:
    """Unacknowledged tasks go back to the queue after the visibility timeout, by default an hour."""
    backend: Any = app.backend
    waiting = [json.loads(message) for message in backend.client.lrange("celery", 0, -1)]
    unacknowledged = [json.loads(entry)[0] for entry in backend.client.hvals("unacked")]
    return numbers_of([message["headers"] for message in waiting + unacknowledged])


if __name__ == "__main__":
    worker = ["-m", "celery", "--quiet", "--app", "celery_losses", "worker", "--concurrency", "4"]
    serve(enqueue, [worker], read_stored, child.delay)
