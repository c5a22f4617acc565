"""Recognizes an older copy of the setup directory, without comparing clocks.

Each plan has a random ID. The directory records it before the plan changes a member, and install.sh stores it with every
file that the plan replaces, as that file's origin. A rollback restores the previous origin, and an installation by hand
removes it. A copy is older if it would replace a file whose origin it does not know.

The records are empty files, so copies can be merged, and two branches of a repository do not conflict.
"""

from __future__ import annotations

import os
import re
import secrets
import time
from contextlib import suppress
from pathlib import Path
from typing import NamedTuple

ORIGIN = re.compile(r"([\w.@-]+) ([\w.@-]+) (had|replaces)")


class Origin(NamedTuple):
    host: str
    file: str
    plan_id: str
    # Otherwise the directory has the installed version of the file, or had it when the run began.
    is_replaced: bool

    @property
    def record(self) -> str:
        return f"{self.plan_id}+{self.host}+{self.file}"


def parse_origins(host: str, lines: list[str]) -> list[Origin]:
    matches = filter(None, map(ORIGIN.fullmatch, lines))
    return [Origin(host, match[1], match[2], match[3] == "replaces") for match in matches]


class Installations:
    def __init__(self, directory: Path) -> None:
        self._folder = directory / "installations"

    def new_id(self) -> str:
        """The time and the account only help the operator to find the copy. A read-only directory gets an empty ID."""
        if not os.access(self._folder if self._folder.exists() else self._folder.parent, os.W_OK):
            return ""
        author = re.sub(r"[^\w.@-]", "", f"{os.environ.get('USER', os.getuid())}@{os.uname().nodename}", flags=re.ASCII)
        return f"{time.strftime('%Y-%m-%dT%H.%M.%SZ', time.gmtime())}_{author}_{secrets.token_hex(4)}"

    def record(self, name: str) -> None:
        if not (self._folder / name).exists():
            self._folder.mkdir(exist_ok=True)
            (self._folder / name).touch()

    def knows(self, origin: Origin) -> bool:
        return any((self._folder / name).exists() for name in (origin.plan_id, origin.record))

    def catch_up(self, origins: list[Origin]) -> None:
        """Records the files in which this copy is up to date. It may still lack other files of the same plan."""
        for origin in origins:
            if not origin.is_replaced and not self.knows(origin):
                # A read-only copy can still install its files.
                with suppress(OSError):
                    self.record(origin.record)
