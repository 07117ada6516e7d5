# SPDX-License-Identifier: GPL-3.0-or-later
"""Tests what is displayed for a task, using the real ansible-playbook with local connections."""

import json
import math
import os
import shutil
import subprocess
import sys
from pathlib import Path

import pytest
import scripted_nodes

COLLECTION = Path(__file__).resolve().parents[2]
REASONS = ["[guests] pve2 has guests: 100", '[quorum] 1 of 2 votes: see "corosync-quorumtool -s"']
REFUSAL = {
    "failed": True,
    "msg": "pve2 cannot be removed:\n- " + "\n- ".join(REASONS),
    "faults": REASONS,
    "refusals": REASONS,
    "checks": [{"finding": reason} for reason in REASONS],
}
SHOWN = f"FAILED! => \n  pve2 cannot be removed:\n    - {REASONS[0]}\n    - {REASONS[1]}\n"
REFUSE = {"sddc.pve.pve_echo": REFUSAL}
# A fake module that returns its arguments as its result.
ECHO = """
from ansible_collections.sddc.pve.plugins.plugin_utils._binary import BinaryAction

class ActionModule(BinaryAction):
    def _run_module(self, task_vars):
        return dict(self._task.args)
"""
# Third-party callbacks: human-readable, machine-readable, of an unknown format, and non-stdout.
CALLBACK = """
import json
from ansible.plugins.callback import CallbackBase

class CallbackModule(CallbackBase):
    CALLBACK_VERSION, CALLBACK_TYPE, CALLBACK_NAME = 2.0, {kind!r}, {name!r}
    CALLBACK_NEEDS_ENABLED = True

    def v2_runner_on_ok(self, result, ignore_errors=False):
        print(json.dumps({{key: result.result.get(key) for key in ("shown", "msg")}}))

    v2_runner_on_failed = v2_runner_on_ok
"""
PRETTY = """
DOCUMENTATION = "{name: pretty, type: stdout, extends_documentation_fragment: [default_callback]}"
from ansible.plugins.callback.default import CallbackModule as Default

class CallbackModule(Default):
    CALLBACK_NAME = "pretty"
"""
LINES = "The cluster is well.\n  Members: {{ '{' }}{ pve1 }}"
PRINTED = "The cluster is well.\n  Members: {{ pve1 }}\n"
SHOW = {"sddc.pve.pve_echo": {"msg": "well", "shown": LINES, "warnings": ["mind the gap"]}}
LARGE_FAILURE = {
    "sddc.pve.pve_echo": {"failed": True, "msg": "not ready", "checks": "{{ ['bul' ~ 'ky'] * 99 }}"}
}


