# Copyright: the sddc.pve contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Builds an Alertmanager configuration from the user's mail server and chat settings.

This runs on the controller, because a monitoring host may have any architecture. It does not depend on the
alert rules, except that it identifies the urgent alerts.
"""

from __future__ import annotations

import re
from email.utils import formataddr
from ipaddress import ip_address
from typing import TYPE_CHECKING, Any
from urllib.parse import SplitResult, parse_qs, unquote, urlencode, urlsplit, urlunsplit

if TYPE_CHECKING:
    from collections.abc import Callable

DOCUMENTATION = """
name: alertmanager
author: The sddc.pve contributors
version_added: 0.1.0
short_description: Build an Alertmanager configuration from the variables of the monitoring role
description:
  - Accepts mail servers in the common notations, and the webhook URLs of popular chat services.
options:
  _input:
    type: dict
    required: true
    description: >-
      The role's variables without the prefix C(pve_monitoring_), the Alertmanager C(version), and the fully
      qualified name of the C(host) that Alertmanager runs on. C(accepted) holds the entries of
      C(pve_ignore_checks).
"""
EXAMPLES = """
- name: Show the errors in the settings
  ansible.builtin.debug:
    msg: "{{ ({'mail': 'admin@example.org'} | sddc.pve.alertmanager).faults }}"
"""
RETURN = """
_value:
  type: dict
  description: >-
    The Alertmanager configuration in C(config), the integrations in C(ways), named as in Alertmanager's
    metrics, and any errors in the input in C(faults).
