# SPDX-License-Identifier: GPL-3.0-or-later
"""Tests the action plugin against a real shell. Only the connection is faked: the host is a directory."""

import gzip
import json
import os
import pty
import subprocess
import tempfile
from pathlib import Path
from types import SimpleNamespace

import pytest
from ansible.errors import AnsibleActionFail, AnsibleActionSkip, AnsibleConnectionFailure
from ansible.playbook.play_context import PlayContext
from ansible.plugins.action import ActionBase
from ansible.plugins.loader import connection_loader
from ansible_collections.sddc.pve.plugins.plugin_utils import _binary

COMPRESS = gzip.compress
MODULE = b"""#!/bin/sh
printf '{"changed": false, "by": "%s", "word": "%s", "arguments": ' "$0" "$WORD"; cat; echo '}'
"""


class Host:
    """A fake user account that runs commands with its own home directory.

    With `login`, it is the account that `become` switches to.
    """

    def __init__(self, home, user=None, login=None):
        self.home = home
        self.user = user
        self.login = login
        self.commands = []
        self.machine = None

    def execute(self, cmd, in_data=None, *, sudoable=True):
        if self.login and not sudoable:
            return self.login.execute(cmd, in_data)
        self.commands.append(cmd)
        if self.machine:
            cmd = f'uname() {{ [ "$1" = -m ] && echo {self.machine} || echo Linux; }}; {cmd}'
        environment = {"HOME": str(self.home), "PATH": os.environ["PATH"]}
        process = subprocess.run(
            ["/bin/sh", "-c", cmd],
            input=in_data,
            capture_output=True,
            env=environment,
            cwd="/",
            user=self.user,
            check=False,
        )
        return {
            "rc": process.returncode,
            "stdout": process.stdout.decode(),
            "stderr": process.stderr.decode(),
        }

    def caches(self):
        return sorted(self.home.glob(".ansible/tmp/sddc.pve-*"))


@pytest.fixture(autouse=True)
def shipped(tmp_path, monkeypatch):
    """Replace the collection's binary with a shell script for the local architecture."""
    binary = tmp_path / "shipped"
    binary.write_bytes(MODULE)
    monkeypatch.setattr(_binary, "shipped_binaries", lambda _: {os.uname().machine: binary})
    monkeypatch.setattr(_binary, "digest", lambda _: "0123456789abcdef")
    for cached in (_binary.checksums, _binary.valid_stat_pattern):
        cached.cache_clear()
    yield binary
    for cached in (_binary.checksums, _binary.valid_stat_pattern):
        cached.cache_clear()


@pytest.fixture
def host(tmp_path):
    home = tmp_path / "home with a space"
    home.mkdir()
    return Host(home)


@pytest.fixture
def action(host):
    return make_action(host)


@pytest.fixture
def warnings(monkeypatch):
    displayed = []
    monkeypatch.setattr(_binary.display, "warning", displayed.append)
    return displayed


def make_action(host, remote_tmp="~/.ansible/tmp", environment="", arguments=None, system_tmp=None):
    class Action(_binary.BinaryAction):
        def __init__(self):
            self._templar = None
            self._task = SimpleNamespace(
                args=arguments or {},
                action="sddc.pve.pve_x",
                async_val=0,
                check_mode=False,
                diff=False,
                delegate_to=None,
                environment=None,
            )
            self._connection = SimpleNamespace(
                has_pipelining=True,
                has_native_async=False,
                become=None,
                _shell=SimpleNamespace(SHELL_FAMILY="sh", tmpdir=None),
            )
            self._used_interpreter = None

        def get_shell_option(self, option, default=None):
            return {"remote_tmp": remote_tmp, "system_tmpdirs": [system_tmp]}[option]

        def _update_module_args(self, module_name, module_args, task_vars, **_options):
            module_args["_ansible_module_name"] = module_name

        def _compute_environment_string(self, raw_environment_out=None):
            return environment

        def _low_level_execute_command(self, cmd, in_data=None, **options):
            return host.execute(cmd, in_data=in_data, **options)

        def _execute_module(self, **options):
            return {"fallback": options}

    return Action()


