# SPDX-License-Identifier: GPL-3.0-or-later
"""Tests the playbook `library` with the real ansible-playbook, and runs the modules that it writes."""

import json
import os
import shutil
import subprocess
import sys

import pytest
import scripted_nodes

FOUR = ["pve_preflight", "pve_cluster_create", "pve_cluster_join", "pve_cluster_validate"]
OTHERS = ["pve_cluster_info", "pve_provision_info"]
RUNTIME = "plugin_routing: {modules: {pve_preflight_info: {redirect: sddc.pve.pve_preflight}}}"
# The start of every module that the releases 1.0.0 to 1.3.0 wrote. The binary followed.
OLD_COPY = rb"""#!/bin/sh
says() { printf '{"failed": true, "msg": "this module %s"}\n' "$1"; exit 1; }
[ "$(uname -sm)" = "Linux x86_64" ] || says "needs Linux x86_64, and this host is $(uname -sm)"
"""
STAGED_BINARY = scripted_nodes.COLLECTION / "plugins/plugin_utils/_bin/x86_64/pve"

pytestmark = pytest.mark.skipif(os.uname().machine != "x86_64", reason="the modules run only on x86-64")


class Project:
    """A user's directory with the collection and a role."""

    def __init__(self, root):
        self.root = root
        self.library = root / "roles/mine/library"
        self.collection = scripted_nodes.install(root)
        self.binaries = self.collection / "plugins/plugin_utils/_bin/x86_64"
        (self.collection / "meta").mkdir()
        (self.collection / "meta/runtime.yml").write_text(RUNTIME)
        for name in FOUR + OTHERS:
            (self.collection / f"plugins/modules/{name}.py").touch()
        self.install("first")

    def install(self, release):
        """Replace the collection's binaries by scripts that print their name and release."""
        for program in ("pve", "pve-provision", "pve-lab-host"):
            result = json.dumps({"msg": f"{release} {program}"})
            (self.binaries / program).write_text(f"#!/bin/sh\necho '{result}'; exit\n\r\n")

    def write(self, modules, *arguments, succeeds=True):
        variables = json.dumps({"pve_modules": ",".join(modules), "pve_library": "roles/mine/library"})
        run = scripted_nodes.run(self.root, "library", {}, "-e", variables, *arguments)
        assert run.is_success == succeeds, run.output
        return run.output

    def files(self):
        paths = self.library.parent.rglob("*")
        return {path: (path.lstat().st_ino, path.lstat().st_mtime_ns) for path in paths}

    def run_role(self, role, tasks, hosts=("localhost",), earlier_roles=(), **settings):
        """Run tasks in a role, on a controller without the collection, and return the output."""
        shutil.rmtree(self.collection)
        (role / "tasks").mkdir()
        (role / "tasks/main.yml").write_text(json.dumps(tasks))
        play = {
            "hosts": "all",
            "connection": "local",
            "gather_facts": False,
            "serial": 1,
            "roles": [*earlier_roles, role.name],
        }
        (self.root / "own.yml").write_text(json.dumps([play]))
        return subprocess.run(
            [sys.executable, "-m", "ansible", "playbook", "-v", "-i", ",".join(hosts) + ",", "own.yml"],
            env={"PATH": os.environ["PATH"], "HOME": str(self.root), "LC_ALL": "C.UTF-8", **settings},
            cwd=self.root,
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            check=False,
        ).stdout

    def clone(self):
        """Commit the role, and return the library of a clone. Git is told to convert line endings."""
        role = self.library.parent
        (role / ".gitattributes").write_text("* text eol=lf\n")
        git = "git -c user.name=test -c user.email=test@example.org -c commit.gpgsign=false"
        script = f"git init && git add . && {git} commit -m role && git clone . ../clone"
        subprocess.run(["/bin/sh", "-c", script], cwd=role, capture_output=True, check=True)
        return role.with_name("clone") / "library"


@pytest.fixture
def project(tmp_path):
    return Project(tmp_path)


def call(module, *arguments):
    process = subprocess.run([module, *arguments], capture_output=True, check=False)
    return json.loads(process.stdout)


def size(directory):
    return sum(path.lstat().st_size for path in directory.rglob("*"))


@pytest.mark.skipif(not STAGED_BINARY.exists(), reason="the collection is not staged")
def test_four_modules_are_small_and_work_in_a_clone_without_the_collection(project):
    # The binary of the tests is larger than that of the wheel or of an installation from source.
    shutil.copy(STAGED_BINARY, project.binaries / "pve")
    project.write(FOUR)
    library = project.clone()
    assert max(size(project.library), size(library)) < min(25_000_000, STAGED_BINARY.stat().st_size * 0.6)

    arguments = {"cluster_name": "prod", "only": ["cluster-name-valid"]}
    output = project.run_role(library.parent, [{"pve_preflight": arguments}])
    assert "is ready: 1 checks passed" in output, output

    # Called by hand, a copy selects its module by its own name.
    for name, option in [("pve_preflight", "only"), ("pve_cluster_join", "join_tokens")]:
        assert option in call(shutil.copy(library / name, project.root), "--argspec")["argument_spec"]


