"""The playbook migrate."""

from lab import Lab


class Migration(Lab):
    def setUp(self):
        super().setUp()
        self.use_zookeeper()

    def running(self):
        return [path.name for path in sorted(self.path.glob("zk?/active/*"))]

    def test_both_directions_continue_with_the_leader_last(self):
        self.shows_plan("plan: write the setup directory", "migrate", directory=self.path / "new")
        self.assertRegex(self.said, "zk1: plan: replace ZooKeeper.*\nzk3: plan: .*\nzk2: plan: ")
        self.interrupt("change zk3", "migrate")
        self.play("migrate")
        self.assertEqual(self.events(), "stop zk1, restart zk1, stop zk3, restart zk3, stop zk2, restart zk2")
        self.assertEqual(self.running(), ["oxkeeper"] * 3)
        self.interrupt("change zk2", "migrate", to="zookeeper")
        self.play("migrate", to="zookeeper")
        self.assertEqual(self.events(), "retire zk1, stop zk1, start zk1, stop zk3, start zk3, retire zk2, stop zk2, start zk2")
        self.assertEqual(self.running(), ["zookeeper"] * 3)

    def test_the_last_lines_say_what_the_site_lacks(self):
        for host in self.hosts.values():
            host.write("etc/oxkeeper/zoo.cfg", f"dataDir=/data\naudit.enable=true\n{host.read('etc/oxkeeper/zoo.cfg')}")
        self.play("migrate", directory=self.directory)
        advice = self.said.partition("The site still lacks:")[2]
        self.assertRegex(advice, "(?s)--backups.*metricsProvider.className.*rescue.socket=.*oxkeeper.ensemble.apply\n$")
        self.assertNotIn("audit", advice)

    def test_the_way_back_moves_the_files_of_an_interrupted_synchronization_aside(self):
        self.play("migrate")
        self.events()
        self.zk3.write("unsynchronized")
        self.play("migrate", to="zookeeper")
        self.assertEqual(self.events(), "retire zk1, stop zk1, start zk1, stop zk3, move zk3, start zk3, stop zk2, start zk2")

    def test_such_files_stay_if_the_others_do_not_serve(self):
        self.play("migrate")
        self.zk1.write("unsynchronized")
        self.zk1.write("last-to-serve")
        self.refuses("was put back", "migrate", to="zookeeper")
        self.assertTrue(self.zk1.has("unsynchronized"))
        self.assertEqual(self.running(), ["oxkeeper"] * 3)

    def test_the_report_of_the_last_member_protects_the_first(self):
        self.zk2.write("fails-check")
        self.refuses("No server was replaced", "migrate")
        self.assertEqual(self.events(), "")

    def test_zookeeper_returns_if_oxkeeper_does_not_start(self):
        self.zk1.write("fails-once")
        self.refuses("was put back", "migrate")
        self.assertEqual(self.running(), ["zookeeper"] * 3)
        self.assertNotIn("retire", self.events())

    def test_the_plan_names_hosts_that_setup_cannot_manage(self):
        for host in self.hosts.values():
            config = host.read("etc/oxkeeper/zoo.cfg").replace("=zk1.", "=zk_1.").replace("=zk2.example.com", "=[2001:db8::2]")
            host.write("etc/oxkeeper/zoo.cfg", config)
        self.shows_plan("can be written for [2001:db8::2], zk_1, and", "migrate", directory=self.path / "new")
