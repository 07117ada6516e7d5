# SPDX-License-Identifier: GPL-3.0-or-later
"""One test for each private interface of ansible-core in use, with ansible-core's real objects."""

import json
import re
from pathlib import Path

import pytest
from ansible import constants
from ansible.errors import AnsibleActionFail
from ansible.inventory.manager import InventoryManager
from ansible.parsing.dataloader import DataLoader
from ansible.playbook.block import Block
from ansible.playbook.play import Play
from ansible.playbook.play_context import PlayContext
from ansible.playbook.task import Task
from ansible.plugins.action import ActionBase
from ansible.plugins.loader import become_loader, callback_loader, connection_loader
from ansible.template import Templar, trust_as_template
from ansible.vars.hostvars import HostVars
from ansible.vars.manager import VariableManager
from ansible_collections.sddc.pve.plugins.plugin_utils import _ansible_internals as internals

# The methods of `ActionBase` through which any action plugin runs a module or a command.
PLUGIN_METHODS = {"_execute_module", "_low_level_execute_command"}


class Runner(internals.ModuleRunner):
    def run(self, tmp=None, task_vars=None):
        raise NotImplementedError

    def binary_to_upload(self):
        return self.binary

    def add_arguments(self, arguments, task_vars):
        arguments["added"] = task_vars["value"]


@pytest.fixture
def ssh():
    connection = connection_loader.get("ssh", PlayContext())
    connection.set_options()
    return connection


@pytest.fixture
def runner(ssh):
    task = Task()
    task.action, task.args, task.check_mode = "pve_x", {"given": 1}, True
    return Runner(task, ssh, PlayContext(), DataLoader(), Templar(DataLoader()), None)


def test_task_uuid():
    task = Task()
    assert internals.task_id(task) == internals.task_id(task.copy()) != internals.task_id(Task())


def test_task_parent():
    outer = Block()
    inner = Block(parent_block=outer)
    assert list(internals.enclosing_blocks(Task(block=inner))) == [inner, outer]


def test_task_register():
    task = Task()
    task.register = "result"
    task.validate()
    assert not internals.has_register_projection(task)
    task.register = {"found": "_task.result.checks"}
    assert internals.has_register_projection(task)


def test_plugin_load_name():
    name = internals.configuration_name(callback_loader.get("default", class_only=True))
    assert constants.config.get_configuration_definition("result_format", "callback", name)


def test_hostvars_raw_get():
    loader = DataLoader()
    inventory = InventoryManager(loader, sources="a,")
    inventory.get_host("a").set_variable("sum", trust_as_template("{{ 1 + 1 }}"))
    hostvars = HostVars(inventory, VariableManager(loader, inventory), loader)
    assert hostvars["a"]["sum"] == 2
    assert internals.untemplated_variables(hostvars, "a")["sum"] == "{{ 1 + 1 }}"


@pytest.mark.parametrize(
    ("arguments", "is_forced"),
    [("-tt", True), ("-o RequestTTY=force", True), ("-o RequestTTY=no", False), ("-C", False)],
)
def test_connection_is_tty_requested(ssh, arguments, is_forced):
    ssh.set_option("ssh_extra_args", arguments)
    assert internals.has_forced_tty(ssh) == is_forced


def test_connection_shell(ssh):
    assert internals.has_posix_shell(ssh)


def test_inventory_of_the_variable_manager_and_resolve_option_variables():
    loader = DataLoader()
    inventory = InventoryManager(loader, "own,excluded,")
    inventory.subset("own")
    inventory.get_host("excluded").set_variable("ansible_host", trust_as_template("{{ address }}"))
    manager = VariableManager(loader, inventory)
    play = Play.load(
        {"hosts": "all", "remote_user": "ops", "vars": {"address": "192.0.2.2"}}, manager, loader
    )
    task = Task(block=Block(play=play))
    task._variable_manager, task._loader, task._ds = manager, loader, {"connection": "ssh"}
    assert internals.hosts_of_play(task) == ["own", "excluded"]
    with internals.connection_to(task, "excluded", "secret") as connection:
        options = [connection.get_option(name) for name in ("host", "remote_user", "password")]
    assert options == ["192.0.2.2", "ops", "secret"]


def test_error_omit_exception_key():
    assert not AnsibleActionFail("failed").omit_exception_key
    assert internals.DisplayedError("failed").omit_exception_key


def test_update_module_args_and_get_module_encoder(runner):
    arguments = json.loads(runner.encoded_arguments({"value": 2}))
    assert (arguments["given"], arguments["added"], arguments["_ansible_check_mode"]) == (1, 2, True)


def test_compute_environment_string(runner):
    runner._task.environment = [{"WORD": "two words"}]
    assert runner.environment_prefix() == "WORD='two words'"


@pytest.mark.parametrize(("user", "is_unprivileged"), [("root", False), ("alice", False), ("bob", True)])
def test_is_become_unprivileged(runner, ssh, user, is_unprivileged):
    ssh.set_option("remote_user", "alice")
    ssh.set_become_plugin(become_loader.get("sudo"))
    ssh.become.set_options(direct={"become_user": user})
    assert runner.becomes_unprivileged() == is_unprivileged


def test_parse_returned_data_and_remove_internal_keys(runner):
    output = json.dumps({"ansible_facts": {"kept": 1, "discovered_interpreter_python": "/bin/false"}})
    result = runner.parsed_result({"rc": 0, "stdout": f"noise\n{output}", "stderr": ""})
    assert result["ansible_facts"] == {"kept": 1}


def test_configure_module_and_shared_loader_obj(runner, tmp_path):
    runner.binary = tmp_path / "pve"
    runner.binary.write_bytes(b"\x7fELF\0")
    module, path = runner._configure_module("pve_x", {}, {})
    assert (module.module_style, path) == ("binary", str(runner.binary))


def test_no_other_file_uses_a_private_interface():
    own_file = Path(internals.__file__)
    source = "".join(path.read_text() for path in own_file.parents[1].glob("*/*.py") if path != own_file)
    # ruff finds the private members of all objects other than `self`.
    assert "SLF001" not in source
    assert set(re.findall(r"(?:self\.|def )(_[a-z]\w*)", source)) & set(dir(ActionBase)) == PLUGIN_METHODS
