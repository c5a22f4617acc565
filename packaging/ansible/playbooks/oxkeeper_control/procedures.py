"""Checks the options, claims the members, and runs one procedure."""

from __future__ import annotations

import re
import shutil
import tempfile
from contextlib import ExitStack
from pathlib import Path

from .apply import Apply
from .directory import Directory
from .ensemble import Ensemble
from .migrate import migrate
from .restore import MANUAL_STEPS, Restore
from .rotate import Rotation
from .site import Failure, Site, Unreachable, listed_in

NO_MEMBERS = "No members were found. Pass -i ensemble/inventory, or an inventory with the group oxkeeper."
NO_LIMIT = "The playbook needs all members, so omit --limit."
INSTEAD_OF_LIMIT = (
    "To try a change on one member first, use -e oxkeeper_only=HOST. To leave out one that is down, use -e oxkeeper_skip=HOST."
)
RESTORE_NEEDS_ALL = f"A restore must reach all members. If one cannot be brought back or replaced, {MANUAL_STEPS}."


def run_procedure(name: str, site: Site) -> None:
    check_options(name, site)
    try:
        with ExitStack() as cleanup:
            conclusion = run_claimed(name, site, cleanup)
    except OSError as error:
        raise Failure(f"On this host: {error}") from None
    except Failure as failure:
        # The advice of setup and install.sh names their own option.
        raise Failure(re.sub(r"(?<!reload )(?<!other )--force\b", "-e oxkeeper_force=true", str(failure))) from None
    if not site.has_changed:
        site.say("Nothing changed.")
    for line in conclusion:
        site.say_last(line)


def run_claimed(name: str, site: Site, cleanup: ExitStack) -> list[str]:
    """Returns the lines that follow all others."""
    directory = open_directory(site, cleanup) if name in ("apply", "rotate") else None
    skipped = listed_in(site, "oxkeeper_skip")
    members = [host for host in (directory.hosts if directory else listed_hosts(site)) if host not in skipped]
    if unknown := [host for host in listed_in(site, "oxkeeper_only") if host not in members]:
        raise Failure(f"oxkeeper_only names {', '.join(unknown)}, but the members are {', '.join(members)}.")
    ensemble = Ensemble(site, "apply" if directory else name, members, directory)
    cleanup.callback(ensemble.show_closing_warnings)
    cleanup.callback(ensemble.release)
    try:
        ensemble.survey = [ensemble.claim(host) for host in members]
    except Unreachable as failure:
        if name == "restore":
            raise Failure(f"{failure}\n{RESTORE_NEEDS_ALL}") from None
        raise
    if directory:
        # This follows the claim, so that a second run is refused before it writes to the directory.
        directory.setup()
        (Apply if name == "apply" else Rotation)(ensemble, directory).run()
        directory.refuse_withheld_changes(members)
    elif name == "restore":
        Restore(ensemble).run()
    elif name == "migrate":
        migrate(ensemble, directory_path(site) or Path("ensemble").resolve())
    else:
        ensemble.copy_package(members)
        ensemble.change(ensemble.plan(members))
    if ensemble.postponed:
        site.say(f"oxkeeper_only leaves out {', '.join(ensemble.postponed)}. To change them too, repeat the command without it.")
    return ensemble.conclusion


def check_options(name: str, site: Site) -> None:
    package = site.option("oxkeeper_package")
    if site.option("ansible_limit") is not None:
        raise Failure(f"{NO_LIMIT} {INSTEAD_OF_LIMIT}" if name in ("apply", "upgrade") else NO_LIMIT)
    # An unset variable in the operator's shell must not turn a trial into a change of all members.
    if site.option("oxkeeper_only") is not None and not listed_in(site, "oxkeeper_only"):
        raise Failure("oxkeeper_only names no host. Name a member, or omit the option to change all members.")
    if name == "restore" and (site.option("oxkeeper_skip") or site.option("oxkeeper_only")):
        raise Failure(RESTORE_NEEDS_ALL)
    if package is not None and not (Path(package).is_file() and package.endswith((".deb", ".rpm"))):
        raise Failure("oxkeeper_package must name a deb or RPM file on this host.")
    # Ansible does not close the input of a command for which it has no data, so the copy would never end.
    if package is not None and Path(package).stat().st_size == 0:
        raise Failure(f"{package} is empty. Download the package again.")
    if name == "rotate" and site.option("oxkeeper_rotate") not in ("ca", "secret"):
        raise Failure("Pass -e oxkeeper_rotate=ca or -e oxkeeper_rotate=secret.")
    for option in ("oxkeeper_skip", "oxkeeper_only"):
        if name in ("rotate", "migrate") and site.option(option):
            raise Failure(f"This procedure must reach all members, so omit {option}.")
    if site.option("oxkeeper_to", "oxkeeper") not in ("oxkeeper", "zookeeper"):
        raise Failure("oxkeeper_to must be oxkeeper or zookeeper.")
    if not str(site.option("oxkeeper_timeout", 0)).isdecimal():
        raise Failure("oxkeeper_timeout must be a number of seconds.")


def directory_path(site: Site) -> Path | None:
    if named := site.option("oxkeeper_directory"):
        return Path(named).expanduser().resolve()
    for host in site.option("groups").get("oxkeeper", []):
        folder = site.host_option(host, "inventory_dir")
        if folder and Path(folder, "setup.json").exists():
            return Path(folder)
    return None


def missing_inventory(site: Site) -> str | None:
    """Ansible only warns about an inventory that does not exist. It also lists its default among the sources."""
    for source in site.option("ansible_inventory_sources", []):
        if "," not in source and source != "/etc/ansible/hosts" and not Path(source).exists():
            return f"The inventory {source} does not exist. Change to the directory that holds it, or pass its full path."
    return None


def listed_hosts(site: Site) -> list[str]:
    """An inventory file must have the group oxkeeper, because it may list a site's other hosts too."""
    groups = site.option("groups")
    is_list = any("," in source for source in site.option("ansible_inventory_sources", []))
    hosts = groups.get("oxkeeper") or (groups["all"] if is_list else [])
    path = directory_path(site) if site.option("oxkeeper_directory") else None
    in_directory = sorted(folder.name for folder in path.glob("hosts/*")) if path else []
    if not hosts and not in_directory:
        raise Failure(missing_inventory(site) or NO_MEMBERS)
    return in_directory or list(hosts)


def open_directory(site: Site, cleanup: ExitStack) -> Directory:
    path = directory_path(site)
    if path is None:
        raise Failure(
            missing_inventory(site)
            or "No setup directory was found. Pass -i ensemble/inventory. The playbook migrate writes one for a running ensemble."
        )
    if site.is_dry_run:
        # `oxkeeper setup` works on a copy. That has all keys, so it stays inside the directory.
        copy = cleanup.enter_context(tempfile.TemporaryDirectory(prefix=".check.", dir=path))
        shutil.copytree(path, copy, ignore=shutil.ignore_patterns(".*"), dirs_exist_ok=True)
        path = Path(copy)
    directory = Directory(site, path)
    if not directory.lists_members():
        directory.setup()
    return directory
