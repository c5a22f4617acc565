"""Writes a setup directory that describes a running ensemble."""

from __future__ import annotations

import json
import re
import tempfile
from pathlib import Path

from .directory import Directory, run_locally
from .ensemble import Ensemble
from .installations import parse_origins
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
    "become",
    "become_method",
    "become_user",
    "become_exe",
    "become_flags",
)
# These can contain a password, for example in a ProxyCommand.
FREE_FORM_VARIABLES = ("ssh_args", "ssh_common_args", "ssh_extra_args")
# An IPv6 address, or a name with an underscore or a final dot, at the start of a server's address.
UNSUPPORTED_HOST = re.compile(r"(\[[^]]*]|[^:]*_[^:]*|[^:]*\.):")


def warn_of_unsupported_hosts(ensemble: Ensemble) -> None:
    """Such members can be migrated, but the operator should know beforehand that `setup` will not manage them."""
    # A member's own line may have 0.0.0.0, which its reply replaces with the inventory's name.
    listed = [(reply.host, Server.parse(line)) for reply in ensemble.survey for line in reply.all("server")]
    servers = [server for host, server in listed if server.host != host]
    if hosts := sorted({match[1] for server in servers if (match := UNSUPPORTED_HOST.match(server.address))}):
        ensemble.site.say(
            f"warning: No setup directory can be written for {', '.join(hosts)}, and the playbook apply needs one. "
            "To get it, give the server lines IPv4 addresses, or names without an underscore or a final dot."
        )


def adopt(ensemble: Ensemble, path: Path) -> None:
    site = ensemble.site
    if path.exists() and any(path.iterdir()):
        listed = {Server.parse(line).host for reply in ensemble.survey for line in reply.all("server")}
        if not (path / "setup.json").exists() or not {folder.name for folder in path.glob("hosts/*")} & listed:
            raise Failure(f"{path} is in use for something else. Run the playbook again with -e oxkeeper_directory=DIR.")
        site.say(f"{path} exists, and was kept.")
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
    # The working directory is often a checkout of the site's playbooks.
    (directory.path / ".gitignore").write_text("# This directory holds keys.\n*\n")
    # The directory names the members as their server lines do, which the site's inventory need not.
    names = {name: hosts[own["oxkeeper_id"]] for name, own in directory.hosts.items()}
    save_connections(ensemble.site, directory.path, names)
    files = directory.files_of(list(names), directory.installations.new_id())
    for name, host in names.items():
        # A directory that replaces a lost one takes over the origins of the installed files.
        directory.installations.catch_up(parse_origins(name, ensemble.call("adopt", host, files=files[name]).all("origin")))
    return directory.path


def save_connections(site: Site, path: Path, names: dict[str, str]) -> None:
    settings: dict[str, dict[str, str]] = {}
    omitted = set()
    for name, host in names.items():
        settings[name] = {} if name == host else {"ansible_host": host}
        for key in CONNECTION_VARIABLES + FREE_FORM_VARIABLES:
            variable = f"ansible_{key}"
            value = site.host_option(host, variable)
            if key in CONNECTION_VARIABLES and site.is_literal(host, variable):
                settings[name][variable] = str(value)
            elif value is not None:
                omitted.add(variable)
    if omitted:
        site.say(f"Add these variables to the new directory's group_vars or host_vars yourself: {', '.join(sorted(omitted))}")
    # What all members share also applies to those that are added later.
    common = dict(set.intersection(*(set(own.items()) for own in settings.values())))
    common = {key: value for key, value in common.items() if not key.endswith("_host")}
    files = {f"host_vars/{name}.yml": dict(own.items() - common.items()) for name, own in settings.items()}
    for file, variables in {**files, "group_vars/oxkeeper.yml": common}.items():
        if variables:
            (path / file).parent.mkdir(exist_ok=True)
            (path / file).write_text("".join(f"{key}: {json.dumps(value)}\n" for key, value in sorted(variables.items())))
