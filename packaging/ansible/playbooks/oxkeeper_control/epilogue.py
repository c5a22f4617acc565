"""Carries a run's last lines from Ansible's worker to its main process, which prints them after the recap.

A task's result could carry them too, but Ansible would also print that as one long line of JSON.
"""

from __future__ import annotations

import json
import tempfile
from contextlib import suppress
from typing import IO


class Epilogue:
    def __init__(self) -> None:
        self._file: IO[bytes] | None = None

    def open(self) -> None:
        """Must be called before the worker is forked, which then shares the file."""
        with suppress(OSError):
            self._file = tempfile.TemporaryFile(buffering=0)  # noqa: SIM115 (it lasts as long as the process)

    def add(self, text: str, color: str | None) -> bool:
        """Returns false if the caller has to print the text, for example because Ansible has not loaded the callback."""
        record = json.dumps([text, color]).encode() + b"\n"
        try:
            return self._file is not None and self._file.write(record) == len(record)
        except (OSError, ValueError):
            return False

    def take(self) -> list[tuple[str, str | None]]:
        """Returns each text with its color, and forgets them."""
        if self._file is None:
            return []
        self._file.seek(0)
        *records, _ = self._file.read().split(b"\n")
        self._file.seek(0)
        self._file.truncate()
        return [(text, color) for text, color in map(json.loads, records)]


EPILOGUE = Epilogue()
