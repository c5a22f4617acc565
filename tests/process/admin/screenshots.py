#!/usr/bin/env python3
"""Takes the manual's pictures of the console: screenshots.py OXKEEPER DIRECTORY

Runs two sites of three members on this machine, kills one member, and shows the pages in Chromium. Fails if a page is
wider than a phone.
"""

import base64
import contextlib
import hashlib
import json
import os
import random
import socket
import struct
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any

MEMBERS = range(1, 7)
CLIENT_PORT, QUORUM_PORT, ELECTION_PORT, ADMIN_PORT = 21810, 21820, 21830, 21840
CREATE, GET_DATA, SET_DATA, MULTI, AUTH = 1, 4, 5, 14, 100
EPHEMERAL = 1
DESKTOP, PHONE = 1200, 375
LOAD_SECONDS = 60
PAGES = {
    "overview": "/",
    "sessions": "/console/sessions",
    "ended": "/console/sessions?show=ended",
    "tree": "/console/tree?path=/rmstore/apps",
    "usage": "/console/usage",
    "watches": "/console/watches",
}


def field(data: bytes) -> bytes:
    return struct.pack(">i", len(data)) + data


class Client:
    """Just enough of the client protocol."""

    def __init__(self, member: int, user: str, timeout_ms: int = 40_000) -> None:
        self.socket = socket.create_connection(("127.0.0.1", CLIENT_PORT + member), timeout=60)
        self.exchange(struct.pack(">iqiq", 0, 0, timeout_ms, 0) + field(bytes(16)))
        self.exchange(struct.pack(">iii", -4, AUTH, 0) + field(b"digest") + field(f"{user}:demo".encode()))

    def exchange(self, request: bytes) -> None:
        self.socket.sendall(field(request))
        head = self.socket.recv(4, socket.MSG_WAITALL)
        if len(head) < 4:
            raise ConnectionError("the server does not serve")
        length = int.from_bytes(head, "big")
        while length > 0 and (part := self.socket.recv(length)):
            length -= len(part)

    def call(self, op: int, path: str, rest: bytes) -> None:
        self.exchange(struct.pack(">ii", 1, op) + field(path.encode()) + rest)

    def create(self, path: str, data: bytes = b"", flags: int = 0) -> None:
        self.create_all({path: data}, flags)

    def create_all(self, znodes: dict[str, bytes], flags: int = 0) -> None:
        head = struct.pack(">i?i", CREATE, False, -1)
        tail = struct.pack(">ii", 1, 31) + field(b"world") + field(b"anyone") + struct.pack(">i", flags)
        parts = b"".join(head + field(path.encode()) + field(data) + tail for path, data in znodes.items())
        self.exchange(struct.pack(">ii", 1, MULTI) + parts + struct.pack(">i?i", -1, True, -1))


