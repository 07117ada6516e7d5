# SPDX-License-Identifier: GPL-3.0-or-later
"""Fake mail servers and chat services for Alertmanager, run in a loopback-only network namespace.

Reads ``program``, ``config`` and ``alerts`` (a list of batches) as JSON and runs Alertmanager until the first
message arrives. Then writes ``arrived`` (the messages) and ``receivers`` (the receiver of each alert group).
"""

import email
import http.server
import json
import os
import socketserver
import ssl
import subprocess
import sys
import threading
import time
import urllib.error
import urllib.request
from email.policy import default
from pathlib import Path

NAMES = (
    "smtp.example.org",
    "hooks.slack.com",
    "discord.com",
    "x.westeurope.logic.azure.com",
    "api.telegram.org",
)
# The field that each chat service requires in a message.
REQUIRED_FIELD = {
    "hooks.slack.com": "attachments",
    "discord.com": "embeds",
    "x.westeurope.logic.azure.com": "attachments",
}
# Timeout in seconds. Only a failing test waits this long.
TIMEOUT = 120
API = "http://127.0.0.1:9093/api/v2"
arrived = []


class Mail(socketserver.StreamRequestHandler):
    """An SMTP server. Port 465 uses implicit TLS, port 587 requires STARTTLS, and port 25 offers it."""

    def reply(self, line):
        self.wfile.write(line.encode() + b"\r\n")

    def encrypt(self):
        self.request = CONTEXT.wrap_socket(self.request, server_side=True)
        self.rfile, self.wfile = self.request.makefile("rb"), self.request.makefile("wb", buffering=0)

    def handle(self):
        port = self.server.server_address[1]
        is_encrypted, login = port == 465, None
        if is_encrypted:
            self.encrypt()
        self.reply("220 smtp.example.org")
        while line := self.rfile.readline():
            verb = line.split()[0].upper() if line.split() else b""
            if verb in {b"EHLO", b"HELO"} and line.split()[1] == b"localhost":
                self.reply("504 5.5.2 <localhost>: Helo command rejected: need fully-qualified hostname")
            elif verb == b"EHLO":
                self.reply("250-smtp.example.org")
                if not is_encrypted:
                    self.reply("250-STARTTLS")
                self.reply("250 AUTH PLAIN" if is_encrypted else "250 8BITMIME")
            elif verb == b"STARTTLS":
                self.reply("220 go")
                self.encrypt()
                is_encrypted = True
            elif verb == b"AUTH":
                login = line.split()[2].decode()
                self.reply("235 ok")
            elif verb == b"MAIL" and port == 587 and not is_encrypted:
                self.reply("530 5.7.0 Must issue a STARTTLS command first")
            elif verb == b"DATA":
                self.reply("354 go on")
                text = b""
                while (line := self.rfile.readline()) not in (b".\r\n", b""):
                    text += line
                message = email.message_from_bytes(text, policy=default)
                mail = {"port": port, "encrypted": is_encrypted, "login": login}
                mail |= {name: str(message[name]) for name in ("From", "To", "Subject")}
                arrived.append(mail | {"text": message.get_body(("plain",)).get_content()})
                self.reply("250 ok")
            elif verb == b"QUIT":
                self.reply("221 bye")
                return
            else:
                self.reply("250 ok")


class Chat(http.server.BaseHTTPRequestHandler):
    def log_message(self, *_):
        pass

    def do_POST(self):
        host = self.headers["Host"].split(":")[0]
        message = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        is_valid = REQUIRED_FIELD.get(host, "") in {"", *message}
        if is_valid:
            arrived.append({"host": host, "path": self.path, "message": message})
        body = b"ok" if is_valid else b"no_text"
        if host == "api.telegram.org":
            body = b'{"ok": true, "result": {"message_id": 1, "chat": {"id": 1}}}'
        self.send_response(200 if is_valid else 400)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)


def serve(server):
    threading.Thread(target=server.serve_forever, daemon=True).start()


def post(alerts):
    body = json.dumps(alerts).encode()
    request = urllib.request.Request(f"{API}/alerts", body, {"Content-Type": "application/json"})
    urllib.request.urlopen(request, timeout=TIMEOUT).close()


def run_alertmanager(options):
    """Run Alertmanager, post the alerts, and return the receiver of each resulting alert group."""
    Path("am.yml").write_text(options["config"])
    command = [options["program"], "--config.file=am.yml", "--storage.path=data"]
    command += ["--web.listen-address=127.0.0.1:9093", "--cluster.listen-address="]
    with Path("am.log").open("w") as log:
        process = subprocess.Popen(
            command, stdout=log, stderr=log, env={**os.environ, "SSL_CERT_FILE": "cert.pem"}
        )
    deadline = time.monotonic() + TIMEOUT
    try:
        for alerts in options["alerts"]:
            while time.monotonic() < deadline:
                try:
                    post(alerts)
                    break
                except urllib.error.URLError:
                    time.sleep(0.02)
        while time.monotonic() < deadline and not arrived:
            time.sleep(0.02)
        with urllib.request.urlopen(f"{API}/alerts/groups?inhibited=false", timeout=TIMEOUT) as response:
            return [group["receiver"]["name"] for group in json.load(response)]
    finally:
        process.terminate()
        process.wait()


if __name__ == "__main__":
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
    Path("hosts").write_text("127.0.0.1 localhost " + " ".join(NAMES) + "\n")
    subprocess.run(["mount", "--bind", "hosts", "/etc/hosts"], check=True)
    options = json.load(sys.stdin)
    # If the package was only unpacked, make Alertmanager's templates available under /usr/share.
    share = Path(options["program"]).resolve().parents[1] / "share"
    if share != Path("/usr/share"):
        mount_overlay = [
            "mount",
            "-t",
            "overlay",
            "-o",
            f"lowerdir={share}:/usr/share",
            "overlay",
            "/usr/share",
        ]
        subprocess.run(mount_overlay, check=True)
    names = ",".join(f"DNS:{name}" for name in NAMES)
    certificate = [
        "openssl",
        "req",
        "-x509",
        "-newkey",
        "ec",
        "-pkeyopt",
        "ec_paramgen_curve:P-256",
        "-nodes",
    ]
    certificate += [
        "-keyout",
        "key.pem",
        "-out",
        "cert.pem",
        "-subj",
        "/CN=x",
        "-addext",
        f"subjectAltName={names}",
    ]
    subprocess.run(certificate, check=True, capture_output=True)
    CONTEXT = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    CONTEXT.load_cert_chain("cert.pem", "key.pem")
    socketserver.ThreadingTCPServer.allow_reuse_address = True
    for number in (25, 465, 587):
        serve(socketserver.ThreadingTCPServer(("127.0.0.1", number), Mail))
    serve(http.server.ThreadingHTTPServer(("127.0.0.1", 8025), Chat))
    chats = http.server.ThreadingHTTPServer(("127.0.0.1", 443), Chat)
    chats.socket = CONTEXT.wrap_socket(chats.socket, server_side=True)
    serve(chats)
    receivers = run_alertmanager(options)
    json.dump({"arrived": arrived, "receivers": receivers}, sys.stdout)
