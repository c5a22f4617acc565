"""Reads a backup on the control node or on another host."""

from __future__ import annotations

import json
import re
import tarfile
from base64 import b64decode
from collections.abc import Iterator
from pathlib import Path
from shlex import join, quote

from .directory import run_locally
from .reply import attribute
from .site import Failure, Site

# An archive passes through the control node's memory in chunks of about this size.
CHUNK_BYTES = 8 << 20
OUTPUT = re.compile(r"oxkeeper-output:([\w+/=]*):")
# What to do if a command advises an option that the playbook does not have.
MISSING_OPTIONS = {
    "--from-log-dir": "The playbook needs a backup. Make one with oxkeeper backup --all, and pass its directory.",
    "--skip-digest-check": 'The playbook cannot skip that check. Follow "Restore an ensemble by hand" in recovery.md.',
}


class Archive:
    """The archive in a backup that covers a point, as it was when this object was created.

    A backup run only adds files and replaces the manifest, so the files of one manifest stay consistent.
    """

    def __init__(self, site: Site, backup: str, point: str) -> None:
        self._site = site
        self._point = point
        remote = re.fullmatch(r"([^/]+):(/.*)", backup)
        self._host, path = remote.groups() if remote else ("", str(Path(backup).expanduser().resolve()))
        if self._host and (old := re.match(rb"oxkeeper (0\.[0-6]\.\S+)", self._run("oxkeeper --version"))):
            raise Failure(
                f"{self._host} has Oxkeeper {old[1].decode()}, but the playbook needs 0.7.0 or later to read the backup. "
                "Install the package there, or copy the backup to this host."
            )
        preview = ["oxkeeper", "restore", "--from", path, "--at", point, "--data-dir", "/nonexistent", "--dry-run", "--json"]
        report = json.loads(self._run(join(preview)).splitlines()[-1])
        self._path: str = report["archive"]
        self.zxid: str = report["zxid"]
        self.time: str = report["time"] or "time unknown"
        self.digest: str = report["digest"] or ""
        self.highest_epoch: int = (report["epoch"] or 1) - 1
        self.warnings: list[str] = report["warnings"]
        self._damaged: list[str] = report["damaged_files"]
        self._manifest = self._read_manifest()
        self.size = sum(self._files().values()) if self._manifest else int(self._run(f"wc -c < {quote(self._path)}"))

    def __str__(self) -> str:
        return f"{self._host}:{self._path}" if self._host else self._path

    def verify(self) -> str:
        """Loads the tree at the point, and returns the verdict with the number of znodes."""
        path = f"{self._path}/manifest.json" if self._manifest else self._path
        output = self._run(join(["oxkeeper", "backup", "verify", path, "--at", self._point])).decode(errors="replace")
        # The plan prints the warnings itself, and the size of a snapshot is not that of the tree.
        omitted = ("archive: ", "created ", "snapshot ", "log ", "digest ", "warning: ")
        return "\n".join(line for line in output.splitlines() if not line.startswith(omitted))

    def chunks(self) -> Iterator[bytes]:
        """Yields the archive as a tar file, which the members read without the program tar."""
        chunk = b""
        for part in self._pack() if self._manifest else self._read(self._path, self.size):
            chunk += part
            if len(chunk) >= CHUNK_BYTES:
                yield chunk
                chunk = b""
        if chunk:
            yield chunk

    def _read_manifest(self) -> bytes:
        """Returns nothing for a tar file, which has its manifest inside."""
        path = quote(self._path)
        if self._run(f"[ ! -d {path} ] || [ -e {path}/manifest.json ] || echo missing"):
            raise Failure(
                f"{self} holds a server's files, but the playbook needs a backup. Make one on that host with oxkeeper backup "
                f"--data-dir {path} --all --to NEW_DIRECTORY, and pass the new directory."
            )
        return self._run(f"[ ! -d {path} ] || cat {path}/manifest.json")

    def _files(self) -> dict[str, int]:
        manifest = json.loads(self._manifest)["backup"]
        files = (entry["file"] for entry in manifest["snapshots"] + manifest["logs"])
        return {file["name"]: file["size"] for file in files if file["name"] not in self._damaged}

    def _pack(self) -> Iterator[bytes]:
        for name, size in {**self._files(), "manifest.json": len(self._manifest)}.items():
            header = tarfile.TarInfo(name)
            header.size = size
            yield header.tobuf(tarfile.GNU_FORMAT)
            yield from [self._manifest] if name == "manifest.json" else self._read(f"{self._path}/{name}", size)
            yield bytes(-size % tarfile.BLOCKSIZE)
        yield bytes(2 * tarfile.BLOCKSIZE)

    def _read(self, path: str, size: int) -> Iterator[bytes]:
        for offset in range(0, size, CHUNK_BYTES):
            yield self._run(
                f"dd if={quote(path)} bs={CHUNK_BYTES} skip={offset // CHUNK_BYTES} count=1 iflag=fullblock status=none"
            )

    def _run(self, command: str) -> bytes:
        # A terminal would change the bytes, and a login may print text of its own.
        script = f"printf oxkeeper-output:; {{ {command}; printf ' %s' $?; }} 2>&1 < /dev/null | base64 -w 0; echo :"
        # Without any input, Ansible would allocate a terminal.
        result = (
            self._site.execute(self._host, script, b"\n", prints_secrets=True) if self._host else run_locally("sh", "-c", script)
        )
        framed = OUTPUT.search(result.stdout)
        output, _, status = b64decode(framed[1] if framed else "").rpartition(b" ")
        if status != b"0":
            reason = "A file of the archive cannot be read." if command.startswith("dd ") else output.decode(errors="replace")
            reason += "".join(advice for option, advice in MISSING_OPTIONS.items() if option in reason)
            raise Failure(attribute(self._host or "On this host", (reason or result.stderr).strip()))
        return output
