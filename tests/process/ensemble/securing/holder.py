"""Holds a lock with kazoo. For each line of input, it writes, and says whether it still has the lock.

usage: holder.py SERVERS LOCK [CA]. With CA, it uses TLS and Kerberos.
"""
import sys

from kazoo.client import KazooClient

servers, path, *ca = sys.argv[1:]
retry = {"max_tries": 300, "max_delay": 0.2}
security = {"use_ssl": True, "ca": ca[0], "sasl_options": {"mechanism": "GSSAPI", "service": "zookeeper"}} if ca else {}
client = KazooClient(servers, timeout=60, connection_retry=retry, command_retry=retry, **security)
client.start(60)
lock = client.Lock(path)
lock.acquire()
session = client.client_id[0]
print("ready", flush=True)
for _ in sys.stdin:
    client.retry(client.set, path, b"")
    stat = client.retry(client.exists, f"{path}/{lock.node}")
    print("holds" if stat and stat.ephemeralOwner == session else "failed to keep the lock", flush=True)