ECHO = '#!/bin/sh\necho "{\\"given\\": $(cat "$1")}"\n'
CREATE = [
    {"pve_cluster_create": {"cluster_name": "prod"}, "register": "created"},
    {"debug": {"msg": "{{ inventory_hostname }} yields to {{ created.given.other_founder | d('none') }}"}},
]


@pytest.mark.parametrize("settings", [{}, {"ANSIBLE_ACTION_PLUGINS": "roles/clone/action_plugins"}], ids=str)
def test_copied_modules_know_the_play_without_the_collection(project, settings):
    (project.binaries / "pve").write_text(ECHO)
    project.write(FOUR)
    output = project.run_role(project.clone().parent, CREATE, ["first", "second"], **settings)
    assert "first yields to none" in output, output
    assert "second yields to first" in output, output


def test_module_of_another_role_gets_no_arguments_from_the_plugins(project):
    project.write(FOUR)
    (project.root / "roles/old/library").mkdir(parents=True)
    (project.root / "roles/old/library/pve_cluster_create").write_text(f"{ECHO}exit\n\0")
    output = project.run_role(project.library.parent, CREATE, ["first", "second"], earlier_roles=["old"])
    assert "second yields to none" in output, output


def test_action_plugins_follow_their_modules_and_never_replace_those_of_the_user(project):
    plugins = project.library.with_name("action_plugins")
    project.write(["pve_cluster_info"])
    assert not plugins.exists()
    project.write(["pve_preflight"])
    (plugins / "pve_cluster_join.py").write_text("# mine")
    before = project.files()
    assert "pve_cluster_join.py is not from sddc.pve" in project.write(FOUR, succeeds=False)
    assert project.files() == before
    (project.library / "pve_preflight").unlink()
    project.write(["pve_cluster_info"])
    assert [path.name for path in plugins.rglob("*.py")] == ["pve_cluster_join.py"]


def test_library_with_another_name_gets_a_warning_instead_of_action_plugins(project):
    assert "no action plugins were written" in project.write(FOUR, "-e", "pve_library=modules")
    assert not (project.root / "action_plugins").exists()


def test_check_mode_and_a_second_run_change_nothing(project):
    assert "Planned:" in project.write(FOUR, "--check")
    assert not project.library.parent.exists()
    assert "changes were made" in project.write(FOUR)
    before = project.files()
    assert "changed=0" in project.write(FOUR)
    assert "found nothing to change" in project.write(FOUR, "--check")
    assert project.files() == before


def test_every_module_follows_an_upgrade_even_if_it_is_not_listed(project):
    project.write(["pve_preflight", "pve_preflight_info", "pve_provision_info"])
    project.install("second")
    output = project.write(["pve_cluster_info"])
    assert {path.name: call(path)["msg"] for path in project.library.glob("pve_*")} == {
        "pve_cluster_info": "second pve",
        "pve_preflight": "second pve",
        "pve_preflight_info": "second pve",
        "pve_provision_info": "second pve-provision",
    }
    assert "wrote pve_cluster_info, pve_preflight, pve_preflight_info, pve_provision_info" in output

    (project.library / "pve_provision_info").unlink()
    project.write(["pve_cluster_info"])
    assert not list(project.library.rglob("pve-provision"))


def test_copies_of_an_earlier_release_are_converted_and_other_files_are_kept(project):
    project.library.mkdir(parents=True)
    for name in FOUR:
        (project.library / name).write_bytes(OLD_COPY + bytes(1_000_000))
    own = {"mine.py": b"# mine", "pve_cluster_info": b"#!/bin/sh\n# mine", "pve_preflight.orig": OLD_COPY}
    for name, content in own.items():
        (project.library / name).write_bytes(content)
    project.write(FOUR[:1])
    assert [call(project.library / name)["msg"] for name in FOUR] == ["first pve"] * 4
    assert size(project.library) < 10_000
    assert {name: (project.library / name).read_bytes() for name in own} == own


def test_damaged_library_is_reported_by_the_module_and_repaired_by_a_rerun(project):
    project.write(FOUR)
    followed, as_text, _unused, intact = (project.library / name for name in FOUR)
    # `cp -L` replaces a link by its target, and git without core.symlinks by the path of its target.
    for link, content in [(followed, followed.read_bytes()), (as_text, bytes(as_text.readlink()))]:
        link.unlink()
        link.write_bytes(content)
    os.truncate(intact, intact.stat().st_size - 4)
    assert "is damaged" in call(intact)["msg"]
    assert sorted(path.name for path in project.library.glob("pve_*")) == sorted(FOUR)
    project.install("second")
    project.write(["pve_cluster_info"])
    assert [call(project.library / name)["msg"] for name in FOUR] == ["second pve"] * 4


def test_downgrade_that_would_break_a_module_is_refused(project):
    project.write(["pve_preflight", "pve_cluster_info"])
    (project.collection / "plugins/modules/pve_cluster_info.py").unlink()
    project.install("older")
    before = project.files()
    assert "this release has no module pve_cluster_info" in project.write(["pve_preflight"], succeeds=False)
    assert project.files() == before


def test_directory_in_the_place_of_a_module_is_reported(project):
    (project.library / "pve_preflight").mkdir(parents=True)
    output = project.write(["pve_preflight"], succeeds=False)
    assert f"cannot write {project.library / 'pve_preflight'}: Is a directory" in output
