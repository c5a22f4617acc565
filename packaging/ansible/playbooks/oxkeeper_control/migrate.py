"""Replaces ZooKeeper with Oxkeeper, or goes back."""

from __future__ import annotations

import json
from contextlib import suppress
from pathlib import Path
from shlex import quote

from .adopt import adopt, warn_of_unsupported_hosts
from .ensemble import Ensemble
from .membership import Server
from .reply import Reply
from .site import Failure, is_true

# What a site can lack, with the commands that add it. `oxkeeper decide lacking` gives the names.
ADDITIONS = {
    "super_user": (
        "a super user, which the administrator's shell needs; write your own realm",
        "sh {directory}/kadmin.sh",
        "echo superUser.zkadmin=zkadmin@EXAMPLE.COM >> {directory}/site.cfg",
    ),
    "kerberos": ("Kerberos, and with it a super user; see securing.md",),
    "backups": ("scheduled backups", "oxkeeper setup --out {directory} --backups"),
    "metrics": (
        "metrics for the alerts, on port 7000; open that only to your monitoring",
        "echo metricsProvider.className=org.apache.zookeeper.metrics.prometheus.PrometheusMetricsProvider >> {directory}/site.cfg",
    ),
    "audit_log": (
        "an audit log",
        "printf '%s\\n' audit.enable=true audit.layout=json audit.file=/var/log/oxkeeper/audit.log >> {directory}/site.cfg",
    ),
    "rescue_socket": (
        "the local socket for oxkeeper transfer, rescue and doctor sessions",
        "echo rescue.socket=/run/oxkeeper/rescue.sock >> {directory}/site.cfg",
    ),
}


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
        else:
            if site.has_changed and not site.is_dry_run:
                # Advice must not make a migration that has succeeded look as if it had failed.
                with suppress(Failure):
                    ensemble.conclusion = describe_lacking(ensemble, quote(str(directory)))


def describe_lacking(ensemble: Ensemble, directory: str) -> list[str]:
    lacking = {name for host in ensemble.members for name in ensemble.call("list_lacking", host).all("lacks")}
    lines = []
    for name, (subject, *commands) in ADDITIONS.items():
        if name in lacking:
            lines += [f"  - {subject}", *(f"        {command.format(directory=directory)}" for command in commands)]
    install = f"Add what you want, and then run: ansible-playbook -i {directory}/inventory oxkeeper.ensemble.apply"
    return ["The site still lacks:", *lines, install] if lines else []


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
