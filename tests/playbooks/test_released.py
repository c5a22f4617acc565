"""The playbooks continue from the files that earlier releases wrote. See tests/data/released/README.md."""

import shutil
import subprocess

from lab import DOMAIN, REPOSITORY, Lab, Site
from oxkeeper_control.directory import Directory

RELEASED = REPOSITORY / "tests/data/released"
STATE = "var/lib/oxkeeper-ansible"
EPOCH = "my data/version-2/currentEpoch"
STARTS = "start zk1, start zk2, start zk3"


def code_in(record):
    return dict(line.split("=", 1) for line in record.read_text().splitlines())["code"]


class Released(Lab):
    def samples(self, name):
        """Yields the sample of each release, each time in a new site."""
        found = sorted(RELEASED.glob(f"*/{name}"))
        self.assertTrue(found, name)
        for sample in found:
            print(f"opening {sample.relative_to(RELEASED)}")
            yield sample
            self.tearDown()
            self.doCleanups()
            self.setUp()

    def unpack_restore(self, archive):
        """The data of zk1 and zk2 has been exchanged, and that of zk3 is staged. Returns the confirmation code."""
        for host in self.hosts.values():
            host.remove("active/oxkeeper")
            for folder in ("my data", "logs"):
                shutil.rmtree(host.root / folder)
        subprocess.run(["tar", "--extract", "--no-same-owner", "--file", archive, "--directory", self.path], check=True)
        return code_in(self.zk1.root / STATE / "unfinished-restore")

    def test_an_unfinished_restore_is_completed(self):
        for sample in self.samples("unfinished-restore.tar.gz"):
            code = self.unpack_restore(sample)
            self.refuses(f"restore to 0x52 is unfinished. Continue it with -e oxkeeper_confirm={code}", "restore")
            self.play("restore", confirm=code)
            self.assertEqual((self.events(), self.each(EPOCH)), (STARTS, ["6"] * 3))
            self.assertEqual([host.has("active/oxkeeper-backup.timer") for host in self.hosts.values()], [True, False, False])
            for host in self.hosts.values():
                command = ["oxkeeper", "diff", host.root / "my data", "--log-dir-a", host.root / "logs"]
                subprocess.run([*command, RELEASED / "0.1.0-36c7ec9/backup"], capture_output=True, check=True)

    def test_an_unfinished_restore_is_abandoned(self):
        for sample in self.samples("unfinished-restore.tar.gz"):
            self.unpack_restore(sample)
            self.play("restore", abandon=True)
            self.assertEqual(self.each(EPOCH), ["5"] * 3)
            for name in ("logs/version-2/log.500000001", "logs/oxkeeper/mark.0"):
                self.assertEqual(self.each(name), ["previous"] * 3)

    def test_a_finished_restore_is_not_repeated(self):
        for sample in self.samples("last-restore"):
            for host in self.hosts.values():
                host.write(EPOCH, 6)
                host.write(f"{STATE}/last-restore", sample.read_text().strip())
            self.assertFalse(self.play("restore", confirm=code_in(sample)))
            self.assertIn("The restore to 0x52 has started a member, so no data is replaced", self.said)

    def test_a_directory_knows_its_installations(self):
        for sample in self.samples("applied"):
            shutil.copy(sample / "zoo.cfg.origin", self.zk1.root / "etc/oxkeeper")
            # Another file is installed than the directory had, so only the record shows where it came from.
            self.zk1.write("etc/oxkeeper/zoo.cfg", self.zk1.read("etc/oxkeeper/zoo.cfg") + "\nsnapCount=5000")
            self.refuses("zoo.cfg was installed from another copy", "apply")
            shutil.copytree(sample / "installations", self.directory / "installations", dirs_exist_ok=True)
            self.assertTrue(self.play("apply"))

    def test_an_inventory_has_the_members_and_the_state(self):
        site = Site(self, {}, False, None)
        inventories = sorted(RELEASED.glob("*/*/inventory"))
        self.assertTrue(inventories)
        for inventory in inventories:
            with self.subTest(inventory):
                directory = Directory(site, inventory.parent)
                is_generated = inventory.parent.name == "generated"
                self.assertTrue(directory.lists_members())
                state = {"backups": is_generated or None, "ca": "idle", "reconfig": is_generated, "secret": "idle"}
                self.assertEqual(directory.state, state)
                for number in (1, 2, 3):
                    own = directory.hosts[f"zk{number}{DOMAIN}"]
                    config = "/etc/oxkeeper/zoo.cfg" if is_generated else f"/srv/zk{number}/conf/zoo.cfg"
                    self.assertEqual((own["oxkeeper_id"], own["oxkeeper_role"], own["oxkeeper_config"]), (number, "voter", config))
                    self.assertFalse(directory.has_edited_config(f"zk{number}{DOMAIN}"))
