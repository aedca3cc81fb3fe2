"""Keeps a ledger of Celery's tasks; ../README.md describes the protocol."""

import json
from typing import Any

from celery import Celery, Task
from celery.exceptions import Reject
from kombu.transport.redis import QoS

from common import PlannedFailure, is_delayed
from ledger import DELAY_S, holding, perform, record, serve
from steps import load_recipe

app: Celery = load_recipe()["app"]
store_unacknowledged = QoS.append


def append(qos: QoS, message: Any, delivery_tag: Any) -> None:  # noqa: ANN401
    """After its pop, a task is only in the worker's memory until this write succeeds."""
    with holding([int(message.headers["id"])]):
        store_unacknowledged(qos, message, delivery_tag)


QoS.append = append  # type: ignore[method-assign, assignment]


@app.task(name="job", bind=True)
def job(task: "Task[[int], int]", number: int) -> int:
    try:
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
    return [int(message["headers"]["id"]) for message in waiting + unacknowledged]


if __name__ == "__main__":
    serve(enqueue, [["-m", "celery", "--quiet", "--app", "celery_losses", "worker", "--concurrency", "4"]], read_stored)
