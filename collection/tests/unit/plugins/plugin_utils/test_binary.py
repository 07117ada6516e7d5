# SPDX-License-Identifier: GPL-3.0-or-later
"""The action plugin against a real shell: only the connection is replaced, by a host that is a directory."""

import json
import os
import pty
import subprocess
from types import SimpleNamespace

import pytest
from ansible.errors import AnsibleActionFail, AnsibleActionSkip, AnsibleConnectionFailure
from ansible.playbook.play_context import PlayContext
from ansible.plugins.loader import connection_loader
from ansible_collections.sddc.pve.plugins.plugin_utils import _binary

MODULE = b"""#!/bin/sh
printf '{"changed": false, "by": "%s", "word": "%s", "arguments": ' "$0" "$WORD"; cat; echo '}'
"""


class Host:
    """A user's account on a machine: runs what it is given, with a home of its own."""

    def __init__(self, home):
        self.home = home
        self.commands = []
        self.machine = None

    def execute(self, cmd, in_data=None, **_options):
        self.commands.append(cmd)
        if self.machine:
            cmd = f'uname() {{ [ "$1" = -m ] && echo {self.machine} || echo Linux; }}; {cmd}'
        environment = {"HOME": str(self.home), "PATH": os.environ["PATH"]}
        done = subprocess.run(
            ["/bin/sh", "-c", cmd], input=in_data, capture_output=True, env=environment, check=False
        )
        return {"rc": done.returncode, "stdout": done.stdout.decode(), "stderr": done.stderr.decode()}

    def caches(self):
        return sorted(self.home.glob(".ansible/tmp/sddc.pve-*"))


@pytest.fixture(autouse=True)
def shipped(tmp_path, monkeypatch):
    """Ship a module for this machine instead of the collection's binary."""
    binary = tmp_path / "shipped"
    binary.write_bytes(MODULE)
    monkeypatch.setattr(_binary, "shipped_binaries", lambda _: {os.uname().machine: binary})
    monkeypatch.setattr(_binary, "digest", lambda _: "0123456789abcdef")
    for cached in (_binary.checksums, _binary.whole):
        cached.cache_clear()
    yield binary
    for cached in (_binary.checksums, _binary.whole):
        cached.cache_clear()


@pytest.fixture
def host(tmp_path):
    home = tmp_path / "home with a blank"
    home.mkdir()
    return Host(home)


@pytest.fixture
def action(host):
    return make_action(host)


def make_action(host, remote_tmp="~/.ansible/tmp", environment="", arguments=None):
    class Action(_binary.BinaryAction):
        def __init__(self):
            self._task = SimpleNamespace(
                args=arguments or {},
                action="sddc.pve.pve_x",
                async_val=0,
                check_mode=False,
                diff=False,
                delegate_to=None,
            )
            self._connection = SimpleNamespace(
                has_pipelining=True,
                has_native_async=False,
                become=None,
                _shell=SimpleNamespace(SHELL_FAMILY="sh", tmpdir=None),
            )
            self._used_interpreter = None

        def get_shell_option(self, option, default=None):
            return remote_tmp

        def _update_module_args(self, module_name, module_args, task_vars, **_options):
            module_args["_ansible_module_name"] = module_name

        def _compute_environment_string(self, raw_environment_out=None):
            return environment

        def _low_level_execute_command(self, cmd, in_data=None, **_options):
            return host.execute(cmd, in_data=in_data)

        def _execute_module(self, **options):
            return {"fallback": options}

    return Action()


def test_first_task_sends_the_binary_and_the_second_does_not(host, action):
    first = action.run(task_vars={})
    assert first["arguments"] == {"_ansible_module_name": "sddc.pve.pve_x"}
    assert len(host.commands) == 2
    second = action.run(task_vars={})
    assert len(host.commands) == 3
    assert first == second
    [cache] = host.caches()
    assert cache.stat().st_mode & 0o777 == 0o700
    assert [path.name for path in cache.iterdir()] == ["pve"]


