"""Writes a setup directory that describes a running ensemble."""

from __future__ import annotations

import json
import tempfile
from pathlib import Path

from .directory import Directory, run_locally
from .ensemble import Ensemble
from .membership import Server
from .site import Failure, Site

# The variables that the new inventory takes over. Passwords stay where the site keeps them.
CONNECTION_VARIABLES = (
    "connection",
    "host",
    "port",
    "user",
    "private_key_file",
    "pipelining",
    "ssh_host",
    "ssh_port",
    "ssh_user",
    "ssh_private_key_file",
    "ssh_pipelining",
    "ssh_args",
    "ssh_common_args",
    "ssh_extra_args",
    "become",
    "become_method",
    "become_user",
    "become_exe",
    "become_flags",
)


def adopt(ensemble: Ensemble, path: Path) -> None:
    site = ensemble.site
    if path.exists() and any(path.iterdir()):
        listed = {Server.parse(line).host for reply in ensemble.survey for line in reply.all("server")}
        if not (path / "setup.json").exists() or not {folder.name for folder in path.glob("hosts/*")} & listed:
            raise Failure(f"{path} is in use for something else. Run the playbook again with -e oxkeeper_directory=DIR.")
        site.say(f"{path} exists, and was kept. To describe the members again, move it away first.")
        return
    if site.is_dry_run:
        site.say(f"plan: write the setup directory {path}")
    else:
        # The directory appears only when it is complete, so an interrupted run can be repeated.
        with tempfile.TemporaryDirectory(prefix=".adopt.", dir=path.parent) as work:
            create(ensemble, Path(work)).rename(path)
        site.say(f"Wrote the setup directory {path}, which holds the members' keys. Use -i {path}/inventory from now on.")
    site.has_changed = True


def create(ensemble: Ensemble, work: Path) -> Path:
    hosts = {}
    for number, host in enumerate(ensemble.members):
        description = ensemble.call("describe", host).get("description")
        (work / f"{number}.json").write_text(description)
        hosts[json.loads(description)["id"]] = host
    directory = Directory(ensemble.site, work / "ensemble")
    run_locally("oxkeeper", "setup", "--out", directory.path, "--adopt", *work.glob("*.json"))
    # The directory names the members as their server lines do, which the site's inventory need not.
    names = {name: hosts[own["oxkeeper_id"]] for name, own in directory.hosts.items()}
    save_connections(ensemble.site, directory.path, names)
    for name, host in names.items():
        ensemble.call("adopt", host, files=directory.files_of(name))
    return directory.path


def save_connections(site: Site, path: Path, names: dict[str, str]) -> None:
    settings = {}
    for name, host in names.items():
        found = {f"ansible_{key}": site.host_option(host, f"ansible_{key}") for key in CONNECTION_VARIABLES}
        if name != host:
            found["ansible_host"] = found["ansible_host"] or host
        settings[name] = {key: str(value) for key, value in found.items() if value is not None}
    # What all members share also applies to those that are added later.
    common = dict(set.intersection(*(set(own.items()) for own in settings.values())))
    common = {key: value for key, value in common.items() if not key.endswith("_host")}
    files = {f"host_vars/{name}.yml": dict(own.items() - common.items()) for name, own in settings.items()}
    for file, variables in {**files, "group_vars/oxkeeper.yml": common}.items():
        if variables:
            (path / file).parent.mkdir(exist_ok=True)
            (path / file).write_text("".join(f"{key}: {json.dumps(value)}\n" for key, value in sorted(variables.items())))
