"""The setup directory."""

from __future__ import annotations

import fcntl
import hashlib
import json
import os
import re
import subprocess
from contextlib import suppress
from pathlib import Path
from typing import Any

from .installations import Installations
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
        self._loaded_inventory: Any = None
        self.path = path
        self.installations = Installations(path)
        # A copy that has the installed zoo.cfg before `setup` regenerates that file is up to date, even if it lacks the record.
        self._earlier_configs: dict[str, bytes] = {}
        for config in path.glob("hosts/*/zoo.cfg"):
            with suppress(OSError):
                self._earlier_configs[config.parent.name] = config.read_bytes()

    def setup(self, *options: str | Path) -> None:
        force = ["--force"] if is_true(self._site.option("oxkeeper_force")) else []
        result = run_locally("oxkeeper", "setup", "--out", self.path, *options, *force)
        self._loaded_inventory = None
        self._site.has_changed |= "changed: " in result.stdout
        requests = [line.lstrip(" -") for line in result.stdout.splitlines() if line.startswith(REQUESTS)]
        for line in CHECK_COPY.sub("", "\n".join(result.stderr.splitlines() + requests)).splitlines():
            if line not in self._shown:
                self._shown.add(line)
                self._site.say(line)

    def _inventory(self) -> Any:
        if self._loaded_inventory is None:
            lines = (self.path / "inventory").read_text().splitlines()
            self._loaded_inventory = json.loads("".join(line for line in lines if not line.startswith("#")))["oxkeeper"]
        return self._loaded_inventory

    def lists_members(self) -> bool:
        """Earlier releases wrote no inventory, or left it to the site."""
        try:
            return bool(self.state) and set(self.hosts) == {path.parent.name for path in self.path.glob("hosts/*/myid")}
        except (OSError, ValueError, LookupError, TypeError):
            return False

    @property
    def hosts(self) -> dict[str, dict[str, Any]]:
        """The variables of each member."""
        inventory = self._inventory()
        return {host: {**inventory["vars"], **own} for host, own in inventory["hosts"].items()}

    @property
    def state(self) -> dict[str, Any]:
        return dict(self._inventory()["vars"]["oxkeeper_state"])

    def files_of(self, hosts: list[str], plan_id: str) -> dict[str, dict[str, bytes]]:
        """Returns the files for install.sh on each of these members. One that has been removed is left out."""
        lock = os.open(self.path, os.O_RDONLY)
        try:
            # `oxkeeper setup` holds this lock while it writes.
            fcntl.flock(lock, fcntl.LOCK_SH)
            return {host: self._read_member(host, plan_id) for host in hosts if (self.path / "hosts" / host).is_dir()}
        except PermissionError as error:
            raise Failure(
                f"You may not read {error.filename}. Give it to your account: sudo chown -R $USER {self.path}"
            ) from None
        finally:
            os.close(lock)

    def _read_member(self, host: str, plan_id: str) -> dict[str, bytes]:
        files = {path.name: path.read_bytes() for path in (self.path / "hosts" / host).iterdir() if path.is_file()}
        return {**files, ".plan": plan_id.encode(), ".earlier-zoo.cfg": self._earlier_configs.get(host, b"")}

    def has_edited_config(self, host: str) -> bool:
        name = f"hosts/{host}/zoo.cfg"
        generated = json.loads((self.path / "checksums.json").read_text()).get(name)
        return (self.path / name).exists() and generated != hashlib.sha256((self.path / name).read_bytes()).hexdigest()

    def refuse_withheld_changes(self, members: list[str]) -> None:
        """Fails if `setup` could not bring a change into a zoo.cfg, because the operator has edited that file."""
        lines = [
            f"{host} lacks the change of {', '.join(keys)}, because hosts/{host}/zoo.cfg has been edited."
            for host in members
            if (keys := self.hosts.get(host, {}).get("oxkeeper_withheld"))
        ]
        remedy = (
            "That file is generated. Move the edit to hosts/HOST/site.cfg, or to site.cfg if it is meant for all members. "
            "Then delete hosts/HOST/zoo.cfg, and run the playbook again."
        )
        if lines:
            raise Failure("\n".join([*lines, remedy]))