"""

# Mail server ports by their names in /etc/services.
PORTS = {"smtp": 25, "submission": 587, "submissions": 465, "smtps": 465}
IMPLICIT_TLS_PORT = 465
STARTTLS_PORT = 587
HOST = re.compile(r"(?!\d+\Z)[\w.-]+")
MAILBOX = re.compile(r"""[^\s@<>"(),:;]+@[^\s@<>"(),:;]+""")
# Matches one entry of an address list and the separator after it: `Jane <MAILBOX>` or `MAILBOX (Jane)`.
ADDRESS = re.compile(
    rf"\s*(?:(?P<name>[^@<>]*?)\s*<(?:mailto:)?(?P<named>{MAILBOX.pattern})>"
    rf"|(?:mailto:)?(?P<bare>{MAILBOX.pattern})(?:\s*\((?P<comment>[^()]*)\))?)(?:[\s,;]+|\Z)"
)
ID = re.compile(r"[\w-]+")
FQDN = re.compile(r"(?!localhost\.)[A-Za-z0-9-]+(\.[A-Za-z0-9-]+)+")

# The title states the problem and the number of alerts. Third-party alerts may have no summary.
SUMMARY = "{{ or .Annotations.summary .Labels.alertname }}"
TITLE = (
    "{{ with .CommonLabels.cluster }}{{ . }}: {{ end }}"
    '{{ if eq .Status "firing" }}{{ with index .Alerts.Firing 0 }}' + SUMMARY + "{{ end }}"
    "{{ if and (gt (len .Alerts.Firing) 1) (not .CommonAnnotations.summary) }}"
    " (1 of {{ len .Alerts.Firing }}){{ end }}"
    "{{ else }}resolved: {{ with index .Alerts 0 }}" + SUMMARY + "{{ end }}{{ end }}"
)
# A problem that affects several nodes raises one alert per node. Their common summary is printed only once.
IF_NEW = "{{ $what := or .Annotations.summary .Labels.alertname }}{{ if ne $what $last }}{{ $last = $what }}"
# For each alert, the first line states the problem and the second the remedy.
TEXT = (
    '{{ $last := "" }}{{ range .Alerts.Firing }}' + IF_NEW + "{{ $what }}\n"
    "{{ .Annotations.description }}\n\n{{ end }}{{ end }}"
    '{{ $last = "" }}{{ range .Alerts.Resolved }}' + IF_NEW + "Resolved: {{ $what }}\n\n{{ end }}{{ end }}"
)
BELOW_TITLE = (
    "{{ if gt (len .Alerts) 1 }}" + TEXT + "{{ else }}{{ with index .Alerts 0 }}"
    '{{ if eq .Status "firing" }}{{ .Annotations.description }}{{ else }}No action is needed.{{ end }}'
    "{{ end }}{{ end }}"
)


# The equivalent template for ntfy, which receives the alerts as JSON.
NTFY_TEXT = (
    '{{ range .alerts }}{{ if eq .status "firing" }}{{ .annotations.summary }}\n'
    "{{ .annotations.description }}{{ else }}Resolved: {{ .annotations.summary }}{{ end }}\n\n{{ end }}"
)
TELEGRAM_HINT = (
    "use https://api.telegram.org/botTOKEN/sendMessage?chat_id=NUMBER. To find the number, send the bot a "
    "message and open https://api.telegram.org/botTOKEN/getUpdates"
)


class InvalidSettingError(ValueError):
    """A setting is invalid. The message explains how to correct it, and never contains a secret."""


def escape_template(text: str) -> str:
    """Escape text that Alertmanager treats as a template, so that it is rendered unchanged."""
    return text.replace("{{", '{{ "{{" }}')


def parse_version(version: str) -> tuple[int, int]:
    """Return the major and minor version. An unknown version is assumed to support everything."""
    match = re.match(r"(?:\d+:)?(\d+)\.(\d+)", version)
    return (int(match[1]), int(match[2])) if match else (99, 0)


def parse_addresses(value: Any, name: str) -> list[str]:
    """Parse a list or string of email addresses, keeping any display names."""
    text = ", ".join(map(str, value)) if isinstance(value, list) else str(value)
    addresses, end = [], 0
    while address := ADDRESS.match(text, end):
        display_name = (address["name"] or address["comment"] or "").strip("\"' ")
        user, domain = (address["named"] or address["bare"]).split("@")
        try:
            domain = domain.encode("idna").decode()
        except UnicodeError:
            break
        if not user.isascii():
            break
        # Drop a non-ASCII display name, because Alertmanager would encode the address along with it.
        addresses.append(formataddr((display_name if display_name.isascii() else "", f"{user}@{domain}")))
        end = address.end()
    if not addresses or end < len(text):
        raise InvalidSettingError(
            f"{name} is {text!r}: specify email addresses, such as admin@example.org or "
            "Jane Doe <jane@example.org>"
        )
    return addresses


def parse_smarthost(value: str, *, has_login: bool) -> tuple[str, bool]:
    """Return the mail server as `host:port`, and whether STARTTLS is required."""
    url_match = re.fullmatch(r"(?:(\w+)://)?(.*?)/?", value.strip())
    scheme, location = url_match.groups() if url_match else (None, "")
    scheme = scheme and scheme.lower()
    invalid = InvalidSettingError(
        f"pve_monitoring_smarthost is {value!r}: specify the mail server's name and port, such as "
        "smtp.example.org:587"
    )
    if "@" in location:
        raise InvalidSettingError(
            "pve_monitoring_smarthost contains credentials: move them to pve_monitoring_login and "
            "pve_monitoring_password"
        )
    if scheme not in (None, "smtp", "smtps"):
        raise invalid
    host_match = re.fullmatch(r"\[([^]]*)](?::(\w+))?|([^:]*)(?::(\w+))?", location)
    host, port = (
        (host_match[1] or host_match[3], host_match[2] or host_match[4]) if host_match else (location, None)
    )
    if not HOST.fullmatch(host or ""):
        try:
            host = f"[{ip_address(host or '')}]"
        except ValueError:
            raise invalid from None
    default = IMPLICIT_TLS_PORT if scheme == "smtps" else STARTTLS_PORT if has_login else PORTS["smtp"]
    port_text = str(port or default)
    number = PORTS.get(port_text, int(port_text) if port_text.isdecimal() else 0)
    if not 0 < number < 1 << 16:
        raise invalid
    if scheme == "smtps" and number != IMPLICIT_TLS_PORT:
        raise InvalidSettingError(
            f"pve_monitoring_smarthost is {value!r}: Alertmanager supports implicit TLS only on port 465. "
            "Use that port, or port 587 without smtps://"
        )
    is_local = host in ("localhost", "[::1]") or host.startswith("127.")
    # Port 587 implies STARTTLS, unless the user opts out with an explicit smtp://.
    requires_starttls = has_login or (number == STARTTLS_PORT and scheme is None and not is_local)
    return f"{host}:{number}", requires_starttls and number != IMPLICIT_TLS_PORT


def smtp_settings(options: dict[str, Any], to: list[str]) -> tuple[str, str, bool, str, str]:
    """Return the sender, the server as `host:port`, whether STARTTLS is required, the login and password."""
    login, password = (str(options.get(name) or "") for name in ("login", "password"))
    if login and not password:
        raise InvalidSettingError(
            "pve_monitoring_login is set without a password: set pve_monitoring_password"
        )
    # Mail providers expect the sender to be the address of the authenticated user.
    sender = options.get("sender") or (login if MAILBOX.fullmatch(login) else to[0])
    senders = parse_addresses(sender, "pve_monitoring_sender")
    if len(senders) != 1:
        raise InvalidSettingError("pve_monitoring_sender contains several addresses: specify only one")
    smarthost, requires_starttls = parse_smarthost(
        str(options.get("smarthost") or "localhost:25"), has_login=bool(login)
    )
    return senders[0], smarthost, requires_starttls, login, password


def mail(options: dict[str, Any], _version: tuple[int, int]) -> tuple[str, dict[str, Any]]:
    """Return the email receiver."""
    to = parse_addresses(options["mail"], "pve_monitoring_mail")
    sender, smarthost, requires_starttls, login, password = smtp_settings(options, to)
    return "email", {
        "to": escape_template(", ".join(to)),
        "from": escape_template(sender),
        "smarthost": smarthost,
        # Many servers reject Alertmanager's default greeting name, "localhost".
        **({"hello": options["host"]} if FQDN.fullmatch(str(options.get("host") or "")) else {}),
        "require_tls": requires_starttls,
        **({"auth_username": login, "auth_password": password} if login else {}),
        "headers": {"Subject": TITLE},
        "html": "",
        "text": TEXT,
    }


def slack(url: SplitResult, _version: tuple[int, int]) -> tuple[str, dict[str, Any]]:
    """Return the receiver for a Slack incoming webhook."""
    if not url.path.startswith("/services/"):
        raise InvalidSettingError(
            "pve_monitoring_webhook is the URL of a Slack workflow, which expects custom fields: create an "
            "incoming webhook in Slack instead. Its URL begins with https://hooks.slack.com/services/"
        )
    return slack_message(url)


def slack_message(url: SplitResult) -> tuple[str, dict[str, Any]]:
    """Return a receiver that sends messages in Slack's format."""
    return "slack", {
        "api_url": urlunsplit(url),
        "title": TITLE,
        "title_link": "",
        "text": BELOW_TITLE,
        "fallback": TITLE,
    }


