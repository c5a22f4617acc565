"""Runs one procedure of `oxkeeper_control`. Only the plugins use Ansible's interfaces."""

from __future__ import annotations

import io
import os
import shlex
import sys
import tempfile
import textwrap
import threading
from base64 import b64encode
from pathlib import Path
from typing import Any

from ansible import constants
from ansible.context import CLIARGS
from ansible.errors import AnsibleError
from ansible.playbook.play_context import PlayContext
from ansible.plugins.action import ActionBase
from ansible.plugins.loader import become_loader, connection_loader

# The playbooks also run from a plain directory, where the collection's import path does not exist.
sys.path.insert(0, str(Path(__file__).resolve().parent.parent))

from oxkeeper_control.epilogue import EPILOGUE
from oxkeeper_control.procedures import run_procedure
from oxkeeper_control.site import Failure, Output, Unreachable, is_true

# Ansible flushes a piped output only between tasks, which would hide the progress until the end.
if isinstance(sys.stdout, io.TextIOWrapper):
    sys.stdout.reconfigure(line_buffering=True)


class ActionModule(ActionBase):
    """Implements `Site` with the inventory and the connection settings of the playbook's run."""

    _VALID_ARGS = frozenset(["name"])

    def run(self, tmp: None = None, task_vars: dict[str, Any] | None = None) -> dict[str, Any]:
        super().run(tmp, task_vars)
        self._variables = task_vars or {}
        self._remotes: dict[tuple[str, bool], ActionModule] = {}
        self._thread = threading.get_ident()
        self.is_dry_run = bool(self._task.check_mode)
        self.has_changed = False
        try:
            run_procedure(self._task.args["name"], self)
        except Failure as failure:
            # Ctrl-C also ends the connections, and no recap follows it.
            if isinstance(failure, Unreachable) or not EPILOGUE.add(str(failure), constants.COLOR_ERROR):
                self._display.display(str(failure), color=constants.COLOR_ERROR)
            # Ansible prints this as JSON, in which several lines are unreadable.
            summary = textwrap.shorten(str(failure), 200)
            return {"changed": self.has_changed, "failed": True, "msg": summary}
        finally:
            for remote in list(self._remotes.values()):
                remote._connection.close()
        return {"changed": self.has_changed}

    def say(self, text: str) -> None:
        self._display.display(text)

    def say_last(self, text: str) -> None:
        if not EPILOGUE.add(text, None):
            self.say(text)

    def option(self, name: str, default: Any = None) -> Any:
        return self._templar.template(self._variables[name]) if name in self._variables else default

    def host_option(self, host: str, name: str, default: Any = None) -> Any:
        if name in self._task.play.vars:
            return self.option(name)
        all_hosts = self._variables["hostvars"]
        if host not in all_hosts:
            # A member that leaves is no longer listed, but group_vars and host_vars still say how to reach it.
            all_hosts._inventory.add_group("oxkeeper")
            all_hosts._inventory.add_host(host, "oxkeeper")
        return all_hosts[host].get(name, default)

    def is_literal(self, host: str, name: str) -> bool:
        value = self._variables["hostvars"].raw_get(host).get(name)
        return isinstance(value, (str, int)) and "{" not in str(value)

    def execute(self, host: str, script: str, data: bytes, *, prints_secrets: bool = False) -> Output:
        # A connection object runs one command at a time, and another thread asks what that command is waiting for.
        key = (host, threading.get_ident() == self._thread)
        try:
            if key not in self._remotes:
                self._remotes[key] = self._connect(host)
            remote = self._remotes[key]
            remote._play_context.no_log = prints_secrets
            # `sudo -i` and csh would change a command that has newlines or variables.
            command = "/bin/sh -c " + shlex.quote(f'eval "`echo {b64encode(script.encode()).decode()} | base64 --decode`"')
            if self._can_pipe(host, remote._connection):
                result = remote._low_level_execute_command(command, in_data=data)
            else:
                result = remote._execute_with_file(command, data)
        except AnsibleError as error:
            raise Unreachable(f"{host}: {error}".strip()) from None
        return Output(result["rc"], result["stdout"], result["stderr"])

    def _can_pipe(self, host: str, connection: Any) -> bool:
        """A pipe is the default, because it keeps keys out of temporary files. It rules out a terminal."""
        wanted = self.host_option(host, "ansible_ssh_pipelining", self.host_option(host, "ansible_pipelining", True))
        become = connection.become
        needs_terminal = become is not None and (become.name == "su" or become.require_tty)
        return is_true(wanted) and connection.has_pipelining and not needs_terminal

    def _execute_with_file(self, command: str, data: bytes) -> Any:
        path = self._make_tmp_path() + "input"
        try:
            with tempfile.NamedTemporaryFile() as file:
                file.write(data)
                file.flush()
                self._transfer_file(file.name, path)
            quoted = shlex.quote(path)
            return self._low_level_execute_command(f"(rm {quoted} && {command}) < {quoted}")
        finally:
            self._remove_tmp_path(self._connection._shell.tmpdir, force=True)

    def _connect(self, host: str) -> ActionModule:
        """Sets up the connection and become plugins as Ansible does for a task on that host."""
        names = [name for group in constants.MAGIC_VARIABLE_MAPPING.values() for name in group]
        variables = {"inventory_hostname": host, "ansible_host": host, **self._host_options(host, names)}
        context = PlayContext().set_task_and_variable_override(self._task, variables, self._templar)
        # The task's own connection is that of the control node.
        transport = variables.get("ansible_connection", CLIARGS["connection"])
        context.connection = "ssh" if transport == "smart" else transport
        connection = connection_loader.get(context.connection, context, new_stdin=None, ansible_playbook_pid=str(os.getppid()))
        if connection is None:
            raise AnsibleError(f"there is no connection plugin {transport}")
        plugins = {"connection": connection, "shell": connection._shell}
        if is_true(variables.get("ansible_become", self._task.become)):
            method = variables.get("ansible_become_method", self._task.become_method)
            plugins["become"] = become_loader.get(method)
            if plugins["become"] is None:
                raise AnsibleError(f"there is no become plugin {method}")
            connection.set_become_plugin(plugins["become"])
        keywords = {**self._task.dump_attrs(), "timeout": context.timeout}
        del keywords["retries"]
        for name in ("password", "become_pass"):
            if getattr(self._play_context, name):
                keywords[name] = getattr(self._play_context, name)
        context.update_vars(variables)
        for kind, plugin in plugins.items():
            own = self._host_options(host, constants.config.get_plugin_vars(kind, plugin._load_name))
            plugin.set_options(task_keys=keywords, var_options={**variables, **own})
        return ActionModule(self._task, connection, context, self._loader, self._templar, self._shared_loader_obj)

    def _host_options(self, host: str, names: list[str]) -> dict[str, Any]:
        return {name: value for name in names if (value := self.host_option(host, name)) is not None}
