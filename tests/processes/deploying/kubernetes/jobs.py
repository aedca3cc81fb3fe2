"""A producer and a consumer of jobs. clients.rs runs this file and reads its output.

They connect as an application in the cluster would: to any address of the service, with TLS and the password. When
stdin ends, the producer stops, the consumer finishes, and the last line lists the acknowledged jobs that were lost.
"""

import random
import socket
import ssl
import sys
import threading
import time
import uuid

HOST, CA_FILE, PASSWORD = sys.argv[1:]
TIMEOUT_SECONDS = 20
BACKLOG_MAX = 20


def say(line):
    sys.stdout.write(line + "\n")
    sys.stdout.flush()


class Refused(Exception):
    """An error reply."""


class Client:
    def __init__(self):
        self.stream = None

    def call(self, *words):
        """Repeats a command until it succeeds. Only a closed connection does not count as an error."""
        while True:
            try:
                if not self.stream:
                    self.connect()
                return self.exchange(*words)
            except (Refused, TimeoutError) as error:
                say(f"error: {words[0]}: {error}")
            except OSError as error:
                print(f"{time.strftime('%X')} reconnecting: {error!r}", file=sys.stderr, flush=True)
            self.stream = None
            time.sleep(0.1)

    def connect(self):
        address = random.choice(socket.getaddrinfo(HOST, 6379, socket.AF_INET, socket.SOCK_STREAM))[4]
        plain = socket.create_connection(address, TIMEOUT_SECONDS)
        secure = ssl.create_default_context(cafile=CA_FILE).wrap_socket(plain, server_hostname=HOST)
        self.stream = secure.makefile("rwb")
        self.exchange("AUTH", PASSWORD)

    def exchange(self, *words):
        self.stream.write((f"*{len(words)}\r\n" + "".join(f"${len(word)}\r\n{word}\r\n" for word in words)).encode())
        self.stream.flush()
        return self.reply()

    def line(self):
        line = self.stream.readline().decode()
        if not line.endswith("\r\n"):
            raise ConnectionError("the node has closed the connection")
        return line[:-2]

    def reply(self):
        line = self.line()
        kind, rest = line[0], line[1:]
        if kind == "-":
            raise Refused(rest)
        if kind in "$*" and rest == "-1":
            return None
        if kind == "*":
            return [self.reply() for _ in range(int(rest))]
        return self.line() if kind == "$" else rest


def produce():
    client = Client()
    while not stopping.wait(0.05):
        job = uuid.uuid4().hex
        began = time.monotonic()
        backlog = int(client.call("LPUSH", "waiting", job))
        if (seconds := time.monotonic() - began) > 0.1:
            say(f"slow: {seconds:.2f}")
        acknowledged.add(job)
        # On a busy machine the consumer falls behind, and would need minutes to finish.
        if backlog > BACKLOG_MAX:
            stopping.wait(1)


def consume():
    client = Client()
    while True:
        is_last_round = not producer.is_alive()
        client.call("BLMOVE", "waiting", "working", "RIGHT", "LEFT", "0.5")
        # This also finds a job whose reply was lost with a connection.
        jobs = client.call("LRANGE", "working", "0", "-1")
        for job in jobs:
            client.call("SADD", "done", job)
            client.call("LREM", "working", "0", job)
            say("done")
        if is_last_round and not jobs and client.call("LLEN", "waiting") == "0":
            return


acknowledged = set()
stopping = threading.Event()
producer = threading.Thread(target=produce)
consumer = threading.Thread(target=consume)
producer.start()
consumer.start()
sys.stdin.read()
stopping.set()
consumer.join()
say(f"lost: {sorted(acknowledged - set(Client().call('SMEMBERS', 'done')))}")