def slack_compatible(url: SplitResult, _version: tuple[int, int]) -> tuple[str, dict[str, Any]]:
    """Return the receiver for Mattermost and Rocket.Chat, which accept Slack's format."""
    return slack_message(url)


def discord(url: SplitResult, version: tuple[int, int]) -> tuple[str, dict[str, Any]]:
    """Return the receiver for a Discord webhook, removing any /slack or /github suffix from the URL."""
    if not re.match(r"/api/(v\d+/)?webhooks/", url.path):
        raise InvalidSettingError(
            "pve_monitoring_webhook is a Discord URL, but not a webhook: create one in the channel "
            "settings, under Integrations, and copy its URL"
        )
    require_version(version, (0, 25), "Discord")
    path = re.sub(r"/(slack|github)/?$", "", url.path)
    return "discord", {
        "webhook_url": urlunsplit(url._replace(path=path)),
        "title": TITLE,
        "message": BELOW_TITLE,
    }


def teams(url: SplitResult, version: tuple[int, int]) -> tuple[str, dict[str, Any]]:
    """Return the receiver for a Microsoft Teams workflow or legacy connector."""
    is_connector = re.search(r"\.office(365)?\.com\Z", url.hostname or "") is not None
    if is_connector and (0, 26) <= version < (0, 28):
        return "msteams", {"webhook_url": urlunsplit(url), "title": TITLE, "text": BELOW_TITLE}
    require_version(version, (0, 28), "Microsoft Teams")
    return "msteamsv2", {"webhook_url": urlunsplit(url), "title": TITLE, "text": BELOW_TITLE}


