"""Restores all members from one archive.

Each round ends on all members before the next one begins: pin the archive, stop, stage, exchange, start, verify. Each
member records its own phase, so any control node can continue. One member's record therefore proves that all members
have completed the round before.

The confirmation code names one restore. It depends on the codes of the members' previous restores, so a command that is
repeated can continue or verify its restore, but cannot begin another one.
"""

from __future__ import annotations

import hashlib
import re
from contextlib import suppress
from enum import Enum

from .archive import Archive
from .ensemble import Ensemble
from .membership import Server
from .migrate import require_same_servers
from .reply import Reply
from .site import Failure, Site, is_true

MANUAL_STEPS = 'follow "Restore an ensemble by hand" in recovery.md'
# ZooKeeper's zxids are signed, and the restored ensemble needs epochs for its own elections.
HIGHEST_EPOCH = 2_000_000_000
# A chunk takes a few seconds to reach all members.
CHUNKS_PER_REPORT = 4
AFTERWARDS = """\
The sessions of clients that have seen a later state expire. Restart the services that exit when that happens, such as HBase.
warning: The ACLs have been rolled back too. Repeat any change of an ACL that was made after this point."""


class Phase(Enum):
    NONE = ""
    STOPPED = "stopped"
    STAGED = "staged"
    EXCHANGED = "exchanged"
    STARTED = "started"
    ABANDONING = "abandoning"
    ABANDONED = "abandoned"


def phase_of(reply: Reply) -> Phase:
    return Phase(reply.get("phase"))


def fingerprint(*values: object) -> str:
    return hashlib.sha256(repr(values).encode()).hexdigest()[:8]


def requested_point(site: Site) -> str:
    before = site.option("oxkeeper_before")
    if before is None:
        return str(site.option("oxkeeper_at", "end"))
    if site.option("oxkeeper_at") is not None or not re.fullmatch("0x0*[1-9a-fA-F][0-9a-fA-F]*", str(before)):
        raise Failure("oxkeeper_before takes the place of oxkeeper_at, and must be a zxid such as 0x100000a1b.")
    return hex(int(before, 16) - 1)


