# SPDX-License-Identifier: GPL-3.0-or-later
"""Tests alert routing and delivery, both with the filter on its own and with Debian's Alertmanager."""

import json
import os
import subprocess
import sys
from pathlib import Path
from urllib.parse import parse_qs, urlsplit

import pytest
import yaml
from ansible_collections.sddc.pve.plugins.filter.alertmanager import alertmanager
from debian_programs import program

HERE = Path(__file__).resolve()
MAIL = {"mail": "admin@example.org", "smarthost": "localhost:25"}
LOGIN = {"login": "jane", "password": 'x{{ y }}: "ß"'}


def settings(integration, **options):
    result = alertmanager(options)
    assert result["faults"] == []
    assert result["ways"] == [integration]
    receiver = next(item for item in result["config"]["receivers"] if item["name"] == "told")
    return receiver[f"{integration}_configs"][0]


@pytest.mark.parametrize(
    ("notation", "login", "smarthost", "starttls"),
    [
        ("localhost:25", {}, "localhost:25", False),
        ("mail.example.org:25", {}, "mail.example.org:25", False),
        ("mail.example.org:25", LOGIN, "mail.example.org:25", True),
        ("smtp.example.org:465", LOGIN, "smtp.example.org:465", False),
        ("smtps://smtp.example.org", LOGIN, "smtp.example.org:465", False),
        ("smtps://smtp.example.org:465/", {}, "smtp.example.org:465", False),
        ("smtp.example.org:smtps", LOGIN, "smtp.example.org:465", False),
        ("smtp.example.org:587", {}, "smtp.example.org:587", True),
        ("smtp://relay.example.org:587", {}, "relay.example.org:587", False),
        ("localhost:587", {}, "localhost:587", False),
        (" smtp.example.org ", LOGIN, "smtp.example.org:587", True),
        ("smtp.example.org", {}, "smtp.example.org:25", False),
        ("smtp.example.org:2525", LOGIN, "smtp.example.org:2525", True),
        ("fd00::5", {}, "[fd00::5]:25", False),
        ("[fd00::5]:465", {}, "[fd00::5]:465", False),
        ("SMTPS://smtp.example.org", {}, "smtp.example.org:465", False),
    ],
)
def test_common_mail_server_notations_are_accepted(notation, login, smarthost, starttls):
    result = settings("email", mail="a@example.org", smarthost=notation, **login)
    assert (result["smarthost"], result["require_tls"]) == (smarthost, starttls)


@pytest.mark.parametrize(
    ("notation", "recipients", "sender"),
    [
        ("admin@example.org", "admin@example.org", "admin@example.org"),
        ("a@example.org; b@example.org", "a@example.org, b@example.org", "a@example.org"),
        (["a@example.org", "b@example.org"], "a@example.org, b@example.org", "a@example.org"),
        ("Jane Doe <jane@example.org>", "Jane Doe <jane@example.org>", "Jane Doe <jane@example.org>"),
        ("Jörg <j@example.org>", "j@example.org", "j@example.org"),
        ("root@localhost", "root@localhost", "root@localhost"),
        ("admin@müller.example", "admin@xn--mller-kva.example", "admin@xn--mller-kva.example"),
        (["Doe, Jane <j@example.org>"], '"Doe, Jane" <j@example.org>', '"Doe, Jane" <j@example.org>'),
        ("Ops [prod] <o@example.org>;", '"Ops [prod]" <o@example.org>', '"Ops [prod]" <o@example.org>'),
        ("a@example.org b@example.org", "a@example.org, b@example.org", "a@example.org"),
    ],
)
def test_common_address_notations_are_accepted(notation, recipients, sender):
    result = settings("email", mail=notation)
    assert (result["to"], result["from"]) == (recipients, sender)


@pytest.mark.parametrize(
    ("host", "hello"),
    [("mon.example.org", "mon.example.org"), ("mon", None), ("localhost.localdomain", None), ("", None)],
)
def test_smtp_greeting_uses_the_fully_qualified_host_name(host, hello):
    assert settings("email", mail="a@example.org", host=host).get("hello") == hello


def test_sender_defaults_to_the_login_address():
    login = {"login": "me@example.org", "password": "x"}
    assert settings("email", mail="you@example.org", **login)["from"] == "me@example.org"
    assert (
        settings("email", mail="you@example.org", sender="us@example.org", **login)["from"]
        == "us@example.org"
    )


