"""Runs the actions of files/member/main.sh on the members."""

from __future__ import annotations

import os
import re
import textwrap
from base64 import b64decode, b64encode
from collections.abc import Iterable
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from shlex import quote

from .directory import Directory
from .site import Failure, Site, is_true

FILES = Path(__file__).resolve().parent.parent / "files"
# The scripts and the member's files travel with each call, so that no copy of a key outlasts it.
UNPACK = """umask 077
[ "$(id -u)" = 0 ] || { echo 'The playbooks need root on the members. Add --become.'; exit 1; }
folder=$(mktemp -d /run/oxkeeper-action.XXXXXX) || exit 1
cat > "$folder/bundle" && bash "$folder/bundle"
rm -rf "$folder"
"""
RESULT = re.compile(r"oxkeeper-result:(\d+):([\w+/=]*):([\w+/=]*):")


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


def bundle(action: str, inputs: dict[str, object], own_files: dict[str, bytes]) -> bytes:
    """Returns a script that unpacks the files beside itself and runs the action. A truncated one runs nothing."""
    files = {path.name: path.read_bytes() for path in (FILES / "member").glob("*.sh")}
    files.update({f"files/{name}": content for name, content in own_files.items()})
    lines = ['cd "${0%/*}"'] + (["mkdir files"] if own_files else [])
    lines += [f"echo {b64encode(content).decode()} | base64 -d > {quote(name)}" for name, content in files.items()]
    for name, value in inputs.items():
        lines.append(f"export {name}={quote(str(value).lower() if isinstance(value, bool) else str(value))}")
    return "\n".join(["{ set -e", *lines, "cd /", f'exec bash "${{0%/*}}/main.sh" {action}', "}\n"]).encode()


def ansible_processes() -> list[str]:
    """A claim by a process that is not among these is stale."""
    found = []
    for process in filter(str.isdigit, os.listdir("/proc")):
        with suppress(OSError):
            if b"ansible" in Path("/proc", process, "cmdline").read_bytes():
                found.append(process)
    return found