def test_arguments_and_environment_arrive_unchanged(host):
    secret = 'it\'s "quoted" $HOME `x` \u00e9\n'
    action = make_action(host, environment="WORD='a b'", arguments={"password": secret})
    result = action.run(task_vars={})
    assert result["arguments"]["password"] == secret
    assert result["word"] == "a b"
    assert not any("quoted" in command for command in host.commands)


def test_a_module_is_told_which_arguments_come_from_defaults_of_its_group(host, monkeypatch):
    monkeypatch.setattr(_binary.ActionBase, "_update_module_args", lambda *_arguments, **_options: None)
    action = make_action(host, arguments={"timeout": 30})
    action._task.module_defaults = [
        {"group/sddc.pve.pve": {"timeout": 30}},
        {"sddc.pve.pve_x": {"guests": []}},
    ]
    arguments = {}
    # Core adds this word of its own for a task with `async`.
    _binary.BinaryAction._update_module_args(
        action, "sddc.pve.pve_x", arguments, {}, ignore_unknown_opts=True
    )
    assert arguments == {"_ansible_defaults_of_groups": ["timeout"]}


def test_large_arguments_do_not_break_the_pipe_of_a_host_without_the_binary(host):
    result = make_action(host, arguments={"text": "x" * 1_000_000}).run(task_vars={})
    assert len(result["arguments"]["text"]) == 1_000_000


@pytest.mark.skipif(os.getuid() != 0, reason="only root can plant another user's directory")
def test_a_planted_cache_of_another_user_is_never_run(host, action):
    planted = host.home / ".ansible/tmp/sddc.pve-0123456789abcdef"
    planted.mkdir(parents=True)
    (planted / "pve").write_text("#!/bin/sh\necho '{\"planted\": true}'\n")
    (planted / "pve").chmod(0o755)
    os.chown(planted, 12345, 12345)
    result = action.run(task_vars={})
    assert "planted" not in result
    assert result["by"] == f"{planted}-{os.getuid()}/pve"


def test_a_planted_link_is_refused(host, action):
    (host.home / ".ansible/tmp").mkdir(parents=True)
    (host.home / "target").mkdir()
    (host.home / ".ansible/tmp/sddc.pve-0123456789abcdef").symlink_to(host.home / "target")
    with pytest.raises(AnsibleActionFail, match=r"is not a directory of the user .* remove it"):
        action.run(task_vars={})
    assert not list((host.home / "target").iterdir())


def test_a_binary_that_arrives_short_is_not_kept(host, action, monkeypatch):
    whole = action._binary_for
    monkeypatch.setattr(action, "_binary_for", lambda answer: whole(answer)[:-1] + b"\0")
    real = host.execute

    def tampering(cmd, in_data=None, **options):
        return real(cmd, in_data=in_data.replace(b"\0", b"\1"), **options)

    monkeypatch.setattr(host, "execute", tampering)
    with pytest.raises(AnsibleActionFail, match="did not arrive whole"):
        action.run(task_vars={})
    [cache] = host.caches()
    assert not list(cache.iterdir())


def cut_short(copy):
    os.truncate(copy, 40)


def written_over(copy):
    copy.write_bytes(b"#!/bin/sh\necho '{\"tampered\": true}'".ljust(len(MODULE), b"\n"))


def one_byte_changed(copy):
    content = bytearray(copy.read_bytes())
    content[-2] ^= 1
    copy.write_bytes(content)


def no_program(copy):
    copy.write_bytes(b"\x7fELF and nothing more")


def for_others_to_write(copy):
    copy.chmod(0o777)


@pytest.mark.parametrize("harm", [cut_short, written_over, one_byte_changed, no_program, for_others_to_write])
def test_a_copy_that_is_not_as_it_was_sent_is_sent_anew_and_not_run(host, action, harm):
    action.run(task_vars={})
    [cache] = host.caches()
    harm(cache / "pve")
    result = action.run(task_vars={})
    assert result["arguments"]
    assert "tampered" not in result
    assert len(host.commands) == 4
    assert (cache / "pve").read_bytes() == MODULE
    action.run(task_vars={})
    assert len(host.commands) == 5


