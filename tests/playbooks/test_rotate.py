"""The playbook rotate."""

from lab import Lab

RELOADS = "reload zk1, reload zk3, reload zk2"


class Rotation(Lab):
    def test_no_certificate_changes_until_members_and_clients_trust_the_new_authority(self):
        old = self.each("etc/oxkeeper/server.crt")
        self.shows_plan("start, switch, finish", "rotate", rotate="ca")
        self.interrupt("change zk2", "rotate", rotate="ca")
        self.play("rotate", rotate="ca")
        self.assertIn("The rotation is not finished", self.said)
        self.assertEqual(self.events(), RELOADS)
        self.assertEqual(self.each("etc/oxkeeper/server.crt"), old)
        self.play("rotate", rotate="ca", clients_ready=True)
        self.assertEqual(self.events(), f"{RELOADS}, {RELOADS}")
        self.assertFalse(set(old) & set(self.each("etc/oxkeeper/server.crt")))

    def test_the_old_secret_stays_until_the_clients_have_reconnected(self):
        old = self.zk1.read("etc/oxkeeper/session.secret").splitlines()[-1]
        self.interrupt("await_sessions zk1", "rotate", rotate="secret")
        self.assertEqual(self.events(), f"{RELOADS}, {RELOADS}, restart zk1, restart zk3, restart zk2")
        self.assertIn(old, self.zk1.read("etc/oxkeeper/session.secret"))
        self.play("rotate", rotate="secret", timeout=600)
        self.assertNotIn(old, "".join(self.each("etc/oxkeeper/session.secret")))
        self.assertFalse(self.play("rotate", rotate="secret"))