class Restore:
    def __init__(self, ensemble: Ensemble) -> None:
        self._ensemble = ensemble
        self._site = site = ensemble.site
        self._backup = str(site.option("oxkeeper_backup", ""))
        self._point = requested_point(site)
        self._confirmation = str(site.option("oxkeeper_confirm", ""))
        self._members = [ensemble.call("inspect", host, self._identity(host)) for host in ensemble.members]

    def run(self) -> None:
        unfinished = {member.get("code") for member in self._members if member.has("unfinished")}
        if len(unfinished) > 1:
            raise Failure("These hosts are in the middle of different restores. Pass the members of one ensemble.")
        self._require_whole_ensemble()
        code = min(unfinished, default=self._confirmation)
        records = [member for member in self._members if code and member.get("code") == code]
        if unfinished and Phase.STARTED not in map(phase_of, records):
            self._require_records(code)
        if is_true(self._site.option("oxkeeper_abandon")):
            self._abandon(records or [member for member in self._members if phase_of(member) is Phase.ABANDONED])
        elif records:
            self._continue(records)
        else:
            self._begin()

    def _require_records(self, code: str) -> None:
        """A reinstalled host may have kept its data disk. Without a record, its restored data would pass for the previous."""
        for member in self._members:
            if member.get("code") != code and code in member.all("replaced_by"):
                raise Failure(
                    f"{member.host} has the restored data, but no record of the restore. Stop it, and put each of its folders "
                    f"NAME.before-restore-{code} in the place of NAME. Then repeat the command."
                )

    def _identity(self, host: str) -> dict[str, object]:
        return {"LISTED_ID": self._site.host_option(host, "oxkeeper_id", "")}

    def _require_whole_ensemble(self) -> None:
        """A member that is left out would keep the old data, and one with other server lines could form another quorum."""
        ids = sorted(int(member.get("id")) for member in self._members)
        for reply in self._ensemble.survey:
            listed = sorted(Server.parse(line).id for line in reply.all("server"))
            if listed != ids:
                raise Failure(
                    f"{reply.host} lists the servers {listed}, but the inventory's hosts have the IDs {ids}. Pass all members "
                    f"of one ensemble, and give them the same server lines, or {MANUAL_STEPS}."
                )
        require_same_servers(self._ensemble.survey)

    def _begin(self) -> None:
        if not self._backup:
            raise Failure("Name the backup with -e oxkeeper_backup=HOST:/var/backups/oxkeeper, or with a path on this host.")
        # The timer may have extended the backup since the plan was shown.
        confirmed = re.fullmatch("(0x[0-9a-f]+)-[0-9a-f]+", self._confirmation)
        archive = Archive(self._site, self._backup, confirmed[1] if confirmed and self._point == "end" else self._point)
        history = sorted((member.host, member.get("code")) for member in self._members)
        code = f"{archive.zxid}-{fingerprint(archive.zxid, archive.digest, history)}"
        if self._confirmation not in ("", code):
            raise Failure("oxkeeper_confirm is not the code of this plan, so nothing was changed. Omit it to see the plan.")
        used_epoch = self._used_epoch(archive)
        self._show_plan(archive)
        if not self._confirmation or self._site.is_dry_run:
            self._site.say(f"To restore, repeat the command with -e oxkeeper_confirm={code}")
            return
        self._pin(archive, self._ensemble.members)
        self._restore({"CODE": code, "REQUEST": self._request(), "ZXID": archive.zxid, "USED_EPOCH": used_epoch})

    def _request(self) -> str:
        return fingerprint(self._backup, self._point)

    def _used_epoch(self, archive: Archive) -> int:
        """Returns the highest epoch that the archive or the operator knows of."""
        named = self._site.option("oxkeeper_epoch")
        if named is not None:
            if not str(named).isdecimal() or int(named) > HIGHEST_EPOCH:
                raise Failure("oxkeeper_epoch must be a decimal number. The epoch of the zxid 0x1a00000003 is 26.")
            return max(int(named), archive.highest_epoch)
        advice = (
            "Add -e oxkeeper_epoch=N, with a number above the last epoch that your monitoring or a client has seen. That is "
            f"the upper 32 bits of a zxid. The backup has epoch {archive.highest_epoch}, and a number that is too high does no harm."
        )
        # Members that have lost their data may since have created an empty ensemble.
        lost = [member.host for member in self._members if int(member.get("present_epoch")) < max(archive.highest_epoch, 1)]
        if len(lost) == len(self._members):
            raise Failure(f"No member has data as new as the backup, so later elections are unknown. {advice}")
        if len(lost) > 1:
            self._site.say(f"warning: {', '.join(lost)} may have lost data, and the others may have missed elections. {advice}")
        return archive.highest_epoch

    def _show_plan(self, archive: Archive) -> None:
        say = self._site.say
        say(f"archive: {archive}\n{archive.verify()}")
        for warning in archive.warnings:
            say(f"warning: {warning}")
        if archive.highest_epoch == 0:
            say("warning: This backup has no epoch, like that of a standalone server. Check that it is the right one.")
        self._ensemble.call_each("plan", self._ensemble.members, {"ARCHIVE_BYTES": archive.size})
        if any(phase_of(member) is Phase.STARTED and member.get("zxid") == archive.zxid for member in self._members):
            say("warning: The ensemble has been restored to this point before. This plan also discards the writes since then.")
        say(f"plan: stop all members, and discard every write after {archive.zxid} ({archive.time})")

    def _pin(self, archive: Archive, hosts: list[str]) -> None:
        self._site.say(f"Copying the archive to {', '.join(hosts)}")
        try:
            targets = self._ensemble.call_each("clear_archive", hosts)
            copied = 0
            for number, chunk in enumerate(archive.chunks(), 1):
                for target in targets:
                    self._ensemble.append(target.host, target.get("archive"), chunk)
                copied += len(chunk)
                if number % CHUNKS_PER_REPORT == 0:
                    self._site.say(f"Copied {copied >> 20} of {archive.size >> 20} MiB")
            self._ensemble.call_each("pin", hosts, {"ZXID": archive.zxid, "DIGEST": archive.digest})
        except Failure:
            for host in hosts:
                with suppress(Failure):
                    self._ensemble.call("clear_archive", host)
            raise

    def _continue(self, records: list[Reply]) -> None:
        record = records[0]
        phases = set(map(phase_of, records))
        subject = f"The restore to {record.get('zxid')}"
        if phases & {Phase.ABANDONING, Phase.ABANDONED}:
            if any(member.has("unfinished") for member in records):
                raise Failure(f"{subject} is being abandoned. Complete that with -e oxkeeper_abandon=true.")
            raise Failure(f"{subject} was abandoned. Omit oxkeeper_confirm to see a new plan.")
        if self._confirmation != record.get("code"):
            other = "" if Phase.STARTED in phases else ", or return to the previous data with -e oxkeeper_abandon=true"
            raise Failure(f"{subject} is unfinished. Continue it with -e oxkeeper_confirm={record.get('code')}{other}.")
        if self._backup and self._request() != record.get("request"):
            raise Failure(
                f"{subject} has this code, but named another backup or point. To continue it, omit oxkeeper_backup. "
                "To plan another restore, omit oxkeeper_confirm."
            )
        if Phase.STARTED in phases:
            if all(int(member.get("present_epoch")) < int(record.get("epoch")) for member in self._members):
                raise Failure(f"{subject} has ended, but no member has its data now. Omit oxkeeper_confirm to see a new plan.")
            self._site.say(f"{subject} has started a member, so no data is replaced.\nplan: start and verify all members")
            if not self._site.is_dry_run:
                self._start(record.get("zxid"))
            return
        self._site.say(f"plan: continue the restore to {record.get('zxid')}")
        if self._site.is_dry_run:
            return
        # A machine without a record may have been replaced, and the backup itself may be gone by now.
        if others := [member.host for member in self._members if member not in records]:
            self._pin(Archive(self._site, f"{record.host}:{record.get('archive')}", record.get("zxid")), others)
        self._restore({key.upper(): record.get(key) for key in ("code", "request", "zxid", "used_epoch")})

    def _restore(self, record: dict[str, object]) -> None:
        ensemble = self._ensemble
        try:
            stopped = [ensemble.call("stop", host, {**record, **self._identity(host)}) for host in ensemble.members]
            ensemble.show(stopped)
            # The members can hold elections until the last of them has stopped.
            unused = max(int(reply.get("highest_epoch")) for reply in stopped) + 1
            epoch = next((reply.get("epoch") for reply in stopped if reply.get("epoch")), unused)
            staged = ensemble.call_each("stage", ensemble.members, {"EPOCH": epoch})
            if len({reply.get("digest") for reply in staged} - {""}) > 1:
                raise Failure("The restored trees differ: " + ", ".join(f"{it.host} has {it.get('digest')}" for it in staged))
            ensemble.call_each("exchange", ensemble.members)
        except Failure as failure:
            raise Failure(
                f"{failure}\nThe restore is unfinished, and the stopped members cannot start. Repeat the command to continue, "
                "or add -e oxkeeper_abandon=true to return to the previous data."
            ) from None
        self._start(str(record["ZXID"]))

    def _start(self, zxid: str) -> None:
        try:
            for action in ("start_restored", "verify_restored", "compare_tree"):
                self._ensemble.call_each(action, self._ensemble.members)
        except Failure as failure:
            raise Failure(f"{failure}\nRepeating the command only starts and verifies the members.") from None
        self._site.say(f"The ensemble was restored to {zxid}, and is serving.\n{AFTERWARDS}")

    def _abandon(self, records: list[Reply]) -> None:
        if Phase.STARTED in map(phase_of, records):
            raise Failure(
                "A member has started with the restored data, and may have new writes, so this restore cannot be abandoned. "
                f"Complete it with -e oxkeeper_confirm={records[0].get('code')} instead."
            )
        unfinished = [member.host for member in records if member.has("unfinished")]
        if lacking := [member.host for member in records if member.has("unfinished") and member.has("lacks_previous")]:
            raise Failure(
                f"The previous data of {', '.join(lacking)} is gone, so nothing was changed. Put the folders *.before-restore-* "
                f"back, or complete the restore with -e oxkeeper_confirm={records[0].get('code')}."
            )
        self._site.say(
            f"plan: return {', '.join(unfinished)} to the previous data" if unfinished else "No restore is unfinished."
        )
        if not self._site.is_dry_run:
            # A restored member has the highest epoch, so none may remain when the first member starts.
            self._ensemble.call_each("put_back", unfinished)
            self._ensemble.call_each("start_as_before", [member.host for member in records])
            self._ensemble.call_each("clear_archive", self._ensemble.members)
