"""Tries a change on the real clients, and takes it back if they suffer.

Each member judges its own clients with `oxkeeper trial`, against the baseline of all members. All state is on the members,
so any later run finishes a trial or a rollback that was interrupted.
"""

from __future__ import annotations

import json
import time
from base64 import b64decode
from collections.abc import Iterable
from contextlib import suppress
from dataclasses import dataclass

from .directory import Directory
from .ensemble import Ensemble
from .plan import printable
from .reply import Reply, attribute_each
from .site import Failure, is_true

# Clients avoid the members that refuse them, so most harm appears only after the last one.
WATCH_SECONDS = 20.0
WATCH_ROUNDS = 4
# A moved client has tried every member by then, and its new connection is old enough to be moved in the second round.
RECONNECT_SECONDS = 7.0
MOST_MOVED = 20
MOST_LISTED = 10

TAKEN_BACK = (
    "The change has made these clients fail, so it was taken back.\n"
    "Correct the setup directory, which still has the change. To accept the harm, add -e oxkeeper_allow_lockout=true."
)
NOT_CARRIED_OUT = (
    "That was the change of an earlier run, and this run has installed nothing. "
    "If the setup directory is correct by now, run the playbook again."
)
UNFINISHED = (
    "The rollback is not finished. Repair that, and run the playbook again. "
    "To abandon it and keep the change, add -e oxkeeper_allow_lockout=true."
)


@dataclass
class Verdict:
    """The output of `oxkeeper trial judge --json`."""

    is_in_effect: bool
    changed: list[str]
    harms: list[str]
    doubts: list[str]
    expected: set[str]
    worked: set[str]
    is_complete: bool
    moves: str

    @staticmethod
    def parse(reply: Reply) -> Verdict | None:
        if not reply.get("verdict"):
            return None
        try:
            fields = json.loads(reply.get("verdict"))
            return Verdict(
                is_in_effect=fields["outcome"] != "not_in_effect",
                changed=fields["changed"],
                harms=[printable(harm["text"]) for harm in fields["harms"]],
                doubts=[printable(doubt["text"]) for doubt in fields["doubts"]],
                expected=set(fields["expected"]),
                worked=set(fields["worked"]),
                is_complete=fields["is_complete"],
                moves=fields["moves"],
            )
        except (ValueError, KeyError, TypeError) as error:
            raise Failure(f"{reply.host}: The result of oxkeeper trial judge cannot be read: {error!r}") from None


def listed(names: Iterable[str]) -> str:
    ordered = sorted(set(names))
    rest = [f"and {len(ordered) - MOST_LISTED} more"] if len(ordered) > MOST_LISTED else []
    return printable(", ".join(ordered[:MOST_LISTED] + rest))