@pytest.mark.parametrize(
    ("options", "expected"),
    [
        ({}, "no recipient for alerts"),
        ({"mail": "admin"}, "pve_monitoring_mail is 'admin': specify email addresses"),
        ({"mail": "jörg@example.org"}, "specify email addresses"),
        ({**MAIL, "smarthost": 25}, "such as smtp.example.org:587"),
        ({"mail": "a@example.org", "sender": "a@example.org, b@example.org"}, "specify only one"),
        ({**MAIL, "login": "jane"}, "set pve_monitoring_password"),
        ({**MAIL, "smarthost": "https://mail.example.org"}, "such as smtp.example.org:587"),
        ({**MAIL, "smarthost": "mail.example.org:x"}, "such as smtp.example.org:587"),
        ({**MAIL, "smarthost": "mail.example.org:99999"}, "such as smtp.example.org:587"),
        ({**MAIL, "smarthost": "mail.example.org (TLS)"}, "such as smtp.example.org:587"),
        ({**MAIL, "smarthost": "smtps://mail.example.org:587"}, "only on port 465"),
        ({**MAIL, "smarthost": "smtp://jane:secret@mail.example.org"}, "move them to pve_monitoring_login"),
        ({**MAIL, "ignore": ["a.*"]}, "specify check IDs"),
        ({"webhook": "example.org/secret"}, "specify the full URL"),
        ({"webhook": "https://example.org/{{ secret }}"}, "is not a URL"),
        ({"webhook": "https://hooks.slack.com/triggers/secret"}, "create an incoming webhook"),
        ({"webhook": "https://api.telegram.org/bot1:secret/sendMessage"}, "sendMessage?chat_id=NUMBER"),
        ({"webhook": "https://api.telegram.org/bot1:secret/sendMessage?chat_id=@us"}, "To find the number"),
        ({"webhook": "https://discord.com/channels/1/secret"}, "create one in the channel settings"),
        ({"webhook": "123456789:secret-and-thirty-letters-or-more"}, "is a Telegram bot token"),
        (
            {"webhook": "https://discord.com/api/webhooks/1/secret", "version": "0.23.0-4"},
            "requires Alertmanager 0.25",
        ),
        (
            {"webhook": "https://x.logic.azure.com:443/workflows/secret", "version": "0.26.0+ds-1"},
            "Microsoft Teams requires Alertmanager 0.28, but this monitoring host has 0.26",
        ),
    ],
)
def test_invalid_settings_are_reported_without_revealing_secrets(options, expected):
    faults = alertmanager(options)["faults"]
    assert len(faults) == 1
    assert expected in faults[0]
    assert "secret" not in faults[0]


@pytest.mark.parametrize(
    ("url", "version", "integration", "field", "value"),
    [
        ("https://hooks.slack.com/services/T/B/x", "", "slack", "api_url", None),
        ("hooks.slack.com/services/T/B/x", "", "slack", "api_url", "https://hooks.slack.com/services/T/B/x"),
        ("https://discord.com/api/webhooks/1/x", "0.25.0-1", "discord", "webhook_url", None),
        (
            "https://ptb.discord.com/api/webhooks/1/x/slack",
            "",
            "discord",
            "webhook_url",
            "https://ptb.discord.com/api/webhooks/1/x",
        ),
        ("https://us.webhook.office.com/webhookb2/x", "0.26.0+ds", "msteams", "webhook_url", None),
        ("https://us.webhook.office.com/webhookb2/x", "0.28.1+ds-1", "msteamsv2", "webhook_url", None),
        (
            "https://a.b.environment.api.powerplatform.com:443/powerautomate/automations/direct/workflows/x?sig=y",
            "0.28.1+ds-1",
            "msteamsv2",
            "webhook_url",
            None,
        ),
        ("https://api.telegram.org/bot1:x-Y_z/sendMessage?chat_id=-1001", "", "telegram", "chat_id", -1001),
        ("https://api.telegram.org/bot1%3Ax/sendMessage?chat_id=5", "", "telegram", "bot_token", "1:x"),
        (
            "<https://Hooks.Slack.com/services/T/B/x>",
            "",
            "slack",
            "api_url",
            "https://hooks.slack.com/services/T/B/x",
        ),
        ("https://outlook.office365.com/webhook/x", "0.28.1", "msteamsv2", "webhook_url", None),
        ("http://chat.example.org/hooks/abcdefghijklmnopqrstuvwxyz", "", "slack", "api_url", None),
        ("https://ntfy.sh/ops?template=alertmanager", "", "webhook", "url", None),
        ("http://127.0.0.1:8025/hook", "", "webhook", "url", None),
        ("https://example.org/services/x", "", "webhook", "url", None),
    ],
)
def test_chat_service_is_recognised_by_its_url(url, version, integration, field, value):
    assert settings(integration, webhook=url, version=version)[field] == (value or url)


def test_ntfy_url_includes_a_message_template():
    url = urlsplit(settings("webhook", webhook="ntfy.example.org/ops?auth=x")["url"])
    form = parse_qs(url.query)
    assert (url.scheme, url.path, form["auth"], form["tpl"]) == ("https", "/ops", ["x"], ["1"])
    assert "{{ .annotations.summary }}\n{{ .annotations.description }}" in form["m"][0]


@pytest.fixture(scope="module")
def binary(tmp_path_factory):
    if os.geteuid() != 0:
        pytest.skip("a network namespace needs root")
    directory = tmp_path_factory.mktemp("alertmanager")
    path = program(directory, "prometheus-alertmanager", "prometheus-alertmanager")
    output = subprocess.run([path, "--version"], check=True, capture_output=True, text=True)
    version = (output.stdout + output.stderr).split("version ")[1].split()[0].strip(",")
    return {"program": str(path), "version": version}


