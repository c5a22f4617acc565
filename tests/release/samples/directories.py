"""Scenarios with setup directories and the playbooks."""

from __future__ import annotations

import importlib
import os
import re
import sys
import tarfile
from pathlib import Path
from typing import Any

from sandbox import ROOT, ensemble, keep, oxkeeper

HOSTS = [f"zk{number}.example.com" for number in (1, 2, 3)]
# Each is passed to the releases that know it.
OPTIONS = ["--reconfig", "--admin=keeper", "--days=3650", "--console", "--remote-metrics", "--policies=report", "--backups"]


def generated(out: Path) -> None:
    directory = ROOT / "ensemble"
    known = re.findall(r"(?m)^ +(--[a-z-]+)", oxkeeper("setup", "--help"))
    options = [option for option in OPTIONS if option.partition("=")[0] in known]
    oxkeeper("setup", "--realm", "EXAMPLE.COM", "--out", directory, *options, *HOSTS)
    keep(directory, out / "generated")


def adopted(out: Path) -> None:
    """Does what the playbook migrate does: each member describes itself, and the descriptions are combined."""
    lines = [f"server.{number}={host}:2888:3888" for number, host in enumerate(HOSTS, 1)]
    members = ensemble(*lines)
    members[1].configure("maxClientCnxns=70")
    os.environ["SYSTEMD_UNIT_PATH"] = str(ROOT)
    for member in members:
        (ROOT / "oxkeeper.service").write_text(f"[Service]\nUser=nobody\nExecStart=/usr/bin/oxkeeper serve {member.config}\n")
        oxkeeper("setup", "--describe", member.config, "--out", member.home / "description")
    oxkeeper("setup", "--out", ROOT / "ensemble", "--adopt", *(member.home / "description/member.json" for member in members))
    keep(ROOT / "ensemble", out / "adopted")


def playbook_lab(module: str, name: str) -> Any:
    """Returns a test case of the release's own tests/playbooks, in which its playbooks run on hosts that are directories."""
    source = Path(os.environ["RELEASE_SOURCE"])
    sys.path[:0] = [str(source / "tests/playbooks"), str(source / "packaging/ansible/playbooks")]
    lab = getattr(importlib.import_module(module), name)()
    lab.setUp()
    return lab


def restore(out: Path) -> None:
    """A restore that has exchanged the data of two members and staged that of the third, and its record once it has ended."""
    lab = playbook_lab("test_restore", "Restore")
    options = lab.planned()
    lab.interrupt("exchange zk3", "restore", **options)
    # Empty directories are part of this state, and Git would drop them.
    with tarfile.open(out / "unfinished-restore.tar.gz", "w:gz") as archive:
        for name, host in lab.hosts.items():
            for folder in ("var/lib/oxkeeper-ansible", "my data", "logs"):
                archive.add(host.root / folder, f"{name}/{folder}")
    lab.play("restore", **options)
    keep(lab.zk1.root / "var/lib/oxkeeper-ansible/last-restore", out / "last-restore")


def installations(out: Path) -> None:
    """The record of a plan, and the origin that the plan has left on a member."""
    lab = playbook_lab("lab", "Lab")
    (lab.directory / "site.cfg").write_text("snapCount=5000\n")
    lab.play("apply")
    keep(lab.directory / "installations", out / "applied/installations")
    keep(lab.zk1.root / "etc/oxkeeper/zoo.cfg.origin", out / "applied/zoo.cfg.origin")
