"""A site whose hosts are directories. The procedures, the members' scripts, `setup` and `restore` are the real ones."""

import os
import re
import shutil
import subprocess
import tempfile
import unittest
from pathlib import Path
from unittest import mock

from oxkeeper_control import ensemble, trial, waiting
from oxkeeper_control.directory import Directory
from oxkeeper_control.procedures import run_procedure
from oxkeeper_control.site import Failure, Output, Unreachable

HERE = Path(__file__).resolve().parent
REPOSITORY = HERE.parent.parent
SCRIPTS = list((ensemble.FILES / "member").glob("*.sh"))
SYSTEM_PATH = re.compile(r"(?<![\w}./*-])/(etc|proc|run|usr|var)/")
DOMAIN = ".example.com"


class Interrupted(BaseException):
    """The playbook has been killed, or a host has lost its power."""


class Host:
    def __init__(self, root):
        self.root = root
        for folder in ("active", "enabled", "run", "proc/1", "etc/systemd/system", "my data/version-2", "logs/version-2"):
            (root / folder).mkdir(parents=True)
        for name in ("zoo.cfg", "ca.pem", "server.crt", "session.secret"):
            self.write(f"etc/oxkeeper/{name}")
        for script in SCRIPTS:
            self.write(f"scripts/{script.name}", self.relocate(script.read_text()))
        for name, text in {"role": "follower", "version": "1", "znodes": "9", "my data/myid": root.name[-1]}.items():
            self.write(name, text)
        self.write("usr/bin/oxkeeper", "exit 1")
        (root / "proc/1/exe").symlink_to(root / "usr/bin/oxkeeper")

    def write(self, name, text=""):
        (self.root / name).parent.mkdir(parents=True, exist_ok=True)
        (self.root / name).write_text(f"{text}\n")

    def read(self, name):
        return (self.root / name).read_text().strip()

    def has(self, name):
        return (self.root / name).exists()

    def remove(self, name):
        (self.root / name).unlink()

    def relocate(self, script):
        """Moves the system's paths into this host. The lab itself may be below one of them."""
        lab = str(self.root.parent)
        return lab.join(SYSTEM_PATH.sub(lambda path: f"{self.root}{path[0]}", part) for part in script.split(lab))

    def bash(self, *arguments, data=b""):
        environment = {"PATH": os.environ["PATH"], "ROOT": self.root, "BASH_ENV": HERE / "host.sh"}
        result = subprocess.run(
            ["bash", *arguments],
            input=data,
            env=environment,
            capture_output=True,
            start_new_session=True,
            timeout=600,
            check=False,
        )
        return Output(result.returncode, result.stdout.decode(), result.stderr.decode())

    def run_bundle(self, bundle):
        folder = Path(tempfile.mkdtemp(prefix="oxkeeper-action.", dir=self.root / "run"))
        for script in SCRIPTS:
            os.link(self.root / "scripts" / script.name, folder / script.name)
        (folder / "bundle").write_text(re.sub("(?m)^export .*", lambda line: self.relocate(line[0]), bundle))
        return self.bash(folder / "bundle")

    def reboot(self):
        self.bash("-c", 'cd "$ROOT" && rm -rf run/* active/* && for unit in enabled/*; do systemctl start "${unit#*/}"; done')


class Site:
    """Takes the place of the action plugin for one run. `on_step` is called with each action and its host."""

    def __init__(self, lab, options, is_dry_run, on_step):
        self.is_dry_run = is_dry_run
        self.has_changed = False
        self._lab = lab
        self._on_step = on_step
        self._is_killed = False
        self._inventory = Directory(self, lab.directory).hosts
        self._options = {f"oxkeeper_{name}": value for name, value in {"timeout": 1, **options}.items()}
        self._options["groups"] = {"oxkeeper": list(self._inventory)}

    def say(self, text):
        self._lab.said += text.replace(DOMAIN, "") + "\n"

    say_last = say

    def option(self, name, default=None):
        return self._options.get(name, default)

    def host_option(self, host, name, default=None):
        return {"inventory_dir": self._lab.directory, **self._inventory.get(host, {})}.get(name, default)

    def execute(self, name, script, data, *, prints_secrets=False):
        host = self._lab.hosts[name.removesuffix(DOMAIN)]
        if host.has("unreachable"):
            raise Unreachable(f"{name}: no route")
        if script != ensemble.UNPACK:
            return host.bash("-c", host.relocate(script), data=data)
        action = data.split()[-2].decode()
        if not self._is_killed and not self._on_step(f"{action} {host.root.name}"):
            output = host.run_bundle(data.decode())
            if output.status >= 0:
                return output
        self._is_killed = True
        raise Interrupted


