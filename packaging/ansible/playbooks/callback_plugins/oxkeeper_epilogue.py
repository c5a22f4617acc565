"""Prints the outcome of a procedure after Ansible's recap. Ansible loads this plugin because it lies beside the playbooks."""

from __future__ import annotations

import sys
from pathlib import Path

from ansible.plugins.callback import CallbackBase

# The playbooks also run from a plain directory, where the collection's import path does not exist.
sys.path.insert(0, str(Path(__file__).resolve().parent.parent))

from oxkeeper_control.epilogue import EPILOGUE


class CallbackModule(CallbackBase):
    CALLBACK_VERSION = 2.0
    CALLBACK_TYPE = "aggregate"
    CALLBACK_NAME = "oxkeeper_epilogue"
    CALLBACK_NEEDS_ENABLED = False

    def v2_playbook_on_start(self, playbook: object) -> None:
        EPILOGUE.open()

    def v2_playbook_on_stats(self, stats: object) -> None:
        for text, color in EPILOGUE.take():
            self._display.display(text, color=color)
