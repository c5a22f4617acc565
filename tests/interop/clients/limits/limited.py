"""Runs into a rate limit on the first server and into hard limits on the second."""

import sys

from kazoo.client import KazooClient
from kazoo.exceptions import ZookeeperError
from kazoo.version import __version__

SESSION_SECONDS = 6
WRITES = 450


def code_of(request):
    """Calls `request` and returns its error code, or 0."""
    try:
        request()
    except ZookeeperError as error:
        return error.code
    return 0


def exceed_rate(client):
    """Sends 9 MB, and more writes than fit into a session timeout."""
    pending = [client.set_async("/lock", bytes(20_000)) for _ in range(WRITES)]
    print("result: writes", sorted({code_of(result.get) for result in pending}))


def exceed_hard_limits(client):
    """Exceeds the limits on znodes and on watches."""
    client.create("/full")
    print("result: create", code_of(lambda: client.create("/full/a")))
    multi = client.transaction()
    multi.create("/full/a")
    print("result: multi", multi.commit()[0].code)
    client.exists("/a", watch=id)
    print("result: watch", code_of(lambda: client.exists("/b", watch=id)))


def run(address, scenario):
    """Runs `scenario` while holding an ephemeral znode."""
    client = KazooClient(address, timeout=SESSION_SECONDS)
    client.start()
    states = []
    client.add_listener(states.append)
    client.create("/lock", ephemeral=True)
    scenario(client)
    lock = "held" if client.exists("/lock") else "lost"
    print(f"result: lock {lock}, state changes {states}")
    client.stop()


if __name__ == "__main__":
    print("kazoo", __version__)
    run(sys.argv[1], exceed_rate)
    run(sys.argv[2], exceed_hard_limits)