class Lab(unittest.TestCase):
    """Begins with three running members, of which zk2 leads."""

    def setUp(self):
        self.path = Path(tempfile.mkdtemp(prefix="oxkeeper-playbooks.")).resolve()
        self.addCleanup(shutil.rmtree, self.path)
        (self.path / "oxkeeper").symlink_to(os.environ["OXKEEPER_TEST_BINARY"])
        # The bundles leave the scripts out, because each host has a copy with its own paths.
        for patch in (
            mock.patch.object(ensemble, "FILES", self.path),
            mock.patch.multiple(trial, WATCH_SECONDS=0, WATCH_ROUNDS=1, RECONNECT_SECONDS=0),
            mock.patch.object(waiting, "ASKING_INTERVAL_SECONDS", 3600),
            mock.patch.dict(os.environ, PATH=f"{self.path}:{os.environ['PATH']}"),
        ):
            patch.start()
            self.addCleanup(patch.stop)
        for name in ("events", "unexpected"):
            (self.path / name).touch()
        self.directory = self.path / "ensemble"
        self.hosts = {name: Host(self.path / name) for name in ("zk1", "zk2", "zk3")}
        self.zk1, self.zk2, self.zk3 = self.hosts.values()
        self.zk2.write("role", "leader")
        self.setup("--realm", "EXAMPLE.COM", *(name + DOMAIN for name in self.hosts))
        for name, host in self.hosts.items():
            shutil.copytree(self.directory / "hosts" / (name + DOMAIN), host.root / "etc/oxkeeper", dirs_exist_ok=True)
            host.write("active/oxkeeper")
            host.write("enabled/oxkeeper")

    def tearDown(self):
        self.assertEqual((self.path / "unexpected").read_text(), "", "host.sh does not know these commands")

    def setup(self, *options):
        subprocess.run(["oxkeeper", "setup", "--out", self.directory, *options], capture_output=True, check=True)

    def use_zookeeper(self):
        for host in self.hosts.values():
            host.write("usr/share/oxkeeper/systemd/zookeeper.conf", (REPOSITORY / "systemd/zookeeper.conf").read_text())
            servers = [line for line in host.read("etc/oxkeeper/zoo.cfg").splitlines() if line.startswith("server.")]
            host.write("etc/oxkeeper/zoo.cfg", "\n".join(servers))
            for state in ("active", "enabled"):
                host.remove(f"{state}/oxkeeper")
                host.write(f"{state}/zookeeper")

    def play(self, name, check=False, on_step=lambda step: False, **options):
        """Returns whether the run has reported a change. It is killed as soon as `on_step` returns true."""
        self.said = ""
        site = Site(self, options, check, on_step)
        run_procedure(name, site)
        return site.has_changed

    def interrupt(self, step, name, **options):
        with self.assertRaises(Interrupted):
            self.play(name, on_step=lambda next_step: next_step == step, **options)

    def cut_power(self, host, name, **options):
        host.write("fuse", 1)
        self.interrupt(None, name, **options)

    def refuses(self, pattern, name, **options):
        """Returns the message."""
        with self.assertRaisesRegex(Failure, pattern) as caught:
            self.play(name, **options)
        return str(caught.exception).replace(DOMAIN, "")

    def events(self):
        """Returns what has happened to the servers since the last call."""
        events = (self.path / "events").read_text().splitlines()
        (self.path / "events").write_text("")
        return ", ".join(events)

    def each(self, name):
        return [host.read(name) for host in self.hosts.values()]

    def contents(self, *patterns):
        folders = [folder for pattern in patterns for folder in self.path.glob(pattern)]
        return {path: path.is_file() and path.read_bytes() for folder in folders for path in folder.rglob("*")}

    def shows_plan(self, text, name, **options):
        watched = ("ensemble", "zk?/etc", "zk?/var", "zk?/my data", "zk?/logs")
        before = self.contents(*watched)
        self.play(name, check=True, **options)
        self.assertIn(text, self.said)
        self.assertEqual(self.contents(*watched), before)
        self.assertEqual(self.events(), "")
