# Copyright: the sddc.pve contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""What people write of their mail server and their chat, as a configuration of Alertmanager.

It is made on the controller, since a monitoring host may be of any machine type. Of the alerts it knows only
which are urgent.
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
short_description: Make a configuration of Alertmanager from the variables of the role monitoring
description:
  - Understands mail servers as people write them, and the URLs of common chats.
options:
  _input:
    type: dict
    required: true
    description: >-
      The role's variables without their C(pve_monitoring_), the C(version) of Alertmanager, and the full
      name of the C(host) that it runs on.
"""
EXAMPLES = """
- name: See what is wrong with it
  ansible.builtin.debug:
    msg: "{{ ({'mail': 'admin@example.org'} | sddc.pve.alertmanager).faults }}"
"""
RETURN = """
_value:
  type: dict
  description: C(config) for Alertmanager, C(ways) as its metrics name them, and C(faults) in what was given.
"""

# Ports of mail servers, as /etc/services names them.
PORTS = {"smtp": 25, "submission": 587, "submissions": 465, "smtps": 465}
TLS_FROM_THE_START = 465
STARTTLS = 587
HOST = re.compile(r"(?!\d+\Z)[\w.-]+")
MAILBOX = re.compile(r"""[^\s@<>"(),:;]+@[^\s@<>"(),:;]+""")
# Addresses one after the other, with whatever is between them: `Jane <MAILBOX>`, or `MAILBOX (Jane)`.
PERSON = re.compile(
    rf"\s*(?:(?P<name>[^@<>]*?)\s*<(?:mailto:)?(?P<named>{MAILBOX.pattern})>"
    rf"|(?:mailto:)?(?P<bare>{MAILBOX.pattern})(?:\s*\((?P<comment>[^()]*)\))?)(?:[\s,;]+|\Z)"
)
ID = re.compile(r"[\w-]+")
FULL_NAME = re.compile(r"(?!localhost\.)[A-Za-z0-9-]+(\.[A-Za-z0-9-]+)+")

# What is wrong, and how many things are. An alert of somebody else may have no summary.
WHAT = "{{ or .Annotations.summary .Labels.alertname }}"
TITLE = (
    "{{ with .CommonLabels.cluster }}{{ . }}: {{ end }}"
    '{{ if eq .Status "firing" }}{{ with index .Alerts.Firing 0 }}' + WHAT + "{{ end }}"
    "{{ if and (gt (len .Alerts.Firing) 1) (not .CommonAnnotations.summary) }}"
    " (1 of {{ len .Alerts.Firing }}){{ end }}"
    "{{ else }}resolved: {{ with index .Alerts 0 }}" + WHAT + "{{ end }}{{ end }}"
)
# One cause on several nodes is an alert for each, with the same summary: that is written once.
IF_NEW = "{{ $what := or .Annotations.summary .Labels.alertname }}{{ if ne $what $last }}{{ $last = $what }}"
# The first line says what is wrong, the next what to do.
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


# The same in the words of ntfy, which sees the alerts as JSON.
NTFY_TEXT = (
    '{{ range .alerts }}{{ if eq .status "firing" }}{{ .annotations.summary }}\n'
    "{{ .annotations.description }}{{ else }}Resolved: {{ .annotations.summary }}{{ end }}\n\n{{ end }}"
)
HOW_TELEGRAM = (
    "give https://api.telegram.org/botTOKEN/sendMessage?chat_id=NUMBER. Write to the bot, and "
    "https://api.telegram.org/botTOKEN/getUpdates shows the number"
)


class UnusableError(ValueError):
    """What was written can't be used; the text says what to write. It never repeats a secret."""


def literal(text: str) -> str:
    """Return a text that Alertmanager takes for a template, so that it comes out as it is."""
    return text.replace("{{", '{{ "{{" }}')


def release(version: str) -> tuple[int, int]:
    """Return the first two numbers of a version; who is unknown can all."""
    found = re.match(r"(?:\d+:)?(\d+)\.(\d+)", version)
    return (int(found[1]), int(found[2])) if found else (99, 0)


