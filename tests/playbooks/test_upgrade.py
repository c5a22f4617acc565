"""The playbook upgrade."""

from lab import Lab


class Upgrade(Lab):
    def setUp(self):
        super().setUp()
        (self.path / "new.deb").write_text("2")
        self.package = str(self.path / "new.deb")

    def test_a_second_run_restarts_a_member_that_has_only_got_the_package(self):
        self.shows_plan("zk1, zk3, zk2: plan: replace 1 with 2", "upgrade", package=self.package)
        self.cut_power(self.zk3, "upgrade", package=self.package)
        self.assertEqual(self.each("version"), ["2", "1", "2"])
        self.play("upgrade", package=self.package)
        self.assertEqual(self.events(), "restart zk1, restart zk3, restart zk2")
        self.assertFalse(self.play("upgrade", package=self.package))

    def test_a_package_that_does_not_start_is_taken_back(self):
        self.zk1.write("fails-once")
        self.refuses("was put back", "upgrade", package=self.package)
        self.assertEqual(self.each("version"), ["1", "1", "1"])

    def test_the_plan_names_a_downgrade(self):
        self.zk3.write("version", "10")
        self.shows_plan("zk3: plan: downgrade: replace 10 with 2", "upgrade", package=self.package)

    def test_an_empty_package_is_refused(self):
        (self.path / "new.deb").write_text("")
        self.refuses("new.deb is empty", "upgrade", package=self.package)

    def test_observers_restart_first(self):
        self.zk3.write("role", "observer")
        self.shows_plan("zk3, zk1, zk2: plan: restart", "upgrade")

    def test_a_rejected_key_is_presented_once_and_reported_last(self):
        for host in self.hosts.values():
            servers = [line for line in host.read("etc/oxkeeper/zoo.cfg").splitlines() if line.startswith("server.")]
            kerberos = ["kerberos.keytab=/dev/null", "kerberos.principal=zookeeper/outdated"]
            host.write("etc/oxkeeper/zoo.cfg", "\n".join(servers + kerberos))
        self.play("upgrade")
        self.assertEqual(self.events(), "login zk1, restart zk1, restart zk3, restart zk2")
        self.assertRegex(self.said.splitlines()[-1], "^zk1, zk2, zk3: warning: Kerberos was not checked")
