"""Rotates the CA or the session secret. The setup directory records the progress."""

from __future__ import annotations

import time
from pathlib import Path
from shlex import quote

from .apply import Apply
from .directory import Directory
from .ensemble import FILES, Ensemble
from .site import Failure, is_true

REMAINING_STEPS = {"idle": ["start", "switch", "finish"], "started": ["switch", "finish"], "switched": ["finish"]}
# A run within this many seconds of a rotation is a repetition of its command.
REPETITION_SECONDS = 3600


class Rotation:
    def __init__(self, ensemble: Ensemble, directory: Directory) -> None:
        self._ensemble = ensemble
        self._site = ensemble.site
        self._directory = directory
        self._apply = Apply(ensemble, directory)
        self._subject = str(self._site.option("oxkeeper_rotate"))
        self._stamp = directory.path / f"rotated-{self._subject}"

    def run(self) -> None:
        # A step begins only when all members have the files of the step before.
        self._apply.run()
        steps = self._remaining_steps()
        if self._site.is_dry_run:
            self._site.say(f"Remaining steps of the rotation: {', '.join(steps) or 'none'}")
            self._site.has_changed |= bool(steps)
        elif self._subject == "ca":
            self._rotate_authority(steps)
        else:
            self._rotate_secret(steps)

    def _remaining_steps(self) -> list[str]:
        state = self._directory.state[self._subject]
        if state == "manual":
            raise Failure(
                "session.secret lists several secrets. Complete that rotation by editing the file and running the playbook apply."
            )
        is_recent = self._stamp.exists() and time.time() - self._stamp.stat().st_mtime < REPETITION_SECONDS
        if state == "idle" and is_recent and not is_true(self._site.option("oxkeeper_again")):
            self._site.say("A rotation finished less than an hour ago. To begin another one, add -e oxkeeper_again=true.")
            return []
        return REMAINING_STEPS[state]

    def _rotate_authority(self, steps: list[str]) -> None:
        authority = self._site.option("oxkeeper_ca")
        for step in steps:
            if step == "switch":
                self._update_clients()
                # A client that does not trust the new CA could not reconnect after the switch, and would lose its session.
                if not is_true(self._site.option("oxkeeper_clients_ready")):
                    self._site.say(
                        f"The rotation is not finished. Give every client {self._directory.path}/clients/ca.pem, and restart those "
                        "that read it only at startup. Then run this playbook again with -e oxkeeper_clients_ready=true."
                    )
                    return
            self._make_step(step, *(["--ca", str(Path(authority).resolve())] if authority and step == "start" else []))
        self._update_clients()

    def _rotate_secret(self, steps: list[str]) -> None:
        for step in steps:
            if step == "switch" and "start" not in steps:
                # The operator may have installed the files of the first step without a reload.
                self._apply.install("reload")
            if step == "finish":
                self._site.say("Making the clients reconnect")
                self._apply.install("restart")
                seconds = max(int(reply.get("session_timeout")) for reply in self._ensemble.survey)
                self._site.say(f"Waiting until no session has depended on the old secret for {seconds} s")
                self._ensemble.call_each("await_sessions", self._ensemble.members[:1], {"QUIET_SECONDS": seconds})
            self._make_step(step)

    def _make_step(self, step: str, *options: str) -> None:
        self._site.say(f"Step of the rotation: {step}")
        # This precedes the last step. Otherwise the run after an interruption of that step would begin another rotation.
        if step == "finish":
            self._stamp.touch(0o600)
        self._directory.setup(f"--rotate-{self._subject}", step, *options)
        self._apply.install()

    def _update_clients(self) -> None:
        for host in self._site.option("groups").get("oxkeeper_clients", []):
            path = self._site.host_option(host, "oxkeeper_client_ca", "/etc/oxkeeper-clients/ca.pem")
            script = f"set -- {quote(path)}\n{(FILES / 'replace-trust-store.sh').read_text()}"
            output = self._site.execute(host, script, (self._directory.path / "clients/ca.pem").read_bytes())
            if output.status != 0:
                raise Failure(f"{host}: {path} could not be replaced: {output.stdout}{output.stderr}")
            if "changed" in output.stdout.split():
                self._site.has_changed = True
                self._site.say(f"{host}: changed {path}")
