"""The part of the playbooks that runs on the control node."""
