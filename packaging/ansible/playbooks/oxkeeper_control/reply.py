"""A member's reply to an action."""

from __future__ import annotations

import textwrap
from collections.abc import Iterable
from dataclasses import dataclass


@dataclass
class Reply:
    host: str
    fields: list[str]
    message: str

    def all(self, key: str) -> list[str]:
        return [field.removeprefix(f"{key}=") for field in self.fields if field.startswith(f"{key}=")]

    def get(self, key: str) -> str:
        return "".join(self.all(key)[:1])

    def has(self, key: str) -> bool:
        return self.get(key) == "true"


def attribute(hosts: str, message: str) -> str:
    return f"{hosts}:\n{textwrap.indent(message, '    ')}" if "\n" in message else f"{hosts}: {message}"


def group(texts: Iterable[tuple[str, str]]) -> list[tuple[str, str]]:
    """Takes pairs of a host and a text. Returns each text once, after the list of its hosts."""
    hosts: dict[str, list[str]] = {}
    for host, text in dict.fromkeys(texts):
        hosts.setdefault(text, []).append(host)
    return [(", ".join(names), text) for text, names in hosts.items() if text]


def attribute_each(texts: Iterable[tuple[str, str]]) -> list[str]:
    return [attribute(hosts, text) for hosts, text in group(texts)]