def test_binary_is_uploaded_only_for_the_first_task(host, action):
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


def test_module_is_told_which_arguments_come_from_group_defaults(host, monkeypatch):
    monkeypatch.setattr(ActionBase, "_update_module_args", lambda *_arguments, **_options: None)
    action = make_action(host, arguments={"timeout": 30})
    action._task.module_defaults = [
        {"group/sddc.pve.pve": {"timeout": 30}},
        {"sddc.pve.pve_x": {"guests": []}},
    ]
    arguments = {}
    # ansible-core adds this keyword argument for tasks that use `async`.
    _binary.BinaryAction._update_module_args(
        action, "sddc.pve.pve_x", arguments, {}, ignore_unknown_opts=True
    )
    assert arguments == {"_ansible_defaults_of_groups": ["timeout"]}


def test_large_arguments_do_not_break_the_pipe_when_the_binary_is_missing(host):
    result = make_action(host, arguments={"text": "x" * 1_000_000}).run(task_vars={})
    assert len(result["arguments"]["text"]) == 1_000_000


@pytest.mark.skipif(os.getuid() != 0, reason="only root can plant another user's directory")
def test_cache_planted_by_another_user_is_never_run(host, action):
    planted = host.home / ".ansible/tmp/sddc.pve-0123456789abcdef"
    planted.mkdir(parents=True)
    (planted / "pve").write_text("#!/bin/sh\necho '{\"planted\": true}'\n")
    (planted / "pve").chmod(0o755)
    os.chown(planted, 12345, 12345)
    result = action.run(task_vars={})
    assert "planted" not in result
    assert result["by"] == f"{planted}-{os.getuid()}/pve"


def test_planted_symlink_is_refused(host, action):
    (host.home / ".ansible/tmp").mkdir(parents=True)
    (host.home / "target").mkdir()
    (host.home / ".ansible/tmp/sddc.pve-0123456789abcdef").symlink_to(host.home / "target")
    with pytest.raises(AnsibleActionFail, match=r"is not a directory owned by .* remove it"):
        action.run(task_vars={})
    assert not list((host.home / "target").iterdir())


@pytest.mark.parametrize(
    "compress",
    [lambda data: COMPRESS(data)[:-9], lambda data: COMPRESS(data[:-1] + b"\0")],
    ids=["truncated", "different content"],
)
def test_corrupt_upload_is_not_cached(host, action, monkeypatch, compress):
    monkeypatch.setattr(gzip, "compress", lambda data, **_options: compress(data))
    with pytest.raises(AnsibleActionFail, match="is incomplete or corrupt"):
        action.run(task_vars={})
    [cache] = host.caches()
    assert not list(cache.iterdir())


def truncated(copy):
    os.truncate(copy, 40)


def overwritten(copy):
    copy.write_bytes(b"#!/bin/sh\necho '{\"tampered\": true}'".ljust(len(MODULE), b"\n"))


def one_byte_changed(copy):
    content = bytearray(copy.read_bytes())
    content[-2] ^= 1
    copy.write_bytes(content)


def not_a_program(copy):
    copy.write_bytes(b"\x7fELF and nothing more")


def world_writable(copy):
    copy.chmod(0o777)


@pytest.mark.parametrize("damage", [truncated, overwritten, one_byte_changed, not_a_program, world_writable])
def test_modified_copy_is_replaced_instead_of_run(host, action, damage):
    action.run(task_vars={})
    [cache] = host.caches()
    damage(cache / "pve")
    result = action.run(task_vars={})
    assert result["arguments"]
    assert "tampered" not in result
    assert len(host.commands) == 4
    assert (cache / "pve").read_bytes() == MODULE
    action.run(task_vars={})
    assert len(host.commands) == 5