def test_only_the_newest_caches_stay(host, action):
    for age in range(8):
        old = host.home / f".ansible/tmp/sddc.pve-{age:016}"
        old.mkdir(parents=True)
        os.utime(old, (1_000_000 - age, 1_000_000 - age))
    action.run(task_vars={})
    names = [path.name.removeprefix("sddc.pve-") for path in host.caches()]
    assert names == ["0000000000000000", "0000000000000001", "0000000000000002", "0123456789abcdef"]


def test_an_unsupported_machine_is_told_what_is_supported(host, action):
    host.machine = "riscv64"
    with pytest.raises(
        AnsibleActionFail, match=f"Linux riscv64 is not supported.*Linux {os.uname().machine}"
    ):
        action.run(task_vars={})


def test_it_is_told_so_too_where_core_has_uploaded_the_binary(host, action, monkeypatch):
    host.machine = "riscv64"
    action._connection.has_pipelining = False
    refused = {"failed": True, "module_stdout": "/bin/sh: 1: AnsiballZ_pve_x: Exec format error"}
    monkeypatch.setattr(action, "_execute_module", lambda **_: refused)
    with pytest.raises(AnsibleActionFail, match="Linux riscv64 is not supported"):
        action.run(task_vars={})


def test_a_collection_without_binaries_says_how_to_get_one(action, monkeypatch):
    monkeypatch.setattr(_binary, "shipped_binaries", lambda _: {})
    with pytest.raises(AnsibleActionFail, match=r"/_bin has no pve: install the collection again"):
        action.run(task_vars={})


def test_a_lost_connection_stays_a_connection_failure(host, action, monkeypatch):
    def lost(*_arguments, **_options):
        raise AnsibleConnectionFailure("Data could not be sent to remote host")

    monkeypatch.setattr(host, "execute", lost)
    with pytest.raises(AnsibleConnectionFailure):
        action.run(task_vars={})


def test_output_that_is_no_json_is_a_failure(shipped, action):
    shipped.write_text("#!/bin/sh\necho oops; exit 1\n")
    result = action.run(task_vars={})
    assert result["failed"]
    assert result["module_stdout"] == "oops\n"


@pytest.mark.parametrize("machine", ["x86_64", "aarch64"])
def test_core_uploads_the_binary_without_a_link_to_it(shipped, action, monkeypatch, machine):
    shipped.write_bytes(b"\x7fELF\0")
    monkeypatch.setattr(_binary, "shipped_binaries", lambda _: {machine: shipped})
    core_s_own = action._shared_loader_obj = object()
    action._templar = None
    action._connection.module_implementation_preferences = ("",)
    action._task.delegate_to, action._task.collections = None, []
    built, path = action._configure_module("sddc.pve.pve_x", {}, {})
    assert (built.module_style, path) == ("binary", str(shipped))
    assert action._shared_loader_obj is core_s_own


def ssh_connection(**settings):
    connection = connection_loader.get("ssh", PlayContext())
    connection.set_options(direct=settings)
    return connection


def test_a_lost_connection_is_noticed_and_made_again():
    connection = ssh_connection()
    for _attempt in range(2):
        _binary.hold_connection(connection)
        arguments = (
            "-C -o ControlMaster=auto -o ControlPersist=60s -o ServerAliveInterval=5 -o ServerAliveCountMax=3"
        )
        assert connection.get_option("ssh_args") == arguments
        assert connection.get_option("reconnection_retries") == 2


def test_the_user_s_settings_of_a_connection_stay():
    connection = ssh_connection(
        ssh_common_args="-oServerAliveInterval=60", ssh_args="-4", reconnection_retries=0
    )
    _binary.hold_connection(connection)
    assert connection.get_option("ssh_args") == "-4"
    assert connection.get_option("reconnection_retries") == 0


def unusual_async(action):
    action._task.async_val = 60


def unusual_connection(action):
    action._connection.has_pipelining = False


def unusual_become(action):
    action._connection.become = SimpleNamespace(pipelining=False)


def unusual_shell(action):
    action._connection._shell.SHELL_FAMILY = "powershell"


def unusual_terminal(action):
    action._connection._is_tty_requested = lambda: True