def alert(alertname, severity="info", summary=None, **labels):
    return {
        "labels": {"alertname": alertname, "severity": severity, "cluster": "homelab", **labels},
        "annotations": {"summary": summary or f"{alertname} is wrong", "description": "Do something."},
    }


def deliver(directory, binary, options, *batches):
    result = alertmanager({**options, "version": binary["version"], "host": "mon.example.org"})
    assert result["faults"] == []
    config = yaml.safe_dump(result["config"], allow_unicode=True, width=1000)
    request = {"program": binary["program"], "config": config, "alerts": batches}
    command = ["unshare", "--net", "--mount", sys.executable, HERE.with_name("fake_receivers.py")]
    process = subprocess.run(
        command, check=False, cwd=directory, input=json.dumps(request), capture_output=True, text=True
    )
    assert process.returncode == 0, process.stderr
    output = json.loads(process.stdout)
    # Each alert group produces one message, so there is no need to wait for further messages.
    assert len([name for name in output["receivers"] if name != "nobody"]) == 1, output
    arrived = output["arrived"]
    assert len(arrived) == 1, (arrived, (directory / "am.log").read_text())
    return arrived[0]


@pytest.mark.parametrize(
    ("server", "login", "encrypted"),
    [
        ("smtp.example.org:465", LOGIN, True),
        ("smtp.example.org:587", LOGIN, True),
        ("smtp.example.org:587", {}, True),
        ("smtp.example.org:25", LOGIN, True),
        ("smtp.example.org:25", {}, False),
    ],
)
def test_mail_is_delivered_on_each_port(tmp_path, binary, server, login, encrypted):
    options = {"mail": '"Jane {{ .Status }}" <jane@example.org>', "smarthost": server, **login}
    mail = deliver(tmp_path, binary, options, [alert("PveTest", summary="It works")])
    assert (mail["port"], mail["encrypted"]) == (int(server.split(":")[1]), encrypted)
    assert bool(mail["login"]) == bool(login)
    assert mail["To"] == '"Jane {{ .Status }}" <jane@example.org>'
    assert mail["Subject"] == "homelab: It works"
    assert mail["text"].splitlines()[:2] == ["It works", "Do something."]


@pytest.mark.parametrize(
    ("url", "minimum"),
    [
        ("https://hooks.slack.com/services/T/B/x", "0.25"),
        ("https://discord.com/api/webhooks/1/x", "0.25"),
        ("https://api.telegram.org/bot1:x/sendMessage?chat_id=-1001", "0.25"),
        ("https://x.westeurope.logic.azure.com:443/workflows/x/triggers/manual/paths/invoke?sig=y", "0.28"),
    ],
)
def test_chat_service_accepts_the_message(tmp_path, binary, url, minimum):
    if binary["version"] < minimum:
        pytest.skip(f"Alertmanager {binary['version']}")
    message = deliver(tmp_path, binary, {"webhook": url}, [alert("PveTest", summary="It works")])
    assert message["host"] in url
    assert "homelab: It works" in json.dumps(message["message"])


def test_related_failures_send_one_message_and_ignored_warnings_send_none(tmp_path, binary):
    alerts = [
        [
            alert("PveCheckFailed", "warning", check="ha-memory"),
            alert("PveCertificateEnds", "warning", check="certificates"),
            alert("PveNodeMissing", "critical", peer="pve2"),
        ],
        [alert("PveNodeMissing", "critical", peer="pve3"), alert("PveNoQuorum", "critical")],
        [alert("CephHealthWarning", "warning", name="POOL_NO_REDUNDANCY")],
    ]
    options = {**MAIL, "ignore": ["ha-memory", "certificates", "POOL_NO_REDUNDANCY"]}
    mail = deliver(tmp_path, binary, options, *alerts)
    assert mail["Subject"] == "homelab: PveNoQuorum is wrong (1 of 3)"


def test_warning_that_is_accepted_for_one_node_is_sent_for_the_others(tmp_path, binary):
    alerts = [
        alert("PveCheckFailed", "warning", check="certificates", node="pve1"),
        alert("PveCheckFailed", "warning", check="certificates", node="pve2"),
    ]
    for one in alerts:
        one["annotations"]["summary"] = one["labels"]["node"]
    mail = deliver(tmp_path, binary, {**MAIL, "accepted": ["certificates:pve1"]}, alerts)
    assert mail["Subject"] == "homelab: pve2"


def test_same_problem_on_several_nodes_is_reported_once(tmp_path: Path, binary: dict[str, str]) -> None:
    alerts = [alert("PveNoQuorum", "critical", node=node) for node in ("pve1", "pve2", "pve3")]
    mail = deliver(tmp_path, binary, MAIL, alerts)
    assert mail["Subject"] == "homelab: PveNoQuorum is wrong"
    assert mail["text"].strip().splitlines() == ["PveNoQuorum is wrong", "Do something."]
