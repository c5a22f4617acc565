"""Scenarios with ensembles. Each keeps the files of one member."""

from __future__ import annotations

import shutil
import subprocess
import time
from contextlib import ExitStack
from pathlib import Path

from sandbox import (
    ROOT,
    Server,
    ensemble,
    keep,
    oxkeeper,
    run,
    server_line,
    start,
    stop,
    wait_until,
)

FORCED_SNAPSHOTS = "forceSnapshotSync=true"
# A member records its commits once a second, and copies them to a checkpoint every five seconds.
CHECKPOINT_SECONDS = 8
EXACT_FROM_ATTEMPTS = 20


def with_history(*settings: str) -> list[Server]:
    """Returns three stopped members that have created /first in epoch 1."""
    members = ensemble(*settings)
    start(*members)
    members[2].shell("create /first 1")
    stop(*members)
    return members


def write_without_third(members: list[Server]) -> None:
    start(*members[:2])
    members[0].shell("create /second 2")


def member(out: Path) -> None:
    """A member with a separate dataLogDir, after two epochs."""
    members = with_history("dataLogDir=$HOME/logs")
    start(*members)
    members[2].shell("create /second 2")
    time.sleep(CHECKPOINT_SECONDS)
    stop(*members)
    for name in ("data", "logs"):
        keep(members[2].home / name, out / "member" / name)


def snapshot(out: Path) -> None:
    """A member gets /second in a snapshot, so that its backup has a gap before the next epoch."""
    members = with_history(FORCED_SNAPSHOTS)
    third = members[2]
    backup = ["backup", "--data-dir", str(third.data), "--to", str(ROOT / "backup")]
    oxkeeper(*backup)
    write_without_third(members)
    stop(*members[:2])
    start(*members[:2])
    start(third)
    third.shell("create /third 3")
    stop(*members)
    oxkeeper(*backup)
    keep(ROOT / "backup", out / "backup-with-gap")
    for replaced in third.data.glob("before-snapshot-*"):
        keep(replaced, out / replaced.name)


def installing(out: Path) -> None:
    """A member dies after it has stored the leader's snapshot, and before it has removed its old log."""
    members = with_history(FORCED_SNAPSHOTS)
    third = members[2]
    write_without_third(members)
    third.launch_until("rename|unlink", third.data / "version-2/log.100000001")
    keep(third.data, out / "installing")


def doubtful(out: Path) -> None:
    """A member finds a corrupt record that no mark covers, with valid records after it."""
    members = ensemble()
    third = members[2]
    start(*members)
    third.shell("create /first 1")
    time.sleep(2)
    # A power failure can undo the last writes of the marks, which are not synced.
    earlier = {path: path.read_bytes() for path in (third.data / "oxkeeper").iterdir()}
    earlier |= {path: path.read_bytes() for path in third.data.glob("version-2/oxkeeper.*")}
    third.shell("create /torn 2", "create /after 3")
    third.kill()
    stop(*members[:2])
    for path, content in earlier.items():
        path.write_bytes(content)
    damage(third, b"/torn")
    third.launch()
    wait_until("the marks are doubtful", lambda: any(b"doubtful" in mark.read_bytes() for mark in third.data.glob("*/mark.*")))
    time.sleep(2)
    stop(third)
    keep(third.data, out / "doubtful")


def damage(server: Server, text: bytes) -> None:
    log = server.data / "version-2/log.100000001"
    assert text in log.read_bytes()
    log.write_bytes(log.read_bytes().replace(text, text.upper()))


def relearn(out: Path) -> None:
    """A member with a corrupt log dies after it has begun its repair, and before it has moved a file."""
    members = with_history()
    third = members[2]
    damage(third, b"/first")
    start(*members[:2])
    third.launch_until("mkdir", third.data / "version-2.damaged-1")
    keep(third.data, out / "relearn")