def telegram(url: SplitResult, version: tuple[int, int]) -> tuple[str, dict[str, Any]]:
    """Return the receiver for a Telegram bot."""
    require_version(version, (0, 24), "Telegram")
    token = re.match(r"/bot(\d+:[\w-]+)", unquote(url.path))
    chat = parse_qs(url.query).get("chat_id", [""])[0]
    if not token or not re.fullmatch(r"-?\d+", chat):
        raise InvalidSettingError(
            "pve_monitoring_webhook is a Telegram URL that lacks the bot token or the chat ID: "
            + TELEGRAM_HINT
        )
    return "telegram", {
        "bot_token": token[1],
        "chat_id": int(chat),
        "parse_mode": "",
        "message": TITLE + "\n" + BELOW_TITLE,
    }


def ntfy(url: SplitResult, _version: tuple[int, int]) -> tuple[str, dict[str, Any]]:
    """Return the receiver for ntfy, which formats Alertmanager's JSON using a template in the URL."""
    if re.search(r"(^|&)(tpl|template)=", url.query):
        return "webhook", {"url": urlunsplit(url)}
    template_query = urlencode({"tpl": "1", "t": "{{ .commonLabels.cluster }}", "m": NTFY_TEXT})
    return "webhook", {
        "url": urlunsplit(url._replace(query="&".join(filter(None, [url.query, template_query]))))
    }


def require_version(version: tuple[int, int], minimum: tuple[int, int], chat: str) -> None:
    """Raise an error if this Alertmanager version is too old to support the chat service."""
    if version < minimum:
        raise InvalidSettingError(
            f"{chat} requires Alertmanager {minimum[0]}.{minimum[1]}, but this monitoring host has "
            f"{version[0]}.{version[1]}: use a host with Debian 13 or newer, or use pve_monitoring_mail"
        )


CHATS: dict[str, Callable[[SplitResult, tuple[int, int]], tuple[str, dict[str, Any]]]] = {
    r"hooks\.slack(-gov)?\.com/": slack,
    r"([\w-]+\.)?discord(app)?\.com/": discord,
    r"([\w-]+\.)?(webhook\.office|outlook\.office|outlook\.office365)\.com/": teams,
    r"[\w.-]+\.(logic\.azure\.com|api\.powerplatform\.com)(:443)?/.*workflows/": teams,
    r"api\.telegram\.org/": telegram,
    r"([^/@]+@)?([\w-]+\.)*ntfy\.[\w.-]+(:\d+)?/[\w-]+/?(\?|\Z)": ntfy,
    # Mattermost, then Rocket.Chat.
    r"[^/?]+/([\w-]+/)*hooks/([a-z0-9]{26}|[A-Za-z0-9]{17,24}/[A-Za-z0-9]{40,})/?\Z": slack_compatible,
}


def chat(options: dict[str, Any], version: tuple[int, int]) -> tuple[str, dict[str, Any]]:
    """Return the receiver for a webhook URL: a known chat service, or otherwise a generic webhook."""
    value = str(options["webhook"]).strip(" \t\r\n<>\"'")
    if re.fullmatch(r"(bot)?\d{6,}:[\w-]{30,}.*", value):
        raise InvalidSettingError(
            "pve_monitoring_webhook is a Telegram bot token, not a URL: " + TELEGRAM_HINT
        )
    parts = re.fullmatch(r"((?i:https?)://)?([^\s{}\"'<>/?]+)([/?][^\s{}\"'<>]*)?", value)
    if not parts:
        raise InvalidSettingError(
            "pve_monitoring_webhook is not a URL: specify one such as https://example.org/alerts"
        )
    scheme, host, path = (parts[1] or "").lower(), parts[2], parts[3] or ""
    # Host names are case-insensitive, but credentials before an @ are not.
    location = host.lower() + path if "@" not in host else host + path
    for pattern, receiver in CHATS.items():
        if re.match(pattern, location):
            # A self-hosted server may have no certificate, so http:// is allowed.
            is_self_hosted = receiver in (slack_compatible, ntfy)
            return receiver(urlsplit(((is_self_hosted and scheme) or "https://") + location), version)
    if not scheme:
        raise InvalidSettingError(
            "pve_monitoring_webhook does not begin with https:// or http://: specify the full URL"
        )
    return "webhook", {"url": scheme + location}