@pytest.fixture
def screen(tmp_path):
    """Run tasks as one of the collection's playbooks, with Ansible's defaults, and return the output."""
    collection = tmp_path / "ansible_collections/sddc/pve"
    # In a checkout, the playbooks directory is next to the collection instead of inside it.
    callbacks = next(
        COLLECTION.glob("playbooks/callback_plugins"), COLLECTION.parent / "playbooks/callback_plugins"
    )
    shutil.copytree(callbacks, collection / "playbooks/callback_plugins")
    shutil.copytree(COLLECTION / "plugins/callback", collection / "plugins/callback")
    shutil.copytree(
        COLLECTION / "plugins/plugin_utils",
        collection / "plugins/plugin_utils",
        ignore=shutil.ignore_patterns("_bin"),
    )
    (collection / "plugins/callback/pretty.py").write_text(PRETTY)
    for name, kind in {"json": "stdout", "strange": "stdout", "archive": "aggregate"}.items():
        (collection / f"plugins/callback/{name}.py").write_text(CALLBACK.format(name=name, kind=kind))
    (collection / "plugins/action").mkdir()
    (collection / "plugins/action/pve_echo.py").write_text(ECHO)
    (collection / "roles/refuse/tasks").mkdir(parents=True)
    (collection / "roles/refuse/tasks/main.yml").write_text(json.dumps([{**REFUSE, "failed_when": True}]))

    def run(tasks, *arguments, hosts="pve1,", playbook="sddc.pve.test", stream=None, **settings):
        plays = json.dumps([{"hosts": "all", "gather_facts": False, "tasks": tasks}])
        for path in (collection / "playbooks/test.yml", tmp_path / "own.yml"):
            path.write_text(plays)
        environment = {"PATH": os.environ["PATH"], "HOME": str(tmp_path), "LC_ALL": "C.UTF-8"}
        settings["collections_path"] = str(tmp_path)
        environment |= {f"ANSIBLE_{name.upper()}": value for name, value in settings.items()}
        command = [
            sys.executable,
            "-m",
            "ansible",
            "playbook",
            "-i",
            hosts,
            "-c",
            "local",
            playbook,
            *arguments,
        ]
        if playbook == "runner":
            command = [sys.executable, "-m", "ansible_runner", "run", ".", "-p", str(tmp_path / "own.yml")]
            command += [f"--cmdline=-i {hosts} -c local"]
            environment["PATH"] = f"{Path(sys.executable).parent}:{environment['PATH']}"
        process = subprocess.run(
            command,
            env=environment,
            cwd=tmp_path,
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.PIPE if stream else subprocess.STDOUT,
            text=True,
            check=False,
        )
        if stream:
            return getattr(process, stream)
        assert "PLAY RECAP" in process.stdout, process.stdout
        return process.stdout

    return run


@pytest.mark.parametrize(
    "settings",
    [
        {},
        {"callback_result_format": "yaml", "display_skipped_hosts": "false"},
        {"playbook": "own.yml", "stdout_callback": "sddc.pve.default"},
    ],
)
def test_each_reason_is_displayed_once_below_the_headline(screen, settings):
    role = {"ansible.builtin.import_role": {"name": "sddc.pve.refuse"}}
    output = screen([role], hosts="pve1,pve2", forks="1", **settings)
    assert f"fatal: [pve1]: {SHOWN}fatal: [pve2]: FAILED! => the same as pve1\n" in output
    assert output.count("has guests") == 1, output


@pytest.mark.parametrize(
    "command",
    [
        '"wipefs --all /dev/sdb && dd if=/dev/zero of=/dev/sdb bs=1M count=200"',
        "sddc.pve.remove -e pve_remove=pve3 -e pve_remove_force=true",
    ],
)
def test_command_in_a_long_sentence_stays_on_one_line(screen, command):
    lines = [f"{'word ' * count}{command} on the node" for count in range(40, 65)]
    output = screen([{"sddc.pve.pve_echo": {"failed": True, "msg": "\n".join(lines)}}])
    assert output.count(command) == len(lines), output
    assert max(map(len, output.splitlines())) <= 300


def test_register_and_rescue_get_every_field(screen):
    conditions = [
        f"{result}.{field} == expected.{field}"
        for result in ("registered", "ansible_failed_result")
        for field in REFUSAL
    ]
    check = {"ansible.builtin.assert": {"that": conditions}, "vars": {"expected": REFUSAL}}
    output = screen([{"block": [{**REFUSE, "register": "registered"}], "rescue": [check]}])
    assert SHOWN in output
    assert "All assertions passed" in output


def test_role_and_loop_messages_are_displayed_once_and_fit_three_lines(screen):
    command = 'run "systemctl reset-failed corosync; systemctl restart corosync"'
    long_message = f"pve1 has no quorum; {command}; " + "word " * 100
    tasks = [
        {"ansible.builtin.fail": {"msg": long_message}},
        {"ansible.builtin.assert": {"that": "false", "fail_msg": ["no disk", "name one"]}},
        {**REFUSE, "loop": ["a"]},
    ]
    output = screen([{"block": tasks, "ignore_errors": True}])
    assert f"=> \n  pve1 has no quorum;\n    {command};\n    word " in output
    assert "=> \n  no disk\n    name one\n" in output
    assert [output.count(text) for text in ("no quorum", "word", "no disk", "has guests")] == [1, 100, 1, 1]
    assert max(math.ceil(len(line) / 100) for line in output.splitlines()) == 3
    assert "[ERROR]" not in output


