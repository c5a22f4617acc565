"""Shows what the members would change, and decides whether that may be installed."""

from __future__ import annotations

import json
from base64 import b64decode
from typing import NamedTuple

from .installations import Installations, parse_origins
from .reply import Reply, attribute_each, group
from .site import Failure, Site, is_true

OLDER_COPY = (
    "This copy of the setup directory is older than the installed files, so this plan was not carried out. Continue with the "
    "copy that has installed them, or copy all of it over this one, including site.cfg, and repeat your edit.\n"
    "To replace them anyway, with the changes shown above, add -e oxkeeper_allow_revert=true."
)
LOCKOUT = (
    "The change would turn away clients that are connected now, so this plan was not carried out.\n"
    "If that is intended, add -e oxkeeper_allow_lockout=true."
)
NEW_PORT = (
    "A member looks for the others on its own client port, so the playbook cannot verify members while their ports differ. "
    "This plan was not carried out."
)
STOP_ALL = 'To change the port, stop all members and run the playbook again, or see "Change a client port" in maintenance.md.'


def printable(text: str) -> str:
    """Clients choose their own names and paths, which must not control the operator's terminal."""
    return "".join(character if character.isprintable() else ascii(character)[1:-1] for character in text)


class Ports(NamedTuple):
    """A port that is not set is empty."""

    plain: str
    tls: str

    @staticmethod
    def parse(field: str) -> Ports:
        plain, _, tls = field.partition(",")
        return Ports(plain, tls)

    def move_to(self, new: Ports) -> str:
        """Describes a change of the port on which members are asked. The TLS port stands in for a closed plaintext port."""
        if self.plain and new.plain:
            has_stand_in = new.tls and new.tls == self.tls
            return "" if self.plain == new.plain or has_stand_in else f"clientPort would change from {self.plain} to {new.plain}"
        if self.tls and new.tls and self.tls != new.tls:
            return f"secureClientPort would change from {self.tls} to {new.tls}"
        return ""


class MemberPlan:
    def __init__(self, reply: Reply) -> None:
        self.reply = reply
        self.host = reply.host
        self.origins = parse_origins(reply.host, reply.all("origin"))
        try:
            # The output of `oxkeeper check --changes-to --json`.
            report = json.loads(b64decode(reply.get("comparison")) or b'{"changes": [], "findings": []}')
            self._changes = [(printable(change["key"]), printable(change["summary"])) for change in report["changes"]]
            self._findings = [(finding["kind"], printable(finding["text"])) for finding in report["findings"]]
            denials = (finding for finding in report["findings"] if "denied" in finding)
            # The key and the network of a deny rule, with the only address in it at which this member has clients.
            self.denied = {(denial["keys"][0], denial["denied"]["network"]): denial["denied"]["address"] for denial in denials}
            self.needs_trial = bool(report.get("needs_trial"))
        except (ValueError, KeyError, TypeError) as error:
            raise Failure(f"{self.host}: The result of oxkeeper check --changes-to cannot be read: {error!r}") from None

    def findings(self, kind: str) -> list[str]:
        return [text for own, text in self._findings if own == kind]

    def describe(self) -> str:
        if self.reply.get("need") == "nothing":
            return ""
        width = max((len(key) for key, _ in self._changes), default=0)
        lines = [f"    {key:{width}}    {summary}" for key, summary in self._changes]
        return "\n".join([f"plan: {self.reply.get('plan')}", *lines])

    def port_move(self) -> str:
        return Ports.parse(self.reply.get("ports")).move_to(Ports.parse(self.reply.get("new_ports")))


class Plan:
    def __init__(self, site: Site, members: list[MemberPlan]) -> None:
        self._site = site
        self._members = members

    def show(self) -> None:
        for hosts, text in group((member.host, member.describe()) for member in self._members):
            self._site.say(f"{hosts}: {text}")
        for line in self._findings("hit") + self._findings("warning", "warning: "):
            self._site.say(line)

    def refuse_unsafe(self, installations: Installations) -> None:
        """Names every option that the plan needs, so that the operator does not meet them one by one."""
        reasons = self._judge(self._reverts(installations), "oxkeeper_allow_revert", OLDER_COPY)
        # No option accepts a new port, so the refusal of its clients would give useless advice.
        if moves := attribute_each((member.host, member.port_move()) for member in self._members):
            reasons += [*moves, NEW_PORT, self._port_remedy()]
        else:
            reasons += self._judge(self._findings("refusal") + self._wide_denials(), "oxkeeper_allow_lockout", LOCKOUT)
        if reasons:
            raise Failure("\n".join(reasons))

    def _wide_denials(self) -> list[str]:
        """A member refuses a network only if it has clients at several of its addresses by itself."""
        addresses: dict[tuple[str, str], set[str]] = {}
        for member in self._members:
            for rule, address in member.denied.items():
                addresses.setdefault(rule, set()).add(address)
        return [
            printable(f"{key} covers {network}, with connected clients at {', '.join(sorted(hit))}; list those that are meant")
            for (key, network), hit in addresses.items()
            if len(hit) > 1
        ]

    def _port_remedy(self) -> str:
        moving = [member for member in self._members if member.port_move()]
        staying = {member.reply.get("ports") for member in self._members if member not in moving} - {""}
        if len(staying) != 1 or staying != {member.reply.get("new_ports") for member in moving}:
            return STOP_ALL
        hosts = ", ".join(member.host for member in moving)
        return f"The other members have that port already. Stop only {hosts}, and run the playbook again."

    def _judge(self, objections: list[str], option: str, refusal: str) -> list[str]:
        if not objections:
            return []
        if not is_true(self._site.option(option)):
            return [*objections, refusal]
        self._site.say("\n".join([f"warning: Accepted by {option}:", *objections]))
        return []

    def _findings(self, kind: str, prefix: str = "") -> list[str]:
        return attribute_each((member.host, prefix + text) for member in self._members for text in member.findings(kind))

    def _reverts(self, installations: Installations) -> list[str]:
        return attribute_each(
            (origin.host, f"{origin.file} was installed from another copy, by the run {origin.plan_id}")
            for member in self._members
            for origin in member.origins
            if origin.is_replaced and not installations.knows(origin)
        )