class Browser:
    """Chromium, driven by the DevTools protocol over its file descriptors 3 and 4."""

    def __init__(self, profile: Path) -> None:
        flags = "--headless --no-sandbox --disable-gpu --no-first-run --disable-background-networking --hide-scrollbars"
        command = f'exec chromium {flags} --remote-debugging-pipe --user-data-dir="$0" 3<&0 4>&1 >/dev/null 2>&1'
        self.process = subprocess.Popen(["sh", "-c", command, profile], stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        self.messages = self.read_messages()
        self.session: dict[str, str] = {}
        self.last_id = 0
        target = self.call("Target.createTarget", url="about:blank")
        self.session = self.call("Target.attachToTarget", flatten=True, **target)
        self.call("Page.enable")

    def read_messages(self) -> Iterator[dict[str, Any]]:
        assert self.process.stdout
        rest = b""
        while part := os.read(self.process.stdout.fileno(), 1 << 20):
            *whole, rest = (rest + part).split(b"\0")
            yield from map(json.loads, whole)

    def send(self, method: str, **params: Any) -> int:
        assert self.process.stdin
        self.last_id += 1
        message = {"id": self.last_id, "method": method, "params": params, **self.session}
        self.process.stdin.write(json.dumps(message).encode() + b"\0")
        self.process.stdin.flush()
        return self.last_id

    def call(self, method: str, **params: Any) -> Any:
        sent = self.send(method, **params)
        return next(message for message in self.messages if message.get("id") == sent)["result"]

    def evaluate(self, expression: str) -> Any:
        return self.call("Runtime.evaluate", expression=expression)["result"].get("value")

    def open(self, url: str, width: int) -> None:
        self.call("Emulation.setDeviceMetricsOverride", width=width, height=300, deviceScaleFactor=1, mobile=False)
        self.send("Page.navigate", url=url)
        next(message for message in self.messages if message.get("method") == "Page.loadEventFired")
        assert self.evaluate("document.documentElement.scrollWidth") <= width, f"{url} is wider than {width} pixels"

    def save(self, file: Path, width: int) -> None:
        height = min(self.evaluate("document.documentElement.scrollHeight"), 1150)
        clip = {"x": 0, "y": 0, "width": width, "height": height, "scale": 1}
        picture = base64.b64decode(self.call("Page.captureScreenshot", clip=clip, captureBeyondViewport=True)["data"])
        file.write_bytes(subprocess.run(["pngquant", "--nofs", "48", "-"], input=picture, capture_output=True, check=True).stdout)

    def close(self) -> None:
        self.session = {}
        self.send("Browser.close")
        self.process.wait()


def configure(home: Path, member: int) -> Path:
    data = home / str(member)
    data.mkdir()
    (data / "myid").write_text(str(member))
    digest = base64.b64encode(hashlib.sha1(b"ops:demo").digest()).decode()
    lines = f"""
        dataDir={data} rescue.socket={data}/rescue tickTime=2000 initLimit=10 syncLimit=5 preAllocSize=1024
        clientPortAddress=127.0.0.1 clientPort={CLIENT_PORT + member} secondSite.servers=4,5,6
        sslQuorum=true ssl.quorum.keyStore.location={home}/key.pem ssl.quorum.trustStore.location={home}/ca.pem
        admin.serverAddress=127.0.0.1 admin.serverPort={ADMIN_PORT + member} admin.auth.operate.1=digest:ops:{digest}
        limit.each.who=digest:* limit.each.reads=50 limit.each.sessions=10 limit.each.watches=1000
        limit.yarn.path=/rmstore limit.yarn.znodes=1800 limit.yarn.stored=5000000
    """.split()
    for n in MEMBERS:
        lines.append(f"server.{n}=localhost:{QUORUM_PORT + n}:{ELECTION_PORT + n}" + (":observer" if n > 3 else ""))
    (data / "zoo.cfg").write_text("\n".join(lines) + "\n")
    return data / "zoo.cfg"


def make_certificate(home: Path) -> None:
    request = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes -days 365"
    extensions = "-addext basicConstraints=CA:false -addext subjectAltName=DNS:localhost,IP:127.0.0.1"
    for command in (
        f"{request} -subj /CN=CA -keyout ca.key -out ca.pem",
        f"{request} -subj /CN=localhost -keyout key -out certificate -CA ca.pem -CAkey ca.key {extensions}",
    ):
        subprocess.run(command.split(), cwd=home, check=True, capture_output=True)
    (home / "key.pem").write_text("".join((home / name).read_text() for name in ("certificate", "ca.pem", "key")))


def connect(member: int, user: str, timeout_ms: int = 40_000) -> Client:
    for _ in range(240):
        with contextlib.suppress(OSError):
            return Client(member, user, timeout_ms)
        time.sleep(0.5)
    raise TimeoutError(f"member {member} does not serve")


def populate() -> None:
    yarn = connect(2, "yarn")
    yarn.create_all(dict.fromkeys(("/hadoop-ha", "/hadoop-ha/ns1", "/hbase", "/hbase/rs", "/rmstore"), b""))
    yarn.create("/rmstore/apps", b'{"version": 5, "owner": "rm1"}')
    for first in range(0, 1500, 300):
        yarn.create_all({f"/rmstore/apps/app_{first + n:04}": bytes(random.randrange(1600)) for n in range(300)})
    yarn.create("/hbase/table-state", bytes(900_000))
    for member, user, path in ((2, "zkfc-nn1", "/hadoop-ha/ns1/ActiveLock"), (4, "hbase", "/hbase/rs/node7")):
        client = connect(member, user, 5000)
        client.create(path, flags=EPHEMERAL)
        client.socket.close()


def work(member: int, user: str) -> None:
    client = connect(member, user)
    own = f"/hbase/rs/{user}-{member}"
    client.create(own, flags=EPHEMERAL)
    with contextlib.suppress(OSError):
        while True:
            client.call(GET_DATA, "/rmstore/apps", b"\1")
            client.call(SET_DATA, own, field(b"alive") + struct.pack(">i", -1))
            time.sleep(0.1 + time.time() % 50 / 100)


@contextlib.contextmanager
def ensemble(binary: str, home: Path) -> Iterator[None]:
    make_certificate(home)
    servers = []
    try:
        for member in MEMBERS:
            with (home / f"{member}.log").open("w") as log:
                servers.append(subprocess.Popen([binary, "serve", configure(home, member)], stdout=log, stderr=log))
        for member in MEMBERS:
            connect(member, "probe").exchange(struct.pack(">ii", 1, -11))
        populate()
        servers[0].kill()
        for member, user in ((2, "zkfc-nn2"), (2, "hbase"), (3, "hbase"), (3, "kafka"), (4, "yarn"), (6, "hive")):
            threading.Thread(target=work, args=(member, user), daemon=True).start()
        time.sleep(LOAD_SECONDS)
        yield
    finally:
        for server in servers:
            server.kill()
            server.wait()


def take_pictures(browser: Browser, directory: Path) -> None:
    for name, path in PAGES.items():
        for width, suffix in ((DESKTOP, ""), (PHONE, "-phone")):
            browser.open(f"http://ops:demo@127.0.0.1:{ADMIN_PORT + 2}{path}", width)
            if name != "watches" and (width == DESKTOP or name in ("overview", "ended", "tree")):
                browser.save(directory / f"console-{name}{suffix}.png", width)


def main() -> None:
    binary, directory = sys.argv[1:]
    os.umask(0o077)
    with tempfile.TemporaryDirectory() as home, ensemble(binary, Path(home)):
        os.umask(0o022)
        with contextlib.closing(Browser(Path(home) / "browser")) as browser:
            take_pictures(browser, Path(directory))


if __name__ == "__main__":
    main()