class Ensemble:
    def __init__(self, site: Site, script: str, members: list[str], directory: Directory | None) -> None:
        self.site = site
        self.members = members
        self.survey: list[Reply] = []
        # The members that at least one running member does not list yet.
        self.newcomers: set[str] = set()
        self._directory = directory
        self._claimed: list[str] = []
        # The members of the latest plan that serve with an outdated keytab or certificate.
        self._renewing: list[str] = []
        # The principals whose keys the KDC has rejected. Members may share one, and further attempts could lock it.
        self._rejected: list[str] = []
        # The warnings for the end of the run, each with its hosts.
        self._closing_warnings: dict[str, set[str]] = {}
        self._playbook = os.getppid()
        package = site.option("oxkeeper_package")
        self._inputs: dict[str, object] = {
            "PROCEDURE": script,
            "RUN": f"{os.uname().nodename} {self._playbook}",
            "TAKE_OVER": is_true(site.option("oxkeeper_take_over")),
            "DRY_RUN": site.is_dry_run,
            "FORCE": is_true(site.option("oxkeeper_force")),
            "ALLOW_LOCKOUT": is_true(site.option("oxkeeper_allow_lockout")),
            "TIMEOUT": site.option("oxkeeper_timeout", 300),
            "PACKAGE": f"/run/oxkeeper-ansible/package-{self._playbook}{Path(package).suffix}" if package else "",
            "MIGRATE_TO": site.option("oxkeeper_to", "oxkeeper"),
        }

    def _inputs_of(self, host: str) -> dict[str, object]:
        def option(name: str) -> object:
            return self.site.host_option(host, name, self.site.option(name, ""))

        config = self._directory.hosts.get(host, {}).get("oxkeeper_config", "") if self._directory else option("oxkeeper_config")
        unit = option("oxkeeper_zookeeper_unit")
        own = {"HOST": host, "IS_NEW": host in self.newcomers, "CONFIG": config, "ZOOKEEPER_UNIT": unit}
        return {**self._inputs, **own, "REJECTED_PRINCIPALS": "\n".join(self._rejected)}

    def _exit_if_orphaned(self) -> None:
        # Ansible's worker survives if the playbook is killed, and must not go on to the next member.
        if os.getppid() != self._playbook:
            os._exit(1)

    def call(
        self, action: str, host: str, inputs: dict[str, object] | None = None, files: dict[str, bytes] | None = None
    ) -> Reply:
        self._exit_if_orphaned()
        if self._directory and action in ("plan", "renew", "change", "start"):
            files = self._directory.files_of(host)
        data = bundle(action, {**self._inputs_of(host), **(inputs or {})}, files or {})
        is_secret = action == "describe"
        output = self.site.execute(host, UNPACK, data, prints_secrets=is_secret)
        result = RESULT.search(output.stdout)
        if not result:
            text = output.stderr if is_secret else output.stdout + output.stderr
            hint = "\nIf sudo requires a terminal, set ansible_pipelining=false." if "sudo" in text else ""
            raise Failure(attribute(host, (text.strip() or "The action was cut short. Run the playbook again.") + hint))
        fields, message = (b64decode(part).decode(errors="replace").strip() for part in result.group(2, 3))
        reply = Reply(host, fields.split("\n"), message)
        self.site.has_changed |= reply.has("changed")
        self._rejected += reply.all("rejected_principal")
        for warning in reply.all("closing_warning"):
            self._closing_warnings.setdefault(warning, set()).add(host)
        if result[1] != "0":
            raise Failure(attribute(host, message or f"The action {action} failed."))
        return reply

    def call_each(self, action: str, hosts: Iterable[str], inputs: dict[str, object] | None = None) -> list[Reply]:
        """Stops at the first failure, because the next member could repeat a login that the KDC has rejected."""
        replies = []
        try:
            for host in hosts:
                replies.append(self.call(action, host, inputs))
        finally:
            self.show(replies)
        return replies

    def show(self, replies: list[Reply]) -> None:
        """Prints each message once, with the hosts that sent it."""
        for message in dict.fromkeys(reply.message for reply in replies if reply.message):
            self.site.say(attribute(", ".join(reply.host for reply in replies if reply.message == message), message))

    def show_closing_warnings(self) -> None:
        for warning, hosts in self._closing_warnings.items():
            self.site.say(attribute(", ".join(sorted(hosts)), f"warning: {warning}"))

    def claim(self, host: str) -> Reply:
        reply = self.call("claim", host, {"LIVE_RUNS": " ".join(ansible_processes())})
        self._claimed.append(host)
        return reply

    def release(self) -> None:
        for host in self._claimed:
            with suppress(Failure):
                self.call("release", host)

    def copy_package(self, hosts: Iterable[str]) -> None:
        """The plan needs the package's version, so this also runs with --check. `release` deletes the copy."""
        package = self.site.option("oxkeeper_package")
        for host in hosts if package else []:
            output = self.site.execute(host, f"cat > {self._inputs['PACKAGE']}", Path(package).read_bytes())
            if output.status != 0:
                raise Failure(f"{host}: The package could not be copied: {output.stdout}{output.stderr}")

    def append(self, host: str, path: str, data: bytes) -> None:
        self._exit_if_orphaned()
        output = self.site.execute(host, f"umask 077; cat >> {quote(path)}", data)
        if output.status != 0:
            raise Failure(f"{host}: {path} could not be written: {output.stdout}{output.stderr}")

    def plan(self, hosts: list[str], inputs: dict[str, object] | None = None) -> list[str]:
        """Shows the plan, and returns the members that need a change, in their order."""
        replies = sorted((self.call("plan", host, inputs) for host in hosts), key=lambda reply: reply.get("rank"))
        self.show(replies)
        self._renewing = [reply.host for reply in replies if reply.has("renews")]
        return [reply.host for reply in replies if reply.get("need") != "nothing"]

    def change(self, order: list[str], inputs: dict[str, object] | None = None) -> None:
        if self.site.is_dry_run:
            return
        self.call_each("renew", self._renewing, inputs)
        for host in order:
            self.call_each("change", [host], inputs)
