"""Writes to the master and reads from a replica, with no password for the Sentinels."""

import itertools
import sys
import time

import redis
from redis.sentinel import Sentinel

from common import expect

LOGIN = {"password": "a test password"}


def main() -> None:
    """Prints the ports of both nodes after each read, until it is killed."""
    sentinel = Sentinel([(host, int(port)) for host, port in (address.rsplit(":", 1) for address in sys.argv[2:])])
    master = sentinel.master_for("mymaster", **LOGIN)
    replica = sentinel.slave_for("mymaster", **LOGIN)
    for number in itertools.count():
        try:
            master.set("number", number)
            expect(replica.get("number"), str(number).encode(), "the number")
            ports = [client.info("server")["tcp_port"] for client in (master, replica)]
            print(*ports, flush=True)
            # Without a replica, the library reads from the master for as long as it stays connected.
            if ports[0] == ports[1]:
                replica.connection_pool.disconnect()
        except redis.RedisError as error:
            print(error, file=sys.stderr)
        time.sleep(0.05)


if __name__ == "__main__":
    main()
