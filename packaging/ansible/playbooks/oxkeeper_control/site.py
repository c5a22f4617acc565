"""What the procedures need from Ansible."""

from __future__ import annotations

from typing import Any, NamedTuple, Protocol


class Failure(Exception):
    """Ends the playbook. The message gives the reason and the remedy."""


class Unreachable(Failure):
    """Ansible cannot run a command on a host."""


class Output(NamedTuple):
    status: int
    stdout: str
    stderr: str


class Site(Protocol):
    is_dry_run: bool
    has_changed: bool

    def say(self, text: str) -> None: ...

    def say_last(self, text: str) -> None:
        """Prints the text after Ansible's recap, where the operator looks first."""

    def option(self, name: str, default: Any = None) -> Any: ...

    def host_option(self, host: str, name: str, default: Any = None) -> Any: ...

    def is_literal(self, host: str, name: str) -> bool:
        """Returns whether the inventory has this variable without a template or encryption."""

    def execute(self, host: str, script: str, data: bytes, *, prints_secrets: bool = False) -> Output:
        """Runs a shell script with `data` as its input. Raises `Unreachable` if the host cannot be reached.

        Several threads may call this at the same time.
        """


def is_true(value: object) -> bool:
    return str(value).lower() in ("true", "yes", "on", "1")


def listed_in(site: Site, option: str) -> list[str]:
    """Returns the hosts of an option that separates them by commas."""
    return [host for host in str(site.option(option) or "").split(",") if host]
