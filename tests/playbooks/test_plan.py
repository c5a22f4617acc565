"""What the plan of apply shows and refuses, and that its changes install exactly that plan."""

import json
import os
import shutil
import threading
import unittest
from unittest import mock

from lab import DOMAIN, Lab, Site
from oxkeeper_control import waiting
from oxkeeper_control.plan import Ports

RESTARTS = "restart zk1, restart zk3, restart zk2"


class PlanLab(Lab):
    def add(self, line, file="site.cfg"):
        with (self.directory / file).open("a") as settings:
            settings.write(f"{line}\n")

    def members_with(self, line):
        return [name for name, host in self.hosts.items() if line in host.read("etc/oxkeeper/zoo.cfg").splitlines()]


class Clients(PlanLab):
    def setUp(self):
        super().setUp()
        self.add("maxClientCnxns=6")

    def find(self, host, **findings):
        host.write("findings", ",".join(json.dumps({"kind": kind, "text": text}) for kind, text in findings.items()))

    def test_members_with_the_same_changes_share_their_lines(self):
        self.add("snapCount=5000")
        self.add("maxCnxns=9", f"hosts/zk2{DOMAIN}/site.cfg")
        self.find(self.zk3, hit="ends a\nsession", warning="is tight")
        changes = "plan: restart (zoo.cfg)\n    maxClientCnxns    -> 6\n    snapCount         -> 5000\n"
        plan = f"zk1, zk3: {changes}zk2: {changes}    maxCnxns          -> 9\nzk3: ends a\\nsession\nzk3: warning: is tight\n"
        self.shows_plan(plan, "apply")
        self.play("apply")
        self.assertIn(plan, self.said)

    def test_a_denied_network_is_judged_by_the_clients_of_all_members(self):
        def deny(host, address):
            denied = {"network": "192.0.2.0/28", "address": address}
            host.write("findings", json.dumps({"kind": "hit", "keys": ["access.deny.x"], "text": "covers", "denied": denied}))

        deny(self.zk1, "192.0.2.1")
        deny(self.zk2, "192.0.2.1")
        self.shows_plan("covers", "apply")
        deny(self.zk3, "192.0.2.2")
        self.refuses("access.deny.x covers 192.0.2.0/28, with connected clients at 192.0.2.1, 192.0.2.2", "apply")
        self.assertEqual(self.events(), "")

    def test_a_client_of_the_last_member_protects_the_first(self):
        self.find(self.zk2, refusal="a host has 24 connections")
        for options in ({"check": True}, {"force": True, "allow_revert": True}, {"only": "zk1" + DOMAIN}):
            self.refuses("zk2.*: a host has 24 connections\n(?s:.*)oxkeeper_allow_lockout", "apply", **options)
        self.assertEqual(self.events(), "")
        self.play("apply", allow_lockout=True)
        self.assertIn("Accepted by oxkeeper_allow_lockout:\nzk2: a host has 24 connections", self.said)
        self.assertEqual(self.events(), RESTARTS)

    def test_the_last_lines_say_what_was_not_checked(self):
        (self.directory / "hosts" / ("zk1" + DOMAIN) / "install.sh").write_text("# edited\n")
        self.zk2.write("cannot-compare")
        self.find(self.zk3, not_checked="the server did not answer")
        self.play("apply")
        self.assertEqual(self.events(), RESTARTS)
        self.assertRegex(
            self.said,
            "zk1: warning: .*not checked.*edited install.sh.*\nzk2: warning: .*not checked.*zoo.cfg is invalid\n"
            "zk3: warning: not checked: the server did not answer\n$",
        )

    def test_a_new_port_is_refused_while_the_members_serve(self):
        self.add("secureClientPort=2282")
        self.find(self.zk2, refusal="the port would close")
        message = self.refuses("secureClientPort would change from 2281 to 2282", "apply")
        self.assertNotIn("allow_lockout", message)
        for host in self.hosts.values():
            host.remove("active/oxkeeper")
        self.zk2.remove("findings")
        self.play("apply")
        self.assertEqual(len(self.members_with("secureClientPort=2282")), 3)

    def test_one_wrong_port_needs_only_that_member_to_stop(self):
        self.zk1.write("etc/oxkeeper/zoo.cfg", self.zk1.read("etc/oxkeeper/zoo.cfg").replace("Port=2281", "Port=2218"))
        self.assertIn("Stop only zk1, and", self.refuses("from 2218 to 2281", "apply"))


class PortMoves(unittest.TestCase):
    def test_only_the_loss_of_the_common_port_is_a_move(self):
        moves = {("2181,", "2182,"), (",2281", ",2282"), ("2181,2281", "2182,2282"), ("2181,", "2182,2281")}
        others = {("2181,", "2181,2281"), ("2181,2281", ",2281"), (",2281", "2181,2281"), ("2181,2281", "2182,2281"), ("", "")}
        self.assertEqual({(old, new) for old, new in moves | others if Ports.parse(old).move_to(Ports.parse(new))}, moves)


