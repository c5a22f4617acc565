"""The setup directory."""

from __future__ import annotations

import fcntl
import json
import os
import re
import subprocess
from pathlib import Path
from typing import Any

from .site import Failure, Site, is_true

# The next steps of `oxkeeper setup` that no playbook carries out.
REQUESTS = ("  - Have", "  - Import", "  - Create", "  - Copy the c")
# With --check, `oxkeeper setup` works on a copy inside the directory. Its messages must name the operator's own files.
CHECK_COPY = re.compile(r"/\.check\.\w+")


def run_locally(*command: str | Path) -> subprocess.CompletedProcess[str]:
    result = subprocess.run(command, stdin=subprocess.DEVNULL, capture_output=True, text=True, errors="replace", check=False)
    if result.returncode != 0:
        raise Failure(CHECK_COPY.sub("", result.stderr.strip()) or f"{command[0]} exited with status {result.returncode}.")
    return result


class Directory:
    def __init__(self, site: Site, path: Path) -> None:
        self._site = site
        self._shown: set[str] = set()
        self.path = path

    def setup(self, *options: str | Path) -> None:
        force = ["--force"] if is_true(self._site.option("oxkeeper_force")) else []
        result = run_locally("oxkeeper", "setup", "--out", self.path, *options, *force)
        self._site.has_changed |= "changed: " in result.stdout
        requests = [line.lstrip(" -") for line in result.stdout.splitlines() if line.startswith(REQUESTS)]
        for line in CHECK_COPY.sub("", "\n".join(result.stderr.splitlines() + requests)).splitlines():
            if line not in self._shown:
                self._shown.add(line)
                self._site.say(line)

    def _inventory(self) -> Any:
        lines = (self.path / "inventory").read_text().splitlines()
        return json.loads("".join(line for line in lines if not line.startswith("#")))["oxkeeper"]

    @property
    def hosts(self) -> dict[str, dict[str, Any]]:
        """The variables of each member."""
        inventory = self._inventory()
        return {host: {**inventory["vars"], **own} for host, own in inventory["hosts"].items()}

    @property
    def state(self) -> dict[str, Any]:
        return dict(self._inventory()["vars"]["oxkeeper_state"])

    def files_of(self, host: str) -> dict[str, bytes]:
        """Returns a member's files. One that has been removed has none."""
        lock = os.open(self.path, os.O_RDONLY)
        try:
            # `oxkeeper setup` holds this lock while it writes.
            fcntl.flock(lock, fcntl.LOCK_SH)
            folder = self.path / "hosts" / host
            return {path.name: path.read_bytes() for path in folder.iterdir() if path.is_file()} if folder.is_dir() else {}
        except PermissionError as error:
            raise Failure(
                f"You may not read {error.filename}. Give it to your account: sudo chown -R $USER {self.path}"
            ) from None
        finally:
            os.close(lock)
