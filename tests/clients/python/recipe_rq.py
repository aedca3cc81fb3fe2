"""Enqueues and runs jobs with the recipe for RQ; ../README.md describes the protocol."""

import sys

from rq import Queue

from steps import DELIVERY_TIMEOUT_S, load_recipe, run_steps, supervised_worker


def main() -> None:
    client = load_recipe()["client"]
    served, unserved = Queue(connection=client), Queue("unserved", connection=client)

    def run_job(number: int) -> object:
        result = served.enqueue(abs, number).latest_result(timeout=DELIVERY_TIMEOUT_S)
        return result and result.return_value

    with supervised_worker(__file__, "worker"):
        run_steps(lambda number: unserved.enqueue(abs, number), lambda: (job.args[0] for job in unserved.jobs), run_job)


if __name__ == "__main__":
    if sys.argv[1] == "worker":
        load_recipe()["create_worker"]().work(logging_level="WARNING")
    else:
        main()