class Trial:
    def __init__(self, ensemble: Ensemble, directory: Directory) -> None:
        self._ensemble = ensemble
        self._site = ensemble.site
        self._directory = directory
        self._accepts_harm = is_true(self._site.option("oxkeeper_allow_lockout"))
        # The members that have the change, in the order in which they got it.
        self._changed = [reply.host for reply in ensemble.survey if reply.has("is_on_trial")]
        # The members that have a baseline.
        self._witnesses: list[str] = []
        self._remaining: list[str] = []
        self._has_installed = False
        self._verdicts: dict[str, Verdict] = {}
        # Why a changed member has given no verdict.
        self._errors: dict[str, str] = {}
        self._has_moved = False

    def finish_rollback(self) -> None:
        """Fails with the harm that an earlier run has found, once all members are rid of it."""
        harms = [b64decode(harm).decode() for reply in self._ensemble.survey if (harm := reply.get("harm"))]
        if not harms or self._accepts_harm:
            return
        if self._site.is_dry_run:
            raise Failure(f"{harms[0]}\nAn earlier run has found this, and the next one will finish its rollback.")
        self._site.say("Finishing the rollback of an earlier run")
        self._ensemble.read_files(self._ensemble.members)
        self._take_back(harms[0])

    def change(self, order: list[str], inputs: dict[str, object]) -> None:
        """Carries out the latest plan."""
        if not self._ensemble.needs_trial and not self._changed:
            self._discard_unused_baselines()
            self._ensemble.change(order, inputs)
            return
        if self._site.is_dry_run:
            self._site.say("plan: try the change on the clients, and take it back if they fail")
            return
        self._begin()
        self._remaining = [host for host in order if host in self._witnesses]
        # An emergency, such as a deny rule, does not wait for the verdict on an earlier run.
        if self._changed and self._ensemble.needs_trial:
            self._examine()
        self._ensemble.change(order, inputs, self._after_change)
        self._watch()
        self._conclude()

    def _discard_unused_baselines(self) -> None:
        """A run that has changed no member may have left them. They would turn this change into a trial."""
        for reply in self._ensemble.survey:
            if reply.has("has_baseline") and not self._site.is_dry_run:
                self._ensemble.call("end_trial", reply.host)

    def _begin(self) -> None:
        replies = [
            self._ensemble.call("begin_trial", host, {"IS_RESUMED": bool(self._changed)}) for host in self._ensemble.members
        ]
        counts = {reply.host: reply.get("counts").encode() for reply in replies if reply.get("counts")}
        self._witnesses = list(counts)
        for host in counts:
            if others := {f"{other}.json": own for other, own in counts.items() if other != host}:
                self._ensemble.call("share_counts", host, files=others)

    def _after_change(self, host: str) -> None:
        self._has_installed = True
        if host in self._remaining:
            self._remaining.remove(host)
            self._changed = [*(other for other in self._changed if other != host), host]
            self._examine()

    def _examine(self) -> None:
        self._judge()
        unchanged = [host for host in self._witnesses if host not in self._changed]
        is_last_chance = unchanged == self._remaining[-1:] or not self._remaining
        if unchanged and is_last_chance and not self._has_moved:
            self._move_clients(unchanged)

    def _judge(self) -> None:
        for host in self._changed:
            reply = self._ensemble.call("judge_trial", host)
            verdict = Verdict.parse(reply)
            if verdict and verdict.is_in_effect:
                self._verdicts[host] = verdict
                self._errors.pop(host, None)
            else:
                self._errors[host] = reply.get("error") or "it has not loaded the new settings"
            if self._harms() and not self._accepts_harm:
                changed = listed(name for verdict in self._verdicts.values() for name in verdict.changed)
                self._take_back("\n".join([*self._harms(), f"Changed settings: {changed}"]))

    def _harms(self) -> list[str]:
        return attribute_each((host, harm) for host, verdict in self._verdicts.items() for harm in verdict.harms)[:MOST_LISTED]

    def _move_clients(self, unchanged: list[str]) -> None:
        """A client that leaves a changed member may go straight to an unchanged one, so those come second."""
        moves = {verdict.moves for verdict in self._verdicts.values()} - {"none"}
        if not moves or self._accepts_harm:
            return
        self._has_moved = True
        total = 0
        for hosts, most in ((self._changed, MOST_MOVED // 2), (unchanged, MOST_MOVED)):
            before = total
            for host in hosts:
                inputs: dict[str, object] = {"MOST": most - total, "WITH_LOGINS": moves == {"all"}}
                clients = json.loads(self._ensemble.call("move_clients", host, inputs).get("moved") or "[]")
                total += len(clients)
                if clients:
                    self._site.say(f"{host}: reconnecting, to test the new TLS settings: {listed(clients)}")
            if total > before:
                time.sleep(RECONNECT_SECONDS)
                self._judge()

    def _watch(self) -> None:
        if not self._changed:
            return
        self._site.say(f"Watching the clients for {WATCH_SECONDS:.0f} s")
        begun = time.monotonic()
        for number in range(1, WATCH_ROUNDS + 1):
            time.sleep(max(0.0, begun + WATCH_SECONDS * number / WATCH_ROUNDS - time.monotonic()))
            self._judge()

    def _conclude(self) -> None:
        # The members that oxkeeper_only leaves out belong to the same trial.
        if not self._ensemble.postponed:
            for host in self._witnesses:
                self._ensemble.call("end_trial", host)
            self._changed = []
        verdicts = self._verdicts.values()
        errors = ((host, f"warning: not checked: whether its clients still work: {why}") for host, why in self._errors.items())
        lines = attribute_each(errors)
        doubts = ((host, f"warning: possibly harmed: {text}") for host, own in self._verdicts.items() for text in own.doubts)
        lines += attribute_each(doubts)[:MOST_LISTED]
        if not all(verdict.is_complete for verdict in verdicts):
            lines.append("warning: Not all clients could be counted.")
        if verdicts:
            lines += self._summary()
        if harms := self._harms():
            lines += ["warning: Accepted by oxkeeper_allow_lockout:", *harms]
        self._ensemble.conclusion = lines
        self._verdicts = {}

    def _summary(self) -> list[str]:
        expected = {client for verdict in self._verdicts.values() for client in verdict.expected}
        worked = {client for verdict in self._verdicts.values() for client in verdict.worked}
        if not expected:
            return ["No client had a long session, so none was seen at work with the new settings."]
        unseen = [f"Not seen at work, so try these yourself: {listed(expected - worked)}"] if expected - worked else []
        return [f"{len(worked)} of {len(expected)} clients have worked with the new settings.", *unseen]

    def _take_back(self, harm: str) -> None:
        """Always fails. Every member learns of the harm first, so that any of them can tell the next run."""
        self._site.say(f"Taking the change back, because of {harm.splitlines()[0]}")
        members = self._ensemble.members
        for host in members:
            with suppress(Failure):
                self._ensemble.call("record_harm", host, files={"harm": harm.encode()})
        state = self._directory.state
        inputs = {"RECONFIG": state["reconfig"], "IS_ROTATING": state["ca"] in ("started", "switched")}
        # The leader was changed last, and decides on the quotas of all members.
        hosts = [*reversed(self._changed), *(host for host in members if host not in self._changed)]
        replies = []
        failures = []
        for host in hosts:
            try:
                replies += self._ensemble.call_each("take_back", [host], inputs)
            except Failure as failure:
                failures.append(str(failure))
        kept = attribute_each((reply.host, f"kept {printable(line)}") for reply in replies for line in reply.all("kept"))
        if kept and (unchanged := [host for host in members if host not in self._changed]):
            kept.append(f"Run the corrected change soon, because {', '.join(unchanged)} did not get what was kept.")
        ending = [*failures, UNFINISHED] if failures else [TAKEN_BACK, *([] if self._has_installed else [NOT_CARRIED_OUT])]
        raise Failure("\n".join([harm, *kept, *ending]))
