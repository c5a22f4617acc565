"""Members with earlier releases."""

from lab import DOMAIN, Host, Lab

BOTH_WAYS = r"(?s:.*)through 0\.7\.0 \(commit a316d9d1\)(?s:.*)stop all members.*install the package by hand, and start"
PLAYBOOKS = ("apply", "rotate", "upgrade", "migrate", "restore")


class Releases(Lab):
    def package(self, version):
        (self.path / "oxkeeper.deb").write_text(version)
        return str(self.path / "oxkeeper.deb")

    def run_release(self, host, version):
        """Gives the server a program that is no longer the installed one."""
        host.write("replaced", f"#!/bin/sh\n[ $1 = --version ] && echo oxkeeper {version}")
        (host.root / "replaced").chmod(0o755)
        host.remove("proc/1/exe")
        (host.root / "proc/1/exe").symlink_to(host.root / "replaced")

    def refuses_untouched(self, subject, name, **options):
        watched = ("zk?/etc", "zk?/my data", "zk?/logs")
        before = (self.contents(*watched), self.each("version"))
        self.refuses(subject + BOTH_WAYS, name, **options)
        self.assertEqual((self.contents(*watched), self.each("version")), before)
        self.assertEqual(self.events(), "")

    def test_every_playbook_refuses_an_old_server_although_its_package_is_new(self):
        self.run_release(self.zk3, "0.6.0")
        for name in PLAYBOOKS:
            self.refuses_untouched(r"zk3.*:\s+The running server is Oxkeeper 0.6.0", name, rotate="ca", force=True)
        self.refuses_untouched("running server", "upgrade", check=True)
        self.refuses_untouched("running server", "upgrade", only="zk1" + DOMAIN, package=self.package("0.8.0-1"))

    def test_an_old_package_is_not_started(self):
        self.zk3.write("version", "0.2.0-1")
        self.zk3.remove("active/oxkeeper")
        for name in PLAYBOOKS:
            self.refuses_untouched(r"zk3.*:\s+The installed package is Oxkeeper 0.2.0", name, rotate="ca")

    def test_an_old_package_is_not_installed(self):
        package = self.package("0.6.0-20270104.9")
        self.refuses_untouched("oxkeeper_package is Oxkeeper 0.6.0", "upgrade", package=package)
        self.use_zookeeper()
        self.refuses_untouched("oxkeeper_package is Oxkeeper 0.6.0", "migrate", package=package)

    def test_members_go_from_0_7_0_to_later_releases_and_back(self):
        for host in self.hosts.values():
            host.write("version", "0.7.0-1")
            self.run_release(host, "0.7.0")
        for version in ("0.8.0-1", "0.10.0-1", "1.0.0-1", "0.7.0-1"):
            self.play("upgrade", package=self.package(version))
            self.assertEqual(self.each("version"), [version] * 3)
        self.assertIn("downgrade: replace 1.0.0-1 with 0.7.0-1", self.said)

    def test_a_downgrade_begins_with_the_retirement_of_the_secret(self):
        for host in self.hosts.values():
            host.write("version", "0.8.0-1")
        package = self.package("0.7.0-1")
        self.shows_plan("first retire the automatic session secret", "upgrade", package=package)
        self.zk3.remove("active/oxkeeper")
        self.zk1.write("cannot-retire")
        self.refuses("no server was replaced", "upgrade", package=package)
        self.assertEqual(self.each("version"), ["0.8.0-1"] * 3)
        self.zk1.remove("cannot-retire")
        self.play("upgrade", package=package)
        self.assertEqual(self.events(), "retire zk1, restart zk3, restart zk1, restart zk2")

    def test_an_upgrade_finds_refused_learners_first_and_its_rollback_retires_nothing(self):
        for host in self.hosts.values():
            host.write("version", "0.7.0-1")
            self.run_release(host, "0.7.0")
        package = self.package("0.8.0-1")
        self.zk2.write("behind-nat")
        self.refuses("quorum.learnerAddresses=192.0.2.1", "upgrade", package=package)
        self.assertEqual((self.each("version"), self.events()), (["0.7.0-1"] * 3, ""))
        self.zk2.remove("behind-nat")
        self.zk1.write("fails-once")
        self.refuses("was put back", "upgrade", package=package)
        self.assertEqual(self.events(), "restart zk1")

    def test_only_upgrade_accepts_0_7_0(self) -> None:
        self.zk3.write("version", "0.7.0-1")
        self.run_release(self.zk3, "0.7.0")
        for name in set(PLAYBOOKS) - {"upgrade"}:
            self.refuses(r"zk3.*:\s+The installed package is Oxkeeper 0.7.0.*\n.*playbook upgrade", name, rotate="ca")
        self.assertEqual(self.events(), "")
        self.play("upgrade")
        self.assertEqual(self.events(), "restart zk1, restart zk3, restart zk2")
        self.assertRegex(self.said.splitlines()[-1], "^zk3: warning: not checked: new problems")
        self.use_zookeeper()
        self.refuses("oxkeeper_package is Oxkeeper 0.7.0", "migrate", package=self.package("0.7.0-2"))
        self.play("migrate", package=self.package("0.8.0-1"))
        self.assertEqual(self.each("version"), ["0.8.0-1"] * 3)

    def test_the_later_program_finds_a_new_problem_in_both_directions(self) -> None:
        for old, new in (("0.7.0-1", "0.8.0-1"), ("0.8.0-1", "0.7.0-1")):
            for host in self.hosts.values():
                host.write("version", old)
            self.zk1.write("problem-after-start", "disk_full")
            self.refuses("has a new problem(?s:.*)was put back", "upgrade", package=self.package(new))
            self.assertEqual(self.each("version"), [old] * 3)
            self.assertNotIn("not checked", self.said)

    def test_the_later_program_outlasts_only_an_interrupted_downgrade(self) -> None:
        copy = "var/lib/oxkeeper-ansible/later-program"
        self.cut_power(self.zk3, "upgrade", package=self.package("0.7.0-1"))
        self.assertEqual([host.has(copy) for host in self.hosts.values()], [False, False, True])
        self.run_release(self.zk3, "0.7.0")
        self.play("upgrade", package=self.package("0.7.0-1"))
        self.assertNotIn("not checked", self.said)
        self.assertFalse(any(host.has(copy) for host in self.hosts.values()))

    def test_zookeeper_and_a_host_without_the_package_are_accepted(self):
        self.use_zookeeper()
        self.zk3.write("version", "")
        self.play("migrate", package=self.package("0.8.0-1"))
        self.assertEqual(self.each("version"), ["0.8.0-1"] * 3)
        self.assertTrue(all(host.has("active/oxkeeper") for host in self.hosts.values()))

    def test_an_old_release_on_another_host_does_not_read_the_backup(self):
        vault = Host(self.path / "vault")
        vault.write("version", "0.5.0-1")
        self.hosts["vault"] = vault
        self.refuses("vault has Oxkeeper 0.5.0.*copy the backup to this host", "restore", backup="vault:/backup")
