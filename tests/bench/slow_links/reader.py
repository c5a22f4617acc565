"""Holds an ephemeral znode while it reads. The arguments are: ADDRESS TIMEOUT_MS LOCK PATH COUNT."""
import signal
import sys
import time

from kazoo.client import KazooClient
from kazoo.exceptions import KazooException

address, timeout_ms, lock, path, count = sys.argv[1:]
client = KazooClient(address, timeout=int(timeout_ms) / 1000)
client.start()
client.create(lock, ephemeral=True)
for _ in range(int(count)):
    # kazoo refuses a request while the socket that wakes its thread is full.
    if isinstance(client.get_async(path).exception, KazooException):
        time.sleep(0.01)
signal.pause()
