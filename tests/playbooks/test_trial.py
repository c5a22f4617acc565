"""The trial of apply: when it judges, what it takes back, and how a second run continues."""

import json
from typing import Any

from lab import DOMAIN, Host, Interrupted, Lab

HARM = "hive at 192.0.2.7: its TLS handshake has failed"
RESTARTS = "restart zk1, restart zk3, restart zk2"


class TrialLab(Lab):
    def setUp(self) -> None:
        super().setUp()
        (self.directory / "site.cfg").write_text("enforceQuota=true\n")
        for host in self.hosts.values():
            host.write("needs-trial")
            self.report(host)

    def report(self, host: Host, name: str = "verdict", **fields: Any) -> None:
        verdict = {"outcome": "passed", "changed": ["enforceQuota"], "harms": [], "doubts": [], "moves": "none"}
        host.write(name, json.dumps({**verdict, "expected": ["hive", "nn"], "worked": [], "is_complete": True, **fields}))

    def harm(self, host: Host, name: str = "verdict") -> None:
        self.report(host, name, outcome="harmed", harms=[{"text": HARM}])

    def changed(self) -> list[str]:
        return [name for name, host in self.hosts.items() if "enforceQuota" in host.read("etc/oxkeeper/zoo.cfg")]

    def on_trial(self) -> list[str]:
        return [name for name, host in self.hosts.items() if host.has("var/lib/oxkeeper-ansible/trial")]

    def baselines(self) -> list[str]:
        return [host.read("baselines") for host in self.hosts.values()]


class Verdicts(TrialLab):
    def test_a_correct_change_ends_with_the_clients_that_have_worked(self) -> None:
        self.report(self.zk3, worked=["hive"])
        self.shows_plan("plan: try the change on the clients", "apply")
        self.play("apply")
        self.assertEqual((self.events(), self.on_trial()), (RESTARTS, []))
        end = "1 of 2 clients have worked with the new settings.\nNot seen at work, so try these yourself: nn\n"
        self.assertTrue(self.said.endswith(end), self.said)

    def test_harm_at_the_last_member_takes_all_of_them_back(self) -> None:
        self.harm(self.zk2)
        self.zk1.write("kept", "access.deny.leak, because it denies clients")
        message = self.refuses("taken back", "apply")
        self.assertIn(f"zk2: {HARM}\nChanged settings: enforceQuota\nzk1: kept access.deny.leak", message)
        self.assertEqual(self.events(), f"{RESTARTS}, restart zk2, restart zk3, restart zk1")
        self.assertEqual((self.changed(), self.on_trial()), ([], []))

    def test_the_operator_can_accept_the_harm(self) -> None:
        self.harm(self.zk1)
        self.play("apply", allow_lockout=True)
        self.assertEqual((self.events(), self.on_trial()), (RESTARTS, []))
        self.assertTrue(self.said.endswith(f"Accepted by oxkeeper_allow_lockout:\nzk1: {HARM}\n"), self.said)

    def test_a_member_without_a_verdict_is_named_and_undoes_nothing(self) -> None:
        self.zk3.remove("verdict")
        self.play("apply")
        self.assertIn("zk3: warning: not checked: whether its clients still work", self.said)
        self.assertEqual(self.events(), RESTARTS)

    def test_a_member_that_gave_no_counts_is_rolled_back_too(self) -> None:
        self.zk1.write("gives-no-counts")
        self.harm(self.zk2)
        self.refuses("taken back", "apply")
        self.assertEqual((self.changed(), self.on_trial()), ([], []))

    def test_a_deny_rule_has_no_trial(self) -> None:
        for host in self.hosts.values():
            host.remove("needs-trial")
            self.harm(host)
        self.play("apply")
        self.assertEqual(self.events(), RESTARTS)

    def test_tls_clients_move_while_one_member_has_the_old_settings(self) -> None:
        self.report(self.zk1, moves="without_logins")
        self.zk2.write("tls-clients", '["hive"]')
        self.harm(self.zk3, "verdict-after-move")
        self.refuses(HARM, "apply")
        moves = "move 10 zk1, move 10 zk3, move 20 zk2"
        self.assertEqual(self.events(), f"restart zk1, restart zk3, {moves}, restart zk3, restart zk1")

    def test_a_rollback_keeps_a_change_of_the_members(self) -> None:
        self.hosts["zk4"] = Host(self.path / "zk4")
        self.setup("--add", "zk4" + DOMAIN)
        self.harm(self.zk1)
        self.refuses("taken back", "apply")
        self.assertEqual(self.changed(), [])
        self.assertIn("server.4=zk4", self.zk1.read("etc/oxkeeper/zoo.cfg"))


class Interruptions(TrialLab):
    def test_a_second_run_judges_with_the_first_baseline(self) -> None:
        self.interrupt("judge_trial zk2", "apply")
        self.assertEqual(self.events(), RESTARTS)
        self.harm(self.zk2)
        self.refuses("taken back", "apply")
        self.assertEqual((self.changed(), self.baselines()), ([], ["saved"] * 3))

    def test_a_baseline_without_a_change_is_not_reused(self) -> None:
        self.interrupt("change zk1", "apply")
        self.play("apply")
        self.assertEqual(self.baselines(), ["saved\nsaved"] * 3)

    def test_a_baseline_that_was_left_does_not_put_a_deny_rule_on_trial(self) -> None:
        self.interrupt("change zk1", "apply")
        for host in self.hosts.values():
            host.remove("needs-trial")
        self.play("apply")
        self.assertEqual(self.on_trial(), [])

    def test_a_second_run_finishes_the_rollback_although_the_harm_has_ended(self) -> None:
        self.harm(self.zk2)
        self.interrupt("take_back zk3", "apply")
        self.assertEqual(self.changed(), ["zk1", "zk3"])
        self.report(self.zk2)
        self.refuses(f"{HARM}(?s:.*)taken back(?s:.*)this run has installed nothing", "apply")
        self.assertEqual((self.changed(), self.on_trial()), ([], []))

    def test_a_member_that_loses_its_power_in_the_rollback_is_restarted(self) -> None:
        self.harm(self.zk1)

        def light_fuse(step: str) -> bool:
            if step == "take_back zk1":
                self.zk1.write("fuse", 1)
            return False

        with self.assertRaises(Interrupted):
            self.play("apply", on_step=light_fuse)
        self.assertEqual((self.events(), self.changed()), ("restart zk1", []))
        self.refuses("taken back", "apply")
        self.assertEqual((self.events(), self.on_trial()), ("restart zk1", []))

    def test_a_rollback_stops_no_member_while_another_is_lost(self) -> None:
        self.harm(self.zk2)

        def lose_member(step: str) -> bool:
            if step == "record_harm zk1":
                self.zk3.write("unreachable")
                self.zk3.remove("active/oxkeeper")
            return False

        self.refuses("not safe to stop(?s:.*)rollback is not finished", "apply", on_step=lose_member)
        self.assertEqual(self.events(), RESTARTS)
        self.zk3.remove("unreachable")
        self.zk3.write("active/oxkeeper")
        self.refuses("taken back", "apply")
        self.assertEqual((self.changed(), self.on_trial()), ([], []))

    def test_the_member_of_oxkeeper_only_belongs_to_the_trial_of_the_rest(self) -> None:
        self.play("apply", only="zk1" + DOMAIN)
        self.harm(self.zk2)
        self.refuses("taken back", "apply")
        self.assertEqual((self.changed(), self.baselines()), ([], ["saved"] * 3))