def exact_from(out: Path) -> None:
    """A member logs transactions between the leader's snapshot and the end of its synchronization."""
    members = with_history(FORCED_SNAPSHOTS)
    third = members[2]
    start(*members[:2])
    members[0].shell("create /busy")
    (ROOT / "load").write_text("set /busy x\n" * 100_000)
    # Whether a write is in flight at that moment is a matter of chance.
    for _ in range(EXACT_FROM_ATTEMPTS):
        with ExitStack() as stack:
            for other in members[:2] * 2:
                load = stack.enter_context((ROOT / "load").open())
                stack.callback(subprocess.Popen(["oxkeeper", "shell", "-server", other.address], stdin=load).kill)
            time.sleep(0.5)
            start(third)
        stop(third)
        if (third.data / "oxkeeper/exact-from").exists():
            for name in ("oxkeeper", "version-2"):
                keep(third.data / name, out / "exact" / name)
            return
    raise TimeoutError("no synchronization had a write in flight")


def conflict(out: Path) -> None:
    """Two members return to old copies of their files, and the third refuses their leader."""
    members = with_history()
    third = members[2]
    for other in members[:2]:
        shutil.copytree(other.data, other.home / "copy")
    start(*members)
    third.shell("create /lost 2")
    time.sleep(CHECKPOINT_SECONDS)
    stop(*members)
    for other in members[:2]:
        shutil.rmtree(other.data)
        (other.home / "copy").rename(other.data)
    # The leader's epoch must be above that of the third member.
    start(*members[:2])
    stop(*members[:2])
    write_without_third(members)
    third.launch()
    wait_until("the member has saved its history", lambda: list(third.data.glob("before-resync-*/README")))
    time.sleep(2)
    stop(third)
    keep(third.data, out / "conflict")


def last_copy(out: Path) -> None:
    """The only member with data has none of Oxkeeper's own files, as after ZooKeeper, and follows an empty ensemble."""
    members = with_history("emptyMemberWait=1000")
    third = members[2]
    shutil.rmtree(third.data / "oxkeeper")
    (third.data / "version-2/oxkeeper.lineage").unlink()
    for other in members[:2]:
        oxkeeper("resolve", "--config", other.config, "--keep", "other", "--force")
    start(*members[:2])
    stop(*members[:2])
    start(*members[:2])
    start(third)
    stop(third)
    keep(third.data / "last-copy-1", out / "last-copy-1")


def promotion(out: Path) -> None:
    """The first site accepts a write that the second never gets, and returns after a promotion."""
    members = ensemble("secondSite.servers=4,5,6", "rescue.socket=$HOME/rescue.sock", observers=3)
    first, second = members[:3], members[3:]
    start(*members)
    for server in second:
        server.shell("sync /")
    second[0].shell("create /first 1")
    stop(*second)
    first[2].shell("create /lost 2")
    stop(*first)
    for server in second:
        server.launch()
    promote = ["promote", "--socket", str(second[0].home / "rescue.sock")]
    wait_until("a promotion is possible", lambda: "can be promoted" in oxkeeper(*promote, "--dry-run", statuses=(0, 1, 2)))
    oxkeeper(*promote)
    start(*first)
    keep(first[2].data / "before-promotion-1", out / "before-promotion-1")


def configuration(out: Path) -> None:
    """An observer is added, and a member cannot write beside its zoo.cfg."""
    members = ensemble("reconfigEnabled=true", "skipACL=yes")
    start(*members)
    follower = next(server for server in members if server.mode() == "follower")
    leader = next(server for server in members if server.mode() == "leader")
    run("mount", "--bind", "-o", "ro", follower.config.parent, follower.config.parent)
    active = follower.data / "oxkeeper/configuration"
    leader.shell(f"reconfig -add {server_line(4, 'observer')};2184")
    wait_until("the change is active", lambda: active.exists() and "server.4" in active.read_text())
    for file in (active, active.with_suffix(".next")):
        keep(file, out / "fallback" / file.name)