def test_only_the_newest_caches_are_kept(host, action):
    for age in range(8):
        old = host.home / f".ansible/tmp/sddc.pve-{age:016}"
        old.mkdir(parents=True)
        os.utime(old, (1_000_000 - age, 1_000_000 - age))
    action.run(task_vars={})
    names = [path.name.removeprefix("sddc.pve-") for path in host.caches()]
    assert names == ["0000000000000000", "0000000000000001", "0000000000000002", "0123456789abcdef"]


def test_error_for_an_unsupported_architecture_lists_the_supported_ones(host, action):
    host.machine = "riscv64"
    with pytest.raises(
        AnsibleActionFail, match=f"Linux riscv64 is not supported.*Linux {os.uname().machine}"
    ):
        action.run(task_vars={})


def test_task_on_an_unsupported_controller_says_where_to_run_it(host, action):
    host.machine, action._connection.transport = "riscv64", "local"
    with pytest.raises(
        AnsibleActionFail, match=r"This task runs on the controller: use a Linux \w+ controller"
    ):
        action.run(task_vars={})
    assert host.caches() == []


def test_unsupported_architecture_is_also_reported_when_core_uploads_the_binary(host, action, monkeypatch):
    host.machine = "riscv64"
    action._connection.has_pipelining = False
    refused = {"failed": True, "module_stdout": "/bin/sh: 1: AnsiballZ_pve_x: Exec format error"}
    monkeypatch.setattr(action, "_execute_module", lambda **_: refused)
    with pytest.raises(AnsibleActionFail, match="Linux riscv64 is not supported"):
        action.run(task_vars={})


def test_missing_binary_error_suggests_reinstalling(action, monkeypatch):
    monkeypatch.setattr(_binary, "shipped_binaries", lambda _: {})
    with pytest.raises(AnsibleActionFail, match=r"pve is missing from .*/_bin: reinstall the collection"):
        action.run(task_vars={})


def test_lost_connection_is_reported_as_a_connection_failure(host, action, monkeypatch):
    def lost(*_arguments, **_options):
        raise AnsibleConnectionFailure("Data could not be sent to remote host")

    monkeypatch.setattr(host, "execute", lost)
    with pytest.raises(AnsibleConnectionFailure):
        action.run(task_vars={})


def test_output_that_is_not_json_is_a_failure(shipped, host):
    shipped.write_text("#!/bin/sh\necho oops; exit 1\n")
    result = make_action(host).run(task_vars={})
    assert result["failed"]
    assert result["module_stdout"] == "oops\n"


@pytest.mark.parametrize("machine", ["x86_64", "aarch64"])
def test_core_uploads_the_binary_without_needing_a_symlink(shipped, action, monkeypatch, machine):
    shipped.write_bytes(b"\x7fELF\0")
    monkeypatch.setattr(_binary, "shipped_binaries", lambda _: {machine: shipped})
    original_loader = action._shared_loader_obj = object()
    action._templar = None
    action._connection.module_implementation_preferences = ("",)
    action._task.delegate_to, action._task.collections = None, []
    built, path = action._configure_module("sddc.pve.pve_x", {}, {})
    assert (built.module_style, path) == ("binary", str(shipped))
    assert action._shared_loader_obj is original_loader


def ssh_connection(**settings):
    connection = connection_loader.get("ssh", PlayContext())
    connection.set_options(direct=settings)
    return connection


def test_keepalive_and_retries_are_configured():
    connection = ssh_connection()
    arguments = f"{connection.get_option('ssh_args')} -o ServerAliveInterval=5 -o ServerAliveCountMax=3"
    for _attempt in range(2):
        _binary.configure_keepalive(connection)
        assert connection.get_option("ssh_args") == arguments
        assert connection.get_option("reconnection_retries") == 2