def mailboxes(written: Any, name: str) -> list[str]:
    """Return mail addresses, each with its name if it has one, from a list or a text."""
    text = ", ".join(map(str, written)) if isinstance(written, list) else str(written)
    found, end = [], 0
    while person := PERSON.match(text, end):
        who = (person["name"] or person["comment"] or "").strip("\"' ")
        user, domain = (person["named"] or person["bare"]).split("@")
        try:
            domain = domain.encode("idna").decode()
        except UnicodeError:
            break
        if not user.isascii():
            break
        # Alertmanager encodes a name that is not ASCII together with the address.
        found.append(formataddr((who if who.isascii() else "", f"{user}@{domain}")))
        end = person.end()
    if not found or end < len(text):
        raise UnusableError(
            f"{name} is {text!r}: give mail addresses, as in admin@example.org or Jane Doe <jane@example.org>"
        )
    return found


def mail_server(written: str, *, has_login: bool) -> tuple[str, bool]:
    """Return host and port of a mail server, and whether it is asked to encrypt what begins in clear text."""
    found = re.fullmatch(r"(?:(\w+)://)?(.*?)/?", written.strip())
    scheme, place = found.groups() if found else (None, "")
    scheme = scheme and scheme.lower()
    wrong = UnusableError(
        f"pve_monitoring_smarthost is {written!r}: give the mail server's name with its port, as in "
        "smtp.example.org:587"
    )
    if "@" in place:
        raise UnusableError(
            "pve_monitoring_smarthost has a login in it: give it as pve_monitoring_login and "
            "pve_monitoring_password"
        )
    if scheme not in (None, "smtp", "smtps"):
        raise wrong
    bare = re.fullmatch(r"\[([^]]*)](?::(\w+))?|([^:]*)(?::(\w+))?", place)
    host, port = (bare[1] or bare[3], bare[2] or bare[4]) if bare else (place, None)
    if not HOST.fullmatch(host or ""):
        try:
            host = f"[{ip_address(host or '')}]"
        except ValueError:
            raise wrong from None
    default = TLS_FROM_THE_START if scheme == "smtps" else STARTTLS if has_login else PORTS["smtp"]
    named = str(port or default)
    number = PORTS.get(named, int(named) if named.isdecimal() else 0)
    if not 0 < number < 1 << 16:
        raise wrong
    if scheme == "smtps" and number != TLS_FROM_THE_START:
        raise UnusableError(
            f"pve_monitoring_smarthost is {written!r}: Alertmanager begins with TLS at port 465 only. Give "
            "that, or port 587 without smtps://"
        )
    is_local = host in ("localhost", "[::1]") or host.startswith("127.")
    # Port 587 is there for it. Who writes smtp:// knows better.
    is_asked = has_login or (number == STARTTLS and scheme is None and not is_local)
    return f"{host}:{number}", is_asked and number != TLS_FROM_THE_START


def submission(wanted: dict[str, Any], to: list[str]) -> tuple[str, str, bool, str, str]:
    """Return the sender, the server with its port, whether it is asked to encrypt, login and password."""
    login, password = (str(wanted.get(name) or "") for name in ("login", "password"))
    if login and not password:
        raise UnusableError("pve_monitoring_login has no pve_monitoring_password")
    # Providers take the mail of those that log in, under their own address.
    sender = wanted.get("sender") or (login if MAILBOX.fullmatch(login) else to[0])
    senders = mailboxes(sender, "pve_monitoring_sender")
    if len(senders) != 1:
        raise UnusableError("pve_monitoring_sender names several: give one address")
    smarthost, is_asked = mail_server(str(wanted.get("smarthost") or "localhost:25"), has_login=bool(login))
    return senders[0], smarthost, is_asked, login, password


def mail(wanted: dict[str, Any], _version: tuple[int, int]) -> tuple[str, dict[str, Any]]:
    """Return the receiver that sends mail."""
    to = mailboxes(wanted["mail"], "pve_monitoring_mail")
    sender, smarthost, is_asked, login, password = submission(wanted, to)
    return "email", {
        "to": literal(", ".join(to)),
        "from": literal(sender),
        "smarthost": smarthost,
        # Many servers turn away whoever calls itself "localhost", as Alertmanager does.
        **({"hello": wanted["host"]} if FULL_NAME.fullmatch(str(wanted.get("host") or "")) else {}),
        "require_tls": is_asked,
        **({"auth_username": login, "auth_password": password} if login else {}),
        "headers": {"Subject": TITLE},
        "html": "",
        "text": TEXT,
    }


