# SPDX-License-Identifier: GPL-3.0-or-later
"""Tests that text for copying survives the masking of secrets, and that API secrets are masked.

Versions of ansible-core before 2.22 mask nothing. With them, a stand-in for the interface of 2.22 makes the
collection behave as if the output were masked.
"""

import importlib.util
import json
from pathlib import Path

import pytest
from ansible.parsing.vault import VaultLib, VaultSecret
from scripted_nodes import Run, install, members, run

HAS_MASKING = importlib.util.find_spec("ansible.module_utils.secrets") is not None
STAND_IN = """
def mask_secrets(text):
    return text.replace("proxmox", "$REDACTED$")

def register_secrets(values):
    with open("registered", "a") as file:
        file.writelines(values)
"""
TOKEN = "proxmox.k3x9mqp2ab.tibqw"
API_SECRET = "0f3e9a52-77c1"
RESULTS = members("proxmox", "proxmox", "proxmox") | {
    "pve_join_credential": {"changed": True, "id": "k3x9mqp2ab", "token": TOKEN},
    "pve_join_credential_info": {"tokens": []},
    "pve_access": {"names": ["ansible"], "revoked": [], "usage": "# Ansible\nca_path: /srv/proxmox/ca.pem"},
    "pve_access_info": {"secrets": {"ansible": API_SECRET}, "authority": "CA"},
}


@pytest.fixture
def home(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """Install the collection for a user who has the secret `proxmox`, and return the home directory."""
    collection = install(tmp_path)
    if not HAS_MASKING:
        (collection / "plugins/plugin_utils/_secrets.py").write_text(STAND_IN)
        for path in collection.glob("plugins/plugin_utils/_masking.py"):
            stand_in = "ansible_collections.sddc.pve.plugins.plugin_utils._secrets"
            path.write_text(path.read_text().replace("ansible.module_utils.secrets", stand_in))
    home = tmp_path / "home"
    home.mkdir()
    monkeypatch.setenv("HOME", str(home))
    monkeypatch.setenv("ANSIBLE_REMOTE_TMP", str(tmp_path / "remote"))
    (tmp_path / "password").write_text("correct-horse")
    encrypted = VaultLib().encrypt("unused: proxmox", VaultSecret(b"correct-horse"))
    (tmp_path / "vault.yml").write_bytes(encrypted)
    return home


def play(home: Path, playbook: str, *arguments: str, **results: dict[str, object]) -> Run:
    vault = ["-e", "@vault.yml", "--vault-password-file", "password"]
    return run(home.parent, playbook, RESULTS | results, *vault, *arguments)


def own_playbook(home: Path, *tasks: dict[str, object]) -> str:
    plays = [{"hosts": "proxmox_nodes", "gather_facts": False, "tasks": tasks}]
    (home.parent / "ansible_collections/sddc/pve/playbooks/own.yml").write_text(json.dumps(plays))
    return "own"


def saved(home: Path) -> dict[str, str]:
    files = [path for path in home.iterdir() if path.is_file()]
    assert all(path.stat().st_mode & 0o777 == 0o600 for path in files)
    return {path.name: path.read_text() for path in files}


def test_masked_token_is_written_to_its_own_file(home: Path) -> None:
    result = play(home, "token", "-e", "pve_token=issue")
    assert result.is_success, result.output
    assert saved(home) == {"sddc-join-k3x9mqp2ab.token": f"{TOKEN}\n"}
    assert "~/sddc-join-k3x9mqp2ab.token" in result.output
    assert (TOKEN in result.output) != HAS_MASKING


def test_token_that_is_not_masked_is_only_displayed(home: Path) -> None:
    issued = {"changed": True, "id": "k3x9mqp2ab", "token": "intact.k3x9mqp2ab"}
    result = play(home, "token", "-e", "pve_token=issue", pve_join_credential=issued)
    assert "intact.k3x9mqp2ab" in result.output
    assert "WARNING" not in result.output
    assert saved(home) == {}


def test_file_that_cannot_be_written_is_reported_with_a_remedy(home: Path) -> None:
    (home / "sddc-join-k3x9mqp2ab.token").mkdir()
    result = play(home, "token", "-e", "pve_token=issue")
    assert "cannot be written (Is a directory): correct that" in result.output
    assert saved(home) == {}


def test_settings_of_access_are_saved(home: Path) -> None:
    result = play(home, "access", "-e", json.dumps({"pve_access_logins": [{"name": "ansible"}]}))
    assert result.is_success, result.output
    assert "# Ansible\nca_path: /srv/proxmox/ca.pem\n" in saved(home)["sddc-unmasked.txt"]
    assert API_SECRET not in saved(home)["sddc-unmasked.txt"]
    assert result.output.count("~/sddc-unmasked.txt") == 1


def test_each_masked_message_of_the_latest_run_is_saved_once(home: Path) -> None:
    (home / "sddc-unmasked.txt").write_text("an earlier run")
    playbook = own_playbook(
        home,
        {"sddc.pve.pve_ha": {}, "no_log": True},
        {"sddc.pve.pve_preflight": {}},
        {"sddc.pve.pve_cluster_create": {}},
    )
    result = play(
        home,
        playbook,
        pve_ha={"warnings": ["hidden proxmox"]},
        pve_preflight={"shown": "create proxmox", "warnings": ["intact", "check proxmox"]},
        pve_cluster_create={"failed": True, "msg": "run ssh proxmox"},
    )
    assert saved(home) == {"sddc-unmasked.txt": "create proxmox\n\ncheck proxmox\n\nrun ssh proxmox\n"}
    assert result.output.count("~/sddc-unmasked.txt") == 1


def test_file_name_cannot_leave_the_home_directory(home: Path) -> None:
    lookup = "{{ lookup('sddc.pve.copyable', 'proxmox', file='../outside') }}"
    result = play(home, own_playbook(home, {"ansible.builtin.debug": {"msg": lookup}}))
    assert "contains a slash" in result.output
    assert not (home.parent / "outside").exists()


def test_api_secrets_are_registered_for_masking(home: Path) -> None:
    playbook = own_playbook(
        home,
        {"sddc.pve.pve_access_info": {}, "no_log": True, "register": "access", "run_once": True},
        {"ansible.builtin.debug": {"msg": "secret={{ access.secrets.ansible }}"}},
    )
    result = play(home, playbook)
    if HAS_MASKING:
        assert "secret=$REDACTED$" in result.output
    else:
        assert (home.parent / "registered").read_text() == API_SECRET
