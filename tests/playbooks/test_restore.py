"""The playbook restore."""

import fcntl
import re
import shutil
import subprocess
from unittest import mock

from lab import DOMAIN, REPOSITORY, Interrupted, Lab
from oxkeeper_control import archive

EPOCH = "my data/version-2/currentEpoch"
STOPS = "stop zk1, stop zk2, stop zk3"
STARTS = "start zk1, start zk2, start zk3"


class Restore(Lab):
    def setUp(self):
        super().setUp()
        self.backup = shutil.copytree(REPOSITORY / "tests/data/released/0.1.0-36c7ec9/backup", self.path / "the backup")
        for host in self.hosts.values():
            host.write(EPOCH, 5)
            host.write("logs/version-2/log.500000001", "previous")
            for name in ("lock", "mark.0", "configuration"):
                host.write(f"logs/oxkeeper/{name}", "previous")
        self.zk1.write("active/oxkeeper-backup.timer")

    def planned(self, **options):
        """Returns the options that confirm the plan."""
        options = {"backup": str(self.backup), **options}
        self.assertFalse(self.play("restore", **options))
        return {**options, "confirm": re.search(r"oxkeeper_confirm=(\S+)", self.said)[1]}

    def data(self):
        return self.contents("zk?/my data", "zk?/logs")

    def has_backup(self, host):
        command = ["oxkeeper", "diff", host.root / "my data", "--log-dir-a", host.root / "logs"]
        subprocess.run([*command, REPOSITORY / "tests/data/released/0.1.0-36c7ec9/backup"], capture_output=True, check=True)

    def test_all_stop_before_the_epoch_is_chosen_and_all_are_restored_before_one_starts(self):
        def observe(step):
            if step == "stop zk3":
                self.zk3.write("my data/version-2/acceptedEpoch", 8)
            if step == "start_restored zk1":
                self.assertEqual((self.events(), self.each(EPOCH)), (STOPS, ["9"] * 3))

        with mock.patch.object(archive, "CHUNK_BYTES", 4096):
            self.play("restore", on_step=observe, **self.planned(backup=f"zk2{DOMAIN}:{self.backup}"))
        self.assertEqual(self.events(), STARTS)
        self.assertRegex(self.said, "Restart the services.*\n.*ACLs have been rolled back")
        self.assertEqual([host.has("active/oxkeeper-backup.timer") for host in self.hosts.values()], [True, False, False])
        for host in self.hosts.values():
            self.has_backup(host)
            self.assertEqual([path.name for path in host.root.glob("logs/oxkeeper/*")], ["configuration"])

    def test_each_phase_continues_after_a_reboot_and_without_the_backup(self):
        options = self.planned()
        self.interrupt("pin zk2", "restore", **options)
        self.interrupt("stop zk2", "restore", **options)
        shutil.rmtree(self.backup)
        for name in ("apply", "upgrade", "migrate", "rotate"):
            self.refuses("A restore is unfinished", name, rotate="ca")
        self.refuses(f"Continue it with -e oxkeeper_confirm={options['confirm']}", "restore")
        for action in ("stage", "exchange", "start_restored"):
            self.interrupt(f"{action} zk3", "restore", **options)
            self.zk3.reboot()
        self.assertEqual(self.events(), f"{STOPS}, start zk1, start zk2")
        self.zk1.write("logs/version-2/log.700000001", "new")
        self.refuses("cannot be abandoned", "restore", abandon=True)
        self.play("restore", **options)
        self.assertEqual((self.events(), self.each(EPOCH)), ("start zk3", ["6"] * 3))
        self.assertTrue(self.zk1.has("logs/version-2/log.700000001"))
        self.has_backup(self.zk3)

    def test_a_code_restores_only_once(self):
        first = self.planned()
        self.zk3.write("znodes", 8)
        self.refuses("tree of zk3.* differs", "restore", **first)
        self.zk3.write("znodes", 9)
        self.zk1.write("logs/version-2/log.700000001", "new")
        data = self.data()
        self.assertFalse(self.play("restore", **first))
        self.refuses("another backup or point", "restore", at="0x10", **first)
        second = self.planned()
        self.assertEqual(self.data(), data)
        self.play("restore", **second)
        self.assertFalse(self.zk1.has("logs/version-2/log.700000001"))
        self.refuses("not the code of this plan", "restore", **first)
        for host in self.hosts.values():
            shutil.rmtree(host.root / "my data")
        self.refuses("no member has its data now", "restore", **second)

    def cut_power_in(self, step, flushes, **options):
        with self.assertRaises(Interrupted):
            self.play("restore", on_step=lambda next_step: next_step == step and self.zk2.write("fuse", flushes), **options)
        self.zk2.reboot()

    def test_the_previous_data_returns_after_a_power_failure_at_each_rename(self):
        self.zk3.remove("active/oxkeeper")
        data = self.data()
        options = self.planned()
        for _ in range(6):
            self.cut_power_in("exchange zk2", 1, **options)
        self.has_backup(self.zk2)
        for _ in range(6):
            self.cut_power_in("put_back zk2", 3, abandon=True)
        self.refuses("is being abandoned", "restore", **options)
        self.assertEqual(self.events(), "stop zk1, stop zk2")
        self.interrupt("start_as_before zk2", "restore", abandon=True)
        self.play("restore", abandon=True)
        self.assertEqual((self.events(), self.data()), ("start zk1, start zk2", data))
        self.refuses("was abandoned", "restore", **options)

    def test_a_member_that_has_served_or_lost_a_disk_in_between_is_noticed(self):
        options = self.planned()
        self.interrupt("exchange zk3", "restore", **options)
        self.zk1.write(EPOCH, 7)
        self.refuses("may have new writes", "restore", abandon=True)
        self.zk1.write(EPOCH, 6)
        shutil.rmtree(self.zk1.root / "logs")
        self.refuses("Mount their disk", "restore", **options)
        self.play("restore", abandon=True, force=True)
        self.assertEqual(self.each(EPOCH), ["5"] * 3)
        self.assertEqual(self.events(), f"{STOPS}, start zk2, start zk3")

    def test_abandoning_needs_the_previous_data_and_the_records(self):
        self.interrupt("start_restored zk1", "restore", **self.planned())
        shutil.rmtree(next(self.zk2.root.glob("logs/version-2.before-restore-*")))
        data = self.data()
        self.refuses("previous data of zk2.* is gone", "restore", abandon=True, force=True)
        shutil.rmtree(self.zk1.root / "var/lib/oxkeeper-ansible")
        self.refuses("zk1.* no record of the restore", "restore", abandon=True)
        self.assertEqual((self.events(), self.data()), (STOPS, data))

    def test_a_restore_that_was_ended_by_hand_does_not_continue(self):
        options = self.planned()
        self.interrupt("stop zk2", "restore", **options)
        state = self.zk1.root / "var/lib/oxkeeper-ansible"
        (state / "unfinished-restore").rename(state / "last-restore")
        self.refuses("was abandoned", "restore", **options)

    def test_lost_data_needs_the_epoch(self):
        for host in self.hosts.values():
            shutil.rmtree(host.root / "my data")
        self.refuses("oxkeeper_epoch=N", "restore", backup=self.backup)
        self.refuses("must be a decimal number", "restore", backup=self.backup, epoch=0x500000001)
        self.play("restore", **self.planned(epoch="40"))
        self.assertEqual((self.each(EPOCH), self.each("my data/myid")), (["41"] * 3, ["1", "2", "3"]))

    def test_the_plan_names_the_point_and_check_overrides_a_confirmation(self):
        self.shows_plan("discard every write after 0x10 (2026-", "restore", **self.planned(before="0x11"))

    def test_a_point_before_a_missing_log_is_planned_and_restored(self):
        (self.backup / "version-2/log.13").unlink()
        self.refuses("whose files are intact is 0x12", "restore", backup=self.backup)
        options = self.planned(at="0x12")
        self.assertEqual(re.findall(".*znodes", self.said), ["the tree at 0x12 has 15 znodes"])
        self.assertRegex(self.said, "warning: the archive is damaged.*\n.*standalone server")
        self.play("restore", **options)
        self.assertEqual(self.each(EPOCH), ["6"] * 3)

    def test_a_restore_is_undone_from_one_members_kept_folders(self):
        self.play("restore", **self.planned())
        self.play("restore", **self.planned(at="0x5"))
        data, logs = re.findall(r"previous (?:data is|logs are) in (.*/zk1/.*)", self.said)
        self.refuses("playbook needs a backup", "restore", backup=data)
        command = ["oxkeeper", "backup", "--data-dir", data, "--data-log-dir", logs, "--all", "--to", self.path / "undo"]
        subprocess.run(command, capture_output=True, check=True)
        self.play("restore", **self.planned(backup=self.path / "undo"))
        self.assertEqual(self.each(EPOCH), ["8"] * 3)
        self.has_backup(self.zk3)
        shutil.copytree(logs, data, dirs_exist_ok=True)
        self.refuses("holds a server's files", "restore", backup=data)

    def test_a_member_without_data_has_an_id_only_while_it_cannot_start(self):
        for host in self.hosts.values():
            shutil.rmtree(host.root / "my data")
        options = self.planned(epoch="40")
        flushes = 0
        while not self.zk2.has("my data/myid"):
            flushes += 2
            self.cut_power_in("stop zk2", flushes, **options)
        self.assertFalse(self.zk2.has("active/oxkeeper"))
        self.play("restore", abandon=True)
        self.assertEqual(list(self.path.glob("zk?/my data/myid")), [])

    def test_refusals_come_before_any_change(self):
        options = self.planned()
        data = self.data()
        self.refuses("by hand", "restore", skip="zk3" + DOMAIN, **options)
        self.refuses("not in the archive", "restore", at="0x99", **options)
        self.refuses("not the code of this plan", "restore", at="0x10", **options)
        config = self.zk3.read("etc/oxkeeper/zoo.cfg")
        for line, reason in {
            "secondSite.servers=3": "two sites.*by hand",
            "server.4=zk4:1:2:observer": "Pass all members",
        }.items():
            self.zk3.write("etc/oxkeeper/zoo.cfg", f"{config}\n{line}")
            self.refuses(reason, "restore", **options)
        self.zk3.write("etc/oxkeeper/zoo.cfg", config)
        self.zk3.remove("active/oxkeeper")
        with open(self.zk3.root / "logs/oxkeeper/lock") as lock:
            fcntl.flock(lock, fcntl.LOCK_EX)
            self.refuses("outside oxkeeper.service", "restore", **options)

        def damage_backup(step):
            if step == "clear_archive zk1":
                log = self.backup / "version-2/log.13"
                log.write_bytes(log.read_bytes()[::-1])

        self.refuses("zk1.*log.13", "restore", on_step=damage_backup, **options)
        self.assertEqual((self.events(), self.data(), list(self.path.rglob("pinned.tar"))), ("", data, []))