def slack(url: SplitResult, _version: tuple[int, int]) -> tuple[str, dict[str, Any]]:
    """Return the receiver for an incoming webhook of Slack."""
    if not url.path.startswith("/services/"):
        raise UnusableError(
            "pve_monitoring_webhook is the URL of a Slack workflow, which needs its own fields: create "
            "an incoming webhook there, whose URL begins with https://hooks.slack.com/services/"
        )
    return slack_message(url)


def slack_message(url: SplitResult) -> tuple[str, dict[str, Any]]:
    """Return a receiver that sends what Slack takes."""
    return "slack", {
        "api_url": urlunsplit(url),
        "title": TITLE,
        "title_link": "",
        "text": BELOW_TITLE,
        "fallback": TITLE,
    }


def like_slack(url: SplitResult, _version: tuple[int, int]) -> tuple[str, dict[str, Any]]:
    """Return the receiver for Mattermost and Rocket.Chat, which take what Slack does."""
    return slack_message(url)


def discord(url: SplitResult, version: tuple[int, int]) -> tuple[str, dict[str, Any]]:
    """Return the receiver for a webhook of Discord, also where its form for Slack was asked for."""
    if not re.match(r"/api/(v\d+/)?webhooks/", url.path):
        raise UnusableError(
            "pve_monitoring_webhook is a Discord URL, but not a webhook: create one in the settings of the "
            "channel, under Integrations, and copy its URL"
        )
    needs(version, (0, 25), "Discord")
    path = re.sub(r"/(slack|github)/?$", "", url.path)
    return "discord", {
        "webhook_url": urlunsplit(url._replace(path=path)),
        "title": TITLE,
        "message": BELOW_TITLE,
    }


def teams(url: SplitResult, version: tuple[int, int]) -> tuple[str, dict[str, Any]]:
    """Return the receiver for Microsoft Teams: a workflow, or a connector of former days."""
    is_connector = re.search(r"\.office(365)?\.com\Z", url.hostname or "") is not None
    if is_connector and (0, 26) <= version < (0, 28):
        return "msteams", {"webhook_url": urlunsplit(url), "title": TITLE, "text": BELOW_TITLE}
    needs(version, (0, 28), "Microsoft Teams")
    return "msteamsv2", {"webhook_url": urlunsplit(url), "title": TITLE, "text": BELOW_TITLE}


def telegram(url: SplitResult, version: tuple[int, int]) -> tuple[str, dict[str, Any]]:
    """Return the receiver for a Telegram bot."""
    needs(version, (0, 24), "Telegram")
    token = re.match(r"/bot(\d+:[\w-]+)", unquote(url.path))
    chat = parse_qs(url.query).get("chat_id", [""])[0]
    if not token or not re.fullmatch(r"-?\d+", chat):
        raise UnusableError(
            "pve_monitoring_webhook is a Telegram URL without the bot's token or the chat id: " + HOW_TELEGRAM
        )
    return "telegram", {
        "bot_token": token[1],
        "chat_id": int(chat),
        "parse_mode": "",
        "message": TITLE + "\n" + BELOW_TITLE,
    }


def ntfy(url: SplitResult, _version: tuple[int, int]) -> tuple[str, dict[str, Any]]:
    """Return the receiver for ntfy, which makes a text of Alertmanager's JSON when the URL says how."""
    if re.search(r"(^|&)(tpl|template)=", url.query):
        return "webhook", {"url": urlunsplit(url)}
    form = urlencode({"tpl": "1", "t": "{{ .commonLabels.cluster }}", "m": NTFY_TEXT})
    return "webhook", {"url": urlunsplit(url._replace(query="&".join(filter(None, [url.query, form]))))}


def needs(version: tuple[int, int], least: tuple[int, int], chat: str) -> None:
    """Refuse a chat that this Alertmanager does not know yet."""
    if version < least:
        raise UnusableError(
            f"{chat} needs Alertmanager {least[0]}.{least[1]}, and this monitoring host has "
            f"{version[0]}.{version[1]}: take a host with Debian 13 or newer, or pve_monitoring_mail"
        )