def route(ignored: list[str]) -> dict[str, Any]:
    """Return the routing tree. Urgent alerts are sent promptly, and the rest are batched.

    `ignored` holds the warnings that are not sent, each as ID or ID:NODE.
    """
    routes: list[dict[str, Any]] = [
        {"receiver": "test", "matchers": ['alertname="PveTest"'], "group_by": ["run"], "group_wait": "0s"},
    ]
    names_by_node: dict[str, list[str]] = {}
    for name, _colon, node in (entry.partition(":") for entry in ignored):
        names_by_node.setdefault(node, []).append(name)
    for node, names in names_by_node.items():
        pattern, on_node = "|".join(names), [f'node="{node}"'] if node else []
        routes += [
            {"receiver": "nobody", "matchers": ['severity="warning"', f'{label}=~"{pattern}"', *on_node]}
            for label in ("alertname", "check", "name")
        ]
    urgent = {"group_interval": "30s", "repeat_interval": "12h"}
    routes += [
        # Report several failed nodes and the resulting loss of quorum in a single message.
        {
            "matchers": ['alertname=~"Pve(NodeMissing|NoQuorum|ClusterSilent)"'],
            "group_by": ["cluster"],
            "group_wait": "5s",
            **urgent,
        },
        {"matchers": ['alertname=~"CephOSDDown.*"'], "group_by": ["cluster"], **urgent},
        {"matchers": ['severity="critical"'], **urgent},
    ]
    return {
        "receiver": "told",
        "group_by": ["cluster", "alertname"],
        "group_wait": "30s",
        "group_interval": "10m",
        "repeat_interval": "3d",
        "routes": routes,
    }


def alertmanager(options: dict[str, Any]) -> dict[str, Any]:
    """Return the configuration, the integrations that it uses, and any errors in the settings."""
    version = parse_version(str(options.get("version") or ""))
    faults: list[str] = []
    receivers: dict[str, dict[str, Any]] = {}
    ignored = options.get("ignore") or []
    ignored = (
        ignored.replace(",", " ").split() if isinstance(ignored, str) else [str(item) for item in ignored]
    )
    if not all(ID.fullmatch(item) for item in ignored):
        faults.append("pve_validate_ignore: specify check IDs or alert names, such as ha-memory")
    for name, receiver in (("mail", mail), ("webhook", chat)):
        if options.get(name):
            try:
                integration, settings = receiver(options, version)
            except InvalidSettingError as error:
                faults.append(str(error))
            else:
                receivers[integration] = settings
    if not receivers and not faults:
        faults.append(
            "no recipient for alerts is configured: set pve_monitoring_mail, as in "
            "-e pve_monitoring_mail=admin@example.org, or pve_monitoring_webhook"
        )

    def integrations(*, send_resolved: bool) -> dict[str, Any]:
        return {
            f"{integration}_configs": [{**settings, "send_resolved": send_resolved}]
            for integration, settings in receivers.items()
        }

    config = {
        "route": route([*ignored, *options.get("accepted", [])]),
        "receivers": [
            {"name": "told", **integrations(send_resolved=True)},
            {"name": "test", **integrations(send_resolved=False)},
            {"name": "nobody"},
        ],
    }
    return {"config": config, "ways": list(receivers), "faults": faults}


class FilterModule:
    """Registers the filter with Ansible."""

    def filters(self) -> dict[str, Callable[..., Any]]:
        """Return the filters by name."""
        return {"alertmanager": alertmanager}
