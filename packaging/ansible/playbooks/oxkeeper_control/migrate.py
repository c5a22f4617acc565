"""Replaces ZooKeeper with Oxkeeper, or goes back."""

from __future__ import annotations

import json
from pathlib import Path

from .adopt import adopt, warn_of_unsupported_hosts
from .ensemble import Ensemble
from .membership import Server
from .reply import Reply
from .site import Failure, is_true


def migrate(ensemble: Ensemble, directory: Path) -> None:
    site = ensemble.site
    is_forward = site.option("oxkeeper_to", "oxkeeper") == "oxkeeper"
    replies = ensemble.call_each("inspect", ensemble.members, {"HOST_COUNT": len(ensemble.members)})
    waiting = [reply.host for reply in replies if reply.get("need") != "nothing"]
    # A member whose migration was cut short is down, and would fail every report. Each change repeats the report anyway.
    if is_forward and not any(reply.has("interrupted") for reply in ensemble.survey):
        if waiting:
            require_same_servers(ensemble.survey)
            warn_of_unsupported_hosts(ensemble)
        ensemble.copy_package(waiting)
        ensemble.call_each("prepare", waiting)
        require_readiness(ensemble, waiting)
    ensemble.change(ensemble.plan(waiting))
    if is_forward:
        try:
            adopt(ensemble, directory)
        except (Failure, OSError) as failure:
            message = f"The members run Oxkeeper, but no setup directory was written:\n{failure}"
            # A migration that has succeeded must not look as if it had to be undone.
            if site.option("oxkeeper_directory") is not None:
                raise Failure(message) from None
            site.say(f"warning: {message}")


def require_same_servers(survey: list[Reply]) -> None:
    """ZooKeeper 3.4 does not report its members, so the report would find a difference only after the first replacement."""
    seen: dict[int, tuple[str, Server]] = {}
    for reply in survey:
        # A member's own line may have 0.0.0.0, which its reply replaces with the inventory's name.
        for server in (server for server in map(Server.parse, reply.all("server")) if server.host != reply.host):
            host, other = seen.setdefault(server.id, (reply.host, server))
            if other != server:
                raise Failure(f"{host} has {other}, but {reply.host} has {server}. Give all members the same server lines.")


def missing_lines(report: Reply, urgencies: list[str]) -> list[str]:
    actions = json.loads(report.get("report") or "{}").get("readiness", {}).get("actions", [])
    return [line for action in actions if action["urgency"] in urgencies for line in action["add"]]


def require_readiness(ensemble: Ensemble, hosts: list[str]) -> None:
    choice = ensemble.site.option("oxkeeper_add_lines")
    urgencies = ["required", "advised"] if choice == "all" else ["required"] if is_true(choice) else []
    reports = []
    additions = []
    try:
        for host in hosts:
            report = ensemble.call("report", host)
            if lines := missing_lines(report, urgencies):
                additions.append(
                    ensemble.call("add_lines", host, files={"lines": "".join(f"{line}\n" for line in lines).encode()})
                )
                report = ensemble.call("report", host)
            reports.append(report)
    finally:
        ensemble.show(additions + reports)
    if any(report.has("refused") for report in reports):
        can_add = any(missing_lines(report, ["required"]) for report in reports)
        hint = " To add the lines below each ACTION to zoo.cfg, pass -e oxkeeper_add_lines=true." if can_add else ""
        raise Failure(f"No server was replaced, because of the readiness report above.{hint}")