CHATS: dict[str, Callable[[SplitResult, tuple[int, int]], tuple[str, dict[str, Any]]]] = {
    r"hooks\.slack(-gov)?\.com/": slack,
    r"([\w-]+\.)?discord(app)?\.com/": discord,
    r"([\w-]+\.)?(webhook\.office|outlook\.office|outlook\.office365)\.com/": teams,
    r"[\w.-]+\.(logic\.azure\.com|api\.powerplatform\.com)(:443)?/.*workflows/": teams,
    r"api\.telegram\.org/": telegram,
    r"([^/@]+@)?([\w-]+\.)*ntfy\.[\w.-]+(:\d+)?/[\w-]+/?(\?|\Z)": ntfy,
    # Mattermost, then Rocket.Chat.
    r"[^/?]+/([\w-]+/)*hooks/([a-z0-9]{26}|[A-Za-z0-9]{17,24}/[A-Za-z0-9]{40,})/?\Z": like_slack,
}


def chat(wanted: dict[str, Any], version: tuple[int, int]) -> tuple[str, dict[str, Any]]:
    """Return the receiver for a URL: of a chat, or of a program that takes what Alertmanager sends."""
    written = str(wanted["webhook"]).strip(" \t\r\n<>\"'")
    if re.fullmatch(r"(bot)?\d{6,}:[\w-]{30,}.*", written):
        raise UnusableError("pve_monitoring_webhook is the token of a Telegram bot: " + HOW_TELEGRAM)
    parts = re.fullmatch(r"((?i:https?)://)?([^\s{}\"'<>/?]+)([/?][^\s{}\"'<>]*)?", written)
    if not parts:
        raise UnusableError("pve_monitoring_webhook is not a URL: give one as in https://example.org/alerts")
    scheme, host, path = (parts[1] or "").lower(), parts[2], parts[3] or ""
    # Names of hosts are the same in capitals. What is before an @ is a login.
    place = host.lower() + path if "@" not in host else host + path
    for pattern, receiver in CHATS.items():
        if re.match(pattern, place):
            # A server of one's own may have no certificate.
            is_own = receiver in (like_slack, ntfy)
            return receiver(urlsplit(((is_own and scheme) or "https://") + place), version)
    if not scheme:
        raise UnusableError(
            "pve_monitoring_webhook begins with neither https:// nor http://: write it in full"
        )
    return "webhook", {"url": scheme + place}


def route(ignored: list[str]) -> dict[str, Any]:
    """Return the routes: urgent alerts are sent at once, and the rest in few messages."""
    routes: list[dict[str, Any]] = [
        {"receiver": "test", "matchers": ['alertname="PveTest"'], "group_by": ["run"], "group_wait": "0s"},
    ]
    if ignored:
        known = "|".join(ignored)
        routes += [
            {"receiver": "nobody", "matchers": ['severity="warning"', f'{label}=~"{known}"']}
            for label in ("alertname", "check", "name")
        ]
    urgent = {"group_interval": "30s", "repeat_interval": "12h"}
    routes += [
        # Several nodes that fail, and the quorum that goes with them, are one message.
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


def alertmanager(wanted: dict[str, Any]) -> dict[str, Any]:
    """Return a configuration, the ways by which it notifies somebody, and what could not be understood."""
    version = release(str(wanted.get("version") or ""))
    faults: list[str] = []
    receivers: dict[str, dict[str, Any]] = {}
    ignored = wanted.get("ignore") or []
    ignored = ignored.replace(",", " ").split() if isinstance(ignored, str) else [str(one) for one in ignored]
    if not all(ID.fullmatch(one) for one in ignored):
        faults.append("pve_validate_ignore: give ids of checks or names of alerts, as in ha-memory")
    for name, receiver in (("mail", mail), ("webhook", chat)):
        if wanted.get(name):
            try:
                way, settings = receiver(wanted, version)
            except UnusableError as fault:
                faults.append(str(fault))
            else:
                receivers[way] = settings
    if not receivers and not faults:
        faults.append(
            "give an address for alerts, as in -e pve_monitoring_mail=admin@example.org, or a "
            "pve_monitoring_webhook"
        )

    def integrations(*, also_of_the_end: bool) -> dict[str, Any]:
        return {
            f"{way}_configs": [{**settings, "send_resolved": also_of_the_end}]
            for way, settings in receivers.items()
        }

    config = {
        "route": route(ignored),
        "receivers": [
            {"name": "told", **integrations(also_of_the_end=True)},
            {"name": "test", **integrations(also_of_the_end=False)},
            {"name": "nobody"},
        ],
    }
    return {"config": config, "ways": list(receivers), "faults": faults}


class FilterModule:
    """The filters of this file."""

    def filters(self) -> dict[str, Callable[..., Any]]:
        """Return them by name."""
        return {"alertmanager": alertmanager}
