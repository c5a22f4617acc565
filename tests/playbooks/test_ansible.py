"""Ansible loads each playbook, and passes it the inventory and the options."""

import os
import shutil
import subprocess
import unittest

from lab import REPOSITORY, Lab

PLAYBOOKS = REPOSITORY / "packaging/ansible/playbooks"


@unittest.skipUnless(shutil.which("ansible-playbook"), "ansible-core is not installed")
class Playbooks(Lab):
    def failure_of(self, playbook, inventory="ensemble/inventory", options=(), status=2):
        ssh = self.path / "ssh"
        ssh.write_text("#!/bin/sh\necho no route >&2\nexit 255\n")
        ssh.chmod(0o700)
        settings = {"ANSIBLE_HOME": self.path, "ANSIBLE_SSH_EXECUTABLE": ssh}
        command = ["ansible-playbook", "-i", inventory, playbook, "-e", "oxkeeper_rotate=ca", *options]
        result = subprocess.run(
            command, cwd=self.path, env={**os.environ, **settings}, input="", capture_output=True, text=True, check=False
        )
        self.assertEqual(result.returncode, status, result.stdout + result.stderr)
        return result.stdout + result.stderr

    def test_each_playbook_stops_at_an_unreachable_member(self):
        outputs = {playbook.stem: self.failure_of(playbook) for playbook in PLAYBOOKS.glob("*.yml")}
        for output in outputs.values():
            self.assertRegex(output, "zk1.example.com: .*(no route|Broken pipe)")
        self.assertIn("Restore an ensemble by hand", outputs["restore"])

    def test_each_playbook_refuses_a_limit(self):
        limit = ["--limit", "zk1.example.com"]
        for playbook in PLAYBOOKS.glob("*.yml"):
            self.assertIn("omit --limit", self.failure_of(playbook, options=limit))
        self.assertIn("Omit --limit", self.failure_of(PLAYBOOKS / "upgrade.yml", "/dev/null", limit, 4))

    def test_the_outcome_follows_the_recap(self):
        output = self.failure_of(PLAYBOOKS / "apply.yml", options=["-e", "oxkeeper_only=zk9"])
        self.assertRegex(output, "PLAY RECAP.*\nlocalhost.*\n+oxkeeper_only names zk9")

    def test_a_missing_inventory_is_named(self):
        self.assertIn("other/inventory does not exist", self.failure_of(PLAYBOOKS / "apply.yml", "other/inventory"))
