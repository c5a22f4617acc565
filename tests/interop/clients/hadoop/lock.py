"""Holds kazoo's Lock and reports each change of the connection's state, in the words of Actor.java.

Kazoo tells the holder of a lock to stop its work while the connection is suspended.

usage: lock.py <servers> <session time-out in ms>
"""

import sys

from kazoo.client import KazooClient, KazooState
from kazoo.retry import KazooRetry

PATH = "/kazoo-lock"


def say(line: str) -> None:
    sys.stdout.write(line + "\n")
    sys.stdout.flush()


def report(state: str) -> None:
    say("active" if state == KazooState.CONNECTED else "neutral")


def main(servers: str, timeout_ms: str) -> None:
    client = KazooClient(
        hosts=servers,
        timeout=int(timeout_ms) / 1000,
        sasl_options={"mechanism": "GSSAPI"},
        connection_retry=KazooRetry(max_tries=-1, max_delay=0.5),
        command_retry=KazooRetry(max_tries=-1, max_delay=0.5),
    )
    client.start(timeout=60)
    lock = client.Lock(PATH, "holder")
    say("ready")
    for line in sys.stdin:
        if line.strip() == "join":
            lock.acquire()
            client.add_listener(report)
            say("active")
        else:
            holders = client.retry(lock.contenders)
            say("leads" if holders == ["holder"] else "failed to keep the lock")


if __name__ == "__main__":
    main(*sys.argv[1:])