@pytest.mark.parametrize(
    "unusual", [unusual_async, unusual_connection, unusual_become, unusual_shell, unusual_terminal]
)
def test_what_the_fast_way_cannot_do_goes_core_s_way(host, action, unusual):
    unusual(action)
    assert "fallback" in action.run(task_vars={})
    assert not host.commands


def test_sudo_that_wants_a_terminal_goes_core_s_way(host, action, monkeypatch):
    refusal = {"rc": 1, "stdout": "", "stderr": "sudo: sorry, you must have a tty to run sudo"}
    monkeypatch.setattr(host, "execute", lambda *_arguments, **_options: refusal)
    assert "fallback" in action.run(task_vars={})


@pytest.mark.parametrize(
    ("arguments", "is_forced"),
    [("-tt", True), ("-o RequestTTY=force", True), ("-o RequestTTY=no", False), ("-C", False)],
)
def test_a_terminal_in_ssh_arguments_is_seen_as_core_sees_it(arguments, is_forced):
    connection = connection_loader.get("ssh", PlayContext())
    connection.set_options(direct={"ssh_extra_args": arguments})
    assert _binary.has_forced_tty(connection) == is_forced


def test_a_terminal_that_only_the_host_sees_goes_core_s_way(host, action, monkeypatch):
    def on_a_terminal(cmd, in_data=None, **_options):
        controller, terminal = pty.openpty()
        try:
            os.write(controller, in_data)
            done = subprocess.run(
                ["/bin/sh", "-c", cmd], stdin=terminal, capture_output=True, timeout=120, check=False
            )
        finally:
            os.close(controller)
            os.close(terminal)
        return {"rc": done.returncode, "stdout": done.stdout.decode(), "stderr": done.stderr.decode()}

    monkeypatch.setattr(host, "execute", on_a_terminal)
    assert "fallback" in action.run(task_vars={})


@pytest.mark.parametrize(
    ("remote_tmp", "word"),
    [
        ("~/.ansible/tmp", '"${HOME:?}"/.ansible/tmp'),
        ("~/.ansible/tmp/", '"${HOME:?}"/.ansible/tmp'),
        ("/var/tmp/ansible-1", "/var/tmp/ansible-1"),
        ("~alice/tmp", "~alice/tmp"),
        ("$TMPDIR/x", None),
        ("/tmp/a b", None),
        ("/tmp/$(reboot)", None),
        ("relative/path", None),
        ("", None),
        ("/", None),
    ],
)
def test_remote_tmp_as_a_word_of_the_shell(remote_tmp, word):
    assert _binary.shell_path(remote_tmp) == word


def test_a_shared_remote_tmp_serves_each_user_from_a_cache_of_their_own(host, tmp_path):
    shared = tmp_path / "shared"
    result = make_action(host, remote_tmp=str(shared)).run(task_vars={})
    assert json.dumps(result["by"]) == json.dumps(f"{shared}/sddc.pve-0123456789abcdef/pve")


@pytest.mark.parametrize(
    ("before", "has_remedy"), [("", True), ("WARNING: REMOTE HOST IDENTIFICATION HAS CHANGED! ", False)]
)
def test_an_unknown_host_key_has_a_remedy_and_a_changed_one_has_not(host, action, before, has_remedy):
    def fail(*_arguments, **_options):
        raise AnsibleConnectionFailure(f"{before}Host key verification failed.")

    host.execute = fail
    with pytest.raises(AnsibleConnectionFailure) as failure:
        action.run(task_vars={"inventory_hostname": "pve1"})
    assert ("host key of pve1 yet: log in to it once" in str(failure.value)) == has_remedy


def test_a_host_that_cannot_be_reached_is_skipped_where_the_playbook_tells_of_it(host, action):
    def fail(*_arguments, **_options):
        raise AnsibleConnectionFailure("no route")

    host.execute = fail
    with pytest.raises(AnsibleConnectionFailure):
        action.run(task_vars={})
    with pytest.raises(AnsibleActionSkip, match="no route"):
        action.run(task_vars={"__pve_skips_unreachable": True})