def test_fields_are_kept_if_the_message_is_insufficient_and_no_log_is_respected(screen):
    tasks = [
        {"sddc.pve.pve_echo": {"failed": True, "msg": "crashed", "module_stderr": "{{ 'bus' }} error"}},
        {"sddc.pve.pve_echo": {"msg": "done", "ok": False}, "failed_when": True},
        {"ansible.builtin.assert": {"that": "1 == 2"}},
        {"ansible.builtin.fail": {"msg": "{{ 'sec' }}ret"}, "no_log": True},
    ]
    output = screen([{"block": tasks, "ignore_errors": True}])
    for field in ('"module_stderr": "bus error"', '"ok": false', '"assertion": "1 == 2"', '"censored": '):
        assert field in output


@pytest.mark.parametrize(
    ("arguments", "settings"),
    [
        (["-v"], {}),
        ([], {"callback_result_format": "json"}),
        ([], {"stdout_callback": "ansible.builtin.default"}),
    ],
)
def test_fields_are_displayed_on_request(screen, arguments, settings):
    line = next(line for line in screen([REFUSE], *arguments, **settings).splitlines() if "FAILED!" in line)
    assert json.loads(line.partition("=> ")[2])["refusals"] == REASONS


@pytest.mark.parametrize("callback", ["ansible.builtin.default", "minimal", "oneline", "sddc.pve.pretty"])
def test_shown_text_is_printed_verbatim_by_every_human_readable_callback(screen, callback):
    failure = {"sddc.pve.pve_echo": {"failed": True, "msg": "see above", "shown": "{{ 'the' }} reason"}}
    output = screen([SHOW, failure], stream="stdout", stdout_callback=callback)
    assert PRINTED in output
    assert ("\nthe reason\n" in output, output.count("the reason")) == (True, 1)


def test_shown_text_appears_in_the_output_and_events_of_ansible_runner(screen, tmp_path):
    pytest.importorskip("ansible_runner")
    screen([SHOW], playbook="runner")
    [job] = (tmp_path / "artifacts").iterdir()
    events = "\n".join(json.loads(path.read_text())["stdout"] for path in job.glob("job_events/*.json"))
    for text in ((job / "stdout").read_text(), events):
        assert "  Members: {{ pve1 }}" in text
        assert "mind the gap" in text


@pytest.mark.parametrize(("callback", "uses_stderr"), [("json", False), ("strange", True)])
def test_machine_readable_output_stays_valid_and_contains_the_shown_text(screen, callback, uses_stderr):
    failure = {"sddc.pve.pve_echo": {"failed": True, "msg": "see above", "shown": "the reason"}}
    output = screen([SHOW, failure], stream="stdout", stdout_callback=f"sddc.pve.{callback}")
    succeeded, failed = map(json.loads, output.splitlines())
    assert (succeeded["shown"], failed["msg"]) == (PRINTED.rstrip(), "the reason")
    assert (PRINTED in screen([SHOW], stream="stderr", stdout_callback=f"sddc.pve.{callback}")) == uses_stderr


def test_large_fields_are_dropped_only_if_nothing_can_read_them(screen):
    def assert_has_checks(result):
        return {"ansible.builtin.assert": {"that": f"{result}.checks | length == 99"}}

    tasks = [
        {**LARGE_FAILURE, "ignore_errors": True},
        {**LARGE_FAILURE, "ignore_errors": True, "register": "registered"},
        assert_has_checks("registered"),
        {"block": [{"block": [LARGE_FAILURE]}], "rescue": [assert_has_checks("ansible_failed_result")]},
    ]
    output = screen(tasks, playbook="own.yml")
    first = next(line for line in output.splitlines() if "FAILED!" in line)
    assert json.loads(first.partition("=> ")[2]) == {
        "changed": False,
        "msg": "not ready",
        "not_shown": "checks: run with -v, or register the result",
    }
    assert output.count("All assertions passed") == 2