def test_custom_connection_settings_are_preserved():
    connection = ssh_connection(
        ssh_common_args="-oServerAliveInterval=60", ssh_args="-4", reconnection_retries=0
    )
    _binary.configure_keepalive(connection)
    assert connection.get_option("ssh_args") == "-4"
    assert connection.get_option("reconnection_retries") == 0


def enable_async(action):
    action._task.async_val = 60


def disable_pipelining(action):
    action._connection.has_pipelining = False


def disable_become_pipelining(action):
    action._connection.become = SimpleNamespace(pipelining=False)


def use_powershell(action):
    action._connection._shell.SHELL_FAMILY = "powershell"


def request_tty(action):
    action._connection._is_tty_requested = lambda: True


@pytest.mark.parametrize(
    "configure", [enable_async, disable_pipelining, disable_become_pipelining, use_powershell, request_tty]
)
def test_unsupported_setups_fall_back_to_core(host, action, configure):
    configure(action)
    assert "fallback" in action.run(task_vars={})
    assert not host.commands


def test_sudo_that_requires_a_terminal_falls_back_to_core(host, action, monkeypatch):
    refusal = {"rc": 1, "stdout": "", "stderr": "sudo: sorry, you must have a tty to run sudo"}
    monkeypatch.setattr(host, "execute", lambda *_arguments, **_options: refusal)
    assert "fallback" in action.run(task_vars={})


def test_terminal_detected_only_on_the_host_falls_back_to_core(host, action, monkeypatch):
    def on_a_terminal(cmd, in_data=None, **_options):
        controller, terminal = pty.openpty()
        try:
            os.write(controller, in_data)
            process = subprocess.run(
                ["/bin/sh", "-c", cmd], stdin=terminal, capture_output=True, timeout=120, check=False
            )
        finally:
            os.close(controller)
            os.close(terminal)
        return {
            "rc": process.returncode,
            "stdout": process.stdout.decode(),
            "stderr": process.stderr.decode(),
        }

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
def test_remote_tmp_is_converted_to_a_shell_word(remote_tmp, word):
    assert _binary.shell_path(remote_tmp) == word


def test_cache_is_created_in_a_shared_remote_tmp(host, tmp_path):
    shared = tmp_path / "shared"
    result = make_action(host, remote_tmp=str(shared)).run(task_vars={})
    assert json.dumps(result["by"]) == json.dumps(f"{shared}/sddc.pve-0123456789abcdef/pve")


@pytest.mark.parametrize(
    ("prefix", "has_remedy"), [("", True), ("WARNING: REMOTE HOST IDENTIFICATION HAS CHANGED! ", False)]
)
def test_remedy_is_added_for_an_unknown_host_key_but_not_a_changed_one(host, action, prefix, has_remedy):
    def fail(*_arguments, **_options):
        raise AnsibleConnectionFailure(f"{prefix}Host key verification failed.")

    host.execute = fail
    with pytest.raises(AnsibleConnectionFailure) as failure:
        action.run(task_vars={"inventory_hostname": "pve1"})
    assert ("host key of pve1 is not known yet: log in once" in str(failure.value)) == has_remedy


def test_unreachable_host_is_skipped_if_the_playbook_reports_it_later(host, action):
    def fail(*_arguments, **_options):
        raise AnsibleConnectionFailure("no route")

    host.execute = fail
    with pytest.raises(AnsibleConnectionFailure):
        action.run(task_vars={})
    with pytest.raises(AnsibleActionSkip, match="no route"):
        action.run(task_vars={"__pve_skips_unreachable": True})


LOGIN, OTHER = 12345, 12346
needs_root = pytest.mark.skipif(os.getuid() != 0, reason="only root can run commands as other users")


@pytest.fixture
def public():
    """Return a directory like /tmp. Other users cannot reach pytest's own directories."""
    with tempfile.TemporaryDirectory() as directory:
        Path(directory).chmod(0o1777)
        yield Path(directory)