class Copies(PlanLab):
    def setUp(self):
        super().setUp()
        self.first = self.directory
        self.second = shutil.copytree(self.first, self.path / "second")

    def test_an_older_copy_needs_its_own_option(self):
        self.add("access.deny.leak=sasl:eve")
        self.play("apply")
        self.events()
        self.directory = self.second
        self.add("snapCount=5000")
        for options in ({"check": True}, {}, {"force": True, "allow_lockout": True}):
            message = self.refuses("oxkeeper_allow_revert", "apply", **options)
            self.assertIn("zk1, zk3, zk2: zoo.cfg was installed from another copy", message)
            self.assertIn("snapCount    -> 5000", self.said)
        self.assertEqual(self.events(), "")
        self.play("apply", allow_revert=True)
        self.assertEqual(self.events(), RESTARTS)
        self.directory = self.first
        self.refuses("oxkeeper_allow_revert", "apply")

    def test_a_copy_catches_up_file_by_file(self):
        self.add("snapCount=5000")
        self.setup("--renew")
        self.play("apply")
        self.directory = self.second
        self.add("snapCount=5000")
        self.assertNotIn("zoo.cfg", self.refuses("server.crt was installed", "apply"))
        self.refuses("server.crt was installed", "rotate", rotate="secret")
        for certificate in self.first.glob("hosts/*/server.*"):
            shutil.copy(certificate, self.second / certificate.relative_to(self.first))
        self.add("maxCnxns=900")
        self.assertTrue(self.play("apply"))

    def test_a_copy_does_not_catch_up_by_taking_only_the_generated_files(self):
        self.add("access.deny.leak=sasl:eve")
        self.play("apply")
        self.directory = self.second
        self.add("snapCount=5000")
        self.refuses("copy all of it", "apply")
        for config in self.first.glob("hosts/*/zoo.cfg"):
            shutil.copy(config, self.second / config.relative_to(self.first))
        self.refuses("lacks the change of snapCount", "apply")
        for config in self.second.glob("hosts/*/zoo.cfg"):
            config.unlink()
        self.refuses("oxkeeper_allow_revert", "apply")

    def test_a_copy_with_the_installed_files_needs_no_record(self):
        self.add("snapCount=5000")
        self.play("apply")
        shutil.rmtree(self.directory / "installations")
        self.add("maxCnxns=900")
        self.assertTrue(self.play("apply"))

    def test_neither_a_check_nor_a_rollback_outdates_a_copy(self):
        self.assertFalse(self.play("apply"))
        self.assertFalse((self.directory / "installations").exists())
        self.add("snapCount=5000")
        self.play("apply", check=True)
        self.zk1.write("fails-once")
        self.refuses("was put back", "apply")
        self.directory = self.second
        self.add("maxCnxns=900")
        self.assertTrue(self.play("apply"))

    def test_an_interrupted_change_can_be_undone(self):
        self.add("snapCount=5000")
        self.cut_power(self.zk3, "apply")
        (self.directory / "site.cfg").write_text("")
        self.setup()
        self.play("apply")
        self.assertEqual(self.members_with("snapCount=5000"), [])

    def test_a_read_only_directory_works_and_says_what_it_lacks(self):
        for count in (5000, 6000):
            self.add(f"snapCount={count}")
            self.setup()
            with mock.patch.object(os, "access", return_value=False):
                self.play("apply")
            self.assertIn("read-only", self.said.splitlines()[-1])
        self.assertFalse((self.directory / "installations").exists())


class Installation(PlanLab):
    def setUp(self):
        super().setUp()
        self.add("snapCount=5000")

    def test_the_changes_send_the_files_of_the_plan(self):
        def edit_meanwhile(step):
            if step == "change zk3":
                self.add("maxCnxns=1")
                self.setup()

        self.play("apply", on_step=edit_meanwhile)
        self.assertEqual(self.events(), RESTARTS)
        self.assertEqual(self.members_with("maxCnxns=1"), [])

    def test_a_second_run_writes_nothing(self):
        self.zk1.write("run/oxkeeper-ansible/owner", "elsewhere 7")
        before = self.contents("ensemble")
        self.refuses("Another run", "apply")
        self.assertEqual(self.contents("ensemble"), before)

    def test_an_edited_file_that_withholds_a_change_fails_the_run_at_its_end(self):
        config = f"hosts/zk3{DOMAIN}/zoo.cfg"
        self.add("maxCnxns=900", config)
        self.refuses("^zk3.* lacks the change of snapCount, .*\n.*hosts/HOST/site.cfg", "apply")
        self.assertEqual(self.members_with("snapCount=5000"), ["zk1", "zk2"])
        self.assertEqual(self.members_with("maxCnxns=900"), ["zk3"])
        self.add("snapCount=5000", config)
        self.assertTrue(self.play("apply"))

    def test_a_change_can_be_tried_on_one_member(self):
        self.refuses("oxkeeper_only names zk3, but", "apply", only="zk3")
        self.refuses("oxkeeper_only names no host", "apply", only="")
        self.play("apply", only="zk3" + DOMAIN)
        self.assertEqual(self.events(), "restart zk3")
        self.assertIn("leaves out zk1, zk2", self.said)
        self.play("apply")
        self.assertEqual(self.events(), "restart zk1, restart zk2")
        self.setup("--remove", "zk1" + DOMAIN)
        self.refuses("omit oxkeeper_only", "apply", only="zk3" + DOMAIN)

    def test_a_long_wait_is_explained(self):
        gate = self.zk1.root / "slow-start"
        os.mkfifo(gate)
        is_open = threading.Event()

        def open_gate(site, text):
            if "zk1" in text and "waiting for the server to restart" in text and not is_open.is_set():
                is_open.set()
                gate.write_text("\n")

        with mock.patch.object(waiting, "ASKING_INTERVAL_SECONDS", 0.2), mock.patch.object(Site, "say", open_gate):
            self.play("apply", only="zk1" + DOMAIN)
        self.assertTrue(is_open.is_set())