@pytest.mark.parametrize("settings", [{}, {"callback_result_format": "yaml"}])
def test_large_fields_that_the_play_reads_are_complete_but_not_printed(screen, settings):
    # A node's text must not be evaluated as a template.
    checks = "[{'finding': 'bul' ~ 'ky {' ~ '{ 1 }} ü', 'about': none, 'count': 1}] * 99"
    failure = {"failed": True, "msg": "not ready", "checks": f"{{{{ {checks} }}}}"}
    tolerated = {"sddc.pve.pve_echo": failure, "ignore_errors": True}

    def assert_complete(result):
        return {"ansible.builtin.assert": {"that": f"{result}.checks == {checks}"}}

    tasks = [
        {**tolerated, "register": "plain", "changed_when": False},
        assert_complete("plain"),
        assert_complete("(['pve1'] | map('extract', hostvars, 'plain') | to_json | from_json)[0]"),
        {**tolerated, "sddc.pve.pve_echo": {**failure, "shown": "the reason"}, "register": "with_text"},
        assert_complete("with_text"),
        {"block": [{"sddc.pve.pve_echo": failure}], "rescue": [assert_complete("ansible_failed_result")]},
    ]
    output = screen(tasks, playbook="own.yml", **settings)
    assert output.count("All assertions passed") == 4, output
    assert "bulky" not in output
    assert output.count("99 entries: run with -v") == 3


def test_conditions_of_a_task_read_its_large_fields(screen):
    task = {**LARGE_FAILURE, "register": "own", "ignore_errors": True}
    is_complete = "own.checks | length == 99"
    tasks = [
        {**task, "failed_when": f"not ({is_complete})"},
        {**task, "changed_when": is_complete},
        {**task, "until": is_complete, "delay": 0},
        {**task, "loop": [1, 2], "when": f"item == 1 or {is_complete}"},
    ]
    output = screen(tasks, playbook="own.yml")
    assert ("RETRYING" in output, "(item=2) => {" in output) == (False, True), output
    assert "changed=1 " in output
    assert "ignored=3" in output


@pytest.mark.parametrize(
    ("arguments", "settings"),
    [(["-v"], {}), ([], {"callback_result_format": "json"}), ([], {"callbacks_enabled": "sddc.pve.archive"})],
)
def test_large_fields_are_kept_on_request_and_for_other_callbacks(screen, arguments, settings):
    tasks = [{**LARGE_FAILURE, "ignore_errors": True}, {**LARGE_FAILURE, "register": "registered"}]
    assert screen(tasks, *arguments, playbook="own.yml", **settings).count('"bulky"') == 2 * 99


def test_step_of_a_role_receives_the_large_fields_of_a_failure(tmp_path):
    checks = [{"finding": "bulky"}] * 99
    tasks = [
        {"sddc.pve.pve_preflight": {}, "register": "checked", "ignore_errors": True},
        {"sddc.pve.pve_site": {"step": "evaluate_checks", "results_from": ["checked"]}},
    ]
    plays = [{"hosts": "pve1", "gather_facts": False, "tasks": tasks}]
    (scripted_nodes.install(tmp_path) / "playbooks/test.yml").write_text(json.dumps(plays))
    results = {"pve_preflight": {"failed": True, "checks": checks}}
    run = scripted_nodes.run(tmp_path, "test", results, STDOUT_CALLBACK="ansible.builtin.default")
    assert "bulky" not in run.output
    [received] = run.arguments("pve_site", "results")
    assert json.loads(received["pve1"])["checks"] == checks