def home_of(user, public):
    home = public / f"home-{user}"
    home.mkdir(exist_ok=True)
    os.chown(home, user, user)
    return home


def with_become(public, remote_tmp, user=0, home=None):
    """Return a host and an action that logs in as LOGIN and becomes the user."""
    host = Host(home or home_of(user, public), user, login=Host(home_of(LOGIN, public), LOGIN))
    action = make_action(host, remote_tmp=str(remote_tmp), system_tmp=str(public))
    action._connection.become = SimpleNamespace(pipelining=True)
    action._is_become_unprivileged = lambda: user != 0
    return host, action


def login_can_create_a_task_directory(host, remote_tmp):
    """Run the command with which ansible-core prepares a task such as copy."""
    return host.login.execute(f"umask 77 && mkdir -p {remote_tmp} && mkdir {remote_tmp}/task")["rc"] == 0


@needs_root
@pytest.mark.parametrize("user", [0, OTHER], ids=["root", "unprivileged"])
@pytest.mark.parametrize("keeps_home", [False, True], ids=["own home", "home of the login"])
@pytest.mark.parametrize("remote_tmp", ["{}/tmp", "{}/missing/parents/tmp", "~/.ansible/tmp"])
def test_become_leaves_remote_tmp_usable_for_the_login_user(public, remote_tmp, keeps_home, user, warnings):
    remote_tmp = remote_tmp.format(public)
    host, action = with_become(public, remote_tmp, user, home_of(LOGIN, public) if keeps_home else None)
    cached = Path(action.run(task_vars={})["by"])
    assert login_can_create_a_task_directory(host, remote_tmp)
    assert (cached.stat().st_uid, cached.parent.stat().st_uid, warnings) == (user, user, [])
    host.commands.clear()
    host.login.commands.clear()
    assert action.run(task_vars={})["by"] == str(cached)
    assert (len(host.commands), host.login.commands) == (1, [])


@needs_root
def test_root_creates_a_remote_tmp_that_the_login_user_cannot(public):
    remote_tmp = home_of(0, public) / "tmp"
    _unused, action = with_become(public, remote_tmp)
    assert action.run(task_vars={})["by"].startswith(f"{remote_tmp}/")


@needs_root
def test_root_creates_nothing_in_the_home_directory_of_a_third_user(public):
    home = home_of(OTHER, public)
    _unused, action = with_become(public, "~/tmp", home=home)
    assert Path(action.run(task_vars={})["by"]).parents[1] == public
    assert not list(home.iterdir())


@needs_root
def test_remote_tmp_that_an_earlier_release_created_as_root_is_reported(public, warnings):
    (public / "tmp").mkdir(mode=0o700)
    _unused, action = with_become(public, public / "tmp")
    assert action.run(task_vars={"inventory_hostname": "pve1"})["arguments"]
    [warning] = warnings
    assert f"on pve1, the login user cannot write to {public}/tmp" in warning


@needs_root
@pytest.mark.parametrize(
    ("remote_tmp", "mode", "parent"),
    [("{}/tmp", 0o700, "."), ("{}/tmp", 0o1777, "tmp"), ("~/tmp", 0o700, f"home-{OTHER}/tmp")],
)
def test_unprivileged_user_caches_in_remote_tmp_only_if_it_may_write_there(public, remote_tmp, mode, parent):
    (public / "tmp").mkdir()
    (public / "tmp").chmod(mode)
    _unused, action = with_become(public, remote_tmp.format(public), OTHER)
    assert Path(action.run(task_vars={})["by"]).parents[1] == public / parent


def test_only_caches_are_pruned_from_a_shared_directory(host, tmp_path):
    names = [f"sddc.pve-1.{minor}.0.tar.gz" for minor in range(6)]
    for name in names:
        (tmp_path / name).touch()
    make_action(host, remote_tmp=str(tmp_path)).run(task_vars={})
    assert sorted(path.name for path in tmp_path.glob("*.tar.gz")) == names
