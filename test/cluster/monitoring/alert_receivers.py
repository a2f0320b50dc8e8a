"""alert_receivers.py DIRECTORY PORT: stands in for Slack and PagerDuty on ::1, by their documentation.

/slack/NAME/...  appends the text of a message to DIRECTORY/NAME, as a line of JSON
/v2/enqueue      keeps the keys of the open alerts in DIRECTORY/open, and appends each new one to DIRECTORY/paged
/status/N/...    replies with that status and quotes the path; appends the time to DIRECTORY/status-N
/hang            never replies
A request that the real service would refuse is appended to DIRECTORY/invalid.
"""

import http.server
import json
import re
import socket
import sys
import threading
import time
from pathlib import Path

directory = Path(sys.argv[1])
open_alerts = set()
lock = threading.Lock()


def append(name, line):
    with open(directory / name, "a") as file:
        file.write(f"{line}\n")


def slack(name, message):
    text = message["text"]
    assert 0 < len(text) <= 4000 and not re.search("[<>]|&(?!amp;|lt;|gt;)", text) and message["mrkdwn"] is False
    append(name, json.dumps(text))
    return 200, "ok"


def pagerduty(event):
    key = event["dedup_key"]
    assert len(event["routing_key"]) == 32 and 0 < len(key) <= 255
    if event["event_action"] == "trigger":
        payload = event["payload"]
        assert 0 < len(payload["summary"]) <= 1024 and payload["source"]
        assert payload["severity"] in ("critical", "error", "warning", "info")
        if key not in open_alerts:
            append("paged", key)
        open_alerts.add(key)
    else:
        assert event["event_action"] == "resolve"
        open_alerts.discard(key)
    (directory / "open.new").write_text("".join(f"{each}\n" for each in sorted(open_alerts)))
    (directory / "open.new").rename(directory / "open")
    return 202, json.dumps({"status": "success", "message": "Event processed", "dedup_key": key})


class Handler(http.server.BaseHTTPRequestHandler):
    def answer(self, body):
        assert self.headers["Content-Type"] == "application/json" and len(body) <= 512_000
        parts = self.path.split("/")
        if parts[1] == "slack":
            return slack(parts[2], json.loads(body))
        if parts[1] == "status":
            append(f"status-{parts[2]}", time.monotonic())
            return int(parts[2]), f"cannot POST {self.path}"
        assert self.path == "/v2/enqueue"
        return pagerduty(json.loads(body))

    def do_POST(self):
        body = self.rfile.read(int(self.headers["Content-Length"]))
        if self.path == "/hang":
            threading.Event().wait()
        with lock:
            try:
                status, reply = self.answer(body)
            except (AssertionError, KeyError, ValueError):
                append("invalid", f"{self.path} {body}")
                status, reply = 400, "invalid_payload"
        self.send_response(status)
        if status == 429:
            self.send_header("Retry-After", "5")
        self.end_headers()
        self.wfile.write(reply.encode())


class Server(http.server.ThreadingHTTPServer):
    address_family = socket.AF_INET6
    request_queue_size = 64


server = Server(("::1", int(sys.argv[2])), Handler)
(directory / "open").touch()
server.serve_forever()
