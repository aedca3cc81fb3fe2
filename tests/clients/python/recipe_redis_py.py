"""Writes with a recipe for redis-py; ../README.md describes the protocol."""

import sys

from steps import load_recipe, run_steps

if __name__ == "__main__":
    client, name = load_recipe()["client"], sys.argv[2]
    run_steps(lambda number: client.sadd(name, number), lambda: map(int, client.smembers(name)))
