"""Runs the actions of files/member/main.sh on the members."""

from __future__ import annotations

import os
import re
from base64 import b64decode, b64encode
from collections.abc import Callable, Iterable
from contextlib import suppress
from pathlib import Path
from shlex import quote

from .directory import Directory
from .plan import MemberPlan, Plan
from .reply import Reply, attribute, attribute_each
from .site import Failure, Output, Site, Unreachable, is_true, listed_in
from .waiting import announce_wait

FILES = Path(__file__).resolve().parent.parent / "files"
# The scripts and the member's files travel with each call, so that no copy of a key outlasts it.
UNPACK = """umask 077
[ "$(id -u)" = 0 ] || { echo 'The playbooks need root on the members. Add --become.'; exit 1; }
folder=$(mktemp -d /run/oxkeeper-action.XXXXXX) || exit 1
cat > "$folder/bundle" && bash "$folder/bundle"
rm -rf "$folder"
"""
RESULT = re.compile(r"oxkeeper-result:(\d+):([\w+/=]*):([\w+/=]*):")
# The actions that install the files of the latest plan.
INSTALLING = ("renew", "change", "start", "take_back")
LOST_CONNECTION = (
    "The run was interrupted, or has lost its connection. The member completes a change that it has begun. "
    "Run the playbook again to continue."
)
READ_ONLY = "The setup directory is read-only, so an older copy of it could undo this change without being refused."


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
        # The members that need a change, but that oxkeeper_only leaves out.
        self.postponed: list[str] = []
        # Whether the latest plan changes anything that clients could notice.
        self.needs_trial = False
        # The last lines of a run that succeeds.
        self.conclusion: list[str] = []
        self._directory = directory
        # The ID of the latest plan, and the files that it has tested. Another run or an editor may change the directory.
        self._plan_id = ""
        self._planned_files: dict[str, dict[str, bytes]] = {}
        self._claimed: list[str] = []
        # The members of the latest plan that serve with an outdated keytab or certificate.
        self._renewing: list[str] = []
        # Whether the latest plan takes a member back to ZooKeeper or 0.7.0.
        self._goes_back = False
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
        data = bundle(action, {**self._inputs_of(host), **(inputs or {})}, files or {})
        is_secret = action == "describe"
        try:
            with announce_wait(self.site, host, f'the step "{action}" to finish', lambda: self._ask_what_is_awaited(host)):
                output = self.site.execute(host, UNPACK, data, prints_secrets=is_secret)
        except Unreachable as failure:
            raise Unreachable(f"{failure}\n{LOST_CONNECTION}" if action in INSTALLING else str(failure)) from None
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
            self._warn_at_end(host, warning)
        if result[1] != "0":
            raise Failure(attribute(host, message or f"The action {action} failed."))
        return reply

    def _ask_what_is_awaited(self, host: str) -> str:
        output = self.site.execute(host, f"sed -n 's/^/awaited:/p' /run/oxkeeper-action.*/waiting-{self._playbook}", b"")
        return "".join(re.findall(r"awaited:(.*)", output.stdout)[:1]).strip()

    def call_each(self, action: str, hosts: Iterable[str], inputs: dict[str, object] | None = None) -> list[Reply]:
        """Stops at the first failure, because the next member could repeat a login that the KDC has rejected."""
        replies = []
        try:
            for host in hosts:
                replies.append(self.call(action, host, inputs, self._begin_installation(host) if action in INSTALLING else None))
        finally:
            self.show(replies)
        return replies

    def _begin_installation(self, host: str) -> dict[str, bytes]:
        """Returns the member's files. The directory records the plan first, so that it knows it after an interruption too."""
        if self._directory and self._plan_id:
            self._directory.installations.record(self._plan_id)
        elif self._directory:
            self._warn_at_end(host, READ_ONLY)
        return self._planned_files.get(host, {})

    def show(self, replies: list[Reply]) -> None:
        """Prints each message once, with the hosts that sent it."""
        for line in attribute_each((reply.host, reply.message) for reply in replies):
            self.site.say(line)

    def _warn_at_end(self, host: str, warning: str) -> None:
        self._closing_warnings.setdefault(warning, set()).add(host)

    def show_closing_warnings(self) -> None:
        for warning, hosts in self._closing_warnings.items():
            self.site.say_last(attribute(", ".join(sorted(hosts)), f"warning: {warning}"))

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
        content = Path(package).read_bytes() if package else b""
        for host in hosts if package else []:
            output = self._send(host, f"cat > {self._inputs['PACKAGE']}", content, "the package")
            if output.status != 0:
                raise Failure(f"{host}: The package could not be copied: {output.stdout}{output.stderr}")

    def append(self, host: str, path: str, data: bytes) -> None:
        self._exit_if_orphaned()
        output = self._send(host, f"umask 077; cat >> {quote(path)}", data, path)
        if output.status != 0:
            raise Failure(f"{host}: {path} could not be written: {output.stdout}{output.stderr}")

    def _send(self, host: str, script: str, data: bytes, subject: str) -> Output:
        with announce_wait(self.site, host, f"{subject} to be copied"):
            return self.site.execute(host, script, data)

    def read_files(self, hosts: list[str]) -> None:
        """Takes the files that the following actions install from the setup directory."""
        if self._directory:
            self._plan_id = self._directory.installations.new_id()
            self._planned_files = self._directory.files_of(hosts, self._plan_id)

    def plan(self, hosts: list[str], inputs: dict[str, object] | None = None) -> list[str]:
        """Shows the plan, and returns the members that need a change, in their order. Fails if the plan is refused."""
        self.read_files(hosts)
        members = sorted((self._plan_member(host, inputs) for host in hosts), key=lambda member: member.reply.get("rank"))
        replies = [member.reply for member in members]
        self.show(replies)
        plan = Plan(self.site, members)
        plan.show()
        if self._directory:
            plan.refuse_unsafe(self._directory.installations)
        chosen = listed_in(self.site, "oxkeeper_only") or hosts
        self.needs_trial = any(member.needs_trial for member in members if member.host in chosen)
        self._renewing = [reply.host for reply in replies if reply.has("renews") and reply.host in chosen]
        order = [reply.host for reply in replies if reply.get("need") != "nothing"]
        self.postponed = [host for host in order if host not in chosen]
        self._goes_back = any(reply.has("goes_back") for reply in replies if reply.host in order and reply.host in chosen)
        if self._goes_back:
            self.site.say("plan: first retire the automatic session secret for good, if there is one")
        return [host for host in order if host in chosen]

    def _plan_member(self, host: str, inputs: dict[str, object] | None) -> MemberPlan:
        member = MemberPlan(self.call("plan", host, inputs, self._planned_files.get(host)))
        if self._directory:
            # An edited zoo.cfg may have been taken from a later copy, without the site.cfg that generates it.
            edited = "zoo.cfg" if self._directory.has_edited_config(host) else None
            origins = [origin for origin in member.origins if origin.file != edited or origin.plan_id == self._plan_id]
            self._directory.installations.catch_up(origins)
        for text in member.findings("not_checked"):
            self._warn_at_end(host, text if "not checked" in text else f"not checked: {text}")
        return member

    def change(
        self, order: list[str], inputs: dict[str, object] | None = None, after_each: Callable[[str], None] = lambda host: None
    ) -> None:
        if self.site.is_dry_run:
            return
        if self._goes_back:
            self._retire_secret(order)
        self.call_each("renew", self._renewing, inputs)
        for host in order:
            self.call_each("change", [host], inputs)
            after_each(host)

    def _retire_secret(self, order: list[str]) -> None:
        """One running member is enough. If it has no secret, it prevents one until its restart, so the earliest is asked."""
        for host in dict.fromkeys(order + self.members):
            if self.call_each("retire_secret", [host])[0].has("retired"):
                return
